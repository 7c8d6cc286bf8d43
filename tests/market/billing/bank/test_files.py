"""A faulty payment waits and holds up no other; every payment stands in exactly one file."""

from datetime import date
from itertools import count

import pytest
from msgspec.structs import replace

from identity import files
from market.billing.bank.files import write_bank_files
from market.billing.bank.next_files import preview
from market.billing.bank.payment_orders import read_orders
from market.billing.bank.payout_limit import PayoutLimit
from market.billing.bank.renewing import list_files, plan_renewal
from market.billing.bank.waiting_payments import doubt_waiting, waiting_numbers
from market.billing.bills.key import BillingError
from market.billing.invoicing.invoice_balance import InvoiceBalance
from market.office.bank import bank_files
from market.office.bank.service import BankService
from market.office.customers.lookup import customers_of
from tests.market.billing.bank.office import AMOUNTS, CUSTOMERS, Office, collected, empty, issue, returned
from tests.market.billing.bank.statements import detail, entry, transfer
from tests.market.billing.bank.support import NEW_IBAN, TURKISH, mandate
from tests.market.billing.hamlet import TODAY

LATE = date(2026, 3, 20)
"""Two days after the invoices were due, and two weeks before Good Friday."""

ALL = {1: 2_600, 2: 1_300, 3: -1_700, 5: 240}


class Clerk(Office):
    """The office before its first bank files."""

    def begin(self, sample, **changes):
        empty(self.folder)
        self.change(**changes)
        for number, (home, amounts) in enumerate(AMOUNTS.items(), start=1):
            issue(self.folder, sample, number, home, *amounts)
        return self

    def change(self, **changes):
        """Mend all customers, and change some."""
        self.records.put_households(
            (), customers={home: replace(it, **changes.get(home, {})) for home, it in CUSTOMERS.items()}
        )

    async def write(self, today=TODAY):
        return await bank_files.write_ready(self.town, self.records, self.client, today)

    async def renew(self, name="debits-1-5.xml", *, write=True):
        return await bank_files.renew(self.town, self.records, self.client, name, LATE, write=write)

    def state(self, today=TODAY):
        return bank_files.state_of(self.town, self.records, today)

    def waiting(self):
        return {each.number: [field for field, _ in each.faults] for each in self.state().waiting}

    def ordered(self):
        orders = read_orders(self.folder)
        assert len({each.number for each in orders}) == len(orders)
        return {each.number: each.cents for each in orders}


@pytest.fixture
def clerk(town_and_records, sample):
    return Clerk(*town_and_records).begin(sample)


async def test_faulty_payments_wait_with_their_money_and_go_once_when_mended(clerk):
    clerk.change(ann=mandate("2026-03-19"), sun={"iban": TURKISH})
    assert clerk.waiting() == {1: ["mandate.signed_on"], 3: ["iban"]}  # before anything is written
    assert await clerk.write() == ["debits-1-5.xml"]
    assert clerk.ordered() == {2: 1_300, 5: 240}
    assert waiting_numbers(clerk.folder) == {1, 3}
    assert clerk.balance("sun") == 2_000
    assert await clerk.bill_received() == ["community.bob", "community.tom"]
    assert await clerk.write() == []
    clerk.change()
    assert await clerk.write() == ["debits-1-1-2.xml", "payouts-3-3-2.xml"]
    assert (await clerk.write(), clerk.ordered(), clerk.balance("sun"), clerk.waiting()) == ([], ALL, 0, {})
    assert clerk.order("invoice-1").day == date(2026, 3, 18)
    assert await clerk.bill_received() == ["community.ann"]


async def test_a_preview_names_the_faults_of_invoices_that_are_not_written(clerk, sample):
    empty(clerk.folder)
    clerk.change(ann={"iban": TURKISH})
    plan = preview(clerk.folder, today=TODAY, customers=customers_of(clerk.town, clerk.records), new=[sample])
    assert list(map(str, plan.waiting)) == [
        "ann: the payment of invoice 1 waits: iban: TR is outside SEPA; name an account in SEPA, or none"
    ]
    assert not clerk.folder.exists()


