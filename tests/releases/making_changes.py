"""What a release stores of late corrections, and of a market that has moved to a network."""

import asyncio
import shutil
from contextlib import closing
from datetime import date, datetime, timedelta
from pathlib import Path

from identity.certificates import Authority
from market.corrections.decisions.late_invoicing import choose, decision_on, matching, preview_of
from market.households.household import Household
from market.office.approvals.service import GuardedDocumentDesk
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.office.invoice_runs.run_plan import price_late_corrections
from market.readings.file_import import take_file
from market.storage.agenda import DONE, Duty, Event
from market.storage.folder import SETTINGS, Town
from market.storage.membership import membership
from market.storage.settings_template import GATEWAY_CA
from network.consortium.checks import with_free_ports
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.layout import NetworkFolder
from network.consortium.spec import ClockSpec, NetworkSpec, Parameters
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s, write_registers
from tests.market.simulation.replay.days import JUNE, write_days
from tests.market.storage.editing import on_network
from tests.network.waiting import wait_for
from tests.releases import making
from tests.releases.shell import run, serving

LATE_DAY = date(2024, 8, 20)
"""The day on which the late readings arrive. The ledger has closed the days of June by then."""

BILLED_KWH = {"ann": (2, 0), "bob": (1, 0), "sun": (0, 4), "tom": (0, 2)}
LATE_KWH = {"ann": (0.5, 0), "bob": (0, 0), "sun": (0, 1), "tom": (0, 0)}
"""Each home's import and export at noon. The late readings show less energy than the homes have shared."""

MOVED_DAY = datetime(2024, 7, 3, tzinfo=JUNE.tzinfo)
"""The first day that the network bills."""


def late():
    """A sharing market whose late corrections are issued (ann), settled (sun), confirmed (bob) or open."""
    last = FIRST + timedelta(days=1)
    homes = [Household(home=home, meter=home, since=FIRST, until=last) for home in BILLED_KWH]
    town = make_town(Path("town"), homes)
    others = "  sun: {name: Sam Sun}\n  tom: {name: Tom Berg}\n"
    (town.path / "customers.yaml").write_text(CUSTOMERS + others)
    town.invoices.mkdir()
    asyncio.run(_correct_late(town, [FIRST, last]))


async def _correct_late(town, days):
    async with opened(town) as market:
        for day in days:
            take_file(town, market.records, write_registers(Path(f"{day}.csv"), day, **BILLED_KWH))
            await morning_after(market, day)
        for day in (date(2024, 7, 5), LATE_DAY):
            await _go_to(market, day)
            await write_run(_office(market))
        take_file(town, market.records, write_registers(Path("late.csv"), FIRST, **LATE_KWH))
        await price_late_corrections(_office(market), customers_of(town, market.records), date(2024, 7, 1))
        _decide(market, "ann", is_settled=False)
        _decide(market, "sun", is_settled=True)
        written = await write_run(_office(market))
        assert [each.home for each in written.invoices] == ["ann"]
        _decide(market, "bob", is_settled=False)


async def _go_to(market, day):
    """Do a day's morning, as a service that has run all the time."""
    yesterday = day - timedelta(days=1)
    at_s = start_s(yesterday) + 8 * 3_600
    market.records.note(Event(at_s, Duty.BILL, at_s, at_s), DONE, "")
    await morning_after(market, yesterday)


def _office(market):
    now_s = int(market.clock.seconds())
    return InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)


def _decide(market, home, *, is_settled):
    chosen = choose(matching(market.records.open_corrections(), [home], ""), is_settled=is_settled)
    desk = GuardedDocumentDesk(market.town, market.records, _office(market).today)
    desk.decide_late(decision_on(chosen, is_settled=is_settled), preview_of(chosen).digest)


def moved():
    """A town that has moved to a network and billed a day there, with proofs from both ledgers' days."""
    making.town()
    town = Town(Path("town"))
    spec = NetworkSpec(
        chain_id=town.settings.chain_id,
        organisations=["town"],
        parameters=Parameters(heartbeat_s=1),
        market_clock=ClockSpec(start=MOVED_DAY + timedelta(days=1, hours=8), speed=1),
    )
    authority = Authority.load(town.keys / "ca")
    network_from_solo(
        read_solo(town.ledger()), Path("net"), spec=with_free_ports(spec), authorities=[authority]
    )
    place = membership(Path("net"), "town")
    settings = town.path / SETTINGS
    settings.write_text(on_network(settings.read_text(), place))
    (town.path / GATEWAY_CA).write_bytes(place.gateway_ca)
    (write_days(Path("measured"), days=1, start=MOVED_DAY) / "homes.csv").rename(town.inbox / "july.csv")
    try:
        run("network up net --ready-within 300")
        with closing(town.records()) as records, serving("market serve town", "runs; its ledger is at"):
            wait_for(lambda: _has_billed(records), "the network has billed a day", patience_s=300)
            run("market proof town --home home0002 --period 2024-06 --to june.json")
            run(f"market proof town --home home0002 --period {MOVED_DAY.date()} --to day.json")
    finally:
        run("network down net")
    for node in NetworkFolder.open(Path("net")).nodes():  # logs and settings name this machine's folders
        shutil.rmtree(node.run_path)
        node.config_path.write_text("")
    for folder in ("measured", "town/run"):
        shutil.rmtree(folder, ignore_errors=True)


def _has_billed(records):
    entry = records.last_of(Duty.BILL)
    return entry.subject_s == int(MOVED_DAY.timestamp()) and entry.outcome == DONE
