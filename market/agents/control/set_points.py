"""Compute the set points from the slot's targets, telemetry and the live balance's signal.

A home first finds its best power at the utility's prices. It offers the community only the flexibility that
pays at the price between neighbours, and a signal can ask for no more than that offer. Without a fresh signal
it keeps to its own plan. Grid limits take priority over all that (see `limiting`), and promises to the grid
come next. Reports leave out the power of a call, so that no neighbour's battery cancels it. Power is in W,
and positive where it is drawn.
"""

import math
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.control.alone_battery import AloneBattery
from market.agents.control.battery_batch import BELOW_EXPORT_LIMIT_W
from market.agents.control.below_peak import below_peak
from market.agents.control.levels import Levels
from market.agents.control.limiting import Reach, Steered
from market.agents.control.live_balance import BalanceReport, Signal
from market.agents.control.slot_energy import SlotEnergy
from market.agents.control.steadying import aimed, catch_up_w, may_aim, renew_aim, steadied, steers_battery
from market.agents.control.switching import ModeChoice, car_can_w, car_goes_on_w, for_rest_of_slot
from market.agents.control.targets import BatteryTargets, PowerBounds, SlotTargets
from market.agents.grid.promises import MORE_USE
from market.agents.ports import SetPoints, Telemetry

SHORTEST_S: Final = 120
"""Minimum time for a battery to reach a level, s, so that the end of a slot causes no burst of power."""

CURTAILED_W: Final = 1_000.0
"""Solar power that is assumed to be curtailed while the meter is at the export limit, W."""

SAME_W: Final = 20.0
"""A battery stays in normal mode if its set point is this close to the inverter's own choice, W."""

FIRST_PEAK_SHARE: Final = 0.15
MOST_PEAK_SHARE: Final = 0.5
"""Shares of the energy that a battery would have alone: what it keeps for the community's peak until it has
learned how much that needs, and the most that it ever keeps.
"""


class _Choice(NamedTuple):
    """A device's best power without neighbours, and the range around it within which sharing is profitable.

    `unsignalled_w` is a battery's power while the home has no signal.
    """

    least_w: float
    own_w: float
    most_w: float
    unsignalled_w: float = 0.0

    def at(self, share: float) -> float:
        return self.own_w + share * (self.most_w - self.own_w if share > 0 else self.own_w - self.least_w)


class _Choices(NamedTuple):
    """Battery's and car's `_Choice`. `rest_w` is the meter power without battery, with the car at `own_w`."""

    rest_w: float
    battery: _Choice | None
    car: _Choice | None


class _Powers(NamedTuple):
    """The powers that battery and car should run at; None for a device that is not steered."""

    battery_w: float | None
    car_w: float | None


def report_of(
    targets: SlotTargets | None, telemetry: Telemetry, energy: SlotEnergy | None = None
) -> BalanceReport:
    """Return a home's report to the live balance. It does not depend on how the home follows the signal."""
    if targets is None:
        return BalanceReport(draw_w=float(round(telemetry.grid_w)))
    left_h = _hours_left(targets, telemetry)
    targets = _for_now(targets, telemetry, energy, step_s=SHORTEST_S, before_w=telemetry.car_w)
    if energy is not None and energy.aim is not None and may_aim(targets, telemetry):
        targets, telemetry = aimed(targets, telemetry, energy.aim, left_h=left_h)
    rest_w, battery, car = found = _choices(targets, telemetry)
    if battery is not None and _has_modes_only(targets):  # it cannot follow a share, so it offers nothing
        battery = _Choice(*[telemetry.battery_w or 0.0] * 3)
    room = None
    if targets.bounds is not None and _applies(targets, telemetry):
        room = _steered(targets, telemetry, found).room(targets.bounds)
        if battery is not None and (levels := targets.battery) is not None and levels.alone is not None:
            alone_w = levels.alone.power_w(levels.battery, rest_w, slot_h=_slot_h(targets))
            room = replace(room, alone_w=float(round(rest_w + alone_w)))
    choices = [each for each in (battery, car) if each is not None]
    return BalanceReport(
        draw_w=float(round(rest_w + (battery.own_w if battery else 0.0))),
        less_w=float(round(sum(each.own_w - each.least_w for each in choices))),
        more_w=float(round(sum(each.most_w - each.own_w for each in choices))),
        room=room,
    )


