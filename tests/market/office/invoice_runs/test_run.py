"""Runs of invoices on a town: each day is billed once, held invoices follow, a preview changes nothing."""

import asyncio
import dataclasses
import io
import json
import re
import time
import zipfile
from contextlib import AsyncExitStack, closing, nullcontext
from datetime import date
from types import SimpleNamespace
from unittest.mock import patch

import psutil
import pytest
from msgspec.structs import replace
from sqlalchemy.exc import OperationalError
from typer.testing import CliRunner

from chaincode.api.records import encode
from market.billing.bank.collection import read_accounts
from market.billing.invoicing import documents
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.numbering import InvoicesBusy, writing
from market.commands.market.main import app
from market.office.customers.lookup import customers_of
from market.office.invoice_runs import process
from market.office.invoice_runs.drafts import DRAFTS_FILE
from market.office.invoice_runs.months import NO_READINGS, InvoiceRunContext
from market.office.invoice_runs.progress import latest_job
from market.office.invoice_runs.report import last_run
from market.office.invoice_runs.run import clerks_run, preview_run, write_run
from market.office.invoice_runs.run_plan import make_plan
from market.office.invoice_runs.single_documents import DocumentService
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.erasure import erasure_day
from market.service.duties.opening import prepare
from market.service.health.checks import PROBES
from market.service.health.moment import CheckMoment
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.service.views import open_views
from market.storage.agenda import Duty, NoteKind
from market.storage.clock import ReplayClock
from market.storage.ledger import running_ledger
from market.users.user_accounts import Accounts, Role
from tests.market.billing.papers import read_pdf
from tests.market.office.invoice_runs.support import (
    JULY_5,
    gross,
    morning,
    office_of,
    signed_in,
    stop_over,
    stored,
    with_setting,
)
from tests.market.service.duties.invoiced_month import invoices_of, run_invoice_duty
from tests.market.service.duties.spot_market import TARIFF as SPOT_TARIFF
from tests.market.service.duties.spot_market import publish
from tests.market.service.duties.support import bill, june, open_on, town_of
from tests.market.service.town import morning_after, opened, start_s, write_readings

pytestmark = pytest.mark.long


async def monthly_duty(market, day):
    """Write the invoices, and the journal's entry, as the service does."""
    event, result = await run_invoice_duty(market, day)
    market.records.note(event, result.status, result.note, result.kind)
    return str(result.note), read_issued(market.town.path / "invoices")


