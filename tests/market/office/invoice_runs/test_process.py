"""A live service writes invoices beside its agenda, and a stop loses and doubles none."""

import asyncio
from contextlib import asynccontextmanager
from datetime import date

import psutil
import pytest
from sqlalchemy.exc import OperationalError

from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.numbering import writing
from market.households.household import Household
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.process import Invoicing
from market.office.invoice_runs.report import last_run
from market.office.invoice_runs.run import write_run
from market.service.health.work import failing_duties
from market.service.run import run
from market.service.schedule import events_of
from market.storage.agenda import UNDER_WAY, WAITS, Duty
from market.storage.folder import SIMULATED
from market.storage.heartbeat import Heartbeat, file_of, write_note
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s, write_readings
from tests.network.waiting import wait_for
from wattloom import DAY_S

HOUR_S, JULY_5 = 3_600, date(2024, 7, 5)
DUE_S = start_s(JULY_5) + 8 * HOUR_S
WRITTEN = "2024-06: 2 invoices, 0 of them corrections"


class Gated(Invoicing):
    """Writes in this process, once the test lets it: another could not follow a clock that jumps."""

    def __init__(self, market):
        super().__init__(market.town, ())
        self.market, self.runs = market, 0
        self.gate, self.is_awaited = asyncio.Event(), asyncio.Event()

    async def write_run(self, through, now_s):
        self.runs += 1
        await self.gate.wait()
        market = self.market
        office = InvoiceRunContext(market.town, market.records, market.utility, market.member("bank"), now_s)
        return await write_run(office, through=through)

    async def ended(self):
        if self.is_busy:
            self.is_awaited.set()
        await super().ended()


@asynccontextmanager
async def before_invoices(folder):
    """Yield a market that has billed one day of June, and whose next duty is that month's invoices."""
    homes = [
        Household(home=h, meter=m, since=FIRST, until=FIRST) for h, m in (("ann", "AT1"), ("bob", "AT2"))
    ]
    town = make_town(folder / "town", homes, chain_id=SIMULATED)
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    async with opened(town) as market:
        write_readings(town.inbox / "june.csv")
        await morning_after(market, FIRST)
        [bills] = (each for each in events_of(market.settings, JULY_5) if each.duty is Duty.BILL)
        market.records.note(bills, "done")
        await market.clock.wait_until(DUE_S)
        yield market


async def serve(market, until_s):
    """Start the service as after a stop, and do its duties up to a time; a run's process signs by that."""
    write_note(file_of(market.town, "service"), Heartbeat(at_s=2**40, simulated_s=until_s))
    market.invoicing = Invoicing(market.town, market.utility._route.addresses)
    await run(market, until_s=until_s)


def journal_of(market):
    entry = market.records.last_of(Duty.INVOICES)
    return entry.outcome, entry.note


async def test_slots_and_the_session_go_on_while_invoices_are_written_and_only_bills_wait(tmp_path):
    async with before_invoices(tmp_path) as market:
        market.invoicing = invoicing = Gated(market)
        done = []
        agenda = asyncio.create_task(
            run(market, until_s=DUE_S + DAY_S, told=lambda event, _: done.append(event.duty))
        )
        awaited = asyncio.create_task(invoicing.is_awaited.wait())
        await asyncio.wait([agenda, awaited], return_when=asyncio.FIRST_COMPLETED)
        assert [done.count(duty) for duty in Duty] == [24, 1, 0, 1]
        assert journal_of(market) == (WAITS, str(UNDER_WAY))
        assert invoicing.runs == 1
        assert failing_duties(market.town, market.records) == []

        invoicing.gate.set()
        await agenda
        await invoicing.ended()
        assert done[-1] == Duty.BILL
        assert journal_of(market) == ("done", WRITTEN)


@pytest.mark.long
async def test_a_run_whose_entry_an_outage_has_cost_is_still_in_the_journal(tmp_path, monkeypatch):
    def away(*_):
        raise OperationalError("UPDATE", (), OSError("the server has gone"))

    async with before_invoices(tmp_path) as market:
        market.invoicing = invoicing = Gated(market)
        await run(market, until_s=DUE_S)
        with monkeypatch.context() as outage:
            outage.setattr(type(market.records), "note", away)
            invoicing.gate.set()
            await invoicing.ended()
        assert journal_of(market) == (WAITS, str(UNDER_WAY))
        await run(market, until_s=DUE_S + HOUR_S)
        await invoicing.ended()
        assert journal_of(market) == ("done", WRITTEN)
        assert invoicing.runs == 2


@pytest.mark.long
async def test_a_correction_after_the_mornings_bills_holds_up_no_slot(tmp_path):
    async with before_invoices(tmp_path) as market:
        await run(market, until_s=DUE_S)
        assert journal_of(market) == ("done", WRITTEN)  # as in a replay, the agenda has waited for them
        market.invoicing = invoicing = Gated(market)
        write_readings(market.town.inbox / "better.csv", meters=["AT1"], kwh="1.0")
        await run(market, until_s=DUE_S + DAY_S + HOUR_S, only=lambda event: event.at_s >= DUE_S + DAY_S)
        assert market.records.last_entry().at_s == DUE_S + DAY_S + HOUR_S
        invoicing.gate.set()
        await invoicing.ended()
        assert journal_of(market) == ("done", "2024-06: 1 invoices, 1 of them corrections")


@pytest.mark.long
async def test_a_run_that_is_refused_and_then_stopped_is_finished_after_the_next_slot(tmp_path):
    async with before_invoices(tmp_path) as market:
        town, others = market.town, set(psutil.Process().children())
        with writing(town.invoices):  # as a clerk does
            await serve(market, DUE_S)
            await market.invoicing.ended()
        [failing] = failing_duties(town, market.records)
        assert "try again when that has ended" in str(failing.reason)

        await serve(market, DUE_S + HOUR_S)
        assert failing_duties(town, market.records) == [failing]
        await asyncio.to_thread(wait_for, lambda: last_run(town), "the first invoice is drawn")
        await market.invoicing.close()
        assert set(psutil.Process().children()) <= others

        await serve(market, DUE_S + 2 * HOUR_S)
        await market.invoicing.ended()
        assert journal_of(market)[0] == "done"
    assert [(each.number, each.home) for each in read_issued(town.invoices)] == [(1, "ann"), (2, "bob")]
    assert sorted(file.stem for file in town.invoices.glob("*/*.pdf")) == ["ann-1", "bob-2"]
    assert [file.name for file in town.invoices.glob("bank/*.xml")] == ["debits-1-2.xml"]
