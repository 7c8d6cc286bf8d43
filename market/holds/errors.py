"""Refusals of hold nodes, and errors of a home's wallet.

CallRefusal             a hold node does not serve the call
|-- PurseFrozen         its holder has signed two commitments with one number
|-- NotCovered          the purse has too little beside what is held already
|-- DeclarationRefused  a declaration does not prove a trade of this home
|-- NotRecorded         no root on the ledger covers the commitment yet
|-- NotRelayed          only payments and offers of purses are relayed
+-- rates.TooOften      the address calls too often

HoldError
|-- HoldNodeUnusable    its folder cannot be used
|-- WalletUnusable      its folder is missing, in use, or of another ledger
|-- NoPurse             no purse covers the amount, or none has this name
|-- NotHeld             too few hold nodes have signed; the commitment stays, and can be tried again
|-- NodeSilent          a hold node does not answer
|-- NodeRefused         a hold node refuses; `code` is the stable reason
|-- PaymentRefused      a payment does not prove what the payee needs
+-- PurseSpoiled        the nodes hold another commitment under the number
"""

from typing import ClassVar

from grpc import StatusCode

from wattloom.errors import WattloomError
from wattloom.rpc.calls import CallRefusal


class PurseFrozen(CallRefusal):
    """The purse's holder has signed two commitments with one number."""

    code, status = "PURSE_FROZEN", StatusCode.FAILED_PRECONDITION

    def __init__(self) -> None:
        super().__init__("the purse has signed two commitments with one number: reclaim it after its term")


class NotCovered(CallRefusal):
    """The purse's balance, minus the money that is already held, does not cover the amount."""

    code, status = "NOT_COVERED", StatusCode.FAILED_PRECONDITION

    def __init__(self, *, amount_nano: int, free_nano: int) -> None:
        super().__init__(f"the purse has {free_nano} nano that are not held, {amount_nano} are needed")


class DeclarationRefused(CallRefusal):
    """A declaration does not prove a trade of this home."""

    code, status = "DECLARATION_REFUSED", StatusCode.INVALID_ARGUMENT


class NotRecorded(CallRefusal):
    """The commitment is not yet included in a Merkle root that is recorded on the ledger."""

    code, status, retry_after_s = "NOT_RECORDED", StatusCode.NOT_FOUND, 60.0

    def __init__(self) -> None:
        super().__init__("the recorded root does not cover the commitment yet, the next one will")


class NotRelayed(CallRefusal):
    """The hold node does not relay this function; it relays only payments and offers of purses."""

    code, status = "NOT_RELAYED", StatusCode.INVALID_ARGUMENT

    def __init__(self) -> None:
        super().__init__("this node relays only payments and offers of purses, and questions about them")


class HoldError(WattloomError):
    """Base of every error that a wallet or a node's folder raises."""

    exit_code: ClassVar[int] = 1


class HoldNodeUnusable(HoldError):
    """The node's folder cannot be used."""

    exit_code = 2


class WalletUnusable(HoldError):
    """The wallet's folder is missing, in use, or of another ledger."""

    exit_code = 2


class NoPurse(HoldError):
    """No purse covers the amount, or none has this name."""

    exit_code = 2


class NotHeld(HoldError):
    """Too few hold nodes have signed. The commitment remains stored, and can be sent again."""


class NodeSilent(HoldError):
    """A hold node does not answer."""


class NodeRefused(HoldError):
    """A hold node refuses the call."""

    def __init__(self, code: str, sentence: str) -> None:
        super().__init__(sentence)
        self.code = code


class PaymentRefused(HoldError):
    """A payment does not prove what the payee needs."""


class PurseSpoiled(HoldError):
    """The nodes hold a different commitment with this number, because a copy of the wallet used the purse."""
