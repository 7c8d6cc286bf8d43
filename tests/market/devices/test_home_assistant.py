"""The link, the guard and the release automation against the real Home Assistant."""

import itertools
import time
from contextlib import ExitStack, closing
from datetime import UTC, datetime
from datetime import time as clock_time

import msgspec
import psutil
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import plan_slot
from market.agents.ports import DeviceError, SetPoints
from market.agents.simulated_house import Conditions, OneMassHouse
from market.agents.store import MemoryStore
from market.agents.wording import as_english
from market.devices.check import check_devices
from market.devices.home_assistant.candidates import find_candidates
from market.devices.opening import open_devices
from market.devices.sensors import Figures
from market.devices.settings import DevicesSettings
from market.devices.statistics import SettledSlot
from market.households.cooling import Cooling
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.local_time import SlotCalendar
from market.simulation.replay.town import EXAMPLE_TARIFF
from market.tariffs.files import read_tariff
from tests.market.devices.house import CHARGE, DISCHARGE, NORMAL
from tests.market.devices.rig import ENTITIES, TIMEOUT_S, eventually, running_rig

pytestmark = pytest.mark.long

EVENING_S = int(datetime(2026, 3, 2, 18, tzinfo=UTC).timestamp())
HOUSEHOLD = Household(
    home="anna",
    meter="1",
    connection_kw=22,
    battery=HomeBattery(capacity_kwh=10, power_kw=5, reserve_share=0.1),
    car=HomeCar(power_kw=11, leaves=clock_time(7)),
    heat_pump=HeatPump(),
)
ALL = {"battery_w": 2_000, "car_w": 0, "heat_pump_c": 21.5}


COOLED = replace(HOUSEHOLD, battery=None, car=None, heat_pump=HeatPump(cooling=Cooling()))


def with_cooling(table):
    table["heat_pump"]["normal_cooling"] = 24


@pytest.fixture(scope="module")
def running(tmp_path_factory):
    with running_rig(tmp_path_factory.mktemp("rig"), packaged=tuple(ENTITIES), change=with_cooling) as rig:
        yield rig


@pytest.fixture
def rig(running, monkeypatch):
    monkeypatch.setattr("market.devices.home_assistant.read_back.WAIT_S", TIMEOUT_S)  # for a busy machine
    running.home_assistant.stop_releases()
    running.house.reset()
    running.house.set(is_plugged_in=True)
    settle(running)
    for device in (*ENTITIES, "cooling"):
        running.home_assistant.api.call("timer.cancel", {"entity_id": f"timer.wattloom_{device}"})
    running.house.writes.clear()
    return running


@pytest.fixture
def opened(rig, tmp_path):
    """Open the house's devices; `change` may edit the table of Home Assistant first."""
    rig.settings(tmp_path)

    def open_them(change=lambda table: None, household=HOUSEHOLD, **options):
        table = rig.table(tuple(ENTITIES))
        change(table["home_assistant"])
        settings = msgspec.convert(table, DevicesSettings)
        return stack.enter_context(
            closing(open_devices(settings, household, folder=tmp_path, zone=UTC, **options))
        )

    with ExitStack() as stack:
        yield open_them


def settle(rig):
    """Wait until Home Assistant has all that the house has published: messages keep their order."""
    outdoor_c = 5 + time.monotonic_ns() % 999_983 / 1e6
    rig.house.set(outdoor_c=outdoor_c)
    rig.house.set(outdoor_c=(outdoor_c := outdoor_c + 1))
    eventually(
        lambda: (
            float(state(rig, "sensor.outdoor_temperature").replace("unavailable", "0"))
            == pytest.approx(outdoor_c, abs=1e-7)
        )
    )


def state(rig, entity_id):
    return rig.home_assistant.api.state(entity_id).state


def steer(devices, at_s=EVENING_S, lasts_s=180, **set_points):
    now = devices.read(at_s)
    devices.apply(SetPoints(until_s=at_s + lasts_s, **set_points))
    return now


