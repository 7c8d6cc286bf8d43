"""Families trade in the order book."""

from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import OrderTerms, Side
from tests.lives.actions import action, is_running
from tests.lives.model.street import Trade, time_s
from tests.lives.outcomes import only_if

NANO_PER_WH = 10_000
"""A price of one cent per kWh."""

MOST_LOCKED_NANO = 3 * 10**9
"""No order locks more. A home that has paid nothing for seven weeks has used up its credit."""


def _has_books(life):
    return is_running(life) and life.street.kind == "peer-to-peer" and life.today in life.street.opened


def pairs(life):
    """Return the buyers and sellers that can trade. The roof sells more often, but the others may too."""
    street, service = life.street, life.market.service
    homes = [home for home in street.homes_on(life.today) if street.is_inside(home, life.today)]
    accounts = {home.name: service.account(home.name) for home in homes}
    free_nano = {name: account.free_nano for name, account in accounts.items() if account}
    homes = [home for home in homes if free_nano.get(home.name, 0) >= MOST_LOCKED_NANO]
    found = [(buyer, seller) for buyer in homes for seller in homes if buyer is not seller]
    found += 3 * [(buyer, seller) for buyer, seller in found if seller.flat == "roof"]
    return [(buyer.name, seller.name) for buyer, seller in found]


@action(6, when=_has_books, pair=pairs, hour=(15, 16, 17), energy_wh=(500, 1_500, 6_000))
def order(life, pair, hour, energy_wh):
    """Let a buyer and a seller order the same energy for this afternoon, at a price on which they meet."""
    street, start_s = life.street, time_s(life.today, hour)
    only_if(pair in pairs(life) and start_s not in street.orders)
    buyer, seller = pair
    service, ledger = life.market.service, street.opened[life.today]
    price = ledger.feed_in + (ledger.top - ledger.feed_in) // 4
    for home, side, cents in ((buyer, Side.BUY, price + ledger.fee), (seller, Side.SELL, price)):
        terms = OrderTerms(side=side, energy_wh=energy_wh, price_nano_per_wh=round(cents * NANO_PER_WH))
        placed = PlaceOrder(market_id="town", slot_start_s=start_s, terms=terms)
        service.call(service.market.agent(home).submit("auction:place_order", placed))
    street.orders[start_s] = Trade(buyer, seller, energy_wh, price)
