"""Grid operators' files give each metering point's series, whatever their layout."""

import gzip
import re
import zipfile
from datetime import UTC, date, datetime, timedelta

import numpy as np
import openpyxl
import pytest

from market.meter_files.curves.quality import Quality
from market.meter_files.meter_file import read_meter_file
from market.meter_files.splits.points import EnergyCurve, SeriesKind
from market.meter_files.splits.reading import read_split_file
from market.meter_files.tables import wide_sheets
from market.meter_files.tables.table import DataError, NoReadings
from tests.market.meter_files.splits import samples
from tests.market.meter_files.splits.samples import community, metering_data, point_id, sdat

JUNE, SPRING, AUTUMN = date(2026, 6, 10), date(2026, 3, 29), date(2026, 10, 25)
MIDNIGHT, SWISS = datetime(2026, 6, 9, 22, tzinfo=UTC), point_id(7, "CH")


def factor_percent(point):
    """Return the newest participation factor that a point's series show."""
    whole = point.measured()
    newest = np.flatnonzero(whole.milli_wh >= 1_000)[-1]
    return round(100 * point.participating().milli_wh[newest] / whole.milli_wh[newest])


@pytest.fixture
def saved(tmp_path):
    def save(*texts):
        """Write one text as a file, and several as a zip file."""
        file = tmp_path / "file"
        if len(texts) == 1:
            file.write_text(texts[0], encoding="utf-8")
            return file
        with zipfile.ZipFile(file, "w") as archive:
            for number, text in enumerate(texts):
                archive.writestr(f"{number}.xml", text)
        return file

    return save


def assert_whole(found, points):
    assert [(each.point, each.direction.name) for each in found.points] == [
        (p.id, p.direction) for p in points
    ]
    for each, point in zip(found.points, points, strict=True):
        assert each.start_s == point.starts[0].timestamp()
        assert {kind.value: curve.milli_wh.tolist() for kind, curve in each.series.items()} == point.series
        assert each.shared().milli_wh.tolist() == point.shared


@pytest.mark.parametrize(("day", "slots"), [(SPRING, 92), (AUTUMN, 100)])
@pytest.mark.parametrize("form", ["2024", "2026", "csv", "xml"])
def test_all_series_are_read_with_factors_and_clock_changes(tmp_path, saved, form, day, slots):
    points = community(day, producers=(100, 30))
    points[0].marks[9:11] = "L2", "L3"
    if form.isdigit():
        file = samples.write_workbook(tmp_path / "report.xlsx", points, int(form))
    else:
        file = saved(
            *([samples.report_csv(points)] if form == "csv" else map(samples.consumption_record, points))
        )
    found = read_split_file(file)
    assert_whole(found, points)
    assert (found.points[0].slots, found.warnings) == (slots, ())
    assert [factor_percent(each) for each in found.points] == [100, 50, 100, 30]
    assert found.points[0].shared().quality[8:11].tolist() == [3, Quality.PROVISIONAL, Quality.ESTIMATED]


def test_a_producer_of_2023_gives_its_energy_less_its_surplus_whatever_its_column_is_called(tmp_path):
    points, titles = community(date(2023, 2, 1), consumers=(100,)), samples.TITLES
    rows = [
        [
            f"{titles['CONSUMPTION']['G.01']} [KWH]" if str(cell).startswith("Gesamte ") else cell
            for cell in row
        ]
        for row in samples.report_rows(points, 2023)
    ]
    file = samples.write_sheet(tmp_path / "report.xlsx", rows)
    assert [each.shared().milli_wh.tolist() for each in read_split_file(file).points] == [
        points[0].shared
    ] * 2
    consumer, producer = read_meter_file(file).homes  # TOTAL is none
    assert consumer.pv is None
    assert producer.load is None
    assert producer.pv.values * 1e6 == pytest.approx(points[1].series["G.01"])


