"""No part of an account's money is ever negative."""

import pytest

from chaincode.accounts.records import Account


def test_a_home_that_lives_on_credit_has_no_money_of_its_own():
    assert Account(party_id="north.alice", free_nano=30, credit_limit_nano=100).own_nano == 0


@pytest.mark.parametrize(("amount_nano", "limit_nano"), [(10, 100), (45, 115)])
def test_a_payment_raises_the_credit_limit_if_necessary_and_never_lowers_it(amount_nano, limit_nano):
    account = Account(party_id="north.alice", free_nano=30, credit_limit_nano=100)
    assert account.able_to_pay(amount_nano).credit_limit_nano == limit_nano


@pytest.mark.parametrize("amount_nano", [31, -6])
def test_only_free_money_can_be_held_and_only_held_money_can_be_freed(amount_nano):
    with pytest.raises(ValueError, match="has 30 nano free and 5 held"):
        Account(party_id="north.alice", free_nano=30, held_nano=5).hold(amount_nano)
