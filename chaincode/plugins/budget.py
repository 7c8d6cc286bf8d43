"""The budget of one call of a plug-in, and the refusal that the plug-in cannot catch.

Steps are counted from the source code and the sizes of values. Bytecodes and time differ between nodes.
"""

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Container
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import Any, Final, NoReturn

from chaincode.api.errors import BudgetExceeded, ChaincodeError, InvalidValue
from chaincode.api.records import Int64Array, MalformedRecord, decode

_ITEMS_PER_STEP: Final[dict[type, int]] = {
    **dict.fromkeys([str, bytes, bytearray], 64),
    **dict.fromkeys([list, tuple, deque, Int64Array], 16),
    **dict.fromkeys([set, frozenset, dict, Counter, OrderedDict, defaultdict], 8),
    **dict.fromkeys([type({}.keys()), type({}.values()), type({}.items())], 8),
}
BITS_PER_STEP: Final = 512


class Aborted(BaseException):
    """Ends a refused call. If a plug-in catches it, its next step raises it again."""


@dataclass(slots=True)
class Budget:
    """What is left to one call.

    Attributes
    ----------
    function : the called function, as `contract:function`
    other_plugins : the functions of the ledger's other plug-ins, whose arguments are checked
    is_import : whether this is the import of a module, which serves all versions of the rules
    in_built_in : whether a built-in contract is running, whose work is not counted
    unused_steps : what was left when the call was aborted
    caches : the call's own copies of cached functions
    """

    function: str
    steps: int
    max_depth: int
    other_plugins: Container[object] = ()
    is_import: bool = False
    in_built_in: bool = False
    refusal: ChaincodeError | None = None
    unused_steps: int = 0
    caches: dict[object, Callable[..., object]] = field(default_factory=dict)

    def spend(self, steps: int) -> None:
        """Count steps, and abort the call if it has used too many."""
        self.steps -= steps
        if self.steps < 0:
            self.abort(BudgetExceeded(function=self.function, resource="steps"))

    def abort(self, refusal: ChaincodeError) -> NoReturn:
        """Refuse the call for good. The first reason counts."""
        self.refusal = self.refusal or refusal
        self.unused_steps = max(self.unused_steps, self.steps)
        self.steps = -1
        raise Aborted

    def reject(self, what: str, reason: str) -> NoReturn:
        """Refuse the call because of a wrong value."""
        self.abort(InvalidValue(function=self.function, what=what, reason=reason))

    def require_readable(self, what: str, data: bytes, kind: type) -> None:
        """Refuse the call unless an encoded record can be decoded again, which checks types and ranges."""
        try:
            decode(data, kind)
        except MalformedRecord as error:
            self.reject(what, f"{getattr(kind, '__name__', kind)}: {error}")
        except (TypeError, NameError):
            return  # msgspec can write this type but never read it, so it has no ranges to check


CURRENT: Final[ContextVar[Budget | None]] = ContextVar("budget", default=None)
"""The budget of the running call. Without one, rewritten code behaves exactly as its source."""


def steps_for(value: Any) -> int:
    """Return what it costs to copy or search a value. Small values cost nothing."""
    kind = type(value)
    if kind is int:
        return int(value.bit_length()) // BITS_PER_STEP
    items_per_step = _ITEMS_PER_STEP.get(kind)
    return len(value) // items_per_step if items_per_step else 0
