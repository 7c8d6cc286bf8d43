"""A charter's terms in words, and the warnings that a utility should read before it signs."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from typing import Final, Protocol

import msgspec

from chaincode.metering.joint_records import Charter, JointPlanning
from chaincode.metering.matching import OFFER_WITHIN_S
from market.billing.bills.key import NANO_PER_WH_OF_CENT
from market.local_time import local_time, time_zone
from market.office.partners.charters import CharterError, CharterState, OwnCharter, require_fit
from market.storage.agenda import moment_s
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.settings import MarketSettings
from market.tariffs.errors import NoPrice, TariffError
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Message, message_of

FEWEST_HOMES, FEWEST_PRODUCERS = 5, 3
"""A utility's sums hide a single home only if it has this many homes, and no producers or this many."""

SPOT_PRICES_KNOWN: Final = time(14)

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
    town: Town,
    records: Records,
    charter: Charter,
    today: date,
    gettext: Gettext = in_english,
    *,
    others: Sequence[OwnCharter] = (),
    say: Callable[[Message], str] = str,
) -> CharterWords:
    """Put a charter into words for this utility, with figures from its tariff of `today`.

    `others` are the utility's charters on the ledger, of which a later one may replace this one.
    """
    try:
        require_fit(town, charter)
        misfit = ""
    except CharterError as error:
        misfit = say(message_of(error))
    later = list(_later_charters(charter, others, gettext))
    if town.settings.trading.kind == "peer-to-peer":
        terms = [*_trading_terms(town, charter, gettext), *_session_terms(charter, gettext)]
        warnings = [*later, *_early_session(town, charter, today, gettext)]
        return CharterWords(terms=terms, warnings=warnings, misfit=misfit)
    return CharterWords(
        terms=[*_sharing_terms(town, charter, gettext), *_session_terms(charter, gettext)],
        warnings=[
            *later,
            *_margin(town, charter, today, gettext),
            *_early_session(town, charter, today, gettext),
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
    if charter.awaits_cancelling:
        leavers.append(gettext("Leave it too, or it will end your earlier community on its first day."))
    return " ".join([states[charter.state], *leavers])


def _trading_terms(town: Town, charter: Charter, gettext: Gettext) -> Iterator[str]:
    yield gettext(
        "The homes of %(names)s plan their trades in one session from %(day)s on. This replaces any earlier "
        "charter of these utilities.",
        names=", ".join(charter.organisations),
        day=town.settings.calendar.day(charter.start_s),
    )
    yield gettext(
        "All members must be peer-to-peer markets, and use the order books of %(books)s. Only orders are "
        "binding, and bills follow the same rules as without a charter. Expect almost no saving.",
        books=town.settings.market_id,
    )


def _sharing_terms(town: Town, charter: Charter, gettext: Gettext) -> Iterator[str]:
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
    yield gettext(
        "A utility's homes share nothing in a slot in which its own supply price, less the grid fee, is not "
        "above its feed-in price. With a spot tariff and a fixed feed-in price, that is common at noon."
    )
    yield gettext(
        "If a utility corrects a matched day to less energy, it pays the rebates that its partners have "
        "granted on the difference. This includes estimates that real readings replace, and changes of "
        "supplier that are reported late. A correction to more energy than was matched earns nothing."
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
    yield gettext("A utility that plans alone still shares.")


def _session_terms(charter: Charter, gettext: Gettext) -> Iterator[str]:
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
        "Its ADMM penalty is %(rho)s per kWh and kW. A utility that misses it plans alone.",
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
    if _follows_spot(town, charter, today):
        yield gettext(
            "Your tariff follows spot prices, but the charter's price is fixed, so you can lose far more "
            "than your margin. For each kWh that your homes give, you pay %(price)s cents and can sell it "
            "only at the spot price: at -15 cents, you lose %(loss)s cents. For each kWh that they take, "
            "you get %(price)s cents, however high the spot price is.",
            price=_cents(charter.energy_nano_per_wh),
            loss=_cents(charter.energy_nano_per_wh + 15 * NANO_PER_WH_OF_CENT),
        )
        return  # one day's prices would say little about the others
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


def _follows_spot(town: Town, charter: Charter, today: date) -> bool:
    """Tell whether the tariff in force, or the one for days to come, has spot prices under a charter."""
    first = max(today, town.settings.calendar.day(charter.start_s)).toordinal()
    tariffs = [town.tariff()]
    with suppress(TariffError):  # the market keeps the tariff in force, and reports the faulty file itself
        tariffs.append(town.stated_tariff())
    return any(
        tariff.follows_spot(date.fromordinal(max(day, first)))
        for tariff in tariffs
        for day in tariff.changes()
    )


def spot_session_time(settings: MarketSettings, day: date) -> str:
    """Return the local time of day by which the next day's spot prices have usually arrived.

    Europe's exchanges publish together at about 13:00 Central European Time. Elsewhere, we assume local time.
    """
    zone = time_zone("Europe/Brussels") if settings.time_zone.startswith("Europe/") else settings.zone
    known = datetime.combine(day, SPOT_PRICES_KNOWN, zone)
    return f"{known.astimezone(settings.zone):%H:%M}"


def _early_session(town: Town, charter: Charter, today: date, gettext: Gettext) -> Iterator[str]:
    settings = town.settings
    opens = f"{local_time(charter.start_s - charter.planning.lead_s, settings.zone):%H:%M}"
    advised = spot_session_time(settings, today)
    if opens < advised and _follows_spot(town, charter, today):
        yield gettext(
            "The joint session opens at %(opens)s, when your spot prices may not be known yet. Your homes "
            "then plan alone. To avoid that, the proposer sets session to "
            "%(advised)s or later in market.toml, and proposes a new charter.",
            opens=opens,
            advised=advised,
        )


def _later_charters(charter: Charter, others: Sequence[OwnCharter], gettext: Gettext) -> Iterator[str]:
    for other in others:
        if other.terms.start_s > charter.start_s and not other.unsigned and not other.is_cancelled:
            yield gettext(
                "You have also signed the charter %(id)s, which begins later. It ends your part in this one "
                "on %(day)s.",
                id=other.short_id,
                day=other.first_day,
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
