"""A new peer-to-peer market runs all three mechanisms in one process, and says what they lack."""

import json
import re
import subprocess
import sys
import time
from contextlib import closing, contextmanager
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest
from typer.testing import CliRunner

from chaincode.escrow.records import Term, TermRef
from market.holds.folder import HoldFolder
from market.households.household import Household
from market.service.backbone import BACKBONE
from market.service.duties.masked_session import prepares_plans
from market.service.health.mechanisms import mechanisms
from market.service.health.receipt_checks import RECEIPTS
from market.service.hold_node import HOLD_NODES
from market.smart_meter.receipt_messages import Readiness, ReceiptState
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.storage.own_servers import HOLD_NODE, offers_private_trades, runs_backbone, runs_hold_node
from market.storage.records.certified_meters import CertifiedMeter
from market.storage.settings import MOST_ADMM_HOMES
from wattloom.cli import app
from wattloom.ports import free_ports

TARIFF = """name: Own
source: a test
currency: EUR
time_zone: "{zone}"
valid_from: 2020-01-01
vat_percent: 20
charges: [{{name: Energy, part: energy, energy_from: utility, cents_per_kwh: 23}}]
feed_in: [{{cents_per_kwh: 7}}]
"""


def run(*words, code=0):
    done = CliRunner().invoke(app, list(map(str, words)))
    assert code is None or done.exit_code == code, done.output
    return done


def afternoon_zone():
    """Return a fixed time zone in which it is now between 14:00 and 16:00."""
    hours = (14 - datetime.now(UTC).hour + 11) % 24 - 11
    return f"{hours:+03d}:00"


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "tariff.yaml").write_text(TARIFF.format(zone=afternoon_zone()))
    run("market", "init", tmp_path / "town", "--tariff", tmp_path / "tariff.yaml", "--kind", "peer-to-peer")
    settings = tmp_path / "town" / "market.toml"
    ports = iter(free_ports(8))
    settings.write_text(re.sub(r"\b74[6-9]0\b", lambda _: str(next(ports)), settings.read_text()))
    return settings.parent


@contextmanager
def served(folder):
    command = [sys.executable, "-m", "wattloom", "market", "serve", str(folder)]
    with (folder.parent / "log").open("a") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            yield process
        finally:
            process.terminate()


def status(folder):
    found = json.loads(run("market", "status", folder, "--json", code=None).stdout)
    checks = {f"{each['part']}.{each['name']}": each for each in found["checks"]}
    return checks | {each["name"]: each for each in found["mechanisms"]}


def status_once(folder, wanted):
    """Return the status as soon as the named checks and mechanisms have the wanted states."""
    for _ in range(200):
        found = status(folder)
        if all(found.get(name, {}).get("state") == state for name, state in wanted.items()):
            return found
        time.sleep(1.5)
    raise AssertionError({name: found.get(name) for name in wanted})


def enrol_ready_meter(town, home):
    """Store a meter as the service does once the meter has reported its keys."""
    with closing(town.records()) as records:
        meter = CertifiedMeter(
            lfdi="ab" * 20,
            meter=records.household(home).meter,
            serial="m-1",
            manufacturer="acme",
            enrolled_s=int(time.time()),
            readiness=Readiness(ReceiptState.READY),
        )
        records.put_meters([(meter, [])])


def newest_term(folder):
    town = Town(folder)
    with endpoint_of(town).blocking_client(town.member("utility"), patience_s=30) as client:
        return client.evaluate("escrow:read_term", TermRef(), Term)


def test_a_new_market_takes_its_time_zone_from_its_tariff_and_turns_everything_on(folder):
    town = Town(folder)
    assert town.settings.time_zone == town.stated_tariff().time_zone
    assert town.settings.trading.coordination == "auto"
    assert runs_hold_node(town)
    assert runs_backbone(town)


def test_a_market_with_servers_of_its_own_gets_no_second_ones(folder):
    settings = folder / "market.toml"
    settings.write_text(
        settings.read_text().replace("# hold_node =", "hold_node =").replace("# backbone =", "backbone =")
    )
    for text in (settings.read_text(), settings.read_text().replace("private_trades = true", "")):
        settings.write_text(text)
        town = Town(folder)
        assert offers_private_trades(town)
        assert not runs_hold_node(town)
        assert not runs_backbone(town)


def test_a_sharing_market_runs_no_servers_and_a_wrong_host_leaves_no_folder(tmp_path):
    refused = run("market", "init", tmp_path / "town", "--host", "a b", code=2)
    assert "is not a DNS name" in refused.output
    run("market", "init", tmp_path / "town")
    assert not runs_hold_node(Town(tmp_path / "town"))
    assert not (tmp_path / "town" / "servers").exists()


@pytest.mark.long
def test_registering_before_the_ledger_runs_names_the_remedy(folder, monkeypatch):
    monkeypatch.setattr("market.commands.hold.ANSWER_S", 0.2)
    settings = folder / HOLD_NODE / "hold.yaml"
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", Town(folder).settings.ledger.address))
    refused = run("hold", "register", settings.parent, "--as", folder / "keys" / "bank", code=1)
    assert "wattloom market serve" in refused.output


