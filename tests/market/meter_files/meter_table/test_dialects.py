"""One day of two homes, written as people, devices and spreadsheets do: it always reads the same."""

from datetime import datetime

import pytest

from market.meter_files.columns import Label, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.moments import DateOrder
from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes

SHAPE = [0.18, 0.18, 0.19, 0.24, 0.42, 0.64, 0.64, 0.42, 0.24, 0.19, 0.18, 0.19]
SHAPE += [0.22, 0.33, 0.58, 0.92, 1.08, 0.92, 0.58, 0.33, 0.22, 0.21, 0.19, 0.18]
CELLS = [
    (f"2025-06-11T{hour:02d}:00+02:00", home_id, load + extra)
    for hour, load in enumerate(SHAPE)
    for home_id, extra in (("ann", 0.0), ("bob", 0.05))
]
START_S = 1_749_592_800
BERLIN, DAY_FIRST = Answers(time_zone="Europe/Berlin"), Answers(dates=DateOrder.DAY_FIRST)


def table(header="slot_start,home_id,load_kwh", row="{time},{home},{load:.3f}"):
    cells = (
        {
            "time": time,
            "at": datetime.fromisoformat(time),
            "home": home_id,
            "load": load,
            "unix": START_S + place // 2 * 3600,
        }
        for place, (time, home_id, load) in enumerate(CELLS)
    )
    return [header, *(row.format(**each) for each in cells)]


def commas(lines):
    return [lines[0].replace(",", ";"), *(line.replace(",", ";").replace(".", ",") for line in lines[1:])]


def read(tmp_path, lines, answers=BERLIN, encoding="utf-8"):
    file = tmp_path / "homes.csv"
    file.write_bytes("\r\n".join(lines).encode(encoding))
    return read_homes(file, answers)


def mixed():
    """Bob's meter counts every half hour."""
    halves = [
        f"{time.replace(':00+', f':{minute}+')},bob,{load / 2}"
        for time, home_id, load in CELLS
        if home_id == "bob"
        for minute in ("00", "30")
    ]
    return [line for line in table() if ",bob," not in line] + halves


def late():
    """Times that say neither beginning nor end, and do not begin at midnight."""
    return [line for line in table("time,home_id,load_kwh") if "T00:" not in line]


WAYS = {
    "as convert writes it": table(),
    "semicolons and decimal commas": commas(table()),
    "tabs": [line.replace(",", "\t") for line in table()],
    "titles above and sums below": ["Export of 12 June", "", *table(), "Total,,25.4"],
    "a line of units": [*table("time,home,load")[:1], ",,kWh", *table()[1:]],
    "watt-hours": table("slot_start,home_id,load_wh", "{time},{home},{load}e3"),
    "mean power": table("slot_start,home_id,load_kw"),
    "a column for the unit": table("slot_start,home_id,usage,unit", "{time},{home},{load:.3f},kWh"),
    "German names": table("Zeitstempel,Haushalt,Verbrauch (kWh)"),
    "newest first": [table()[0], *table()[:0:-1]],
    "Unix seconds": table("timestamp,home_id,load_kwh", "{unix},{home},{load:.3f}"),
    "a civil clock": table(row="{at:%d.%m.%Y %H:%M},{home},{load:.3f}"),
    "date and time apart": table("Date,Time,home_id,load_kwh", "{at:%Y-%m-%d,%H:%M},{home},{load:.3f}"),
    "am and pm": table(row="{at:%Y-%m-%d %I:%M %p},{home},{load:.3f}"),
    "homes side by side": ["slot_start,ann_load_kwh,bob_load_kwh"]
    + [f"{time},{load:.3f},{load + 0.05:.3f}" for time, home_id, load in CELLS if home_id == "ann"],
}


@pytest.mark.parametrize("lines", WAYS.values(), ids=WAYS)
def test_a_day_reads_the_same_however_it_is_written(tmp_path, lines):
    measured = read(tmp_path, lines)
    assert (measured.slot_start_s, measured.slots) == (START_S, 24)
    assert [home.home_id for home in measured.homes] == ["ann", "bob"]
    assert measured.homes[0].load_kwh == pytest.approx(SHAPE)
    assert measured.homes[1].load_kwh == pytest.approx([load + 0.05 for load in SHAPE])


def test_homes_of_different_intervals_are_added_up_to_the_longest(tmp_path):
    measured = read(tmp_path, mixed())
    assert measured.understood.startswith("2 homes, hourly and half-hourly")
    assert measured.homes[1].load_kwh == pytest.approx([load + 0.05 for load in SHAPE])


@pytest.mark.parametrize(
    ("lines", "says", "answers"),
    [
        (table(row="{at:%Y-%m-%d %H:%M},{home},{load:.3f}"), "--time-zone Europe/Berlin", BERLIN),
        (table("slot_start,home_id,usage"), "--unit kWh", Answers(unit=Unit.KWH)),
        (table(row="{at:%d/%m/%Y %H:%M}+02:00,{home},{load:.3f}"), "--dates day-first", DAY_FIRST),
        (late(), "--label start", Answers(label=Label.START)),
    ],
)  # fmt: skip
def test_what_a_file_leaves_open_is_asked_and_can_be_answered(tmp_path, lines, says, answers):
    command = "wattloom readings check .*homes.csv"
    with pytest.raises(DataError, match=f"say it: {command} {says}|is true: {says}, or --.* to {command}"):
        read(tmp_path, lines, Answers())
    assert read(tmp_path, lines, answers).slot_start_s == START_S


def test_the_next_question_repeats_what_was_answered(tmp_path):
    lines = table("slot_start,home_id,usage", "{at:%Y-%m-%d %H:%M},{home},{load:.3f}")
    with pytest.raises(DataError, match=r"--unit kWh, or .*homes\.csv --time-zone=Europe/Berlin$"):
        read(tmp_path, lines, BERLIN)