async def test_a_file_that_cannot_be_built_takes_nothing_off_the_ledger(clerk):
    customers = customers_of(clerk.town, clerk.records)
    broken = replace(customers, homes=customers.homes | {"sun": replace(CUSTOMERS["sun"], bic="no bic")})
    with pytest.raises(BillingError, match="BICFI"):
        await write_bank_files(clerk.folder, clerk.client, today=TODAY, customers=broken)
    assert (clerk.balance("sun"), clerk.ordered()) == (2_000, {})


async def test_a_debit_that_misses_its_day_or_has_a_new_mandate_gets_a_new_notice(clerk):
    clerk.change(ann={"iban": TURKISH}, bob=mandate("2026-03-01", "M-new"))
    await clerk.write(date(2026, 3, 16))
    clerk.change()
    await clerk.write(LATE)
    days = {each.number: str(each.day) for each in read_orders(clerk.folder)}
    assert days == {1: "2026-04-07", 2: "2026-03-30", 3: "2026-03-18", 5: "2026-03-18"}
    assert [notice.number for each in clerk.state(LATE).files for notice in each.notices] == [1, 2]


async def test_a_reference_that_is_used_twice_stays_with_the_account_that_has_used_it(clerk, sample):
    clerk.change(bob=mandate("2024-01-05", "M-ANN"))
    assert clerk.waiting() == {1: ["mandate.reference"], 2: ["mandate.reference"]}
    clerk.change()
    await clerk.write()
    clerk.change(bob=mandate("2024-01-05", "M-ANN"))
    for number, home in ((6, "ann"), (7, "bob")):
        issue(clerk.folder, sample, number, home, 100, 0)
    assert clerk.waiting() == {7: ["mandate.reference"]}


async def test_the_next_tenant_is_not_debited_for_the_last_one(clerk):
    clerk.change(ann={"name": "Next Tenant", "since": TODAY, "iban": CUSTOMERS["tom"].iban})
    await clerk.write()
    assert 1 not in clerk.ordered()
    assert clerk.waiting() == {1: ["mandate"]}


async def test_a_customer_who_is_no_longer_kept_is_paid_but_not_debited(clerk):
    nobody = replace(customers_of(clerk.town, clerk.records), homes={})
    await write_bank_files(clerk.folder, clerk.client, today=TODAY, customers=nobody)
    assert clerk.ordered() == {3: -1_700}


async def test_a_new_mandate_needs_a_notice_even_on_the_announced_day(clerk):
    clerk.change(bob=mandate("2026-03-01", "M-new"))
    await clerk.write()
    assert [str(one) for each in list_files(clerk.folder, today=TODAY) for one in each.notices] == [
        "bob: tell the customer that invoice 2 is collected on 2026-03-18 under mandate M-new; "
        "the amount is 13.00"
    ]


async def test_what_is_transferred_while_a_debit_waits_is_not_collected(clerk):
    clerk.change(ann={"mandate": None}, bob={"mandate": None})
    await clerk.write()
    bob = CUSTOMERS["bob"].iban
    await clerk.book(transfer(2_600, "invoice-1"), transfer(300, "invoice-2", iban=bob))
    clerk.change()
    await clerk.write(LATE)
    assert (clerk.ordered(), clerk.waiting()) == ({2: 1_000, 3: -1_700, 5: 240}, {})


async def test_a_payout_waits_while_the_home_has_spent_it(clerk):
    clerk.bill("sun", 500)
    assert (await clerk.write(), clerk.waiting()) == (["debits-1-5.xml"], {3: ["account"]})
    clerk.bill("sun", -500)
    assert (await clerk.write(), clerk.ordered(), clerk.balance("sun")) == (["payouts-3-3-2.xml"], ALL, 0)


class Crash(Exception):
    pass


