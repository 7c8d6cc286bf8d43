"""What a day's bill says about private trades, on its page, in its PDF, and on a trade's page."""

from market.portal.formats import exact_kwh, exact_money
from market.portal.language import gettext
from market.tariffs.private_energy import PrivateTotals, Shortfall


def private_notes(
    trades: PrivateTotals, unused: Shortfall | None, undelivered: Shortfall | None
) -> list[str]:
    """Return sentences on the energy traded privately, the payments for it, and any refunds."""
    notes = []
    if trades.bought_wh:
        notes.append(gettext("You bought %(energy)s in private.", energy=_energy(trades.bought_wh)))
    if trades.paid_nano:
        notes.append(
            gettext("You have already paid %(amount)s from your purse.", amount=exact_money(trades.paid_nano))
        )
    if unused:
        notes += shortfall_reasons(unused) + _reversal(unused)
    if trades.sold_wh:
        notes.append(gettext("You sold %(energy)s in private.", energy=_energy(trades.sold_wh)))
    if trades.received_nano:
        received = exact_money(trades.received_nano)
        notes.append(gettext("You have already received %(amount)s in your purse.", amount=received))
    if undelivered:
        notes += shortfall_reasons(undelivered) + _reversal(undelivered)
    if trades.unpriced_wh:
        notes.append(gettext("Purses have paid for this energy, at a price that your utility does not know."))
    return notes


def shortfall_reasons(shortfall: Shortfall) -> list[str]:
    """Return a sentence for each reason why a bill counts less energy than was traded in private."""
    if shortfall.is_purchase:
        missed = gettext(
            "Your home drew less than it had bought for that time in all its trades together, so "
            "%(energy)s of it do not count."
        )
        by_partners = gettext(
            "Sellers fed in less than they had sold for that time. All buyers share that shortage in "
            "proportion, whoever their seller is, and your share is %(energy)s."
        )
    else:
        missed = gettext(
            "Your home fed in less than it had sold for that time in all its trades together, so "
            "%(energy)s of it do not count."
        )
        by_partners = gettext(
            "Buyers drew less than they had bought for that time. All sellers share the unused energy in "
            "proportion, whoever their buyer is, and your share is %(energy)s."
        )
    offset = gettext("Your other trades at that time cancel out %(energy)s of it.")
    reasons = {missed: shortfall.missed_wh, by_partners: shortfall.unmatched_wh, offset: shortfall.offset_wh}
    return [reason % {"energy": _energy(energy_wh)} for reason, energy_wh in reasons.items() if energy_wh]


def _reversal(shortfall: Shortfall) -> list[str]:
    if not shortfall.returned_nano:
        return []
    amount = exact_money(shortfall.returned_nano)
    if shortfall.is_purchase:
        return [gettext("This bill refunds %(amount)s.", amount=amount)]
    return [gettext("This bill takes back %(amount)s.", amount=amount)]


def _energy(energy_wh: int) -> str:
    return f"{exact_kwh(energy_wh)} kWh"
