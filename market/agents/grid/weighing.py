"""What a home promises for an event: the power that gains most, of those that its devices can deliver.

The agent plans the day without the event, and again for each of a few powers, with more use and less sun than
it expects. A power counts if its plan keeps the promise, and leaves rooms, car and the grid's limits as well
off as the plan without it. So comfort is never sold.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np
from msgspec.structs import replace

from chaincode.services import delivery
from market.agents.devices import DeviceState
from market.agents.forecast.outlook import Foreseen
from market.agents.grid.envelopes import Envelopes
from market.agents.grid.pledges import MORE_USE, Duty, Pledge, Verdict, duty_of
from market.agents.household import Household
from market.agents.ledger import Exchange, Ledger
from market.agents.plan.planning import Planned, plan_on
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.local_time import Ints
from market.units import NANO, WH_PER_KWH

LESS_SUN, LESS_SUN_BEFORE = 0.5, 0.75
"""Of its forecast: sun in the event, and sun until it begins."""

POWERS: Final = 6
"""So many are tried, from the programme's least to the home's most."""

SAME_WH, SAME_K = 10, 0.02


class Case(NamedTuple):
    """One home's part in the event that is weighed, beside its other promises."""

    pledge: Pledge
    others: Sequence[Pledge]


class _Trial(NamedTuple):
    row: int
    pledge: Pledge
    duty: Duty | None


def weigh(
    cases: Sequence[Case], ledger: Ledger, ahead: Foreseen, exchange: Exchange, starts: range
) -> list[Pledge]:
    """Return the pledges of N homes for one event with the power that each should have as `weighed_w`.

    A promise that is firm keeps its power, and only learns what to hold. Raises `TariffError`.
    """
    event, starts_s = cases[0].pledge.event, np.array(starts)
    during, is_before = (starts_s >= event.start_s) & (starts_s < event.end_s), starts_s < event.start_s
    load_kwh = ahead.load_kwh * np.where(during, MORE_USE, 1.0)
    sun_kwh = ahead.sun_kwh * np.select([during, is_before], [LESS_SUN, LESS_SUN_BEFORE], 1.0)
    usual_wh, careful_wh = WH_PER_KWH * (ahead.load_kwh - ahead.sun_kwh), WH_PER_KWH * (load_kwh - sun_kwh)
    tariffs, aims_wh = ledger.tariffs(ahead.homes, starts), exchange.aims_wh
    envelopes = exchange.envelopes or Envelopes.wide(len(cases), len(starts))

    def trial(row: int, pledge: Pledge) -> _Trial:
        pledges = [*cases[row].others, pledge]
        return _Trial(row, pledge, duty_of(pledges, starts, ahead.homes[row].battery, usual_wh[row]))

    def sized(row: int, pledge: Pledge, planned: Planned | None) -> tuple[Pledge, bool]:
        need_wh = careful_wh[row] + np.array(planned.steered_wh or 0 if planned else 0)
        home, state = ahead.homes[row], ahead.states[row]
        return _sized(pledge, home, state, starts, need_wh, usual_wh[row], may_resell=ledger.resale)

    def plans(trials: Sequence[_Trial]) -> list[Planned]:
        rows = [each.row for each in trials]
        return plan_on(
            [ahead.homes[row] for row in rows],
            [tariffs[row] for row in rows],
            [ahead.outlooks[row] for row in rows],
            load_kwh=load_kwh[rows],
            sun_kwh=sun_kwh[rows],
            trades_wh=aims_wh[rows],
            states=[ahead.states[row] for row in rows],
            resale=ledger.resale,
            envelopes=envelopes.of(rows),
            duties=[each.duty for each in trials],
        )

    without = plans([trial(row, replace(each.pledge, power_w=0)) for row, each in enumerate(cases)])
    if starts.start >= event.gate_s:
        return [
            replace(sized(row, pledge, without[row])[0], verdict=Verdict.TOO_LATE, weighed_w=pledge.power_w)
            for row, (pledge, _) in enumerate(cases)
        ]
    trials = []
    for row, (pledge, _) in enumerate(cases):
        for power_w in _powers_w(event.terms.least_w, pledge.most_w):
            # Nobody knows when reserve is called, so car and heat pump cannot plan around it.
            tried, fits = sized(
                row, replace(pledge, power_w=power_w), without[row] if pledge.is_reserve else None
            )
            if fits:
                trials.append(trial(row, tried))
    options: list[list[Pledge]] = [[] for _ in cases]
    for (row, pledge, duty), planned in zip(trials, plans(trials), strict=True):
        flows_wh = [np.array(each.beyond_wh) + aims_wh[row] for each in (planned, without[row])]
        if _keeps(duty, planned, flows_wh[0], ahead.homes[row]) and _spares(
            planned, without[row], flows_wh, ahead.homes[row], envelopes.of(row)
        ):
            with_it, without_it = (
                _cost(each, flow_wh, aims_wh[row], ahead.homes[row], tariffs[row], starts)
                for each, flow_wh in zip((planned, without[row]), flows_wh, strict=True)
            )
            earns_nano = delivery.due(event, pledge.power_w, delivery.asked_wh(event, pledge.power_w))[0]
            held = pledge if pledge.is_reserve else sized(row, pledge, planned)[0]
            costs_nano = max(round((with_it - without_it) * 10_000), 0) * NANO // 10_000
            options[row].append(replace(held, earns_nano=earns_nano, costs_nano=costs_nano))
    return [_best(case.pledge, each) for case, each in zip(cases, options, strict=True)]


