"""Settings that can change at the start of a month, such as a VAT treatment or a member's tariff."""

from collections.abc import Sequence
from datetime import date
from typing import Annotated

from msgspec import Meta, UnsetType

from chaincode.api import Record
from wattloom.form import WrongField


class Choice(Record, frozen=True, kw_only=True):
    """A choice valid from the month of `since` (None: always); an empty `name` ends the previous choice."""

    name: Annotated[str, Meta(max_length=60)]
    since: date | None = None

    def __post_init__(self) -> None:
        if self.since and self.since.day != 1:
            raise WrongField("since", "is %(since)s; write the first day of a month", since=self.since)


Choices = Annotated[tuple[Choice, ...], Meta(max_length=100)]
"""In the order of their months."""


def chosen(choices: Sequence[Choice] | UnsetType, day: date) -> str:
    """Return the name of the choice that applies on a day; empty if there is none."""
    return next((each.name for each in reversed(choices or ()) if (each.since or day) <= day), "")


def with_choice(choices: Sequence[Choice] | UnsetType, name: str, since: date | None) -> tuple[Choice, ...]:
    """Return the choices with a new one that applies from `since`; earlier months are unchanged."""
    kept = tuple(each for each in choices or () if since and (each.since or date.min) < since)
    return (*kept, Choice(name=name, since=since)) if name or kept else ()


def require_order(field: str, choices: Sequence[Choice] | UnsetType) -> None:
    """Raise `WrongField` unless each choice begins after the one before."""
    days = [each.since or date.min for each in choices or ()]
    if days != sorted(set(days)):
        raise WrongField(field, "are out of order; give each entry a later since than the one before")
