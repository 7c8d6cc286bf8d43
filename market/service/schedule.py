"""When each duty of the service is due, by the settings and the local calendar."""

from collections.abc import Iterator
from datetime import date, timedelta

from market.local_time import day_start_s, local_time
from market.storage.agenda import Duty, Event, moment_s
from market.storage.settings import MarketSettings
from wattloom import DAY_S

SLOT_WITHIN_S = DAY_S
"""How long after it was due a missed slot is still caught up, s; so no energy is missing from a day."""

BILL_WITHIN = timedelta(days=30)
"""How long after they were due missed bills and invoices are still caught up."""


def events_of(settings: MarketSettings, day: date) -> list[Event]:
    """Return the events of a local day, in order."""
    midnight, tomorrow, yesterday = (
        day_start_s(day + timedelta(days=number), settings.zone) for number in (0, 1, -1)
    )
    slot_s = settings.slot_s
    slots = [
        Event(start_s + slot_s, Duty.SLOT, start_s, start_s + slot_s + SLOT_WITHIN_S)
        for start_s in range(midnight - slot_s, tomorrow - slot_s, slot_s)
    ]
    session_s, bills_s = (moment_s(day, at, settings) for at in (settings.day.session, settings.day.bills))
    late_s = bills_s + int(BILL_WITHIN.total_seconds())
    others = [
        Event(session_s, Duty.SESSION, tomorrow, tomorrow - slot_s),
        Event(bills_s, Duty.BILL, yesterday, late_s),
    ]
    if day.day == settings.day.invoices_on:
        month = (day.replace(day=1) - timedelta(days=1)).replace(day=1)
        others.append(Event(bills_s, Duty.INVOICES, day_start_s(month, settings.zone), late_s))
    return sorted([*slots, *others])


def agenda(settings: MarketSettings, *, after: tuple[int, Duty]) -> Iterator[Event]:
    """Yield events without end, starting after the one with the given time and duty."""
    day = local_time(after[0], settings.zone).date()
    while True:
        yield from (event for event in events_of(settings, day) if (event.at_s, event.duty) > after)
        day += timedelta(days=1)
