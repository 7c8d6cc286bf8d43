"""The day after: neighbours share what is left, and each home is billed; again when better readings come."""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Final

import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.metering.errors import Archived
from chaincode.metering.records import HomeBill, Missed, PageOfPeriod, Period, PeriodRef, Vouched
from chaincode.metering.records import Quality as Vouching
from market.agents.alone import relive_alone
from market.agents.consent import Purpose
from market.agents.household import Household
from market.agents.ledger import Alone
from market.agents.store import Reading
from market.billing.bills.billed import read_trades_of
from market.billing.bills.inputs import paid_per_slot, per_slot
from market.billing.bills.settlement import make_statements, settle
from market.billing.bills.signed_readings import commit, withdraw
from market.billing.bills.statement import Statement
from market.data.curves.quality import Quality
from market.holds.declarations import PrivateTrade
from market.office.invoice_runs.report import note_change
from market.service.duties.archive import archive_days
from market.service.duties.erasure import erase_due
from market.service.duties.grid_services import serve_grid
from market.service.duties.opening import AHEAD, admit_late
from market.service.duties.private_trades import billed_otherwise, declared_trades, trades_of_day
from market.service.market import Market
from market.town.agenda import Event, Incomplete
from market.town.periods import LATE_DAYS
from market.town.readings.day_readings import readings_of
from market.town.readings.estimates import estimate_day, estimated_on
from market.town.readings.inbox import take_inbox
from market.units import NANO
from network.client import Refused, list_all_async, whole
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.logs import log

MARGIN_S: Final = 3_600
"""Bills are corrected until so long before the ledger stops taking corrections."""

RECENT_DAYS: Final = 3
"""On so many mornings from its wait on, a day is searched for silent meters even if all homes have bills."""

TOO_LATE: Final = "readings came too late to correct the bills; homes without one pay the tariff"

MOST_NAMED: Final = 20
"""Meters or homes that a note of the journal names."""


async def bill_days(market: Market, event: Event) -> str:
    """Bill yesterday and days that new readings change, prove events, archive closed days; say how."""
    notes = await asyncio.to_thread(take_inbox, market.town, market.records)
    notes += await asyncio.to_thread(erase_due, market.town, market.records, market.day(event.at_s))
    await _estimate_alone(market, market.day(event.subject_s))
    with declared_trades(market.town) as declared:
        private = declared.list_complete() if declared else []
    for day_start_s in billed_otherwise(market, private, at_s=event.at_s):
        market.records.make_due(day_start_s)
    await _find_let_down(market, market.day(event.subject_s))
    await _estimate_silent(market, market.day(event.at_s))
    market.records.forget_set_aside(before_s=event.at_s - (LATE_DAYS + 2) * DAY_S)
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
                note_change(market.town, market.records, market.day(day_start_s))
                market.records.settle_day(day_start_s, due[day_start_s])
        is_complete &= not isinstance(note, Incomplete)
        notes.append(note if day_start_s == event.subject_s else f"{market.day(day_start_s)}: {note}")
    served = [*await serve_grid(market), *await archive_days(market)]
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
        if (await market.utility.evaluate("metering:read_missed", ref, whole(Missed))).changes_bills:
            market.records.make_due(period.slot_start_s)


async def _estimate_silent(market: Market, today: date) -> None:
    """Estimate the meters that have been awaited long enough, also on days that were never opened."""
    settings, records = market.settings, market.records
    opened, homes, due = (
        min(market.town.tariffs.first_days(), default=today),
        records.households(),
        records.due_days(),
    )
    for day in (today - timedelta(days=back) for back in range(LATE_DAYS, 0, -1)):
        waited = (today - estimated_on(settings, day)).days
        if not settings.readings.estimate or day < opened or waited < 0:
            continue
        start_s = market.slots_of(day).start
        unbilled = {each.home for each in homes if each.takes_part(day)} - records.billed_homes(start_s)
        # A home with a statement may have lost its readings to a change of meters.
        if unbilled or start_s in due or waited < RECENT_DAYS:
            on_ledger = await _bills_of(market, day) if unbilled else {}
            lost = {home for home in unbilled if market.town.party(home) in on_ledger}  # by a restore
            await asyncio.to_thread(estimate_day, market.town, records, day, but=lost)


