"""The sums that a utility states where neighbours stand in; `stand_ins` has the rule and its units."""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from msgspec import UNSET

from chaincode.api import Int64Array
from chaincode.metering.arithmetic import anywhere, divide_up, greater, pick, total
from chaincode.metering.by_meter import HomeSlot, Shortage, kept_wh, sum_up_across, sum_up_agreed
from chaincode.metering.prices import Prices
from chaincode.metering.records import Missed, PoolSums, StandInSums, Sums
from chaincode.metering.stand_ins import (
    BUYERS,
    FEWEST_HOMES,
    SELLERS,
    SIDES,
    WH_PER_KWH,
    Pools,
    PoolTerms,
    Position,
    cover_wh,
    pooled_position,
    pooled_trade,
    pools_of,
    position_of,
    premium_of,
    spread_of,
    unpooled_trade,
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
    """The purchases or the sales of a slot: those in the pool, and those that are billed `by_meter`.

    If the side has a `usual_margin`, `pool` is summed as if all its `members` had that margin.
    """

    sign: int
    pool: _Total
    unpooled: _Total
    covered_wh: int
    members: Sequence[Position] = ()
    usual_margin: int | None = None

    @property
    def kept_wh(self) -> int:
        """The energy that was kept or covered."""
        return self.pool.kept_wh + self.unpooled.kept_wh + self.covered_wh

    @property
    def missed_wh(self) -> int:
        """The energy that was missed and not covered."""
        return self.pool.missed_wh + self.unpooled.missed_wh - self.covered_wh

    def at_margin(self, margin: int) -> "_Side":
        """Return the side as if all homes of its pool had one margin."""
        kept_pico, missed_pico = self.pool.kept_wh * margin, self.pool.missed_wh * margin
        pool = self.pool._replace(kept_pico=kept_pico, missed_pico=missed_pico)
        return self._replace(pool=pool, usual_margin=margin)

    def undelivered(self, amount: int, short: Shortage) -> int:
        """Return the part of an amount for kept energy that falls on energy which the partners missed."""
        return amount * max(self.sign * short.missed_by_partners_wh, 0) // max(self.kept_wh, 1)

    def delivered_wh(self, short: Shortage) -> int:
        """Return the energy that the pool has delivered."""
        metered_wh = self.pool.kept_wh + self.covered_wh
        return metered_wh - self.undelivered(metered_wh, short)


class _Settled(NamedTuple):
    """One slot of `StandInSums`."""

    buyers: PoolTerms
    sellers: PoolTerms
    waived_nano: int


def sum_up_pools(
    slots: Iterable[Sequence[HomeSlot]],
    prices: Sequence[Prices],
    others: Missed | None,
    *,
    at_usual_price: bool,
) -> Sums:
    """Return a period's sums from all homes' readings and trades in each slot."""
    sides_by_slot = []
    surplus_wh = []
    for homes, price in zip(slots, prices, strict=True):
        pooled, unpooled = zip(*(_positions_of(home, price) for home in homes), strict=True)
        buyers, sellers = _sides_of(pooled, unpooled)
        if at_usual_price:
            buyers, sellers = _at_usual_price(buyers, sellers, spread_of(price))
        sides_by_slot.append((buyers, sellers))
        surplus_wh.append(_surplus_wh(homes, pooled, sellers) if price.is_worth_sharing else 0)

    # After cover, each side acts like one home towards the other side and towards other utilities.
    rows = list(zip(*sides_by_slot, strict=True))
    metered_wh = [[side.sign * side.kept_wh for side in row] for row in rows]
    agreed_wh = [[side.sign * (side.kept_wh + side.missed_wh) for side in row] for row in rows]
    across = sum_up_across(metered_wh, agreed_wh, others)
    agreed = sum_up_agreed(metered_wh, agreed_wh, across)

    shortages = map(Shortage, agreed.unmatched_wh, agreed.kept_wh, agreed.missed_wh)
    void_wh = map(abs, map(kept_wh, across.missed_wh, across.let_down_wh))
    settled = list(map(_settle, sides_by_slot, shortages, void_wh, map(spread_of, prices)))
    usual_margins = Int64Array(slot.sellers.usual_margin for slot in settled)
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
            usual_margin_nano_per_kwh=usual_margins if at_usual_price else UNSET,
        ),
    )


def lack_spare_energy(sums: StandInSums, slots: Iterable[HomeSlot], prices: Sequence[Prices]) -> bool:
    """Tell whether a home had more energy to spare in some slot than the sums state for its whole pool."""
    rows = enumerate(zip(slots, prices, strict=True))
    return any(exceeds_pool(home, pools_of(sums, slot, price), price) for slot, (home, price) in rows)


