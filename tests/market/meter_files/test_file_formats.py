from datetime import date

import pytest

from market.meter_files.tables.table import DataError
from market.simulation.sample_homes.measurements import read_homes, read_weather
from tests.market.meter_files.samples import homes_csv, hours, weather_csv, write

HALF_HOURS = tuple(f"{minute // 60 % 24}:{minute % 60:02d}" for minute in range(30, 24 * 60 + 1, 30))
TITLE = "2012-2013 Solar home electricity data," + "," * 53
HEADER = [
    "Customer",
    "Generator Capacity",
    "Postcode",
    "Consumption Category",
    "date",
    *HALF_HOURS,
    "Row Quality",
]


def line(category, day="1/07/2012", value="0.25", customer="12", quality=""):
    return ",".join([customer, "1.04", "2076", category, day, *[value] * 48, quality])


def original(tmp_path, *lines, day=None):
    return read_homes(write(tmp_path / "solar.csv", [TITLE, ",".join(HEADER), *lines]), day=day)


def test_general_and_controlled_load_add_up_and_generation_stands_apart(tmp_path):
    measured = original(tmp_path, line("CL", value="0.5"), line("GC"), line("GG", value="0.1", quality="NA"))
    assert (measured.slots, measured.slot_s, measured.homes[0].home_id) == (48, 1800, "AUS12")
    assert measured.homes[0].load_kwh.tolist() == [0.75] * 48
    assert measured.homes[0].pv_kwh.tolist() == [0.1] * 48


@pytest.mark.parametrize(("day", "starts_utc_s"), [("1/07/2012", 1_341_064_800), ("5-Nov-12", 1_352_034_000)])
def test_days_start_at_midnight_in_sydney(tmp_path, day, starts_utc_s):
    assert original(tmp_path, line("GC", day)).slot_start_s == starts_utc_s


def test_other_days_are_left_unread(tmp_path):
    lines = (line("GC", "1/07/2012"), line("GC", "2/07/2012"), line("GC", "7/07/2012", value="broken"))
    assert original(tmp_path, *lines, day=date(2012, 7, 1)).homes[0].load_kwh.sum() == 12.0


@pytest.mark.parametrize(("day", "hours", "load_kwh"), [("7/10/2012", 23, 11.5), ("7/04/2013", 25, 12.0)])
def test_the_hour_that_the_clock_skips_is_empty_and_the_repeated_one_holds_both(
    tmp_path, day, hours, load_kwh
):
    row = line("GC", day).split(",")
    if hours == 23:
        row[HEADER.index("2:30")] = row[HEADER.index("3:00")] = "0"
    measured = original(tmp_path, ",".join(row))
    assert measured.slots == 2 * hours
    assert measured.homes[0].load_kwh.sum() == load_kwh
    assert measured.homes[0].load_kwh[4:8].tolist() == ([0.25] * 4 if hours == 23 else [0.125] * 4)


@pytest.mark.parametrize(
    ("lines", "says", "column"),
    [
        ([line("GX")], "'GX' may be use, generation or neither", "Consumption Category"),
        ([line("GC", "32/07/2012")], "is no day", "date"),
        ([line("GC", value="-0.1")], "is negative", "0:30"),
        ([line("GC"), line("GC", value="0.3")], "repeats 2012-07-01 00:00 of AUS12", "0:30"),
        ([line("GG", value="0.9")], "is more than 1.352 kW gives", "0:30"),
    ],
)
def test_faults_are_named(tmp_path, lines, says, column):
    with pytest.raises(DataError, match=says) as refusal:
        original(tmp_path, *lines)
    assert refusal.value.column == column


START_S = 1_473_145_200  # 2016-09-06T00:00-07:00


def week(*kinds):
    header = "ts_local_pdt,home_id,load_kwh,pv_w_per_kw,pv_nominal_kw_schema,pv_ok,pv_kwh_at_nominal"
    rows = [f"{hour},{home_id},0.5,100,4,{ok},0.4" for home_id, ok in kinds for hour in hours("2016-09-06")]
    return [header, *rows]


def test_it_stands_on_pacific_daylight_time(tmp_path):
    measured = read_homes(write(tmp_path / "homes.csv.gz", week(("A", 1))))
    assert (measured.slot_start_s, measured.slots) == (START_S, 24)
    assert (measured.homes[0].pv_kwh.sum(), measured.homes[0].pv_kw) == (pytest.approx(9.6), 4.0)


def test_a_faulty_roof_is_left_out_and_its_home_kept(tmp_path):
    homes = read_homes(write(tmp_path / "homes.csv", week(("A", 1), ("B", 0)))).homes
    assert [home.pv_kwh.any() for home in homes] == [True, False]
    assert homes[1].load_kwh.tolist() == [0.5] * 24


def test_its_weather_has_temperature_and_wind(tmp_path):
    lines = [
        "ts_local_pdt,temp_c_TMY3_LAX_not_actual,wind_pu_simbench_WP1_DE",
        *(f"{hour},21.5,0.25" for hour in hours("2016-09-06")),
    ]
    file = write(tmp_path / "weather.csv", lines)
    weather = read_weather(file, slot_start_s=START_S, slots=24, slot_s=3600)
    assert weather.temp_c.tolist() == [21.5] * 24
    assert weather.wind_pu.tolist() == [0.25] * 24


def test_any_offset_from_utc_will_do(tmp_path):
    starts = {
        read_homes(write(tmp_path / "homes.csv", homes_csv(offset=offset))).slot_start_s - hours * 3600
        for offset, hours in (("Z", 0), ("+11:00", -11), ("-04:30", 4.5))
    }
    assert starts == {1_352_073_600}


def test_wind_may_be_left_out(tmp_path):
    lines = [line.rsplit(",", 1)[0] for line in weather_csv(offset="Z")]
    file = write(tmp_path / "weather.csv.gz", lines)
    assert read_weather(file, slot_start_s=1_352_073_600, slots=24, slot_s=3600).wind_pu is None


def wide(**values):
    labels = [f"2012-11-0{1 + n // 48} {n % 48 // 2:02d}:{n % 2 * 30:02d}:00" for n in range(1, 97)]
    return [
        "interval_end_aest,7,8",
        *(f"{label},0.1,{values.get(f'at_{n}', '0.2')}" for n, label in enumerate(labels)),
    ]


def test_a_label_is_the_end_of_its_half_hour_so_midnight_closes_the_day(tmp_path):
    measured = read_homes(write(tmp_path / "homes.csv", wide(at_47="0.9", at_48="0.3")))
    assert (measured.day, measured.slot_start_s) == (date(2012, 11, 1), 1_351_692_000)
    assert [home.home_id for home in measured.homes] == ["SGSC7", "SGSC8"]
    assert measured.homes[1].load_kwh[-1] == 0.9


def test_a_long_gap_stands_in_the_way_of_its_own_day_only(tmp_path):
    file = write(tmp_path / "homes.csv", wide(**{f"at_{number}": "" for number in range(50, 55)}))
    assert read_homes(file, day=date(2012, 11, 1)).slots == 48
    with pytest.raises(DataError, match="home SGSC8 lacks 5 values from 2012-11-02 01:00 on"):
        read_homes(file, day=date(2012, 11, 2))


def test_both_files_stand_on_daylight_time(tmp_path):
    homes = [
        "ts_local_edt,home_id,kind,load_kwh,pv_kwh,pv_capacity_kw",
        *(f"{h},A,prosumer,0.5,0,1" for h in hours()),
    ]
    measured = read_homes(write(tmp_path / "homes.csv.gz", homes))
    assert measured.slot_start_s == 1_352_034_000
