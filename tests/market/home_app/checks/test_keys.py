"""An agent at home answers in a session only under keys that the validators have signed."""

import asyncio
import os
from contextlib import AsyncExitStack
from functools import partial

import pytest
from msgspec.structs import replace

from chaincode.transactive.circle_records import CircleView
from chaincode.transactive.masked_records import MaskedView
from market.home_app.checks import keys
from market.home_app.checks.results import TRUSTED, Trusted
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.households.household import Household
from market.service.duties import masked_session
from market.service.run import run
from market.storage.clock import ReplayClock
from market.transactive.participant import Participant, Standing
from market.transactive.session_keys import SessionKey
from market.transactive.waiting import await_session
from network.client import Refused
from tests.chaincode.street_ledger import Kept
from tests.market.home_app.checks.rig import running
from tests.market.service.duties.support import NAMES, NOON_S, changed, energy_wh
from tests.market.service.town import FIRST, make_town, start_s

ANN = "town.ann"


def other_keys(view):
    false_key = SessionKey(view.session.session_id, os.urandom(32)).public_key
    shown = {party: key if party == ANN else false_key for party, key in view.masking.public_keys.items()}
    return replace(view, masking=replace(view.masking, public_keys=shown))


def other_coordinator(view):
    """The coordinator does not count among the three agents that must hide each other."""
    return replace(view, session=replace(view.session, coordinator="town.bob"))


def lie_about_views(link, change):
    evaluate = link.client.evaluate

    async def altered(*arguments):
        found = await evaluate(*arguments)
        if isinstance(found, CircleView) and found.view is not None:
            return replace(found, view=change(found.view))
        return change(found) if isinstance(found, MaskedView) else found

    link.client.evaluate = altered


def refuse_proofs(link):
    async def refuse(*_):
        raise Refused("PROOF_UNAVAILABLE", {}, "no")

    link.client.prove_state = refuse


def leave_out_the_keys(link):
    prove_state = link.client.prove_state
    link.client.prove_state = lambda _keys, known: prove_state((), known)


def serve_another_ledger(link):
    link.store.put_note(TRUSTED, Trusted(genesis_hash="ab" * 32))
    link.checker.trust("")


async def take_part(market, link):
    slots, party_id, name = market.slots_of(FIRST), link.facts.party_id, link.facts.member.home
    session_id = await await_session(link.client, party_id, slots.start)
    home = Home(name, 24, 3_600, market.tariffs(slots)[0], (MustRun(energy_wh(name)[0] / 1_000),), 14.0)
    prover = partial(keys.prove_keys, link.client, link.checker.prove)
    participant = Participant(link.client, party_id, Kept(), prove_keys=prover)
    return await participant.run(session_id, ManyHomes([home]))


async def anns_session(tmp_path, *, in_circles, deceive):
    """Return the standing of ann's agent, and the functions that it has called on the ledger."""
    town = make_town(tmp_path / "town", [Household(home=name, meter=name) for name in NAMES[:3]])
    town = town if in_circles else changed(town, "mask_in_circles = true", "mask_in_circles = false")
    async with running(town, ReplayClock(NOON_S - 600)) as rig, AsyncExitStack() as stack:
        links = []
        for name in NAMES[:3]:
            await rig.pair(name, tmp_path / name)
            links.append(await stack.enter_async_context(rig.link(tmp_path / name)))
        deceive(links[0])
        called, submit = [], links[0].client.submit

        def recorded(function, *more):
            called.append(function)
            return submit(function, *more)

        links[0].client.submit = recorded
        tasks = [asyncio.create_task(take_part(rig.market, link)) for link in links]
        tasks.append(asyncio.create_task(run(rig.market, until_s=start_s(FIRST) - 12 * 3_600)))
        try:
            plan = await tasks[0]
        finally:
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)
    return plan, called


@pytest.fixture(autouse=True)
def _patient_market(monkeypatch):
    monkeypatch.setattr(masked_session, "TIMEOUT_S", 3_600)


@pytest.mark.parametrize("in_circles", [True, False])
async def test_with_a_true_gateway_the_session_is_planned(tmp_path, in_circles):
    plan, _ = await anns_session(tmp_path, in_circles=in_circles, deceive=lambda _: None)
    assert plan.standing is Standing.PLANNED


@pytest.mark.parametrize("in_circles", [True, False])
@pytest.mark.parametrize("change", [other_keys, other_coordinator])
async def test_an_agent_sends_no_answer_if_the_gateway_shows_other_participants(tmp_path, in_circles, change):
    plan, called = await anns_session(
        tmp_path, in_circles=in_circles, deceive=partial(lie_about_views, change=change)
    )
    assert plan.standing is Standing.KEYS_UNPROVEN
    assert not plan.plans_wh.any()
    assert called == ["transactive:join_circle" if in_circles else "transactive:join_masked"]


@pytest.mark.parametrize("deceive", [refuse_proofs, leave_out_the_keys, serve_another_ledger])
async def test_an_agent_sends_no_answer_without_a_proof_of_the_trusted_ledger(tmp_path, monkeypatch, deceive):
    monkeypatch.setattr(keys, "ATTEMPTS", 2)
    plan, called = await anns_session(tmp_path, in_circles=True, deceive=deceive)
    assert plan.standing is Standing.KEYS_UNPROVEN
    assert called == ["transactive:join_circle"]
