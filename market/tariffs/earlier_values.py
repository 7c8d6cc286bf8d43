"""The history of a single value, such as a rate of VAT, as the last day on which each value holds."""

from collections.abc import Sequence
from datetime import date, timedelta
from itertools import pairwise
from typing import TypeVar

from market.tariffs.times import Validity
from wattloom.form import WrongField

Value = TypeVar("Value")


def with_value(
    history: Sequence[tuple[date, Value]], value: Value, days: Validity
) -> list[tuple[date, Value]]:
    """Return a history with another value on some days. Its last entry holds until `date.max`."""
    ends = {last for last, _ in history} | {days.valid_until or date.max}
    if days.valid_from:
        ends.add(days.valid_from - timedelta(days=1))
    spans = [
        (end, value if days.covers(end.toordinal()) else next(old for last, old in history if end <= last))
        for end in sorted(ends - {date.max})
    ]
    spans.append((date.max, history[-1][1] if days.valid_until else value))
    return [*(span for span, later in pairwise(spans) if span[1] != later[1]), spans[-1]]


def require_rising(field: str, last_days: Sequence[date]) -> None:
    """Raise `WrongField` unless the entries of a history are in the order of their last days."""
    for at, (earlier, later) in enumerate(pairwise(last_days), 1):
        if later <= earlier:
            raise WrongField(
                (field, at, "until"), "is not after %(day)s; write the oldest entry first", day=earlier
            )
