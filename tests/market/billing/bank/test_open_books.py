"""The index of invoices and the open books give the same answers as reading every file."""

import os
import random
import shutil
from contextlib import contextmanager, suppress
from datetime import date, timedelta

import msgspec
import pytest
from msgspec.structs import replace

from chaincode.accounts.records import CreditLimit
from market.billing import index
from market.billing.bank import items, next_files, posting
from market.billing.bank.account import balance_of, balances_of, statement_of
from market.billing.bank.account_terms import AccountTerms, follow_setting, write_terms
from market.billing.bank.arrears import find_arrears
from market.billing.bank.files import write_bank_files
from market.billing.bank.invoice_balances import with_balances
from market.billing.bank.items import Receivables
from market.billing.bank.open_books import open_books, open_cents
from market.billing.bank.renewing import list_files
from market.billing.bank.reserves import reservations_of
from market.billing.bank.summaries import ArrearsSummary, all_balances, files_to_hand_in, summarise_arrears
from market.billing.bank.waiting_payments import WaitingList, write_waiting
from market.billing.bills.key import BillingError
from market.billing.invoicing.documents import invoiced_months, invoices_of, read_issued
from market.billing.invoicing.numbering import last_number
from market.billing.invoicing.ranges import read_printed
from market.office.bank.service import catch_up
from market.office.customers.lookup import customers_of
from tests.market.billing.bank.office import ACCOUNTS, AMOUNTS, CUSTOMERS, TODAY, collected, issue
from tests.market.billing.bank.statements import detail, entry, transfer
from tests.market.billing.hamlet import GRID


@pytest.fixture(autouse=True)
def indexed(office, monkeypatch):
    monkeypatch.setattr(index, "MIN_DOCUMENTS", 0)
    for home in AMOUNTS:  # so that months can stay unpaid
        limit = CreditLimit(party_id=f"community.{home}", limit_nano=10**12)
        office.market.ledger.submit(GRID, "accounts:set_credit_limit", limit)
    yield
    (office.town.path / index.INDEX).unlink(missing_ok=True)


@contextmanager
def without_index():
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(index, "_is_indexed", lambda _: False)
        yield


def answers(office, sample):
    """Return what daily work reads from the folder."""
    folder, books = office.folder, open_books(office.folder)
    customers = customers_of(office.town, office.records)
    new = [
        replace(
            sample, number=number, party_id=f"community.{home}", customer=CUSTOMERS[home], issued_on=TODAY
        )
        for number, home in enumerate(AMOUNTS, last_number(folder) + 1)
    ]
    new[0] = replace(new[0], corrects=1, payment=replace(sample.payment, due_cents=-500))
    plan = next_files.preview(folder, today=TODAY, customers=customers, new=new)
    return {
        "balances": balances_of(books),
        "single accounts": [account_from(open_books(folder, homes=[home]), home) for home in AMOUNTS],
        "tenancies": books.tenancies,
        "arrears": find_arrears(books, TODAY + timedelta(days=400)),
        "reservations": reservations_of(books),
        "unposted": {party: nano for party, nano in posting.unposted_by_party(books).items() if nano != 0},
        "open": open_cents(folder),
        "files": list_files(folder, today=TODAY),
        "statements": [statement_of(Receivables(folder, home), home) for home in AMOUNTS],
        "new balances": with_balances(folder, new, customers, banks_earlier_first=True),
        "payments": (plan.ready, plan.waiting, plan.resting),
        "issued": read_issued(folder, since=date(2026, 4, 1)),
        "of a home": invoices_of(folder, "ann"),
        "months": invoiced_months(folder),
        "printed": read_printed(folder),
        "waiting payments": next_files.preview(folder, today=TODAY, customers=customers),
    }


def account_from(books, home):
    return balance_of(books, books.account_of(home))


