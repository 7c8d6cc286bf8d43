# ruff: noqa: F811 - fixtures of other files
"""An agent saves on heating by timing, and keeps the rooms in their comfort band."""

import dataclasses

import msgspec
import numpy as np
import pytest
from msgspec.structs import replace

from benchmarks.cooling import compare
from market.agents.agent import Agent
from market.agents.bounds import require_bounds
from market.agents.control.comfort import ComfortWatch
from market.agents.control.override import Button, Override
from market.agents.control.targets import PowerBounds, SlotTargets
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import close_slots, observe, plan_slot
from market.agents.pairing import HomeEquipment, MovedEquipment
from market.agents.ports import Telemetry
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.simulated_house import TwoMassHouse
from market.agents.wording import as_english
from market.households.cooling import Comfort, Cooling
from market.households.devices import HeatPump
from market.households.household import Household
from market.households.readings import Reading, Source
from market.tariffs.files import read_tariff
from tests.market.agents.support import AROUND, CALENDAR, HOUR_S, at, ledger, store_of  # noqa: F401 - fixtures
from tests.market.simulation.replay.days import TARIFF
from wattloom.form import WrongField

PREFERRING = HeatPump(preferred_c=21)
DARK = dataclasses.replace(AROUND, sun_wh=[0] * 72)
DARK_DAY = Reading(net_wh=[500] * 24, load_wh=[500] * 24, sun_wh=[0] * 24)


class Thermostat(SimulatedDevices):
    """A thermostat that tells its normal target, and whose own sensor reads too warm by `offset_k`."""

    normal_c = 21.0
    offset_k = 0.0

    def read(self, at_s):
        return replace(super().read(at_s), normal_c=self.normal_c, swing_k=0.5)

    def apply(self, set_points):
        target_c = set_points.heat_pump_c or self.normal_c
        super().apply(replace(set_points, heat_pump_c=target_c - self.offset_k))


def lived_day(ledger, pump, override=None, **thermostat):
    """Return the targets and the true room temperatures of each quarter hour of a day without sun."""
    home = Household(home="ann", meter="AT1", heat_pump=pump)
    house = TwoMassHouse(21.0, noise_k=0.0)
    devices = Thermostat(home, DARK, at_s=at(0), house=house)
    vars(devices).update(thermostat)
    store = store_of(home)
    store.put_readings(at(-24), {"ann": DARK_DAY}, source=Source.LIVE)
    agent = Agent(home, ledger, store, devices, hold_s=900, uses_batches=False)
    agent.override = override
    observe([agent], at(0))
    targets_c = []
    rooms_c = []
    for hour in range(24):
        plan_slot([agent], at(hour))
        for at_s in range(at(hour), at(hour + 1), 900):
            agent.steer(at_s)
            targets_c.append(agent.set_points and agent.set_points.heat_pump_c)
            agent.observe(at_s + 900)
            rooms_c.append(house.indoor_c)
        close_slots([agent], at(hour + 1))
    return targets_c, np.array(rooms_c)


@pytest.fixture
def fixed(tmp_path):
    (tmp_path / "fixed.yaml").write_text(TARIFF.replace("35", "20"))
    return StandaloneLedger(CALENDAR, read_tariff(tmp_path / "fixed.yaml"))


@pytest.mark.parametrize("power_kw", [0.8, 2.0])
def test_at_a_fixed_price_the_thermostat_is_left_alone(fixed, power_kw):
    targets_c, _ = lived_day(fixed, replace(PREFERRING, power_kw=power_kw))
    assert set(targets_c) == {None}


def test_heat_is_moved_out_of_the_dear_hours_and_a_low_band_does_not_make_the_rooms_colder(ledger):
    targets_c, rooms_c = lived_day(ledger, replace(PREFERRING, low_c=17))
    assert targets_c[4 * 15 + 3] == 21.5
    assert targets_c[4 * 18] == 20.5
    assert rooms_c.mean() == pytest.approx(21, abs=0.2)


def test_a_cold_week_costs_less_than_with_a_thermostat_that_keeps_the_rooms_as_warm():
    outdoor_c = 2 - 3 * np.cos(2 * np.pi * (np.arange(168) - 3) / 24)
    around = Surroundings(range(at(0), at(168), HOUR_S), CALENDAR.zone, [500] * 168, [0] * 168, outdoor_c)
    agent, thermostat = compare([around], replace(PREFERRING, power_kw=3), learns=False).values()
    assert agent["mean °C"] == pytest.approx(21, abs=0.3)
    assert agent["cost"] < 0.98 * thermostat["cost"]
    assert agent["hours too warm"] == agent["hours too cold"] == 0


@pytest.mark.parametrize(("normal_c", "target_c"), [(21.0, 20.5), (20.0, None)])
def test_a_lower_temperature_keeps_a_margin_but_is_never_above_the_normal_one(fixed, normal_c, target_c):
    targets_c, _ = lived_day(fixed, HeatPump(), normal_c=normal_c)
    assert set(targets_c) == {target_c}