def set_points(
    targets: SlotTargets,
    telemetry: Telemetry,
    signal: Signal | None,
    *,
    until_s: int,
    energy: SlotEnergy | None = None,
    before: SetPoints | None = None,
) -> SetPoints:
    """Return the set points for now. With targets of another slot, devices stay in normal mode.

    `energy` is the slot's energy so far; during a call, the set points make up for any shortfall in it.
    With a signal they aim at the slot's energy, and note that aim in `energy`; see `steadying`.
    `before` are the set points in force; a battery with modes only keeps its mode while it can.
    """
    if not _applies(targets, telemetry):
        return SetPoints(until_s=until_s)
    left_h = _hours_left(targets, telemetry)
    before_w = None if before is None else before.car_w
    targets = _for_now(targets, telemetry, energy, step_s=until_s - telemetry.at_s, before_w=before_w)
    signal = signal if signal is not None and signal.is_fresh(telemetry.at_s) else None
    if not (signal is not None and signal.keeps_peak):
        targets = _by_habit(targets)
    aim = None if energy is None else renew_aim(targets, telemetry, signal, energy)
    firm_w = targets.firm_w
    late_w = 0.0 if aim is None else catch_up_w(targets, aim, left_h=left_h)
    if aim is not None:
        targets, telemetry = aimed(targets, telemetry, aim, left_h=left_h)
    elif signal is None and energy is not None:
        telemetry = steadied(targets, telemetry, energy)
    found = _choices(targets, telemetry)
    powers = _follow_signal(targets, found, signal)
    if targets.bounds is not None or targets.duty is not None:
        found, powers = _keep_constraints(targets, telemetry, found, powers, signal, energy)
    rest_w = found.rest_w
    if aim is not None:
        aim.aim_w = aim.expected_w + late_w + (powers.battery_w or 0.0)
        aim.own_w = rest_w + (found.battery.own_w if found.battery else 0.0) - firm_w
        rest_w -= late_w  # an inverter in normal mode makes up for nothing
    if found.car and powers.car_w:
        rest_w += powers.car_w - min(telemetry.car_w or 0.0, found.car.own_w)
    battery_w = _battery_set_point_w(targets, telemetry, powers.battery_w, rest_w, until_s, before)
    return SetPoints(
        until_s=until_s, battery_w=battery_w, car_w=powers.car_w, heat_pump_c=targets.heat_pump_c
    )


def _for_now(
    planned: SlotTargets,
    telemetry: Telemetry,
    energy: SlotEnergy | None,
    *,
    step_s: float,
    before_w: float | None,
) -> SlotTargets:
    """Return the targets for the rest of the slot; see `below_peak` for the parameters."""
    left_h = _hours_left(planned, telemetry)
    targets = for_rest_of_slot(planned, energy, left_h=left_h)
    return below_peak(planned, targets, telemetry, energy, left_h=left_h, step_s=step_s, before_w=before_w)


def _by_habit(targets: SlotTargets) -> SlotTargets:
    """Return the targets of a home that must keep the peak rule without the live balance's help."""
    if targets.battery is None or targets.battery.alone is None:
        return targets
    return replace(targets, battery=replace(targets.battery, alone=None))


def _follow_signal(targets: SlotTargets, found: _Choices, signal: Signal | None) -> _Powers:
    """Return the powers that the live balance asks for, or without a signal those of the home's own plan."""
    share = 0.0 if signal is None else _clip(signal.share, -1.0, 1.0)
    car_w = None if found.car is None else car_can_w(targets.car, found.car.at(share))
    if found.battery is None:
        return _Powers(None, car_w)
    if signal is None or _has_modes_only(targets):
        return _Powers(found.battery.unsignalled_w, car_w)
    return _Powers(found.battery.at(share), car_w)


