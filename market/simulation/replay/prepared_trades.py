"""The trades that a demo's tour shows as examples: a private sale, and a request with its offers.

The simulated families know what they will use and generate, and size both trades by that.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from itertools import combinations
from typing import Final, NamedTuple

import numpy as np

from chaincode.auction.messages import Interval, PlaceOffer, RequestEnergy, Suggestion
from chaincode.auction.records import Request
from market.agents.answers import SMALLEST_ORDER_WH
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import StoredTrade
from market.local_time import Ints
from market.negotiation.terms import Side
from market.service.market import Market
from market.service.private_trading import HostedHome, desk_of
from market.simulation.replay.holds import NEIGHBOUR_PRICE_NANO_PER_WH
from market.simulation.replay.houses import MeasuredHouses
from wattloom.errors import WattloomError
from wattloom.logs import log

SALE_ID: Final = "demo"

SALE_WH: Final = 1_000
"""The size of the private sale, unless the homes' surplus and use allow only a smaller one."""

SALE_FROM_S, SALE_UNTIL_S = 3_600, 6 * 3_600
"""The sale is delivered between these times after its offer, s."""

REQUEST_FROM_S, REQUEST_UNTIL_S = 2 * 3_600, 4 * 3_600
"""A request is for a slot between these times after it is published, s."""

DISCOUNTS: Final = (0.2, 0.1, 0.0)
"""How far each offer is below the suggested price, as a share of the way to the feed-in price."""

LOOK_S: Final = 0.1
TIMEOUT_S: Final = 180
"""Real time that the agents get for a step of the private sale before the demo goes on without it, s."""


class Family(NamedTuple):
    """A simulated home, with its market and its measurements."""

    market: Market
    home: str
    houses: MeasuredHouses

    @property
    def desk(self) -> PrivateTradeStore:
        """The store of the home's private trades."""
        return desk_of(self.market.town, self.home)

    def need_wh(self, slots: range) -> Ints:
        """Return the home's use less its generation in each slot."""
        household = self.market.records.households_of([self.home])[self.home]
        load_wh, sun_wh = self.houses.measured_in(household, slots)
        return load_wh - sun_wh


