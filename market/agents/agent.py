"""A home's agent: one object with three ports, to its market's ledger, its own store, and its devices.

It is the same at home, hosted by a utility, and in a replay. A plan is a wish: only what devices report
counts as having happened. This module has an agent's work within a slot; `market.agents.batch` plans.
"""

import threading
from contextlib import suppress
from datetime import date
from typing import Final, NamedTuple

from msgspec.structs import replace

from market.agents.consent import Purpose
from market.agents.control.balance import Report, Signal
from market.agents.control.following import report_of, set_points
from market.agents.control.tally import Tally, whole_wh
from market.agents.control.targets import Course
from market.agents.devices import DeviceState, Outlook
from market.agents.forecast.history import Expected
from market.agents.household import Household
from market.agents.ledger import Ledger
from market.agents.ports import DeviceError, Devices, Forecasting, SetPoints, Telemetry, Weather
from market.agents.store import Fault, Store
from market.units import WH_PER_KWH
from wattloom.logs import log

HOLD_S: Final = 180
"""So long a set point lasts, and one reading stands for the time before it; tick at least twice as often."""


class Learned(NamedTuple):
    """What was expected of a household on a day; the agent's home has `row` in it."""

    day: date
    household: Household
    expected: Expected
    row: int


class Agent:
    """The agent of one home. A new one goes on from its store; it lacks only the telemetry of this slot.

    Attributes
    ----------
    devices : None for a home without a link to devices, which only shares
    plan : the last one
    telemetry : the newest; None while devices do not answer
    set_points : the last that devices were given; None while they are left in their normal mode
    weather, weather_fault : the home's own solar and weather forecast, and why it is not used
    tallies : what has happened in slots that are not closed yet, by their start
    planned_for : what the plan depends on besides forecasts and prices; see `circumstances`
    busy : held while devices are read or steered; that goes on in its thread when a step is cancelled
    """

    def __init__(
        self,
        household: Household,
        ledger: Ledger,
        store: Store,
        devices: Devices | None = None,
        *,
        hold_s: int = HOLD_S,
    ) -> None:
        self.household, self.ledger, self.store, self.devices = household, ledger, store, devices
        self.hold_s = hold_s
        self.busy = threading.Lock()
        self.plan = store.plans(household.home).get(household.home)
        self.telemetry: Telemetry | None = None
        self.set_points: SetPoints | None = None
        self.weather: Weather | None = None
        self.weather_fault = ""
        self._weather_s: int | None = None
        self.tallies: dict[int, Tally] = {}
        self.learned: Learned | None = None
        self.planned_for: tuple[object, ...] = ()
        self._heard_s: int | None = None
        self._read_fault = self._steer_fault = ""

    @property
    def course(self) -> Course | None:
        """What the plan leaves to the control within its first slot; None if devices are left alone."""
        return None if self.plan is None else self.plan.course

    @property
    def device_faults(self) -> list[Fault]:
        """What is wrong with the devices now."""
        notes = () if self.telemetry is None else self.telemetry.notes
        sentences = self._read_fault, self._steer_fault, self.weather_fault, *notes
        return [Fault("devices", each) for each in sentences if each]

    @property
    def report(self) -> Report | None:
        """What the home tells the community's live balance now; None without consent or telemetry."""
        if self.telemetry is None or not self.household.allows(Purpose.BALANCE):
            return None
        return report_of(self.course, self.telemetry)

    @property
    def faults(self) -> list[Fault]:
        """All that is wrong now: with the devices, and what kept the last plan from being the best."""
        of_plan = [] if self.plan is None else self.plan.faults
        return self.device_faults + [each for each in of_plan if each.kind != "devices"]

    def observe(self, at_s: int) -> None:
        """Read the devices, and count their energy since the last reading; without consent ask nothing."""
        if self.devices is None or not self.household.allows(Purpose.DEVICES):
            self.telemetry, self._heard_s, self._read_fault = None, None, ""
            self.weather, self._weather_s, self.weather_fault = None, None, ""
            return
        try:
            seen = self.telemetry = self.devices.read(at_s)
        except DeviceError as error:
            self.telemetry, self._read_fault = None, self._noted(error, self._read_fault)
            return
        calendar, longest_s = self.ledger.calendar, max(seen.mean_s, self.hold_s)
        self._ask_weather(at_s)
        from_s = at_s - seen.mean_s if self._heard_s is None else max(self._heard_s, at_s - longest_s)
        self._heard_s, self._read_fault = at_s, ""
        while from_s < at_s:
            start_s = calendar.start_of(from_s)
            until_s = min(start_s + calendar.slot_s, at_s)
            self._tally(start_s, seen).add(seen, until_s - from_s)
            from_s = until_s
        if seen.car_w is not None and self._car_is_away(seen, at_s):
            self._tally(calendar.start_of(at_s), seen).unplug()

    def steer(self, at_s: int, signal: Signal | None = None, *, until_s: int | None = None) -> None:
        """Give devices their set points; without telemetry or a course, leave them in their normal mode."""
        course, seen = self.course, self.telemetry
        if self.devices is None or course is None or seen is None:
            self._release()
            return
        signal = signal if self.household.allows(Purpose.BALANCE) else None
        until_s = at_s + self.hold_s if until_s is None else until_s
        points = set_points(course, seen, signal, until_s=until_s, tally=self.tallies.get(course.start_s))
        if (car_w := self._at_once_w(course, seen, at_s)) is not None:
            points = replace(points, car_w=car_w)
        self.set_points = points  # a call that fails may have set some of them
        try:
            self.devices.apply(points)
        except DeviceError as error:
            self._steer_fault = self._noted(error, self._steer_fault)
            self._release()
        else:
            self._steer_fault = ""

    def stop(self) -> None:
        """Return the devices to their normal mode, and end the link to them."""
        with self.busy:  # or a set point that is under way would arrive after the release
            self._release()
            if self.devices is not None:
                with suppress(DeviceError):  # set points expire by themselves
                    self.devices.close()
            self.devices = self.telemetry = self._heard_s = None
            self._read_fault = self._steer_fault = ""

    def answering(self) -> Household:
        """Return the home with only those devices that tell their state now."""
        home, seen = self.household, self.telemetry
        return replace(
            home,
            battery=None if seen is None or seen.stored_wh is None else home.battery,
            car=None if seen is None or seen.car_w is None else home.car,
            heat_pump=None if seen is None or seen.indoor_c is None else home.heat_pump,
        )

    def state(self, before: DeviceState, start_s: int) -> DeviceState:
        """Return the devices as they are now, given how the readings leave them when this slot begins."""
        if (seen := self.telemetry) is None:
            return before
        tally = self.tallies.get(start_s)
        stored_wh = before.stored_wh if seen.stored_wh is None else whole_wh(seen.stored_wh)
        return DeviceState(
            stored_wh=stored_wh,
            own_sun_wh=min(before.own_sun_wh, stored_wh),
            car_wh=before.car_wh if tally is None else tally.taken_wh(before.car_wh),
            car_is_plugged_in=seen.car_is_plugged_in,
            indoor_c=seen.indoor_c,
        )

    def circumstances(self, start_s: int) -> tuple[object, ...]:
        """Return what calls for a new plan when it changes: slot, settings, wishes, and who answers."""
        seen = self.telemetry
        return start_s, self.answering(), seen is None, seen and seen.car_is_plugged_in

    def _ask_weather(self, at_s: int) -> None:
        """Ask for the home's forecast once a slot."""
        start_s = self.ledger.calendar.start_of(at_s)
        if self._weather_s == start_s:
            return
        self.weather, self._weather_s, self.weather_fault = None, start_s, ""
        devices: object = self.devices  # mypy takes two protocols for exclusive
        if hasattr(devices, "weather") and isinstance(devices, Forecasting):  # the second alone is slow
            try:
                self.weather = devices.weather(at_s)
            except DeviceError as error:
                self.weather_fault = str(error)

    def _tally(self, start_s: int, seen: Telemetry) -> Tally:
        if start_s not in self.tallies:
            self.tallies[start_s] = Tally(seen)
        return self.tallies[start_s]

    def _car_is_away(self, seen: Telemetry, at_s: int) -> bool:
        """Tell whether the car has left; a charger that cannot tell is idle while the car is usually away."""
        car, calendar = self.household.car, self.ledger.calendar
        if seen.car_is_plugged_in is not None or car is None:
            return seen.car_is_plugged_in is False
        start_s = calendar.start_of(at_s)
        outlook = Outlook(range(start_s, start_s + calendar.slot_s, calendar.slot_s), calendar.zone)
        return not car.expected_departures(outlook, DeviceState(), self.household.car_wish)[0]

    def _at_once_w(self, course: Course, seen: Telemetry, at_s: int) -> float | None:
        """Return all that charger and connection allow while "charge now" is not fulfilled; else None."""
        car, wish = self.household.car, self.household.car_wish
        if car is None or wish is None or not (wish.at_once and wish.holds(at_s)):
            return None
        if course.car is None or course.car.planned_w <= 0:
            return None
        others_w = seen.load_w + (seen.heat_pump_w or 0.0) + max(seen.battery_w or 0.0, 0.0) - seen.sun_w
        return max(min(car.power_kw * WH_PER_KWH, course.connection_w - others_w), 0.0)

    def _release(self) -> None:
        if self.devices is not None and self.set_points is not None:
            with suppress(DeviceError):  # set points expire by themselves
                self.devices.release()
        self.set_points = None

    def _noted(self, error: DeviceError, known: str) -> str:
        """Return a fault's sentence; the log has it once, not in each tick."""
        if str(error) != known:
            log.warning("devices stay in their normal mode", home=self.household.home, reason=str(error))
        return str(error)
