"""The scenarios and limits from which the levels of many batteries are computed in one batch."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import numpy as np

from market.agents.control.alone_battery import Follower
from market.agents.control.expected_price import ExpectedPrice
from market.agents.control.levels import Horizon, HorizonPrices, Levels, Step, levels_alone, levels_of
from market.agents.control.peak_rule import Habit
from market.agents.control.risk import possible_days_kwh
from market.agents.forecast.community import UsualFlow
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import Obligation
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.households.household import HomeBattery, Household
from market.local_time import Ints
from market.tariffs.times import Bools
from market.units import WH_PER_KWH

ERRORS: Final = np.array([-0.5, 0.0, 0.5])
"""Relative errors of the net load in three scenarios. Levels at neighbours' prices are for their mean."""

LIMIT_ERROR: Final = 0.15
"""The largest relative error of the net load for which a battery buys energy to stay in its envelope.

An envelope is shared out for the forecast. On a much darker day only a full battery could keep it, and to
prepare for such a day every night would cost the family more than its battery saves.
"""

BELOW_EXPORT_LIMIT_W: Final = 200.0
"""Distance that a battery keeps from the export limit. At the limit, no sensor shows what is curtailed."""

TAPER_H: Final = 1 / 3
"""The guard allows only a discharge that could go on for up to this long without reaching the reserve.

A battery with just enough energy would therefore miss the end of a peak, and raise the month's peak each day.
"""

SHAVED_W: Final = 10.0
"""A forecast that exceeds the peak by less than this differs only by rounding."""

EXPORT_SHARE: Final = 0.4
"""Share of its home's solar energy that a battery expects to give to neighbours in each later slot."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BatteryBatch:
    """The forecasts and limits of N homes over H slots. Homes without a battery are skipped.

    Attributes
    ----------
    net_kwh, need_kwh : (N, H), load less sun, without and with the planned car and heat pump
    sun_kwh : (N, H), the forecast of sun
    peaks_w : the highest draw that each home's devices may cause
    allowed : by row, what the peak rule allows a battery
    following : by row, the batteries that follow the live balance

    The other attributes are parameters of `targets_of`.
    """

    homes: Sequence[Household]
    plans: Sequence[SolvedPlan]
    prices: Sequence[HorizonPrices]
    net_kwh: FloatArray
    need_kwh: FloatArray
    sun_kwh: FloatArray
    aims_wh: Ints
    trades_wh: Ints
    peaks_w: Sequence[float]
    envelopes: Envelopes
    obligations: Sequence[Obligation | None]
    allowed: Mapping[int, Habit]
    following: Mapping[int, Follower]
    usual: UsualFlow | None
    book_levels: FloatArray | None
    may_resell: bool
    slot_h: float

    def find_levels(
        self, pooled: Sequence[int]
    ) -> tuple[dict[int, tuple[list[Levels], list[Step]]], dict[int, tuple[Levels, Levels]]]:
        """Return each battery's levels by row, and for the rows in `pooled` those without the community."""
        by_row = {row: home.battery for row, home in enumerate(self.homes) if home.battery is not None}
        if not by_row:
            return {}, {}
        rows = list(by_row)
        batteries = list(by_row.values())
        prices = [self.prices[row] for row in rows]
        plans = [self.plans[row] for row in rows]
        follows = np.isin(rows, list(self.following))
        expected = self._expected_price(rows, follows)
        export_kwh = _export_kwh(batteries, plans, self.need_kwh[rows], may_resell=self.may_resell)

        net_kwh = self.net_kwh[rows]
        errors_kwh = ERRORS[:, None, None] * np.abs(net_kwh)
        scenarios = self._horizon(rows, expected, export_kwh, errors_kwh, limit_error=ERRORS.max())
        day_errors_kwh = possible_days_kwh(net_kwh, self.sun_kwh[rows]) - net_kwh
        other_days = self._horizon(rows, expected, export_kwh, day_errors_kwh, limit_error=LIMIT_ERROR)

        found = levels_of(batteries, prices, scenarios, other_days, slot_h=self.slot_h, follows=follows)
        levels = dict(zip(rows, found, strict=True))
        if not pooled:
            return levels, {}
        alone = dict(zip(rows, levels_alone(batteries, prices, other_days, slot_h=self.slot_h), strict=True))
        return levels, {row: alone[row] for row in pooled}

    def _expected_price(self, rows: list[int], follows: Bools) -> ExpectedPrice:
        """Return the price between neighbours that these homes expect, in order books or by sharing."""
        aims_kwh = self.aims_wh[rows] / WH_PER_KWH
        trades_kwh = self.trades_wh[rows] / WH_PER_KWH
        if self.book_levels is not None:
            owners = [self.homes[row] for row in rows]
            return ExpectedPrice.in_books(
                aims_kwh, trades_kwh, self.book_levels, homes=owners, slot_h=self.slot_h
            )
        flow = self.usual
        if flow is not None:
            excess_w = np.array([[self.following.get(row, Follower()).excess_w] for row in rows])
            flow = flow._replace(mean_kwh=flow.mean_kwh + excess_w * self.slot_h / WH_PER_KWH)
        return ExpectedPrice.of(aims_kwh, trades_kwh, flow, follows=follows)

    def _horizon(
        self,
        rows: list[int],
        expected: ExpectedPrice,
        export_kwh: FloatArray,
        errors_kwh: FloatArray,
        *,
        limit_error: float,
    ) -> Horizon:
        """Return one scenario for each forecast error; envelopes count errors only up to `limit_error`."""
        need_kwh = self.need_kwh[rows]
        slots = need_kwh.shape[1]
        largest_kwh = limit_error * np.abs(self.net_kwh[rows])
        limited_kwh = need_kwh + np.clip(errors_kwh, -largest_kwh, largest_kwh)
        least_kwh, most_kwh = _left_to_battery(self.envelopes.of(rows), need_kwh, limited_kwh)
        peaks_w = np.array([[self.peaks_w[row]] for row in rows])
        below_peak_kwh = peaks_w * self.slot_h / WH_PER_KWH - need_kwh
        export_limits_w = np.array([[battery_export_limit_w(self.homes[row])] for row in rows])
        unlimited = Habit(np.full(slots, np.inf), *np.zeros((2, slots)))
        peak_rules = np.array([self.allowed.get(row, unlimited) for row in rows])
        promised_wh = _held_wh([self.obligations[row] for row in rows], slots)
        return Horizon(
            need_kwh=need_kwh + errors_kwh,
            least_kwh=least_kwh,
            most_kwh=np.minimum(most_kwh, below_peak_kwh),
            export_kwh=np.where(expected.is_learned, export_kwh, np.inf),
            export_limit_kwh=export_limits_w * self.slot_h / WH_PER_KWH,
            held_wh=promised_wh + self._peak_margins_wh(rows, -below_peak_kwh),
            expected=expected,
            peak=Habit(*peak_rules.swapaxes(0, 1)),
        )

    def _peak_margins_wh(self, rows: list[int], above_peak_kwh: FloatArray) -> FloatArray:
        """Return what each battery must still hold after a slot in which it shaves a charged peak, (N, H)."""
        margins_wh = np.zeros_like(above_peak_kwh)
        for place, row in enumerate(rows):
            home = self.homes[row]
            if home.battery is not None and self.peaks_w[row] < 1_000 * home.connection_kw:
                shaved_w = WH_PER_KWH * above_peak_kwh[place] / self.slot_h
                allowed_w = shaved_w + 100 * home.battery.power_kw  # the guard rounds down to a tenth
                margins_wh[place] = (shaved_w > SHAVED_W) * allowed_w * TAPER_H / home.battery.efficiency
        return margins_wh