async def _bills_of(market: Market, day: date) -> dict[str, HomeBill]:
    """Return the bills that the ledger has of a day, by party id."""
    start_s = market.slots_of(day).start
    asked = PageOfPeriod(organisation=market.settings.organisation, slot_start_s=start_s, limit=1_000)
    listed = list_all_async(market.utility, "metering:list_bills", asked, whole(HomeBill))
    return {each.party_id: each async for each in listed}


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
    try:
        slots, period = market.slots_of(day), await market.period(day, to_bill=True)
    except Refused as refusal:
        if refusal.code != Archived.code:
            raise
        return Incomplete(TOO_LATE)
    if period is None:
        has_begun = day >= min(market.town.tariffs.first_days(), default=date.max)
        told = "no bills: the market was not open on that day"
        return Incomplete(f"{told}; invoices bill it by the tariff") if has_begun else told
    if market.clock.seconds() + MARGIN_S > period.closes_s:
        return Incomplete(TOO_LATE)
    known, missing = await asyncio.to_thread(readings_of, market.town, market.records, day)
    lacking = f"; no readings of {_some(['/'.join(each.meters) for each in missing])}" if missing else ""
    households, before = market.records.households(), await _bills_of(market, day)
    absent = await _absent_but_billed(market, households, period, before)
    nothing = Reading(net_wh=[0] * len(slots), quality=[Quality.PROVISIONAL] * len(slots))
    known |= dict.fromkeys(absent, nothing)
    new = [each for each in households if each.home in known and market.town.party(each.home) not in before]
    if refused := await admit_late(market, new, day):
        known = {home: reading for home, reading in known.items() if home not in refused}
        lacking += f"; the ledger has closed {_some(refused)} for good: add each under a new name"
    if not known:
        return (Incomplete if lacking else str)(f"no bills: no home's readings are complete{lacking}")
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
    both = list(zip(statements, known.values(), strict=True))
    statements = [replace(told, estimated=reading.is_estimated or UNSET) for told, reading in both]
    measured = {told.party_id for told, reading in both if min(reading.quality) == Quality.MEASURED}
    await _withdraw(market, [each for each in statements if each.party_id not in measured], before)
    market.records.put_statements(statements)
    vouched = {each.digest for each in before.values() if each.quality is Vouching.MEASURED}
    await _vouch(
        market, [each for each in statements if each.party_id in measured and each.digest not in vouched]
    )
    amounts = await settle(market.utility, statements)
    counts = {
        "by their meters": len(measured),
        "by estimates": sum(bool(each.estimated) for each in statements),
        "for nothing after a move": len(known.keys() & absent),
    }
    ways = "".join(f", {count} {way}" for way, count in counts.items() if count)
    told = f"{len(known)} homes billed{ways}, {sum(amounts.values()) / NANO:.2f} in all{lacking}"
    return Incomplete(told) if lacking else told


async def _absent_but_billed(
    market: Market, households: Sequence[Household], period: Period, bills: Mapping[str, HomeBill]
) -> list[str]:
    """Return the homes that do not take part on a day, but have a bill of it, or firm trades for it.

    They are billed for no energy. That takes a bill back, and reverses trades as not kept: else a home that
    reports its move late would keep what its agent has sold.
    """
    day = market.day(period.slot_start_s)
    absent = {market.town.party(each.home): each for each in households if not each.takes_part(day)}
    recent = [
        party_id
        for party_id, each in absent.items()
        if party_id not in bills and (day - (each.until or day)).days <= LATE_DAYS + AHEAD
    ]
    trades = await read_trades_of(market.utility, period, recent) if recent else {}
    traded = {each for each in recent if any(trades[each].energy_wh) or any(trades[each].paid_nano)}
    return [each.home for party_id, each in absent.items() if party_id in bills or party_id in traded]


def _some(names: Sequence[str]) -> str:
    """Return the first of many names, and how many others there are."""
    more = len(names) - MOST_NAMED
    return ", ".join(names[:MOST_NAMED]) + (f" and {more:,} more" if more > 0 else "")


async def _withdraw(market: Market, unmeasured: Sequence[Statement], bills: Mapping[str, HomeBill]) -> None:
    """Take back the measured readings that statements replace: a move or another meter has made them void.

    Only those that the records know: after a restore, the ledger's may be the better ones.
    """
    measured = {
        party_id: each.digest for party_id, each in bills.items() if each.quality is Vouching.MEASURED
    }
    void = [
        each
        for each in unmeasured
        if each.party_id in measured
        for old in market.records.statements(each.slot_start_s, each.slot_start_s + 1, home=each.home)
        if old.digest == measured[each.party_id] or not any(each.metered_wh)
    ]
    if void and (await market.utility.describe()).rules_version >= 2:
        await withdraw(market.member("meters"), void[0].slot_start_s, [each.party_id for each in void])
    else:  # rules 1 have no other way, and pay for no services by such a reading
        await _vouch(market, void)


async def _vouch(market: Market, statements: Sequence[Statement]) -> None:
    if statements:
        vouched = [Vouched(party_id=each.party_id, digest=each.digest) for each in statements]
        await commit(market.member("meters"), statements[0].slot_start_s, vouched)
