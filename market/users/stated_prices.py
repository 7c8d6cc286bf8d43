"""Third-party prices entered by users: a member's own prices, and the community's reduced grid fee."""

from datetime import date
from typing import Final

import msgspec
from sqlalchemy import delete, insert, select

from market.users.database import stated_prices
from wattloom.databases import Database

COMMUNITY: Final = "*"
"""The placeholder for the home's name in the treasurer's rows; no real home can have this name."""

MAX_ROWS: Final = 100


class StatedPrices(msgspec.Struct, frozen=True, kw_only=True):
    """Prices with VAT that apply from `since` until the next row's day; None means not entered.

    Fields
    ------
    supplier_nano_per_wh, buyer_nano_per_wh : what the member's supplier charges, and its buyer pays
    grid_nano_per_wh : by how much grid fees and levies are lower for energy from the community
    """

    since: date
    supplier_nano_per_wh: int | None = None
    buyer_nano_per_wh: int | None = None
    grid_nano_per_wh: int | None = None


class PriceBook:
    """The table of stated prices; a home's rows are exported and erased with its accounts."""

    def __init__(self, database: Database) -> None:
        self._database = database

    def of(self, home: str) -> list[StatedPrices]:
        """Return a home's prices, the oldest first."""
        asked = select(*(stated_prices.c[name] for name in StatedPrices.__struct_fields__))
        rows = self._database.rows(asked.where(stated_prices.c.home == home).order_by(stated_prices.c.since))
        return [StatedPrices(**row._asdict()) for row in rows]

    def put(self, home: str, since: date, prices: StatedPrices | None) -> None:
        """Replace the prices that begin on a day; None removes them."""
        with self._database.writing() as connection:
            connection.execute(delete(stated_prices).filter_by(home=home, since=since))
            if prices is not None:
                connection.execute(insert(stated_prices), msgspec.structs.asdict(prices) | {"home": home})