def test_the_old_surplus_counts_only_before_factors_began(saved):
    points = community(date(2024, 4, 7), 2, consumers=(100,))
    expected = points[1].shared
    for code in ("G.01T", "P.01T"):
        points[1].series[code][:150] = [None] * 150
    found = read_split_file(saved(samples.report_csv(points)))
    assert found.points[1].shared().milli_wh.tolist() == expected[:96] + [0] * 54 + expected[150:]
    assert found.points[1].shared().quality.tolist() == [3] * 96 + [0] * 54 + [3] * 42
    assert "in 54 measured quarter hours" in str(found.warnings[0])


def test_a_point_spans_the_time_in_which_it_has_values(tmp_path):
    points = community(JUNE)
    for point, blanks in zip(points, (40, 96), strict=False):
        for values in point.series.values():
            values[:blanks] = [None] * blanks
    created = datetime(2026, 7, 3, tzinfo=UTC)
    found = read_split_file(samples.write_workbook(tmp_path / "a.xlsx", points, created=created))
    assert [(each.name, each.slots) for each in found.points] == [("Mitglied 1", 56), ("Mitglied 3", 96)]
    assert found.points[0].start_s == points[0].starts[40].timestamp()
    assert list(map(str, found.warnings)) == [f"{points[1].id} has no values"]
    assert found.created_s == created.timestamp()
    template = created - timedelta(days=7_000)
    assert (
        read_split_file(samples.write_workbook(tmp_path / "b.xlsx", points, created=template)).created_s
        is None
    )


def test_a_workbook_that_a_library_wrote_is_read_in_small_pieces_too(tmp_path, monkeypatch):
    points, book = community(JUNE), openpyxl.Workbook()
    points[0].name = "Huber & <Söhne>"
    book.active.append(["Zählpunkt", "Summe"])
    for name in ("Energiedaten (2)", "Energiedaten"):
        sheet = book.create_sheet(name)
        for row in samples.report_rows(community(JUNE, seed=1) if "2" in name else points, 2024):
            sheet.append(row)
    book.save(tmp_path / "report.xlsx")
    monkeypatch.setattr(wide_sheets, "READ_BYTES", 997)
    found = read_split_file(tmp_path / "report.xlsx")
    assert_whole(found, points)
    assert found.points[0].name == "Huber & <Söhne>"
    [warning] = found.warnings
    assert str(warning) == "Energiedaten (2) does not count: stands beside the sheet with the readings"


def test_a_report_with_energy_in_the_skipped_hour_is_in_winter_time_throughout(saved):
    text = samples.report_csv(community(JUNE), 2023).replace("10.06.2026", "29.03.2026")
    found = read_split_file(saved(text))
    assert found.points[0].slots == 96
    assert found.points[0].shared().quality.all()
    assert "read as UTC+1" in str(found.warnings[0])


@pytest.mark.parametrize(
    ("was", "becomes", "problem"),
    [
        (r"00:15;0,", "00:15;-0,", r"line 18, column AT\d+1 G.01: -0.\d+ kWh is negative"),
        (r"00:15;0,", "00:15;x0,", r"line 18, column AT\d+1 G.01: 'x0,\d+' is not a number"),
        (r"2026 00:15;", "2026 00:00;", "line 18: has the time of an earlier row"),
        (r"2026 00:15;", "2026 00:20;", "line 18: has a time at which no quarter"),
        (r"10.06.2026 00:15;", ";", "line 18: has values, but no time"),
        (r"(?s)(00:15;0,\d+;L1).*", r"\1", "line 18: has 3 cells where the header has 38"),
        ("CONSUMPTION", "BOTH", "line 4, .*neither CONSUMPTION nor GENERATION"),
        (r"\[kWh\]", "[MWh]", "line 14, .*is not in kWh"),
        (r"QH \(", "D (", "not quarter hours"),
    ],
)
def test_a_faulty_report_is_refused_with_its_line(saved, was, becomes, problem):
    file = saved(re.sub(was, becomes, samples.report_csv(community(JUNE)), count=1))
    with pytest.raises(DataError, match=problem):
        read_split_file(file)


def test_a_market_leaves_out_only_the_faulty_point(saved):
    file = saved(samples.report_csv(community(JUNE)).replace("00:15;0,", "00:15;-0,", 1))
    found = read_meter_file(file, leave_out_faults=True)
    assert [each.home_id for each in found.homes] == [point_id(2), point_id(3)]
    assert list(found.faults) == [point_id(1)]


