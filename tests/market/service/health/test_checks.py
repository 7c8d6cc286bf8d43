import asyncio
import sqlite3
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import replace
from datetime import timedelta
from unittest.mock import patch

import pytest

from benchmarks.outcome import require_no_failed_timers
from identity.certificates import Authority
from identity.credentials import load_roots
from identity.service.folder import ServiceFolder, Settings
from market.billing.invoicing.documents import read_issued
from market.households.household import Household
from market.read_model.views import Views
from market.service.health import checks, ledger
from market.service.health.checks import town_checks
from market.service.run import run
from market.service.schedule import events_of
from market.service.views import keeping_views, open_views
from market.storage.agenda import Duty
from market.storage.folder import SIMULATED, Town
from market.storage.heartbeat import Heartbeat, beating, file_of, write_note
from market.storage.ledger import endpoint_of
from market.users.user_accounts import Accounts
from network.client import Client, Description
from tests.identity.service.thread import IdentityThread
from tests.market.holds.thread import HoldThread
from tests.market.holds.town import running_town
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.health.watched import RULES, promtool
from tests.market.service.town import FIRST, TARIFF, make_town, morning_after, opened, start_s, write_readings
from tests.network.waiting import wait_for
from tests.releases.shell import attempt
from wattloom import DAY_S
from wattloom.ports import free_address, free_ports
from wattloom.supervision import Supervisor

DAY = timedelta(days=1)


def checks_of(town):
    return {each.key: each for each in town_checks(town)}


def with_settings(town, text):
    with (town.path / "market.toml").open("a") as file:
        file.write(text)
    return Town(town.path)


@pytest.fixture
def town(tmp_path):
    return make_town(tmp_path / "town")


@pytest.mark.long
async def test_a_market_that_has_never_opened_a_day_says_so(tmp_path):
    town = make_town(tmp_path / "town", chain_id=SIMULATED)
    (town.path / "tariff.yaml").write_text(TARIFF.replace("2024-01-01", "2024-07-01"))
    async with opened(town) as market, keeping_views(market) as keeper:
        await run(market, until_s=start_s(FIRST) - 3_600)
        await keeper.caught_up()
        found = (await asyncio.to_thread(checks_of, town))["market.days"]
    assert (found.state, found.sentence) == ("failing", f"the market is not open on {FIRST}")


def test_the_alert_rules_pass_their_own_tests():
    promtool("check", "config", RULES / "prometheus.yml")
    promtool("test", "rules", RULES / "alerts.test.yml")


def test_status_fails_after_days_down_and_only_warns_during_a_restart(town):
    now_s = int(time.time())
    for beat, exit_code, expected in (
        (Heartbeat(at_s=now_s, has_ended=True), 0, "WARNING market.service: is stopped"),
        (Heartbeat(at_s=now_s - 10 * DAY_S), 1, "FAILING market.service: has crashed"),
    ):
        write_note(file_of(town, "service"), beat)
        shown = attempt("market status", town.path)
        assert shown.exit_code == exit_code
        assert expected in shown.stdout
    assert checks_of(town)["market.service"].since_s == now_s - 10 * DAY_S
    with town.acquire_service_lock(print):
        assert "no sign of life" in checks_of(town)["market.service"].sentence
        with beating(town, "service", Supervisor()):
            assert checks_of(town)["market.service"].state == "ok"


def test_checks_that_hang_fail_instead_of_repeating_the_last_list(town, monkeypatch):
    asked, thawed, now_s = threading.Event(), threading.Event(), [1_000.0]

    def look(*_):
        if now_s[0] > 1_000:
            asked.set()
            thawed.wait()
        return [checks.RECORDS.ok("the database answers")]

    def states():
        return {each.key: each.state for each in health.checks()}

    monkeypatch.setattr(checks, "_look", look)
    databases = checks._Databases([checks.RECORDS.ok("the database answers")], None, None, None)
    monkeypatch.setattr(checks, "_check_databases", lambda *_: databases)
    monkeypatch.setattr(time, "monotonic", lambda: now_s[0])
    health = checks.Health(town, None, None)
    well = states()
    now_s[0] += 3_600  # nobody has asked for long, which is no fault
    (hanging := threading.Thread(target=health.checks, daemon=True)).start()
    asked.wait()
    assert states() == well
    now_s[0] += 61
    frozen = states()
    thawed.set()
    hanging.join()
    assert frozen == well | {"market.checks": "failing"}
    assert states() == well


@pytest.mark.parametrize(
    ("file", "key"),
    [("records.db", "market.records"), ("views.db", "market.views"), ("accounts.db", "portal.accounts")],
)
def test_every_caller_sees_a_database_that_another_program_has_locked(town, monkeypatch, file, key):
    monkeypatch.setattr(checks, "FRESH_S", 0)
    monkeypatch.setattr(checks, "ANSWER_S", 600)  # for a slow machine
    Accounts.of(town).close()
    with closing(town.records()) as records, closing(open_views(town)) as views:
        health = checks.Health(town, records, Views(views))

        def state(_):
            return next(each.state for each in health.checks() if each.key == key)

        assert state(None) == "ok"
        with closing(sqlite3.connect(town.path / file)) as other, ThreadPoolExecutor() as callers:
            other.execute("BEGIN IMMEDIATE")
            assert list(callers.map(state, range(2))) == ["failing", "failing"]
        assert state(None) == "ok"


