"""The main cause of a loss is the part that has cost the most."""

import pytest

from market.portal.gain import Gain
from market.portal.money.trading_result import TradingResult
from market.portal.trading.trade_lines import TradeLine, with_outcomes


@pytest.mark.parametrize(
    ("parts", "cause"),
    [
        ({"trading_nano": -10, "charge_nano": 6}, "undelivered"),
        ({"trading_nano": -10, "charge_nano": 4, "devices_nano": -3}, "prices"),
        ({"trading_nano": -10}, "trades"),
        ({"trading_nano": -2, "devices_nano": -10, "wear_nano": 6}, "wear"),
        ({"trading_nano": 5, "devices_nano": -10, "wear_nano": 4}, "devices"),
        ({"devices_nano": -3, "earned_nano": -10}, "penalties"),
        ({"trading_nano": 5, "devices_nano": 1}, None),
        ({"total_nano": -6, "devices_nano": -2, "devices_vat_nano": -4, "wear_nano": 2}, "devices"),
        ({"total_nano": -6, "devices_nano": -2, "wear_nano": 2}, None),
    ],
)
def test_a_day_and_a_month_name_their_dearest_part(parts, cause):
    day = Gain(**{"total_nano": -1} | parts)
    assert day.cause == Gain.summed([day, day]).cause == cause


def test_two_purchases_of_one_slot_can_lose_for_different_reasons():
    # Half of each is delivered, and is worth 1,000. They pay 2,000 and 900, and a charge of 300 each.
    result = TradingResult(
        traded_wh=200, delivered_wh=100, paid_nano=3_500, charge_nano=600, gain_nano=-1_500
    )
    lines = [TradeLine(0, "order", (), [0], 100, 4_000), TradeLine(0, "automatic", (), [0], 100, 1_800)]
    outcomes = [line.outcome for line in with_outcomes(lines, {0: result})]
    assert [(outcome.gain_nano, outcome.cause) for outcome in outcomes] == [
        (-1_300, "prices"),
        (-200, "undelivered"),
    ]
