"""The ledger counts each payment once: beside `bill received`, across crashes, and after a restore."""

import asyncio
import json
import shutil

import pytest

from chaincode.api.errors import UnknownFunction
from market.billing.bank import partner_payments, posting
from market.billing.bank.collection import Collection, record_received, take_out
from market.billing.bank.files import write_bank_files
from market.billing.bank.next_files import read_invoices
from market.billing.bank.posting import COUNTED, Debt, LedgerTally, unpaid_on_ledger
from market.billing.bank.waiting_payments import doubt_waiting, read_waiting
from market.billing.invoicing.numbering import Gap, InvoicesHeld, write_gap
from market.office.bank.service import catch_up
from market.tariffs.invoice_lines import NANO_PER_CENT
from network.client import ClientError
from tests.market.billing.bank.claims import book_by_hand, claim_of
from tests.market.billing.bank.office import ACCOUNTS, TODAY, Office, collected, empty, issue, returned
from tests.market.billing.bank.statements import detail, entry, transfer
from tests.market.billing.refusing import Refusing


class Killed(BaseException):
    """The process ends; no handler runs to any effect."""


class Failing:
    """A client that fails once the ledger has taken some transactions."""

    def __init__(self, client, after, error):
        self.evaluate, self._client, self._left, self._error = client.evaluate, client, after, error

    async def submit(self, *call):
        if self._left > 0:
            receipt = await self._client.submit(*call)
        self._left -= 1
        if self._left <= 0:
            raise self._error
        return receipt


class WaitingForBlocks:
    """A client whose transactions take effect later than its queries, as on a real ledger."""

    def __init__(self, client):
        self.evaluate, self._client = client.evaluate, client

    async def submit(self, *call):
        await asyncio.sleep(0)
        return await self._client.submit(*call)


async def test_invoices_that_bill_received_has_settled_or_that_were_paid_out_are_no_arrears(office):
    await office.bill_received()
    found, problem = await office.desk(TODAY.replace(year=2027)).arrears()
    assert found.overdue == []
    assert found.refunds == []
    assert found.expected_cents == 0
    assert problem == ""


@pytest.mark.parametrize("is_by_hand_first", [True, False])
async def test_a_statement_and_bill_received_count_a_payment_once(office, is_by_hand_first):
    if is_by_hand_first:
        await office.bill_received()
    await office.book(collected(), transfer(5_200, "Invoice 4"))
    assert await office.bill_received() == []
    assert [office.standing(number) for number in (1, 2, 4, 5)] == [("paid", 0, 0)] * 4


async def test_a_set_off_does_not_use_up_the_reference_of_bill_received(office, sample):
    issue(office.folder, sample, 6, "tom", 0, 30)
    issue(office.folder, sample, 7, "tom", 130, 100)
    await write_bank_files(office.folder, office.client)
    await catch_up(office.folder, office.client, TODAY)
    await office.bill_received("6-7")
    await catch_up(office.folder, office.client, TODAY)
    assert office.standing(7) == ("paid", 0, -3_870)


async def test_a_return_takes_back_what_bill_received_has_counted(office):
    await office.bill_received()
    await office.book(returned())
    assert await office.bill_received() == []
    await catch_up(office.folder, office.client, TODAY)
    assert (office.standing(1), office.standing(2)) == (("returned", 2_600, -2_000), ("paid", 0, 0))


async def test_bill_received_settles_a_returned_debit_that_was_never_counted(office):
    await office.book(collected(), returned())
    await office.bill_received()
    await catch_up(office.folder, office.client, TODAY)
    assert office.standing(1) == ("paid", 0, 0)


@pytest.mark.parametrize("after", [0, 1])
@pytest.mark.parametrize("is_returned_next", [True, False])
async def test_what_a_crash_has_left_is_counted_once(office, after, is_returned_next):
    with pytest.raises(Killed):
        await office.book(collected(), client=Failing(office.client, after, Killed()))
    (office.folder / COUNTED).unlink()
    await (office.book(returned()) if is_returned_next else catch_up(office.folder, office.client, TODAY))
    assert office.standing(1) == (("returned", 2_600, -2_000) if is_returned_next else ("paid", 0, 0))
    assert office.standing(2) == ("paid", 0, 0)


