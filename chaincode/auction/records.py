"""Records of `auction`, and the limits of its arguments.

Ids of orders, requests and offers are their positions on the ledger. The limits bound one call's work and
keep amounts in range.
"""

from enum import StrEnum
from typing import Annotated, Literal

from msgspec import UNSET, Meta, UnsetType, field

from chaincode.api import Int64Array, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import Name, PartyId, PositiveAmountNano, TimeS
from chaincode.api.versions import negative_since, since
from chaincode.auction.matching import Pricing
from wattloom import DAY_S

MAX_ORDERS = 10_000
"""Maximum number of single orders in one slot's book. Batched orders have places of their own."""

MAX_ORDERS_OF_HOME = 20
"""Maximum number of orders of one home in one slot."""

MAX_OFFERS = 500
"""Maximum number of offers to one request, which is as many as one block can settle."""

MAX_ZONES = 16
MAX_ORDER_WH = 10**6
MAX_PRICE = 10**9

KEPT_DAYS = 8
"""How many days a slot's records are kept after its day (UTC). The suggested price needs seven."""

TARIFF_KEPT_DAYS = 90


SlotS = Literal[900, 1800, 3600]
OffsetS = Literal[0, 900, 1800, 2700]
LONGEST_DAY_S = 90_000
"""A day has 25 hours where clocks go back."""
DayLength = Annotated[int, Meta(ge=82_800, le=LONGEST_DAY_S, description="23 to 25 hours, in seconds")]
OrderWh = Annotated[int, Meta(ge=1, le=MAX_ORDER_WH, description="energy, whole watt-hours")]
Price = Annotated[int, Meta(ge=0, le=MAX_PRICE, description="price, 1e-9 of the currency per Wh")]
SignedPrice = Annotated[
    int,
    Meta(
        ge=-MAX_PRICE,
        le=MAX_PRICE,
        description="price, 1e-9 of the currency per Wh; negative from rules 2 on",
    ),
    negative_since(2),
]
Waiting = Annotated[int, Meta(ge=1, le=7 * DAY_S, description="duration, whole seconds")]
OrderId = Annotated[
    str, Meta(pattern=r"\A[0-9]{10}\.[0-9]{6}\Z", description="ledger position: height and index")
]
Salt = Annotated[str, Meta(pattern=r"\A[0-9a-f]{32,64}\Z", description="16 to 32 random bytes, hexadecimal")]
Bookmark = Annotated[str, Meta(max_length=MAX_KEY_BYTES)]


class Zone(Record, frozen=True, kw_only=True):
    """A grid zone, and its fee on energy from neighbours, which is added to the fee of the day's tariff."""

    name: Name
    fee_nano_per_wh: Price


class Sealing(Record, frozen=True, kw_only=True):
    """Rules for sealed bids: the reveal period after gate closure, and the forfeit for not revealing."""

    reveal_s: Waiting
    forfeit_nano: PositiveAmountNano


class Market(Record, frozen=True, kw_only=True):
    """A market of homes and one utility, which supplies what neighbours do not.

    Fields
    ------
    utility : the party that supplies the rest, and receives fees and forfeits
    slot_s : length of a slot
    offset_s : offset of slots from multiples of `slot_s` (UTC), for time zones off the full hour
    gate_closure_s : how long before delivery the order book is cleared
    pricing : the pricing rule of the order book
    zones : zones with a grid fee each, or empty
    sealing : None where orders are open
    """

    market_id: Name
    utility: PartyId
    slot_s: SlotS
    gate_closure_s: Waiting
    pricing: Pricing
    zones: Annotated[list[Zone], Meta(max_length=MAX_ZONES)] = field(default_factory=list)
    sealing: Sealing | None = None
    offset_s: OffsetS = 0

    def slot_start_s(self, at_s: int) -> int:
        """Return the beginning of the slot that a time is in."""
        return at_s - (at_s - self.offset_s) % self.slot_s

    def slot(self, slot_start_s: int) -> range:
        """Return a slot in the form that `metering` uses: a range with one start, and its length as step."""
        return range(slot_start_s, slot_start_s + self.slot_s, self.slot_s)

    def clears_s(self, slot_start_s: int) -> int:
        """Return the last second before a slot's book is cleared."""
        return slot_start_s - self.gate_closure_s

    def closes_s(self, slot_start_s: int) -> int:
        """Return the last second in which a slot takes orders."""
        return self.clears_s(slot_start_s) - (0 if self.sealing is None else self.sealing.reveal_s)

    def fee_of(self, zone: str) -> int:
        """Return the zone's own fee on what its homes buy from neighbours, nano per Wh."""
        return next((each.fee_nano_per_wh for each in self.zones if each.name == zone), 0)


