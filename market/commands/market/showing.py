"""The demo's run: the past as fast as possible, and then the present at the visitor's speed."""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Sequence
from concurrent.futures import Future
from contextlib import AsyncExitStack, asynccontextmanager, closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NoReturn

from chaincode.accounts.debts import DebtStatement
from chaincode.accounts.records import Debt, PageOfOrganisations
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import TradeStage
from market.commands.market import example
from market.commands.market.demo_past import (
    MORNING,
    DemoRun,
    has_passed,
    is_faultless,
    ordering_families,
    replay_past,
    request_energy,
)
from market.endpoint import Endpoint
from market.office.partners.utilities import balance_cents, statement_days
from market.portal.tour.page import DemoState, Phase
from market.portal.tour.steps import CooledDay
from market.readings.meter_enrolment import has_identity_service
from market.service.duties.registration import gather
from market.service.mailing import keep_mailing_in_simulation
from market.service.market import Market
from market.service.private_trading import desk_of
from market.simulation.replay.clerk import book_first_payment
from market.simulation.replay.cooling import cooling_costs
from market.simulation.replay.failures import FailureLimit
from market.simulation.replay.families import LOOK_S, let_agents_answer
from market.simulation.replay.own_agents import own_agents
from market.simulation.replay.prepared_trades import Family
from market.simulation.replay.public_offers import begin_standing_sales, keep_buying, keep_offering
from market.simulation.replay.skipping import is_night, skip_slot, skip_to
from market.simulation.replay.sure_partners import SurePartners
from market.simulation.replay.town import Replayed
from market.simulation.replay.utilities import replaying_together
from market.storage.clock import NOTICE_SKIP_S, ReplayClock
from market.units import money
from market.users.user_accounts import Accounts
from network.client import list_all_async
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.supervision import running
from wattloom.terminal import warn

Notes = list[tuple[str, str]]
"""What the visitor may look at or try: a sentence, and the path of its page."""


async def show(
    examples: Sequence[Replayed],
    network: Path | None,
    *,
    state: DemoState,
    ledgers: list[Future[Endpoint]],
    progress: Callable[[], None],
    is_open: Callable[[Notes], None],
    save_past: Callable[[], None] | None = None,
) -> None:
    """Run the examples to their last bill; `ledgers` get their endpoints, and `state` follows the run.

    `progress` is called after each duty of the past. Then `is_open` is called. With `save_past`, the markets
    stop at the end of the past, which is saved unless it has a fault. They then resume as a copy of it would.
    """
    if save_past is not None:
        async with _running(examples, network, state, ledgers) as run:
            await replay_past(run, progress)
            may_save = is_faultless(run)
            ledgers[:] = [Future() for _ in ledgers]  # pages wait for the ledger's next start
        if may_save:
            await asyncio.to_thread(save_past)
    async with _running(examples, network, state, ledgers) as run:
        await replay_past(run, progress)
        notes = await _begin_present(run)
        state.phase, state.percent = Phase.RUNNING, 100
        is_open(notes)
        await run.together.run_until(examples[0].end_s)


@asynccontextmanager
async def _running(
    examples: Sequence[Replayed], network: Path | None, state: DemoState, ledgers: Sequence[Future[Endpoint]]
) -> AsyncIterator[DemoRun]:
    """Start the markets where they were stopped, or else at their beginning."""
    from_s = example.Past(state.past_days, state.has_short_past).ends_s(examples[0])
    # A network hurries through the earlier days, so its homes would answer the grid's events too late.
    quiet_days = 0 if network is None else state.past_days - 1
    announces_from_s = 0
    if state.has_short_past:  # no stop of the tour needs a past event, and agents weigh one in every slot
        quiet_days = state.past_days
        announces_from_s = from_s
    grid = example.grid_script(examples[0], quiet_days=quiet_days, announces_from_s=announces_from_s)
    async with AsyncExitStack() as stack:
        together = await stack.enter_async_context(
            replaying_together(
                examples, network, speed=state.speed, slow_from_s=from_s, grid=grid, runs_traders=False
            )
        )
        for ledger, simulation in zip(ledgers, together.simulations, strict=True):
            ledger.set_result(simulation.endpoint)
        for market in together.markets:
            market.on_duty_failure = FailureLimit(market.clock.seconds)
            if isinstance(market.clock, ReplayClock):
                market.clock.is_held = lambda: bool(state.page_threads)
        yield DemoRun(examples, network, state, together, stack)


async def _begin_present(run: DemoRun) -> Notes:
    """Start what would have slowed the past, and the visitor's clock; return what the visitor may try."""
    state, stack, markets = run.state, run.stack, run.together.markets
    first = run.examples[0]
    for shown, market in zip(run.examples, markets, strict=True):
        if state.has_short_past and example.move_agents_home(shown):
            await stack.enter_async_context(own_agents(market, shown.houses))
        # A resumed market has done no duty yet that lists its homes.
        await gather(market, market.day(int(market.clock.seconds())))
        await stack.enter_async_context(running(keep_mailing_in_simulation(market)))
    if state.has_story:
        for market in markets:
            await _book_payment(market, run.from_s)
        await stack.enter_async_context(running(_keep_requesting(run)))
    if run.is_peer_to_peer:
        for shown, (market, visitor) in zip(run.examples, run.streets, strict=True):
            let_agents_answer(market, visitor)
            accounts = stack.enter_context(closing(Accounts.of(shown.town)))
            partners = SurePartners(Family(market, visitor, shown.houses), accounts)
            market.order_instead = partners.order_instead
    elif state.has_story:
        for family in ordering_families(run):
            family.begin_requests()
            await family.order()
            await stack.enter_async_context(running(family.keep_ordering()))
    if state.neighbour_code:
        await _begin_public_offers(run)
    _compare_cooling(run)
    state.signed_day = run.last_day if has_identity_service(first.town) else None
    # A day is matched after its bills, so the next morning's bills are the first to show the result.
    if run.network is not None and state.has_story and not run.is_peer_to_peer:
        state.shared_day = run.last_day - timedelta(days=1)
    notes = [*_to_try(state, markets), *await _debts(markets[0])]
    if run.together.clock is not None:
        await run.together.clock.run_at(round(state.speed))
    desks = [desk_of(each.town, example.cast_of(each)[0]) for each in run.examples]
    await stack.enter_async_context(running(_keep_skipping(state, markets[0], desks)))
    state.ends_s = first.end_s
    return notes


