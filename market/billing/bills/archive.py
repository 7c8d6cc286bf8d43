"""Copy a billing period before the ledger deletes its rows, and prove and query the rows of that copy.

The ledger keeps the root of a Merkle tree over each period's rows (`chaincode.metering.archive`). A copy has
the rows by home, and the hashes of all leaves apart. So the others' proofs survive a home's erasure.
"""

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from typing import Final, NamedTuple, Protocol, TypeVar

from chaincode.api import Caller, Context, Record
from chaincode.api.context import Block, Position
from chaincode.api.contract import Kind
from chaincode.api.errors import ChaincodeError
from chaincode.api.execution import apply
from chaincode.api.keys import SEPARATOR
from chaincode.api.records import TimeS, decode, encode, split_party
from chaincode.api.state import MAX_PAGE, MemoryReader, Overlay
from chaincode.metering import keys
from chaincode.metering.archive import salt_leaf
from chaincode.metering.archive_records import PageOfRows, Row
from chaincode.metering.contract import metering
from chaincode.metering.errors import Archived
from chaincode.metering.records import HomeBill, PageOfPeriod, PeriodRef
from chaincode.services.contract import services
from market.endpoint import LedgerClient
from network.chain import merkle
from network.client import Event, Receipt, Refused, list_all_async, whole

T = TypeVar("T", bound=Record)

COMMUNITY: Final = ""
"""The home name used for rows that belong to no home: the period, its cap on gains and its sums."""

OF_COMMUNITY: Final = ("metering:read_period", "metering:read_gain_cap", "metering:read_sums")
OF_ONE_HOME: Final = (
    "metering:read_bill",
    "metering:read_commitments",
    "metering:read_trades",
    "services:read_promise",
)
OF_ALL_HOMES: Final = ("metering:list_bills", "metering:list_traded", "services:list_promises")
"""The queries that need the archived rows of all homes."""

_NAME_AT: Final = {"bill": 3, "commitment": 3, "promise": 4}
_AUDITOR: Final = Caller(client_id="", party_id="", organisation="", role="auditor")


class Leaf(Record, frozen=True, kw_only=True):
    """A row, and its place in the tree of its period, from 0."""

    index: int
    row: Row


class PeriodCopy(NamedTuple):
    """An archived period: the hashes of all its Merkle leaves, and the leaves grouped by home."""

    hashes: Sequence[bytes]
    leaves: Mapping[str, list[Leaf]]

    @property
    def root(self) -> str:
        """The root of the tree, hexadecimal."""
        return merkle.root_of_hashes(self.hashes).hex()

    def salted(self) -> "PeriodCopy":
        """Return the copy with a salt after each row. The secret of the salts is the root without them.

        No home can compute that root, because bills have salted hashes, and a restored market finds it again.
        """
        secret = self.root
        hashes = list[bytes]()
        for row_hash in self.hashes:
            hashes.append(row_hash)
            hashes.append(merkle.leaf_hash(salt_leaf(secret, len(hashes))))
        leaves = {
            home: [Leaf(index=2 * leaf.index, row=leaf.row) for leaf in own]
            for home, own in self.leaves.items()
        }
        return PeriodCopy(hashes, leaves)


class Copies(Protocol):
    """A utility's store of period copies, such as a town's `Records`."""

    def archived(self, slot_start_s: int, homes: Sequence[str] | None = None) -> PeriodCopy | None:
        """Return a period's copy with the leaves of some homes, or of all; None if there is none."""
        ...


class ProvenRow(Record, frozen=True, kw_only=True):
    """An archived row, with its Merkle path to the period's root hash, which stays on the ledger."""

    slot_start_s: TimeS
    row: Row
    path: bytes


async def copy_period(client: LedgerClient, ref: PeriodRef) -> PeriodCopy:
    """Read all rows of a closed period; the client must be its utility or an auditor."""
    asked = PageOfRows(organisation=ref.organisation, slot_start_s=ref.slot_start_s)
    hashes = list[bytes]()
    leaves = defaultdict[str, list[Leaf]](list)
    async for row in list_all_async(client, "metering:list_rows", asked, whole(Row)):
        leaves[_home_of(row)].append(Leaf(index=len(hashes), row=row))
        hashes.append(merkle.leaf_hash(encode(row)))
    return PeriodCopy(hashes, leaves)


def _home_of(row: Row) -> str:
    parts = row.key.split(SEPARATOR)
    if parts[0] == "traded":
        return split_party(parts[1])[1]
    return parts[_NAME_AT[parts[0]]] if parts[0] in _NAME_AT else COMMUNITY