def test_both_servers_listen_and_connect_on_loopback_alone(rig):
    for server in (rig.broker, rig.home_assistant):
        sockets = psutil.Process(server._process.pid).net_connections()
        assert {each.laddr.port for each in sockets if each.status == "LISTEN"} == {server.port}
        assert {end.ip for each in sockets for end in (each.laddr, each.raddr) if end} == {"127.0.0.1"}


def test_readings_come_in_our_units_and_signs(rig, opened):
    rig.house.set(sun_w=6_500, is_plugged_in=False, stored_wh=4_200)
    settle(rig)
    now = opened().read(EVENING_S)
    assert (now.grid_w, now.sun_w, now.battery_w, now.stored_wh, now.load_w) == (
        -1_100,
        6_500,
        5_000,
        4_200,
        400,
    )
    assert (now.car_is_plugged_in, now.indoor_c, now.by_hand, now.notes) == (False, 20.4, (), ())

    def turn(table):
        table["grid_positive"], table["battery"]["power_positive"] = "export", "discharging"

    turned = opened(turn).read(EVENING_S)
    assert (turned.grid_w, turned.battery_w) == (1_100, -5_000)


def test_a_sleeping_inverter_is_a_fault_only_while_the_sun_is_high(rig, opened):
    api = rig.home_assistant.api
    api.put_state("sensor.inverter", "unavailable", {"unit_of_measurement": "W"})
    devices = opened(lambda table: table.update(sun="sensor.inverter"))
    for elevation, notes in ((-8, ()), (30, ("sensor.inverter is unavailable in Home Assistant",))):
        api.put_state("sun.sun", "above_horizon", {"elevation": elevation})
        seen = devices.read(EVENING_S)
        assert (seen.sun_w, as_english(seen.notes)) == (0, notes)
        assert seen.unavailable == (("sun_w",) if notes else ())


SENSORS = {
    "grid_w": ((), "grid", 600, "W"),
    "sun_w": ((), "sun", 1_400, "W"),
    "outdoor_c": ((), "outdoor", 5, "°C"),
    "battery_w": (("battery",), "power", -500, "W"),
    "stored_wh": (("battery",), "level", 50, "%"),
    "car_w": (("car",), "power", 0, "W"),
    "heat_pump_w": (("heat_pump",), "power", 400, "W"),
    "indoor_c": (("heat_pump",), "indoor", 21, "°C"),
}
"""For each reading: its table and key in the settings, and a value with its unit."""


def with_own_sensor(rig, opened, field, entity_id, value=None):
    """Open the devices by day, with one reading from another entity. Without a value, it does not exist."""
    tables, key, _, unit = SENSORS[field]
    api = rig.home_assistant.api
    api.put_state("sun.sun", "above_horizon", {"elevation": 30})
    if value is not None:
        api.put_state(entity_id, str(value), {"unit_of_measurement": unit})
    return opened(lambda table: (table[tables[0]] if tables else table).update({key: entity_id}))


@pytest.mark.parametrize("field", SENSORS)
def test_nothing_is_read_while_a_sensor_of_the_settings_does_not_exist(rig, opened, field):
    with pytest.raises(DeviceError, match=r"sensor\.absent"):
        with_own_sensor(rig, opened, field, "sensor.absent").read(EVENING_S)


@pytest.mark.parametrize("value", ["unavailable", "unknown"])
@pytest.mark.parametrize("field", SENSORS)
def test_a_sensor_without_a_value_is_unknown_from_the_first_reading(rig, opened, field, value):
    devices = with_own_sensor(rig, opened, field, "sensor.silent", value)
    if field == "grid_w":
        with pytest.raises(DeviceError, match=r"sensor\.silent is unavailable"):
            devices.read(EVENING_S)
        return
    seen = devices.read(EVENING_S)
    assert "sensor.silent is unavailable in Home Assistant" in as_english(seen.notes)
    assert field in seen.unavailable or getattr(seen, field) is None
    assert seen.is_load_known == (field not in ("sun_w", "battery_w"))


@pytest.mark.parametrize("field", ["sun_w", "battery_w"])
def test_a_power_that_is_no_longer_reported_is_unknown(rig, opened, monkeypatch, field):
    devices = with_own_sensor(rig, opened, field, "sensor.frozen", SENSORS[field][2])
    assert devices.read(EVENING_S).is_load_known
    monkeypatch.setattr("market.devices.plausibility.FROZEN_S", 0.1)
    time.sleep(0.2)
    seen = devices.read(EVENING_S)
    assert field in seen.unavailable
    assert "has not been reported" in str(as_english(seen.notes))


