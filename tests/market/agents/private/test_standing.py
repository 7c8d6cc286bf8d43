"""An agent that sells by itself, and buyers whose letters the tests carry to its folder."""

from itertools import count
from unittest.mock import AsyncMock

import numpy as np
import pytest
from msgspec.structs import replace

from chaincode.auction.records import Exposure
from market.agents.agent import Agent
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.ledger import StandaloneLedger
from market.agents.main_loop import begin_slot, live_through, observe
from market.agents.private.codes import code_of
from market.agents.private.desk import MAX_PUBLIC_OFFERS, PrivateTradeStore
from market.agents.private.held_trades import HeldTrades, plan_again
from market.agents.private.sale_outlook import read_outlook
from market.agents.private.standing import StandingSeller
from market.agents.private.surplus import unsold_surplus_wh
from market.agents.private.trade import SaleLimits, TradeStage, terms_of
from market.agents.private.trade_messages import letter_of, take_letter
from market.agents.simulated import SimulatedDevices
from market.households.devices import DeviceState
from market.households.household import Household
from market.negotiation.terms import Side
from tests.market.agents.support import AROUND, BATTERY, CALENDAR, at, ledger, store_of  # noqa: F401

CENT = 10_000
LIMITS = SaleLimits(lowest_nano_per_wh=10 * CENT, daily_wh=5_000, until_s=at(24))
USUAL = SharingEstimate(
    sell_nano_per_wh=8 * CENT, buy_nano_per_wh=20 * CENT, fee_nano_per_wh=4 * CENT, days=7
)
AGREED, DECLINED, WAITING = TradeStage.AGREED, TradeStage.DECLINED, TradeStage.YOUR_TURN


def hour(number):
    return range(at(number), at(number + 1))


class Ann:
    """A home without a battery at 07:00. It expects 1,500 Wh to spare in each hour from 09:00 to 15:00."""

    def __init__(self, path, tariff):
        home = Household(home="ann", meter="AT1")
        self.agent = Agent(home, OwnMarket(CALENDAR, tariff), store_of(home))
        self.desk = PrivateTradeStore(path / "ann")
        self.now_s, self.usual, self.in_auction, self.asked = at(7), USUAL, {}, []
        self._buyers = (PrivateTradeStore(path / f"buyer{number}") for number in count())

    async def _read_exposure(self, _function, ref, _kind):
        self.asked.append(ref.slot_start_s)
        return Exposure(party_id=ref.party_id, **self.in_auction.get(ref.slot_start_s, {}))

    async def _outlook(self):
        estimates = dict.fromkeys(range(at(0), at(48), 3_600), self.usual)
        client = AsyncMock(evaluate=self._read_exposure)
        return await read_outlook(
            self.agent, client, estimates, market_id="town", party_id="town.ann", now_s=self.now_s
        )

    async def step(self):
        """Run a new seller, as after a restart."""
        seller = StandingSeller(self.desk, self._outlook, lambda: self.now_s)
        if (state := seller.pending(self.desk.trades())) is not None:
            await seller.sell(state)

    def receive(self, key, energy_wh, cents, delivery, side=Side.BUYER):
        other = next(self._buyers)
        own_key = self.desk.key(key)
        terms = {"energy_wh": energy_wh, "price_nano_per_wh": round(cents * CENT), "delivery": delivery}
        sent = other.offer(code_of(own_key.public_key), side, at_s=self.now_s, **terms)
        return take_letter(self.desk, key, own_key, letter_of(sent, other.key(sent.key), None), self.now_s)

    async def answers(self, key, *proposals):
        received = [self.receive(key, *each) for each in proposals]
        await self.step()
        return [self.desk.trade(each.trade_id).stage(self.now_s) for each in received]

    async def standing_offer(self):
        await self.step()
        open_offers = [each for each in self.desk.public_offers() if each.is_open(self.now_s)]
        return next((each for each in open_offers if each.is_standing), None)

    def code_key(self):
        self.desk.new_code()
        return self.desk.code_key()


