"""A street of homes whose bills are compared with their meters, for stateful tests."""

from contextlib import suppress
from typing import NamedTuple

from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, invariant, precondition, rule
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import Party
from chaincode.api import ChaincodeError, Int64Array
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.messages import OpenMarket, PlaceOffer, PlaceOrder, RequestEnergy, SetTariff
from chaincode.auction.records import OrderTerms, Request, Side
from chaincode.installed import CONTRACTS
from chaincode.metering.billing import HomeEnergy, costs_of, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import (
    CommitReadings,
    GainCap,
    HomePeriod,
    Missed,
    Part,
    Period,
    PeriodRef,
    Rule,
    StateSums,
    Summed,
    Trades,
    Vouched,
)
from chaincode.testing import caller
from chaincode.transactive.masked_records import JoinMasked, OpenMasked, SubmitMasked
from chaincode.transactive.messages import Confirm, Join, OpenSession, SubmitDecision
from chaincode.transactive.terms import Billing
from tests.chaincode import settling
from tests.chaincode.metering.slot_bills import settle_slots
from tests.chaincode.metering.world import AGENT, DAY_S, DELIVERY_S, HOUR_S, UTILITY, WAIT_S, World, key
from tests.chaincode.transactive.community import COORDINATOR, terms

HOMES, MICRO, MARKET = 4, 10**6, "street"
"""Shares are in millionths of a Wh."""

SOUTH, FAR = caller("south.utility", "utility"), HOMES
"""Another utility with the same prices, and the place of its one home, which trades only in private."""

PAIRS = st.permutations(range(HOMES)).map(lambda homes: homes[:2])
ENERGY = st.sampled_from([1, 333, 1_000, 2_000])
METERS = st.lists(
    st.sampled_from([0, 1, -1, 777, -777, 1_000, -1_000, 3_000, -3_000]),
    min_size=HOMES + 1,
    max_size=HOMES + 1,
)
PRICES = st.integers(-500_000, 900_000)
SHARE = st.integers(0, 100)
DAYS = st.tuples(
    st.sampled_from([(300_000, 60_000), (240_001, -40_000), (-20_000, -90_000), (50_000, 70_000)]),
    st.sampled_from([0, 45_000]),
    st.sampled_from([(Rule.USE,), (Rule.FIXED,), (Rule.FIXED, Rule.USE)]),
    st.booleans(),
)


class Billed(NamedTuple):
    homes: list[HomeEnergy]
    slots: list
    buy: int
    sell: int
    fee: int


