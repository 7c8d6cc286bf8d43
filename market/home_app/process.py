"""The common part of agents at home, with or without a market: steer, report the status, serve the page."""

import asyncio
import time
from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from typing import Final, Generic, Protocol, TypeVar

import msgspec

from market.agents.agent import HOLD_S, Agent
from market.agents.control.override import Override
from market.agents.forecast.history import recent_days, state_before
from market.agents.ledger import Ledger
from market.agents.main_loop import SignalOf, step
from market.agents.pairing import MarketFacts
from market.agents.ports import DeviceError
from market.agents.wording import as_english, distinct
from market.devices.check import DeviceCheck
from market.devices.links import SET_POINT_OF
from market.devices.opening import HomeDevices, open_devices
from market.devices.sensors import Figures
from market.home_app.alone.tariff import OwnFacts
from market.home_app.clock import HomeClock
from market.home_app.first_days import import_days
from market.home_app.folder import HomeFolder
from market.home_app.jobs import NO_ANSWER, Jobs, until_first
from market.home_app.open_slots import load_open_slots, save_open_slots
from market.home_app.page.server import Serve, serving_page
from market.home_app.page.status import AgentStatus, PageBackend
from market.home_app.settings import HomeSettings
from market.home_app.status import LastStep, check_advice
from market.home_app.store import APPLIANCES, LEARNS_HOUSE, OVERRIDE, HomeStore, StoreFault
from market.households.devices import CarWish
from market.local_time import local_time
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH
from wattloom.atomic_files import replacing
from wattloom.errors import WattloomError
from wattloom.logs import log
from wattloom.messages import Message, Text

FIRST_LOOK_S: Final = 10
"""Longest wait before the first step for the portal to confirm the time, or for the first spot prices, s."""

SIMULATED_HOLD_S: Final = 30
"""Lifetime of a set point on a fast clock, in real seconds. On such a clock a step may outlast a slot."""

STALLED_S: Final = 60
"""Nothing is steered once a replay has stood still for so many real seconds, as set points soon expire."""

HISTORY_S: Final = 3_600
"""Interval at which an agent that knows too little of its home asks for Home Assistant's history, s."""

NOT_STEERED: Final = "Nothing is steered: devices are in their normal mode."
STOPPED: Final = "stopped; nothing is steered any more"
NOT_RELEASED: Final = "stopped, but the release is not confirmed; check that the devices are in normal mode"
NO_DEVICES: Final = "None are linked, so there is nothing to plan."


class Site(Protocol):
    """A home's folder, settings, store and clock, and the source of its calendar and prices."""

    @property
    def folder(self) -> HomeFolder:
        """The home's folder."""

    @property
    def settings(self) -> HomeSettings:
        """The family's settings."""

    @property
    def facts(self) -> MarketFacts | OwnFacts:
        """The home's name, grid connection and calendar."""

    @property
    def store(self) -> HomeStore:
        """The home's readings and plan."""

    @property
    def clock(self) -> HomeClock:
        """The agent's time."""

    @property
    def tariff(self) -> Tariff:
        """The tariff with its spot prices."""


SiteT = TypeVar("SiteT", bound=Site)