def test_without_the_suns_elevation_only_a_faded_solar_power_counts_as_zero(rig, opened):
    api, watts = rig.home_assistant.api, {"unit_of_measurement": "W"}
    devices = with_own_sensor(rig, opened, "sun_w", "sensor.inverter", 0)
    api.put_state("sun.sun", "unavailable", {})
    for last_w, is_known in (("1400", False), ("20", True)):
        api.put_state("sensor.inverter", last_w, watts)
        devices.read(EVENING_S)
        api.put_state("sensor.inverter", "unavailable", watts)
        assert devices.read(EVENING_S).is_load_known == is_known


def test_a_further_battery_is_read_with_its_sign(rig, opened):
    def with_other_battery(table):
        table["other_batteries"] = [{"power": table["sun"], "power_positive": "discharging"}]

    rig.house.set(sun_w=900, is_plugged_in=False)
    settle(rig)
    assert opened(with_other_battery).read(EVENING_S).other_batteries_w == -900


def test_only_changes_are_written_and_closing_releases(rig, opened):
    devices = opened()
    for tick in range(5):
        steer(devices, EVENING_S + 60 * tick, **ALL)
    steer(devices, EVENING_S + 300, battery_w=-2_000, car_w=7_000, heat_pump_c=21.5)
    eventually(lambda: rig.house.charger == "ON")
    assert rig.house.writes == [
        ("number.battery_set_point", 2_000),
        ("select.battery_mode", CHARGE),
        ("switch.charger", "OFF"),
        ("climate.living_room", 21.5),
        ("select.battery_mode", DISCHARGE),
        ("number.charger_current", 10),
        ("switch.charger", "ON"),
    ]
    devices.close()
    eventually(lambda: not rig.house.is_forced)


def test_the_automation_releases_every_device_of_an_agent_that_falls_silent(rig, opened):
    steer(opened(), lasts_s=3, **ALL)
    eventually(lambda: len(rig.house.writes) >= 4)
    eventually(lambda: not rig.house.is_forced)
    assert {("select.battery_mode", NORMAL), ("switch.charger", "ON"), ("climate.living_room", 20.5)} <= set(
        rig.house.writes
    )


def test_the_automation_waits_for_a_device_that_is_away(rig, opened):
    steer(opened(), battery_w=2_000)
    rig.house.set(is_online=False)
    eventually(lambda: state(rig, "select.battery_mode") == "unavailable")
    rig.home_assistant.api.call("timer.finish", {"entity_id": "timer.wattloom_battery"})
    assert rig.house.mode == CHARGE
    rig.house.set(is_online=True)
    eventually(lambda: rig.house.mode == NORMAL)


def test_a_new_agent_releases_what_an_earlier_one_has_left(rig, opened):
    steer(opened(), **ALL)
    eventually(lambda: rig.house.target_c == 21.5)
    settle(rig)
    opened().read(EVENING_S)
    eventually(lambda: not rig.house.is_forced)
    eventually(lambda: state(rig, "timer.wattloom_battery") == "idle")


def test_a_change_by_hand_wins_also_over_the_release(rig, opened):
    devices = opened()
    steer(devices, **ALL)
    eventually(lambda: rig.house.target_c == 21.5)
    settle(rig)
    devices.read(EVENING_S)
    rig.house.set(target_c=23, mode=NORMAL)
    settle(rig)
    for tick in (1, 2, 3):
        steer(devices, EVENING_S + 100 * tick, **ALL)
    assert "the battery was changed by hand, and is left alone" in as_english(devices.status.notes)
    assert str(devices.status) == "Pause the car"
    devices.close()
    assert "climate.living_room shows 23, and 20.5 is normal" in as_english(
        steer(opened(), heat_pump_c=21).notes
    )
    settle(rig)
    assert (rig.house.target_c, rig.house.mode) == (23, NORMAL)


