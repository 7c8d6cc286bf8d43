"""An agent learns from the real Home Assistant's recorder, starts appliances, and shows its sensors there."""

import asyncio
import dataclasses
import json
import signal
import sqlite3
import subprocess
import sys
import time
from contextlib import ExitStack, closing, nullcontext, suppress
from datetime import UTC, datetime, timedelta
from http.client import HTTPException
from types import SimpleNamespace
from urllib.parse import urlencode
from urllib.request import ProxyHandler, Request, build_opener

import msgspec
import pytest
from msgspec.structs import replace

from market.agents.ports import DeviceError
from market.devices.home_assistant import appliances
from market.devices.home_assistant.history import recorded_days
from market.devices.settings import HomeAssistantSettings
from market.home_app.addon import sensors
from market.home_app.alone.saving import DaySaving, OwnSavings
from market.home_app.alone.tariff import OwnTariff
from market.home_app.checks.results import CheckReport
from market.home_app.folder import CODE_FILE, HomeFolder
from market.home_app.page.settings import PageSettings
from market.home_app.run import run_until
from market.home_app.settings import HomeSettings
from market.households.appliances import Appliance, ApplianceKind
from market.households.household import HomeBattery
from market.households.readings import Source
from tests.market.devices.mqtt_bridge import Bridge
from tests.market.devices.rig import TIMEOUT_S, eventually, running_rig
from tests.market.home_app.page.family import DAY, Family
from wattloom import DAY_S
from wattloom.ports import free_address

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def rig(tmp_path_factory):
    starters = "input_button: {washer: {name: Washer}}\nscript: {washer: {sequence: [event: started]}}"
    with running_rig(tmp_path_factory.mktemp("rig"), own_package=starters) as running:
        yield running


def record_hours(api, entity_id, first_s, means):
    """Import hourly statistics in the sensor's unit; None leaves an hour out."""
    about = {"statistic_id": entity_id, "source": "recorder", "name": None, "has_sum": False, "mean_type": 1}
    about |= {"unit_class": "power", "unit_of_measurement": api.state(entity_id).unit}
    starts = [datetime.fromtimestamp(first_s + 3_600 * hour, UTC).isoformat() for hour in range(len(means))]
    rows = [
        {"start": start, "mean": mean} for start, mean in zip(starts, means, strict=True) if mean is not None
    ]
    with api.commands() as ask:
        ask("recorder/import_statistics", metadata=about, stats=rows)
        asked = {"start_time": starts[0], "statistic_ids": [entity_id], "period": "hour"}
        eventually(lambda: ask("recorder/statistics_during_period", **asked))


def settings_of(rig, **entities):
    return msgspec.convert({"url": rig.home_assistant.url, **entities}, HomeAssistantSettings)


