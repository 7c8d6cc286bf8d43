"""Runs after a long stop or with old records, and the amounts in a run's summary."""

import asyncio
import dataclasses
import sqlite3
from contextlib import closing
from datetime import date, timedelta

import pytest
from msgspec.structs import replace

from chaincode.api import Int64Array
from market.billing.bank.payment_orders import read_orders
from market.billing.bills.billed import read_billed
from market.billing.invoicing.documents import read_issued
from market.commands.market.invoices import _show_run
from market.office.bank.service import BankService
from market.office.customers.lookup import customers_of
from market.office.documents.bill_proofs import latest_invoice
from market.office.invoice_runs.months import _outdated_days
from market.office.invoice_runs.run import preview_run, write_run
from market.service.health.moment import CheckMoment
from market.service.health.payments import check_payments
from market.service.run import run
from market.service.schedule import events_of
from market.storage.agenda import DONE, Duty
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.office.invoice_runs.single_documents import account, run_on
from tests.market.office.invoice_runs.support import JULY_5, gross, office_of, put_readings
from tests.market.service.duties.support import bill, june, open_on, town_of
from tests.market.service.town import bill_of, morning_after, opened, start_s, write_readings

pytestmark = pytest.mark.long


async def last_morning(market, day):
    """Do a morning's bills, and enter them in the journal as the service does."""
    await morning_after(market, day - timedelta(days=1))
    [event] = [each for each in events_of(market.settings, day) if each.duty is Duty.BILL]
    market.records.note(event, DONE, "")


async def serve_from(market, day):
    """Start the service on a day. It makes up for its oldest missed morning, and for its invoice runs."""
    await market.clock.wait_until(until_s := start_s(day) + 12 * 3_600)
    mornings = {day - timedelta(days=29), day}

    def only(event):
        return event.duty is Duty.INVOICES or (event.duty is Duty.BILL and market.day(event.at_s) in mornings)

    await run(market, until_s=until_s, only=only)


@pytest.mark.parametrize(("stopped_on", "back_on", "corrections"), [(35, 67, 1), (35, 130, 1), (62, 67, 0)])
async def test_readings_that_came_in_time_correct_the_invoice_although_the_ledger_closed_during_a_stop(
    tmp_path, stopped_on, back_on, corrections
):
    day = june(8)
    async with opened(town_of(tmp_path, day, day)) as market:
        write_readings(market.town.inbox / "bob.csv", day, meters=["AT2"])
        await morning_after(market, june(13))
        await run_on(market, JULY_5)
        [estimated, _] = read_issued(market.town.invoices)
        assert estimated.days[0].estimated
        on_ledger = await bill_of(market, "ann", day)

        await last_morning(market, day + timedelta(days=stopped_on))
        write_readings(market.town.inbox / "ann.csv", day, meters=["AT1"], kwh="2")
        await serve_from(market, day + timedelta(days=back_on))
        assert (await write_run(office_of(market))).invoices == []
        assert (await account(market, "ann")).balance_nano == -on_ledger.amount_nano
    new = read_issued(market.town.invoices)[2:]
    assert [(each.home, each.corrects, each.invoice.total_cents) for each in new] == [
        ("ann", 1, gross(4))
    ] * corrections
    for each in new:
        assert (each.pay_cents, each.payment.ledger_nano) == (gross(4) - estimated.asked_cents, 0)
        assert (each.tariff_days, each.days[0].estimated) == ([day], False)
        assert latest_invoice(market.town, "ann", day).off_ledger


async def test_new_readings_of_a_day_with_private_trades_are_left_to_the_clerk(tmp_path):
    day = june(8)
    async with opened(town_of(tmp_path, day, day)) as market:
        await bill(market, 8)
        ann, bob = await read_billed(
            market.utility, market.records.statements(start_s(day), start_s(day) + 1)
        )
        put_readings(market, day, day, wh=900)
        bought = replace(ann.statement, private_wh=Int64Array([100] * 24))
        billed = [dataclasses.replace(ann, statement=bought), bob]
        outdated, [warning] = _outdated_days(office_of(market), [day], billed)
    assert outdated == {("bob", day)}
    assert str(warning).startswith("ann, 2024-06-08: new readings are not billed")


async def test_a_summary_has_the_amounts_after_set_off_and_its_preview_agrees(tmp_path, capsys):
    async with opened(town_of(tmp_path, june(30), june(31))) as market:
        await open_on(market, 28)
        await bill(market, 30, 31)
        await run_on(market, JULY_5)
        day, bank = "2024-07-22", market.member("bank")
        paid = (
            entry(gross(1), detail(ref="invoice-1"), day=day),
            transfer(100, "Invoice 1", name="Ann Miller", iban="AT611904300234573201", day=day),
            transfer(gross(1) + 30, "Invoice 2", name="Bob Maier", day=day),
        )
        desk = BankService(market.town, market.records, bank, date(2024, 7, 23))
        await desk.statement([("file", document(*paid, day=day))], book=True)
        await market.clock.wait_until(start_s(date(2024, 8, 5)))
        preview, written = await preview_run(office_of(market)), await write_run(office_of(market))
    assert preview.invoices == written.invoices
    assert gross(1) == 334
    assert [each.cents for each in read_orders(market.town.invoices)] == [334, 234]
    capsys.readouterr()
    _show_run(written, market.town)
    assert capsys.readouterr().out.splitlines()[-2:] == [
        "after set-off: 2.34 by direct debit, 3.04 by the customers' transfers",
        "2 invoices: 5.38 to collect, 0.00 to pay out",
    ]


def copy_database(source, target):
    with closing(sqlite3.connect(source)) as one, closing(sqlite3.connect(target)) as other:
        one.backup(other)


async def test_records_that_are_older_than_the_invoices_are_named_until_a_person_has_looked(tmp_path):
    async with opened(town_of(tmp_path, june(30), june(31))) as market:
        town, records = market.town, market.records

        async def warned():
            warnings = (await write_run(office_of(market))).warnings
            moment = CheckMoment(town, office_of(market).now_s, False, None, None)
            checks = [each for each in check_payments(moment, records) if each.name == "old_records"]
            return sum("records.db is older than invoice 2" in each for each in warnings), len(checks)

        await open_on(market, 28)
        await bill(market, 30, 31)
        copy_database(town.path / "records.db", tmp_path / "old.db")
        ann = customers_of(town, records).homes["ann"]
        records.put_households((), customers={"ann": replace(ann, mandate=None)})
        await market.clock.wait_until(start_s(JULY_5))
        assert [await warned(), await warned()] == [(0, 0)] * 2

        await asyncio.to_thread(copy_database, tmp_path / "old.db", town.path / "records.db")
        await market.clock.wait_until(start_s(date(2024, 8, 5)))
        assert [await warned(), await warned()] == [(1, 1)] * 2
        (town.invoices / "known-to-records").unlink()
        assert await warned() == (0, 0)
