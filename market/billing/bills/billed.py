"""The input of invoices: the ledger's bills, joined with the statements behind them."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from operator import add

from chaincode.api import Int64Array
from chaincode.api.errors import UnknownFunction
from chaincode.metering.billing import leave_out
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
from market.billing.bills.itemised import itemised_bills
from market.billing.bills.services import ServicePayment, read_served
from market.billing.bills.statement import Statement, find_sums
from market.endpoint import LedgerClient
from network.client import Refused, list_all_async, whole
from wattloom.messages import Message, Text

PAGE_HOMES, PAGE_SLOTS = 1_000, 24_000
"""Page size of ledger queries: homes, and slots of their trades."""


@dataclass(frozen=True, slots=True)
class BilledPeriod:
    """A home's statement of a period, with the ledger's period, sums, trades, bill and service payments.

    `sums` are those that count for the invoice. If the bill names older ones, these are `older_sums`.
    """

    statement: Statement
    period: Period
    sums: Sums
    trades: Trades
    bill: HomeBill
    served: Sequence[ServicePayment] = ()
    older_sums: Sums | None = None

    def late_sums_nano(self) -> int:
        """Return what the invoice adds to the bill, because the bill names older sums."""
        if self.older_sums is None:
            return 0
        final = itemised_bills(self.period, self.sums, self.statement.energy(self.trades))
        return int(final.cost_nano.sum()) - self.bill.amount_nano

    def as_billed(self) -> "BilledPeriod":
        """Return the period by the sums that its bill names, which are all that its home may learn."""
        return self if self.older_sums is None else replace(self, sums=self.older_sums, older_sums=None)

    def mismatch(self) -> Text:
        """Return why costs cannot be computed from the statement; empty if they can."""
        bill, statement = self.bill, self.statement
        if (bill.digest, bill.official_digest) != (statement.digest, statement.official_digest):
            return Message(
                "the ledger's bill is for other readings than the statement's; settle the day again"
            )
        if statement.two_way_wh and bill.private_digest != statement.private_digest:
            return Message(
                "the ledger's bill is for other registers than the statement's; settle the day again"
            )
        if statement.outside and bill.private_digest != statement.private_digest:
            return Message("the ledger's bill counts the home as part of the market; settle the day again")
        if not statement.fits(self.period):
            return Message(
                "the statement has not one number for each of the %(count)s slots", count=self.period.slots
            )
        if not self._is_within_surplus() and leave_out(self.sums, statement.energy(self.trades), self.period):
            return Message("the ledger's sums leave out what the home had to spare; settle the day again")
        return ""

    def _is_within_surplus(self) -> bool:
        """Tell whether the community's surplus covers this home's feed-in, so a slower check can be skipped.

        In a period that is billed by the meter, no home has more to spare than it fed in.
        """
        surplus_wh, metered_wh = self.sums.surplus_wh.values, self.statement.metered_wh.values
        if not self.period.by_meter or len(surplus_wh) != len(metered_wh):
            return False
        return min(surplus_wh) >= 0 and min(map(add, surplus_wh, metered_wh)) >= 0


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
