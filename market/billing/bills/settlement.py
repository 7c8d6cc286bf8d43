"""Settle a period: the utility submits its community's sums, and bills each home by hashed readings."""

import asyncio
import secrets
from collections import defaultdict
from collections.abc import Callable, Container, Iterator, Mapping, Sequence

from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.api.versions import HOMES_READ_OWN_SUMS, SUMS_WITHIN_TRADES
from chaincode.metering.billing import Billing
from chaincode.metering.errors import AmountTooLarge
from chaincode.metering.records import (
    MAX_COPIES,
    BilledTogether,
    BillHomes,
    GainCap,
    HomeAmount,
    Period,
    PeriodRef,
    StateSums,
    Summed,
    Sums,
    SumsRef,
)
from market.billing.bills.array_bills import amounts_of, left_out_homes
from market.billing.bills.billed import read_trades
from market.billing.bills.key import BillingError
from market.billing.bills.move_refunds import MoveRefunds
from market.billing.bills.older_sums import EarlierBills, OlderSums, choose_older_sums
from market.billing.bills.statement import Statement, compute_sums, read_gain_cap
from market.endpoint import LedgerClient
from market.local_time import Ints
from network.client import Refused, whole

SALT_BYTES = 16

BATCH = 500
"""Bills in one transaction: with the longest names and all three hashes they take 215 of its 256 kB."""


def make_statements(
    ref: PeriodRef,
    homes: Sequence[str],
    metered_wh: Ints,
    *,
    salts: Mapping[str, str] | None = None,
    private_wh: Ints | None = None,
    private_nano: Mapping[str, Ints] | None = None,
) -> list[Statement]:
    """Return the statement of each home, with a new salt unless its reading has one.

    Parameters
    ----------
    homes : (N,) party ids; leave out homes whose readings are missing, and settle again when they come
    metered_wh : (N, T), import less export
    salts : by party id, of readings whose hash is on the ledger; see `signed_readings`
    private_wh : (N, T), net energy bought from neighbours in private
    private_nano : by party id, (T,), what purses have paid for that; see `inputs.paid_per_slot`
    """
    paid = private_nano or {}
    return [
        Statement(
            party_id=home,
            slot_start_s=ref.slot_start_s,
            salt=(salts or {}).get(home) or secrets.token_hex(SALT_BYTES),
            metered_wh=Int64Array(metered_wh[row].tolist()),
            private_wh=Int64Array(() if private_wh is None else private_wh[row].tolist()),
            private_nano=Int64Array(paid[home].tolist()) if home in paid else UNSET,
        )
        for row, home in enumerate(homes)
    ]


async def settle(
    client: LedgerClient,
    statements: Sequence[Statement],
    *,
    keep: Callable[[list[Statement]], None] | None = None,
    sums_version: int | None = None,
    too_large: Callable[[str], None] | None = None,
    rules_version: int = 1,
    earlier: EarlierBills | None = None,
    refunds: MoveRefunds | None = None,
) -> dict[str, int]:
    """Bill a period's homes, or correct their bills, and return each home's amount in nano.

    The client must be the period's utility. If the period's cap on gains changes a home's bill, the cap is
    added to the home's statement. Before anything is billed, `keep` is called with the changed statements and
    must store them.

    With `sums_version`, the bills use that version of the sums on the ledger, and homes that cannot be part
    of those sums are not billed. `too_large` is called with each party whose amount the ledger refuses as too
    large, and the other homes are then billed without that party.

    Pass the ledger's `rules_version`, so that from rules 8 on a missing reading cannot pass for a private
    trade with another utility.

    With the `earlier` bills, some homes may stay with older sums; see `older_sums`. Their statements then
    name the new sums, and the amounts that are returned follow the new sums too.

    `refunds` are added to the statements, which `keep` must store.

    Raises
    ------
    BillingError : statements have changed, and there is no `keep`
    Refused : see `metering:state_sums` and `metering:bill_homes`
    """
    ref = statements[0].period
    period = await client.evaluate("metering:read_period", ref, whole(Period))
    trades = await read_trades(client, period, statements)
    energy = [each.energy(trades[each.party_id]) for each in statements]
    if sums_version is None:
        sums = await compute_sums(client, period, energy)
    else:
        asked = SumsRef(organisation=ref.organisation, slot_start_s=ref.slot_start_s, version=sums_version)
        sums = await client.evaluate("metering:read_sums", asked, whole(Sums))
        is_left_out = left_out_homes(period, sums, energy)
        rows = [row for row in range(len(energy)) if not is_left_out[row]]
        statements = [statements[row] for row in rows]
        energy = [energy[row] for row in rows]
    if cap := await read_gain_cap(client, ref):
        energy = [home._replace(gain_cap=cap) for home in energy]
    if refunds is not None and keep is not None and period.by_meter:
        statements = await asyncio.to_thread(refunds.added_to, statements, energy, Billing(period, sums))
        keep([each for each in statements if each.refund_nano])
        energy = [each.energy(trades[each.party_id])._replace(gain_cap=cap) for each in statements]
    amounts_nano, is_cut = await asyncio.to_thread(amounts_of, period, sums, energy)
    older: list[OlderSums] = []
    if earlier is not None and sums_version is None and rules_version >= HOMES_READ_OWN_SUMS:
        older = await choose_older_sums(client, period, sums, statements, energy, earlier)
    billed_nano = list(amounts_nano)
    for group in older:
        by_older = await asyncio.to_thread(
            amounts_of, period, group.sums, [energy[row] for row in group.rows]
        )
        for row, amount_nano, is_home_cut in zip(group.rows, *by_older, strict=True):
            billed_nano[row] = amount_nano
            is_cut[row] |= is_home_cut
    if cap:
        statements = _with_cap(cap, statements, is_cut, keep)

    if sums_version is None:
        request = StateSums(slot_start_s=ref.slot_start_s, sums=sums)
        if sums.across and rules_version >= SUMS_WITHIN_TRADES:
            request = replace(request, private_wh=_net_private_wh(statements))
        sums_version, older_versions = await _state_sums(client, request, older)
        await asyncio.to_thread(_note_final_sums, statements, older_versions, sums_version, keep)
    else:
        older_versions = {}

    bills = await asyncio.to_thread(_with_digests, statements, billed_nano)
    by_version = defaultdict[int, list[HomeAmount]](list)
    for row, bill in enumerate(bills):
        by_version[older_versions.get(row, sums_version)].append(bill)
    amounts = {bill.party_id: nano for bill, nano in zip(bills, amounts_nano, strict=True)}
    for version, own in by_version.items():
        for some in _batches(own):
            batch = BillHomes(slot_start_s=ref.slot_start_s, sums=version, bills=some)
            for party_id in await _bill_homes(client, batch, too_large):
                del amounts[party_id]
    return amounts


