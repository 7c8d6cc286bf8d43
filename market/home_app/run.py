"""The process of `wattloom home run`. In a market it also follows portal, ledger and sessions."""

import asyncio
import dataclasses
import signal
from collections.abc import Awaitable, Callable
from datetime import date, timedelta
from typing import Final

from msgspec.structs import replace

from chaincode.services.records import EventRef
from market.agents import pairing
from market.agents.control.live_balance import BalanceAnswer
from market.agents.forecast.book_prices import KnownBooks
from market.agents.forecast.community import KnownFlow
from market.agents.grid.envelopes import KnownLimits
from market.agents.grid.services import OwnServices, note_skipped
from market.agents.ledger import OwnLedger, StandaloneLedger, exchange_over
from market.agents.main_loop import LEDGER_WITHIN_S
from market.agents.private.desk import PRIVATE
from market.agents.private.held_trades import HeldTrades
from market.agents.private.trader import STEP_S
from market.agents.without_community import relive_alone
from market.devices.sensors import Figures
from market.devices.statistics import SettledSlot
from market.grid.baselines import Baseline
from market.home_app.alone.process import AloneProcess, OwnSite
from market.home_app.answers import ANSWERS_S, answer_requests
from market.home_app.balance_link import BALANCE_S, BalanceLink
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.home_app.orders import ORDERS_S, OwnOrders
from market.home_app.page.server import Serve
from market.home_app.page.status import AgentStatus, PageBackend
from market.home_app.private_trading import OwnTrading
from market.home_app.process import AgentProcess
from market.home_app.sessions import OwnSessions
from market.home_app.status import LastStep
from market.home_app.store import HANDED_OVER
from market.home_app.utility import WrongClock
from market.households.readings import Source
from network.client.release import UPGRADE, find_too_old, newer_rules
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.messages import Message

PORTAL_S, LEDGER_S, SESSION_S, BILLS_S = 600, 600, 300, 60
"""Intervals of the jobs, in seconds of market time."""

WITHOUT_DEVICES: Final = "None are linked, so nothing is steered, and bills go by the meter."


