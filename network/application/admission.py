"""Admission checks: a transaction must be signed by a member, for this ledger, unexpired, and new."""

from collections import OrderedDict
from functools import lru_cache
from itertools import islice
from typing import TypeVar

from chaincode.api import keys
from chaincode.api.context import require_within_vote
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import LEDGER, failed, is_bug
from chaincode.api.records import Record, encode
from chaincode.api.state import Overlay, Reader
from chaincode.api.versions import NEWEST_RULES
from chaincode.registry.membership import Client, admit
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from network.transactions import (
    MAX_VALIDITY_S,
    DuplicateTransaction,
    JudgementFailed,
    SignatureRefused,
    SignedTransaction,
    TransactionExpired,
    ValidityTooFar,
    WrongChain,
    decode,
)
from wattloom.logs import log

FORGOTTEN_PER_BLOCK = 5_000
"""The most expired transaction IDs that one block deletes, which bounds the block's work."""


class SeenTransaction(Record, frozen=True, kw_only=True):
    """The stored outcome of a transaction ID: its status, and the error code if it was refused."""

    status: int
    code: str = ""


def _key(valid_until_s: int, tx_id: bytes) -> str:
    return f"seen/{keys.number(valid_until_s)}/{tx_id.hex()}"


def is_seen(reader: Reader, *, valid_until_s: int, tx_id: bytes) -> bool:
    """Tell whether the ledger has already recorded this transaction ID."""
    return reader.get(LEDGER, _key(valid_until_s, tx_id)) is not None


def remember_id(overlay: Overlay, seen: SeenTransaction, *, valid_until_s: int, tx_id: bytes) -> None:
    """Record an id with its status."""
    overlay.put(LEDGER, _key(valid_until_s, tx_id), encode(seen))


def forget_expired_ids(overlay: Overlay, *, block_time_s: int) -> None:
    """Delete the IDs of transactions that expired before the block's time, oldest first."""
    start, _ = keys.prefix_range("seen")
    passed = overlay.scan(LEDGER, start, keys.join("seen", keys.number(block_time_s)))
    for key, _ in list(islice(passed, FORGOTTEN_PER_BLOCK)):
        overlay.put(LEDGER, key, None)


REMEMBERED = 20_000
"""The size of the caches of decoded transactions and of verified signatures."""

REMEMBERED_BYTES = 4_096
"""Longer transactions are not cached, so that untrusted input cannot fill the memory."""

K = TypeVar("K")
V = TypeVar("V")

_verifying_key = lru_cache(maxsize=10_000)(VerifyingKey.from_spki)


class Admission:
    """Checks transactions against a view of the state, and caches decoding and signature results.

    Decoding and signature verification happen once per node. Membership, validity and duplicates are checked
    on every call, because they depend on the state.
    """

    def __init__(self) -> None:
        self._read: OrderedDict[bytes, SignedTransaction] = OrderedDict()
        self._verified: OrderedDict[tuple[bytes, bytes], bool] = OrderedDict()

    def read(self, raw: bytes) -> SignedTransaction:
        """Decode a transaction. May raise `TransactionTooLarge` or `MalformedTransaction`."""
        tx = self._read.get(raw)
        if tx is None:
            tx = decode(raw)
            if len(raw) <= REMEMBERED_BYTES:
                _remember(self._read, raw, tx)
        return tx

    def judge(
        self,
        overlay: Overlay,
        tx: SignedTransaction,
        *,
        chain_id: str,
        time_s: int,
        latest_s: int | None = None,
        rules_version: int = NEWEST_RULES,
    ) -> Client:
        """Return the member who signed; a certificate's first use is written to `overlay`.

        A validity may end until `latest_s`; without it, as long after `time_s` as the ledger remembers an id.

        Raises
        ------
        LedgerRefusal, MembershipRefusal, Forbidden : in the order of the steps
        JudgementFailed : a bug of ours, which no bytes may turn into the end of a node
        """
        try:
            return self._judge(
                overlay, tx, chain_id, time_s, latest_s or time_s + MAX_VALIDITY_S, rules_version
            )
        except ChaincodeError:
            raise
        except BaseException as error:
            if not is_bug(error):
                raise
            log.error("transaction not judged", tx_id=tx.tx_id.hex(), reason=failed(error).log)
            raise JudgementFailed from error

    def _judge(
        self,
        overlay: Overlay,
        tx: SignedTransaction,
        chain_id: str,
        time_s: int,
        latest_s: int,
        rules_version: int,
    ) -> Client:
        if tx.chain_id != chain_id:  # (1) meant for this ledger
            raise WrongChain(chain_id=tx.chain_id, expected=chain_id)
        check_validity(tx, time_s=time_s, latest_s=latest_s)  # (2) meant for now
        if is_seen(overlay, valid_until_s=tx.valid_until_s, tx_id=tx.tx_id):  # (3) for the first time
            raise DuplicateTransaction(tx_id=tx.tx_id.hex())
        # (4) by a member
        client = admit(overlay, tx.creator, tx.certificates, at_s=time_s, rules_version=rules_version)
        self._check_signature(client.public_key, tx)  # (5) who signed these bytes
        require_within_vote(client.role, tx.function, rules_version)  # (6) which also bars it from reading
        return client

    def _check_signature(self, public_key: bytes, tx: SignedTransaction) -> None:
        fact = (tx.tx_id, tx.signature)
        if fact in self._verified:
            return
        try:
            _verifying_key(public_key).verify(tx.signature, tx.body)
        except IdentityRejected as error:
            raise SignatureRefused(reason=error.code) from None
        _remember(self._verified, fact, True)


def _remember(facts: OrderedDict[K, V], key: K, value: V) -> None:
    facts[key] = value
    if len(facts) > REMEMBERED:
        facts.popitem(last=False)


def check_validity(tx: SignedTransaction, *, time_s: int, latest_s: int) -> None:
    """Raise `TransactionExpired` or `ValidityTooFar` unless the validity ends between these times."""
    if tx.valid_until_s < time_s:
        raise TransactionExpired(valid_until_s=tx.valid_until_s, block_time_s=time_s)
    if tx.valid_until_s > latest_s:
        raise ValidityTooFar(valid_until_s=tx.valid_until_s, latest_s=latest_s)
