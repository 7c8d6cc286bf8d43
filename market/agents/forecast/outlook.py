"""The inputs of planning: the devices, their state, and the forecasts of load, sun and weather."""

from collections.abc import Mapping, Sequence
from datetime import date
from typing import Final, NamedTuple

import numpy as np

from market.agents.agent import Agent, CachedForecast
from market.agents.appliance_starts import read_runs
from market.agents.forecast.area_sun import AreaSun
from market.agents.forecast.forecasts import ForecastProfile, with_surprise
from market.agents.forecast.history import (
    Days,
    expected_of,
    in_chunks,
    outdoor_over,
    reading_checksums,
    recent_days,
    seen_in,
    state_before,
)
from market.agents.forecast.house import learn_houses
from market.agents.forecast.house_fit import wall_before
from market.agents.forecast.weather import outdoor_with, sun_with
from market.agents.grid.promises import obligation_of
from market.agents.home_problem import build_home_problem
from market.agents.plan.appliances import expected_kwh, in_joint_plan
from market.agents.plan.peak_prices import own_tariffs, with_daily_peak_price
from market.agents.ports import DeviceError
from market.agents.store import CountingStore
from market.executor import Executor
from market.homes.checks import FloatArray
from market.homes.home import Home
from market.homes.isolation import HOME_FAULTS, reason_for
from market.households.devices import DeviceState, Outlook
from market.households.house import sunshine_of
from market.households.household import Household
from market.households.kinds import KINDS, LOADS, without
from market.units import WH_PER_KWH
from wattloom.messages import message_of
from wattloom.processes import check_stop

TOGETHER: Final = 256
"""Batch size for forecasting and planning: smaller costs more CPU, larger holds memory and delays ticks."""


class BatchForecast(NamedTuple):
    """The forecast of N homes for the next H slots, with their plannable devices; energy is (N, H)."""

    homes: list[Household]
    states: list[DeviceState]
    outlooks: list[Outlook]
    load_kwh: FloatArray
    sun_kwh: FloatArray

    def of(self, rows: list[int]) -> "BatchForecast":
        """Return the forecast of some of the homes."""
        return BatchForecast(
            [self.homes[row] for row in rows],
            [self.states[row] for row in rows],
            [self.outlooks[row] for row in rows],
            self.load_kwh[rows],
            self.sun_kwh[rows],
        )


def forecast_homes(
    agents: Sequence[Agent], starts: range, *, measured_wh: Mapping[int, tuple[float, float]] | None = None
) -> BatchForecast:
    """Return the agents' forecast at the start of `starts`, corrected by the slot before.

    If that slot has not ended yet, `measured_wh` gives its use and generation by row.
    """
    calendar, slot_s = agents[0].ledger.calendar, starts.step
    known = recent_days(calendar, agents[0].store, [each.household for each in agents], starts.start)
    learned = refresh_forecasts(agents, starts.start if measured_wh is None else starts.start - slot_s)
    area = _area_at(agents, starts.start)
    load_kwh, sun_kwh = _usual(learned, range(starts.start - slot_s, starts.stop, slot_s), area)
    midnight, place = calendar.place(starts.start - slot_s)
    seen = measured_wh or {
        row: energy_wh
        for row, days in enumerate(known)
        if agents[row].telemetry is not None and (energy_wh := seen_in(days, midnight, place)) is not None
    }
    if seen:
        rows = list(seen)
        used, shone = np.array(list(seen.values())).T / WH_PER_KWH
        before = range(starts.start - slot_s, starts.start, slot_s)
        for at in (
            at for at, row in enumerate(rows) if agents[row].runs
        ):  # an appliance's run is no surprise
            used[at] = max(used[at] - expected_kwh(agents[rows[at]].runs, before)[0], 0.0)
        load_kwh[rows], sun_kwh[rows] = with_surprise(
            load_kwh[rows], sun_kwh[rows], (used, shone), slot_h=slot_s / 3600
        )
    for row, agent in enumerate(agents):
        if agent.weather is not None:
            own_kwh = sun_kwh[row, 1:]
            own_kwh[:] = _sun(agent, learned[row], own_kwh, starts, seen_s=starts.start - slot_s)
    return BatchForecast(
        homes=[
            _unanswered(each) if agent.telemetry is None else agent.answering()
            for agent, each in zip(agents, learned, strict=True)
        ],
        states=[
            agent.state(state_before(days, starts.start, slot_s, agent.household.battery), starts.start)
            for agent, days in zip(agents, known, strict=True)
        ],
        outlooks=[
            _outlook(agent, known[row], starts, load_kwh[row, 1:], sun_kwh[row, 1:])
            for row, agent in enumerate(agents)
        ],
        load_kwh=load_kwh[:, 1:],
        sun_kwh=sun_kwh[:, 1:],
    )