def test_a_power_that_is_changed_by_hand_holds_for_two_hours_and_over_a_restart(rig, opened):
    devices = opened()
    steer(devices, battery_w=2_000)
    eventually(lambda: rig.house.mode == CHARGE)
    settle(rig)
    devices.read(EVENING_S)
    rig.house.set(set_point_w=500)
    settle(rig)
    steer(devices, EVENING_S + 100, battery_w=3_000)
    assert steer(opened(), battery_w=3_000).by_hand == ("battery",)
    assert rig.house.battery_w == 500
    assert rig.home_assistant.api.state("timer.wattloom_battery").attributes["duration"] == "2:00:00"


def test_a_device_that_ignores_its_set_point_is_named_and_left_in_peace(rig, opened, monkeypatch):
    monkeypatch.setattr("market.devices.home_assistant.read_back.READ_BACK_S", 0)
    monkeypatch.setattr("market.devices.home_assistant.read_back.WAIT_S", 0)
    rig.house.deaf.add("select.battery_mode")
    devices = opened()
    steer(devices, battery_w=2_000)
    settle(rig)
    faults = as_english(devices.read(EVENING_S + 10).faults)
    assert "battery_mode was set to Forced charge, and shows Self-consumption" in faults["battery"]
    steer(devices, EVENING_S + 20, battery_w=2_000)
    assert devices.status.set_points is None


def test_a_thermostat_that_takes_no_value_is_left_out_and_the_inverter_is_written_once(
    rig, opened, monkeypatch
):
    monkeypatch.setattr("market.devices.home_assistant.read_back.WAIT_S", 0)
    devices = opened()
    steer(devices, battery_w=0)
    eventually(lambda: state(rig, "select.battery_mode") == CHARGE)
    devices.read(EVENING_S)
    call = devices.link._api.call

    def refused(action, data, *rest):
        """Home Assistant itself refuses a target outside of the thermostat's range."""
        return call(action, data | {"temperature": 99} if "temperature" in data else data, *rest)

    monkeypatch.setattr(devices.link._api, "call", refused)
    for tick in range(1, 7):
        now = steer(devices, EVENING_S + 20 * tick, battery_w=0, heat_pump_c=21.5)
    assert now.left_out == ("heat_pump",)
    assert str(devices.status) == "Hold the battery"
    assert "the heat pump is left out" in as_english(devices.status.notes)[0]
    assert [each for each in rig.house.writes if "mode" in each[0]] == [("select.battery_mode", CHARGE)]


def test_battery_and_charger_pass_the_check_and_are_left_as_they_were(rig, opened, monkeypatch):
    monkeypatch.setattr("market.devices.check.POLL_S", 0.05)
    devices = opened()
    devices.household = msgspec.structs.replace(HOUSEHOLD, heat_pump=None)
    report = check_devices(devices)
    assert report.passed == ("battery", "car"), report
    assert [each.measured_w for each in report.steps] == [2_000, 0, -2_000, None, 0, 5_500, None]
    assert rig.house.is_forced is False
    assert rig.house.set_point_w == 0
    assert devices.status.unchecked == ()


def test_a_dry_run_writes_nothing(rig, opened):
    devices = opened(dry_run=True)
    steer(devices, **ALL)
    assert str(devices.status) == "Would charge the battery with 2.0 kW, pause the car, heat to 21.5 °C"
    assert devices.record([SettledSlot(0, 1, 1, 0)], slot_s=3_600, currency="EUR") == 0
    assert rig.house.writes == []
    assert state(rig, "timer.wattloom_battery") == "idle"


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        (
            lambda table: table.update(grid="sensor.gird_power"),
            r"no entity sensor.gird_power \(did you mean sensor.grid_power",
        ),
        (
            lambda table: table.update(grid="sensor.battery_level"),
            "sensor.battery_level has the unit %; choose",
        ),
    ],
)
def test_a_wrong_setting_is_named_and_nothing_stays_forced(rig, opened, change, sentence):
    with pytest.raises(DeviceError, match=sentence):
        steer(opened(change), **ALL)
    settle(rig)
    assert not rig.house.is_forced


