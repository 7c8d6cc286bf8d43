"""Detect scaling factors and time zones that are stated in the lines around a table."""

import re
from collections.abc import Sequence
from itertools import takewhile

from market.local_time import time_zone
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import FileFindings, WarningKind
from market.meter_files.meter_table.header import Header
from market.meter_files.meter_table.vocabulary import fold
from market.meter_files.tables.times import TimeColumns, named_zone
from market.meter_files.tables.zones import StatedZone, seasons, zone_in, zone_titles
from wattloom.messages import Message

FACTOR = re.compile(
    r"fa[ck]t(or|eur)|fattore|m[uo]ltipli|[ck]onstante|\bconstant\b|wandler|(ü|ue|u)bersetzung|co[eë]ffici"
    r"|\bscal(e|ing|ar)\b|skalierung|\b([cvp]t|transformer)[ _]ratio",
    re.IGNORECASE,
)
OTHER_FACTOR = re.compile(r"power fa|leistungsfa|puissance|teilnahme|participation|emission|co2|\bcos")
TIMES = re.compile(
    r"(?<![^\W_])[x\N{MULTIPLICATION SIGN}] ?(\d[\d.,]*)|(?:^|\bin |[(\[])([01][0.,]*1?) ?[kM]?Wh"
)
"""Matches an unlabelled scaling factor, as in `kWh x 40` and `in 0.1 kWh`."""
NUMBER = re.compile(r"\d+(?:[.,]\d+)*(?: ?A? ?[/:] ?\d+)?")
ONE = re.compile(r"1([.,]0+)?|(\d+) ?A? ?[/:] ?\2")

LOCAL = re.compile(r"lo[ck]a+l|ortszeit")


def names_factor(text: str) -> bool:
    """Tell whether a text mentions a scaling factor for a meter's values."""
    return bool(FACTOR.search(text)) and not OTHER_FACTOR.search(fold(text))


def warn_of_factors(findings: FileFindings, place: Message, name: str, values: Sequence[str]) -> bool:
    """Warn if a stated factor is not 1; return whether a warning was given."""
    numbers = (found[0] for value in values if (found := NUMBER.search(value)))
    if factor := next((number for number in numbers if not ONE.fullmatch(number)), ""):
        warning = Message(
            "%(place)s states a factor of %(factor)s (%(name)s), which is not applied; unless the values "
            "include it, multiply them by it first",
            place=place,
            factor=factor,
            name=name[:40],
        )
        findings.warn(warning)
    return bool(factor)


def check_factors(
    findings: FileFindings, place: Message, cells: Sequence[str], below: Sequence[str] = ()
) -> bool:
    """Warn about scaling factors other than 1 in a line or the line below; return whether any was found."""
    found = False
    for at, cell in enumerate(cells):
        values = [each[1] or each[2] for each in TIMES.finditer(cell) if each[1] or at < 2 or each.start()]
        if names_factor(cell):
            numbers = (each.lstrip("x*= ") for each in cells[at + 1 :] if each)
            after = FACTOR.split(cell)[-1]
            within = [each for each in (after, cell) if NUMBER.search(each)][:1]
            beside = list(takewhile(NUMBER.match, numbers))
            values += within or beside or list(below[at : at + 1] if len(cells) > 1 else ())
        found |= warn_of_factors(findings, place, cell, values)
    return found


def follow_stated_zone(recording: Recording, header: Header, columns: TimeColumns) -> dict[int, str]:
    """Apply the time zone that a title or a time column states; return its description, keyed by line number.

    Raises
    ------
    DataError : the option names another zone
    """
    for line, text in zone_titles(header.titles):
        found = zone_in(text)
        assumed, given = recording.zone, recording.given.time_zone
        if found is None:
            if assumed and not LOCAL.search(fold(text)):
                warning = Message(
                    "line %(line)s: time zone %(zone)s is unknown; times are read in %(assumed)s",
                    line=line,
                    zone=repr(text),
                    assumed=assumed,
                )
                recording.findings.warn(warning, WarningKind.CLOCK)
            continue
        name, is_whole = found
        stated = seasons(time_zone(name))
        offsets = seasons(time_zone(assumed)) if assumed else stated
        if not (offsets == stated if is_whole else min(offsets) == min(stated)):
            if given or not is_whole:
                problem = Message(
                    "states the time zone %(zone)s, which is not %(assumed)s", zone=text, assumed=assumed
                )
                remedy = (
                    Message("leave out --time-zone, or correct this line")
                    if is_whole
                    else Message("give it with --time-zone")
                )
                raise recording.fail(line, None, problem, remedy)
            warning = Message(
                "line %(line)s: times are read in %(zone)s as stated, not in the layout's %(assumed)s",
                line=line,
                zone=name,
                assumed=assumed,
            )
            recording.findings.warn(warning, WarningKind.CLOCK)
            assumed = None
        if is_whole:
            recording.zone = assumed or name
        return {
            line: f"time zone {name}" if is_whole else "the time zone, but not whether it has summer time"
        }
    if (named := named_zone(columns, header.names)) and named[1].name != "UTC":  # UTC is each row's offset
        _follow_column(recording, header.line, *named)
    return {}


def _follow_column(recording: Recording, line: int, text: str, stated: StatedZone) -> None:
    """Apply the time zone in a column's name. Portals may put the download day's UTC offset there."""
    if recording.zone is None:
        recording.zone = stated.name if stated.is_whole else None
        return
    said, assumed = (set(seasons(time_zone(name))) for name in (stated.name, recording.zone))
    if not (said <= assumed or (not stated.is_whole and assumed <= said)):
        problem = Message("states another time zone than %(zone)s", zone=recording.zone)
        remedy = Message("give that one with --time-zone, or correct the name")
        raise recording.fail(line, text, problem, remedy)
    if stated.is_fixed and said != assumed:
        warning = Message(
            "column %(column)s: times are read in %(zone)s, with summer time",
            column=text,
            zone=recording.zone,
        )
        advice = Message("if they have none, give --time-zone=%(zone)s", zone=stated.name)
        recording.findings.warn(warning, WarningKind.CLOCK, advice=advice)