def _powers_w(least_w: int, most_w: int) -> list[int]:
    between = (int(round(each, -2)) for each in np.geomspace(least_w, most_w, POWERS)[1:-1])
    return sorted({least_w, most_w, *(each for each in between if least_w < each < most_w)})


def _best(pledge: Pledge, options: Sequence[Pledge]) -> Pledge:
    """Return the option that gains most, with the ledger's power; `options` are in ascending order."""
    if not options:
        return pledge.declined(Verdict.DEVICES_LIMIT)
    best = max(options, key=lambda each: each.earns_nano - each.costs_nano)
    if best.earns_nano <= best.costs_nano:
        unpaid = pledge.declined(Verdict.COST_LIMIT)
        return replace(unpaid, earns_nano=best.earns_nano, costs_nano=best.costs_nano)
    limit = Verdict.DEVICES_LIMIT if best is options[-1] else Verdict.COST_LIMIT
    verdict = Verdict.ALL if best.power_w == pledge.most_w else limit
    return replace(best, verdict=verdict, power_w=pledge.power_w, weighed_w=best.power_w)


def _sized(
    pledge: Pledge,
    home: Household,
    state: DeviceState,
    starts: range,
    need_wh: FloatArray,
    usual_wh: FloatArray,
    *,
    may_resell: bool,
) -> tuple[Pledge, bool]:
    """Return a pledge with what its battery holds for the worst calls, and whether the battery can do that.

    Parameters
    ----------
    need_wh, usual_wh : (H,), what the meter would show without the battery, and expected use less sun
    """
    event, battery = pledge.event, home.battery
    if battery is None:
        return pledge, not pledge.is_reserve
    first, end = ((at_s - starts.start) // starts.step for at_s in (event.start_s, event.end_s))
    places = np.arange(max(first, 0), end)
    most_wh = np.array(pledge.baseline_wh, dtype=np.float64)[places - first]
    if pledge.is_reserve:  # the slot before a call shows nothing, or the spare sun
        most_wh = np.minimum(most_wh, np.minimum(usual_wh[np.maximum(places - 1, 0)], 0.0))
    most_wh -= pledge.slot_wh
    given_wh, exported_wh = (
        np.sort(np.maximum(each - most_wh, 0.0))[-(pledge.longest_s // starts.step) :]
        for each in (need_wh[places], np.minimum(need_wh[places], 0.0))
    )
    hold_wh = round(given_wh.sum() / battery.efficiency)
    own_sun_wh = 0 if may_resell else round(exported_wh.sum() / battery.efficiency)
    most_slot_wh = battery.power_kw * WH_PER_KWH * starts.step / 3600
    spare_wh = LESS_SUN_BEFORE * np.clip(-usual_wh[: max(first, 0)], 0.0, most_slot_wh).sum()
    fits = given_wh.max() <= most_slot_wh and own_sun_wh <= state.own_sun_wh + spare_wh * battery.efficiency
    return replace(pledge, hold_wh=hold_wh, own_sun_wh=own_sun_wh), bool(fits)


def _keeps(duty: Duty | None, planned: Planned, flow_wh: Ints, home: Household) -> bool:
    """Tell whether a plan delivers in all calls, and holds back what later ones may take."""
    if planned.failure or duty is None:
        return False
    is_called = np.isfinite(duty.most_wh)
    if (flow_wh - duty.most_wh)[is_called].sum() > SAME_WH:
        return False
    reserve_wh = WH_PER_KWH * home.battery.capacity_kwh * home.battery.reserve_share if home.battery else 0.0
    lacks_wh = reserve_wh + duty.held_wh - planned.stored_wh
    return not (lacks_wh[duty.held_wh > 0] > SAME_WH).any()


def _spares(
    planned: Planned, without: Planned, flows_wh: Sequence[Ints], home: Household, envelope: Envelopes
) -> bool:
    """Tell whether rooms, car and the grid's limits are as well off with a promise as without it."""
    beyond_wh = [
        np.maximum(np.maximum(each - envelope.upper_wh, envelope.lower_wh - each), 0.0)[envelope.groups != 0]
        for each in flows_wh
    ]
    if (
        beyond_wh[0].sum() > beyond_wh[1].sum() + SAME_WH
        or planned.car_lacks_wh > without.car_lacks_wh + SAME_WH
    ):
        return False
    if home.heat_pump is None or not planned.indoor_c or not without.indoor_c:
        return True
    return bool((np.minimum(without.indoor_c, home.heat_pump.low_c) - planned.indoor_c <= SAME_K).all())


def _cost(
    planned: Planned, flow_wh: Ints, aims_wh: Ints, home: Household, tariff: SlotTariff, starts: range
) -> float:
    """Return what a plan costs: energy at the meter, peak and wear, less the planned rebate."""
    slots, flow_kwh, aims_kwh = len(starts), flow_wh / WH_PER_KWH, aims_wh / WH_PER_KWH
    buy, sell = tariff.energy_prices(slots), tariff.feed_in_prices(slots)
    rebate_per_kwh = np.maximum(buy - tariff.neighbour_charges(slots) - sell, 0.0) / 2
    shared_kwh = np.minimum(np.abs(flow_kwh), np.abs(aims_kwh)) * (flow_kwh * aims_kwh > 0)
    cost = np.where(flow_kwh > 0, buy, sell) @ flow_kwh - rebate_per_kwh @ shared_kwh
    cost += tariff.peak_price_per_kw * max(flow_kwh.max() * 3600 / starts.step - tariff.peak_so_far_kw, 0.0)
    if home.battery is not None:
        moved_wh = np.abs(np.diff([planned.start.stored_wh, *planned.stored_wh])).sum()
        cost += home.battery.wear_per_kwh * moved_wh / WH_PER_KWH
    return float(cost)
