"""A home's agent, which connects the market's ledger, the agent's own store and the home's devices.

The same class runs at home, at a utility and in a replay. Only what devices report is recorded, never what
was planned. This module does an agent's work within a slot; `market.agents.main_loop` plans.
"""

import math
import threading
from contextlib import suppress
from datetime import date
from typing import Final, NamedTuple

from msgspec import UNSET
from msgspec.structs import replace

from market.agents.bounds import steerable
from market.agents.control.comfort import ComfortWatch
from market.agents.control.live_balance import BalanceReport, Signal
from market.agents.control.mode_stay import ModeStay
from market.agents.control.override import Button, Override, overridden
from market.agents.control.peak_rule import Habit
from market.agents.control.set_points import report_of, set_points
from market.agents.control.slot_energy import SlotEnergy, whole_wh
from market.agents.control.switching import car_can_w
from market.agents.control.targets import SlotTargets
from market.agents.forecast.area_sun import AreaSun
from market.agents.forecast.history import DayForecast
from market.agents.forecast.weather import WeatherMemory
from market.agents.ledger import Ledger
from market.agents.missing_readings import missing_readings
from market.agents.ports import DeviceError, Devices, Forecasting, SetPoints, Telemetry, Weather
from market.agents.store import AgentFault, Store
from market.homes.checks import FloatArray
from market.homes.isolation import HOME_FAULTS, reason_for
from market.households.appliances import ApplianceRun
from market.households.consent import Purpose
from market.households.devices import DeviceState, Outlook
from market.households.house import HouseFit
from market.households.household import Household
from market.households.kinds import CAR, KINDS, LOADS, without
from market.units import WH_PER_KWH
from wattloom.logs import log
from wattloom.messages import Message, Text, message_of

HOLD_S: Final = 180
"""Lifetime of a set point, and the longest gap that one reading fills, s. Tick at least twice as often."""

FAULTS: Final = (DeviceError, *HOME_FAULTS)
"""Errors in reading or steering devices that are recorded for this home and do not stop other homes."""


class CachedForecast(NamedTuple):
    """A day's forecast for a batch of homes, cached by an agent; `row` is its own home.

    For a home without telemetry, `checksum` is that of the readings from which the forecast was made, and
    `changes` is the store's count of changes at which that was last confirmed.
    """

    day: date
    household: Household
    expected: DayForecast
    row: int
    checksum: int | None = None
    changes: int | None = None


class EarlierPeak(NamedTuple):
    """A home's highest energy in a slot of the month before `day`, and the store's count of changes then."""

    day: date | None = None
    changes: int | None = None
    energy_wh: int = 0

    def holds(self, day: date, changes: int) -> bool:
        """Tell whether it is still right for a day."""
        return (self.day, self.changes) == (day, changes)


