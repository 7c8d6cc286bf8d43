"""The day's masked session in a running market: neither its traffic nor its blocks hold a home's plan."""

import asyncio
import base64
import re
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from datetime import timedelta

import numpy as np
import pytest

from chaincode.registry.records import ClientId
from identity.tls import TlsIdentity
from market.homes.checks import SolveFailed
from market.homes.flows import FlowSolver
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.portal.console import market_day
from market.service.duties import masked_session
from market.service.duties.opening import prepare
from market.service.health.checks import town_checks
from market.service.health.files import check_home_keys
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.run import run
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.transactive import masking
from market.transactive.participant import Standing
from market.transactive.waiting import read_masked
from network.client import Client
from tests.market.firm_days import firm_trades
from tests.market.service.duties.own_agents import move_home, plan_at_home
from tests.market.service.duties.support import NAMES, NOON_S, changed, energy_wh
from tests.market.service.town import FIRST, OPENS, make_town, start_s
from tests.market.transactive.wiretap import relay
from wattloom import DAY_S

ALIKE = 0.995
"""Numbers that follow a plan so closely are that plan, in whatever unit."""


@asynccontextmanager
async def overheard(tmp_path, monkeypatch, *, in_circles=True):
    """Yield a market just before noon, all of whose traffic passes a wiretap, and that."""
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 3_600)
    homes = [Household(home=name, meter=name) for name in NAMES]
    town = make_town(tmp_path / "town", homes)
    town = town if in_circles else changed(town, "mask_in_circles = true", "mask_in_circles = false")
    clock, records = ReplayClock(NOON_S - 600), town.records()
    before = {
        name: Reading(net_wh=[0] * 24, load_wh=load.tolist(), sun_wh=sun.tolist())
        for name in NAMES
        for load, sun in [energy_wh(name)]
    }
    records.put_readings(start_s(OPENS) - DAY_S, before, source=Source.LIVE)
    tls = TlsIdentity.load(town.ledger().tls_path)
    async with (
        running_ledger(town, clock) as direct,
        relay(direct.addresses[0], direct.ca_certificate, tls) as (tap, address),
    ):
        tap.address, tap.root = address, direct.ca_certificate
        market = Market(town, records, replace(direct, addresses=[address]), clock, SilentHouses())
        try:
            await prepare(market)
            yield market, tap
        finally:
            await market.close()
            records.close()


async def noon(market, clients, day=FIRST):
    """Run the market until a day's session is over; return the agents' results and the journal's note."""
    notes = []
    async with asyncio.TaskGroup() as tasks:
        agents = [tasks.create_task(plan_at_home(market, *each, day)) for each in clients.items()]
        await run(market, until_s=start_s(day) - 12 * 3_600, told=lambda _, note: notes.append(note))
    return [each.result() for each in agents], notes[-1]


async def everything(market, tap):
    """Return every series of numbers, packed or plain, in all requests, answers and blocks."""
    height = (await market.utility.describe()).height
    blocks = [each async for each in market.utility.blocks(1, to_height=height)]
    data = b"\n".join([*(each.message for each in tap.sent), *tap.answers, *(each.block for each in blocks)])
    series = [
        np.array(each.split(b","), dtype=float)
        for each in re.findall(rb"\[(-?[\d.]+(?:,-?[\d.]+){23,})\]", data)
    ]
    for text in dict.fromkeys(re.findall(rb'"([A-Za-z0-9+/]{200,}=*)"', data)):
        with suppress(ValueError):
            series.append(np.frombuffer(base64.b64decode(text), dtype="<i8"))
    return series


def exposed(series, plans_wh):
    """Return the rows of the plans that show in any series, or in the difference of any two alike."""
    masked = [
        each for each in series if len(each) in (2 * 24 + 3, 3 * 24 + 3)
    ]  # trade, flow, once flow alone
    differences = [one[:48] - other[:48] for at, one in enumerate(masked) for other in masked[:at]]
    windows = np.concatenate(
        [
            np.lib.stride_tricks.sliding_window_view(each, 24)
            for each in series + differences
            if len(each) >= 24
        ]
    ).astype(float)
    alike = _unit(plans_wh.astype(float)) @ _unit(windows[windows.std(axis=1) > 0]).T
    return np.flatnonzero(np.abs(alike).max(axis=1) > ALIKE).tolist()


def _unit(rows):
    centred = rows - rows.mean(axis=1, keepdims=True)
    return centred / np.linalg.norm(centred, axis=1, keepdims=True)


