"""The sentences that an invoice shares with its e-mail, such as the neighbours' energy and the saving."""

from decimal import Decimal

from market.billing.bank.outdated_requests import OutdatedRequest
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.neighbour_energy import NeighbourFlow
from market.billing.pdf.invoice_private_trades import total_with_purses_cents
from market.billing.wording import Wording
from market.units import NANO, WH_PER_KWH


def lead_sentences(issued: IssuedInvoice, words: Wording) -> list[str]:
    """Return the sentences; there are none if the invoice stores no `neighbours`."""
    if not issued.neighbours:
        return []
    flows = [
        _flow_sentence(flow, words, buys=buys) for flow, buys in issued.neighbours.flows if flow.is_notable
    ]
    saving = _saving_sentence(issued, words)
    if not (flows or saving):
        return []
    if issued.invoice.vat_percent:
        basis = words.say("These figures include fees and any VAT.")
    else:
        basis = words.say("These figures include fees.")
    return [*flows, f"{saving} {basis}".strip()]


def debit_sentences(balance: InvoiceBalance, words: Wording) -> list[str]:
    """Return what becomes of a credit whose invoice is with the bank; nothing for other documents."""
    if not (debit := balance.pending_debit):
        return []
    sentences = [
        words.say(
            "The direct debit of %(amount)s on %(day)s stays as announced.",
            amount=words.money(debit.cents),
            day=words.day(debit.day),
        ),
        words.say("Once it has arrived, we pay you back %(amount)s.", amount=words.money(debit.refund_cents)),
    ]
    if balance.earlier_open_cents:
        sentences.append(words.say("If you still owe us money, we may set that off first."))
    return sentences


def outdated_sentences(outdated: OutdatedRequest, words: Wording) -> list[str]:
    """Return what stands in place of a request for a transfer that is no longer right."""
    warning = words.say("Please do not pay this amount.")
    if not outdated.pay_with:
        return [warning, words.say("Nothing of it is open any more.")]
    return [warning, words.say("Invoice %(number)s states what is left to pay.", number=outdated.pay_with)]


def _flow_sentence(flow: NeighbourFlow, words: Wording, *, buys: bool) -> str:
    kwh = words.kwh(flow.energy_wh, 2)
    if flow.prices_nano_per_wh is None:
        if buys:
            return words.say("%(kwh)s kWh from neighbours.", kwh=kwh)
        return words.say("%(kwh)s kWh to neighbours.", kwh=kwh)
    price, tariff = (_kwh_price(nano_per_wh, words) for nano_per_wh in flow.prices_nano_per_wh)
    values = {"kwh": kwh, "price": price, "tariff": tariff}
    if buys:
        return words.say("%(kwh)s kWh from neighbours at %(price)s, instead of %(tariff)s.", **values)
    return words.say("%(kwh)s kWh to neighbours at %(price)s, instead of %(tariff)s.", **values)


def _kwh_price(nano_per_wh: int, words: Wording) -> str:
    return words.price(round(Decimal(nano_per_wh * WH_PER_KWH) / NANO, 4), "kWh")


def _saving_sentence(issued: IssuedInvoice, words: Wording) -> str:
    total_cents = total_with_purses_cents(issued.invoice)
    if total_cents is None or total_cents == issued.alone_cents:
        return ""
    amount = words.money(abs(issued.alone_cents - total_cents))
    if total_cents < issued.alone_cents:
        return words.say("You are %(amount)s better off than with your tariff alone.", amount=amount)
    return words.say("You are %(amount)s worse off than with your tariff alone.", amount=amount)
