"""The services of two utilities plan a day in one session, and each copes with the other's absence."""

import asyncio
import re
from types import SimpleNamespace

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.metering.joint_records import JointPlanning
from chaincode.transactive.grid_records import Window
from market.agents.control.live_balance import BalanceReport
from market.agents.forecast.community import planners
from market.grid.limits import state_limits
from market.households.consent import WITH_BALANCE
from market.service.duties import masked_session
from market.service.duties.joint_sharing import offer_complete_days
from market.service.health.moment import CheckMoment
from market.service.health.work import check_journal, failing_duties
from market.service.run import run
from market.service.views import keeping_views
from market.storage.folder import SETTINGS, Town
from market.tariffs.tariff import Tariff
from market.transactive.participant import Participant, Standing
from market.users.user_accounts import Role
from tests.market.service import two_markets
from tests.market.service.duties.joint_markets import CHARTER, joint_markets, noon, session_of
from tests.market.service.duties.own_agents import move_home, plan_at_home
from tests.market.service.duties.support import NAMES, NOON_S
from tests.market.service.town import FIRST, start_s
from tests.market.service.two_markets import signed_in

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def no_deadline_passes(monkeypatch):
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 3_600)


async def stop_at_iteration(market, number, monkeypatch):
    """Run a service's session, and stop the service when it is asked for an iteration's answer."""
    act, service = Participant._act, asyncio.ensure_future(session_of(market))

    async def act_or_stop(self, view, *rest):
        is_asked = self._party_id == market.town.party("coordinator") and view.progress.iteration == number
        if is_asked and service.cancel():
            await asyncio.sleep(0)
        await act(self, view, *rest)

    monkeypatch.setattr(Participant, "_act", act_or_stop)
    await asyncio.wait([service])
    assert service.cancelled()


async def limit_first_hour(market):
    window = Window(start_s=start_s(FIRST), end_s=start_s(FIRST) + 3_600, import_w=9_000)
    grid = market.utility.acting_as(market.town.grid_operator())
    await state_limits(grid, market.settings.organisation, "all", [window])


async def pages_of(market, role, *paths):
    """Return pages of a market's portal, as staff or as the first home's family."""
    async with keeping_views(market) as keeper:
        await keeper.caught_up()
    with signed_in(market, role) as browser:
        return [await asyncio.to_thread(browser.get, path) for path in paths]


async def utilities_on_the_page(market):
    [figures, page] = await pages_of(market, Role.STAFF, "/console/session.json", "/console/session")
    assert "Joint session for" in page.text
    assert "To iterate on the ledger" not in page.text
    return [tuple(each.values()) for each in figures.json["utilities"]]


async def test_hosted_homes_and_agents_of_two_utilities_plan_together_through_a_restart(
    tmp_path, monkeypatch
):
    async with joint_markets(tmp_path, homes=6) as (north, east):
        clients = {name: await move_home(east, name) for name in NAMES[3:]}
        async with asyncio.TaskGroup() as tasks:
            agents = [tasks.create_task(plan_at_home(east, *each)) for each in clients.items()]
            other = tasks.create_task(session_of(east))
            await stop_at_iteration(north, 3, monkeypatch)
            note = await session_of(north)
        assert re.fullmatch(r"12 homes plan to share [\d.]+ kWh in the joint session of east and north", note)
        assert other.result().startswith(f"{note}; 3 of them by masked decisions")
        assert [each.result().standing for each in agents] == [Standing.PLANNED] * 3
        north_wh = (await north.plans(FIRST)).sum(axis=0)
        east_wh = (await east.plans(FIRST)).sum(axis=0) + sum(each.result().plans_wh[0] for each in agents)
        assert np.abs(north_wh + east_wh).max() < 60
        assert north_wh[10:14].max() < -1_000, "at noon north's sun goes to east"
        periods = [await each.period(FIRST) for each in (north, east)]
        assert periods[0].session_id == periods[1].session_id
        assert periods[0].plan_nano_per_wh == periods[1].plan_nano_per_wh
        assert await utilities_on_the_page(north) == [("east", "planning", 3, 3), ("north", "planning", 6, 0)]
        [page] = await pages_of(east, Role.HOME, "/market")
        assert "12 homes plan to share" in page.text
        assert "across its utilities" in page.text


async def test_a_utility_plans_on_when_the_other_stops_answering(tmp_path, monkeypatch):
    async with joint_markets(tmp_path) as (north, east):
        stopped = asyncio.ensure_future(stop_at_iteration(east, 2, monkeypatch))

        async def pass_deadline(deadline_s):
            await asyncio.shield(stopped)
            await north.clock.wait_until(deadline_s + 1)

        monkeypatch.setattr(masked_session, "passing_deadlines", lambda _: pass_deadline)
        note = await session_of(north)
        assert re.fullmatch(r"3 homes plan to share .* in the joint session of north, without east", note)
        assert "fell out, because no answer came in time: east.coordinator" in await session_of(east)
        assert (await east.period(FIRST)).plan_nano_per_wh == (await north.period(FIRST)).plan_nano_per_wh
        assert (await east.plans(FIRST)).any(), "its homes follow the price"
        assert await utilities_on_the_page(east) == [("east", "fell-out", 0, 0), ("north", "planning", 3, 0)]


