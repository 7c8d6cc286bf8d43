"""An assessment reads its files as a whole: their clock, their folders, and only the meters that count."""

import json
import re
import shutil
from functools import partial

import pyarrow as pa
import pytest
from pyarrow import csv, dataset, parquet

from market.assessment import report as report_module
from market.commands.readings import check
from market.meter_files.columns import Clock
from market.meter_files.curves import recording
from market.meter_files.large import parsing
from market.meter_files.large.folders import list_files
from market.meter_files.meter_table import table_rows
from market.meter_files.meter_table.part_names import read_part_name
from market.meter_files.tables import table
from market.meter_files.tables.table import DataError, Unclear
from tests.market.assessment.support import (
    HEADER,
    TARIFF,
    VIENNA,
    assessed,
    home,
    local,
    rows_of,
    saving,
    saving_by_hand,
    starts,
    street,
    write,
)

SPRING, AUTUMN = street(starts("2026-03-20", 11)), street(starts("2026-10-16", 11))
TIMES = starts("2026-05-22", 12)
METERS = street(TIMES, prefix="H")
SEASONS = pytest.mark.parametrize("meters", [SPRING, AUTUMN], ids=["spring", "autumn"])


@pytest.fixture(autouse=True)
def _no_plots(monkeypatch):
    monkeypatch.setattr(report_module, "draw_figure", lambda *_, **__: None)
    monkeypatch.setattr(report_module, "as_svg", lambda _: "")


def assert_right(report, meters):
    assert report["homes"] == len(meters)
    assert report["readings_used_percent"] == 100
    assert saving(report) == pytest.approx(saving_by_hand(meters), abs=0.006)


def local_with_z(at):
    return f"{at.astimezone(VIENNA):%Y-%m-%dT%H:%M}Z"


def bare_utc(at):
    return f"{at:%Y-%m-%d %H:%M}"


def bare_local(at):
    return bare_utc(at.astimezone(VIENNA))


@SEASONS
@pytest.mark.parametrize(
    ("written", "zone"), [(local_with_z, None), (local_with_z, "Europe/Vienna"), (bare_local, "UTC")]
)
def test_local_times_that_pass_for_utc_get_one_question_whose_answer_reads_them(
    tmp_path, meters, written, zone
):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(meters, written))
    with pytest.raises(Unclear, match="--time-zone Europe/Vienna --clock local, or --clock stated"):
        assessed(tmp_path, file, time_zone=zone)
    assert_right(assessed(tmp_path, file, time_zone="Europe/Vienna", clock=Clock.LOCAL), meters)


@SEASONS
@pytest.mark.parametrize("zone", [None, "Europe/Vienna"])
def test_utc_without_an_offset_gets_one_question_whose_answer_reads_it(tmp_path, meters, zone):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(meters, bare_utc))
    with pytest.raises(Unclear, match=r"do not change on .*: --time-zone UTC, or --time-zone \+01:00"):
        assessed(tmp_path, file, time_zone=zone)
    assert_right(assessed(tmp_path, file, time_zone="UTC"), meters)


@SEASONS
@pytest.mark.parametrize(
    ("written", "zone"), [(bare_local, "Europe/Vienna"), (lambda at: at.isoformat(), None)]
)
def test_a_right_clock_gets_no_question(tmp_path, meters, written, zone):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(meters, written))
    assert_right(assessed(tmp_path, file, time_zone=zone), meters)


@pytest.mark.parametrize("is_copy", [False, True])
def test_a_skipped_hour_that_is_only_filled_in_gets_no_question(tmp_path, is_copy):
    rows = []
    for row in rows_of(SPRING, bare_local):
        meter, start, values = row.split(",", 2)
        if start == "2026-03-29 03:00":
            rows.append(f"{meter},2026-03-29 02:00,{values if is_copy else '0,0'}")
        rows.append(row)
    file = write(tmp_path / "meters.csv", HEADER, *rows)
    assert_right(assessed(tmp_path, file, time_zone="Europe/Vienna"), SPRING)


def test_the_clock_of_files_with_one_meter_each_is_judged_together(tmp_path):
    for meter, own in SPRING.items():
        write(tmp_path / "in" / f"{meter}.csv", HEADER, *rows_of({meter: own}, local_with_z))
    with pytest.raises(Unclear, match="--clock local"):
        assessed(tmp_path, tmp_path / "in")