class Agent:
    """The agent of one home. After a restart it resumes from its store, which lacks only `open_slots`.

    Attributes
    ----------
    model_fault : why the home's model is out of bounds; `household` then has nothing to steer
    devices : None for a home without a link to devices, which only shares
    plan : the last one
    telemetry : the newest; None while devices do not answer
    longest_mean_s : a mean over a longer time than this is not recorded, as it says nothing about its slots
    set_points : the last that devices were given; None while they are left in their normal mode
    signal : the last signal of the live balance that it has got
    weather, weather_fault : the home's own solar and weather forecast, and why it is not used
    area_sun : the market's solar forecast for its whole area, if it has one
    open_slots : the energy so far of each slot that is not closed yet, by its start
    habit : the day on which it last learned what its battery does alone, and that
    peak_need : the same for the energy that its battery keeps for the community's peak, Wh by time of day
    earlier_peak : under a peak charge, a cache of what `own_tariffs` has read
    house, house_day : what it has learned of the house, and on which day; None unless the family wants that
    planned_for : what the plan depends on besides forecasts and prices; see `circumstances`
    override : the family's last button, which may have ended
    runs : the last run of each appliance, as the store had them at the last step
    private_changes : counts the changes of the private trades that its devices keep
    uses_batches : whether its plans use the numba batch solver; see `CommunitySolver`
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
        uses_batches: bool = True,
    ) -> None:
        self._take_household(household)
        self.ledger = ledger
        self.store = store
        self.devices = devices
        self.hold_s = hold_s
        self.uses_batches = uses_batches
        self.busy = threading.Lock()
        self.plan = store.plans(household.home).get(household.home)
        self.telemetry: Telemetry | None = None
        self.longest_mean_s = math.inf
        self.set_points: SetPoints | None = None
        self.signal: Signal | None = None
        self.weather: Weather | None = None
        self.weather_fault: Text = ""
        self._weather_memory = WeatherMemory()
        self._weather_s: int | None = None
        self.area_sun: AreaSun | None = None
        self.open_slots: dict[int, SlotEnergy] = {}
        self.learned: CachedForecast | None = None
        self.habit: tuple[date | None, Habit | None] = None, None
        self.peak_need: tuple[date | None, FloatArray | None] = None, None
        self.earlier_peak = EarlierPeak()
        self.house: HouseFit | None = None
        self.house_day: date | None = None
        self.planned_for: tuple[object, ...] = ()
        self.override: Override | None = None
        self.runs: tuple[ApplianceRun, ...] = ()
        self.private_changes = 0
        self._comfort = ComfortWatch()
        self._stay = ModeStay()
        self._heard_s: int | None = None
        self._read_fault: Text = ""
        self._steer_fault: Text = ""

    @property
    def household(self) -> Household:
        """The home, without its devices if its model is out of bounds."""
        return self._household

    @household.setter
    def household(self, home: Household) -> None:
        if home is not self._household:
            self._take_household(home)

    def _take_household(self, home: Household) -> None:
        self._household, self.model_fault = steerable(home)
        self._is_flexible = self._household.is_flexible  # each slot asks this of every home

    @property
    def targets(self) -> SlotTargets | None:
        """The control targets of the plan's first slot; None if devices are left alone."""
        return None if self.plan is None else self.plan.course

    @property
    def missing_readings(self) -> dict[str, Message]:
        """A sentence by each device that is not steered for lack of a reading."""
        if self.telemetry is None:
            return {}
        # A plan for the rooms may also rest on the temperatures of the day before.
        has_weather = bool((self.weather and self.weather.outdoor_c) or (self.plan and self.plan.indoor_c))
        return missing_readings(self.household, self.telemetry, has_weather=has_weather)

    @property
    def device_faults(self) -> list[AgentFault]:
        """The devices' present faults."""
        notes = () if self.telemetry is None else (*self.telemetry.notes, *self.missing_readings.values())
        sentences = self._read_fault, self._steer_fault, self.weather_fault, *notes
        if self.set_points is not None and self.targets is not None and self.targets.heat_pump_c is not None:
            sentences += self._comfort.notes
        if self.runs:
            sentences += tuple(each.fault for each in self.runs)
        return [AgentFault.of("devices", each) for each in sentences if each]

    @property
    def report(self) -> BalanceReport | None:
        """The home's current power report for the live balance; None without consent or telemetry."""
        if self.telemetry is None or not self.household.allows(Purpose.BALANCE):
            return None
        # While a button is in force, the home has no flexibility to offer.
        targets = None if self.override and self.override.holds(self.telemetry.at_s) else self.targets
        return report_of(targets, self.telemetry, self.open_slots.get(targets.start_s) if targets else None)

    @property
    def faults(self) -> list[AgentFault]:
        """All present faults: those of the devices, and those recorded in the last plan."""
        of_plan = [] if self.plan is None else self.plan.faults
        return self.device_faults + [each for each in of_plan if each.kind != "devices"]

    def observe(self, at_s: int) -> None:
        """Read the devices, and add up their energy since the last reading. Without consent, do nothing."""
        if self.devices is None or not self.household.allows(Purpose.DEVICES):
            self.telemetry, self._heard_s, self._read_fault = None, None, ""
            self.weather, self._weather_s, self.weather_fault = None, None, ""
            self._weather_memory = WeatherMemory()
            return
        try:
            seen = self.telemetry = self.devices.read(at_s)
        except FAULTS as error:
            self.telemetry, self._read_fault = None, self._noted(error, self._read_fault)
            return
        calendar = self.ledger.calendar
        longest_s = max(seen.mean_s, self.hold_s)
        self._ask_weather(at_s)
        from_s = at_s - seen.mean_s if self._heard_s is None else max(self._heard_s, at_s - longest_s)
        self._heard_s, self._read_fault = at_s, ""
        while from_s < at_s and seen.mean_s <= self.longest_mean_s:
            start_s = calendar.start_of(from_s)
            until_s = min(start_s + calendar.slot_s, at_s)
            self._slot_energy(start_s, seen).add(seen, until_s - from_s)
            from_s = until_s
        if seen.car_w is not None and self._car_is_away(seen, at_s):
            self._slot_energy(calendar.start_of(at_s), seen).unplug()

    def steer(self, at_s: int, signal: Signal | None = None, *, until_s: int | None = None) -> None:
        """Compute the set points and send them. Without telemetry or targets, release the devices."""
        targets, seen = self.targets, self.telemetry
        if self.devices is None or targets is None or seen is None:
            self._release()
            return
        signal = self.signal = signal if self.household.allows(Purpose.BALANCE) else None
        until_s = at_s + self.hold_s if until_s is None else until_s
        energy = self.open_slots.get(targets.start_s)
        try:
            points = set_points(targets, seen, signal, until_s=until_s, energy=energy, before=self.set_points)
            points = self._stay.delayed(points, self.set_points, targets, seen)
            if (car_w := self._at_once_w(targets, seen, at_s)) is not None:
                points = replace(points, car_w=car_w)
            button = self.override.button if self.override and self.override.holds(at_s) else None
            asked = points if button is None else overridden(points, button, self.household, targets, seen)
            target_c = self._heat_pump_c(points, targets, seen, is_paused=button is Button.PAUSE)
            if asked is None and target_c is None:
                self._release()
                return
            points = asked or SetPoints(until_s=until_s)
            if points.heat_pump_c != target_c:
                points = replace(points, heat_pump_c=target_c)
            self.set_points = points  # a call that fails may have set some of them
            self.devices.apply(points)
        except FAULTS as error:
            self._steer_fault = self._noted(error, self._steer_fault)
            self._release()
        else:
            self._steer_fault = ""

    def forget_forecast(self) -> None:
        """Forecast and plan anew at the next step, because the store has got earlier days."""
        self.learned, self.house_day, self.planned_for = None, None, ()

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
        """Return the household without the devices that send no telemetry or are left out.

        If the family saves by a lower temperature, its comfort band leaves room for the rooms' swing.
        """
        home, seen = self.household, self.telemetry
        if seen is not None and seen.left_out:
            home = replace(home, **dict.fromkeys(seen.left_out))
        if seen is not None and (pump := home.heat_pump) is not None and pump.kept_c is None:
            low_c, high_c = pump.aims_c(seen.swing_k, seen.normal_c)
            pump = replace(pump, low_c=low_c, high_c=high_c, preferred_c=UNSET, comfort=UNSET)
            home = replace(home, heat_pump=pump)
        for kind in KINDS:
            if kind.is_in(home) and (seen is None or not kind.is_measured(seen)):
                home = without(home, [kind])
        return home

    def state(self, before: DeviceState, start_s: int) -> DeviceState:
        """Return the devices' present state, given their state at the start of this slot."""
        if (seen := self.telemetry) is None:
            return before
        energy = self.open_slots.get(start_s)
        stored_wh = before.stored_wh if seen.stored_wh is None else whole_wh(seen.stored_wh)
        return DeviceState(
            stored_wh=stored_wh,
            own_sun_wh=min(before.own_sun_wh, stored_wh),
            car_wh=before.car_wh if energy is None else energy.taken_wh(before.car_wh),
            car_is_plugged_in=seen.car_is_plugged_in,
            indoor_c=seen.indoor_c,
            is_cooling=seen.is_cooling,
        )

    @property
    def has_only_meter(self) -> bool:
        """Whether there is nothing to read, steer or start, so that meter readings are all that counts."""
        return self.devices is None and not (self._is_flexible or self.model_fault or self.runs)

    def circumstances(self, start_s: int) -> tuple[object, ...]:
        """Return the values whose change calls for a new plan.

        They are the slot, the household with its answering devices, whether telemetry and car are there,
        the thermostat's mode, the fault of the model, the appliances' runs, and the private trades.
        """
        seen = self.telemetry
        states = seen and (seen.car_is_plugged_in, seen.is_cooling)
        return start_s, self.answering(), states, self.model_fault, self.runs, self.private_changes

    def _ask_weather(self, at_s: int) -> None:
        """Fetch the solar and weather forecast from the device link, at most once a slot."""
        start_s = self.ledger.calendar.start_of(at_s)
        if self._weather_s == start_s:
            return
        self.weather, self._weather_s, self.weather_fault = None, start_s, ""
        devices: object = self.devices  # mypy assumes that no object has both protocols
        if hasattr(devices, "weather") and isinstance(devices, Forecasting):  # `isinstance` is slow
            try:
                weather = devices.weather(at_s) or Weather()
            except DeviceError as error:
                weather = Weather(fault=message_of(error))
            self.weather = self._weather_memory.complete(weather, at_s)
            self.weather_fault = weather.fault

    def _slot_energy(self, start_s: int, seen: Telemetry) -> SlotEnergy:
        if start_s not in self.open_slots:
            self.open_slots[start_s] = SlotEnergy(seen)
        return self.open_slots[start_s]

    def _car_is_away(self, seen: Telemetry, at_s: int) -> bool:
        """Return whether the car has left.

        If the charger has no plug sensor, the car's usual times and the family's wish decide.
        """
        car, calendar = self.household.car, self.ledger.calendar
        if seen.car_is_plugged_in is not None or car is None:
            return seen.car_is_plugged_in is False
        start_s = calendar.start_of(at_s)
        outlook = Outlook(range(start_s, start_s + calendar.slot_s, calendar.slot_s), calendar.zone)
        return not car.expected_departures(outlook, DeviceState(), self.household.car_wish)[0]

    def _heat_pump_c(
        self, planned: SetPoints, targets: SlotTargets, seen: Telemetry, *, is_paused: bool
    ) -> float | None:
        """Return the thermostat's target, corrected for the measured room."""
        is_for_other_mode = self.plan is not None and self.plan.is_cooling != seen.is_cooling
        if planned.heat_pump_c is None or is_for_other_mode:
            return None
        if is_paused:
            return self._comfort.paused_c(seen)
        return self._comfort.target_c(self.household.heat_pump, targets, seen)

    def _at_once_w(self, targets: SlotTargets, seen: Telemetry, at_s: int) -> float | None:
        """Return the highest power that charger and connection allow during a "charge now" request, W.

        Returns None without such a request, or if the plan has no charging in this slot.
        """
        car, wish = self.household.car, self.household.car_wish
        if car is None or wish is None or not (wish.at_once and wish.holds(at_s)):
            return None
        if targets.car is None or targets.car.planned_w <= 0:
            return None
        loads_w = sum(each.power_w(seen) or 0.0 for each in LOADS if each is not CAR)
        others_w = seen.load_w + loads_w + max(seen.battery_w or 0.0, 0.0) - seen.sun_w
        return car_can_w(targets.car, min(car.power_kw * WH_PER_KWH, targets.connection_w - others_w))

    def _release(self) -> None:
        if self.devices is not None and self.set_points is not None:
            with suppress(DeviceError):  # set points expire by themselves
                self.devices.release()
        self.set_points = None

    def _noted(self, error: Exception, known: Text) -> Text:
        """Return a fault's message, and log it only if it is new."""
        if isinstance(error, DeviceError):
            message = message_of(error)
            reason = str(error)
        else:  # only the log quotes a library
            message = Message(
                "%(kind)s while the devices were read or steered; the agent's log has the details",
                kind=type(error).__name__,
            )
            reason = reason_for(error)
        if message != known:
            log.warning("devices stay in their normal mode", home=self.household.home, reason=reason)
        return message
