"""Convert between `DutyResult` and the strings that `DUTIES` and `write_invoices` return to programs.

Only this border uses strings. Behind it, duties return a `DutyResult`.
"""

from collections.abc import Awaitable, Callable

from market.service.market import Market
from market.town.agenda import DutyResult, Event


class _Note(str):
    """A note that remembers its result, so that a program which wraps a duty does not lose the status."""

    __slots__ = ("result",)
    result: DutyResult


def as_text(result: DutyResult) -> str:
    """Return a result's note as a string from which `result_of` can recover the result."""
    note = _Note(str(result.note))
    note.result = result
    return note


def result_of(note: str | None) -> DutyResult:
    """Return the `DutyResult` that `as_text` put in a note; a plain string or None counts as done."""
    return note.result if isinstance(note, _Note) else DutyResult(note or "")


def returning_text(
    duty: Callable[[Market, Event], Awaitable[DutyResult]],
) -> Callable[[Market, Event], Awaitable[str]]:
    """Wrap a duty so that it returns its note as a string, as the entries of `DUTIES` do."""

    async def perform(market: Market, event: Event) -> str:
        return as_text(await duty(market, event))

    return perform
