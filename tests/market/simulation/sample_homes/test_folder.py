from datetime import UTC, date
from pathlib import Path

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from market.meter_files.tables.table import DataError, NotMeasured
from market.simulation.sample_homes.equipment import Equipment
from market.simulation.sample_homes.folder import (
    community_of,
    find_pairs,
    in_longer_slots,
    read_community,
    yield_per_kw,
)
from market.simulation.sample_homes.measurements import MeasuredDays, MeasuredHome, MeasuredWeather
from tests.market.meter_files.samples import (
    SHARED,
    homes_csv,
    needs_shared_data,
    weather_csv,
    write,
    write_pair,
)

WEEK = "week_nsw_2012-11-05"


def kinds(community):
    return {
        home.home_id: {device.name for device in home.devices} - {"must_run", "hvac"}
        for home in community.homes
    }


def test_the_week_goes_before_our_own_files_when_it_is_whole(tmp_path):
    write_pair(tmp_path)
    week_homes = write(tmp_path / f"{WEEK}_homes_hourly.csv.gz", ["x"])
    own = (tmp_path / "homes.csv", tmp_path / "weather.csv")
    assert find_pairs(tmp_path) == [own]
    week_weather = write(tmp_path / f"{WEEK}_exogenous_hourly.csv", ["x"])
    assert find_pairs(tmp_path) == [(week_homes, week_weather), own]


def test_a_folder_without_a_pair_is_refused_with_the_names_to_use(tmp_path):
    write(tmp_path / "homes.csv", homes_csv())
    with pytest.raises(DataError, match=r"put homes.csv and weather.csv there"):
        find_pairs(tmp_path)
    with pytest.raises(DataError, match="is not a folder"):
        find_pairs(tmp_path / "none")


def test_homes_with_and_without_generation_are_taken_in_turn(tmp_path):
    sunny, plain = homes_csv(ids=("s1", "s2", "s3")), homes_csv(ids=("p1", "p2", "p3"), pv="0")
    write(write_pair(tmp_path) / "homes.csv", [*sunny, *plain[1:]])
    assert [home.home_id for home in read_community(tmp_path, homes=4).homes] == ["p1", "p2", "s1", "s2"]
    assert len(read_community(tmp_path, homes=6).homes) == 6


def test_quarter_hours_add_up_to_hours(tmp_path):
    header, *rows = homes_csv()
    quarters = [
        row.replace(":00:00+", f":{minute}:00+") for row in rows for minute in ("00", "15", "30", "45")
    ]
    write(write_pair(tmp_path) / "homes.csv", [header, *quarters])
    community = read_community(tmp_path, homes=2)
    assert (community.slots, community.slot_s) == (24, 3600)
    assert community.homes[0].devices[0].load_kwh.tolist() == [2.0] * 24


def test_as_many_homes_take_part_as_there_are(tmp_path):
    assert len(read_community(write_pair(tmp_path), homes=10).homes) == 2


def test_one_home_alone_has_a_plan_but_nobody_to_trade_with(tmp_path):
    write_pair(tmp_path, ids=("ann",))
    assert [home.home_id for home in read_community(tmp_path, least=1).homes] == ["ann"]
    with pytest.raises(NotMeasured, match="holds 1 home of the 2 that are needed; add the readings"):
        read_community(tmp_path)


def test_a_connection_carries_what_was_measured_behind_it(tmp_path):
    header, *rows = homes_csv()
    cars = [row.replace(",0.5,", ",22.4,") if "T19" in row else row for row in rows]
    write(write_pair(tmp_path) / "homes.csv", [header, *cars])
    assert read_community(tmp_path).homes[0].tariff.grid_limit_kw > 22.4


@pytest.mark.parametrize(("offset", "start_h"), [("+05:30", 18.5), ("+05:45", 18.25), ("-03:30", 3.5)])
def test_a_day_begins_at_midnight_wherever_the_homes_are(tmp_path, offset, start_h):
    write(tmp_path / "homes.csv", homes_csv(offset=offset))
    write(tmp_path / "weather.csv", weather_csv(offset=offset))
    community = read_community(tmp_path)
    assert community.slot_start_s % 86_400 == start_h * 3600
    assert str(community.zone) == f"UTC{offset}"


