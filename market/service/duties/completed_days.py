"""After each slot, bill the days whose missing readings have all arrived since the morning.

Other changes wait for the next morning, because sums that differ by one home reveal its readings.
"""

import asyncio

from market.local_time import local_time
from market.readings.inbox import import_inbox
from market.readings.incomplete_days import completed_days, load_incomplete_days, save_incomplete_days
from market.service.duties.joint_sharing import offer_complete_days
from market.service.duties.morning import Morning, apply_signed_readings, bill_days, read_private_trades
from market.service.market import Market
from market.storage.agenda import Duty, DutyResult, Event
from market.storage.records.duty_journal import Entry
from wattloom.messages import Message, Text, message_of, messages_in


async def bill_completed_days(market: Market) -> None:
    """Import the inbox while readings are awaited, and bill each day that is complete by now.

    The results are added to the morning's entry in the journal.
    """
    town, records = market.town, market.records
    awaited = load_incomplete_days(town)
    entry = records.last_performed(Duty.BILL) if awaited else None
    if entry is None or not _may_bill(market, entry):
        return
    morning = Morning(market, Event(entry.at_s, Duty.BILL, entry.subject_s, entry.at_s))
    async with market.billing:
        file_notes = await asyncio.to_thread(import_inbox, town, records, int(market.clock.seconds()))
        results = [DutyResult(note) for note in file_notes if not _has_note(entry, note)]
        if days := await asyncio.to_thread(completed_days, town, records):
            await apply_signed_readings(morning)
            await read_private_trades(morning)
            results = [*await bill_days(morning, {market.slots_of(day).start for day in days}), *results]
            results += await offer_complete_days(market, morning.yesterday)
            save_incomplete_days(town, set(awaited) - set(days))
    if note := DutyResult.join(results).note:
        now = local_time(int(market.clock.seconds()), market.settings.zone)
        before = entry.message or entry.note
        added = Message(
            "added at %(time)s: %(note)s; before that: %(before)s",
            time=f"{now:%H:%M}",
            note=note,
            before=before,
        )
        records.note(morning.event, entry.outcome, added)


def _has_note(entry: Entry, note: Text) -> bool:
    return message_of(note) in messages_in(entry.message or entry.note)


def _may_bill(market: Market, morning: Entry) -> bool:
    """Tell whether the morning's day, with its last slot, still lasts, and no invoice run reads the bills."""
    until_s = market.slots_of(market.day(morning.at_s)).stop + market.settings.slot_s
    is_invoicing = market.invoicing is not None and market.invoicing.is_busy
    return market.clock.seconds() < until_s and not is_invoicing
