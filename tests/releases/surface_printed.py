"""The shape of the JSON that commands print and write: each scenario runs real commands in an empty folder.

The stored lists are named after these command lines. Change a line only if the changelog names the break:
that the lines still run is part of the promise.
"""

import asyncio
import json
import re
import shlex
import subprocess
import sys
import time
from collections import defaultdict
from contextlib import ExitStack, chdir
from datetime import UTC, datetime, timedelta
from pathlib import Path
from tempfile import TemporaryDirectory
from threading import Thread

import structlog
from typer.testing import CliRunner

from tests.market.negotiation.folders import make_offer
from tests.market.simulation.replay.days import write_days
from tests.releases.surface_interfaces import Facts
from tests.releases.surface_printed_operators import founding, practice, upkeep
from wattloom.cli import app
from wattloom.logs import configure
from wattloom.ports import free_address, reserve_hundred

TIMEOUT_S = 120
TYPES = {bool: "boolean", int: "number", float: "number", str: "string", list: "array", dict: "object"}
DATA_IN_KEYS = re.compile(r"\d{4}[\d-]*|^\d+$")  # dates, and numbers of homes and invoices
TARIFF = "--tariff de-energy-sharing-2026"


class Shell:
    """Runs `wattloom`, and keeps the shapes of what it prints."""

    def __init__(self, stack: ExitStack) -> None:
        self.stack = stack
        self.shapes: Facts = defaultdict(set)

    def run(self, line: str, *, codes=(0,), until: str | None = None) -> str:
        """Run a command in this process; with `until`, again and again until it prints that."""
        ends_s = time.monotonic() + TIMEOUT_S
        while True:
            configure()  # as `main` does: the log stays out of stdout
            done = CliRunner().invoke(app, shlex.split(line), catch_exceptions=False)
            structlog.reset_defaults()  # the command may have sent the log to a stream that is closed now
            if done.exit_code in codes and (until or "") in done.stdout:
                return done.stdout
            assert until is not None, f"wattloom {line}:\n{done.output}"
            assert time.monotonic() < ends_s, f"wattloom {line}:\n{done.output}"
            time.sleep(0.2)

    def record(self, name: str, rest: str = "", *, file: str = "", **options) -> str:
        """Run `wattloom NAME REST`, and keep under `name` the shape of what it prints, or of a file."""
        flags = re.findall(r" --.*", name)
        text = self.run(f"{name.partition(' --')[0]} {rest}{''.join(flags) * (not file)}", **options)
        self._add(f"wattloom {name} $", json.loads(Path(file).read_text("utf-8") if file else text))
        return text

    def _add(self, subject: str, value: object) -> None:
        if value is None:  # says nothing about the type, and depends on the data
            self.shapes.setdefault(subject, set())
            return
        self.shapes[subject].add(f"gives {TYPES[type(value)]}")
        for key, each in value.items() if isinstance(value, dict) else ():
            self._add(f"{subject}.{DATA_IN_KEYS.sub('*', key)}", each)
        for each in value if isinstance(value, list) else ():
            self._add(f"{subject}[]", each)

    def serve(self, line: str, *, ready: str) -> None:
        """Start a server, which ends with the scenario."""
        command = [sys.executable, "-m", "wattloom", *shlex.split(line)]
        server = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.stack.enter_context(server)
        self.stack.callback(server.kill)
        said = ""
        while ready not in said:
            said += (more := server.stdout.readline())
            assert more, f"wattloom {line}:\n{said}"
        Thread(target=server.stdout.read, daemon=True).start()  # a full pipe would stop it


def shapes(scenario: str) -> Facts:
    with TemporaryDirectory() as folder, chdir(folder), ExitStack() as stack:
        shell = Shell(stack)
        SCENARIOS[scenario](shell)
    return dict(shell.shapes)


def _write_readings(day: str) -> None:
    """Write two days of a home that draws and one that feeds in, around a local day."""
    start = datetime.fromisoformat(day).replace(tzinfo=UTC) - timedelta(hours=12)
    times = [(start + timedelta(minutes=15 * slot)).isoformat() for slot in range(192)]
    rows = [f"{at},{home},{kwh}\n" for home, kwh in (("ann", "0.2,0"), ("bob", "0,0.1")) for at in times]
    Path("homes.csv").write_text("".join(["slot_start,home_id,load_kwh,pv_kwh\n", *rows]))


def _ledger(shell: Shell, **roles: str) -> str:
    """Serve a ledger of `north` with these members, and return its address."""
    shell.run("identity create-organisation north --name north")
    for name, role in roles.items():
        shell.run(f"identity issue-client north --name {name} --role {role} --out keys/{name}")
    shell.run("ledger init ledger --chain-id valley --organisation north")
    address = free_address()
    shell.serve(f"ledger serve ledger --address {address}", ready="serving")
    return address


