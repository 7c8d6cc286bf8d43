"""The interface through which an agent plans for one kind of device."""

from abc import ABC, abstractmethod
from dataclasses import dataclass
from typing import ClassVar

import numpy as np
import numpy.typing as npt

from market.agents.grid.promises import Obligation
from market.agents.plan.reasons import Action, ActionReason
from market.agents.plan.solved_plan import SolvedPlan
from market.homes.checks import FloatArray
from market.homes.devices.device import Device
from market.homes.home import Schedule, SlotTariff
from market.households.devices import DeviceState, Outlook
from market.households.household import Household
from market.households.kinds import DeviceKind


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class ModelSetting:
    """What a device's model over T slots depends on, apart from the household. Arrays are (T,).

    Attributes
    ----------
    net_kwh : the load that nobody steers, less solar power
    free_kwh : what the grid connection can carry beside that load
    steered_kwh : the most that all steered devices together can draw in a slot
    dearest_per_kwh : the highest price that energy can have; a penalty must exceed it
    held_wh : what the battery is to hold above its reserve at the end of each slot
    goes_on : whether energy that is stored at the end has a value
    """

    outlook: Outlook
    state: DeviceState
    tariff: SlotTariff
    net_kwh: FloatArray
    free_kwh: FloatArray
    steered_kwh: float
    dearest_per_kwh: float
    held_wh: FloatArray | None
    goes_on: bool


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class SolvedDay:
    """A home's solved schedule over T slots, with the facts that explain it. Arrays are (T,).

    Attributes
    ----------
    prices : of the utility's energy, per kWh
    sun_kwh : the spare solar energy that the steered devices take
    obligation : what the home's promises to the grid ask of it
    """

    household: Household
    schedule: Schedule
    outlook: Outlook
    state: DeviceState
    prices: FloatArray
    sun_kwh: FloatArray
    obligation: Obligation | None


class KindPlanner(ABC):
    """Plans for one kind of device.

    Attributes
    ----------
    limit_reason : the reason that the family is given for the slots of `is_at_limit`
    """

    kind: ClassVar[DeviceKind]
    limit_reason: ClassVar[ActionReason]

    @abstractmethod
    def model(self, household: Household, setting: ModelSetting) -> Device | None:
        """Return the device's part of the home's optimisation problem; None if it is not planned."""

    @abstractmethod
    def fill_plan(self, planned: SolvedPlan, schedule: Schedule, household: Household) -> None:
        """Copy the device's rows from the solver's schedule, if it has any, into the plan."""

    def is_at_limit(self, day: SolvedDay) -> npt.NDArray[np.bool_]:
        """Return the slots in which the device runs because a limit binds, and not for the price, (T,)."""
        return np.zeros(len(day.outlook.starts), dtype=np.bool_)

    def refine(self, action: Action, run: slice, day: SolvedDay) -> Action:  # noqa: ARG002 - for subclasses
        """Return the action that covers the slots `run`, with what only this kind can add to it."""
        return action

    def fares_as_well(self, household: Household, planned: SolvedPlan, other: SolvedPlan) -> bool:  # noqa: ARG002
        """Tell whether the device serves the family as well in `planned` as in the `other` plan."""
        return True
