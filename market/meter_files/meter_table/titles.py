"""Interpret the title lines around a header; they describe the whole table or single columns.

A title is used only if its key or all its words are known: `Solar Street 5` is no direction.
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import replace

from market.meter_files.columns import Channel, FlowDirection
from market.meter_files.findings import FileFindings
from market.meter_files.meter_table.factors_and_zones import check_factors
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.part_names import ALSO_OF_FILES, FULL_METER_ID, PartName, suggested
from market.meter_files.meter_table.vocabulary import (
    DIRECTION_WORDS,
    KINDS,
    NOT_ELECTRICITY,
    PERSONAL,
    UNITS,
    Name,
    fold,
    home_rank,
    read_name,
)
from wattloom.messages import Message

DIRECTIONS = re.compile(r"direction|richtung|richting|grandeur metier|obis|kennzahl")
"""Matches the keys of title lines that state the direction; their values must not be ignored."""


class Titles:
    """The information in a table's title lines.

    Attributes
    ----------
    whole, home : of all values
    above, homes : of each column
    unclear : a line that states a direction in unknown words; empty if there is none
    hint_generation : whether a line that does not count speaks of generation
    hints : for each direction the first title that speaks of it; empty if the name of the part does
    described : the user's description of the whole part
    """

    def __init__(
        self, header: Header, findings: FileFindings, *, sheet: str, named: PartName, zones: Mapping[int, str]
    ) -> None:
        self.whole = Name()
        self.home = ""
        self.unclear = ""
        self.hint_generation = False
        self.above = [Name()] * len(header.names)
        self.homes = [""] * len(header.names)
        self._rank = 99
        self.described = named.described
        self.whole = Name(directions=named.directions)
        self.hints = dict.fromkeys(named.hint, "")
        with_units = [name for name in header.names if read_name(name).unit]
        check_factors(findings, Message("line %(line)s", line=header.line), with_units)
        if sheet and (said := self._fact("", sheet)):
            findings.understood(f"sheet name {sheet}", said)
        keys: Sequence[str] = ()
        for place, (line, cells) in enumerate(header.titles):
            filled = [cell for cell in cells if cell]
            below = header.titles[place + 1][1] if place + 1 < len(header.titles) else ()
            reason = self._hint(filled)
            if check_factors(findings, Message("line %(line)s", line=line), cells, below):
                reason = Message("a factor, which is not applied")
            if keys:
                meanings = [self._fact(*pair) for pair in zip(keys, cells, strict=False)]
                keys = ()
            elif len({cell for cell in filled if _is_key(cell)}) > 1 and len(filled) > 2:
                meanings, keys = ["names of the next line's values"], cells
            elif (not cells[0] and len(header.names) > 2) or len(filled) > 2:
                meanings = self._aligned(cells)
            elif len(filled) == 2:
                meanings = [self._fact(*filled)]
            else:
                pair = re.fullmatch(r"(\D+?): *(.+)", filled[0])
                meanings = [self._fact(pair[1], pair[2]) if pair else self._fact("", filled[0])]
            meanings = [zones.get(line, ""), *meanings]
            title = " ".join("; ".join(filled).split())[:40]
            subject = Message("title line %(line)s: %(title)s", line=line, title=title)
            if said := "; ".join(list(dict.fromkeys(filter(None, meanings)))[:4]):
                findings.understood(subject, said)
            else:
                findings.ignored(subject, reason or Message("not used for home, direction or unit"))
        self.hint_generation |= Channel.PV in self.hints

    def _hint(self, cells: Sequence[str]) -> Message | None:
        """Record the directions that a line mentions, unless it names a person; return a description."""
        key = fold(cells[0].partition(":")[0])
        text = "; ".join(cells)
        is_pair = len(cells) > 1 or ":" in text
        is_name = PERSONAL.search(key) or (home_rank(key) is not None and not key.startswith("anlage"))
        found = frozenset() if is_pair and is_name and len(cells) < 3 else suggested(text)
        for channel in found:
            self.hints.setdefault(channel, text[:60])
        if len(found) != 1:
            return None
        direction = FlowDirection.USE if Channel.LOAD in found else FlowDirection.GENERATION
        return Message(
            "speaks of %(direction)s, but among unknown words", direction=DIRECTION_WORDS[direction]
        )

    def _fact(self, key: str, value: str) -> str:
        """Apply a key and value, or a free title; return a description of what was understood."""
        name = read_name(value)
        rank = home_rank(key)
        if rank is None and not key and value == name.meter_id and len(value) >= FULL_METER_ID:
            rank = 50
        if rank is not None and value:
            if rank >= self._rank:
                return ""
            self.home, self._rank = value, rank
            return "the home"
        if PERSONAL.search(fold(key)) or not value:
            return ""
        if DIRECTIONS.search(fold(key)):
            self.unclear = self.unclear or ("" if name.channel or name.other else f"{key}: {value}")
        elif not _is_key(key):
            name = read_name(f"{key} {value}")
            self.hint_generation |= Channel.PV in name.directions and not ALSO_OF_FILES.search(fold(value))
            if (
                name.unknown
                or ALSO_OF_FILES.search(fold(f"{key} {value}"))
                or name.other not in ("", NOT_ELECTRICITY)
            ):
                return ""
        elif name.unknown:
            return ""
        self.whole |= Name(directions=name.directions, grid=name.grid, unit=name.unit, other=name.other)
        return _in_words(name)

    def _aligned(self, cells: Sequence[str]) -> list[str]:
        """Apply each cell to the column below it; a cell also covers the blank cells to its right."""
        key, meanings, cell = cells[0], [], ""
        if PERSONAL.search(fold(key)):
            return []
        spreads = sum(map(bool, cells[1:])) > 1
        for at in range(1, len(self.above)):
            cell = (cells[at] if at < len(cells) else "") or (cell if spreads else "")
            name = read_name(cell)
            if cell and (
                home_rank(key) is not None or (name.meter_id == cell and len(cell) >= FULL_METER_ID)
            ):
                self.homes[at] = self.homes[at] or cell
                meanings.append("the home of each column")
            elif DIRECTIONS.search(fold(key)) and cell and not name.channel and not name.other:
                self.above[at] |= Name(directions=frozenset({Channel.LOAD, Channel.PV}))
            elif not name.unknown:
                self.above[at] |= replace(name, meter_id="")
                meanings.append(_in_words(name))
        return meanings


def _is_key(text: str) -> bool:
    words = fold(text)
    return bool(home_rank(text) is not None or UNITS.fullmatch(words) or KINDS.fullmatch(words))


def _in_words(name: Name) -> str:
    direction = {Channel.LOAD: "use", Channel.PV: "generation"}.get(name.channel or Channel.RATING)
    return ", ".join(
        filter(None, (direction, name.unit, str(name.other), "a register" * bool(name.register)))
    )
