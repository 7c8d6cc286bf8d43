"""Two utilities invoice their statements, pay by their own bank files, and book by their bank statements."""

import asyncio
import json
from datetime import date
from decimal import ROUND_HALF_UP, Decimal
from xml.etree import ElementTree

import pytest
from typer.testing import CliRunner

from chaincode.accounts import issuing, transfers
from chaincode.accounts.records import Amount, DebtPaid, Transfer
from market.billing.bank import partner_payments
from market.billing.bank.items import open_items
from market.billing.bank.summaries import files_to_hand_in
from market.billing.bills.key import BillingError
from market.billing.customers import read_customers
from market.billing.invoicing import documents
from market.billing.invoicing.numbering import Gap, write_gap
from market.office.bank.bank_files import state_of, write_ready
from market.office.bank.bookkeeping import export_month
from market.office.bank.service import BankService, catch_up
from market.office.changes.change_log import follow_files
from market.office.changes.changes_list import list_changes
from market.office.customers import lookup, second_person
from market.office.invoice_runs.run import write_run
from market.office.invoice_runs.single_documents import DocumentService
from market.office.partners import utilities
from market.office.partners.partner_invoices import invoice_statement, require_no_open_invoice
from market.office.partners.utilities import UtilitiesError
from market.storage.records.change_log import ChangeAuthor, ChangeWay
from network.client import ClientError
from tests.market.billing.bank import statements
from tests.market.office.invoice_runs.support import office_of
from tests.market.portal.walks import text_of
from tests.market.service.town import start_s
from tests.market.service.two_markets import endpoint_at, signed_in, two_markets
from wattloom.cli import app

pytestmark = pytest.mark.long

JUNE, JULY, AUGUST, SEPTEMBER = (date(2024, month, 1) for month in (6, 7, 8, 9))
IBANS = {"north": "AT483200000012345864", "east": "AT611904300234573201"}
OTHER = {"north": "east", "east": "north"}
CUSTOMERS = """
utility: {{name: Stadtwerke {own}, address: [Main Street 1], iban: {own_iban}, vat_id: ATU11111111}}
partners:
  {other}: {{name: Stadtwerke {other}, address: [Side Street 2], iban: {iban}, vat_id: ATU22222222, {vat}}}
"""

# What east comes to owe north: contract, kind, Wh and EUR.
LINES = {
    JUNE: [("auction", "payments", 0, "3")],
    JULY: [
        ("auction", "payments", 0, "26.004"),
        ("auction", "energy", -200_000, "-12.007"),
        ("metering", "energy", 50_000, "3.333"),
        ("metering", "missed", -1_000, "-0.42"),
        ("escrow", "energy", -100_000, "-6"),
    ],
    AUGUST: [("auction", "payments", 0, "-40.5"), ("auction", "energy", 300_000, "18.025")],
    SEPTEMBER: [("auction", "payments", 0, "10"), ("auction", "energy", -150_000, "-9.5")],
}


def by_hand(month, percent):
    """Return north's cents without VAT, its output VAT, and its input VAT."""

    def cents(euros):
        return int((euros * 100).quantize(1, ROUND_HALF_UP))

    lines = [(kind, Decimal(euros)) for contract, kind, _, euros in LINES[month] if contract != "escrow"]
    sold = cents(sum((euros for kind, euros in lines if kind == "energy" and euros > 0), Decimal(0)))
    bought = cents(sum((euros for kind, euros in lines if kind == "energy" and euros < 0), Decimal(0)))
    net = int(sum(euros for _, euros in lines) * 100)
    return net, cents(Decimal(sold) * percent / 10_000), cents(Decimal(bought) * percent / 10_000)