def test_a_meter_file_without_shares_is_named_so(saved):
    with pytest.raises(NoReadings, match="holds no shares of an energy community; give the EDA"):
        read_split_file(saved("time,kwh\n2026-06-10T00:00Z,1\n"))


def test_whole_wh_add_up_to_the_exact_sum():
    assert EnergyCurve(np.full(96, 400, np.int32), np.ones(96, np.int8)).whole_wh(1, 11).sum() == 4


def message(kwh, hour, status=9, *, first=0, **more):
    series = metering_data(SWISS, MIDNIGHT + timedelta(minutes=15 * first), kwh, **more)
    return sdat(series, created=f"2026-06-12T{hour:02d}:00:00Z", status=status)


def test_the_sdat_message_that_was_created_last_counts(saved):
    replacement, cancellation = (
        message([5, 5], 8, 5, first=1, conditions={1: 56}),
        message([1], 9, 1, first=3),
    )
    found = read_split_file(saved(cancellation, replacement, message([1] * 5, 7, conditions={4: 21})))
    milli_wh, quality = found.points[0].measured()
    assert (milli_wh // 10**6).tolist() == [1, 5, 5, 0, 1]
    assert quality.tolist() == [3, 3, 2, 0, 1]
    assert found.created_s == datetime(2026, 6, 12, 9, tzinfo=UTC).timestamp()


def test_sdat_has_both_directions_and_a_communitys_share_and_may_be_gzipped(tmp_path):
    products = {"8716867000030": 3, "2404050010123": 2, "2404050010124": 1, "8716867000047": 9}
    series = [
        metering_data(SWISS, MIDNIGHT, [kwh * times] * 4, direction=direction, product=product)
        for direction, times in (("Consumption", 0.1), ("Production", 1))
        for product, kwh in products.items()
    ]
    (file := tmp_path / "e66.xml.gz").write_bytes(gzip.compress(sdat(*series).encode()))
    drawn, fed = read_split_file(file).points
    assert drawn.shared().milli_wh[0] == 200_000
    assert fed.shared().milli_wh[0] == 2_000_000
    assert set(fed.series) == {SeriesKind.MEASURED, SeriesKind.SHARED, SeriesKind.REST}
    [home] = read_meter_file(file).homes
    assert (home.home_id, home.load.values.tolist(), home.pv.values.tolist()) == (SWISS, [0.3] * 4, [3] * 4)


RECORD, E66 = samples.consumption_record(community(JUNE)[0]), message([1, 2], 7)


@pytest.mark.parametrize(
    ("texts", "problem"),
    [
        ([RECORD.replace("PROD", "SIMU")], "is marked as a test"),
        ([RECORD.replace("KWH", "KVARH")], "is in 'KVARH', not in KWH"),
        ([RECORD.replace("+02:00</DTF>", "</DTF>")], "column DTF: .* no time with an offset"),
        ([RECORD, RECORD.replace("RC100999", "RC100111")], "in several communities"),
        ([RECORD[:-30]], "is not valid XML"),
        (["<!DOCTYPE a [<!ENTITY b 'c'>]>" + E66.partition("?>")[2]], "declares a document type"),
        ([E66.replace(">2<", ">3<")], "has value 3 twice, or outside of its period"),
        ([E66.replace(">2.000", ">-2.000")], "value 2, '-2.000', is no energy"),
        ([E66.replace(">15<", ">60<")], "Resolution of 15 MIN"),
        ([E66.replace("Status>9", "Status>7")], "has the Status '7'"),
        ([E66.replace("ValidatedMeteredData_16", "AggregatedMeteredData_13")], r"sums \(E31\)"),
        ([E66, message([1, 3], 7)], "two equally new values of CH.* for 2026-06-10 00:15"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_a_message_that_cannot_be_trusted_is_refused(saved, texts, problem):
    with pytest.raises(DataError, match=problem):
        read_split_file(saved(*texts))