async def test_days_of_a_stop_are_billed_by_a_run_that_was_previewed_refused_and_interrupted(tmp_path):
    async with opened(town_of(tmp_path, june(8), june(12))) as market:
        await stop_over(market, 8, 9, 10, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        town, office = market.town, office_of(market)
        preview = await preview_run(office)
        assert [(each.asked_cents, each.tariff_days) for each in preview.invoices] == [(gross(5), 3)] * 2
        assert not town.invoices.exists()
        with writing(town.invoices), pytest.raises(InvoicesBusy):
            await write_run(office)

        def full_disk(issued):
            if issued.number == 2:
                raise OSError(28, "No space left on device")
            return encode(issued)

        with patch.object(documents, "encode", full_disk), pytest.raises(OSError, match="No space"):
            await write_run(office)
        assert not last_run(town).is_finished
        (town.invoices / "2024-06/scan-2024.pdf").write_bytes(b"the clerk's own")
        documents.remove_unsent(town.invoices)
        assert sorted(file.stem for file in town.invoices.glob("*/*.pdf")) == ["ann-1", "scan-2024"]
        with patch.object(documents, "encode", full_disk), pytest.raises(OSError, match="No space"):
            await write_run(office)  # it writes the bank file of the first invoice
        assert [each.number for each in await morning(market, date(2024, 7, 1))] == [2]
        assert last_run(town).bank_files == ["debits-1-1.xml"]
        note, issued = await monthly_duty(market, JULY_5)
        kind, _ = market.records.kind_of(market.records.last_of(Duty.INVOICES))
        accounts = await read_accounts(market.member("bank"), ["town.ann"])
    assert note == "no invoices: nothing is new"
    assert kind is NoteKind.NO_INVOICES
    assert [each.payment.due_cents for each in issued] == [each.due_cents for each in preview.invoices]
    assert issued[0].tariff_days == [june(9), june(10), june(11)]
    assert issued[0].payment.ledger_nano == -accounts["town.ann"].balance_nano == 2 * 2_775_000_000
    assert [file.name for file in town.invoices.glob("bank/*.xml")] == ["debits-1-1.xml"]
    assert "Billed by the tariff alone" in read_pdf((town.invoices / "2024-06/ann-1.pdf").read_bytes())


def cut_run_checks(town, *, hours):
    now_s = int(time.time()) + hours * 3_600
    return list(PROBES["invoice_run"](CheckMoment(town, now_s, False, None, None)))


async def test_the_bank_file_of_a_run_that_was_cut_at_its_end_is_named_once_by_the_next(tmp_path):
    async with opened(town_of(tmp_path, june(8), june(12))) as market:
        await stop_over(market, 8, 9, 10, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        with (
            patch("market.office.invoice_runs.run.note_written", side_effect=EOFError),
            pytest.raises(EOFError),
        ):
            await write_run(office_of(market))
        assert cut_run_checks(market.town, hours=2) == []
        [check] = cut_run_checks(market.town, hours=4)
        assert "--write" in check.remedy
        assert [(await write_run(office_of(market))).bank_files for _ in range(2)] == [["debits-1-2.xml"], []]
        assert cut_run_checks(market.town, hours=4) == []


@pytest.mark.parametrize(
    "cut", ["market.billing.bank.files._write_owed", f"{write_run.__module__}.make_plan"]
)
@pytest.mark.parametrize("is_first", [True, False])
async def test_the_bank_file_of_a_run_that_was_cut_before_its_invoices_is_named_once(tmp_path, cut, is_first):
    async with opened(town_of(tmp_path, june(8), june(12))) as market:
        await stop_over(market, 8, 9, 10, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        office = office_of(market)
        if not is_first:
            await write_run(office)
        [fee] = DocumentService(market.town, market.records, office.today).charge(
            "ann", "Fee", 500, write=True
        )
        with patch(cut, side_effect=EOFError), pytest.raises(EOFError):
            await write_run(office)
        name = f"debits-{fee.number}-{fee.number}.xml"
        assert [name in (await write_run(office)).bank_files for _ in range(2)] == [True, False]


async def test_a_run_misses_no_statements_of_a_month_whose_homes_may_be_erased(tmp_path):
    async with opened(town_of(tmp_path, june(30), june(30))) as market:
        await open_on(market, 28)
        await bill(market, 30)
        market.records.erase("bob")
        customers = customers_of(market.town, market.records)
        for today, is_missed in ((date(2024, 9, 30), True), (erasure_day(june(30)), False)):
            office = dataclasses.replace(office_of(market), now_s=start_s(today))
            run = (await make_plan(office, customers, date(2024, 8, 1), lambda *_: None)).run
            assert any("settle again" in note for note in run.notes) == is_missed


async def test_a_clerk_gets_the_report_of_a_run_during_which_the_database_went_away(tmp_path):
    async with opened(town_of(tmp_path, june(8), june(12))) as market:
        await stop_over(market, 8, 9, 10, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        ledger = SimpleNamespace(clock=market.clock.seconds, client=lambda _: nullcontext(market.utility))
        away = OperationalError("", {}, OSError("connection refused"))
        with patch("market.office.invoice_runs.run.note_run", side_effect=away):
            run = await clerks_run(market.town, market.records, ledger, is_preview=False)
    assert run.bank_files == ["debits-1-2.xml"]


async def test_days_that_an_earlier_release_left_to_the_clerk_are_not_charged_again(tmp_path):
    town = town_of(tmp_path, june(8), june(12))
    async with opened(
        with_setting(town, "# bill_closed_days_from = 2026-01-01", "bill_closed_days_from = 2024-07-01")
    ) as market:
        await stop_over(market, 8, 9, 10, 11, 12)
        _, issued = await invoices_of(market, JULY_5)
        assert [each.invoice.total_cents for each in issued] == [gross(2)] * 2
        for each in issued:
            (town.invoices / f"issued/{each.number}.json").write_bytes(encode(replace(each, format=2)))
        upgraded = with_setting(town, "bill_closed_days_from = 2024-07-01", "")
        write_readings(town.inbox / "better.csv", june(8), meters=["AT1"], kwh="1.0")
        await morning_after(market, JULY_5)
        run = await write_run(
            InvoiceRunContext(
                upgraded, market.records, market.utility, market.member("bank"), start_s(date(2024, 7, 7))
            )
        )
    assert [(each.home, each.asked_cents, each.tariff_days) for each in run.invoices] == [
        ("ann", gross(3) - gross(2), 0)
    ]
    assert run.notes == ["2024-06-09 to 2024-06-11: left out: an earlier release had them billed by hand"]


async def test_invoices_of_two_months_are_held_and_each_is_written_on_the_morning_that_completes_it(tmp_path):
    town = with_setting(town_of(tmp_path, june(30), june(31)), "estimate = true", "estimate = false")
    async with opened(town) as market:
        await open_on(market, 28)
        write_readings(town.inbox / "ann.csv", june(30), meters=["AT1"])
        await morning_after(market, june(31))
        await monthly_duty(market, JULY_5)
        note, _ = await monthly_duty(market, date(2024, 8, 5))
        assert re.findall(r"2024-0., \w+", note) == [
            "2024-06, bob",
            "2024-07, ann",
            "2024-07, bob",
        ]
        write_readings(town.inbox / "july.csv", june(31))
        assert [(each.month, each.home) for each in await morning(market, date(2024, 8, 6))] == [
            ("2024-07", "ann"),
            ("2024-07", "bob"),
        ]
        note, _ = await monthly_duty(market, date(2024, 11, 5))  # June is neither corrected nor forgotten
        assert note == f"2024-06, bob: 2024-06-30: {NO_READINGS}"
        write_readings(town.inbox / "bob.csv", june(30), meters=["AT2"])
        [late] = await morning(market, date(2024, 11, 6))
        assert (late.month, late.home, late.tariff_days, late.payment.due_cents) == (
            "2024-06",
            "bob",
            [june(30)],
            gross(1),
        )
        assert market.records.last_of(Duty.INVOICES).outcome == "done"
        assert last_run(town).open_months == []


async def test_a_small_correction_waits_and_a_late_move_is_paid_back_on_the_next_morning(tmp_path):
    async with opened(town_of(tmp_path, june(30), june(31))) as market:
        town = market.town
        await open_on(market, 28)
        await bill(market, 30, 31)
        await monthly_duty(market, JULY_5)
        write_readings(town.inbox / "better.csv", june(30), meters=["AT1"], kwh="0.55")
        assert await morning(market, JULY_5) == []
        assert [(each.home, each.cents) for each in last_run(town).small] == [("ann", gross(1.1) - gross(1))]
        market.records.change_household("bob", since=june(31))
        market.records.make_due(start_s(june(30)))
        assert [each.home for each in (await preview_run(office_of(market))).held] == ["bob"]
        [back] = await morning(market, date(2024, 7, 6))
        assert (back.home, back.days, back.asked_cents) == ("bob", (), -gross(1))
        _, issued = await monthly_duty(market, date(2024, 8, 5))
    assert {
        home: sum(each.asked_cents for each in issued if each.home == home) for home in ("ann", "bob")
    } == {
        "ann": gross(1.1) + gross(1),
        "bob": gross(1),
    }
    assert [len(each.differences) for each in issued if each.home == "ann"] == [0, 1]


async def test_a_day_that_was_never_opened_waits_for_its_spot_prices_and_keeps_them(tmp_path):
    async with opened(town_of(tmp_path, june(9), june(9), SPOT_TARIFF)) as market:
        town = market.town
        await stop_over(market, 9)
        note, _ = await monthly_duty(market, JULY_5)
        assert "ann: 2024-06-09: no spot prices for 2024-06-09" in note
        publish(town, june(9), prices=[200] * 24)
        await preview_run(office_of(market))
        assert town.spot_prices.read(june(9)) is None
        [ann, _] = await morning(market, JULY_5)
    [line] = [line for line in ann.invoice.charges if "spot" in line.name]
    assert line.amount_nano == 12 * (206_000_000 + 15_000_000)  # 12 kWh at 20 cents x 1.03 + 1.5
    assert town.spot_prices.read(june(9)) is not None


async def test_a_preview_says_that_a_bank_file_is_due_without_a_new_invoice(tmp_path, monkeypatch):
    monkeypatch.setattr("market.portal.office.invoices.WAIT_S", 120)
    town = town_of(tmp_path, june(8), june(12))
    clock = ReplayClock(start_s(june(1)) + 3_600)
    async with AsyncExitStack() as stack:
        records = stack.enter_context(closing(town.records()))
        views = stack.enter_context(closing(open_views(town)))
        accounts = stack.enter_context(closing(Accounts(town.accounts_url)))
        ledger = await stack.enter_async_context(running_ledger(town, clock))
        market = Market(town, records, ledger, clock, SilentHouses())
        stack.push_async_callback(market.close)
        await prepare(market)
        await stop_over(market, 8, 9, 10, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        await write_run(office_of(market))
        monkeypatch.setattr("market.storage.ledger.endpoint_of", lambda _: ledger)
        portal = Portal(town, records, Views(views), accounts, clock.seconds, lambda: ledger)
        await asyncio.to_thread(bank_file_steps, portal)


def bank_file_steps(portal):
    town, clerk = portal.town, signed_in(portal, Role.STAFF)
    desk = DocumentService(town, portal.records, portal.today())

    def printed(*words):
        return CliRunner().invoke(app, ["invoices", str(town.path), *words]).stdout

    desk.charge("bob", "Fee", 500, write=True)  # he pays by transfer
    assert printed().endswith("nothing is new\n")
    desk.charge("ann", "Fee", 500, write=True)
    assert "a run would write the bank files for 1 payment;" in printed()
    assert json.loads(printed("--json"))["payments_ready"] == [4]
    assert printed("--write").endswith("debits-3-4.xml\nno invoice was due\n")
    assert printed().endswith("nothing is new\n")

    desk.charge("ann", "Key", 700, write=True)
    page = clerk.post("/office/invoices", follow_redirects=True).text
    assert "A run would write the bank files for payments that are ready: 1" in page
    assert 'name="write" value="yes">Write the bank files' in page
    form = {"write": "yes", "check_preview": "yes"}
    assert "debits-5-5.xml" in clerk.post("/office/invoices", data=form, follow_redirects=True).text


async def test_a_clerk_previews_writes_finds_and_downloads_by_page_and_by_command(tmp_path, monkeypatch):
    monkeypatch.setattr("market.portal.office.invoices.WAIT_S", 120)
    town = with_setting(town_of(tmp_path, june(8), june(12)), "estimate = true", "estimate = false")
    customers = town.path / "customers.yaml"
    customers.write_text(customers.read_text().replace("Ann Miller", "'Ann <b>Miller'"))
    clock = ReplayClock(start_s(june(1)) + 3_600)
    async with AsyncExitStack() as stack:
        records, views, accounts = (
            stack.enter_context(closing(each))
            for each in (town.records(), open_views(town), Accounts(town.accounts_url))
        )
        ledger = await stack.enter_async_context(running_ledger(town, clock))
        market = Market(town, records, ledger, clock, SilentHouses())
        stack.push_async_callback(market.close)
        await prepare(market)
        write_readings(town.inbox / "ann.csv", june(10), meters=["AT1"])
        await stop_over(market, 8, 9, 11, 12)
        await market.clock.wait_until(start_s(date(2024, 7, 2)))
        monkeypatch.setattr("market.storage.ledger.endpoint_of", lambda _: ledger)
        portal = Portal(town, records, Views(views), accounts, clock.seconds, lambda: ledger)
        await asyncio.to_thread(clerks_steps, portal)


def clerks_steps(portal):
    town, clerk = portal.town, signed_in(portal, Role.STAFF)

    def command(*words):
        return CliRunner().invoke(app, ["invoices", str(town.path), *words])

    preview = command()
    assert preview.exit_code == 1
    assert f"2024-06, bob: held back: 2024-06-10: {NO_READINGS}" in preview.stdout
    assert (
        "1 invoices: 16.66 to collect, 0.00 to pay out; nothing is written without --write" in preview.stdout
    )
    assert clerk.post("/office/invoices", data={"write": "yes"}).status_code == 409
    page = clerk.post("/office/invoices", follow_redirects=True).text
    assert all(
        each in page
        for each in ("16.66", "Ann &lt;b&gt;Miller", "Readings are missing", "days without sharing: 3")
    )
    assert 'href="/office/invoices/drafts/1.pdf"' in page
    drafts = town.path.parent / f"{town.path.name}-drafts"
    assert command("--drafts", str(town.invoices / "drafts")).exit_code == 2
    assert command("--drafts", str(drafts), "--write").exit_code == 2
    command("--drafts", str(drafts))
    draft = clerk.get("/office/invoices/drafts/1.pdf").data
    assert [(each.name, each.read_bytes()) for each in drafts.iterdir()] == [("draft-ann-2024-06.pdf", draft)]
    assert all(each in read_pdf(draft) for each in ("This is not an invoice", "16.66 EUR"))
    assert clerk.get("/office/invoices/drafts/2.pdf").status_code == 404
    assert not stored(town)
    assert not list(town.path.rglob("*.pdf"))
    page = clerk.post("/office/invoices", data={"write": "yes"}, follow_redirects=True).text
    assert all(each in page for each in ("Last run", "debits-1-1.xml", "Ann &lt;b&gt;Miller"))
    assert json.loads(command("--write", "--json").stdout)["invoices"] == []

    found = {
        words: clerk.get("/office/invoices.json", query_string={"q": words}).json["found"]
        for words in ("1", "2", "miller 2024-06", "2024-07")
    }
    assert found == {"1": 1, "2": 0, "miller 2024-06": 1, "2024-07": 0}
    assert [each["file"] for each in json.loads(command("--search", "ann", "--json").stdout)] == [
        "2024-06/ann-1.pdf"
    ]
    with clerk.get("/office/invoices.zip") as packed:
        assert (
            zipfile.ZipFile(io.BytesIO(packed.data)).read("2024-06/ann-1.pdf")
            == clerk.get("/office/invoices/1.pdf").data
        )
    with clerk.get("/office/invoices.zip?names=customer") as packed:
        assert zipfile.ZipFile(io.BytesIO(packed.data)).namelist() == ["1 Ann b Miller.pdf"]
    assert clerk.get("/office/invoices/drafts/1.pdf").status_code == 404
    assert not (town.path / DRAFTS_FILE).exists()
    assert "billed_by_tariff" in clerk.get("/office/invoices/1.csv").text
    assert clerk.get("/office/invoices/2.pdf").status_code == 404
    assert signed_in(portal, Role.AUDITOR).get("/office/invoices/1.pdf").status_code == 403
    ann = signed_in(portal, Role.HOME, "ann")
    [june_checked] = ann.get("/money/invoice/1/check.json").json["months"]
    assert june_checked["has_total"] is False  # most of its days are billed by the tariff
    assert [each["total_nano"] for each in ann.get("/money.json").json["tariff_days"]] == [2_775_000_000] * 3
    assert "Days without sharing" in ann.get("/money").text

    with writing(town.invoices):  # as the service does
        process.start_job(town, portal.ledger(), is_preview=False, wait_s=120)
    assert "try again when that has ended" in latest_job(town).problem

    others = set(psutil.Process().children())
    process.start_job(town, portal.ledger(), is_preview=True, wait_s=0)
    [child] = set(psutil.Process().children()) - others
    child.suspend()
    assert latest_job(town).is_running
    with pytest.raises(InvoicesBusy):
        process.start_job(town, portal.ledger(), is_preview=True, wait_s=0)
    child.kill()
    child.wait()
    assert latest_job(town).is_interrupted
    assert "Nothing is lost" in clerk.get("/office/invoices").text
    assert "Nothing is lost" not in clerk.post("/office/invoices", follow_redirects=True).text