@pytest.mark.parametrize(("has_masks", "in_circles"), [(True, True), (True, False), (False, True)])
async def test_all_traffic_and_blocks_hold_no_plan_unless_masks_are_off(
    tmp_path, monkeypatch, has_masks, in_circles
):
    if not has_masks:
        monkeypatch.setattr(masking, "pair_masks", lambda _, __, count: np.zeros(count, dtype=np.uint64))
    async with overheard(tmp_path, monkeypatch, in_circles=in_circles) as (market, tap):
        clients = {name: await move_home(market, name) for name in NAMES[:3]}
        found, note = await noon(market, clients)
        hosted_wh = await market.plans(FIRST)
        plans_wh = np.concatenate([*(each.plans_wh for each in found), hosted_wh[3:]])
        assert [each.standing for each in found] == [Standing.PLANNED] * 3
        assert not hosted_wh[:3].any()
        assert np.abs(plans_wh.sum(axis=0)).max() < 20 < 2_000 < np.abs(plans_wh).sum(axis=1).min()
        assert re.match(r"6 homes plan to share [1-9].* kWh; 3 of them by masked decisions", note)
        handed = np.array((await market.period(FIRST)).plan_nano_per_wh.values) / 10**6
        assert handed == pytest.approx(found[0].prices_per_kwh, abs=1e-6)
        assert market.records.session_memory() is None
        assert any(b"transactive:submit_circle" in each.message for each in tap.sent) == in_circles
        series, flows_wh = await everything(market, tap), np.concatenate([each.flows_wh for each in found])
        assert exposed(series, plans_wh) == exposed(series, flows_wh) == ([] if has_masks else [0, 1, 2])


async def test_hosted_homes_plans_stay_off_the_ledger(tmp_path, monkeypatch):
    async with overheard(tmp_path, monkeypatch) as (market, tap):
        await noon(market, {})
        plans_wh = await market.plans(FIRST)
        assert np.abs(plans_wh).sum(axis=1).min() > 2_000
        assert exposed(await everything(market, tap), plans_wh) == []


@pytest.mark.long
async def test_the_search_for_plans_finds_those_of_a_session_without_masks(tmp_path, monkeypatch):
    with firm_trades():
        async with overheard(tmp_path, monkeypatch) as (market, tap):
            await noon(market, {})
            assert exposed(await everything(market, tap), await market.trades(FIRST)) == list(range(6))


async def test_the_ledger_finds_the_plan_that_hosted_homes_do_not_find_among_themselves(
    tmp_path, monkeypatch
):
    def fail(*_, **__):
        raise SolveFailed(engine="piqp", status="too many iterations", subject="the community")

    monkeypatch.setattr(FlowSolver, "solve_together", fail)
    async with overheard(tmp_path, monkeypatch) as (market, _):
        _, note = await noon(market, {})
        assert re.match(r"6 homes plan to share [1-9]", note)
        plans_wh = await market.plans(FIRST)
        assert np.abs(plans_wh.sum(axis=0)).max() < 20 < 2_000 < np.abs(plans_wh).sum(axis=1).min()


@pytest.mark.parametrize("in_circles", [False, True])
@pytest.mark.parametrize("iterations", [2, 100])
async def test_the_journal_says_if_plans_have_not_converged(tmp_path, monkeypatch, in_circles, iterations):
    monkeypatch.setattr("market.transactive.terms.MASKED_ITERATIONS", iterations)
    async with overheard(tmp_path, monkeypatch, in_circles=in_circles) as (market, _):
        _, note = await noon(market, {name: await move_home(market, name) for name in NAMES[:3]})
    assert ("plans have not converged" in note) == (iterations == 2), note


async def test_a_town_beyond_the_limits_of_its_session_is_reported(tmp_path, monkeypatch):
    monkeypatch.setattr(masked_session, "MAX_MASKED_HOMES", 4)
    async with overheard(tmp_path, monkeypatch) as (market, _):
        revoked = ClientId(client_id=market.town.agent("ann").client_id)
        await market.member("ann").submit("registry:revoke_agent", revoked)
        _, note = await noon(market, {})
        assert re.match(r"4 homes plan to share .* takes 4 homes: 1 more only follow the price", note)
        assert (await market.plans(FIRST)).any(axis=1).tolist() == [False, True, True, True, True, False]


