from datetime import UTC, datetime

import pytest

from market.meter_files.tables.moments import DateOrder, NotAMoment, UnknownOrder, read_moment, shown_order

DAY, MONTH = DateOrder.DAY_FIRST, DateOrder.MONTH_FIRST


@pytest.mark.parametrize(
    ("text", "shows", "offset_h"),
    [
        ("2026-01-05T13:30:00+01:00", "2026-01-05T13:30", 1),
        ("2026-01-05T13:30Z", "2026-01-05T13:30", 0),
        ("2026-01-05 13:30:00.000 +0545", "2026-01-05T13:30", 5.75),
        ("2026-01-04T24:00-04:30", "2026-01-05T00:00", -4.5),
        ("2026/1/5 1:30 pm", "2026-01-05T13:30", None),
        ("20260105 13:30", "2026-01-05T13:30", None),
        ("05.01.2026 13:30", "2026-01-05T13:30", None),
        ("05.01.26, 12:05 AM", "2026-01-05T00:05", None),
        ("Jan 5, 2026 12:15 AM", "2026-01-05T00:15", None),
        ("September 5, 2026 1:00\u202fPM", "2026-09-05T13:00", None),
        ("25/10/2026 02:15:00 (CEST)", "2026-10-25T02:15", 2),
        ("25.10.2026 02:15 MEZ", "2026-10-25T02:15", 1),
        ("2026-07-05 13:30 GMT+3", "2026-07-05T13:30", 3),
        ("5-Jan-26", "2026-01-05T00:00", None),
        ("05JAN2026", "2026-01-05T00:00", None),
        ("13/01/2026 00:00", "2026-01-13T00:00", None),
        ("01/13/2026 00:00", "2026-01-13T00:00", None),
    ],
)
def test_dates_and_times_are_read_as_devices_and_offices_write_them(text, shows, offset_h):
    expected_s = int(datetime.fromisoformat(shows).replace(tzinfo=UTC).timestamp())
    assert read_moment(text, None) == (expected_s, None if offset_h is None else offset_h * 3600)


def test_a_date_with_two_readings_needs_its_order():
    with pytest.raises(UnknownOrder, match="may begin with the day or with the month"):
        read_moment("05/01/2026 00:00", None)
    assert read_moment("05/01/2026", DAY) == read_moment("2026-01-05", None)
    assert read_moment("05/01/2026", MONTH) == read_moment("2026-05-01", None)


@pytest.mark.parametrize(
    "text",
    [
        "",
        "noon",
        "2026-02-30",
        "2026-01-05 25:00",
        "2026-01-05 13:60",
        "13:30 pm",
        "12-11-05",
        "1012-01-05",
        "2026-07-05 13:30 CET",
        "2026-07-05 13:30+99",
    ],
)
def test_what_is_no_moment_is_refused(text):
    with pytest.raises(NotAMoment):
        read_moment(text, None)


@pytest.mark.parametrize(
    ("dates", "order"),
    [
        (["05/01/2026", "13/01/2026"], DAY),
        (["01/05/2026", "01/13/2026"], MONTH),
        (["05/01/2026 00:00", "05/01/2026 01:00", "06/01/2026 00:00"], DAY),
        (["01/05/2026", "01/06/2026", "01/07/2026"], MONTH),
        (["05/01/2026"], None),
        (["2026-01-05", "2026-01-06"], None),
    ],
)
def test_a_run_of_days_shows_the_order_of_their_dates(dates, order):
    assert shown_order(dates) == order