class AgentProcess(ABC, Generic[SiteT]):
    """One home's agent with its devices, jobs and page. Create it in the event loop."""

    _without_devices = NO_DEVICES
    _agent_type = Agent

    def __init__(self, link: SiteT, *, dry_run: bool) -> None:
        self._link = link
        self._dry_run = dry_run
        self._home = link.facts.member.home
        self._devices = self._open_devices()
        self.check = None if self._devices is None else DeviceCheck(self._devices, link.clock.now_s)
        self._is_check_advised = False
        hold_s = max(HOLD_S, SIMULATED_HOLD_S * link.clock.pace)
        if (
            link.clock.is_replayed
        ):  # its time jumps by whole slots, and an expiry would flip the devices' modes
            hold_s = HOLD_S * link.clock.pace
        self._agent = self._agent_type(
            link.store.known, self._ledger(), link.store, self._devices, hold_s=hold_s, uses_batches=False
        )
        self._agent.longest_mean_s = max(hold_s, link.facts.calendar.slot_s)
        self._agent.open_slots = load_open_slots(link.store, link.facts.calendar)
        self._agent.override = link.store.note(OVERRIDE, Override)
        self._jobs = Jobs(link.clock)
        self._signal_of: SignalOf | None = None
        self._logged_faults: list[Text] = []
        self._doing = ""
        self._page_url = ""
        self._woken = asyncio.Event()
        self._first_answer = asyncio.Event()
        self._has_read = asyncio.Event()
        self._loop = asyncio.get_running_loop()

    async def run(self, stop: asyncio.Event, tell: Callable[[str], None], serve: Serve | None = None) -> None:
        """Run until `stop` is set, and leave all devices in their normal mode.

        If `serve` is given, it serves the page instead of the agent's own server.

        Raises
        ------
        NotAdmitted : the home's agent has moved elsewhere, and two must not steer the same devices
        """
        link = self._link
        serve = serve or partial(serving_page, settings=link.settings.page, folder=link.folder.path)
        try:
            with serve(self._source()) as page:
                self._page_url = page.url
                tell(f"the agent of {self._name} runs; its page is at {page.link or page.url}")
                history = self._jobs.repeat("history", self._import_days, HISTORY_S)
                await until_first(*self._other_jobs(), history, self._steer(), stop.wait())
        finally:
            if self.check is not None:
                await asyncio.to_thread(self.check.cancel)
            await asyncio.to_thread(self._agent.stop)
            with suppress(StoreFault):  # the devices are released, which is what counts
                save_open_slots(link.store, link.facts.calendar, self._agent.open_slots)
            # Close connections last, so that the release of the devices does not wait for a backbone.
            await self._close()
        tell(STOPPED if self._devices is None or self._devices.is_released else NOT_RELEASED)

    @abstractmethod
    def _ledger(self) -> Ledger:
        """Return the interface through which the agent gets its prices and reaches its neighbours."""

    @abstractmethod
    def _other_jobs(self) -> list[Awaitable[object]]:
        """Return the jobs that run beside the steering. One of them sets `_first_answer`."""

    @abstractmethod
    async def _estimate_saving(self) -> None:
        """Update the estimated saving that the page shows. This is called after each successful step."""

    async def _close(self) -> None:
        """End other connections, after the devices are released."""

    @property
    def _name(self) -> str:
        return self._link.facts.party_id if self._link.settings.portal else "this home, without a market,"

    def _plan_again(self) -> None:
        self._agent.planned_for = ()
        self._woken.set()

    async def _import_days(self) -> None:
        """Fetch Home Assistant's history once the devices answer. Without it the agent learns by itself."""
        await self._has_read.wait()
        link, calendar = self._link, self._link.facts.calendar
        if link.settings.devices is None or (entities := link.settings.devices.home_assistant) is None:
            return
        today = calendar.day(link.clock.now_s())
        try:
            days = await asyncio.to_thread(
                import_days, link.store, calendar, today, entities, link.folder.path
            )
        except DeviceError as error:
            log.info("the agent learns without Home Assistant's history: %s", error)
            return
        if days:
            log.info("the agent has learned %s days from Home Assistant's history", days)
            self._agent.forget_forecast()
            self._woken.set()

    async def _steer(self) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_LOOK_S):  # Python 3.11's wait_for would swallow a cancellation
                await self._first_answer.wait()
        while True:
            self._woken.clear()
            if not await self._jobs.attempt("step", self._step) and self._devices is not None:
                with suppress(WattloomError):  # set points expire by themselves
                    await asyncio.to_thread(self._devices.release)
            await self._jobs.attempt("status", self._report)
            if "step" not in self._jobs.faults and not self._dry_run:
                await self._jobs.attempt("saving", self._estimate_saving)  # now, while set points are fresh
            await until_first(self._link.clock.sleep(self._link.settings.tick_s), self._woken.wait())

    async def _step(self) -> None:
        link, clock = self._link, self._link.clock
        if problem := clock.problem():
            raise WattloomError(problem)
        if not clock.is_known:
            raise WattloomError(Message("the simulated market has not told its time yet"))
        if clock.still_s > STALLED_S:
            raise WattloomError(Message("the simulated market's clock stands still, so nothing is steered"))
        self._agent.ledger, now_s = self._ledger(), clock.now_s()
        if self._devices is not None:
            self._devices.household = link.store.household(self._home) or link.store.known
        await step([self._agent], now_s, signal_of=self._signal_of)
        if self._agent.telemetry is not None:  # so the clock is right, and the family has consented
            self._has_read.set()
        if self._devices is not None:
            await asyncio.to_thread(self._devices.show, self._figures(now_s))
        if clock.is_confirmed and abs(time.time() - clock.not_before_s) > 3_600:
            clock.not_before_s = int(time.time())
            link.store.put_note("confirmed_s", clock.not_before_s)
            link.store.forget_old(now_s, link.facts.calendar.day(now_s))

    async def _report(self) -> None:
        """Log changes of the status, and write the status file."""
        status = self._status()
        doing = self._doing_now()
        for sentence in status.faults:
            if sentence not in self._logged_faults:
                log.warning(str(sentence))
        if self._logged_faults and not status.faults:
            log.info("all is well again")
        if doing != self._doing and (self._dry_run or not self._doing):
            log.info(doing)
        self._logged_faults, self._doing = status.faults, doing
        unchecked = self._devices.status.unchecked if self._devices and status.telemetry else ()
        if unchecked and not self._is_check_advised:
            self._is_check_advised = True
            log.info("the check is %s", check_advice(unchecked))
        file = self._link.folder.status_file
        last = self._last_step(status, doing)
        # No fsync, because frequent syncs wear out memory cards.
        with replacing(file, draft_name=f"{file.stem}.new", sync=False) as draft:
            draft.write(msgspec.json.encode(last))

    def _last_step(self, status: AgentStatus, doing: str) -> LastStep:
        return LastStep(
            at_s=self._link.clock.now_s(),
            written_s=int(time.time()),
            dry_run=self._dry_run,
            doing=doing,
            telemetry=as_english(status.telemetry),
            set_points=status.set_points,
            faults=[str(each) for each in status.faults],
            page_url=self._page_url,
            unchecked=status.unchecked if status.telemetry else (),
        )

    def _doing_now(self) -> str:
        if self._devices is None:
            return self._without_devices
        if self.check and self.check.report and self.check.report.is_running:
            return f"A check is running. {self._devices.status}"
        if "step" in self._jobs.faults:
            return NOT_STEERED
        if (override := self._agent.override) is not None and override.holds(self._link.clock.now_s()):
            until = local_time(override.until_s, self._link.facts.calendar.zone)
            return f"{self._devices.status} (the button “{override.button}” is in force until {until:%H:%M})"
        return str(self._devices.status)

    def _status(self) -> AgentStatus:
        devices = self._devices
        own = dict(self._jobs.faults)
        override = self._agent.override
        # An unreachable ledger makes several jobs fail; report it once.
        duplicates = {"session", "ledger"} if "ledger" in own else set()
        messages = [message for job, message in own.items() if job == "ledger" or job not in duplicates]
        sentences: list[Text] = [message for message in messages if not (duplicates and message == NO_ANSWER)]
        # A wrong clock explains why the ledger and the portal refuse requests.
        if problem := self._link.clock.problem():
            sentences = [problem]
        if "step" not in own:
            sentences += [each.text for each in self._agent.faults if each.kind not in duplicates]
            sentences += devices.status.notes if devices else ()
        is_steering = "step" not in own and self._link.clock.still_s <= STALLED_S
        return AgentStatus(
            telemetry=None if "step" in own else self._agent.telemetry,
            set_points=devices.status.set_points if devices and is_steering else None,
            has_link=devices is not None,
            dry_run=self._dry_run,
            faults=distinct(sentences),
            unchecked=devices.status.unchecked if devices else (),
            measured_w=devices.status.measured_w if devices else {},
            read_only=self._read_only(),
            unsteered=self._unsteered(),
            appliance_faults=[each.fault for each in self._agent.runs if each.fault],
            waiting_runs=[run for run in self._agent.runs if run.awaits_start(self._link.clock.now_s())],
            override=override if override and override.holds(self._link.clock.now_s()) else None,
        )

    def _read_only(self) -> tuple[str, ...]:
        traits = {} if self._devices is None else self._devices.traits
        return tuple(device for device, each in traits.items() if not each.is_steered)

    def _unsteered(self) -> tuple[str, ...]:
        agent, seen = self._agent, self._agent.telemetry
        devices = [each for each in SET_POINT_OF if getattr(self._link.store.known, each) is not None]
        if seen is not None and agent.targets is not None and "step" not in self._jobs.faults:
            devices = [each for each in devices if each in seen.left_out or each in agent.missing_readings]
        return tuple(each for each in devices if each not in self._read_only())

    def _figures(self, now_s: int) -> Figures:
        link = self._link
        start_s = link.facts.calendar.start_of(now_s)
        prices = link.tariff.prices_at(link.tariff.nearest([start_s, start_s + link.facts.calendar.slot_s]))
        return Figures(
            price_per_kwh=int(prices.utility[0]) * WH_PER_KWH / NANO,
            feed_in_per_kwh=int(prices.feed_in[0]) * WH_PER_KWH / NANO,
            rebate=self._rebate_nano(now_s) / NANO,
            currency=link.tariff.currency,
        )

    def _rebate_nano(self, _now_s: int) -> int:
        """Return the rebates of the current month."""
        return 0

    def _open_devices(self) -> HomeDevices | None:
        link = self._link
        if link.settings.devices is None:
            return None
        calendar, home = link.facts.calendar, link.store.known
        start_s = calendar.start_of(link.clock.now_s())
        [days] = recent_days(calendar, link.store, [home], start_s)
        return open_devices(
            link.settings.devices,
            home,
            folder=link.folder.path,
            zone=calendar.zone,
            car_wh=state_before(days, start_s, calendar.slot_s).car_wh,
            dry_run=self._dry_run,
            pace=link.clock.pace,
        )

    def _source(self) -> PageBackend:
        link = self._link

        def set_wish(wish: CarWish | None) -> None:
            link.store.change_household(self._home, car_wish=wish)
            self._loop.call_soon_threadsafe(self._woken.set)

        def set_override(override: Override | None) -> None:
            link.store.put_note(OVERRIDE, override)
            self._agent.override = override
            self._loop.call_soon_threadsafe(self._plan_again)

        def car_wh() -> int | None:
            if (seen := self._agent.telemetry) is None:
                return None
            calendar = link.facts.calendar
            start_s = calendar.start_of(seen.at_s)
            [days] = recent_days(calendar, link.store, [self._agent.household], start_s)
            return self._agent.state(state_before(days, start_s, calendar.slot_s), start_s).car_wh

        return PageBackend(
            home=self._home,
            calendar=link.facts.calendar,
            store=link.store,
            now_s=lambda: link.clock.now_s() or int(time.time()),
            tariff=lambda: link.tariff,
            status=self._status,
            bills=list,
            set_wish=set_wish,
            set_override=set_override,
            set_learning=partial(link.store.put_note, LEARNS_HOUSE),
            car_wh=car_wh,
            check=self.check,
            link="" if link.settings.devices is None else link.settings.devices.link,
            set_appliances=partial(link.store.put_note, APPLIANCES),
            wake=partial(self._loop.call_soon_threadsafe, self._woken.set),
        )
