"""An operator's whole way on one ledger, with the manual's commands: from a pilot to a consortium's invoice.

The pilot runs in June 2026 under libfaketime. The network continues on a test clock, which the test moves.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import closing, contextmanager
from datetime import UTC, date, datetime, timedelta
from decimal import ROUND_HALF_UP, Decimal
from pathlib import Path
from zoneinfo import ZoneInfo

import pytest

from chaincode.accounts.records import Account, Supply
from chaincode.api.records import decode
from chaincode.metering.records import HomeBill
from market.read_model.views import Views
from market.service.views import open_views
from market.storage.agenda import WAITS, Duty
from market.storage.folder import Town
from market.units import NANO
from network.consortium import processes
from network.consortium.governance import administrator_client
from network.consortium.layout import NetworkFolder
from network.state.store import STATE, Store
from tests.docs.pages import ROOT, Page
from tests.market.commands.market.support import FakeClock
from tests.network import packages
from tests.network.clock import move_clock
from tests.network.waiting import TIMEOUT_S, wait_for
from tests.releases.shell import ask, attempt, run
from tests.support.fixed_dates import FixedDay
from wattloom.ports import free_address, reserve_hundred

GUIDE = Page(ROOT / "docs/how-to/utility/move-to-network.md")
NETWORK_GUIDE = Page(ROOT / "docs/how-to/operator/network.md")
TUTORIAL = Page(ROOT / "docs/tutorials/consortium.md")

ZONE = ZoneInfo("Europe/Vienna")
FOUNDED, PILOT_DAY, MOVE_DAY = date(2026, 6, 28), date(2026, 6, 29), date(2026, 6, 30)
MOVED_AT = datetime(2026, 6, 30, 12, 30, tzinfo=ZONE)
RESTORED_AT = datetime(2026, 7, 5, 9, tzinfo=ZONE)
"""By then the bills of both days and the monthly invoice run are due."""


VOTERS = ("north", "east", "south")
HOMES = ("home0001", "home0002")

TARIFF = """\
name: Valley Power
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2026-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 25}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
feed_in:
  - {cents_per_kwh: 6}
"""
UTILITY = """\
utility:
  name: Valley Power
  address: [Main Street 1, 1010 Smalltown]
  iban: AT48 3200 0000 1234 5864
  vat_id: ATU12345675
"""
CUSTOMERS = """\
meter,name,address
M1,Ann,"Hill Road 1, 1010 Smalltown"
M2,Ben,"Hill Road 2, 1010 Smalltown"
"""
BEN_KWH = {PILOT_DAY: Decimal("0.2"), MOVE_DAY: Decimal("0.3")}
"""Ben's draw in each quarter hour. Ann exports 0.4 kWh in each from 9 to 14 o'clock, and else draws 0.1."""


def start_s(day):
    return int(datetime(day.year, day.month, day.day, tzinfo=ZONE).timestamp())


def deliver_readings(market, day):
    rows = ["meter,start,import_kwh,export_kwh"]
    for second in range(start_s(day), start_s(day + timedelta(days=1)), 900):
        start = datetime.fromtimestamp(second, ZONE)
        ann = "0,0.4" if 9 <= start.hour < 14 else "0.1,0"
        rows += [f"M1,{start.isoformat()},{ann}", f"M2,{start.isoformat()},{BEN_KWH[day]},0"]
    file = Path(market, "readings", f"{day}.csv")
    file.write_text("\n".join(rows) + "\n")
    os.utime(file, (0, 0))  # the service waits with a file that may still be growing


def community_cost_nano(day):
    """Return what both homes owe for a day. Ben takes all that he needs from Ann's 20 quarter hours."""
    shared_kwh = 20 * BEN_KWH[day]
    supplied_kwh = 76 * Decimal("0.1") + 96 * BEN_KWH[day] - shared_kwh
    fed_in_kwh = 20 * Decimal("0.4") - shared_kwh
    return int((25 * supplied_kwh + 3 * shared_kwh - 6 * fed_in_kwh) * NANO / 100)


