"""The record of a home's solved plan."""

import msgspec

from market.agents.plan.reasons import Action
from market.households.devices import DeviceState


class SolvedPlan(msgspec.Struct, kw_only=True):
    """A home's solved plan for H slots, whole Wh. Rows of a car or heat pump that is not planned are empty.

    Fields
    ------
    start : its devices before the first slot
    beyond_wh : import less export beyond firm trades
    steered_wh, heat_pump_wh : what car and heat pump take, and the heat pump's part of it
    stored_wh, car_wh, indoor_c : the `DeviceState` at the end of each slot
    car_can_wait_wh : how much of its first slot's energy the car can safely take later
    car_lacks_wh : what the car will lack when it leaves
    failure : why no plan was found, so that the rows are those of devices at rest; else empty
    """

    start: DeviceState
    beyond_wh: list[int]
    stored_wh: list[int]
    steered_wh: list[int] = []
    car_wh: list[int] = []
    indoor_c: list[float] = []
    heat_pump_wh: list[int] = []
    actions: list[Action] = []
    car_can_wait_wh: int = 0
    car_lacks_wh: int = 0
    failure: str = ""
