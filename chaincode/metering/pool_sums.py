"""The sums that a utility states where neighbours stand in; `stand_ins` has the rule and its units."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec import UNSET

from chaincode.api import Int64Array
from chaincode.metering.by_meter import Shortage, kept_wh, sum_up_across, sum_up_agreed
from chaincode.metering.firm_trades import Trade
from chaincode.metering.prices import Prices
from chaincode.metering.records import Missed, PoolSums, StandInSums, Sums
from chaincode.metering.stand_ins import (
    BUYERS,
    FEWEST_HOMES,
    PREMIUM_PERCENT,
    SELLERS,
    SIDES,
    WH_PER_KWH,
    HomeSlot,
    PoolTerms,
    Position,
    divide_up,
    pooled_position,
    position_of,
    spread_of,
    terms_of,
)


class _Total(NamedTuple):
    """The sum of some positions, with the gains that their kept and their missed energy were agreed at."""

    kept_wh: int
    missed_wh: int
    spare_wh: int
    kept_pico: int
    missed_pico: int

    @property
    def missed_margin(self) -> int:
        """The mean margin of the missed energy."""
        return self.missed_pico // max(self.missed_wh, 1)


class _Side(NamedTuple):
    """The purchases or the sales of a slot: those in the pool, and those that are billed `by_meter`."""

    sign: int
    pool: _Total
    unpooled: _Total
    covered_wh: int

    @property
    def kept_wh(self) -> int:
        """The energy that was kept or covered."""
        return self.pool.kept_wh + self.unpooled.kept_wh + self.covered_wh

    @property
    def missed_wh(self) -> int:
        """The energy that was missed and not covered."""
        return self.pool.missed_wh + self.unpooled.missed_wh - self.covered_wh

    def let_down(self, amount: int, short: Shortage) -> int:
        """Return the part of an amount for kept energy that falls on energy without a counterpart."""
        return amount * max(self.sign * short.unmatched_wh, 0) // max(self.kept_wh, 1)


class _Settled(NamedTuple):
    """One slot of `StandInSums`."""

    buyers: PoolTerms
    sellers: PoolTerms
    waived_nano: int


def sum_up_pools(
    slots: Iterable[Sequence[HomeSlot]], prices: Sequence[Prices], others: Missed | None
) -> Sums:
    """Return a period's sums from all homes' readings and trades in each slot."""
    sides_by_slot = []
    surplus_wh = []
    for homes, price in zip(slots, prices, strict=True):
        buyers, sellers = _sides_of(homes, price)
        sides_by_slot.append((buyers, sellers))
        surplus_wh.append(_surplus_wh(homes, sellers, price))

    # After cover, each side acts like one home towards the other side and towards other utilities.
    rows = list(zip(*sides_by_slot, strict=True))
    metered_wh = [[side.sign * side.kept_wh for side in row] for row in rows]
    agreed_wh = [[side.sign * (side.kept_wh + side.missed_wh) for side in row] for row in rows]
    across = sum_up_across(metered_wh, agreed_wh, others)
    agreed = sum_up_agreed(metered_wh, agreed_wh, across)

    shortages = map(Shortage, agreed.unmatched_wh, agreed.kept_wh, agreed.missed_wh)
    void_wh = map(abs, map(kept_wh, across.missed_wh, across.let_down_wh))
    settled = list(map(_settle, sides_by_slot, shortages, void_wh, map(spread_of, prices)))
    return Sums(
        surplus_wh=Int64Array(surplus_wh),
        rounds=[],
        agreed=agreed if any(agreed.unmatched_wh) else UNSET,
        across=across if any(across.agreed_wh) else UNSET,
        stand_ins=StandInSums(
            buyers=_pool_sums([slot.buyers for slot in settled]),
            sellers=_pool_sums([slot.sellers for slot in settled]),
            bonus_nano_per_kwh=Int64Array(slot.buyers.bonus_nano_per_kwh for slot in settled),
            waived_nano=Int64Array(slot.waived_nano for slot in settled),
        ),
    )


def lack_spare_energy(sums: StandInSums, slots: Iterable[HomeSlot], prices: Sequence[Prices]) -> bool:
    """Tell whether a home had more energy to spare in some slot than the sums state for its whole pool."""
    return any(
        position is not None and 0 < terms_of(sums, slot, position.side).spare_wh < position.spare_wh
        for slot, position in enumerate(map(pooled_position, slots, prices))
    )


def _sides_of(homes: Sequence[HomeSlot], price: Prices) -> list[_Side]:
    """Return a slot's buyers and sellers, each of which cover as much as the other side can match."""
    pooled: dict[int, list[Position]] = {BUYERS: [], SELLERS: []}
    unpooled: dict[int, list[Position]] = {BUYERS: [], SELLERS: []}
    for home in homes:
        rest = home.private
        if position := pooled_position(home, price):
            pooled[position.side].append(position)
        else:
            rest = Trade(rest.energy_wh + home.firm.energy_wh, rest.paid_nano + home.firm.paid_nano)
        if rest.energy_wh:
            position = position_of(home.metered_wh, rest, price)
            unpooled[position.side].append(position)
    sides = [_Side(sign, _total(_concealed(pooled[sign])), _total(unpooled[sign]), 0) for sign in SIDES]
    lost_wh = max(side.missed_wh - min(side.pool.spare_wh, side.pool.missed_wh) for side in sides)
    return [side._replace(covered_wh=max(side.missed_wh - lost_wh, 0)) for side in sides]


