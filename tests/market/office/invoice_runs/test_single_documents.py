"""A clerk's terms, charges, credits, cancellations and reissues on a running market, by command and page."""

import asyncio
import json
from contextlib import closing
from datetime import date
from unittest.mock import patch

import pytest

from chaincode.api.records import encode
from market.billing.bank.account import balances_of, statement_of
from market.billing.bank.bookkeeping import make_export
from market.billing.bank.items import Receivables
from market.billing.invoicing import documents
from market.billing.invoicing.documents import read_issued
from market.office.bank.service import BankService
from market.office.invoice_runs.single_documents import DocumentRefused, DocumentService
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.duties.archive import archive_days
from market.service.duties.credit_limits import follow_invoice_periods
from market.service.views import open_views
from market.units import NANO
from market.users.user_accounts import Accounts, Role
from tests.market.billing.bank.statements import detail, document, entry
from tests.market.billing.papers import read_pdf
from tests.market.office.invoice_runs.single_documents import JULY_5, account, command, ordered, run_on
from tests.market.office.invoice_runs.support import (
    gross,
    morning,
    office_of,
    put_readings,
    signed_in,
    stored,
    with_setting,
)
from tests.market.service.duties.support import bill, june, town_of
from tests.market.service.town import opened, start_s, write_readings

pytestmark = pytest.mark.long


def desk(market):
    return DocumentService(market.town, market.records, office_of(market).today)


async def collect(market, *numbers, is_return=False):
    """Book a statement that shows the debits of some invoices, or their returns."""
    today, sign, reason = office_of(market).today, *((-1, "AM04") if is_return else (1, ""))
    entries = [
        entry(sign * cents, detail(cents, ref=f"invoice-{number}", reason=reason), day=str(today))
        for number, cents in ordered(market)
        if number in numbers
    ]
    bank = BankService(market.town, market.records, market.member("bank"), today)
    await bank.statement([("file", document(*entries, day=str(today), name=f"S{today}{reason}"))], book=True)


def balances(market):
    return {each.homes[0]: each.balance_cents for each in balances_of(Receivables(market.town.invoices))}


def books_of(market, month):
    folder = market.town.invoices
    export = make_export(month, read_issued(folder), Receivables(folder), None)
    assert [each for each in export.problems if "control sum" in each] == []
    return export.invoices


def pdf(market, number):
    [file] = market.town.invoices.glob(f"*/*-{number}.pdf")
    return read_pdf(file.read_bytes())


def rename(market, before, after):
    file = market.town.path / "customers.yaml"
    file.write_text(file.read_text().replace(before, after))


async def test_a_year_of_instalments_is_settled_after_its_first_days_are_archived(tmp_path):
    async with opened(town_of(tmp_path)) as market:
        market.records.change_household("bob", until=june(3))
        refused = await command(market, "invoice-terms", "ann", "--instalment", "90", "--write")
        assert "Instalments need invoices by quarter or year" in refused.stderr
        done = await command(
            market, "invoice-terms", "ann", "--period", "year", "--instalment", "90", "--write"
        )
        assert "instalments of 90.00 from 2024-06 on" in done.stdout
        await bill(market, 2, 3)
        limits = [(await account(market, home)).credit_limit_nano for home in ("ann", "bob")]
        assert limits == [6_000 * NANO, 500 * NANO]
        put_readings(market, june(4), date(2024, 12, 31))

        first = await run_on(market, JULY_5)
        assert [(each.home, each.kind, each.due_cents) for each in first.invoices] == [
            ("ann", "instalment", 9_000),
            ("bob", "invoice", gross(2)),
        ]
        await market.clock.wait_until(start_s(date(2024, 9, 20)))
        assert await archive_days(market) == []
        assert len((await run_on(market, date(2024, 12, 5))).invoices) == 5
        assert start_s(june(2)) in market.records.archived_roots()

        [year] = (await run_on(market, date(2025, 1, 5))).invoices
        months = (29, 31, 31, 30, 31, 30, 31)
        assert (year.month, year.last_month, year.tariff_days) == (june(1), date(2024, 12, 1), 211)
        assert sum(cents for _, cents in ordered(market)) == sum(map(gross, months))
        assert year.due_cents == sum(map(gross, months)) - 6 * 9_000
        with pytest.raises(DocumentRefused, match="Invoice 8 has deducted this instalment"):
            desk(market).cancel(1)
        rows = [
            row for first in (JULY_5, date(2024, 12, 1), date(2025, 1, 1)) for row in books_of(market, first)
        ]
        assert sum(row.vat_cents for row in rows if row.home == "ann") == sum(
            int(55.5 * it + 0.5) for it in months
        )

        await collect(market, *(number for number, _ in ordered(market)))
        assert (await account(market, "ann")).balance_nano == balances(market)["ann"] == 0
        desk(market).set_terms("ann", None, 0, write=True)
        assert await follow_invoice_periods(market) == []
        assert (await account(market, "ann")).credit_limit_nano == 500 * NANO
        put_readings(market, date(2025, 1, 1), date(2025, 1, 31))
        assert [each.due_cents for each in (await run_on(market, date(2025, 2, 5))).invoices] == [gross(31)]


