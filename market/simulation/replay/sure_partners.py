"""Trading partners who keep their word, for the slots in which a demo's visitor has a trade.

Agents order by forecasts, and whatever buyers fail to draw in a slot is taken off all its sales. A visitor
who delivers would therefore see nearly every trade cut. So the agents stay out of these slots, and simulated
families, who know what they will use, buy what the visitor has put into the order book.
"""

import math
from collections.abc import Sequence

from chaincode.auction.messages import Interval, PlaceOrder, Suggestion
from chaincode.auction.records import OrderTerms, Side
from market.agents.answers import SMALLEST_ORDER_WH
from market.simulation.replay.families import scripted_homes
from market.simulation.replay.prepared_trades import Family
from market.users.user_accounts import Accounts
from wattloom.errors import WattloomError
from wattloom.logs import log


class SurePartners:
    """Arranges the trades of the home `visitor`, whose portal stores its orders in `accounts`."""

    def __init__(self, visitor: Family, accounts: Accounts) -> None:
        self._visitor = visitor
        self._accounts = accounts

    async def order_instead(self, start_s: int) -> bool:
        """Buy what the visitor offers in a slot, and tell whether the agents should stay out of it.

        The agents order as usual if the visitor bids, asks more than the ledger suggests, or offers more than
        the families will draw.
        """
        placed = self._accounts.orders.since(self._visitor.home, start_s)
        orders = [order for order in placed if order.slot_start_s == start_s and not order.is_withdrawn]
        private_wh = self._private_wh(start_s)
        if not orders:
            return private_wh > 0
        if any(order.side is Side.BUY for order in orders):
            return False
        # Any of the families may be the buyer of the private trades.
        needs_wh = {home: need_wh - private_wh for home, need_wh in self._sure_needs_wh(start_s).items()}
        purchases_wh = divide_sale(sum(order.energy_wh for order in orders), needs_wh)
        limits_nano_per_wh = [order.price_nano_per_wh for order in orders]
        try:
            return bool(purchases_wh) and await self._bid(start_s, purchases_wh, limits_nano_per_wh)
        except WattloomError as error:  # such as for a home that has offered energy in that slot
            log.info("a simulated family's order fails", reason=str(error))
            return False

    def _private_wh(self, start_s: int) -> int:
        """Return the energy of the visitor's agreed private trades in a slot."""
        slot_s = self._visitor.market.settings.slot_s
        energy_wh = 0
        for trade in self._visitor.desk.trades():
            delivery = trade.delivery
            if trade.is_held and delivery.start <= start_s < delivery.stop:
                energy_wh += math.ceil(trade.terms.energy_wh * slot_s / (delivery.stop - delivery.start))
        return energy_wh

    def _sure_needs_wh(self, start_s: int) -> dict[str, int]:
        """Return the least that neighbours will draw in a slot. A home with a battery may draw nothing."""
        market, visitor, houses = self._visitor
        slot = range(start_s, start_s + market.settings.slot_s, market.settings.slot_s)
        homes = [home.home for home in scripted_homes(market, visitor) if home.battery is None]
        return {home: int(Family(market, home, houses).need_wh(slot).sum()) for home in homes}

    async def _bid(
        self, start_s: int, purchases_wh: dict[str, int], limits_nano_per_wh: Sequence[int]
    ) -> bool:
        """Bid the ledger's suggested price if that meets the visitor's limits; tell whether it does."""
        market = self._visitor.market
        market_id = market.settings.market_id
        interval = Interval(market_id=market_id, start_s=start_s, duration_s=market.settings.slot_s)
        suggestion = await market.utility.evaluate("auction:suggest_price", interval, Suggestion)
        if suggestion.price_nano_per_wh < max(limits_nano_per_wh):
            return False
        bid_nano_per_wh = suggestion.price_nano_per_wh + int(market.tariff.prices([start_s]).neighbours[0])
        for home, energy_wh in purchases_wh.items():
            terms = OrderTerms(side=Side.BUY, energy_wh=energy_wh, price_nano_per_wh=bid_nano_per_wh)
            order = PlaceOrder(market_id=market_id, slot_start_s=start_s, terms=terms)
            await market.member(home).submit("auction:place_order", order)
        return True


def divide_sale(energy_wh: int, needs_wh: dict[str, int]) -> dict[str, int]:
    """Return what homes bid for, so that they buy a whole sale; nothing if their needs do not cover it."""
    purchases_wh = {}
    for home, need_wh in sorted(needs_wh.items(), key=lambda need: -need[1]):
        if energy_wh > 0 and need_wh >= SMALLEST_ORDER_WH:
            purchases_wh[home] = min(max(energy_wh, SMALLEST_ORDER_WH), need_wh)
            energy_wh -= purchases_wh[home]
    return purchases_wh if energy_wh <= 0 else {}