def _keep_constraints(
    targets: SlotTargets,
    telemetry: Telemetry,
    found: _Choices,
    wanted: _Powers,
    signal: Signal | None,
    energy: SlotEnergy | None,
) -> tuple[_Choices, _Powers]:
    """Return the powers that keep grid limits and promises, and the choices with that car power."""
    wanted_w = wanted.battery_w or 0.0, wanted.car_w or 0.0
    kept_battery_w, kept_car_w = _constrained_w(targets, telemetry, found, wanted_w, signal, energy)
    battery_w = None if found.battery is None else kept_battery_w
    if found.car is None:
        return found, _Powers(battery_w, None)
    car_w = car_can_w(targets.car, kept_car_w)
    car = found.car._replace(own_w=min(car_w, found.car.own_w))
    drawn_w = telemetry.car_w or 0.0
    change_w = min(drawn_w, car.own_w) - min(drawn_w, found.car.own_w)
    return _Choices(found.rest_w + change_w, found.battery, car), _Powers(battery_w, car_w)


def _battery_set_point_w(
    targets: SlotTargets,
    telemetry: Telemetry,
    wanted_w: float | None,
    rest_w: float,
    until_s: int,
    before: SetPoints | None,
) -> float | None:
    """Return the battery's set point, or None if its normal mode gives the wanted power."""
    if wanted_w is None or targets.battery is None:
        return wanted_w
    if _has_modes_only(targets):
        return _mode_w(targets, telemetry, wanted_w, rest_w, until_s, before)
    is_usual = abs(wanted_w - _usual_w(targets.battery, telemetry, rest_w)) <= SAME_W
    return None if is_usual else wanted_w


def _has_modes_only(targets: SlotTargets) -> bool:
    return targets.battery is not None and targets.battery.battery.has_modes_only


def _mode_w(
    targets: SlotTargets,
    telemetry: Telemetry,
    wanted_w: float,
    rest_w: float,
    until_s: int,
    before: SetPoints | None,
) -> float | None:
    """Return the set point of a battery that only has modes, keeping grid limits and calls at all times."""
    assert targets.battery is not None  # noqa: S101 - for the type checker
    battery, most_w = targets.battery.battery, targets.connection_w
    if targets.bounds is not None and targets.bounds.groups:
        most_w = min(most_w, targets.bounds.upper_w)
    if targets.duty is not None and targets.duty.most_w is not None:
        most_w = min(most_w, targets.duty.most_w)
    normal_w = _usual_w(targets.battery, telemetry, rest_w)
    full_w = 1_000 * battery.power_kw
    reserve_wh = 1_000 * battery.capacity_kwh * battery.reserve_share
    # An inverter in normal mode does not know the family's reserve.
    next_wh = (telemetry.stored_wh or 0.0) + normal_w / battery.efficiency * SHORTEST_S / 3600
    is_at_reserve = reserve_wh > 0 and normal_w < 0 and next_wh < reserve_wh
    mode_w = ModeChoice(
        normal_w=normal_w,
        charge_w=full_w if rest_w + full_w <= most_w else None,
        before_w=None if before is None else before.battery_w,
        left_s=3600 * _hours_left(targets, telemetry),
        step_s=until_s - telemetry.at_s,
    ).set_point_w(wanted_w)
    if is_at_reserve:
        return mode_w or 0.0
    return None if rest_w > most_w else mode_w


