import re
from datetime import timedelta

import numpy as np
import pytest

from market.meter_files.curves.quality import Quality
from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes
from tests.market.meter_files.standards.samples import (
    DAY,
    START_S,
    elements,
    entry,
    feed,
    findings,
    read,
    reading,
    series,
    totals,
    usage_point,
    warnings,
)

USE, SUN = [500] * 24, [0] * 12 + [750] * 12
NET = [use - sun for use, sun in zip(USE, SUN, strict=True)]
FORWARD, REVERSE = series(1, USE), series(2, SUN, flowDirection=19)


def test_each_block_has_the_reading_type_that_it_links_to_wherever_that_stands(tmp_path):
    reverse = series(2, [each * 10 for each in SUN], flowDirection=19, powerOfTenMultiplier=-1)
    found = read(
        tmp_path, feed(FORWARD[2], reverse[2], FORWARD[1], reverse[1], reverse[0], FORWARD[0], usage_point())
    )
    assert totals(found) == {"ann": (12, 9)}
    assert warnings(found) == ""


@pytest.mark.parametrize(
    ("entries", "kwh"),
    [
        ([*FORWARD, *REVERSE, *series(3, NET, flowDirection=4)], (12, 9)),
        ([*FORWARD, *series(3, NET, flowDirection=4)], (12, 9)),
        ([*REVERSE, *series(3, NET, flowDirection=4)], (12, 9)),
        ([*FORWARD, *series(3, USE, flowDirection=4)], (12, 0)),
        (series(3, NET, flowDirection=4), (6, 3)),
    ],
    ids=["all three", "forward", "reverse", "no generation", "alone"],
)
def test_net_energy_gives_only_what_is_lacking(tmp_path, entries, kwh):
    assert totals(read(tmp_path, feed(*entries))) == {"ann": kwh}


@pytest.mark.parametrize(
    ("other", "reason"),
    [
        (series(2, USE, uom=73), "reactive"),
        (series(2, USE, uom=169, commodity=7), "gas"),
        (series(2, USE, commodity=7), "gas"),
        (series(2, USE, flowDirection=20), "added up"),
        (series(2, USE, uom=38, dataQualifier=8), "maxima"),
        (series(2, USE, uom=38), "the same energy"),
        (series(2, USE, tou=1), "the same energy"),
        (series(2, range(9000, 21_000, 500), accumulationBehaviour=1), "the same energy"),
        (series(2, [12_000], length_s=86_400), "a value every day"),
    ],
)
def test_other_series_are_ignored_for_a_stated_reason(tmp_path, other, reason):
    found = read(tmp_path, feed(*other, *FORWARD))
    assert totals(found) == {"ann": (12, 0)}
    assert any(each.startswith("ignored") and reason in each for each in findings(found).values())


@pytest.mark.parametrize(
    ("entries", "kwh"),
    [
        (series(1, [2000] * 96, uom=38, length_s=900), 48),
        (series(1, range(9000, 21_001, 500), accumulationBehaviour=1), 12),
        (series(1, [2] * 24, powerOfTenMultiplier=3), 48),
        ([*series(1, USE[:7], tou=1), *series(2, USE[7:], tou=2, start_s=START_S + 7 * 3600)], 12),
        ([*series(1, USE, phase=128), *series(2, USE, phase=64)], 24),
        ([*FORWARD, *series(2, [125] * 96, length_s=900)], 12),
        ([*FORWARD, *series(2, [125] * 96, length_s=900, start_s=START_S + 86_400)], 24),
        ([*FORWARD, FORWARD[2]], 12),
        ([each.replace(">3600<", ">3599<") for each in FORWARD], 12),
        (
            [
                re.sub("<espi:timePeriod>.*</espi:timePeriod>", "", each)
                for each in series(1, USE, intervalLength=3600)
            ],
            12,
        ),
    ],
    ids=[
        "power",
        "total",
        "kWh",
        "tariffs",
        "phases",
        "two lengths",
        "change",
        "twice",
        "last second",
        "no times",
    ],
)
def test_energy_in_any_form_is_counted_once(tmp_path, entries, kwh):
    found = read(tmp_path, feed(*entries))
    assert totals(found) == {"ann": (kwh, 0)}
    assert warnings(found) == ""
    assert not np.isnan(found.homes[0].load.values).any()


def test_several_usage_points_are_several_homes_and_gas_is_none(tmp_path):
    points = (usage_point("7"), usage_point("8"), usage_point("9", kind=1))
    entries = (
        *series(1, USE, point="7"),
        *series(1, SUN, point="8", flowDirection=19),
        *series(1, USE, point="9"),
    )
    assert totals(read(tmp_path, feed(*points, *entries))) == {"7": (12, 0), "8": (0, 9)}
    assert totals(read(tmp_path, feed(*entries[:6]))) == {"7": (12, 0), "8": (0, 9)}
    assert totals(read(tmp_path, feed(*points, *entries[:3], *entries[6:]))) == {"ann": (12, 0)}


def test_a_summary_changes_neither_unit_nor_multiplier(tmp_path):
    total = elements(overallConsumptionLastPeriod=elements(powerOfTenMultiplier=3, uom=169, value=5))
    found = read(tmp_path, feed(*FORWARD[:2], entry("UsageSummary", total), FORWARD[2]))
    assert totals(found) == {"ann": (12, 0)}


