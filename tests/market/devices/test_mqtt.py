"""Plain topics against the real mosquitto."""

import gc
import json
import os
import socket
import subprocess
import threading
import time
from contextlib import ExitStack, closing, suppress
from datetime import UTC
from itertools import chain, repeat
from unittest.mock import Mock

import pytest
from paho.mqtt import subscribe

from identity.tls import TlsAuthority
from market.agents.ports import DeviceError, SetPoints
from market.agents.wording import as_english
from market.devices.broker import Broker
from market.devices.check_report import CheckReport
from market.devices.guard import Guard
from market.devices.mqtt import MqttDevices
from market.devices.opening import open_devices
from market.devices.record import DeviceRecord
from market.devices.settings import BrokerSettings, DevicesSettings
from market.devices.solar_sensor import SolarSensor
from market.home_app import checking
from market.home_app.folder import HomeFolder
from market.households.household import HomeBattery, Household
from tests.market.devices.mqtt_bridge import RELEASE, Bridge
from tests.market.devices.rig import Mosquitto, eventually
from tests.market.devices.support import EVENING_S, HOUSEHOLD
from wattloom.ports import LOOPBACK

pytestmark = pytest.mark.long

READINGS = {"grid_w": 400, "battery_w": 0, "stored_wh": 5_000}


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def mosquitto(tmp_path, stack):
    broker = Mosquitto(tmp_path / "mosquitto")
    stack.callback(broker.kill)
    broker.start()
    return broker


@pytest.fixture
def bridge(mosquitto, stack):
    return stack.enter_context(closing(Bridge(mosquitto.port)))


def plain(mosquitto):
    return BrokerSettings(host=LOOPBACK, port=mosquitto.port, security="none")


@pytest.fixture
def devices(mosquitto, bridge, stack, tmp_path):
    settings = DevicesSettings(link="mqtt", mqtt=plain(mosquitto))
    return stack.enter_context(closing(open_devices(settings, HOUSEHOLD, folder=tmp_path, zone=UTC)))


def reported(bridge, devices, **readings):
    """Publish until the devices have the readings: a subscription may still be on its way."""
    readings = READINGS | readings

    def arrived():
        bridge.publish(readings)
        now = devices.read(EVENING_S)
        return now.grid_w == readings["grid_w"] and now

    return eventually(arrived)


def test_telemetry_comes_as_one_object_or_field_by_field_and_set_points_go_out(bridge, devices):
    assert reported(bridge, devices).stored_wh == 5_000
    bridge.publish(b"21.5", "wattloom/anna/telemetry/indoor_c")
    bridge.publish({"2026-03-02T19:00:00+01:00": 800}, "wattloom/anna/telemetry/sun_forecast")
    assert reported(bridge, devices, grid_w=401).indoor_c == 21.5
    assert devices.weather(EVENING_S).sun_w == ((EVENING_S, 800),)
    devices.apply(SetPoints(until_s=EVENING_S + 900, battery_w=-9_000))
    devices.close()
    eventually(lambda: len(bridge.heard) == 3)
    steered = RELEASE | {"battery_w": -5_000, "valid_s": 180}
    assert bridge.heard == [("wattloom/anna/set", each) for each in (RELEASE, steered, RELEASE)]


@pytest.mark.parametrize(
    ("payload", "sentence"),
    [
        ({"grid_kw": 1.2}, "the field 'grid_kw' is unknown (did you mean grid_w? Power is in W"),
        ({"grid_w": "1,2"}, 'grid_w cannot be "1,2"'),
        ({"grid_w": 1, "at_s": 86_400}, "ahead of that of the devices"),
        (b"\xff{", "it is malformed; publish a JSON object"),
        (b" " * 700_000, "more than 65536 bytes"),
        (b'{"grid_w":' + b"[" * 30_000, "was refused"),
    ],
    ids=["unit", "comma", "clock", "bytes", "size", "depth"],
)
def test_a_bad_message_is_named_and_changes_nothing(bridge, devices, payload, sentence):
    reported(bridge, devices)
    bridge.publish(payload)
    now = eventually(lambda: (now := devices.read(EVENING_S)).notes and now)
    assert now.grid_w == 400, now.notes
    assert sentence in as_english(now.notes)[0], now.notes
    assert reported(bridge, devices, grid_w=401).notes == ()


