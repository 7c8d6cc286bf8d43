"""A charter's terms in words, and the warnings that a utility should read before it signs."""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from decimal import Decimal
from typing import Final, Protocol

import msgspec

from chaincode.metering.joint_records import Charter, JointPlanning
from chaincode.metering.matching import OFFER_WITHIN_S
from market.billing.bills.key import NANO_PER_WH_OF_CENT
from market.office.charters import CharterError, CharterState, OwnCharter, require_fit
from market.tariffs.tariff import NoPrice
from market.town.agenda import moment_s
from market.town.folder import Town
from market.town.records import Records
from market.units import NANO, WH_PER_KWH

FEWEST_HOMES, FEWEST_PRODUCERS = 5, 3
"""A utility's sums hide a single home only if it has this many homes, and no producers or this many."""

RECENT_DAYS: Final = 7
"""Number of billed days in which producers are looked for."""


class Gettext(Protocol):
    """Translates a sentence, and fills in its values."""

    def __call__(self, sentence: str, **values: object) -> str:
        """Return the sentence in the reader's language."""


def in_english(sentence: str, **values: object) -> str:
    """Fill in a sentence's values without translating it."""
    return sentence % values


class CharterWords(msgspec.Struct, frozen=True, kw_only=True):
    """What a charter means for this utility.

    Fields
    ------
    misfit : why this market cannot take part; empty if it can
    """

    terms: list[str]
    warnings: list[str]
    misfit: str


def charter_words(
    town: Town, records: Records, charter: Charter, today: date, gettext: Gettext = in_english
) -> CharterWords:
    """Put a charter into words for this utility, with figures from its tariff of `today`."""
    try:
        require_fit(town, charter)
        misfit = ""
    except CharterError as error:
        misfit = str(error)
    return CharterWords(
        terms=list(_terms(town, charter, gettext)),
        warnings=[
            *_margin(town, charter, today, gettext),
            *_small_group(town, records, today, gettext),
            *_late_estimates(town, today, gettext),
        ],
        misfit=misfit,
    )


def state_in_words(charter: OwnCharter, gettext: Gettext = in_english) -> str:
    """Say where a charter stands, and who leaves it."""
    missing = ", ".join(charter.unsigned)
    states = {
        CharterState.TO_SIGN: gettext(
            "Proposed by %(names)s. You have not signed it.", names=", ".join(charter.signed)
        ),
        CharterState.WAITING: gettext("You have signed it. It waits for %(names)s.", names=missing),
        CharterState.EXPIRED: gettext("Expired without the signature of %(names)s.", names=missing),
        CharterState.FOUNDED: gettext(
            "All members have signed. It begins on %(day)s.", day=charter.first_day
        ),
        CharterState.IN_FORCE: gettext("In force since %(day)s.", day=charter.first_day),
        CharterState.ENDED: gettext("No longer in force for you."),
    }
    leavers = [
        gettext("%(name)s takes no part from %(day)s on.", name=name, day=day)
        for name, day in sorted(charter.left_on.items())
    ]
    return " ".join([states[charter.state], *leavers])


def _terms(town: Town, charter: Charter, gettext: Gettext) -> Iterator[str]:
    yield gettext(
        "The homes of %(names)s plan and share energy as one community from %(day)s on. This replaces any "
        "earlier charter of these utilities.",
        names=", ".join(charter.organisations),
        day=town.settings.calendar.day(charter.start_s),
    )
    yield gettext(
        "Each utility first shares among its own homes. What is left is shared with the other utilities' "
        "homes, at a price between the producers' feed-in price and the consumers' price. Each utility still "
        "bills its own homes, and keeps its grid fee."
    )
    yield gettext(
        "The producers' utility still receives that energy, and the consumers' utility still procures it. "
        "So the first owes the second %(price)s cents per kWh, in the monthly statement.",
        price=_cents(charter.energy_nano_per_wh),
    )
    limits = (
        f"{each.organisation} {each.most_wh * 3_600 / charter.slot_s / WH_PER_KWH:.0f} kW"
        for each in charter.members
    )
    yield gettext(
        "A utility's surplus or need counts up to its limit: %(limits)s. The ledger cannot check a utility's "
        "sums against its meters, so agree on an auditor.",
        limits=", ".join(limits),
    )
    yield gettext(
        "The joint session opens %(hours)s hours before each day. Slots last %(minutes)s minutes, the time "
        "zone is %(zone)s, and the currency is %(currency)s.",
        hours=f"{charter.planning.lead_s / 3_600:g}",
        minutes=charter.slot_s // 60,
        zone=charter.time_zone,
        currency=charter.currency,
    )
    yield from _session(charter.planning, gettext)
    yield gettext("Any member can leave alone, from the next day that is not planned yet.")


