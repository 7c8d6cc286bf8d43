"""One home's optimisation problem in cvxpy: the readable reference that the fast solvers must match.

`program` compiles it into plain matrices for them.
"""

import warnings
from collections.abc import Mapping, Sequence
from typing import cast

import cvxpy as cp
import numpy as np
from cvxpy.atoms.atom import Atom

from market.homes.checks import FloatArray, SolveFailed
from market.homes.devices.device import Data, DeviceModel, spread
from market.homes.devices.loads_and_renewables import Renewable
from market.homes.envelope import Envelope
from market.homes.home import Home, Schedule
from market.homes.own_sun import OwnSun

CLARABEL_TIGHT = {"tol_gap_abs": 1e-11, "tol_gap_rel": 1e-11, "tol_feas": 1e-11}
"""Clarabel's default of 1e-8 is too coarse to check another solver to 1e-6."""

_NUMBER = int | float | np.ndarray


class HomeModel:
    """Problem EMP_i of Yang and Wang (2020); the trade x[t] is a variable (T,), kWh per slot, positive buys.

        minimise    F = sum pi_E[t] g[t] + sum pi_N[t] n[t] + pi_D (m - m0) - sum pi_FIT[t] f[t]
                        - sum pi_DR[t] r[t] + cost of the devices - income of the devices
        subject to  g[t] + x[t] = net demand of the devices      eqs (8), (10)
                    0 <= g[t] <= m h,  m0 <= m <= P_G            eqs (2), (3): m is the peak in kW
                    r[t] >= 0,  r[t] + g[t] <= B[t]              where demand response is paid for
                    n[t] >= 0,  n[t] >= x[t]                     bought from neighbours, where charged
                    |x[t]| <= trade limit, the devices' own constraints, those of `own_sun` and `envelope`

    A slot has h hours. g is the energy drawn from the grid, f the energy fed in, and r the reduction that
    demand response pays for.
    Demand is positive, supply negative; feed-in f never passes through the balance. m0 is the peak so far;
    where the meter's peak counts, g + x takes the place of g under it.
    Repairs: eq (8) counts P_IL among the variables, it is data; without the trade limit |x| is unbounded.

    Attributes
    ----------
    objective : F; `constraints` are all of them, `own_constraints` all but the trade limit
    balance : g + x - net demand, (T,); `balanced` is the constraint that makes it zero
    flow_kwh : import less export at the meter, (T,); a variable of the problem if the home has an envelope

    Parameters
    ----------
    data : what to state the home and its devices with, in place of `data_of(home)`
    """

    def __init__(self, home: Home, data: Sequence[Data] | None = None) -> None:
        self.home = home
        own, *of_devices = map(_as_constants, data_of(home)) if data is None else data
        setting, tariff = home.setting, home.tariff
        nothing = cp.Constant(np.zeros(setting.slots))
        self.parts = {
            device.name: device.state(setting, known)
            for device, known in zip(home.devices, of_devices, strict=True)
        }
        parts = self.parts.values()
        exports = (part.fed_in_kwh for part in parts if part.fed_in_kwh is not None)
        self.trade_kwh = cp.Variable(setting.slots, name="trade_kwh")
        self.grid_kwh = cp.Variable(setting.slots, name="grid_kwh")
        self.fed_in_kwh = sum(exports, start=nothing)
        self.device_costs = sum((part.cost for part in parts), start=nothing)
        self.reduced_kwh, taking_part = _reduced_draw(own, self.grid_kwh)
        self.service_incomes = {
            name: part.income for name, part in self.parts.items() if part.income.variables()
        }
        if "reward_per_kwh" in own:
            self.service_incomes["demand_response"] = cp.multiply(own["reward_per_kwh"], self.reduced_kwh)
        peak_kw = cp.Variable(name="peak_kw")
        draw_kwh = tariff.peak_draw(self.grid_kwh, self.trade_kwh)
        if "settled_kwh" in own:
            draw_kwh += own["settled_kwh"] - self.fed_in_kwh
        charges, buying = _charges_on_trades(own, self.trade_kwh)
        self.flow_kwh = cp.Variable(setting.slots, name="flow_kwh")
        penalty, enveloped = _within_envelope(own, self.parts, self.flow_kwh)
        self.objective = (
            own["energy_price_per_kwh"] @ self.grid_kwh
            + charges
            + penalty
            + own["peak_price_per_kw"] * peak_kw
            - own["peak_cost_so_far"]
            - own["feed_in_price_per_kwh"] @ self.fed_in_kwh
            + cp.sum(self.device_costs)
            - sum((cp.sum(income) for income in self.service_incomes.values()), start=cp.Constant(0.0))
        )
        self.balance = (
            self.grid_kwh + self.trade_kwh - sum((part.net_demand_kwh for part in parts), start=nothing)
        )
        limits: list[cp.Constraint] = [
            *taking_part,
            *buying,
            *_no_resale(own, self.parts),
            *enveloped,
            self.grid_kwh >= 0,
            draw_kwh <= peak_kw * setting.slot_h,
            peak_kw >= own["peak_so_far_kw"],
            peak_kw <= own["grid_limit_kw"],
            *(constraint for part in parts for constraint in part.constraints),
        ]
        limit_kwh = own["trade_limit_kwh"]
        self.balanced = self.balance == 0
        self.own_constraints: list[cp.Constraint] = [self.balanced, *limits]
        self.constraints = [*self.own_constraints, self.trade_kwh <= limit_kwh, self.trade_kwh >= -limit_kwh]

    def problem(self) -> cp.Problem:
        """Return the home's problem with the trade free and unpriced."""
        return cp.Problem(cp.Minimize(self.objective), self.constraints)

    def fixed_problem(self, trade_kwh: FloatArray) -> cp.Problem:
        """Return the problem with a fixed trade; zero gives the stand-alone cost of Yang and Wang (2020).

        The trade limit does not apply: it held when the trade was agreed, and a repair may move the trade
        slightly.
        """
        return cp.Problem(cp.Minimize(self.objective), [*self.own_constraints, self.trade_kwh == trade_kwh])

    def exchange_problem(self, rho: float) -> tuple[cp.Problem, cp.Parameter]:
        """Return min F(x) + (rho/2) ||x||^2 - q.x and its one changing parameter q (T,).

        With q = rho * anchor - price this is argmin F(x) + price.x + (rho/2) ||x - anchor||^2. The square is
        multiplied out because rho and anchor as two parameters of one product would not be DPP.
        """
        q = cp.Parameter(self.home.slots, name="q")
        trading = rho / 2 * cp.sum_squares(self.trade_kwh) - q @ self.trade_kwh
        return cp.Problem(cp.Minimize(self.objective + trading), self.constraints), q

    def schedule(self, home: Home | None = None, leaves: Mapping[int, FloatArray] | None = None) -> Schedule:
        """Return the solved variables as a `Schedule`.

        If another home built the model, pass `home`, and as `leaves` its variables and parameters by ID.
        """

        def read(expression: cp.Expression) -> FloatArray:
            if leaves is None:
                return value_of(expression)
            return np.array(_evaluate(expression, leaves), dtype=np.float64)

        home = home or self.home
        tariff, slots = home.tariff, home.slots
        grid_kwh = read(self.grid_kwh)
        fed_in_kwh = read(self.fed_in_kwh)
        trade_kwh = read(self.trade_kwh)
        device_costs = read(self.device_costs)
        draw_kwh = tariff.peak_draw(grid_kwh, trade_kwh)
        if home.settled_kwh is not None:
            draw_kwh = draw_kwh + home.settled_kwh - fed_in_kwh
        peak_kw = max(0.0, float(draw_kwh.max())) / (home.slot_s / 3600)
        peak_cost = tariff.peak_price_per_kw * max(0.0, peak_kw - tariff.peak_so_far_kw)
        energy_costs = tariff.energy_prices(slots) * grid_kwh + tariff.neighbour_charges(slots) * np.maximum(
            trade_kwh, 0.0
        )
        incomes = tariff.feed_in_prices(slots) * fed_in_kwh
        service_incomes = {name: read(income) for name, income in self.service_incomes.items()}
        service_costs = -sum(service_incomes.values(), start=np.zeros(slots))
        slot_costs = energy_costs - incomes + device_costs + service_costs
        return Schedule(
            home_id=home.home_id,
            trade_kwh=trade_kwh,
            grid_kwh=grid_kwh,
            fed_in_kwh=fed_in_kwh,
            reduced_kwh=read(self.reduced_kwh),
            peak_kw=peak_kw,
            objective=float(slot_costs.sum()) + peak_cost,
            energy_cost=float(energy_costs.sum()),
            peak_cost=peak_cost,
            fixed_cost=tariff.fixed_charge,
            feed_in_income=float(incomes.sum()),
            device_cost=float(device_costs.sum()),
            service_income=-float(service_costs.sum()),
            slot_costs=slot_costs,
            service_incomes=service_incomes,
            net_demand_kwh={name: read(part.net_demand_kwh) for name, part in self.parts.items()},
            devices={
                name: {label: read(entry) for label, entry in part.series.items()}
                for name, part in self.parts.items()
            },
        )


