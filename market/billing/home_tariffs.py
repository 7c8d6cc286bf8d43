"""A home's own tariff, which follows from its choices, and whether it takes part in the market."""

from collections.abc import Iterable, Sequence
from datetime import date
from functools import lru_cache
from operator import attrgetter

from msgspec import UNSET, UnsetType
from msgspec.structs import replace

from chaincode.api import Record
from market.tariffs.admission import Admission, Outside
from market.tariffs.charges import Rate
from market.tariffs.history import joined_tariffs
from market.tariffs.home_choices import MAIN_TARIFF, TariffChoice, choice_on, choices_between
from market.tariffs.narrowest import ends_sharing, is_above_middle, reason_in_prices
from market.tariffs.tariff import NoPrice, Tariff
from wattloom.form import WrongField
from wattloom.messages import Message, Remedy


class Repricing(Record, frozen=True, kw_only=True):
    """A change of a home's tariff that was entered afterwards, and the first day that it corrects."""

    entered_on: date
    first: date


def own_tariff(
    tariff: Tariff, choices: Sequence[TariffChoice] | UnsetType, first: date, last: date | None = None
) -> Tariff:
    """Return a home's own tariff for one day, or for the days up to `last`, without any named tariffs.

    Raises `NoPrice` if the market's `tariff` lacks a name that the home has on these days.
    """
    own = choices_between(choices, first, last or first)
    if own == (MAIN_TARIFF,) and not tariff.tariffs:
        return tariff
    return _own_tariff(tariff, own).with_sources_of(tariff)


@lru_cache(maxsize=1_024)
def _own_tariff(tariff: Tariff, choices: tuple[TariffChoice, ...]) -> Tariff:
    oldest, *later = (_with_choice(tariff, each) for each in choices)
    own = joined_tariffs(
        oldest, list(zip(later, (each.since or date.min for each in choices[1:]), strict=True))
    )
    names = dict.fromkeys(found.name for each in choices if (found := tariff.find(each.name)))
    return replace(own, name=", ".join([tariff.name, *names])[:100])


def _with_choice(tariff: Tariff, choice: TariffChoice) -> Tariff:
    try:
        own = replace(tariff.named(choice.name), tariffs=UNSET)
    except WrongField as error:  # it was added later, and needs spot prices that these days lack
        remedy = Remedy("let the home's tariff begin on a later day")
        message = Message("the tariff %(name)s cannot price these days", name=choice.name, remedy=remedy)
        raise NoPrice(message) from error
    if choice.feed_in_cents_per_kwh is UNSET:
        return own
    return replace(own, feed_in=(Rate(cents_per_kwh=choice.feed_in_cents_per_kwh),))


def stays_outside(tariff: Tariff, choices: Sequence[TariffChoice] | UnsetType, day: date) -> bool:
    """Tell whether a home takes no part in sharing and trading on a day."""
    return why_outside(tariff, choices, day) is not None


def why_outside(tariff: Tariff, choices: Sequence[TariffChoice] | UnsetType, day: date) -> Outside | None:
    """Return why a home takes no part in sharing and trading on a day; None if it takes part.

    A day without an admission was opened by release 0.11.0 or earlier, which admitted any prices that left
    something to share.
    """
    choice = choice_on(choices, day)
    if choice.shares is False:
        return Outside.CHOICE
    if choice.name and (reason := _why_tariff_is_outside(tariff, choice.name, day)):
        return reason
    price = choice.feed_in_nano_per_wh
    if price is None:
        return None
    if ends_sharing(tariff, day, price):
        return Outside.ENDS_SHARING
    if choice.shares is UNSET and tariff.admission_on(day) and is_above_middle(tariff, day, price):
        return Outside.OWN_FEED_IN
    return None


def _why_tariff_is_outside(tariff: Tariff, name: str, day: date) -> Outside | None:
    named = tariff.find(name)
    if named is None:
        return Outside.UNKNOWN
    admission = tariff.admission_on(day)
    if admission and (reason := admission.outside.get(name.casefold())):
        return reason
    if admission and name.casefold() in admission.unused:
        return None
    if not named.shares_on(day):
        return Outside.TARIFF
    if admission and not named.narrows(day):  # it was added after the day was opened
        return reason_in_prices(tariff, name, day, is_peer_to_peer=admission.is_peer_to_peer)
    return None


def decide_admission(
    tariff: Tariff, homes: Iterable[Sequence[TariffChoice]], day: date, *, is_peer_to_peer: bool
) -> Admission:
    """Decide whose prices count for a day. `tariff` is as stated, and `homes` has each home's choices."""
    outside = {}
    unused = set[str]()
    for named in tariff.tariffs or ():
        reason = None
        if named.shares is UNSET:
            reason = reason_in_prices(tariff, named.name, day, is_peer_to_peer=is_peer_to_peer)
        if reason:
            outside[named.name.casefold()] = reason
        elif named.shares is not False:
            unused.add(named.name.casefold())
    admission = Admission(
        valid_from=day,
        valid_until=day,
        is_peer_to_peer=is_peer_to_peer,
        outside=outside,
        unused=frozenset(unused),
    )

    # A tariff counts if one of its homes takes part beside the main tariff's homes.
    choices = [[each] for each in {choice_on(own, day) for own in homes}]
    used = set[str]()
    for name in unused:
        beside_main = tariff.with_admissions([replace(admission, unused=admission.unused - {name})])
        its_homes = (own for own in choices if own[0].name.casefold() == name)
        if not all(stays_outside(beside_main, own, day) for own in its_homes):
            used.add(name)
    admission = replace(admission, unused=admission.unused - used)
    own_feed_in = highest_own_feed_in(tariff.with_admissions([admission]), choices, day)
    return replace(admission, own_feed_in_nano_per_wh=own_feed_in)


def highest_own_feed_in(
    tariff: Tariff, homes: Iterable[Sequence[TariffChoice] | UnsetType], day: date
) -> int | None:
    """Return the highest own feed-in price of the homes that take part on a day, nano per Wh, if any."""
    choices = {choice_on(each, day) for each in homes if each}
    with_price = (each for each in choices if each.feed_in_cents_per_kwh is not UNSET)
    highest_first = sorted(with_price, key=attrgetter("feed_in_cents_per_kwh"), reverse=True)
    prices = (each.feed_in_nano_per_wh for each in highest_first if not stays_outside(tariff, [each], day))
    return next(prices, None)