async def test_a_return_whose_answer_was_lost_is_taken_back_once(office):
    await office.book(collected())
    outcome = await office.book(returned(), client=Failing(office.client, 1, ClientError("gone")))
    assert "the service counts the rest" in outcome.waiting[0]
    await catch_up(office.folder, office.client, TODAY)
    assert office.standing(1) == ("returned", 2_600, -2_000)


async def test_a_return_waits_for_what_an_exhausted_credit_lacks(office):
    await office.book(collected())
    office.bill("ann", 9_500)
    assert (await office.book(returned())).waiting[0].startswith("ann: 15.00 is not taken back")
    (office.folder / COUNTED).unlink()
    assert ((await office.desk().arrears())[0].uncounted, office.item(1).state) == ([1], "returned")
    office.bill("ann", -9_500)
    await catch_up(office.folder, office.client, TODAY)
    assert (office.standing(1), (await office.desk().arrears())[0].uncounted) == (
        ("returned", 2_600, -2_000),
        [],
    )


async def test_a_payment_makes_room_for_a_return_in_the_same_statement(office, sample):
    await office.book(collected())
    office.bill("ann", 9_500)
    issue(office.folder, sample, 6, "ann", 9_500, 9_500)
    await write_bank_files(office.folder, office.client)
    paid = entry(9_500, detail(9_500, ref="invoice-6"))
    outcome = await office.book(returned(), paid, client=WaitingForBlocks(office.client))
    assert outcome.waiting == []
    assert office.standing(1) == ("returned", 2_600, -2_000)


@pytest.mark.parametrize("kept", [0, 1, 2])
async def test_statements_handed_in_again_after_a_restore_count_nothing_twice(office, tmp_path, kept):
    tom = {"name": "Tom Müller", "day": "2026-03-23"}
    statements = [
        [collected()],
        [returned(), transfer(1_300, "Invoice 4", **tom)],
        [transfer(650, "Rg 1", name="Ann Muller")],
    ]
    for number, entries in enumerate(statements):
        if number == kept:
            shutil.copytree(office.folder, tmp_path / "backup")
        await office.book(*entries)
    empty(office.folder)
    shutil.copytree(tmp_path / "backup", office.folder)
    height = office.market.ledger.height
    await catch_up(office.folder, office.client, TODAY)
    assert office.market.ledger.height == height
    for entries in statements:
        await office.book(*entries)
    assert [office.standing(number) for number in (1, 2, 4)] == [
        ("part-paid", 1_950, -1_500),
        ("paid", 0, 0),
        ("part-paid", 3_900, -3_000),
    ]


async def test_nothing_is_booked_while_a_restore_holds_the_invoices(office):
    write_gap(office.folder, Gap(held_since_s=1))
    with pytest.raises(InvoicesHeld):
        await office.book(collected())


async def test_a_payout_that_left_the_ledger_before_a_crash_is_not_taken_for_spent(office):
    payouts = read_invoices(office.folder, [3])
    assert await take_out(office.client, payouts) == payouts
    assert office.balance("sun") == 0


async def test_invoices_that_a_restore_leaves_without_bank_files_are_counted_as_the_guide_says(office):
    shutil.rmtree(office.folder / "bank")
    write_gap(office.folder, Gap(last_number=5))
    await office.book(transfer(5_200, "Invoice 4", iban=ACCOUNTS["tom"]))
    assert office.standing(4) == ("paid", 0, -4_000)
    issued = json.loads((office.folder / "issued" / "4.json").read_text())
    owed = Collection(
        reference="invoices-1-5", owed_nano={issued["party_id"]: issued["payment"]["ledger_nano"]}
    )
    assert [await record_received(office.client, owed) for _ in range(2)] == [["community.tom"], []]
    assert office.standing(4) == ("paid", 0, 0)


async def test_a_settlement_is_unpaid_on_the_ledger_as_far_as_its_instalments_are(office, sample):
    issue(office.folder, sample, 6, "tom", 10_000, 0)
    issue(office.folder, sample, 7, "tom", -400, 8_000)
    file = office.folder / "issued" / "7.json"
    file.write_text(
        json.dumps(json.loads(file.read_text()) | {"special": {"instalments": [{"corrects": 6}]}})
    )
    assert unpaid_on_ledger(office.folder)(7, False) == 80 * 10**9


