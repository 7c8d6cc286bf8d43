import re

import pytest

from market.meter_files.curves.plausibility import NotAConnection, parse_connections
from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes
from tests.market.meter_files.standards.samples import DAY, read, totals, warnings


def table(school, *, column="load_kwh", rating=""):
    """Return a day of Ann's house and of a school, whose values take turns."""
    rows = [f"slot_start,home_id,{column},pv_capacity_kw"]
    for hour in range(24):
        rows += [
            f"{DAY}T{hour:02d}:00Z,ann,0.5,",
            f"{DAY}T{hour:02d}:00Z,school,{school[hour % len(school)]},{rating}",
        ]
    return "\n".join(rows)


@pytest.mark.parametrize(
    ("school", "connection_kw", "says"),
    [
        ([60.5, 20], 80, ""),
        ([60, 20], 80, ""),
        ([1500.5, 900], 2000, ""),
        ([0.5] * 23 + [150], 200, ""),
        ([24.5, 3], None, ""),
        ([60.5, 20], 40, "school has 60.5 kWh in 60 minutes, which is 60.5 kW, with a connection of 40 kW"),
        ([60.5, 20], None, "more than a house has; if it is right, give .* --connection-kw school=KW"),
        ([0.5] * 23 + [26], None, "more than a house has"),
    ],
)
def test_a_large_member_is_read_and_warned_of_only_beyond_what_is_known(
    tmp_path, school, connection_kw, says
):
    found = read(tmp_path, table(school), connections_kw={"school": connection_kw} if connection_kw else {})
    assert totals(found) == {"ann": (12, 0), "school": (sum(school) * 24 / len(school), 0)}
    assert re.search(says, warnings(found)) if says else not warnings(found)


@pytest.mark.parametrize(
    ("school", "connection_kw", "says"),
    [
        ([12.5, 3], 6, "line 3, column load_kwh: school has 12.5 kWh .* with a connection of 6 kW"),
        ([60, 20], None, "in whole numbers, as if in Wh; .* --connection-kw school=KW"),
        ([1500.5, 900], None, "which is 1500 kW; correct the value"),
        ([0.5] * 23 + [150], None, "line 49, column load_kwh: school has 150 kWh"),
        ([0.5, -0.5], 80, "is negative"),
        ([0.5] * 12 + [""] * 12, None, "home school lacks 12 values"),
    ],
)
def test_a_home_with_impossible_values_is_left_out_and_stops_no_other(tmp_path, school, connection_kw, says):
    (file := tmp_path / "homes.csv").write_text(table(school))
    connections_kw = {"school": connection_kw} if connection_kw else {}
    measured = read_homes(file, day=DAY, leave_out_faults=True, connections_kw=connections_kw)
    assert [each.home_id for each in measured.homes] == ["ann"]
    assert re.search(f"school is left out: .*{says}", measured.notes[-1])
    with pytest.raises(DataError, match=says):
        read_homes(file, day=DAY, connections_kw=connections_kw)


@pytest.mark.parametrize(
    ("was", "becomes", "count"),
    [
        (":00Z,school", ":07Z,school", -1),
        ("05:00Z,school", "05:07Z,school", 1),
        ("05:00Z,school", "04:00Z,school", 1),
        ("05:00Z,school,1.5", "05:00Z,school,many", 1),
    ],
)
def test_a_home_with_a_wrong_time_or_cell_stops_no_other(tmp_path, was, becomes, count):
    (file := tmp_path / "homes.csv").write_text(table([0.5, 1.5]).replace(was, becomes, count))
    measured = read_homes(file, day=DAY, leave_out_faults=True)
    assert [each.home_id for each in measured.homes] == ["ann"]
    assert list(measured.faults) == ["school"]


def test_a_barns_roof_has_a_rating_in_kilowatts_and_a_house_none_in_watts(tmp_path):
    found = read(tmp_path, table([120.5, 0], column="pv_kwh", rating=200))
    assert found.homes[1].pv_kw == 200
    assert warnings(found) == ""
    found = read(tmp_path, table([2.5, 0], column="pv_kwh", rating=4000))
    assert "4000 is no rating" in str(found.faults["school"])


@pytest.mark.parametrize("text", ["80", "school", "school=", "=80", "school=0", "school=nan", "school=inf"])
def test_a_connection_needs_a_home_and_its_power(text):
    with pytest.raises(NotAConnection, match="such as school=80"):
        parse_connections([text])