class OwnMarket(StandaloneLedger):
    private_trades = None
    level = None

    async def book_levels(self, starts, /, *, ask=True):
        return None if self.level is None else np.full(len(starts), self.level)


@pytest.fixture
def ann(tmp_path, ledger):  # noqa: F811
    found = Ann(tmp_path, ledger.tariff)
    found.desk.set_sale_limits(LIMITS)
    return found


async def test_an_agent_sells_nothing_by_default(tmp_path, ledger):  # noqa: F811
    ann = Ann(tmp_path, ledger.tariff)
    assert await ann.answers(ann.code_key(), (100, 30, hour(10))) == [WAITING]
    assert ann.desk.public_offers() == []
    assert ann.asked == []


async def test_it_offers_half_of_the_first_sunny_hour_at_the_middle_price_and_only_once(ann):
    offer = await ann.standing_offer()
    assert offer.terms == terms_of(750, 12 * CENT, hour(9))
    await ann.step()
    assert ann.desk.public_offers() == [offer]


async def test_several_buyers_get_no_more_than_the_offer_and_the_best_price_wins(ann):
    offer = await ann.standing_offer()
    proposals = [(500, 10, hour(9)), (500, 11, hour(9)), (250, 10, hour(9))]
    assert await ann.answers(offer.key, *proposals) == [DECLINED, AGREED, AGREED]


@pytest.mark.parametrize(("earned_ct", "lowest_ct"), [(8, 10), (11, 11)])
async def test_it_takes_neither_less_than_the_limit_nor_less_than_sharing_pays(ann, earned_ct, lowest_ct):
    offer = await ann.standing_offer()
    ann.usual = replace(USUAL, sell_nano_per_wh=earned_ct * CENT)
    proposals = [(100, lowest_ct - 0.01, hour(9)), (100, lowest_ct, hour(9))]
    assert await ann.answers(offer.key, *proposals) == [DECLINED, AGREED]


async def test_an_agent_that_orders_takes_no_less_than_the_book_and_stops_before_it_orders(ann):
    ann.agent.household = replace(ann.agent.household, agent_orders=True)
    ann.agent.ledger.level, ann.usual = 0.75, replace(USUAL, is_tariff=True)
    offer = await ann.standing_offer()
    assert offer.terms.price_nano_per_wh == 15 * CENT  # the book pays 14, and a buyer gains below 16
    assert await ann.answers(offer.key, (100, 13.9, hour(9)), (100, 14, hour(9))) == [DECLINED, AGREED]
    ann.now_s = at(8)
    assert await ann.answers(offer.key, (100, 15, hour(9))) == [DECLINED]
    assert ann.desk.public_offer(offer.offer_id).is_withdrawn


async def test_the_daily_amount_holds_across_withdrawn_offers_and_other_buyers(ann):
    ann.desk.set_sale_limits(replace(LIMITS, daily_wh=1_000))
    first = await ann.standing_offer()
    assert await ann.answers(first.key, (700, 12, hour(9))) == [AGREED]
    ann.desk.withdraw(first, at_s=ann.now_s)
    assert await ann.standing_offer() is None, "the first offer still has the purse"
    ann.desk.note_offer(first, is_closed=True)
    second = await ann.standing_offer()
    assert second.terms == terms_of(300, 12 * CENT, hour(10))
    assert await ann.answers(ann.code_key(), (200, 13, hour(12)), (200, 12, hour(13))) == [AGREED, WAITING]
    assert await ann.answers(second.key, (101, 13, hour(10)), (100, 12, hour(10))) == [DECLINED, AGREED]


async def test_an_order_placed_after_the_offer_counts_when_a_buyer_comes(ann):
    offer = await ann.standing_offer()
    first_queries = list(ann.asked)
    ann.in_auction[at(9)] = {"selling_wh": 600}
    assert await ann.answers(offer.key, (151, 13, hour(9)), (150, 12, hour(9))) == [DECLINED, AGREED]
    assert ann.asked == 2 * first_queries, "the queries say nothing about the trade"


