"""Ann and Bob have left: a run names what their accounts have or lack, and a deposit evens that out."""

import asyncio
from datetime import date

import pytest

from chaincode.accounts.records import Transfer
from market.billing.bank.collection import read_accounts
from market.office.bank.service import BankService
from market.office.invoice_runs.run import preview_run
from market.service.duties.erasure import erase_due
from market.service.market import Market
from tests.market.office.invoice_runs.support import JULY_5, office_of
from tests.market.service.duties.invoiced_month import invoices_of
from tests.market.service.duties.support import june, open_on, state, town_of
from tests.market.service.town import TARIFF, bill_of, morning_after, opened, write_readings
from tests.releases.shell import attempt

pytestmark = pytest.mark.long


async def test_money_that_no_invoice_evens_out_is_named_until_it_is_paid_in_or_back(tmp_path, monkeypatch):
    town, day = town_of(tmp_path, june(8), june(8)), june(8)
    state(town, TARIFF)

    async def deposit(home, amount, *options):
        words = town.path, home, amount, "--reference", "final", "--write", *options
        return await asyncio.to_thread(attempt, "market deposit", *words)

    async def named():
        run = await preview_run(office_of(market))
        return [each.split("; ")[0] for each in run.warnings if "has left" in each], run.unpaid

    def connected(town, records, endpoint, *more):
        monkeypatch.setattr("market.storage.ledger.endpoint_of", lambda _: endpoint)  # for the command
        return Market(town, records, endpoint, *more)

    monkeypatch.setattr("tests.market.service.town.Market", connected)
    async with opened(town) as market:
        # Ann feeds in 10 kWh at noon for 0.60, and draws 1 kWh at night for 0.20 and 0.04 of VAT.
        flows = {("AT1", 2): "1,0", ("AT1", 12): "0,10", ("AT2", 3): "1,0"}
        rows = [
            f"{day}T{hour:02d}:00+01:00,{meter},{flows.get((meter, hour), '0,0')}"
            for meter in ("AT1", "AT2")
            for hour in range(24)
        ]
        town.inbox.mkdir(exist_ok=True)
        (town.inbox / "day.csv").write_text("\n".join(["slot_start,home_id,import_kwh,export_kwh", *rows]))
        ann = market.member("ann")
        await morning_after(market, day)
        await open_on(market, 14)  # her earnings are free
        await ann.submit("accounts:transfer", Transfer(payee="town.bob", amount_nano=400_000_000))
        _, [anns, bobs] = await invoices_of(market, JULY_5)
        assert anns.invoice.total_cents == -36
        assert anns.payment.due_cents == 0
        assert bobs.payment.due_cents == 24
        lacks = "ann: has left, and its account lacks 0.04 that no invoice asks for"
        assert await named() == ([lacks], [])  # Bob's invoice is open, and Ann has no earnings to get

        desk = BankService(town, market.records, market.member("bank"), JULY_5)
        await desk.settle([bobs.number], "cash", book=True)
        has = "bob: has left, and its account has 0.40 that no invoice pays out"
        assert await named() == ([lacks, has], [])
        assert "accounts need a clerk, see Invoices: ann, bob" in str(
            (await preview_run(office_of(market))).duty_result().note
        )

        for home in ("ann", "bob"):
            market.records.change_household(home, wants_erasure=True)
        await invoices_of(market, date(2024, 8, 5))
        assert list(map(str, erase_due(town, market.records, date(2024, 10, 1)))) == [
            "ann is erased",
            "bob is erased",
        ]
        assert await named() == ([lacks, has], [])

        assert (await deposit("ann", "0.04")).exit_code == 0
        refused = await deposit("ann", "0.04", "--pay-back")
        assert "only 0.00 of its own free, beside 0.04 that its invoices count on" in refused.stderr
        assert (await deposit("bob", "0.40", "--pay-back")).exit_code == 0
        assert await named() == ([], [])
        accounts = await read_accounts(market.member("bank"), ["town.ann", "town.bob"])
        assert [each.balance_nano for each in accounts.values()] == [40_000_000, 0]


async def test_bills_that_a_later_invoice_will_have_are_no_difference(tmp_path):
    town = town_of(tmp_path, june(30), date(2024, 7, 1))
    state(town, TARIFF)
    async with opened(town) as market:
        await open_on(market, 26)
        for day in (june(30), date(2024, 7, 1)):
            write_readings(town.inbox / f"{day}.csv", day)
            await morning_after(market, day)
        _, issued = await invoices_of(market, JULY_5)
        desk = BankService(town, market.records, market.member("bank"), JULY_5)
        await desk.settle([each.number for each in issued], "cash", book=True)
        market.records.change_household("ann", until=june(30))  # reported late: the ledger has billed 1 July
        run = await preview_run(office_of(market))
    assert [each for each in run.warnings if "has left" in each] == []


async def test_a_bill_whose_money_has_yet_to_move_is_no_difference(tmp_path):
    town, day = town_of(tmp_path, june(20), june(20)), june(20)
    async with opened(town) as market:
        write_readings(town.inbox / "day.csv", day)
        await morning_after(market, date(2024, 7, 4))
        _, issued = await invoices_of(market, JULY_5)
        desk = BankService(town, market.records, market.member("bank"), JULY_5)
        await desk.settle([each.number for each in issued], "cash", book=True)
        assert (await bill_of(market, "ann", day)).paid_nano == 0
        run = await preview_run(office_of(market))
    assert [each for each in run.warnings if "has left" in each] == []
