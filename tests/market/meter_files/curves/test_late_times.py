"""Tables whose times are a few seconds off."""

import random
from datetime import date, datetime, timedelta

import pytest

from market.meter_files.curves.recording import Answers
from market.meter_files.meter_days import days_of
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError
from tests.market.meter_files.splits.samples import VIENNA, quarter_hours

QUARTER = timedelta(minutes=15)
STARTS = quarter_hours(date(2025, 10, 25), 2)  # the clock goes back on the second day
WH = [100 + 37 * at % 101 for at in range(len(STARTS))]


def local(moment):
    return moment.astimezone(VIENNA).replace(tzinfo=None)


def closing_the_day(start, off):
    return f"{local(start):%d.%m.%Y},{local(start + QUARTER + abs(off)):%H:%M:%S}"


FORMS = {
    "start": ("time", lambda start, off: local(start + off).isoformat()),
    "end": ("time", lambda start, off: (start + QUARTER + off).astimezone(VIENNA).isoformat()),
    "both": ("from,to", lambda start, off: f"{(start + off).isoformat()},{(start + QUARTER).isoformat()}"),
    "end under the day before": ("Datum,Uhrzeit", closing_the_day),
}


def read_wh(folder, text):
    (file := folder / "meter.csv").write_text(text)
    [home] = read_meter_file(file, Answers(time_zone="Europe/Vienna")).homes
    return [wh for day in days_of(file, home, VIENNA, slot_s=900) for wh in day.net_wh.tolist()]


def table(form, seconds):
    header, cells = FORMS[form]
    rows = (
        f"{cells(start, timedelta(seconds=seconds()))},{wh}" for start, wh in zip(STARTS, WH, strict=True)
    )
    return "\n".join([f"{header},use Wh", *rows])


@pytest.mark.parametrize("form", FORMS)
@pytest.mark.parametrize("span_s", [(3, 3), (0, 9), (-4, 4)])
def test_each_value_stays_in_its_quarter_hour(tmp_path, form, span_s):
    chance = random.Random(1)
    assert read_wh(tmp_path, table(form, lambda: chance.uniform(*span_s))) == WH


@pytest.mark.parametrize(
    ("seconds", "words"),
    [
        ([40] * 196, "are 40 seconds after the minute"),
        ([0, 2, 45] + [0] * 193, "line 4: the time is 45 seconds off"),
    ],
)
def test_times_that_are_further_off_are_refused_for_that_reason(tmp_path, seconds, words):
    with pytest.raises(DataError, match=words):
        read_wh(tmp_path, table("both", iter(seconds).__next__))


def test_values_of_half_minutes_are_not_merged(tmp_path):
    times = (datetime.fromisoformat("2025-06-01") + timedelta(seconds=30 * at) for at in range(2_880))
    with pytest.raises(DataError, match=r"a value every 0\.5 minutes"):
        read_wh(tmp_path, "time,use Wh\n" + "".join(f"{each},1\n" for each in times))
