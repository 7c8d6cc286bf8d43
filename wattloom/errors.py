"""The base classes of errors whose message is meant for the user of the command line."""

from typing import ClassVar


class WattloomError(Exception):
    """An expected error: commands print its message and exit with `exit_code`, without a traceback.

    An error that a page can show derives from `wattloom.messages.TranslatedError`.
    The exit code is 2 where the user can correct the call, a file or a setting, and 1 where the work failed.
    """

    exit_code: ClassVar[int] = 2


class MachineFault(WattloomError):
    """A local fault (storage, memory) that other machines may not have: the node must stop, not refuse."""
