"""An agent's own store: its household, the readings of its days, and its last plan."""

from collections import Counter
from collections.abc import Collection, Iterable, Mapping
from typing import Literal, Protocol, runtime_checkable

import msgspec

from market.agents.control.targets import SlotTargets
from market.agents.grid.promises import AgentPromise
from market.agents.plan.reasons import Action
from market.households.appliances import ApplianceRun, swapped
from market.households.devices import DeviceState
from market.households.house import HouseFit
from market.households.household import Household
from market.households.readings import Reading, Source
from wattloom.messages import Message, Text

FaultKind = Literal["devices", "ledger", "plan"]


class AgentFault(msgspec.Struct, frozen=True, omit_defaults=True):
    """A fault that prevents an agent's best plan: the part that failed, and a sentence with the cause.

    `message` is the sentence with its values apart, for pages.
    """

    kind: FaultKind
    sentence: str
    message: Message | None = None

    @classmethod
    def of(cls, kind: FaultKind, text: Text) -> "AgentFault":
        """Return the fault that a message or a finished text describes."""
        return cls(kind, str(text), text if isinstance(text, Message) else None)

    @property
    def text(self) -> Text:
        """The sentence, in the form that a page can translate."""
        return self.message or self.sentence


class PlanBasis(msgspec.Struct, frozen=True, kw_only=True):
    """The assumptions of a plan; see `market.agents.plan.kept_plans`.

    Fields
    ------
    made_s : when the slot began in which it was solved
    start : the devices as its first slot begins
    need_wh, outdoor_c : the forecasts of use less sun, and of the weather for a heat pump
    digest, next_digest : checksums of devices, wishes, prices, exchange and envelope: in all slots but the
        last, and in all but the first
    aims_wh, trades_wh : in a peer-to-peer market, the exchange and the ledger's trades in the first slots.
        The checksums leave these out, because they change whenever a book clears
    """

    made_s: int
    start: DeviceState
    need_wh: list[int]
    outdoor_c: list[float]
    digest: int
    next_digest: int
    aims_wh: list[int] = []
    trades_wh: list[int] = []


class Plan(msgspec.Struct, frozen=True, kw_only=True):
    """A home's latest plan as it is stored, with one value per slot in whole Wh.

    Fields
    ------
    net_wh : import less export beyond its firm trades on the ledger; it includes the energy of private trades
    stored_wh, car_wh, indoor_c : its `DeviceState` at the end of each slot; empty for what is not planned
    steered_wh, heat_pump_wh : what car and heat pump will take, and the heat pump's part of it
    is_cooling : the heat pump cools in this plan
    actions : what its devices will do, and why
    order_wh : what its agent buys (positive) or sells for the plan's second slot, on a day with sharing
    course : the control targets of its first slot; None: devices stay in their normal mode
    faults : why it is only a safe plan; empty if nothing was wrong
    pledges : its promises for the grid operator's events that are not over
    basis : what it assumes; None: it is not kept beyond its first slot
    house : what the agent has learned of the house; None unless the family has turned that on
    is_car_away : set if the charger has reported that no car is plugged in
    """

    from_s: int
    net_wh: list[int]
    stored_wh: list[int]
    car_wh: list[int] = []
    indoor_c: list[float] = []
    steered_wh: list[int] = []
    heat_pump_wh: list[int] = []
    actions: list[Action] = []
    order_wh: int = 0
    course: SlotTargets | None = None
    faults: list[AgentFault] = []
    pledges: list[AgentPromise] = []
    basis: PlanBasis | None = None
    house: HouseFit | None = None
    is_cooling: bool = False
    is_car_away: bool | msgspec.UnsetType = msgspec.UNSET

    def state_at(self, at_s: int, slot_s: int) -> DeviceState:
        """Return the devices' planned state at the end of a slot, `at_s`; defaults outside the plan."""
        place = (at_s - self.from_s) // slot_s - 1
        if not 0 <= place < len(self.stored_wh):
            return DeviceState(is_cooling=self.is_cooling)
        return DeviceState(
            stored_wh=self.stored_wh[place],
            car_wh=self.car_wh[place] if self.car_wh else 0,
            indoor_c=self.indoor_c[place] if self.indoor_c else None,
            is_cooling=self.is_cooling,
        )


