"""Replay a demo's past, with the trades and invoices that its tour shows."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import AsyncExitStack
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from pathlib import Path
from typing import Final

from market.commands.market import example
from market.office.invoice_runs.report import last_run
from market.portal.tour.page import NEIGHBOUR_NAME, DemoState
from market.portal.tour.steps import Milestone
from market.service.duties.monthly_invoices import write_invoices
from market.service.market import Market
from market.service.private_trading import desk_of, keep_trading
from market.simulation.replay.families import AHEAD_S, OrderingFamilies, scripted_homes, trade_by_orders
from market.simulation.replay.holds import FUNDS_NANO, give_money, play_neighbour
from market.simulation.replay.prepared_trades import (
    SALE_ID,
    Family,
    agree_on_sale,
    deliver_sale,
    request_from_neighbours,
)
from market.simulation.replay.town import Replayed
from market.simulation.replay.utilities import Together, serving_hold_nodes
from market.storage.agenda import WAITS, Duty, Event, moment_s
from market.storage.own_servers import offers_private_trades
from wattloom import DAY_S
from wattloom.supervision import running
from wattloom.terminal import tell

LEAD_S: Final = 2 * 3_600
"""The families begin to order this long before the present, s."""

EARLY_TRADES_FROM_S, EARLY_TRADES_UNTIL_S = 2 * 3_600, 4 * 3_600
"""On a hurrying network, agents order only between these times after the morning of one day, s."""

FIRST_ORDERS: Final = "08:00"
LAST_ORDERS: Final = "20:00"
"""The agents of a short past order between these times of its billed day."""

METER_STEPS: Final = ("02:00", "05:30")
"""A hurrying network stops at these times, so that meters can ask witnesses and publish their trees."""

MORNING: Final = "09:00"
"""The time at which the visitor's neighbour requests energy, from the last day of the past on."""

ReplayUntil = Callable[[int], Awaitable[None]]


@dataclass(frozen=True, slots=True)
class DemoRun:
    """The demo's running markets. Whatever is put on `stack` ends before they stop."""

    examples: Sequence[Replayed]
    network: Path | None
    state: DemoState
    together: Together
    stack: AsyncExitStack

    @property
    def from_s(self) -> int:
        """When the past ends, and the present begins."""
        return example.Past(self.state.past_days, self.state.has_short_past).ends_s(self.examples[0])

    @property
    def last_day(self) -> date:
        """The last day of the past that is billed."""
        return self.examples[0].first + timedelta(days=self.state.past_days - 1)

    def on_last_day(self, time_of_day: str) -> int:
        """Return the Unix time of a time such as "09:00" on that day."""
        return moment_s(self.last_day, time_of_day, self.examples[0].town.settings)

    @property
    def noon_s(self) -> int:
        """When that day's session is held, and the private sale is offered."""
        return self.on_last_day("12:00")

    @property
    def is_peer_to_peer(self) -> bool:
        """Whether the homes' agents make all orders, so that no script does."""
        return example.is_peer_to_peer(self.examples[0])

    @property
    def streets(self) -> list[tuple[Market, str]]:
        """Each market, with its shown home."""
        shown_homes = (example.cast_of(each)[0] for each in self.examples)
        return list(zip(self.together.markets, shown_homes, strict=True))

    @property
    def seller(self) -> Family:
        """The visitor's home, with its market."""
        return Family(self.together.markets[0], example.cast_of(self.examples[0])[0], self.examples[0].houses)

    @property
    def buyer(self) -> Family:
        """The home that trades with the visitor's, with its market."""
        return Family(self.together.markets[-1], _neighbour(self.examples[-1]), self.examples[-1].houses)


