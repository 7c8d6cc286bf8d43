import pytest
from guarantees import Guarantee, GuaranteeId, NotOffered, Offer, Production, Purchase, Retired, origin

from chaincode.accounts.contract import accounts
from chaincode.accounts.errors import InsufficientFunds
from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import AlreadyExists, Forbidden
from chaincode.testing import MemoryLedger, caller

UTILITY = caller("north.office", "utility")
ANN = caller("north.ann", "home")
BEN = caller("south.ben", "home")
JUNE = {"producer": "north.ann", "month": "2027-06"}
PRODUCTION = Production(**JUNE, source="solar", energy_wh=420_000)


@pytest.fixture
def ledger():
    """Ann offers her guarantee for 300 nano, and Ben has 1,000."""
    ledger = MemoryLedger([accounts, origin], trial=True)
    for home in (ANN, BEN):
        ledger.submit(home, "accounts:open", Party(party_id=home.party_id))
    ledger.let_issue("south")
    bank = caller("south.bank", "settlement-agent")
    ledger.submit(bank, "accounts:mint", Amount(party_id=BEN.party_id, amount_nano=1_000))
    ledger.submit(UTILITY, "origin:issue", PRODUCTION)
    ledger.submit(ANN, "origin:offer", Offer(**JUNE, price_nano=300))
    return ledger


def free_nano(ledger, home):
    return ledger.evaluate(home, "accounts:statement", Party(party_id=home.party_id), Account).free_nano


def test_a_sale_moves_the_money_and_the_guarantee(ledger):
    assert ledger.call(BEN, "origin:buy", Purchase(**JUNE, price_nano=300), Guarantee).owner == "south.ben"
    assert free_nano(ledger, ANN) == 300
    assert free_nano(ledger, BEN) == 700
    with pytest.raises(Forbidden):
        ledger.submit(ANN, "origin:retire", GuaranteeId(**JUNE))


def test_a_buyer_pays_only_the_price_that_it_has_named_and_can_afford(ledger):
    ledger.submit(ANN, "origin:offer", Offer(**JUNE, price_nano=1_001))
    with pytest.raises(NotOffered):
        ledger.submit(BEN, "origin:buy", Purchase(**JUNE, price_nano=300))
    with pytest.raises(InsufficientFunds):
        ledger.submit(BEN, "origin:buy", Purchase(**JUNE, price_nano=1_001))


def test_a_retired_guarantee_cannot_be_sold(ledger):
    ledger.submit(ANN, "origin:retire", GuaranteeId(**JUNE))
    with pytest.raises(NotOffered):
        ledger.submit(BEN, "origin:buy", Purchase(**JUNE, price_nano=300))
    with pytest.raises(Retired):
        ledger.submit(ANN, "origin:offer", Offer(**JUNE, price_nano=300))


def test_a_month_is_certified_once_and_only_by_the_producers_utility(ledger):
    with pytest.raises(AlreadyExists):
        ledger.submit(UTILITY, "origin:issue", PRODUCTION)
    with pytest.raises(Forbidden):
        ledger.submit(caller("south.office", "utility"), "origin:issue", PRODUCTION)