class Tariff(Record, frozen=True, kw_only=True):
    """The prices of one day: one number for all of it, or one per slot.

    Fields
    ------
    day_start_s, day_s : start and length of the day
    grid_nano_per_wh, feed_in_nano_per_wh : the total import price, and the feed-in price
    fee_nano_per_wh : grid fee, levies and duties on a Wh that is bought from neighbours
    """

    day_start_s: TimeS
    day_s: DayLength
    grid_nano_per_wh: Int64Array
    feed_in_nano_per_wh: Int64Array
    fee_nano_per_wh: Int64Array = field(default_factory=lambda: Int64Array.zeros(1))

    @property
    def end_s(self) -> int:
        """The end of the day."""
        return self.day_start_s + self.day_s


class Connection(Record, frozen=True, kw_only=True):
    """A home's zone in a market, and whether its energy is green; set by the market's utility."""

    zone: str = ""
    green: bool = False


class Side(StrEnum):
    """Whether an order buys (a bid) or sells (an ask)."""

    BUY = "buy"
    SELL = "sell"


class OrderTerms(Record, frozen=True, kw_only=True):
    """The terms of an order.

    Fields
    ------
    side : whether the order is a bid or an ask
    price_nano_per_wh : the most that a bid pays, grid fee included; the least that an ask is paid
    partner : the preferred trading partner
    green_only : a bid that buys only green energy
    local_only : trade only within the home's zone
    """

    side: Side
    energy_wh: OrderWh
    price_nano_per_wh: SignedPrice
    partner: PartyId | None = None
    green_only: bool = False
    local_only: bool = False

    @property
    def cost_nano(self) -> int:
        """The order's maximum cost, which is locked; at a negative price it is the seller who pays."""
        return max(self.energy_wh * self.price_nano_per_wh * (1 if self.side is Side.BUY else -1), 0)


class Order(Record, frozen=True, kw_only=True):
    """An order in a slot's book. `position` is the ledger position of its last change, and breaks ties."""

    order_id: str
    party_id: str
    terms: OrderTerms
    position: str
    connection: Connection
    fee_nano_per_wh: int


class SealedOrder(Record, frozen=True, kw_only=True):
    """A sealed order: the hash of its terms, and the money locked for it in addition to the forfeit."""

    order_id: str
    party_id: str
    digest: str
    cover_nano: int


class Place(Record, frozen=True, kw_only=True):
    """An order's rank in a full book. The lowest `offers` is displaced first; among equals, the latest."""

    order_id: str
    position: str
    offers: int


class WorstPlaces(Record, frozen=True, kw_only=True):
    """The lowest-ranked bids, asks and sealed orders of a book, each list with the worst last."""

    places: dict[str, list[Place]]


class Fill(Record, frozen=True, kw_only=True):
    """The result of an order: energy traded, and what its home pays for it (negative: is paid).

    A sealed order that was not revealed has traded nothing, and pays the forfeit. `fee_nano` is the part of
    a buyer's amount that is the grid's fee.
    """

    order_id: str
    energy_wh: int
    amount_nano: int
    fee_nano: Annotated[int | UnsetType, since(2)] = UNSET


class Exposure(Record, frozen=True, kw_only=True):
    """The energy that a home has promised in one slot, by orders, requests and offers together.

    `side` is the side of its orders, `fills` their results once the book is settled.
    """

    party_id: str
    buying_wh: int = 0
    selling_wh: int = 0
    side: Side | None = None
    orders: list[str] = field(default_factory=list)
    fills: list[Fill] = field(default_factory=list)


class SlotStatus(StrEnum):
    """The state of a slot's book; void: delivery began before the book was cleared."""

    OPEN = "open"
    SETTLING = "settling"
    SETTLED = "settled"
    VOID = "void"


