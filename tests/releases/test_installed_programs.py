"""The programs of the last release keep working beside today's, through a session and a billed day.

The ledger is today's, and has four members. If there are newer rules than the release knows, three members
vote for them. The fourth, `west`, has not upgraded its market.
The utility `town` has upgraded market and portal, but only one of its three agents at home is upgraded.

No step races a clock: the market's day would last 24 minutes, and the test moves it on when a step is done.
"""

import csv
import json
from contextlib import ExitStack, closing
from datetime import datetime, timedelta
from fractions import Fraction
from types import SimpleNamespace

import pytest

from chaincode.api.context import MarketClock
from chaincode.api.versions import NEWEST_RULES
from chaincode.governance.messages import CastVote, Proposal, Propose, Upgrade
from chaincode.governance.records import Software
from chaincode.installed import RULES
from chaincode.metering.records import PeriodRef
from identity.backups.recovery_code import RecoveryCode
from identity.certificates import BACKDATE_S, Authority
from market.households.readings import Reading, Source
from market.service.duties.opening import AHEAD
from market.storage.agenda import Duty
from market.storage.folder import Town
from market.users.user_accounts import Accounts
from network.client import Client
from network.solo.start import create_ledger
from tests.market.home_app.harness import ROOT, pairing_code
from tests.market.service.by_hand import Hour
from tests.market.simulation.replay.days import JUNE, write_days
from tests.releases.installations import (
    LAST_RELEASE,
    RULES_OF_RELEASE,
    Installation,
    MarketServer,
    Server,
    SharedClock,
)
from wattloom.ports import free_address

pytestmark = pytest.mark.long

MEMBERS = ("town", "east", "south", "west")
HOMES, OLD_AGENTS, NEW_AGENTS = ("h0", "h1", "h2", "h3"), ("h0", "h1"), ("h2",)
"""Both markets have these homes, and `h0` has sun. In `town`, `h3` stays hosted."""

EVE, BILLED = 8, 9
"""Days of the measured data: that of vote and session, and that which is billed."""

SPEED = 60
"""A session then waits a minute for each answer, and an agent asks its portal every ten seconds."""

NOTICE_BLOCKS = 40
"""The rules ask for 20 after the vote; the rest is room for the votes."""

PROGRAM = ROOT / "tests/releases/client_program.py"
NANO_PER_CENT = 10**7

HOME_STATUS = """
import sys
from tests.releases.shell import attempt
print(attempt(f"home status {sys.argv[1]} --json").stdout)
"""
"""Prints an agent's status whatever the exit code; see `faults_of`."""


def at_s(day, hour=0):
    return int((JUNE + timedelta(days=day, hours=hour)).timestamp())


ORDERED_S = at_s(BILLED + 3, 10)


def measured_wh(folder, day):
    """Return each home's load and sun in the hours of a day."""
    found = {home: ([], []) for home in HOMES}
    with (folder / "data/homes.csv").open() as rows:
        for row in csv.DictReader(rows):
            if at_s(day) <= datetime.fromisoformat(row["slot_start"]).timestamp() < at_s(day + 1):
                for column, name in zip(found[row["home_id"]], ("load_kwh", "pv_kwh"), strict=True):
                    column.append(round(1_000 * float(row[name])))
    return found


class Consortium:
    """The ledger, as the release would have made it, and its members' administrators."""

    def __init__(self, folder, now_s, rules_version):
        self._first_rules = rules_version
        self._now_s, now_s, self.address = now_s, int(now_s()), free_address()
        self.clock = MarketClock(start_s=at_s(EVE), speed=SPEED, since_s=now_s)
        self._since_s, self._authorities = now_s - BACKDATE_S, {}
        for name in MEMBERS:
            own = Authority.create(f"{name} CA", organisation=name, not_before_s=self._since_s)
            own.save(folder / "ca" / name)
            self._authorities[name] = own
        made = create_ledger(
            folder / "ledger",
            chain_id="valley",
            organisations=list(self._authorities.values()),
            market_clock=self.clock,
            rules_version=rules_version,
        )
        self._root = (made.tls_path / "tls-ca.pem").read_bytes()
        (folder / "address").write_text(self.address)

    def client(self, identity):
        return Client(
            [self.address], ca_certificate=self._root, identity=identity, patience_s=120, clock=self._now_s
        )

    def vote_for_newest_rules(self, ledger):
        with ExitStack() as stack:
            admins = [
                stack.enter_context(
                    self.client(
                        own.issue_client("admin", role="consortium-admin", not_before_s=self._since_s)
                    )
                )
                for own in map(self._authorities.get, MEMBERS[:3])
            ]
            first, software = admins[0], Software(versions=list(RULES))
            for each in admins:
                each.submit("governance:declare_software", software)
            found = first.describe()
            assert found.rules_version == self._first_rules
            upgrade = Upgrade(version=NEWEST_RULES, from_height=found.height + NOTICE_BLOCKS)
            number = first.submit("governance:propose", Propose(action=upgrade), Proposal).result.number
            for each in admins:
                each.submit("governance:vote", CastVote(number=number, approve=True))

            def in_force():
                first.submit("governance:declare_software", software)  # blocks of a quiet ledger are slow
                return first.describe().rules_version == NEWEST_RULES

            ledger.until(in_force, "the newest rules")


