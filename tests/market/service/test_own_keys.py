"""What a home does with its keys holds for it, and costs the others nothing."""

import pytest
from msgspec.structs import replace

from chaincode.registry.records import AgentKey, Binding, ClientId
from market.households.household import Household
from market.households.readings import Reading, Source
from market.service.duties.registration import gather, usual_mandate
from market.service.duties.sessions import agree_on_day
from market.service.schedule import events_of
from market.storage.agenda import Duty
from tests.market.agents.plan.support import HOMES
from tests.market.service.town import FIRST, OPENS, make_town, opened, start_s
from wattloom import DAY_S


@pytest.fixture
async def market(tmp_path):
    town = make_town(tmp_path / "town", HOMES)
    async with opened(town) as market:
        yield market


async def limit(market, home, **limits):
    usual = usual_mandate(market.records.household(home), market.tariff, now_s=start_s(OPENS))
    agent = AgentKey(
        public_key=market.town.agent(home).key.public_key.spki,
        mandate=replace(usual, **limits),
        until_s=start_s(FIRST) + 9 * DAY_S,
    )
    await market.member(home).submit("registry:authorise_agent", agent)


async def bought_at_noon_wh(market):
    """Run a session in which each home needs 500 Wh an hour, and Ann has sun for all at noon."""
    before = {
        each.home: Reading(
            net_wh=[0] * 24,
            load_wh=[500] * 24,
            sun_wh=[3_000 * (each.home == "ann" and hour == 12) for hour in range(24)],
        )
        for each in HOMES
    }
    market.records.put_readings(start_s(OPENS) - DAY_S, before, source=Source.LIVE)
    event = next(each for each in events_of(market.settings, OPENS) if each.duty is Duty.SESSION)
    await market.clock.wait_until(event.at_s)
    await agree_on_day(market, event)
    return (await market.plans(FIRST))[:, 12].tolist()


async def test_a_home_that_takes_its_key_before_it_is_registered_stops_no_duty(market):
    market.town.add_homes([Household(home="new", meter="new")], now_s=start_s(OPENS))
    await limit(market, "new")
    own = Binding(party_id="town.new", client_id="ab" * 32)
    await market.member("registrar").submit("registry:replace_client", own)
    await gather(market, FIRST)
    assert "new" in market.on_ledger


async def test_no_session_counts_on_a_revoked_agent(market):
    agent = ClientId(client_id=market.town.agent("eve").client_id)
    await market.member("eve").submit("registry:revoke_agent", agent)
    assert await bought_at_noon_wh(market) == pytest.approx([-500, 500, 0], abs=2)
    assert market.clock.seconds() % 3_600 == 0  # nobody has waited for it to join


async def test_an_agent_with_a_low_limit_trades_up_to_it(market):
    await limit(market, "eve", limit_wh=200)
    assert await bought_at_noon_wh(market) == pytest.approx([-700, 500, 200], abs=2)


def test_nobody_else_can_name_a_days_session_before_it_opens(tmp_path):
    one, other = (make_town(tmp_path / name) for name in ("one", "other"))
    assert one.session_of(FIRST) != other.session_of(FIRST)
