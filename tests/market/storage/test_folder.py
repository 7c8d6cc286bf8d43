import stat
from datetime import timedelta

import pytest

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from identity.parsing import parse
from market.households.household import Household
from market.readings.meter_enrolment import relayer
from market.service.duties.opening import open_days
from market.storage.folder import METER_RELAY, Town
from market.storage.refusals import NameTaken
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


def test_no_new_home_on_a_network_takes_the_name_of_the_organisations_administrator(tmp_path):
    home, now_s = Household(home="admin", meter="AT9"), start_s(OPENS)
    make_town(tmp_path / "solo").add_homes([home], now_s=now_s)
    file = make_town(tmp_path / "town").path / "market.toml"
    gateways = 'gateways = ["127.0.0.1:1"]\ngateway_ca = "tls-ca.pem"'
    file.write_text(file.read_text().replace('address = "127.0.0.1:0"', gateways, 1))
    with pytest.raises(NameTaken):
        Town(file.parent).add_homes([home], now_s=now_s)


@pytest.mark.parametrize("is_erased", [False, True])
def test_an_officer_for_certified_meters_takes_another_name_if_a_home_has_its_own(tmp_path, is_erased):
    town = make_town(tmp_path / "town", [Household(home=METER_RELAY, meter="AT9")])
    for file in (town.keys / METER_RELAY).iterdir() if is_erased else ():
        file.unlink()
    first = relayer(town)
    assert parse(first.certificate).common_name == "meter-relay-2"
    assert relayer(town).client_id == first.client_id
