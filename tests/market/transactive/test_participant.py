"""Participants of a masked session on an in-memory ledger: with kills, drop-outs, and a gateway that lies."""

import asyncio
import subprocess
import sys

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.testing import caller
from chaincode.transactive.masked_records import JoinMasked, MaskedView
from chaincode.transactive.records import Phase
from market.homes.community_solver import CommunitySolver, solve_central
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import Home
from market.transactive.masking import Masks
from market.transactive.participant import OtherSlots, Standing
from market.transactive.session_keys import RosterRefused, SessionKey
from network.client import CommitUnknown
from tests.chaincode.street_ledger import Kept, MemoryClient, example_tariff, lost_and_possible
from tests.market.transactive.participant_day import NAMES, TARIFF, Day, Killed, dying, home_of


async def test_agents_and_hosted_homes_find_the_joint_optimum_and_its_prices():
    day, homes = Day(), list(map(home_of, NAMES))
    found, decisions_kwh = await day.plan(day.session_id, homes)
    assert [each.standing for each in found] == [Standing.PLANNED] * 4
    assert found[0].neighbours == ("town.bob", "town.cleo")
    assert found[0].iterations > 5
    assert np.abs(np.concatenate([each.plans_wh for each in found]) - 1_000 * decisions_kwh).max() <= 0.5
    lost, possible = lost_and_possible(homes, decisions_kwh)
    assert 0 <= lost < 0.01 * possible
    assert np.median(np.abs(found[0].prices_per_kwh - solve_central(homes).price_per_kwh)) < 0.001


@pytest.mark.parametrize("name", ["bob", "host"])
async def test_after_a_kill_the_same_mask_hides_the_same_numbers_though_the_forecast_is_new(name):
    day, memory, sent = Day(), Kept(), []
    others = [day.start(each) for each in ("ann", "bob", "cleo", "host") if each != name]
    with pytest.raises(Killed):
        await day.start(name, memory=memory, client=dying(sent, in_round=3))
    during = memory.state
    plan = await day.start(name, memory=memory, client=dying(sent, in_round=None), seed=1)
    assert (sent[2].round, sent[2]) == (3, sent[3])
    assert {each.standing for each in (plan, *await asyncio.gather(*others))} == {Standing.PLANNED}
    assert max(map(abs, day.view().pooled_nano_kwh)) < 10**8  # plans balance within 100 Wh
    assert (await day.start(name, memory=memory)).plans_wh.tolist() == plan.plans_wh.tolist()
    private_key = during.partition(b"private_key")[2][2:34]
    assert SessionKey(day.session_id, private_key).public_key in day.view().masking.public_keys.values()
    assert private_key not in memory.state


@pytest.mark.parametrize("is_late", [False, True], ids=["at once", "before its second copy"])
async def test_an_agent_that_never_hears_of_its_transactions_arrival_gets_the_same_plan(is_late):
    calm = Day()
    wanted, *_ = await asyncio.gather(*map(calm.start, ("bob", "ann", "cleo", "host")))
    day, memory, on_their_way, doubts, plan = Day(), Kept(), [], 0, None

    class Unanswered(MemoryClient):
        async def submit(self, function, argument):
            if on_their_way:
                await super().submit(*on_their_way.pop())
                return await super().submit(function, argument)
            if is_late:
                on_their_way.append((function, argument))
            else:
                await super().submit(function, argument)
            raise CommitUnknown("no answer", tx_id="ab", raw=b"", valid_until_s=0)

    others = list(map(day.start, ("ann", "cleo", "host")))
    while plan is None:
        try:
            plan = await day.start("bob", memory=memory, client=Unanswered)
        except CommitUnknown:
            doubts += 1
    await asyncio.gather(*others)
    assert plan.standing == Standing.PLANNED
    assert doubts == 1 + wanted.iterations
    assert plan.plans_wh.tolist() == wanted.plans_wh.tolist()


async def test_a_discarded_round_is_answered_under_new_masks_and_changes_no_plan():
    calm = Day()
    wanted = await asyncio.gather(*map(calm.start, ("ann", "bob", "cleo", "host")))
    day, memory, sent = Day(), Kept(), []
    runs = [day.start("ann", client=dying(sent, in_round=None)), day.start("cleo"), day.start("host")]
    with pytest.raises(Killed):
        await day.start("bob", memory=memory, client=dying([], in_round=2))
    await day.pass_deadline(present=3)
    runs.insert(1, day.start("bob", memory=memory))
    found = await asyncio.gather(*runs)
    assert day.view().round == day.view().progress.iteration + 1
    assert not set(sent[1].numbers) & set(sent[2].numbers)
    for plan, same in zip(found, wanted, strict=True):
        assert np.abs(plan.plans_wh - same.plans_wh).max() <= 1


async def test_if_a_home_stays_away_no_sum_without_it_exists_and_homes_plan_by_themselves():
    day, sent = Day(agents=4), []
    runs = [day.start(each, client=dying(sent, in_round=None)) for each in ("ann", "cleo", "dan", "host")]
    with pytest.raises(Killed):
        await day.start("bob", client=dying([], in_round=2))
    for _ in range(4):
        await day.pass_deadline(present=4)
    for plan in await asyncio.gather(*runs):
        assert plan.standing == Standing.BROKEN_OFF
        assert plan.prices_per_kwh is None
        assert not plan.plans_wh.any()
    for number in (2, 3, 4, 5):
        total = np.sum([each.numbers.values for each in sent if each.round == number], axis=0, dtype=np.int64)
        assert np.abs(total).min() > 10**11  # far above any sum of decisions: Bob's masks still cover it


