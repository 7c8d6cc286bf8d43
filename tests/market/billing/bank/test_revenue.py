"""Paid revenue leaves the ledger once. The office's homes are billed 70 euros, and its producer earns 20."""

import shutil

import pytest

from chaincode.accounts.records import Account, Amount, CreditLimit, Party
from chaincode.api.errors import UnknownFunction
from market.billing.bank.files import write_bank_files
from market.billing.bank.posting import COUNTED
from market.billing.bank.revenue import MarketParties, revenue_nano
from market.office.bank.service import catch_up
from market.office.issuing_limit import read_issuer
from market.tariffs.invoice_lines import NANO_PER_CENT
from network.client import Refused
from tests.market.billing.bank.office import AMOUNTS, TODAY, Office, collected, empty, issue, returned
from tests.market.billing.bank.statements import transfer
from tests.market.billing.hamlet import BANK, GRID, REGISTRAR

PARTIES = MarketParties("community.utility", [f"community.{home}" for home in (*AMOUNTS, "without-account")])
CREDIT_CENTS = 5 * 10_000 + 100_000
"""The credit of five homes and of the utility, which is all that the utility is liable for at first."""

TOM_PAYS = transfer(5_200, "Invoice 4")


class Killed(BaseException):
    """The process ends."""


class KilledAfter:
    """A client whose process ends once the ledger has taken some payments."""

    def __init__(self, client, payments):
        self.evaluate, self._client, self._left = client.evaluate, client, payments

    async def submit(self, function, *call):
        if self._left == 0:
            raise Killed
        receipt = await self._client.submit(function, *call)
        self._left -= function != "accounts:reserve"
        if self._left == 0:
            raise Killed
        return receipt


class UnderRules7:
    """A client of a ledger that cannot show many accounts at once."""

    def __init__(self, client):
        self.submit, self._client = client.submit, client

    async def evaluate(self, function, *call):
        if function == "accounts:find_accounts":
            raise Refused(UnknownFunction.code, {}, "unknown function")
        return await self._client.evaluate(function, *call)


class Utility(Office):
    """An office whose bills move money between the homes and the utility's account."""

    def __init__(self, town, records):
        super().__init__(town, records)
        ledger = self.market.ledger
        ledger.submit(REGISTRAR, "accounts:open", Party(party_id=PARTIES.utility))
        credit = CreditLimit(party_id=PARTIES.utility, limit_nano=100_000 * NANO_PER_CENT)
        ledger.submit(GRID, "accounts:set_credit_limit", credit)
        self.bill("utility", -sum(billed for _, billed in AMOUNTS.values()))

    def bill_day(self, **cents):
        for home, amount in sorted(
            (cents | {"utility": -sum(cents.values())}).items(), key=lambda it: -it[1]
        ):
            self.bill(home, amount)

    def deposit(self, home, cents):
        paid = Amount(party_id=f"community.{home}", amount_nano=cents * NANO_PER_CENT)
        self.market.ledger.submit(BANK, "accounts:mint", paid)

    def set_limit(self, cents):
        self.market.ledger.let_issue("community", cents * NANO_PER_CENT)

    async def morning(self):
        await catch_up(self.folder, self.client, TODAY, parties=PARTIES)

    async def beyond_credit(self):
        """Return the cents that the utility is liable for beyond the credit."""
        return (await read_issuer(self.client, "community")).liable_nano / NANO_PER_CENT - CREDIT_CENTS


@pytest.fixture
async def utility(town_and_records, sample, monkeypatch):
    monkeypatch.setattr("market.office.bank.service.parties_of", lambda *_: PARTIES)
    return await Utility(*town_and_records).open(sample)


@pytest.mark.parametrize("is_old", [False, True])
async def test_revenue_leaves_when_it_is_paid_and_newer_bills_stay(utility, is_old):
    client = UnderRules7(utility.client) if is_old else None
    utility.bill_day(ann=300, sun=-100)
    await utility.morning()
    assert utility.balance("utility") == 7_000 - 2_000 + 200
    await utility.book(collected(), client=client)
    assert utility.balance("utility") == 4_000 + 200
    await utility.book(TOM_PAYS, client=client)
    await utility.morning()
    assert [utility.balance(each) for each in ("utility", "ann", "bob", "sun", "tom")] == [
        200,
        -300,
        0,
        100,
        0,
    ]
    assert await utility.beyond_credit() == 0


