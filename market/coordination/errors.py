"""Errors of coordination off the ledger. After any of them a home trades in an ordinary session.

CoordinationError
|-- CannotListen         the coordinator's address is taken, or not this machine's
|-- TooFewHomes          fewer homes have joined, or are left, than masked sums need
|-- NoAgreement          the coordinator ended the session without a result, and gives the reason
|-- CoordinatorLost      the coordinator cannot be reached, does not answer, or broke off
|-- UnexpectedMessage    the coordinator sent a message out of order, or a malformed one
+-- Rejected             the coordinator does not accept this home; `status` is the gRPC status
    |-- NotInvited       the home was not invited to this session
    |-- TooLate          joining is over, or the question's deadline has passed
    +-- Malformed        the home sent something other than an answer to the question

MaskingError, of masked sums alone
|-- NotRepresentable     a number is not finite, or too large for 2^-60 modulo 2^128
|-- RosterRefused        a home will not mask for this list of homes; the sentence gives the reason
|-- NoOpenQuestion       a home is to answer without a new question or without a roster
|-- RepeatedQuestion     a home is to answer for fewer homes what it has answered for more
|-- WrongSize            a masked message does not have the length that the question asks for
|-- MissingAnswers       a home's message is missing, so the sum of the others is random
+-- MasksDoNotCancel     homes received different messages, or an answer was altered
"""

from collections.abc import Collection
from typing import ClassVar

from grpc import StatusCode


class CoordinationError(Exception):
    """Base of all errors of coordination off the ledger."""


class CannotListen(CoordinationError):
    """The coordinator's address is taken, or not this machine's."""


class TooFewHomes(CoordinationError):
    """Fewer homes have joined, or are left, than masked sums need."""


class NoAgreement(CoordinationError):
    """The coordinator ended the session without a result, and gives the reason."""


class CoordinatorLost(CoordinationError):
    """The coordinator cannot be reached, does not answer, or broke off."""


class UnexpectedMessage(CoordinationError):
    """The coordinator sent a message out of order, or a malformed one."""


class Rejected(CoordinationError):
    """The coordinator does not accept this home."""

    status: ClassVar[StatusCode] = StatusCode.UNAUTHENTICATED


class NotInvited(Rejected):
    """The home was not invited to this session."""

    status = StatusCode.PERMISSION_DENIED


class TooLate(Rejected):
    """Joining is over, or the question's deadline has passed."""

    status = StatusCode.FAILED_PRECONDITION


class Malformed(Rejected):
    """The home sent something other than an answer to the question."""

    status = StatusCode.INVALID_ARGUMENT


class MaskingError(Exception):
    """Base of all errors of masked sums."""


class NotRepresentable(MaskingError):
    """A number is not finite or too large; `entry` is its index in the vector."""

    def __init__(self, *, entry: int, value: float, limit: float) -> None:
        super().__init__(
            f"entry {entry} is {value:g}: only finite numbers below {limit:g} in size can be masked"
        )
        self.entry = entry
        self.value = value


class RosterRefused(MaskingError):
    """A home refuses the roster (the list of homes among which it would mask its answers)."""


class NoOpenQuestion(MaskingError):
    """A home was told to answer, but it has no roster or no new question."""

    def __init__(self) -> None:
        super().__init__("there is no unanswered question under a roster")


class RepeatedQuestion(MaskingError):
    """A home was asked the same question again for a smaller set of homes, which would expose others."""

    def __init__(self) -> None:
        super().__init__(
            "this question was answered before homes dropped out: a second sum would reveal their answers"
        )


class WrongSize(MaskingError):
    """A masked message does not have the length that the question asks for."""

    def __init__(self, *, party_id: str, field: str, got: int, expected: int) -> None:
        super().__init__(f"{party_id}: {field} has {got} bytes, must have {expected}")
        self.party_id = party_id


class MissingAnswers(MaskingError):
    """A home's message is missing, so the sum of the others is random."""

    def __init__(self, missing: Collection[str]) -> None:
        super().__init__(f"no message from {', '.join(sorted(missing))}: ask again without these homes")
        self.missing = frozenset(missing)


class MasksDoNotCancel(MaskingError):
    """Homes received different messages, or an answer was altered."""

    def __init__(self, *, homes: int) -> None:
        super().__init__(
            f"the masks of {homes} homes do not cancel: they received different messages, "
            "or an answer was altered"
        )
