"""Homes of south trade in north's market; all money is checked against `two_utilities.py`."""

from fractions import Fraction

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from chaincode.accounts.debts import DebtDays, DebtStatement
from chaincode.accounts.records import Amount, Party
from chaincode.api import Forbidden, Int64Array, InvalidArgument
from chaincode.auction.errors import NoTariff, PriceOutOfBounds
from chaincode.auction.messages import (
    AmendOrder,
    Connect,
    OpenMarket,
    PlaceOffer,
    PlaceOrder,
    RequestEnergy,
    SetTariff,
)
from chaincode.auction.records import Order, OrderTerms, Request, Side, Zone
from chaincode.installed import CONTRACTS
from chaincode.metering.billing import HomeEnergy, costs_of, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import GainCap, HomePeriod, Missed, PeriodRef, StateSums, Trades
from chaincode.registry.records import Home
from chaincode.testing import caller
from chaincode.transactive.messages import OpenSession
from tests.calculations import two_utilities as by_hand
from tests.calculations.two_utilities import Deal, Prices, cents
from tests.chaincode.metering.world import DELIVERY_S, World, key
from tests.chaincode.transactive.community import terms as session_terms

PRICES = {"north": Prices(30, 7, 3), "south": Prices(20, 6, "4.5"), "west": Prices(25, 5, 1)}
WHERE = {"market_id": "north", "slot_start_s": DELIVERY_S}


def nano(cents_per_kwh):
    return int(cents_per_kwh * 10**4)


def row(*cents_per_kwh):
    return Int64Array(map(nano, cents_per_kwh))


def utility(name):
    return caller(f"{name}.utility", "utility")


def home(name):
    return caller(f"{name}.h00", "home")


class Valley(World):
    """One home of each utility, north's market, and an hour of delivery."""

    def __init__(self, *, rules_version=3, zones=(), capping=(), **southern):
        super().__init__(1, rules_version=rules_version)
        self.contracts.update({name: each.under(rules_version) for name, each in CONTRACTS.items()})
        for name in ("south", "west"):
            self.let_issue(name)
            party_id, office = home(name).party_id, caller(f"{name}.office", "registrar")
            for each in (party_id, utility(name).party_id):
                self.submit(office, "accounts:open", Party(party_id=each))
            self.submit(office, "registry:register_home", Home(party_id=party_id, limit_wh=10_000))
            money = Amount(party_id=party_id, amount_nano=10**12)
            self.submit(caller(f"{name}.bank", "settlement-agent"), "accounts:mint", money)
        self.periods, self.capping = {}, capping
        for name, each in PRICES.items():
            terms = {
                "shortfall_nano_per_wh": row(each.utility),
                "surplus_nano_per_wh": row(each.feed_in),
                "sharing": key(inside=nano(10), fee=nano(each.fee)),
            } | ({"gain_cap": GainCap()} if name in capping else {})
            self.periods[name] = self.open_period(
                utility(name), **terms | (southern if name == "south" else {})
            )
        opening = OpenMarket(market_id="north", gate_closure_s=600, zones=list(zones))
        self.submit(utility("north"), "auction:open_market", opening)
        prices = {"grid_nano_per_wh": row(30), "feed_in_nano_per_wh": row(7), "fee_nano_per_wh": row(3)}
        tariff = SetTariff(market_id="north", day_start_s=DELIVERY_S, **prices)
        self.submit(utility("north"), "auction:set_tariff", tariff)

    def order(self, name, side, price, energy_wh=2_000):
        terms = OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=nano(price))
        return self.call(home(name), "auction:place_order", PlaceOrder(**WHERE, terms=terms), Order)

    def request(self, name):
        asked = RequestEnergy(market_id="north", start_s=DELIVERY_S, duration_s=3_600, need_wh=2_000)
        return self.call(home(name), "auction:request_energy", asked, Request)

    def offer(self, name, asked, price):
        offer = PlaceOffer(
            **WHERE, request_id=asked.request_id, energy_wh=2_000, price_nano_per_wh=nano(price)
        )
        self.submit(home(name), "auction:place_offer", offer)

    def bill(self, name, metered_wh, private=None):
        """State a utility's sums; return what the hour costs its home in all, cents."""
        party_id, period, ref = home(name).party_id, self.periods[name], {"slot_start_s": DELIVERY_S}
        trades = self.evaluate(
            home(name), "metering:read_trades", HomePeriod(party_id=party_id, **ref), Trades
        )
        private = private or Trade(0, 0)
        energy = HomeEnergy.of(party_id, [metered_wh], trades)
        energy = energy._replace(private_wh=[private.energy_wh], private_nano=[private.paid_nano])
        energy = energy._replace(gain_cap=GainCap() if name in self.capping else None)
        missed = self.evaluate(
            home(name), "metering:read_missed", PeriodRef(organisation=name, **ref), Missed
        )
        sums = sums_of(period, [energy], missed)
        self.submit(utility(name), "metering:state_sums", StateSums(sums=sums, **ref))
        return cents(sum(trades.paid_nano) + private.paid_nano + sum(costs_of(period, sums, energy)))

    def debt(self, debtor, creditor):
        days = DebtDays(debtor=debtor, creditor=creditor, from_day=0, until_day=10**6)
        found = self.evaluate(utility(creditor), "accounts:read_debt_statement", days, DebtStatement)
        owed = {}
        for line in found.lines:
            owed[line.contract, line.kind] = owed.get((line.contract, line.kind), 0) + cents(line.amount_nano)
        assert sum(owed.values()) == cents(found.now_nano)
        return {line: amount for line, amount in owed.items() if amount}