def test_the_same_folder_gives_the_same_community(tmp_path):
    write_pair(tmp_path)
    first, second = (read_community(tmp_path, homes=2) for _ in range(2))
    assert [home.devices[1].available_kwh.tolist() for home in first.homes] == [
        home.devices[1].available_kwh.tolist() for home in second.homes
    ]
    assert not first.synthetic


def test_measured_homes_get_no_device_that_their_load_may_already_hold(tmp_path):
    community = read_community(write_pair(tmp_path), homes=2)
    assert [[device.name for device in home.devices] for home in community.homes] == [["must_run", "pv"]] * 2
    assert community.description.endswith("Assumed: tariff.")


@needs_shared_data
def test_the_real_week_mixes_sunny_and_plain_consumers():
    community = read_community(SHARED)
    assert (len(community.homes), community.slots, community.slot_start_s) == (10, 24, 1_352_034_000)
    owned = list(kinds(community).values())
    assert sum("pv" in names for names in owned) == 5


@needs_shared_data
def test_a_day_of_the_week_can_be_chosen():
    assert read_community(SHARED, day=date(2012, 11, 8)).slot_start_s == 1_352_034_000 + 3 * 86_400
    with pytest.raises(DataError, match="has no rows of 2012-11-20"):
        read_community(SHARED, day=date(2012, 11, 20))


def measured(*homes, slots=24, slot_s=3600):
    return MeasuredDays(Path("homes.csv"), date(2012, 11, 5), 1, slots, slot_s, 1_352_034_000, UTC, homes)


def home(home_id="ann", load=0.5, pv=0.0, pv_kw=None, slots=24):
    return MeasuredHome(home_id, np.full(slots, load), np.full(slots, pv), pv_kw)


@given(st.sampled_from([(900, 1800), (900, 3600), (1800, 3600), (3600, 3600)]), st.integers(1, 7))
def test_coarser_slots_keep_every_hour_s_energy(lengths, days):
    fine_s, slot_s = lengths
    slots = days * 86_400 // fine_s
    load_kwh = np.arange(slots, dtype=float)
    fine = measured(MeasuredHome("ann", load_kwh, np.zeros(slots)), slots=slots, slot_s=fine_s)
    coarse = in_longer_slots(fine, slot_s=slot_s)
    assert coarse.slots * slot_s == slots * fine_s
    per_hour = 3600 // slot_s
    assert (
        coarse.homes[0].load_kwh.reshape(-1, per_hour).sum(axis=1).tolist()
        == load_kwh.reshape(-1, 3600 // fine_s).sum(axis=1).tolist()
    )


def test_finer_slots_than_measured_are_not_made_up():
    with pytest.raises(NotMeasured, match=r"homes\.csv: was measured in slots of 3600 s, not of 1800 s"):
        in_longer_slots(measured(home()), slot_s=1800)


def test_the_yield_is_the_mean_of_the_roofs_that_work_and_are_known():
    homes = [home(pv=0.2, pv_kw=1.0), home(pv=0.8, pv_kw=2.0), home(pv=0.9), home(pv_kw=3.0)]
    assert yield_per_kw(homes).tolist() == pytest.approx([0.3] * 24)
    assert yield_per_kw([home(pv=0.9), home(pv_kw=3.0)]) is None


def test_the_description_says_what_was_measured_and_what_is_assumed():
    homes = (home("ann", pv=0.4, pv_kw=2.0), home("bob"))
    weather = MeasuredWeather(Path("weather.csv"), np.full(24, 18.0), None)
    community = community_of(measured(*homes), weather, homes, Equipment(), name="small")
    assert community.name == "small 2012-11-05"
    assert "measured on 2012-11-05 (homes.csv; weather.csv). Assumed: heat pumps" in community.description
    assert community.description.endswith("batteries, tariff.")
