"""A session of firm trades in a running market, while one family works against it with its own key."""

from contextlib import asynccontextmanager, suppress

import numpy as np
import pytest

from chaincode.api import Int64Array
from chaincode.registry.records import ClientId
from chaincode.transactive.messages import Confirm, Join, SubmitDecision
from chaincode.transactive.records import Phase
from market.agents.household import Household
from market.agents.plan.session import HostedSession
from market.agents.store import Reading, Source
from market.service.duties.firm_session import kept_out
from market.service.duties.opening import prepare
from market.service.health.checks import town_checks
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.town.clock import ReplayClock
from market.town.ledger import running_ledger
from market.town.records.plans import SessionFault
from market.transactive.sessions import SessionCoordinator
from network.client import Refused
from tests.market.replay.days import settled_by
from tests.market.service.duties.test_masked_session import NAMES, NOON_S, energy_wh, noon
from tests.market.service.town import FIRST, OPENS, make_town, start_s
from wattloom import DAY_S

FELL_OUT = "fell out by withdrawing, or because the hosted agent could not act for them"


@asynccontextmanager
async def before_noon(tmp_path):
    town = settled_by(
        make_town(tmp_path / "town", [Household(home=name, meter=name) for name in NAMES]), "firm"
    )
    clock, records = ReplayClock(NOON_S - 600), town.records()
    readings = {
        name: Reading(net_wh=[0] * 24, load_wh=load.tolist(), sun_wh=sun.tolist())
        for name in NAMES
        for load, sun in [energy_wh(name)]
    }
    records.put_readings(start_s(OPENS) - DAY_S, readings, source=Source.LIVE)
    async with running_ledger(town, clock) as endpoint:
        market = Market(town, records, endpoint, clock, SilentHouses())
        try:
            await prepare(market)
            yield market
        finally:
            await market.close()
            records.close()


async def send_noise(market, name, view):
    if view.progress.phase is Phase.ITERATING:
        noise = np.random.default_rng(view.progress.iteration).integers(-5 * 10**9, 5 * 10**9, 24)
        decision = SubmitDecision(
            session_id=view.session.session_id,
            iteration=view.progress.iteration,
            trades_nano_kwh=Int64Array(noise.tolist()),
        )
        await market.member(name).submit("transactive:submit_decision", decision)


async def withdraw(market, name, view):
    if view.progress.phase is Phase.CONFIRMING:
        answer = Confirm(
            session_id=view.session.session_id, proposal=view.progress.proposal, accept=False, withdraw=True
        )
        await market.member(name).submit("transactive:confirm", answer)


async def send_noise_unseen(market, name, view):
    if view.progress.iteration == 1 and view.progress.present == 0:
        await stay_away(market, name, view)
    await send_noise(market, name, view)


async def stay_away(market, name, view):
    agent = ClientId(client_id=market.town.agent(name).client_id)
    await market.member(name).submit("registry:revoke_agent", agent)


async def start_falsely(market, name, view):
    joining = Join(session_id=view.session.session_id, start_nano_kwh=Int64Array([5 * 10**9] * 24))
    await market.member(name).submit("transactive:join", joining)


def interfere(monkeypatch, market, move, *names):
    """Let the first of these families that is in a session move before the service does, at every step."""
    step = HostedSession._step

    async def second(session, view):
        for name in [each for each in names if market.town.party(each) in view.homes][:1]:
            with suppress(Refused):
                await move(market, name, view)
        await step(session, view)

    monkeypatch.setattr(HostedSession, "_step", second)


async def traders(market):
    trades_wh = await market.trades(FIRST)
    assert not trades_wh.sum(axis=0).any()
    return {name for name, row in zip(NAMES, trades_wh, strict=True) if np.abs(row).sum() > 1_000}


@pytest.mark.parametrize("move", [send_noise, withdraw, send_noise_unseen, stay_away, start_falsely])
async def test_the_others_trade_without_a_home_that_makes_the_session_fail(tmp_path, monkeypatch, move):
    async with before_noon(tmp_path) as market:
        interfere(monkeypatch, market, move, "ann")
        _, note = await noon(market, {})
        assert note.startswith("5 homes trade ")
        assert f"; {FELL_OUT}: ann" in note
        assert await traders(market) == set(NAMES) - {"ann"}
        assert market.records.session_faults() == [SessionFault("ann", start_s(FIRST), 1)]
        assert market.clock.seconds() < NOON_S + 3_600
        assert (await market.utility.describe()).height < 150
        [check] = [each for each in town_checks(market.town) if each.key == "market.session"]
        assert (check.state, check.sentence) == ("warning", f"for {FIRST}: {FELL_OUT}: ann")


async def test_no_hosted_agent_answers_an_anchor_that_a_false_start_has_moved(tmp_path, monkeypatch):
    async with before_noon(tmp_path) as market:
        interfere(monkeypatch, market, start_falsely, "ann")
        await noon(market, {})
        first = await SessionCoordinator(market.member("coordinator")).read(market.town.session_of(FIRST))
        assert (first.progress.reason, first.progress.iteration) == ("nobody-decided", 1)


async def test_a_session_that_an_outage_has_made_void_is_held_again_and_nobody_is_blamed(
    tmp_path, monkeypatch
):
    async with before_noon(tmp_path) as market:

        async def fail_once(session, view):
            monkeypatch.undo()
            await market.clock.wait_until(view.progress.deadline_s + 1)
            raise OSError("the disk is away")

        monkeypatch.setattr(HostedSession, "_step", fail_once)
        await noon(market, {})
        assert await traders(market) == set(NAMES)
        assert market.records.session_faults() == []


async def test_a_day_has_three_sessions_at_most(tmp_path, monkeypatch):
    async with before_noon(tmp_path) as market:
        interfere(monkeypatch, market, send_noise, "ann", "cleo", "bob", "eve")
        _, note = await noon(market, {})
        assert note.startswith(f"no trades: every session has failed; {FELL_OUT}: ann, bob, cleo")
        assert await traders(market) == set()


async def test_after_a_restart_those_at_fault_and_repeated_offenders_stay_out(tmp_path):
    async with before_noon(tmp_path) as market:
        earlier = [SessionFault("ann", start_s(FIRST) - days * DAY_S, 1) for days in (1, 2, 3, 40)]
        market.records.put_session_faults([*earlier, SessionFault("bob", start_s(FIRST), 1)])
        _, note = await noon(market, {})
        assert f"; {FELL_OUT}: bob; kept out after repeated faults: ann" in note
        assert await traders(market) == set(NAMES) - {"ann", "bob"}
        assert earlier[-1] not in market.records.session_faults()


@pytest.mark.parametrize(
    ("days_ago", "is_out"),
    [((1, 2), False), ((1, 2, 3), True), ((7, 8, 34), True), ((8, 9, 10), False), ((1, 2, 29), False)],
)
def test_a_third_fault_in_four_weeks_keeps_a_home_out_for_seven_days(days_ago, is_out):
    faults = [SessionFault("ann", -days * DAY_S, 1) for days in days_ago]
    assert kept_out([*faults, SessionFault("bob", -DAY_S, 1)], 0) == ({"ann"} if is_out else set())
