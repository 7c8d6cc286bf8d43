"""The CPU time of the office's pages after one change, in a small and in a large market.

`python -m benchmarks.office_pages 200 2000 [--waiting]`. Each home has three monthly invoices, all copies of
one. Statements have shown the debits of two months, and the third month's bank file waits. One home in 25
pays by transfer, and has not paid. After each change, the pages are compared with sums that are kept here.
"""

# mypy: allow-untyped-calls
import asyncio
import html
import json
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing, contextmanager
from datetime import date, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Annotated, Final, NoReturn

import msgspec
import typer
from msgspec.structs import replace

from benchmarks.billing import TARIFF
from chaincode.accounts.records import Party
from market.billing.bank.files import write_bank_files
from market.billing.customers import Customer, Mandate
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.letters import outbox
from market.households.household import Household
from market.local_time import time_zone
from market.office.bank.service import BankService
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.report import Document, RunReport, keep_run
from market.portal.app import create_app
from market.portal.context import Portal
from market.read_model.views import Views
from market.service.health.checks import FRESH_S
from market.service.views import open_views
from market.storage.folder import Town
from market.storage.settings import TEMPLATE
from market.storage.size_cache import HOMES_PER_SECOND_STALE
from market.studies.auction.in_memory import MemoryMarket
from market.users.user_accounts import Accounts, Role
from tests.market.billing.bank.office import ACCOUNTS, UTILITY, issue, sample_invoice
from tests.market.billing.bank.statements import detail, document, entry, transfer
from tests.market.billing.hamlet import BANK, REGISTRAR
from tests.market.portal.bank_office import signed_in
from tests.market.portal.conftest import hidden_fields
from wattloom.logs import configure

PAGES: Final = ("/office/invoices", "/console", "/office/accounts")
DUE_CENTS, LEDGER_CENTS = 2_600, 2_000
MONTHS, TURNS = 3, 3


