"""Choose the power to promise for an event: the most profitable one that the devices can deliver.

The agent plans the day without the event, and again for each of a few powers, with more use and less sun than
it expects. A power counts if its plan keeps the promise, and leaves rooms, car and the grid's limits as well
off as the plan without it. So comfort is never sold.
"""

from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from chaincode.services import delivery
from market.agents.forecast.outlook import BatchForecast
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.promises import MORE_USE, AgentPromise, Obligation, PromiseVerdict, obligation_of
from market.agents.kinds.planners import PLANNERS
from market.agents.ledger import Exchange
from market.agents.plan.planning import plan_on
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.households.devices import DeviceState
from market.households.household import Household
from market.local_time import Ints
from market.units import NANO, WH_PER_KWH

LESS_SUN, LESS_SUN_BEFORE = 0.5, 0.75
"""Safety factors on the solar forecast: during the event, and before it."""

POWERS: Final = 6
"""Number of power levels to try, from the programme's minimum to the home's maximum."""

SAME_WH = 10


class PromiseCandidate(NamedTuple):
    """One home's promise for the event being weighed, and its promises for other events."""

    promise: AgentPromise
    others: Sequence[AgentPromise]


class _Trial(NamedTuple):
    """One power to try for the home in `row`, and the obligation from it and the home's other promises."""

    row: int
    promise: AgentPromise
    obligation: Obligation | None


def weigh(
    candidates: Sequence[PromiseCandidate],
    tariffs: Sequence[SlotTariff],
    forecast: BatchForecast,
    exchange: Exchange,
    starts: range,
    *,
    may_resell: bool,
    uses_batches: bool,
) -> list[AgentPromise]:
    """Evaluate one event for N homes, and return their promises with the best power as `weighed_w`.

    A promise that is already firm keeps its power, and only gets its battery reserve.
    """
    planner = _TrialPlanner(
        candidates, tariffs, forecast, exchange, starts, may_resell=may_resell, uses_batches=uses_batches
    )
    promises = [each.promise for each in candidates]

    # 1. Plan each home without the event: the reference for cost and comfort.
    without = planner.solve(
        [planner.trial(row, replace(each, power_w=0)) for row, each in enumerate(promises)]
    )
    if starts.start >= planner.event.gate_s:
        return [
            _firm(planner.with_battery_reserve(row, each, without[row])[0])
            for row, each in enumerate(promises)
        ]

    # 2. Plan it again for each power that its battery could back.
    trials = [trial for row, plan in enumerate(without) for trial in planner.feasible_trials(row, plan)]
    plans = planner.solve(trials)

    # 3. Price the powers that are delivered without harm, and take each home's most profitable one.
    options: list[list[AgentPromise]] = [[] for _ in candidates]
    for trial, planned in zip(trials, plans, strict=True):
        if (option := planner.priced(trial, planned, without[trial.row])) is not None:
            options[trial.row].append(option)
    return [_best(promise, own) for promise, own in zip(promises, options, strict=True)]


