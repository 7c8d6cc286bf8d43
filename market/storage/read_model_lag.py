"""Detect whether the read model lags behind the service's work."""

from market.local_time import local_time
from market.read_model.views import Views
from market.storage.agenda import DONE, INCOMPLETE, Duty
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.size_cache import SizeCache
from wattloom.messages import Message, day_and_time


def lag_of(town: Town, records: Records, views: Views, cache: SizeCache | None = None) -> Message | None:
    """Describe how the read model lags behind the service's work; None if no lag is detected.

    This compares it with the records, so it works while the ledger is away. Blocks are applied in order, so
    a read model with the newest bills has everything before them.
    """
    if (standing := views.standing()) is None or not standing.time_s:
        has_worked = records.last_entry() is not None or town.has_billed_without_journal(records)
        return Message("the read model is missing or empty") if has_worked else None
    if (morning := records.last_of(Duty.BILL)) is None:
        return None
    is_billed = morning.outcome in (DONE, INCOMPLETE)  # else its statements may not have reached the ledger
    if (day_s := records.last_billed_day(before_s=morning.subject_s + is_billed)) is None:
        return None
    known = sum(each.billed_homes for each in views.totals(day_s, day_s + 1))
    billed = (cache or SizeCache()).get(
        ("billed", day_s), (morning, known), lambda: len(records.billed_homes(day_s))
    )
    if known >= billed:
        return None
    reached = local_time(standing.time_s, town.settings.zone)
    day = town.settings.calendar.day(day_s)
    return Message(
        "the read model is behind: it ends at %(time)s, and lacks bills up to %(day)s",
        time=day_and_time(reached),
        day=day,
    )
