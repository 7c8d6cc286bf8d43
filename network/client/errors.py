"""The client's errors. Each class tells how far a call got, and so whether a retry is safe.

ClientError
|-- NotSubmitted       never left us or was surely not taken: submitting again is safe
|-- CommitUnknown      sent, and no answer: `resolve` or `send` the same bytes, never sign the wish again
|-- Refused            final: the ledger or a contract said no, and `code` says why
|-- NotAnswered        a query, a status, a proof or a stream got no answer: asking again is safe
|-- UnexpectedAnswer   the ledger answered with something else than the result type that was asked for
|   +-- ReleaseTooOld  a record that is needed `whole` has a field of a later release
+-- ProofRefused       a gateway's proof does not lead to the trusted validators' signatures
"""

from collections.abc import Mapping, Sequence

from network.client.release import UNEXPECTED, too_old
from wattloom.errors import WattloomError
from wattloom.messages import Message, Text


class ClientError(WattloomError):
    """Base class of the client's errors that come from the ledger or the network, not from misuse.

    Pages show the `reason`. Terminals and logs print the `detail` instead, which may quote a library.
    """

    exit_code = 1

    def __init__(self, reason: Text = "", *, detail: str = "") -> None:
        super().__init__(reason)
        self.detail = detail

    def __str__(self) -> str:
        return self.detail or super().__str__()


class NotSubmitted(ClientError):
    """The transaction was not sent, or certainly not accepted; a retry is safe."""


class CommitUnknown(ClientError):
    """The transaction was sent, but its outcome is unknown.

    Attributes
    ----------
    tx_id : the transaction ID whose status to query
    raw : the signed bytes, which are safe to send again
    valid_until_s : once a block's time has passed it, unknown means never (Unix seconds, UTC)
    salts : as in a `Receipt`
    """

    def __init__(self, reason: str, *, tx_id: str, raw: bytes, valid_until_s: int) -> None:
        unknown = Message("the outcome of %(tx_id)s is unknown, and it may still take effect", tx_id=tx_id)
        super().__init__(unknown, detail=f"{unknown}: {reason}")
        self.tx_id = tx_id
        self.raw = raw
        self.valid_until_s = valid_until_s
        self.salts: dict[str, bytes] = {}


class Refused(ClientError):
    """The ledger or a contract refused the call.

    Attributes
    ----------
    code : stable error code, for programs
    details : the facts of the case
    sentence : error message, for people
    tx_id : the refused transaction; empty for a query
    height : of the block that records the refusal; None where none does
    """

    def __init__(
        self,
        code: str,
        details: Mapping[str, int | str],
        sentence: str,
        *,
        tx_id: str = "",
        height: int | None = None,
    ) -> None:
        # Translations name only the code, because the ledger's sentence is English.
        super().__init__(Message("%(code)s: %(english)s", code=code, english=sentence))
        self.code = code
        self.details = dict(details)
        self.sentence = sentence
        self.tx_id = tx_id
        self.height = height


class NotAnswered(ClientError):
    """No gateway answered a read-only call before the timeout; a retry is safe."""


class UnexpectedAnswer(ClientError):
    """The answer is not of the type that was asked for; `data` is its canonical JSON.

    A transaction stands in the ledger all the same, under `tx_id` (empty for a query).
    """

    def __init__(self, reason: str, *, data: bytes, tx_id: str = "") -> None:
        super().__init__(UNEXPECTED, detail=f"{UNEXPECTED}: {reason}")
        self.data = data
        self.tx_id = tx_id


class ReleaseTooOld(UnexpectedAnswer):
    """A record that must be read completely (`whole`) has `fields` that this release does not know."""

    def __init__(self, fields: Sequence[str], *, data: bytes, tx_id: str = "") -> None:
        super().__init__("", data=data, tx_id=tx_id)
        self.fields = sorted(set(fields))
        field = ascii(self.fields[0][:100])
        self.args = (
            too_old(Message("the ledger's field %(field)s, which it must not pass over", field=field)),
        )
        self.detail = ""


class ProofRefused(ClientError):
    """A gateway's proof does not lead to the trusted validators' signatures."""

    def __init__(self, detail: str = "") -> None:
        super().__init__(Message("a gateway's proof is not valid"), detail=detail)
