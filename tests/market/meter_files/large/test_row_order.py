"""A table's readings depend neither on the order of its rows nor on how little its first rows show."""

import random
import zipfile
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest

from market.meter_files.curves.recording import Answers
from market.meter_files.large.home_checks import Reader
from market.meter_files.large.parsing import ReadingScope
from market.meter_files.large.shelf import Shelf, load_bucket
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables import large_tables, table

VIENNA = ZoneInfo("Europe/Vienna")
ANSWERS = Answers(time_zone="Europe/Vienna")
FIRST_S = int(datetime(2026, 10, 23, tzinfo=VIENNA).timestamp())
STARTS_S = range(FIRST_S, FIRST_S + (4 * 24 + 1) * 3_600, 900)
"""Four days, of which the third has 25 hours."""


def local(at_s):
    return datetime.fromtimestamp(at_s, VIENNA)


def as_start(start_s):
    return f"{local(start_s):%d.%m.%Y;%H:%M}"


def as_end_under_the_same_date(start_s):
    return f"{local(start_s):%d.%m.%Y};{local(start_s + 900):%H:%M}"


def as_number(start_s):
    midnight_s = local(start_s).replace(hour=0, minute=0).timestamp()
    return f"{local(start_s):%d.%m.%Y};{int(start_s - midnight_s) // 900 + 1}"


