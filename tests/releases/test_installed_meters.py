"""A `meter run` of the last release works with today's market, under the newest rules, beside two of today's.

All three are needed as witnesses, so today's meters get keys only if the old one does its part. The test
moves the clock over the waiting times of the first epoch.
"""

import json
from contextlib import ExitStack, closing, suppress

import pytest
from paho.mqtt import publish

from chaincode.api.versions import NEWEST_RULES
from chaincode.existence.records import EpochRef, MeterRef, Tally
from market.service.health.moment import CheckMoment
from market.service.health.receipt_checks import check_receipts
from market.smart_meter.receipt_messages import Readiness, ReceiptState
from market.smart_meter.vouching import newest_epoch
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Client, Refused
from tests.market.devices.rig import Mosquitto, eventually
from tests.market.devices.support import TARIFF
from tests.market.home_app.harness import ROOT
from tests.releases.installations import Installation, SharedClock
from wattloom import DAY_S
from wattloom.ports import free_address

pytestmark = pytest.mark.long

QUICK = (
    "import {} as module; module.ROUND_S = module.REPORTS_EVERY_S = 1; from wattloom.cli import main; main()"
)
METER, SERVICE = "market.home_app.meter_process", "market.service.meters.service"


def set_up(today, folder, mqtt_port):
    (folder / "flat.yaml").write_text(TARIFF)
    today.run("market init town --time-zone UTC --tariff flat.yaml")
    settings = folder / "town" / "market.toml"
    text = settings.read_text().replace("127.0.0.1:7460", free_address())
    settings.write_text(f'{text}[meters]\naddress = "{free_address()}"\n')
    today.run(
        *(f"market add-home town {home} --meter {home.upper()}" for home in ("old", "ann", "bob")),
        "identity create-manufacturer acme --name acme",
        "identity issue-meter acme --serial old --serial ann --serial bob --out meters",
        "market trust-manufacturer town acme/ca.pem",
        "market enrol-meter town meters/old/meter.pem meters/ann/meter.pem meters/bob/meter.pem",
        "market meter-settings town meters/old meters/ann meters/bob --mqtt-host 127.0.0.1",
    )
    for file in folder.glob("meters/*/meter.toml"):
        file.write_text(f'{file.read_text()}port = {mqtt_port}\nsecurity = "none"\n')


def test_an_old_meter_signs_days_witnesses_and_is_ready_for_receipts(tmp_path, last_release, monkeypatch):
    clock = SharedClock(tmp_path)
    today, old = Installation(ROOT, clock), Installation(last_release, clock)
    mosquitto = Mosquitto(tmp_path / "mosquitto")
    set_up(today, tmp_path, mosquitto.port)
    town, log = Town(tmp_path / "town"), tmp_path / "old.log"
    with ExitStack() as stack:
        stack.callback(mosquitto.kill)
        mosquitto.start()
        for installation, module, line in (
            (today, SERVICE, "market serve town"),
            (old, METER, "meter run meters/old"),
            (today, METER, "meter run meters/ann"),
            (today, METER, "meter run meters/bob"),
        ):
            output = log if installation is old else tmp_path / "today.log"
            output.touch()
            process = installation.start(["-c", QUICK.format(module), *line.split()], output)
            stack.callback(process.wait)
            stack.callback(process.kill)
        records = stack.enter_context(closing(town.records()))

        def send(*payloads):
            messages = [("wattloom/old/telemetry", each) for each in payloads]
            publish.multiple(messages, hostname="127.0.0.1", port=mosquitto.port)

        midnight_s = (int(clock.now_s()) // DAY_S - 2) * DAY_S
        eventually(lambda: send("nonsense") or "a message is left out" in log.read_text())
        send(*(json.dumps({"at_s": midnight_s + 900 * slot, "import_wh": 125 * slot}) for slot in range(97)))
        [day] = eventually(lambda: records.signed_days(midnight_s)).values()
        assert day.reading.net_wh == [125] * 96

        ledger = endpoint_of(town)
        reach = {"ca_certificate": ledger.ca_certificate, "clock": clock.now_s}
        client = stack.enter_context(Client(ledger.addresses, identity=town.member("registrar"), **reach))
        assert client.describe().rules_version == NEWEST_RULES

        def opened():
            with suppress(Refused):
                return newest_epoch(client)

        def tally():
            return client.evaluate("existence:read_tally", EpochRef(number=1), Tally)

        def move_past(time_s):
            clock.set(max(time_s + 2, clock.now_s()))
            with suppress(Refused):  # any transaction makes a block, which runs the timers
                client.submit("existence:dismiss", MeterRef(lfdi="0" * 40))

        def states():
            return {each.serial: each.readiness for each in records.certified_meters()}

        epoch = eventually(opened)
        assert epoch.starts_at_s - clock.now_s() <= 600
        eventually(lambda: sum(tally().requested.values()) == 3)
        eventually(lambda: states()["ann"] == Readiness(ReceiptState.AWAITS_KEYS, epoch.starts_at_s))
        move_past(epoch.requests_until_s)
        move_past(epoch.answers_until_s)
        outbox = town.path / "identity" / "outbox"
        eventually(lambda: len(list(outbox.glob("*.json"))) + tally().published == 3)
        move_past(epoch.starts_at_s - 60)
        eventually(lambda: tally().published == 3)
        move_past(epoch.starts_at_s)
        ready = Readiness(ReceiptState.READY)
        eventually(lambda: states() == {"old": ready, "ann": ready, "bob": ready})

        monkeypatch.setattr("market.service.health.receipt_checks.offers_private_trades", lambda _: True)
        moment = CheckMoment(town, int(clock.now_s()), True, None, None)
        stopped, receipts = check_receipts(moment, records, records.households())
    assert (stopped.state, receipts.state) == ("ok", "ok")
