"""Sessions under the grid operator's limits and under the peak rule, on a ledger in memory."""

import asyncio
from datetime import time

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.testing import caller
from chaincode.transactive.grid_records import Limited, SetGroup, StateLimits, Window
from market.agents.grid.envelopes import envelopes_of
from market.agents.home_problem import build_home_problem
from market.grid.limits import read_limits
from market.homes.community_solver import CommunitySolver
from market.homes.flows import FlowSolver
from market.homes.home import SlotTariff
from market.households.devices import DeviceState, HomeCar, Outlook
from market.households.household import HomeBattery, Household
from market.local_time import time_zone
from market.transactive.hosted_plan import plan_hosted
from market.transactive.masking import Masks
from market.transactive.participant import Participant, Standing
from market.transactive.session_keys import RosterRefused
from market.transactive.terms import masked_terms
from market.transactive.waiting import read_masked
from tests.chaincode.street_ledger import HOST, Kept, MemoryClient, Street
from tests.market.transactive.participant_day import Killed, dying

NAMES = ("ann", "bob", "cleo", "dan", "eve", "finn")
PARTIES = [f"town.{name}" for name in NAMES]
SLOTS = range(1_798_761_600, 1_798_761_600 + 4 * 3_600, 3_600)
TARIFF = SlotTariff([0.10, 0.20, 0.40, 0.40], 0.0, 0.05, neighbour_charge_per_kwh=0.02)
TERMS = masked_terms(TARIFF, SLOTS, homes=6, start_price_per_kwh=np.zeros(4))
GRID = caller("town.grid", "grid-operator")


def home_of(name, **more):
    """All use 0.5, 0.5, 1 and 1 kWh; every second home has a lossless battery, which may resell."""
    battery = HomeBattery(capacity_kwh=5, power_kw=4, efficiency=1.0) if NAMES.index(name) % 2 else None
    household = Household(**{"home": name, "meter": name, "battery": battery} | more)
    load_kwh, outlook = np.array([0.5, 0.5, 1.0, 1.0]), Outlook(SLOTS, time_zone("UTC"))
    return build_home_problem(
        household, TARIFF, outlook, load_kwh=load_kwh, sun_kwh=np.zeros(4), state=DeviceState(), resale=True
    )


class Day(Street):
    def __init__(self, agents=3):
        super().__init__(NAMES, agents=agents, time_s=SLOTS.start - 43_200)
        self.client = MemoryClient(self, HOST)

    def limit(self, import_w, group="all", homes=()):
        if homes:
            self.submit(
                GRID, "transactive:set_group", SetGroup(organisation="town", group=group, homes=homes)
            )
        window = Window(start_s=SLOTS.start, end_s=SLOTS.stop, import_w=import_w)
        self.submit(
            GRID, "transactive:state_limits", StateLimits(organisation="town", group=group, windows=[window])
        )
        return self

    def start(self, name, memory=None, client=MemoryClient):
        who = HOST if name == "host" else caller(f"town.{name}", "home")
        homes = list(map(home_of, NAMES[self.agents :] if name == "host" else [name]))
        participant = Participant(client(self, who), who.party_id, memory or Kept())
        return asyncio.ensure_future(participant.run(self.session_id, CommunitySolver.of(homes)))

    def open(self, *, keeps_peak=False):
        self.session_id = self.open_day(SLOTS, TARIFF, np.full(4, 0.15), keeps_peak=keeps_peak)
        return self

    async def planned(self):
        found = await asyncio.gather(*map(self.start, [*NAMES[: self.agents], "host"]))
        return found, await read_limits(self.client, "town", SLOTS)


def together(import_wh=None, *, keeps_peak=False, homes=None):
    stated = Limited(group="all", homes=[], size=6, import_wh=[import_wh] * 4, export_wh=[None] * 4)
    return plan_hosted(homes or list(map(home_of, NAMES)), PARTIES, [stated], TERMS, keeps_peak=keeps_peak)