def test_a_home_that_floods_a_shared_connection_is_not_heard_for_a_while(
    mosquitto, bridge, stack, tmp_path, monkeypatch
):
    monkeypatch.setattr("market.devices.broker.WINDOW_S", 3_600)
    broker = stack.enter_context(closing(Broker(plain(mosquitto), tmp_path)))
    anna, bob = (MqttDevices(broker, home) for home in ("anna", "bob"))
    reported(bridge, anna)

    def bob_is_heard_after_anna(grid_w):
        bridge.publish({"grid_w": grid_w})
        bridge.publish({"grid_w": grid_w}, "wattloom/bob/telemetry")
        return bob.read(EVENING_S).grid_w == grid_w

    for _ in range(20):
        bridge.publish(json.dumps(READINGS).encode().ljust(60_000))
    eventually(lambda: bob_is_heard_after_anna(401))
    now = anna.read(EVENING_S)
    assert now.grid_w == 400
    assert bob.read(EVENING_S).notes == ()
    assert "too many messages come on wattloom/anna/telemetry" in as_english(now.notes)[0]

    monkeypatch.setattr("market.devices.broker.UNHEARD_S", -1)
    assert reported(bridge, anna, grid_w=402).notes == ()


def test_a_plug_state_that_expires_is_named(monkeypatch):
    clock = Mock(**{"monotonic.return_value": 0.0})
    monkeypatch.setattr("market.devices.mqtt.time", clock)
    broker = Mock(**{"is_limited.return_value": False, "topic.return_value": "telemetry"})
    link = MqttDevices(broker, "anna")
    deliver = broker.listen.call_args.args[1]
    deliver("telemetry/car_is_plugged_in", b"true", False)
    clock.monotonic.return_value = 121.0
    deliver("telemetry", b'{"grid_w": 400}', False)
    assert as_english(link.read(0).notes) == ("no car_is_plugged_in has come on telemetry in 120 s",)


@pytest.mark.parametrize(
    ("field", "last", "grid_w", "is_unknown"),
    [
        ("battery_w", 0, 400, True),
        ("sun_w", 2_000, 400, True),
        ("sun_w", 20, 400, False),
        ("sun_w", 20, -900, True),
    ],
)
def test_a_power_that_stays_away_is_unknown_unless_the_sun_has_set(
    monkeypatch, field, last, grid_w, is_unknown
):
    clock = Mock(**{"monotonic.return_value": 0.0})
    monkeypatch.setattr("market.devices.mqtt.time", clock)
    broker = Mock(**{"is_limited.return_value": False, "topic.return_value": "telemetry"})
    link = MqttDevices(broker, "anna")
    deliver = broker.listen.call_args.args[1]
    deliver(f"telemetry/{field}", str(last).encode(), False)
    clock.monotonic.return_value = 121.0
    deliver("telemetry/grid_w", str(grid_w).encode(), False)
    assert link.read(0).is_load_known is not is_unknown


def listening(monkeypatch, **options):
    """Return a link, the function that publishes a message to it, and its clock."""
    clock = Mock(**{"monotonic.return_value": 0.0})
    monkeypatch.setattr("market.devices.mqtt.time", clock)
    broker = Mock(**{"is_limited.return_value": False, "topic.return_value": "telemetry"})
    link = MqttDevices(broker, "anna", **options)
    deliver = broker.listen.call_args.args[1]
    return link, lambda **values: deliver("telemetry", json.dumps(values).encode(), False), clock