class Slot(Record, frozen=True, kw_only=True):
    """A slot of a market: its open demand and supply, and the result of its book.

    `orders` counts those in the book, `bids` the open ones that buy; `price_nano_per_wh` is the mean over
    energy of what sellers are paid, rounded down; `held_nano` is what buyers have paid and sellers are still
    to be paid.
    """

    slot_start_s: int
    status: SlotStatus = SlotStatus.OPEN
    scheduled: bool = False
    orders: int = 0
    bids: int = 0
    demand_wh: int = 0
    supply_wh: int = 0
    trades: int = 0
    volume_wh: int = 0
    price_nano_per_wh: int = 0
    held_nano: int = 0


class RequestStatus(StrEnum):
    """The state of a request; void: delivery began before the request was closed."""

    BIDDING = "bidding"
    SETTLED = "settled"
    VOID = "void"


class Request(Record, frozen=True, kw_only=True):
    """A home's need for energy, and how it was met.

    Fields
    ------
    slot_start_s : the slot in which the interval begins, and whose capacity it takes
    start_s, duration_s : when the energy flows, evenly
    max_price_nano_per_wh : the most that a neighbour's energy may cost, grid fee included
    grid_nano_per_wh, feed_in_nano_per_wh : the grid's prices over the interval
    zone, fee_nano_per_wh : where the home is, and the grid's fee there on what neighbours supply
    until_s : the last second in which offers are taken
    neighbours_wh, grid_wh, amount_nano : what was supplied by whom, and what it cost
    """

    request_id: str
    party_id: str
    slot_start_s: int
    start_s: int
    duration_s: int
    need_wh: int
    max_price_nano_per_wh: int
    grid_nano_per_wh: int
    feed_in_nano_per_wh: int
    zone: str
    fee_nano_per_wh: int
    until_s: int
    status: RequestStatus = RequestStatus.BIDDING
    offers: int = 0
    neighbours_wh: int = 0
    grid_wh: int = 0
    amount_nano: int = 0

    @property
    def flow(self) -> range:
        """The delivery interval."""
        return range(self.start_s, self.start_s + self.duration_s, self.duration_s)

    @property
    def cost_nano(self) -> int:
        """The request's maximum cost, which is locked."""
        return max(self.need_wh * self.grid_nano_per_wh, 0)


class Offer(Record, frozen=True, kw_only=True):
    """A neighbour's offer to a request; `accepted_wh` and `amount_nano` are what it sold and was paid."""

    offer_id: str
    party_id: str
    energy_wh: int
    price_nano_per_wh: int
    accepted_wh: int = 0
    amount_nano: int = 0

    @property
    def cost_nano(self) -> int:
        """The most that the seller pays, at a negative price; it is locked."""
        return max(-self.energy_wh * self.price_nano_per_wh, 0)


class Paid(Record, frozen=True, kw_only=True):
    """The energy that homes have sold in a day, and what they were paid for it."""

    energy_wh: int = 0
    amount_nano: int = 0


class BatchedPart(Record, frozen=True, kw_only=True):
    """The energy of a home's batched orders that was not traded, and the grid fee on the rest."""

    unsold_wh: int = 0
    fee_nano: int = 0


class HomeSettlement(Record, frozen=True, kw_only=True):
    """The result of a cleared book for one home; a negative `owes_nano` is owed to it.

    The totals include batched orders. Once their fills are stored, `batched` takes the place of those.
    """

    party_id: str
    side: Side | None
    ordered_wh: int
    traded_wh: int
    unlock_nano: int
    owes_nano: int
    fills: list[Fill]
    batched: BatchedPart | UnsetType = UNSET


class Batch(Record, frozen=True, kw_only=True):
    """Homes that one block settles."""

    dues: list[HomeSettlement]


class SlotRates(Record, frozen=True, kw_only=True):
    """A slot's prices, copied from the tariff when they become final, so that no order searches for them."""

    grid_nano_per_wh: int
    feed_in_nano_per_wh: int
    fee_nano_per_wh: int


class DayStatus(StrEnum):
    """Whether the dropping of a day's records has begun."""

    KEPT = "kept"
    DROPPING = "dropping"


class TradingDay(Record, frozen=True, kw_only=True):
    """Marks a day (UTC) on which a market has trading records. It is dropped together with them."""

    status: DayStatus


class LastDropped(Record, frozen=True, kw_only=True):
    """The latest day of a market whose records were dropped, counted from 1970 (UTC)."""

    day: int
