"""A refusal by the ledger is reported, and never taken for a spent payout or a missing account."""

import asyncio

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import PaymentRef
from chaincode.api.errors import UnknownFunction
from market.billing.bank.collection import find_accounts, find_payments, read_accounts, take_out
from market.billing.bank.reserves import reserve_for_run
from market.tariffs.invoice_lines import NANO_PER_CENT
from network.client import Refused
from tests.market.billing.bank.office import Office
from tests.market.billing.refusing import Refusing

SUN = "community.sun"


@pytest.fixture
def office(town_and_records):
    """An office without invoices. Sun has earned 20 euros."""
    return Office(*town_and_records)


def payout(sample, cents):
    payment = replace(sample.payment, due_cents=-cents, ledger_nano=-cents * NANO_PER_CENT)
    return replace(sample, party_id=SUN, payment=payment)


@pytest.mark.parametrize("function", ["accounts:burn", "accounts:find_payments", "accounts:take_back"])
async def test_a_payout_is_not_skipped_as_spent_if_the_ledger_refuses_for_another_reason(
    office, sample, function
):
    with pytest.raises(Refused, match="needs another role"):
        await take_out(
            Refusing(office.client, function), [payout(sample, 3_000)], from_credit=[sample.number]
        )
    assert office.balance("sun") == 2_000


async def test_payments_that_cannot_be_read_do_not_count_as_missing(office):
    with pytest.raises(Refused, match="needs another role"):
        await find_payments(
            Refusing(office.client, "accounts:find_payments"), [PaymentRef(party_id=SUN, reference="a")]
        )


async def test_accounts_that_cannot_be_read_do_not_count_as_missing(office):
    with pytest.raises(Refused, match="needs another role"):
        await find_accounts(Refusing(office.client, "accounts:find_accounts"), [SUN])
    under_rules_7 = Refusing(office.client, "accounts:find_accounts", UnknownFunction.code)
    with pytest.raises(Refused, match="needs another role"):
        await find_accounts(Refusing(under_rules_7, "accounts:statement"), [SUN])


@pytest.mark.parametrize(
    ("payout_cents", "spent_cents", "is_there"), [(1_500, 300, True), (1_500, 600, False), (3_000, 0, True)]
)
async def test_a_run_stops_only_if_a_home_has_spent_money_that_its_payout_needs(
    office, sample, payout_cents, spent_cents, is_there
):
    before = await read_accounts(office.client, [SUN])
    office.bill("sun", spent_cents)
    assert await reserve_for_run(office.client, [payout(sample, payout_cents)], before) is is_there


async def test_a_run_stops_if_its_payouts_cannot_be_reserved(office, sample):
    before = await read_accounts(office.client, [SUN])
    with pytest.raises(Refused, match="needs another role"):
        await reserve_for_run(Refusing(office.client, "accounts:reserve"), [payout(sample, 100)], before)


class Overlapping:
    """Passes transactions on to a client, and notes which homes' transactions were under way together."""

    def __init__(self, client):
        self.evaluate = client.evaluate
        self._client = client
        self._waiting = []
        self.together = []

    async def submit(self, function, arguments, result_type):
        self._waiting.append(arguments.party_id)
        self.together.append(list(self._waiting))
        await asyncio.sleep(0)
        self._waiting.remove(arguments.party_id)
        return await self._client.submit(function, arguments, result_type)


async def test_payouts_of_different_homes_are_sent_together_and_those_of_one_home_in_order(office, sample):
    tom = "community.tom"
    office.bill("tom", -10_000)
    first = replace(payout(sample, 1_500), number=1)
    of_tom = replace(payout(sample, 100), number=2, party_id=tom)
    uncovered = replace(payout(sample, 1_000), number=3)
    debit = replace(payout(sample, -100), number=4)
    client = Overlapping(office.client)
    assert await take_out(client, [first, of_tom, uncovered, debit]) == [first, of_tom, debit]
    assert client.together == [[SUN], [SUN, tom], [SUN]]
    assert office.balance("sun") == 500
