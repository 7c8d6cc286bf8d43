"""Choose the homes that stay with older sums, because the new ones would show them a late meter's readings.

A home can read only the version of the sums that its bill names. It moves to the new version if the two
differ by nothing but its own reading, or by at least three other homes. Invoices always follow the new one.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from itertools import count
from typing import Final, NamedTuple

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.billing import Billing, HomeEnergy, leave_out
from chaincode.metering.records import HomeBill, Period, PoolSums, Sums
from chaincode.metering.stand_ins import BUYERS, SELLERS, Position
from market.billing.bills.statement import Statement, find_sums
from market.endpoint import LedgerClient
from market.local_time import Ints

FEWEST_HOMES: Final = 3
"""Number of homes that must share a change. In a smaller market, one version reveals the other home."""

LEAST_REST: Final = 0.1
"""The part of a slot's change that must come from beyond its two largest homes, so that it hides them."""

MOST_EXPOSED: Final = 0.1
"""The part of a day's change that may lie in other slots, such as those in which the first roof wakes up."""


@dataclass(frozen=True, slots=True)
class EarlierBills:
    """A period's bills on the ledger, and the statements that were stored for them, both by party ID."""

    bills: Mapping[str, HomeBill]
    statements: Mapping[str, Statement]

    def metered_wh(self, statement: Statement) -> Sequence[int] | None:
        """Return the readings by which a home is billed: zeros without a bill, and None if they are lost."""
        bill = self.bills.get(statement.party_id)
        if bill is None:
            return [0] * len(statement.metered_wh)
        stored = self.statements.get(statement.party_id)
        return stored.wh_in_market if stored is not None and stored.digest == bill.digest else None

    def changes_sums(self, statement: Statement) -> bool:
        """Tell whether a home has new readings in the sums, or has entered or left the market."""
        bill = self.bills.get(statement.party_id)
        stored = self.statements.get(statement.party_id)
        if bill is None:
            return not statement.outside
        was_outside = (
            stored is not None and bool(stored.outside) and stored.private_digest == bill.private_digest
        )
        if statement.outside:
            return not was_outside
        return was_outside or bill.digest != statement.digest


class OlderSums(NamedTuple):
    """Older sums, and the rows of the homes that they bill; `version` is None until they are stated."""

    version: int | None
    sums: Sums
    rows: list[int]


async def choose_older_sums(
    client: LedgerClient,
    period: Period,
    new: Sums,
    statements: Sequence[Statement],
    energy: Sequence[HomeEnergy],
    earlier: EarlierBills,
) -> list[OlderSums]:
    """Return the homes that must not be billed by the `new` sums, which are not on the ledger yet."""
    if len(statements) < FEWEST_HOMES or not earlier.bills:
        return []
    stated = await _read_versions(client, statements[0])
    changed = {each.party_id for each in statements if earlier.changes_sums(each)}
    has_lost_homes = bool(earlier.bills.keys() - {each.party_id for each in statements})
    is_spread = len(changed) >= FEWEST_HOMES and _is_spread(statements, changed, earlier)
    same_as_new = _versions_like(new, stated)
    same_as_last = _versions_like(stated[max(stated)], stated)

    rows_by_version = defaultdict[int, list[int]](list)
    for row, statement in enumerate(statements):
        bill = earlier.bills.get(statement.party_id)
        version = bill.sums if bill else 1  # a home without a bill can read the first version
        others = len(changed) - (statement.party_id in changed)
        is_own_change = not others and not has_lost_homes and version in same_as_last
        is_shared_change = is_spread and others >= min(FEWEST_HOMES, len(statements) - 1)
        may_move = version in same_as_new or is_own_change or is_shared_change
        if not may_move or _shows_partners_change(stated[version], new):
            rows_by_version[version].append(row)

    chosen = []
    for version, rows in rows_by_version.items():
        billing = Billing(period, stated[version])
        unfit = [row for row in rows if _is_unfit(billing, statements[row], energy[row], earlier)]
        chosen.append(OlderSums(version, billing.sums, sorted(set(rows) - set(unfit))))
        chosen += [OlderSums(None, _with_room(billing, energy[row]), [row]) for row in unfit]
    return chosen