def assert_summaries_agree(folder):
    """Compare the stored summaries with what follows from reading every file."""
    with without_index():
        books = Receivables(folder)
        files = list_files(folder, today=TODAY, with_notices=False)
    assert all_balances(folder) == balances_of(books)
    for day in (TODAY - timedelta(days=7), TODAY, TODAY + timedelta(days=1), TODAY + timedelta(days=400)):
        arrears = find_arrears(books, day)
        assert summarise_arrears(folder, day) == ArrearsSummary(
            overdue=[each.item for each in arrears.overdue],
            refunds=[each.item for each in arrears.refunds],
            movements_in_doubt=len(arrears.in_doubt),
            statements_until=arrears.statements_until,
            uncounted=arrears.uncounted,
        )
    awaited = {claim.awaited.file for claim in books.claims.values() if claim.awaited}
    waiting = {each.name: each for each in files if each.name in awaited and not each.is_handed_in}
    assert {each.file.name: each.file for each in files_to_hand_in(folder, TODAY)} == waiting


def assert_index_agrees(office, sample):
    all_balances(office.folder)  # this removes a damaged index
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(index, "log", None)  # it would report that the index has failed
        assert_summaries_agree(office.folder)
        found = answers(office, sample)
    with without_index():
        assert_summaries_agree(office.folder)
        assert found == answers(office, sample)


async def add_month(office, sample, customers=CUSTOMERS):
    for home, (due_cents, ledger_cents) in AMOUNTS.items():
        office.bill(home, ledger_cents)
        number = last_number(office.folder) + 1
        issue(office.folder, sample, number, home, due_cents, ledger_cents, customer=customers[home])
    await write_bank_files(office.folder, office.client)


async def pay_everything(office, day=TODAY, **more):
    """Book a statement with each order that the bank has not shown, and each transfer that is due."""
    entries = []
    for number, claim in Receivables(office.folder).claims.items():
        if order := claim.awaited:
            entries.append(entry(order.cents, detail(ref=order.end_to_end_id), day=str(day)))
        elif claim.head.home == "tom" and claim.open_cents > 0:
            entries.append(
                transfer(claim.open_cents, f"Invoice {number}", iban=ACCOUNTS["tom"], day=str(day))
            )
    if entries:
        await office.book(*entries, day=str(day), name=f"S-{day}", **more)


@pytest.fixture
async def paid(office, sample):
    """Three months of five homes, all paid."""
    await add_month(office, sample)
    await add_month(office, sample)
    await pay_everything(office)
    assert sorted(open_books(office.folder).heads) == [11, 12, 13, 14, 15]
    return office


async def test_daily_work_reads_no_settled_document(paid, monkeypatch):
    monkeypatch.setattr(items, "read_orders", None)
    monkeypatch.setattr(items, "read_journal", None)
    assert min((await catch_up(paid.folder, paid.client, TODAY)).heads) == 11
    assert len(open_books(paid.folder).journal.movements) < 7
    assert sorted(Receivables(paid.folder, "ann").heads) == [1, 6, 11]


@pytest.mark.parametrize(("home", "reference"), [("ann", "invoice-1"), ("una", "invoice-5")])
async def test_a_returned_debit_reopens_a_settled_invoice_with_or_without_a_part_on_the_ledger(
    paid, home, reference
):
    cents, _ = AMOUNTS[home]
    await paid.book(entry(-cents, detail(ref=reference, reason="MD06")), name="S-2")
    assert open_cents(paid.folder)[home] == cents


async def test_an_invoice_that_is_paid_by_transfer_stays_open_while_its_debit_is_unanswered(office, sample):
    await add_month(office, sample)
    transfers = [
        transfer(2_600, "Invoice 1", iban=ACCOUNTS["ann"]),
        transfer(5_200, "Invoice 4", iban=ACCOUNTS["tom"]),
    ]
    await office.book(*transfers)
    books = open_books(office.folder)
    assert 4 not in books.claims
    assert books.claims[1].open_cents == 0
    assert books.claims[1].awaited.end_to_end_id == "invoice-1"


async def test_a_stored_credit_note_reopens_the_settled_invoice_that_it_corrects(paid, sample):
    issue(paid.folder, sample, 16, "ann", -100, 0, corrects=1)
    assert [claim.head.number for claim in open_books(paid.folder).case_of(16)] == [1, 16]


