"""The real `wattloom meter run` is fed by the real mosquitto, and delivers to `wattloom market serve`."""

import json
import subprocess
import sys
import time
from contextlib import ExitStack, closing

import pytest
from paho.mqtt import publish
from typer.testing import CliRunner

from market.smart_meter.vouching import newest_epoch, waiting_key
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Client, Refused
from tests.market.devices.rig import Mosquitto, eventually
from tests.market.devices.support import TARIFF
from wattloom import DAY_S
from wattloom.cli import app
from wattloom.ports import free_address

pytestmark = pytest.mark.long

PROGRAM = (
    "import {} as module; module.ROUND_S = module.REPORTS_EVERY_S = 1; from wattloom.cli import main; main()"
)


def run(words, *, fails=False):
    done = CliRunner().invoke(app, words.split())
    assert bool(done.exit_code) == fails, done.output
    return " ".join(done.output.split())


def test_a_clerk_enrols_a_meter_which_then_signs_and_delivers_a_day_by_itself(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "flat.yaml").write_text(TARIFF)
    run("market init town --time-zone UTC --tariff flat.yaml")
    run("market add-home town anna --meter AT1")
    run("identity create-manufacturer acme --name acme")
    run("identity issue-meter acme --serial m-1 --out meter")
    settings = tmp_path / "town" / "market.toml"
    text = settings.read_text().replace("127.0.0.1:7460", free_address())
    settings.write_text(f'{text}[meters]\naddress = "{free_address()}"\n')
    assert "does not trust the manufacturer acme" in run(
        "market enrol-meter town anna meter/meter.pem", fails=True
    )
    assert "no manufacturer's root" in run("market trust-manufacturer town meter/meter.pem", fails=True)
    assert "meter-settings" in run("meter run meter", fails=True)
    run("market trust-manufacturer town acme/ca.pem")
    run("market enrol-meter town anna meter/meter.pem")
    run("market meter-settings town meter --mqtt-host 127.0.0.1")
    mosquitto, midnight_s = Mosquitto(tmp_path / "mosquitto"), (int(time.time()) // DAY_S - 2) * DAY_S
    with (tmp_path / "meter" / "meter.toml").open("a") as own:
        own.write(f'port = {mosquitto.port}\nsecurity = "none"\n')
    registers = [json.dumps({"at_s": midnight_s + 900 * slot, "import_wh": 125 * slot}) for slot in range(97)]

    with ExitStack() as stack:
        stack.callback(mosquitto.kill)
        mosquitto.start()
        log, records = stack.enter_context((tmp_path / "log").open("w")), Town(tmp_path / "town").records()
        stack.enter_context(closing(records))
        processes = []

        def start(words, module):
            command = [sys.executable, "-c", PROGRAM.format(module), *words.split()]
            processes.append(stack.enter_context(subprocess.Popen(command, stdout=log, stderr=log)))
            stack.callback(processes[-1].kill)

        def logged():
            assert [each.poll() for each in processes] == [None] * len(processes), (
                tmp_path / "log"
            ).read_text()
            return (tmp_path / "log").read_text()

        def send(*payloads):
            messages = [("wattloom/m-1/telemetry", each) for each in payloads]
            publish.multiple(messages, hostname="127.0.0.1", port=mosquitto.port)

        start("market serve town", "market.service.meters.service")
        start("meter run meter", "market.home_app.meter_process")
        eventually(lambda: "the meter runs" in logged())
        # A meter that subscribes in the middle of the registers would lack the day's beginning for good.
        eventually(lambda: send("nonsense") or "a message is left out" in logged())
        send(*registers)
        eventually(lambda: "a day is signed" in logged())
        eventually(lambda: "identity service started" in logged())
        [day] = eventually(lambda: logged() and records.signed_days(midnight_s)).values()
        assert day.reading.net_wh == [125] * 96
        eventually(lambda: records.certified_meters()[0].installed_for)
        town, lfdi = Town(tmp_path / "town"), day.reading.lfdi
        ledger = endpoint_of(town)
        with Client(
            ledger.addresses, ca_certificate=ledger.ca_certificate, identity=town.member("utility")
        ) as client:
            eventually(lambda: waiting_key(client, lfdi))
            eventually(lambda: records.certified_meters()[0].readiness.state == "awaits-witnesses")
            with pytest.raises(Refused):  # an epoch without witnesses would only delay the first keys
                newest_epoch(client)
        for each in reversed(processes):
            each.terminate()
            assert each.wait() == 0
    assert "anna AT1 acme m-1 installed" in run("market meters town")
    assert "is not between" in run("market revoke-meter town AT1 --from 2020-01-01", fails=True)
    run("market revoke-meter town AT1")
    assert json.loads(run("market meters town --json"))[0]["state"] == "revoked"