async def test_payments_are_booked_at_the_limit(utility):
    utility.set_limit(CREDIT_CENTS)
    utility.bill_day(ann=300, sun=-100)
    assert (await utility.book(collected(), TOM_PAYS)).waiting == []
    assert await utility.beyond_credit() == 0


async def test_a_market_that_an_earlier_release_has_left_at_the_limit_books_its_waiting_payments(utility):
    for _ in range(3):  # earlier months, which were paid but never removed
        utility.bill_day(ann=5_000)
        utility.deposit("ann", 5_000)
    utility.set_limit(CREDIT_CENTS + 15_000 - 2_000)
    with pytest.MonkeyPatch.context() as earlier:
        earlier.setattr("market.office.bank.service.parties_of", lambda *_: None)
        assert len((await utility.book(collected(), TOM_PAYS)).waiting) == 3
    await utility.morning()
    assert [utility.balance(each) for each in ("utility", "ann", "bob", "tom")] == [0, 0, 0, 0]
    assert await utility.beyond_credit() == 0


async def test_payments_that_were_posted_by_hand_leave_in_the_morning(utility):
    utility.bill_day(ann=300)
    await utility.bill_received()
    await utility.morning()
    assert (utility.balance("utility"), await utility.beyond_credit()) == (300, 0)


@pytest.mark.parametrize("after", [0, 1, 2, 3])
async def test_revenue_leaves_once_after_a_crash_at_any_step(utility, after):
    await utility.book(TOM_PAYS, name="S-0")  # this covers the producer's payout
    utility.deposit("una", 5_000)
    utility.bill_day(ann=3_000, sun=-100)
    with pytest.raises(Killed):
        await utility.book(collected(), client=KilledAfter(utility.client, after))
    (utility.folder / COUNTED).unlink()
    await utility.morning()
    await utility.morning()
    assert [utility.balance(each) for each in ("utility", "ann", "una", "tom")] == [2_900, -3_000, 5_000, 0]
    assert await utility.beyond_credit() == 5_000


async def test_a_returned_debit_that_is_paid_later_removes_its_revenue_once(utility):
    await utility.book(collected(), TOM_PAYS)
    utility.deposit("una", 5_000)
    utility.bill_day(bob=3_000)
    await utility.book(returned())
    await utility.morning()
    assert (utility.balance("utility"), utility.balance("ann")) == (3_000, -2_000)
    await utility.book(transfer(2_600, "Invoice 1", day="2026-03-24"))
    assert (utility.balance("utility"), utility.balance("ann")) == (3_000, 0)
    assert await utility.beyond_credit() == 5_000


async def test_a_statement_that_is_booked_again_after_a_restore_removes_nothing(utility, tmp_path):
    shutil.copytree(utility.folder, tmp_path / "backup")
    await utility.book(collected(), TOM_PAYS)
    utility.deposit("una", 5_000)
    utility.bill_day(bob=3_000)
    empty(utility.folder)
    shutil.copytree(tmp_path / "backup", utility.folder)
    await utility.morning()
    await utility.book(collected(), TOM_PAYS)
    assert (utility.balance("utility"), await utility.beyond_credit()) == (3_000, 5_000)


async def test_payouts_beyond_the_revenue_do_not_use_up_the_credit_of_the_utility(utility, sample):
    await utility.book(collected(), TOM_PAYS)
    for number in (6, 7, 8):  # together, these exceed the utility's credit
        utility.bill_day(sun=-60_000)
        await utility.morning()
        assert utility.balance("utility") == -60_000
        issue(utility.folder, sample, number, "sun", -60_000, -60_000)
        await write_bank_files(utility.folder, utility.client)
        await utility.morning()
        assert (utility.balance("utility"), utility.balance("sun"), await utility.beyond_credit()) == (
            0,
            0,
            0,
        )


def test_locked_and_held_money_is_never_burned():
    account = Account(
        party_id="town.utility", free_nano=110, locked_nano=30, held_nano=5, credit_limit_nano=100
    )
    assert revenue_nano(account, [0], 45) == 10


@pytest.mark.parametrize(
    ("balances_nano", "paid_nano", "revenue"),
    [([-30, 50], 10, 70), ([-30, 50], 80, 80), ([-30, 50], 500, 100), ([-30, 10], 500, 80), ([-300], 500, 0)],
)
def test_of_100_nano_the_revenue_is_what_no_home_still_owes_or_what_new_payments_explain(
    balances_nano, paid_nano, revenue
):
    assert (
        revenue_nano(Account(party_id="community.grid", free_nano=100), balances_nano, paid_nano) == revenue
    )
