"""The indexer: it lists every transaction of the ledger for the explorer's search.

The index holds where a transaction stands, and no arguments: those stay on the ledger. Blocks are written in
one database transaction with their height, so an indexer that was killed goes on where it was, and several
may run at once.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import islice
from typing import Any, Final

from sqlalchemy import Connection, Row, Table, delete, func, insert, select

from chaincode.api.records import MalformedRecord, decode, encode, is_bearer, organisation_of
from chaincode.auction.batch_records import PlaceBatch, RowOrder
from chaincode.registry.records import Client
from market.read_model import database as tables
from market.read_model.blocks import NOT_KEPT, BlockTransaction, ReadBlock, Reader
from market.read_model.database import ViewDatabase, explorer_names, explorer_state, explorer_times
from market.read_model.search import (
    HEAD_BYTES,
    QUARTER_S,
    IndexEntry,
    Search,
    block_head_of,
    head_of,
    term_of,
)
from network.client import Description, Event, Refused, UnexpectedAnswer

MAX_BLOCKS: Final = 1_000
"""Blocks that are read and written together."""

PARTY: Final = re.compile(rb'"([a-z0-9][a-z0-9-]{0,63}\.[a-z0-9][a-z0-9-]{0,63})"')
"""A party id in canonical JSON; so the records of plug-ins and of all rules are searched alike."""

_AT_ONCE: Final = 500


class Indexer:
    """Fills the index of one ledger."""

    def __init__(self, database: ViewDatabase) -> None:
        self._database = database

    def catch_up(self, reader: Reader) -> None:
        """Index all blocks that the ledger has now; raise `ClientError`, or the database's errors."""
        ledger = reader.client.describe()
        while self._step(reader, ledger):
            pass

    def _step(self, reader: Reader, ledger: Description) -> bool:
        """Index the next blocks; return whether there may be more."""
        state = self._state()
        if state is not None and state.height > ledger.height:  # another indexer may have asked later
            ledger = reader.client.describe()
        if state is not None and _is_foreign(state, ledger):
            self._empty()
            return True
        first = 1 if state is None else state.height + 1
        if first > ledger.height:
            return False
        try:
            blocks = reader.blocks(ledger, first, min(first + MAX_BLOCKS - 1, ledger.height))
        except Refused as refusal:
            if refusal.code != NOT_KEPT:
                raise
            oldest = reader.oldest_kept(ledger, pruned=first)
            blocks = reader.blocks(ledger, oldest, min(oldest + MAX_BLOCKS - 1, ledger.height))
        follows = state is not None and blocks[0].height == first
        if (
            state is not None
            and follows
            and blocks[0].block.header.last_block_id.hash.hex() != state.block_hash
        ):
            self._empty()  # a solo ledger was restored, and has gone on differently
        else:
            self.write(ledger.genesis_hash.hex(), blocks, after=first - 1)
        return True

    def write(self, ledger: str, blocks: Sequence[ReadBlock], *, after: int) -> None:
        """Index blocks if the index is still at height `after`; do nothing if another indexer was faster."""
        new = {key: party for block in blocks for key, party in introduced_in(block)}
        used = {call.client_id for block in blocks for call in block.calls}
        known = Search(self._database).signers(used | new.keys())
        listed = [each for block in blocks for each in _listed(block, new | known)]
        hashes = [
            {"hash_head": block_head_of(each.block.header.hash.hex()), "height": each.height}
            for each in blocks
        ]
        with self._database.writing() as connection:
            state = connection.execute(select(explorer_state)).first()
            if (0 if state is None else state.height) != after:
                return
            signers = [{"client_id": key, "party_id": new[key]} for key in new.keys() - known.keys()]
            _insert(connection, tables.explorer_signers, signers)
            _insert(connection, tables.explorer_blocks, hashes)
            _add(connection, listed)
            follows = state is not None and blocks[0].height == after + 1
            reached = {
                "ledger": ledger,
                "first_height": state.first_height if state and follows else blocks[0].height,
                "height": blocks[-1].height,
                "block_hash": blocks[-1].block.header.hash.hex(),
                "time_s": blocks[-1].time_s,
            }
            connection.execute(delete(explorer_state))
            connection.execute(insert(explorer_state), reached)

    def _state(self) -> Row[Any] | None:
        return next(iter(self._database.rows(select(explorer_state))), None)

    def _empty(self) -> None:
        with self._database.writing() as connection:
            for table in tables.EXPLORER:
                connection.execute(delete(table))


def introduced_in(block: ReadBlock) -> Iterator[tuple[str, str]]:
    """Yield (client id, party id) for each key that a block names in a certificate or authorises as agent."""
    for call in block.calls:
        if party_id := call.introduced():
            yield call.client_id, party_id
        for event in call.events:
            if (event.contract, event.name) == ("registry", "agent_authorised"):
                with suppress(UnexpectedAnswer):  # the keeper reports it
                    agent = event.read(Client)
                    yield agent.client_id, agent.party_id