class Store(Protocol):
    """The persistent state of agents. Hosted agents share one store, so each call takes many homes."""

    def household(self, home: str) -> Household | None:
        """Return a home's settings and wishes; None if there is no home of this name."""
        ...

    def households_of(self, homes: Collection[str]) -> dict[str, Household]:
        """Return the homes with the given names."""
        ...

    def readings(
        self,
        first_s: int,
        end_s: int,
        *,
        source: Source,
        home: str | None = None,
        homes: Collection[str] | None = None,
    ) -> dict[int, dict[str, Reading]]:
        """Return the days that begin within a time, of all homes, one or some; by day and home."""
        ...

    def put_readings(self, day_start_s: int, found: Mapping[str, Reading], *, source: Source) -> None:
        """Store homes' readings of a day, replacing earlier ones from this source."""
        ...

    def plans(self, home: str | None = None) -> dict[str, Plan]:
        """Return the last plan of each home, or of one."""
        ...

    def put_plans(self, made: Mapping[str, Plan]) -> None:
        """Store homes' new plans."""
        ...

    def appliance_runs(self, homes: Collection[str]) -> dict[str, tuple[ApplianceRun, ...]]:
        """Return the last run of each appliance of some homes."""
        ...

    def swap_appliance_run(self, home: str, old: ApplianceRun | None, new: ApplianceRun | None) -> bool:
        """Replace, add or delete a run atomically and durably; see `swapped`. Return whether that is done."""
        ...


@runtime_checkable
class CountingStore(Protocol):
    """A store that counts the changes of its readings, so that agents need not read them in every slot."""

    def reading_changes(self, *, before_s: int) -> int:
        """Return a number that grows whenever readings of a day before a time are changed."""
        ...


class MemoryStore:
    """A `Store` in memory, for simulations."""

    def __init__(self, households: Iterable[Household] = ()) -> None:
        self.households = {each.home: each for each in households}
        self._days: dict[Source, dict[int, dict[str, Reading]]] = {source: {} for source in Source}
        self._changes = Counter[int]()
        self._plans: dict[str, Plan] = {}
        self._runs: dict[str, tuple[ApplianceRun, ...]] = {}

    def household(self, home: str) -> Household | None:
        """Return a home; None if there is none of this name."""
        return self.households.get(home)

    def households_of(self, homes: Collection[str]) -> dict[str, Household]:
        """Return the homes with the given names."""
        return {name: self.households[name] for name in homes if name in self.households}

    def readings(
        self,
        first_s: int,
        end_s: int,
        *,
        source: Source,
        home: str | None = None,
        homes: Collection[str] | None = None,
    ) -> dict[int, dict[str, Reading]]:
        """Return the days that begin within a time, of all homes, one or some; by day and home."""
        names = homes if home is None else [home]
        days = {
            start_s: dict(by_home)
            if names is None
            else {name: by_home[name] for name in names if name in by_home}
            for start_s, by_home in self._days[source].items()
            if first_s <= start_s < end_s
        }
        return {start_s: by_home for start_s, by_home in days.items() if by_home}

    def put_readings(self, day_start_s: int, found: Mapping[str, Reading], *, source: Source) -> None:
        """Store homes' readings of a day, replacing earlier ones from this source."""
        if found:
            self._days[source].setdefault(day_start_s, {}).update(found)
            self._changes[day_start_s] += 1

    def reading_changes(self, *, before_s: int) -> int:
        """Return how often readings of the days before a time were stored."""
        return sum(count for start_s, count in self._changes.items() if start_s < before_s)

    def plans(self, home: str | None = None) -> dict[str, Plan]:
        """Return the last plan of each home, or of one."""
        return {name: plan for name, plan in self._plans.items() if home in (None, name)}

    def put_plans(self, made: Mapping[str, Plan]) -> None:
        """Store homes' new plans."""
        self._plans.update(made)

    def appliance_runs(self, homes: Collection[str]) -> dict[str, tuple[ApplianceRun, ...]]:
        """Return the last run of each appliance of some homes."""
        return {name: self._runs[name] for name in homes if name in self._runs}

    def swap_appliance_run(self, home: str, old: ApplianceRun | None, new: ApplianceRun | None) -> bool:
        """Replace, add or delete a run, unless another has taken the place of `old`."""
        if (runs := swapped(self._runs.get(home, ()), old, new)) is not None:
            self._runs[home] = runs
        return runs is not None
