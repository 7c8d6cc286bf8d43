"""Homes, meter, hold node and ledger are killed at random instants; no money is lost or paid twice."""

import json
import random
import subprocess
import sys
import time
from collections import Counter
from contextlib import contextmanager, suppress

import pytest

from chaincode.accounts.records import Account, Party
from identity.tls import TlsAuthority
from market.commands import hold as node_commands
from market.commands import purse as commands
from market.holds.folder import HoldFolder
from network.client import Client, connect
from tests.market.holds.support import UNIT, make_node, make_wallet, run, vouched_meter
from tests.market.holds.town import NodeProcess
from tests.market.smart_meter import town as meters
from tests.market.smart_meter.town import running_town, wait_until
from tests.network.community import WEALTH_NANO
from tests.network.waiting import TIMEOUT_S, wait_for
from wattloom.ports import free_address
from wattloom.processes import end_children_with_this_process

PRICE_NANO, ENERGY_WH = 1_000, 10


class LedgerProcess:
    """A solo ledger with its gateway, which can be killed and started again."""

    @contextmanager
    def running(self, folder):
        """Run a ledger's folder, and yield its address."""
        self.folder, self.address = folder, free_address()
        end_children_with_this_process()
        self.start()
        try:
            self.wait()
            yield self.address
        finally:
            self.kill()

    def start(self):
        command = [sys.executable, "-m", "wattloom", "ledger", "serve", str(self.folder.path)]
        self.process = subprocess.Popen(
            [*command, "--address", self.address], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL
        )

    def wait(self):
        """Return once the gateway answers."""
        ca_pem = TlsAuthority.load(self.folder.tls_path).ca_pem
        connect([self.address], ca_certificate=ca_pem, patience_s=TIMEOUT_S).close()

    def kill(self):
        self.process.kill()
        self.process.wait()


class Killer:
    """Runs a command `tries` times with kills at random instants, and then once in peace.

    Each time it kills one of the servers, which starts again at once, and the command itself. A command's
    first call is left in peace, and measures how long it takes.
    """

    def __init__(self, draw, tries, **servers):
        self._draw, self._tries, self._servers = draw, tries, servers
        self.killed, self._usual_s = Counter(), {}

    def run(self, *words):
        name = " ".join(words[:2])
        for _ in range(self._tries if name in self._usual_s else 0):
            first_s, last_s = sorted(self._draw.uniform(0, self._usual_s[name]) for _ in range(2))
            with self._started(words) as process:
                if self._runs_for(process, first_s):
                    self._kill_server(self._draw.choice([*self._servers]))
                if self._runs_for(process, last_s - first_s):
                    process.kill()
                    self.killed[name] += 1
        for server in self._servers.values():
            server.wait()
        began_s = time.monotonic()
        with self._started(words) as process:
            told, errors = process.communicate()
        assert process.returncode == 0, errors
        self._usual_s[name] = time.monotonic() - began_s
        return told

    def _started(self, words):
        command = [sys.executable, "-m", "wattloom", *map(str, words)]
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def _runs_for(self, process, seconds):
        with suppress(subprocess.TimeoutExpired):
            process.wait(seconds)
        return process.returncode is None

    def _kill_server(self, name):
        self._servers[name].kill()
        self._servers[name].start()
        self.killed[name] += 1


@pytest.mark.parametrize(
    ("trades", "tries", "kills", "ledger_kills"),
    [(2, 2, 2, 1), (10, 3, 200, 50)],
)
def test_trades_survive_kills(tmp_path, trades, tries, kills, ledger_kills):
    ledger = LedgerProcess()
    with running_town(tmp_path, accounts=("ann", "bob"), run_ledger=ledger.running) as town:
        folder, _ = make_node(town)
        ann, bob = make_wallet(town, "ann"), make_wallet(town, "bob")
        node = NodeProcess(HoldFolder(folder))
        try:
            killer = Killer(random.Random(1), tries, ledger=ledger, node=node)
            trade(town, folder, killer, ann, bob, trades=trades)
        finally:
            node.kill()
    assert killer.killed.total() >= kills, killer.killed
    assert killer.killed["ledger"] >= ledger_kills, killer.killed


def trade(town, folder, killer, ann, bob, *, trades):
    with town.office() as office:
        meter = vouched_meter(town, office)
        run(node_commands.app, "register", folder, "--as", town.path / "admin")
        run(node_commands.app, "open-term", folder, "--as", town.path / "admin")
        next(office.events(1, contract="escrow", name="series_opened"))
        meters.run("reading", meter, "--slot-start-s", 0, "--net-wh", 1_000)
        for _ in range(trades):
            killer.run("purse", "order", ann, "--amount-nano", UNIT, "--wait-s", 0)
            list_filled(ann)
            payee = run(commands.app, "receive", bob).strip()
            terms = "--energy-wh", ENERGY_WH, "--price-nano-per-wh", PRICE_NANO, "--lasts-s", 1
            payment, receipt = town.path / "payment.json", town.path / "receipt.json"
            payment.write_text(killer.run("purse", "pay", ann, "--to", payee, *terms))
            checked = json.loads(killer.run("purse", "check", bob, payment, "--json"))
            signed = killer.run(
                *("meter", "receipt", meter, "--epoch", 1, "--subject", checked["subject"]),
                *("--contract", "escrow", "--energy-wh", ENERGY_WH, "--starts-at-s", 0, "--ends-at-s", 1_800),
            )
            receipt.write_text(signed)
            wait_until(office, int(time.time()) + 2, 1)
            killer.run("purse", "settle", bob, payment, receipt)
    with Client([town.address], identity=town.community.member("ann", "home"), **town.reach) as client:
        left_nano = client.evaluate("accounts:statement", Party(party_id="hills.ann"), Account).free_nano
    price_nano = ENERGY_WH * PRICE_NANO
    assert [purse["has_nano"] for purse in list_filled(bob)] == [price_nano] * trades, "each is paid once"
    purses = list_filled(ann)
    assert left_nano + sum(purse["has_nano"] for purse in purses) == WEALTH_NANO - trades * price_nano, (
        "what was not paid is still there"
    )


def list_filled(wallet):
    """Return a home's purses once all are signed, so that none of its money waits for ever."""

    def look():
        purses = json.loads(run(commands.app, "list", wallet, "--look", "--json"))
        return purses if all(purse["state"] == "ready" for purse in purses) else None

    return wait_for(look, "all purses are ready")
