"""A second battery keeps the meter at zero by itself, while the guard steers the first."""

from contextlib import suppress

import pytest
from msgspec.structs import replace

from market.agents.ports import DeviceError, SetPoints, Telemetry
from market.agents.wording import as_english
from market.devices.guard import Guard
from tests.market.devices.support import BERLIN, EVENING_S, HOUSEHOLD

LOAD_W = 400


class TwoBatteries:
    """A house in steps of a minute. The second battery holds 5 kWh, and the steered one is half full."""

    def __init__(self, *, other_wh, is_named):
        self.other_wh, self.is_named, self.set_w = other_wh, is_named, None
        self.stored_wh, self.crossed_wh, self.bought_wh = 5_000, 0, 0

    def read(self, at_s):
        own_w = -LOAD_W if self.set_w is None else self.set_w
        other_w = min(max(-LOAD_W - own_w, -2_500, -60 * self.other_wh), 2_500, 60 * (5_000 - self.other_wh))
        grid_w = LOAD_W + own_w + other_w
        self.stored_wh, self.other_wh = self.stored_wh + own_w / 60, self.other_wh + other_w / 60
        self.crossed_wh += max(min(own_w, -other_w - LOAD_W), min(other_w, -own_w), 0) / 60
        self.bought_wh += max(min(own_w, grid_w), 0) / 60
        seen = Telemetry(at_s=at_s, grid_w=grid_w, battery_w=own_w, stored_wh=self.stored_wh)
        return replace(seen, other_batteries_w=other_w if self.is_named else None)

    def apply(self, set_points):
        self.set_w = set_points.battery_w

    def release(self):
        self.set_w = None


def steered(house, battery_w, *, hours):
    guard = Guard(house, replace(HOUSEHOLD, car=None, heat_pump=None), zone=BERLIN)
    for at_s in range(EVENING_S, EVENING_S + 3_600 * hours, 60):
        with suppress(DeviceError):
            guard.read(at_s)
            guard.apply(SetPoints(until_s=at_s + 180, battery_w=battery_w))
    return as_english(guard.status.notes)


@pytest.mark.parametrize("battery_w", [2_000, -2_000])
def test_no_energy_crosses_between_the_steered_battery_and_a_named_one(battery_w):
    house = TwoBatteries(other_wh=2_500, is_named=True)
    assert steered(house, battery_w, hours=1) == ()
    assert house.crossed_wh < 120


def test_the_battery_is_charged_from_the_grid_once_the_named_one_is_empty():
    house = TwoBatteries(other_wh=300, is_named=True)
    steered(house, 2_000, hours=2)
    assert house.bought_wh > 1_900


def test_a_battery_without_a_sensor_stops_charging_from_the_grid_and_the_family_is_told():
    house = TwoBatteries(other_wh=5_000, is_named=False)
    [note] = steered(house, 2_000, hours=5)
    assert "if you have another battery, name its power sensor" in note
    assert house.crossed_wh < 300
