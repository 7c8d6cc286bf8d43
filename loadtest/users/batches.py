"""A utility that sends its hosted homes' orders in batches, as a peer-to-peer market does."""

from gevent.pool import Pool
from locust import task

from chaincode.auction.batch_records import MAX_ORDERS_OF_ROW, BatchResult
from loadtest.generator.ledger_user import LedgerUser
from loadtest.testbed.community import random_batch

HOMES = 100

AT_ONCE = 10
"""A user registers this many homes at a time. With all at once, calls time out on a busy machine."""

MARKETS = 300
"""The orders of so many markets nearly fill the homes' connections, so the user then takes new homes."""


class BatchSender(LedgerUser):
    """Sends three orders for each of 100 homes, in one slot after the other. No book is cleared."""

    def prepare(self) -> None:
        """Register homes whose agents delegate their orders to the utility."""
        self.member = self.community.utility
        self.homes = list(Pool(AT_ONCE).imap(lambda _: self.community.add_delegating_home(), range(HOMES)))
        self.first = self.community.open_market()
        self.sent = 0

    @task
    def place_batch(self) -> None:
        """Send a batch. A home has only one row in a book, so a new market follows the day's last slot."""
        slots = self.community.slots
        batch = random_batch(
            self.first, self.homes, slots_later=self.sent % slots, energy_wh=1, prices=self.community.prices
        )
        with self.submit("auction:place_batch", batch, BatchResult) as result:
            assert result.placed == MAX_ORDERS_OF_ROW * HOMES, f"refused: {result.refusals[:1]}"
        self.sent += 1
        if self.sent == slots * MARKETS:
            self.prepare()
        elif self.sent % slots == 0:
            self.first = self.community.open_market()
