"""A home's position counts each of its promises once."""

from chaincode.auction.records import Exposure
from market.agents.position import read_positions
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import terms_of
from market.negotiation.terms import Side
from tests.market.agents.support import at


def test_orders_private_trades_and_open_offers_add_up(tmp_path):
    desk = PrivateTradeStore(tmp_path / "ann")
    code = PrivateTradeStore(tmp_path / "ben").new_code()
    desk.offer(
        code,
        Side.SELLER,
        energy_wh=300,
        price_nano_per_wh=150_000,
        delivery=range(at(12), at(13)),
        at_s=at(7),
    )
    desk.publish(terms_of(1_000, 150_000, range(at(12), at(14))), at_s=at(7))
    in_auction = [Exposure(party_id="town.ann", selling_wh=20)] * 3

    def sold_wh():
        positions = read_positions(desk, range(at(12), at(15), 3_600), in_auction, now_s=at(8))
        return [position.selling_wh for position in positions]

    assert sold_wh() == [820, 520, 20]
    desk.withdraw(desk.public_offers()[0], at_s=at(8))
    assert sold_wh() == [320, 20, 20]
