"""Errors of the home engines, and checks of homes' records.

Each check returns the validated value, or raises `BadHome`.

HomesError
├── BadHome      a home's data cannot describe a home
└── SolveFailed  a solver did not prove that its answer is the optimum
"""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

import numpy as np
import numpy.typing as npt

from wattloom.errors import WattloomError


class HomesError(WattloomError):
    """Base of all errors of the home solvers."""


class BadHome(HomesError):
    """A home's data is invalid; the message names the field and the remedy.

    Attributes
    ----------
    home, device : the field's owner, if known
    slot : the first slot whose value is wrong, where it is a value of one slot
    """

    def __init__(
        self,
        *,
        field: str,
        problem: str,
        remedy: str,
        home: str | None = None,
        device: str | None = None,
        slot: int | None = None,
    ) -> None:
        super().__init__(field, problem, remedy)
        self.field = field
        self.problem = problem
        self.remedy = remedy
        self.home = home
        self.device = device
        self.slot = slot

    def __str__(self) -> str:
        """Return one sentence: home and device where known, field, problem, remedy."""
        owner = "".join(
            f"{kind} {name}: "
            for kind, name in (("home", self.home), ("device", self.device))
            if name is not None
        )
        return f"{owner}{self.field} {self.problem}; {self.remedy}"


class SolveFailed(HomesError):
    """A solver stopped without proving optimality, so there is no answer to trade on.

    Attributes
    ----------
    status : the solver's status
    home, device, slot : for a problem without any solution, whose need cannot be met first, and when
    """

    exit_code = 1

    def __init__(
        self,
        *,
        engine: str,
        status: str,
        subject: str,
        reason: str = "",
        home: str | None = None,
        device: str | None = None,
        slot: int | None = None,
    ) -> None:
        because = f"; {reason}" if reason else ""
        super().__init__(f"{engine} could not solve {subject}: {status}{because}")
        self.engine = engine
        self.status = status
        self.subject = subject
        self.home = home
        self.device = device
        self.slot = slot


FloatArray = npt.NDArray[np.float64]


@contextmanager
def naming(*, home: str | None = None, device: str | None = None) -> Iterator[None]:
    """Add the home and device to a `BadHome` raised inside, unless it names them already."""
    try:
        yield
    except BadHome as refusal:
        refusal.home, refusal.device = refusal.home or home, refusal.device or device
        raise


def number(field: str, value: float, *, low: float, high: float = float("inf")) -> float:
    """Return `value` as a float when low <= value <= high (a not-a-number never is)."""
    if not low <= value <= high or value == float("inf"):
        raise BadHome(field=field, problem=f"is {value}", remedy=f"give a finite number from {low} to {high}")
    return float(value)


def positive(field: str, value: float) -> float:
    """Return `value` as a float when it is above zero and finite."""
    if not 0 < value < float("inf"):
        raise BadHome(field=field, problem=f"is {value}", remedy="give a finite number above 0")
    return float(value)


def share(field: str, value: float) -> float:
    """Return `value` as a float when it is above zero and at most one."""
    if not 0 < value <= 1:
        raise BadHome(field=field, problem=f"is {value}", remedy="give a number above 0, at most 1")
    return float(value)


def choice(field: str, value: str, choices: Sequence[str]) -> str:
    """Return `value` when it is one of the choices."""
    if value not in choices:
        raise BadHome(field=field, problem=f"is {value!r}", remedy=f"choose one of {', '.join(choices)}")
    return value


def series(field: str, values: npt.ArrayLike, *, low: float) -> FloatArray:
    """Return a read-only copy of one finite number per slot, each at least `low`."""
    try:
        array = np.array(values, dtype=np.float64)
    except (TypeError, ValueError) as failure:
        raise BadHome(
            field=field, problem=f"is not a series of numbers ({failure})", remedy="give numbers"
        ) from failure
    if array.ndim != 1 or not array.size:
        raise BadHome(field=field, problem=f"has shape {array.shape}", remedy="give one number per slot")
    wrong = np.flatnonzero(~(np.isfinite(array) & (array >= low)))
    if wrong.size:
        slot = int(wrong[0])
        at_least = f" of at least {low}" if np.isfinite(low) else ""
        raise BadHome(
            field=field,
            problem=f"is {array[slot]} in slot {slot}",
            remedy=f"give finite numbers{at_least}",
            slot=slot,
        )
    array.flags.writeable = False
    return array


def prices(field: str, values: npt.ArrayLike, *, low: float) -> FloatArray:
    """Return a read-only copy of prices: one number for all slots, shape (1,), or one per slot."""
    return series(field, np.atleast_1d(values), low=low)


def length(field: str, array: FloatArray, slots: int) -> None:
    """Raise `BadHome` unless the series has one number for each of the home's slots."""
    if array.size != slots:
        raise BadHome(
            field=field, problem=f"has {array.size} numbers", remedy=f"give one for each of {slots} slots"
        )


def price_length(field: str, array: npt.ArrayLike, slots: int) -> None:
    """Raise `BadHome` unless the prices are a single number, or one number per slot."""
    if np.size(array) != 1:
        length(field, np.asarray(array), slots)


def per_slot(prices: npt.ArrayLike, slots: int) -> FloatArray:
    """Broadcast a single number, or one number per slot, to an array of shape (T,)."""
    array = np.asarray(prices, dtype=np.float64)
    return array if array.shape == (slots,) else np.broadcast_to(array, (slots,))
