"""Searching the explorer's index: a search is a few look-ups in B-trees, however long the ledger is."""

from collections.abc import Collection
from itertools import islice
from typing import Any, Final

import msgspec
from sqlalchemy import ColumnElement, Row, bindparam, func, select

from market.read_model.database import (
    ViewDatabase,
    explorer_blocks,
    explorer_entries,
    explorer_names,
    explorer_signers,
    explorer_state,
    explorer_terms,
    explorer_times,
)

PLACE_BITS: Final = 20
"""Bits for a transaction's place in its block; the largest block holds about 100,000 transactions."""

END: Final = 1 << 62
HEAD_BYTES: Final = 4
BLOCK_HEAD_DIGITS: Final = 15
"""Hexadecimal digits of a block's hash that are indexed; they fit a signed 64-bit column."""

QUARTER_S: Final = 900
REFUSED: Final = "refused"
_AT_ONCE: Final = 500


class IndexEntry(msgspec.Struct, frozen=True, kw_only=True):
    """An index entry for one transaction, or for all timers that ran in one block.

    Fields
    ------
    place : in the block, from 0; None for the timers
    tx_id : empty for the timers, and for bytes that are no transaction
    function : of the timers, their first event
    caller : the party that has signed; empty if that is not known
    refusal : its code; empty if the transaction was carried out
    """

    height: int
    place: int | None
    time_s: int
    tx_id: str
    function: str
    caller: str
    refusal: str

    @property
    def position(self) -> int:
        """The entry's key in the index."""
        return position_of(self.height, self.place)


class Indexed(msgspec.Struct, frozen=True, kw_only=True):
    """The blocks that a search covers; `first_height` is above 1 where gateways had pruned earlier ones."""

    first_height: int
    height: int
    time_s: int


def position_of(height: int, place: int | None) -> int:
    """Return one number that sorts as the ledger does; a block's timers come before its transactions."""
    return height << PLACE_BITS | (0 if place is None else place + 1)


def head_of(tx_id: bytes) -> int:
    """Return the first four bytes of a transaction id as an integer: the part that is indexed."""
    return int.from_bytes(tx_id[:HEAD_BYTES], signed=True)


def block_head_of(beginning: str, filler: str = "0") -> int:
    """Return the indexed part of a block's hash as an integer; missing digits become `filler`."""
    return int(beginning[:BLOCK_HEAD_DIGITS].ljust(BLOCK_HEAD_DIGITS, filler), 16)


def term_of(party_id: str, *, refused: bool) -> str:
    """Return the search term for a party's entries, optionally refused ones only; "" matches all."""
    return f"{REFUSED} {party_id}".strip() if refused else party_id


_entries, _terms, _times = explorer_entries.c, explorer_terms.c, explorer_times.c


def _name(column: str) -> Any:  # noqa: ANN401 - a labelled subquery
    return select(explorer_names.c.name).where(explorer_names.c.number == _entries[column]).label(column)


_ENTRIES: Final = select(
    _entries.position,
    _entries.time_s,
    _entries.id_head,
    _entries.id_tail,
    *map(_name, ("function", "caller", "refusal")),
)
_BY_HEAD: Final = _ENTRIES.where(_entries.id_head == bindparam("head"))
_NEWEST: Final = (
    _ENTRIES.where(_entries.position >= bindparam("first"), _entries.position < bindparam("end"))
    .order_by(_entries.position.desc())
    .limit(bindparam("most"))
)
_BY_FUNCTION: Final = _NEWEST.where(_entries.function == bindparam("number"))
_BY_TERM: Final = _ENTRIES.where(
    _entries.position.in_(
        select(_terms.position)
        .where(_terms.term == bindparam("term"))
        .where(_terms.position >= bindparam("first"), _terms.position < bindparam("end"))
        .order_by(_terms.position.desc())
        .limit(bindparam("most"))
    )
).order_by(_entries.position.desc())
_NUMBER: Final = select(explorer_names.c.number).where(explorer_names.c.name == bindparam("name"))
_FROM_TIME: Final = (
    select(_times.position).where(_times.quarter_s >= bindparam("at_s")).order_by(_times.quarter_s).limit(1)
)
_SIGNERS: Final = select(explorer_signers).where(
    explorer_signers.c.client_id.in_(bindparam("ids", expanding=True))
)


