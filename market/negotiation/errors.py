"""Errors of negotiations and of the backbone that carries them.

NegotiationError
|-- BackboneError            a call to the backbone failed; the message can be sent again without harm
|   |-- BackboneSilent       no server could be reached
|   +-- Refused              a server refuses; `code` is the stable reason
|-- BadAddress               a text names no home, no negotiation or no server
|-- RegistrationRefused      a server handed out a registration that its key has not signed
|-- Unreadable               a message was altered, is not for this key, or holds no signed message
|-- MessageRefused           a message does not fit into its negotiation, which stays as it is
|   |-- Repeated             it is there already
|   |-- OutOfTurn            it does not answer the last message, or its sender had the last word
|   |-- Ended                the negotiation has ended in an agreement or without one
|   |-- TermsRefused         its terms contradict each other or what it answers
|   |-- TooLate              delivery would have begun
|   |-- TooManyMessages      the negotiation has as many as it may have
|   +-- Forged               its signature is not the sender's
+-- TooManyNegotiations      a key has as many open ones as it may have

CallRefusal, which a server sends with `code` and a gRPC status
|-- NotRegistered            nobody receives under this key, or not any more
|-- InboxFull                too many messages wait for the recipient, or come at once
|-- Unreachable              the servers that may know the key do not answer
|-- BadRegistration          a registration or a signature is malformed, expired or not the key's
|-- NotNearest               other servers are responsible for this key
|-- TooManyKeys              an address, or the whole server, has as many registered keys as it may have
|-- WrongLength              a sealed message or a place has not the one length
+-- rates.TooOften           the address calls too often
"""

from pathlib import Path
from typing import ClassVar

from grpc import StatusCode

from wattloom.errors import WattloomError
from wattloom.messages import Message
from wattloom.rpc.calls import CallRefusal


class NegotiationError(WattloomError):
    """Base class of all errors that a home raises while negotiating."""

    exit_code: ClassVar[int] = 1


class BackboneError(NegotiationError):
    """A call to the backbone failed."""


class BackboneSilent(BackboneError):
    """No server could be reached."""


class Refused(BackboneError):
    """A server has refused a request; `code` identifies the reason for programs."""

    def __init__(self, code: str, sentence: str) -> None:
        super().__init__(sentence)
        self.code = code


class BadAddress(NegotiationError):
    """A string is not the address or name of a known home, negotiation or server."""

    exit_code = 2


class RegistrationRefused(NegotiationError):
    """A server handed out a registration that its key has not signed."""


class Unreadable(NegotiationError):
    """A message was altered, is not for this key, or holds no signed message."""


def damaged(file: Path) -> Unreadable:
    """Return the error for a stored file that cannot be decoded."""
    return Unreadable(Message("%(file)s: is damaged; restore it from a backup", file=file))


class MessageRefused(NegotiationError):
    """A message is not valid at this point of its negotiation, which remains unchanged."""


class Repeated(MessageRefused):
    """The negotiation already contains this message."""


class OutOfTurn(MessageRefused):
    """The message does not reply to the last one, or its sender also sent the last one."""


class Ended(MessageRefused):
    """The negotiation has ended."""


class TermsRefused(MessageRefused):
    """The terms are inconsistent in themselves, or with the message that they answer."""


class TooLate(MessageRefused):
    """The message comes too late, because delivery under its terms has already begun."""


class TooManyMessages(MessageRefused):
    """The negotiation has reached the maximum number of messages."""


class Forged(MessageRefused):
    """The signature is not the sender's."""


class TooManyNegotiations(NegotiationError):
    """A key has reached the maximum number of open negotiations."""


class NotRegistered(CallRefusal):
    """The recipient's key is not registered, or its registration has expired."""

    code, status = "NOT_REGISTERED", StatusCode.NOT_FOUND

    def __init__(self) -> None:
        super().__init__("no home is registered at this address")


class InboxFull(CallRefusal):
    """The recipient's inbox is full, or messages for it arrive too fast."""

    code, status, retry_after_s = "INBOX_FULL", StatusCode.RESOURCE_EXHAUSTED, 5.0

    def __init__(self) -> None:
        super().__init__("the recipient's inbox is full, or its rate limit is exceeded: send it again later")


class Unreachable(CallRefusal):
    """The servers that may know the key do not answer."""

    code, status, retry_after_s = "UNREACHABLE", StatusCode.UNAVAILABLE, 1.0

    def __init__(self) -> None:
        super().__init__("the recipient's servers do not answer: send it again later")


class BadRegistration(CallRefusal):
    """A registration or a signature is malformed, expired or not the key's."""

    code, status = "BAD_REGISTRATION", StatusCode.INVALID_ARGUMENT


class NotNearest(CallRefusal):
    """Other servers are responsible for this key."""

    code, status = "NOT_NEAREST", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, nearest: str) -> None:
        super().__init__(f"register this key with {nearest}: compare your list of servers")


class TooManyKeys(CallRefusal):
    """The limit of registered keys is reached."""

    code, status, retry_after_s = "TOO_MANY_KEYS", StatusCode.RESOURCE_EXHAUSTED, 60.0

    def __init__(self, *, limit: int) -> None:
        super().__init__(f"{limit} keys are registered, which is the limit: let some expire")


class WrongLength(CallRefusal):
    """A sealed message or a place does not have the required length."""

    code, status = "WRONG_LENGTH", StatusCode.INVALID_ARGUMENT

    def __init__(self, *, field: str, length: int, expected: int) -> None:
        super().__init__(f"{field}: {length} bytes, must be {expected}")
