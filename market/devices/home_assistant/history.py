"""Read a home's earlier days from Home Assistant's recorder, so that a new agent can forecast at once."""

from bisect import bisect_right
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any, Final

import msgspec
from msgspec.structs import replace

from market.agents.control.slot_energy import SlotEnergy, with_slot
from market.agents.ports import DeviceError, Telemetry
from market.devices.home_assistant.api import EntityState, HomeAssistant
from market.devices.home_assistant.units import WATTS, measured
from market.devices.plausibility import NOISE_W
from market.devices.settings import HomeAssistantSettings
from market.households.devices import DeviceState
from market.households.kinds import LOADS
from market.households.readings import Reading

STEP_S: Final = 300
"""The period of Home Assistant's short-term statistics, s."""

SAMPLE_S: Final = 10
STATE_DAYS: Final = 3
"""Number of days that are read for a sensor without statistics, whose states are far more data."""

Ask = Callable[..., Any]
Powers = dict[int, float]
"""Mean powers in W, by the start of their step."""


class _Mean(msgspec.Struct):
    start: int  # ms
    end: int
    mean: float | None = None


class _State(msgspec.Struct):
    state: str = msgspec.field(name="s")
    at_s: float = msgspec.field(name="lu")


def recorded_days(
    api: HomeAssistant, settings: HomeAssistantSettings, days: Sequence[range], *, connection_kw: float
) -> dict[int, Reading]:
    """Return the energy of days, which are given as their slots in order of time, by each day's midnight.

    A slot is missing unless its readings are there and add up. May raise `DeviceError`.
    """
    battery = settings.battery
    with api.commands() as ask:

        def power_w(entity_id: str | None, minus: str | None = None, *, sign: int = 1) -> Powers:
            if entity_id is None:
                return {}
            first = _powers(ask, api.state(entity_id), days)
            second = _powers(ask, api.state(minus), days) if minus else dict.fromkeys(first, 0.0)
            return {at_s: sign * (first[at_s] - second[at_s]) for at_s in first.keys() & second.keys()}

        grid_w = power_w(
            settings.grid, settings.grid_minus, sign=1 if settings.grid_positive == "import" else -1
        )
        sun_w = power_w(settings.sun)
        battery_w = dict.fromkeys(grid_w, 0.0)
        if battery is not None:
            sign = 1 if battery.power_positive == "charging" else -1
            battery_w = power_w(battery.power, battery.power_minus, sign=sign)
        loads_w = {kind: power_w(named.power) for kind in LOADS if (named := getattr(settings, kind.name))}
    steps = {}
    for at_s in grid_w.keys() & battery_w.keys():
        # Inverters and chargers are unavailable while they sleep, so their gaps count as zero.
        drawn_w: dict[str, Any] = {
            kind.power_field: max(row.get(at_s, 0.0), 0.0) for kind, row in loads_w.items() if row
        }
        seen = Telemetry(
            at_s=at_s,
            grid_w=grid_w[at_s],
            sun_w=max(sun_w.get(at_s, 0.0), 0.0),
            battery_w=battery_w[at_s],
            **drawn_w,
        )
        used_w = seen.grid_w + seen.sun_w - battery_w[at_s]
        if used_w > -NOISE_W and max(used_w, seen.sun_w) < 3_000 * connection_kw:
            steps[at_s] = seen
    found = {slots.start: _day(steps, slots) for slots in days}
    return {midnight_s: day for midnight_s, day in found.items() if len(day.missing) < len(day.net_wh)}


def _day(steps: dict[int, Telemetry], slots: range) -> Reading:
    day = Reading(net_wh=[])
    for place, start_s in enumerate(slots):
        if known := [steps[at_s] for at_s in range(start_s, start_s + slots.step, STEP_S) if at_s in steps]:
            energy = SlotEnergy(known[0])
            for seen in known:
                energy.add(seen, STEP_S)
            day = with_slot(day, place, energy, DeviceState(), slot_s=slots.step)
    return replace(day, stored_wh=[], car_wh=[])


def _powers(ask: Ask, sensor: EntityState, days: Sequence[range]) -> Powers:
    """Return a sensor's means from its statistics, or else from its states. Both are in its present unit."""
    scale = measured(replace(sensor, state="1"), WATTS) or 0.0
    name = sensor.entity_id
    means: Powers = {}
    for period in ("hour", "5minute"):  # the finer ones are kept for fewer days
        answer = ask(
            "recorder/statistics_during_period",
            statistic_ids=[name],
            period=period,
            types=["mean"],
            **_span(days[0].start, days[-1].stop),
        )
        for row in msgspec.convert(answer.get(name, []), list[_Mean]):
            if row.mean is not None:
                means |= dict.fromkeys(range(row.start // 1_000, row.end // 1_000, STEP_S), row.mean)
    for slots in () if means else days[-STATE_DAYS:]:
        answer = ask(
            "history/history_during_period",
            entity_ids=[name],
            minimal_response=True,
            no_attributes=True,
            **_span(slots.start, slots.stop),
        )
        means |= _means_of(msgspec.convert(answer.get(name, []), list[_State]), slots)
    if not means:
        raise DeviceError(f"Home Assistant has recorded nothing of {name} before today")
    return {at_s: scale * mean for at_s, mean in means.items()}


def _means_of(states: list[_State], slots: range) -> Powers:
    """Return the mean of each step in which a sensor has had a value, sampled every `SAMPLE_S`."""
    times_s = [each.at_s for each in states]
    means = Powers()
    values = [None, *(_number(each.state) for each in states)]
    for start_s in range(slots.start, slots.stop, STEP_S):
        samples = (values[bisect_right(times_s, at_s)] for at_s in range(start_s, start_s + STEP_S, SAMPLE_S))
        if known := [each for each in samples if each is not None]:
            means[start_s] = sum(known) / len(known)
    return means


def _number(state: str) -> float | None:
    try:
        return float(state)
    except ValueError:
        return None


def _span(from_s: int, until_s: int) -> dict[str, str]:
    start, end = (datetime.fromtimestamp(each, UTC).isoformat() for each in (from_s, until_s))
    return {"start_time": start, "end_time": end}