def _constrained_w(
    targets: SlotTargets,
    telemetry: Telemetry,
    found: _Choices,
    wanted_w: tuple[float, float],
    signal: Signal | None,
    energy: SlotEnergy | None,
) -> tuple[float, float]:
    """Return the powers of battery and car nearest to the wanted ones that keep limits and promises."""
    (battery_w, car_w), bounds, obligation = wanted_w, targets.bounds, targets.duty
    if bounds is not None:
        relief = None if signal is None else signal.relief.get(bounds.groups)
        within_w, car_w = _steered(targets, telemetry, found).within(bounds, battery_w, car_w, relief)
        has_learned_peak = targets.battery is not None and targets.battery.peak is not None
        battery_w = battery_w if has_learned_peak and relief is None and obligation is None else within_w
        if not bounds.groups and found.battery is not None:  # the peak rule gives way to a promise
            battery_w = max(battery_w, _holding_w(targets, telemetry, found.rest_w, at_peak=True))
    if (
        obligation is None
        or obligation.most_w is None
        or not targets.start_s <= telemetry.at_s < targets.end_s
    ):
        return battery_w, car_w
    behind_wh = 0.0 if energy is None else max(energy.net_wh - obligation.most_w * energy.heard_s / 3600, 0.0)
    upper_w = obligation.most_w - behind_wh / _hours_left(targets, telemetry)
    if bounds is not None:
        upper_w = max(upper_w, bounds.lower_w)
    called = PowerBounds(lower_w=-math.inf, upper_w=upper_w, groups=1)
    return _steered(replace(targets, bounds=called), telemetry, found).within(called, battery_w, car_w, None)


def _holding_w(targets: SlotTargets, telemetry: Telemetry, rest_w: float, *, at_peak: bool = False) -> float:
    """Return the lowest battery power that still holds back the energy for a promise."""
    if targets.duty is None or targets.battery is None:
        return -math.inf
    battery = targets.battery.battery
    least_w = -max(rest_w, 0.0) - targets.duty.export_w
    if at_peak:
        least_w -= _spare_w(targets, telemetry, rest_w)
    if not targets.duty.held_wh:
        return least_w
    rise_w = (targets.duty.held_wh - (telemetry.stored_wh or 0.0)) / _hours_left(targets, telemetry)
    most_w = _clip(targets.connection_w - rest_w, 0.0, 1_000 * battery.power_kw)
    return _clip(max(rise_w / battery.efficiency, rise_w * battery.efficiency), least_w, most_w)


def _spare_w(targets: SlotTargets, telemetry: Telemetry, rest_w: float) -> float:
    """Return the power that a battery on standby can export and still answer a call in the next slot.

    A call is measured against this slot, so each watt of export must go on through the call.
    """
    if targets.duty is None or targets.duty.ready is None or targets.battery is None:
        return 0.0
    ready = targets.duty.ready
    battery = targets.battery.battery
    hours = _hours_left(targets, telemetry)
    power_w = 1_000 * battery.power_kw - ready.call_w - MORE_USE * max(rest_w, ready.need_w, 0.0)
    unheld_wh = (telemetry.stored_wh or 0.0) - targets.duty.held_wh
    free_wh = unheld_wh * battery.efficiency - max(rest_w, 0.0) * hours
    slot_s = targets.end_s - targets.start_s
    allowed_w = ready.export_w * slot_s / (slot_s + ready.call_s)
    return max(min(power_w, free_wh / (hours + ready.call_s / 3600), allowed_w), 0.0)


def _applies(targets: SlotTargets, telemetry: Telemetry) -> bool:
    """Return whether the targets apply now. They last `SHORTEST_S` longer, while the next plan is made."""
    return targets.start_s - SHORTEST_S <= telemetry.at_s < targets.end_s + SHORTEST_S


def _choices(targets: SlotTargets, telemetry: Telemetry) -> _Choices:
    rest_w, battery, car = telemetry.grid_w, None, None
    if not _applies(targets, telemetry):
        return _Choices(rest_w, None, None)
    has_battery = steers_battery(targets, telemetry)
    if has_battery:
        rest_w -= telemetry.battery_w or 0.0
    if (
        targets.car is not None
        and telemetry.car_is_plugged_in is not False
        and "car" not in telemetry.by_hand
    ):
        drawn_w = telemetry.car_w or 0.0
        rest_w -= drawn_w
        # A battery that we do not steer keeps the meter at zero, but its energy is not spare sun.
        discharge_w = 0.0 if has_battery else max(-(telemetry.battery_w or 0.0), 0.0)
        own_w = _clip(targets.firm_w - rest_w - discharge_w, targets.car.planned_w, targets.car.with_sun_w)
        own_w = car_goes_on_w(targets.car, max(own_w, targets.car.early_w), drawn_w)
        own_w = car_can_w(targets.car, _clip(targets.connection_w - rest_w, 0.0, own_w))
        most_w = min(targets.car.with_neighbours_w, targets.peak_w - rest_w)
        most_w = max(car_can_w(targets.car, most_w), own_w)
        car = _Choice(own_w, own_w, own_w if telemetry.car_w is None else most_w)
        rest_w += min(drawn_w, own_w)  # a full car draws nothing, whatever its set point
    if has_battery and targets.battery is not None:
        battery = _battery(targets, targets.battery, telemetry, rest_w, car)
    return _Choices(rest_w, battery, car)