def exceeds_pool(home: HomeSlot, pools: Pools, price: Prices) -> bool:
    """Tell whether a home has more to spare in a slot than its whole pool. Values may be arrays."""
    position = pooled_position(home, pooled_trade(home, price), price)
    spare_wh = pools.terms_for(position.side).spare_wh
    return (spare_wh > 0) & (spare_wh < position.spare_wh)


def estimate_pools(pools: Pools, home: HomeSlot, *, billed_wh: int, short: Shortage, price: Prices) -> Pools:
    """Estimate a slot's pools from its sums, if a home had another reading than `billed_wh`.

    The home's pool gets its new spare and missed energy, and keeps its rates. No bill uses this estimate.
    """
    trade = pooled_trade(home, price)
    old, new = (position_of(wh, trade, price) for wh in (billed_wh, home.metered_wh))
    pool = pools.terms_for(old.side)
    if not pool.covered_wh:
        # The sums state no energy then, but this pool's misses are the other side's "missed by partners".
        stated_wh = max(-old.side * short.missed_by_partners_wh, 0)
        gain = old.margin + premium_of(old.margin, spread=spread_of(price))
        pool = pool._replace(missed_wh=stated_wh, spare_wh=old.spare_wh, gain_nano_per_kwh=gain)
    missed_wh = pool.missed_wh + new.missed_wh - old.missed_wh
    spare_wh = pool.spare_wh + new.spare_wh - old.spare_wh
    # If spare energy was left unused, the other side's misses have limited the cover, and they still do.
    others_lost_wh = pool.missed_wh - pool.covered_wh if pool.covered_wh < pool.spare_wh else 0
    covered_wh, _ = cover_wh([missed_wh, others_lost_wh], [spare_wh, 0])
    pool = pool._replace(missed_wh=missed_wh, spare_wh=spare_wh, covered_wh=covered_wh)
    return pools._replace(buyers=pool) if old.side == BUYERS else pools._replace(sellers=pool)


def _positions_of(home: HomeSlot, price: Prices) -> tuple[Position, Position]:
    """Return the position of a home's trade in a pool, and that of its other trades."""
    pooled = pooled_trade(home, price)
    others = unpooled_trade(home, pooled)
    return pooled_position(home, pooled, price), position_of(home.metered_wh, others, price)


def _sides_of(pooled: Sequence[Position], unpooled: Sequence[Position]) -> list[_Side]:
    """Return a slot's buyers and sellers, each of which cover as much as the other side can match."""
    sides = []
    for sign in SIDES:
        members = _concealed(_on_side(pooled, sign))
        sides.append(_Side(sign, _total(members), _total(_on_side(unpooled, sign)), 0, members))
    spare_wh = [min(side.pool.spare_wh, side.pool.missed_wh) for side in sides]  # only for its own pool
    covered_wh = cover_wh([side.missed_wh for side in sides], spare_wh)
    return [side._replace(covered_wh=wh) for side, wh in zip(sides, covered_wh, strict=True)]


def _at_usual_price(buyers: _Side, sellers: _Side, spread: int) -> tuple[_Side, _Side]:
    """Return both sides as if their pools had traded at the median price, in which each home counts once."""
    sellers_margins = [margin for each in sellers.members for margin in pick(each.side, each.margin)]
    sellers_margins += [spread - margin for each in buyers.members for margin in pick(each.side, each.margin)]
    usual = sorted(sellers_margins)[(len(sellers_margins) - 1) // 2] if sellers_margins else 0

    return buyers.at_margin(spread - usual), sellers.at_margin(usual)


def _on_side(positions: Sequence[Position], sign: int) -> list[Position]:
    """Return the positions of one side. In an array, those of the other side become empty."""
    found = []
    for position in positions:
        is_on_side = position.side == sign
        if anywhere(is_on_side):
            found.append(Position(*(value * is_on_side for value in position)))
    return found


def _concealed(pool: list[Position]) -> list[Position]:
    """Return a pool's positions, or for a small pool, ones that follow from its total of kept energy.

    That energy is assigned to the highest margin first, so that the charges suffice whoever has kept it.
    """
    if total(abs(position.side) for position in pool) >= FEWEST_HOMES:
        return pool
    pool = [
        Position(*home)
        for position in pool
        for home in zip(*(pick(position.side, values) for values in position), strict=True)
    ]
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
        kept_wh=total(position.kept_wh for position in positions),
        missed_wh=total(position.missed_wh for position in positions),
        spare_wh=total(position.spare_wh for position in positions),
        kept_pico=total(position.kept_wh * position.margin for position in positions),
        missed_pico=total(position.missed_wh * position.margin for position in positions),
    )