def entry_of(block: ReadBlock, call: BlockTransaction, signers: Mapping[str, str]) -> IndexEntry:
    """Build the index entry of a transaction; `signers` maps client ids to party ids."""
    function = call.signed.function if call.signed else ""
    return IndexEntry(
        height=block.height,
        place=call.place,
        time_s=block.time_s,
        tx_id=call.result.tx_id,
        function=function if function.isprintable() else ascii(function)[:200],  # PostgreSQL refuses NUL
        caller=signers.get(call.client_id, ""),
        refusal=call.refusal,
    )


def batched_orders(entry: IndexEntry, arguments: bytes) -> list[tuple[str, list[RowOrder]]]:
    """Return a batch's rows, with party IDs in place of the homes' names; none for any other transaction."""
    if entry.function not in ("auction:place_batch", "auction:place_standby_batch") or not entry.caller:
        return []
    try:
        batch = decode(arguments, PlaceBatch)
    except MalformedRecord:
        return []
    organisation = organisation_of(entry.caller)
    return [(f"{organisation}.{name}", orders) for name, orders in batch.rows]


def _is_foreign(state: Row[Any], ledger: Description) -> bool:
    """Tell whether the index belongs to another ledger, or has blocks that were lost in a restore."""
    is_ahead = ledger.engine == "solo" and state.height > ledger.height  # a network's gateway may only lag
    return state.ledger != ledger.genesis_hash.hex() or is_ahead


def _listed(block: ReadBlock, signers: Mapping[str, str]) -> Iterator[tuple[IndexEntry, set[str]]]:
    """Yield a block's index entries, each with its search terms."""
    if block.timers:
        first = f"{block.timers[0].contract}:{block.timers[0].name}"
        timers = IndexEntry(
            height=block.height,
            place=None,
            time_s=block.time_s,
            tx_id="",
            function=first,
            caller="",
            refusal="",
        )
        yield timers, _parties((), block.timers)
    for call in block.calls:
        entry = entry_of(block, call, signers)
        arguments = call.signed.arguments if call.signed else b""
        homes = [encode(party_id) for party_id, _ in batched_orders(entry, arguments)]
        terms = _parties((arguments, call.result.data, *homes), call.events)
        terms |= {entry.caller} - {""}
        if entry.refusal:
            terms |= {term_of(party_id, refused=True) for party_id in ("", *terms)}
        yield entry, terms


def _parties(records: Iterable[bytes], events: Iterable[Event]) -> set[str]:
    """Return the party ids in records and events, except purses, which nobody would search for."""
    found = {each.decode() for each in PARTY.findall(b"".join((*records, *(e.payload for e in events))))}
    return {each for each in found if not is_bearer(each)}


def _add(connection: Connection, listed: Sequence[tuple[IndexEntry, set[str]]]) -> None:
    names = {name for each, terms in listed for name in (each.function, each.caller, each.refusal, *terms)}
    number = _numbers(connection, names)
    entries = []
    terms = []
    quarters = dict[int, int]()
    for each, found_by in listed:
        tx_id = bytes.fromhex(each.tx_id)
        position = each.position
        entries.append(
            {
                "position": position,
                "time_s": each.time_s,
                "id_head": head_of(tx_id) if tx_id else None,
                "id_tail": tx_id[HEAD_BYTES:] or None,
                "function": number[each.function],
                "caller": number[each.caller] if each.caller else None,
                "refusal": number[each.refusal] if each.refusal else None,
            }
        )
        terms += [{"term": number[term], "position": position} for term in found_by]
        quarters.setdefault(each.time_s - each.time_s % QUARTER_S, position)
    last_s = connection.execute(select(func.max(explorer_times.c.quarter_s))).scalar() or -1
    times = [{"quarter_s": at_s, "position": first} for at_s, first in quarters.items() if at_s > last_s]
    _insert(connection, tables.explorer_entries, entries)
    _insert(connection, tables.explorer_terms, terms)
    _insert(connection, explorer_times, times)


def _numbers(connection: Connection, names: Collection[str]) -> dict[str, int]:
    """Return the number of each name; new names get the next ones."""
    found = dict[str, int]()
    wanted = iter(names)
    while some := list(islice(wanted, _AT_ONCE)):
        rows = connection.execute(select(explorer_names).where(explorer_names.c.name.in_(some)))
        found |= {row.name: row.number for row in rows}
    last = connection.execute(select(func.max(explorer_names.c.number))).scalar() or 0
    new = {name: number for number, name in enumerate(sorted(set(names) - found.keys()), start=last + 1)}
    _insert(connection, explorer_names, [{"name": name, "number": each} for name, each in new.items()])
    return found | new


def _insert(connection: Connection, table: Table, rows: Sequence[Mapping[str, object]]) -> None:
    if rows:
        connection.execute(insert(table), rows)