def test_coordination_raises_the_peak_only_if_it_may():
    alone_kwh = FlowSolver(list(map(home_of, NAMES))).alone_kwh.sum(axis=0)
    assert alone_kwh == pytest.approx(
        [10.5, 1.5, 3.0, 3.0], abs=1e-4
    )  # 3 kWh of use, and 2.5 in each battery
    assert together().flow_kwh.sum(axis=0).max() == pytest.approx(15.0, abs=1e-4)
    assert together(keeps_peak=True).flow_kwh.sum(axis=0).max() == pytest.approx(10.5, abs=0.01)


def test_the_congestion_price_is_what_one_more_kwh_of_the_limit_would_save():
    found = together(10_000)
    assert found.flow_kwh.sum(axis=0) == pytest.approx([10, 8, 0, 0], abs=1e-4)
    assert found.congestion_per_kwh["all"] == pytest.approx([0.20 - 0.10, 0, 0, 0], abs=1e-4)


def test_a_car_is_filled_though_the_limit_is_passed():
    car = HomeCar(need_kwh=6, returns=time(0), leaves=time(4))
    homes = [home_of("ann", car=car), *map(home_of, NAMES[1:])]
    assert together(0, homes=homes).flow_kwh[0].sum() == pytest.approx(3 + 6, abs=1e-3)


async def test_agents_and_hosted_homes_keep_a_limit_together_and_their_envelopes_add_up_to_it():
    found, limits = await Day().limit(10_000).open().planned()
    flows_wh, [group] = np.concatenate([each.flows_wh for each in found]), limits.groups
    assert flows_wh.sum(axis=0) == pytest.approx([10_000, 8_000, 0, 0], abs=30)
    assert group.plan.flow_wh == pytest.approx(flows_wh.sum(axis=0), abs=3)
    assert group.plan.price_nano_per_wh == pytest.approx([100_000, 0, 0, 0], abs=2_000)
    assert not any(group.plan.shortfall_wh)
    envelopes = envelopes_of(limits, PARTIES, dict(zip(PARTIES, flows_wh.tolist(), strict=True)), 4)
    assert envelopes.upper_wh.sum(axis=0) == pytest.approx([10_000] * 4, abs=3)


async def test_a_masked_session_keeps_the_peak_of_its_homes_alone():
    found, limits = await Day().open(keeps_peak=True).planned()
    assert limits.groups[0].plan.peak_wh == pytest.approx(10_506, abs=1)
    assert sum(each.flows_wh.sum(axis=0) for each in found).max() == pytest.approx(10_506, abs=30)


async def test_nested_limits_hold_together_and_a_shortfall_is_the_least_possible():
    _, limits = await Day().limit(6_000).limit(1_000, "inner", PARTIES[:3]).open().planned()
    whole, inner = (each.plan for each in limits.groups)
    assert sum(inner.shortfall_wh) == pytest.approx(9_000 - 4 * 1_000, abs=100)  # its use, less its limit
    assert not any(whole.shortfall_wh)


async def test_after_a_kill_an_agent_goes_on_with_its_flow_and_the_limit_is_kept():
    day, memory, sent = Day().limit(10_000).open(), Kept(), []
    others = [day.start(each) for each in ("ann", "cleo", "host")]
    with pytest.raises(Killed):
        await day.start("bob", memory, dying(sent, in_round=4))
    found = [await day.start("bob", memory, dying(sent, in_round=None)), *await asyncio.gather(*others)]
    assert sent[3] == sent[4]
    assert sum(each.flows_wh.sum(axis=0) for each in found)[0] == pytest.approx(10_000, abs=30)


async def test_an_agent_that_a_difference_would_show_keeps_an_even_share_and_believes_no_other_roster():
    day = Day(agents=4).limit(12_000).limit(9_000, "inner", PARTIES[:3]).open()
    found, limits = await day.planned()
    assert [each.standing for each in found[2:4]] == [Standing.PLANNED, Standing.TOO_FEW_ALIKE]
    assert found[3].flows_wh is None
    assert envelopes_of(limits, ["town.dan"], {}, 4).upper_wh.tolist() == [[2_000] * 4]
    view = await read_masked(day.client, day.session_id)
    alone = [replace(view.masking.groups[0], homes=["town.ann"])]
    with pytest.raises(RosterRefused):
        Masks("town.ann", bytes(32), replace(view, masking=replace(view.masking, groups=alone)))
