from datetime import UTC, date, datetime
from pathlib import Path

import pytest

from market.local_time import time_zone
from market.meter_files.tables.table import DataError
from market.tariffs.price_download import write_prices
from market.tariffs.price_table import read_table
from market.tariffs.series import Wanted
from market.tariffs.spot import quarters_of
from tests.market.meter_files.samples import read_lines
from tests.market.tariffs.spot_samples import JUNE, VIENNA

NOON = quarters_of(JUNE, VIENNA)[48]


def read(text, zone=VIENNA, sequence=1):
    file = Path("prices.csv")
    return read_table(file, list(read_lines(file, text)), Wanted(zone, "EUR", sequence))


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
        "Start date;End date;Austria [€/MWh] Original resolutions\n"
        "Jun 1, 2026 12:00 PM;Jun 1, 2026 1:00 PM;-12.34\nJun 1, 2026 1:00 PM;Jun 1, 2026 2:00 PM;80.00",
        "Datum;Anfang;Ende;Österreich[€/MWh]\n01.06.2026;12:00;13:00;-12,34\n01.06.2026;13:00;14:00;80",
        "published,time,EUR/MWh,update_time\n2026-05-31 12:00,2026-06-01 12:00,-12.34,2026-05-31T11:00Z\n"
        "2026-05-31 12:15,2026-06-01 13:00,80,2026-05-31T11:15Z",
        "Date,Time,EUR/MWh\n2026-06-01,12:00 - 13:00,-12.34\n2026-06-01,13:00 - 14:00,80",
        'Date (GMT+2),Day Ahead Auction (AT)\n,"Price (EUR/MWh, EUR/tCO2)"\n'
        "2026-06-01T12:00+02:00,-12.34\n2026-06-01T13:00+02:00,80",
        "Day ahead;EUR/MWh\nTime zone;UTC\ntime;EUR/MWh\n2026-06-01 10:00;-12.34\n"
        "time;EUR/MWh\n2026-06-01 11:00;80",
        "MTU (UTC),Area,Sequence,Day-ahead Price (EUR/MWh),Intraday Price (EUR/MWh)\n"
        "01/06/2026 10:00:00 - 01/06/2026 11:00:00,BZN|AT,Without Sequence,-12.34,7\n"
        "01/06/2026 11:00:00 - 01/06/2026 12:00:00,BZN|AT,Without Sequence,80,7\n"
        "01/06/2026 12:00:00 - 01/06/2026 13:00:00,BZN|AT,Without Sequence,n/e,7",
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
        ("start (EST),EUR/MWh\n2026-06-01 12:00,5", "the time zone EST is unknown"),
        ("start,EUR/MWh\n2026-06-01 12:00 CET,5", "a time zone that no clocks go by on that day"),
        ("Date (GMT+1),EUR/MWh\n2026-03-29 01:00,5\n2026-03-29 03:00,5", "name Europe/Vienna in the header"),
        ("date,time,EUR/MWh\n2026-06-01,23:00,5\n2026-06-01,24:00,5", "holds the ends of intervals"),
        ("date,EUR/MWh\n2026-06-01,5\n2026-06-02,5", "has days without times"),
        ("start,EUR/MWh,note\n2026-06-01 12:00,5,a\n2026-06-01 13:00,5", "line 3: has 2 cells"),
        ("start,EUR/MWh\n2026-06-01 12:00,five", "line 2, column EUR/MWh: 'five' is not a number"),
        ("start,EUR/MWh\n2026-06-01 12:00,5,5", "line 2: has 3 cells"),
        ("start,ct/kWh\n2026-06-01 12:00,0.12\n2026-06-01 13:00,-0.01", "has only prices below one cent"),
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


@pytest.mark.parametrize(
    ("name", "clock"),
    [
        ("MTU (CET/CEST)", "12:00"),
        ("time_cet", "12:00"),
        ("Datum (MESZ)", "12:00"),
        ("Date (GMT+2)", "12:00"),
        ("Start (UTC+01:00)", "11:00"),
        ("Start (UTC-3)", "07:00"),
        ("Date/Time UTC", "10:00"),
        ("Start (GMT/BST)", "11:00"),
        ("MTU (WET/WEST)", "11:00"),
        ("Start (Europe/Vienna)", "12:00"),
        ("Start", "13:00"),
    ],
)
def test_the_zone_in_the_header_goes_before_that_of_the_tariff(name, clock):
    assert read(f"{name},EUR/MWh\n2026-06-01 {clock},5", time_zone("Europe/Helsinki")) == {NOON: 5_000}


NETZTRANSPARENZ = "Datum;von;Zeitzone von;bis;Zeitzone bis;Spotmarktpreis in EUR/MWh"
ENTSOE = '"MTU (CET/CEST)","Area","Sequence","Day-ahead Price (EUR/MWh)"'


