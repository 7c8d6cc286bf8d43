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
"""Distance that devices keep from the peak, so that small loads neither raise it nor cost a new set point."""

RAISE_BY_W: Final = 300.0
"""The smallest step by which early charging is raised, because many chargers have a budget of writes."""

SHORTEST_PAUSE_S: Final = 300
"""A charger at its minimum power that must pause does so this long before the slot ends, or earlier."""

PAUSED_WH: Final = 10.0
"""A charger that rests has paused within this slot if it has taken more than this in it."""


class _Slot(NamedTuple):
    """The running slot.

    Attributes
    ----------
    energy : its energy so far; None if that is unknown
    others_w : the meter's power without the car
    left_s, step_s : the rest of the slot, and how long a set point lasts
    """

    energy: SlotEnergy | None
    others_w: float
    left_s: float
    step_s: float

    def rest_w(self, mean_w: float) -> float:
        """Return the meter's power in the rest of the slot that gives the whole slot a mean of `mean_w`."""
        if self.energy is None:
            return mean_w
        return mean_w - (3600 * self.energy.net_wh - mean_w * self.energy.heard_s) / self.left_s

    def limit_w(self, peak_w: float) -> float:
        """Return the car's highest power in the rest of the slot that keeps a peak."""
        return self.rest_w(peak_w) - self.others_w

    def aim_w(self, peak_w: float) -> float:
        """Return a power safely below that. It leaves missed energy to later slots, and so stays steady."""
        return min(self.limit_w(peak_w), peak_w - self.others_w) - MARGIN_W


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
    if telemetry.at_s >= planned.end_s:  # the next plan is late, and the finished slot says nothing of now
        energy = None
    slot = _Slot(energy, _others_w(targets, telemetry), 3600 * left_h, step_s)
    car = targets.car
    if car is not None and CAR.name in telemetry.short_of_writes:
        # A car that gave way now might not get the write to speed up again.
        car = replace(car, early_w=0.0)
    elif car is not None:
        car = _giving_way(car, planned.peak_w, slot, before_w or 0.0)
    # The battery keeps the margin by charging less, and discharges only for the peak itself.
    used_w = slot.others_w + (max(car.planned_w, car.early_w) if car else 0.0)
    rest_w = slot.rest_w(planned.peak_w)
    peak_w = min(max(rest_w - MARGIN_W, used_w), rest_w, planned.connection_w)
    return replace(targets, peak_w=peak_w, car=car)


def _giving_way(car: CarTargets, peak_w: float, slot: _Slot, before_w: float) -> CarTargets:
    """Return the car's targets with `early_w` as its power now, and `planned_w` at most that."""
    due_w = car.planned_w - car.can_wait_w
    if peak_w > car.paid_peak_w:  # a plan that raises the peak has no slack, so the margin lies above it
        peak_w += MARGIN_W
    car_w = max(_car_w(car, peak_w, slot, before_w), due_w)
    planned_w = min(car.planned_w, car_w)
    return replace(car, planned_w=planned_w, can_wait_w=max(planned_w - due_w, 0.0), early_w=car_w)


def _others_w(targets: SlotTargets, telemetry: Telemetry) -> float:
    """Return the meter's power without the car. A steered battery gives way, and no battery is drained."""
    battery_w = telemetry.battery_w or 0.0
    if not steers_battery(targets, telemetry):
        battery_w = min(battery_w, 0.0)
    return telemetry.grid_w - (telemetry.car_w or 0.0) - battery_w


def _car_w(car: CarTargets, peak_w: float, slot: _Slot, before_w: float) -> float:
    """Return the car's power: as planned below `peak_w`, and more below the peak that is paid for."""
    if not before_w and slot.energy is not None and slot.energy.drawn_wh[CAR] > PAUSED_WH:
        return 0.0  # a charger that has paused waits for the next slot, or it would follow a hob's cycles
    as_planned_w = min(car.planned_w, slot.aim_w(peak_w))
    aim_w = max(as_planned_w, min(car.early_w, slot.aim_w(car.paid_peak_w)), 0.0)
    limit_w = max(min(car.planned_w, slot.limit_w(peak_w)), min(car.early_w, slot.limit_w(car.paid_peak_w)))
    if before_w and max(as_planned_w - MARGIN_W / 2, aim_w - RAISE_BY_W, car.least_w) <= before_w <= limit_w:
        return before_w
    if aim_w >= car.least_w:
        return aim_w
    limit_w = slot.limit_w(max(peak_w, car.lowest_peak_w))
    if car.planned_w and _fits_at_minimum(limit_w / car.least_w, slot, is_charging=before_w > 0):
        return car.least_w
    return 0.0


def _fits_at_minimum(share: float, slot: _Slot, *, is_charging: bool) -> bool:
    """Tell whether a charger runs at its minimum power now, if it may for a `share` of the rest of the slot.

    It keeps the slot's mean by one pause at the end, and so loses little more energy than the peak demands.
    """
    affordable_s = share * slot.left_s
    if not is_charging:
        return affordable_s >= max(slot.step_s, SHORTEST_PAUSE_S) and slot.left_s > 2 * SHORTEST_PAUSE_S
    if share >= 1:
        return True
    is_time_to_pause = SHORTEST_PAUSE_S - slot.step_s < slot.left_s <= SHORTEST_PAUSE_S
    return affordable_s >= slot.step_s and not is_time_to_pause