def data_of(home: Home) -> list[Data]:
    """Return the parameters of the home's problem: the home's own, then each device's."""
    tariff, response, slots = home.tariff, home.demand_response, home.slots
    charges = tariff.neighbour_charges(slots)
    charged = np.flatnonzero(charges)
    own = {
        "energy_price_per_kwh": tariff.energy_prices(slots),
        "feed_in_price_per_kwh": tariff.feed_in_prices(slots),
        "peak_price_per_kw": tariff.peak_price_per_kw,
        "peak_cost_so_far": tariff.peak_price_per_kw * tariff.peak_so_far_kw,
        "peak_so_far_kw": tariff.peak_so_far_kw,
        "grid_limit_kw": tariff.grid_limit_kw,
        "trade_limit_kwh": home.trade_limit_kwh,
        "charged_slots": tuple(charged.tolist()),
        "charge_per_kwh": charges[charged],
    }
    if response is not None:
        own |= {
            "reward_per_kwh": response.reward_per_kwh,
            "event_slots": tuple(response.event.tolist()),
            "baseline_kwh": response.baseline_kwh[response.event],
        }
    if home.settled_kwh is not None:
        own |= {"settled_kwh": home.settled_kwh}
    if home.own_sun is not None:
        own |= home.own_sun.data()
    if home.envelope is not None:
        suns = tuple(each.name for each in home.devices if isinstance(each, Renewable))
        own |= {**home.envelope.data(), "suns": suns, "all_sun_kwh": sun_of(home)}
    setting = home.setting
    return [own, *(device.data(setting) for device in home.devices)]


