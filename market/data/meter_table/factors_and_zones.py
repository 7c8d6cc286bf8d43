"""Detect scaling factors and time zones that are stated in the lines around a table."""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta, tzinfo
from itertools import takewhile

from market.data.curves.recording import Recording
from market.data.findings import FileFindings
from market.data.meter_table.header import Header
from market.data.meter_table.words import fold
from market.local_time import UnknownTimeZone, time_zone

FACTOR = re.compile(
    r"fa[ck]t(or|eur)|fattore|m[uo]ltipli|[ck]onstante|\bconstant\b|wandler|(ü|ue|u)bersetzung|co[eë]ffici"
    r"|\bscal(e|ing|ar)\b|skalierung|\b([cvp]t|transformer)[ _]ratio",
    re.IGNORECASE,
)
OTHER_FACTOR = re.compile(r"power fa|leistungsfa|puissance|teilnahme|participation|emission|co2|\bcos")
TIMES = re.compile(
    r"(?<![^\W_])[x\N{MULTIPLICATION SIGN}] ?(\d[\d.,]*)|(?:^|\bin |[(\[])([01][0.,]*1?) ?[kM]?Wh"
)
"""A factor without its name, as in `kWh x 40` and `in 0.1 kWh`."""
NUMBER = re.compile(r"\d+(?:[.,]\d+)*(?: ?A? ?[/:] ?\d+)?")
ONE = re.compile(r"1([.,]0+)?|(\d+) ?A? ?[/:] ?\2")

ZONE_KEY = re.compile(r"zeit ?(zone|basis)|time ?(zone|base)|tijdzone|fuseau|zona horaria|fuso|^tz$")
TIME_WORD = re.compile(
    r"\b(zeiten|uhrzeit\w*|zeit(angabe|stempel|format)\w*|times|time ?stamps?|tijden)\b|^utc$"
)
NAMED_ZONE = re.compile(r"\b[A-Z][a-z]+(/[A-Z][\w+-]+)+")
OFFSET = re.compile(r"(?:\b(?:UTC|GMT) ?|^)([+-])(\d\d?)(?::?(\d\d))?\b|\b(?:UTC|GMT)\b", re.IGNORECASE)
CENTRAL_EUROPE = re.compile(r"\b(MEZ|CET)\b(\W+(MESZ|CEST))?")
LOCAL = re.compile(r"lo[ck]a+l|ortszeit")


def names_factor(text: str) -> bool:
    """Tell whether a text names a number by which a meter's values may have to be multiplied."""
    return bool(FACTOR.search(text)) and not OTHER_FACTOR.search(fold(text))


def warn_of_factors(findings: FileFindings, place: str, name: str, values: Sequence[str]) -> bool:
    """Warn if a stated factor is not 1; return whether a warning was given."""
    numbers = (found[0] for value in values if (found := NUMBER.search(value)))
    if factor := next((number for number in numbers if not ONE.fullmatch(number)), ""):
        findings.warn(
            f"{place} states a factor of {factor} ({name[:40]}), which is not applied; "
            "unless the values include it, multiply them by it first"
        )
    return bool(factor)


def check_factors(
    findings: FileFindings, place: str, cells: Sequence[str], below: Sequence[str] = ()
) -> bool:
    """Warn of each factor other than 1 in a line, or below its name; tell whether there is one."""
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


def follow_stated_zone(recording: Recording, header: Header) -> dict[int, str]:
    """Apply the time zone that a title states; return its description, keyed by line number.

    Raises
    ------
    DataError : the option names another zone
    """
    for line, text in _zone_titles(header):
        name, is_whole = _zone_in(text)
        assumed, given = recording.zone, recording.given.time_zone
        if name is None:
            if assumed and not LOCAL.search(fold(text)):
                recording.findings.warn(
                    f"line {line}: time zone {text!r} is unknown; times are read in {assumed}"
                )
            continue
        stated = _offsets(time_zone(name))
        offsets = _offsets(time_zone(assumed)) if assumed else stated
        if not (offsets == stated if is_whole else min(offsets) == min(stated)):
            if given or not is_whole:
                problem = f"states the time zone {text}, which is not {assumed}"
                remedy = (
                    "leave out --time-zone, or correct this line" if is_whole else "give it with --time-zone"
                )
                raise recording.fail(line, None, problem, remedy)
            recording.findings.warn(
                f"line {line}: times are read in {name} as stated, not in the layout's {assumed}"
            )
            assumed = None
        if is_whole:
            recording.zone = assumed or name
        return {
            line: f"time zone {name}" if is_whole else "the time zone, but not whether it has summer time"
        }
    return {}


def _zone_titles(header: Header) -> Iterator[tuple[int, str]]:
    """Yield line and text of titles that state the rows' time zone; a file's creation time is skipped."""
    for place, (line, cells) in enumerate(header.titles):
        below = header.titles[place + 1][1] if place + 1 < len(header.titles) else []
        for at, cell in enumerate(cells):
            is_key = ZONE_KEY.search(fold(cell))
            if is_key or TIME_WORD.search(fold(cell)):
                within = cell.partition(": ")[2] or cell
                texts = [within, *[each for each in cells[at + 1 :] if each][:1]]
                known = [
                    each for each in (*texts, *below[at : at + 1] * (len(cells) > 2)) if _zone_in(each)[0]
                ]
                if known or is_key:
                    yield line, next(iter(known), texts[-1])


def _zone_in(text: str) -> tuple[str | None, bool]:
    """Return the zone that a text names, and whether it also says if the clock changes in summer."""
    name, is_whole = None, True
    if found := NAMED_ZONE.search(text):
        name = found[0]
    elif found := CENTRAL_EUROPE.search(text):
        name, is_whole = "Europe/Berlin", bool(found[2])
    elif (found := OFFSET.search(text)) and not re.search(r"\d:\d\d", text[: found.start()]):
        name = f"{found[1]}{int(found[2]):02d}:{found[3] or '00'}" if found[1] else "UTC"
        is_whole = not re.search(r"[^\W\d]", text[found.end() :]) or not (found[1] or "/" in text)
    try:
        time_zone(name or "UTC")
    except UnknownTimeZone:
        return None, False
    return name, is_whole


def _offsets(zone: tzinfo) -> list[timedelta]:
    return [datetime(2025, month, 1, tzinfo=zone).utcoffset() or timedelta() for month in (1, 7)]