def day_problems(
    agents: Sequence[Agent], slots: range, *, at_s: int, left_out: dict[str, str] | None = None
) -> list[Home]:
    """Return each home's optimisation problem for a day's session, starting from its last plan's state.

    The problem keeps the promises to the grid operator that this plan knows.
    Returns nothing while no day is known of any home. Raises `TariffError`. With `left_out`, a home whose
    problem cannot be stated raises nothing, and is entered there with the reason.
    """
    learned = refresh_forecasts(agents, at_s)
    if all(each.expected.profile is None for each in learned):
        return []
    return _problems(agents, learned, slots, at_s, left_out)


async def day_problems_between_ticks(
    executor: Executor, agents: Sequence[Agent], slots: range, *, at_s: int, left_out: dict[str, str]
) -> list[Home]:
    """Return the same as `day_problems`, computed in batches between which devices are steered."""
    batches = [slice(first, first + TOGETHER) for first in range(0, len(agents), TOGETHER)]
    learned: list[CachedForecast] = []
    for rows in batches:
        learned += await executor.between_ticks(refresh_forecasts, agents[rows], at_s)
    if all(forecast.expected.profile is None for forecast in learned):
        return []
    problems: list[Home] = []
    for rows in batches:
        problems += await executor.between_ticks(
            _problems, agents[rows], learned[rows], slots, at_s, left_out
        )
    return problems


def _problems(
    agents: Sequence[Agent],
    learned: Sequence[CachedForecast],
    slots: range,
    at_s: int,
    left_out: dict[str, str] | None,
) -> list[Home]:
    ledger = agents[0].ledger
    homes = [each.household for each in agents]
    known = recent_days(ledger.calendar, agents[0].store, homes, at_s)
    load_kwh, sun_kwh = _usual(learned, slots, _area_at(agents, at_s))
    tariffs = own_tariffs(agents, slots)
    read_runs(agents, at_s)

    def problem_of(row: int, agent: Agent) -> Home:
        home, plan = agent.household, agent.plan
        if plan is None or not plan.steered_wh or home.home in learned[row].expected.silent:
            home = _unanswered(learned[row])
        state = DeviceState() if plan is None else plan.state_at(slots.start, slots.step)
        sun = _sun(agent, learned[row], sun_kwh[row], slots, seen_s=at_s)
        outlook = _outlook(agent, known[row], slots, load_kwh[row], sun)
        load, sun = home.boldness.counted_on(load_kwh[row], sun)
        movable, fixed_kwh = in_joint_plan(agent.runs, slots)
        load = load + fixed_kwh
        obligation = None
        if plan is not None and plan.pledges and home.is_flexible:
            obligation = obligation_of(plan.pledges, slots, home.battery, WH_PER_KWH * (load - sun))
        return build_home_problem(
            home,
            with_daily_peak_price(tariffs[row], home, outlook),
            outlook,
            load_kwh=load,
            sun_kwh=sun,
            state=state,
            resale=ledger.resale,
            envelope=None if obligation is None else obligation.in_session(WH_PER_KWH * (load - sun)),
            held_wh=None if obligation is None else obligation.held_wh,
            appliances=movable,
        )

    found = []
    for row, agent in enumerate(agents):
        check_stop()
        try:
            found.append(problem_of(row, agent))
        except HOME_FAULTS as fault:
            if left_out is None:
                raise
            left_out[agent.household.home] = reason_for(fault)
    return found


