"""The devices of one home, as its agent sees them: telemetry comes in, and set points go out.

Power is in W, and positive where it is drawn from the grid or taken by a device.
"""

from typing import Protocol, runtime_checkable

import msgspec

from market.households.appliances import Appliance
from market.households.cooling import SWING_K
from wattloom.messages import Text, TranslatedError


class DeviceError(TranslatedError):
    """A device cannot be read or steered; the message names the device and the remedy."""


class AlreadyOn(DeviceError):
    """An appliance's switch is on, so turning it on would start nothing."""


class Telemetry(msgspec.Struct, frozen=True, kw_only=True):
    """The readings of a home's devices at one moment; None where there is no such device, or no reading.

    Fields
    ------
    at_s : time of the reading, Unix seconds
    mean_s : the period over which the powers are averaged; 0: they are instantaneous
    grid_w : at the meter; negative while the home feeds in
    sun_w : generation, never negative
    battery_w : negative while the battery discharges
    stored_wh : energy in the battery
    is_cooling : the heat pump's thermostat is in cooling mode, so its power and its set point are for cooling
    normal_c : the thermostat's target in that mode when nobody steers, if the link knows it
    swing_k : how far the rooms swing around the thermostat's target; 0 only in simulations
    other_batteries_w : the sum of batteries that are only read, with the same sign; part of `load_w`
    by_hand : devices that a person has taken over: "battery", "car" or "heat_pump"
    in_other_mode : those of `by_hand` that are only switched off, or in a mode that the agent does not steer
    handed_back : devices whose override has ended with the agent's own value, as after an open window
    notes : sentences for the family about readings that are missing
    unavailable : those of "sun_w", "battery_w" and "stored_wh" whose sensor has no reading now
    ages_s : real seconds since a reading was reported, by its field's name, where the link knows that
    faults : a sentence for each device that the link can read but not steer
    left_out : devices that the guard does not steer now, so that no plan or promise counts on them
    budgeted : devices with a budget of writes, whose set points should change seldom
    short_of_writes : those of them that have used more than half of the writes that they can save up
    """

    at_s: int
    mean_s: int = 0
    grid_w: float
    sun_w: float = 0.0
    battery_w: float | None = None
    stored_wh: float | None = None
    car_w: float | None = None
    car_is_plugged_in: bool | None = None
    heat_pump_w: float | None = None
    indoor_c: float | None = None
    outdoor_c: float | None = None
    by_hand: tuple[str, ...] = ()
    notes: tuple[Text, ...] = ()
    ages_s: dict[str, float] = {}
    faults: dict[str, Text] = {}
    left_out: tuple[str, ...] = ()
    budgeted: tuple[str, ...] = ()
    short_of_writes: tuple[str, ...] = ()
    other_batteries_w: float | None = None
    is_cooling: bool = False
    in_other_mode: tuple[str, ...] = ()
    handed_back: tuple[str, ...] = ()
    normal_c: float | None = None
    swing_k: float = SWING_K
    unavailable: tuple[str, ...] = ()

    @property
    def is_load_known(self) -> bool:
        """Whether no sensor is away that `load_w` needs. Otherwise it is only a placeholder."""
        return "sun_w" not in self.unavailable and "battery_w" not in self.unavailable

    @property
    def load_w(self) -> float:
        """The household load without battery, car and heat pump, W."""
        steered_w = (self.battery_w or 0.0) + (self.car_w or 0.0) + (self.heat_pump_w or 0.0)
        return max(self.grid_w + self.sun_w - steered_w, 0.0)


class SetPoints(msgspec.Struct, frozen=True, kw_only=True):
    """The commands to a home's devices; None leaves a device in its normal mode.

    Fields
    ------
    until_s : Unix seconds; after this every device returns to its normal mode
    battery_w : negative to discharge, 0 to hold
    car_w : charging power
    heat_pump_c : target temperature of the rooms, for the mode that the last telemetry has shown
    """

    until_s: int
    battery_w: float | None = None
    car_w: float | None = None
    heat_pump_c: float | None = None


class Devices(Protocol):
    """The link to one home's devices. Each call ends within seconds, or raises `DeviceError`."""

    def read(self, at_s: int) -> Telemetry:
        """Return the newest telemetry; `at_s` is the agent's time."""
        ...

    def apply(self, set_points: SetPoints) -> None:
        """Send set points."""
        ...

    def release(self) -> None:
        """Return every device to its normal mode."""
        ...

    def close(self) -> None:
        """End the link."""
        ...


@runtime_checkable
class Starting(Protocol):
    """A device link that can also start appliances. It has no way to stop one."""

    def check_start(self, appliance: Appliance) -> int | None:
        """Raise `DeviceError` if the appliance cannot be started now; send no command.

        Returns the time at which anybody last started it, in Unix seconds, if the link knows that.
        """
        ...

    def start(self, appliance: Appliance) -> None:
        """Send the start at most once. After a `DeviceError` it is unknown whether it has arrived."""
        ...


class Weather(msgspec.Struct, frozen=True, kw_only=True):
    """A home's solar and weather forecast, as points of Unix seconds and a value, in ascending order.

    Fields
    ------
    sun_w : mean generation from a point's time to the next point
    cloud_share : from 0 to 1
    fault : why a part of the forecast could not be read
    """

    sun_w: tuple[tuple[int, float], ...] = ()
    outdoor_c: tuple[tuple[int, float], ...] = ()
    cloud_share: tuple[tuple[int, float], ...] = ()
    fault: Text = ""


@runtime_checkable
class Forecasting(Protocol):
    """A device link that can also supply a solar and weather forecast."""

    def weather(self, at_s: int) -> Weather | None:
        """Return the newest forecast, or None if the home has none. May raise `DeviceError`."""
        ...
