"""Whatever one home's model holds, the other homes of its batch are planned and steered."""

import asyncio
import math
import re
from dataclasses import replace as with_fields

import msgspec
import numpy as np
import pytest
from hypothesis import HealthCheck, example, given, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from market.agents import bounds
from market.agents.agent import Agent
from market.agents.bounds import BOUNDS, decode_household, require_bounds, steerable
from market.agents.forecast.outlook import day_problems
from market.agents.home_problem import build_home_problem
from market.agents.main_loop import step
from market.agents.ports import Telemetry
from market.agents.store import MemoryStore
from market.homes.checks import SolveFailed
from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import MustRun
from market.homes.home import SlotTariff
from market.homes.many_homes import ManyHomes
from market.households.devices import CarWish, DeviceState, HeatPump, HomeCar, Outlook
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.second_order.homes import run_in_process
from tests.market.agents.support import ANN, BATTERY, CALENDAR, SUN_WH, at, ledger  # noqa: F401
from tests.support import searches
from wattloom.form import WrongField

USUAL = {"battery": BATTERY, "car": HomeCar(), "heat_pump": HeatPump()}
EXTREMES = (5e-324, 1e-300, 1e-9, 0.0, -1.0, 1e9, 1e300, math.inf, math.nan)
TINY = replace(BATTERY, efficiency=5e-324)


class Devices:
    def __init__(self):
        self.sent = []

    def read(self, at_s):
        return Telemetry(
            at_s=at_s,
            grid_w=500.0,
            sun_w=0.0,
            battery_w=0.0,
            stored_wh=1_000.0,
            car_w=0.0,
            car_is_plugged_in=True,
            heat_pump_w=0.0,
            indoor_c=21.0,
            outdoor_c=5.0,
        )

    def apply(self, set_points):
        self.sent.append(set_points)

    def release(self):
        pass


def batch(ledger, *others):  # noqa: F811
    homes = [ANN, *others]
    store = MemoryStore(homes)
    day = Reading(net_wh=[500 - wh for wh in SUN_WH], load_wh=[500] * 24, sun_wh=SUN_WH)
    store.put_readings(at(-24), {each.home: day for each in homes}, source=Source.LIVE)
    return [Agent(each, ledger, store, Devices()) for each in homes]


def ticked(agents):
    for after_s in (0, 60, 3_600):
        asyncio.run(step(agents, at(12) + after_s))
    return agents


def bob(**fields):
    return Household(home="bob", meter="2", **fields)


@st.composite
def models(draw):
    """Return a home with numbers at the bounds, and up to two far beyond them."""
    numbers = {
        (device, name): draw(st.sampled_from([*ends, getattr(USUAL[device], name)]))
        for device, own in BOUNDS.items()
        for name, ends in own.items()
        if name != "min_power_kw"
    }
    numbers |= draw(st.dictionaries(st.sampled_from(sorted(numbers)), st.sampled_from(EXTREMES), max_size=2))
    devices = {
        device: replace(usual, **{name: value for (of, name), value in numbers.items() if of == device})
        for device, usual in USUAL.items()
    }
    return bob(**devices, connection_kw=draw(st.sampled_from([14.0, 14.0, 0.01, 1_000.0, 1e-300])))


@pytest.mark.filterwarnings("ignore::RuntimeWarning")  # as outside of tests
@pytest.mark.parametrize("has_bounds", [True, False])
@pytest.mark.long
def test_no_model_changes_what_a_neighbours_devices_are_told(ledger, monkeypatch, has_bounds):  # noqa: F811
    if not has_bounds:  # the batch must hold by itself, too
        monkeypatch.setattr(bounds, "_require", lambda *_: None)
    alone = ticked(batch(ledger))[0].devices.sent

    @settings(max_examples=searches.examples(400), deadline=None, suppress_health_check=list(HealthCheck))
    @given(models())
    @example(bob(battery=TINY))
    @example(bob(heat_pump=HeatPump(low_c=25, high_c=20)))
    def holds(home):
        ann, other = ticked(batch(ledger, home))
        assert (ann.faults, len(ann.devices.sent)) == ([], 3)
        for told, expected in zip(ann.devices.sent, alone, strict=True):
            assert msgspec.structs.asdict(told) == pytest.approx(msgspec.structs.asdict(expected), abs=1)
        assert len(other.devices.sent) == 3 or other.faults
        assert not (other.model_fault and other.devices.sent)

    holds()


def test_a_model_out_of_bounds_is_named_and_unsteered_until_it_is_corrected(ledger):  # noqa: F811
    ann, other = ticked(batch(ledger, bob(battery=TINY)))
    assert len(ann.devices.sent) == 3
    assert other.devices.sent == []
    [fault] = other.faults
    assert fault.sentence.endswith("battery.efficiency: is 4.94066e-324; write a number from 0.1 to 1")
    other.store.households["bob"] = bob(battery=BATTERY)
    asyncio.run(step([ann, other], at(13) + 60))
    assert (len(other.devices.sent), other.faults) == (1, [])


