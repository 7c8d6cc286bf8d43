"""A table in many files gives the result of the same table in one, and damaged files are refused."""

import random
import shutil
import zipfile
import zlib
from collections import defaultdict
from urllib.parse import quote

import pyarrow as pa
import pytest
from pyarrow import parquet

from market.meter_files.curves.recording import Answers
from market.meter_files.large.folders import list_files
from market.meter_files.large.survey import survey
from market.meter_files.tables.table import DataError, Unclear
from tests.market.assessment.support import HEADER, VIENNA, assessed, local, rows_of, starts, street, write
from tests.market.meter_files.tables.support import workbook

TIMES = starts("2026-05-04", 3, minutes=15)
METERS = street(TIMES, 3)
ROWS = [
    {"meter": meter, "start": local(at), "import_kwh": max(kwh, 0.0), "export_kwh": max(-kwh, 0.0)}
    for meter, own in METERS.items()
    for at, kwh in own.items()
]
TOTALS = {
    meter: pytest.approx([sum(max(sign * kwh, 0) for kwh in own.values()) for sign in (1, -1)])
    for meter, own in METERS.items()
}
CHANCE = random.Random(1)
SPREADS = {
    "by turns": [number % 4 for number in range(len(ROWS))],
    "a row of each day": [number % 96 for number in range(len(ROWS))],
    "by chance": [CHANCE.randrange(5) for _ in ROWS],
    "one row over": [number // (len(TIMES) + 1) for number in range(len(ROWS))],
    "single rows first": [min(number, 3) for number in range(len(ROWS))],
}


def write_table(file, rows):
    if file.suffix == ".csv":
        return write(file, ",".join(rows[0]), *(",".join(map(str, row.values())) for row in rows))
    file.parent.mkdir(parents=True, exist_ok=True)
    parquet.write_table(pa.Table.from_pylist(rows), file)
    return file


def spread(folder, rows, names):
    """Write each row into the file that has its name."""
    files = defaultdict(list)
    for row, name in zip(rows, names, strict=True):
        files[name].append(row)
    for name, own in files.items():
        write_table(folder / name, own)
    return folder


def partitioned(folder, rows, keys, suffix):
    paths = ["/".join(f"{key}={quote(str(row[key]), safe='')}" for key in keys) for row in rows]
    others = [{name: cell for name, cell in row.items() if name not in keys} for row in rows]
    return spread(folder, others, [f"{path}/data_0{suffix}" for path in paths])


def totals(path, **answers):
    """Return each meter's import and export, and the warnings about them."""
    found, homes = survey(path, Answers(**answers), {})
    warnings = [each.text for each in found.findings.warnings if "as `market assess`" not in each.text]
    assert not found.faults
    return {home.home_id: [home.load_kwh, home.pv_kwh] for home in homes}, warnings


def packed(folder, how):
    return folder.parent / shutil.make_archive(folder, "zip", folder) if how == "zip" else folder


@pytest.mark.parametrize("how", ["folder", "zip"])
@pytest.mark.parametrize("name", ["part-{:05d}.snappy.parquet", "part-{:05d}.csv"])
@pytest.mark.parametrize("parts", SPREADS.values(), ids=SPREADS)
def test_rows_may_be_spread_over_files_in_any_way(tmp_path, parts, name, how):
    folder = spread(tmp_path / "in", ROWS, map(name.format, parts))
    write(folder / "part-00002-empty.csv", ",".join(ROWS[0]))
    assert totals(packed(folder, how)) == (TOTALS, [])


def test_the_files_of_a_table_need_no_special_names_and_may_repeat_rows(tmp_path):
    names = [f"{'abcde'[part]}.csv" for part in SPREADS["by chance"]]
    assert totals(spread(tmp_path, ROWS + ROWS[:50], names + ["e.csv"] * 50)) == (TOTALS, [])


@pytest.mark.parametrize("suffix", [".parquet", ".csv"])
def test_the_order_of_the_columns_may_differ(tmp_path, suffix):
    rows = [dict(reversed(row.items())) if number % 2 else row for number, row in enumerate(ROWS)]
    assert totals(spread(tmp_path, rows, [f"part-{n % 2}{suffix}" for n in range(len(rows))])) == (TOTALS, [])


@pytest.mark.parametrize("parts", [(0, 1, 1, 1), (0, 1, 2, 3)])
def test_rows_between_those_of_a_different_table_are_not_lost_without_a_word(tmp_path, parts):
    times = starts("2026-05-04", 10, minutes=15)
    meters = street(times, 3)
    write(tmp_path / "in" / "whole.csv", HEADER, *rows_of({name: meters[name] for name in ("M0", "M1")}))
    for part in set(parts):
        rows = [row for number, row in enumerate(rows_of({"M2": meters["M2"]})) if parts[number % 4] == part]
        write(tmp_path / "in" / f"{part}.csv", f"{HEADER},note{part}", *(f"{row},none" for row in rows))
    report = assessed(tmp_path, tmp_path / "in")
    assert list(report["homes_left_out"]) == ["M2"]
    assert report["readings_used_percent"] < 70


def test_a_part_may_have_a_very_long_header(tmp_path):
    header = ",".join(["start", *(f"house{number:04d}x_load_kwh" for number in range(1_000))])
    for part in range(2):
        write(tmp_path / f"part-{part}.csv", header, *(local(at) + ",0.5" * 1_000 for at in TIMES[part:8:2]))
    assert totals(tmp_path)[0]["house0999x"] == [4, None]


def test_a_counter_goes_on_in_the_next_file(tmp_path):
    rows = [
        {"meter": "M0", "start": local(at), "import_kwh": 900 + n * n / 1_000} for n, at in enumerate(TIMES)
    ]
    spread(tmp_path, rows, [f"{row['start'][:10]}.csv" for row in rows])
    assert totals(tmp_path, counter=("import_kwh",)) == ({"M0": [pytest.approx(0.287 * 287), None]}, [])


def test_one_file_may_show_the_order_of_the_dates_in_all(tmp_path):
    times = [at.astimezone(VIENNA) for at in starts("2026-05-12", 2)]
    rows = [{"meter": "M0", "start": f"{at:%d/%m/%Y %H:%M}", "import_kwh": 0.5} for at in times]
    spread(tmp_path, rows, [f"{at:%d}.csv" for at in times])
    assert totals(tmp_path, time_zone="Europe/Vienna") == ({"M0": [24, None]}, [])


def test_each_file_may_have_titles_and_a_remark_below_its_rows(tmp_path):
    for file in spread(tmp_path, ROWS, map("{}.csv".format, SPREADS["by turns"])).iterdir():
        write(file, f"Smalltown, page {file.stem}", "", file.read_text(), "All values without guarantee")
    assert totals(tmp_path) == (TOTALS, [])


def test_files_whose_titles_state_different_units_are_not_one_table(tmp_path):
    for unit, times in (("Wh", TIMES[:96]), ("kWh", TIMES[96:192])):
        rows = (f"M0,{local(at)},{500 if unit == 'Wh' else 0.5}" for at in times)
        write(tmp_path / f"part-{len(unit)}.csv", f"Unit: {unit}", "meter,start,import", *rows)
    assert totals(tmp_path)[0] == {"M0": [96, None]}


@pytest.mark.parametrize("how", ["folder", "zip"])
def test_files_that_name_their_meter_only_once_or_have_sums_of_days_stay_apart(tmp_path, how):
    rows = [row | {"meter": row["meter"] * (number % len(TIMES) == 0)} for number, row in enumerate(ROWS)]
    folder = spread(tmp_path / "in", rows, [f"{row['meter']}.csv" for row in ROWS])
    assert totals(packed(folder, how)) == (TOTALS, [])
    folder = spread(tmp_path / "days", ROWS, ["quarters.csv"] * len(ROWS))
    write_table(folder / "days.csv", [row | {"import_kwh": 9.0} for row in ROWS[::96]])
    assert totals(packed(folder, how))[0] == TOTALS


def test_times_with_and_without_an_offset_are_not_one_table(tmp_path):
    in_utc = [row | {"start": f"{at:%Y-%m-%dT%H:%MZ}"} for row, at in zip(ROWS, TIMES * 3, strict=True)]
    write_table(tmp_path / "a.csv", [row for number, row in enumerate(in_utc) if number % 288 < 96])
    bare = [row | {"start": row["start"][:16]} for number, row in enumerate(ROWS) if number % 288 >= 96]
    write_table(tmp_path / "b.csv", bare)
    assert totals(tmp_path, time_zone="Europe/Vienna") == (TOTALS, [])


@pytest.mark.parametrize("how", ["folder", "zip"])
def test_a_fault_is_reported_with_its_own_file_and_line(tmp_path, how):
    rows = [row | {"import_kwh": "#REF!"} if number == 6 else row for number, row in enumerate(ROWS)]
    folder = spread(tmp_path / "in", rows, map("part-{}.csv".format, SPREADS["by turns"]))
    found, _ = survey(packed(folder, how), Answers(), {})
    said = [*map(str, found.faults.values()), *(each.text for each in found.findings.warnings)]
    assert any("part-2.csv, line 3, column import_kwh: '#REF!'" in text for text in said)


DATED = [row | {"start": row["start"][11:16], "date": row["start"][:10]} for row in ROWS]
PARTITIONS = {
    "meter and area": (
        [{"device_id": row["meter"], "area": "north", **dict(list(row.items())[1:])} for row in ROWS],
        ["device_id", "area"],
        {"meanings": ("device_id=home",)},
    ),
    "date": (DATED, ["date"], {"time_zone": "Europe/Vienna"}),
    "date and meter": (DATED, ["date", "meter"], {"time_zone": "Europe/Vienna"}),
    "numbers": ([row | {"day": row["start"][9], "lot": 70} for row in ROWS], ["lot", "day"], {}),
    "medium": (
        [row | {"medium": "electricity"} for row in ROWS] + [row | {"medium": "gas"} for row in ROWS[:96]],
        ["medium"],
        {},
    ),
    "code": (
        [
            {"meter": row["meter"], "start": row["start"], "obis": code, "kwh": row[name]}
            for row in ROWS
            for code, name in (("1-1:1.29.0", "import_kwh"), ("1-1:2.29.0", "export_kwh"))
        ],
        ["obis"],
        {},
    ),
}


@pytest.mark.parametrize("how", ["folder", "zip"])
@pytest.mark.parametrize("suffix", [".parquet", ".csv"])
@pytest.mark.parametrize(("rows", "keys", "answers"), PARTITIONS.values(), ids=PARTITIONS)
def test_each_partition_is_a_column(tmp_path, rows, keys, answers, suffix, how):
    folder = partitioned(tmp_path / "in", rows, keys, suffix)
    assert totals(packed(folder, how), **answers) == (TOTALS, [])


def test_a_partition_of_unknown_meaning_gets_the_question_of_its_column(tmp_path):
    rows, keys, _ = PARTITIONS["meter and area"]
    with pytest.raises(Unclear, match="--read device_id=home"):
        totals(partitioned(tmp_path, rows, keys, ".parquet"))


def test_a_partition_counts_even_if_it_is_above_the_named_path(tmp_path):
    partitioned(tmp_path, DATED, ["meter", "date"], ".parquet")
    [member] = list_files([tmp_path / "meter=M1/date=2026-05-04/data_0.parquet"]).values()
    assert member.path == "meter=M1/date=2026-05-04/data_0.parquet"
    assert totals(tmp_path / "meter=M1", time_zone="Europe/Vienna") == ({"M1": TOTALS["M1"]}, [])


def flip(file, place):
    content = bytearray(file.read_bytes())
    content[place] ^= 1
    file.write_bytes(content)


def test_a_parquet_page_that_fails_its_checksum_is_refused(tmp_path):
    write_table(tmp_path / "part-0.parquet", ROWS[:10])
    options = {"compression": "none", "use_dictionary": False, "write_page_checksum": True}
    parquet.write_table(pa.Table.from_pylist(ROWS[10:]), file := tmp_path / "part-1.parquet", **options)
    assert totals(tmp_path) == (TOTALS, [])
    flip(file, parquet.ParquetFile(file).metadata.row_group(0).column(2).data_page_offset + 1_000)
    with pytest.raises(DataError, match=r"part-1\.parquet: cannot be read: .*checksum"):
        totals(tmp_path)


def test_a_file_that_fails_the_checksums_of_spark_is_refused(tmp_path):
    content = (file := write_table(tmp_path / "part-0.csv", ROWS)).read_bytes()
    sums = (zlib.crc32(content[at : at + 512]).to_bytes(4) for at in range(0, len(content), 512))
    (tmp_path / ".part-0.csv.crc").write_bytes(b"crc\0\0\0\2\0" + b"".join(sums))
    assert totals(tmp_path) == (TOTALS, [])
    for damaged in (content.replace(b"M2", b"M3"), content[: 512 * 40]):
        file.write_bytes(damaged)
        with pytest.raises(DataError, match=r"part-0\.csv: does not match its checksums"):
            totals(tmp_path)


@pytest.mark.parametrize("name", ["meters.csv", "meters.parquet"])
def test_a_member_that_fails_the_checksum_of_its_zip_file_is_refused(tmp_path, name):
    write_table(tmp_path / "meters.csv", ROWS * 40)
    plain = {"compression": "none", "use_dictionary": False}
    parquet.write_table(pa.Table.from_pylist(ROWS * 40), tmp_path / "meters.parquet", **plain)
    with zipfile.ZipFile(file := tmp_path / "meters.zip", "w") as archive:
        archive.write(tmp_path / name, name)
    flip(file, file.read_bytes().index(b"M1", 5_000) + 1)
    with pytest.raises(DataError, match="is a damaged ZIP archive"):
        totals(file)


def test_a_sheet_that_fails_the_checksum_of_its_workbook_is_refused(tmp_path):
    workbook(tmp_path / "packed.xlsx", Readings=[list(ROWS[0]), *(list(row.values()) for row in ROWS)])
    file = tmp_path / "meters.xlsx"
    with zipfile.ZipFile(tmp_path / "packed.xlsx") as packed_book, zipfile.ZipFile(file, "w") as book:
        for name in packed_book.namelist():
            book.writestr(name, packed_book.read(name))
    assert totals(file) == (TOTALS, [])
    flip(file, file.read_bytes().index(b"<v>0.") + len(b"<v>0."))
    with pytest.raises(DataError, match="is a damaged ZIP archive"):
        totals(file)