def prove_leaves(slot_start_s: int, hashes: Sequence[bytes], leaves: Sequence[Leaf]) -> list[ProvenRow]:
    """Return the rows of some leaves of a period, each with its Merkle path."""
    paths = merkle.prove_some(hashes, [each.index for each in leaves])
    return [
        ProvenRow(slot_start_s=slot_start_s, row=each.row, path=path.encode())
        for each, path in zip(leaves, paths, strict=True)
    ]


def not_copied(refusal: Refused) -> Refused:
    """Reword the ledger's refusal of a dropped period to say that the utility's copy is missing too."""
    sentence = (
        f"the ledger has dropped the period at {refusal.details['slot_start_s']}, and the market's records "
        "lack its copy: they were restored from a backup that is too old"
    )
    return Refused(refusal.code, refusal.details, sentence)


class WithArchive:
    """A `LedgerClient` that answers queries about archived periods from the utility's own copies.

    Make one for each piece of work: it remembers the last period's unpaid bills.
    """

    def __init__(self, client: LedgerClient, copies: Copies) -> None:
        self._client = client
        self._copies = copies
        self._loaded: tuple[PeriodRef, MemoryReader] | None = None

    async def submit(self, function: str, arguments: Record, result_type: type[T], /) -> Receipt[T]:
        """Submit a transaction to the ledger."""
        return await self._client.submit(function, arguments, result_type)

    def events(self, from_height: int, /, *, contract: str, name: str) -> AsyncIterator[Event]:
        """Yield the ledger's events."""
        return self._client.events(from_height, contract=contract, name=name)

    async def evaluate(self, function: str, arguments: Record, result_type: type[T], /) -> T:
        """Run a query; the ledger decides who may ask. Without a copy, it is refused with `ARCHIVED`."""
        try:
            return await self._client.evaluate(function, arguments, result_type)
        except Refused as refusal:
            if refusal.code != Archived.code or function not in (*OF_COMMUNITY, *OF_ONE_HOME, *OF_ALL_HOMES):
                raise
            state = await self._state(function, arguments, refusal)
        return decode(_evaluate(state, function, arguments), result_type)

    async def _state(self, function: str, arguments: Record, refusal: Refused) -> MemoryReader:
        """Load the archived rows needed to answer a query that the ledger has refused."""
        organisation = str(refusal.details["organisation"])
        start_s = int(refusal.details["slot_start_s"])
        ref = PeriodRef(organisation=organisation, slot_start_s=start_s)
        homes = [COMMUNITY]
        if self._loaded is not None and self._loaded[0] == ref:
            return self._loaded[1]
        if function in OF_ONE_HOME:
            homes.append(split_party(arguments.party_id)[1])  # type: ignore[attr-defined]
        is_whole = function in OF_ALL_HOMES
        copy = await asyncio.to_thread(self._copies.archived, start_s, None if is_whole else homes)
        rows = sorted((each for own in copy.leaves.values() for each in own), key=_index) if copy else []
        state = _reader(each.row for each in rows)
        if state.get("metering", keys.period(organisation, start_s)) is None:  # or it is of another utility
            raise not_copied(refusal) from refusal
        if is_whole:
            asked = PageOfPeriod(organisation=organisation, slot_start_s=start_s, limit=MAX_PAGE)
            async for bill in list_all_async(self._client, "metering:list_unpaid", asked, whole(HomeBill)):
                state.apply({"metering": {keys.bill(bill.party_id, start_s): encode(bill)}})
            self._loaded = ref, state
        return state


def _index(leaf: Leaf) -> int:
    return leaf.index


def _reader(rows: Iterable[Row]) -> MemoryReader:
    state = MemoryReader()
    for row in rows:
        state.apply({row.contract: {row.key: row.value.encode()}})
    return state


def _evaluate(state: MemoryReader, function: str, arguments: Record) -> bytes:
    ctx = Context(
        contract="",
        block=Block(chain_id="", height=0, time_s=0, hash=""),
        position=Position(height=0, index=0),
        caller=_AUDITOR,
        tx_id="",
        overlay=Overlay(state),
        read_only=True,
    )
    try:
        contracts = {each.name: each for each in (metering, services)}
        return apply(contracts, ctx, function, encode(arguments), kind=Kind.QUERY)[0]
    except ChaincodeError as error:
        raise Refused(error.code, error.details, str(error)) from error
