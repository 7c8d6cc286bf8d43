"""Solar power is not read as use without a word, wherever and whenever it was measured."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pytest

from market.meter_files.columns import FlowDirection
from market.meter_files.curves.recording import Answers
from market.meter_files.large.home_checks import Reader, Summary
from market.meter_files.large.parsing import ReadingScope
from market.meter_files.large.shelf import Shelf
from market.meter_files.meter_table.layouts import draft_text
from market.meter_files.tables.table import Unclear
from tests.market.meter_files.meter_table.support import USE, offered_answers, read, sums
from tests.market.meter_files.samples import write

HOURS = np.arange(7 * 24)
PLACES = {
    "Europe/Helsinki": (60.2, 24.9),
    "Europe/Oslo": (69.6, 19.0),  # Tromsø, which has the midnight sun
    "Europe/Madrid": (42.9, -8.5),
    "Australia/Sydney": (-33.9, 151.2),
    "Pacific/Auckland": (-36.8, 174.8),
    "America/Los_Angeles": (34.1, -118.2),
    "Asia/Kolkata": (28.6, 77.2),
}
FINGRID = "Mittauspisteen tunnus;Yksikkötyyppi;Alkuaika;Määrä"
HOUSEHOLD_KWH = np.random.default_rng(1).uniform(0.2, 0.9, HOURS.size).round(3)


def times(zone, month):
    first = datetime(2026, month, 10, tzinfo=ZoneInfo(zone)).astimezone(UTC)
    return [first + timedelta(hours=hour) for hour in HOURS.tolist()]


def roof_kwh(zone, month):
    latitude, longitude = np.radians(PLACES[zone])
    starts = times(zone, month)
    tilt = np.radians(23.44) * np.sin(2 * np.pi * (starts[0].timetuple().tm_yday - 81) / 365)
    angles = np.array([at.hour + at.minute / 60 - 11.5 for at in starts]) * np.pi / 12 + longitude
    heights = np.sin(latitude) * np.sin(tilt) + np.cos(latitude) * np.cos(tilt) * np.cos(angles)
    clouds = np.random.default_rng(2).uniform(0.5, 1, HOURS.size)
    return (5 * clouds * np.maximum(heights, 0) ** 1.5).round(3)


def rows(starts, values, before=""):
    return [f"{before}{at.isoformat()};{kwh:.4f}" for at, kwh in zip(starts, values, strict=True)]


def told(found):
    return " ".join(each.text for each in found.findings.warnings)


@pytest.mark.parametrize("clock", ["UTC", "UTC with the zone", "local"])
@pytest.mark.parametrize("month", [3, 6, 9])
@pytest.mark.parametrize("zone", PLACES)
def test_a_roof_is_warned_of_and_a_household_is_not(tmp_path, zone, month, clock):
    starts = [at.astimezone(ZoneInfo(zone) if clock == "local" else UTC) for at in times(zone, month)]
    answers = Answers(time_zone=zone if clock == "UTC with the zone" else None)
    roof = read(tmp_path, ["Start;Usage kWh", *rows(starts, roof_kwh(zone, month))], answers)
    assert "if it is generation" in told(roof)
    assert told(read(tmp_path, ["Start;Usage kWh", *rows(starts, HOUSEHOLD_KWH)], answers)) == ""


def test_a_storage_heater_in_utc_is_not_taken_for_a_roof(tmp_path):
    zone = "America/Los_Angeles"
    heater_kwh = np.tile([3.0] * 5 + [0] * 17 + [3.0] * 2, 7)
    starts = times(zone, 1)
    assert told(read(tmp_path, ["Start;Usage kWh", *rows(starts, heater_kwh)], Answers(time_zone=zone))) == ""


def test_a_roof_without_rows_at_night_is_warned_of(tmp_path):
    lines = rows(times("Australia/Sydney", 12), roof_kwh("Australia/Sydney", 12))
    by_day = [line for line in lines if not line.endswith(";0.0000")]
    answers = Answers(time_zone="Australia/Sydney")
    assert "if it is generation" in told(read(tmp_path, ["Start;Usage kWh", *by_day], answers))


STARTS = times("Europe/Helsinki", 6)
ROOF_KWH = roof_kwh("Europe/Helsinki", 6)
HOUSE, ROOF = rows(STARTS, HOUSEHOLD_KWH, "11;kWh;"), rows(STARTS, ROOF_KWH, "22;kWh;")


def test_one_answer_names_all_roofs_and_leaves_the_other_meters_alone(tmp_path):
    lines = [FINGRID, *HOUSE, *ROOF, *rows(STARTS, ROOF_KWH, "33;kWh;")]
    with pytest.raises(Unclear) as question:
        read(tmp_path, lines)
    assert "--direction generation" not in str(question.value.remedy)
    found = read(tmp_path, lines, next(offered_answers(Answers(), str(question.value.remedy))))
    generation = (None, pytest.approx(ROOF_KWH.sum()))
    assert sums(found) == {
        "11": (pytest.approx(HOUSEHOLD_KWH.sum()), None),
        "22": generation,
        "33": generation,
    }
    assert told(found) == ""


def drafted(tmp_path, lines, answers):
    layout = tmp_path / "grid.yaml"
    layout.write_text(draft_text(read(tmp_path, lines, answers).findings))
    return Answers(layouts=(layout,))


@pytest.mark.parametrize("answers", [USE, Answers(meanings=("22=generation",))])
def test_a_drafted_answer_is_not_asked_again_and_keeps_other_meters_as_use(tmp_path, answers):
    expected = sums(read(tmp_path, [FINGRID, *ROOF], answers))
    by_layout = drafted(tmp_path, [FINGRID, *ROOF], answers)
    assert sums(read(tmp_path, [FINGRID, *ROOF], by_layout)) == expected
    assert sums(read(tmp_path, [FINGRID, *HOUSE], by_layout))["11"][1] is None


def test_a_layout_of_generation_warns_of_a_household(tmp_path):
    by_layout = drafted(tmp_path, [FINGRID, *ROOF], Answers(direction=FlowDirection.GENERATION))
    assert told(read(tmp_path, [FINGRID, *ROOF], by_layout)) == ""
    assert "--read 11=use" in told(read(tmp_path, [FINGRID, *HOUSE], by_layout))


def test_the_answer_for_one_of_several_large_files_leaves_the_others_alone(tmp_path):
    files = [
        write(tmp_path / f"{name}.csv", [FINGRID, *lines]) for name, lines in (("a", HOUSE), ("b", ROOF))
    ]
    reader = Reader(ReadingScope(Answers()), {}, tmp_path, Shelf(tmp_path), buckets=1)
    with pytest.raises(Unclear, match=r"22=generation, or --direction use; add it to your command$"):
        reader.read({files[1]: None}, lambda _: None)
    reader = replace(reader, scope=ReadingScope(Answers(meanings=("22=generation",))))
    summary = Summary()
    for file in files:
        summary.add(reader.read({file: None}, lambda _: None))
    assert summary.usable_meters == {"11", "22"}
    assert summary.warnings == {}
