"""A market on a network, and what lets one service take over from another."""

import asyncio
import time

import pytest

from chaincode.api import Page
from chaincode.auction.messages import PageOfSlot, PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from identity.certificates import PublicAuthority
from market.service.duties.orders import _send
from market.storage.folder import Town
from market.storage.membership import membership
from market.storage.settings import TEMPLATE, SettingsError
from network.consortium.create import create_network
from network.consortium.spec import parse_spec
from tests.market.service.town import FIRST, make_town, opened, start_s


@pytest.fixture(scope="module")
def network(tmp_path_factory):
    spec = parse_spec("{chain_id: valley, organisations: [north, east], base_port: 7600}")
    return create_network(spec, tmp_path_factory.mktemp("made") / "valley")


def test_a_town_joins_a_network_under_its_organisations_authority(tmp_path, network):
    place = membership(network.path, "east")
    text = TEMPLATE.substitute(
        organisation="east",
        chain_id=place.chain_id,
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        slot_minutes=60,
        address="",
        network=place.parameters(),
    )
    town = Town.create(tmp_path / "town", text, now_s=int(time.time()), membership=place)
    assert town.settings.ledger.gateways == ("127.0.0.1:7610", "127.0.0.1:7600")
    assert town.settings.day.session == "12:00"
    known = PublicAuthority.load(network.organisation_path("east")).certificate
    assert town.member("utility").chain[-1] == known
    assert town.has_issuing_authority()
    assert not town.ledger().path.exists()


def test_an_organisation_that_is_no_member_is_refused_with_those_that_are(network):
    with pytest.raises(SettingsError, match=r"west.*east, north"):
        membership(network.path, "west")


def test_an_order_that_another_service_sends_again_is_placed_once(tmp_path):
    async def place_twice():
        async with opened(make_town(tmp_path / "town")) as market:
            slot_start_s = start_s(FIRST)
            terms = OrderTerms(side=Side.BUY, energy_wh=500, price_nano_per_wh=100_000)
            order = PlaceOrder(market_id="town", slot_start_s=slot_start_s, terms=terms)
            for _ in range(2):
                await _send(market, "ann", order, int(market.clock.seconds()) + 60)
            asked = PageOfSlot(market_id="town", slot_start_s=slot_start_s, limit=10)
            return (await market.utility.evaluate("auction:list_orders", asked, Page[Order])).items

    assert len(asyncio.run(place_twice())) == 1