@pytest.mark.parametrize(
    ("setting", "sentence"),
    [
        ("phases", "number.charger_current is a current; add `phases`"),
        ("switch", "made for other settings; install"),
    ],
)
def test_a_wrong_setting_of_the_charger_is_named_and_the_others_go_on(rig, opened, setting, sentence):
    steer(devices := opened(lambda table: table["car"].pop(setting)), **ALL)
    assert sentence in as_english(devices.status.notes)[0]
    eventually(lambda: (rig.house.battery_w, rig.house.target_c) == (2_000, 21.5))
    assert (rig.house.current_a, rig.house.charger) == (16, "ON")


def test_nothing_is_steered_while_the_automation_is_off(rig, opened):
    automation = {"entity_id": "automation.wattloom_release_battery"}
    rig.home_assistant.api.call("automation.turn_off", automation)
    try:
        with pytest.raises(DeviceError, match="wattloom_release_battery is switched off"):
            steer(opened().link, battery_w=2_000)
    finally:
        rig.home_assistant.api.call("automation.turn_on", automation)
    assert rig.house.writes == []


def test_a_wrong_clock_is_named_and_the_devices_are_released(rig, opened, monkeypatch):
    devices, real = opened(), time.time
    steer(devices, **ALL)
    monkeypatch.setattr("market.devices.links.time", type("Clock", (), {"time": lambda: real() + 7_200}))
    with pytest.raises(DeviceError, match=r"clock is 12\d minutes ahead of that of Home Assistant"):
        devices.read(EVENING_S + 10)
    settle(rig)
    assert not rig.house.is_forced


def test_an_expired_token_is_named_but_never_shown_and_a_new_one_needs_no_restart(
    rig, opened, tmp_path, capsys
):
    api, file = rig.home_assistant.api, tmp_path / "keys" / "home-assistant.token"
    with api.commands() as ask:
        expired = ask("auth/long_lived_access_token", client_name="Expired", lifespan=-1)
    file.write_text(expired)
    devices = opened()
    with pytest.raises(
        DeviceError, match=r"refuses the token: it is wrong, deleted or expired.*assistant\.token"
    ):
        devices.read(EVENING_S)
    with pytest.raises(DeviceError, match="refuses the token"):
        devices.record([SettledSlot(0, 1, 1, 0)], slot_s=3_600, currency="EUR")
    shown = f"{capsys.readouterr()} {devices.status!r}"
    assert "refuses the token" in as_english(devices.status.notes)[0]
    assert expired[-20:] not in shown
    file.write_text(rig.home_assistant.token)
    assert devices.read(EVENING_S).stored_wh == 5_000


def test_our_sensors_appear_by_discovery_and_go_with_the_agent(rig, opened):
    devices = opened()
    steer(devices, battery_w=-1_500)

    def shows(entity_id, value):
        devices.show(Figures(price_per_kwh=0.31, rebate=4.2))
        return state(rig, entity_id) == value

    eventually(lambda: shows("sensor.wattloom_price", "0.31") and shows("sensor.wattloom_rebate", "4.2"))
    eventually(lambda: shows("sensor.wattloom_status", "Discharge the battery with 1.5 kW"))
    eventually(lambda: shows("sensor.wattloom_car_set_point", "unknown"))
    assert rig.home_assistant.api.state("sensor.wattloom_price").unit == "EUR/kWh"
    devices.close()
    eventually(lambda: state(rig, "sensor.wattloom_price") == "unavailable")