def debt_of(*claims, counted_cents=0, home="ann"):
    tally = LedgerTally(payments=1, counted_nano=counted_cents * NANO_PER_CENT)
    return Debt(f"community.{home}", "invoices-1-2", list(claims), tally)


@pytest.mark.parametrize(("moved_cents", "posted_cents"), [(50, 40), (150, 80), (-20, 0)])
def test_the_ledger_gets_its_share_of_a_payment_from_nothing_to_its_whole_part(moved_cents, posted_cents):
    paid = claim_of(10, ledger_cents=10, moved_cents=10)
    debt = debt_of(paid, claim_of(100, number=2, ledger_cents=80, moved_cents=moved_cents))
    assert debt.wanted_nano == (10 + posted_cents) * NANO_PER_CENT


def test_an_invoice_that_kept_credit_has_paid_takes_nothing_off_the_ledger():
    assert debt_of(claim_of(100, ledger_cents=10, set_off_cents=100, from_kept_cents=100)).wanted_nano == 0


@pytest.mark.parametrize(
    ("counted_cents", "booked", "received_cents"),
    [
        pytest.param(40, {}, [50], id="half"),
        pytest.param(80, {"set_off_cents": 30}, [70], id="a set-off is no payment"),
        pytest.param(
            80, {"set_off_cents": 30, "ordered_cents": 100}, [100], id="the debit collects it anyway"
        ),
        pytest.param(200, {"moved_cents": 100}, [], id="more than the debt"),
    ],
)
def test_a_payment_that_only_the_ledger_has_counts_for_no_more_than_was_asked(
    counted_cents, booked, received_cents
):
    debt = debt_of(claim_of(100, ledger_cents=80, **booked), counted_cents=counted_cents)
    assert [received.cents for received in posting._received(debt)] == received_cents


@pytest.mark.parametrize(
    ("code", "returned_cents", "balance_cents"),
    [(UnknownFunction.code, 500, 1_500), (UnknownFunction.code, 3_000, 0), ("FORBIDDEN", 500, 2_000)],
)
async def test_a_return_is_burned_only_under_rules_1_and_only_from_the_homes_own_money(
    town_and_records, code, returned_cents, balance_cents
):
    office = Office(*town_and_records)
    debt = debt_of(
        claim_of(returned_cents, ledger_cents=returned_cents), counted_cents=returned_cents, home="sun"
    )
    await posting._count(Refusing(office.client, "accounts:take_back", code), debt)
    assert office.balance("sun") == balance_cents


async def test_the_ledgers_unpaid_part_of_an_invoice_is_neither_negative_nor_above_that_part(office, sample):
    issue(office.folder, sample, 6, "una", 130, -100)
    [outgoing] = (await office.book(transfer(-500, "A mistake"))).lines
    await office.desk().assign(outgoing.movement_id, [4], book=True)
    unpaid_nano = unpaid_on_ledger(office.folder)
    assert unpaid_nano(4, False) == 4_000 * NANO_PER_CENT
    assert unpaid_nano(6, False) == 0


@pytest.mark.parametrize(("moved_cents", "ledger_cents"), [(600, 500), (1_500, 1_000), (-300, 0)])
def test_a_partners_payment_counts_without_vat_and_only_up_to_its_statement(moved_cents, ledger_cents):
    statement = {"partner": "north", "reference": "2026-03/east/north", "cents": 1_000}
    claim = claim_of(1_200, head={"special": {"statement": statement}})
    book_by_hand(claim, moved_cents)
    assert partner_payments.paid_nano(claim) == ledger_cents * NANO_PER_CENT


@pytest.mark.parametrize("is_copy_newer", [True, False])
async def test_a_restores_doubt_reaches_to_the_last_document_of_folder_and_copy(
    office, sample, tmp_path, is_copy_newer
):
    copy = shutil.copytree(office.folder, tmp_path / "copy")
    issue(copy if is_copy_newer else office.folder, sample, 6, "tom", 100, 0)
    doubt_waiting(office.folder, copy, also={4})
    assert read_waiting(office.folder).known_until == {"4": 6}
