"""The benchmarks of the mixed town, whose figures the manual states."""

import time
from datetime import UTC
from unittest.mock import Mock

import msgspec
import pytest

from benchmarks import live_probe, live_town, meter_town, mixed_town, town
from benchmarks.live_devices import PUBLISH_EVERY_S, House
from market.agents.ports import SetPoints
from market.devices.guard import Guard
from market.devices.mqtt import MqttDevices
from market.households.household import Household
from tests.support.needs import missing

HOME = Household(home="anna", meter="m", **mixed_town.devices_of(0))


@pytest.mark.parametrize(("battery_w", "next_s", "expired"), [(0, 179, 0), (0, 181, 1), (None, 181, 0)])
def test_a_house_counts_a_set_point_that_is_renewed_too_late(battery_w, next_s, expired):
    house = House(HOME, midnight_s=0)
    house.receive({"battery_w": battery_w, "valid_s": 180}, 0)
    house.receive({"battery_w": battery_w, "valid_s": 180}, next_s)
    assert house.expired == expired


@pytest.mark.parametrize("battery_w", [-4_000, 4_000])
def test_the_guard_accepts_a_house_for_two_hours(battery_w):
    house = House(HOME, midnight_s=0)
    broker = Mock(**{"is_limited.return_value": False})
    broker.publish = lambda _, payload: house.receive(msgspec.json.decode(payload), house.sent_s[-1])
    guard = Guard(MqttDevices(broker, HOME.home), HOME, zone=UTC)
    deliver = broker.listen.call_args.args[1]
    for at_s in range(18 * 3_600, 20 * 3_600, PUBLISH_EVERY_S):
        message = house.telemetry(at_s) | {"at_s": time.time()}
        deliver("telemetry", msgspec.json.encode(message), False)
        assert guard.read(at_s).notes == ()
        guard.apply(SetPoints(until_s=at_s + 180, battery_w=battery_w, car_w=6_000, heat_pump_c=21.5))
    assert house.expired == 0


def test_the_probe_reports_a_late_plan_and_a_home_that_stays_unsteered(monkeypatch):
    clock = Mock(wraps=time, **{"time.return_value": 800})
    monkeypatch.setattr(live_probe, "time", clock)
    monkeypatch.setattr(live_probe, "EstimateWatch", lambda: Mock(figures=dict))
    agent = Mock(plan=Mock(from_s=0), targets=Mock(start_s=0, end_s=900), telemetry=Mock(at_s=800, notes=()))
    probe = live_probe.Probe()
    probe._linked = [agent]
    probe._steer(Mock(), agent)
    for now_s, from_s in ((810, 0), (941, 0), (942, 900), (1_000, 900)):
        clock.time.return_value = now_s
        agent.plan.from_s = from_s
        probe._sample_plans()
    figures = probe._figures()
    assert figures["first_plans_s"] == 10
    assert figures["longest_plan_delay_s"] == 42
    assert figures["longest_unsteered_s"] == 200


def test_a_replayed_town_is_billed_and_estimated():
    [figures] = town.run([3], slot_minutes=60)
    assert figures.get("bills") == 3, figures
    assert figures["estimated_homes"] == 3


def test_a_town_of_homes_with_only_a_meter_trades_and_is_billed():
    figures = meter_town.run(4, "peer-to-peer")
    assert figures["bills"] == 4
    assert figures["traded_kwh"] > 0


def test_a_live_town_is_steered_billed_and_estimated():
    if live_town.find_mosquitto() is None:
        missing("mosquitto is missing: `make services` installs it")
    figures = live_town.run(3, minutes=5, bills_in=2)
    assert figures["steered_homes"] == 3
    assert figures["billed_homes"] == 3
    assert figures["estimated_homes"] == 3
    assert figures["expired_set_points"] == 0
    assert figures["lost_telemetry"] == 0
