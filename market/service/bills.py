"""The day after: neighbours share what is left, and each home is billed; again when better readings come."""

import asyncio
from collections.abc import Sequence
from datetime import date, timedelta
from typing import Final

import numpy as np

from chaincode.metering.records import Missed, PeriodRef, Vouched
from market.agents.alone import relive_alone
from market.agents.consent import Purpose
from market.agents.ledger import Alone
from market.billing.inputs import paid_per_slot, per_slot
from market.billing.settlement import make_statements, settle
from market.billing.signed_readings import commit
from market.data.quality import Quality
from market.holds.declarations import PrivateTrade
from market.service.agenda import Event, Incomplete
from market.service.erasure import erase_due
from market.service.grid_services import serve_grid
from market.service.market import Market
from market.service.private_trades import LATE_DAYS, billed_otherwise, declared_trades, trades_of_day
from market.service.readings import readings_of, take_inbox
from market.units import NANO
from network.client import Refused
from wattloom.errors import WattloomError
from wattloom.logs import log

MARGIN_S: Final = 3_600
"""Bills are corrected until so long before the ledger stops taking corrections."""


async def bill_days(market: Market, event: Event) -> str:
    """Take new readings, bill yesterday and days that they change, prove events; say what came of it."""
    notes = await asyncio.to_thread(take_inbox, market.town, market.records)
    notes += await asyncio.to_thread(erase_due, market.town, market.records, market.day(event.at_s))
    await _estimate_alone(market, market.day(event.subject_s))
    with declared_trades(market.town) as declared:
        private = declared.list_complete() if declared else []
    for day_start_s in billed_otherwise(market, private, at_s=event.at_s):
        market.records.make_due(day_start_s)
    await _find_let_down(market, market.day(event.subject_s))
    due, is_complete = market.records.due_days(), True
    for day_start_s in sorted({*due, event.subject_s}):
        if market.slots_of(market.day(day_start_s)).stop > market.clock.seconds():
            continue  # a file has the first hours of a day that is not over
        try:
            note = await bill_day(market, day_start_s, private)
        except Refused as refusal:
            log.warning("bills refused", day=str(market.day(day_start_s)), reason=str(refusal))
            market.records.make_due(day_start_s)
            note = Incomplete(f"the ledger refuses the bills: {refusal.code}; they are tried again tomorrow")
        else:
            if day_start_s in due:
                market.records.settle_day(day_start_s, due[day_start_s])
        is_complete &= not isinstance(note, Incomplete)
        notes.append(note if day_start_s == event.subject_s else f"{market.day(day_start_s)}: {note}")
    served = await serve_grid(market)
    is_complete &= not any(isinstance(note, Incomplete) for note in served)
    told = "; ".join([*reversed(notes), *served])
    return told if is_complete else Incomplete(told)


async def _find_let_down(market: Market, yesterday: date) -> None:
    """Make earlier days due whose trades another organisation has since stated as missed."""
    if not market.settings.ledger.gateways:
        return
    for back in range(1, LATE_DAYS):
        period = await market.period(yesterday - timedelta(days=back))
        if period is None or not period.by_meter:
            continue
        ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
        if (await market.utility.evaluate("metering:read_missed", ref, Missed)).changes_bills:
            market.records.make_due(period.slot_start_s)


async def _estimate_alone(market: Market, day: date) -> None:
    """Before a day is billed, let homes whose devices neighbours could sway live it again alone."""
    plans_together = market.settings.trading.coordination != "none"
    swayed = [
        each
        for each in market.homes
        if each.is_hosted
        and (each.allows(Purpose.BALANCE) or (each.trades_on(day) and (plans_together or each.agent_orders)))
    ]
    ledger = Alone(market.settings.calendar, market.tariff)
    try:
        await asyncio.to_thread(relive_alone, swayed, ledger, market.records, day)
    except WattloomError as error:  # bills matter more
        log.warning("a day has no estimate of savings", day=str(day), reason=str(error))


async def bill_day(market: Market, day_start_s: int, private: Sequence[PrivateTrade]) -> str:
    """Bill all homes of a day of which enough is known, or correct their bills; return what came of it."""
    day = market.day(day_start_s)
    slots, period = market.slots_of(day), await market.period(day)
    if period is None:
        has_begun = day >= min(market.town.tariffs.first_days(), default=date.max)
        return (Incomplete if has_begun else str)("no bills: the market was not open on that day")
    if market.clock.seconds() + MARGIN_S > period.closes_s:
        return Incomplete("readings came too late to correct the bills")
    known, missing = readings_of(market.town, market.records, day)
    lacking = f"; no readings of {', '.join('/'.join(each.meters) for each in missing)}" if missing else ""
    if not known:
        return (Incomplete if missing else str)(f"no bills: no home's readings are complete{lacking}")
    parties = [market.town.party(home) for home in known]
    private = trades_of_day(market, private, day)
    statements = make_statements(
        PeriodRef(organisation=market.settings.organisation, slot_start_s=slots.start),
        parties,
        np.array([each.net_wh for each in known.values()], dtype=np.int64),
        salts={party: market.town.secret_of(f"{party}/{slots.start}") for party in parties},
        private_wh=per_slot(private, parties, slots) if private else None,
        private_nano=paid_per_slot(private, slots) if period.by_meter else None,
    )
    market.records.put_statements(statements)
    measured = [
        Vouched(party_id=told.party_id, digest=told.digest)
        for told, reading in zip(statements, known.values(), strict=True)
        if min(reading.quality) == Quality.MEASURED
    ]
    await commit(market.member("meters"), slots.start, measured)
    amounts = await settle(market.utility, statements)
    total = sum(amounts.values()) / NANO
    by_meter = f", {len(measured)} by their meters" if measured else ""
    told = f"{len(known)} homes billed{by_meter}, {total:.2f} in all{lacking}"
    return Incomplete(told) if missing else told