@pytest.mark.long
@pytest.mark.timeout(600)
def test_one_process_plans_on_its_first_afternoon_and_keeps_its_node_through_a_kill(folder, tmp_path):
    homes = [f"{name},AT{number},2020-01-01" for number, name in enumerate(("ann", "bob", "carl"), 1)]
    (tmp_path / "homes.csv").write_text("\n".join(["home,meter,resident_since", *homes]))
    run("market", "import-homes", folder, tmp_path / "homes.csv", "--write")
    town = Town(folder)
    today = datetime.now(town.settings.zone).replace(hour=0, minute=0, second=0, microsecond=0)
    hours = [today - timedelta(minutes=15 * back) for back in range(96 * 3, 0, -1)]
    rows = [
        f"{at.isoformat()},AT{number},0.2,{0.8 * (number == 1 and 9 <= at.hour < 15)}"
        for number in (1, 2, 3)
        for at in hours
    ]
    (tmp_path / "past.csv").write_text("\n".join(["slot_start,home_id,load_kwh,pv_kwh", *rows]))
    run("market", "readings", folder, tmp_path / "past.csv")
    assert "wattloom market serve" in status(folder)["private_trades"]["sentence"]
    assert "not running" in run("market", "session", folder, code=1).output

    servers_are_up = {"market.hold_nodes": "ok", "market.backbone": "ok"}
    with served(folder) as process:
        found = status_once(folder, servers_are_up)
        assert found["private_trades"]["state"] == "not ready"
        assert "no home has a certified meter" in found["private_trades"]["sentence"]
        enrol_ready_meter(town, "ann")
        found = status_once(folder, {"private_trades": "ready"})
        assert "1 of 1 meters can sign receipts" in found["private_trades"]["sentence"]
        assert "only 0 of 3 families" in found["auction"]["sentence"]
        with closing(town.records()) as records:
            for home in ("ann", "bob", "carl"):
                records.change_household(home, agent_orders=True)
        assert "wattloom market session" in status(folder)["planning"]["sentence"]
        assert "3 homes plan to trade" in run("market", "session", folder).output
        status_once(folder, {"planning": "ready", "auction": "ready"})
        term = newest_term(folder)
        assert term.nodes == [HoldFolder(folder / HOLD_NODE).registration()]
        process.kill()

    (folder / "run" / "service.json").unlink()
    with served(folder):
        status_once(folder, servers_are_up | {"planning": "ready", "private_trades": "ready"})
        assert newest_term(folder) == term

    settings = folder / "market.toml"
    apart = f'hold_node = "{HOLD_NODE}"\nbackbone = "servers/backbone/backbone.yaml"\n#'
    settings.write_text(settings.read_text().replace("private_trades = true", apart))
    with served(folder):  # now the operator runs both servers apart, and has not started them
        found = status_once(folder, {"market.hold_nodes": "warning", "market.backbone": "warning"})
    assert "hold nodes do not answer: town" in found["private_trades"]["sentence"]
    assert "backbone servers do not answer: town" in found["private_trades"]["sentence"]


def test_private_trades_are_ready_once_the_servers_answer_and_a_meter_can_sign(folder, monkeypatch):
    town = Town(folder)
    monkeypatch.setattr(Town, "is_served", lambda _: True)
    meter = SimpleNamespace(meter="AT1", revoked_s=None, readiness=Readiness(ReceiptState.AWAITS_KEYS))
    records = SimpleNamespace(certified_meters=lambda: [meter])
    servers = [HOLD_NODES.ok("answer"), BACKBONE.ok("answer")]

    def private_trades(checks):
        return mechanisms(town, records, [Household(home="ann", meter="AT1")], checks, int(time.time()))[2]

    waiting = private_trades([*servers, RECEIPTS.ok("keys are expected from 19:00")])
    assert (waiting.state, waiting.sentence) == ("not ready", "keys are expected from 19:00")
    meter.readiness = Readiness(ReceiptState.READY)
    assert private_trades(servers).state == "ready"
    assert private_trades([]).state == "not ready"
    assert private_trades([servers[0], BACKBONE.warning("east is silent")]).sentence == "east is silent"


@pytest.mark.parametrize(
    ("coordination", "with_devices", "is_prepared"),
    [("auto", MOST_ADMM_HOMES, False), ("auto", MOST_ADMM_HOMES + 1, True), ("admm", 20_000, False)],
)
def test_the_market_leaves_admm_only_if_it_may_choose_and_has_too_many_devices(
    coordination, with_devices, is_prepared
):
    trading = SimpleNamespace(coordination=coordination)
    market = SimpleNamespace(settings=SimpleNamespace(trading=trading), plans_off_ledger=False)
    assert prepares_plans(market, SimpleNamespace(steered_rows=range(with_devices))) is is_prepared