@pytest.mark.parametrize("day", [date(2026, 3, 29), date(2026, 6, 5), date(2026, 10, 25)])
@pytest.mark.parametrize("step", [1, 4])
@pytest.mark.parametrize(
    ("header", "row", "zone"),
    [
        (NETZTRANSPARENZ, "{0:%d.%m.%Y;%R;%Z};{1:%R;%Z};{2}", VIENNA),
        (NETZTRANSPARENZ, "{0:%d.%m.%Y;%R;%Z};{1:%R;%Z};{2}", UTC),
        ("Datum;von;bis;EUR/MWh", "{0:%d.%m.%Y;%R};{1:%R};{2}", VIENNA),
        (ENTSOE, '"{0:%d/%m/%Y %T (%Z)} - {1:%d/%m/%Y %T (%Z)}","BZN|NL","Without Sequence","{2}"', VIENNA),
        (ENTSOE, '"{0:%d/%m/%Y %T} - {1:%d/%m/%Y %T}","BZN|NL","Without Sequence","{2}"', VIENNA),
        ("Start date;End date;Austria [€/MWh]", "{0:%b %d, %Y %I:%M %p};{1:%b %d, %Y %I:%M %p};{2}", VIENNA),
        ("start,end,EUR/MWh", "{0:%m/%d/%Y %R},{1:%m/%d/%Y %R},{2}", VIENNA),
    ],
)
def test_downloads_give_every_quarter_hour_of_a_day(day, step, header, row, zone):
    quarters = quarters_of(day, VIENNA)
    rows = [
        row.format(
            datetime.fromtimestamp(at_s, zone), datetime.fromtimestamp(at_s + 900 * step, zone), number
        )
        for number, at_s in enumerate(quarters[::step])
    ]
    expected = {at_s: 1_000 * (number // step) for number, at_s in enumerate(quarters)}
    assert read("\n".join([header, *rows])) == expected


def test_the_repeated_hour_follows_the_order_of_its_own_day():
    quarters = quarters_of(date(2026, 10, 25), VIENNA)[::4]
    rows = [f"{datetime.fromtimestamp(at_s, VIENNA):%F %R},{hour}" for hour, at_s in enumerate(quarters)]
    for ordered in (rows[::-1], ["2026-10-26 00:00,0", *rows, "2026-10-24 00:00,0"]):
        found = read("\n".join(["start,EUR/MWh", *ordered]))
        assert [found[at_s] // 1_000 for at_s in quarters] == list(range(25))


def test_an_older_download_of_entsoe_has_a_longer_header_and_a_row_for_the_skipped_hour():
    text = '''"MTU (CET/CEST)","Day-ahead Price [EUR/MWh]","Currency","BZN|DE-LU"
"29.03.2026 01:00 - 29.03.2026 02:00","1","EUR"
"29.03.2026 02:00 - 29.03.2026 03:00","",""
"29.03.2026 03:00 - 29.03.2026 04:00","2","EUR"'''
    quarters = quarters_of(date(2026, 3, 29), VIENNA)[4:12]
    assert read(text) == dict(zip(quarters, [1_000] * 4 + [2_000] * 4, strict=True))


@pytest.mark.parametrize("sequence", [1, 2])
def test_sequence_chooses_the_auction(sequence):
    rows = [f'"01/06/2026 12:00:00 - 01/06/2026 12:15:00","BZN|AT","Sequence {n}","{n}"' for n in (2, 1)]
    assert read("\n".join([ENTSOE, *rows]), sequence=sequence) == {NOON: 1_000 * sequence}


def test_smard_has_german_times_wherever_the_tariff_is():
    text = "Start date;End date;Finland [€/MWh] Original resolutions\n"
    text += "Jun 1, 2026 12:00 PM;Jun 1, 2026 12:15 PM;5"
    assert read(text, time_zone("Europe/Helsinki")) == {NOON: 5_000}


def test_a_row_in_another_currency_than_its_header_is_refused():
    with pytest.raises(DataError, match=r"line 3, column Currency: is in PLN, the tariff in EUR"):
        read("start,EUR/MWh,Currency\n2026-06-01 12:00,5,EUR\n2026-06-01 13:00,20,PLN")


@pytest.mark.parametrize("other", ["local", "local_time", "time"])
def test_a_lone_start_without_a_time_does_not_give_way_to_another_column(other):
    with pytest.raises(DataError, match="column start: has days without times"):
        read(f"start,{other},EUR/MWh\n2026-06-01,2026-06-01 02:00,5")


def test_start_and_end_may_be_unix_times():
    assert read(f"from,to,EUR/MWh\n{NOON},{NOON + 1_800},5") == {NOON: 5_000, NOON + 900: 5_000}
    assert read(f"from,to,EUR/MWh\n2026-06-01 12:00,{NOON + 900},5") == {NOON: 5_000}


def test_downloaded_prices_below_one_cent_can_be_read_again(tmp_path):
    write_prices({date(2026, 6, 1): [-1_234, 9_999] * 48}, VIENNA, tmp_path / "prices.csv")
    assert list(read((tmp_path / "prices.csv").read_text()).values()) == [-1_234, 9_999] * 48