def test_statistics_hold_whole_hours_and_follow_a_correction(rig, opened):
    def slots(hour, *energies_wh):
        """Buying costs 0.30 a kWh, and selling earns 0.10."""
        starts_s = range(EVENING_S + 3_600 * hour, EVENING_S + 3_600 * (hour + 1), 900)
        pairs = zip(starts_s, energies_wh, strict=False)
        return [SettledSlot(at_s, wh, wh * (300_000 if wh > 0 else 100_000), 10**7) for at_s, wh in pairs]

    def changes(name):
        """Return what the energy dashboard draws."""
        with rig.home_assistant.api.commands() as ask:
            period = {"start_time": "2026-03-01T00:00:00Z", "period": "hour", "types": ["change"]}
            found = ask("recorder/statistics_during_period", statistic_ids=[name], **period)
        return [round(row["change"], 6) for row in found[name]]

    def record(found):
        return devices.record(found, slot_s=900, currency="EUR")

    devices, first = opened(), [*slots(0, 500, 500, -200, 0), *slots(1, 250, 250, 250, 250), *slots(2, 9, 9)]
    assert [record(first), record(first), record(slots(800, 100, 100, 100, -400))] == [2, 0, 1]
    assert changes("wattloom:bought") == [1.0, 1.0, 0.3]
    assert record(slots(1, 1_000, 1_000, 0, -100)) == 1
    assert changes("wattloom:bought") == [1.0, 2.0, 0.3]
    assert changes("wattloom:sold") == [0.2, 0.1, 0.4]
    assert changes("wattloom:cost") == [0.3, 0.6, 0.09]
    assert changes("wattloom:income") == [0.02, 0.01, 0.04]
    assert changes("wattloom:rebate") == [0.04] * 3

    grid = {
        "stat_energy_from": "wattloom:bought",
        "stat_energy_to": "wattloom:sold",
        "cost_adjustment_day": 0,
    }
    money = {"stat_cost": "wattloom:cost", "stat_compensation": "wattloom:income"}
    with rig.home_assistant.api.commands() as ask:
        ask("energy/save_prefs", energy_sources=[{"type": "grid", **grid, **money}])
        assert ask("energy/validate")["energy_sources"] == [[]]


def test_candidates_come_likeliest_first_with_the_signs_of_the_energy_dashboard(rig):
    api = rig.home_assistant.api
    grid = {"type": "grid", "stat_rate": "sensor.grid_power", "cost_adjustment_day": 0}
    with api.commands() as ask:
        ask("energy/save_prefs", energy_sources=[grid])
    found = find_candidates(api, api.states())
    for device, entities in ENTITIES.items():
        for field, entity_id in entities.items():
            if f"{device}.{field}" in found:
                assert found[f"{device}.{field}"][0].entity_id == entity_id
    assert [(found[each][0].entity_id, found[each][0].positive) for each in ("grid", "sun")] == [
        ("sensor.grid_power", "import"),
        ("sensor.solar_power", None),
    ]
    assert found["battery.power"][0].positive is None


def test_solar_and_weather_forecasts_are_read_in_our_units(opened):
    forecasts = {"sun_forecast": ["sensor.east_roof", "sensor.west_roof"], "weather": "weather.home"}
    weather = opened(lambda table: table.update(forecasts)).weather(EVENING_S)
    assert weather.sun_w == ((EVENING_S, 1_800), (EVENING_S + 1_800, 200))
    assert (weather.outdoor_c, weather.cloud_share) == (((EVENING_S, 5),), ((EVENING_S, 0.75),))
    with pytest.raises(DeviceError, match=r"sensor\.solar_power is no solar forecast"):
        opened(lambda table: table.update(sun_forecast=["sensor.solar_power"])).weather(EVENING_S)


def test_home_assistant_releases_the_devices_when_it_returns_from_a_kill_with_stale_states(rig, opened):
    devices = opened()
    steer(devices, battery_w=2_000, car_w=0)
    eventually(lambda: rig.house.charger == "OFF")
    rig.house.set(target_c=12)  # for the holidays
    rig.home_assistant.kill()
    with pytest.raises(DeviceError, match="cannot be reached"):
        devices.read(EVENING_S + 10)
    rig.house.stale["select.battery_mode"] = NORMAL
    rig.house.set()
    rig.home_assistant.start()
    eventually(lambda: (rig.house.mode, rig.house.charger) == (NORMAL, "ON"))
    rig.house.stale.clear()
    settle(rig)
    steer(devices, EVENING_S + 20, battery_w=-1_000)
    eventually(lambda: rig.house.battery_w == -1_000)
    assert rig.house.target_c == 12