METERED = st.sampled_from([-400, 0, 500, 2_000, 3_000])


@settings(max_examples=20, deadline=None)
@given(
    st.permutations(["north", "south"]), st.sampled_from(["order", "request", "private"]), METERED, METERED
)
def test_bills_and_debts_of_a_trade_between_utilities_match_a_calculation_by_hand(pair, way, drawn, fed):
    (buyer, seller), valley, deal = pair, Valley(), Deal(2, 13, private=way == "private")
    bought, sold = (Trade(wh, wh * nano(13)) if deal.private else None for wh in (2_000, -2_000))
    if way == "order":
        valley.order(buyer, Side.BUY, 13 + PRICES[buyer].fee)
        valley.order(seller, Side.SELL, 13)
    elif way == "request":
        valley.offer(seller, valley.request(buyer), 13)
    valley.advance_to(DELIVERY_S - 599)
    valley.deliver(valley.periods["north"])
    for _ in range(2):
        costs = [valley.bill(buyer, drawn, bought), valley.bill(seller, -fed, sold)]

    kwh = {"drawn": Fraction(drawn, 1_000), "fed": Fraction(fed, 1_000)}
    *expected, missed = by_hand.slot(buyer=PRICES[buyer], seller=PRICES[seller], deal=deal, **kwh)
    assert costs == expected
    assert valley.debt(buyer, seller) == by_hand.debt([] if deal.private else [deal], missed)


def test_a_corrected_reading_takes_back_what_a_miss_has_cost_and_no_miss_is_paid_twice():
    valley = Valley()
    valley.order("north", Side.SELL, 13, energy_wh=4_000)
    for name in ("south", "west"):
        valley.order(name, Side.BUY, 13 + PRICES[name].fee)
    valley.advance_to(DELIVERY_S - 599)
    valley.deliver(valley.periods["north"])
    for fed_wh, each_cents in ((3_000, Fraction(21, 2)), (0, 42), (4_000, 0)):
        valley.bill("north", -fed_wh)
        for name in ("south", "west"):
            valley.bill(name, 2_000)
        for name in ("south", "west"):
            assert valley.debt(name, "north") == by_hand.debt([Deal(2, 13)], each_cents)


def test_a_guests_prices_are_bounded_by_its_own_tariff_also_over_shorter_slots():
    valley = Valley(slot_s=1_800, slots=2, shortfall_nano_per_wh=row(18, 22))
    order = valley.order("south", Side.BUY, 20)
    dearer = AmendOrder(**WHERE, order_id=order.order_id, energy_wh=1, price_nano_per_wh=nano(20) + 1)
    with pytest.raises(PriceOutOfBounds, match="from 60000 to 200000"):
        valley.submit(home("south"), "auction:amend_order", dearer)
    with pytest.raises(PriceOutOfBounds, match="from 70000 to 155000"):
        valley.offer("north", valley.request("south"), 6)


