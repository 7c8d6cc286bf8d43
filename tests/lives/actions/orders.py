"""Families trade in the order book."""

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from tests.lives.actions import action, is_running, present_homes
from tests.lives.model.street import Trade, time_s
from tests.lives.outcomes import only_if

NANO_PER_WH = 10_000
"""A price of one cent per kWh."""


def _has_books(life):
    return is_running(life) and life.street.kind == "peer-to-peer" and life.today in life.street.opened


def sellers(life):
    """Return the present homes. Those with panels come more often, but the others may sell too."""
    homes = present_homes(life)
    return homes + 3 * [name for name in homes if life.street.homes[name].flat == "roof"]


@action(
    10, when=_has_books, buyer=present_homes, seller=sellers, hour=(15, 16, 17), energy_wh=(500, 1_500, 6_000)
)
def order(life, buyer, seller, hour, energy_wh):
    """Let two families order the same energy for this afternoon, at a price on which they meet."""
    street, start_s = life.street, time_s(life.today, hour)
    only_if(buyer != seller and start_s not in street.orders and {buyer, seller} <= set(present_homes(life)))
    only_if(all(street.is_inside(street.homes[name], life.today) for name in (buyer, seller)))
    service, ledger = life.market.service, street.opened[life.today]
    only_if(all(service.account(name) for name in (buyer, seller)))
    price = ledger.feed_in + (ledger.top - ledger.feed_in) // 4
    for home, side, cents in ((buyer, Side.BUY, price + ledger.fee), (seller, Side.SELL, price)):
        terms = OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=round(cents * NANO_PER_WH))
        placed = PlaceOrder(market_id="town", slot_start_s=start_s, terms=terms)
        service.call(service.market.agent(home).submit("auction:place_order", placed))
    street.orders[start_s] = Trade(buyer, seller, energy_wh, price)
