import pytest

from market.local_time import time_zone
from market.meter_files.curves.quality import Quality, quality_in
from market.meter_files.meter_days import days_of
from market.meter_files.meter_file import read_meter_file
from tests.market.meter_files.meter_table.publishers import fluvius, green_button_xml, linz_netz, nem12
from tests.market.meter_files.samples import write


@pytest.mark.parametrize(
    ("text", "quality"),
    [
        ("", Quality.MEASURED),
        ("L1", Quality.MEASURED),
        ("Uitgelezen", Quality.MEASURED),
        ("not validated", Quality.PROVISIONAL),
        ("L2", Quality.PROVISIONAL),
        ("B7", Quality.PROVISIONAL),
        ("Geschätzt", Quality.ESTIMATED),
        ("Actual - estimated", Quality.ESTIMATED),
    ],
)
def test_a_code_says_whether_a_value_was_measured(text, quality):
    assert quality_in(text) is quality


@pytest.mark.parametrize(
    ("lines", "zone", "was", "becomes", "worst"),
    [
        (nem12, "+10:00", ",A,,,", ",S14,,,", Quality.PROVISIONAL),
        (nem12, "+10:00", ",A,,,", ",E52,,,", Quality.ESTIMATED),
        (fluvius, "Europe/Brussels", "Uitgelezen", "Geschat", Quality.ESTIMATED),
        (
            green_button_xml,
            "UTC",
            "</value>",
            "</value><ReadingQuality><quality>8</quality></ReadingQuality>",
            Quality.ESTIMATED,
        ),
    ],
)
def test_one_value_that_was_not_measured_is_known_by_its_publishers_code(
    tmp_path, lines, zone, was, becomes, worst
):
    text = "\n".join(lines())
    assert _worst(tmp_path, text, zone) == [Quality.MEASURED] * 2
    assert _worst(tmp_path, text.replace(was, becomes, 1), zone)[0] == worst


def _worst(folder, text, zone):
    """Return the worst and the best quality of the only day."""
    file = write(folder / "ann.csv", [text])
    [day] = days_of(file, read_meter_file(file).homes[0], time_zone(zone), slot_s=3600)
    return [day.quality.min(), day.quality.max()]


def test_a_substitute_stands_in_a_column_of_its_own(tmp_path):
    file = write(tmp_path / "ann.csv", list(linz_netz()))
    [day] = days_of(file, read_meter_file(file).homes[0], time_zone("Europe/Vienna"), slot_s=3600)
    assert day.quality.tolist() == [Quality.MEASURED] * 5 + [Quality.PROVISIONAL] + [Quality.MEASURED] * 18


def test_a_short_gap_is_filled_as_an_estimate_and_a_long_one_stays(tmp_path):
    rows = [f"2026-01-05T{hour:02d}:00Z,{'' if hour in (3, 10, 11, 12) else 1}" for hour in range(24)]
    file = write(tmp_path / "ann.csv", ["slot_start,load_kwh", *rows])
    [day] = days_of(file, read_meter_file(file).homes[0], time_zone("UTC"), slot_s=3600)
    assert (day.quality[3], day.net_wh[3]) == (Quality.ESTIMATED, 1000)
    assert day.quality[10:13].tolist() == [Quality.MISSING] * 3
    assert (day.quality == Quality.MEASURED).sum() == 20