def _export_kwh(
    batteries: Sequence[HomeBattery], plans: Sequence[SolvedPlan], need_kwh: FloatArray, *, may_resell: bool
) -> FloatArray:
    """Return what each battery can count on sending through the meter in each slot, (N, H)."""
    specs = [(each.efficiency, each.capacity_kwh, not each.has_modes_only) for each in batteries]
    efficiency, capacity_kwh, takes_power = np.array(specs).T[:, :, None]
    if may_resell:
        return np.asarray(takes_power * capacity_kwh + 0 * need_kwh)
    spare_kwh = efficiency * np.maximum(-need_kwh, 0.0)
    start_kwh = np.array([[each.start.own_sun_wh] for each in plans]) / WH_PER_KWH
    own_sun_kwh = np.minimum(start_kwh + spare_kwh.cumsum(axis=1) - spare_kwh, capacity_kwh)
    return np.asarray(takes_power * EXPORT_SHARE * efficiency * own_sun_kwh)


def battery_export_limit_w(home: Household) -> float:
    """Return the export that a battery stays below by charging; infinite without a limit."""
    return max(home.export_limit_w - BELOW_EXPORT_LIMIT_W, 0.0)


def _held_wh(obligations: Sequence[Obligation | None], slots: int) -> FloatArray:
    """Return the energy that each battery holds back for promises, (N, H)."""
    held_wh = np.zeros((len(obligations), slots))
    for row, obligation in enumerate(obligations):
        if obligation is not None:
            held_wh[row] = obligation.held_wh
    return held_wh


def _left_to_battery(
    envelope: Envelopes, need_kwh: FloatArray, scenarios_kwh: FloatArray
) -> tuple[FloatArray, FloatArray]:
    """Return the range of energy that a battery may take within an envelope, (scenarios, N, H) each."""
    lower_kwh, upper_kwh = envelope.lower_wh / WH_PER_KWH, envelope.upper_wh / WH_PER_KWH
    most_kwh = np.where(envelope.groups, upper_kwh - scenarios_kwh, np.maximum(upper_kwh - need_kwh, 0.0))
    return lower_kwh - scenarios_kwh, most_kwh
