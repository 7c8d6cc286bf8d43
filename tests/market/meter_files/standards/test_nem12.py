import zipfile
from datetime import timedelta

import numpy as np
import pytest

from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes
from tests.market.meter_files.standards.samples import (
    DAY,
    END,
    HEADER,
    START_S,
    day,
    findings,
    nem12,
    read,
    stream,
    totals,
    warnings,
)

NMI, OTHER = "4100000001", "4100000002"
MORNING, EVENING = [0.5] * 24 + [0] * 24, [0] * 24 + [0.25] * 24


def padded(text):
    return "\n".join(line + "," * (54 - line.count(",")) for line in text.splitlines())


def use(found):
    return found.homes[0].load


def test_elements_are_added_and_the_suffix_gives_the_direction(tmp_path):
    text = nem12(
        stream("E1"), day(0.5), stream("E2", unit="WH"), day(250), stream("B1", unit="MWh"), day(0.001),
        stream("Q1", unit="kVArh"), day(9),
        stream("V1", unit="", minutes=10), day([230] * 144), "500,N,,20250616,",
    )  # fmt: skip
    found = read(tmp_path, text)
    assert totals(found) == {NMI: (36, 48)}
    assert use(found).start_s == START_S - 10 * 3600
    assert findings(found)[f"register B1 of {NMI}"] == "understood: generation"
    assert findings(found)[f"register Q1 of {NMI}"] == "ignored: reactive energy"
    assert findings(found)["records 500"].startswith("ignored")
    assert not warnings(found)


def test_check_meters_averages_and_net_streams_are_not_counted_twice(tmp_path):
    again = [line for suffix in ("F1", "D1", "C1", "A1", "N1") for line in (stream(suffix), day(0.4))]
    found = read(tmp_path, nem12(*again, stream("E1"), day(0.5), stream("B1"), day(0.25)))
    assert totals(found) == {NMI: (24, 12)}
    assert findings(found)[f"register F1 of {NMI}"].startswith("ignored")


def test_a_check_meter_stands_in_on_a_day_that_its_master_lacks(tmp_path):
    text = nem12(stream("E1"), day(0.5), day(0.5, 2), stream("F1"), *(day(0.25, each) for each in range(3)))
    found = read(tmp_path, text)
    assert totals(found) == {NMI: (60, 0)}
    assert "the check meter F1 stands in" in warnings(found)


def test_a_net_stream_alone_is_split_by_its_sign(tmp_path):
    assert totals(read(tmp_path, nem12(stream("N1"), day([0.5] * 24 + [-0.25] * 24)))) == {NMI: (12, 6)}


def test_mean_power_becomes_energy(tmp_path):
    assert totals(read(tmp_path, nem12(stream("E1", unit="kW"), day(2)))) == {NMI: (48, 0)}


def test_a_null_day_is_missing_and_cannot_be_billed(tmp_path):
    found = read(tmp_path, nem12(stream("E1"), day(0.5), day(0, 1, flag="N")))
    assert np.isnan(use(found).values).sum() == 48
    assert "E1 lacks values on 2025-06-17" in warnings(found)
    with pytest.raises(DataError, match="only null or blank values on 2025-06-17"):
        read_homes(found.file, day=DAY, days=2)


def test_use_that_is_null_throughout_is_not_zero_beside_generation(tmp_path):
    found = read(
        tmp_path, nem12(stream("E1", listed="E1B1"), day(0, flag="N"), stream("B1", listed="E1B1"), day(1))
    )
    assert np.isnan(use(found).values).all()


def test_records_400_give_each_interval_its_quality(tmp_path):
    events = ("400,1,10,A,,", "400,11,20,S14,,", "400,21,30,F52,,", "400,31,40,E52,,", "400,41,48,N,,")
    found = read(tmp_path, nem12(stream("E1"), day(0.5, flag="V"), *events))
    assert use(found).qualities.tolist() == [3] * 10 + [2] * 20 + [1] * 10 + [0] * 8
    assert totals(found) == {NMI: (20, 0)}