def checked_for_cooling(rig, opened, monkeypatch):
    """Put the thermostat in cooling mode, and return the devices and the time after a passed check."""
    monkeypatch.setattr("market.devices.check.POLL_S", 0.01)
    rig.house.set(thermostat="cool", target_c=24, indoor_c=24)
    settle(rig)
    devices, clock = opened(with_cooling, COOLED), itertools.count(EVENING_S - 86_400, 40)
    for at_s in (next(clock), *itertools.islice(clock, 20, 21)):
        assert "the cooling is not steered until" in as_english(steer(devices, at_s, heat_pump_c=23).notes)[0]
    report = check_devices(devices, now_s=lambda: next(clock))
    assert [(each.action, each.verdict) for each in report.steps] == [
        ("cool", "passed"),
        ("release", "passed"),
    ]
    assert rig.house.writes[:2] == [("climate.living_room", 22), ("climate.living_room", 24)]
    return devices


def test_an_agent_cools_a_room_before_the_dear_hours_and_the_automation_ends_that(rig, opened, monkeypatch):
    devices, room = checked_for_cooling(rig, opened, monkeypatch), OneMassHouse(25.4)
    ledger = StandaloneLedger(SlotCalendar(UTC, 3_600), read_tariff(EXAMPLE_TARIFF))
    agent, dear_s = Agent(COOLED, ledger, MemoryStore([COOLED]), devices), EVENING_S - 3 * 3_600
    cooled = {}
    for at_s in (dear_s - 3_600, dear_s):
        rig.house.set(indoor_c=round(room.indoor_c, 1))
        settle(rig)
        rig.house.set(outdoor_c=35)
        eventually(lambda: state(rig, "sensor.outdoor_temperature") == "35")
        agent.observe(at_s)
        plan_slot([agent], at_s)
        agent.steer(at_s)
        agent.observe(at_s + 900)  # the compressor's minimum times are over
        agent.steer(at_s + 900)
        assert abs(rig.house.target_c - agent.set_points.heat_pump_c) < 0.5, agent.faults
        power_w = min(max(room.needed_w(rig.house.target_c, 3_600, Conditions(35)), -2_000), 0)
        room.advance(3_600, power_w, Conditions(35))
        cooled[at_s] = power_w < 0
    assert list(cooled.values()) == [True, False]
    assert rig.house.target_c == 25.5
    rig.home_assistant.api.call("timer.finish", {"entity_id": "timer.wattloom_cooling"})
    eventually(lambda: rig.house.target_c == 24)
    assert {entity_id for entity_id, _ in rig.house.writes} == {"climate.living_room"}  # never the mode


def test_nothing_for_cooling_is_written_once_the_family_has_switched_to_heating(rig, opened, monkeypatch):
    devices = checked_for_cooling(rig, opened, monkeypatch)
    for at_s in (EVENING_S, EVENING_S + 900):
        steer(devices, at_s, heat_pump_c=23)
    assert rig.house.target_c == 23
    assert str(devices.status) == "Cool to 23.0 °C"
    devices.read(EVENING_S + 910)
    rig.house.set(thermostat="heat", target_c=21)
    settle(rig)
    rig.house.writes.clear()
    opened(with_cooling, COOLED).read(EVENING_S + 920)  # a new agent, which finds the timer running
    devices.close()
    settle(rig)
    assert rig.house.writes == []
    assert state(rig, "timer.wattloom_cooling") == "idle"


def test_an_air_conditioner_that_is_switched_off_and_on_is_steered_again(rig, opened, monkeypatch):
    devices = checked_for_cooling(rig, opened, monkeypatch)
    for at_s in (EVENING_S, EVENING_S + 900):
        steer(devices, at_s, heat_pump_c=22.5)
    assert rig.house.target_c == 22.5

    def switch(mode):
        rig.home_assistant.api.call(
            "climate.set_hvac_mode", {"entity_id": "climate.living_room", "hvac_mode": mode}
        )
        eventually(lambda: state(rig, "climate.living_room") == mode)

    switch("off")
    assert steer(devices, EVENING_S + 960, heat_pump_c=23).notes == ()
    assert rig.house.target_c == 22.5
    switch("cool")
    for at_s in (EVENING_S + 1_800, EVENING_S + 2_700):
        assert steer(devices, at_s, heat_pump_c=23).by_hand == ()
    assert rig.house.target_c == 23
    devices.close()
    assert rig.house.target_c == 24
