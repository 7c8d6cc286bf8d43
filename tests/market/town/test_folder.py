import stat
from datetime import timedelta

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from market.service.duties.opening import open_days
from tests.market.service.town import OPENS, make_town, opened, start_s


def test_a_towns_folder_is_its_owners_alone_even_if_it_was_there_before(tmp_path):
    (tmp_path / "town").mkdir(mode=0o755)
    assert stat.S_IMODE(make_town(tmp_path / "town").path.stat().st_mode) == 0o700


async def test_keys_of_officers_homes_and_agents_outlast_the_first_years(tmp_path):
    async with opened(make_town(tmp_path / "town")) as market:
        later = OPENS + timedelta(days=3 * 365)
        await market.clock.wait_until(start_s(later))
        await open_days(market)
        terms = OrderTerms(side=Side.BUY, energy_wh=500, price_nano_per_wh=100_000)
        slot_start_s = start_s(later + timedelta(days=1))
        order = PlaceOrder(market_id="town", slot_start_s=slot_start_s, terms=terms)
        placed = await market.agent("ann").submit("auction:place_order", order, Order)
        assert placed.result.terms == terms
