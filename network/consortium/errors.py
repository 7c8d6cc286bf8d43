"""Errors in creating or operating a network. Each message names the field or file, and the remedy.

ConsortiumError
├── FolderError     a folder is no network or node, or is one already
├── FoundingRefused  a part or a founding file is altered, incomplete, or not what was agreed
├── JoiningRefused   an invitation or application does not fit, or the vote has not passed
├── LeavingRefused   a member cannot leave, or be removed, as things stand
├── NotReady        a node cannot be started as things stand; nothing was started
├── NodeFailed      a node was started and did not get ready, or does not stop
├── RestoreRefused  a backup must not take the place of what is there
├── SeatNotTaken    a node cannot take a validator's seat as things stand
├── FieldRefused    a field of an action's form cannot be used
└── ProposalMalformed  an action that is to be proposed is no action
"""

from wattloom.errors import WattloomError
from wattloom.messages import Message, Text, TranslatedError, message_of, prefixed


class ConsortiumError(WattloomError):
    """Base class of this package's errors."""


class FolderError(ConsortiumError):
    """A folder is not a network or a node, or already holds one."""


class FoundingRefused(ConsortiumError):
    """A part or a founding file is altered, incomplete, or not what was agreed; nothing was changed."""


class JoiningRefused(ConsortiumError, TranslatedError):
    """An invitation or application does not fit, or the vote has not passed; nothing was changed."""


class NotReady(ConsortiumError):
    """A preflight check failed, so the node cannot be started."""


class NodeFailed(ConsortiumError):
    """A node did not start or stop in time."""


class RestoreRefused(ConsortiumError):
    """Restoring would let a validator sign twice, or mix two networks."""


class SeatNotTaken(ConsortiumError):
    """A node cannot become a validator: it is not running or caught up, or no seat is offered to it."""


class ProposalMalformed(ConsortiumError):
    """A proposal is not in the format that the governance contract accepts."""


class LeavingRefused(ConsortiumError, TranslatedError):
    """A member cannot leave, or be removed, as things stand."""


class FieldRefused(ConsortiumError):
    """A field of an action's form cannot be used. A command gives its name, and a page its `label`."""

    def __init__(self, name: str, label: Message, problem: Text | Exception) -> None:
        super().__init__(prefixed(name, problem))
        self.label = label
        self.problem = message_of(problem)