async def _state_sums(
    client: LedgerClient, request: StateSums, older: Sequence[OlderSums]
) -> tuple[int, dict[int, int]]:
    """State the new sums; return their version, and by row the versions of the homes that get older ones."""
    older_versions = {row: each.version for each in older if each.version is not None for row in each.rows}
    copies = [each for each in older if each.version is None]
    while True:
        # Each transaction ends with the new sums, because the ledger settles by the last version.
        batch, copies = copies[:MAX_COPIES], copies[MAX_COPIES:]
        with_copies = replace(request, copies=[each.sums for each in batch] or UNSET)
        stated = (await client.submit("metering:state_sums", with_copies, whole(Summed))).result
        for version, copy in enumerate(batch, start=stated.version - len(batch)):
            older_versions |= dict.fromkeys(copy.rows, version)
        if not copies:
            return stated.version, older_versions


def _note_final_sums(
    statements: Sequence[Statement],
    older_rows: Container[int],
    version: int,
    keep: Callable[[list[Statement]], None] | None,
) -> None:
    """Store the new version with the statements whose bills will name an older one."""
    changed = [replace(each, final_sums=version) for row, each in enumerate(statements) if row in older_rows]
    if changed:
        if keep is None:
            raise BillingError(f"{len(changed)} statements must name the new sums: pass `keep`")
        keep(changed)


async def _bill_homes(
    client: LedgerClient, batch: BillHomes, too_large: Callable[[str], None] | None
) -> list[str]:
    """Submit bills, and return the parties that were left out because their amounts are too large."""
    left_out = []
    while batch.bills:
        try:
            await client.submit("metering:bill_homes", batch, BilledTogether)
            break
        except Refused as refusal:
            if too_large is None or refusal.code != AmountTooLarge.code:
                raise
            left_out.append(party_id := str(refusal.details["party_id"]))
            too_large(party_id)
            batch = replace(batch, bills=[each for each in batch.bills if each.party_id != party_id])
    return left_out


def _net_private_wh(statements: Sequence[Statement]) -> Int64Array:
    """Return all homes' net private purchase in each slot, or a single zero if there is none."""
    rows = [statement.private_wh for statement in statements if statement.private_wh]
    net_wh = [sum(slot) for slot in zip(*rows, strict=True)]
    return Int64Array(net_wh if any(net_wh) else [0])


def _with_cap(
    cap: GainCap,
    statements: Sequence[Statement],
    is_cut: Sequence[bool],
    keep: Callable[[list[Statement]], None] | None,
) -> list[Statement]:
    """Add the cap to the statements whose bills it changes, and store those that have changed."""
    homes = zip(statements, is_cut, strict=True)
    capped = [replace(statement, gain_cap=cap if is_home_cut else UNSET) for statement, is_home_cut in homes]
    changed = [new for new, old in zip(capped, statements, strict=True) if new != old]
    if changed:
        if keep is None:
            raise BillingError(f"the period's cap on gains changes {len(changed)} statements: pass `keep`")
        keep(changed)
    return capped


def _with_digests(statements: Sequence[Statement], amounts_nano: Sequence[int]) -> list[HomeAmount]:
    return [
        HomeAmount(
            party_id=each.party_id,
            digest=each.digest,
            official_digest=each.official_digest,
            private_digest=each.private_digest,
            amount_nano=amount_nano,
        )
        for each, amount_nano in zip(statements, amounts_nano, strict=True)
    ]


def _batches(bills: list[HomeAmount]) -> Iterator[list[HomeAmount]]:
    for first in range(0, len(bills), BATCH):
        yield bills[first : first + BATCH]
