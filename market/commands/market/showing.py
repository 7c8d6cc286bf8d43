"""The demo's run: the past as fast as possible, and then the present at the visitor's speed."""

import asyncio
from collections.abc import Callable, Sequence
from concurrent.futures import Future
from contextlib import AsyncExitStack
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Final, NoReturn

from chaincode.accounts.debts import DebtStatement
from chaincode.accounts.records import Debt, PageOfOrganisations
from chaincode.api.versions import OFFER_KEYS
from market.agents.private.desk import PrivateTradeStore
from market.commands.market import example
from market.endpoint import Endpoint
from market.office.utilities import balance_cents, statement_days
from market.portal.tour import NEIGHBOUR_NAME, DemoState, Phase
from market.replay.clerk import book_first_payment
from market.replay.failures import FailureLimit
from market.replay.families import AHEAD_S, OrderingFamilies, sell_in_private, trade_by_orders
from market.replay.holds import FUNDS_NANO, give_money, play_neighbour
from market.replay.public_offers import keep_offering
from market.replay.skipping import skip_to
from market.replay.town import Replayed
from market.replay.utilities import replaying_together, serving_hold_nodes
from market.service.market import Market
from market.service.private_trading import desk_of, offers_private_trades
from market.town.agenda import WAITS, Duty, Event
from market.town.clock import NOTICE_SKIP_S
from market.town.meter_enrolment import has_identity_service
from market.units import money
from network.client import list_all_async
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.supervision import running
from wattloom.terminal import tell, warn

LEAD_S: Final = 2 * 3_600
"""The families begin to order this long before the present, and offer their sale a day before that, s."""

Notes = list[tuple[str, str]]
"""What the visitor may look at or try: a sentence, and the path of its page."""


