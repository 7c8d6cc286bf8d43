"""The manual's way from an installed market to a verdict, and what a rehearsal must not take over."""

import shlex
import subprocess
import sys
import threading
import time
from types import NoneType

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from loadtest.commands import app
from loadtest.generator.process import RunFailed
from loadtest.report.records import Kind, read_report
from loadtest.testbed.control import ask_host, control_server
from loadtest.testbed.host import Host
from loadtest.testbed.rehearsal import Rehearsal
from loadtest.testbed.servers import serving
from loadtest.testbed.stage import running_stage
from loadtest.testbed.town import EVENING, copy_town, edit_settings
from market.billing.customers import Customer
from market.billing.invoicing.documents import read_issued
from market.households.household import Household
from market.local_time import local_time
from market.storage.early_session import ask_for_bills, take_bills_request
from market.storage.folder import Town
from market.storage.settings import TEMPLATE
from network.chain.block import Block
from network.client import Client
from tests.docs.pages import ROOT
from wattloom.ports import LOOPBACK, reserve_hundred

pytestmark = pytest.mark.long

TARIFF = """\
name: Valley spot
source: https://private.example/contract
currency: EUR
time_zone: Europe/Vienna
valid_from: 2020-01-01
vat_percent: 20
spot: {prices: "https://private.example/{token}", token_file: private.token, fallback_cents_per_kwh: 9}
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 7.5, spot_factor: 1}
  - {name: Grid, part: grid, energy_from: any, cents_per_kwh: 6}
feed_in:
  - {cents_per_kwh: 4}
"""
PRIVATE_SETTINGS = """
[databases]
views = "postgresql://private.example/views"
[mail]
host = "private.example"
sender = "energy@private.example"
[mqtt]
host = "private.example"
"""


@pytest.fixture(scope="module")
def real(tmp_path_factory):
    """A peer-to-peer market of six homes, whose ledger runs. All that is private has that word in it."""
    path = tmp_path_factory.mktemp("real") / "town"
    settings = TEMPLATE.substitute(
        organisation="valley",
        chain_id="valley",
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        address="127.0.0.1:1",
        kind="peer-to-peer",
    )
    town = Town.create(path, settings + PRIVATE_SETTINGS, now_s=int(time.time()))
    (path / "tariff.yaml").write_text(TARIFF)
    homes = [Household(home=f"private-{number}", meter=f"private-{number}") for number in range(6)]
    customers = {each.home: Customer(name="A private person") for each in homes}
    town.add_homes(homes, now_s=int(time.time()), customers=customers)
    with serving(town.ledger()) as (address, _process):
        file = path / "market.toml"
        file.write_text(edit_settings(file.read_text(), ledger={"address": address}))
        yield Town(path)


def manuals_commands():
    page = (ROOT / "docs/reference/operation/load-tests.md").read_text()
    block = page.split("## Rehearse on your servers")[1].split("```sh\n")[1].split("```")[0]
    commands = [shlex.split(line, comments=True)[2:] for line in block.splitlines()]
    return [command[: command.index("--host")] if "--host" in command else command for command in commands]


@pytest.fixture(scope="module")
def rehearsal(real):
    verb, market, folder = manuals_commands()[0]
    folders = [str(real.path.parent / each) for each in (market, folder)]
    ended = CliRunner().invoke(app, [verb, *folders, f"--base-port={reserve_hundred().start}"])
    assert ended.exit_code == 0, ended.output
    return Rehearsal(real.path.parent / folder)


def test_a_rehearsal_has_the_rules_and_size_of_its_market_and_nothing_private(real, rehearsal):
    plan = rehearsal.load_plan()
    town = Town(rehearsal.market_path)
    assert (plan.chain_id, len(plan.homes), len(plan.agents), plan.validators) == ("loadtest-valley", 6, 3, 1)
    assert town.settings.trading == real.settings.trading
    assert town.stated_tariff().charges == real.stated_tariff().charges
    assert (town.settings.mail, town.settings.mqtt) == (None, None)
    keys = [file.read_bytes() for file in real.path.rglob("*.key")]
    private = [b"private.example", b"private.token", b"private-0", b"private person", bytes(real.path), *keys]
    for file in filter(lambda path: path.is_file(), rehearsal.path.rglob("*")):
        content = file.read_bytes()
        assert not [each for each in private if each in content], file


def test_a_rehearsals_invoices_say_that_they_are_not_real(rehearsal):
    invoices = read_issued(Town(rehearsal.market_path).invoices)
    assert [each.utility.name for each in invoices] == ["LOAD TEST, DO NOT PAY - Rehearsal"] * 6


@pytest.mark.parametrize("hour", [0, 10, 11, 23])
def test_a_run_begins_in_the_evening_at_any_time_of_day(rehearsal, tmp_path, hour):
    now_s = 1_800_057_600 + hour * 3_600
    made = copy_town(rehearsal, tmp_path / "town", homes=6, now_s=now_s, has_session=True)
    assert f"{local_time(now_s, made.town.settings.zone):%F %H:%M}" == f"{made.today} {EVENING}"


