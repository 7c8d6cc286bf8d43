"""The process of an agent without a market. It contacts only its devices and its source of spot prices."""

import asyncio
import dataclasses
from collections.abc import Awaitable
from datetime import date
from typing import Final

from msgspec.structs import replace

from chaincode.api.context import MarketClock
from market.agents.agent import Agent
from market.agents.forecast.history import expected_of
from market.agents.ledger import StandaloneLedger
from market.home_app.alone.prices import HomePrices
from market.home_app.alone.saving import SavingsBook
from market.home_app.alone.tariff import OwnFacts
from market.home_app.clock import HomeClock
from market.home_app.folder import HomeFolder
from market.home_app.page.status import AgentStatus, PageBackend
from market.home_app.process import AgentProcess
from market.home_app.settings import HomeSettings
from market.home_app.store import FAST_CLOCK
from market.households.household import Household

PRICES_S: Final = 30
"""Interval at which the agent checks whether prices are due, s. `HomePrices` limits the rate of requests."""

LEARNING: Final = "The battery stays in its normal mode until the agent has seen a whole day."


class LearningAgent(Agent):
    """An agent that does not steer the battery until its forecasts are based on 24 hours of readings.

    A home without a market receives no past readings from a utility. Without readings, the agent would expect
    no consumption and no sun, and would sell or buy energy for the battery at the wrong times.
    """

    is_learning = True
    _judged_day = date.min

    def observe(self, at_s: int) -> None:
        """Read the devices. Once a day, also check whether there are enough readings of earlier days."""
        super().observe(at_s)
        calendar, home = self.ledger.calendar, self.household
        day = calendar.day(at_s)
        if day != self._judged_day and self.has_closed_days_before(day):
            self.is_learning = home.home in expected_of(calendar, self.store, [home], day).silent
            self._judged_day = day

    def has_closed_days_before(self, day: date) -> bool:
        """Tell whether all earlier slots are stored. A day's last one waits for the next day's first step."""
        midnight_s = self.ledger.calendar.slots_of(day).start
        return all(start_s >= midnight_s for start_s in self.open_slots)

    def forget_forecast(self) -> None:
        """Also judge anew whether there are enough readings."""
        super().forget_forecast()
        self._judged_day = date.min

    def answering(self) -> Household:
        """Return the household to plan for, without its battery while the agent is still learning."""
        home = super().answering()
        return replace(home, battery=None) if self.is_learning else home


class OwnSite:
    """The `Site` of a home without a market. Create it in the event loop."""

    def __init__(self, folder: HomeFolder, settings: HomeSettings) -> None:
        assert settings.tariff is not None  # noqa: S101 - see `HomeSettings`
        self.folder: Final = folder
        self.settings: Final = settings
        self.facts: Final = OwnFacts(settings.tariff)
        self.store: Final = folder.store(settings, self.facts)
        self.clock: Final = HomeClock(fast=self.store.note(FAST_CLOCK, MarketClock))
        tariff = self.facts.tariff
        self.prices: Final = HomePrices(tariff, self.store, folder.path) if tariff.spot else None
        self.tariff: Final = tariff.with_spot(self.prices)


class AloneProcess(AgentProcess[OwnSite]):
    """One home's agent that plans by the family's own tariff."""

    _agent_type = LearningAgent
    _agent: LearningAgent

    def __init__(self, site: OwnSite, *, dry_run: bool) -> None:
        super().__init__(site, dry_run=dry_run)
        self._savings = SavingsBook(site.store, site.facts.calendar, site.tariff)
        self._estimated_on = date.min

    def _ledger(self) -> StandaloneLedger:
        return StandaloneLedger(self._link.facts.calendar, self._link.tariff)

    def _other_jobs(self) -> list[Awaitable[object]]:
        return [self._jobs.repeat("prices", self._fetch_prices, PRICES_S)]

    async def _fetch_prices(self) -> None:
        prices = self._link.prices
        now_s = self._link.clock.now_s()
        try:
            if prices is not None and await asyncio.to_thread(prices.fetch, now_s):
                self._plan_again()
        finally:
            self._first_answer.set()

    async def _estimate_saving(self) -> None:
        today = self._today()
        points = None if self._devices is None else self._devices.status.set_points
        if points is not None and points.battery_w is not None:
            self._savings.note_steering(today)
        # Midnight may have passed since the step, and only the next step stores the day's last slot.
        if today != self._estimated_on and self._agent.has_closed_days_before(today):
            self._savings.estimate_before(today)
            self._estimated_on = today

    @property
    def _is_learning(self) -> bool:
        return self._agent.is_learning and self._link.store.known.battery is not None

    def _status(self) -> AgentStatus:
        return replace(super()._status(), is_learning=self._is_learning)

    def _doing_now(self) -> str:
        doing = super()._doing_now()
        return f"{doing.removesuffix('.')}. {LEARNING}" if self._is_learning else doing

    def _source(self) -> PageBackend:
        return dataclasses.replace(super()._source(), own_savings=lambda: self._savings.recent(self._today()))

    def _today(self) -> date:
        return self._link.facts.calendar.day(self._link.clock.now_s())
