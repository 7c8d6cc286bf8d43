"""Whatever is done with purses, in any order, money is neither made nor lost, and no call meets a bug."""

from random import Random

import pytest
from msgspec.structs import replace

from chaincode.accounts.records import Account, Issuer, PageOfOrganisations, Supply
from chaincode.api import ChaincodeError, Page
from chaincode.api.execution import Status
from chaincode.api.records import decode
from chaincode.escrow.hold_nodes import KEEP_S, TERM_S
from chaincode.escrow.purses import SIGN_S, unopened, unsigned
from chaincode.escrow.records import Exit, Ordered, OrderRef, Settle, Withdraw
from chaincode.testing import caller
from tests.chaincode.escrow.world import (
    AGENT,
    ANN,
    UNIT,
    World,
    committed,
    deal,
    held,
    ordering,
    purse,
    reclaiming,
    settlement,
    signing,
)
from tests.support import searches

AUDITOR = caller("north.eye", "auditor")
NAMES = ("a", "b", "c", "d")


class Bazaar(World):
    """Ann and her purses, hold nodes that sign anything, and a bank that may sign purses nobody paid for."""

    def __init__(self, random: Random) -> None:
        super().__init__()
        self.run_trees()
        self.random = random
        self.orders: list[tuple[str, Ordered]] = []
        self.openings = {name: self.sign_unpaid(name) for name in NAMES[:1]}
        self.done: set[str] = set()

    def act(self) -> None:
        deeds = (
            self.order,
            self.sign,
            self.cancel,
            self.leave,
            self.leave,
            self.settle,
            self.settle,
            self.reclaim,
        )
        deed = self.random.choice(deeds)
        try:
            deed(self.random.choice(NAMES))
        except ChaincodeError:
            return
        self.done.add(deed.__name__)

    def order(self, name: str) -> None:
        self.orders.append((name, self.call(ANN, "escrow:order_purses", ordering(name)[0], Ordered)))

    def sign(self, _: str) -> None:
        if self.orders:
            _, ordered = self.random.choice(self.orders)
            self.submit(AGENT, "escrow:sign_order", signing(ordered))

    def cancel(self, _: str) -> None:
        if self.orders:
            _, ordered = self.random.choice(self.orders)
            named = OrderRef(term=1, organisation="north", order_id=ordered.order_id)
            self.submit(ANN, "escrow:cancel_order", named)

    def opening(self, name: str):
        """Return the purse's opening, now and then none."""
        if name not in self.openings and self.random.random() < 0.3:
            self.openings[name] = self.buy(name)
        return self.openings.get(name) if self.random.random() < 0.8 else None

    def leave(self, name: str) -> None:
        way = self.random.choice(
            (
                Exit(party_id="north.ann"),
                Exit(party_id=purse(self.random.choice(NAMES))),
                Exit(party_id=unsigned("north")),
                Exit(party_id=unopened("north")),
                Exit(order=ordering("new")[0]),
            )
        )
        amount_nano = self.random.choice((0, 1, UNIT // 2, UNIT, 2 * UNIT))
        self.submit(ANN, "escrow:withdraw", Withdraw(held=self.holding(name, way, amount_nano), exit=way))

    def holding(self, name: str, purpose, amount_nano: int):
        commitment = committed(
            name, purpose, amount_nano, number=self.random.randint(1, 100), until_s=self.time_s + 100
        )
        return held(name, commitment, opening=self.opening(name))

    def settle(self, name: str) -> None:
        payee = self.random.choice(
            (purse(self.random.choice(NAMES)), purse("x", organisation="south"), "north.ann")
        )
        agreed = deal(payee, at_s=self.time_s - 1, price=self.random.choice((0, 1, 200_000, 10**6)))
        request: Settle = settlement(
            self.holding(name, agreed, agreed.price_nano),
            agreed,
            received_wh=self.random.choice((0, 700, 2_000)),
            index=self.random.randrange(16),
        )
        self.submit(ANN, "escrow:settle", request)

    def reclaim(self, name: str) -> None:
        self.submit(ANN, "escrow:reclaim", replace(reclaiming(name, self.time_s), opening=self.opening(name)))

    def check_money(self) -> None:
        """All accounts together are the supply, which the organisations stand for."""
        records = self.committed.values["accounts"]
        accounts = [decode(value, Account) for key, value in records.items() if key.startswith("account/")]
        supply = self.evaluate(AUDITOR, "accounts:total", None, Supply).total_nano
        issuers = self.evaluate(AUDITOR, "accounts:list_issuers", PageOfOrganisations(), Page[Issuer]).items
        assert sum(account.total_nano for account in accounts) == supply
        assert sum(issuer.liable_nano for issuer in issuers) == supply


@pytest.mark.parametrize(
    ("seed", "deeds"),
    [(1, 300), *(pytest.param(seed, 1_000, marks=pytest.mark.long) for seed in searches.seeds(4, first=2))],
)
def test_money_is_neither_made_nor_lost(seed, deeds):
    bazaar = Bazaar(Random(seed))
    for _ in range(deeds):
        bazaar.act()
        bazaar.check_money()
    for later_s in (SIGN_S, TERM_S, KEEP_S + 1, 1):
        bazaar.advance_to(bazaar.time_s + later_s)
        for _ in range(30):
            bazaar.act()
            bazaar.check_money()
    assert {"order", "sign", "leave", "settle", "reclaim"} <= bazaar.done
    assert [outcome for outcome in bazaar.timer_outcomes if outcome.status is not Status.OK] == []