async def test_a_document_overwritten_by_hand_changes_the_balance_even_with_its_old_size_and_time(paid):
    file = paid.folder / "issued/1.json"
    before = file.stat()
    file.write_text(file.read_text().replace('"due_cents":2600', '"due_cents":2700'))
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert statement_of(Receivables(paid.folder, "ann"), "ann").balance_cents == 100
    assert open_cents(paid.folder)["ann"] == 100


@pytest.mark.parametrize(
    "name", ["bank/booked-1.json", "bank/debits-1-5.xml", "issued/2.json", "counted.json"]
)
async def test_a_file_that_is_lost_and_put_back_is_noticed_both_times(paid, sample, name):
    content = (paid.folder / name).read_bytes()
    (paid.folder / name).unlink()
    assert_index_agrees(paid, sample)
    (paid.folder / name).write_bytes(content)
    assert_index_agrees(paid, sample)
    assert len(open_books(paid.folder).heads) == 5


async def test_an_older_copy_of_the_folder_shows_its_own_balances(office, sample, tmp_path):
    await add_month(office, sample)
    shutil.copytree(office.folder, tmp_path / "copy")
    await pay_everything(office)
    assert open_cents(office.folder)["ann"] == 0
    shutil.rmtree(office.folder)
    shutil.copytree(tmp_path / "copy", office.folder)
    assert open_cents(office.folder)["ann"] == 5_200


async def test_the_summaries_follow_accounts_that_are_joined_split_and_held(office, sample):
    issue(office.folder, sample, 6, "bob", -900, 0, customer=replace(CUSTOMERS["tom"], since=TODAY))
    issue(office.folder, sample, 7, "sun", -400, 0)
    chain = {"ann": "ann", "bob": "ann", "bob#2": "bob#2", "tom": "bob#2"}
    three = dict.fromkeys(("sun", "tom", "una"), "sun")
    for joined, until in (
        (chain, 0),
        (chain, None),
        ({}, None),
        (three, None),
        ({"sun": "sun", "tom": "sun"}, None),
    ):
        write_terms(office.folder, AccountTerms(set_off_until=until, joined=joined))
        assert_summaries_agree(office.folder)
        issue(office.folder, sample, last_number(office.folder) + 1, "ann", 100, 0)
        assert_summaries_agree(office.folder)
    before = all_balances(office.folder)
    write_waiting(office.folder, WaitingList(known_until={"4": 5}))
    assert_summaries_agree(office.folder)
    assert all_balances(office.folder) != before


async def test_a_file_stops_waiting_once_a_statement_names_its_batch(office):
    assert len(files_to_hand_in(office.folder, TODAY)) == 2
    await office.book(entry(4_000, batch=office.order("invoice-1").batch_id))
    assert [each.file.name for each in files_to_hand_in(office.folder, TODAY)] == ["payouts-1-5.xml"]


async def test_a_file_whose_shown_invoice_is_settled_does_not_wait_in_a_new_index(office, sample):
    await add_month(office, sample)
    await office.book(entry(2_600, detail(ref="invoice-1")))
    (office.town.path / index.INDEX).unlink()
    assert 1 not in open_books(office.folder).claims
    assert "debits-1-5.xml" not in {each.file.name for each in files_to_hand_in(office.folder, TODAY)}


async def test_a_damaged_document_is_named_and_spares_the_accounts_of_other_homes(paid):
    (paid.folder / "issued/2.json").write_text("{")
    with pytest.raises(BillingError, match=r"2\.json: is not an invoice"):
        open_books(paid.folder)
    assert sorted(Receivables(paid.folder, "ann").heads) == [1, 6, 11]


async def test_a_damaged_index_is_built_again(paid, sample):
    (paid.town.path / index.INDEX).write_bytes(b"not a database" * 100)
    assert_index_agrees(paid, sample)
    assert len(open_books(paid.folder).heads) == 5