def test_quality_is_the_readings_own_or_that_of_its_type_and_no_value_is_missing(tmp_path):
    more = reading(START_S + 3600, None) + reading(START_S + 7200, 500, quality=17)
    found = read(tmp_path, feed(*series(1, [500], defaultQuality=8, more=more)))
    assert found.homes[0].load.qualities.tolist() == [Quality.ESTIMATED, Quality.MISSING, Quality.MEASURED]


def test_readings_of_unusual_duration_keep_their_energy(tmp_path):
    more = reading(START_S + 86_400, 800, length_s=7200) + reading(START_S + 3600, 200, length_s=0)
    found = read(tmp_path, feed(*series(1, USE, more=more)))
    assert totals(found) == {"ann": (13, 0)}
    assert "unusual duration" in warnings(found)


@pytest.mark.parametrize(
    ("text", "kwh", "says"),
    [
        (feed(*series(1, USE, flowDirection=None)), (12, 0), "no flowDirection"),
        (feed(*series(1, [-each for each in SUN], flowDirection=19)), (0, 9), "reverse energy is negative"),
        (re.sub("<link[^>]*>", "", feed(*FORWARD, *REVERSE)), (12, 9), "the one before is taken"),
        (
            feed(*FORWARD, *series(2, SUN[12:], flowDirection=19, start_s=START_S + 43_200)),
            (12, 9),
            "begins later",
        ),
        (feed(*series(1, USE, more=reading(START_S, 900, quality=8))), (12, 0), "the better quality counts"),
    ],
    ids=["no direction", "negative reverse", "no links", "new panels", "revised"],
)
def test_what_a_feed_leaves_open_is_reported(tmp_path, text, kwh, says):
    found = read(tmp_path, text)
    assert totals(found) == {"ann": kwh}
    assert says in warnings(found)


def test_generation_that_has_ended_is_missing_also_if_only_later_days_are_read(tmp_path):
    found = read(tmp_path, feed(*series(1, USE * 9), *REVERSE))
    with pytest.raises(DataError, match="lacks 24 values"):
        read_homes(found.file, day=DAY + timedelta(days=7))


@pytest.mark.parametrize(
    ("clock", "zone"),
    [
        ({"tzOffset": -18_000, "dstOffset": 3600, "dstStartRule": "360E2000"}, "America/New_York"),
        ({"tzOffset": -25_200, "dstOffset": 3600, "dstStartRule": "FFFFFFFF"}, "UTC-07:00"),
        ({"tzOffset": "?"}, "UTC"),
    ],
)
def test_local_time_parameters_give_the_zone_and_move_no_reading(tmp_path, clock, zone):
    found = read(tmp_path, feed(entry("LocalTimeParameters", elements(**clock)), *FORWARD))
    assert (str(found.zone), found.start_s) == (zone, START_S)


@pytest.mark.parametrize(
    ("entries", "says"),
    [
        (series(1, USE, uom=169), "no intervals of electric energy, but only gas"),
        (series(1, [9000], length_s=30 * 86_400), "but only a value every 30 days"),
        (series(1, USE, uom=7), "readings have the unit 7"),
        (series(1, USE, flowDirection=15), "15 is not forward"),
        (series(1, USE, powerOfTenMultiplier=400), "'400' is not -12 to 12"),
        (series(1, [500, "many"]), "'many' is not a number"),
        (series(1, NET), "is negative"),
        (series(1, USE, start_s=START_S * 1000), "no start and duration in seconds"),
        (series(1, USE, more=reading(START_S, 900)), "repeats 2025-06-16 00:00 UTC"),
        (series(1, USE, more=reading(START_S + 90_060, 900)), "does not begin where the others end"),
        (series(1, [500, 700, 600], accumulationBehaviour=1), "a running total, but they fall"),
        ([*FORWARD, *series(2, [900] * 24, flowDirection=4)], "does not fit its forward or reverse"),
    ],
)
def test_a_faulty_usage_point_is_refused_with_its_cause_and_stops_no_other(tmp_path, entries, says):
    with pytest.raises(DataError, match=says):
        read(tmp_path, feed(*entries))
    found = read(tmp_path, feed(*entries, *series(1, USE, point="2")))
    assert totals(found) == {"2": (12, 0)}
    assert list(found.faults) == ["1"]


@pytest.mark.parametrize(
    ("text", "says"),
    [
        (feed(FORWARD[0], FORWARD[2]), "has no ReadingType"),
        (
            re.sub("<link[^>]*>", "", feed(FORWARD[1], REVERSE[1], FORWARD[2], REVERSE[2])),
            "none of the file's 2",
        ),
        (feed(usage_point(kind=1), *FORWARD), "has gas, water or heat only"),
        (feed(usage_point()), "has no interval readings"),
        (feed(*FORWARD)[:-20], "is not valid XML"),
        ('<!DOCTYPE feed [<!ENTITY a "b">]>' + feed(*FORWARD), "declares a document type"),
        ("<invoice><total>5</total></invoice>", "is XML, but not Green Button"),
    ],
    ids=range(7),
)
def test_a_feed_that_cannot_be_understood_is_refused_with_its_cause(tmp_path, text, says):
    with pytest.raises(DataError, match=says):
        read(tmp_path, text)
