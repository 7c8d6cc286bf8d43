"""The orders that people have placed in the portal.

The ledger cannot tell them from an agent's, since the same key signs both, and it forgets withdrawn orders.
"""

import msgspec
from sqlalchemy import ColumnElement, insert, select, update

from chaincode.auction.records import Order, Side
from market.users.database import placed_orders
from wattloom.databases import Database


class Placed(msgspec.Struct, frozen=True, kw_only=True):
    """An order as it was placed."""

    order_id: str
    slot_start_s: int
    side: Side
    energy_wh: int
    price_nano_per_wh: int
    is_withdrawn: bool = False


class PlacedOrders:
    """The table of placed orders, in the database of accounts."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def add(self, home: str, slot_start_s: int, order: Order) -> None:
        """Store an order; a form that is sent twice places only one."""
        row = {name: getattr(order.terms, name) for name in ("energy_wh", "price_nano_per_wh")}
        row["side"] = order.terms.side.value
        row |= {"home": home, "order_id": order.order_id, "slot_start_s": slot_start_s, "is_withdrawn": False}
        with self._database.writing() as connection:
            if connection.execute(select(placed_orders).where(_is(home, order.order_id))).first() is None:
                connection.execute(insert(placed_orders), row)

    def mark_withdrawn(self, home: str, order_id: str) -> None:
        """Note that an order was withdrawn, if it is one of these."""
        with self._database.writing() as connection:
            connection.execute(update(placed_orders).where(_is(home, order_id)).values(is_withdrawn=True))

    def since(self, home: str, from_s: int) -> list[Placed]:
        """Return a home's orders for slots from a time on, the last placed first."""
        own = placed_orders.c.home == home, placed_orders.c.slot_start_s >= from_s
        asked = select(placed_orders).where(*own).order_by(placed_orders.c.order_id.desc())
        with self._database.reading() as connection:
            rows = connection.execute(asked).mappings()
            return [
                msgspec.convert({name: row[name] for name in Placed.__struct_fields__}, Placed)
                for row in rows
            ]


def _is(home: str, order_id: str) -> ColumnElement[bool]:
    return (placed_orders.c.home == home) & (placed_orders.c.order_id == order_id)
