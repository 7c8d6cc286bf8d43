"""Estimate a day's savings, by simulating the hosted homes without their community.

A live service does this beside the agenda, and afterwards stores the community's totals of the day. A day
without totals therefore shows the next start that its estimate was interrupted.
"""

import asyncio
from collections.abc import Sequence
from datetime import date, timedelta
from functools import cache, partial
from typing import Final, NoReturn

from market.agents.ledger import StandaloneLedger
from market.agents.saving import days_of
from market.agents.without_community import DayPrices, flexible_batches, read_days, save_alone, simulate_alone
from market.households.household import Household
from market.households.readings import Source
from market.service.duties.bills import bills_on_ledger
from market.service.duties.community_day import is_coordinated, keep_community_day
from market.service.market import Market
from market.storage.agenda import Duty
from market.tariffs.tariff import TariffError
from network.client import Refused
from wattloom.health import Part, State, is_foreseen, reason_of
from wattloom.logs import log
from wattloom.supervision import Task

POLL_S: Final = 2
RESUMED_DAYS: Final = 7
"""Number of days, up to the last billed one, whose interrupted estimates are resumed at a start."""

ESTIMATING: Final = Task(
    Part.MARKET,
    "estimating",
    "Hosted homes: the savings of the last days are not shown yet. Bills are not affected.",
    "Remove the cause that the check names. The service then makes up for the estimates.",
    does="estimates each day's savings",
    fails_as=State.WARNING,
)


async def estimate_savings(market: Market, homes: Sequence[Household], day: date) -> None:
    """Simulate a day alone, for those of the homes whose devices the community may have affected."""
    affected = [home for home in homes if is_coordinated(market, home, day)]
    for own, alike in market.by_prices(affected).items():
        await _estimate_on_tariff(market, StandaloneLedger(market.settings.calendar, own.tariff), alike, day)


async def _estimate_on_tariff(
    market: Market, ledger: StandaloneLedger, homes: Sequence[Household], day: date
) -> None:
    slots = market.slots_of(day)
    read_prices = cache(partial(DayPrices.of, ledger, slots))

    async def estimate(some: Sequence[Household]) -> None:
        days = await asyncio.to_thread(read_days, some, ledger, market.records, day)
        if days:
            prices = await asyncio.to_thread(read_prices)
            simulated = await market.executor.run("estimate", simulate_alone, days, prices, slots)
            await asyncio.to_thread(save_alone, days, simulated, market.records, slots)

    await market.executor.for_each(flexible_batches(homes), estimate)


async def keep_estimating(market: Market, due: set[date]) -> NoReturn:
    """Estimate the days that the mornings add to `due`, the oldest first, until cancelled."""

    async def work() -> NoReturn:
        due.update(await asyncio.to_thread(_days_without_totals, market))
        while True:
            while due:
                await _finish_day(market, min(due), due)
            market.tasks.works(ESTIMATING)
            await asyncio.sleep(POLL_S)

    await market.tasks.keep(ESTIMATING, work)


def _days_without_totals(market: Market) -> list[date]:
    last = market.records.last_performed(Duty.BILL)
    if last is None:
        return []
    days = [market.day(last.subject_s) - timedelta(days=back) for back in range(RESUMED_DAYS)]
    totals = market.records.community_days(market.slots_of(days[-1]).start)
    return [day for day in days if market.slots_of(day).start not in totals]


async def _finish_day(market: Market, day: date, due: set[date]) -> None:
    try:
        await estimate_savings(market, await asyncio.to_thread(_homes_without_estimate, market, day), day)
    except Exception as error:
        if is_foreseen(error) and not isinstance(error, TariffError):
            raise  # such as a database that is away, so the day is tried again
        # This would fail again, and hold up all later days. The day's totals count its homes as gaps.
        log.warning(
            "a day has no estimate of savings",
            day=str(day),
            reason=reason_of(error),
            exc_info=not is_foreseen(error),
        )
    async with market.billing:
        try:
            await _save_totals(market, day)
        except Refused as refusal:  # the ledger has archived the day during a long stop
            log.warning("a day has no totals", day=str(day), reason=str(refusal))
        due.discard(day)


def _homes_without_estimate(market: Market, day: date) -> list[Household]:
    homes = {home.home: home for home in market.records.households() if home.takes_part(day)}
    estimated = days_of(homes, market.records, market.slots_of(day), Source.ALONE)
    return [home for name, home in homes.items() if name not in estimated]


async def _save_totals(market: Market, day: date) -> None:
    """Store the community's totals of a day if it is billed. Otherwise its billing will store them."""
    start_s = market.slots_of(day).start
    statements = await asyncio.to_thread(market.records.statements, start_s, start_s + 1)
    period = await market.period(day) if statements else None
    if period is None:
        return
    bills = await bills_on_ledger(market, day)
    if bills.keys() == {statement.party_id for statement in statements}:
        homes = await asyncio.to_thread(market.records.households)
        billed_nano = sum(bill.amount_nano for bill in bills.values())
        await keep_community_day(market, period, homes, statements, billed_nano)
