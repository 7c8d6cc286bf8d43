"""Why a trial turns a call away, or cannot take place. No block ever records these errors."""

from chaincode.api.errors import ChaincodeError

_AS_TIMER = ", a timer that this call schedules,"


class Overrun(ChaincodeError):
    """A plug-in's function has needed more CPU time or memory than its steps account for."""

    code = "PLUGIN_OVERRUN"

    def __init__(self, *, function: str, resource: str, is_timer: bool = False) -> None:
        super().__init__(
            f"{function}{_AS_TIMER if is_timer else ''} needs too much {resource}: look for a slow regular "
            "expression, or for one operation on a huge value",
            function=function,
            resource=resource,
        )


class NotDeterministic(ChaincodeError):
    """Two runs of a plug-in's function on the same state have differed."""

    code = "PLUGIN_NOT_DETERMINISTIC"

    def __init__(self, *, function: str, difference: str, is_timer: bool = False) -> None:
        super().__init__(
            f"{function}{_AS_TIMER if is_timer else ''} ran twice, with a difference in its {difference}: "
            "look for a clock, a random number, the order of a set, a memory address in a text, or a value "
            "that another package keeps",
            function=function,
            difference=difference,
        )


class WorkerUnavailable(Exception):
    """A worker has ended or stalled, or cannot start. This proves nothing about the call."""