class Street(RuleBasedStateMachine):
    """Each day has a period of one slot. Private trades stand in statements, and purses pay for them."""

    rules_version, gain_cap = NEWEST_RULES, GainCap()

    def __init__(self):
        super().__init__()
        self.world = World(HOMES, rules_version=self.rules_version)
        self.world.contracts.update(
            {name: each.under(self.rules_version) for name, each in CONTRACTS.items()}
        )
        self.world.submit(UTILITY, "auction:open_market", OpenMarket(market_id=MARKET, gate_closure_s=600))
        self.world.submit(SOUTH, "accounts:open", Party(party_id=SOUTH.party_id))
        self.start_s, self.billed, self.owed_nano = DELIVERY_S - DAY_S, None, [0] * HOMES
        self.money_nano = self.world.all_money_nano()

    @initialize(day=DAYS)
    def open_day(self, day):
        (self.buy, self.sell), self.fee, rounds, community_price = day
        self.start_s += DAY_S
        self.private_wh, self.purses_nano = [0] * (HOMES + 1), [0] * (HOMES + 1)
        parts = [Part(party_id=home.party_id, parts=at + 1) for at, home in enumerate(self.world.homes[1:])]
        even = (self.buy - self.fee + self.sell) // 2
        sharing = key(inside=even, fee=self.fee, rounds=rounds, parts=parts if Rule.FIXED in rounds else ())
        buy, sell, fee = (Int64Array([each]) for each in (self.buy, self.sell, self.fee))
        day = {"slot_start_s": self.start_s, "shortfall_nano_per_wh": buy, "surplus_nano_per_wh": sell}
        day["gain_cap"] = self.gain_cap or UNSET
        self.world.open_period(**day, sharing=replace(sharing, community_price=community_price))
        self.world.open_period(SOUTH, **day, sharing=key(inside=even, fee=self.fee))
        prices = {"grid_nano_per_wh": buy, "feed_in_nano_per_wh": sell, "fee_nano_per_wh": fee}
        with suppress(ChaincodeError):  # then the day has no books
            tariff = SetTariff(market_id=MARKET, day_start_s=self.start_s, **prices)
            self.world.submit(UTILITY, "auction:set_tariff", tariff)

    def propose(self, pair, energy_wh, **changes):
        name, homes = f"s{self.world.height}", [self.world.homes[at] for at in pair]
        agreed = terms(slot_start_s=self.start_s, max_iterations=1, **changes)
        opening = OpenSession(session_id=name, homes=sorted(each.party_id for each in homes), terms=agreed)
        self.world.submit(COORDINATOR, "transactive:open_session", opening)
        for home in homes:
            self.world.submit(home, "transactive:join", Join(session_id=name))
        for home, wh in zip(homes, (energy_wh, -energy_wh), strict=True):
            decision = SubmitDecision(session_id=name, iteration=1, trades_nano_kwh=Int64Array([wh * MICRO]))
            self.world.submit(home, "transactive:submit_decision", decision)
        return name

    def session(self, pair, energy_wh, **changes):
        name = self.propose(pair, energy_wh, **changes)
        for home in () if changes.get("metered") else (self.world.homes[at] for at in pair):
            self.world.submit(home, "transactive:confirm", Confirm(session_id=name, proposal=1, accept=True))

    @rule(pair=PAIRS, energy_wh=ENERGY, price=PRICES)
    def plan(self, pair, energy_wh, price):
        before = list(map(self.world.account, self.world.homes))
        with suppress(ChaincodeError):
            self.session(pair, energy_wh, metered=True, start_price_pico_per_kwh=Int64Array([price * MICRO]))
        assert list(map(self.world.account, self.world.homes)) == before

    @rule(total=st.integers(-(10**10), 10**10) | st.integers(-(2**63), 2**63 - 1))
    def plan_by_masked_nonsense(self, total):
        name, homes = f"s{self.world.height}", [each.party_id for each in self.world.homes]
        agreed = terms(slot_start_s=self.start_s, max_iterations=2, metered=True, rho_nano=10**12)
        with suppress(ChaincodeError):
            opening = OpenMasked(session_id=name, homes=homes, agents=[], terms=agreed, within_s=60)
            self.world.submit(COORDINATOR, "transactive:open_masked", opening)
            self.world.submit(
                COORDINATOR, "transactive:join_masked", JoinMasked(session_id=name, public_key=bytes(32))
            )
            for number in (1, 2):
                answer = SubmitMasked(session_id=name, round=number, numbers=Int64Array([total, 0, 0, HOMES]))
                self.world.submit(COORDINATOR, "transactive:submit_masked", answer)

    @rule(pair=PAIRS, energy_wh=ENERGY, price=PRICES)
    def trade_firmly(self, pair, energy_wh, price):
        with suppress(ChaincodeError):
            self.session(pair, energy_wh, billing=Billing.FIXED, fixed_price_nano_per_wh=Int64Array([price]))

    def price_at(self, percent):
        return self.sell + (self.buy - self.fee - self.sell) * percent // 100

    @rule(pair=PAIRS, energy_wh=ENERGY, percent=SHARE)
    def order(self, pair, energy_wh, percent):
        for at, side in zip(pair, (Side.BUY, Side.SELL), strict=True):
            price = self.price_at(percent) + self.fee * (side is Side.BUY)
            wanted = OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=price)
            with suppress(ChaincodeError):
                order = PlaceOrder(market_id=MARKET, slot_start_s=self.start_s, terms=wanted)
                self.world.submit(self.world.homes[at], "auction:place_order", order)

    @rule(pair=PAIRS, energy_wh=ENERGY, percent=SHARE)
    def request_and_get_the_rest_from_the_grid(self, pair, energy_wh, percent):
        buyer, seller = (self.world.homes[at] for at in pair)
        wanted = RequestEnergy(market_id=MARKET, start_s=self.start_s, duration_s=HOUR_S, need_wh=1_500)
        with suppress(ChaincodeError):
            asked = self.world.call(buyer, "auction:request_energy", wanted, Request)
            where = {"market_id": MARKET, "slot_start_s": self.start_s, "request_id": asked.request_id}
            offer = PlaceOffer(**where, energy_wh=energy_wh, price_nano_per_wh=self.price_at(percent))
            self.world.submit(seller, "auction:place_offer", offer)

    @rule(pair=PAIRS, energy_wh=ENERGY, price=PRICES.map(abs))
    def trade_in_private(self, pair, energy_wh, price):
        for at, bought_wh in zip(pair, (energy_wh, -energy_wh), strict=True):
            self.private_wh[at] += bought_wh
            self.purses_nano[at] += bought_wh * price

    @rule(home=st.integers(0, HOMES - 1), sells=st.booleans(), energy_wh=ENERGY, price=PRICES.map(abs))
    def trade_with_another_organisation(self, home, sells, energy_wh, price):
        self.trade_in_private((FAR, home) if sells else (home, FAR), energy_wh, price)

    @rule(readings=st.lists(METERS, min_size=1, max_size=2), day=DAYS)
    def deliver_bill_and_correct(self, readings, day):
        for at_s in (-599, -598, HOUR_S):
            self.world.advance_to(self.start_s + at_s)
        for metered_wh in readings:
            self.bill(metered_wh)
        self.world.advance_to(self.start_s + HOUR_S + WAIT_S + 1)
        self.check_accounts()
        self.open_day(day)

    def check_accounts(self):
        self.owed_nano = [
            owed + slot.total_nano for owed, slot in zip(self.owed_nano, self.billed.slots[:FAR], strict=True)
        ]
        paid_nano = [self.world.money_nano - self.world.account(home).total_nano for home in self.world.homes]
        assert paid_nano == self.owed_nano

    def bill(self, metered_wh):
        world, homes = self.world, []
        for at, home in enumerate(world.homes):
            asked = HomePeriod(party_id=home.party_id, slot_start_s=self.start_s)
            trades = world.evaluate(UTILITY, "metering:read_trades", asked, Trades)
            homes.append(HomeEnergy.of(home.party_id, [metered_wh[at]], trades))
        homes.append(HomeEnergy("south.far", [metered_wh[FAR]], [Trade(0, 0)]))
        homes = [
            home._replace(private_wh=[wh], private_nano=[nano], gain_cap=self.gain_cap)
            for home, wh, nano in zip(homes, self.private_wh, self.purses_nano, strict=True)
        ]
        self.state_sums(SOUTH, homes[FAR:])
        period, sums, version = self.state_sums(UTILITY, homes[:FAR])
        amounts = {
            home.party_id: (home.metered_wh, sum(costs_of(period, sums, home))) for home in homes[:FAR]
        }
        if self.gain_cap is not None:  # an estimate would wait for the meter
            digests = {home: settling.digest_of(row) for home, (row, _) in amounts.items()}
            vouched = [Vouched(party_id=home, digest=digest) for home, digest in digests.items()]
            readings = CommitReadings(slot_start_s=self.start_s, readings=vouched)
            world.submit(AGENT, "metering:commit_readings", readings)
        settling.bill(world, UTILITY, self.start_s, version, amounts)
        slots = [settle_slots(period, sums, home)[0] for home in homes[:FAR]]
        period, sums, _ = self.state_sums(SOUTH, homes[FAR:])
        slots += settle_slots(period, sums, homes[FAR])
        self.billed = Billed(homes, slots, self.buy, self.sell, self.fee)

    def state_sums(self, utility, homes):
        ref = PeriodRef(organisation=utility.organisation, slot_start_s=self.start_s)
        period = self.world.evaluate(utility, "metering:read_period", ref, Period)
        sums = sums_of(period, homes, self.world.evaluate(utility, "metering:read_missed", ref, Missed))
        request = StateSums(slot_start_s=self.start_s, sums=sums)
        return period, sums, self.world.call(utility, "metering:state_sums", request, Summed).version

    def homes(self):
        """Yield each home's metered and agreed Wh, whether it has traded at all, and its slot."""
        for home, slot in zip(self.billed.homes, self.billed.slots, strict=True):
            [trade], [private_wh] = home.with_neighbours(), home.private_wh
            yield (
                home.metered_wh[0],
                trade.energy_wh + private_wh,
                any((*trade, private_wh, *home.private_nano)),
                slot,
            )

    @invariant()
    def money_is_conserved_and_no_timer_fails(self):
        assert self.world.all_money_nano() == self.money_nano
        self.world.assert_timers_never_fail()

    @precondition(lambda self: self.billed)
    @invariant()
    def neighbours_energy_was_counted_by_meters_on_both_sides(self):
        for metered_wh, _, _, slot in self.homes():
            for part in (
                slot.delivered_nano_kwh,
                slot.shared_nano_kwh,
                slot.delivered_nano_kwh + slot.shared_nano_kwh,
            ):
                assert min(metered_wh, 0) * MICRO <= part <= max(metered_wh, 0) * MICRO
        assert abs(sum(slot.delivered_nano_kwh + slot.shared_nano_kwh for slot in self.billed.slots)) <= HOMES

    @precondition(lambda self: self.billed)
    @invariant()
    def a_home_without_trades_pays_its_tariff_less_a_rebate(self):
        for metered_wh, _, has_traded, slot in self.homes():
            tariff_nano = metered_wh * (self.billed.buy if metered_wh > 0 else self.billed.sell)
            assert slot.rebate_nano >= 0
            assert has_traded or slot.total_nano == tariff_nano - slot.rebate_nano

    @precondition(lambda self: self.billed)
    @invariant()
    def an_ordered_kilowatt_hour_earns_no_rebate(self):
        for metered_wh, agreed_wh, _, slot in self.homes():
            if metered_wh * agreed_wh > 0:
                assert abs(slot.shared_nano_kwh) <= max(abs(metered_wh) - abs(agreed_wh), 0) * MICRO

    @precondition(lambda self: self.billed)
    @invariant()
    def what_did_not_flow_is_never_a_gain(self):
        for home, slot in zip(self.billed.homes, self.billed.slots, strict=True):
            assert slot.charge_nano >= 0
            if not slot.delivered_nano_kwh:
                with_purses_nano = slot.total_nano + home.private_nano[0]
                assert with_purses_nano >= slot.tariff_nano - slot.rebate_nano

    @precondition(lambda self: self.billed)
    @invariant()
    def utilities_are_paid_for_all_that_they_have_supplied(self):
        buy, sell, fee = self.billed.buy, self.billed.sell, self.billed.fee
        due = 0
        for metered_wh, agreed_wh, _, slot in self.homes():
            # Where feed-in pays more than energy costs, only the cap stops gains from missed purchases.
            due -= max(sell - (buy - fee), 0) * max(agreed_wh * MICRO - slot.delivered_nano_kwh, 0)
            neighbours = slot.delivered_nano_kwh + slot.shared_nano_kwh
            due += (metered_wh * MICRO - neighbours) * (buy if metered_wh > 0 else sell) + max(
                neighbours, 0
            ) * fee
        assert sum(slot.total_nano for slot in self.billed.slots) >= due // MICRO - 2 * HOMES