def files(shell: Shell) -> None:
    shell.run("identity create-organisation north --name north")
    shell.run("identity create-organisation next --name north")
    shell.run("identity issue-client north --name ann --role home --out ann")
    shell.record("identity show --json", "ann/client.pem")
    shell.record("identity sign-successor", "north next/ca.pem")
    shell.run("identity create-manufacturer acme --name acme")
    shell.run("identity issue-meter acme --serial m-1 --out meter")
    shell.run("meter prepare meter --chain-id valley")
    shell.record("meter reading", "meter --slot-start-s 1800 --net-wh 900")
    Path("careless.py").write_text("RATE = 0.25\n")
    shell.record("lint-chaincode --json", "careless.py", codes=(1,))
    shell.record("loadtest size --json", "1000")
    _write_readings("2026-03-02")
    shell.record("readings check --json", "homes.csv")
    shell.record("tariff list --json")
    shell.record("tariff show --json", "de-energy-sharing-2026 --at 2026-03-02")
    shell.record("tariff bill --json", f"homes.csv {TARIFF} --period 2026-03-02")


def ledger(shell: Shell) -> None:
    address = _ledger(shell, ann="home", office="registrar")
    shell.run("identity create-manufacturer acme --name acme")
    shell.run("identity issue-meter acme --serial m-1 --out meter")
    shell.run("identity init service --organisation north --manufacturer acme/ca.pem")
    service = free_address()
    shell.serve(f"identity serve service --address {service}", ready="serving")
    at_service = f"--service {service} --tls-ca service/tls/tls-ca.pem"
    shell.run(f"identity enrol meter --out enrolled {at_service}")
    shell.record("identity list --json", f"--as keys/office {at_service}")
    ann = f"""--ledger {address} --as keys/ann '{{"party_id": "north.ann"}}'"""
    shell.record("submit --json --events", f"accounts:open {ann}")
    shell.record("query --json", f"accounts:statement {ann}")
    shell.record("account --json", f"--ledger {address} --as keys/ann")
    for command in ("status", "blocks", "verify"):
        shell.record(f"ledger {command} --json", "ledger")


def trades(shell: Shell) -> None:
    north, node = free_address(), free_address()
    shell.run(f"negotiate init backbone --server north={north}")
    shell.serve("negotiate serve backbone north", ready="serves at")
    asyncio.run(make_offer("ann", "bob", price_nano_per_wh=150_000))
    shell.record("negotiate list --json", "ann")

    address = _ledger(shell, admin="consortium-admin", bank="settlement-agent", ann="home", bob="home")
    gateway = f"--chain-id valley --gateway {address} --gateway-ca ledger/tls/tls-ca.pem"
    shell.run(f"""submit accounts:open --ledger {address} --as ann '{{"party_id": "north.ann"}}'""")
    money = '{"party_id": "north.ann", "amount_nano": 5000000000}'
    shell.run(f"submit accounts:mint --ledger {address} --as bank '{money}'")
    shell.run(f"hold init node {gateway} --as keys/bank --address {node} --amount-nano 1000000000")
    shell.run("hold register node --as keys/admin")
    shell.serve("hold serve node", ready="holding money")
    shell.run("hold open-term node --as keys/admin")
    for name in ("ann", "bob"):
        shell.run(f"purse init wallets/{name} {gateway} --as keys/{name}")
    shell.run("purse order wallets/ann --amount-nano 1000000000", until="")
    purse = shell.run("purse receive wallets/bob").strip()
    payment = shell.record("purse pay", f"wallets/ann --to {purse} --energy-wh 10 --price-nano-per-wh 200")
    Path("payment.json").write_text(payment)
    shell.record("purse check --json", "wallets/bob payment.json")
    shell.record("purse list --json", "wallets/ann")


def market(shell: Shell) -> None:
    shell.record("market replay --json", "--days 1 --homes 2 --to street")
    for command in ("status", "homes", "readings", "bills"):
        shell.record(f"market {command} --json", "street")
    shell.record("market bills --json --home home0001", "street")
    write_days(Path("measured"), days=9, homes=2)
    shell.record("market assess --json", "measured/homes.csv --battery-kwh 5 --jobs 1")


def network(shell: Shell) -> None:

    Path("spec.yaml").write_text(f"base_port: {reserve_hundred().start}\n")
    shell.record("network init --json", "town --spec spec.yaml")
    shell.stack.callback(shell.run, "network down town")
    shell.run("network up town")
    Path("action.json").write_text('{"type": "set_parameters", "market": {"gate_closure_s": 3600}}')
    shell.run("network propose town action.json --as north")
    for command in ("status", "readiness", "proposals"):
        shell.record(f"network {command} --json", "town", codes=(0, 1))
    shell.record("network hash-secret --json", "town --export town.secret")
    shell.run("network declare-readers town --as north")
    shell.record("network private-data --json", f"town {'0' * 64} --as north", codes=(0, 1))


def studies(shell: Shell) -> None:
    for name, rest in {
        "demo --figures": "--homes 2 --figures out.json",
        "auction --figures": "--homes 2 --figures out.json",
        "simulate homes --json": "--homes 3 --slots 4 --json out.json",
        "simulate linkability --figures": "--villages 1 --figures out.json",
    }.items():
        shell.record(name, rest, file="out.json")
    shell.record("compare --out", "--homes 2 --out compared", file="compared/comparison.json")
    shell.record(
        "simulate auction --out",
        "--users 20 --shares 50 --days 1 --out study",
        file="study/auction-study.json",
    )
    shell.record(
        "reproduce --out", "hvac-2020 --quick --homes 2 --out papers", file="papers/reproduction.json"
    )


SCENARIOS = {each.__name__: each for each in (files, ledger, trades, market, network, studies)}
SCENARIOS |= {each.__name__: each for each in (practice, upkeep, founding)}