async def show(
    examples: Sequence[Replayed],
    network: Path | None,
    *,
    state: DemoState,
    ledgers: Sequence[Future[Endpoint]],
    progress: Callable[[], None],
    is_open: Callable[[Notes], None],
) -> None:
    """Run the examples to their last bill; `ledgers` get their endpoints, and `state` follows the run.

    `progress` is called after each duty of the past. Then `is_open` is called.
    """
    first = examples[0]
    from_s = example.shown_from_s(examples[0], state.past_days)
    slots = first.town.settings.slots_of(first.first)
    has_story = state.past_days > 1  # on the first day, no meter has a key for a receipt yet

    def is_needed(event: Event) -> bool:
        """Leave out the slots before the first day's plans: nobody is billed for them."""
        return event.duty is not Duty.SLOT or event.at_s >= slots.start - slots.step

    def count(event: Event, _note: str) -> None:
        state.percent = max(state.percent, 100 * (event.at_s - slots.start) // (from_s - slots.start))
        progress()
        if event.duty is Duty.INVOICES and has_story:
            _announce_invoices(markets, event)

    # A network hurries through the earlier days, so its homes would answer the grid's events too late.
    grid = example.grid_script(first, quiet_days=0 if network is None else state.past_days - 1)
    async with AsyncExitStack() as stack:
        together = await stack.enter_async_context(
            replaying_together(examples, network, speed=state.speed, slow_from_s=from_s, grid=grid)
        )
        for ledger, simulation in zip(ledgers, together.simulations, strict=True):
            ledger.set_result(simulation.endpoint)
        markets = together.markets
        for market in markets:
            market.on_duty_failure = FailureLimit(market.clock.seconds)
        replay_until = partial(together.run_until, on_duty=count, only=is_needed)
        offers_s = from_s - LEAD_S - DAY_S if has_story else from_s
        seller = (markets[0], example.cast_of(first)[0])
        buyer = (markets[-1], _neighbour(examples[-1]))
        if network is not None and has_story:
            with together.hurrying(offers_s - DAY_S):
                await replay_until(offers_s - DAY_S)
            await trade_by_orders(seller, buyer, at_s=offers_s - DAY_S)  # so that May's statement is due
            with together.hurrying(offers_s):
                await replay_until(offers_s)
        await replay_until(offers_s)
        if offers_private_trades(first.town):  # a market that an earlier release has kept does not
            await stack.enter_async_context(serving_hold_nodes(together, network))
            for each, market in zip(examples, markets, strict=True):
                await give_money(market, example.cast_of(each)[0], FUNDS_NANO)
            state.neighbour_code = await _meet_neighbour(*buyer, stack)
            if has_story:
                await sell_in_private(
                    seller, buyer, buyer_name=NEIGHBOUR_NAME, at_s=offers_s, run_until=replay_until
                )
        if has_story:
            await replay_until(from_s - LEAD_S)
            families = [
                _families(market, example.cast_of(shown)[0], from_s - LEAD_S)
                for shown, market in zip(examples, markets, strict=True)
            ]
            for at_s in range(from_s - LEAD_S, from_s, slots.step):
                await asyncio.gather(*(family.order() for family in families))
                await replay_until(at_s + slots.step)
            for market, family in zip(markets, families, strict=True):
                await _book_payment(market, from_s)
                family.begin_requests()  # not earlier, which would slow the start
                await family.order()
                await stack.enter_async_context(running(family.keep_ordering()))
        if state.neighbour_code:
            await _begin_public_offers(examples, markets, stack)  # not earlier, which would slow the start
        last_day = first.first + timedelta(days=state.past_days - 1)
        state.signed_day = last_day if has_identity_service(first.town) else None
        # A day is matched after its bills, so the next morning's bills are the first to show the result.
        state.shared_day = last_day - timedelta(days=1) if network is not None and has_story else None
        notes = [*_to_try(state, markets), *await _debts(markets[0])]
        if together.clock is not None:
            await together.clock.run_at(round(state.speed))
        desks = [desk_of(each.town, example.cast_of(each)[0]) for each in examples]
        await stack.enter_async_context(running(_keep_skipping(state, markets[0], desks)))
        state.ends_s = first.end_s
        state.phase, state.percent = Phase.RUNNING, 100
        is_open(notes)
        await together.run_until(first.end_s)


async def _begin_public_offers(
    examples: Sequence[Replayed], markets: Sequence[Market], stack: AsyncExitStack
) -> None:
    """Let the visitors' neighbours publish offers until the stack closes, if the ledger's rules allow it."""
    if (await markets[0].utility.describe()).rules_version < OFFER_KEYS:
        return
    for shown, market in zip(examples, markets, strict=True):
        visitor, *neighbours = example.cast_of(shown)
        await stack.enter_async_context(running(keep_offering(market, visitor, neighbours)))


def _announce_invoices(markets: Sequence[Market], event: Event) -> None:
    """Print each utility's invoices, once all utilities have written theirs."""
    lines = []
    for market in markets:
        entry = market.records.entry_of(event)
        if entry is None or entry.outcome == WAITS:
            return
        utility = f" ({market.settings.organisation})" if len(markets) > 1 else ""
        lines.append(f"invoices are written for {entry.note.partition(';')[0]}{utility}")
    tell("\n".join(lines))


async def _keep_skipping(state: DemoState, market: Market, desks: Sequence[PrivateTradeStore]) -> NoReturn:
    """Skip to each duty that a visitor asks for, until cancelled."""
    while True:
        if state.skips_to is not None:
            await skip_to(state.skips_to, market, desks)
            state.skips_to = None
        await asyncio.sleep(NOTICE_SKIP_S)


def _neighbour(shown: Replayed) -> str:
    """Return the home that trades with the shown one; empty if no other home is hosted."""
    return next(iter(example.cast_of(shown)[1:]), "")


async def _meet_neighbour(market: Market, home: str, stack: AsyncExitStack) -> str:
    """Give money to a home, which then answers offers until `stack` closes; return its trading code."""
    await give_money(market, home, FUNDS_NANO)
    desk = desk_of(market.town, home)
    code = desk.code() or desk.new_code()
    await stack.enter_async_context(running(play_neighbour(market, home)))
    return code


def _has_passed(market: Market, at_s: int) -> bool:
    """Tell whether a market has done a later duty, which means that it was resumed after that time."""
    last = market.records.last_entry()
    return last is not None and last.at_s > at_s


def _families(market: Market, visitor: str, from_s: int) -> OrderingFamilies:
    """Return the families that order from a time on; in a resumed market they have ordered ahead already."""
    after_s = int(market.clock.seconds()) + AHEAD_S if _has_passed(market, from_s) else from_s
    return OrderingFamilies(market, after_s=market.settings.calendar.start_of(after_s), visitor=visitor)


async def _book_payment(market: Market, at_s: int) -> None:
    try:
        if not _has_passed(market, at_s):
            await book_first_payment(market, market.day(at_s))
    except WattloomError as error:  # the visitor may be at work in the office already
        warn(f"the demo's first payment is not booked: {error}")


def _to_try(state: DemoState, markets: Sequence[Market]) -> Notes:
    notes = Notes()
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
                "the two utilities' homes have shared and traded energy, "
                f"{f'so {owes}' if cents else 'but no statement is due yet'}; "
                f"{example.STAFF} sees each month's statement",
                f"/console/utilities?month={month:%Y-%m}" if cents else "/console/utilities",
            )
        )
    return notes
