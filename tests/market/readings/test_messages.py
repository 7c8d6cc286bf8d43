"""SDAT files in a market's inbox: replacements, cancellations and directions, in any order."""

import gzip
import re
import zipfile
from contextlib import closing
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import permutations

import pytest
from sqlalchemy import delete, select

from market.meter_files.curves.quality import Quality
from market.meter_files.tables.table import DataError
from market.readings.day_readings import readings_of
from market.readings.file_import import take_file
from market.readings.inbox import import_inbox
from market.readings.split_months import month_qualities
from market.storage.records.tables import delivered_days, due_days, point_values, readings
from tests.market.meter_files.splits import samples
from tests.market.meter_files.splits.samples import metering_data, sdat
from tests.market.readings.support import official_town
from tests.market.service.town import FIRST, make_town, start_s

MIDNIGHT = datetime.fromtimestamp(start_s(FIRST), UTC)
MEASURED, MISSING = Quality.MEASURED, Quality.MISSING


@pytest.fixture(scope="module")
def opened(tmp_path_factory):
    town = make_town(tmp_path_factory.mktemp("sdat") / "town")
    with closing(town.records()) as records:
        yield town, records


@pytest.fixture
def market(opened):
    forget(opened[1])
    return opened


def forget(records):
    with records._database.writing() as connection:
        for table in (delivered_days, readings, due_days, point_values):
            connection.execute(delete(table))


def message(kwh, made, status=9, *, hours=range(24), **more):
    series = metering_data("AT1", MIDNIGHT + timedelta(hours=hours.start), [kwh] * 4 * len(hours), **more)
    return sdat(series, created=f"2024-06-{made:02d}T04:30:00Z", status=status)


def imported(market, *texts):
    """Let the files arrive one by one; return the first three hours."""
    town, records = market
    for text in texts:
        (town.inbox / "e66.xml.gz").write_bytes(gzip.compress(text.encode()))
        assert list(map(str, import_inbox(town, records))) in ([], ["e66.xml.gz has warnings"])
    reading = readings_of(town, records, FIRST).known.get("ann")
    return reading and list(zip(reading.net_wh[:3], reading.quality, strict=False))


def test_the_order_of_arrival_does_not_matter(market):
    files = (
        message(0.25, 1),
        message(0.1, 2, direction="Production"),
        message(0.5, 3, 5, hours=range(1), conditions={0: 56}),
    )
    for order in permutations(files):
        forget(market[1])
        assert imported(market, *order) == [(1_600, Quality.PROVISIONAL), (600, MEASURED), (600, MEASURED)]


def test_cancelled_values_are_missing_until_a_later_message_has_them(market):
    town, records = market
    original = message(0.25, 1)
    imported(market, original)
    [change] = records.due_days().values()
    imported(market, message(0.25, 2, 1, hours=range(1, 2)), original)
    assert records.due_days() == {start_s(FIRST): change + 1}  # the original, sent again, changes nothing
    assert "ann" not in readings_of(town, records, FIRST).known
    assert any("are cancelled" in each.read_text() for each in (town.inbox / "done").glob("*.txt"))
    assert imported(market, message(0.3, 3, hours=range(1, 2))) == [
        (wh, MEASURED) for wh in (1_000, 1_200, 1_000)
    ]


def test_a_day_is_an_estimate_while_a_direction_of_the_day_before_lacks(market):
    before = message(0.1, 1, hours=range(-24, 0), direction="Production")
    assert imported(market, before, message(0.25, 2))[0] == (1_000, Quality.ESTIMATED)
    assert imported(market, message(0.1, 2, direction="Production"))[0] == (600, MEASURED)


def test_a_home_cannot_cancel_or_replace_its_own_readings(market, tmp_path):
    imported(market, message(0.25, 1))
    for status in (1, 5):
        (file := tmp_path / "own.xml").write_text(message(0, 2, status))
        take_file(*market, file, uploaded_by="ann")
    assert imported(market) == [(1_000, MEASURED)] * 3