def _compare_cooling(run: DemoRun) -> None:
    """Find for the tour what each cooled home has saved on the past's last day."""
    for shown, market in zip(run.examples, run.together.markets, strict=True):
        for home in market.records.households_of(example.cooled_homes(shown)).values():
            if costs := cooling_costs(shown, market.records, home, run.last_day):
                cooled = CooledDay(day=run.last_day, **costs._asdict())
                run.state.cooled_days[market.settings.organisation] = cooled


async def _begin_public_offers(run: DemoRun) -> None:
    """Let neighbours publish offers and buy from the visitor's."""
    markets = run.together.markets
    for shown, market in zip(run.examples, markets, strict=True):
        visitor, *neighbours = example.cast_of(shown)
        if run.is_peer_to_peer:
            await begin_standing_sales(market, visitor, neighbours, shown.end_s)
        else:
            await run.stack.enter_async_context(running(keep_offering(market, visitor)))
    await run.stack.enter_async_context(running(keep_buying(run.streets)))


async def _keep_skipping(state: DemoState, market: Market, desks: Sequence[PrivateTradeStore]) -> NoReturn:
    """Skip to each duty that a visitor asks for, and through the nights, until cancelled."""
    while True:
        state.is_passing_night = (
            state.is_quick and is_night(market) and not _is_visitor_trading(state, market, desks)
        )
        if state.skips_to is not None:
            await skip_to(state.skips_to, market, desks)
            state.skips_to = None
        elif state.is_passing_night:
            await skip_slot(market, desks)
        await asyncio.sleep(NOTICE_SKIP_S)


def _is_visitor_trading(state: DemoState, market: Market, desks: Sequence[PrivateTradeStore]) -> bool:
    """Tell whether the visitor has a trading form open, or has a neighbour's offer to answer."""
    if time.monotonic() < state.trading_until_s:
        return True
    now_s = int(market.clock.seconds())
    return any(trade.stage(now_s) is TradeStage.YOUR_TURN for desk in desks for trade in desk.trades())


async def _keep_requesting(run: DemoRun) -> None:
    """Publish a request each morning, so that the tour always has a recent one."""
    clock = run.together.markets[0].clock
    for morning_s in range(run.on_last_day(MORNING), run.examples[0].end_s, DAY_S):
        if clock.seconds() < morning_s:
            while clock.seconds() < morning_s:
                await asyncio.sleep(LOOK_S)
            await request_energy(run)


async def _book_payment(market: Market, at_s: int) -> None:
    try:
        if not has_passed(market, at_s):
            await book_first_payment(market, market.day(at_s))
    except WattloomError as error:  # the visitor may be at work in the office already
        warn(f"the demo's first payment is not booked: {error}")


def _to_try(state: DemoState, markets: Sequence[Market]) -> Notes:
    notes = Notes()
    if markets[0].settings.trading.kind == "peer-to-peer":
        until = "" if state.is_quick else " until you trade yourself"
        notes.append((f"{example.NAME}'s agent trades in the order book{until}", "/market"))
    if state.signed_day is not None:
        notes.append((f"{example.NAME}'s meter has signed its readings", f"/money/day/{state.signed_day}"))
    if state.shared_day is not None:
        sentence = f"{example.NAME}'s home has shared energy with the other utility's homes"
        notes.append((sentence, f"/money/day/{state.shared_day}"))
    if state.neighbour_code:
        whose = "" if len(markets) == 1 else f" of {markets[-1].settings.organisation}"
        notes.append((f"sell energy in private to a neighbour{whose}, who answers at once", state.offer_path))
    return notes


async def _debts(market: Market) -> Notes:
    """Name the statement between the utilities that is due, as its page shows it."""
    notes = Notes()
    own = market.settings.organisation
    done = "shared and traded" if market.settings.trading.kind == "sharing" else "traded"
    today = datetime.fromtimestamp((await market.utility.describe()).block_time_s, UTC).date()
    month = (today.replace(day=1) - timedelta(days=1)).replace(day=1)
    async for debt in list_all_async(market.utility, "accounts:list_debts", PageOfOrganisations(), Debt):
        partner = debt.creditor if debt.debtor == own else debt.debtor
        asked = statement_days(own, partner, month)
        found = await market.utility.evaluate("accounts:read_debt_statement", asked, DebtStatement)
        cents = balance_cents(found.due_nano)
        debtor, creditor = (partner, own) if cents > 0 else (own, partner)
        owes = f"{debtor} owes {creditor} {money(abs(cents))} {market.tariff.currency} for {month:%Y-%m}"
        notes.append(
            (
                f"the two utilities' homes have {done} energy, "
                f"{f'so {owes}' if cents else 'but no statement is due yet'}; "
                f"{example.STAFF} sees each month's statement",
                f"/console/utilities?month={month:%Y-%m}" if cents else "/console/utilities",
            )
        )
    return notes
