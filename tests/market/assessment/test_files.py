"""An assessment reads a utility's files as they are, and a fault costs only the days that it affects."""

import bz2
import gzip
import lzma
import random
import re
import zipfile
from contextlib import closing
from datetime import UTC, date, datetime, timedelta
from pathlib import Path
from tempfile import mkdtemp
from typing import NamedTuple
from zoneinfo import ZoneInfo

import numpy as np
import pyarrow as pa
import pytest
from pyarrow import csv, parquet

from market.assessment import files
from market.assessment.files import MeterFiles, read_months
from market.assessment.workers import Workers, describe_progress
from market.meter_files.curves.recording import Answers
from market.meter_files.large import parsing
from market.meter_files.large.folders import list_files
from market.meter_files.tables import large_tables, table
from market.meter_files.tables.table import DataError, Unclear

VIENNA = ZoneInfo("Europe/Vienna")
HEADER = "meter,start,import_kwh,export_kwh"
FIRST = datetime(2026, 3, 19, tzinfo=VIENNA)
"""The first assessed day is 27 March, and the clocks change two days later."""
NOON = datetime(2026, 4, 2, 12, tzinfo=VIENNA)


class Row(NamedTuple):
    meter: str
    start: datetime
    import_kwh: object
    export_kwh: object

    def __str__(self):
        return f"{self.meter},{self.start.isoformat()},{self.import_kwh},{self.export_kwh}"


def town(days=18, minutes=60):
    chance = random.Random(1)
    steps = range(0, (24 * days - 1) * 60, minutes)
    starts = [(FIRST.astimezone(UTC) + timedelta(minutes=step)).astimezone(VIENNA) for step in steps]
    return [
        Row(
            meter,
            start,
            chance.randint(100, 1_400) / 1e3,
            (meter == "A" and 9 < start.hour < 16) * chance.randint(1, 3_000) / 1e3,
        )
        for meter in "ABC"
        for start in starts
    ]


ROWS = town()


def text_of(rows, header=HEADER):
    return "\n".join([header, *map(str, rows)]) + "\n"


@pytest.fixture(autouse=True)
def _small_blocks(monkeypatch):
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    monkeypatch.setattr(large_tables, "BLOCK_CHARACTERS", 10_000)
    monkeypatch.setattr(parsing, "BUFFERED_VALUES", 1_000)
    monkeypatch.setattr(parsing, "HOMES_PER_BATCH", 2)


@pytest.fixture
def read(tmp_path):
    """Return a function that writes texts or bytes into a new folder, and reads that."""

    def read_folder(*contents, jobs=1, **answers):
        folder, scratch = Path(mkdtemp(dir=tmp_path)), Path(mkdtemp(dir=tmp_path))
        for number, content in enumerate(contents):
            (folder / f"part{number}.csv").write_bytes(
                content.encode() if isinstance(content, str) else content
            )
        given = MeterFiles(list_files([folder]), folder, Answers(**answers))
        with closing(Workers(jobs, scratch, lambda _: None)) as workers:
            return read_months(given, VIENNA, scratch, workers)

    return read_folder


def net_wh_of(readings):
    """Return the net energy of the assessed days, by meter and start."""
    found = {}
    for month in (stored.load() for stored in readings.selection.months):
        for meter, row_wh, mask in zip(month.meters, month.net_wh.tolist(), month.is_assessed, strict=True):
            for start_s, wh in zip(month.slots, row_wh, strict=True):
                if mask[month.days.index(month.calendar.day(start_s))]:
                    found[meter, start_s] = wh
                else:
                    assert wh == 0
    return found


def expected_wh(rows=ROWS, but=lambda row: False):
    return {
        (row.meter, row.start.timestamp()): round(1_000 * (row.import_kwh - row.export_kwh))
        for row in rows
        if row.start.date() >= date(2026, 3, 27) and not but(row)
    }


def is_noon(row):
    return (row.meter, row.start) == ("C", NOON)


def is_that_day(row):
    return (row.meter, row.start.date()) == ("C", NOON.date())


def as_parquet(rows, number=None):
    types = {"start": pa.timestamp("ns", "Europe/Vienna"), "import_kwh": number or pa.float64()}
    options = csv.ConvertOptions(column_types=types)
    written = pa.BufferOutputStream()
    parquet.write_table(
        csv.read_csv(pa.BufferReader(text_of(rows).encode()), convert_options=options), written
    )
    return written.getvalue().to_pybytes()


