"""Credit buys energy alone: whatever homes in debt agree on, their accounts gain only by metered energy."""

from contextlib import suppress

import pytest
from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import rule, run_state_machine_as_test

from chaincode.accounts.records import Amount, CreditLimit
from chaincode.api import ChaincodeError, Int64Array
from chaincode.auction.messages import PlaceOffer, RequestEnergy
from chaincode.auction.records import Request
from chaincode.metering.records import Rule
from chaincode.transactive.messages import Confirm
from chaincode.transactive.terms import Billing
from tests.chaincode.billed_street import (
    DAYS,
    ENERGY,
    FAR,
    MARKET,
    METERS,
    MICRO,
    PAIRS,
    PRICES,
    SHARE,
    Street,
)
from tests.chaincode.metering.world import HOUR_S, UTILITY
from tests.chaincode.transactive.community import BANK
from tests.support import searches

CREDIT_NANO, DEBT_NANO = 10**13, 10**12
"""No home earns its way out of this debt, so all that it pays is credit."""

USUAL_DAY = ((300_000, 60_000), 0, (Rule.USE,), False)
PAIR = BROKE, FRIEND = 0, 1
WAYS = st.sampled_from(["order", "request", "session", "private"])


class Colluders(Street):
    """A street of homes that have only credit, and try to pass it to each other."""

    def __init__(self):
        super().__init__()
        world = self.world
        for home in world.homes:
            world.submit(
                UTILITY,
                "accounts:set_credit_limit",
                CreditLimit(party_id=home.party_id, limit_nano=CREDIT_NANO),
            )
            gone = Amount(party_id=home.party_id, amount_nano=world.money_nano + DEBT_NANO, reference="back")
            world.submit(BANK, "accounts:take_back", gone)
        self.money_nano, self.balances_nano = world.all_money_nano(), self.balances()

    def balances(self):
        return [self.world.account(home).balance_nano for home in self.world.homes]

    def deal(self, way, pair, energy_wh, percent):
        """Let the first of a pair buy from the second."""
        price = self.price_at(percent)
        if way == "order":
            self.order(pair, energy_wh, percent)
        elif way == "session":
            self.trade_firmly(pair, energy_wh, price)
        elif way == "private":
            self.trade_in_private(pair, energy_wh, max(price, 0))
        else:
            buyer, seller = (self.world.homes[at] for at in pair)
            wanted = RequestEnergy(
                market_id=MARKET, start_s=self.start_s, duration_s=HOUR_S, need_wh=energy_wh
            )
            with suppress(ChaincodeError):
                asked = self.world.call(buyer, "auction:request_energy", wanted, Request)
                where = {"market_id": MARKET, "slot_start_s": self.start_s, "request_id": asked.request_id}
                offer = PlaceOffer(**where, energy_wh=energy_wh, price_nano_per_wh=price)
                self.world.submit(seller, "auction:place_offer", offer)

    @rule(
        pair=PAIRS,
        ways=st.tuples(WAYS, WAYS),
        percents=st.tuples(SHARE, SHARE),
        left_wh=st.integers(-1, 1),
        others=METERS,
        day=DAYS,
    )
    def trade_there_and_back_and_deliver_the_rest(self, pair, ways, percents, left_wh, others, day):
        self.deal(ways[0], pair, 2_000, percents[0])
        self.deal(ways[1], pair[::-1], 2_000 - left_wh, percents[1])
        own = dict(zip(pair, (left_wh, -left_wh), strict=True))
        self.deliver_bill_and_correct([[own.get(at, wh) for at, wh in enumerate(others)]], day)

    @rule(pair=PAIRS, energy_wh=ENERGY)
    def withdraw(self, pair, energy_wh):
        with suppress(ChaincodeError):
            name = self.propose(pair, energy_wh)
            self.answer(name, pair, {"accept": False, "withdraw": True}, {"accept": True})

    @rule(pair=PAIRS, saving_nano=PRICES.map(lambda price: 1_000 * abs(price)))
    def declare_a_saving(self, pair, saving_nano):
        with suppress(ChaincodeError):
            name = self.propose(pair, 1, billing=Billing.BARGAINING, saving_limit_nano=10**9)
            self.answer(name, pair, {"accept": True, "saving_nano": saving_nano}, {"accept": True})

    def answer(self, name, pair, *answers):
        for at, answer in zip(pair, answers, strict=True):
            self.world.submit(
                self.world.homes[at], "transactive:confirm", Confirm(session_id=name, proposal=1, **answer)
            )

    def check_accounts(self):
        """The invariant of accounts.md, by the ledger's balances."""
        before, self.balances_nano = self.balances_nano, self.balances()
        meters_wh = [home.metered_wh[0] for home in self.billed.homes[:FAR]]
        self.gains_nano = [
            now - then + wh * (self.buy if wh > 0 else self.sell)
            for now, then, wh in zip(self.balances_nano, before, meters_wh, strict=True)
        ]
        top = self.buy - self.fee
        for at, (metered_wh, gain_nano) in enumerate(zip(meters_wh, self.gains_nano, strict=True)):
            slot, private_wh = self.billed.slots[at], sorted((0, metered_wh, self.private_wh[at]))[1]
            spread, free = max(top - self.sell, 0), max(top if metered_wh > 0 else -self.sell, 0)
            neighbours = abs(slot.delivered_nano_kwh + slot.shared_nano_kwh)
            assert gain_nano <= spread * neighbours // MICRO + free * abs(private_wh), "credit was cashed out"
            assert gain_nano <= max(spread, free) * abs(metered_wh), "credit was cashed out"