def _battery(
    targets: SlotTargets, levels: BatteryTargets, telemetry: Telemetry, rest_w: float, car: _Choice | None
) -> _Choice:
    battery = levels.battery
    stored_wh = telemetry.stored_wh or 0.0
    hours = _hours_left(targets, telemetry)
    lowest_w = _lowest_w(targets, levels, telemetry, rest_w)
    lowest_w = max(lowest_w, _uncurtailed_w(levels, telemetry, rest_w))
    if levels.alone is not None:
        kept = Levels(0.0, _peak_reserve_wh(levels, levels.alone, rest_w, slot_h=_slot_h(targets)))
        lowest_w = max(lowest_w, kept.power_w(stored_wh, battery, hours=hours))
    highest_w = _clip(targets.peak_w - rest_w, lowest_w, 1_000 * battery.power_kw)

    if levels.peak is not None and levels.alone is None:
        charge_w, cover_share = levels.peak
        allowed_w = charge_w - (cover_share * rest_w if rest_w > 0 else rest_w)
        highest_w = _clip(allowed_w, lowest_w, highest_w)

    def wanted_w(at: Levels) -> float:
        return at.power_w(stored_wh, battery, hours=hours)

    # The battery meets the firm trade, unless importing or exporting pays more.
    firm_w = targets.firm_w - rest_w
    buying_w = wanted_w(levels.buying)
    feeding_in_w = wanted_w(levels.feeding_in)

    def best_w(drawing_w: float, sending_w: float) -> float:
        return _clip(_clip(firm_w, drawing_w, sending_w), lowest_w, highest_w)

    own_w = best_w(buying_w, feeding_in_w)
    left_w = targets.peak_w - rest_w - (car.most_w - min(telemetry.car_w or 0.0, car.own_w) if car else 0.0)
    most_w = min(best_w(wanted_w(levels.taking), feeding_in_w), left_w)
    least_w = min(best_w(buying_w, wanted_w(levels.giving)), own_w)
    held_w = _holding_w(targets, telemetry, rest_w)
    least_w = max(least_w, held_w)
    most_w = max(most_w, own_w, held_w)
    unsignalled_w = _clip(targets.aim_w - rest_w, least_w, most_w)
    if levels.steps:
        expected_w = max(
            min(
                _clip(0.0, charge_to_w - rest_w, discharge_to_w - rest_w),
                wanted_w(Levels(level_wh, level_wh)),
            )
            for level_wh, charge_to_w, discharge_to_w in levels.steps
        )
        expected_w = _clip(min(expected_w, left_w), buying_w, feeding_in_w)
        unsignalled_w = max(_clip(expected_w, lowest_w, highest_w), held_w)
    return _Choice(least_w, max(own_w, held_w), most_w, unsignalled_w)


def _peak_reserve_wh(levels: BatteryTargets, alone: AloneBattery, rest_w: float, *, slot_h: float) -> float:
    """Return the level below which only the community's peak may discharge a battery.

    A battery that would be empty without the community keeps nothing.
    """
    reserve_wh = 1_000 * levels.battery.capacity_kwh * levels.battery.reserve_share
    usable_wh = max(alone.end_wh(levels.battery, rest_w, slot_h=slot_h) - reserve_wh, 0.0)
    if levels.peak_need_wh is None:
        return reserve_wh + FIRST_PEAK_SHARE * usable_wh
    return reserve_wh + min(levels.peak_need_wh, MOST_PEAK_SHARE * usable_wh)


def _slot_h(targets: SlotTargets) -> float:
    return (targets.end_s - targets.start_s) / 3600