def test_a_cancelled_share_of_a_leg_is_missing_until_a_newer_file_has_it(tmp_path):
    town, file = official_town(tmp_path), tmp_path / "e66.xml"
    with closing(town.records()) as records:

        def shared_after(kwh, made, status=9):
            series = metering_data(
                "CH1", datetime(2025, 1, 5, tzinfo=UTC), [kwh] * 4, product="2404050010123"
            )
            file.write_text(sdat(series, created=f"2025-01-{made}T04:30:00Z", status=status))
            take_file(town, records, file)
            [(_, values)] = records.point_values(*records.value_months())
            return values.shared_milli_wh.sum() // 10**6, (values.quality != MISSING).sum()

        steps = [shared_after(*each) for each in ((1, 10), (1, 12, 1), (1, 10), (2, 13), (1, 12, 1))]
    assert steps == [(4, 4), (0, 0), (0, 0), (8, 4), (8, 4)]


def test_an_erased_home_leaves_no_messages(tmp_path):
    town = make_town(tmp_path / "town")
    with closing(town.records()) as records:
        imported((town, records), message(0.25, 1))
        assert records._database.rows(select(delivered_days))
        records.erase("ann")
        assert not records._database.rows(select(delivered_days))


SHARE = "2404050010123"


@pytest.fixture
def official(leg):
    forget(leg[1])
    return leg


@pytest.fixture(scope="module")
def leg(tmp_path_factory):
    town = official_town(tmp_path_factory.mktemp("leg"))
    with closing(town.records()) as records:
        yield town, records


def taken(market, text):
    (file := market[0].path / "file").write_text(text)
    return take_file(*market, file)


def stored(market):
    return [market[1]._database.rows(select(each)) for each in (delivered_days, readings, point_values)]


def consumer(*, last_after_days=0):
    """Return the metering point AT1 of an Austrian file, with one day's use."""
    point = samples.community(FIRST, consumers=(100,))[0]
    point.id, point.starts = "AT1", [MIDNIGHT + timedelta(minutes=15 * at) for at in range(96)]
    point.starts[-1] += timedelta(days=last_after_days)
    return point


def long_sdat(days, status, points=("AT1",)):
    series = (
        metering_data(point, MIDNIGHT, [0], product=product)
        for point in points
        for product in ("8716867000030", SHARE)
    )
    end = f"{MIDNIGHT + timedelta(days=days):%Y-%m-%dT%H:%M:%SZ}"
    return re.sub("(?<=<rsm:EndDateTime>)[^<]+", end, sdat(*series, created=MADE, status=status))


MADE, FUTURE = "2024-06-05T04:00:00Z", "2100-06-05T04:00:00Z"
SPARSE = {
    "cancellation": long_sdat(1_100, 1),
    "original": long_sdat(1_100, 9),
    "many points": long_sdat(300, 1, [f"AT{number}" for number in range(1, 5)]),
    "one point again and again": long_sdat(300, 1, ["AT1"] * 4),
    "record": samples.consumption_record(consumer(last_after_days=1_100), created=MADE),
    "report": samples.report_csv([consumer(last_after_days=1_100)]),
}


@pytest.mark.parametrize("form", SPARSE)
def test_a_small_file_that_spans_years_is_refused(market, official, form):
    for each in (market, official):
        before = stored(each)
        with pytest.raises(DataError, match=r"values for only \d+ of the [\d,]+ quarter hours.*check its"):
            taken(each, SPARSE[form])
        assert stored(each) == before


def test_a_time_of_creation_in_the_future_is_refused_and_blocks_no_correction(market, official):
    series = (metering_data("AT1", MIDNIGHT, [2] * 96, product=each) for each in ("8716867000030", SHARE))
    for text in (sdat(*series, created=FUTURE), samples.consumption_record(consumer(), created=FUTURE)):
        for each in (market, official):
            before = stored(each)
            with pytest.raises(DataError, match="was created on 2100-06-05 04:00 UTC, which is in the fut"):
                taken(each, text)
            assert stored(each) == before
    assert imported(market, message(0.05, 5, 5)) == [(200, MEASURED)] * 3


def test_a_few_points_may_span_half_a_year_with_all_their_series(official):
    points = [replace(consumer(last_after_days=190), id=f"AT{number}") for number in range(4)]
    assert taken(official, samples.report_csv(points)).is_taken
    assert len(list(official[1].point_values(official[1].value_months()[-1]))) == 4


