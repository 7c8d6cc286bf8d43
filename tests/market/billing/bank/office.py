"""A utility whose invoices have round amounts, with its bank files, and a ledger in memory.

| invoice | home | due, cents | on the ledger | pays by
| 1 | ann | 2600 | 2000 | direct debit
| 2 | bob | 1300 | 1000 | direct debit
| 3 | sun | -1700 | -2000 | payout
| 4 | tom | 5200 | 4000 | transfer
| 5 | una | 240 | 0 | direct debit of fixed charges
"""

import io
import shutil
from datetime import date
from functools import cache

from msgspec.structs import replace
from pypdf import PdfWriter

from chaincode.accounts.records import Account, Amount, CreditLimit, Party
from chaincode.api.records import decode, encode
from market import inventory
from market.billing.bank.collection import Collection, record_received
from market.billing.bank.files import write_bank_files
from market.billing.bank.items import open_items
from market.billing.bank.payment_orders import read_orders
from market.billing.customers import Customer, Mandate
from market.office.bank.service import BankService
from market.studies.auction.in_memory import MemoryMarket
from market.tariffs.invoice_lines import NANO_PER_CENT
from tests.market.billing.bank.statements import detail, document, entry
from tests.market.billing.hamlet import BANK, FIRST, GRID, IBANS, REGISTRAR, Hamlet
from tests.market.billing.hamlet import CUSTOMERS as HAMLET

TODAY = date(2026, 3, 25)
AMOUNTS = {"ann": (2_600, 2_000), "bob": (1_300, 1_000), "sun": (-1_700, -2_000), "tom": (5_200, 4_000)}
AMOUNTS["una"] = (240, 0)
ACCOUNTS = dict(zip(AMOUNTS, (*IBANS, "LU280019400644750000", "FI2112345600000785"), strict=True))
CUSTOMERS = {
    home: Customer(
        name=f"{home.title()} Müller",
        iban=iban,
        mandate=None if home == "tom" else Mandate(reference=f"M-{home}", signed_on=date(2024, 1, 5)),
    )
    for home, iban in ACCOUNTS.items()
}
UTILITY = """
utility:
  name: Stadtwerke
  address: [Main Street 1]
  iban: AT483200000012345864
  creditor_id: AT61ZZZ01234567890
homes: {}
"""
DEBITS = {"invoice-1": 2_600, "invoice-2": 1_300, "invoice-5": 240}


async def sample_invoice(folder):
    """Return an invoice of 4 March 2026, due on the 18th."""
    hamlet = Hamlet(folder, days=1)
    await hamlet.settle()
    homes = {home: replace(each, until=FIRST) for home, each in HAMLET.homes.items()}
    return (await hamlet.month(customers=replace(HAMLET, homes=homes))).new[0].issued


def collected(**more):
    """Return the entry of all direct debits, with its details."""
    return entry(4_140, *(detail(cents, ref=ref) for ref, cents in DEBITS.items()), **more)


def returned(cents=2_900, ref="invoice-1", reason="AM04", **more):
    return entry(-cents, detail(ref=ref, reason=reason), **{"day": "2026-03-20"} | more)


def issue(folder, sample, number, home, due_cents, ledger_cents, *, organisation="community", **more):
    """Store an invoice like a sample, without drawing it."""
    payment = replace(sample.payment, due_cents=due_cents, ledger_nano=ledger_cents * NANO_PER_CENT)
    changes = {"party_id": f"{organisation}.{home}", "customer": CUSTOMERS[home], "payment": payment}
    contents = {
        folder / "issued" / f"{number}.json": encode(replace(sample, number=number, **changes | more)),
        folder / sample.month / f"{home}-{number}.pdf": _blank_pdf().replace(b"NUMBER", b"%06d" % number),
    }
    for file, content in contents.items():
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(content)


@cache
def _blank_pdf():
    writer = PdfWriter()
    writer.add_blank_page(100, 100)
    writer.add_metadata({"/Title": "NUMBER"})
    writer.write(content := io.BytesIO())
    return content.getvalue()


def empty(folder):
    """Let a town that tests share be one that has never written an invoice."""
    inventory.strike(folder)
    shutil.rmtree(folder, ignore_errors=True)
    folder.with_name("last-invoices.json").unlink(missing_ok=True)


class Office:
    """Each home may owe 100 euros, and owes what the ledger has billed for its invoice."""

    def __init__(self, town, records):
        self.town, self.records, self.folder = town, records, town.path / "invoices"
        self.market = MemoryMarket(time_s=0)
        self.client = self.market.client(BANK)
        for home, (_, billed_cents) in AMOUNTS.items():
            party_id, ledger = f"community.{home}", self.market.ledger
            ledger.submit(REGISTRAR, "accounts:open", Party(party_id=party_id))
            ledger.submit(
                GRID, "accounts:set_credit_limit", CreditLimit(party_id=party_id, limit_nano=10**11)
            )
            self.bill(home, billed_cents)

    async def open(self, sample):
        empty(self.folder)
        self.records.put_households((), customers=CUSTOMERS)
        for number, (home, amounts) in enumerate(AMOUNTS.items(), start=1):
            issue(self.folder, sample, number, home, *amounts)
        await write_bank_files(self.folder, self.client)
        return self

    def bill(self, home, cents):
        """Move money as a day's bill does."""
        if cents:
            name = f"bill-{self.market.ledger.height}"
            moved = Amount(
                party_id=f"community.{home}", amount_nano=abs(cents) * NANO_PER_CENT, reference=name
            )
            self.market.ledger.submit(BANK, "accounts:take_back" if cents > 0 else "accounts:mint", moved)

    def desk(self, today=TODAY, client=None):
        return BankService(self.town, self.records, client or self.client, today)

    async def book(self, *entries, client=None, **more):
        desk = self.desk(max(TODAY, date.fromisoformat(more.get("day", str(TODAY)))), client)
        return await desk.statement([("file", document(*entries, **more))], book=True)

    async def bill_received(self, numbers="1-5"):
        owed = decode((self.folder / "bank" / f"owed-{numbers}.json").read_bytes(), Collection)
        return await record_received(self.client, owed)

    def balance(self, home):
        """Return a home's balance on the ledger, in cents."""
        party = Party(party_id=f"community.{home}")
        return (
            self.market.ledger.evaluate(BANK, "accounts:statement", party, Account).balance_nano
            / NANO_PER_CENT
        )

    def item(self, number):
        return next(each for each in open_items(self.folder) if each.number == number)

    def standing(self, number):
        """Return an invoice's state and open cents, and its home's balance."""
        item = self.item(number)
        return item.state, item.open_cents, self.balance(item.home)

    def order(self, reference):
        return next(each for each in read_orders(self.folder) if each.end_to_end_id == reference)