async def test_after_a_crash_at_any_step_each_payment_stands_in_one_file(
    town_and_records, sample, monkeypatch
):
    whole = files.replace

    def crashing(*words, **more):
        if next(steps) == last:
            raise Crash
        whole(*words, **more)

    monkeypatch.setattr(files, "replace", crashing)
    for last in count():  # noqa: B007 - `crashing` reads it
        clerk, steps, crashes = Clerk(*town_and_records).begin(sample), count(), 0
        for changes in ({"ann": {"iban": TURKISH}}, {}):
            clerk.change(**changes)
            try:
                await clerk.write()
            except Crash:
                crashes += 1
                handed_in = {each: each.read_bytes() for each in clerk.folder.glob("bank/*.xml")}
                await clerk.write()
                assert handed_in == {each: each.read_bytes() for each in handed_in}
        assert (clerk.ordered(), clerk.balance("sun"), clerk.waiting()) == (ALL, 0, {})
        assert len(await clerk.bill_received()) == 3
        if not crashes:
            break
    assert last >= 6


async def test_after_a_restore_a_waiting_payment_needs_the_clerks_word(clerk):
    clerk.change(ann={"iban": TURKISH})
    await clerk.write()
    doubt_waiting(clerk.folder)
    clerk.change()
    assert (await clerk.write(), clerk.waiting()) == ([], {1: ["restore"]})
    with pytest.raises(BillingError, match="invoice 2: its payment is not held"):
        bank_files.release(clerk.town, [1, 2])
    bank_files.release(clerk.town, [1])
    assert (await clerk.write(), clerk.ordered()) == (["debits-1-1-2.xml"], ALL)


async def test_after_a_restore_a_statement_settles_what_the_lost_machine_has_ordered(clerk):
    clerk.change(ann={"iban": TURKISH}, sun={"iban": TURKISH})
    await clerk.write()
    doubt_waiting(clerk.folder)
    clerk.change()
    booked = await clerk.book(
        entry(2_600, detail(ref="invoice-1")), entry(-1_700, detail(ref="invoice-3"), family="ICDT")
    )
    for line in booked.lines:
        if line.doubt:
            await clerk.desk().assign(line.movement_id, [1 if line.cents > 0 else 3], book=True)
    assert (await clerk.write(), clerk.waiting()) == ([], {})
    assert (clerk.balance("ann"), clerk.balance("sun")) == (0, 0)


async def test_a_file_that_was_never_handed_in_gets_new_dates_under_the_same_identifiers(clerk):
    await clerk.write()
    before = read_orders(clerk.folder)
    assert [each.number for each in (await clerk.renew(write=False)).payments] == [1, 2, 5]
    assert read_orders(clerk.folder) == before
    for name in ("debits-1-5.xml", "payouts-1-5.xml"):
        await clerk.renew(name)
    after = read_orders(clerk.folder)
    assert [str(each.day) for each in after] == ["2026-04-07", "2026-04-07", "2026-03-20", "2026-04-07"]
    kept = [[(each.end_to_end_id, each.cents, each.message_id) for each in it] for it in (before, after)]
    assert kept[0] == kept[1]
    assert clerk.balance("sun") == 0


async def test_the_log_names_who_has_written_released_renewed_and_booked(clerk, monkeypatch):
    monkeypatch.setenv("SUDO_USER", "olga")
    town, records, ledger = clerk.town, clerk.records, clerk.client
    clerk.change(ann={"iban": TURKISH})
    await bank_files.write_ready(town, records, ledger, TODAY, by="carl")
    doubt_waiting(clerk.folder)
    bank_files.release(town, [1], by="dora")
    for write in (False, True):
        await bank_files.renew(town, records, ledger, "payouts-1-5.xml", LATE, write=write, by="carl")
        await BankService(town, records, ledger, LATE, "dora").write_off([4], "a friend", book=write)
    [cash] = (await clerk.desk().settle([2], "cash", book=True)).lines
    await clerk.desk().set_aside([cash.movement_id], book=True)
    with records.change_log() as log:
        entries = log.entries(most=6)[::-1]
    assert [(each.by.way, each.by.name, *(it.after for it in each.fields)) for each in entries] == [
        ("portal", "carl", "write", "debits-1-5.xml, payouts-1-5.xml"),
        ("portal", "dora", "release", "1"),
        ("portal", "carl", "renew", "payouts-1-5.xml"),
        ("portal", "dora", "write-off", "4", "52.00"),
        ("command", "olga", "mark-paid", "2", "13.00", "1"),
        ("command", "olga", "set-aside", "2", "13.00", "1"),
    ]


