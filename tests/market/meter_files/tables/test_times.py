"""Meter files state their time zone in the same ways as files of prices."""

from datetime import UTC, datetime, timedelta

import pytest

from market.local_time import time_zone
from market.meter_files.curves.clocks import instants, zone_of
from market.meter_files.curves.recording import Answers, Recording
from market.meter_files.meter_table.reader import record_table
from market.meter_files.tables.table import DataError, read_blocks
from tests.market.tariffs.spot_samples import VIENNA

FIRST = datetime(2026, 10, 24, 22, tzinfo=UTC)
HOURS = [FIRST + timedelta(hours=hour) for hour in range(25)]


def record(tmp_path, header, form, zone=VIENNA, **answers):
    recording = Recording(tmp_path / "home.csv", Answers(**answers))
    lines = [f"{header};load_kwh\n", *(f"{at.astimezone(zone):{form}};0,5\n" for at in HOURS)]
    record_table(recording, read_blocks(recording.file, lines))
    return recording


@pytest.mark.parametrize(
    ("header", "form", "zone", "answers"),
    [
        ("Start (CET/CEST)", "%F %R", VIENNA, {}),
        ("Start (GMT+2)", "%F %R", time_zone("+02:00"), {}),
        ("Start", "%d/%m/%Y %R (%Z)", VIENNA, {}),
        ("Datum;von;Zeitzone von", "%d.%m.%Y;%R;%Z", VIENNA, {}),
        ("Datum;von;Zeitzone von", "%d.%m.%Y;%R;%Z", UTC, {"time_zone": "Europe/Vienna"}),
        ("Start", "%b %d, %Y %I:%M %p", VIENNA, {"time_zone": "Europe/Vienna"}),
    ],
)
def test_a_meter_file_is_read_in_the_zone_that_it_states(tmp_path, header, form, zone, answers):
    recording = record(tmp_path, header, form, zone, **answers)
    [raw] = recording.series.values()
    found = instants(raw, zone_of(recording), recording.label)
    assert found.at_s.tolist() == [at.timestamp() for at in HOURS]


def test_a_zone_in_a_name_may_not_contradict_the_option(tmp_path):
    with pytest.raises(DataError, match="states another time zone than Europe/Helsinki"):
        record(tmp_path, "Start (CET/CEST)", "%F %R", time_zone="Europe/Helsinki")
