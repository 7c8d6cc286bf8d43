"""A seller whose slot was billed before the book settled gets its premium only as far as it was earned."""

import pytest
from msgspec import UNSET

from chaincode.api import Int64Array
from chaincode.auction.late_settlement import without_billed_trades
from chaincode.auction.markets import load_market
from chaincode.auction.records import Fill, HomeSettlement, Side, Slot
from chaincode.metering.records import AcrossSums, OpenPeriod, StateSums, Sums
from tests.chaincode import settling
from tests.chaincode.auction.neighbourhood import FEED_IN, GRID, MARKET, SLOT_S, UTILITY


def bill(street, home, *, fed_in_wh, drawn_wh):
    """Bill the slot. With `drawn_wh`, buyers have drawn so much of 100 Wh that they have already paid for."""
    prices = {"shortfall_nano_per_wh": Int64Array([GRID]), "surplus_nano_per_wh": Int64Array([FEED_IN])}
    period = OpenPeriod(slot_start_s=SLOT_S, slots=1, wait_s=3_600, correct_s=86_400, **prices)
    street.submit(UTILITY, "metering:open_period", period)
    street.advance_to(SLOT_S + 3_600)
    across = UNSET
    if drawn_wh is not None:
        missed_wh = Int64Array([100 - drawn_wh])
        across = AcrossSums(agreed_wh=Int64Array([100]), missed_wh=missed_wh, let_down_wh=Int64Array([0]))
    sums = Sums(surplus_wh=Int64Array([fed_in_wh]), rounds=[], across=across)
    street.submit(UTILITY, "metering:state_sums", StateSums(slot_start_s=SLOT_S, sums=sums))
    settling.bill(street, UTILITY, SLOT_S, 1, {home.party_id: ([-fed_in_wh], -fed_in_wh * FEED_IN)})


@pytest.mark.parametrize(
    ("price", "fed_in_wh", "drawn_wh", "held_nano", "premium_nano"),
    [
        pytest.param(250, 500, None, 99_000, 100 * 150, id="more fed in than sold"),
        pytest.param(250, 40, None, 99_000, 40 * 150, id="less fed in than sold"),
        pytest.param(250, 40, 70, 99_000, 40 * 150, id="less fed in than drawn"),
        pytest.param(250, 100, 70, 99_000, 70 * 150, id="less drawn than fed in"),
        pytest.param(250, 100, None, 9_000, 9_000, id="buyers have paid less"),
        pytest.param(80, 100, None, 99_000, 0, id="price below the feed-in price"),
    ],
)
def test_the_premium_on_a_sale_of_100_wh(street, price, fed_in_wh, drawn_wh, held_nano, premium_nano):
    seller = street.homes[0]
    bill(street, seller, fed_in_wh=fed_in_wh, drawn_wh=drawn_wh)
    sale = HomeSettlement(
        party_id=seller.party_id,
        side=Side.SELL,
        ordered_wh=100,
        traded_wh=100,
        unlock_nano=0,
        owes_nano=-100 * price,
        fills=[Fill(order_id="1", energy_wh=100, amount_nano=-100 * price)],
    )
    ctx = street.context()
    slot = Slot(slot_start_s=SLOT_S, held_nano=held_nano)
    [settled] = without_billed_trades(ctx, load_market(ctx, MARKET), slot, [sale])
    assert settled.owes_nano == -premium_nano