def test_statistics_give_days_in_our_units_and_signs_without_hours_that_do_not_add_up(rig):
    api, midnight_s = rig.home_assistant.api, (int(time.time()) // DAY_S - 2) * DAY_S
    hours = {
        "export": ("kW", [-0.4, 2.0, 3.0, None]),
        "sun": ("W", [None, 3_600, None, None]),
        "discharge": ("W", [200, -1_000, 0, 0]),
    }
    for name, (unit, means) in hours.items():
        api.put_state(f"sensor.past_{name}", "0", {"unit_of_measurement": unit, "device_class": "power"})
        record_hours(api, f"sensor.past_{name}", midnight_s, means)
    # Home Assistant imports no five-minute statistics, so this one is written as its recorder would.
    with closing(sqlite3.connect(rig.home_assistant.folder / "home-assistant_v2.db", timeout=300)) as db, db:
        db.execute(
            "INSERT INTO statistics_short_term (metadata_id, start_ts, mean) "
            "SELECT id, ?, -1.6 FROM statistics_meta WHERE statistic_id = 'sensor.past_export'",
            (midnight_s,),
        )
    battery = {"power": "sensor.past_discharge", "power_positive": "discharging"}
    named = settings_of(
        rig, grid="sensor.past_export", grid_positive="export", sun="sensor.past_sun", battery=battery
    )
    [day] = recorded_days(api, named, [range(midnight_s, midnight_s + DAY_S, 900)], connection_kw=14).values()
    assert day.load_wh == [250] + [150] * 7
    assert (day.sun_wh, day.net_wh) == ([0] * 4 + [900] * 4, [200] + [100] * 3 + [-500] * 4)


def test_a_sensor_without_statistics_is_read_from_its_states_and_one_without_either_is_named(rig):
    api, start_s = rig.home_assistant.api, int(time.time()) // 3_600 * 3_600
    api.put_state("sensor.recorded_grid", "0.8", {"unit_of_measurement": "kW"})
    days = [range(start_s, start_s + 4 * 3_600, 900)]
    named = settings_of(rig, grid="sensor.recorded_grid", grid_positive="import")
    assert eventually(lambda: recorded_days(api, named, days, connection_kw=14))[start_s].load_wh[-1] == 200
    api.put_state("sensor.new_roof", "0", {"unit_of_measurement": "W"})
    with pytest.raises(DeviceError, match=r"recorded nothing of sensor\.new_roof"):
        recorded_days(api, replace(named, sun="sensor.new_roof"), days, connection_kw=14)


async def test_a_new_agent_plans_its_battery_from_the_recorded_week(rig, tmp_path):
    api, first_s = rig.home_assistant.api, (int(time.time()) // DAY_S - 3) * DAY_S
    for entity_id, watts in (
        ("sensor.grid_power", 600),
        ("sensor.solar_power", 0),
        ("sensor.battery_power", 0),
    ):
        mean = watts / (1_000 if api.state(entity_id).unit == "kW" else 1)
        record_hours(api, entity_id, first_s, [mean] * 72)
    folder = HomeFolder.create(tmp_path / "home")
    devices = replace(rig.settings(folder.path), mqtt=None)
    tariff = OwnTariff(time_zone="UTC", cents_per_kwh=30, feed_in_cents_per_kwh=8)
    folder.put_settings(
        HomeSettings(tariff=tariff, battery=HomeBattery(capacity_kwh=10, power_kw=5), devices=devices)
    )
    stop, pages = asyncio.Event(), []

    def serve(page):
        pages.append(page)
        return nullcontext(SimpleNamespace(url="", link=None))

    def has_battery_plan():
        plan = pages and pages[0].store.plans().get("home")
        return plan and any(each.device == "battery" for each in plan.actions)

    running = asyncio.ensure_future(run_until(stop, folder, dry_run=True, tell=lambda _: None, serve=serve))
    try:
        await asyncio.to_thread(eventually, has_battery_plan)
    finally:
        stop.set()
        await running
    days = pages[0].store.readings(first_s, first_s + 3 * DAY_S, source=Source.LIVE)
    assert [each["home"].load_wh for each in days.values()] == [[150] * 96] * 3
    assert not pages[0].status().is_learning


def test_sensors_show_state_plan_and_saving_and_a_lasting_fault_is_notified_until_it_ends(rig, monkeypatch):
    api, family, shown = rig.home_assistant.api, Family().lived(), sensors.AddonSensors()
    saved = OwnSavings(days=[DaySaving(day=DAY - timedelta(days=1), cost_nano=0, saved_nano=-250_000_000)])
    source = dataclasses.replace(family.source, own_savings=lambda: saved)

    def state_and_notifications():
        with api.commands() as ask:
            return api.state(sensors.STATE).state, [
                each["message"].strip() for each in ask("persistent_notification/get")
            ]

    shown.publish(api, source)
    plan, saving = api.state(sensors.PLAN), api.state(sensors.SAVING)
    assert (plan.state, plan.attributes["actions"][0]["start"]) == ("car_charge", "2026-06-10T10:00:00+00:00")
    assert len(plan.attributes["price_per_kwh"]) == 24
    assert saving.state == "-0.25"
    assert saving.unit == "EUR"
    assert state_and_notifications() == ("steering", [])
    family.report(faults=["the battery does not follow"], unsteered=("battery",))
    shown.publish(api, source)
    assert state_and_notifications() == ("fault", [])
    monkeypatch.setattr(sensors, "NOTIFY_AFTER_S", 0)
    shown.publish(api, source)
    assert (*state_and_notifications(), api.state(sensors.PROBLEM).state) == (
        "fault",
        ["the battery does not follow"],
        "on",
    )
    api.call("persistent_notification.dismiss", {"notification_id": sensors.NOTIFICATION})
    shown.publish(api, source)
    assert state_and_notifications() == ("fault", [])  # the family has dismissed it
    api._request("DELETE", f"/api/states/{sensors.STATE}", object)  # as after a restart
    shown.publish(api, source)
    assert state_and_notifications() == ("fault", ["the battery does not follow"])
    family.report(faults=["tomorrow's prices are late"], unsteered=())
    shown.publish(api, source)
    assert state_and_notifications() == ("steering", [])
    family.report(checks=CheckReport(faults=["the bill is wrong"]))
    shown.publish(api, source)
    assert state_and_notifications() == ("steering", ["the bill is wrong"])
    assert api.state(sensors.PROBLEM).state == "on"
    family.report(checks=CheckReport())
    shown.publish(api, source)
    assert state_and_notifications() == ("steering", [])
    shown.publish_stop(api)
    assert state_and_notifications() == (
        "stopped",
        ["the add-on is stopped; start it on its page to let it steer again"],
    )
    sensors.AddonSensors().publish(api, source)
    assert state_and_notifications() == ("steering", [])


@pytest.mark.parametrize("entity_id", ["script.washer", "input_button.washer"])
def test_a_script_or_a_helper_starts_an_appliance_and_shows_when(rig, entity_id):
    api = rig.home_assistant.api
    washer = Appliance(kind=ApplianceKind.WASHING_MACHINE, started_by=entity_id)
    assert appliances.check_start(api, washer) is None
    before_s = int(time.time())
    appliances.start(api, washer)
    assert before_s <= eventually(lambda: appliances.check_start(api, washer)) <= time.time()


KILLED_AFTER_A_START = """
import os, signal
from market.devices.home_assistant import appliances
start = appliances.start
appliances.start = lambda *given: (start(*given), os.kill(os.getpid(), signal.SIGKILL))
"""


def test_an_appliance_starts_once_although_the_agent_is_killed_and_none_is_switched_off(rig, tmp_path):
    folder, address, api = HomeFolder.create(tmp_path / "home"), free_address(), rig.home_assistant.api
    folder.put_settings(
        HomeSettings(
            tariff=OwnTariff(time_zone="UTC", cents_per_kwh=30, feed_in_cents_per_kwh=8),
            devices=replace(rig.settings(folder.path, ()), mqtt=None),
            tick_s=5,
            page=PageSettings(listen=address),
        )
    )

    def page(path, **form):
        url, data = f"http://{address}/{path}", urlencode(form).encode() or None
        code = (folder.path / CODE_FILE).read_text().strip()
        asked = Request(url, data, {"Authorization": f"Bearer {code}"})
        with build_opener(ProxyHandler({})).open(asked, timeout=TIMEOUT_S) as answer:
            return answer.read().decode()

    def press(kind, entity_id):
        page(f"home/appliances/{kind}", minutes=60, energy_kwh=1, started_by=entity_id)
        with suppress(OSError, HTTPException):  # the agent may be killed before it answers
            page(f"home/appliances/{kind}/run", ready_by=f"{datetime.now(UTC) + timedelta(hours=3):%H:%M}")

    def stages():
        return [each["stage"] for each in json.loads(page("home/appliances.json"))["runs"]]

    with ExitStack() as stack:
        machines = stack.enter_context(closing(Bridge(rig.broker.port)))
        log = stack.enter_context((tmp_path / "log").open("w"))
        for domain, name in (("button", "washer"), ("switch", "dryer")):
            config = {"name": name, "unique_id": name, "command_topic": f"wattloom/{name}/set"}
            config |= (
                {"payload_press": "1"} if domain == "button" else {"payload_on": "1", "payload_off": "0"}
            )
            machines.publish(config, f"homeassistant/{domain}/{name}/config")
            eventually(lambda entity_id=f"{domain}.{name}": api.find(entity_id))

        def run_agent(patch=""):
            command = [sys.executable, "-c", f"{patch}\nfrom wattloom.cli import main; main()", "home", "run"]
            agent = stack.enter_context(subprocess.Popen([*command, folder.path], stdout=log, stderr=log))
            stack.callback(agent.kill)
            eventually(lambda: agent.poll() is not None or page("home/appliances"))
            assert agent.poll() is None, (tmp_path / "log").read_text()
            return agent

        agent = run_agent(KILLED_AFTER_A_START)
        press("washing_machine", "button.washer")
        assert agent.wait(TIMEOUT_S) == -signal.SIGKILL
        agent = run_agent()
        eventually(lambda: "unknown whether the washing machine has started" in page("today"))
        press("dryer", "switch.dryer")
        eventually(lambda: stages() == ["started", "unknown"])
        eventually(lambda: api.state("switch.dryer").state == "on")
        press("dishwasher", "switch.dryer")
        eventually(lambda: stages() == ["already-on", "started", "unknown"])
        agent.terminate()
        assert agent.wait(TIMEOUT_S) == 0
        api.call("mqtt.publish", {"topic": "wattloom/end/set", "payload": "1"})  # it follows every command
        eventually(lambda: ("wattloom/end/set", 1) in machines.heard)
    assert machines.heard == [(f"wattloom/{name}/set", 1) for name in ("washer", "dryer", "end")]