async def replay_past(run: DemoRun, progress: Callable[[], None]) -> None:
    """Replay what is left of the past, and start the servers for private trades on the way."""
    together, state, from_s = run.together, run.state, run.from_s
    first = run.examples[0]
    slots = first.town.settings.slots_of(first.first)
    opens_s = slots.start - slots.step

    def is_needed(event: Event) -> bool:
        """Leave out the slots before the first day's plans. A short past also begins after the session."""
        return event.at_s >= opens_s or not (event.duty is Duty.SLOT or state.has_short_past)

    def count(event: Event, _note: str) -> None:
        state.percent = max(state.percent, 100 * (event.at_s - slots.start) // (from_s - slots.start))
        progress()
        if event.duty is Duty.INVOICES and state.has_story:
            _announce_invoices(together.markets, event)

    replay_until = partial(together.run_until, on_duty=count, only=is_needed)
    if not state.has_story or has_passed(together.markets[0], from_s - 1):
        await replay_until(from_s)
        await _begin_private_trades(run, at_s=run.noon_s if state.has_story else from_s)
    else:
        if state.has_short_past:
            await _first_night(run, opens_s, replay_until)
        elif run.network is not None:
            await _hurry(run, run.on_last_day(MORNING), replay_until)
        await _last_day(run, replay_until, partial(replay_until, only=lambda event: event.duty is Duty.SLOT))
        await _last_hours(run, replay_until)
    if state.has_short_past:
        await _invoice_at_once(run)


async def _first_night(run: DemoRun, opens_s: int, replay_until: ReplayUntil) -> None:
    """Open the markets at `opens_s`, and let their agents order from the morning on."""
    markets = run.together.markets
    # The meters begin their certificates of existence when the market opens, and must miss no deadline.
    await markets[0].clock.wait_until(opens_s)
    if run.network is not None:
        await replay_until(opens_s)
        for until_s in map(run.on_last_day, (*METER_STEPS, FIRST_ORDERS)):
            with run.together.hurrying(until_s):
                await replay_until(until_s)
    for market in markets:
        market.ordered_for_s = run.on_last_day(FIRST_ORDERS)


async def _last_day(run: DemoRun, replay_until: ReplayUntil, replay_slots_until: ReplayUntil) -> None:
    """Replay the hours from which the tour has its examples, and open each stop once it has data."""
    state = run.state
    morning_s = run.on_last_day(MORNING)
    await replay_until(morning_s)
    if not has_passed(run.together.markets[0], morning_s):
        await request_energy(run)
    state.milestone = Milestone.TRADES
    tell("the tour's first stops are open")
    await replay_slots_until(run.noon_s)

    async def agree() -> bool:
        await _begin_private_trades(run, at_s=run.noon_s)
        return await agree_on_sale(run.seller, run.buyer, buyer_name=NEIGHBOUR_NAME, at_s=run.noon_s)

    # The agents negotiate in real time, so they do it while the clock waits for the session anyway.
    agreeing = asyncio.create_task(agree())
    try:
        await replay_until(run.noon_s)
        state.milestone = Milestone.SESSION
        is_agreed = await agreeing
    finally:
        agreeing.cancel()
    if is_agreed:
        await deliver_sale(run.seller, run.buyer, replay_until)
    state.milestone = Milestone.SALE


async def _last_hours(run: DemoRun, replay_until: ReplayUntil) -> None:
    """Replay until the present. In a sharing community, the families fill the coming books on the way."""
    if run.is_peer_to_peer:
        if run.state.has_short_past:
            await _last_night(run, replay_until)
        await replay_until(run.from_s)
    else:
        await replay_until(run.from_s - LEAD_S)
        families = ordering_families(run)
        slot_s = run.examples[0].town.settings.slot_s
        for at_s in range(run.from_s - LEAD_S, run.from_s, slot_s):
            await asyncio.gather(*(family.order() for family in families))
            await replay_until(at_s + slot_s)


async def _last_night(run: DemoRun, replay_until: ReplayUntil) -> None:
    """Pass the night without orders. They resume in time for the last slot, which the first picture shows."""
    slot_s = run.examples[0].town.settings.slot_s
    quiet_until_s = run.from_s - 2 * slot_s
    if run.network is not None:
        # The market notices only at the end of the next slot that its agents may order again.
        with run.together.hurrying(quiet_until_s - slot_s):
            await replay_until(quiet_until_s - slot_s)
        return
    await replay_until(run.on_last_day(LAST_ORDERS))
    for market in run.together.markets:
        market.ordered_for_s = quiet_until_s


async def _invoice_at_once(run: DemoRun) -> None:
    """Write the invoices of the month that has just ended. The agenda would wait another day."""
    markets = run.together.markets
    if markets[0].records.last_of(Duty.INVOICES) is not None:
        return
    month_s = markets[0].slots_of(run.last_day.replace(day=1)).start
    event = Event(run.from_s, Duty.INVOICES, month_s, run.from_s)
    for market in markets:
        result = await write_invoices(market, event)
        market.records.note(event, result.status, result.note, result.kind, result.detail)
    _announce_invoices(markets, event)


async def request_energy(run: DemoRun) -> None:
    """Let the neighbour of each shown home request energy, unless a visitor has taken it over."""
    families = [
        Family(market, household.home, shown.houses)
        for shown, (market, visitor) in zip(run.examples, run.streets, strict=True)
        for household in scripted_homes(market, visitor)
    ]
    neighbours = list(zip(run.together.markets, map(_neighbour, run.examples), strict=True))
    buyers = [family for family in families if (family.market, family.home) in neighbours]
    sellers = [family for family in families if family not in buyers]
    await asyncio.gather(*(request_from_neighbours(buyer, sellers) for buyer in buyers))


async def _hurry(run: DemoRun, until_s: int, replay_until: ReplayUntil) -> None:
    """Take a network to `until_s` in few blocks. A few trades on the day before make May's statement due."""
    morning_s = until_s - DAY_S
    trades_from_s = morning_s + EARLY_TRADES_FROM_S if run.is_peer_to_peer else morning_s
    with run.together.hurrying(trades_from_s):
        await replay_until(trades_from_s)
    if run.is_peer_to_peer:
        await replay_until(morning_s + EARLY_TRADES_UNTIL_S)
    else:
        await trade_by_orders(run.seller, run.buyer, at_s=morning_s)
    with run.together.hurrying(until_s):
        await replay_until(until_s)


async def _begin_private_trades(run: DemoRun, *, at_s: int) -> None:
    """Start the hold nodes, then the homes' traders that need them, and the neighbour who answers offers."""
    markets = run.together.markets
    if not offers_private_trades(markets[0].town):  # a market that an earlier release has kept does not
        return
    await run.stack.enter_async_context(serving_hold_nodes(run.together, run.network))
    for market in markets:
        await run.stack.enter_async_context(running(keep_trading(market)))
    buyer_market, buyer, _ = run.buyer
    if not has_passed(markets[0], at_s):
        for shown, market in zip(run.examples, markets, strict=True):
            await give_money(market, example.cast_of(shown)[0], FUNDS_NANO)
        await give_money(buyer_market, buyer, FUNDS_NANO)
    desk = desk_of(buyer_market.town, buyer)
    run.state.neighbour_code = desk.code() or desk.new_code()
    await run.stack.enter_async_context(running(play_neighbour(buyer_market, buyer)))


def is_faultless(run: DemoRun) -> bool:
    """Tell whether all duties of the past are done, and its private sale, if it has one, is complete."""
    market = run.seller.market
    sale = run.seller.desk.trade(SALE_ID)
    undone = [entry for outcome in (WAITS, "skipped") for entry in market.records.entries(outcome)]
    return not undone and (sale is None or sale.is_declared)


def _announce_invoices(markets: Sequence[Market], event: Event) -> None:
    """Print each utility's invoices, once all utilities have written theirs."""
    lines = []
    for market in markets:
        entry = market.records.entry_of(event)
        if entry is None or entry.outcome == WAITS:
            return
        utility = f" ({market.settings.organisation})" if len(markets) > 1 else ""
        run = last_run(market.town)
        months = run.counts_by_month() if run else []
        lines.append(f"invoices are written for {months[0] if months else entry.note}{utility}")
    tell("\n".join(lines))


def _neighbour(shown: Replayed) -> str:
    """Return the home that trades with the shown one; empty if no other home is hosted."""
    return next(iter(example.cast_of(shown)[1:]), "")


def has_passed(market: Market, at_s: int) -> bool:
    """Tell whether a market has done a later duty, which means that it was resumed after that time."""
    last = market.records.last_entry()
    return last is not None and last.at_s > at_s


def ordering_families(run: DemoRun) -> list[OrderingFamilies]:
    """Return each market's families. Once `LEAD_S` has begun, they have ordered ahead in earlier slots."""
    families = []
    for shown, market in zip(run.examples, run.together.markets, strict=True):
        after_s = run.from_s - LEAD_S
        if has_passed(market, after_s):
            after_s = int(market.clock.seconds()) - market.settings.slot_s + AHEAD_S
        slot_start_s = market.settings.calendar.start_of(after_s)
        families.append(OrderingFamilies(market, after_s=slot_start_s, visitor=example.cast_of(shown)[0]))
    return families