def test_a_gap_at_the_clock_change_needs_an_answer_only_if_all_meters_have_it(tmp_path):
    rows = rows_of(SPRING, lambda at: at.isoformat())
    some = write(
        tmp_path / "some.csv", HEADER, *(row for row in rows if not re.match("M[12],2026-03-29T02", row))
    )
    assert assessed(tmp_path, some)["estimated_readings"] == 2
    every = write(tmp_path / "all.csv", HEADER, *(row for row in rows if "03-29T02" not in row))
    with pytest.raises(Unclear, match="--clock stated"):
        assessed(tmp_path, every)
    assert assessed(tmp_path, every, clock=Clock.STATED)["estimated_readings"] == 4


def test_readings_check_warns_of_a_wrong_clock_and_its_draft_keeps_the_answer(tmp_path, capsys):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(SPRING, local_with_z))
    check(file)
    assert "--clock local" in " ".join(capsys.readouterr().err.split())
    check(file, time_zone="Europe/Vienna", clock=Clock.LOCAL, draft=tmp_path / "layout.yaml")
    assert_right(assessed(tmp_path, file, layouts=[tmp_path / "layout.yaml"]), SPRING)
    with pytest.raises(Unclear, match="--clock local"):
        check(write(file, HEADER, *rows_of(AUTUMN, local_with_z)))


def checked(path, capsys):
    capsys.readouterr()
    check(path, as_json=True)
    return json.loads(capsys.readouterr().out)


@pytest.mark.parametrize(
    "pattern",
    [
        "{meter}_{month}.csv",
        "{meter}/{month}.csv",
        "{month}/{meter}.csv",
        "meter={meter}/month={month}/part-0.csv",
    ],
)
def test_a_folder_is_read_as_a_zip_file_is(tmp_path, pattern, capsys):
    for meter, own in METERS.items():
        for month in ("2026-05", "2026-06"):
            rows = [row.partition(",")[2] for row in rows_of({meter: own}) if month in row]
            write(tmp_path / "in" / pattern.format(meter=meter, month=month), HEADER.partition(",")[2], *rows)
    archive = tmp_path / shutil.make_archive(tmp_path / "in", "zip", tmp_path / "in")

    report = assessed(tmp_path, tmp_path / "in")
    assert_right(report, METERS)
    assert list(report["days_by_home"]) == list(METERS)
    assert assessed(tmp_path, archive)["cases"] == report["cases"]
    assert assessed(tmp_path, *(tmp_path / "in").iterdir())["cases"] == report["cases"]
    assert assessed(tmp_path, *(tmp_path / "in").rglob("*.csv"))["cases"] == report["cases"]
    assert checked(tmp_path / "in", capsys)["homes"] == checked(archive, capsys)["homes"]


def test_files_with_different_names_keep_their_partitions(tmp_path):
    files = [write(tmp_path / f"meter={number}" / f"part-{number}.csv", HEADER) for number in (1, 2)]
    paths = [member.path for member in list_files(files).values()]
    assert paths == ["meter=1/part-1.csv", "meter=2/part-2.csv"]


@pytest.mark.parametrize(
    ("path", "meter"),
    [
        ("70001_202503.csv", "70001"),
        ("70001_20250301-20250331.csv", "70001"),
        ("house_202503.csv", "house_202503"),
        ("202503.csv", "202503"),
    ],
)
def test_a_month_without_a_hyphen_is_no_part_of_a_meters_number(path, meter):
    assert read_part_name(path, "", beside_use=False).home == meter


def test_the_names_of_a_folders_files_give_their_directions(tmp_path):
    for meter, own in METERS.items():
        for name, sign in (("import", 1), ("export", -1)):
            rows = (f"{local(at)},{max(sign * kwh, 0):.3f}" for at, kwh in own.items())
            write(tmp_path / "in" / f"{meter}_{name}.csv", "start,kwh", *rows)
    assert_right(assessed(tmp_path, tmp_path / "in"), METERS)


def as_table(meters):
    return csv.read_csv(pa.BufferReader("\n".join([HEADER, *rows_of(meters)]).encode()))


