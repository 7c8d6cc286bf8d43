"""A home's choices: its named tariff, its own feed-in price, and whether it takes part.

They are stored as one list of periods, but each of the three values has a history of its own.
"""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal
from typing import Annotated, Final

from msgspec import UNSET, Meta, UnsetType
from msgspec.structs import replace

from market.tariffs.charges import CENT_PER_KWH, whole_units
from market.tariffs.choices import Choice
from wattloom.form import WrongField

HIGHEST_FEED_IN_CENTS: Final = 1_000


class TariffChoice(Choice, frozen=True, kw_only=True):
    """A home's prices from the day `since` on (None: always).

    Fields
    ------
    name : one of the tariff file's `tariffs`; empty for the main tariff
    feed_in_cents_per_kwh : replaces the feed-in prices of that tariff
    shares : false if the home stays outside the market; true if it takes part although its own feed-in price
        is above the middle of the main tariff's spread
    """

    name: Annotated[str, Meta(max_length=60)] = ""
    feed_in_cents_per_kwh: Decimal | UnsetType = UNSET
    shares: bool | UnsetType = UNSET

    def __post_init__(self) -> None:  # unlike other choices, it may begin on any day
        if (cents := self.feed_in_cents_per_kwh) is not UNSET:
            whole_units("feed_in_cents_per_kwh", cents, per_unit=CENT_PER_KWH, highest=HIGHEST_FEED_IN_CENTS)
            if cents < 0:
                raise WrongField("feed_in_cents_per_kwh", "is %(cents)s; write 0 or more", cents=cents)

    @property
    def feed_in_nano_per_wh(self) -> int | None:
        """The home's own feed-in price; None if it has that of its tariff."""
        cents = self.feed_in_cents_per_kwh
        return None if cents is UNSET else int(cents * CENT_PER_KWH)

    def with_usual_feed_in(self) -> "TariffChoice":
        """Return the same choice with the feed-in price of its tariff."""
        return replace(self, feed_in_cents_per_kwh=UNSET)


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


def history_of(choices: Sequence[TariffChoice], field: str) -> list[tuple[date, object]]:
    """Return each value that one field has had, with its first day. The oldest begins on `date.min`."""
    history = [(date.min, getattr(choice_on(choices, date.min), field))]
    for choice in choices:
        value = getattr(choice, field)
        if choice.since and value != history[-1][1]:
            history.append((choice.since, value))
    return history


def with_value(choices: Sequence[TariffChoice], field: str, value: object, since: date) -> TariffChoices:
    """Return the choices with one field's value from a day on. The other fields keep their histories."""
    changed = []
    previous = MAIN_TARIFF
    for day in sorted({since, *(each.since or date.min for each in choices)}):
        choice = choice_on(choices, day)
        if day >= since:
            choice = replace(choice, **{field: value})
        if choice != previous:
            changed.append(replace(choice, since=None if day == date.min else day))
        previous = choice
    return tuple(changed)


def inherited_after(choices: Sequence[TariffChoice], last_day: date) -> TariffChoices:
    """Return what the next tenant takes over: the choices of the last day, and the changes that follow."""
    inherited = choices_between(choices, last_day, date.max)
    return inherited[1:] if inherited[0] == MAIN_TARIFF else inherited