@pytest.mark.parametrize(
    "period", [{"provisional": True}, {"slot_s": 1_800}, {"slot_start_s": DELIVERY_S + 900}]
)
def test_a_guest_trades_only_where_its_own_utility_has_final_prices(period):
    valley = Valley(**period)
    with pytest.raises(NoTariff):
        valley.order("south", Side.SELL, 13)
    with pytest.raises(NoTariff):
        valley.offer("south", valley.request("north"), 13)


@pytest.mark.parametrize(("rules_version", "fee"), [(2, 3 + 1), (3, 4.5)])
def test_a_guest_pays_the_host_markets_fees_under_rules_2_and_its_own_from_rules_3_on(rules_version, fee):
    valley = Valley(rules_version=rules_version, zones=[Zone(name="far", fee_nano_per_wh=nano(1))])
    connect = Connect(market_id="north", party_id=home("south").party_id, zone="far")
    valley.submit(utility("north"), "auction:connect", connect)
    assert valley.order("south", Side.BUY, 20).fee_nano_per_wh == nano(fee)


def cash_out(valley, debtor, friend):
    """Let a home buy 2,000 Wh dearly from a friend and sell 1,999 back; return the friend's cost, cents."""
    valley.offer(friend, valley.request(debtor), 15)
    valley.order(debtor, Side.SELL, 7, energy_wh=1_999)
    valley.order(friend, Side.BUY, 7 + PRICES[friend].fee, energy_wh=1_999)
    valley.advance_to(DELIVERY_S - 599)
    valley.deliver(valley.periods["north"])
    valley.bill(debtor, 1)
    return valley.bill(friend, -1)


@pytest.mark.parametrize(("debtor", "friend"), [("north", "south"), ("south", "north"), ("south", "west")])
def test_a_friend_at_a_utility_without_a_cap_cannot_cash_out_a_capped_homes_credit(debtor, friend):
    assert cash_out(Valley(), debtor, friend) < -15
    assert cash_out(Valley(capping=PRICES), debtor, friend) > -0.1
    with pytest.raises(Forbidden, match="caps gains"):
        cash_out(Valley(capping=[debtor]), debtor, friend)


@pytest.mark.parametrize("capping", [["north"], ["south"]])
def test_a_guest_cannot_trade_if_only_one_of_the_two_utilities_caps_gains(capping):
    valley = Valley(capping=capping)
    asked = valley.request("north")
    for trade in (
        lambda: valley.order("south", Side.SELL, 13),
        lambda: valley.request("south"),
        lambda: valley.offer("south", asked, 13),
    ):
        with pytest.raises(Forbidden, match="caps gains"):
            trade()


def test_a_firm_session_refuses_a_mix_of_homes_with_and_without_a_gain_cap():
    opening = OpenSession(
        session_id="s",
        homes=["north.h00", "south.h00"],
        terms=session_terms(slot_start_s=DELIVERY_S, slots=1),
    )
    coordinator = caller("south.coordinator", "coordinator")
    Valley(capping=PRICES).submit(coordinator, "transactive:open_session", opening)
    with pytest.raises(InvalidArgument, match="cap gains"):
        Valley(capping=["north"]).submit(coordinator, "transactive:open_session", opening)


@pytest.mark.parametrize(("capping", "refund"), [(["north"], 2 * 6), (["north", "south"], 0)])
def test_an_unkept_private_sale_costs_the_sellers_utility_the_same_whatever_the_buyers_caps(capping, refund):
    valley = Valley(capping=capping)
    valley.deliver(valley.periods["north"])
    valley.bill("north", 0, Trade(-2_000, -2_000 * nano(13)))
    assert valley.bill("south", 0, Trade(2_000, 2_000 * nano(13))) == 2 * 13 - refund
    assert sum(valley.debt("north", "south").values()) == 2 * (27 - 6)