@pytest.mark.parametrize("keys", [["meter"], ["meter", "year"], ["year", "meter", "region"], ["region"]])
def test_parquet_partitions_are_read(tmp_path, keys, capsys):
    meters = {f"Solar {meter}/a": own for meter, own in METERS.items()}
    whole = as_table(meters)
    for key in set(keys) - {"meter"}:
        whole = whole.append_column(key, pa.array(["2026"] * len(whole)))
    dataset.write_dataset(
        whole, tmp_path / "in", format="parquet", partitioning=keys, partitioning_flavor="hive"
    )
    parquet.write_metadata(whole.schema, tmp_path / "in" / "_common_metadata")
    report = assessed(tmp_path, tmp_path / "in")
    assert_right(report, meters)
    assert report["file_warnings"] == []
    assert [each["home_id"] for each in checked(tmp_path / "in", capsys)["homes"]] == list(meters)


def test_no_unused_column_makes_parquet_unreadable(tmp_path, capsys):
    whole = as_table(METERS)
    unused = {
        "reading_id": pa.array(range(len(whole))),
        "reading": pa.array([b"\x12" * 15 + bytes([row % 256]) for row in range(len(whole))], pa.uuid()),
        "signature": pa.array([b"\xff\xfe"] * len(whole)),
        "remark": pa.array(["x" * 5_000] * len(whole), pa.large_string()),
        "payload": pa.array(['{"a": 1}'] * len(whole), pa.json_()),
        "nothing": pa.nulls(len(whole)),
        "photo": pa.array([b"\xff" * 2_000] * len(whole), pa.binary(2_000)),
        "created": pa.array([0] * len(whole), pa.timestamp("s", "Mars/Olympus")),
    }
    for name, column in unused.items():
        whole = whole.append_column(name, column)
    parquet.write_table(whole, tmp_path / "meters.parquet")
    assert_right(assessed(tmp_path, tmp_path / "meters.parquet"), METERS)
    totals_kwh = [each["load_kwh"] for each in checked(tmp_path / "meters.parquet", capsys)["homes"]]
    assert totals_kwh == pytest.approx([sum(max(kwh, 0) for kwh in own.values()) for own in METERS.values()])


@pytest.mark.parametrize("encoding", [None, "DELTA_BYTE_ARRAY"])
def test_a_huge_meter_id_in_parquet_is_refused_before_each_row_gets_a_copy(tmp_path, encoding):
    whole = as_table(METERS)
    huge = pa.DictionaryArray.from_arrays(pa.array([0] * len(whole), pa.int32()), ["M" * 100_000])
    options = {"use_dictionary": False, "column_encoding": {"meter": encoding}} if encoding else {}
    whole = whole.set_column(0, "meter", huge.dictionary_decode() if encoding else huge)
    parquet.write_table(whole, tmp_path / "meters.parquet", store_schema=False, **options)
    pool = pa.default_memory_pool()
    before = pool.total_bytes_allocated()
    with pytest.raises(DataError, match="column meter: has a cell of more than 1,000 characters"):
        assessed(tmp_path, tmp_path / "meters.parquet")
    assert pool.total_bytes_allocated() - before < len(whole) * 100_000 / 2


def test_readings_check_reads_a_table_that_is_too_large_for_a_market(tmp_path, capsys, monkeypatch):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(METERS))
    usual = checked(file, capsys)
    monkeypatch.setattr(table, "MAX_BYTES", 1_000)
    large = checked(file, capsys)
    assert "a running market cannot import it" in large.pop("warnings")[0]
    assert large | {"warnings": []} == usual
    monkeypatch.undo()
    monkeypatch.setattr(recording, "MAX_VALUES", 2_000)
    monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    monkeypatch.setattr(parsing, "BUFFERED_VALUES", 100)
    assert checked(file, capsys)["homes"] == usual["homes"]


@pytest.mark.parametrize("history", ["net consumption (kWh)", "load_kwh,pv_kwh"])
def test_the_order_of_files_does_not_decide_whether_both_registers_are_billed(tmp_path, history):
    """In May, the files have a net column or the values behind the meter. In June, they have registers."""
    may, june = [], []
    for meter, own in METERS.items():
        for at, kwh in own.items():
            both = f"{max(kwh, 0) + 0.1:.3f},{max(-kwh, 0) + 0.1:.3f}"
            is_june = at.astimezone(VIENNA).month == 6
            (june if is_june else may).append(
                f"{meter},{local(at)},{both if is_june or ',' in history else kwh}"
            )
    for first, second in ("ab", "ba"):
        files = (
            write(tmp_path / f"{first}.csv", f"meter,start,{history}", *may),
            write(tmp_path / f"{second}.csv", HEADER, *june),
        )
        report = assessed(tmp_path, *files, tariff=TARIFF + "bill_both_registers: true")
        assert report["two_way_kwh"] == pytest.approx(0.1 * len(june))