@pytest.mark.parametrize(
    ("records", "says"),
    [
        ((day(0.5, flag="V"), "400,1,24,A,,"), "no record 400 gives the quality of 24 intervals"),
        ((day(0.5), "400,25,48,S14,,"), "two qualities for the same intervals"),
        ((day(0.5, flag="X"),), "quality flag 'X' of 4100000001 is unknown"),
    ],
)
def test_a_doubtful_quality_is_provisional_and_told(tmp_path, records, says):
    found = read(tmp_path, nem12(stream("E1"), *records))
    assert use(found).qualities[-1] == Quality.PROVISIONAL
    assert says in warnings(found)


@pytest.mark.parametrize("order", [1, -1])
@pytest.mark.parametrize(
    ("one", "other", "kwh"),
    [
        (day(0.5), day(0.25, updated="20250621000000"), 12),
        (day(0.5), day(0.25, flag="F14", updated="20250621000000"), 12),
        (day(0.5), day(0.25, flag="E52", updated="20250621000000"), 24),
        (day(0.5), day(0, flag="N", updated="20250621000000"), 24),
        (day(0.5, flag="E52"), day(0.25), 12),
    ],
    ids=["newer", "final substitute", "newer estimate", "newer null", "better"],
)
def test_a_revised_day_counts_once(tmp_path, one, other, kwh, order):
    found = read(tmp_path, nem12(stream("E1"), *[one, other][::order]))
    assert totals(found) == {NMI: (kwh, 0)}
    assert "several versions of 2025-06-16" in warnings(found)


def test_a_later_file_in_a_zip_revises_an_earlier_one(tmp_path):
    with zipfile.ZipFile(tmp_path / "june.zip", "w") as packed:
        packed.writestr("a.csv", nem12(stream("E1"), day(0.5), day(0.5, 1, flag="E52")))
        packed.writestr("b.csv", nem12(stream("E1"), day(0.25, 1, updated="20250621000000")))
    assert totals(read_meter_file(tmp_path / "june.zip")) == {NMI: (36, 0)}


@pytest.mark.parametrize("listed", [None, "E1E2B2"], ids=["own configuration", "one for all"])
def test_a_meter_that_is_changed_at_noon_leaves_no_gap(tmp_path, listed):
    old = (stream("E1", listed=listed), day(0.5), day(MORNING, 1, flag="V"), "400,1,24,A,,", "400,25,48,N,,")
    new = (day(EVENING, 1, flag="V"), "400,1,24,N,,", "400,25,48,A,,", day(0.25, 2))
    both = listed or "E2B2"
    found = read(tmp_path, nem12(*old, stream("E2", listed=both), *new, stream("B2", listed=both), *new))
    assert totals(found) == {NMI: (54, 18)}
    assert {int(each.qualities.min()) for each in found.homes[0].series} == {Quality.MEASURED}
    assert "register E1 begins, ends or pauses" in warnings(found)


def test_old_and_new_meter_under_one_suffix_share_their_day(tmp_path):
    text = nem12(stream("E1"), day(MORNING), stream("E1", serial="M2"), day(EVENING))
    assert totals(read(tmp_path, text)) == {NMI: (18, 0)}


def test_a_register_that_begins_beside_another_is_estimated_as_zero_before(tmp_path):
    first = (stream("E1", listed="E1E2"), day(0.5), day(0.5, 1))
    found = read(tmp_path, nem12(*first, stream("E2", listed="E1E2"), day(0.25, 1)))
    assert totals(found) == {NMI: (60, 0)}
    assert use(found).qualities[[0, -1]].tolist() == [Quality.ESTIMATED, Quality.MEASURED]
    assert "E2 has no record of 2025-06-16" in warnings(found)


@pytest.mark.parametrize("suffix", ["E2", "B1"])
def test_a_long_gap_of_one_register_is_a_gap_also_if_only_days_within_it_are_read(tmp_path, suffix):
    whole = (stream("E1", listed=f"E1{suffix}"), *(day(0.5, each) for each in range(11)))
    found = read(tmp_path, nem12(*whole, stream(suffix, listed=f"E1{suffix}"), day(0.25), day(0.25, 10)))
    with pytest.raises(DataError, match=r"lacks 48 values|only null or blank"):
        read_homes(found.file, day=DAY + timedelta(days=5))


def test_intervals_that_change_are_added_up_to_the_longest(tmp_path):
    found = read(tmp_path, nem12(stream("E1"), day(0.6), stream("E1", minutes=5), day([0.1] * 288, 1)))
    assert use(found).values == pytest.approx([0.6] * 96)


