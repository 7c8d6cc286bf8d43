"""Private trades that homes have declared to the utility's hold node: bills count their energy as paid."""

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from datetime import date, timedelta

from sqlalchemy.exc import SQLAlchemyError

from market.billing.bills.inputs import per_slot
from market.holds.database import DeclaredTrades
from market.holds.declarations import PrivateTrade
from market.holds.errors import HoldNodeUnusable
from market.holds.folder import HoldFolder
from market.service.market import Market
from market.town.folder import Town
from market.town.periods import LATE_DAYS


@contextmanager
def declared_trades(town: Town) -> Iterator[DeclaredTrades | None]:
    """Open the trades of the utility's hold node; None if it has none. Raise `HoldNodeUnusable`."""
    if not town.settings.trading.hold_node:
        yield None
        return
    node = HoldFolder(town.path / town.settings.trading.hold_node)
    try:
        with closing(node.database(migrate=False)) as database:
            yield DeclaredTrades(database)
    except SQLAlchemyError as error:
        remedy = "see that `wattloom hold serve` runs there"
        raise HoldNodeUnusable(f"{node.path}: its database cannot be used; {remedy}") from error


def trades_of_day(market: Market, trades: Sequence[PrivateTrade], day: date) -> list[PrivateTrade]:
    """Return a day's private trades, except those sold by a home that this utility does not bill that day.

    Else a home that has left could sell to a neighbour what the utility delivers, and nobody would pay.
    """
    return split_void(market, trades, day)[0]


def split_void(
    market: Market, trades: Sequence[PrivateTrade], day: date
) -> tuple[list[PrivateTrade], list[PrivateTrade]]:
    """Return a day's private trades that count, and both sides of those whose seller is not billed."""
    slots = market.slots_of(day)
    found = [each for each in trades if each.starts_at_s < slots.stop and each.ends_at_s > slots.start]
    if not found:
        return [], []
    billed = {market.town.party(each.home) for each in market.records.households() if each.takes_part(day)}
    void = {each.commitment_id for each in found if each.energy_wh < 0 and each.party_id not in billed}
    return (
        [each for each in found if each.commitment_id not in void],
        [each for each in found if each.commitment_id in void],
    )


def billed_otherwise(market: Market, trades: Sequence[PrivateTrade], *, at_s: int) -> Iterator[int]:
    """Yield the start of each day whose statements do not match these private trades."""
    for back in range(1, LATE_DAYS + 1):
        day = market.day(at_s) - timedelta(days=back)
        if own := trades_of_day(market, trades, day):
            slots = market.slots_of(day)
            statements = market.records.statements(slots.start, slots.start + 1)
            billed = [list(each.private_wh) or [0] * len(slots) for each in statements]
            if billed != per_slot(own, [each.party_id for each in statements], slots).tolist():
                yield slots.start