class ColludersUnderRules2(Colluders):
    rules_version, gain_cap = 2, None


@pytest.mark.parametrize("examples", [8, pytest.param(searches.examples(2_000), marks=pytest.mark.long)])
def test_colluding_homes_cash_out_no_credit(examples):
    unhurried = settings(max_examples=examples, stateful_step_count=20, deadline=None)
    run_state_machine_as_test(Colluders, settings=unhurried)


def test_the_random_search_finds_a_way_to_cash_out_credit_under_rules_2():
    search = settings(
        max_examples=500,
        stateful_step_count=20,
        deadline=None,
        derandomize=True,
        phases=[Phase.generate],
        report_multiple_bugs=False,
    )
    with pytest.raises(AssertionError, match="credit was cashed out"):
        run_state_machine_as_test(ColludersUnderRules2, settings=search)


def there_and_back(first, second, back_wh, percent=100):
    def play(street):
        street.deal(first, PAIR, 9_000, percent)
        street.deal(second, PAIR[::-1], back_wh, 0)

    return play


def sell_dearly(street):
    street.session(PAIR, 1, billing=Billing.FIXED, fixed_price_nano_per_wh=Int64Array([900_000]))


def sell_nothing_in_private(street):
    street.deal("private", PAIR[::-1], 9_000, 0)


TRICKS = {
    "order, request back": (there_and_back("order", "request", 8_999), 1, 2_160_000_000, 240_000),
    "session, request back": (there_and_back("session", "request", 8_999), 1, 2_160_000_000, 240_000),
    "order, private back": (there_and_back("order", "private", 8_999), 1, 2_699_940_000, 240_000),
    "all back at one price": (there_and_back("order", "private", 9_000, 0), 0, 540_000_000, 0),
    "private sale of nothing": (sell_nothing_in_private, 0, 540_000_000, 0),
    "price above the tariff": (sell_dearly, 1, 840_000, 240_000),
    "withdrawal": (lambda street: street.withdraw(PAIR, 9_000), 0, 900_000_000, 0),
    "declared saving": (lambda street: street.declare_a_saving(PAIR, 10**9), 1, 499_940_000, -60_000),
}
"""How a friend gains by a home's credit; the Wh that flow; the gain under rules 2, and with a cap."""


@pytest.mark.parametrize(
    ("kind", "gain_nano"), [(ColludersUnderRules2, 20_000_000), (Colluders, -50_000_000)]
)
def test_with_a_cap_missed_trades_gain_nothing_when_the_feed_in_price_is_highest(kind, gain_nano):
    street, day = kind(), ((50_000, 70_000), 0, (Rule.USE,), False)
    street.open_day(day)
    street.trade_in_private((0, 2), 1_001, 0)
    street.trade_in_private((1, 0), 1_000, 70_000)
    street.world.advance_to(street.start_s + HOUR_S)
    street.bill([1, 0, -1, 0, 0])
    gained_nano = sum(each.tariff_nano - each.total_nano for each in street.billed.slots)
    assert abs(gained_nano - gain_nano) <= 70_000  # the price of the one Wh that has flowed


@pytest.mark.parametrize("trick", TRICKS)
def test_with_a_cap_a_friend_gains_at_most_the_price_spread_on_delivered_energy(trick):
    play, flowing_wh, uncapped_nano, capped_nano = TRICKS[trick]
    old, new = ColludersUnderRules2(), Colluders()
    for street in (old, new):
        street.open_day(USUAL_DAY)
        play(street)
    readings = [[flowing_wh, -flowing_wh, 0, 0, 0]]
    with pytest.raises(AssertionError, match="credit was cashed out"):
        old.deliver_bill_and_correct(readings, USUAL_DAY)
    new.deliver_bill_and_correct(readings, USUAL_DAY)
    assert old.gains_nano[FRIEND] == uncapped_nano
    assert new.gains_nano[FRIEND] == capped_nano