def energy_kwh(home, start_s):
    return (start_s // 900 * 37 + home) % 499 / 1_000


def rows_by_time(time_cells, homes):
    return [
        f"M{home};{time_cells(start_s)};{energy_kwh(home, start_s)}\n"
        for start_s in STARTS_S
        for home in range(homes)
    ]


def text_of(time_column, rows):
    return f"meter;date;{time_column};import_kwh\n" + "".join(rows)


def read_as_small(file):
    return read_meter_file(file, ANSWERS).homes


def read_as_large(file):
    shelf = Shelf(file.with_name("pieces"))
    shelf.folder.mkdir()
    Reader(ReadingScope(ANSWERS), {}, file.parent, shelf, buckets=1).read({file: None}, lambda _: None)
    return [home for piece in load_bucket(shelf.buckets()[0], delete=True) for home in piece.readings]


def check(found, homes):
    series = {home.home_id: (home.load.start_s, home.load.values.tolist()) for home in found}
    assert series == {
        f"M{home}": (FIRST_S, [energy_kwh(home, start_s) for start_s in STARTS_S]) for home in range(homes)
    }


@pytest.mark.parametrize("read", [read_as_small, read_as_large])
@pytest.mark.parametrize("sampled_intervals", [3, 24, 48, 95])
@pytest.mark.parametrize(
    ("time_column", "time_cells"),
    [("end", as_end_under_the_same_date), ("time", as_end_under_the_same_date), ("period", as_number)],
)
def test_the_first_rows_may_span_less_than_a_day(
    tmp_path, monkeypatch, time_column, time_cells, sampled_intervals, read
):
    for module in (table, large_tables):
        monkeypatch.setattr(module, "LOOK_AT_LINES", 2 * sampled_intervals)
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    monkeypatch.setattr(large_tables, "BLOCK_CHARACTERS", 3_000)
    file = tmp_path / "meters.csv"
    file.write_text(text_of(time_column, rows_by_time(time_cells, homes=4)))
    check(read(file), homes=4)


def test_the_first_rows_in_a_zip_file_may_all_have_one_time(tmp_path, monkeypatch):
    for module in (table, large_tables):
        monkeypatch.setattr(module, "LOOK_AT_LINES", 5)
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    with zipfile.ZipFile(tmp_path / "meters.zip", "w") as archive:
        archive.writestr("meters.csv", text_of("start", rows_by_time(as_start, homes=12)))
    check(read_as_large(tmp_path / "meters.zip"), homes=12)


def test_shuffled_rows_do_not_make_midnight_the_end_of_its_date(tmp_path):
    rows = rows_by_time(as_start, homes=1)
    last_and_first = [rows.pop(95), rows.pop(0)]  # 23:45 and 00:00 of one date
    changing_day = [row for row in rows if ";25.10." in row]  # its repeated hour needs the order
    others = [row for row in rows if row not in changing_day]
    random.Random(1).shuffle(others)
    file = tmp_path / "meters.csv"
    file.write_text(text_of("time", last_and_first + others + changing_day))
    check(read_as_large(file), homes=1)


def test_parts_of_a_zip_file_may_overlap_in_the_repeated_hour(tmp_path):
    rows = rows_by_time(as_start, homes=2)
    with zipfile.ZipFile(tmp_path / "meters.zip", "w") as archive:
        archive.writestr("first.csv", text_of("start", rows))
        archive.writestr("second.csv", text_of("start", rows[2 * 96 :]))
    check(read_as_large(tmp_path / "meters.zip"), homes=2)


def as_end_in_one_cell(start_s):
    return as_end_under_the_same_date(start_s).replace(";", " ")


def as_end(start_s):
    return as_start(start_s + 900)


def newest_day_first(rows):
    days = [rows[:96], rows[96:192], rows[192:292], rows[292:]]
    return [row for day in days[::-1] for row in day]


@pytest.mark.parametrize("read", [read_as_small, read_as_large])
@pytest.mark.parametrize(
    "arrange", [list, reversed, newest_day_first, lambda rows: newest_day_first(rows)[::-1]]
)
@pytest.mark.parametrize(
    ("header", "time_cells"),
    [
        ("date;end", as_end_under_the_same_date),
        ("date;time", as_end_under_the_same_date),
        ("time", as_end_in_one_cell),
        ("date;end", as_end),
        ("date;time", as_start),
    ],
)
def test_days_and_their_rows_may_descend(tmp_path, header, time_cells, arrange, read):
    rows = rows_by_time(time_cells, homes=2)
    by_home = [*arrange(rows[::2]), *arrange(rows[1::2])]
    file = tmp_path / "meters.csv"
    file.write_text(f"meter;{header};import_kwh\n" + "".join(by_home))
    check(read(file), homes=2)


def shuffled(rows):
    return random.Random(1).sample(rows, len(rows))


def warnings_of(file):
    return " ".join(warning.text for warning in read_meter_file(file, ANSWERS).findings.warnings)


def test_shuffled_ends_with_midnight_under_their_own_date_are_warned_of(tmp_path):
    file = tmp_path / "meters.csv"
    file.write_text(text_of("end", shuffled(rows_by_time(as_end_under_the_same_date, homes=1)[:192])))
    assert "00:00 may be the start or the end of its date" in warnings_of(file)
    file.write_text(file.read_text().replace(";00:00;", ";24:00;"))
    assert read_as_small(file)[0].load.start_s == FIRST_S


def test_shuffled_ends_in_one_cell_are_warned_of_unless_the_last_is_a_midnight(tmp_path):
    file = tmp_path / "meters.csv"
    rows = rows_by_time(as_end_in_one_cell, homes=1)[:192]
    file.write_text("meter;end;import_kwh\n" + "".join(shuffled(rows)))
    assert "00:00 may be the start or the end of its date" in warnings_of(file)
    file.write_text(text_of("end", shuffled(rows_by_time(as_end, homes=1)[95:192])))
    assert read_as_small(file)[0].load.start_s == FIRST_S + 95 * 900


@pytest.mark.parametrize(("time_column", "arrange"), [("time", shuffled), ("end", sorted)])
def test_a_midnight_that_no_order_explains_is_warned_of(tmp_path, time_column, arrange):
    file = tmp_path / "meters.csv"
    file.write_text(text_of(time_column, arrange(rows_by_time(as_end_under_the_same_date, homes=1)[:192])))
    [warning] = read_meter_file(file, ANSWERS).findings.warnings
    assert "00:00 may be the start or the end of its date" in warning.text


def sorted_by_clock_descending(rows):
    return sorted(rows, key=lambda row: row.split(";")[1:3], reverse=True)


def one_row_last(rows):
    return [*rows[:201], *rows[202:], rows[201]]  # the first 02:15


@pytest.mark.parametrize("arrange", [shuffled, sorted_by_clock_descending, one_row_last])
def test_the_repeated_hour_is_warned_of_if_the_order_does_not_explain_it(tmp_path, arrange):
    file = tmp_path / "meters.csv"
    file.write_text(text_of("start", arrange(rows_by_time(as_start, homes=1))))
    assert "the order of the rows does not show which is earlier" in warnings_of(file)
    assert sum(home.load.values.size for home in read_as_large(file)) == len(STARTS_S)
