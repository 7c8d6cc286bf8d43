"""The family's buttons win over the plan, and give way to the limits of grid and battery."""

from datetime import UTC
from unittest.mock import Mock

import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.control.override import Button, Override, overridden
from market.agents.control.targets import PowerBounds, SlotTargets
from market.agents.ledger import StandaloneLedger
from market.agents.ports import DeviceError, SetPoints, Telemetry
from market.agents.store import MemoryStore, Plan
from market.devices.guard import Guard
from market.households.devices import HomeCar
from market.households.household import HomeBattery, Household
from market.local_time import SlotCalendar

BATTERY = HomeBattery(capacity_kwh=10, power_kw=5)
HOME = Household(home="ann", meter="1", connection_kw=14, battery=BATTERY, car=HomeCar(power_kw=11))
TARGETS = SlotTargets(start_s=0, end_s=900, connection_w=14_000, peak_w=14_000)
PLANNED = SetPoints(until_s=180, battery_w=-700, car_w=0)


def seen(need_w, **fields):
    fields = {"battery_w": 0, "stored_wh": 5_000, "car_w": 0, "car_is_plugged_in": False} | fields
    return Telemetry(at_s=0, grid_w=need_w, sun_w=max(-need_w, 0), **fields)


def limited(upper_w):
    return replace(TARGETS, bounds=PowerBounds(lower_w=-14_000, upper_w=upper_w, groups=1))


@pytest.mark.parametrize(
    ("button", "need_w", "targets", "battery_w"),
    [
        (Button.CHARGE, 1_000, TARGETS, 5_000),
        (Button.CHARGE, 1_000, limited(4_200), 3_200),
        (Button.CHARGE, 1_000, limited(300), -700),
        (Button.HOLD, 1_000, TARGETS, 0),
        (Button.HOLD, -2_000, TARGETS, None),  # its inverter stores the sun
        (Button.HOLD, 1_000, limited(300), -700),
    ],
)
def test_the_battery_charges_or_holds_within_the_grids_limit(button, need_w, targets, battery_w):
    assert overridden(PLANNED, button, HOME, targets, seen(need_w)) == replace(PLANNED, battery_w=battery_w)


def test_a_battery_with_modes_only_holds_where_its_full_power_would_break_the_limit():
    home = replace(HOME, battery=replace(BATTERY, modes_only=True))
    assert overridden(PLANNED, Button.CHARGE, home, limited(4_200), seen(1_000)).battery_w == 0


@pytest.mark.parametrize(
    ("targets", "is_plugged_in", "points"),
    [(TARGETS, True, None), (limited(4_200), False, None), (limited(4_200), True, PLANNED)],
)
def test_a_pause_releases_all_devices_unless_they_would_break_the_limit(targets, is_plugged_in, points):
    assert (
        overridden(PLANNED, Button.PAUSE, HOME, targets, seen(500, car_is_plugged_in=is_plugged_in)) == points
    )


def test_a_button_passes_the_guard_and_ends_at_a_fault_and_at_its_time():
    home, link = replace(HOME, car=None), Mock(spec=["read", "apply", "release"])
    guard = Guard(link, home, zone=UTC)
    agent = Agent(home, StandaloneLedger(SlotCalendar(UTC, 900), None), MemoryStore([home]), guard)
    agent.plan = Plan(from_s=0, net_wh=[], stored_wh=[], course=TARGETS)
    agent.override = Override(button=Button.CHARGE, from_s=0, until_s=600)

    def battery_w(at_s, reading):
        link.read.side_effect = [reading if isinstance(reading, Exception) else replace(reading, at_s=at_s)]
        agent.observe(at_s)
        agent.steer(at_s)
        return guard.status.set_points and guard.status.set_points.battery_w

    assert battery_w(10, seen(500, stored_wh=9_000)) == 5_000
    assert battery_w(20, seen(12_000, stored_wh=9_010)) == 2_000  # the connection carries 14 kW
    assert battery_w(30, seen(500, stored_wh=10_000)) == 0
    assert battery_w(40, DeviceError("no answer")) is None
    assert battery_w(500, seen(500, stored_wh=9_500)) == 5_000
    assert battery_w(600, seen(500, stored_wh=9_600)) is None