class Office:
    """A market's invoices and portal, and what its pages must show."""

    def __init__(self, stack: ExitStack, folder: Path, homes: int, *, has_waiting: bool) -> None:
        self.today = datetime.now(time_zone("+01:00")).date()
        self.town = _make_town(folder / "town")
        self.records = stack.enter_context(closing(self.town.records()))
        views = Views(stack.enter_context(closing(open_views(self.town))))
        accounts = stack.enter_context(closing(Accounts(self.town.accounts_url)))
        self.ledger = MemoryMarket(time_s=0)
        self.sample = asyncio.run(sample_invoice(folder))
        self.customers = {f"home{number:05}": self._customer(number) for number in range(homes)}
        self.documents = list[Document]()
        self.owed_cents = Counter[str]()
        self.unprinted = list[int]()
        self.files = list[str]()
        self.overdue = list[Document]()
        self.opening_cents = 0
        households = [Household(home=home, meter=home, since=date(2024, 1, 1)) for home in self.customers]
        self.records.put_households(households, customers=self.customers)
        for home in self.customers:
            self.ledger.ledger.submit(REGISTRAR, "accounts:open", Party(party_id=f"community.{home}"))
        for back in reversed(range(MONTHS)):
            self._add_month(self.today - timedelta(days=30 * back), has_waiting=has_waiting and not back)
        portal = Portal(self.town, self.records, views, accounts, time.time, _no_ledger)
        self.staff = signed_in(SimpleNamespace(portal=portal, app=create_app(portal)), Role.STAFF)

    def rename_customer(self) -> None:
        """Change a customer's name in the console."""
        shown = self.staff.post("/office/homes/home00001", data={"name": f"Eva {time.time_ns()}"})
        fields = {name: html.unescape(value) for name, value in hidden_fields(shown).items()}
        _require(self.staff.post(shown.request.path, data=fields).status_code, 303)

    def book_payment(self) -> None:
        """Book a statement with one transfer."""
        paid = self.overdue.pop()
        payer = {"name": self.customers[paid.home].name, "bank_ref": f"R-{paid.number}"}
        self._book(self.today, transfer(DUE_CENTS, f"Invoice {paid.number}", day=str(self.today), **payer))
        self.owed_cents[paid.home] -= DUE_CENTS

    def add_invoice(self) -> None:
        """Issue one invoice, with its bank file."""
        self.unprinted.append(self._issue("home00002", self.today).number)
        self.files += self._write_bank_files(self.today)

    def hand_in_file(self) -> None:
        """Tick the newest bank file in the console."""
        form = {"confirms": "yes", "handed_in": self.files.pop()}
        _require(self.staff.post("/office/bank-files", data=form).status_code, 303)

    def send_mail(self) -> None:
        """Note that one invoice has gone by e-mail."""
        sent = outbox.Mailing(document=f"invoice-{self.unprinted.pop()}", state=outbox.MailState.SENT)
        outbox.record(self.town.invoices, sent)

    def page_ms(self, path: str) -> float:
        """Return the CPU time of a request."""
        began_s = time.thread_time()
        _require(self.staff.get(path).status_code, 200)
        return (time.thread_time() - began_s) * 1_000

    def check(self) -> None:
        """Stop unless the pages show each change."""
        invoices = self.staff.get("/office/invoices.json").json
        _require((invoices["found"], invoices["listed"][0]["number"]), (len(self.documents),) * 2)
        accounts = self.staff.get("/office/accounts.json").json["accounts"]
        _require({each["homes"][0]: each["balance_cents"] for each in accounts}, dict(self.owed_cents))
        waiting = self.staff.get("/console.json").json["waiting"]
        _require(waiting.get("overdue_invoices", 0), len(self.overdue))
        _require(waiting.get("files_to_hand_in", 0), len(self.files))
        _require(waiting.get("documents_to_print", 0), len(self.unprinted))

    def _customer(self, number: int) -> Customer:
        mandate = Mandate(reference=f"M-{number}", signed_on=self.today - timedelta(days=200))
        return Customer(name=f"Eva {number}", iban=ACCOUNTS["ann"], mandate=mandate if number % 25 else None)

    def _add_month(self, day: date, *, has_waiting: bool) -> None:
        month = [self._issue(home, day) for home in self.customers]
        if has_waiting:  # a customer withdraws the mandate before the bank file is written
            self.customers["home00003"] = replace(self.customers["home00003"], mandate=None)
            self.records.put_households((), customers=self.customers)
        files = self._write_bank_files(day)
        keep_run(self.town, RunReport(today=day, through=day.replace(day=1), invoices=month))
        debited = [each for each in month if self.customers[each.home].mandate]
        by_post = [each for each in month if not self.customers[each.home].mandate]
        (self.town.invoices / outbox.MAIL).mkdir(exist_ok=True)
        for name in (f"invoice-{each.number}" for each in debited):
            sent = outbox.Mailing(document=name, state=outbox.MailState.SENT)
            (self.town.invoices / outbox.MAIL / f"{name}.json").write_bytes(msgspec.json.encode(sent))
        self.unprinted += [each.number for each in by_post]
        if day == self.today:
            self.files += files
            return
        self.overdue += by_post
        booked_on = day + timedelta(days=20)
        debits = (detail(DUE_CENTS, ref=f"invoice-{each.number}") for each in debited)
        self._book(booked_on, entry(DUE_CENTS * len(debited), *debits, day=str(booked_on)))
        self.owed_cents.subtract({each.home: DUE_CENTS for each in debited})

    def _issue(self, home: str, day: date) -> Document:
        folder = self.town.invoices
        number = len(self.documents) + 1
        last = day.replace(day=1) - timedelta(days=1)
        days = {"first": last.replace(day=1), "last": last, "issued_on": day}
        sample: IssuedInvoice = replace(self.sample, due_on=day + timedelta(days=14), **days)
        own = {"party_id": f"community.{home}", "customer": self.customers[home]}
        issue(folder, sample, number, "tom", DUE_CENTS, LEDGER_CENTS, **own)
        month = folder / sample.month
        (month / f"tom-{number}.pdf").rename(month / f"{home}-{number}.pdf")
        (month / f"{home}-{number}.csv").write_text("slot_start\n")
        self.owed_cents[home] += DUE_CENTS
        self.documents.append(Document.of(replace(sample, number=number, **own)))
        return self.documents[-1]

    def _write_bank_files(self, day: date) -> list[str]:
        customers = customers_of(self.town, self.records)
        writing = write_bank_files(
            self.town.invoices, self.ledger.client(BANK), today=day, customers=customers
        )
        return [file.name for file in asyncio.run(writing).written if file.suffix == ".xml"]

    def _book(self, day: date, booking: tuple[int, str]) -> None:
        name = f"S-{self.opening_cents}"
        statement = document(booking, name=name, opening=self.opening_cents, day=str(day))
        desk = BankService(self.town, self.records, self.ledger.client(BANK), day)
        asyncio.run(desk.statement([(name, statement)], book=True))
        self.opening_cents += booking[0]