class _TrialPlanner:
    """Plans N homes around one event, with a cautious forecast: more load and less sun than expected."""

    def __init__(
        self,
        candidates: Sequence[PromiseCandidate],
        tariffs: Sequence[SlotTariff],
        forecast: BatchForecast,
        exchange: Exchange,
        starts: range,
        *,
        may_resell: bool,
        uses_batches: bool,
    ) -> None:
        self.event = event = candidates[0].promise.event
        self._candidates = candidates
        self._forecast = forecast
        self._starts = starts
        self._tariffs = tariffs
        self._may_resell = may_resell
        self._aims_wh = exchange.aims_wh
        self._uses_batches = uses_batches
        self._envelopes = exchange.envelopes or Envelopes.wide(len(candidates), len(starts))
        starts_s = np.array(starts)
        during, before = (starts_s >= event.start_s) & (starts_s < event.end_s), starts_s < event.start_s
        self._load_kwh = forecast.load_kwh * np.where(during, MORE_USE, 1.0)
        self._sun_kwh = forecast.sun_kwh * np.select([during, before], [LESS_SUN, LESS_SUN_BEFORE], 1.0)
        self._cautious_wh = WH_PER_KWH * (self._load_kwh - self._sun_kwh)
        self._usual_wh = WH_PER_KWH * (forecast.load_kwh - forecast.sun_kwh)

    def trial(self, row: int, promise: AgentPromise) -> _Trial:
        """Return a `_Trial` that combines this promise with the home's other promises."""
        promises, battery = [*self._candidates[row].others, promise], self._forecast.homes[row].battery
        return _Trial(row, promise, obligation_of(promises, self._starts, battery, self._usual_wh[row]))

    def feasible_trials(self, row: int, without: SolvedPlan) -> Iterator[_Trial]:
        """Yield a trial for each power level whose battery reserve is feasible, the lowest first."""
        promise = self._candidates[row].promise
        # Nobody knows when reserve is called, so car and heat pump cannot plan around it.
        fixed_plan = without if promise.is_reserve else None
        for power_w in _powers_w(self.event.terms.least_w, promise.most_w):
            tried, is_feasible = self.with_battery_reserve(row, replace(promise, power_w=power_w), fixed_plan)
            if is_feasible:
                yield self.trial(row, tried)

    def solve(self, trials: Sequence[_Trial]) -> list[SolvedPlan]:
        """Return the plan of each trial, solved in one batch."""
        rows = [each.row for each in trials]
        forecast = self._forecast
        return plan_on(
            [forecast.homes[row] for row in rows],
            [self._tariffs[row] for row in rows],
            [forecast.outlooks[row] for row in rows],
            load_kwh=self._load_kwh[rows],
            sun_kwh=self._sun_kwh[rows],
            trades_wh=self._aims_wh[rows],
            states=[forecast.states[row] for row in rows],
            resale=self._may_resell,
            envelopes=self._envelopes.of(rows),
            obligations=[each.obligation for each in trials],
            uses_batches=self._uses_batches,
        )

    def priced(self, trial: _Trial, planned: SolvedPlan, without: SolvedPlan) -> AgentPromise | None:
        """Return a trial's promise with its earnings and costs; None if its plan fails or does harm."""
        row, promise, obligation = trial
        home, tariff, aims_wh = self._forecast.homes[row], self._tariffs[row], self._aims_wh[row]
        flow_wh, flow_without_wh = (np.array(each.beyond_wh) + aims_wh for each in (planned, without))
        if not _delivers(obligation, planned, flow_wh, home):
            return None
        if not _does_no_harm(planned, without, (flow_wh, flow_without_wh), home, self._envelopes.of(row)):
            return None
        cost = _cost(planned, flow_wh, aims_wh, home, tariff, self._starts)
        cost_without = _cost(without, flow_without_wh, aims_wh, home, tariff, self._starts)
        costs_nano = max(round((cost - cost_without) * 10_000), 0) * NANO // 10_000
        asked_wh = delivery.asked_wh(self.event, promise.power_w)
        earns_nano = delivery.due(self.event, promise.power_w, asked_wh)[0]
        if not promise.is_reserve:  # only now is it known when car and heat pump will run
            promise, _ = self.with_battery_reserve(row, promise, planned)
        return replace(promise, earns_nano=earns_nano, costs_nano=costs_nano)

    def with_battery_reserve(
        self, row: int, promise: AgentPromise, planned: SolvedPlan | None
    ) -> tuple[AgentPromise, bool]:
        """Size the battery reserve for the cautious load, plus car and heat pump as `planned` runs them."""
        steered_wh = planned.steered_wh if planned else []
        need_wh = self._cautious_wh[row] + np.array(steered_wh or 0)
        home, state = self._forecast.homes[row], self._forecast.states[row]
        return _with_battery_reserve(
            promise, home, state, self._starts, need_wh, self._usual_wh[row], may_resell=self._may_resell
        )


def _firm(promise: AgentPromise) -> AgentPromise:
    """Update the evaluation of a promise that became firm at a different power than the agent had chosen."""
    event, power_w = promise.event, promise.power_w
    if promise.verdict is PromiseVerdict.NOT_WEIGHED or promise.weighed_w < power_w:
        return replace(promise, verdict=PromiseVerdict.TOO_LATE, weighed_w=power_w)
    return replace(
        promise,
        verdict=PromiseVerdict.ALL,
        weighed_w=power_w,
        earns_nano=delivery.due(event, power_w, delivery.asked_wh(event, power_w)).earned_nano,
        costs_nano=promise.costs_nano * power_w // max(promise.weighed_w, 1),
    )


def _powers_w(least_w: int, most_w: int) -> list[int]:
    between = (int(round(each, -2)) for each in np.geomspace(least_w, most_w, POWERS)[1:-1])
    return sorted({least_w, most_w, *(each for each in between if least_w < each < most_w)})


def _best(promise: AgentPromise, options: Sequence[AgentPromise]) -> AgentPromise:
    """Return the most profitable option, with `power_w` as on the ledger. `options` ascend by power."""
    if not options:
        return promise.declined(PromiseVerdict.DEVICES_LIMIT)
    best = max(options, key=lambda each: each.earns_nano - each.costs_nano)
    if best.earns_nano <= best.costs_nano:
        unpaid = promise.declined(PromiseVerdict.COST_LIMIT)
        return replace(unpaid, earns_nano=best.earns_nano, costs_nano=best.costs_nano)
    limit = PromiseVerdict.DEVICES_LIMIT if best is options[-1] else PromiseVerdict.COST_LIMIT
    verdict = PromiseVerdict.ALL if best.power_w == promise.most_w else limit
    return replace(best, verdict=verdict, power_w=promise.power_w, weighed_w=best.power_w)