class Clerk:
    """One utility's office."""

    def __init__(self, market, vat):
        self.market, self.town, self.balance = market, market.town, 0
        self.name = market.settings.organisation
        self.partner = OTHER[self.name]
        self.endpoint = endpoint_at(self.town, market.clock)
        self.write_customers(vat, IBANS[self.partner])

    def write_customers(self, vat, iban):
        text = CUSTOMERS.format(
            own=self.name, own_iban=IBANS[self.name], other=self.partner, iban=iban, vat=vat
        )
        (self.town.path / "customers.yaml").write_text(text)

    @property
    def today(self):
        return self.market.day(int(self.market.clock.seconds()))

    @property
    def desk(self):
        return DocumentService(self.town, self.market.records, self.today)

    def client(self):
        return self.endpoint.blocking_client(self.town.member("bank"), patience_s=120)

    def invoice(self, month):
        with self.client() as client:
            return invoice_statement(client, self.desk, month, self.partner, write=True)

    def owed_nano(self):
        with self.client() as client:
            return utilities.read_month(client, self.name).statements[0].ledger_nano

    async def transfers(self):
        """Write the bank files, and return each transfer's cents, IBAN, text and end-to-end ID."""
        names = await write_ready(self.town, self.market.records, self.market.member("bank"), self.today)
        assert all(name.startswith("payouts") for name in names)
        waiting = files_to_hand_in(self.town.invoices, self.today)
        assert set(names) <= {each.file.name for each in waiting}
        files = [ElementTree.parse(self.town.invoices / "bank" / name) for name in names]
        return [
            (
                int(Decimal(each.findtext(".//{*}InstdAmt")) * 100),
                *(each.findtext(f".//{{*}}{tag}") for tag in ("IBAN", "Ustrd", "EndToEndId")),
            )
            for file in files
            for each in file.iterfind(".//{*}CdtTrfTxInf")
        ]

    async def book(self, cents, text, ref):
        """Hand in a bank statement with one transfer from or to the partner, twice."""
        day, name = str(self.today), f"S-{self.today}-{cents}"
        party = {"name": f"Stadtwerke {self.partner}", "iban": IBANS[self.partner], "ref": ref}
        if cents > 0:
            entry = statements.transfer(cents, text, day=day, bank_ref=name, **party)
        else:
            detail = statements.detail(text=text, role="Cdtr", **party)
            entry = statements.entry(cents, detail, day=day, bank_ref=name, family="ICDT")
        file = statements.document(entry, name=name, iban=IBANS[self.name], opening=self.balance, day=day)
        self.balance += cents
        bank = BankService(self.town, self.market.records, self.market.member("bank"), self.today)
        result = await bank.statement([("statement.xml", file)], book=True)
        assert (await bank.statement([("statement.xml", file)], book=True)).known == 1
        return result


async def owe(clerks, month, monkeypatch):
    """Put a month's lines on the ledger, and let the month end. Transfers stand in for the trades."""
    record = issuing.owe
    for contract, kind, energy_wh, euros in LINES[month]:
        nano = int(Decimal(euros) * 10**9)
        payer, payee = clerks[::-1] if nano > 0 else clerks

        def owe_for(ctx, debtor, creditor, amount_nano, line=(contract, kind, energy_wh), **_):
            record(ctx.within(line[0]), debtor, creditor, amount_nano, kind=line[1], energy_wh=abs(line[2]))

        account = payer.town.party("utility")
        await payer.market.member("bank").submit(
            "accounts:mint", Amount(party_id=account, amount_nano=abs(nano))
        )
        with monkeypatch.context() as patch:
            patch.setattr(issuing, "owe", owe_for)
            patch.setattr(transfers, "owe", owe_for)
            transfer = Transfer(payee=payee.town.party("utility"), amount_nano=abs(nano))
            await payer.market.utility.submit("accounts:transfer", transfer)
    await clerks[0].market.clock.wait_until(start_s(utilities.month_after(month).replace(day=5)))


async def pay(clerks):
    """Carry each side's transfers to both bank statements; return them as north sees them."""
    moved = []
    for payer, payee in (clerks, clerks[::-1]):
        for cents, iban, text, ref in await payer.transfers():
            assert iban == IBANS[payee.name]
            await payer.book(-cents, text, ref)
            await payee.book(cents, text, ref)
            moved.append(cents if payee.name == "north" else -cents)
    return moved