@pytest.mark.parametrize("cause", ["which was open from 12:00 to 12:10", "the grid has limits that day"])
async def test_a_utility_that_is_late_or_has_grid_limits_plans_alone(tmp_path, monkeypatch, cause):
    async with joint_markets(tmp_path) as (north, east):
        notes = []
        if "limits" in cause:
            await limit_first_hour(east)
            notes.append(await session_of(east))
        monkeypatch.setattr(masked_session, "TIMEOUT_S", 0)
        assert (await session_of(north)).endswith("in the joint session of north, without east")
        [note] = notes or [await session_of(east)]
        assert re.fullmatch(f"3 homes plan to share [\\d.]+ kWh; .*{cause}", note)
        assert (await east.period(FIRST)).session_id == east.town.session_of(FIRST)
        assert await utilities_on_the_page(north) == [("east", "absent", 0, 0), ("north", "planning", 3, 0)]


async def test_agents_learn_from_both_utilities_and_the_live_balance_pauses_outside_grid_limits(tmp_path):
    async with joint_markets(tmp_path, consents=WITH_BALANCE) as (north, east):
        await noon(north, east)
        reader, first_s = north.member("coordinator"), start_s(FIRST)
        assert await planners(reader, "north", first_s) == (6, ["east", "north"])
        await limit_first_hour(north)
        await run(north, until_s=first_s, only=lambda event: event.at_s >= first_s)
        report = BalanceReport(draw_w=-900.0, more_w=900.0)
        agents = [SimpleNamespace(household=each, report=report) for each in north.homes]
        signals = [
            north.hosting.balance.signal(agents, first_s + 3_600 * hour) for hour in (-1, 0, 1, 23, 24)
        ]
        assert [each and each.share for each in signals] == [1.0, 1.0, None, None, 1.0]


async def test_two_hosted_homes_send_no_plan_and_follow_the_price(tmp_path):
    async with joint_markets(tmp_path) as (north, east):
        await move_home(east, NAMES[0])
        notes = await noon(north, east)
        assert notes[0].startswith("3 homes plan to share")
        assert "fewer than 3 hosted homes cannot hide each other" in notes[1]
        assert "fewer than 3 agents at home have joined" in notes[1]
        assert (await east.plans(FIRST))[1:, 12].min() > 0
        assert await utilities_on_the_page(east) == [("east", "too-few", 0, 0), ("north", "planning", 3, 0)]


async def test_a_service_waits_for_a_later_joint_session_and_names_an_earlier_one(tmp_path, monkeypatch):
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 0)
    later = replace(CHARTER, planning=JointPlanning(lead_s=10 * 3_600 + 1_800))
    async with joint_markets(tmp_path / "later", charter=later) as (north, _):
        assert await session_of(north) == "the session waits until the joint session opens at 13:30"
        assert failing_duties(north.town, north.records) == []
        assert "in the joint session of north" in await session_of(north, NOON_S + 3_600)
    earlier = replace(CHARTER, planning=JointPlanning(lead_s=13 * 3_600))
    async with joint_markets(tmp_path / "earlier", charter=earlier) as (north, _):
        assert (await session_of(north)).endswith('11:00 to 11:10, so set session = "11:00" in market.toml')


@pytest.mark.parametrize(
    ("change", "advice"),
    [
        ({"currency": "CZK"}, "because the charter's currency is CZK"),
        ({"planning": JointPlanning(lead_s=13 * 3_600)}, "a new charter with a session from 14:00 on"),
    ],
)
async def test_a_utility_with_another_currency_or_later_spot_prices_is_pointed_to_its_charter(
    tmp_path, monkeypatch, change, advice
):
    async with joint_markets(tmp_path, charter=replace(CHARTER, **change)) as (_, east):
        monkeypatch.setattr(Tariff, "follows_spot", lambda *_: True)
        assert advice in await session_of(east)
        moment = CheckMoment(
            town=east.town, now_s=NOON_S, is_served=True, service=None, last=east.records.last_entry()
        )
        assert "Compare the charter" in str(list(check_journal(moment, east.records)))


def trading_in(monkeypatch, *names):
    """Let the new markets with these names be peer-to-peer."""
    make_town = two_markets.make_town

    def make(path, *rest):
        town = make_town(path, *rest)
        if path.name in names:
            file = path / SETTINGS
            file.write_text(file.read_text().replace('\nkind = "sharing"', '\nkind = "peer-to-peer"'))
        return Town(town.path)

    monkeypatch.setattr(two_markets, "make_town", make)


async def test_peer_to_peer_markets_plan_in_one_session_and_offer_no_rest(tmp_path, monkeypatch):
    trading_in(monkeypatch, "north", "east")
    async with joint_markets(tmp_path, agent_orders=True) as (north, east):
        for note in await noon(north, east):
            assert re.fullmatch(
                r"6 homes plan to trade [\d.]+ kWh in the joint session of east and north", note
            )
        periods = [await each.period(FIRST) for each in (north, east)]
        assert periods[0].plan_nano_per_wh == periods[1].plan_nano_per_wh
        north_wh, east_wh = [(await each.plans(FIRST)).sum(axis=0) for each in (north, east)]
        assert np.abs(north_wh + east_wh).max() < 60 < np.abs(east_wh).max()
        assert await offer_complete_days(north, FIRST) == []


async def test_members_of_different_kinds_plan_alone(tmp_path, monkeypatch):
    trading_in(monkeypatch, "east")
    async with joint_markets(tmp_path, agent_orders=True) as (north, _):
        assert "because east runs another kind of market" in await session_of(north)