async def test_a_renewed_file_leaves_out_what_is_paid_or_faulty(clerk):
    await clerk.write()
    await clerk.desk().settle([5], "cash", book=True)
    clerk.change(ann={"iban": TURKISH}, sun={"iban": TURKISH})
    assert (await clerk.renew()).left_out == [5]
    assert (await clerk.renew("payouts-1-5.xml")).payments == []
    assert (clerk.ordered(), clerk.waiting()) == ({2: 1_300}, {1: ["iban"], 3: ["iban"]})
    assert "community.ann" not in await clerk.bill_received()
    clerk.change()
    await clerk.write(LATE)
    assert (clerk.ordered(), clerk.balance("sun")) == ({1: 2_600, 2: 1_300, 3: -1_700}, 0)


async def test_a_renewed_file_leaves_out_what_has_been_collected_again(clerk):
    await clerk.write()
    await clerk.desk(date(2026, 3, 30)).order([1], is_debit=True, anyway=True, write=True)
    assert (await clerk.renew()).left_out == [1]
    assert (clerk.ordered(), clerk.order("invoice-1-2").file) == (ALL, "again-1.xml")
    await clerk.renew("again-1.xml")
    assert (clerk.ordered(), clerk.order("invoice-1-2").day) == (ALL, date(2026, 4, 7))


@pytest.mark.parametrize("sign", ["details", "return", "lump", "bill received"])
async def test_a_file_of_which_the_bank_has_shown_anything_is_not_renewed(clerk, sign):
    await clerk.write()
    lump = entry(4_000, batch=clerk.order("invoice-1").batch_id)
    entries = {
        "details": collected(),
        "return": entry(-1_300, detail(ref="invoice-2", reason="AM04")),
        "lump": lump,
    }
    if sign in entries:
        await clerk.book(entries[sign])
    else:
        await clerk.bill_received()
    with pytest.raises(BillingError, match="would pay twice"):
        await clerk.renew()


async def test_only_a_file_of_the_folder_is_renewed(clerk):
    with pytest.raises(BillingError, match="is none of the files"):
        await clerk.renew("../issued/1.json")


@pytest.mark.parametrize(
    ("reason", "waiting", "with_new_mandate"),
    [
        ("AM04", {}, {}),
        ("MD01", {6: ["mandate.returned"]}, {}),
        ("AC04", {6: ["iban.returned"], 7: ["iban.returned"]}, {6: ["iban.returned"], 7: ["iban.returned"]}),
    ],
)
async def test_a_return_that_ends_mandate_or_account_holds_later_payments(
    clerk, sample, reason, waiting, with_new_mandate
):
    await clerk.write()
    await clerk.book(collected(), returned(reason=reason))
    await clerk.book(transfer(2_600, "Invoice 1", iban=CUSTOMERS["ann"].iban, day="2026-03-23"))
    issue(clerk.folder, sample, 6, "ann", 500, 400)
    issue(clerk.folder, sample, 7, "ann", -500, 0)
    await clerk.write()
    assert (clerk.waiting(), clerk.ordered().keys() & {6, 7}) == (waiting, {6, 7} - waiting.keys())
    clerk.change(ann=mandate("2026-03-01", "M-new"))
    assert clerk.waiting() == with_new_mandate
    clerk.change(ann={"iban": NEW_IBAN})
    await clerk.write()
    assert clerk.ordered() == ALL | {6: 500, 7: -500}