@pytest.mark.parametrize(("vat", "percent"), [("vat_percent: 20", 20), ("reverse_charge: true", 0)])
async def test_both_sides_agree_with_a_calculation_by_hand_over_four_months(
    tmp_path, monkeypatch, vat, percent
):
    async with two_markets(tmp_path) as markets:
        north, east = clerks = [Clerk(each, vat) for each in markets]
        await owe(clerks, JUNE, monkeypatch)
        with north.client() as bank:  # east has paid 1 EUR of 3, so 2 EUR are carried forward
            utilities.book_payment(bank, "north", JUNE, "east", 100)
        for clerk in clerks:
            with pytest.raises(UtilitiesError, match="booked already"):
                clerk.invoice(JUNE)
            with pytest.raises(UtilitiesError, match="not over yet"):
                clerk.invoice(JULY)

        expected_nano = 2 * 10**9
        for month in (JULY, AUGUST, SEPTEMBER):
            await owe(clerks, month, monkeypatch)
            net, output_vat, input_vat = by_hand(month, percent)
            gross = net + output_vat + input_vat
            for clerk, sign in ((north, 1), (east, -1)):
                document = clerk.invoice(month)
                assert document.kind == ("charge" if sign * gross > 0 else "credit")
                assert document.due_on >= clerk.today.replace(day=19)
                with pytest.raises(BillingError, match="has the document"):
                    clerk.invoice(month)
            creditor = north if net > 0 else east
            with pytest.raises(UtilitiesError, match="is still open"):
                require_no_open_invoice(creditor.town, creditor.partner)

            assert await pay(clerks) == [gross]
            assert await pay(clerks) == []
            expected_nano += sum(int(Decimal(line[3]) * 10**9) for line in LINES[month]) - net * 10**7
            assert north.owed_nano() == -east.owed_nano() == expected_nano
            require_no_open_invoice(creditor.town, creditor.partner)
            sides = (north, (gross, output_vat, input_vat)), (east, (-gross, -input_vat, -output_vat))
            for clerk, amounts in sides:
                export = await asyncio.to_thread(export_month, clerk.town, clerk.endpoint, clerk.today)
                [row] = export.invoices
                assert (row.gross_cents, row.vat_cents, row.self_billed_vat_cents) == amounts
                assert (row.month, row.name) == (f"{month:%Y-%m}", f"Stadtwerke {clerk.partner}")
                assert (row.vat_treatment or "") == ("" if percent else "reverse-charge")
                assert [(each.invoice, each.amount_cents) for each in export.bank] == [
                    (row.number, amounts[0])
                ]
                assert export.problems == export.warnings == []
        # The carried balance, the provision, and half a cent remain.
        assert expected_nano == 2 * 10**9 - 6 * 10**9 - 5 * 10**6
        assert {item.state for clerk in clerks for item in open_items(clerk.town.invoices)} == {"paid"}


async def test_killed_runs_and_partial_payments_book_each_cent_once(tmp_path, monkeypatch):
    async with two_markets(tmp_path) as markets:
        north, east = clerks = [Clerk(each, "vat_percent: 20") for each in markets]
        await owe(clerks, JUNE, monkeypatch)
        replace = documents.files.replace

        def killed_before_the_record(file, *rest, **more):
            if file.parent.name == "issued":
                raise KeyboardInterrupt
            replace(file, *rest, **more)

        with monkeypatch.context() as patch:
            patch.setattr(documents.files, "replace", killed_before_the_record)
            with pytest.raises(KeyboardInterrupt):
                north.invoice(JUNE)
        assert north.invoice(JUNE).number == 1
        book_claim = partner_payments.book_claim

        async def killed_after_the_booking(*arguments):
            await book_claim(*arguments)
            raise ClientError("the answer is lost")

        with monkeypatch.context() as patch:
            patch.setattr(partner_payments, "book_claim", killed_after_the_booking)
            await north.book(100, "2024 06/EAST/NO RTH", "invoice-9")
        await catch_up(north.town.invoices, north.market.member("bank"), north.today)
        assert north.owed_nano() == 2 * 10**9
        assert (await north.book(201, "2024-06/east/north", "invoice-1")).items == []  # more than is open
        await north.book(200, "2024-06/east/north", "invoice-1")
        (north.town.invoices / "counted.json").unlink()
        await catch_up(north.town.invoices, north.market.member("bank"), north.today)
        assert north.owed_nano() == 0
        assert east.invoice(JUNE).pay_cents == -300  # the payment of an invoice does not close the month


async def test_a_month_that_may_be_paid_already_is_not_invoiced(tmp_path, monkeypatch):
    async with two_markets(tmp_path) as markets:
        _, east = clerks = [Clerk(each, "vat_percent: 20") for each in markets]
        await owe(clerks, JUNE, monkeypatch)
        paid = DebtPaid(debtor="east", amount_nano=3 * 10**9)  # a vote writes the same line
        await markets[0].member("bank").submit("accounts:confirm_debt_paid", paid)
        with pytest.raises(UtilitiesError, match="booked already"):
            east.invoice(JUNE)
        await owe(clerks, AUGUST, monkeypatch)
        write_gap(east.town.invoices, Gap(lost_months=("2024-08",)))
        with pytest.raises(UtilitiesError, match="restore may have lost"):
            east.invoice(AUGUST)