def as_german(rows):
    lines = (f"{row.meter};{row.start:%d.%m.%Y;%H:%M};{row.import_kwh};{row.export_kwh}" for row in rows)
    text = text_of(lines, "Zählpunkt;Datum;Zeit von;Bezug (kWh);Einspeisung (kWh)")
    return re.sub(r"(;\d)\.", r"\1,", text).encode("cp1252")


WHOLE = text_of(ROWS).encode()
MARCH, APRIL = ([row for row in ROWS if row.start.month == month] for month in (3, 4))
DELIVERIES = {
    "one file": lambda: [WHOLE],
    "by month": lambda: [text_of(APRIL), text_of(MARCH)],
    "by meter": lambda: [text_of(row for row in ROWS if row.meter == meter) for meter in "ABC"],
    "by direction": lambda: [
        re.sub(r"(?m),[^,\n]*$", "", text_of(ROWS)),
        re.sub(r"(?m),[^,\n]*(,[^,\n]*)$", r"\1", text_of(ROWS)),
    ],
    "overlapping": lambda: [WHOLE, text_of(APRIL), WHOLE],
    "shuffled": lambda: [text_of(random.Random(1).sample(ROWS, len(ROWS)))],
    "a layout for each month": lambda: [as_german(MARCH), as_parquet(APRIL)],
    "gzip": lambda: [gzip.compress(WHOLE)],
    "bzip2": lambda: [bz2.compress(WHOLE)],
    "xz": lambda: [lzma.compress(WHOLE)],
    "Zstandard": lambda: [pa.compress(WHOLE, "zstd", asbytes=True)],
    "Parquet of 32 bits": lambda: [as_parquet(ROWS, pa.float32())],
    "Parquet of decimals": lambda: [as_parquet(ROWS, pa.decimal128(9, 3))],
}


@pytest.mark.parametrize("delivery", DELIVERIES)
def test_the_same_readings_result_however_they_are_delivered(read, delivery):
    found = read(*DELIVERIES[delivery](), time_zone="Europe/Vienna")
    assert net_wh_of(found) == expected_wh()
    assert found.selection.used_share == 1
    assert found.selection.two_way_wh == sum(
        round(1_000 * min(row.import_kwh, row.export_kwh))
        for row in ROWS
        if row.start.date() >= date(2026, 3, 27)
    )


@pytest.mark.long
def test_worker_processes_read_the_same_and_pass_on_a_question(read):
    assert net_wh_of(read(WHOLE, jobs=2)) == expected_wh()
    with pytest.raises(Unclear, match="--time-zone"):
        read(as_german(MARCH), text_of(APRIL), jobs=2)


def test_the_limits_of_an_upload_do_not_apply_to_tables(read, tmp_path, monkeypatch):
    with zipfile.ZipFile(tmp_path / "months.zip", "w") as archive:
        archive.writestr("march.csv", text_of(MARCH))
    monkeypatch.setattr(table, "MAX_BYTES", 1_000)
    assert net_wh_of(read((tmp_path / "months.zip").read_bytes(), text_of(APRIL))) == expected_wh()
    with pytest.raises(DataError, match="longer than 1,000 bytes"):
        read("<feed>" + " " * 1_000)


def test_without_pyarrow_a_table_is_read_and_parquet_is_explained(read, monkeypatch):
    monkeypatch.setattr(large_tables, "has_pyarrow", lambda: False)
    assert net_wh_of(read(WHOLE)) == expected_wh()
    with pytest.raises(DataError, match="pip install pyarrow"):
        read(as_parquet(ROWS))


@pytest.mark.parametrize("delivery", ["gzip", "bzip2", "xz", "Zstandard", "Parquet of 32 bits"])
def test_a_file_that_is_cut_short_is_refused(read, delivery):
    with pytest.raises(DataError, match="cannot be read"):
        read(DELIVERIES[delivery]()[0][:-200])


def test_files_that_disagree_are_named_and_cost_that_day(read):
    revised = [row._replace(import_kwh=2.5) if is_noon(row) else row for row in APRIL]
    found = read(WHOLE, text_of(revised))
    assert net_wh_of(found) == expected_wh(but=is_that_day)
    lines = [2 + next(at for at, row in enumerate(rows) if is_noon(row)) for rows in (ROWS, APRIL)]
    place = rf"04-02 12:00 has .*part0.csv, line {lines[0]}, but 2.5 kWh in .*part1.csv, line {lines[1]}"
    assert re.search(place, found.selection.homes_left_out["C"])


def at_noon(change):
    return [line for row in ROWS for line in (change(row) if is_noon(row) else [row])]