def test_a_long_write_of_the_market_is_a_warning_until_requests_would_fail(town, monkeypatch):
    with closing(town.records()) as records, records.transaction():
        assert checks_of(town)["market.records"].state == "warning"
        later_s = time.time() + 60
        monkeypatch.setattr(time, "time", lambda: later_s)
        assert checks_of(town)["market.records"].state == "failing"


def test_a_fault_keeps_its_date_and_status_goes_on_without_databases(town, monkeypatch):
    for name in ("records.db", "views.db", "accounts.db", "run/checks.json"):
        (town.path / name).parent.mkdir(exist_ok=True)
        (town.path / name).write_text("damaged" * 1_000)
    first = checks_of(town)
    failing = {key for key, each in first.items() if each.state == "failing"}
    assert failing == {"market.records", "market.views", "portal.accounts"}
    assert attempt("market status", town.path).exit_code == 1
    later_s = time.time() + 600
    monkeypatch.setattr(time, "time", lambda: later_s)
    assert checks_of(town)["market.records"].since_s == first["market.records"].since_s


@pytest.mark.long
async def test_unbilled_days_and_held_back_invoices_fail_until_their_readings_come(tmp_path):
    last = FIRST.replace(day=30)
    homes = [
        Household(home=home, meter=meter, since=last, until=last)
        for home, meter in (("ann", "AT1"), ("bob", "AT2"))
    ]
    settings = make_town(tmp_path / "town", homes, chain_id=SIMULATED).path / "market.toml"
    settings.write_text(settings.read_text().replace("estimate = true", "estimate = false"))
    town = Town(settings.parent)
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    async with opened(town) as market, keeping_views(market) as keeper:

        async def morning_of(day):
            """Do a morning's duties and none before; return the checks."""
            bills = next(each for each in events_of(market.settings, day) if each.duty is Duty.BILL)
            market.records.note(replace(bills, duty=Duty.SLOT), "done")
            await market.clock.wait_until(bills.at_s)
            await run(market, until_s=bills.at_s)
            await keeper.caught_up()
            return await asyncio.to_thread(checks_of, town)

        await morning_after(market, last - 3 * DAY)  # after a stop of three weeks
        found = await morning_of(last + DAY)
        assert (found["market.bills"].state, found["market.bills"].sentence) == (
            "failing",
            "not billed: 2024-06-30 (2 of 2 homes)",
        )
        assert found["market.days"].sentence.startswith("the market was closed on 2024-06-09, ")
        assert market.records.last_of(Duty.BILL).outcome == "incomplete"

        write_readings(town.inbox / "ann.csv", last, meters=["AT1"])
        found = await morning_of(last + 5 * DAY)
        assert found["market.invoices"].state == "failing"
        assert "bob" in found["market.invoices"].sentence
        assert found["market.invoices"].since_s > start_s(last + 99 * DAY), "a simulation counts real time"

        write_readings(town.inbox / "bob.csv", last, meters=["AT2"])
        found = await morning_of(last + 6 * DAY)
        assert {found[f"market.{name}"].state for name in ("bills", "readings", "invoices")} == {"ok"}
    issued = [(each.number, each.home, each.issued_on) for each in read_issued(town.path / "invoices")]
    assert issued == [(1, "ann", last + 5 * DAY), (2, "bob", last + 6 * DAY)]


@pytest.mark.parametrize(
    ("blocks", "states"),
    [
        ([(7, 60), (7, 60)], {"blocks": "failing"}),
        ([(7, 60), (8, 60)], {"blocks": "ok", "clock": "failing"}),
        ([(7, 9_000), (500, 8_000)], {"blocks": "warning"}),
        ([(7, 60), (8, 0)], {"blocks": "ok", "clock": "ok"}),
    ],
    ids=["stands still", "clock ahead", "catches up", "goes on"],
)
def test_an_old_block_is_told_from_a_clock_that_is_ahead(monkeypatch, blocks, states):
    now_s = time.time()
    monkeypatch.setattr(time, "time", lambda: now_s)
    monkeypatch.setattr(ledger, "NEXT_BLOCK_S", 0.01 if states == {"blocks": "failing"} else 60)
    monkeypatch.setattr(ledger, "LOOK_AGAIN_S", 0.001)
    before, after = (
        Description("town", b"", "", "", height, int(now_s) - age_s, [], 2, (2,), {})
        for height, age_s in blocks
    )

    class Gateway:
        def describe(self):
            return after

    assert {each.name: each.state for each in ledger._time(Gateway(), before, blocks[0][1], 30)} == states


