import pytest

from chaincode.accounts import transfers
from chaincode.accounts.transfers import Obligation
from chaincode.api import Context, NotFound
from chaincode.api.state import Overlay
from tests.chaincode.accounts.conftest import ALICE, BOB, CAROL

CLEARING_HOUSE = "north.carol"


@pytest.fixture
def ctx(bank) -> Context:
    """A call of some other contract, after Carol has opened an account and Alice's money is locked."""
    bank.open(CAROL)
    ctx = bank._context(ALICE, Overlay(bank.committed)).within("market")
    transfers.lock(ctx, "north.alice", 900)
    return ctx


def amounts(bank, ctx):
    bank.committed.apply(ctx.overlay.changes)
    accounts = [bank.account(who) for who in (ALICE, BOB, CAROL)]
    return [(account.free_nano, account.locked_nano) for account in accounts]


def test_obligations_are_paid_from_locked_money_and_the_clearing_house_holds_the_remainder(bank, ctx):
    dues = [Obligation("north.alice", unlock_nano=900, owes_nano=500), Obligation("north.bob", 0, -480)]
    assert transfers.settle_obligations(ctx, dues, clearing_house=CLEARING_HOUSE) == 20
    assert amounts(bank, ctx) == [(500, 0), (480, 0), (0, 20)]


def test_a_party_may_have_two_obligations_in_one_settlement(bank, ctx):
    dues = [Obligation("north.alice", unlock_nano=400, owes_nano=0), Obligation("north.alice", 500, 500)]
    assert transfers.settle_obligations(ctx, dues, clearing_house=CLEARING_HOUSE) == 500
    assert amounts(bank, ctx) == [(500, 0), (0, 0), (0, 500)]


def test_paying_out_more_than_the_clearing_house_holds_raises_a_value_error(ctx):
    transfers.settle_obligations(ctx, [Obligation("north.alice", 900, 500)], clearing_house=CLEARING_HOUSE)
    with pytest.raises(ValueError, match="has 500 nano locked, not 501"):
        transfers.settle_obligations(ctx, [Obligation("north.bob", 0, -501)], clearing_house=CLEARING_HOUSE)


@pytest.mark.parametrize(
    "due",
    [
        Obligation("north.alice", 100, 101),
        Obligation("north.alice", -1, -1),
        Obligation(CLEARING_HOUSE, 0, 0),
        Obligation("north.bob", 0, 1),
    ],
)
def test_an_impossible_obligation_raises_a_value_error(ctx, due):
    with pytest.raises(ValueError, match="cannot owe"):
        transfers.settle_obligations(ctx, [due], clearing_house=CLEARING_HOUSE)


def test_a_party_without_an_account_is_not_found(ctx):
    with pytest.raises(NotFound):
        transfers.settle_obligations(ctx, [Obligation("north.nobody", 0, 0)], clearing_house=CLEARING_HOUSE)


def test_a_party_whose_unpaid_bills_exceed_its_money_can_spare_nothing(ctx):
    transfers.set_due(ctx, "north.alice", 0, 150, may_add=True)
    assert transfers.spare_nano(ctx, transfers.load_account(ctx, "north.alice")) == 0