async def test_it_leaves_out_hours_that_are_bought_or_that_the_family_has_offered(ann):
    ann.in_auction[at(9)] = {"buying_wh": 10}
    ann.desk.publish(terms_of(700, 15 * CENT, hour(10)), at_s=ann.now_s)
    assert (await ann.standing_offer()).delivery == hour(11)


async def test_it_never_buys_and_never_undercuts_the_familys_own_offer(ann):
    own = ann.desk.publish(terms_of(700, 15 * CENT, hour(12)), at_s=ann.now_s)
    assert await ann.answers(own.key, (100, 14.9, hour(12)), (100, 15, hour(12))) == [WAITING, AGREED]
    assert await ann.answers(ann.code_key(), (100, 30, hour(13), Side.SELLER)) == [WAITING]


async def test_it_sells_nothing_beyond_the_end_date_or_after_a_stop(ann):
    ann.now_s, key = at(16), ann.code_key()
    assert await ann.answers(key, (100, 12, hour(34))) == [WAITING]
    assert ann.desk.public_offers() == []
    ann.desk.set_sale_limits(replace(LIMITS, until_s=at(48)))
    offer = await ann.standing_offer()
    assert offer.delivery == hour(33)
    ann.desk.stop_selling(at_s=ann.now_s)
    assert await ann.answers(key, (100, 12, hour(35))) == [WAITING]
    assert await ann.standing_offer() is None


async def test_standing_offers_leave_the_family_all_its_public_offers(ann):
    await ann.step()
    for number in range(MAX_PUBLIC_OFFERS):
        ann.desk.publish(terms_of(100, CENT, hour(20 + number)), at_s=ann.now_s)
    assert len(ann.desk.public_offers()) == MAX_PUBLIC_OFFERS + 1


@pytest.mark.parametrize(
    ("has_limits", "level", "meter_wh"), [(False, None, 0), (True, None, -1_000), (False, 0.5, -1_000)]
)
async def test_a_battery_keeps_a_held_sale_unless_the_home_only_shares(
    tmp_path,
    ledger,  # noqa: F811
    has_limits,
    level,
    meter_wh,
):
    ann = Ann(tmp_path, ledger.tariff)
    market = ann.agent.ledger
    market.level, market.private_trades = level, HeldTrades(lambda: {"ann": ann.desk.path}).over
    if has_limits:
        ann.desk.set_sale_limits(LIMITS)
    sale = ann.receive(ann.code_key(), 1_000, 30, hour(18))
    ann.desk.accept(sale.trade_id, answers=sale.answers, at_s=ann.now_s)
    ann.desk.change(sale.trade_id, lambda trade: replace(trade, is_checked=True))
    home = Household(home="ann", meter="AT1", battery=BATTERY)
    full = DeviceState(stored_wh=5_000, own_sun_wh=5_000)
    devices = SimulatedDevices(home, AROUND, state=full, at_s=at(18))
    market.resale = True
    agent = Agent(home, market, store_of(home), devices, uses_batches=False)
    observe([agent], at(18))
    await begin_slot([agent], at(18))
    live_through([agent], at(18))
    assert agent.open_slots[at(18)].net_wh == pytest.approx(meter_wh, abs=5)
    # Pages and orders subtract the sale from the stored plan, so the plan must still contain it.
    assert agent.plan.net_wh[0] == pytest.approx(meter_wh, abs=5)
    slots = hour(18)[::3_600]
    assert unsold_surplus_wh(home, agent.store, CALENDAR, slots, trades=ann.desk.trades(), now_s=at(18)) == {
        at(18): 0
    }
    await plan_again(agent, ann.desk, at(18))
    assert (agent.planned_for != agent.circumstances(at(18))) == bool(meter_wh)