def sun_of(home: Home) -> FloatArray:
    """Return all that the home's panels and turbines can give, (T,), kWh per slot."""
    yields = (each.available_kwh for each in home.devices if isinstance(each, Renewable))
    return np.asarray(sum(yields, start=np.zeros(home.slots)))


def is_number(value: object) -> bool:
    """Tell whether a value is a number or array, and so becomes a parameter of a compiled problem."""
    return isinstance(value, _NUMBER) and not isinstance(value, bool)


def _as_constants(data: Data) -> Data:
    return {name: cp.Constant(value) if is_number(value) else value for name, value in data.items()}


def _charges_on_trades(own: Data, trade_kwh: cp.Variable) -> tuple[cp.Expression, list[cp.Constraint]]:
    """Return what is charged on energy bought from neighbours, $, and the constraints of that energy."""
    charged = list(own["charged_slots"])
    if not charged:
        return cp.Constant(0.0), []
    bought_kwh = cp.Variable(len(charged), name="bought_kwh")
    return own["charge_per_kwh"] @ bought_kwh, [bought_kwh >= 0, bought_kwh >= trade_kwh[charged]]


def _no_resale(own: Data, parts: Mapping[str, DeviceModel]) -> list[cp.Constraint]:
    """Return the constraints of `OwnSun`, if the home has them."""
    if "sun_devices" not in own:
        return []
    battery, steered = own["sun_devices"]
    steered_kwh = sum((parts[name].net_demand_kwh for name in steered), start=cp.Constant(0.0))
    return OwnSun.constraints(own, parts[battery].series["level_kwh"], steered_kwh)


def _within_envelope(
    own: Data, parts: Mapping[str, DeviceModel], flow_kwh: cp.Variable
) -> tuple[cp.Expression, list[cp.Constraint]]:
    """Return the cost and the constraints of `Envelope`, if the home has one."""
    if "suns" not in own:
        return cp.Constant(0.0), []
    demands = (part.net_demand_kwh for name, part in parts.items() if name not in own["suns"])
    penalty, bounds = Envelope.state(own, flow_kwh)
    return penalty, [flow_kwh == sum(demands, start=-own["all_sun_kwh"]), *bounds]


def _reduced_draw(own: Data, grid_kwh: cp.Variable) -> tuple[cp.Expression, list[cp.Constraint]]:
    """Return the paid reduction in an event's slots, (T,), and its constraints."""
    event = np.array(own.get("event_slots", ()), dtype=np.intp)
    if not event.size:
        return cp.Constant(np.zeros(grid_kwh.size)), []
    reduced = cp.Variable(event.size, name="reduced_kwh")
    bounds = [reduced >= 0, reduced + grid_kwh[event] <= own["baseline_kwh"]]
    return spread(reduced, event, grid_kwh.size), bounds


def value_of(expression: cp.Expression) -> FloatArray:
    """Return the value of a solved expression."""
    return np.array(expression.value, dtype=np.float64)


def _evaluate(expression: cp.Expression, leaves: Mapping[int, FloatArray]) -> object:
    """Evaluate an expression without storing values in it, which is quicker and lets threads share it."""
    if not expression.args:
        value = leaves.get(getattr(expression, "id", -1))
        return expression.value if value is None else value
    if 0 in expression.shape:
        return np.zeros(0)
    arguments = [_evaluate(each, leaves) for each in expression.args]
    return cast("Atom", expression).numeric(arguments)


def solve_with_clarabel(problem: cp.Problem, *, subject: str) -> float:
    """Solve tightly and return the optimum; raise `SolveFailed` unless Clarabel proves it."""
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", UserWarning)  # "may be inaccurate": the status below reports that
            problem.solve(solver=cp.CLARABEL, **CLARABEL_TIGHT)
    except cp.SolverError as failure:
        raise SolveFailed(engine="clarabel", status=str(failure), subject=subject) from failure
    if problem.status != cp.OPTIMAL:
        raise SolveFailed(engine="clarabel", status=problem.status, subject=subject)
    return float(problem.value)
