"""A home's own tariff: its choice among the named tariffs, its feed-in price, and whether it takes part."""

from collections.abc import Iterable, Sequence
from datetime import date
from decimal import Decimal
from functools import lru_cache
from typing import Annotated, Final

from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from chaincode.api import Record
from market.billing.choices import Choice
from market.tariffs.charges import CENT_PER_KWH, Rate, whole_units
from market.tariffs.history import joined_tariffs
from market.tariffs.narrowest import ends_sharing
from market.tariffs.tariff import NoPrice, Tariff
from wattloom.form import WrongField
from wattloom.messages import Message, Remedy

HIGHEST_FEED_IN_CENTS: Final = 1_000


class TariffChoice(Choice, frozen=True, kw_only=True):
    """A home's prices from the day `since` on (None: always).

    Fields
    ------
    name : one of the tariff file's `tariffs`; empty for the main tariff
    feed_in_cents_per_kwh : replaces the feed-in prices of that tariff
    shares : false if the home stays outside the market
    """

    name: Annotated[str, Meta(max_length=60)] = ""
    feed_in_cents_per_kwh: Decimal | UnsetType = UNSET
    shares: bool | UnsetType = UNSET

    def __post_init__(self) -> None:  # unlike other choices, it may begin on any day
        if (cents := self.feed_in_cents_per_kwh) is not UNSET:
            whole_units("feed_in_cents_per_kwh", cents, per_unit=CENT_PER_KWH, highest=HIGHEST_FEED_IN_CENTS)
            if cents < 0:
                raise WrongField(
                    "feed_in_cents_per_kwh", Message("is %(cents)s; write 0 or more", cents=cents)
                )

    @property
    def feed_in_nano_per_wh(self) -> int | None:
        """The home's own feed-in price; None if it has that of its tariff."""
        cents = self.feed_in_cents_per_kwh
        return None if cents is UNSET else int(cents * CENT_PER_KWH)

    def with_usual_feed_in(self) -> "TariffChoice":
        """Return the same choice with the feed-in price of its tariff."""
        return replace(self, feed_in_cents_per_kwh=UNSET)


class Repricing(Record, frozen=True, kw_only=True):
    """A change of a home's tariff that was entered afterwards, and the first day that it corrects."""

    entered_on: date
    first: date


TariffChoices = Annotated[tuple[TariffChoice, ...], Meta(max_length=100)]
"""In the order of their days."""

MAIN_TARIFF: Final = TariffChoice()


def choice_on(choices: Sequence[TariffChoice] | UnsetType, day: date) -> TariffChoice:
    """Return the choice that applies on a day, without its date."""
    found = next((each for each in reversed(choices or ()) if (each.since or day) <= day), MAIN_TARIFF)
    return replace(found, since=None)


def first_difference(
    one: Sequence[TariffChoice] | UnsetType, other: Sequence[TariffChoice] | UnsetType
) -> date | None:
    """Return the first day on which two lists of choices differ; `date.min` if they always have."""
    days = sorted({each.since or date.min for each in (*(one or ()), *(other or ()))})
    return next((day for day in days if choice_on(one, day) != choice_on(other, day)), None)


def choices_between(
    choices: Sequence[TariffChoice] | UnsetType, first: date, last: date
) -> tuple[TariffChoice, ...]:
    """Return the choices that apply from `first` to `last`; only the later ones have a date."""
    later = (each for each in choices or () if first < (each.since or first) <= last)
    return choice_on(choices, first), *later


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
    """Tell whether a home takes no part in sharing and trading on a day.

    That is so by its own choice or its tariff's, if its feed-in price would end its neighbours' sharing, and
    while its tariff is unknown.
    """
    choice = choice_on(choices, day)
    if choice.shares is False:
        return True
    if choice.name:
        named = tariff.find(choice.name)
        if named is None or not named.shares_on(day):
            return True
    price = choice.feed_in_nano_per_wh
    return price is not None and ends_sharing(tariff, day, price)


def highest_own_feed_in(
    tariff: Tariff, homes: Iterable[Sequence[TariffChoice] | UnsetType], day: date
) -> int | None:
    """Return the highest own feed-in price of the homes that take part on a day, nano per Wh, if any."""
    choices = {choice_on(each, day) for each in homes if each}
    prices = (each.feed_in_nano_per_wh for each in choices if not stays_outside(tariff, [each], day))
    return max((price for price in prices if price is not None), default=None)