@pytest.mark.parametrize(
    ("rows", "reason"),
    [
        (at_noon(lambda row: [row._replace(import_kwh="#DIV/0!")]), "'#DIV/0!' is not a number"),
        (at_noon(lambda row: [row._replace(import_kwh='"1,234"')]), "may be 1.234 or 1234"),
        (at_noon(lambda row: [row._replace(import_kwh=-1)]), "is negative"),
        (at_noon(lambda row: [row._replace(import_kwh=99_999.5)]), "99999.5 kWh"),
        (at_noon(lambda row: [row, row._replace(import_kwh=2.5)]), "with another value"),
        (at_noon(lambda row: [row._replace(start=NOON.replace(minute=7))]), "not a multiple"),
        (
            [row for row in ROWS if not (is_that_day(row) and 9 <= row.start.hour < 12)],
            "readings are missing",
        ),
    ],
)
def test_a_fault_costs_one_day_of_one_home(read, rows, reason):
    found = read(text_of(rows))
    assert net_wh_of(found) == expected_wh(but=is_that_day)
    assert list(found.selection.homes_left_out) == ["C"]
    assert found.selection.homes_left_out["C"].startswith("left out on 2026-04-02")
    assert reason in found.selection.homes_left_out["C"]
    assert found.selection.used_share == pytest.approx(29 / 30, abs=0.005)


@pytest.mark.parametrize(
    "line",
    [
        "C,#VALUE!,0.5,0",
        "C,2026-04-32T12:00+02:00,0.5,0",
        "C,{},0,5,0",
        ",{},0.5,0",
        "C,2062-04-02T12:00+02:00,0.5,0",
    ],
)
def test_a_row_that_cannot_be_placed_is_a_short_gap(read, line):
    found = read(text_of(at_noon(lambda row: [line.format(row.start.isoformat())])))
    assert found.selection.days_by_home == dict.fromkeys("ABC", 10)
    assert found.selection.estimated_slots == 1
    assert 0.998 < found.selection.used_share < 1


def test_the_header_of_another_table_is_not_skipped(read):
    with pytest.raises(DataError, match="is not a date"):
        read(text_of(MARCH) + text_of(APRIL, "meter,start,export_kwh,import_kwh"))


def test_a_home_whose_unit_is_wrong_on_most_days_is_left_out_on_all(read):
    rows = [
        row._replace(import_kwh=round(1_000 * row.import_kwh))
        if row.meter == "C" and row.start.day != 2
        else row
        for row in ROWS
    ]
    found = read(text_of(rows))
    assert list(found.selection.days_by_home) == ["A", "B"]
    assert found.selection.used_share == pytest.approx(2 / 3)


def test_after_a_move_each_meter_id_has_its_own_days(read):
    rows = [row._replace(meter="D") if row.meter == "C" and row.start >= NOON else row for row in ROWS]
    found = read(text_of(rows))
    march, april = (month.load() for month in found.selection.months)
    assert found.selection.days_by_home == {"A": 10, "B": 10, "C": 6, "D": 3}
    assert march.meters == ["A", "B", "C"]
    assert april.has_history.sum(axis=1).tolist() == [8, 8, 8, 0]


def test_a_new_meter_with_shorter_intervals_costs_at_most_its_first_day(read):
    rows = [row for row in ROWS if row.meter != "C" or row.start < NOON]
    rows += [row for row in town(minutes=15) if row.meter == "C" and row.start >= NOON]
    found = read(text_of(rows))
    hour = NOON + timedelta(days=1)
    quarters = [
        row.import_kwh for row in rows if row.meter == "C" and hour <= row.start < hour + timedelta(hours=1)
    ]
    assert found.selection.days_by_home["C"] == 9
    found_wh = [net_wh_of(found)["C", hour.timestamp() + 900 * quarter] for quarter in range(4)]
    assert found_wh == [round(1_000 * kwh) for kwh in quarters]


def test_a_counter_that_starts_again_costs_one_day(read):
    lines = []
    totals = {}
    for row in ROWS:
        before = (0, 0) if is_noon(row) else totals.get(row.meter, (500, 500))
        lines.append(Row(row.meter, row.start, *(f"{kwh:.3f}" for kwh in before)))
        totals[row.meter] = before[0] + row.import_kwh, before[1] + row.export_kwh
    found = read(text_of(lines), counter=("import_kwh", "export_kwh"))
    assert net_wh_of(found) == expected_wh(but=lambda row: is_that_day(row) or row.start.day == 5)