def make_markets(old, address):
    """Make both markets by the release, with a week of meter readings."""
    reach = f"--gateway {address} --gateway-ca ledger/tls/tls-ca.pem"
    for name in ("town", "west"):
        old.run(
            f"market init {name} --time-zone +01:00 --tariff data/tariff.yaml {reach} --authority ca/{name}"
        )
        [code] = old.run(f"market recovery-code {name}")
        RecoveryCode(old.folder / name / "keys").confirm(code)  # or the market's status fails
        settings = old.folder / name / "market.toml"
        settings.write_text(settings.read_text().replace("slot_minutes = 15", "slot_minutes = 60"))
    lines = []
    for name in ("town", "west"):
        lines += [f"market add-home {name} {home} --since {JUNE.date()}" for home in HOMES]
        lines += [f"market readings {name} data/homes.csv"]
    old.run(*lines)


def remember_devices(town, folder):
    """Write down a week of telemetry, from which agents at home make their first forecasts."""
    with closing(town.records()) as records:
        for day in range(EVE):
            told = {
                home: Reading(
                    net_wh=[used - made for used, made in zip(load_wh, sun_wh, strict=True)],
                    load_wh=load_wh,
                    sun_wh=sun_wh,
                    stored_wh=[0] * len(load_wh),
                )
                for home, (load_wh, sun_wh) in measured_wh(folder, day).items()
            }
            records.put_readings(at_s(day), told, source=Source.LIVE)


def pair(installation, homes, town, url):
    """Run `home init` for some homes, and link simulated devices."""
    with closing(Accounts(town.accounts_url)) as accounts:
        codes = {home: pairing_code(url, accounts, home) for home in homes}
    installation.run(
        *(f"home init {home} --portal {url} --code {codes[home]} --page {free_address()}" for home in homes)
    )
    days = [measured_wh(installation.folder, day) for day in range(BILLED + 3)]
    for home in homes:
        energy_wh = [[wh for day in days for wh in day[home][column]] for column in (0, 1)]
        (installation.folder / home / "around.json").write_text(json.dumps([at_s(0), 3_600, *energy_wh]))
        with (installation.folder / home / "home.toml").open("a") as settings:
            settings.write('\n[devices]\nlink = "simulated"\n')


def open_days_again(consortium, town):
    """Cancel the days to come, so that the upgraded market bills a day which the newest rules have opened."""
    with consortium.client(town.member("utility")) as client:
        for day in range(EVE + AHEAD, EVE, -1):
            client.submit("metering:cancel_period", PeriodRef(organisation="town", slot_start_s=at_s(day)))


def last_step(agent_folder):
    return json.loads((agent_folder / "status.json").read_text())


def faults_of(agent_folder):
    """Return an agent's faults, except that the release's agent misreads the hours that we skip."""
    faults = last_step(agent_folder)["faults"]
    if agent_folder.name in OLD_AGENTS:
        return [each for each in faults if "your own sensor disagree" not in each]
    return faults


@pytest.fixture(scope="module")
def seen(last_release, tmp_path_factory):
    """Live through it all, and return what the programs have shown."""
    folder = write_days(tmp_path_factory.mktemp("valley") / "data", days=BILLED + 3, homes=len(HOMES)).parent
    clock, seen = SharedClock(folder), SimpleNamespace(folder=folder)
    consortium = Consortium(folder, clock.now_s, RULES_OF_RELEASE[LAST_RELEASE])
    old, new, portal_at = Installation(last_release, clock), Installation(ROOT, clock), free_address()

    def do(duty, day, hour):
        clock.set(max(consortium.clock.machine_s(at_s(day, hour)), clock.now_s()))
        return {name: each.until_duty(duty, at_s(day, hour)) for name, each in markets.items()}

    with ExitStack() as stack:
        start = stack.enter_context
        ledger = start(Server(new, f"ledger serve ledger --address {consortium.address}"))
        ledger.until_said("serving")
        make_markets(old, consortium.address)
        town = Town(folder / "town")
        remember_devices(town, folder)
        markets = {"town": start(MarketServer(new, "town")), "west": start(MarketServer(old, "west"))}
        for each in markets.values():
            each.until_said("duties begin")
        hour = (consortium.clock.market_s(int(clock.now_s())) - at_s(EVE)) // 3_600
        do(Duty.SLOT, EVE, hour + 1)  # on a test ledger, the portal takes its time from the journal
        portal = start(
            Server(new, f"market portal town --replayed --address {portal_at} --url http://{portal_at}")
        )
        portal.until_said("the portal of town is at")
        agents = {}
        for installation, homes in ((old, OLD_AGENTS), (new, NEW_AGENTS)):
            pair(installation, homes, town, f"http://{portal_at}")
            agents |= {home: start(Server(installation, f"home run {home}")) for home in homes}
        seen.placed = [json.loads(old.python(PROGRAM, "order", ORDERED_S))]
        for home, agent in agents.items():
            agent.until(lambda: last_step(folder / home), "a first step")  # noqa: B023 - called at once

        if RULES_OF_RELEASE[LAST_RELEASE] < NEWEST_RULES:
            consortium.vote_for_newest_rules(ledger)
            open_days_again(consortium, town)
        seen.placed += [json.loads(old.python(PROGRAM, "order", ORDERED_S))]

        seen.sessions = do(Duty.SESSION, EVE, 12)
        do(Duty.SESSION, BILLED, 12)  # in one jump the markets would skip duties, and rightly complain
        seen.bills = do(Duty.BILL, BILLED + 1, 8)
        for agent in agents.values():
            agent.until_said(f"billed {(JUNE + timedelta(days=BILLED)).date()}")
        seen.read = json.loads(old.python(PROGRAM, "read", at_s(BILLED), ORDERED_S))
        for home, agent in agents.items():  # after a jump, it doubts its clock until the portal confirms it
            agent.until(lambda: not faults_of(folder / home), f"no fault in {agent.log}")  # noqa: B023
        [seen.status] = old.ask("market status west")
        seen.homes = {home: json.loads(old.python("-c", HOME_STATUS, home)) for home in OLD_AGENTS}
        for each in (*agents.values(), *markets.values()):
            each.stop()
        seen.logs = {name: each.said for name, each in (agents | markets | {"portal": portal}).items()}
    seen.old_files, seen.new_files = old.loaded(), new.loaded()
    return seen


