"""State keys of `auction`."""

from chaincode.api import Position, keys
from wattloom import DAY_S

NEXT_ORDER_INDEX = "next_order_index"

ORDER_ID_CHARS = 17


def order_id(position: Position) -> str:
    """Return the ID for an order, request or offer placed at a ledger position; IDs sort in ledger order."""
    return f"{keys.number(position.height)}.{position.index:06d}"


def market(market_id: str) -> str:
    """`market/<market>`."""
    return keys.join("market", market_id)


def tariff(market_id: str, day_start_s: int) -> str:
    """`tariff/<market>/<start>`."""
    return keys.join("tariff", market_id, keys.number(day_start_s))


def connection(market_id: str, party_id: str) -> str:
    """`connection/<market>/<party>`."""
    return keys.join("connection", market_id, party_id)


def paid(market_id: str, at_s: int) -> str:
    """`paid/<market>/<day>`: what sellers were paid for the energy of a day (UTC)."""
    return keys.join("paid", market_id, keys.number(at_s // DAY_S))


def slot(market_id: str, slot_start_s: int) -> str:
    """`slot/<market>/<start>`."""
    return keys.join("slot", market_id, keys.number(slot_start_s))


def exposure(market_id: str, slot_start_s: int, party_id: str) -> str:
    """`exposure/<market>/<start>/<party>`."""
    return keys.join("exposure", market_id, keys.number(slot_start_s), party_id)


def order(market_id: str, slot_start_s: int, order_id: str) -> str:
    """`order/<market>/<start>/<id>`: an order. A slot's orders are adjacent and sort in ledger order."""
    return keys.join("order", market_id, keys.number(slot_start_s), order_id)


def order_batch(market_id: str, slot_start_s: int, position: str) -> str:
    """`order_batch/<market>/<start>/<position>`, given the position of a batch or of one of its orders."""
    return keys.join("order_batch", market_id, keys.number(slot_start_s), position[:ORDER_ID_CHARS])


def batch_index(market_id: str, slot_start_s: int) -> str:
    """`batch_index/<market>/<start>`."""
    return keys.join("batch_index", market_id, keys.number(slot_start_s))


def standby(market_id: str, slot_start_s: int, position: str) -> str:
    """`standby/<market>/<start>/<position>`: a batch of bids that waits for a seller."""
    return keys.join("standby", market_id, keys.number(slot_start_s), position)


def worst(market_id: str, slot_start_s: int) -> str:
    """`worst/<market>/<start>`: the lowest-ranked orders of an order book that has been full."""
    return keys.join("worst", market_id, keys.number(slot_start_s))


def sealed(market_id: str, slot_start_s: int, order_id: str) -> str:
    """`sealed/<market>/<start>/<id>`: an order that is not revealed yet."""
    return keys.join("sealed", market_id, keys.number(slot_start_s), order_id)


def batch(market_id: str, slot_start_s: int, number: int) -> str:
    """`batch/<market>/<start>/<number>`: homes of a cleared book that a later block settles."""
    return keys.join("batch", market_id, keys.number(slot_start_s), keys.number(number))


def request(market_id: str, slot_start_s: int, request_id: str) -> str:
    """`request/<market>/<start>/<id>`."""
    return keys.join("request", market_id, keys.number(slot_start_s), request_id)


def timed(party_id: str, until_s: int, request_id: str) -> str:
    """`timed/<party>/<timeout>/<id>`: an open request whose closing timer has been set."""
    return keys.join("timed", party_id, keys.number(until_s), request_id)


def queued(party_id: str, until_s: int, request_id: str) -> str:
    """`queued/<party>/<timeout>/<id>`: an open request whose closing timer has not been set yet."""
    return keys.join("queued", party_id, keys.number(until_s), request_id)


def offer(market_id: str, request_id: str, offer_id: str) -> str:
    """`offer/<market>/<request>/<id>`: an offer. All offers to one request share a key prefix."""
    return keys.join("offer", market_id, request_id, offer_id)


def rates(market_id: str, slot_start_s: int) -> str:
    """`rates/<market>/<start>`: a slot's part of its day's tariff."""
    return keys.join("rates", market_id, keys.number(slot_start_s))


def day(market_id: str, day: int) -> str:
    """`day/<market>/<day>`, days since 1970: a day whose records will be dropped."""
    return keys.join("day", market_id, keys.number(day))


def last_dropped(market_id: str) -> str:
    """`dropped/<market>`."""
    return keys.join("dropped", market_id)