CHANGES: Final[dict[str, Callable[[Office], None]]] = {
    "a customer's name": Office.rename_customer,
    "a payment": Office.book_payment,
    "a new invoice": Office.add_invoice,
    "a file is handed in": Office.hand_in_file,
    "an e-mail is sent": Office.send_mail,
}


def _make_town(folder: Path) -> Town:
    settings = TEMPLATE.substitute(
        organisation="community",
        chain_id="town",
        time_zone="+01:00",
        tariff="tariff.yaml",
        slot_minutes=15,
        address="127.0.0.1:0",
    )
    town = Town.create(folder, settings, now_s=int(time.time()))
    town.grid_operator()  # without any member's key, the checks would search the homes' folders each time
    (folder / "tariff.yaml").write_text(TARIFF, encoding="utf-8")
    (folder / "customers.yaml").write_text(UTILITY, encoding="utf-8")
    return town


def _no_ledger() -> NoReturn:
    raise SystemExit("a page has asked for the ledger, although the service is not running")


def _require(found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"a page has {str(found)[:200]} in place of {str(expected)[:200]}")


@contextmanager
def opened(homes: int, *, has_waiting: bool) -> Iterator[Office]:
    """Yield an office whose pages have each been shown once."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch, ExitStack() as stack:
        office = Office(stack, Path(scratch), homes, has_waiting=has_waiting)
        for path in PAGES:
            office.page_ms(path)
        office.check()
        yield office


def first_page_ms(office: Office, change: Callable[[Office], None], path: str) -> float:
    """Make a change, and return the CPU time of the first request after it."""
    office.page_ms("/console")  # caches expire by the clock too, and that is not the change's cost
    change(office)
    # A large market keeps outdated counts and checks for a moment, which would hide the work.
    time.sleep(max(FRESH_S, len(office.customers) // HOMES_PER_SECOND_STALE))
    cpu_ms = office.page_ms(path)
    office.check()
    return cpu_ms


def main(
    small: Annotated[int, typer.Argument(min=200, help="Number of homes of the small market.")] = 200,
    large: Annotated[int, typer.Argument(min=200, help="Number of homes of the large market.")] = 2_000,
    waiting: Annotated[bool, typer.Option(help="Let one payment wait for a mandate.")] = False,
) -> None:
    """Print a line of JSON for each change and page, with the least CPU time of three turns."""
    configure("error")
    with opened(small, has_waiting=waiting) as few, opened(large, has_waiting=waiting) as many:
        for name, change in CHANGES.items():
            for path in PAGES:
                turns = [[first_page_ms(each, change, path) for each in (few, many)] for _ in range(TURNS)]
                small_ms, large_ms = map(min, zip(*turns, strict=True))
                ratio = round(large_ms / small_ms, 2)
                figures = {"small_ms": round(small_ms), "large_ms": round(large_ms), "ratio": ratio}
                typer.echo(json.dumps({"change": name, "page": path} | figures))


if __name__ == "__main__":
    typer.run(main)