@pytest.mark.parametrize("agents", [2, 3], ids=["two are invited", "two of three join"])
async def test_two_agents_send_no_numbers_and_follow_the_price(agents):
    day, sent = Day(agents=agents), []
    runs = [day.start(each, client=dying(sent, in_round=None)) for each in ("ann", "bob")]
    host = day.start("host")
    if agents == 3:
        await day.pass_deadline(present=3)
    (ann, bob), hosted = await asyncio.gather(*runs), await host
    assert (ann.standing, bob.standing, hosted.standing, sent) == (
        *[Standing.TOO_FEW] * 2,
        Standing.PLANNED,
        [],
    )
    assert "Fewer than three" in ann.standing.sentence
    is_cheap = bob.prices_per_kwh + 0.045 < TARIFF.energy_prices(24) - 0.02
    assert is_cheap.any()
    assert (bob.plans_wh[0, is_cheap] > 0).all()
    if agents == 3:
        assert (await day.start("cleo")).standing is Standing.TOO_FEW


async def test_a_home_whose_place_was_taken_with_another_key_says_so():
    day = Day()
    impostor = day.start("ann", seed=1)
    await asyncio.gather(impostor, *map(day.start, ("bob", "cleo", "host")))
    assert (await day.start("ann")).standing is Standing.KEY_TAKEN


async def test_a_home_that_comes_too_late_follows_the_price():
    day = Day(agents=4)
    runs = list(map(day.start, ("ann", "bob", "cleo", "host")))
    await day.pass_deadline(present=4)
    late, *_ = await asyncio.gather(day.start("dan"), *runs)
    assert late.standing == Standing.ABSENT
    assert late.plans_wh.any()


@pytest.mark.parametrize("restarts", [False, True])
async def test_a_gateway_that_shows_fewer_participants_in_a_later_round_gets_no_answer(restarts):
    day, sent, lies, memory = Day(agents=4), [], [], Kept()

    class Lying(dying(sent, in_round=None)):
        async def evaluate(self, function, argument, result):
            view = await super().evaluate(function, argument, result)
            if function.endswith("read_circle") or view.round < 2:
                return view
            if not isinstance(view, MaskedView):  # another phase makes the agent read the participants again
                return replace(view, progress=replace(view.progress, phase=Phase.JOINING))
            lies.append(view.round)
            keys = {each: key for each, key in view.masking.public_keys.items() if each != "town.dan"}
            return replace(view, masking=replace(view.masking, public_keys=keys))

    runs = list(map(day.start, ("bob", "cleo", "dan", "host")))
    if restarts:
        with pytest.raises(Killed):
            await day.start("ann", memory=memory, client=dying([], in_round=2))
    runs.append(day.start("ann", memory=memory, client=Lying))
    while not lies:
        await asyncio.sleep(0)
    for _ in range(4):
        await day.pass_deadline(present=4)
    await asyncio.gather(*runs)
    assert [each.round for each in sent] == ([] if restarts else [1])


def roster_of(day, public_keys):
    for name, key in public_keys.items():
        joining = JoinMasked(session_id=day.session_id, public_key=key)
        day.submit(caller(f"town.{name}", "home"), "transactive:join_masked", joining)
    return day.view()


def test_a_copy_of_a_neighbours_key_does_not_make_masks_cancel():
    day, private_key = Day(), bytes(range(32))
    own, copied = (SessionKey(day.session_id, each).public_key for each in (private_key, bytes(32)))
    view = roster_of(day, {"ann": copied, "bob": own, "cleo": copied})
    assert 0 not in Masks("town.bob", private_key, view).cover([0] * 27, view)


@pytest.mark.parametrize(
    ("keys", "reason"),
    [({"ann": b"a" * 32}, "fewer than 3"), ({"ann": b"a" * 32, "cleo": bytes(32)}, "not a usable")],
)
def test_an_agent_masks_nothing_for_too_few_or_for_a_key_that_hides_nothing(keys, reason):
    day, private_key = Day(rules_version=2), bytes(range(32))
    view = roster_of(day, keys | {"bob": SessionKey(day.session_id, private_key).public_key})
    with pytest.raises(RosterRefused, match=reason):
        Masks("town.bob", private_key, view)


async def test_a_home_that_plans_other_slots_does_not_join():
    day = Day()
    short = Home("ann", 2, 3_600, example_tariff(43_200), (MustRun(np.ones(2)),))
    with pytest.raises(OtherSlots, match="check the time zone"):
        await day.participant(caller("town.ann", "home")).run(day.session_id, CommunitySolver.of([short]))
    assert not day.view().masking.public_keys


def test_the_participant_imports_no_solver_and_no_database():
    program = "import sys, market.transactive.participant; print(*sys.modules)"
    loaded = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, check=True
    ).stdout
    assert not {"cvxpy", "scipy", "numba", "sqlalchemy", "flask"} & set(loaded.split())