async def test_a_refund_of_instalments_is_no_more_than_was_paid(tmp_path):
    town = with_setting(town_of(tmp_path, june(2)), "set_off = true", "set_off = false")
    async with opened(town) as market:
        market.records.change_household("bob", until=june(2))
        desk(market).set_terms("ann", "year", 20_000, write=True)
        await bill(market, 2)
        put_readings(market, june(3), date(2024, 8, 31))
        await run_on(market, date(2024, 9, 5))
        assert ordered(market) == [(1, 20_000), (3, 20_000), (4, 20_000)]
        await collect(market, 1, 3, 4)
        await collect(market, 3, 4, is_return=True)
        market.records.change_household("ann", until=date(2024, 7, 1))
        last, cancellation = (await run_on(market, date(2024, 9, 6))).invoices
        assert last.due_cents == gross(29) + gross(1) - 40_000
        assert cancellation.due_cents == -20_000
        assert "There is nothing to pay. We have set off 200.00 EUR" in pdf(market, cancellation.number)
        assert f"We transfer {(20_000 - gross(29) - gross(1)) / 100:.2f} EUR" in pdf(market, last.number)
        assert ordered(market)[3:] == [(last.number, gross(29) + gross(1) - 20_000)]
        assert (await run_on(market, date(2024, 10, 5))).bank_files == []
        statement = statement_of(Receivables(town.invoices), "ann")
        assert (statement.balance_cents, statement.unbacked_cents) == (0, 0)
        assert {"instalment", "settlement", "cancellation"} < {each.kind for each in statement.entries}
        books_of(market, date(2024, 9, 1))


async def test_a_reissue_moves_no_money_and_survives_a_crash(tmp_path):
    async with opened(town_of(tmp_path, june(2), june(3))) as market:
        await bill(market, 2, 3)
        await run_on(market, JULY_5)
        folder, before = market.town.invoices, stored(market.town)
        assert "Change the customer first" in (await command(market, "reissue", "1", "--write")).stderr
        assert "bills readings" in (await command(market, "cancel", "1", "--write")).stderr
        rename(market, "Ann Miller", "Ann Millar, vat_id: ATU12345675")
        assert "nothing is written" in (await command(market, "reissue", "1")).stdout
        assert stored(market.town) == before

        def full_disk(issued):
            if issued.number == 4:
                raise OSError(28, "No space left on device")
            return encode(issued)

        with patch.object(documents, "encode", full_disk), pytest.raises(OSError, match="No space"):
            desk(market).reissue(1, write=True)
        await morning(market, JULY_5)
        assert all(text in pdf(market, 3) for text in ("Cancellation 3", "Ann Miller", "Total -6.66 EUR"))
        assert all(text in pdf(market, 4) for text in ("Ann Millar", "ATU12345675", "replaces invoice 1 of"))
        assert "We collect" not in pdf(market, 4)
        assert (folder / "2024-06/ann-4.csv.gz").read_bytes() == before[folder / "2024-06/ann-1.csv.gz"]
        assert "see number 4" in (await command(market, "reissue", "1", "--write")).stderr
        rename(market, "Ann Millar", "Anne Millar")
        assert (await command(market, "reissue", "4", "--write")).exit_code == 0
        assert "Payment reference: Invoice 1 " in pdf(market, 6)

        assert balances(market) == {"ann": gross(2), "bob": gross(2)}
        await collect(market, 1)
        assert balances(market)["ann"] == 0
        write_readings(market.town.inbox / "better.csv", june(2), meters=["AT1"], kwh="1.0")
        await morning(market, date(2024, 7, 20))
        assert ordered(market) == [(1, gross(2)), (7, gross(3) - gross(2))]
        assert "Invoice 1 has been issued again as invoice 6" in pdf(market, 7)
        rows = [(row.kind, row.name, row.vat_cents) for row in books_of(market, JULY_5) if row.home == "ann"]
        assert rows[:3] == [
            ("invoice", "Ann Miller", 111),
            ("cancellation", "Ann Miller", -111),
            ("reissue", "Ann Millar", 111),
        ]
        assert all(file.read_bytes() == old for file, old in before.items() if file.parent.name == "issued")


