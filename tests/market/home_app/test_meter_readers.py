"""The manual's `[reader]` tables turn the messages of Tasmota and DSMR-reader into signed days.

Tasmota's shape is from `SML_Show` in xsns_53_sml.ino. DSMR-reader's is from `publish_json_data` and the
default mapping in dsmr_mqtt; Django's encoder writes decimals as text.
"""

import json
import random
import re
import time
from contextlib import ExitStack
from datetime import UTC, datetime
from itertools import accumulate
from pathlib import Path
from types import SimpleNamespace

import msgspec
import pytest
from paho.mqtt import publish

from market.home_app import meter_process
from market.smart_meter.errors import MeterError, MeterUnusable
from market.smart_meter.reader_fields import ReaderFields, ReaderSettings
from tests.market.devices.rig import Mosquitto, eventually
from tests.releases.shell import run
from wattloom import DAY_S
from wattloom.ports import free_address

MANUAL = (Path(__file__).parents[3] / "docs/reference/market/readings.md").read_text()
TASMOTA, DSMR = re.findall(r"```toml\n(\[reader\].*?)```", MANUAL, re.DOTALL)


def tasmota(at_s, import_wh, export_wh):
    registers = f'"Total_in":{import_wh / 1_000:.4f},"Total_out":{export_wh / 1_000:.4f}'
    local = f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%dT%H:%M:%S}"
    return f'{{"Time":"{local}","SML":{{{registers},"Power_curr":412,"Meter_Id":"0a01454d48"}}}}'


def dsmr(at_s, import_wh, export_wh):
    fields = {"id": 7, "timestamp": f"{datetime.fromtimestamp(at_s, UTC):%Y-%m-%dT%H:%M:%SZ}"}
    for name, wh in (("delivered", import_wh), ("returned", export_wh)):
        fields[f"electricity_{name}_1"] = f"{wh // 3 / 1_000:.3f}"
        fields[f"electricity_{name}_2"] = f"{(wh - wh // 3) / 1_000:.3f}"
    return json.dumps(fields | {"electricity_currently_delivered": "0.412", "extra_device_delivered": None})


def meter_folder(tmp_path, reader, port=1883):
    folder, away = tmp_path / "meter", free_address()
    run("identity create-manufacturer", tmp_path / "acme", "--name", "acme")
    run("identity issue-meter", tmp_path / "acme", "--serial", "m-1", "--out", folder)
    (folder / "meter.toml").write_text(
        f'chain_id = "town"\ntime_zone = "UTC"\nslot_minutes = 15\ngateways = ["{away}"]\n'
        f'gateway_ca = "../acme/ca.pem"\nservices = [{{ address = "{away}", ca = "../acme/ca.pem" }}]\n'
        f'{reader}[mqtt]\nhost = "127.0.0.1"\nport = {port}\nsecurity = "none"\n'
    )
    return folder


@pytest.mark.long
@pytest.mark.parametrize(("reader", "message"), [(TASMOTA, tasmota), (DSMR, dsmr)], ids=["Tasmota", "DSMR"])
def test_a_day_of_a_readers_own_messages_is_signed_to_the_watt_hour(tmp_path, monkeypatch, reader, message):
    chance, midnight_s = random.Random(3), (int(time.time()) // DAY_S - 2) * DAY_S
    times_s = range(midnight_s - 1_800, midnight_s + DAY_S + 2_700, 900)
    drawn, fed = (
        list(accumulate((chance.randrange(400) for _ in times_s), initial=wh)) for wh in (7_000_301, 903)
    )
    clock = SimpleNamespace(time=time.time, monotonic=time.monotonic)
    monkeypatch.setattr(meter_process, "time", clock)
    mosquitto = Mosquitto(tmp_path / "mosquitto")
    folder = meter_folder(tmp_path, reader, mosquitto.port)
    with ExitStack() as stack:
        stack.callback(mosquitto.kill)
        mosquitto.start()
        settings = meter_process._read_settings(folder)
        process = meter_process._MeterProcess(folder, settings, None, stack)

        def send(*payloads):
            messages = [(settings.reader.topic, each) for each in payloads]
            publish.multiple(messages, hostname="127.0.0.1", port=mosquitto.port)

        eventually(lambda: send('{"SML":{"Power_curr":5,"In":7}}') or process._mistakes)
        assert "only SML.Power_curr, SML.In" in process._mistakes.pop()
        # Tasmota also publishes single values on the same topic.
        send('{"Time":"2026-01-01T00:00:00","SML":{"Power_curr":5}}')
        # Repetitions of that message may still arrive, so only accepted messages advance the clock.
        if settings.reader.time_field is None:
            clock.time = lambda: times_s[process._waiting.qsize()]
        send(*map(message, times_s, drawn, fed))
        eventually(lambda: process._waiting.qsize() == len(times_s))
        assert not any("only Time" in mistake for mistake in process._mistakes)
        process.count()
    signed = json.loads((folder / "signed" / f"{midnight_s}.json").read_text())
    assert signed["net_wh"] == [drawn[at + 1] - drawn[at] - fed[at + 1] + fed[at] for at in range(2, 98)]


@pytest.mark.parametrize(
    ("change", "told"),
    [
        ({"electricity_delivered_2": None}, "electricity_delivered_2 is not a meter reading"),
        ({"electricity_delivered_2": "NaN"}, "not a meter reading"),
        ({"electricity_delivered_2": "1,5"}, "not a meter reading"),
        ({"electricity_delivered_2": True}, "not a meter reading"),
        ({"electricity_returned_1": -1}, "not a meter reading"),
        ({"electricity_delivered_1": "0.000"}, "electricity_delivered_1 is 0"),
        ({"timestamp": "2026-10-25T02:30:00"}, "not a time with a UTC offset"),
    ],
)
def test_a_doubtful_field_is_named(change, told):
    reader = ReaderFields(msgspec.convert(msgspec.toml.decode(DSMR)["reader"], ReaderSettings))
    good = dsmr(1_800_000_000, 7_000_301, 903)
    assert reader.registers(good.encode()).values_wh == (7_000_301, 903)
    with pytest.raises(MeterError, match=told):
        reader.registers(json.dumps(json.loads(good) | change).encode())


@pytest.mark.parametrize(
    ("old", "new", "told"),
    [
        ("Total_out", "Total_in", "SML.Total_in twice"),
        ("tasmota", "+", "without wildcards"),
        ('"kWh" ', '"kW"', "unit"),
    ],
)
def test_a_mistake_in_the_table_is_named(tmp_path, old, new, told):
    with pytest.raises(MeterUnusable, match=told):
        meter_process._read_settings(meter_folder(tmp_path, TASMOTA.replace(old, new)))


def test_single_values_are_a_mistake_only_while_no_complete_message_arrives(monkeypatch):
    clock = SimpleNamespace(monotonic=lambda: 0)
    monkeypatch.setattr("market.smart_meter.reader_fields.time", clock)
    reader = ReaderFields(msgspec.convert(msgspec.toml.decode(TASMOTA)["reader"], ReaderSettings))
    single = b'{"Time":"2026-01-01T00:00:00","SML":{"Total_in":5}}'
    assert reader.registers(single) is None
    clock.monotonic = lambda: 900
    reader.registers(tasmota(0, 7_000, 900).encode())
    clock.monotonic = lambda: 1_500
    assert reader.registers(single) is None
    clock.monotonic = lambda: 2_000
    with pytest.raises(MeterError, match=r"no field SML\.Total_out"):
        reader.registers(single)