def _surplus_wh(homes: Sequence[HomeSlot], pooled: Sequence[Position], sellers: _Side) -> int:
    """Return the unsold feed-in, without any that the difference to the pool's sum would reveal."""
    spare_wh = [greater(kept_wh(home.metered_wh, home.agreed_wh) - home.metered_wh, 0) for home in homes]
    others_wh = [wh * (position.side != SELLERS) for wh, position in zip(spare_wh, pooled, strict=True)]
    unsold_wh = total(spare_wh) - sellers.covered_wh
    if sellers.covered_wh and total(wh > 0 for wh in others_wh) < FEWEST_HOMES:
        return unsold_wh - total(others_wh)
    return unsold_wh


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
    for side in sides:
        deficit_pico -= side.pool.missed_pico - side.covered_wh * side.pool.missed_margin
        deficit_pico -= side.unpooled.missed_pico + side.undelivered(side.unpooled.kept_pico, short)
        unpooled_charges_pico += side.unpooled.missed_wh * spread - side.unpooled.missed_pico

    # 2. The failing pool pays the deficit, and at least the compensation that it has caused.
    caused_wh = min(failing.missed_wh - other.missed_wh, max(other.sign * short.missed_by_partners_wh, 0))
    compensation_pico = other.pool.kept_pico * caused_wh // max(other.kept_wh, 1)
    own_part_pico = compensation_pico * uncovered_wh // max(failing.missed_wh, 1)
    charges_pico = max(deficit_pico - unpooled_charges_pico, own_part_pico)
    terms = [_terms(side, charges_pico if side is failing else 0, spread) for side in sides]

    # 3. What is left over goes to the delivered energy.
    left_pico = max(charges_pico - deficit_pico, 0) + sum(map(_forfeited_pico, sides, terms))
    delivered_wh = [side.delivered_wh(short) for side in sides]
    limits = [spread, spread] if failing.usual_margin is None else [own.most_bonus(spread) for own in terms]
    bonus = _bonus(left_pico, delivered_wh, limits)
    buyers, sellers = (own._replace(bonus_nano_per_kwh=bonus) for own in terms)
    return _Settled(buyers, sellers, waived_pico // WH_PER_KWH if failing.sign == SELLERS else 0)


def _terms(side: _Side, charges_pico: int, spread: int) -> PoolTerms:
    """Return a pool's terms without the bonus. The premium for covered energy is added to the charges."""
    pool = side.pool
    premium = premium_of(pool.missed_margin, spread=spread)
    charge = divide_up(charges_pico + premium * side.covered_wh, max(pool.missed_wh, 1))
    if side.usual_margin is not None:
        charge = min(charge, spread - side.usual_margin)
    terms = PoolTerms(charge_nano_per_kwh=charge, usual_margin=side.usual_margin or 0)
    if not side.covered_wh:
        return terms
    gain = pool.missed_margin + premium
    return terms._replace(
        missed_wh=pool.missed_wh, spare_wh=pool.spare_wh, covered_wh=side.covered_wh, gain_nano_per_kwh=gain
    )


def _forfeited_pico(side: _Side, terms: PoolTerms) -> int:
    """Return what homes with an unusually good price forfeit beyond the common cost of a missed Wh."""
    if side.usual_margin is None:
        return 0
    missed_cost = terms.usual_margin + terms.charge_nano_per_kwh
    return total(home.missed_wh * greater(home.margin - missed_cost, 0) for home in side.members)


def _bonus(left_pico: int, delivered_wh: Sequence[int], limits: Sequence[int]) -> int:
    """Divide an amount equally over both pools' energy. Beyond one pool's limit, the other gets the rest."""
    (low, low_wh), (high, high_wh) = sorted(zip(limits, delivered_wh, strict=True))
    if not low_wh + high_wh:
        return 0
    equal = left_pico // (low_wh + high_wh)
    if equal <= low or not high_wh:
        return min(equal, low)
    return min((left_pico - low * low_wh) // high_wh, high)


def _pool_sums(slots: Sequence[PoolTerms]) -> PoolSums:
    missed, spare, covered, gain, charge, *_ = map(Int64Array, zip(*slots, strict=True))
    return PoolSums(
        missed_wh=missed,
        spare_wh=spare,
        covered_wh=covered,
        gain_nano_per_kwh=gain,
        charge_nano_per_kwh=charge,
    )
