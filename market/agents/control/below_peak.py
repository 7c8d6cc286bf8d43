"""Keep a home below its own monthly peak, which a tariff with a peak charge bills by the mean of a slot.

The car takes the room that the home's other loads leave: it gives way while it can wait, and charges early
where that costs no more. The battery follows in `set_points`. Power is in W, and positive where it is drawn.
"""

from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.control.slot_energy import SlotEnergy
from market.agents.control.steadying import steers_battery
from market.agents.control.targets import CarTargets, SlotTargets
from market.agents.ports import Telemetry
from market.households.kinds import CAR

MARGIN_W: Final = 100.0
"""Distance that a car keeps from the peak, so that small loads neither raise it nor cost a new set point."""

RAISE_BY_W: Final = 300.0
"""The smallest step by which a car's power is raised, because many chargers have a budget of writes."""

SHORTEST_PAUSE_S: Final = 300
"""A charger at its minimum power pauses for at least about this time, to spare its relay and the car."""


class _Room(NamedTuple):
    """The power that is left for the car.

    Attributes
    ----------
    steady_w : beside the other loads as they are now
    rest_w : the same for the rest of the slot, after what the slot has drawn so far
    left_s, step_s : the rest of the slot, and how long a set point lasts
    """

    steady_w: float
    rest_w: float
    left_s: float
    step_s: float


def below_peak(
    planned: SlotTargets,
    targets: SlotTargets,
    telemetry: Telemetry,
    energy: SlotEnergy | None,
    *,
    left_h: float,
    step_s: float,
    before_w: float | None,
) -> SlotTargets:
    """Return the targets with the power that the peak leaves to the battery and the car.

    Parameters
    ----------
    planned, targets : the targets of the whole slot, and those for its rest
    before_w : the car's set point in force
    """
    if planned.peak_w >= planned.connection_w:
        return targets
    slot_h = (planned.end_s - planned.start_s) / 3600
    if telemetry.at_s >= planned.end_s:  # the next plan is late, and the finished slot says nothing of now
        energy = None
    rest_peak_w = min(_for_rest_w(planned.peak_w, energy, left_h), planned.connection_w)
    if planned.car is None or targets.car is None:
        return replace(targets, peak_w=rest_peak_w)
    others_w = _others_w(targets, telemetry)
    peak_w = max(planned.peak_w, planned.car.lowest_peak_w)
    room = _Room(peak_w - others_w, _for_rest_w(peak_w, energy, left_h) - others_w, 3600 * left_h, step_s)
    taken_wh = energy.drawn_wh[CAR] if energy else 0.0
    due_w = targets.car.planned_w - targets.car.can_wait_w
    if not planned.car.least_w:  # the guard may have charged faster, shortly before the car leaves
        due_w = max(min(due_w, (due_w * slot_h - taken_wh) / left_h), 0.0)
    car_w = max(_car_w(targets.car, room, before_w or 0.0), due_w)
    planned_w = min(targets.car.planned_w, car_w)
    car = replace(targets.car, planned_w=planned_w, can_wait_w=max(planned_w - due_w, 0.0), early_w=car_w)
    return replace(targets, peak_w=rest_peak_w, car=car)


def _for_rest_w(mean_w: float, energy: SlotEnergy | None, left_h: float) -> float:
    """Return the power in the rest of the slot that gives the whole slot a mean of `mean_w`."""
    if energy is None:
        return mean_w
    return mean_w - (energy.net_wh - mean_w * energy.heard_s / 3600) / left_h


def _others_w(targets: SlotTargets, telemetry: Telemetry) -> float:
    """Return the meter's power without the car. A steered battery gives way, and no battery is drained."""
    battery_w = telemetry.battery_w or 0.0
    if not steers_battery(targets, telemetry):
        battery_w = min(battery_w, 0.0)
    return telemetry.grid_w - (telemetry.car_w or 0.0) - battery_w


def _car_w(car: CarTargets, room: _Room, before_w: float) -> float:
    """Return the highest power that fits into the room. A set point is kept while it is nearly that."""
    wanted_w = max(car.planned_w, car.early_w)
    aim_w = max(min(wanted_w, room.steady_w - MARGIN_W, room.rest_w - MARGIN_W), 0.0)
    if aim_w >= car.least_w:
        is_near = max(aim_w - RAISE_BY_W, car.least_w) <= before_w <= min(wanted_w, room.rest_w)
        return before_w if is_near and before_w and aim_w < wanted_w else aim_w
    if not car.planned_w:  # charging early is not worth a start and a stop within one slot
        return car.least_w if before_w and min(wanted_w, room.rest_w) >= car.least_w else 0.0
    return car.least_w if _fits_at_minimum(car, room, is_charging=before_w > 0) else 0.0


def _fits_at_minimum(car: CarTargets, room: _Room, *, is_charging: bool) -> bool:
    """Tell whether a charger that has no room to spare should run at its minimum power now.

    It meets the slot's mean by one pause at the end, and so loses little more energy than the peak demands.
    """
    affordable_s = room.left_s * room.rest_w / car.least_w
    if not is_charging:
        return affordable_s >= max(room.step_s, SHORTEST_PAUSE_S) and room.left_s > 2 * SHORTEST_PAUSE_S
    if room.rest_w >= car.least_w:
        return True
    is_time_to_pause = SHORTEST_PAUSE_S - room.step_s < room.left_s <= SHORTEST_PAUSE_S
    return affordable_s >= room.step_s and not is_time_to_pause
