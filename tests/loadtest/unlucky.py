"""A Locust file of users who are refused, or expect another answer than they get."""

from locust import task

from chaincode.accounts.records import Transfer
from loadtest.generator.ledger_user import LedgerUser
from loadtest.testbed.community import MONEY_NANO


class Spender(LedgerUser):
    @task
    def pay_more_than_it_has(self):
        payee = self.community.utility.party_id
        with self.submit("accounts:transfer", Transfer(payee=payee, amount_nano=MONEY_NANO + 1)):
            raise AssertionError("the ledger has let it pass")


class Doubter(LedgerUser):
    @task
    def pay(self):
        payee = self.community.utility.party_id
        with self.submit("accounts:transfer", Transfer(payee=payee, amount_nano=1)) as result:
            assert result is not None, "a transfer has no result"
