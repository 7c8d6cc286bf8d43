"""A utility's billing in short: what its command does, on a ledger in memory."""

from collections.abc import Iterable, Mapping, Sequence

from chaincode.api import Caller
from chaincode.metering.billing import HomeEnergy, costs_of, sums_of
from chaincode.metering.firm_trades import Trade
from chaincode.metering.records import (
    BilledTogether,
    BillHomes,
    HomeAmount,
    HomeBill,
    HomePeriod,
    Missed,
    Period,
    PeriodRef,
    StateSums,
    Summed,
    Trades,
)
from chaincode.testing import MemoryLedger
from identity.existence.receipts import reading_digest

SALT = "0123456789abcdef" * 2


def digest_of(net_wh: Iterable[int]) -> str:
    return reading_digest(net_wh, SALT)


def settle(
    ledger: MemoryLedger, utility: Caller, slot_start_s: int, rows: Mapping[str, Sequence[int]]
) -> list[HomeBill]:
    """Bill homes (by party id) for what their meters show, by a period's key and prices."""
    ref = PeriodRef(organisation=utility.organisation, slot_start_s=slot_start_s)
    period = ledger.evaluate(utility, "metering:read_period", ref, Period)
    homes = [
        HomeEnergy.of(home, row, _read(ledger, utility, home, slot_start_s)) for home, row in rows.items()
    ]
    others = ledger.evaluate(utility, "metering:read_missed", ref, Missed) if period.by_meter else None
    sums = sums_of(period, homes, others)
    request = StateSums(slot_start_s=slot_start_s, sums=sums)
    stated = ledger.call(utility, "metering:state_sums", request, Summed)
    amounts = {home.party_id: (home.metered_wh, sum(costs_of(period, sums, home))) for home in homes}
    bill(ledger, utility, slot_start_s, stated.version, amounts)
    wanted = [HomePeriod(party_id=home, slot_start_s=slot_start_s) for home in rows]
    return [ledger.evaluate(utility, "metering:read_bill", each, HomeBill) for each in wanted]


def bill(
    ledger: MemoryLedger,
    utility: Caller,
    slot_start_s: int,
    sums: int,
    amounts: Mapping[str, tuple[Sequence[int], int]],
) -> BilledTogether:
    """State amounts as they come, each with the reading that is said to be behind it."""
    bills = [
        HomeAmount(party_id=home, digest=digest_of(row), amount_nano=amount_nano)
        for home, (row, amount_nano) in amounts.items()
    ]
    request = BillHomes(slot_start_s=slot_start_s, sums=sums, bills=bills)
    return ledger.call(utility, "metering:bill_homes", request, BilledTogether)


def trades_of(ledger: MemoryLedger, utility: Caller, party_id: str, slot_start_s: int) -> list[Trade]:
    found = _read(ledger, utility, party_id, slot_start_s)
    return list(map(Trade, found.energy_wh, found.paid_nano))


def _read(ledger: MemoryLedger, utility: Caller, party_id: str, slot_start_s: int) -> Trades:
    ref = HomePeriod(party_id=party_id, slot_start_s=slot_start_s)
    return ledger.evaluate(utility, "metering:read_trades", ref, Trades)
