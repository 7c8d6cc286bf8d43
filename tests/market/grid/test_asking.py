from zoneinfo import ZoneInfo

import pytest

from market.grid.operator import GridError
from market.grid.parsing import moment_s, power_w, price_nano_per_wh

ZONE = ZoneInfo("Europe/Vienna")


def test_a_time_goes_by_the_markets_clock_unless_it_has_an_offset():
    assert moment_s("START", "2026-01-15T18:00", ZONE) == moment_s("START", "2026-01-15 17:00Z", None)


@pytest.mark.parametrize(
    ("text", "zone", "words"),
    [
        ("tomorrow", ZONE, "is no time"),
        ("2026-01-15", ZONE, "is no time"),
        ("0001-01-01T00:00", ZONE, "is no time"),
        ("2026-01-15T18:00", None, "add the offset"),
        ("2026-03-29T02:30", ZONE, "clocks change"),
        ("2026-10-25T02:30", ZONE, "clocks change"),
    ],
)
def test_an_unclear_time_is_refused(text, zone, words):
    with pytest.raises(GridError, match=f"START: .*{words}"):
        moment_s("START", text, zone)


def test_prices_and_power_are_read_exactly():
    assert price_nano_per_wh("--price", "0.290001") == 290_001
    assert power_w("--kw", "2.3") == 2_300


@pytest.mark.parametrize("text", ["", "much", "0,5", "-1", "nan", "inf", "1e9999", "101", "0.0000001"])
def test_a_price_that_the_ledger_cannot_hold_is_refused(text):
    with pytest.raises(GridError, match="--price"):
        price_nano_per_wh("--price", text)