def test_the_order_of_files_does_not_decide_which_of_two_agreeing_values_counts(tmp_path):
    rounded = rows_of(METERS)
    finer = [re.sub(r"(\.\d{3})", r"\g<1>49", row) for row in rounded]
    reports = []
    for first, second in ("ab", "ba"):
        measured = write(
            tmp_path / f"{first}.csv", HEADER + ",status", *(f"{row},measured" for row in rounded)
        )
        estimated = write(
            tmp_path / f"{second}.csv", HEADER + ",status", *(f"{row},estimated" for row in finer)
        )
        reports.append(assessed(tmp_path, measured, estimated))
    assert [report["estimated_readings"] for report in reports] == [0, 0]


@pytest.mark.parametrize("in_own_file", [False, True])
def test_unlisted_meters_affect_no_result_no_warning_and_no_limit(tmp_path, monkeypatch, in_own_file):
    meters = street(starts("2026-06-01", 9, minutes=15), 3)
    others = rows_of({"HOURLY": home(TIMES, 1), "OLD": home(starts("2020-01-01", 1), 1)})
    others += [f"X{number},{local(TIMES[0])},#REF!,-1" for number in range(20)]
    others += ["BROKEN,#VALUE!,1,0"] * 200
    monkeypatch.setattr(parsing, "MAX_HOMES", 2)
    monkeypatch.setattr(table_rows, "MAX_GROUPS", 5)
    write(tmp_path / "in" / "a.csv", HEADER, *rows_of(meters), *others * (not in_own_file))
    write(tmp_path / "in" / "b.csv", HEADER, *others)

    report = assessed(tmp_path, tmp_path / "in", customers=write(tmp_path / "list.csv", "meter", *meters))

    assert_right(report, meters)
    assert report["slot_minutes"] == 15
    assert report["file_warnings"] == []
    assert len(report["meters_left_out"]) == 23


@pytest.mark.parametrize("meaning", ["ignore", "Ignore", "ignore, production"])
def test_every_spelling_of_ignore_leaves_a_meter_out(tmp_path, meaning):
    file = write(tmp_path / "meters.csv", HEADER, *rows_of(METERS | {"PV": home(TIMES, 1, 9)}))
    report = assessed(tmp_path, file, meanings=[f"PV={meaning}"])
    assert_right(report, METERS)
    assert report["file_warnings"] == []


def test_an_unlisted_meter_in_a_column_of_its_own_is_left_out(tmp_path):
    meters = METERS | {"H9": home(TIMES, 9, 9)}
    rows = (
        ",".join(
            [local(at), *(f"{max(sign * own[at], 0):.3f}" for own in meters.values() for sign in (1, -1))]
        )
        for at in TIMES
    )
    header = ",".join(["start", *(f"{meter}_load_kwh,{meter}_pv_kwh" for meter in meters)])
    file = write(tmp_path / "meters.csv", header, *rows)
    assert_right(assessed(tmp_path, file, customers=write(tmp_path / "list.csv", "meter", *METERS)), METERS)


@pytest.mark.parametrize("first_home_fills_sample", [False, True])
@pytest.mark.parametrize(("heading", "prefix"), [("LCLid", "MAC00"), ("EAN_ID", ""), ("Objekt", "1")])
def test_a_question_names_the_column_that_tells_the_homes_apart(
    tmp_path, monkeypatch, heading, prefix, first_home_fills_sample
):
    if first_home_fills_sample:
        monkeypatch.setattr(table, "BLOCK_CELLS", 1)
    meters = street(starts("2026-06-01", 9, minutes=30), prefix=prefix)
    rows = (f"{number},Std,{row}" for number, row in enumerate(rows_of(meters)))
    file = write(tmp_path / "meters.csv", f"row,plan,{HEADER.replace('meter', heading)}", *rows)
    run = partial(assessed, tmp_path, file, customers=write(tmp_path / "list.csv", "meter", *meters))
    with pytest.raises(Unclear, match=f"column {heading}: tells apart .*: --read {heading}=home"):
        run()
    assert_right(run(meanings=[f"{heading}=home"]), meters)
