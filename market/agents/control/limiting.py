"""Adjust battery and car power so that the meter stays within the home's envelope, as far as possible.

A battery stays within its power, its reserve and the rule on resale. A car gives up only what it can safely
take later, and a heat pump keeps to its plan. Power is in W, and positive where it is drawn.
"""

from typing import NamedTuple

from market.agents.control.live_balance import Room
from market.agents.control.targets import PowerBounds


class Reach(NamedTuple):
    """The range of power that a device may be set to in order to keep a limit."""

    least_w: float = 0.0
    most_w: float = 0.0


class Steered(NamedTuple):
    """The power ranges of a home's battery and car; both bounds are zero for one that is not steered.

    Attributes
    ----------
    base_w : what the meter would show without both
    drawn_w : the car's present power; a full car draws nothing, whatever its set point
    """

    base_w: float
    battery: Reach
    car: Reach
    drawn_w: float

    def meter_w(self, battery_w: float, car_w: float) -> float:
        """Return the meter power at these set points."""
        return self.base_w + battery_w + min(car_w, self.drawn_w)

    def room(self, bounds: PowerBounds) -> Room:
        """Return the envelope and the reachable range, for the home's report to the live balance."""
        return Room(
            groups=bounds.groups,
            lower_w=bounds.lower_w,
            upper_w=bounds.upper_w,
            lowest_w=float(round(self.meter_w(self.battery.least_w, self.car.least_w))),
            highest_w=float(round(self.meter_w(self.battery.most_w, self.car.most_w))),
        )

    def within(
        self, bounds: PowerBounds, battery_w: float, car_w: float, relief: float | None
    ) -> tuple[float, float]:
        """Return the battery and car powers, W, nearest to the wanted ones that keep the envelope.

        With a `relief` the home pools its envelope with its neighbours', which takes the place of its own.
        """
        lower_w, upper_w = bounds.lower_w, bounds.upper_w
        if relief is not None:
            if not relief:
                return battery_w, car_w
            room = self.room(bounds)
            wanted_w = self.meter_w(battery_w, car_w)
            aim_w = wanted_w + abs(relief) * ((room.highest_w if relief > 0 else room.lowest_w) - wanted_w)
            lower_w, upper_w = (aim_w, float("inf")) if relief > 0 else (-float("inf"), aim_w)
        # To import less: first the battery stops charging, then the car waits, then the battery discharges.
        car_w = min(car_w, max(upper_w - self.base_w - min(battery_w, 0.0), self.car.least_w))
        battery_w = min(battery_w, max(upper_w - self.meter_w(0.0, car_w), self.battery.least_w))
        battery_w = max(battery_w, min(lower_w - self.meter_w(0.0, car_w), self.battery.most_w))
        return battery_w, max(car_w, min(lower_w - self.base_w - battery_w, self.car.most_w))
