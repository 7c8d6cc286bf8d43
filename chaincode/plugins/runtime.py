"""The functions that a plug-in's rewritten code calls. Outside of a counted call they change nothing."""

import operator
import sys
from collections import deque
from collections.abc import Iterator
from types import FrameType
from typing import Any, Final

from chaincode.api.errors import BudgetExceeded
from chaincode.plugins.budget import BITS_PER_STEP, CURRENT, steps_for
from chaincode.plugins.library import callee as callee
from chaincode.plugins.library import items as items
from chaincode.plugins.set_order import ordered as ordered
from chaincode.plugins.set_order import printable as printable

NAME: Final = "__wattloom__"
"""The global name under which a plug-in's modules find this module."""

_GUARD: Final = "chaincode.plugins.guard"
_SEQUENCES: Final = (list, tuple, str, bytes, bytearray, deque)
_OPERATORS: Final = vars(operator)
_PRODUCTS: Final = frozenset(["mul", "imul", "floordiv", "ifloordiv", "mod", "imod"])
_POWERS: Final = frozenset(["pow", "ipow"])
_SHIFTS: Final = frozenset(["lshift", "ilshift"])
_EXPONENTIAL: Final = _POWERS | _SHIFTS


def step() -> bool:
    """Count one round of a loop or comprehension."""
    budget = CURRENT.get()
    if budget is not None:
        budget.spend(1)
    return True


def enter() -> bool:
    """Count the start of a function, and check how many of the plug-in's functions are running."""
    budget = CURRENT.get()
    if budget is None:
        return True
    depth = 0
    frame: FrameType | None = sys._getframe(1)  # noqa: SLF001
    while frame is not None:
        if NAME in frame.f_globals:
            depth += not frame.f_code.co_name.endswith("comp>")  # comprehensions have frames only in 3.11
        elif frame.f_globals.get("__name__") == _GUARD and frame.f_code.co_name == "_run_counted":
            break
        frame = frame.f_back
    if depth > budget.max_depth:
        budget.abort(BudgetExceeded(function=budget.function, resource="call depth"))
    budget.spend(4 + depth)
    return True


def rows(iterable: Any) -> Any:
    """Order an iterable whose items are unpacked, and may be sets themselves."""
    return map(ordered, ordered(iterable))


def copied(value: Any) -> Any:
    """Count the size of a value that has just been built, or will be compared."""
    budget = CURRENT.get()
    if budget is not None:
        budget.spend(1 + steps_for(value))
    return value


def searched(container: Any) -> Any:
    """Count the work of the operator `in`, which goes through a sequence or an iterator."""
    if isinstance(container, (*_SEQUENCES, type({}.values()), Iterator)):
        return items(container)
    return container


def operate(name: str, left: Any, right: Any) -> Any:
    """Apply a binary operator. Count its work first, because one result could fill the memory."""
    budget = CURRENT.get()
    if budget is None:
        return _OPERATORS[name](left, right)
    if isinstance(left, int) and isinstance(right, int):
        is_small = left.bit_length() + right.bit_length() < BITS_PER_STEP and name not in _EXPONENTIAL
        budget.spend(2 if is_small else 2 + _arithmetic_steps(name, left, right))
    elif name == "iadd" and isinstance(left, list | deque):
        budget.spend(4)
        right = items(right)
    elif name in ("mod", "imod") and isinstance(left, str):
        return copied(left % printable(right))
    else:
        budget.spend(4 + _copying_steps(name, left, right))
    return _OPERATORS[name](left, right)


def _arithmetic_steps(name: str, left: int, right: int) -> int:
    if name in _POWERS:
        return (max(left.bit_length() - 1, 0) * max(right, 0) // BITS_PER_STEP) ** 2
    left_steps = left.bit_length() // BITS_PER_STEP
    if name in _SHIFTS:
        return left_steps + max(right, 0) // BITS_PER_STEP
    right_steps = right.bit_length() // BITS_PER_STEP
    return left_steps + right_steps + (left_steps * right_steps if name in _PRODUCTS else 0)


def _copying_steps(name: str, left: Any, right: Any) -> int:
    if name in ("mul", "imul"):
        for sequence, times in ((left, right), (right, left)):
            if isinstance(sequence, _SEQUENCES) and isinstance(times, int):
                return len(sequence) * max(times, 0) // 16
    if name in ("and_", "iand"):
        return min(steps_for(left), steps_for(right))
    if name == "sub" and isinstance(left, set | frozenset):
        return steps_for(left)
    if name.startswith("i") and isinstance(left, set | dict | bytearray):
        return steps_for(right)  # these change in place
    return steps_for(left) + steps_for(right)