class Search:
    """Queries on the index; entries come newest first."""

    def __init__(self, database: ViewDatabase) -> None:
        self._database = database

    def indexed(self) -> Indexed | None:
        """Return the range of blocks that the index covers; None before its first block."""
        rows = self._database.rows(select(explorer_state))
        return next(
            (Indexed(first_height=r.first_height, height=r.height, time_s=r.time_s) for r in rows), None
        )

    def by_id(self, beginning: str) -> list[IndexEntry]:
        """Return the transactions whose id begins with these lower-case hexadecimal digits, 8 or more."""
        rows = self._database.rows(_BY_HEAD, head=head_of(bytes.fromhex(beginning[: 2 * HEAD_BYTES])))
        found = [each for each in map(_entry, rows) if each.tx_id.startswith(beginning)]
        return sorted(found, key=lambda each: -each.position)

    def heights_by_hash(self, beginning: str) -> list[int]:
        """Return the blocks whose hash begins with these hexadecimal digits, as far as they are indexed."""
        is_match = explorer_blocks.c.hash_head.between(
            block_head_of(beginning), block_head_of(beginning, "f")
        )
        return [row.height for row in self._database.rows(select(explorer_blocks.c.height).where(is_match))]

    def heights_with(self, contract: str, *, first: int, last: int, most: int) -> list[int]:
        """Return the newest blocks of a range that call a contract, or whose first timer event is its own."""
        heights = list[int]()
        end = position_of(last + 1, None)
        newest = select(_entries.position).where(_is_of(contract)).order_by(_entries.position.desc()).limit(1)
        newest = newest.where(_entries.position >= position_of(first, None))
        while len(heights) < most and (rows := self._database.rows(newest.where(_entries.position < end))):
            heights.append(rows[0].position >> PLACE_BITS)
            end = position_of(heights[-1], None)
        return heights

    def transactions_by_quarter(self, starts_s: range, contract: str = "") -> list[int]:
        """Count the transactions of consecutive quarter hours, or those that call one contract."""
        quarter_s = (_entries.time_s - _entries.time_s % QUARTER_S).label("quarter_s")
        asked = select(quarter_s, func.count().label("calls")).group_by("quarter_s")
        asked = asked.where(
            _entries.position >= self._position_at(starts_s.start), _entries.id_head.is_not(None)
        )
        counts = dict(map(tuple, self._database.rows(asked.where(_is_of(contract)) if contract else asked)))
        return [counts.get(each, 0) for each in starts_s]

    def entries(
        self,
        *,
        most: int,
        party_id: str = "",
        refused: bool = False,
        during: range | None = None,
        since: int = 0,
        before: int = END,
    ) -> list[IndexEntry]:
        """Return the newest entries between two positions.

        Parameters
        ----------
        party_id : only those that this party has signed, or that name it in argument, result or event
        during : only those of these Unix seconds, from a quarter hour to another
        """
        first, end = (0, END) if during is None else map(self._position_at, (during.start, during.stop))
        within = {"first": max(first, since), "end": min(end, before), "most": most}
        term = term_of(party_id, refused=refused)
        if not term:
            return list(map(_entry, self._database.rows(_NEWEST, **within)))
        known = self._database.rows(_NUMBER, name=term)
        return (
            list(map(_entry, self._database.rows(_BY_TERM, term=known[0].number, **within))) if known else []
        )

    def calls_of(self, function: str, *, most: int, since_s: int) -> list[IndexEntry]:
        """Return the newest transactions of a function; `since_s` bounds the scan, as no index has them."""
        if not (known := self._database.rows(_NUMBER, name=function)):
            return []
        within = {"first": self._position_at(since_s), "end": END, "most": most}
        return list(map(_entry, self._database.rows(_BY_FUNCTION, number=known[0].number, **within)))

    def knows(self, party_id: str) -> bool:
        """Tell whether any entry names a party."""
        return bool(self._database.rows(_NUMBER, name=party_id))

    def signers(self, client_ids: Collection[str]) -> dict[str, str]:
        """Return the party id for each of these client ids that the index knows."""
        found = dict[str, str]()
        ids = iter(client_ids)
        while some := list(islice(ids, _AT_ONCE)):
            found |= {row.client_id: row.party_id for row in self._database.rows(_SIGNERS, ids=some)}
        return found

    def _position_at(self, at_s: int) -> int:
        rows = self._database.rows(_FROM_TIME, at_s=at_s)
        return int(rows[0].position) if rows else END


def _is_of(contract: str) -> ColumnElement[bool]:
    names = explorer_names.c
    return _entries.function.in_(
        select(names.number).where(names.name.startswith(f"{contract}:", autoescape=True))
    )


def _entry(row: Row[Any]) -> IndexEntry:
    position, time_s, head, tail, function, caller, refusal = tuple[Any, ...](row)
    height, number = divmod(position, 1 << PLACE_BITS)
    return IndexEntry(
        height=height,
        place=number - 1 if number else None,
        time_s=time_s,
        tx_id="" if head is None else (head.to_bytes(HEAD_BYTES, signed=True) + tail).hex(),
        function=function,
        caller=caller or "",
        refusal=refusal or "",
    )
