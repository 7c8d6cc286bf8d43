"""The input of invoices: the ledger's bills, joined with the statements behind them."""

from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import islice
from typing import TypeVar

from chaincode.api import Int64Array
from chaincode.api.errors import UnknownFunction
from chaincode.metering.billing import HomeEnergy
from chaincode.metering.records import (
    HomeBill,
    HomePeriod,
    HomeTrades,
    PageOfPeriod,
    Period,
    PeriodRef,
    Sums,
    SumsRef,
    Trades,
)
from market.billing.bills.array_bills import left_out_homes
from market.billing.bills.itemised import ItemisedBills, itemise_each, itemised_bills
from market.billing.bills.services import ServicePayment, read_served
from market.billing.bills.statement import Statement, find_sums
from market.endpoint import LedgerClient
from network.client import Refused, list_all_async, whole
from wattloom.messages import Message, Text

PAGE_HOMES, PAGE_SLOTS = 1_000, 24_000
"""Page size of ledger queries: homes, and slots of their trades."""

HOMES_AT_ONCE = 100
"""How many homes are itemised together. A home's month takes up to 0.7 MB."""

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class BilledPeriod:
    """A home's statement of a period, with the ledger's period, sums, trades, bill and service payments.

    `sums` are those that count for the invoice. If the bill names older ones, these are `older_sums`.
    `ItemisedHomes` sets `items` and `older_items`, its bills by these sums, if it has found no mismatch.
    """

    statement: Statement
    period: Period
    sums: Sums
    trades: Trades
    bill: HomeBill
    served: Sequence[ServicePayment] = ()
    older_sums: Sums | None = None
    items: ItemisedBills | None = field(default=None, compare=False, repr=False)
    older_items: ItemisedBills | None = field(default=None, compare=False, repr=False)

    def energy(self) -> HomeEnergy:
        """Return the input of the home's bill."""
        return self.statement.energy(self.trades)

    def itemised(self) -> ItemisedBills:
        """Return the home's bill for each slot, by `sums`."""
        return self.items or itemised_bills(self.period, self.sums, self.energy())

    def late_sums_nano(self) -> int:
        """Return what the invoice adds to the bill, because the bill names older sums."""
        if self.older_sums is None:
            return 0
        return int(self.itemised().cost_nano.sum()) - self.bill.amount_nano

    def as_billed(self) -> "BilledPeriod":
        """Return the period by the sums that its bill names, which are all that its home may learn."""
        if self.older_sums is None:
            return self
        return replace(self, sums=self.older_sums, items=self.older_items, older_sums=None, older_items=None)

    def mismatch(self) -> Text:
        """Return why costs cannot be computed from the statement; empty if they can."""
        return "" if self.items else mismatches([self])[0]


class ItemisedHomes:
    """Checks and itemises the periods of many homes at once, while its caller goes through them in order."""

    def __init__(self, by_home: Mapping[str, Sequence[BilledPeriod]]) -> None:
        self._by_home = by_home
        homes = list(by_home)
        blocks = (homes[first : first + HOMES_AT_ONCE] for first in range(0, len(homes), HOMES_AT_ONCE))
        self._blocks = {home: block for block in blocks for home in block}
        self._itemised = dict[str, list[BilledPeriod]]()

    def periods_of(self, home: str) -> Sequence[BilledPeriod]:
        """Return a home's periods with their `items`."""
        if home not in self._itemised:
            self._itemised.clear()
            block = self._blocks[home]
            periods = iter(_with_items([period for each in block for period in self._by_home[each]]))
            self._itemised = {each: list(islice(periods, len(self._by_home[each]))) for each in block}
        return self._itemised[home]


def mismatches(billed: Sequence[BilledPeriod]) -> list[Text]:
    """Return the `mismatch` of each of any number of periods."""
    found = [_statement_mismatch(each) for each in billed]
    fitting = {row: each for row, each in enumerate(billed) if not found[row]}
    for row, is_left_out in _for_each(left_out_homes, fitting).items():
        if is_left_out:
            found[row] = Message(
                "the ledger's sums leave out what the home had to spare; settle the day again"
            )
    return found


def _statement_mismatch(billed: BilledPeriod) -> Text:
    bill, statement = billed.bill, billed.statement
    if (bill.digest, bill.official_digest) != (statement.digest, statement.official_digest):
        return Message("the ledger's bill is for other readings than the statement's; settle the day again")
    if statement.two_way_wh and bill.private_digest != statement.private_digest:
        return Message("the ledger's bill is for other registers than the statement's; settle the day again")
    if statement.outside and bill.private_digest != statement.private_digest:
        return Message("the ledger's bill counts the home as part of the market; settle the day again")
    if not statement.fits(billed.period):
        return Message(
            "the statement has not one number for each of the %(count)s slots", count=billed.period.slots
        )
    return ""


def _with_items(billed: Sequence[BilledPeriod]) -> list[BilledPeriod]:
    items = _usable_items(dict(enumerate(billed)))
    older = _usable_items({row: each.as_billed() for row, each in enumerate(billed) if each.older_sums})
    return [
        replace(each, items=items.get(row), older_items=older.get(row)) for row, each in enumerate(billed)
    ]


def _usable_items(billed: Mapping[int, BilledPeriod]) -> dict[int, ItemisedBills]:
    faults = zip(billed, mismatches(list(billed.values())), strict=True)
    return _for_each(itemise_each, {row: billed[row] for row, fault in faults if not fault})