def fitting_sale(matched_wh: Ints, slots: range) -> tuple[range, int]:
    """Return the delivery and the energy of the shortest sale of `SALE_WH`, or else of the largest sale.

    A sale flows evenly, so it must fit the slot with the least `matched_wh`.
    """
    sales = []
    for first, end in combinations(range(len(slots) + 1), 2):
        fitting_wh = int(matched_wh[first:end].min()) * (end - first)
        sales.append((slots[first:end], min(fitting_wh, SALE_WH)))
    chosen, energy_wh = max(sales, key=lambda sale: (sale[1], -len(sale[0])))
    return range(chosen.start, chosen.stop), max(energy_wh // 10 * 10, SMALLEST_ORDER_WH)


async def agree_on_sale(seller: Family, buyer: Family, *, buyer_name: str, at_s: int) -> bool:
    """Offer the private sale, and tell whether its money is held. After a restart, continue the same sale.

    The markets must have run until `at_s`, and the buyer must answer offers.
    """
    last = seller.market.records.last_entry()
    is_due = last is not None and last.at_s <= at_s and seller.desk.trade(SALE_ID) is None
    code = buyer.desk.code()
    # With too few certified meters to witness, the buyer's meter has no key for a receipt.
    if is_due and code is not None and await HostedHome(buyer.market, buyer.home).has_meter():
        slots = range(at_s + SALE_FROM_S, at_s + SALE_UNTIL_S, seller.market.settings.slot_s)
        delivery, energy_wh = fitting_sale(np.minimum(-seller.need_wh(slots), buyer.need_wh(slots)), slots)
        seller.desk.offer(
            code,
            Side.SELLER,
            energy_wh=energy_wh,
            price_nano_per_wh=NEIGHBOUR_PRICE_NANO_PER_WH,
            delivery=delivery,
            at_s=at_s,
            trade_id=SALE_ID,
            their_name=buyer_name,
        )
    return await _reached(seller.desk, lambda sale: sale.is_checked)


async def deliver_sale(seller: Family, buyer: Family, run_until: Callable[[int], Awaitable[None]]) -> None:
    """Run the markets past the agreed sale's delivery, and wait until its payment is declared."""
    sale = seller.desk.trade(SALE_ID)
    if sale is None:
        return
    slot_s = seller.market.settings.slot_s
    await run_until(sale.delivery.start - slot_s)
    # Any order that a neighbour misses in these slots would take a share of the sale off the bills.
    for family in (seller, buyer):
        family.market.ordered_for_s = sale.delivery.stop - slot_s
    await run_until(sale.delivery.stop + slot_s)
    await _reached(seller.desk, lambda sale: sale.is_declared)


async def _reached(desk: PrivateTradeStore, is_done: Callable[[StoredTrade], bool]) -> bool:
    """Wait for the agents to take the sale a step further; tell whether they have."""
    with suppress(TimeoutError):
        async with asyncio.timeout(TIMEOUT_S):
            while (sale := desk.trade(SALE_ID)) is not None and not sale.is_closed and not is_done(sale):
                await asyncio.sleep(LOOK_S)
            return sale is not None and is_done(sale)
    log.warning("the demo goes on without its private sale, because the agents take too long")
    return False


async def request_from_neighbours(buyer: Family, neighbours: Sequence[Family]) -> None:
    """Let a family request energy at the suggested price, and its neighbours offer. Only log a failure.

    Each offer covers half of the request, so the contract takes the two cheapest.
    """
    settings = buyer.market.settings
    now_s = settings.calendar.start_of(int(buyer.market.clock.seconds()))
    slots = range(now_s + REQUEST_FROM_S, now_s + REQUEST_UNTIL_S, settings.slot_s)
    spare_wh = [-family.need_wh(slots) for family in neighbours]
    second_spare_wh = np.sort(spare_wh, axis=0)[-2:][0] if neighbours else 0
    halves_wh = np.minimum(buyer.need_wh(slots) // 2, second_spare_wh)
    place = int(halves_wh.argmax())
    half_wh = max(int(halves_wh[place]) // 10 * 10, SMALLEST_ORDER_WH)
    sellers = [
        family for family, own_wh in zip(neighbours, spare_wh, strict=True) if own_wh[place] >= half_wh
    ]
    try:
        await _publish_and_offer(buyer, sellers, slots[place], half_wh)
    except WattloomError as error:  # such as for a home whose key the visitor has moved into the browser
        log.info("a simulated family's request fails", home=buyer.home, reason=str(error))


async def _publish_and_offer(buyer: Family, sellers: Sequence[Family], start_s: int, half_wh: int) -> None:
    market_id = buyer.market.settings.market_id
    slot_s = buyer.market.settings.slot_s
    client = buyer.market.member(buyer.home)
    interval = Interval(market_id=market_id, start_s=start_s, duration_s=slot_s)
    suggestion = await client.evaluate("auction:suggest_price", interval, Suggestion)
    fee_nano_per_wh = int(buyer.market.tariff.prices([start_s]).neighbours[0])
    need = RequestEnergy(
        market_id=market_id,
        start_s=start_s,
        duration_s=slot_s,
        need_wh=2 * half_wh,
        offers_s=slot_s,
        max_price_nano_per_wh=min(
            suggestion.price_nano_per_wh + fee_nano_per_wh, suggestion.grid_nano_per_wh
        ),
    )
    request = (await client.submit("auction:request_energy", need, Request)).result
    highest_nano_per_wh = request.max_price_nano_per_wh - request.fee_nano_per_wh
    margin_nano_per_wh = highest_nano_per_wh - request.feed_in_nano_per_wh
    for seller, discount in zip(sellers, DISCOUNTS, strict=False):
        offer = PlaceOffer(
            market_id=market_id,
            slot_start_s=start_s,
            request_id=request.request_id,
            energy_wh=half_wh,
            price_nano_per_wh=highest_nano_per_wh - round(discount * margin_nano_per_wh),
        )
        await seller.market.member(seller.home).submit("auction:place_offer", offer)
