"""The control within a slot: from the slot's course, telemetry and the community's signal to set points.

A home first finds what is best for itself at the utility's prices. It offers the community only what pays it
at the price between neighbours, and a signal can ask for no more than that offer. Without a fresh signal it
keeps to its own plan. The grid's limits go before all that; see `limiting`. Promises to the grid come
next. Reports leave out what a call takes, so that no neighbour's battery soaks it up. Power is in W, and
positive where it is drawn.
"""

import math
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.control.balance import Report, Signal
from market.agents.control.levels import Levels
from market.agents.control.limiting import Reach, Steered
from market.agents.control.tally import Tally
from market.agents.control.targets import BatteryCourse, Bounds, Course
from market.agents.grid.pledges import MORE_USE
from market.agents.ports import SetPoints, Telemetry

SHORTEST_S: Final = 120
"""A battery takes so long at least to reach a level, so that the end of a slot brings no burst."""

SAME_W: Final = 20.0
"""A set point so close to what the inverter would do by itself leaves it in its normal mode."""


class _Choice(NamedTuple):
    """A device's power: what is best for the home alone, and how far below and above that sharing pays."""

    least_w: float
    own_w: float
    most_w: float

    def at(self, share: float) -> float:
        return self.own_w + share * (self.most_w - self.own_w if share > 0 else self.own_w - self.least_w)


class _Choices(NamedTuple):
    """`rest_w` is what the meter would show without the battery, and with the car at its own choice."""

    rest_w: float
    battery: _Choice | None
    car: _Choice | None


def report_of(course: Course | None, telemetry: Telemetry) -> Report:
    """Return what a home tells the community; it does not depend on how the home answers the signal."""
    if course is None:
        return Report(draw_w=float(round(telemetry.grid_w)))
    rest_w, battery, car = found = _choices(course, telemetry)
    bounds = course.bounds if _holds(course, telemetry) else None
    choices = [each for each in (battery, car) if each is not None]
    return Report(
        draw_w=float(round(rest_w + (battery.own_w if battery else 0.0))),
        less_w=float(round(sum(each.own_w - each.least_w for each in choices))),
        more_w=float(round(sum(each.most_w - each.own_w for each in choices))),
        room=None if bounds is None else _steered(course, telemetry, found).room(bounds),
    )


def set_points(
    course: Course, telemetry: Telemetry, signal: Signal | None, *, until_s: int, tally: Tally | None = None
) -> SetPoints:
    """Return what devices are to do now; with a course of another time they stay in their normal mode.

    `tally` is what has happened in the slot so far, which a call makes up for.
    """
    if not _holds(course, telemetry):
        return SetPoints(until_s=until_s)
    rest_w, battery, car = found = _choices(course, telemetry)
    signal = signal if signal is not None and signal.is_fresh(telemetry.at_s) else None
    share = None if signal is None else _clip(signal.share, -1.0, 1.0)
    car_w = None if car is None else car.at(share or 0.0)
    battery_w = None
    if battery is not None:
        planned_w = _clip(course.aim_w - rest_w, battery.least_w, battery.most_w)
        battery_w = planned_w if share is None else battery.at(share)
    if course.bounds is not None or course.duty is not None:
        kept_w = _kept_w(course, telemetry, found, (battery_w or 0.0, car_w or 0.0), signal, tally)
        battery_w, car_w = None if battery is None else kept_w[0], None if car is None else kept_w[1]
        if car is not None and car_w is not None:
            rest_w += min(telemetry.car_w or 0.0, car_w, car.own_w) - min(telemetry.car_w or 0.0, car.own_w)
            car = car._replace(own_w=min(car_w, car.own_w))
    if battery_w is not None and course.battery is not None:
        car_more_w = car_w - min(telemetry.car_w or 0.0, car.own_w) if car and car_w else 0.0
        if abs(battery_w - _usual_w(course.battery, telemetry, rest_w + car_more_w)) <= SAME_W:
            battery_w = None
    return SetPoints(until_s=until_s, battery_w=battery_w, car_w=car_w, heat_pump_c=course.heat_pump_c)


