"""A clerk in a market whose ledger has closed two invoiced days."""

from contextlib import asynccontextmanager
from datetime import date, timedelta

from market.billing.invoicing.documents import read_issued
from market.corrections.decisions.late_invoicing import choose, decision_on, matching, preview_of
from market.households.household import Household
from market.office.approvals.service import GuardedDocumentDesk
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.months import InvoiceRunContext
from market.office.invoice_runs.run import write_run
from market.office.invoice_runs.run_plan import price_late_corrections
from market.readings.file_import import take_file
from market.storage.agenda import DONE, Duty, Event
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, make_town, morning_after, opened, start_s

JUNE = FIRST.replace(day=1)
SECOND = FIRST + timedelta(days=1)
METERS = {"ann": "AT1", "bob": "AT2", "sun": "AT3"}
NOON_WH = {"AT1": 2_000, "AT2": 1_000, "AT3": -4_000}
"""The meters count nothing in other hours. A kWh then costs 20 cents and 4 of VAT, and feed-in earns 6."""

AUGUST, DECEMBER = date(2024, 8, 20), date(2024, 12, 10)
"""June is closed on both days. In August a run looks at it anyway, and in December it does not."""


class Clerk:
    """Works in a market whose three homes have shared energy on two days of June."""

    def __init__(self, market):
        self.market = market
        self.town = market.town
        self.records = market.records

    @property
    def office(self):
        now_s = int(self.market.clock.seconds())
        return InvoiceRunContext(
            self.town, self.records, self.market.utility, self.market.member("bank"), now_s
        )

    def hand_in(self, day, **noon_wh):
        rows = [
            f"{day}T{hour:02d}:00+01:00,{meter},{max(wh, 0) * (hour == 12)},{max(-wh, 0) * (hour == 12)}"
            for meter, wh in noon_wh.items()
            for hour in range(24)
        ]
        file = self.town.path.parent / "meters.csv"
        file.write_text("\n".join(["slot_start,home_id,import_wh,export_wh", *rows]))
        return take_file(self.town, self.records, file)

    async def go_to(self, day):
        """Do a day's morning, as a service that has run all the time."""
        at_s = start_s(day - timedelta(days=1)) + 8 * 3_600
        self.records.note(Event(at_s, Duty.BILL, at_s, at_s), DONE, "")
        await morning_after(self.market, day - timedelta(days=1))

    async def invoice(self):
        """Write a run, and return what its documents ask for, by home."""
        self.run = await write_run(self.office)
        assert len({each.home for each in self.run.invoices}) == len(self.run.invoices)
        return {each.home: each.asked_cents for each in self.run.invoices}

    async def waiting(self):
        """Return the amount of each open correction, or why it has none."""
        await price_late_corrections(self.office, customers_of(self.town, self.records), date(2024, 7, 1))
        return {
            each.home: each.problem or each.amounts.total_cents for each in self.records.open_corrections()
        }

    def decide(self, *homes, is_settled=False):
        chosen = choose(matching(self.records.open_corrections(), homes, ""), is_settled=is_settled)
        desk = GuardedDocumentDesk(self.town, self.records, self.office.today)
        desk.decide_late(decision_on(chosen, is_settled=is_settled), preview_of(chosen).digest)

    def latest(self, home):
        return [each for each in read_issued(self.town.invoices) if each.home == home][-1]


@asynccontextmanager
async def clerk_on(folder, today, *, is_yearly=False):
    homes = [Household(home=home, meter=meter, since=FIRST, until=SECOND) for home, meter in METERS.items()]
    town = make_town(folder / "town", homes)
    (town.path / "customers.yaml").write_text(
        f"{CUSTOMERS}  sun: {{name: Sam Sun}}\n  cleo: {{name: Cleo Berg}}\n"
    )
    town.invoices.mkdir()
    async with opened(town) as market:
        clerk = Clerk(market)
        if is_yearly:
            market.records.change_household("ann", until=None)
            GuardedDocumentDesk(town, market.records, FIRST).set_terms("ann", "year", 0, write=True)
        for day in (FIRST, SECOND):
            clerk.hand_in(day, **NOON_WH)
            await morning_after(market, day)
        await clerk.go_to(date(2024, 7, 5))
        await clerk.invoice()
        for _ in range(2):  # the first run after a pause looks at June again
            await clerk.go_to(today)
            await clerk.invoice()
        yield clerk