async def test_a_released_payment_goes_once_and_its_success_ends_the_hold(clerk, sample):
    await clerk.write()
    await clerk.book(collected(), returned(reason="MD01"))
    issue(clerk.folder, sample, 6, "ann", 500, 400)
    await clerk.write(LATE)
    with pytest.raises(BillingError, match="invoice 2: its payment is not held"):
        bank_files.release(clerk.town, [6, 2])
    bank_files.release(clerk.town, [6])
    assert (await clerk.write(LATE), await clerk.write(LATE)) == (["debits-6-6-2.xml"], [])
    issue(clerk.folder, sample, 7, "ann", 700, 600)
    assert clerk.waiting() == {7: ["mandate.returned"]}
    await clerk.book(entry(500, detail(ref="invoice-6"), day=str(clerk.order("invoice-6").day)))
    assert clerk.waiting() == {}


async def assign(clerk, cents, number):
    """Book a transfer that names no invoice, and assign it to one."""
    [line] = (await clerk.book(transfer(cents, "No number"))).lines
    await clerk.desk().assign(line.movement_id, [number], book=True)


async def test_a_market_with_a_payout_limit_writes_no_bank_file_without_it(clerk):
    customers = replace(customers_of(clerk.town, clerk.records), has_payout_limit=True)
    with pytest.raises(TypeError, match="needs a guard"):
        await write_bank_files(clerk.folder, clerk.client, customers=customers)


async def test_a_payout_is_no_larger_than_its_document_even_if_the_home_has_paid_money_in(clerk):
    await assign(clerk, 500, 3)
    await clerk.write()
    assert clerk.ordered()[3] == -1_700


@pytest.mark.parametrize(("paid_cents", "ordered_cents"), [(100, 2_000), (2_000, 600)])
async def test_after_an_interrupted_run_a_debit_is_at_most_what_is_announced_and_what_is_unpaid(
    clerk, sample, paid_cents, ordered_cents
):
    nothing = {name: 0 for name in InvoiceBalance.__struct_fields__ if name.endswith("_cents")}
    balance = InvoiceBalance(**nothing | {"pay_cents": 2_000}, last_number=6)
    issue(clerk.folder, sample, 1, "ann", *AMOUNTS["ann"], balance=balance)
    await assign(clerk, paid_cents, 1)
    await clerk.write()
    assert clerk.ordered()[1] == ordered_cents


async def test_a_file_with_distant_debits_can_be_handed_in_on_the_last_day_for_its_first_debit(clerk, sample):
    issue(clerk.folder, sample, 2, "bob", *AMOUNTS["bob"], due_on=date(2026, 4, 30))
    await clerk.write()
    [debits] = [file for file in list_files(clerk.folder, today=TODAY) if file.cents > 0]
    assert debits.hand_in_from == debits.hand_in_by == date(2026, 3, 16)


@pytest.mark.parametrize(("moved_cents", "ordered_cents"), [(1_000, 1_600), (-1_000, 2_600)])
async def test_a_renewed_debit_is_at_most_the_first_one_and_what_is_unpaid(clerk, moved_cents, ordered_cents):
    await clerk.write()
    await assign(clerk, moved_cents, 1)
    await clerk.renew()
    assert clerk.ordered()[1] == ordered_cents


async def test_a_refund_is_not_renewed_to_a_faulty_account_or_to_one_that_needs_approval(clerk):
    await clerk.write()
    await assign(clerk, 6_000, 4)
    await clerk.desk().order([4], is_debit=False, anyway=True, write=True)

    def renew(iban, guard):
        clerk.change(tom={"iban": iban})
        customers = customers_of(clerk.town, clerk.records)
        plan_renewal(clerk.folder, "refund-1.xml", today=LATE, customers=customers, guard=guard)

    with pytest.raises(BillingError, match="TR is outside SEPA"):
        renew(TURKISH, None)
    with pytest.raises(BillingError, match="no second person has approved this refund"):
        renew(NEW_IBAN, PayoutLimit(clerk.folder, limit_cents=100))