@pytest.mark.parametrize(
    ("last_w", "later_s", "is_known"), [(1_400, 10, False), (20, 10, True), (20, 19 * 3600, False)]
)
def test_a_solar_power_of_null_is_unknown_except_for_one_night(monkeypatch, last_w, later_s, is_known):
    link, publish, clock = listening(monkeypatch)
    publish(grid_w=600, sun_w=last_w)
    clock.monotonic.return_value = later_s
    publish(grid_w=600, sun_w=None)
    seen = link.read(0)
    assert seen.is_load_known == is_known
    assert as_english(seen.notes) == (() if is_known else ("sun_w has no value on telemetry",))


@pytest.mark.parametrize(
    ("has_sun", "had_values", "is_known"),
    [(None, True, False), (None, False, True), (True, False, False), (False, True, True)],
)
def test_a_restart_does_not_forget_the_solar_sensor(monkeypatch, tmp_path, has_sun, had_values, is_known):
    link, publish, _ = listening(monkeypatch, sun=SolarSensor(None, DeviceRecord(tmp_path)))
    publish(grid_w=600, sun_w=1_400 if had_values else None)
    assert link.read(0).is_load_known
    link, publish, _ = listening(monkeypatch, sun=SolarSensor(has_sun, DeviceRecord(tmp_path)))
    publish(grid_w=600)
    assert link.read(0).is_load_known == is_known


@pytest.mark.parametrize("values", [{}, {"battery_w": None, "stored_wh": None}])
def test_a_battery_that_has_never_given_a_value_is_unknown(monkeypatch, values):
    link, publish, _ = listening(monkeypatch)
    home = Household(home="anna", meter="m", battery=HomeBattery(capacity_kwh=10, power_kw=5))
    publish(grid_w=600, **values)
    assert Guard(link, home, zone=UTC).read(0).unavailable == ("battery_w", "stored_wh")


def link_with_message(monkeypatch, *, late_s):
    """Return a link that has just got a message whose `at_s` is `late_s` ago, and the link's clock."""
    now_s = time.time()
    clock = Mock(**{"monotonic.return_value": 0.0, "time.return_value": now_s})
    monkeypatch.setattr("market.devices.mqtt.time", clock)
    monkeypatch.setattr("market.devices.links.time", clock)
    broker = Mock(**{"is_limited.return_value": False})
    link = MqttDevices(broker, "anna")
    deliver = broker.listen.call_args.args[1]
    deliver("telemetry", json.dumps({"grid_w": 400, "at_s": now_s - late_s}).encode(), False)
    return link, clock


@pytest.mark.parametrize(("late_s", "age_s"), [(7, 10), (119, 122), (-119, 3)])
def test_a_value_is_dated_by_its_message_but_never_after_its_arrival(monkeypatch, late_s, age_s):
    link, clock = link_with_message(monkeypatch, late_s=late_s)
    clock.monotonic.return_value = 3.0
    assert link.read(0).ages_s == {"grid_w": age_s}


@pytest.mark.parametrize(("late_s", "valid_s"), [(30, 90), (119, 70), (-119, 120)])
def test_a_late_value_expires_sooner_but_outlasts_a_minute_with_any_clock(monkeypatch, late_s, valid_s):
    link, clock = link_with_message(monkeypatch, late_s=late_s)
    clock.monotonic.return_value = valid_s - 1
    assert link.read(0).grid_w == 400
    clock.monotonic.return_value = valid_s + 1
    with pytest.raises(DeviceError, match="no grid_w has come"):
        link.read(0)


def test_silence_releases_the_devices(bridge, devices, monkeypatch):
    reported(bridge, devices)
    devices.apply(SetPoints(until_s=EVENING_S + 60, battery_w=1_000))
    monkeypatch.setattr("market.devices.mqtt.FRESH_S", -1)
    with pytest.raises(DeviceError, match="no grid_w has come on wattloom/anna/telemetry"):
        devices.read(EVENING_S + 10)
    eventually(lambda: [each["battery_w"] for _, each in bridge.heard] == [None, 1_000, None])


