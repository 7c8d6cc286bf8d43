"""Forecasts for N homes with only a meter, computed together from arrays of their past days.

The results equal those of each home's own agent, but need no agent, household or store.
"""

from collections.abc import Sequence
from datetime import tzinfo
from typing import Any, Final, TypeVar

import numpy as np
import numpy.typing as npt

from market.agents.forecast.forecasts import by_clock, by_utc, profile_of
from market.homes.checks import FloatArray
from market.local_time import Bools, Ints
from market.units import WH_PER_KWH

FEWEST_SCENARIOS: Final = 3
"""An agent that has fewer scenarios places no orders."""

PROFILES_TOGETHER: Final = 128
"""The number of homes whose profiles are computed at once; they then fit into the processor's cache."""

Energy = TypeVar("Energy", bound=npt.NDArray[Any])


def within_connection(net_wh: Ints, connection_kw: FloatArray | float, slot_s: int) -> Ints:
    """Clip meter readings to the grid connection limit.

    A load above that limit has no plan, so one wrong file would end the session of all homes.
    """
    limit_wh = np.asarray(connection_kw * WH_PER_KWH).astype(np.int64) * slot_s // 3_600
    return np.minimum(np.maximum(net_wh, -limit_wh), limit_wh)


def use_and_sun(net: Energy) -> tuple[Energy, Energy]:
    """Treat a meter's import as use, and its export as generation."""
    return np.maximum(net, 0), np.maximum(-net, 0)


class MeterDay:
    """One past day of N homes. Keep it for the week in which forecasts use it; a reading takes four bytes.

    Parameters
    ----------
    net_wh : (N, T), import less export
    is_known : (N, T), or (N, 1) for whole days; False for a missing or estimated reading
    connection_kw : (N,), the grid connection limits
    """

    def __init__(
        self, slots: range, zone: tzinfo, net_wh: Ints, *, is_known: Bools, connection_kw: FloatArray
    ) -> None:
        self.slots = slots
        self.zone = zone
        # A row for each slot, because orders read one slot of all homes. Whole Wh are exact in 32 bits.
        self.net_wh = within_connection(net_wh.T, connection_kw, slots.step).astype(np.float32, order="C")
        np.copyto(self.net_wh, np.nan, where=~is_known.T)
        self.has_gaps = np.isnan(self.net_wh).any(axis=0)
        self.has_sun = (self.net_wh < 0).any(axis=0)
        self._by_clock = {time: place for place, time in enumerate(by_clock(slots, zone).tolist())}
        self._by_utc = {time: place for place, time in enumerate(by_utc(slots, zone).tolist())}

    def need_wh(self, start_s: int) -> FloatArray | float:
        """Return use less generation at the time of day of a later slot, (N,); NaN where it is unknown."""
        slot = range(start_s, start_s + self.slots.step, self.slots.step)
        use_place = self._by_clock.get(by_clock(slot, self.zone)[0])
        sun_place = self._by_utc.get(by_utc(slot, self.zone)[0])
        if use_place is None or sun_place is None:  # the clocks changed on this day
            return np.nan
        # The kWh are rounded to 32 bits, as in `ForecastProfile.past_kwh`.
        net_kwh = self.net_wh[use_place] / WH_PER_KWH
        if sun_place == use_place:
            return np.asarray(WH_PER_KWH * net_kwh.astype(float))
        use_kwh, _ = use_and_sun(net_kwh)
        _, sun_kwh = use_and_sun(self.net_wh[sun_place] / WH_PER_KWH)
        return np.asarray(WH_PER_KWH * (use_kwh.astype(float) - sun_kwh))

    def energy_kwh(self, homes: Ints) -> tuple[FloatArray, FloatArray]:
        """Return the use and generation of the homes in these rows, (n, T) each."""
        return use_and_sun(self.net_wh[:, homes].T.astype(float, order="C") / WH_PER_KWH)


def scenarios_wh(days: Sequence[MeterDay], start_s: int) -> FloatArray:
    """Return each home's equally likely needs in the slot from `start_s`, (N, D), for `orders_of`.

    `days` are those of the last `LOAD_DAYS` whose readings have arrived; there must be at least one.
    An unknown value is NaN, and so are all values of a home that has too few.
    """
    found_wh = np.empty((len(days), days[0].net_wh.shape[1]))
    for row_wh, day in zip(found_wh, days, strict=True):
        row_wh[:] = day.need_wh(start_s)
    return np.ascontiguousarray(if_enough(found_wh.T))


def if_enough(needs_wh: FloatArray) -> FloatArray:
    """Return homes' scenarios, (N, D), with only NaN for each home that has too few."""
    is_enough = np.isfinite(needs_wh).sum(axis=1, keepdims=True) >= FEWEST_SCENARIOS
    return np.where(is_enough, needs_wh, np.nan)


def expected_kwh(days: Sequence[MeterDay], slots: range, homes: Ints) -> tuple[FloatArray, FloatArray]:
    """Return the use and generation, (n, T) each, that the homes in these rows tell a day's session.

    `days` are the last days before the session, with the newest last.
    """
    return profile_of({day.slots: day.energy_kwh(homes) for day in days}, days[0].zone).at(slots)


def expected_sums_kwh(days: Sequence[MeterDay], slots: range, starts: Ints) -> tuple[FloatArray, FloatArray]:
    """Return the sums of `expected_kwh` over G groups of homes that begin at the rows `starts`, (G, T) each.

    Use is a weighted mean of the days, so the homes that have neither gaps nor sun count as one large home.
    """
    is_single = np.any([day.has_gaps | day.has_sun for day in days], axis=0)
    summed_kwh = {}
    for day in days:
        use_wh = np.add.reduceat(np.where(is_single, 0, day.net_wh), starts, axis=1, dtype=float).T
        summed_kwh[day.slots] = use_wh / WH_PER_KWH, np.zeros_like(use_wh)
    load_kwh, sun_kwh = profile_of(summed_kwh, days[0].zone).at(slots)
    single = np.flatnonzero(is_single)
    for first in range(0, len(single), PROFILES_TOGETHER):
        homes = single[first : first + PROFILES_TOGETHER]
        groups, firsts = np.unique(np.searchsorted(starts, homes, side="right") - 1, return_index=True)
        loads_kwh, suns_kwh = expected_kwh(days, slots, homes)
        load_kwh[groups] += np.add.reduceat(loads_kwh, firsts)
        sun_kwh[groups] += np.add.reduceat(suns_kwh, firsts)
    return load_kwh, sun_kwh