def test_a_rehearsal_refuses_the_address_of_the_real_ledger(real, tmp_path):
    port = real.settings.ledger.address.rpartition(":")[2]
    ended = CliRunner().invoke(
        app, ["rehearse", str(real.path), str(tmp_path / "new"), f"--base-port={port}"]
    )
    assert ended.exit_code == 2
    assert "is a gateway of the real ledger" in ended.output
    assert not (tmp_path / "new").exists()


def test_a_market_without_enough_homes_is_asked_for_their_number(tmp_path):
    settings = TEMPLATE.substitute(
        organisation="valley",
        chain_id="valley",
        time_zone="Europe/Vienna",
        tariff="tariff.yaml",
        address="127.0.0.1:1",
    )
    town = Town.create(tmp_path / "town", settings, now_s=int(time.time()))
    (town.path / "tariff.yaml").write_text(TARIFF)
    town.add_homes([Household(home="ann", meter="ann")], now_s=int(time.time()))
    ended = CliRunner().invoke(app, ["rehearse", str(town.path), str(tmp_path / "new")])
    assert "has too few homes yet; give the number that you expect" in ended.output


def test_a_real_market_does_not_bill_at_a_load_tests_request(real):
    ask_for_bills(real)
    assert not take_bills_request(real)


def test_a_machine_obeys_only_a_run_of_its_own_rehearsal(rehearsal):
    plan = rehearsal.load_plan()
    with pytest.raises(RunFailed, match="does not answer; run `wattloom loadtest serve"):
        ask_host(plan, LOOPBACK, "stop", NoneType)
    with control_server(Host(rehearsal, LOOPBACK)) as server:
        threading.Thread(target=server.handle_request).start()
        with pytest.raises(RunFailed, match="serves another rehearsal"):
            ask_host(replace(plan, token="other"), LOOPBACK, "start_ledger", NoneType)


def test_a_second_run_is_refused_and_leaves_the_first_alone(rehearsal):
    host = Host(rehearsal, LOOPBACK)
    with control_server(host) as server:
        threading.Thread(target=server.serve_forever).start()
        try:
            ask_host(host.plan, LOOPBACK, "reserve", NoneType)
            for _attempt in range(2):  # a refused run must not release the machine
                with (
                    pytest.raises(RunFailed, match="another run is using this machine"),
                    running_stage(rehearsal, print, has_session=True),
                ):
                    pass
            ask_host(host.plan, LOOPBACK, "stop", NoneType)
            ask_host(host.plan, LOOPBACK, "reserve", NoneType)
        finally:
            server.shutdown()


def test_the_manual_leads_from_an_installed_market_to_a_verdict(real, rehearsal):
    folder = real.path.parent
    program = [sys.executable, "-m", "wattloom", "loadtest"]
    _rehearse, serve, run, size = manuals_commands()
    with subprocess.Popen([*program, *serve], cwd=folder, stderr=subprocess.PIPE, text=True) as machine:
        try:
            assert "waits for" in machine.stderr.readline()
            command = [*program, *run, "--seconds=1", "--users=4"]
            ended = subprocess.run(command, cwd=folder, capture_output=True, text=True)
        finally:
            machine.terminate()
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "These servers " in ended.stderr  # whether they suffice depends on this machine's disk
    [town] = read_report(folder / "loadtest.json").towns
    assert [check.detail for check in town.outcomes] == [
        "3 of 3 orders were accepted, 3 are in the book, and 50 of 50 Wh were traded",
        "the ledger has the bills of 6 of 6 homes",
    ]
    visits = {
        "/sign-in",
        "/market/orders",
        "/market/orders/withdraw",
        "/money/invoice/N.pdf",
        "/homes?q=HOME",
    }
    assert visits <= town.alone["view"].counts.requests.keys()
    assert all(town.session.usage.cpu_s(kind) > 0 for kind in (Kind.APPLICATION, Kind.SERVICE))
    sized = subprocess.run([*program, *size], cwd=folder, capture_output=True, text=True)
    assert sized.returncode == 0, sized.stderr
    assert "A peer-to-peer market on solo, in which 50 % of the homes" in sized.stdout
    assert [(each.name, each.validators, each.has_market) for each in town.machines] == [(LOOPBACK, 1, True)]
    assert not list(rehearsal.path.glob("wattloom-load-*"))
    roots = (real.ledger().tls_path / "tls-ca.pem").read_bytes()
    with Client(
        [real.settings.ledger.address], ca_certificate=roots, identity=real.member("auditor")
    ) as ledger:
        height = ledger.describe().height
        blocks = ledger.blocks(1, to_height=height) if height else ()
        assert not any(Block.decode(each.block).txs for each in blocks)
