"""Work on a batch of homes so that one home's fault stays its own."""

from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar

from market.homes.checks import HomesError

Item = TypeVar("Item")
Result = TypeVar("Result")

HOME_FAULTS: Final = (HomesError, ArithmeticError, ValueError, LookupError)
"""The errors that one home's numbers can cause. Those of ledger, tariff and database concern all homes."""


def each_apart(
    items: Sequence[Item],
    work: Callable[[Sequence[Item]], Iterable[Result]],
    failed: Callable[[Item, str], Result],
) -> list[Result]:
    """Return the result of `work` for each item; for an item that makes it fail, that of `failed`.

    A batch that fails is halved until the item stands alone, so `work` must be idempotent. One such item
    triples the work at most. `failed` is given the reason.
    """
    if not items:
        return []
    try:
        return list(work(items))
    except HOME_FAULTS as fault:
        if len(items) == 1:
            return [failed(items[0], reason_for(fault))]
    half = len(items) // 2
    return each_apart(items[:half], work, failed) + each_apart(items[half:], work, failed)


def faults_of(items: Sequence[Item], work: Callable[[Sequence[Item]], object]) -> list[str]:
    """Return for each item why `work` fails on it; "" if it does not."""

    def tried(some: Sequence[Item]) -> list[str]:
        work(some)
        return [""] * len(some)

    return each_apart(items, tried, lambda _, reason: reason)


def reason_for(fault: Exception) -> str:
    """Return the sentence of one of the `HOME_FAULTS`."""
    return str(fault) if isinstance(fault, HomesError) else f"{type(fault).__name__}: {str(fault)[:200]}"
