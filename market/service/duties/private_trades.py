"""Private trades that homes have declared to the utility's hold node: bills count their energy as paid."""

from collections.abc import AsyncIterator, Collection, Iterator, Sequence
from contextlib import contextmanager
from datetime import date, timedelta
from typing import Final

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.escrow.records import PageOfPayments, Paid
from market.billing.bills.inputs import per_slot, with_billed_sellers
from market.billing.bills.statement import Statement
from market.billing.invoicing.numbering import GAP
from market.holds.database import DeclaredTrades
from market.holds.declarations import PrivateTrade
from market.office.homes.home_copies import hold_database
from market.service.duties.registration import was_registered
from market.service.market import Market
from market.storage.folder import Town
from market.storage.meter_periods import LATE_DAYS
from market.storage.own_servers import hold_node_path
from network.client import list_all_async
from wattloom import DAY_S

NEWEST_DAYS: Final = 4
OLDEST_DAYS: Final = 3
"""Together with `NEWEST_DAYS`: how many of the oldest and the newest days that private trades have changed
are billed again in one morning.
"""


@contextmanager
def declared_trades(town: Town) -> Iterator[DeclaredTrades | None]:
    """Open the trades of the utility's hold node; None if it has none. Raise `HoldNodeUnusable`."""
    if hold_node_path(town) is None:
        yield None
        return
    with hold_database(town) as database:
        yield DeclaredTrades(database)


async def still_paid(market: Market, trades: Sequence[PrivateTrade]) -> Sequence[PrivateTrade]:
    """Return the trades without the recent ones whose payment the ledger has lost in a restore.

    The hold node still has such trades, because it is not restored together with the ledger.
    """
    if not (market.town.invoices / GAP).exists():  # every restore writes it
        return trades
    since_s = market.clock.seconds() - 2 * LATE_DAYS * DAY_S  # the ledger keeps payments for a year
    paid = set[str]()
    terms = {each.term for each in trades if each.ends_at_s > since_s}
    for term in sorted(terms):
        asked = PageOfPayments(term=term, limit=1_000)
        listed = list_all_async(market.member("bank"), "escrow:list_paid", asked, Paid)
        paid |= {each.commitment_id async for each in listed}
    return [each for each in trades if each.term not in terms or each.commitment_id in paid]


def delivered_in(slots: range, trades: Sequence[PrivateTrade]) -> list[PrivateTrade]:
    """Return the trades whose delivery time overlaps the given slots."""
    return [each for each in trades if each.starts_at_s < slots.stop and each.ends_at_s > slots.start]


def trades_of_day(
    market: Market, trades: Sequence[PrivateTrade], day: date, *, also_billed: Collection[str] = ()
) -> list[PrivateTrade]:
    """Return a day's private trades, except those sold by a home that this utility does not bill that day.

    Otherwise a home that has left could sell to a neighbour the energy that the utility delivers, and nobody
    would pay for it. `also_billed` lists party IDs that get a bill even if they do not take part.
    """
    if not (found := delivered_in(market.slots_of(day), trades)):
        return []
    billed = {market.town.party(each.home) for each in market.records.households() if each.takes_part(day)}
    billed.update(also_billed)
    return with_billed_sellers(found, billed)


async def absent_traders(market: Market, declared: Sequence[PrivateTrade], day: date) -> set[str]:
    """Return the party IDs that must be billed for private trades on a day on which they do not take part.

    A home can trade for days before its first day, and for days after its last day until the ledger
    closes the home.
    """
    traders = {each.party_id for each in declared}
    homes = market.records.households() if traders else []
    absent = {market.town.party(each.home): each.home for each in homes if not each.takes_part(day)}
    return {each for each in traders & absent.keys() if await was_registered(market, absent[each], day)}


def with_lost_trades(
    statements: Sequence[Statement], stored: Sequence[Statement], declared: Sequence[PrivateTrade]
) -> list[Statement]:
    """Return a day's new statements, keeping the private trades that only the stored statements have.

    A hold node never deletes a trade, so such trades come from a hold database that was lost. Without them,
    the buyers would pay twice.
    """
    lost = _of_lost_trades(stored, declared)
    return [
        replace(
            each,
            private_wh=old.private_wh,
            private_nano=old.private_nano,
            refund_nano=UNSET if any(each.metered_wh) else old.refund_nano,
        )
        if (old := lost.get(each.party_id))
        else each
        for each in statements
    ]


def _of_lost_trades(stored: Sequence[Statement], declared: Sequence[PrivateTrade]) -> dict[str, Statement]:
    known = {each.party_id for each in declared}
    return {each.party_id: each for each in stored if any(each.private_wh) and each.party_id not in known}


async def days_to_bill_again(market: Market, trades: Sequence[PrivateTrade], *, at_s: int) -> list[int]:
    """Return the start times of the days to bill again this morning because of private trades.

    Only a few days are returned, because one trade can span all open days, and each day is billed for all
    homes. The other days wait for a later morning. The oldest days are always included, so that no day closes
    while it waits.
    """
    days = [each async for each in billed_otherwise(market, trades, at_s=at_s)]
    return days[:NEWEST_DAYS] + days[NEWEST_DAYS:][-OLDEST_DAYS:]


async def billed_otherwise(
    market: Market, trades: Sequence[PrivateTrade], *, at_s: int
) -> AsyncIterator[int]:
    """Yield the start of each day whose statements do not match these private trades, the newest first."""
    for back in range(1, LATE_DAYS + 1):
        day = market.day(at_s) - timedelta(days=back)
        if not (declared := delivered_in(slots := market.slots_of(day), trades)):
            continue
        statements = market.records.statements(slots.start, slots.start + 1)
        parties = [each.party_id for each in statements]
        absent = await absent_traders(market, declared, day)
        own = trades_of_day(market, trades, day, also_billed=[*parties, *absent])
        lost = _of_lost_trades(statements, declared)
        nothing = [0] * len(slots)
        billed = [
            nothing if each.party_id in lost else list(each.private_wh) or nothing for each in statements
        ]
        lacks_bill = bool(parties) and not absent.issubset(parties)
        if own and (lacks_bill or billed != per_slot(own, parties, slots).tolist()):
            yield slots.start