def test_months_without_members_and_values_do_not_hide_an_old_file(official):
    taken(official, message(1, 1, product=SHARE))
    months = month_qualities(*official, FIRST + timedelta(days=1_000), most=18)
    assert [(each.month, each.unassigned) for each in months] == [
        (FIRST.replace(day=1), ["AT1 (consumption)"])
    ]


def zipped(market, *texts):
    with zipfile.ZipFile(file := market[0].path / "days.zip", "w") as archive:
        for number, text in enumerate(texts):
            archive.writestr(f"{number}.xml", text)
    return take_file(*market, file)


def test_an_undated_message_hides_no_time_of_creation_in_the_future(market, official):
    for each, product in ((market, "8716867000030"), (official, SHARE)):
        undated = re.sub("<rsm:Creation>.*</rsm:Creation>", "", message(0.1, 1, product=product))
        with pytest.raises(DataError, match="which is in the future"):
            zipped(each, undated, message(0.2, 2, product=product).replace("2024-06-02T04", "2100-06-02T04"))


def test_each_message_of_a_zip_file_keeps_its_own_time_against_a_cancellation(official):
    def hour(at, made, status=9):
        return message(1, made, status, hours=range(at, at + 1), product=SHARE)

    def kwh():
        [(_, values)] = official[1].point_values(*official[1].value_months())
        return values.shared_milli_wh.sum() // 10**6

    zipped(official, hour(1, 10), hour(1, 12, 1))
    zipped(official, hour(1, 10), hour(2, 20))  # the cancelled hour does not come back
    assert kwh() == 4
    zipped(official, hour(1, 13, 5))
    zipped(official, hour(1, 12, 1), hour(3, 20))  # nor does the old cancellation undo its replacement
    assert kwh() == 12


@pytest.mark.parametrize("status", [9, 1])
def test_a_file_that_is_passed_over_says_so(market, official, status):
    for each, product in ((market, "8716867000030"), (official, SHARE)):
        newer, older = message(0.25, 5, product=product), message(0.5, 4, status, product=product)
        notes = [" ".join(map(str, taken(each, text).warnings)) for text in (newer, newer, older)]
        assert ["such as of AT1, stay: they are newer" in note for note in notes] == [False, False, True]


def solar_day(market, day=FIRST):
    """Import a table by which the home draws 300 Wh in each hour, and feeds in 900 Wh in the second."""
    rows = (f"{day}T{hour:02d}:00+01:00,AT1,0.3,{0.9 * (hour == 1)}\n" for hour in range(24))
    taken(market, "slot_start,home_id,load_kwh,pv_kwh\n" + "".join(rows))
    return [(wh, MEASURED) for wh in (300, -600, 300)]


ONE_WAY = {
    "use": message(0.05, 5),
    "feed-in": message(0.05, 5, direction="Production"),
    "undated": sdat(metering_data("AT1", MIDNIGHT, [0.05] * 96), created=""),
    "record": samples.consumption_record(consumer(), created=MADE),
    "report": samples.report_csv([consumer()]),
}


@pytest.mark.parametrize("form", ONE_WAY)
def test_one_direction_does_not_erase_the_other_that_a_table_has_brought(market, form):
    before, found = solar_day(market), taken(market, ONE_WAY[form])
    assert imported(market) == before
    assert "has one direction of AT1, and would erase the other" in " ".join(
        map(str, found.left_out + found.warnings)
    )


def test_a_direction_that_has_waited_counts_where_the_other_comes(market):
    before = solar_day(market)
    first_hour = message(0.1, 5, hours=range(1), direction="Production")
    assert imported(market, message(0.25, 5), first_hour, message(0.5, 6)) == [(1_600, MEASURED), *before[1:]]
    assert imported(market, message(0.1, 5, direction="Production")) == [(1_600, MEASURED)] * 3


def test_a_day_is_an_estimate_while_it_lacks_a_direction_that_a_table_has_for_the_day_before(market):
    solar_day(market, FIRST - timedelta(days=1))
    assert imported(market, message(0.25, 5))[0] == (1_000, Quality.ESTIMATED)