@contextmanager
def started(command, log_name, environment=None):
    """Run a program until the context ends; yield a function that waits for a condition while it runs."""
    log = Path(log_name)
    with (
        log.open("w") as output,
        subprocess.Popen(command, env=environment, stdout=output, stderr=output) as process,
    ):

        def until(look, what):
            wait_for(lambda: process.poll() is not None or look(), what, every_s=0.5)
            assert process.poll() is None, log.read_text()

        try:
            yield until
        finally:
            process.terminate()
    assert process.returncode == 0, log.read_text()


@contextmanager
def serving(market, environment=None):
    """Run a market's service, and yield once its duties have begun."""
    command = [sys.executable, "-m", "wattloom", "market", "serve", market]
    log = Path(f"{market}.log")
    with started(command, log, environment) as until:
        until(lambda: "duties begin" in log.read_text(), f"{market} begins its duties")
        yield until


def has_done(market, duty, day):
    with closing(Town(Path(market)).records()) as records:
        entry = records.last_of(duty)
    return entry is not None and entry.subject_s == start_s(day) and entry.outcome != WAITS


@contextmanager
def views_of(market):
    with closing(open_views(Town(Path(market)))) as database:
        yield Views(database)


def shown_bills(views):
    """Return the read model's bills of June, by home and day."""
    return {
        (home, day): bill
        for home in HOMES
        for day in BEN_KWH
        for bill in views.bills(f"north.{home}", start_s(day), start_s(day) + 1)
    }


def pilots_clock():
    """Return a clock that the test can move while the pilot's service runs."""
    folder = Path("faketime").absolute()
    folder.mkdir()
    return FakeClock(folder / "clock")


def morning_of(day):
    """Return the time at which a `FixedDay` starts."""
    return datetime(day.year, day.month, day.day, 9, tzinfo=UTC)


def create_market(market, options=""):
    run(f"market init {market} --tariff tariff.yaml {options}")
    Path(market, "customers.yaml").write_text(UTILITY)
    run(f"market import-homes {market} customers.csv --write")


def create_pilot(folder):
    """Run in a process of its own, on the day of the founding."""
    os.chdir(folder)
    create_market("town", "--organisation north")


def bill_on_own_ledger():
    """Bill the pilot's first day, and write its proof; return the genesis hash for that proof."""
    Path("tariff.yaml").write_text(TARIFF)
    Path("customers.csv").write_text(CUSTOMERS)
    FixedDay(FOUNDED).call(create_pilot, Path.cwd())
    settings = Path("town/market.toml")
    settings.write_text(settings.read_text().replace("127.0.0.1:7460", free_address()))
    clock = pilots_clock()
    clock.set(morning_of(FOUNDED))
    with serving("town", clock.environment) as until, views_of("town") as views:
        deliver_readings("town", PILOT_DAY)
        clock.set(morning_of(MOVE_DAY))
        until(lambda: has_done("town", Duty.BILL, PILOT_DAY), "the pilot bills its first day")
        until(lambda: len(shown_bills(views)) == len(HOMES), "the read model has the bills")
        FixedDay(MOVE_DAY).call(write_pilots_proof, Path.cwd())
    return json.loads(attempt("market status town --json").stdout)["genesis_hash"]


def write_pilots_proof(folder):
    """Run in a process of its own, by the pilot's clock."""
    os.chdir(folder)
    run(f"market proof town --home home0002 --period {PILOT_DAY} --to pilot-proof.json")


def move_as_the_guide_says(first_port):
    """Run the guide's blocks, which are indented in its list, with free ports and a test clock."""
    text = re.sub(r"\b75(\d\d)\b", lambda port: str(first_port + int(port[1])), GUIDE.text)
    for language, block in re.findall(r"(?ms)^   ```(\w+)[^\n]*\n(.*?)^   ```", text):
        lines = [line.strip() for line in block.splitlines()]
        if language == "yaml":
            clock = f"market_clock: {{start: {MOVED_AT.isoformat()}}}"
            Path("consortium.yaml").write_text("\n".join([*lines, clock]))
        elif language == "toml":
            settings = Path("town/market.toml")
            settings.write_text(settings.read_text().replace("[ledger]", "\n".join(["[ledger]", *lines])))
        else:
            for line in lines:
                run_line(line)