async def test_an_update_that_is_interrupted_leaves_the_index_as_it_was(paid, sample, monkeypatch):
    def interrupt(*_):
        raise KeyboardInterrupt

    issue(paid.folder, sample, 16, "ann", -100, 0, corrects=1)
    with monkeypatch.context() as patch:
        patch.setattr(index.Index, "reopen", interrupt)
        with pytest.raises(KeyboardInterrupt):
            open_books(paid.folder)
    assert_index_agrees(paid, sample)


async def test_looking_changes_no_file_in_the_invoice_folder(paid, sample):
    (paid.town.path / index.INDEX).unlink()
    before = {file: index.stamp_of(file) for file in paid.folder.rglob("*")}
    answers(paid, sample)
    assert {file: index.stamp_of(file) for file in paid.folder.rglob("*")} == before


class History:
    """Things that happen to a utility's accounts, with random details."""

    def __init__(self, office, sample, seed):
        self.office, self.sample, self.chance = office, sample, random.Random(seed)
        self.day, self.customers = TODAY, dict(CUSTOMERS)

    def claim(self):
        return self.chance.choice(list(Receivables(self.office.folder).claims.values()))

    async def month(self):
        await add_month(self.office, self.sample, self.customers)

    async def statement(self):
        kind = self.chance.choice([52, 53, 53])
        await pay_everything(self.office, self.day, kind=kind, opening=self.chance.choice([0, 1]))

    async def correction(self):
        head, cents = self.claim().head, self.chance.choice([-6_000, -300, 400])
        payment = replace(self.sample.payment, due_cents=cents, ledger_nano=0)
        changes = {"party_id": head.party_id, "customer": self.customers[head.home], "payment": payment}
        new = replace(
            self.sample, number=last_number(self.office.folder) + 1, corrects=head.number, **changes
        )
        [new] = with_balances(self.office.folder, [new], customers_of(self.office.town, self.office.records))
        (self.office.folder / f"issued/{new.number}.json").write_bytes(msgspec.json.encode(new))
        await write_bank_files(self.office.folder, self.office.client)

    async def kept_credit(self):
        payment = replace(self.sample.payment, due_cents=0, ledger_nano=0, carried_cents=-700)
        issue(
            self.office.folder, self.sample, last_number(self.office.folder) + 1, "bob", 0, 0, payment=payment
        )

    async def returned(self):
        for order in self.claim().orders[-1:]:
            reason = self.chance.choice(["AM04", "AC04", "MD01"])
            back = entry(-order.cents, detail(ref=order.end_to_end_id, reason=reason), day=str(self.day))
            await self.office.book(back, name=f"R-{self.day}", day=str(self.day))

    async def stranger(self):
        await self.office.book(
            transfer(123, "Gift", day=str(self.day)), name=f"G-{self.day}", day=str(self.day)
        )

    async def assignment(self):
        movement = self.chance.choice(list(Receivables(self.office.folder).journal.movements))
        await self.office.desk().assign(movement, [self.claim().head.number], book=True)

    async def write_off(self):
        await self.office.desk().write_off([self.claim().head.number], "gone", book=True)

    async def move(self):
        name, since = f"Tenant {self.day}", self.chance.choice([None, self.day])
        self.customers["bob"] = replace(CUSTOMERS["bob"], name=name, since=since)

    async def join(self):
        write_terms(self.office.folder, AccountTerms(set_off_until=None, joined={"ann": "ann", "sun": "ann"}))


@pytest.mark.parametrize("seed", range(2))
async def test_the_open_books_agree_with_all_files_after_each_step_of_a_random_history(office, sample, seed):
    follow_setting(office.folder, set_off=bool(seed % 2))
    await office.book(collected())
    history = History(office, sample, seed)
    rare = [history.correction, history.returned, history.kept_credit, history.stranger]
    rare += [history.assignment, history.write_off, history.move, history.join]
    history.chance.shuffle(rare)
    for event in rare:
        for step in (history.month, history.statement, event):
            history.day += timedelta(days=1)
            with suppress(BillingError):  # the clerk may ask for something that is refused
                await step()
            assert_summaries_agree(office.folder)
        assert_index_agrees(office, sample)
    assert len(open_books(office.folder).heads) < last_number(office.folder) - 10