@pytest.mark.parametrize("pump", [HeatPump(), HeatPump(preferred_c=22)])
def test_rooms_stay_in_the_band_although_the_thermostat_reads_too_warm(ledger, pump):
    _, rooms_c = lived_day(ledger, pump, normal_c=22.0, offset_k=1.5)
    assert (rooms_c < 19.7).sum() <= 2


def watched(rooms_c, planned_c, *, pump=PREFERRING, bounds=None, **seen):
    """Return the watch, and its target for the room temperature of each half hour."""
    watch = ComfortWatch()
    slot = SlotTargets(start_s=0, end_s=0, connection_w=9e3, peak_w=9e3, heat_pump_c=planned_c, bounds=bounds)
    first = Telemetry(at_s=0, grid_w=500, **{"normal_c": 21} | seen)
    readings = [replace(first, at_s=at(step / 2), indoor_c=room_c) for step, room_c in enumerate(rooms_c)]
    return watch, [watch.target_c(pump, slot, reading) for reading in readings]


def test_cold_rooms_get_the_normal_target_and_then_a_higher_one_and_the_family_is_told():
    watch, targets_c = watched([20.5, *[19.5] * 7], 20.5)
    assert targets_c == [20.5, 21, None, 21.5, 21.5, 22, 22, 22]
    assert "colder than the comfort band" in as_english(watch.notes)[0]


def test_an_open_window_is_not_reported_and_is_forgotten():
    watch, targets_c = watched([20.5, 19.5, *[21] * 25], 20.5)
    assert targets_c[1:3] == [21, None]
    assert targets_c[-1] == 20.5
    assert watch.notes == ()


def test_rooms_that_recover_after_the_unit_was_off_are_not_reported():
    watch, targets_c = watched([18, 18.4, 18.8, 19.2, 19.6], 21)
    assert set(targets_c) == {None}
    assert watch.notes == ()


def test_a_floor_that_warms_slowly_after_a_night_setback_gets_three_hours_at_the_normal_target():
    watch, targets_c = watched([19.7, 19.7, 19.75, 19.8, 19.85, 19.9], 21)
    assert set(targets_c) == {None}
    assert watch.notes == ()
    assert watched([19.7] * 7, 21)[1][-1] == 21.5


def test_the_first_target_is_at_most_a_degree_above_the_normal_one():
    assert watched([20.2] * 4, 22, pump=HeatPump(preferred_c=22, high_c=23), normal_c=20)[1] == [
        21,
        21,
        21,
        22,
    ]


def test_the_normal_target_is_not_restored_if_it_is_worse():
    assert watched([19.9, 19.9], 20.5, pump=HeatPump(), normal_c=19.8)[1] == [20.5, 20.5]


def test_a_heat_pump_at_full_power_gets_no_target_above_the_normal_one():
    assert set(watched([19.5] * 8, 20.5, heat_pump_w=2_000)[1]) == {None}


def test_heating_ahead_ends_when_the_rooms_get_too_warm():
    watch, targets_c = watched([21.5, 22.2, 22.2], 21.5)
    assert targets_c == [21.5, 21, None]
    assert watch.notes == ()


@pytest.mark.parametrize(("low_c", "wanted_c"), [(19, [20.5] * 4 + [None] * 2), (20, [None] * 6)])
def test_a_pause_lifts_the_target_too_slowly_to_start_a_backup_heater(fixed, low_c, wanted_c):
    pause = Override(button=Button.PAUSE, from_s=at(12), until_s=at(14))
    targets_c, _ = lived_day(fixed, HeatPump(low_c=low_c), override=pause)
    assert targets_c[47:54] == [low_c + 0.5, *wanted_c]


def test_warm_rooms_get_the_normal_target_for_cooling():
    pump = HeatPump(cooling=Cooling())
    watch, targets_c = watched([25.5, 26.4, 26.4], 25.5, pump=pump, normal_c=24, is_cooling=True)
    assert targets_c == [25.5, 24, None]
    assert "warmer than the comfort band" in as_english(watch.notes)[0]


@pytest.mark.parametrize(("upper_w", "target_c"), [(1_000, 20.5), (5_000, None)])
def test_a_limit_of_the_grid_comes_before_the_correction(upper_w, target_c):
    assert watched([19.5], 20.5, bounds=PowerBounds(lower_w=-9e3, upper_w=upper_w, groups=1))[1] == [target_c]


def test_rooms_that_the_family_has_turned_down_are_not_reported():
    assert as_english(watched([18] * 4, 20.5, by_hand=("heat_pump",))[0].notes) == ()


@pytest.mark.parametrize("fields", [{"preferred_c": 23}, {"comfort": Comfort.STEADY}])
def test_a_preferred_temperature_must_be_given_and_within_the_band(fields):
    with pytest.raises(WrongField, match="preferred_c"):
        require_bounds(HomeEquipment(heat_pump=HeatPump(**fields)))


def test_the_choice_for_heating_moves_with_the_agent_in_a_form_that_earlier_releases_read():
    equipment = HomeEquipment(heat_pump=replace(PREFERRING, comfort=Comfort.STEADY))
    sent = msgspec.to_builtins(equipment.portable())
    assert sent["heat_pump"].keys() == {"low_c", "high_c", "power_kw"}
    assert msgspec.convert(sent, MovedEquipment).arrived() == equipment