async def _read_versions(client: LedgerClient, statement: Statement) -> dict[int, Sums]:
    stated = {}
    for version in count(1):
        sums = await find_sums(client, statement.period, version)
        if sums is None:
            break
        stated[version] = sums
    return stated


def _versions_like(sums: Sums, stated: Mapping[int, Sums]) -> set[int]:
    """Return the versions that equal some sums, apart from the energy that other utilities have shared."""
    own = replace(sums, joint=UNSET)
    return {version for version, each in stated.items() if replace(each, joint=UNSET) == own}


def _shows_partners_change(old: Sums, new: Sums) -> bool:
    """Tell whether two versions differ in what other utilities have missed, which one meter there may cause.

    If the old version has no missed energy, the new version alone tells as much as the difference.
    """
    if not (old.across and new.across and any(old.across.let_down_wh)):
        return False
    return old.across.let_down_wh != new.across.let_down_wh


def _is_spread(statements: Sequence[Statement], changed: set[str], earlier: EarlierBills) -> bool:
    """Tell whether the changes of import, and those of export, are spread over enough homes in most slots."""
    new_wh = np.array([each.wh_in_market for each in statements], dtype=np.int64)
    is_changed = np.array([each.party_id in changed for each in statements])
    old_rows = [earlier.metered_wh(each) for each in statements if each.party_id in changed]
    if any(row is None for row in old_rows):
        return False
    old_wh = np.array(old_rows, dtype=np.int64)
    for side in (1, -1):
        side_wh = (side * new_wh).clip(min=0)
        change_wh = np.abs(side_wh[is_changed] - (side * old_wh).clip(min=0))
        # If no other home has a part in a slot's sum, the new version alone tells as much as the difference.
        has_others = side_wh[~is_changed].any(axis=0)
        exposed_wh = change_wh[:, has_others & ~_hides_two_largest(change_wh)].sum()
        if exposed_wh > MOST_EXPOSED * change_wh.sum():
            return False
    return True


def _hides_two_largest(change_wh: Ints) -> np.typing.NDArray[np.bool_]:
    rest_wh = np.sort(change_wh, axis=0)[:-2].sum(axis=0)
    return np.asarray(rest_wh >= LEAST_REST * change_wh.sum(axis=0))


def _is_unfit(billing: Billing, statement: Statement, home: HomeEnergy, earlier: EarlierBills) -> bool:
    """Tell whether the home's own check would reject a bill by these sums, which lack its present energy."""
    stored = earlier.statements.get(statement.party_id)
    if stored and not earlier.changes_sums(statement) and stored.private_wh == statement.private_wh:
        return False
    return leave_out(billing.sums, home, billing.period)


def _with_room(billing: Billing, home: HomeEnergy) -> Sums:
    """Return a copy of sums that has room for a home's energy, and tells it nothing new about other homes.

    The copy lacks the energy shared with other utilities, which would no longer follow from it.
    """
    sums = billing.sums
    if pools := sums.stand_ins:
        positions = billing.pooled_positions(home)
        buyers = _with_spare(pools.buyers, positions, BUYERS)
        sellers = _with_spare(pools.sellers, positions, SELLERS)
        return replace(sums, stand_ins=replace(pools, buyers=buyers, sellers=sellers))
    slots = zip(sums.surplus_wh, home.metered_wh, strict=True)
    surplus_wh = Int64Array(max(all_wh, -own_wh) for all_wh, own_wh in slots)
    return replace(sums, surplus_wh=surplus_wh, joint=UNSET)


def _with_spare(pool: PoolSums, positions: Sequence[Position], side: int) -> PoolSums:
    """Return a pool's sums with room for a home's spare energy, in the slots in which somebody stood in."""
    spare_wh = [
        max(all_wh, own.spare_wh) if all_wh and own.side == side else all_wh
        for all_wh, own in zip(pool.spare_wh, positions, strict=True)
    ]
    return replace(pool, spare_wh=Int64Array(spare_wh))