class HomeProcess(AgentProcess[MarketLink]):
    """The agent of a home in a market."""

    _without_devices = WITHOUT_DEVICES

    def __init__(self, link: MarketLink, *, dry_run: bool) -> None:
        self._sessions = OwnSessions(link.store)
        self._limits = KnownLimits()
        self._community = KnownFlow()
        self._books = KnownBooks()
        self._orders = OwnOrders(link)
        self._held = HeldTrades(lambda: {link.store.known.home: link.folder.path / PRIVATE})
        super().__init__(link, dry_run=dry_run)
        self._agent.area_sun = link.facts.area_sun
        self._trading = OwnTrading(link, lambda: self._agent)
        self._balance = BalanceLink(lambda report: link.utility.call(pairing.BALANCE, report, BalanceAnswer))
        self._signal_of = self._balance.signal_of
        self._recorded: list[tuple[object, str]] = []
        self._simulated_day = date.min

    def _other_jobs(self) -> list[Awaitable[object]]:
        jobs: list[Awaitable[object]] = [
            self._jobs.repeat("portal", self._ask_portal, PORTAL_S),
            self._jobs.repeat("ledger", self._link.follow_ledger, LEDGER_S, waits=True),
            self._jobs.repeat("bills", self._check_bills, BILLS_S),
        ]
        if not self._dry_run:
            jobs += [self._trade(), self._jobs.repeat("orders", self._place_orders, ORDERS_S)]
        if self._devices is not None and not self._dry_run:
            jobs += [self._jobs.repeat("session", self._take_part, SESSION_S, waits=True)]
            jobs += [self._jobs.repeat("balance", self._follow_balance, BALANCE_S)]
            jobs += [self._jobs.repeat("requests", self._answer_requests, ANSWERS_S)]
            jobs += [self._jobs.repeat("statistics", self._record_bills, BILLS_S)]
        return jobs

    async def _close(self) -> None:
        await self._trading.close()

    async def _ask_portal(self) -> None:
        try:
            await self._link.ask_portal()
        except WrongClock:
            if self._link.clock.problem():
                raise
            raise WattloomError(
                Message("the portal's clock is wrong, so prices may be old; tell your utility")
            ) from None
        finally:
            self._agent.area_sun = self._link.facts.area_sun
            self._first_answer.set()
        await self._trading.ask_portal()

    async def _check_bills(self) -> None:
        await self._first_answer.wait()
        if "portal" not in self._jobs.faults and self._link.clock.is_known:
            await self._link.checker.ask_gateway()

    async def _trade(self) -> None:
        await self._first_answer.wait()  # the home may have moved out while its agent was off
        while True:
            await self._jobs.attempt("private trades", self._trading.step)
            await asyncio.sleep(STEP_S)

    async def _place_orders(self) -> None:
        await self._first_answer.wait()  # the family may have turned this off while its agent was off
        if self._link.facts.ordering is not None and not (self._devices and self._status().unsteered):
            await self._orders.place(self._agent, self._ledger())

    async def _answer_requests(self) -> None:
        await self._first_answer.wait()  # the family may have turned this off while its agent was off

        def follows_plan(from_s: int, until_s: int) -> bool:
            button = self._agent.override
            return not self._status().unsteered and not (button and button.overlaps(from_s, until_s))

        await answer_requests(self._link, follows_plan=follows_plan)

    async def _estimate_saving(self) -> None:
        """Once a day, simulate yesterday without the community: the page estimates the saving from that."""
        link, calendar = self._link, self._link.facts.calendar
        day = calendar.day(link.clock.now_s()) - timedelta(days=1)
        if day != self._simulated_day:
            self._simulated_day, start_s = day, calendar.slots_of(day).start
            if not link.store.readings(start_s, start_s + 1, source=Source.ALONE):
                alone = StandaloneLedger(calendar, link.tariff, link.facts.battery_resale)
                relive_alone([link.store.known], alone, link.store, day, uses_batches=False)

    async def _follow_balance(self) -> None:
        """Report to the live balance, except on a simulated clock, where every signal would be stale."""
        clock = self._link.clock
        is_live = clock.is_known and clock.pace == 1 and not clock.is_replayed
        if is_live and not await self._balance.exchange(self._agent, clock.now_s()):
            await self._ask_portal()  # to learn that the consent is withdrawn

    async def _take_part(self) -> None:
        while not self._link.clock.is_known or self._link.clock.problem():
            await asyncio.sleep(1)
        await self._sessions.take_part(self._link, self._agent)

    async def _record_bills(self) -> None:
        """Send new and corrected bills to Home Assistant's statistics, starting one day earlier."""
        bills, facts = self._link.bills, self._link.facts
        marks: list[tuple[object, str]] = [(each.day, each.mark) for each in bills]
        first = next((at for at, each in enumerate(marks) if each not in self._recorded), None)
        if first is not None and self._devices is not None:
            slots = [
                SettledSlot(day.start_s + at * facts.slot_s, *row)
                for day in bills[max(first - 1, 0) :]  # in a half-hour zone, two days share an hour
                for at, row in enumerate(zip(day.metered_wh, day.paid_nano, day.rebate_nano, strict=True))
            ]
            await asyncio.to_thread(
                self._devices.record, slots, slot_s=facts.slot_s, currency=facts.tariff.currency
            )
        self._recorded = marks

    def _last_step(self, status: AgentStatus, doing: str) -> LastStep:
        newest = next(reversed(status.sessions), None)
        newer = newer_rules(self._link.rules_version)
        too_old = find_too_old(status.faults, has_newer_rules=newer is not None)
        return replace(
            super()._last_step(status, doing),
            session=newest.day if newest else None,
            standing=newest.standing.value if newest else "",
            standing_sentence=newest.standing.sentence if newest else "",
            balance=status.balance,
            release=str(too_old or (f"{newer}; when you can, {UPGRADE}" if newer else "")),
            is_too_old=too_old is not None,
        )

    def _status(self) -> AgentStatus:
        status, checks = super()._status(), self._link.checker.report
        return replace(
            status,
            faults=status.faults + checks.faults,
            checks=checks,
            sessions=[each.session for each in self._sessions.days],
            balance=self._balance.status(self._agent, self._link.clock.now_s()),
        )

    def _figures(self, now_s: int) -> Figures:
        return replace(super()._figures(now_s), bill_faults=tuple(map(str, self._link.checker.report.faults)))

    def _rebate_nano(self, now_s: int) -> int:
        month = self._link.facts.calendar.day(now_s).replace(day=1)
        return sum(sum(each.rebate_nano) for each in self._link.bills if each.day >= month)

    def _ledger(self) -> OwnLedger:
        link, facts = self._link, self._link.facts
        # A replay's meter does not count these devices, so it would find every promise broken.
        may_promise = not (self._dry_run or facts.is_replayed)
        return OwnLedger(
            facts.calendar,
            link.tariff,
            link.client,
            facts.party_id,
            self._sessions.planned,
            facts.battery_resale,
            self._sessions.flows,
            self._limits,
            OwnServices(link.client, facts.party_id, self._baseline) if may_promise else None,
            self._community,
            self._books,
            "" if facts.ordering is None else facts.ordering.market_id,
            self._held.over,
        )

    async def _baseline(self, digest: str) -> Baseline | None:
        asked = pairing.AskBaseline(digest=digest)
        call = self._link.utility.call
        return (await asyncio.to_thread(call, pairing.BASELINE, asked, pairing.OwnBaseline)).baseline

    async def _skip(self, ref: EventRef) -> None:
        await self._link.client.submit("services:skip", ref)
        note_skipped(self._link.store, self._home, ref)
        self._plan_again()

    async def _traded_slots(self) -> list[int]:
        calendar = self._link.facts.calendar
        start_s = calendar.start_of(self._link.clock.now_s())
        starts = range(start_s, start_s + DAY_S + calendar.slot_s, calendar.slot_s)
        async with asyncio.timeout(LEDGER_WITHIN_S):
            [trades_wh] = (await exchange_over(self._ledger(), [self._link.store.known], starts)).trades_wh
        return [at_s for at_s, wh in zip(starts, trades_wh, strict=True) if wh]

    def _source(self) -> PageBackend:
        link = self._link
        return dataclasses.replace(
            super()._source(),
            bills=lambda: link.bills,
            confirm_genesis=link.checker.confirm,
            skip=lambda ref: asyncio.run_coroutine_threadsafe(self._skip(ref), self._loop).result(),
            traded_slots=lambda: asyncio.run_coroutine_threadsafe(self._traded_slots(), self._loop).result(),
            portal_url=link.settings.portal,
            private=None if self._dry_run else self._trading.site,
            sharing=self._trading.estimate_sharing,
            handed_over_s=link.store.note(HANDED_OVER, int) or 0,
            is_replayed=link.facts.is_replayed,
            balance_worth=lambda: link.facts.balance_worth,
            market_facts=lambda: link.facts,
        )


async def run_home(
    folder: HomeFolder,
    *,
    dry_run: bool,
    tell: Callable[[str], None],
    on_stop: Callable[[], None] = lambda: None,
) -> None:
    """Run a home's agent until SIGINT, SIGTERM or SIGHUP, at which it calls `on_stop`."""
    stop = asyncio.Event()

    def on_signal() -> None:
        stop.set()
        on_stop()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:  # as under nohup
            asyncio.get_running_loop().add_signal_handler(number, on_signal)
    await run_until(stop, folder, dry_run=dry_run, tell=tell)


async def run_until(
    stop: asyncio.Event,
    folder: HomeFolder,
    *,
    dry_run: bool,
    tell: Callable[[str], None],
    serve: Serve | None = None,
) -> None:
    """Run a home's agent until `stop` is set."""
    folder.status_file.unlink(missing_ok=True)
    settings = folder.settings()
    folder.align_history(settings)
    if settings.is_alone:
        await AloneProcess(OwnSite(folder, settings), dry_run=dry_run).run(stop, tell, serve)
        return
    link = MarketLink(folder, settings)
    try:
        await HomeProcess(link, dry_run=dry_run).run(stop, tell, serve)
    finally:
        await link.close()