def _for_each(
    rule: Callable[[Period, Sums, Sequence[HomeEnergy]], Sequence[T]], billed: Mapping[int, BilledPeriod]
) -> dict[int, T]:
    """Return a rule's result for each period, from one call for all homes that have the same sums."""
    alike = defaultdict[tuple[int, int], list[int]](list)
    for row, each in billed.items():
        alike[id(each.period), id(each.sums)].append(row)  # `read_billed` reads each of them once
    found = dict[int, T]()
    for rows in alike.values():
        first = billed[rows[0]]
        results = rule(first.period, first.sums, [billed[row].energy() for row in rows])
        found.update(zip(rows, results, strict=True))
    return found


async def read_billed(client: LedgerClient, statements: Iterable[Statement]) -> list[BilledPeriod]:
    """Join statements with the ledger's period, sums, trades and bill; skip those without a bill.

    Of several statements of a home's period, the one that was billed counts. The caller is the homes'
    utility, or an auditor.
    """
    by_period: dict[PeriodRef, list[Statement]] = defaultdict(list)
    for statement in statements:
        by_period[statement.period].append(statement)
    return [
        billed
        for ref, of_period in by_period.items()
        for billed in await _read_period(client, ref, of_period)
    ]


async def read_traded(client: LedgerClient, ref: PeriodRef, slots: int) -> dict[str, Trades]:
    """Return a period's firm trades by party id, for planning; homes without trades may be missing.

    Under rules 1, so are homes that have moved out. Raises `Refused` if there is no such period.
    """
    return (await _list_trades(client, ref, slots, HomeTrades))[0]


async def read_trades(
    client: LedgerClient, period: Period, statements: Sequence[Statement]
) -> dict[str, Trades]:
    """Return the firm trades of a period by party id, at least those of the statements' homes."""
    return await read_trades_of(client, period, [each.party_id for each in statements])


async def read_trades_of(client: LedgerClient, period: Period, parties: Sequence[str]) -> dict[str, Trades]:
    """Return the firm trades of a period by party id, at least those of some parties."""
    ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
    trades, is_whole = await _list_trades(client, ref, period.slots, whole(HomeTrades))
    none = Trades(energy_wh=Int64Array.zeros(period.slots), paid_nano=Int64Array.zeros(period.slots))
    for party_id in (each for each in parties if each not in trades):
        own = HomePeriod(party_id=party_id, slot_start_s=period.slot_start_s)
        trades[party_id] = (
            none if is_whole else await client.evaluate("metering:read_trades", own, whole(Trades))
        )
    return trades


async def _list_trades(
    client: LedgerClient, ref: PeriodRef, slots: int, kind: type[HomeTrades]
) -> tuple[dict[str, Trades], bool]:
    """Return trades by party ID, and whether the result includes homes that have moved out."""
    limit = min(PAGE_SLOTS // slots, PAGE_HOMES)
    page = PageOfPeriod(organisation=ref.organisation, slot_start_s=ref.slot_start_s, limit=limit)

    async def listed(function: str) -> dict[str, Trades]:
        return {each.party_id: each.trades async for each in list_all_async(client, function, page, kind)}

    try:
        return await listed("metering:list_traded"), True
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:  # else the ledger has rules 1
            raise
    return await listed("metering:list_trades"), False


def _is_better(statement: Statement, known: BilledPeriod) -> bool:
    """Tell whether a further statement of a period should replace the one that was found first."""
    return (
        known.statement.digest != known.bill.digest or statement.private_digest == known.bill.private_digest
    )


async def _read_period(
    client: LedgerClient, ref: PeriodRef, statements: Sequence[Statement]
) -> list[BilledPeriod]:
    try:
        period = await client.evaluate("metering:read_period", ref, whole(Period))
    except Refused as refusal:
        if refusal.code != "NOT_FOUND":
            raise
        return []
    page = PageOfPeriod(organisation=ref.organisation, slot_start_s=ref.slot_start_s, limit=PAGE_HOMES)
    bills = {
        each.party_id: each
        async for each in list_all_async(client, "metering:list_bills", page, whole(HomeBill))
    }
    trades = await read_trades(client, period, [each for each in statements if each.party_id in bills])
    sums = {
        version: await client.evaluate(
            "metering:read_sums",
            SumsRef(organisation=ref.organisation, slot_start_s=ref.slot_start_s, version=version),
            whole(Sums),
        )
        for version in {each.sums for each in bills.values()}
    }
    served = await read_served(client, ref)
    found = dict[str, BilledPeriod]()
    for statement in statements:
        bill = bills.get(statement.party_id)
        known = found.get(statement.party_id)
        if bill is not None and (known is None or _is_better(statement, known)):
            found[statement.party_id] = BilledPeriod(
                statement,
                period,
                sums[bill.sums],
                trades[statement.party_id],
                bill,
                served.get(statement.party_id, ()),
            )
    return await _with_final_sums(client, ref, list(found.values()))


async def _with_final_sums(
    client: LedgerClient, ref: PeriodRef, billed: Sequence[BilledPeriod]
) -> list[BilledPeriod]:
    """Give each home whose bill names older sums those that count for its invoice."""
    final = dict[int, Sums | None]()
    completed = []
    for each in billed:
        version = each.statement.sums_to_invoice(each.bill)
        if version != each.bill.sums and version not in final:
            final[version] = await find_sums(client, ref, version)  # a restored ledger may lack it
        sums = final[version] if version != each.bill.sums else None
        completed.append(each if sums is None else replace(each, sums=sums, older_sums=each.sums))
    return completed