def refresh_forecasts(agents: Sequence[Agent], at_s: int) -> list[CachedForecast]:
    """Return each agent's forecast for the day of `at_s`. History is read once a day, then cached."""
    if not agents:
        return []
    learn_houses(agents, at_s)
    calendar = agents[0].ledger.calendar
    day = calendar.day(at_s)
    area = _area_at(agents, at_s)
    store = agents[0].store
    changes = None
    if isinstance(store, CountingStore):
        changes = store.reading_changes(before_s=calendar.slots_of(day).start)
    # Meter files may come at any time. Checking for new readings costs far less than a new forecast.
    unchecked = [agent.household for agent in agents if _may_have_new_readings(agent, day, changes)]
    checksums: dict[str, int] = {}
    for homes in in_chunks(unchecked):
        checksums |= reading_checksums(calendar, store, homes, day)
    stale = []
    for agent in agents:
        learned, checksum = agent.learned, checksums.get(agent.household.home)
        if (
            learned is None
            or (learned.day, learned.household) != (day, agent.household)
            or checksum not in (None, learned.checksum)
            or (area is not None and (profile := learned.expected.profile) and profile.panels is None)
        ):
            stale.append(agent)
        elif checksum is not None:
            agent.learned = learned._replace(changes=changes)
    for first in range(0, len(stale), TOGETHER):
        check_stop()
        some = stale[first : first + TOGETHER]
        expected = expected_of(calendar, store, [each.household for each in some], day, area)
        for row, agent in enumerate(some):
            checksum = checksums.get(agent.household.home)
            confirmed = None if checksum is None else changes
            agent.learned = CachedForecast(day, agent.household, expected, row, checksum, confirmed)
    return [each.learned for each in agents if each.learned is not None]


def _may_have_new_readings(agent: Agent, day: date, changes: int | None) -> bool:
    """Tell whether an agent forecasts from meter readings that may have changed since it last looked."""
    learned = agent.learned
    if learned is None or agent.household.home not in learned.expected.silent:
        return False
    return changes is None or (learned.day, learned.changes) != (day, changes)


def _area_at(agents: Sequence[Agent], at_s: int) -> AreaSun | None:
    """Return the solar forecast for the agents' area, unless it has expired."""
    area = agents[0].area_sun
    return area if area is not None and at_s < area.expires_s else None


def _usual(
    learned: Sequence[CachedForecast], starts: range, area: AreaSun | None
) -> tuple[FloatArray, FloatArray]:
    """Return the expected load and sun of homes in slots, (N, H) kWh each; zero without history."""
    load_kwh, sun_kwh = np.zeros((2, len(learned), len(starts)))
    for profile, rows in rows_by_profile(learned).items():
        load_kwh[rows], sun_kwh[rows] = profile.of([learned[row].row for row in rows]).at(starts, area)
    return load_kwh, sun_kwh


def rows_by_profile(learned: Sequence[CachedForecast]) -> dict[ForecastProfile, list[int]]:
    """Return the indices of the homes that were forecast together, by their common profile."""
    rows_of: dict[ForecastProfile, list[int]] = {}
    for row, each in enumerate(learned):
        if each.expected.profile is not None:
            rows_of.setdefault(each.expected.profile, []).append(row)
    return rows_of


def _sun(
    agent: Agent, learned: CachedForecast, sun_kwh: FloatArray, starts: range, *, seen_s: int
) -> FloatArray:
    """Return a home's forecast generation (H,), kWh, blended with its external solar forecast if usable."""
    profile, silent = learned.expected
    if agent.weather is None or profile is None or agent.household.home in silent:
        return sun_kwh
    try:
        forecast_kwh = sun_with(
            agent.weather, sun_kwh, profile.of([learned.row]).clear(starts)[0], starts, seen_s=seen_s
        )
    except DeviceError as error:
        agent.weather_fault = message_of(error)
        return sun_kwh
    return np.minimum(forecast_kwh, np.maximum(sun_kwh, agent.household.connection_kw * starts.step / 3600))


def _unanswered(learned: CachedForecast) -> Household:
    """Return the household to plan without telemetry: no car or heat pump, nor battery if long silent.

    A car that never tells what it has taken would be bought for again in each slot.
    """
    home = learned.household
    is_silent = home.home in learned.expected.silent
    return without(home, KINDS if is_silent else LOADS)


def _outlook(agent: Agent, days: Days, starts: range, load_kwh: FloatArray, sun_kwh: FloatArray) -> Outlook:
    now_c = None if agent.telemetry is None else agent.telemetry.outdoor_c
    outdoor_c = None
    if any(each.needs_weather and each.is_in(agent.household) for each in KINDS):
        outdoor_c = outdoor_over(days, starts, now_c=now_c)
        if agent.weather is not None:
            outdoor_c = outdoor_with(agent.weather, outdoor_c, starts)
    zone, slot_h = agent.ledger.calendar.zone, starts.step / 3600
    if agent.house is None or (house := agent.house.model) is None:
        return Outlook(starts, zone, outdoor_c)
    sunshine = sunshine_of(sun_kwh / slot_h, house.full_sun_kw, starts, zone)
    gain_kw = house.gain_kw(load_kwh / slot_h, sunshine)
    return Outlook(starts, zone, outdoor_c, house, gain_kw, wall_before(days, starts, house))
