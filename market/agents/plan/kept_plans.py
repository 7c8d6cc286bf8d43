"""Kept plans: a home shifts its plan by one slot, instead of solving anew, while its assumptions hold.

The assumptions are stored with the plan, so a restarted host keeps and renews the same plans.
"""

from collections.abc import Sequence
from itertools import accumulate
from operator import attrgetter, sub
from typing import Final, NamedTuple, TypeVar
from zlib import crc32

import msgspec
import numpy as np
from msgspec.structs import replace

from market.agents.forecast.outlook import BatchForecast
from market.agents.grid.envelopes import Envelopes
from market.agents.ledger import Exchange
from market.agents.store import Plan, PlanBasis
from market.homes.home import SlotTariff
from market.households.aliases import renewal_offset_s
from market.households.devices import DeviceState
from market.households.household import Household
from market.households.kinds import ENERGY_ROWS, KINDS, STATE_ROWS, has_loads
from market.units import WH_PER_KWH, to_wh

Number = TypeVar("Number", int, float)


class Tolerances(NamedTuple):
    """How far a home may deviate from its plan's assumptions before the plan is solved again.

    Attributes
    ----------
    age_s : interval at which a plan is renewed; each home's offset comes from its name
    need_wh : forecast use less sun, added up from now to any later slot; also the difference between
        the planned exchange in a slot and what the home has traded in its book
    stored_share : the battery's level, as a share of its capacity
    """

    age_s: int
    need_wh: int
    stored_share: float


STEERING: Final = Tolerances(age_s=3_600, need_wh=500, stored_share=0.1)
SHOWN: Final = Tolerances(age_s=4 * 3_600, need_wh=10_000, stored_share=0.5)
"""Tolerances for plans that control devices, and wider ones for plans that only pages and sessions read."""

INDOOR_K: Final = 0.1
OUTDOOR_K: Final = 1.0

CLEARED_SLOTS: Final = 5
"""Number of a plan's first slots whose books may clear without causing a new plan.

In quarter hours, this suffices for a gate closure of up to one hour.
"""

_SETTINGS_OF: Final = attrgetter(
    *(field for kind in KINDS for field in (kind.name, *kind.wish_fields)), "connection_kw"
)


def steers(home: Household, tariff: SlotTariff) -> bool:
    """Tell whether set points depend on the solver's plan: with a car, a heat pump or a peak charge."""
    return has_loads(home) or bool(tariff.peak_price_per_kw)


def bases_of(
    ahead: BatchForecast, tariffs: Sequence[SlotTariff], exchange: Exchange, envelopes: Envelopes
) -> list[PlanBasis | None]:
    """Return the assumptions of each home's plan as of now; None for one that must plan in every slot.

    A grid operator's limits on steered devices leave no tolerance.
    """
    aims_wh = exchange.aims_wh
    trades_wh = exchange.trades_wh
    slots = aims_wh.shape[1]
    exact = np.stack([aims_wh, trades_wh, *envelopes], axis=2, dtype=np.float64)
    but_last = exact[:, :-1].copy()
    but_first = exact[:, 1:].copy()
    stated = 0
    if exchange.kind == "peer-to-peer":
        but_last[:, :CLEARED_SLOTS, :2] = 0
        but_first[:, :CLEARED_SLOTS, :2] = 0
        stated = CLEARED_SLOTS + 1  # one more, for the plan's next shift
    on_ledger_wh = aims_wh - exchange.off_ledger_wh
    priced = {each: _digests(each, slots) for each in set(tariffs)}
    needs_wh = to_wh(ahead.load_kwh - ahead.sun_kwh).tolist()
    is_limited = envelopes.groups.sum(axis=1)
    found: list[PlanBasis | None] = []
    for row, (home, state, outlook) in enumerate(zip(ahead.homes, ahead.states, ahead.outlooks, strict=True)):
        if not home.is_flexible or (is_limited[row] and steers(home, tariffs[row])):
            found.append(None)
            continue
        setup = msgspec.json.encode((_SETTINGS_OF(home), state.car_is_plugged_in, outlook.outdoor_c is None))
        earlier, later = (crc32(setup, each) for each in priced[tariffs[row]])
        found.append(
            PlanBasis(
                made_s=outlook.starts.start,
                start=state,
                need_wh=needs_wh[row],
                outdoor_c=[] if outlook.outdoor_c is None else outlook.outdoor_c.round(1).tolist(),
                digest=crc32(but_last[row].data, earlier),
                next_digest=crc32(but_first[row].data, later),
                aims_wh=aims_wh[row, :stated].tolist(),
                trades_wh=on_ledger_wh[row, :stated].tolist(),
            )
        )
    return found


def _digests(tariff: SlotTariff, slots: int) -> tuple[int, int]:
    """Return checksums of the prices in all slots but the last, and in all but the first."""
    rows = tariff.energy_prices(slots), tariff.feed_in_prices(slots), tariff.neighbour_charges(slots)
    prices = np.stack(rows, axis=1)
    peak = crc32(np.array([tariff.peak_price_per_kw, tariff.peak_so_far_kw]).data)
    return crc32(prices[:-1].data, peak), crc32(prices[1:].data, peak)