def by_hand_nano(seen, market):
    """Return what each home owes by the manual's formulas, the measured data and the session's price."""
    homes = measured_wh(seen.folder, BILLED).values()
    hours = [
        Hour(
            buy=Fraction(35 if 16 <= hour < 21 else 20),
            sell=Fraction(6),
            fee=0,
            plan=Fraction(plan_nano_per_wh, 10_000),
            meters=[Fraction(load_wh[hour] - sun_wh[hour], 1_000) for load_wh, sun_wh in homes],
        )
        for hour, plan_nano_per_wh in enumerate(seen.read[market]["plan"])
    ]
    assert len(hours) == 24
    costs = (float(sum(hour.cost(number) for hour in hours)) for number in range(len(HOMES)))
    # The ledger rounds prices to a nano per Wh, and no home shares 30 kWh.
    return {
        home: pytest.approx(cents * NANO_PER_CENT, abs=30_000)
        for home, cents in zip(HOMES, costs, strict=True)
    }


def test_the_old_programs_have_run_the_code_of_the_release(seen):
    """`loaded` has refused each file from elsewhere."""
    assert {
        "market/service/serving.py",
        "market/home_app/run.py",
        "network/client/_sync.py",
    } <= seen.old_files


def test_the_old_client_reads_its_orders_from_before_and_after_the_vote(seen):
    assert seen.read["rules"] == NEWEST_RULES
    assert sorted(seen.read["orders"], key=lambda each: each["position"]) == seen.placed
    assert [(each["party_id"], each["terms"]["energy_wh"]) for each in seen.placed] == [("west.h1", 400)] * 2


@pytest.mark.parametrize("market", ["town", "west"])
def test_the_old_client_reads_period_and_bills_of_the_new_and_the_old_market(seen, market):
    read = seen.read[market]
    assert (read["period"]["slot_start_s"], read["period"]["by_meter"]) == (at_s(BILLED), True)
    amounts = {each["party_id"].removeprefix(f"{market}."): each["amount_nano"] for each in read["bills"]}
    assert amounts == by_hand_nano(seen, market)
    assert read["bill"]["amount_nano"] == amounts["h0"]


def test_the_old_market_plans_and_bills_and_is_healthy(seen):
    for (outcome, note), words in (
        (seen.sessions["west"], "4 homes plan"),
        (seen.bills["west"], "4 homes billed"),
    ):
        assert outcome == "done", note
        assert words in note, note
    assert (seen.status["service"], seen.status["failing"]) == ("runs", [])
    assert [each for each in seen.status["checks"] if each["state"] == "failing"] == []
    assert "duty fails" not in seen.logs["west"]


def test_old_agents_plan_in_a_masked_session_beside_a_new_one(seen):
    outcome, note = seen.sessions["town"]
    # The market masks in circles, where a single hosted home only follows the price.
    assert outcome == "done", note
    assert "3 homes plan" in note
    assert "3 of them by masked decisions" in note
    day = (JUNE + timedelta(days=BILLED)).date()
    for home in OLD_AGENTS:
        assert f'"day": "{day}", "standing": "planned"' in seen.logs[home]


def test_old_agents_get_their_bills_from_the_new_portal(seen):
    owed_nano = by_hand_nano(seen, "town")
    for home, status in seen.homes.items():
        bill = status["bills"][-1]
        assert (bill["day"], bill["total_nano"]) == (
            str((JUNE + timedelta(days=BILLED)).date()),
            owed_nano[home],
        )
        assert bill["rebate_nano"] > 0


def test_no_program_meets_a_flaw(seen):
    assert {name: said for name, said in seen.logs.items() if "Traceback" in said} == {}