def run_line(line):
    program, _, arguments = line.partition(" ")
    if program == "cp":
        shutil.copy(*arguments.split())
    else:
        assert program == "wattloom", line
        run(arguments, *(["--ready-within", 240] if arguments.startswith("network up") else []))


def vote_for(action):
    number = re.search(r"(?m)^proposal (\d+)", run(f"network propose valley {action} --as north"))[1]
    answers = [run(f"network vote valley {number} --as {voter}") for voter in VOTERS]
    assert f"proposal {number} is executed" in answers[-1]


def take_the_tutorials_vote(admin):
    before = admin.evaluate("governance:read_parameters", None, dict)["market"]
    vote_for(re.search(r"propose valley (set_parameters .*?) --as", TUTORIAL.text)[1])
    after = admin.evaluate("governance:read_parameters", None, dict)["market"]
    assert after == before | {"gate_closure_s": 3_600} != before


def vote_for_plugin(admin):
    """Return the height from which the plug-in works."""
    run("network readiness valley --declare")
    height = admin.describe().height + 60
    action = {"type": "upgrade", "plugins": {"board": 1}, "from_height": height}
    Path("action.json").write_text(json.dumps(action))
    vote_for("action.json")
    return height


def admit_second_utility(first_port):
    """Admit hill, and start its market on the members' gateways. Its own node would only cost CPU time."""
    run("network invite valley --out invitation.json")
    node = f"--host 127.0.0.1 --first-port {first_port + 40}"
    applied = run(f"network apply hill invitation.json --organisation hill {node}")
    fingerprint = re.search(r"(?m)^fingerprint (\S+)", applied)[1]
    for voter in VOTERS:
        run(f"network admit valley hill/hill.application.json --fingerprint {fingerprint} --as {voter}")
    vote_for(re.search(r"propose north (set_issuing_limit .*?) --as", NETWORK_GUIDE.text)[1])
    gateway = f"--gateway 127.0.0.1:{first_port + 10} --gateway-ca valley/tls/tls-ca.pem"
    create_market("hill-town", f"--organisation hill {gateway} --authority hill/organisations/hill")
    with serving("hill-town") as until, views_of("hill-town") as views:
        until(lambda: views.period(start_s(MOVE_DAY + timedelta(days=2))), "hill's market opens its days")
        assert [each.party_id for each in views.homes()] == [f"hill.{home}" for home in HOMES]


def be_refused_a_load_test(first_port):
    """Run plain Locust, which must leave a ledger alone that people trade on."""
    command = [
        *(sys.executable, "-m", "locust", "-f", run("loadtest locustfile orders").strip()),
        *("--headless", "--users", "1", "--host", f"127.0.0.1:{first_port + 20}"),
        *("--ledger", "valley", "--organisation", "valley/organisations/south"),
    ]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert ended.returncode == 1
    assert "was not made for load tests" in ended.stderr


def restore_without_read_model():
    """Restore the backup on a later day, as if the market's machine had been lost."""
    Path("town/keys/backup.key").rename("printed.key")
    shutil.rmtree("town")
    move_clock(Path("valley"), int(RESTORED_AT.timestamp()), member="north")
    run("market restore backup.tar.gz restored --take-over --last-invoice 0 --key printed.key")
    for file in Path("restored").glob("views.db*"):
        file.unlink()


def bill_and_invoice_june():
    """Let the restored market catch up, write each home's proof, and return the read model's bills."""
    deliver_readings("restored", MOVE_DAY)
    with serving("restored") as until, views_of("restored") as views:
        until(lambda: has_done("restored", Duty.INVOICES, date(2026, 6, 1)), "June's invoices are written")
        until(lambda: sum(bool(each.paid) for each in shown_bills(views).values()) == 4, "its bills are paid")
        for home in HOMES:
            run(f"market proof restored --home {home} --period 2026-06 --to {home}.json")
        return shown_bills(views)


def stored_rows(node, prefix, kind):
    with Store(node.state_path, read_only=True) as store, store.snapshot() as view:
        return [decode(value, kind) for key, value in view.items(STATE) if key.startswith(prefix)]