def _concealed(pool: list[Position]) -> list[Position]:
    """Return a pool's positions, or for a small pool, ones that follow from its total of kept energy.

    That energy is assigned to the highest margin first, so that the charges suffice whoever has kept it.
    """
    if len(pool) >= FEWEST_HOMES:
        return pool
    left_wh = sum(position.kept_wh for position in pool)
    concealed = []
    for position in sorted(pool, key=lambda position: -position.margin):
        agreed_wh = position.kept_wh + position.missed_wh
        kept = min(agreed_wh, left_wh)
        left_wh -= kept
        concealed.append(position._replace(kept_wh=kept, missed_wh=agreed_wh - kept, spare_wh=0))
    return concealed


def _total(positions: Sequence[Position]) -> _Total:
    return _Total(
        kept_wh=sum(position.kept_wh for position in positions),
        missed_wh=sum(position.missed_wh for position in positions),
        spare_wh=sum(position.spare_wh for position in positions),
        kept_pico=sum(position.kept_wh * position.margin for position in positions),
        missed_pico=sum(position.missed_wh * position.margin for position in positions),
    )


def _surplus_wh(homes: Sequence[HomeSlot], sellers: _Side, price: Prices) -> int:
    """Return the unsold feed-in, without any that the difference to the pool's sum would reveal."""
    if not price.is_worth_sharing:
        return 0
    pooled_wh = -sellers.covered_wh
    others_wh = []
    for home in homes:
        spare_wh = kept_wh(home.metered_wh, home.firm.energy_wh + home.private.energy_wh) - home.metered_wh
        if spare_wh <= 0:
            continue
        position = pooled_position(home, price)
        if position is not None and position.side == SELLERS:
            pooled_wh += spare_wh
        else:
            others_wh.append(spare_wh)
    if sellers.covered_wh and len(others_wh) < FEWEST_HOMES:
        return pooled_wh
    return pooled_wh + sum(others_wh)


def _settle(sides: tuple[_Side, _Side], short: Shortage, void_wh: int, spread: int) -> _Settled:
    """Find the charges and the bonus with which the utility neither gains nor loses by the pools' trades.

    `void_wh` was traded with other utilities' homes and missed at both ends, so nobody is owed for it.
    """
    other, failing = sorted(sides, key=lambda side: side.missed_wh)
    uncovered_wh = failing.pool.missed_wh - failing.covered_wh
    waived_pico = min(void_wh, uncovered_wh) * (spread - failing.pool.missed_margin)

    # 1. Each undelivered Wh loses the spread. The gains that homes forfeit make up for a part of that.
    deficit_pico = failing.missed_wh * spread - waived_pico
    unpooled_charges_pico = 0
    delivered_wh = 0
    for side in sides:
        deficit_pico -= side.pool.missed_pico - side.covered_wh * side.pool.missed_margin
        deficit_pico -= side.unpooled.missed_pico + side.let_down(side.unpooled.kept_pico, short)
        unpooled_charges_pico += side.unpooled.missed_wh * spread - side.unpooled.missed_pico
        earning_wh = side.pool.kept_wh + side.covered_wh
        delivered_wh += earning_wh - side.let_down(earning_wh, short)

    # 2. The failing pool pays the deficit, and at least the compensation that it has caused.
    caused_wh = min(failing.missed_wh - other.missed_wh, max(other.sign * short.unmatched_wh, 0))
    compensation_pico = other.pool.kept_pico * caused_wh // max(other.kept_wh, 1)
    own_part_pico = compensation_pico * uncovered_wh // max(failing.missed_wh, 1)
    charges_pico = max(deficit_pico - unpooled_charges_pico, own_part_pico)

    # 3. What is left over goes to the delivered energy.
    bonus = min(max(charges_pico - deficit_pico, 0) // delivered_wh, spread) if delivered_wh else 0
    buyers, sellers = (_terms(side, charges_pico if side is failing else 0, bonus, spread) for side in sides)
    return _Settled(buyers, sellers, waived_pico // WH_PER_KWH if failing.sign == SELLERS else 0)


def _terms(side: _Side, charges_pico: int, bonus: int, spread: int) -> PoolTerms:
    """Return a pool's terms, in which the premium for covered energy is added to the charges."""
    pool = side.pool
    premium = (spread - pool.missed_margin) * PREMIUM_PERCENT // 100
    charge = divide_up(charges_pico + premium * side.covered_wh, max(pool.missed_wh, 1))
    if not side.covered_wh:
        return PoolTerms(0, 0, 0, 0, charge, bonus)
    gain = pool.missed_margin + premium
    return PoolTerms(pool.missed_wh, pool.spare_wh, side.covered_wh, gain, charge, bonus)


def _pool_sums(slots: Sequence[PoolTerms]) -> PoolSums:
    missed, spare, covered, gain, charge, _ = map(Int64Array, zip(*slots, strict=True))
    return PoolSums(
        missed_wh=missed,
        spare_wh=spare,
        covered_wh=covered,
        gain_nano_per_kwh=gain,
        charge_nano_per_kwh=charge,
    )