def _uncurtailed_w(levels: BatteryTargets, telemetry: Telemetry, rest_w: float) -> float:
    """Return the lowest battery power at which the home's export stays below its limit."""
    if (limit_w := levels.export_limit_w) is None:
        return -math.inf
    if -telemetry.grid_w > limit_w + BELOW_EXPORT_LIMIT_W / 2:
        limit_w = max(limit_w - CURTAILED_W, 0.0)
    return min(-rest_w - limit_w, max(_usual_w(levels, telemetry, rest_w), 0.0))


def _hours_left(targets: SlotTargets, telemetry: Telemetry) -> float:
    return max(targets.end_s - telemetry.at_s, SHORTEST_S) / 3600


def _lowest_w(targets: SlotTargets, levels: BatteryTargets, telemetry: Telemetry, rest_w: float) -> float:
    """Return the highest discharge that the battery can sustain for the rest of the slot, as a negative W."""
    battery = levels.battery
    above_reserve_wh = max(
        (telemetry.stored_wh or 0.0) - 1_000 * battery.capacity_kwh * battery.reserve_share, 0.0
    )
    return -min(
        1_000 * battery.power_kw,
        above_reserve_wh * battery.efficiency / _hours_left(targets, telemetry),
        max(rest_w, 0.0) + levels.export_w,
        max(targets.connection_w + rest_w, 0.0),
    )


def _steered(targets: SlotTargets, telemetry: Telemetry, found: _Choices) -> Steered:
    """Return the range over which battery and car may move to keep a limit.

    For the peak rule they only give up optional charging, and a battery on standby discharges what it can
    spare: without its promise, it would have helped its neighbours. A battery that the live balance compares
    with its simulation alone also supplies its own home.
    """
    rest_w = found.rest_w
    is_firm = targets.bounds is not None and targets.bounds.groups != 0
    battery = Reach()
    car = Reach()
    drawn_w = 0.0
    if found.car is not None and targets.car is not None:
        drawn_w = telemetry.car_w or 0.0
        planned_w = targets.car.planned_w
        car = Reach(
            max(planned_w - targets.car.can_wait_w, 0.0) if is_firm else planned_w, targets.car.most_w
        )
        rest_w -= min(drawn_w, found.car.own_w)
    if found.battery is not None and targets.battery is not None:
        hardware = targets.battery.battery
        hours = _hours_left(targets, telemetry)
        room_wh = max(1_000 * hardware.capacity_kwh - (telemetry.stored_wh or 0.0), 0.0)
        lowest_w = _lowest_w(targets, targets.battery, telemetry, rest_w + min(drawn_w, car.least_w))
        most_w = min(1_000 * hardware.power_kw, room_wh / hardware.efficiency / hours)
        if targets.battery.alone is not None:
            lowest_w = min(found.battery.own_w, max(-found.rest_w, lowest_w), 0.0)
        elif not is_firm:
            is_ready = targets.duty is not None and targets.duty.ready is not None
            spared_w = _holding_w(targets, telemetry, found.rest_w, at_peak=True) if is_ready else 0.0
            lowest_w = min(found.battery.own_w, max(spared_w, lowest_w), 0.0)
        battery = Reach(lowest_w, most_w)
    return Steered(rest_w, battery, car, drawn_w)


def _usual_w(levels: BatteryTargets, telemetry: Telemetry, rest_w: float) -> float:
    """Return the battery's power under an inverter's self-consumption rule."""
    most_w = 1_000 * levels.battery.power_kw
    stored_wh = telemetry.stored_wh or 0.0
    is_empty, is_full = stored_wh < 1, stored_wh > 1_000 * levels.battery.capacity_kwh - 1
    return _clip(-rest_w, 0.0 if is_empty else -most_w, 0.0 if is_full else most_w)


def _clip(value: float, low: float, high: float) -> float:
    """Return the nearest value in a range; `low` wins if the range is empty."""
    # A tick calls this some twenty times for each battery, and `min` and `max` take four times as long.
    if value > high:
        value = high
    return low if value < low else value
