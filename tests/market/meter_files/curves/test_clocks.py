"""The time zone of a file whose meters have different offsets from UTC."""

from zoneinfo import ZoneInfo

import pytest

from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import Unclear


@pytest.fixture
def file(tmp_path):
    """One meter has a day in winter time, and the other a day in summer time."""
    days = (("A", "2026-03-24", "+01:00"), ("B", "2026-03-30", "+02:00"))
    rows = [f"{meter},{day}T{hour:02d}:00{offset},0.5" for meter, day, offset in days for hour in range(24)]
    (tmp_path / "late.csv").write_text("\n".join(["meter,start,import_kwh", *rows]) + "\n")
    return tmp_path / "late.csv"


def test_the_expected_zone_is_used_if_it_explains_all_offsets(file):
    vienna = ZoneInfo("Europe/Vienna")
    assert read_meter_file(file, expected_zone=vienna).zone == vienna


@pytest.mark.parametrize("zone", [None, ZoneInfo("Europe/Helsinki")])
def test_otherwise_the_reader_asks_for_the_zone(file, zone):
    with pytest.raises(Unclear, match=r"its times are in UTC\+01:00, UTC\+02:00"):
        read_meter_file(file, expected_zone=zone)
