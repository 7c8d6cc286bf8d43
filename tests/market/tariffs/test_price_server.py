"""Servers of spot prices are asked for ranges, and left alone when they ask for it."""

import socket
from contextlib import suppress
from datetime import date, timedelta
from decimal import Decimal

import pytest

from market.tariffs.errors import NoPrice, SourceUnavailable
from market.tariffs.price_server import PriceServers, fill_in, takes_ranges
from market.tariffs.sources import PriceSource
from market.tariffs.spot import Spot
from tests.market.tariffs.price_stand_in import price_server
from tests.market.tariffs.spot_samples import JUNE, VIENNA

DAYS = [JUNE + timedelta(days=more) for more in range(40)]


@pytest.fixture
def server():
    with price_server(VIENNA) as made:
        yield made


def source(folder, url, servers=None, **fields):
    spot = Spot(prices=url, fallback_cents_per_kwh=Decimal(10), **fields)
    return PriceSource(spot, folder, zone=VIENNA, currency="EUR", servers=servers)


@pytest.mark.parametrize(
    ("query", "filled"),
    [
        ("start={day}&end={day}", "start=2026-10-24&end=2026-10-25"),
        ("date_to={day}&date_from={day}", "date_to=2026-10-25&date_from=2026-10-24"),
        ("periodStart={start}&periodEnd={end}", "periodStart=202610232200&periodEnd=202610252300"),
        ("start={start_ms}&end={end_ms}", "start=1792792800000&end=1792969200000"),
        ("date={day}", None),
        ("end={day}", None),
    ],
)
def test_a_url_with_a_start_and_an_end_takes_a_range(query, filled):
    assert takes_ranges(f"/?{query}") == bool(filled)
    if filled:
        assert fill_in(f"/?{query}", date(2026, 10, 24), date(2026, 10, 25), VIENNA, "") == f"/?{filled}"


def test_forty_days_take_two_requests(server, tmp_path):
    prices = source(tmp_path, server.url)
    prices.announce(DAYS)
    assert [set(prices.of_day(day)) for day in DAYS] == [{1_000 * day.day} for day in DAYS]
    assert server.asked == [(1, 1), (2, 10)]  # 1 June to 1 July, and 2 to 10 July


def test_a_server_that_ignores_ranges_and_allows_one_request_at_a_time_gives_each_day(server, tmp_path):
    server.takes_ranges, server.refusal, servers, found = (
        False,
        (429, {"Retry-After": "0"}),
        PriceServers(),
        {},
    )
    for _ in range(4):
        server.requests_left, prices = 1, source(tmp_path, server.url, servers)
        prices.announce(waiting := [day for day in DAYS[:3] if day not in found])
        for day in waiting:
            with suppress(SourceUnavailable):
                found[day] = prices.of_day(day)[0]
    assert found == dict(zip(DAYS[:3], (1_000, 2_000, 3_000), strict=True))


@pytest.mark.parametrize(
    ("status", "headers", "pause_s"),
    [
        (429, {"Retry-After": "120"}, 120),
        (503, {"Retry-After": "Mon, 01 Jun 2026 10:05:00 GMT", "Date": "Mon, 01 Jun 2026 10:00:00 GMT"}, 300),
        (429, {}, 60),
        (429, {"Retry-After": "soon"}, 60),
        (429, {"Retry-After": "9" * 400}, 86_400),
    ],
)
def test_a_server_is_not_asked_again_before_its_pause_has_ended(server, tmp_path, status, headers, pause_s):
    server.requests_left, server.refusal, servers = 0, (status, headers), PriceServers(lambda: now_s)
    for now_s in (0, pause_s - 1):  # noqa: B007 - the clock reads it
        with pytest.raises(SourceUnavailable, match=f"status {status}"):
            source(tmp_path, server.url, servers).of_day(JUNE)
        server.requests_left = 1
    now_s = pause_s
    assert source(tmp_path, server.url, servers).of_day(JUNE)[0] == 1_000
    assert len(server.asked) == 2


@pytest.mark.parametrize(
    ("status", "told", "is_temporary"),
    [
        (400, "does not understand", False),
        (401, "does not accept the token", False),
        (403, "denies access", False),
        (404, "not be published yet", False),
        (418, "refuses the request", False),
        (429, "rate limit", True),
        (500, "internal error", True),
        (503, "maintenance", True),
        (522, "has a fault", True),
    ],
)
def test_each_status_has_its_explanation(server, tmp_path, status, told, is_temporary):
    server.requests_left, server.refusal = 0, (status, {})
    with pytest.raises(NoPrice, match=f"status {status}: .*{told}") as error:
        source(tmp_path, server.url).of_day(JUNE)
    assert isinstance(error.value, SourceUnavailable) == is_temporary


def test_a_day_is_not_called_missing_while_either_source_gives_no_answer(server, tmp_path):
    server.lacks = {JUNE}
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        away = f"http://127.0.0.1:{closed.getsockname()[1]}/{{day}}"
        for first, second in ((away, server.url), (server.url, away)):
            with pytest.raises(SourceUnavailable, match="second source"):
                source(tmp_path, first, second_prices=second).of_day(JUNE)
