"""Arguments, records and limits of the batches in which a utility sends its homes' orders."""

from typing import Annotated

from msgspec import Meta, field

from chaincode.api import Record
from chaincode.api.records import Name, TimeS
from chaincode.auction.records import Connection, OrderId

MAX_ROWS = 1_000
"""Maximum number of homes in one batch."""

MAX_ORDERS_OF_ROW = 3

MAX_BATCHED_ORDERS = 30_000
"""Maximum number of one organisation's batched orders in a book. They take no place from other orders."""

MAX_BATCHES = 100
"""Maximum number of one organisation's batches in a book, which bounds the search for a home's row."""

FIRST_INDEX, INDEX_LIMIT = 100_000, 999_999
"""A batched order's ID has its block's height, and an index in this range, which no transaction reaches."""

RowOrder = tuple[int, int]
"""An order's energy in Wh, which is negative in an ask, and its price limit in nano per Wh."""

Row = tuple[str, list[RowOrder]]
"""A home's name without its organisation, and its orders. The contract checks the values, not the decoder,
so that a faulty row refuses only itself.
"""


class PlaceBatch(Record, frozen=True, kw_only=True):
    """The orders of several homes of the caller's organisation for one slot.

    Fields
    ------
    rows : each home's name, and up to three pairs of energy (Wh, negative sells) and price limit (nano per
        Wh), such as `["ann", [[-400, 90000], [-150, 120000]]]`
    """

    market_id: Name
    slot_start_s: TimeS
    rows: Annotated[list[Row], Meta(min_length=1, max_length=MAX_ROWS)]


class RowRefusal(Record, frozen=True, kw_only=True):
    """A row's index, how many of its orders were refused, and the error code."""

    row: int
    orders: int
    code: str


class BatchResult(Record, frozen=True, kw_only=True):
    """The number of a batch's orders that are in the book, and why the others are not."""

    placed: int
    refusals: list[RowRefusal]


class BatchRef(Record, frozen=True, kw_only=True):
    """Reference to a batch; as an event, a batch that was placed."""

    market_id: Name
    slot_start_s: TimeS
    position: OrderId


class BatchSummary(Record, frozen=True, kw_only=True):
    """A batch's orders without their homes, as in `OrderBatch`. Their IDs count up from the first."""

    first_order_id: str
    energy_wh: list[int]
    price_nano_per_wh: list[int]


class BatchFills(Record, frozen=True, kw_only=True):
    """The results of a batch's orders.

    Fields
    ------
    traded_wh : the energy that each order has traded
    price_nano_per_wh : the book's mean price
    extra_nano : what each order pays beyond that price and its fee; empty if all trade at that price
    includes_fees : whether buyers have paid the grid fee here; guests pay it with their bills
    """

    traded_wh: list[int]
    price_nano_per_wh: int
    extra_nano: list[int]
    includes_fees: bool


class OrderBatch(Record, frozen=True, kw_only=True):
    """The accepted orders of one batch, stored in columns.

    Fields
    ------
    position : the ledger position of the batch's transaction
    homes, counts : the homes' names, and how many consecutive orders each has
    energy_wh, price_nano_per_wh : one number for each order; the energy is negative in an ask, and zero once
        the order is cancelled or amended
    connections : by name, the homes that are green or in a zone
    fees_nano_per_wh : the buyers' grid fee, by zone
    fills : None until the book is matched
    """

    organisation: str
    position: str
    first_order_id: str
    homes: list[str]
    counts: list[int]
    energy_wh: list[int]
    price_nano_per_wh: list[int]
    connections: dict[str, Connection]
    fees_nano_per_wh: dict[str, int]
    fills: BatchFills | None = None


class BatchIds(Record, frozen=True, kw_only=True):
    """The ledger position of a batch's transaction, and the consecutive IDs that its orders may take."""

    position: str
    first_order_id: str
    count: int


class BatchIndex(Record, frozen=True, kw_only=True):
    """The positions of a book's batches by organisation, and the number of their orders and bids."""

    positions: dict[str, list[str]] = field(default_factory=dict)
    orders: int = 0
    bids: int = 0


def order_id_after(first_id: str, count: int) -> str:
    """Return the ID of the batched order that comes `count` places after a batch's first one."""
    height, _, index = first_id.partition(".")
    return f"{height}.{int(index) + count}"