def test_a_gap_that_leaves_only_a_rising_morning_is_not_taken_for_a_counter(read):
    rows = [
        row._replace(import_kwh=(row.start.hour + 1) / 100) if is_that_day(row) else row
        for row in ROWS
        if not (is_that_day(row) and row.start.hour > 14)
    ]
    assert net_wh_of(read(text_of(rows))) == expected_wh(but=is_that_day)


def test_a_gap_of_all_homes_costs_only_that_day(read):
    found = read(text_of(row for row in ROWS if row.start.date() != NOON.date()))
    assert net_wh_of(found) == expected_wh(but=lambda row: row.start.date() == NOON.date())
    assert "fewer than two homes" in found.selection.days_left_out[NOON.date()]


def test_a_direction_that_one_months_file_lacks_is_zero_there(read):
    march = re.sub(r"(?m),[^,\n]*$", "", text_of(MARCH))
    rows = [row._replace(export_kwh=0) for row in MARCH] + APRIL
    assert net_wh_of(read(march, text_of(APRIL))) == expected_wh(rows)


@pytest.mark.parametrize("column", ["import_kwh", "export_kwh"])
def test_a_direction_that_is_blank_in_one_days_file_is_a_gap(read, column):
    day = [row for row in ROWS if row.start.date() == NOON.date()]
    blanked = [row._replace(**{column: ""}) if row.meter == "A" else row for row in day]
    found = read(text_of(row for row in ROWS if row.start.date() != NOON.date()), text_of(blanked))
    assert net_wh_of(found) == expected_wh(but=lambda row: row.meter == "A" and row in day)


def test_a_refusal_names_the_file_that_was_left_out(read):
    daily_totals = "meter,day,export_kwh\nA,2026-03-19,3\nA,2026-03-20,4\n"
    with pytest.raises(DataError, match=r"nothing to share.*part1.csv does not count.*days without times"):
        read(text_of(row for row in ROWS if row.meter != "A"), daily_totals)


def test_a_refusal_names_the_home_that_was_left_out(read):
    rows = [
        row._replace(export_kwh="#REF!") if row.meter == "A" and row.start.hour == 12 else row for row in ROWS
    ]
    with pytest.raises(DataError, match=r"nothing to share.*meter A is left out on 10 days.*line 14.*#REF!"):
        read(text_of(rows))


def test_a_file_without_readings_is_reported_unless_it_is_the_only_one(read):
    assert [reason.file.name for reason in read(WHOLE, "Dear customer").summary.skipped_files] == [
        "part1.csv"
    ]
    with pytest.raises(DataError, match="has no rows"):
        read("Dear customer")


def test_a_folder_is_listed_without_hidden_files_repeats_and_the_report(tmp_path):
    for name in ("2026/01.csv", "02.csv", ".DS_Store", "assessment.csv"):
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).touch()
    (tmp_path / "2026" / "up").symlink_to(tmp_path)
    found = list_files([tmp_path, tmp_path / "02.csv"], but=[tmp_path / "assessment.csv"])
    assert list(found) == [tmp_path / "02.csv", tmp_path / "2026" / "01.csv"]


def test_too_many_homes_or_days_are_refused_before_the_rest_is_read(read, monkeypatch):
    damaged = gzip.compress(WHOLE)[:-200]
    later = text_of(row._replace(start=row.start.replace(year=2028)) for row in APRIL)
    with pytest.raises(DataError, match=r"part2\.csv: begins more than 740 days after .*part0\.csv"):
        read(WHOLE, damaged, later)
    with pytest.raises(DataError, match="ends on 2028-04-05, more than 740 days after"):
        read(later, WHOLE)
    monkeypatch.setattr(files, "MAX_HOMES", 2)
    with pytest.raises(DataError, match="more than 2 homes"):
        read(gzip.compress(WHOLE)[:200], WHOLE)
    with monkeypatch.context() as limits:
        limits.setattr(parsing, "MAX_HOMES", 2)
        with pytest.raises(DataError, match="more than 2 homes"):
            read(WHOLE, damaged)
    monkeypatch.setattr(parsing, "MAX_DAYS", 5)
    with pytest.raises(DataError, match="more than 5 days"):
        read(text_of([*ROWS, "another header", *ROWS]))


def test_a_mistyped_year_does_not_extend_the_period(read):
    found = read(text_of(at_noon(lambda row: [row._replace(start=NOON.replace(year=2029))])))
    assert np.array_equal(found.meters[2].is_complete, [True] * 18)


def test_progress_shows_the_time_that_remains():
    assert describe_progress("reading", 0.25, 60) == "reading: 25 %, about 3 min left in this step"
    assert describe_progress("reading", 0.0, 60) == "reading: 0 %"
