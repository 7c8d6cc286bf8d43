"""A town on a fast clock, whose ledger, service, portal and agents are the real commands, a process each.

    with fast_town(folder, homes=4, days=1, speed=600) as town:
        agent = town.pair("home0001")       # simulated devices; or devices=rig.settings
        agent.start()
        town.service.wait()                 # until the last day is billed

The clock begins at the midnight before the first session, and waits for nobody. Processes listen on loopback,
and end with the thread that has started them.
"""

import os
import re
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, closing, contextmanager
from datetime import timedelta
from http.cookiejar import CookieJar
from pathlib import Path
from unittest.mock import patch
from urllib.parse import urlencode
from urllib.request import HTTPCookieProcessor, ProxyHandler, Request, build_opener

import msgspec
from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.api.context import MarketClock
from identity.certificates import BACKDATE_S, Authority
from market.commands.home.main import app
from market.devices.settings import DevicesSettings
from market.home_app.folder import HomeFolder
from market.home_app.page.settings import PageSettings
from market.home_app.status import status_of
from market.homes.community_solver import compile_solvers
from market.local_time import day_start_s
from market.service.schedule import events_of
from market.simulation.replay import town as replay_town
from market.simulation.replay.network import network_of
from market.storage.folder import GATEWAY_CA
from market.storage.membership import Membership
from market.units import to_wh
from market.users.user_accounts import Accounts, Role
from network.client import connect
from network.solo.start import create_ledger
from tests.market.devices.rig import eventually
from tests.market.home_app import simulated_link
from tests.market.simulation.replay.days import write_days
from tests.network.clock import move_clock
from wattloom import cli
from wattloom.ports import LOOPBACK, free_ports
from wattloom.processes import tied_to_this_thread

ROOT = Path(__file__).parents[3]
PASSWORD = "three plain words"


def wattloom_home(*words, typed=None):
    """Run `wattloom home` in this process."""
    return CliRunner().invoke(app, list(map(str, words)), input=typed)


def _wattloom(*words):
    done = CliRunner().invoke(cli.app, list(map(str, words)))
    assert done.exit_code == 0, (done.output, done.exception)
    return done.stdout


def pairing_code(url, accounts, home):
    """Sign in to the portal as somebody of a home, and ask for a code."""
    if accounts.account(home) is None:
        accounts.accept(accounts.invite(Role.HOME, home, now_s=0), home, PASSWORD, now_s=0)
    browser = build_opener(ProxyHandler({}), HTTPCookieProcessor(CookieJar()))
    form = urlencode({"name": home, "password": PASSWORD, "next": "/home/agent"}).encode()
    browser.open(f"{url}/sign-in?next=/home/agent", form).close()
    with browser.open(f"{url}/home/agent-code", form) as page:
        return re.search(r'id="pairing-code">([\w-]+)<', page.read().decode())[1]


def install_simulated_link(folder, source=ROOT):
    """Make a folder that, on Python's path, adds the plug-in `simulated` of a checkout."""
    [file] = source.glob("tests/market/*/simulated_link.py")
    module = f"tests.market.{file.parent.name}.simulated_link"
    info = folder / "simulated_link-1.dist-info"
    info.mkdir(parents=True, exist_ok=True)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: simulated-link\nVersion: 1\n")
    entry = f"[wattloom.devices]\nsimulated = {module}:SimulatedLink\n"
    (info / "entry_points.txt").write_text(entry)
    return folder


def simulated_devices(folder, measured, meter):
    """Write what a measured home uses and generates into its agent's folder; return the settings."""
    home = next(each for each in measured.homes if each.home_id == meter)
    energy = [to_wh(home.load_kwh).tolist(), to_wh(home.pv_kwh).tolist()]
    (folder / "around.json").write_bytes(
        msgspec.json.encode([measured.slot_start_s, measured.slot_s, *energy])
    )
    return DevicesSettings(link="simulated")