def _with_battery_reserve(
    promise: AgentPromise,
    home: Household,
    state: DeviceState,
    starts: range,
    need_wh: FloatArray,
    usual_wh: FloatArray,
    *,
    may_resell: bool,
) -> tuple[AgentPromise, bool]:
    """Return the promise with the battery energy that the worst calls need, and whether that is feasible.

    Parameters
    ----------
    need_wh, usual_wh : (H,), what the meter would show without the battery, and expected use less sun
    """
    event, battery = promise.event, home.battery
    if battery is None:
        return promise, not promise.is_reserve
    first, end = ((at_s - starts.start) // starts.step for at_s in (event.start_s, event.end_s))
    places = np.arange(max(first, 0), end)
    most_wh = np.array(promise.baseline_wh, dtype=np.float64)[places - first]
    if promise.is_reserve:  # in the slot before a call the meter shows zero, or the spare sun
        most_wh = np.minimum(most_wh, np.minimum(usual_wh[np.maximum(places - 1, 0)], 0.0))
    most_wh -= promise.slot_wh
    can_reach = not battery.has_modes_only or (not promise.is_reserve and most_wh.min() >= 0)
    if battery.has_modes_only:  # it brings the meter to zero: no lower, and not only part of the way
        most_wh = np.zeros_like(most_wh)
    given_wh, exported_wh = (
        np.sort(np.maximum(each - most_wh, 0.0))[-(promise.longest_s // starts.step) :]
        for each in (need_wh[places], np.minimum(need_wh[places], 0.0))
    )
    hold_wh = round(given_wh.sum() / battery.efficiency)
    own_sun_wh = 0 if may_resell else round(exported_wh.sum() / battery.efficiency)
    most_slot_wh = battery.power_kw * WH_PER_KWH * starts.step / 3600
    spare_wh = LESS_SUN_BEFORE * np.clip(-usual_wh[: max(first, 0)], 0.0, most_slot_wh).sum()
    fits = given_wh.max() <= most_slot_wh and own_sun_wh <= state.own_sun_wh + spare_wh * battery.efficiency
    return replace(promise, hold_wh=hold_wh, own_sun_wh=own_sun_wh), bool(fits and can_reach)


def _delivers(obligation: Obligation | None, planned: SolvedPlan, flow_wh: Ints, home: Household) -> bool:
    """Return whether a plan delivers in all calls, and holds back the energy for later ones."""
    if planned.failure or obligation is None:
        return False
    is_called = np.isfinite(obligation.most_wh)
    if (flow_wh - obligation.most_wh)[is_called].sum() > SAME_WH:
        return False
    reserve_wh = WH_PER_KWH * home.battery.capacity_kwh * home.battery.reserve_share if home.battery else 0.0
    lacks_wh = reserve_wh + obligation.held_wh - planned.stored_wh
    return not (lacks_wh[obligation.held_wh > 0] > SAME_WH).any()


def _does_no_harm(
    planned: SolvedPlan, without: SolvedPlan, flows_wh: Sequence[Ints], home: Household, envelope: Envelopes
) -> bool:
    """Return whether rooms, car and grid limits fare as well with the promise as without it."""
    beyond_wh = [
        np.maximum(np.maximum(each - envelope.upper_wh, envelope.lower_wh - each), 0.0)[envelope.groups != 0]
        for each in flows_wh
    ]
    if beyond_wh[0].sum() > beyond_wh[1].sum() + SAME_WH:
        return False
    return all(each.fares_as_well(home, planned, without) for each in PLANNERS.values())


def _cost(
    planned: SolvedPlan, flow_wh: Ints, aims_wh: Ints, home: Household, tariff: SlotTariff, starts: range
) -> float:
    """Return what a plan costs: energy at the meter, peak and wear, less the planned rebate."""
    slots = len(starts)
    flow_kwh = flow_wh / WH_PER_KWH
    aims_kwh = aims_wh / WH_PER_KWH
    buy = tariff.energy_prices(slots)
    sell = tariff.feed_in_prices(slots)
    rebate_per_kwh = np.maximum(buy - tariff.neighbour_charges(slots) - sell, 0.0) / 2
    shared_kwh = np.minimum(np.abs(flow_kwh), np.abs(aims_kwh)) * (flow_kwh * aims_kwh > 0)
    cost = np.where(flow_kwh > 0, buy, sell) @ flow_kwh - rebate_per_kwh @ shared_kwh
    cost += tariff.peak_price_per_kw * max(flow_kwh.max() * 3600 / starts.step - tariff.peak_so_far_kw, 0.0)
    if home.battery is not None:
        moved_wh = np.abs(np.diff([planned.start.stored_wh, *planned.stored_wh])).sum()
        cost += home.battery.wear_per_kwh * moved_wh / WH_PER_KWH
    return float(cost)