def check_ledger(node, shown):
    """Compare a node's accounts and bills with the read model and the meters; return June's debts by home."""
    accounts = {each.party_id: each for each in stored_rows(node, b"accounts\0account/", Account)}
    [supply] = stored_rows(node, b"accounts\0supply", Supply)
    assert sum(each.total_nano for each in accounts.values()) == supply.total_nano

    bills = stored_rows(node, b"metering\0bill/", HomeBill)
    for party_id in (f"north.{home}" for home in HOMES):
        paid_nano = sum(each.paid_nano for each in bills if each.party_id == party_id)
        assert accounts[party_id].credit_limit_nano - accounts[party_id].total_nano == paid_nano

    amounts_nano = {(each.party_id, each.slot_start_s): each.amount_nano for each in bills}
    for (home, day), bill in shown.items():
        assert bill.amount_nano == bill.paid_nano == amounts_nano[f"north.{home}", start_s(day)]
        assert bill.billed.is_before_move == (day == PILOT_DAY)
    for day in BEN_KWH:
        assert sum(shown[home, day].amount_nano for home in HOMES) == community_cost_nano(day)
    return {home: sum(shown[home, day].amount_nano for day in BEN_KWH) for home in HOMES}


def check_invoices_and_proofs(owed_nano):
    """Each home has one invoice for both days. VAT is on all that Ben owes, and on what Ann has drawn."""
    taxed_nano = {"home0001": 2 * 76 * Decimal("0.1") * 25 * NANO / 100, "home0002": owed_nano["home0002"]}
    invoices = ask("market invoices restored --list")
    assert sorted((each["home"], each["month"]) for each in invoices) == [(h, "2026-06-01") for h in HOMES]
    for invoice in invoices:
        home = invoice["home"]
        gross_nano = owed_nano[home] + Decimal("0.2") * taxed_nano[home]
        assert invoice["due_cents"] == (100 * gross_nano / NANO).to_integral_value(ROUND_HALF_UP)
        proven = ask(f"bill check {home}.json --genesis valley/genesis.json")
        assert (proven["wrong"], proven["unproven"]) == ([], [])
        assert proven["total_nano"] == owed_nano[home]
        assert proven["invoice"]["total_cents"] == proven["invoice_cents"] == invoice["due_cents"]


@pytest.fixture
def network(tmp_path, monkeypatch):
    """The folder of the network that is to come. Its nodes will find a plug-in."""
    monkeypatch.chdir(tmp_path)
    packages.install(tmp_path / "site", "board", board_one=packages.contract())
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"), prepend=os.pathsep)
    folder = NetworkFolder(tmp_path / "valley")
    yield folder
    if folder.genesis_path.exists():
        processes.stop(folder.nodes())


@pytest.mark.usefixtures("engine_program")
def test_a_pilot_grows_into_a_consortium_and_its_money_is_right(network):
    pilots_hash = bill_on_own_ledger()
    first_port = reserve_hundred().start
    move_as_the_guide_says(first_port)
    with serving("town") as until, views_of("town") as views, administrator_client(network, "north") as admin:
        until(lambda: has_done("town", Duty.SESSION, MOVE_DAY + timedelta(days=1)), "a session is held")
        take_the_tutorials_vote(admin)
        plugin_height = vote_for_plugin(admin)
        admit_second_utility(first_port)
        be_refused_a_load_test(first_port)
        until(lambda: admin.describe().height >= plugin_height, "the plug-in begins")
        assert admin.submit("board:say", {"word": "hello"}, dict).result == {"word": "hello"}
        assert len(shown_bills(views)) == len(HOMES)
        run("market backup town --to backup.tar.gz")
    restore_without_read_model()
    shown = bill_and_invoice_june()
    run("network down valley")

    owed_nano = check_ledger(network.nodes()[0], shown)
    check_invoices_and_proofs(owed_nano)
    earlier = ask(f"bill check pilot-proof.json --genesis {pilots_hash}")
    assert earlier["total_nano"] == shown["home0002", PILOT_DAY].amount_nano
