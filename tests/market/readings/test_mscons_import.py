"""MSCONS files in a market's inbox: which of them replaces which."""

import os
import zipfile
from contextlib import closing
from datetime import UTC, datetime

import pytest

from market.meter_files.curves.quality import Quality
from market.readings.day_readings import readings_of
from market.readings.inbox import import_inbox
from tests.market.meter_files.standards.mscons_samples import FEED_IN, USE, item, single
from tests.market.service.town import FIRST, make_town, start_s

MIDNIGHT = datetime.fromtimestamp(start_s(FIRST), UTC)


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


def curve(kwh, code=USE, *, hours=24, made="202605130600", function=9, **options):
    values = item([kwh] * 4 * hours, code, first=MIDNIGHT, **options)
    return single(values, name="AT1", made=made, document=made, function=function)


def imported(town, *texts):
    """Put files into the inbox in this order; return the notes, and the first and the last hour."""
    for number, text in enumerate(texts):
        (file := town.inbox / f"{number}.txt").write_text(text)
        os.utime(file, (number, number))
    with closing(town.records()) as records:
        notes = list(map(str, import_inbox(town, records)))
        reading = readings_of(town, records, FIRST).known["ann"]
    return notes, [(reading.net_wh[at], reading.quality[at]) for at in (0, -1)]


@pytest.mark.parametrize(
    ("later", "first_hour"),
    [
        ({}, (800, Quality.MEASURED)),
        ({"status": "67", "more": ["STS+Z32++Z92", "STS+Z34++Z81"]}, (800, Quality.PROVISIONAL)),
        ({"status": "67", "function": 5}, (800, Quality.PROVISIONAL)),
        ({"status": "67"}, (400, Quality.MEASURED)),
        ({"status": "Z18", "function": 5}, (400, Quality.MEASURED)),
    ],
)
def test_a_later_file_replaces_its_own_hours_and_a_substitute_does_so_as_a_correction(
    town, later, first_hour
):
    imported(town, curve(0.1))
    _, hours = imported(town, curve(0.2, hours=1, made="202605140600", **later))
    assert hours == [first_hour, (400, Quality.MEASURED)]


def test_files_that_wait_together_count_in_the_order_of_their_own_dates(town):
    _, hours = imported(town, curve(0.2, made="202605140600"), curve(0.1))
    assert hours == [(800, Quality.MEASURED)] * 2


def test_one_direction_of_a_meter_does_not_erase_the_other(town):
    use, feed_in = curve(0.25), curve(0.1, FEED_IN, made="202605130601")
    assert imported(town, use, feed_in) == (["1.txt is refused"], [(1000, Quality.MEASURED)] * 2)
    assert "both directions in one zip file" in (town.inbox / "refused" / "1.txt.txt").read_text()
    with zipfile.ZipFile(town.inbox / "both.zip", "w") as archive:
        archive.writestr("use.txt", use)
        archive.writestr("feed-in.txt", feed_in)
    assert imported(town) == ([], [(600, Quality.MEASURED)] * 2)


def test_a_homes_dated_file_does_not_move_the_grid_operators_behind_its_correction(town):
    rows = (f"{FIRST}T{hour:02d}:00+01:00,AT1,0.5" for hour in range(24))
    (own := town.inbox / "homes" / "bob").mkdir(parents=True)
    (own / "own.txt").write_text(curve(0.1, made="202605120600").replace("AT1", "AT2"))
    _, hours = imported(town, curve(2), "\n".join(["slot_start,home_id,load_kwh", *rows]))
    assert hours == [(500, Quality.MEASURED)] * 2
