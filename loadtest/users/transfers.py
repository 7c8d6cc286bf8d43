"""Homes that transfer money: the smallest transaction."""

import random

from locust import tag, task

from chaincode.accounts.records import Account, Party, Transfer
from loadtest.generator.ledger_user import LedgerUser
from loadtest.testbed.community import MONEY_NANO


class Payer(LedgerUser):
    """Pays the utility again and again, and compares its statement with what it has paid."""

    free_nano = MONEY_NANO

    @task(9)
    def pay(self) -> None:
        """Transfer a small amount."""
        payment = Transfer(payee=self.community.utility.party_id, amount_nano=random.randint(1, 1_000))
        with self.submit("accounts:transfer", payment):
            self.free_nano -= payment.amount_nano

    @tag("check")
    @task
    def read_statement(self) -> None:
        """Read the account; a wrong balance counts once."""
        with self.evaluate("accounts:statement", Party(party_id=self.member.party_id), Account) as account:
            expected_nano, self.free_nano = self.free_nano, account.free_nano
            assert account.free_nano == expected_nano, "the statement does not show what was paid"