def test_a_set_point_that_is_reported_is_read_back(bridge, devices, monkeypatch):
    assert devices.read_back("battery", is_release=False) == "none"
    reported(bridge, devices, battery_set_w=None)
    devices.apply(SetPoints(until_s=EVENING_S + 60, battery_w=1_000))
    assert devices.read_back("battery", is_release=False) == "pending"
    reported(bridge, devices, grid_w=401, battery_set_w=1_000)
    assert devices.read_back("battery", is_release=False) == "shown"
    monkeypatch.setattr("market.devices.mqtt.READ_BACK_S", -1)
    devices.read(EVENING_S)
    bridge.publish({"battery_set_w": None})
    assert eventually(lambda: devices.read(EVENING_S).left_out) == ("battery",)
    assert (
        "the battery was set to 1000, and battery_set_w reports normal mode"
        in as_english(devices.status.notes)[0]
    )
    eventually(lambda: bridge.heard[-1][1] == RELEASE)


def test_a_cooling_target_has_its_own_field_and_must_be_read_back(
    mosquitto, bridge, stack, tmp_path, monkeypatch
):
    broker = stack.enter_context(closing(Broker(plain(mosquitto), tmp_path)))
    link = MqttDevices(broker, "anna")
    assert reported(bridge, link, is_cooling=True, indoor_c=25).is_cooling
    link.apply(SetPoints(until_s=EVENING_S + 60, heat_pump_c=23))
    assert eventually(lambda: bridge.heard)[0][1] == RELEASE | {"cooling_c": 23, "valid_s": 60}
    monkeypatch.setattr("market.devices.mqtt.READ_BACK_S", -1)
    assert "cooling_set_c reports normal mode" in as_english(link.read(EVENING_S).faults)["heat_pump"]
    assert link.read_back("heat_pump", is_release=False) == "pending"
    assert reported(bridge, link, grid_w=401, cooling_set_c=23).faults == {}
    assert link.read_back("heat_pump", is_release=False) == "shown"


def until_it_fails(devices):
    while devices.read(EVENING_S):
        time.sleep(0.01)


def test_a_broker_that_is_away_is_named_and_no_set_point_waits_for_its_return(mosquitto, bridge, devices):
    reported(bridge, devices)
    mosquitto.kill()
    with pytest.raises(
        DeviceError, match=f"the MQTT broker at 127.0.0.1:{mosquitto.port} (has closed|cannot be)"
    ):
        until_it_fails(devices)
    with pytest.raises(DeviceError):
        devices.link.apply(SetPoints(until_s=EVENING_S + 60, battery_w=1_000))
    mosquitto.start()
    reported(bridge, devices, grid_w=401)
    devices.apply(SetPoints(until_s=EVENING_S + 60, battery_w=2_000))
    eventually(lambda: bridge.heard and bridge.heard[-1][1]["battery_w"] == 2_000)
    assert 1_000 not in [each["battery_w"] for _, each in bridge.heard]