@pytest.mark.parametrize("call", ["read", "apply"])
def test_a_link_that_trips_over_its_numbers_stops_no_other(ledger, call):  # noqa: F811
    ann, other = batch(ledger, bob(battery=BATTERY))
    setattr(other.devices, call, lambda _: round(math.inf))
    ticked([other, ann])
    assert len(ann.devices.sent) == 3
    assert other.faults[0].sentence.startswith("OverflowError")


def test_every_number_of_every_device_has_bounds():
    for device, usual in USUAL.items():
        numbers = {each.name for each in msgspec.structs.fields(usual) if "float" in str(each.type)}
        assert numbers == set(BOUNDS[device])
        for name, (least, most) in BOUNDS[device].items():
            roomy = replace(usual, power_kw=math.inf) if name == "min_power_kw" else usual
            for value in (least - 0.001, most + 0.001, math.nan):
                with pytest.raises(WrongField, match=re.escape(f"{device}.")):
                    require_bounds(bob(**{device: replace(roomy, **{name: value})}))
    require_bounds(ANN)


@pytest.mark.parametrize(("capacity_kwh", "read_kwh"), [(5_000.0, 5_000.0), (math.inf, 0.0), (math.nan, 0.0)])
def test_a_stored_home_opens_whatever_its_numbers(capacity_kwh, read_kwh):
    home = replace(ANN, battery=HomeBattery(capacity_kwh=capacity_kwh, power_kw=2))
    read = decode_household(msgspec.json.encode(home))
    assert read == replace(ANN, battery=HomeBattery(capacity_kwh=read_kwh, power_kw=2))
    assert str(steerable(read)[1]).startswith("battery.capacity_kwh")


def test_a_stored_wish_or_connection_beyond_its_type_is_clipped():
    home = replace(ANN, connection_kw=5_000.0, car_wish=CarWish(until_s=1, need_wh=10**9))
    read = decode_household(msgspec.json.encode(home))
    assert read == replace(ANN, connection_kw=1_000.0, car_wish=CarWish(until_s=1, need_wh=400_000))


def problems_with_one_that_has_no_solution(ledger):  # noqa: F811
    others = bob(battery=BATTERY), Household(home="cleo", meter="3", battery=BATTERY)
    homes = day_problems(batch(ledger, *others), CALENDAR.slots_of(CALENDAR.day(at(24))), at_s=at(12))
    homes[1] = with_fields(homes[1], devices=(MustRun(np.full(24, 500.0)), *homes[1].devices[1:]))
    homes[2] = with_fields(homes[2], devices=(MustRun(np.full(24, 3.0)), *homes[2].devices[1:]))
    return homes


@pytest.mark.long
@pytest.mark.parametrize(("solve", "shape"), [("solve_exchange", (24,)), ("solve_with_flows", (3, 48))])
def test_a_home_whose_answer_fails_within_a_session_trades_nothing(ledger, solve, shape):  # noqa: F811
    homes, failed = problems_with_one_that_has_no_solution(ledger), {}
    asked = np.full(shape, 0.1), np.zeros((3, shape[-1])), 0.1
    with pytest.raises(SolveFailed):
        getattr(ManyHomes(homes), solve)(*asked)
    trades_kwh = getattr(ManyHomes(homes, failed=failed), solve)(*asked)[:, :24]
    assert trades_kwh.any(axis=1).tolist() == [True, False, True]
    assert list(failed) == ["bob"]


def beside_two_neighbours(other):
    """Return the problems of a home with a roof, of another with cold rooms, and of one without devices."""
    outlook = Outlook(range(at(24), at(48), 3_600), CALENDAR.zone, np.zeros(24))
    ann, cleo = (Household(home=name, meter=name, connection_kw=3.0) for name in ("ann", "cleo"))
    return [
        build_home_problem(
            home,
            SlotTariff(0.2, 0.0, 0.06, home.connection_kw, neighbour_charge_per_kwh=0.04, peak_at_meter=True),
            outlook,
            load_kwh=np.full(24, 0.5),
            sun_kwh=np.array(SUN_WH) / 1_000 * (home.home == "ann"),
            state=DeviceState(indoor_c=5.0),
        )
        for home in (ann, other, cleo)
    ]


def test_a_home_without_a_finite_sensitivity_slows_nobodys_prices(monkeypatch):
    sensitivity = CommunitySolver.sensitivity

    def broken_for_bob(solver):
        return sensitivity(solver) * (np.nan if solver.homes[0].home_id == "bob" else 1.0)

    monkeypatch.setattr(CommunitySolver, "sensitivity", broken_for_bob)
    assert not run_in_process(beside_two_neighbours(bob(heat_pump=HeatPump()))).outcome.fell_back


def test_a_heat_pump_that_is_too_weak_slows_nobodys_prices():
    weak = bob(heat_pump=HeatPump(power_kw=0.5))
    assert not run_in_process(beside_two_neighbours(weak)).outcome.fell_back
