"""Errors of a network on disk; each sentence names the field or file, and what to do.

ConsortiumError
├── FolderError     a folder is no network or node, or is one already
├── FoundingRefused  a part or a founding file is altered, incomplete, or not what was agreed
├── NotReady        a node cannot be started as things stand; nothing was started
├── NodeFailed      a node was started and did not get ready, or does not stop
├── RestoreRefused  a backup must not take the place of what is there
├── SeatNotTaken    a node cannot take a validator's seat as things stand
└── ProposalMalformed  an action that is to be proposed is no action
"""

from wattloom.errors import WattloomError


class ConsortiumError(WattloomError):
    """Root of every error of this package."""


class FolderError(ConsortiumError):
    """A folder is not a network or a node, or already holds one."""


class FoundingRefused(ConsortiumError):
    """A part or a founding file is altered, incomplete, or not what was agreed; nothing was changed."""


class NotReady(ConsortiumError):
    """A node cannot be started as things stand."""


class NodeFailed(ConsortiumError):
    """A node did not start or stop in time."""


class RestoreRefused(ConsortiumError):
    """Restoring would let a validator sign twice, or mix two networks."""


class SeatNotTaken(ConsortiumError):
    """A node does not follow the ledger, or is offered no seat."""


class ProposalMalformed(ConsortiumError):
    """What is to be proposed is not of the form that governance takes."""