def test_a_thousand_homes_share_a_connection_and_their_names_stay_text(mosquitto, bridge, stack, tmp_path):
    bridge.publish({"grid_w": 1, "sun_w": 999}, "wattloom/%2B/telemetry", retain=True)
    broker = stack.enter_context(closing(Broker(plain(mosquitto), tmp_path)))
    levels = {f"home-{number}": f"home-{number}" for number in range(1_000)}
    levels |= {"+": "%2B", "#": "%23", "a/telemetry": "a%2Ftelemetry", "%2B": "%252B", "Zoë": "Zo%C3%AB"}
    homes = {home: MqttDevices(broker, home) for home in levels}

    def all_have_their_own():
        for number, (home, level) in enumerate(levels.items()):
            if not homes[home]._values:
                bridge.publish({"grid_w": number}, f"wattloom/{level}/telemetry")
        return [each.read(0).grid_w for each in homes.values()] == list(range(len(homes)))

    eventually(all_have_their_own)
    assert homes["+"].read(0).sun_w == 0, "a retained message has no known age"
    homes["#"].release()
    eventually(lambda: bridge.heard == [("wattloom/%23/set", RELEASE)])


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ({}, None),
        ({"password_file": "wrong"}, "refuses the login .* check `user` and wrong"),
        ({"ca": "other.pem"}, "has a certificate that is not trusted"),
        ({"ca": "", "security": "none"}, "check .*`security`"),
    ],
)
@pytest.mark.filterwarnings(
    "ignore:unclosed <ssl.SSLSocket:ResourceWarning"
)  # paho, after a failed handshake
def test_tls_and_password_are_checked(tmp_path, stack, change, sentence):
    files = ["certfile server.pem", "keyfile server.key", "password_file passwords"]
    mosquitto, began_s = Mosquitto(tmp_path / "mosquitto", files), int(time.time()) - 60
    authority = TlsAuthority.create("Test", not_before_s=began_s)
    server = authority.issue_server([LOOPBACK], not_before_s=began_s)
    other = TlsAuthority.create("Other", not_before_s=began_s)
    contents = {
        "server.pem": server.certificate_pem,
        "server.key": server.key_pem,
        "ca.pem": authority.ca_pem,
    }
    for name, content in (
        contents | {"other.pem": other.ca_pem, "right": b"hunter2\n", "wrong": b"hunter3"}
    ).items():
        (mosquitto.folder / name).write_bytes(content)
    subprocess.run(
        [mosquitto.passwd, "-c", "-b", mosquitto.folder / "passwords", "town", "hunter2"], check=True
    )
    stack.callback(gc.collect)
    stack.callback(mosquitto.kill)
    mosquitto.start()
    fields = {"ca": "ca.pem", "user": "town", "password_file": "right"} | change
    settings = BrokerSettings(host=LOOPBACK, port=mosquitto.port, **fields)
    broker = stack.enter_context(closing(Broker(settings, mosquitto.folder)))
    broker._was_tried.wait()
    if sentence is None:
        broker.check()
    else:
        with pytest.raises(DeviceError, match=sentence):
            broker.check()


def test_a_check_waits_for_the_bridges_next_values(mosquitto, bridge, tmp_path, monkeypatch):
    folder = HomeFolder.create(tmp_path / "home")
    folder.settings_file.write_text(
        'portal = ""\ntariff = {time_zone = "UTC", cents_per_kwh = 30, feed_in_cents_per_kwh = 8}\n'
        "heat_pump = {cooling = {}}\n"
        '[devices]\nlink = "mqtt"\n'
        f'mqtt = {{host = "{LOOPBACK}", port = {mosquitto.port}, security = "none"}}'
    )
    readings = {"grid_w": 400, "indoor_c": 25}
    messages = chain([readings] * 5, repeat(readings | {"is_cooling": True}))

    class PublishingStop(threading.Event):
        def wait(self, timeout=None):
            bridge.publish(next(messages), "wattloom/home/telemetry")
            return super().wait(timeout)

    seen = []
    monkeypatch.setattr(
        checking, "check_devices", lambda devices, **_: seen.append(devices.read(EVENING_S)) or CheckReport()
    )
    checking.check_home(folder, stop=PublishingStop())
    assert [(each.indoor_c, each.is_cooling) for each in seen] == [(25, True)]


def test_a_reconnect_ends_the_old_session_so_that_its_will_cannot_come_later(mosquitto, stack, tmp_path):
    broker = stack.enter_context(closing(Broker(plain(mosquitto), tmp_path)))
    broker.check()
    # As after a router's restart, only our side sees the break: this copy keeps the old connection open.
    old = stack.enter_context(socket.socket(fileno=os.dup(broker._client.socket().fileno())))
    broker._client._last_msg_in = broker._client._ping_t = 1  # paho then misses the answer to a ping

    def is_closed_by_mosquitto():
        with suppress(BlockingIOError):
            return old.recv(1_000, socket.MSG_DONTWAIT) == b""

    eventually(is_closed_by_mosquitto)
    eventually(lambda: broker.check() is None)

    def status():
        return subscribe.simple(broker.online_topic, hostname=LOOPBACK, port=mosquitto.port).payload

    eventually(lambda: status() == b"online")
