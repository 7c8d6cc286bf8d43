from datetime import date, datetime
from pathlib import Path

import pytest

from market.data.tables.table import DataError
from market.tariffs.series import read_csv
from market.tariffs.spot import quarters_of
from tests.market.tariffs.spot_samples import JUNE, VIENNA

NOON = quarters_of(JUNE, VIENNA)[48]


def read(text):
    return read_csv(Path("prices.csv"), text, zone=VIENNA, currency="EUR")


@pytest.mark.parametrize(
    "text",
    [
        "start,eur_per_mwh\n2026-06-01T12:00+02:00,-12.34\n2026-06-01T11:00Z,80",
        "start,cents_per_kwh\n2026-06-01 13:00,8\n2026-06-01 12:00,-1.234",
        "Prices of June\nvon;bis;Preis [ct/kWh]\n01.06.2026 12:00;01.06.2026 13:00;-1,234\n"
        "01.06.2026 13:00;01.06.2026 14:00;8,0",
        "time_utc,€/kWh\n2026-06-01 10:00,-0.01234\n2026-06-01 11:00,0.08\n2026-06-01 12:00,n/a",
        '"MTU (CET/CEST)","Day-ahead Price [EUR/MWh]","Currency"\n'
        '"01.06.2026 12:00 - 01.06.2026 13:00","-12.34","EUR"\n'
        '"01.06.2026 13:00 - 01.06.2026 14:00","80","EUR"',
    ],
)
def test_tables_of_several_makes_give_the_same_prices(text):
    assert read(text) == dict(zip(range(NOON, NOON + 7_200, 900), [-12_340] * 4 + [80_000] * 4, strict=True))


@pytest.mark.parametrize("day", [date(2026, 3, 29), date(2026, 10, 25)])
@pytest.mark.parametrize("step", [1, 4])
@pytest.mark.parametrize("has_end", [False, True])
def test_local_times_on_days_when_clocks_change(day, step, has_end):
    quarters = quarters_of(day, VIENNA)

    def row(number, at_s):
        start, end = (f"{datetime.fromtimestamp(at_s + more, VIENNA):%F %R}" for more in (0, 900 * step))
        return f"{start},{end if has_end else ''},{number}\n"

    text = "start,end,EUR/MWh\n" + "".join(row(*each) for each in enumerate(quarters[::step]))
    assert read(text) == {at_s: 1_000 * (number // step) for number, at_s in enumerate(quarters)}


def test_hours_may_be_followed_by_quarter_hours_and_a_missing_row_stays_a_gap():
    hours = "start,EUR/MWh\n2026-05-31 22:00,1\n2026-05-31 23:00,2\n"
    found = read(f"{hours}2026-06-01 00:00,3\n2026-06-01 00:15,4\n2026-06-01 01:00,5")
    assert [price // 1_000 for price in found.values()] == [1, 1, 1, 1, 2, 2, 2, 2, 3, 4, 5]


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ("", "has no header"),
        ("start,price\n2026-06-01 12:00,5", "begin with a line such as start,eur_per_mwh"),
        ("start,SEK/MWh\n", "line 1, column SEK/MWh: is in SEK, the tariff in EUR"),
        ("start,AT EUR/MWh,DE EUR/MWh\n", "has 2 columns of prices"),
        ("start,EUR/MWh\nnoon,5", "line 2, column start: 'noon' is not a date"),
        ("start,EUR/MWh\n06/01/2026 12:00,5", "may begin with the day or with the month"),
        ("start,EUR/MWh\n2026-03-29 02:30,5", "skip 2026-03-29 02:30"),
        ("start,EUR/MWh\n2026-06-01 12:00,five", "line 2, column EUR/MWh: 'five' is not a number"),
        ("start,EUR/MWh\n2026-06-01 12:00,5,5", "line 2: has 3 cells"),
        ("start,EUR/kWh\n2026-06-01 12:00,120", "check the unit"),
        ("start,EUR/kWh\n2026-06-01 12:00,1e999", "check the unit"),
        (
            "start,EUR/MWh\n2026-06-01 12:00,5\n2026-06-01 12:05,5",
            "line 2: is not an interval of 15, 30 or 60",
        ),
        ("start,end,EUR/MWh\n2026-06-01 12:00,2026-06-01 14:00,5", "line 2: is not an interval"),
        ("start,EUR/MWh\n2026-06-01 12:00,5\n2026-06-01 12:00,6", "line 3: gives a second price"),
    ],
)
def test_a_mistake_is_named_with_its_place(text, told):
    with pytest.raises(DataError, match=r"prices\.csv") as error:
        read(text)
    assert told in str(error.value)
