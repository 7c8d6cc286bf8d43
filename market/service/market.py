"""What all duties share: the town, its ledger through one connection, its homes, and the time."""

from collections.abc import Callable, Sequence
from datetime import date
from typing import Final, Protocol

import numpy as np

from chaincode.api import Record
from chaincode.metering.records import HomeTrades, PageOfPeriod, Period, PeriodRef
from market.agents.devices import Outlook
from market.agents.household import Household
from market.endpoint import Endpoint
from market.homes.checks import FloatArray
from market.homes.home import SlotTariff
from market.local_time import Ints, local_time
from market.service.clock import Clock
from market.service.profiles import Expected, expected_of
from market.service.records import Records
from market.service.town import Town
from market.tariffs.planning import lay_over
from network.client import AsyncClient, Refused, list_all_async
from wattloom import DAY_S

PAGE = 250
"""Homes in a page of trades: in quarter hours, about half of what a result may hold."""


class Houses(Protocol):
    """What homes' own devices tell."""

    def measured(self, homes: Sequence[Household], slot_start_s: int) -> tuple[Ints, Ints] | None:
        """Return what each home used and could generate in a slot, (N,) Wh each; None if nobody knows."""
        ...

    def outdoor_c(self, starts_s: Ints) -> FloatArray | None:
        """Return how warm it was outside in slots that are over, (T,); None if nobody knows."""
        ...


class SilentHouses:
    """Homes whose devices tell nothing: their agents trade by what meters have counted, and steer nothing."""

    def measured(self, homes: Sequence[Household], slot_start_s: int) -> None:  # noqa: ARG002 - the protocol's
        """Know nothing."""
        return

    def outdoor_c(self, starts_s: Ints) -> None:  # noqa: ARG002 - the protocol's
        """Know nothing."""
        return


class Market:
    """A running market.

    Attributes
    ----------
    homes : those that take part on the day that is worked on, in the order of all arrays
    on_ledger : names of the homes that the ledger knows
    connections_kw : the connection of each of them, as the ledger was last told
    lacks_days : whether one of the days to come could not be opened
    spot_asked : when the source of spot prices was last asked in vain, and why it had none
    """

    def __init__(
        self, town: Town, records: Records, endpoint: Endpoint, clock: Clock, houses: Houses
    ) -> None:
        self.town: Final = town
        self.settings: Final = town.settings
        self.records: Final = records
        self.clock: Final = clock
        self.houses: Final = houses
        self.homes: Sequence[Household] = records.households()
        self.on_ledger: set[str] = set()
        self.connections_kw: dict[str, float] = {}
        self.lacks_days = False
        self.spot_asked = 0.0, ""
        self.tariff = town.tariff()
        self.utility: Final = endpoint.client(town.member("utility"))
        self._members: dict[str, AsyncClient] = {}
        self._basis: tuple[date, Sequence[Household]] | None = None
        self._expected = Expected(None, frozenset())

    async def close(self) -> None:
        """Let the connection go."""
        await self.utility.close()

    def member(self, name: str) -> AsyncClient:
        """Return an officer, or a home under its own key."""
        return self._acting(name, lambda: self.utility.acting_as(self.town.member(name)))

    def agent(self, home: str) -> AsyncClient:
        """Return a home's agent."""
        return self._acting(f"agent of {home}", lambda: self.utility.acting_as(self.town.agent(home)))

    def _acting(self, name: str, make: Callable[[], AsyncClient]) -> AsyncClient:
        if name not in self._members:
            self._members[name] = make()
        return self._members[name]

    def day(self, at_s: int) -> date:
        """Return the local day of a time."""
        return local_time(at_s, self.settings.zone).date()

    def slots_of(self, day: date) -> range:
        """Return when each slot of a local day begins."""
        return self.settings.slots_of(day)

    def place(self, at_s: int) -> tuple[int, int]:
        """Return when the day of a slot begins, and which of its slots it is."""
        midnight = self.slots_of(self.day(at_s)).start
        return midnight, (at_s - midnight) // self.settings.slot_s

    def tariffs(self, starts: range) -> list[SlotTariff]:
        """Return what energy costs each home in slots to come."""
        calendar = self.tariff.nearest(starts)
        by_limit = {
            kw: lay_over(self.tariff, calendar, grid_limit_kw=kw)
            for kw in {each.connection_kw for each in self.homes}
        }
        return [by_limit[each.connection_kw] for each in self.homes]

    def outlook(self, starts: range, *, at_s: int) -> Outlook:
        """Return slots as they are expected at a time: each as warm as its time of day was last."""
        starts_s = np.array(starts)
        days_back = np.maximum(-((at_s - starts.step - starts_s) // DAY_S), 0)
        return Outlook(starts, self.settings.zone, self.houses.outdoor_c(starts_s - days_back * DAY_S))

    def expected(self, at_s: int) -> Expected:
        """Return what is expected of homes on the day of a time and the next."""
        basis = self.day(at_s), self.homes
        if self._basis != basis or self._expected.silent:  # meter files may come at any time
            self._basis, self._expected = basis, expected_of(self.town, self.records, self.homes, basis[0])
        return self._expected

    async def trades(self, day: date) -> Ints:
        """Return each home's firm trades in the slots of a day, (N, T) Wh; zero where no period is open."""
        slots = self.slots_of(day)
        found = np.zeros((len(self.homes), len(slots)), dtype=np.int64)
        rows = {self.town.party(each.home): row for row, each in enumerate(self.homes)}
        asked = PageOfPeriod(organisation=self.settings.organisation, slot_start_s=slots.start, limit=PAGE)
        try:
            async for each in list_all_async(self.utility, "metering:list_trades", asked, HomeTrades):
                if each.party_id in rows:
                    found[rows[each.party_id]] = each.trades.energy_wh.values
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
        return found

    async def plans(self, day: date) -> Ints:
        """Return what each home plans to get from neighbours on a day, (N, T) Wh; negative: to give them.

        A plan comes from the day's masked session, and binds nobody. Without one, or for a home with its own
        agent, it is zero.
        """
        slots = self.slots_of(day)
        plans = self.records.day_plans(slots.start)
        rows = [plans.get(each.home, [0] * len(slots)) for each in self.homes]
        return np.array(rows, dtype=np.int64).reshape(len(rows), len(slots))

    async def period(self, day: date) -> Period | None:
        """Return the metering period of a day; None if it began before anybody opened it."""
        ref = PeriodRef(organisation=self.settings.organisation, slot_start_s=self.slots_of(day).start)
        try:
            return await self.utility.evaluate("metering:read_period", ref, Period)
        except Refused as refusal:
            if refusal.code != "NOT_FOUND":
                raise
            return None


async def submit_once(client: AsyncClient, function: str, argument: Record) -> bool:
    """Submit what may have been done before; tell whether it was new."""
    try:
        await client.submit(function, argument)
    except Refused as refusal:
        if refusal.code != "ALREADY_EXISTS":
            raise
        return False
    return True
