"""Solve the best trades of any number of homes, using a solver only for those with flexible devices.

A home that only uses and generates needs no solver. With use L and sun R in a slot, its trade x costs

    p max(L - R - x, 0) - f max(R - L + x, 0) + c max(x, 0),        x <= L,  |x| <= trade limit

at the tariff's prices p and f, and the charge c on neighbours' energy. That is convex with two kinks, so the
answer to a price is one of the three pieces' own answers, or a kink. Its flow is L - R whatever it trades.
"""

from collections.abc import Callable, Sequence
from functools import cached_property, partial

import numpy as np

from market.homes.checks import FloatArray
from market.homes.community_solver import CommunitySolver
from market.homes.devices.loads_and_renewables import MustRun, Renewable
from market.homes.flows import FlowSolver
from market.homes.home import Home
from market.homes.isolation import HOME_FAULTS, faults_of
from wattloom.processes import check_stop

BATCH = 100
"""Batch size for stand-alone plans: a home's solver takes half a megabyte."""


def is_fixed(home: Home) -> bool:
    """Tell whether a home has no flexible device, and a tariff under which its slots are independent.

    A peak at the meter is the same under every trade that the home can want.
    """
    tariff = home.tariff
    kinds = [type(each) for each in home.devices]
    return (
        kinds in ([MustRun], [MustRun, Renewable])
        and home.demand_response is None
        and home.envelope is None
        and (tariff.peak_at_meter or not tariff.peak_price_per_kw)
        and bool((tariff.energy_prices(home.slots) >= _surplus_prices(home)).all())
    )


def faults_alone(homes: Sequence[Home]) -> list[str]:
    """Return for each home why it has no plan without trade; "" if it has one."""

    def solve(some: Sequence[Home]) -> object:
        return FlowSolver(some).alone_kwh

    return faults_of(homes, solve)


def load_and_sun_kwh(home: Home) -> tuple[FloatArray, FloatArray]:
    """Return what a home must use, and what it can generate; (T,) each."""
    load_kwh, sun_kwh = np.zeros((2, home.slots))
    for device in home.devices:
        if isinstance(device, MustRun):
            load_kwh += device.load_kwh
        elif isinstance(device, Renewable):
            sun_kwh += device.available_kwh
    return load_kwh, sun_kwh


def _surplus_prices(home: Home) -> FloatArray:
    """Return what a spare kWh earns, (T,); nothing where the home would rather spill it."""
    prices = home.tariff.feed_in_prices(home.slots)
    must_feed_in = any(isinstance(each, Renewable) and not each.curtailable for each in home.devices)
    return prices if must_feed_in else np.maximum(prices, 0.0)


class FixedHomes:
    """Solves N inflexible homes (see `is_fixed`) in closed form; all arrays are (N, T).

    Attributes
    ----------
    flow_kwh : use less sun
    lower_kwh, upper_kwh : bounds of the trade
    buy_per_kwh, sell_per_kwh, charge_per_kwh : p, f and c
    """

    def __init__(self, homes: Sequence[Home], slots: int) -> None:
        arrays = np.zeros((6, len(homes), slots))
        for row, home in enumerate(homes):
            load_kwh, sun_kwh = load_and_sun_kwh(home)
            tariff = home.tariff
            limit_kwh = home.trade_limit_kwh
            upper_kwh = np.minimum(load_kwh, limit_kwh)
            lower_kwh = np.full(slots, -limit_kwh)
            if not tariff.peak_at_meter:  # what it sells beyond its sun comes through its connection
                lower_kwh = np.maximum(
                    lower_kwh, load_kwh - sun_kwh - tariff.grid_limit_kw * home.slot_s / 3600
                )
            prices = tariff.energy_prices(slots), _surplus_prices(home), tariff.neighbour_charges(slots)
            arrays[:, row] = load_kwh - sun_kwh, np.minimum(lower_kwh, upper_kwh), upper_kwh, *prices
        self.flow_kwh, self.lower_kwh, self.upper_kwh = arrays[:3]
        self.buy_per_kwh, self.sell_per_kwh, self.charge_per_kwh = arrays[3:]

    def solve_exchange(self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float) -> FloatArray:
        """Return each home's argmin F(x) + price.x + (rho/2) ||x - anchor||^2."""

        def answer(price_per_kwh: FloatArray) -> FloatArray:
            least, most = ((each - price_per_kwh) / rho for each in (self.sell_per_kwh, self.buy_per_kwh))
            return np.asarray(np.clip(self.flow_kwh, anchors_kwh + least, anchors_kwh + most))

        free_kwh = np.clip(0.0, answer(prices_per_kwh + self.charge_per_kwh), answer(prices_per_kwh))
        return np.asarray(np.clip(free_kwh, self.lower_kwh, self.upper_kwh))