async def test_charges_and_credits_go_to_the_bank_once_from_command_and_console(tmp_path):
    async with opened(town_of(tmp_path, june(2), june(3))) as market:
        await bill(market, 2, 3)
        await run_on(market, JULY_5)
        fee = ("charge", "ann", "12.53", "--text", "Meter <b>test", "--write")
        [written] = json.loads((await command(market, *fee, "--json")).stdout)
        assert (written["number"], written["due_cents"]) == (3, 1_253 + 251)
        assert "Meter <b>test 12.53 Charges without VAT 12.53 VAT 20 % 2.51 Total 15.04 EUR" in pdf(market, 3)
        before = stored(market.town)
        for words, reason in {
            fee: "written today as number 3",
            ("charge", "ann", "1e3", "--text", "x"): "Write an amount",
            ("charge", "ann", "0", "--text", "x"): "zero",
            ("charge", "ann", "1", "--text", " "): "what it is for",
            ("charge", "ann", "1", "--text", "x", "--vat", "120"): "rate of VAT",
            ("charge", "ann", "1", "--text", "x", "--day", "2024-07-06"): "up to today",
            ("charge", "zoe", "1", "--text", "x"): "zoe has no customer",
            ("credit", "ann", "1", "--text", "x", "--invoice", "2"): "only one of its home",
            ("cancel", "99"): "no invoice 99",
        }.items():
            refused = await command(market, *words, "--write")
            assert refused.exit_code
            assert reason in refused.stderr
        assert stored(market.town) == before
        await morning(market, JULY_5)
        assert ordered(market) == [(1, gross(2)), (3, 1_504)]

        town = market.town
        with closing(open_views(town)) as views, closing(Accounts(town.accounts_url)) as accounts:
            portal = Portal(
                town, market.records, Views(views), accounts, market.clock.seconds, lambda: market.endpoint
            )
            await asyncio.to_thread(console_steps, portal)
        await morning(market, date(2024, 7, 6))
        assert ordered(market) == [(1, gross(2)), (3, 1_504)]
        assert balances(market) == {"ann": gross(2) + 1_504, "bob": gross(2) - 200}
        assert sum(row.gross_cents for row in books_of(market, JULY_5)) == 2 * gross(2) + 1_504 - 200
        with market.records.change_log() as log:
            written = [each for each in log.entries()[::-1] if each.subject == "document"]
        assert [(each.by.way, each.home, *(it.after for it in each.fields)) for each in written] == [
            ("command", "ann", "charge", "3", "15.04"),
            ("portal", "ann", "charge", "4", "60.00"),
            ("portal", "ann", "cancellation", "5", "-60.00"),
            ("portal", "bob", "credit", "6", "-2.00"),
        ]


def console_steps(portal):
    clerk, url = signed_in(portal, Role.STAFF), "/office/homes/ann/invoices"
    assert url in clerk.get("/office/homes/ann").text
    form = {"kind": "charge", "text": "By <i>mistake", "amount": "50,00"}
    assert "By &lt;i&gt;mistake" in clerk.post(f"{url}/charge", data=form).text
    assert len(clerk.get(f"{url}.json").json["documents"]) == 2
    for status in (303, 422):  # the button is pressed twice
        assert clerk.post(f"{url}/charge", data=form | {"confirmed": "yes"}).status_code == status
    assert "Cancellation" in clerk.post(f"{url}/cancel", data={"invoice": "4"}).text
    for status in (303, 422):
        assert clerk.post(f"{url}/cancel", data={"invoice": "4", "confirmed": "yes"}).status_code == status
    assert "There is no invoice 2." in clerk.post(f"{url}/reissue", data={"invoice": "2"}).text
    form = {
        "kind": "credit",
        "text": "Goodwill",
        "amount": "2",
        "vat": "0",
        "invoice": "1",
        "confirmed": "yes",
    }
    assert clerk.post("/office/homes/bob/invoices/charge", data=form).status_code == 422
    assert clerk.post("/office/homes/bob/invoices/charge", data=form | {"invoice": "2"}).status_code == 303
    assert clerk.post(f"{url}/terms", data={"period": "quarter", "instalment": "40"}).status_code == 303
    page = clerk.get(f"{url}.json").json
    assert [page["terms"][name] for name in ("instalment_cents", "credit_limit")] == [4_000, 1_500]
    assert [each["kind"] for each in page["documents"]] == ["cancellation", "charge", "charge", "invoice"]
    assert clerk.get("/office/homes/zoe/invoices").status_code == 404
    german = clerk.post(f"{url}/cancel", data={"invoice": "5"}, headers={"Accept-Language": "de"})
    assert "Nummer 5 ist ein Storno" in german.text
    assert signed_in(portal, Role.AUDITOR).post(f"{url}/charge", data=form).status_code == 403
    ann = signed_in(portal, Role.HOME, "ann")
    assert ann.post(f"{url}/charge", data=form).status_code in {403, 404}
    assert "Other charge" in ann.get("/money").text