def _kept_w(
    course: Course,
    telemetry: Telemetry,
    found: _Choices,
    wanted_w: tuple[float, float],
    signal: Signal | None,
    tally: Tally | None,
) -> tuple[float, float]:
    """Return the powers of battery and car nearest to the wanted ones that keep limits and promises."""
    (battery_w, car_w), bounds, duty = wanted_w, course.bounds, course.duty
    if bounds is not None:
        relief = None if signal is None else signal.relief.get(bounds.groups)
        battery_w, car_w = _steered(course, telemetry, found).within(bounds, battery_w, car_w, relief)
        if not bounds.groups and found.battery is not None:  # the peak rule gives way to a promise
            battery_w = max(battery_w, _holding_w(course, telemetry, found.rest_w, at_peak=True))
    if duty is None or duty.most_w is None or not course.start_s <= telemetry.at_s < course.end_s:
        return battery_w, car_w
    behind_wh = 0.0 if tally is None else max(tally.net_wh - duty.most_w * tally.heard_s / 3600, 0.0)
    upper_w = duty.most_w - behind_wh / _hours_left(course, telemetry)
    if bounds is not None:
        upper_w = max(upper_w, bounds.lower_w)
    called = Bounds(lower_w=-math.inf, upper_w=upper_w, groups=1)
    return _steered(replace(course, bounds=called), telemetry, found).within(called, battery_w, car_w, None)


def _holding_w(course: Course, telemetry: Telemetry, rest_w: float, *, at_peak: bool = False) -> float:
    """Return the least that the battery takes in order to hold back what is promised."""
    if course.duty is None or course.battery is None:
        return -math.inf
    has, least_w = course.battery.battery, -max(rest_w, 0.0) - course.duty.export_w
    if at_peak:
        least_w -= _spare_w(course, telemetry, rest_w)
    if not course.duty.held_wh:
        return least_w
    rise_w = (course.duty.held_wh - (telemetry.stored_wh or 0.0)) / _hours_left(course, telemetry)
    most_w = _clip(course.connection_w - rest_w, 0.0, 1_000 * has.power_kw)
    return _clip(max(rise_w / has.efficiency, rise_w * has.efficiency), least_w, most_w)


def _spare_w(course: Course, telemetry: Telemetry, rest_w: float) -> float:
    """Return what a battery that stands ready can export, and still answer a call in the next slot.

    A call is measured against this slot, so each watt of export must go on through the call.
    """
    if course.duty is None or course.duty.ready is None or course.battery is None:
        return 0.0
    ready, has, hours = course.duty.ready, course.battery.battery, _hours_left(course, telemetry)
    power_w = 1_000 * has.power_kw - ready.call_w - MORE_USE * max(rest_w, ready.need_w, 0.0)
    free_wh = ((telemetry.stored_wh or 0.0) - course.duty.held_wh) * has.efficiency - max(rest_w, 0.0) * hours
    slot_s = course.end_s - course.start_s
    allowed_w = ready.export_w * slot_s / (slot_s + ready.call_s)
    return max(min(power_w, free_wh / (hours + ready.call_s / 3600), allowed_w), 0.0)


def _holds(course: Course, telemetry: Telemetry) -> bool:
    """Tell whether a course is for now; it serves a little longer, while the next plan is made."""
    return course.start_s - SHORTEST_S <= telemetry.at_s < course.end_s + SHORTEST_S


def _choices(course: Course, telemetry: Telemetry) -> _Choices:
    rest_w, battery, car = telemetry.grid_w, None, None
    if not _holds(course, telemetry):
        return _Choices(rest_w, None, None)
    has_battery = None not in (course.battery, telemetry.battery_w, telemetry.stored_wh)
    has_battery &= "battery" not in telemetry.by_hand
    if has_battery:
        rest_w -= telemetry.battery_w or 0.0
    if course.car is not None and telemetry.car_is_plugged_in is not False and "car" not in telemetry.by_hand:
        drawn_w = telemetry.car_w or 0.0
        rest_w -= drawn_w
        own_w = _clip(course.firm_w - rest_w, course.car.planned_w, course.car.with_sun_w)
        own_w = _clip(course.connection_w - rest_w, 0.0, own_w)
        most_w = max(min(course.car.with_neighbours_w, course.peak_w - rest_w), own_w)
        car = _Choice(own_w, own_w, own_w if telemetry.car_w is None else most_w)
        rest_w += min(drawn_w, own_w)  # a car that is full takes nothing, whatever it may
    if has_battery and course.battery is not None:
        battery = _battery(course, course.battery, telemetry, rest_w, car)
    return _Choices(rest_w, battery, car)