class Program:
    """A `wattloom` command that can be killed and started again."""

    def __init__(self, log, *words, path=(), module="wattloom"):
        self.log, self.process, self._words, self._path = log, None, words, path
        self.python, self.program = sys.executable, ("-m", module)

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    @property
    def said(self):
        return self.log.read_text()

    def start(self, *more):
        command = tied_to_this_thread(str(self.python), *self.program, *map(str, (*self._words, *more)))
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log, env=self._environment())

    def fork(self, server):
        """Start it as a fork of a `ForkServer`, which saves the imports of a command that starts often."""
        arguments = [*self.program, *self._words]
        self.process = server.start(arguments, folder=ROOT, environment=self._environment(), output=self.log)

    def _environment(self):
        return os.environ | {"PYTHONPATH": os.pathsep.join(map(str, (ROOT, *self._path)))}

    def wait(self):
        assert self.process.wait() == 0, self.said[-3_000:]

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        self.wait()

    def kill(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def until(self, find, what="the condition"):
        """Return the first true result of `find`, while the program runs."""

        def found():
            assert self.is_running, self.said[-3_000:]
            return find()

        return eventually(found, what)


def read_page(folder, url):
    """Return the HTML at a URL of the agent in a folder, with the access code that is stored there."""
    code = (folder / "page-code").read_text().strip()
    asked = Request(url, headers={"Authorization": f"Bearer {code}"})
    with build_opener(ProxyHandler({})).open(asked, timeout=60) as page:
        return page.read().decode()


class AgentProgram(Program):
    """`wattloom home run`."""

    def __init__(self, folder, path):
        super().__init__(folder.with_suffix(".log"), "home", "run", folder, path=path)
        self.folder = HomeFolder(folder)

    def status(self):
        return status_of(self.folder)

    def until_step(self, holds=lambda _: True):
        """Return the first `LastStep` of which something holds."""
        return self.until(lambda: (step := self.status().last_step) and holds(step) and step, "such a step")


class FastTown:
    """See `fast_town`; `ledger` is None on a network, whose nodes the service starts."""

    def __init__(self, folder, replayed, ledger, stack):
        self.folder, self.replayed, self.town, self.ledger = folder, replayed, replayed.town, ledger
        (port,), self._stack, path = free_ports(1), stack, replayed.town.path
        self.url = f"http://{LOOPBACK}:{port}"
        replay = ("--to", path, "--data", replayed.measured.file, "--days", replayed.days, "--homes", 1_000)
        self.service = Program(
            folder / "service.log", "market", "replay", *replay, module=simulated_link.__name__
        )
        portal = (path, "--replayed", "--address", f"{LOOPBACK}:{port}", "--url", self.url)
        self.portal = Program(folder / "portal.log", "market", "portal", *portal)

    @property
    def clock(self):
        """Return the ledger's fast clock."""
        root = (self.town.path / GATEWAY_CA).read_bytes()
        with connect(self.town.settings.ledger.gateways, ca_certificate=root) as client:
            return client.describe().market_clock

    def start(self, *, is_behind=False):
        with closing(self.town.records()) as records:  # the portal's time is that of the journal
            if is_behind:
                eve = self.replayed.first - timedelta(days=2)
                records.note(events_of(self.town.settings, eve)[-1], "done")
            before = records.last_entry()
            for each in filter(None, (self.ledger, self.service)):
                self._stack.callback(self._end, each)
                each.start()
            self.service.until(lambda: records.last_entry() != before, "the first duty")
        self._stack.callback(self.portal.kill)
        self._start_portal()

    @contextmanager
    def outage(self):
        """Kill portal and solo ledger, and start them again afterwards."""
        self.portal.kill()
        self.ledger.kill()
        try:
            yield
        finally:
            self.ledger.start()
            self._start_portal()

    def skip_to(self, to_s):
        """Move a network's clock, and restart the service; return when it has made up for the slots."""
        move_clock(network_of(self.town.path), to_s, speed=self.clock.speed)
        self._end(self.service)
        self.service.start()
        with closing(self.town.records()) as records:
            self.service.until(lambda: records.last_entry().at_s >= to_s, "the slots that were skipped")

    def enrol_grid(self):
        _wattloom("grid", "enrol", self.town.path)

    def grid(self, words):
        """Run a command of the grid operator, and return what it prints."""
        return _wattloom("grid", *words.split(), "--town", self.town.path)

    def pair(self, home, devices=None, **settings):
        """Run `home init`; `devices(folder)` gives the `DevicesSettings`, and `settings` replace others."""
        path = self.folder / home
        with closing(Accounts(self.town.accounts_url)) as accounts:
            code = pairing_code(self.url, accounts, home)
        done = wattloom_home("init", path, "--portal", self.url, "--code", code)
        assert done.exit_code == 0, done.output
        agent = AgentProgram(path, [install_simulated_link(self.folder / "plug-ins")])
        meter = agent.folder.facts().member.meter
        linked = devices(path) if devices else simulated_devices(path, self.replayed.measured, meter)
        page = PageSettings(listen=f"{LOOPBACK}:0")
        agent.folder.put_settings(replace(agent.folder.settings(), devices=linked, page=page, **settings))
        self._stack.callback(agent.kill)
        return agent

    def _start_portal(self):
        self.portal.start()
        self.portal.until(lambda: build_opener(ProxyHandler({})).open(f"{self.url}/sign-in").close() is None)

    def _end(self, program):
        if program.is_running and self.ledger is None:
            program.process.send_signal(signal.SIGINT)  # so that it stops its nodes
            program.process.wait()
        program.kill()


@contextmanager
def fast_town(folder, *, homes, days, speed, per_hour=1, has_validators=False, is_behind=False):
    """Run `homes` (home0001 has sun and a battery) for `days`, on a solo ledger or on four validators.

    It is ready after the service's first duty, a slot after midnight. One that `is_behind` has a duty to make
    up for at once, so that a slow clock need not be awaited.
    """
    compile_solvers()  # before the clock begins
    data, ledger = write_days(folder / "data", days=days + 9, homes=homes, per_hour=per_hour), None
    with ExitStack() as stack:
        with ExitStack() as making:
            if not has_validators:
                (port,) = free_ports(1)
                making.enter_context(patch.object(replay_town, "_join_network", _solo_ledger(folder, port)))
                serve = ("ledger", "serve", folder / "ledger", "--address", f"{LOOPBACK}:{port}")
                ledger = Program(folder / "ledger.log", *serve)
            tariff = str(data / "tariff.yaml")
            replayed = replay_town.open_town(
                folder / "town", data, days=days, tariff=tariff, most_homes=homes, network_speed=speed
            )
        town = FastTown(folder, replayed, ledger, stack)
        town.start(is_behind=is_behind)
        yield town


def _solo_ledger(folder, port):
    def join(_path, measured, first, speed):
        now_s, start_s = int(time.time()), day_start_s(first - timedelta(days=1), measured.zone)
        authority = Authority.create("town CA", organisation="town", not_before_s=now_s - BACKDATE_S)
        clock = MarketClock(start_s=start_s, speed=speed, since_s=now_s)
        made = create_ledger(
            folder / "ledger", chain_id="town-replay", organisations=[authority], market_clock=clock
        )
        root = (made.tls_path / "tls-ca.pem").read_bytes()
        return Membership(authority, "town-replay", [f"{LOOPBACK}:{port}"], root, speed)

    return join
