"""A meter says why it gets no registers. The broker is a stand-in that speaks MQTT 3.1.1."""

import socket
from contextlib import ExitStack

import pytest

from market.agents.ports import DeviceError
from market.home_app import meter_process
from market.smart_meter.errors import MeterError
from tests.releases.shell import run

SUBSCRIBE, GRANTED, REFUSED = 0x82, b"\x00", b"\x80"


@pytest.mark.parametrize(
    ("answer", "error", "told"),
    [
        (REFUSED, DeviceError, "refuses the subscription to wattloom/m-1/telemetry/#"),
        (GRANTED, MeterError, "no registers have come on wattloom/m-1/telemetry"),
    ],
)
def test_a_refused_subscription_and_a_silent_topic_are_reported(tmp_path, answer, error, told):
    folder = tmp_path / "meter"
    run("identity create-manufacturer", tmp_path / "acme", "--name", "acme")
    run("identity issue-meter", tmp_path / "acme", "--serial", "m-1", "--out", folder)
    with ExitStack() as stack:
        broker, market = stack.enter_context(socket.create_server(("127.0.0.1", 0))), socket.socket()
        stack.enter_context(market).bind(("127.0.0.1", 0))
        away = f"127.0.0.1:{market.getsockname()[1]}"
        (folder / "meter.toml").write_text(
            f'chain_id = "town"\ntime_zone = "UTC"\nslot_minutes = 15\ngateways = ["{away}"]\n'
            f'gateway_ca = "../acme/ca.pem"\nservices = [{{ address = "{away}", ca = "../acme/ca.pem" }}]\n'
            "allow_standstill = true\nmax_power_kw = 90\n"
            f'[mqtt]\nhost = "127.0.0.1"\nport = {broker.getsockname()[1]}\nsecurity = "none"\n'
        )
        process = meter_process._MeterProcess(folder, meter_process._read_settings(folder), None, stack)
        assert process._limits == (90, True, False)
        link = stack.enter_context(broker.accept()[0])
        stream = stack.enter_context(link.makefile("rb"))

        def receive():
            kind, length = stream.read(2)  # each packet here has fewer than 128 bytes
            return kind, stream.read(length)

        receive()
        link.sendall(b"\x20\x02\x00\x00")  # CONNACK
        kind, body = receive()
        assert kind == SUBSCRIBE
        link.sendall(b"\x90\x03" + body[:2] + answer)  # SUBACK
        link.sendall(b"\x32\x05\x00\x01x\x00\x01")  # a PUBLISH whose PUBACK shows that all has been read
        while receive()[0] != 0x40:
            pass
        process._heard_at_s -= 17 * 60
        with pytest.raises(error, match=told):
            process.count()