async def test_hosted_homes_plan_on_beside_noise_and_the_operator_sees_who_fell_out(tmp_path, monkeypatch):
    cover, town = masking.Masks.cover, ["town.ann", "town.bob", "town.cleo"]
    noise = iter([np.arange(75) * 2**50])  # for the first agent that answers

    def noisy(masks, numbers, view):
        is_agent = len(view.masking.public_keys) > 1
        return cover(masks, np.add(numbers, next(noise, 0) if is_agent else 0), view)

    monkeypatch.setattr(masking.Masks, "cover", noisy)
    async with overheard(tmp_path, monkeypatch) as (market, tap):
        found, note = await noon(market, {name: await move_home(market, name) for name in NAMES[:3]})
        assert [each.standing for each in found] == [Standing.CIRCLE_OUT] * 3
        assert re.match(r"3 homes plan to share [1-9]", note)
        assert (await market.period(FIRST)).plan_nano_per_wh
        [check] = [each for each in town_checks(market.town) if each.key == "market.session"]
        assert (check.state, check.sentence) == ("warning", f"for {FIRST}: {note.split('; ')[1]}")
        assert check.sentence.endswith(f"by whose fault is not known: {', '.join(town)}")

        def on_the_console():
            with Client(
                [tap.address],
                ca_certificate=tap.root,
                identity=market.town.member("auditor"),
                clock=market.clock.seconds,
            ) as client:
                return market_day._uncounted(client, market.town.session_of(FIRST), "town")

        listed = await asyncio.to_thread(on_the_console)
        assert [(each.party_id, each.fate, each.round) for each in listed] == [
            (each, "impossible-sum", 1) for each in town
        ]


async def test_two_agents_at_home_follow_the_price_and_nobody_waits_for_them(tmp_path, monkeypatch):
    async with overheard(tmp_path, monkeypatch) as (market, tap):
        found, note = await noon(market, {name: await move_home(market, name) for name in NAMES[:2]})
        assert [(each.standing, each.iterations) for each in found] == [(Standing.TOO_FEW, 1)] * 2
        assert note.startswith("4 homes plan to share")
        assert "fewer than 3 agents at home" in note
        assert sum(b"transactive:join_masked" in each.message for each in tap.sent) == 1


@pytest.mark.long
async def test_the_next_day_starts_from_these_prices_and_a_jumping_clock_passes_absent_agents(
    tmp_path, monkeypatch
):
    async with overheard(tmp_path, monkeypatch) as (market, _):
        clients = {name: await move_home(market, name) for name in NAMES[:3]}
        first, _ = await noon(market, clients)
        monkeypatch.setattr(masked_session, "TIMEOUT_S", 0)
        second = FIRST + timedelta(days=1)
        _, note = await noon(market, {}, second)
        assert note.startswith("3 homes plan to share")
        terms = (await read_masked(clients["ann"], market.town.session_of(second))).session.terms
        assert np.array(terms.start_prices()) / 10**12 == pytest.approx(first[0].prices_per_kwh, abs=0.003)


@pytest.mark.long
async def test_a_service_that_is_stopped_in_mid_session_goes_on_from_its_records(tmp_path, monkeypatch):
    async with overheard(tmp_path, monkeypatch) as (market, _):
        clients = {name: await move_home(market, name) for name in NAMES[:3]}
        agents = asyncio.gather(*(plan_at_home(market, *each) for each in clients.items()))
        service = asyncio.ensure_future(run(market, until_s=NOON_S))
        async for _ in market.utility.events(1, contract="transactive", name="duals_updated"):
            break
        service.cancel()
        await asyncio.wait([service])
        assert market.records.session_memory() is not None
        await run(market, from_s=NOON_S - 1, until_s=NOON_S)
        plans_wh = np.concatenate([*(each.plans_wh for each in await agents), await market.plans(FIRST)])
        assert np.abs(plans_wh.sum(axis=0)).max() < 20 < 2_000 < np.abs(plans_wh[-1]).sum()


async def test_homes_without_a_plan_are_named_and_the_others_share(tmp_path, monkeypatch):
    async with overheard(tmp_path, monkeypatch) as (market, _):
        battery, change = HomeBattery(capacity_kwh=5, power_kw=0.1), market.records.change_household
        change("ann", battery=HomeBattery(capacity_kwh=5, power_kw=2, efficiency=1e-300))
        change("bob", battery=HomeBattery(capacity_kwh=5_000, power_kw=2))  # which its type refuses
        change("cleo", battery=battery, connection_kw=0.1)  # within bounds, but its load does not fit
        _, note = await noon(market, {})
        assert re.match(r"3 homes .* [1-9].* kWh; left out, because no plan is found: ann, bob, cleo$", note)
        plans_wh = await market.plans(FIRST)
        assert plans_wh.any(axis=1).tolist() == [False] * 3 + [True] * 3
        [check] = [each for each in market.tasks.checks() if each.key == "market.steering"]
        assert (check.state, check.sentence) == ("warning", "no plan is found for ann, bob, cleo")


async def test_a_home_whose_agent_has_a_damaged_key_is_named_and_the_others_share(tmp_path, monkeypatch):
    async with overheard(tmp_path, monkeypatch) as (market, _):
        (market.town.keys / "ann" / "agent.key").write_text("")
        _, note = await noon(market, {})
        assert re.match(r"5 homes .* [1-9].* kWh; left out, because a key file cannot be read: ann$", note)
        assert check_home_keys(market.town, market.homes).state == "warning"
        assert (await market.plans(FIRST)).any(axis=1).tolist() == [False] + [True] * 5