async def test_a_payout_to_a_partner_needs_an_approved_iban_and_keeps_to_the_limit(tmp_path, monkeypatch):
    async with two_markets(tmp_path) as markets:
        _, east = clerks = [Clerk(each, "vat_percent: 20") for each in markets]
        town, records = east.town, east.market.records
        await owe(clerks, JUNE, monkeypatch)
        follow_files(town, records)
        for module in (second_person, lookup):
            monkeypatch.setattr(module, "is_needed", lambda _: True)
        monkeypatch.setattr(second_person, "USUAL_LIMIT", 2)
        east.write_customers("vat_percent: 20", "DE89370400440532013000")
        east.invoice(JUNE)

        async def faults():
            assert await east.transfers() == []
            return [field for field, _ in state_of(town, records, east.today).waiting[0].faults]

        assert await faults() == ["iban.new"]
        [change] = list_changes(town, records, home=None, before=None, most=9).unapproved
        second_person.approve(records, [change.number], ChangeAuthor(ChangeWay.PORTAL, "colleague"))
        assert await faults() == ["approval"]


async def test_the_console_and_the_command_write_documents_that_an_invoice_run_pays(tmp_path, monkeypatch):
    async with two_markets(tmp_path) as markets:
        north, east = clerks = [Clerk(each, "vat_percent: 20") for each in markets]
        monkeypatch.setitem(LINES, JUNE, LINES[JULY])
        await owe(clerks, JUNE, monkeypatch)
        form = {"month": "2024-06", "partner": "east"}
        with signed_in(north.market) as browser:
            assert "Preview the invoice" in browser.get("/console/utilities?month=2024-06").text
            preview = browser.post("/console/utilities/invoice", data=form)
            assert "Owed to you: 15.18 EUR" in text_of(preview).replace("\xa0", " ")
            assert open_items(north.town.invoices) == []
            page = browser.post(
                "/console/utilities/invoice", data=form | {"write": ""}, follow_redirects=True
            )
            assert "Document 1 is for 15.18" in text_of(page)
            assert browser.post("/console/utilities/invoice", data=form | {"write": ""}).status_code == 422
            assert "is still open" in browser.post("/console/utilities", data=form | {"amount": "1"}).text
            assert browser.get("/office/homes/partner-east").location == "/office/accounts/partner-east"
            for path in ("/office/invoices", "/office/bank", "/office/changes"):
                assert (await asyncio.to_thread(browser.get, path)).status_code == 200

        monkeypatch.setattr("market.commands.market.utilities.endpoint_of", lambda _: east.endpoint)
        monkeypatch.setattr("market.commands.market.utilities.bank_today", lambda *_: east.today)
        words = ["market", "utilities", str(east.town.path), "--month", "2024-06", "--invoice", "north"]
        assert "credit note 1 to Stadtwerke north" in CliRunner().invoke(app, words).stdout
        written = CliRunner().invoke(app, [*words, "--write", "--json"])
        assert json.loads(written.stdout)["payment"]["due_cents"] == -1518

        # A cancelled month can be invoiced again, for example with another rate.
        east.desk.cancel(1, write=True)
        east.write_customers("reverse_charge: true", IBANS["north"])
        assert east.invoice(JUNE).pay_cents == -1691
        run = await write_run(office_of(east.market), through=date(2024, 5, 1))
        assert run.bank_files == ["payouts-1-3.xml"]
        assert [item.state for item in open_items(east.town.invoices)] == ["paid", "paid", "paying-out"]


@pytest.mark.parametrize(
    "vat", ["language: de", "vat_percent: 100", "vat_percent: 20, reverse_charge: true", "vat_percent: -1"]
)
def test_a_partner_needs_one_agreed_way_to_tax_energy(tmp_path, vat):
    file = tmp_path / "customers.yaml"
    file.write_text(
        CUSTOMERS.format(own="north", own_iban=IBANS["north"], other="east", iban=IBANS["east"], vat=vat)
    )
    with pytest.raises(BillingError, match="write either the rate"):
        read_customers(file)
