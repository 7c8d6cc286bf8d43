"""The market's current day and time, for commands and pages; in a simulation they are not the machine's."""

from collections.abc import Callable
from datetime import date

from market.local_time import local_time
from market.storage.folder import Town
from market.storage.records import Records


def market_today(town: Town, records: Records) -> date:
    """Return the day that the service works on; before its first one, today's date."""
    last = records.last_entry()
    at_s = int(town.clock_guard().seconds()) if last is None else last.at_s
    return local_time(at_s, town.settings.zone).date()


def clock_today(town: Town, records: Records) -> date:
    """Return today's date, which advances while the service is stopped."""
    return max(market_today(town, records), town.settings.calendar.day(market_now_s(town, records)))


def bank_today(town: Town, records: Records, clock: Callable[[], float]) -> date:
    """Return today's date for bank files; unlike the market's day, it advances while the service is down."""
    now_s = clock()
    town.clock_guard().require()
    day = market_today(town, records)
    return day if town.is_simulated else max(day, town.settings.calendar.day(int(now_s)))


def market_now_s(town: Town, records: Records) -> int:
    """Return a Unix time that the ledger has already reached, for the start of new certificates' validity."""
    last = records.last_entry()
    now_s = int(town.clock_guard().seconds())
    return now_s if last is None or not town.is_simulated else min(last.at_s, now_s)
