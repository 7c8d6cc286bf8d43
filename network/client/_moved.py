"""Redirects calls of contract functions that were renamed or removed since an earlier release."""

import sys
import warnings

from chaincode.api.errors import UnknownFunction
from network.client.errors import Refused
from wattloom.moved import MOVED_FUNCTIONS, REMOVED_FUNCTIONS


def successor_of(function: str, refused: Refused) -> str:
    """Return the function to call in place of a refused one, with a warning.

    Raises
    ------
    Refused : the given one; for a function that was removed, with the reason and the successor
    """
    if refused.code == UnknownFunction.code:
        if function in MOVED_FUNCTIONS:
            told = f"{function} has moved to {MOVED_FUNCTIONS[function]}"
            warnings.warn(told, DeprecationWarning, stacklevel=_level_of_caller())
            return MOVED_FUNCTIONS[function]
        if function in REMOVED_FUNCTIONS:
            sentence = f"{function} was removed: {REMOVED_FUNCTIONS[function]}"
            raise Refused(refused.code, refused.details, sentence, tx_id=refused.tx_id, height=refused.height)
    raise refused


def _level_of_caller() -> int:
    """Return the `stacklevel` that makes a warning point at the first frame outside the client."""
    level = 1
    frame = sys._getframe(1)  # noqa: SLF001 - documented, and `inspect` is slow to import
    while frame.f_back is not None and frame.f_globals.get("__package__") == __package__:
        level, frame = level + 1, frame.f_back
    return level