def _battery(
    course: Course, levels: BatteryCourse, telemetry: Telemetry, rest_w: float, car: _Choice | None
) -> _Choice:
    has, stored_wh = levels.battery, telemetry.stored_wh or 0.0
    hours, lowest_w = _hours_left(course, telemetry), _lowest_w(course, levels, telemetry, rest_w)
    highest_w = _clip(course.peak_w - rest_w, lowest_w, 1_000 * has.power_kw)

    def wanted_w(at: Levels) -> float:
        if stored_wh < at.fill_wh:
            return (at.fill_wh - stored_wh) / has.efficiency / hours
        return min(at.keep_wh - stored_wh, 0.0) * has.efficiency / hours

    def best_w(drawing: Levels, sending: Levels) -> float:
        """Bring the meter to rest, unless it pays to draw or to send energy at these prices."""
        power_w = _clip(course.firm_w - rest_w, wanted_w(drawing), wanted_w(sending))
        return _clip(power_w, lowest_w, highest_w)

    own_w = best_w(levels.buying, levels.feeding_in)
    left_w = course.peak_w - rest_w - (car.most_w - min(telemetry.car_w or 0.0, car.own_w) if car else 0.0)
    most_w = min(best_w(levels.taking, levels.feeding_in), left_w)
    least_w, held_w = min(best_w(levels.buying, levels.giving), own_w), _holding_w(course, telemetry, rest_w)
    return _Choice(max(least_w, held_w), max(own_w, held_w), max(most_w, own_w, held_w))


def _hours_left(course: Course, telemetry: Telemetry) -> float:
    return max(course.end_s - telemetry.at_s, SHORTEST_S) / 3600


def _lowest_w(course: Course, levels: BatteryCourse, telemetry: Telemetry, rest_w: float) -> float:
    """Return the most that the battery can and may give for the rest of the slot, as a negative power."""
    has = levels.battery
    above_reserve_wh = max((telemetry.stored_wh or 0.0) - 1_000 * has.capacity_kwh * has.reserve_share, 0.0)
    return -min(
        1_000 * has.power_kw,
        above_reserve_wh * has.efficiency / _hours_left(course, telemetry),
        max(rest_w, 0.0) + levels.export_w,
        max(course.connection_w + rest_w, 0.0),
    )


def _steered(course: Course, telemetry: Telemetry, found: _Choices) -> Steered:
    """Return how far devices go for a limit.

    For the peak rule they only leave optional charging, and a battery that stands ready gives what it can
    spare: without its promise, it would have helped its neighbours.
    """
    rest_w, is_firm = found.rest_w, course.bounds is not None and course.bounds.groups != 0
    battery, car, drawn_w = Reach(), Reach(), 0.0
    if found.car is not None and course.car is not None:
        drawn_w, planned_w = telemetry.car_w or 0.0, course.car.planned_w
        car = Reach(max(planned_w - course.car.can_wait_w, 0.0) if is_firm else planned_w, course.car.most_w)
        rest_w -= min(drawn_w, found.car.own_w)
    if found.battery is not None and course.battery is not None:
        has, hours = course.battery.battery, _hours_left(course, telemetry)
        room_wh = max(1_000 * has.capacity_kwh - (telemetry.stored_wh or 0.0), 0.0)
        lowest_w = _lowest_w(course, course.battery, telemetry, rest_w + min(drawn_w, car.least_w))
        most_w = min(1_000 * has.power_kw, room_wh / has.efficiency / hours)
        if not is_firm:
            is_ready = course.duty is not None and course.duty.ready is not None
            spared_w = _holding_w(course, telemetry, found.rest_w, at_peak=True) if is_ready else 0.0
            lowest_w = min(found.battery.own_w, max(spared_w, lowest_w), 0.0)
        battery = Reach(lowest_w, most_w)
    return Steered(rest_w, battery, car, drawn_w)


def _usual_w(levels: BatteryCourse, telemetry: Telemetry, rest_w: float) -> float:
    """Return the battery's power under an inverter's self-consumption rule."""
    most_w, stored_wh = 1_000 * levels.battery.power_kw, telemetry.stored_wh or 0.0
    is_empty, is_full = stored_wh < 1, stored_wh > 1_000 * levels.battery.capacity_kwh - 1
    return _clip(-rest_w, 0.0 if is_empty else -most_w, 0.0 if is_full else most_w)


def _clip(value: float, low: float, high: float) -> float:
    """Return the nearest value in a range; `low` wins if the range is empty."""
    return max(min(value, high), low)