@pytest.mark.parametrize(
    ("records", "says"),
    [
        (
            (stream("E1", minutes=15), day([0.1] * 288)),
            "line 3: has 288 values where a day of 15-minute .* 96",
        ),
        ((stream("E1"), day([0.1] * 47)), "has 47 values where"),
        ((stream("E1"), day([0.1] * 49)), "has 49 values where"),
        ((stream("E1"), day(0.5)[:52], day(0.5)[53:]), "cut off, or broken into several"),
        ((stream("E1"), day(0.5), day(0.25)), "line 4: repeats 2025-06-16 .* neither is newer or better"),
        ((stream("E1"), day(-0.5)), "IntervalValue1: -0.5 is negative"),
        ((stream("E1"), day([0.5] * 47 + ["half"])), "IntervalValue48: 'half' is not a number"),
        ((stream("E1"), day(0.5).replace("0616", "0631")), "'20250631' is no date"),
        ((stream("E1"), day(0.5, flag="V"), "400,1,49,A,,"), "not within 1 to 48"),
        ((stream("E1"), "400,1,48,A,,"), "follows no record 300"),
        ((stream("E1"), day(0.5), "350,1"), "'350' is no record of NEM12"),
        ((stream("E1", unit="kVArh"), day(0.5)), "E1 is active energy, but its unit is 'kVArh'"),
        ((stream("E1"), day("1e99")), "more than any connection carries"),
        ((stream("11"), day(0.5)), "does not say whether the home used or generated"),
        ((stream("E1"), day(0, flag="N")), "all intervals of 4100000001 are null"),
    ],
)
def test_a_faulty_meter_is_refused_with_its_cause_and_stops_no_other(tmp_path, records, says):
    with pytest.raises(DataError, match=says):
        read(tmp_path, nem12(*records))
    found = read(tmp_path, nem12(*records, stream("E1", nmi=OTHER), day(0.5)))
    assert totals(found) == {OTHER: (24, 0)}
    assert list(found.faults) == [NMI]


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (nem12(stream("Q1", unit="kVArh"), day(1)), "holds no active energy, but only reactive energy"),
        (nem12(), "holds no active energy, but no record 300"),
        (nem12("250,4100000001,11,1,11").replace("NEM12", "NEM13"), "is NEM13, with totals"),
        (nem12(day(0.5)), "no record 200 names the meter"),
    ],
)
def test_a_file_without_intervals_of_energy_is_refused_with_its_cause(tmp_path, text, says):
    with pytest.raises(DataError, match=says):
        read(tmp_path, text)


@pytest.mark.parametrize(
    "save",
    [
        lambda text: text.replace(HEADER, "").replace(END + "\r\n", ""),
        lambda text: text + text,
        lambda text: padded(text).replace(",", ";").replace(".", ","),
        padded,
        lambda text: text.replace("20250620000000", "2.02506E+13"),
    ],
    ids=["portal's download", "put together", "decimal commas", "padded", "spreadsheet's number"],
)
def test_files_are_read_as_portals_and_spreadsheets_save_them(tmp_path, save):
    found = read(tmp_path, save(nem12(stream("E1"), day(0.125), day(1.125, 1))))
    assert totals(found) == {NMI: (60, 0)}
    assert warnings(found) == ""


def test_a_file_without_its_end_may_be_cut_off(tmp_path):
    assert "may be cut off" in warnings(read(tmp_path, "\n".join([HEADER, stream("E1"), day(0.5)])))


@pytest.mark.parametrize(
    ("zone", "hours"), [("Australia/Adelaide", 10), ("Australia/Perth", 8), ("+08:00", 8)]
)
def test_the_clock_has_no_summer_time_whatever_zone_is_named(tmp_path, zone, hours):
    found = read(tmp_path, nem12(stream("E1"), day(0.5)), Answers(time_zone=zone))
    assert use(found).start_s == START_S - hours * 3600


def test_a_factory_is_read_with_a_warning_and_its_ramp_is_no_running_total(tmp_path):
    found = read(tmp_path, nem12(stream("E1"), day(range(1000, 1048))))
    assert totals(found) == {NMI: (49_128, 0)}
    assert "more than a house has" in warnings(found)