def _session(planning: JointPlanning, gettext: Gettext) -> Iterator[str]:
    yield gettext(
        "Utilities have %(enter)s seconds to enter the session, homes %(join)s more to join, and "
        "%(round)s for each answer. It ends after at most %(iterations)s iterations or %(within)s seconds. "
        "Its ADMM penalty is %(rho)s per kWh and kW. A utility that misses it plans alone, and still shares.",
        enter=planning.enter_s,
        join=planning.join_s,
        round=planning.round_s,
        iterations=planning.max_iterations,
        within=planning.within_s,
        rho=f"{planning.rho_nano / NANO:g}",
    )
    if planning.may_raise_peak:
        yield gettext("The joint plan may have a higher peak than the homes would have alone.")
    else:
        yield gettext("The joint plan has no higher peak than all homes together would have alone.")


def _margin(town: Town, charter: Charter, today: date, gettext: Gettext) -> Iterator[str]:
    yield gettext("Your homes' saving comes out of your margin.")
    try:
        prices = town.tariff().prices(town.settings.slots_of(today))
    except NoPrice:
        return
    worth = charter.energy_nano_per_wh
    yield gettext(
        "If energy is worth the charter's price to you, then at today's tariff you give up %(taken)s cents "
        "for each kWh that your homes take from other utilities' homes, and %(given)s cents for each kWh "
        "that they give. A negative amount is a gain.",
        taken=_span((prices.utility - prices.neighbours - worth).tolist(), gettext),
        given=_span((worth - prices.feed_in).tolist(), gettext),
    )


def _small_group(town: Town, records: Records, today: date, gettext: Gettext) -> Iterator[str]:
    homes = sum(each.until is None or each.until >= today for each in records.households())
    producers = _count_producers(town, records, today)
    if homes < FEWEST_HOMES or 0 < producers < FEWEST_PRODUCERS:
        yield gettext(
            "Your group is too small to hide a single home. Every member of the ledger can read the sums of "
            "your homes in each slot, with or without a charter. These hide a home only among at least five "
            "homes, of which none or at least three feed in. Your homes: %(homes)s. Of these, feeding in "
            "during the last billed week: %(producers)s.",
            homes=homes,
            producers=producers,
        )


def _count_producers(town: Town, records: Records, today: date) -> int:
    """Count the homes that have recently fed in; stop after the day on which there are enough."""
    found = set[str]()
    for back in range(1, RECENT_DAYS + 1):
        start_s = town.settings.slots_of(today - timedelta(days=back)).start
        found |= {each.home for each in records.statements(start_s, start_s + 1) if min(each.metered_wh) < 0}
        if len(found) >= FEWEST_PRODUCERS:
            break
    return len(found)


def _late_estimates(town: Town, today: date, gettext: Gettext) -> Iterator[str]:
    settings = town.settings
    estimated = today + timedelta(days=1 + settings.readings.estimate_after_days)
    waited_s = moment_s(estimated, settings.day.bills, settings) - settings.slots_of(today).stop
    if not settings.readings.estimate or waited_s >= OFFER_WITHIN_S:
        yield gettext(
            "The community waits 84 hours for a day's readings, and your settings estimate missing ones "
            "later or never. One silent meter would then cost all your homes that day's further rebate. See "
            "estimate and estimate_after_days in market.toml."
        )


def _cents(nano_per_wh: int) -> str:
    return f"{(Decimal(nano_per_wh) / NANO_PER_WH_OF_CENT).normalize():f}"


def _span(nano_per_wh: Sequence[int], gettext: Gettext) -> str:
    lowest = _cents(min(nano_per_wh))
    highest = _cents(max(nano_per_wh))
    return lowest if lowest == highest else gettext("%(first)s to %(last)s", first=lowest, last=highest)