class ManyHomes:
    """Solves N homes of T slots: inflexible ones in closed form, others by solver. Not thread-safe.

    With `failed`, a home whose answer to prices fails raises nothing. It is entered there with the reason,
    and from then on trades nothing, with the flow of devices at rest. For `uses_batches`, see
    `CommunitySolver`.

    Attributes
    ----------
    fixed_rows, steered_rows : the places of the homes in `fixed`, and of the others
    """

    def __init__(
        self, homes: Sequence[Home], *, failed: dict[str, str] | None = None, uses_batches: bool = True
    ) -> None:
        self.homes = tuple(homes)
        self._slots = homes[0].slots
        self._failed = failed
        self._trade_solver = partial(CommunitySolver.of, uses_batches=uses_batches)
        self._flow_solver = partial(FlowSolver, uses_batches=uses_batches)
        fixed = np.array([is_fixed(home) for home in homes])
        self.fixed_rows = np.flatnonzero(fixed)
        self.steered_rows = np.flatnonzero(~fixed)
        self.fixed = FixedHomes([homes[row] for row in self.fixed_rows.tolist()], self._slots)
        self._answering = self.steered_rows
        self._held = np.zeros((len(homes), 2 * self._slots))
        self._is_settled = False

    def hold(self, trade_kwh: FloatArray, flow_kwh: FloatArray, *, but: int) -> None:
        """Freeze homes' trades and flows at a plan (N, T), whatever the prices; call this before any solve.

        The fixed homes and `but` of the others, taken evenly, go on answering prices; with zero nobody does.
        """
        self._held = np.hstack([trade_kwh, flow_kwh])
        self._is_settled = not but
        count = min(but, self.steered_rows.size)
        self._answering = self.steered_rows[np.arange(count) * self.steered_rows.size // max(count, 1)]

    def solve_exchange(self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float) -> FloatArray:
        """Return trades (N, T) for prices (T,), as `CommunitySolver.solve_exchange` does."""
        trades = self._held[:, : self._slots].copy()
        fixed = self.fixed_rows
        rows = self._answering
        if not self._is_settled:
            trades[fixed] = self.fixed.solve_exchange(prices_per_kwh, anchors_kwh[fixed], rho)
        if rows.size:
            try:
                trades[rows] = self._trading.solve_exchange(prices_per_kwh, anchors_kwh[rows], rho)
            except HOME_FAULTS:
                if not self._leave_out(
                    lambda homes, at: self._trade_solver(homes).solve_exchange(
                        prices_per_kwh, anchors_kwh[at], rho
                    )
                ):
                    raise
                return self.solve_exchange(prices_per_kwh, anchors_kwh, rho)
        return trades

    def solve_with_flows(self, prices_per_kwh: FloatArray, anchors_kwh: FloatArray, rho: float) -> FloatArray:
        """Return trades and flows (N, 2 T), as `FlowSolver.solve_exchange` does."""
        found = self._held.copy()
        trade = (self.fixed_rows, slice(self._slots))
        rows = self._answering
        if not self._is_settled:
            found[trade] = self.fixed.solve_exchange(prices_per_kwh[trade], anchors_kwh[trade], rho)
            found[self.fixed_rows, self._slots :] = self.fixed.flow_kwh
        if rows.size:
            try:
                found[rows] = self._flowing.solve_exchange(prices_per_kwh[rows], anchors_kwh[rows], rho)
            except HOME_FAULTS:
                if not self._leave_out(
                    lambda homes, at: self._flow_solver(homes).solve_exchange(
                        prices_per_kwh[at], anchors_kwh[at], rho
                    )
                ):
                    raise
                return self.solve_with_flows(prices_per_kwh, anchors_kwh, rho)
        return found

    def _leave_out(self, solve: Callable[[list[Home], list[int]], object]) -> bool:
        """Exclude the homes on which `solve(homes, rows)` fails; return whether there were any."""
        if self._failed is None:
            return False
        rows: list[int] = self._answering.tolist()
        reasons = faults_of(rows, lambda some: solve([self.homes[row] for row in some], list(some)))
        for row, reason in zip(rows, reasons, strict=True):
            if reason:
                self._failed[self.homes[row].home_id] = reason
                self._held[row] = np.r_[
                    np.zeros(self._slots), np.subtract(*load_and_sun_kwh(self.homes[row]))
                ]
        self._answering = self._answering[[not each for each in reasons]]
        for solver in ("_trading", "_flowing"):
            vars(self).pop(solver, None)
        return any(reasons)

    @cached_property
    def alone_kwh(self) -> FloatArray:
        """The flows of the homes' plans without trade, (N, T); `SolveFailed` if a home has no plan at all."""
        flows = np.empty((len(self.homes), self._slots))
        flows[self.fixed_rows] = self.fixed.flow_kwh
        for first in range(0, self.steered_rows.size, BATCH):
            check_stop()
            rows = self.steered_rows[first : first + BATCH]
            flows[rows] = self._flow_solver([self.homes[row] for row in rows]).alone_kwh
        return flows

    @cached_property
    def _trading(self) -> CommunitySolver:
        return self._trade_solver([self.homes[row] for row in self._answering])

    @cached_property
    def _flowing(self) -> FlowSolver:
        return self._flow_solver([self.homes[row] for row in self._answering])
