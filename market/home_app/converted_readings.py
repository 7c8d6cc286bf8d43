"""Convert a home's readings to another time zone or slot length, for example when it joins a market."""

from collections.abc import Mapping
from typing import Any, Final

from market.households.kinds import ENERGY_ROWS, STATE_ROWS
from market.households.readings import Reading
from market.local_time import SlotCalendar
from market.meter_files.curves.quality import Quality
from market.tariffs.spot import QUARTER_S

ENERGIES: Final = ("net_wh", "load_wh", "sun_wh", "steered_wh", *ENERGY_ROWS)
"""The rows of a `Reading` that add up over time."""

STATES: Final = (*STATE_ROWS, "outdoor_c", "is_cooling")
"""The rows that hold a value at the end of each slot."""

_Quarter = dict[str, Any]
"""The values of a quarter hour, by the name of their row."""


def in_calendar(days: Mapping[int, Reading], old: SlotCalendar, new: SlotCalendar) -> dict[int, Reading]:
    """Convert daily readings, keyed by midnight, to another calendar.

    A slot that is only partly known counts as missing.
    """
    if old == new:
        return dict(days)
    quarters: dict[int, _Quarter] = {}
    for midnight_s, reading in days.items():
        quarters |= _quarters_of(reading, midnight_s, old.slot_s)
    midnights = sorted({new.place(at_s)[0] for at_s in quarters})
    found = {each: _day_of(quarters, new.slots_of(new.day(each))) for each in midnights}
    return {midnight_s: reading for midnight_s, reading in found.items() if reading.net_wh}


def _quarters_of(reading: Reading, midnight_s: int, slot_s: int) -> dict[int, _Quarter]:
    """Split the known slots of a day evenly into quarter hours, without losing a Wh to rounding."""
    parts = slot_s // QUARTER_S
    missing = set(reading.missing)
    found = {}
    for place in (each for each in range(len(reading.net_wh)) if each not in missing):
        values = {
            name: row[place] for name in (*ENERGIES, *STATES) if len(row := getattr(reading, name)) > place
        }
        for part in range(parts):
            shares = {name: (values[name] + part) // parts for name in ENERGIES if name in values}
            found[midnight_s + place * slot_s + part * QUARTER_S] = values | shares
    return found


def _day_of(quarters: Mapping[int, _Quarter], slots: range) -> Reading:
    known: dict[int, list[_Quarter]] = {}
    for place, start_s in enumerate(slots):
        starts = range(start_s, start_s + slots.step, QUARTER_S)
        if all(at_s in quarters for at_s in starts):
            known[place] = [quarters[at_s] for at_s in starts]
    rows: dict[str, list[Any]] = {name: [] for name in (*ENERGIES, *STATES)}
    for place, parts in known.items():
        for name in parts[-1]:
            row = rows[name]
            if name in ENERGIES:
                value = sum(each.get(name, 0) for each in parts)
                filler = 0
            else:
                value = parts[-1][name]
                filler = row[-1] if row else value
            row += [*[filler] * (place - len(row)), value]
    marks = [
        int(Quality.ESTIMATED if place in known else Quality.MISSING) for place in range(len(rows["net_wh"]))
    ]
    return Reading(**rows, quality=marks if Quality.MISSING in marks else [])
