"""The planner of each kind of device."""

from typing import Final

from market.agents.kinds.battery import BatteryPlanner
from market.agents.kinds.car import CarPlanner
from market.agents.kinds.heat_pump import HeatPumpPlanner
from market.agents.kinds.planner import KindPlanner

MODEL_ORDER: Final[tuple[KindPlanner, ...]] = (BatteryPlanner(), HeatPumpPlanner(), CarPlanner())
"""The planners in the order of their devices in a home's problem, which decides between equal plans."""

PLANNERS: Final = {each.kind.name: each for each in MODEL_ORDER}