def kept(
    plan: Plan | None, now: PlanBasis | None, home: Household, tariff: SlotTariff, *, slot_s: int
) -> Plan | None:
    """Return the last plan, shifted to begin in this slot, if its assumptions still hold; else None.

    A plan of this very slot is made again, so that doing a slot twice changes nothing.
    """
    if plan is None or plan.basis is None or now is None:
        return None
    basis, start_s = plan.basis, now.made_s
    within = STEERING if steers(home, tariff) else SHOWN
    offset_s = renewal_offset_s(home.home) % within.age_s
    is_young = (basis.made_s + offset_s) // within.age_s == (start_s + offset_s) // within.age_s
    if not is_young or basis.made_s >= start_s:
        return None
    if plan.from_s == start_s - slot_s:
        plan, basis = _shifted(plan, basis, now, slot_s)
        if _ends_with_new_peak(plan, tariff, slot_s):
            return None
    if (plan.from_s, basis.digest) != (start_s, now.digest):
        return None
    if not (_is_near(basis.start, now.start, home, within) and _forecasts_agree(basis, now, within)):
        return None
    return _with_new_trades(plan, basis, now, within)


def _ends_with_new_peak(plan: Plan, tariff: SlotTariff, slot_s: int) -> bool:
    """Tell whether the slot that a shift has added, in which the battery rests, would raise a charged peak.

    The control lets the home draw as much as its plan's highest slot, so it would give up today's peak too.
    """
    paid_wh = tariff.peak_so_far_kw * WH_PER_KWH * slot_s / 3600
    return bool(tariff.peak_price_per_kw) and plan.net_wh[-1] > max(paid_wh, *plan.net_wh[:-1])


def _with_new_trades(plan: Plan, basis: PlanBasis, now: PlanBasis, within: Tolerances) -> Plan | None:
    """Deduct the newly cleared trades from a plan; None if they are too far from the planned exchange."""
    if len(basis.aims_wh) != len(now.aims_wh):  # the kind of market has changed
        return None
    if max(map(abs, map(sub, now.aims_wh, basis.aims_wh)), default=0) > within.need_wh:
        return None
    if basis.trades_wh == now.trades_wh:
        return plan
    net_wh = list(plan.net_wh)
    for place, new_wh in enumerate(map(sub, now.trades_wh, basis.trades_wh)):
        net_wh[place] -= new_wh
    return replace(plan, net_wh=net_wh, basis=replace(basis, trades_wh=now.trades_wh))


def _shifted(plan: Plan, basis: PlanBasis, now: PlanBasis, slot_s: int) -> tuple[Plan, PlanBasis]:
    """Shift a plan by one slot. In the new last slot battery and car rest, and the temperature stays."""
    running_wh = sum(row[-1] for name in ENERGY_ROWS if (row := getattr(plan, name)))
    basis = PlanBasis(
        made_s=basis.made_s,
        start=plan.state_at(now.made_s, slot_s),
        need_wh=_shifted_row(basis.need_wh, now.need_wh[-1]),
        outdoor_c=basis.outdoor_c[1:] + now.outdoor_c[-1:],
        digest=basis.next_digest,
        next_digest=now.next_digest,
        aims_wh=basis.aims_wh[1:] + now.aims_wh[-1:],
        trades_wh=basis.trades_wh[1:] + now.trades_wh[-1:],
    )
    moved = replace(
        plan,
        from_s=now.made_s,
        net_wh=_shifted_row(plan.net_wh, now.need_wh[-1] + running_wh),
        steered_wh=_shifted_row(plan.steered_wh, running_wh),
        **{name: _shifted_row(getattr(plan, name)) for name in (*STATE_ROWS, *ENERGY_ROWS)},
        actions=[each for each in plan.actions if each.until_s > now.made_s],
        basis=basis,
    )
    return moved, basis


def _shifted_row(row: list[Number], last: Number | None = None) -> list[Number]:
    return row[1:] + (row[-1:] if last is None or not row else [last])


def _is_near(planned: DeviceState, state: DeviceState, home: Household, within: Tolerances) -> bool:
    """Return whether the devices are near their planned state. A car must match, or it could leave short."""
    capacity_wh = 0.0 if home.battery is None else home.battery.capacity_kwh * WH_PER_KWH
    if capacity_wh and abs(planned.stored_wh - state.stored_wh) > within.stored_share * capacity_wh:
        return False
    if home.car is not None and planned.car_wh != state.car_wh:
        return False
    if planned.is_cooling != state.is_cooling:
        return False
    if planned.indoor_c is None:
        return True
    return state.indoor_c is not None and abs(planned.indoor_c - state.indoor_c) <= INDOOR_K


def _forecasts_agree(basis: PlanBasis, now: PlanBasis, within: Tolerances) -> bool:
    if max(map(abs, accumulate(map(sub, now.need_wh, basis.need_wh)))) > within.need_wh:
        return False
    return max(map(abs, map(sub, now.outdoor_c, basis.outdoor_c)), default=0.0) <= OUTDOOR_K