@contextmanager
def identity_service(folder, port):
    since_s = int(time.time()) - 3_600
    north = Authority.create("north CA", organisation="north", not_before_s=since_s, days=20, path_length=1)
    with IdentityThread(ServiceFolder.create(folder, north, [], settings=Settings()), metrics_port=port):
        yield


def test_identity_service_and_hold_node_join_the_list(town, tmp_path):
    identity_port, hold_port = free_ports(2)
    town = with_settings(town, f"[monitoring]\nidentity_port = {identity_port}\nhold_node_port = {hold_port}")

    def states():
        return {
            key: each.state for key, each in checks_of(town).items() if key.startswith(("identity", "holds"))
        }

    assert states() == {"identity.service": "failing", "holds.service": "failing"}
    with running_town(tmp_path) as holds, identity_service(tmp_path / "identity", identity_port):
        node = holds.nodes["north"]
        with HoldThread(node, metrics_port=hold_port):
            found = wait_for(lambda: "holds.duties" in (found := states()) and found, "its duties have begun")
    assert found["identity.certificates"] == "warning"
    assert {
        found[f"{part}.{name}"] for part in ("identity", "holds") for name in ("service", "database")
    } == {"ok"}


async def test_the_status_names_meters_that_are_estimated_before_the_invoices(tmp_path):
    last = FIRST.replace(day=30)
    town = make_town(
        tmp_path / "town", [Household(home="ann", meter="AT1", since=last, until=last)], chain_id=SIMULATED
    )
    settings = town.path / "market.toml"
    settings.write_text(settings.read_text().replace("estimate_after_days = 3", "estimate_after_days = 20"))
    async with opened(Town(town.path)) as market, keeping_views(market) as keeper:
        await morning_after(market, last - 3 * DAY)
        assert "by estimates" not in await morning_after(market, last + 3 * DAY)
        assert f"{last}: 1 homes billed, 1 by estimates" in await morning_after(market, last + 4 * DAY)
        bills = next(each for each in events_of(market.settings, last + 5 * DAY) if each.duty is Duty.BILL)
        market.records.note(bills, "done")
        await keeper.caught_up()
        found = (await asyncio.to_thread(checks_of, town))["market.readings"]
    assert (found.state, found.sentence) == ("warning", f"AT1 estimated on {last}")


def write_certificate(file, *, days):
    command = f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days {days} -subj /CN=x"
    subprocess.run(
        [*command.split(), "-keyout", f"{file}.key", "-out", file], check=True, capture_output=True
    )


@pytest.mark.parametrize("name", ["keys/cluster.pem", "keys/cluster-ca.pem", "broker-ca.pem"])
def test_a_certificate_that_the_settings_name_is_checked_for_its_expiry(town, name):
    sections = (
        '[cluster]\nscheduler = "tls://127.0.0.1:1"\n[mqtt]\nhost = "127.0.0.1"\nca = "broker-ca.pem"\n'
    )
    town = with_settings(town, sections)
    assert checks_of(town)["market.certificates"].state == "ok"
    write_certificate(town.path / name, days=2)
    found = checks_of(town)["market.certificates"]
    assert found.state == "failing"
    assert name in found.sentence


def test_a_certificate_that_a_server_has_loaded_is_checked_even_after_its_file_is_replaced(town, tmp_path):
    write_certificate(tmp_path / "any.pem", days=20)
    load_roots(tmp_path / "any.pem")
    write_certificate(tmp_path / "any.pem", days=700)
    with beating(town, "portal", Supervisor()):
        found = checks_of(town)["market.certificates"]
    assert found.state == "warning"
    assert "any.pem" in found.sentence
    assert checks_of(town)["market.certificates"].state == "ok"


async def test_a_failed_built_in_timer_fails_a_check_and_shows_in_the_ledgers_status(town, monkeypatch):
    address = free_address()
    monkeypatch.setattr("market.storage.ledger.ANY_PORT", address)

    def check_timers(market):
        options = {"ca_certificate": endpoint_of(town).ca_certificate, "clock": market.clock.seconds}
        with Client([address], identity=town.member("auditor"), **options) as client:
            return ledger._timers(client)

    write_readings(town.inbox / "first.csv", FIRST)
    async with opened(town) as market:
        assert (await asyncio.to_thread(check_timers, market)).state == "ok"
        with patch("chaincode.metering.settlement._pay_due", side_effect=KeyError):
            await morning_after(market, FIRST)
            await morning_after(market, FIRST + 2 * DAY)
            await market.clock.wait_until(start_s(FIRST + 20 * DAY))
        check = await asyncio.to_thread(check_timers, market)
    assert (check.state, check.sentence) == ("failing", "failed timers: metering:reconcile_bills")
    assert "metering:reconcile_bills has failed" in attempt("ledger status", town.ledger().path).stderr
    with pytest.raises(RuntimeError, match="reconcile_bills"):
        require_no_failed_timers(town.ledger())
