"""Moves and changes of meters, entered ahead or afterwards; entering one again corrects it."""

from collections.abc import Mapping, Sequence
from datetime import date, datetime, timedelta
from itertools import pairwise
from typing import Final

import msgspec
from msgspec.structs import replace

from market.billing.customers import Customer
from market.corrections.marks.late_marking import closed_days, mark_late_move
from market.households.household import FormerMeter, Household
from market.local_time import SlotCalendar, local_time
from market.office.cells import CellProblem, Say
from market.office.changes.change_log import command_user, log_homes
from market.office.current_day import market_now_s
from market.office.customers.lookup import customers_in_file
from market.office.homes.handover import Handover, NextPrices
from market.office.invoice_runs.progress import mark_preview_outdated
from market.readings.inbox import take_again
from market.storage.folder import Town
from market.storage.meter_periods import HomesEdit, PeriodChange, named, own_meters, with_days
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor
from market.storage.records.transaction import Transaction
from market.storage.refusals import ChangeRefused, NameTaken, RefusalReason
from wattloom.messages import day_and_time

DAY: Final = timedelta(days=1)

FIRST_YEAR, MAX_YEARS_AHEAD = 2000, 10
"""The range of plausible years; a date outside it is taken for a typing mistake."""

LONGEST_METER: Final = 130


class Move(msgspec.Struct, frozen=True, kw_only=True):
    """A reported move-in or move-out; a field that is None changes nothing.

    Fields
    ------
    stays : takes back the move-out, and the next tenant's move-in
    next_home : the next tenant's name on the ledger: a new one, or that of the move to be corrected
    next_first_day : None: the day after the last day
    next_prices : the cells `tariff`, `feed_in_cents_per_kwh` and `shares` in which a next tenant who is new
        differs from the former one
    """

    home: str
    first_day: date | None = None
    last_day: date | None = None
    stays: bool = False
    next_home: str = ""
    next_first_day: date | None = None
    next_prices: dict[str, str] = {}


class MeterChange(msgspec.Struct, frozen=True, kw_only=True):
    """A reported meter change: `meter` counts from `at` on, which without an offset is local time.

    With `feed_in` and an empty `meter`, the feed-in meter is removed: the main one counts both directions.
    """

    home: str
    meter: str
    at: datetime
    feed_in: bool = False


class MeterTime(msgspec.Struct, frozen=True, kw_only=True):
    """The time span of a home's meter; a bound is None if the meter precedes or outlasts the home."""

    meter: str
    feed_in: bool
    from_s: int | None
    until_s: int | None


class Tenancy(msgspec.Struct, frozen=True, kw_only=True):
    """A home's first day, last day and meters; `is_taken_back` if its move-in was cancelled."""

    home: str
    since: date | None
    until: date | None
    is_taken_back: bool
    meters: list[MeterTime]


class ChangeResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a move or a meter change, or its preview.

    Fields
    ------
    homes : the changed homes, as they are afterwards
    new_homes : the names of the changed homes that did not exist before
    reused_homes : the homes whose move-in had been taken back; they keep their customer, accounts and devices
    days : past days whose readings and bills are updated because of the change
    late_days : those of the `days` that the ledger has closed; a clerk must confirm their corrections
    files : names of the meter files that were imported again
    next_prices : the prices of a next tenant who is new
    """

    is_saved: bool
    homes: list[Tenancy]
    new_homes: list[str]
    reused_homes: list[str]
    days: list[date]
    files: list[str]
    late_days: list[date] = []
    next_prices: NextPrices | None = None


def move(
    town: Town,
    records: Records,
    reported: Move,
    *,
    today: date,
    save: bool = True,
    by: ChangeAuthor | None = None,
    may_set_prices: bool = True,
    say: Say = str,
) -> ChangeResult:
    """Enter a move-out, a move-in or both; `ChangeRefused` or `CellProblem` changes nothing."""
    for day in filter(None, (reported.first_day, reported.last_day, reported.next_first_day)):
        _require_plausible(day, today)
    if reported.stays and (reported.last_day or reported.next_home):
        raise ChangeRefused(RefusalReason.STAYS_AND_LEAVES, home=reported.home)
    if reported.next_first_day and not reported.next_home:
        raise ChangeRefused(RefusalReason.NEXT_UNNAMED)
    if reported.next_prices and not reported.next_home:
        raise CellProblem("name the next tenant who is to get these prices")
    if reported.next_home and not town.is_ledger_name(reported.next_home):
        raise ChangeRefused(RefusalReason.NO_NAME, home=repr(reported.next_home[:70]))

    handover = Handover(town, records, reported.next_prices, may_set_prices=may_set_prices)

    def plan(known: Mapping[str, Household]) -> list[Household]:
        homes = _moved(reported, town.settings.calendar, known)
        for household in homes:
            require_invoiced(town, known.get(household.home), household)
        if reported.next_home:
            before = known.get(reported.next_home)
            homes[-1] = handover.next_home(*homes, is_new=before is None or _is_taken_back(before))
        return homes

    outcome = _change(town, records, plan, today=today, save=save, by=by, people=handover.people)
    return replace(outcome, next_prices=handover.result(today, say))


def require_invoiced(town: Town, before: Household | None, after: Household) -> None:
    """Raise `ChangeRefused` if a home gains days that its dates in `customers.yaml` exclude from invoices."""
    written = customers_in_file(town)  # its days count even where the records have the customer
    customer = written.homes.get(after.home) if written else None
    if customer is None or _is_taken_back(after):
        return
    first = after.since or date.min
    last = after.until or date.max
    if first < (customer.since or first) and (before is None or first < (before.since or date.min)):
        raise ChangeRefused(RefusalReason.DAYS_IN_FILE, home=after.home, field="since", day=customer.since)
    if last > (customer.until or last) and (before is None or last > (before.until or date.max)):
        raise ChangeRefused(RefusalReason.DAYS_IN_FILE, home=after.home, field="until", day=customer.until)


def change_meter(
    town: Town,
    records: Records,
    change: MeterChange,
    *,
    today: date,
    save: bool = True,
    by: ChangeAuthor | None = None,
) -> ChangeResult:
    """Enter a new meter, also for later tenants; raise `ChangeRefused`, and change nothing then.

    The same meter at another time corrects the time, and another meter at the same time corrects the ID. The
    old meter at that time takes the change back.
    """
    meter = change.meter.strip()
    calendar = town.settings.calendar
    if len(meter) > LONGEST_METER or not meter.isprintable() or not (meter or change.feed_in):
        raise ChangeRefused(RefusalReason.NO_METER, most=LONGEST_METER)
    _require_plausible(change.at.date(), today)
    at_s = _slot_start_s(change.at, calendar)

    def plan(known: Mapping[str, Household]) -> list[Household]:
        home = named(known, change.home)
        homes = [home]
        while (after := next_tenant(known, homes[-1], calendar)) is not None and after not in homes:
            homes.append(after)
        while (before := former_tenant(known, homes[0], calendar)) is not None and before not in homes:
            homes.insert(0, before)
        there = [each for each in homes if (each.until or date.max) >= calendar.day(at_s)]
        if not there:
            raise ChangeRefused(RefusalReason.HAS_LEFT, home=home.home, until=homes[-1].until)
        return [_with_meter(each, meter, at_s, feed_in=change.feed_in) for each in there]

    outcome = _change(town, records, plan, today=today, save=save, by=by)
    return replace(outcome, files=take_again(town, records, has_new_meters=True)) if save else outcome


def tenancy_of(home: Household, calendar: SlotCalendar) -> Tenancy:
    """Return a home's days, and the meters that it has on them."""
    changes = {(each.feed_in, each.until_s) for each in home.former_meters}
    meters = [
        MeterTime(
            meter=each.meter,
            feed_in=each.feed_in,
            from_s=each.start_s if (each.feed_in, each.start_s) in changes else None,
            until_s=each.end_s if (each.feed_in, each.end_s) in changes else None,
        )
        for each in own_meters(home, calendar)
    ]
    return Tenancy(
        home=home.home, since=home.since, until=home.until, is_taken_back=not meters, meters=meters
    )


def next_tenant(known: Mapping[str, Household], home: Household, calendar: SlotCalendar) -> Household | None:
    """Return the next tenant: the first home to take over `home`'s meter after it has left, or None."""
    later = [each for each in known.values() if _follows(home, each, calendar) and not _is_taken_back(each)]
    return min(later, key=lambda each: each.since or date.min, default=None)


def former_tenant(
    known: Mapping[str, Household], home: Household, calendar: SlotCalendar
) -> Household | None:
    """Return the former tenant: the last home to have `home`'s meter before it moved in, or None."""
    earlier = [each for each in known.values() if _follows(each, home, calendar) and not _is_taken_back(each)]
    return max(earlier, key=lambda each: each.until or date.max, default=None)


def _follows(old: Household, new: Household, calendar: SlotCalendar) -> bool:
    """Tell whether `new` moves in after `old` has left, and takes over the last meter of `old`."""
    if old.until is None or new.since is None or new.since <= old.until or new.home == old.home:
        return False
    last_s = calendar.slots_of(old.until)[-1]
    return old.meters_between(last_s, last_s + 1)[0] == new.meters_between(last_s, last_s + 1)[0]


def _is_taken_back(home: Household) -> bool:
    return home.since is not None and home.until is not None and home.until < home.since


def _moved(reported: Move, calendar: SlotCalendar, known: Mapping[str, Household]) -> list[Household]:
    """Return the tenants that a move changes."""
    was = named(known, reported.home)
    after = next_tenant(known, was, calendar)
    old = with_days(
        was, since=reported.first_day, until=None if reported.stays else reported.last_day or was.until
    )
    if after is not None and was.until is not None and (old.until or date.max) > was.until:
        old = _with_later_meters(old, after, calendar.slots_of(was.until).stop)
    if reported.stays and after is not None and after.since is not None:
        return [old, replace(after, until=after.since - DAY)]
    if not reported.next_home:
        return [old]
    if old.until is None or old.until == date.max:
        raise ChangeRefused(RefusalReason.NO_LAST_DAY, home=old.home, other=reported.next_home)
    since = reported.next_first_day or old.until + DAY
    if since <= old.until:
        raise ChangeRefused(
            RefusalReason.BEGINS_BEFORE, home=reported.next_home, since=since, until=old.until, other=old.home
        )
    new = known.get(reported.next_home)
    if new is not None and new == after:
        return [old, with_days(new, since=since, until=new.until)]
    if new is not None and (new.home == old.home or not _is_taken_back(new)):
        raise NameTaken(home=new.home)
    new = replace(new or Household(home=reported.next_home, meter=old.meter), connection_kw=old.connection_kw)
    new = replace(new, meter=old.meter, feed_in_meter=old.feed_in_meter, former_meters=old.former_meters)
    new = replace(new, resident_since=msgspec.UNSET)  # a reused home may have had another flat
    return [old, with_days(new, since=since, until=None)]


def _with_later_meters(old: Household, new: Household, from_s: int) -> Household:
    """Return `old`, whose stay is extended, with the next tenant's meter changes from `from_s` on."""
    if not (later := [each for each in new.former_meters if each.until_s >= from_s]):
        return old
    former = (*(each for each in old.former_meters if each.until_s < from_s), *later)
    return replace(old, meter=new.meter, feed_in_meter=new.feed_in_meter, former_meters=former)


def _with_meter(home: Household, meter: str, at_s: int, *, feed_in: bool) -> Household:
    """Return a copy of a home whose main or feed-in meter is `meter` from `at_s` on."""
    former = [each for each in home.former_meters if each.feed_in == feed_in]
    meters = [*(each.meter for each in former), home.feed_in_meter if feed_in else home.meter]
    since = dict(zip([0, *(each.until_s for each in former)], meters, strict=True))
    if at_s not in since:
        since = {start_s: each for start_s, each in since.items() if each != meter or not start_s}
    kept: list[tuple[int, str]] = []
    for start_s, each in sorted((since | {at_s: meter}).items()):
        if not kept or kept[-1][1] != each:
            kept.append((start_s, each))
    changed = [
        FormerMeter(meter=each, until_s=end_s, feed_in=feed_in) for (_, each), (end_s, _) in pairwise(kept)
    ]
    others = [each for each in home.former_meters if each.feed_in != feed_in]
    home = replace(home, former_meters=tuple(sorted([*others, *changed], key=lambda each: each.until_s)))
    return replace(home, feed_in_meter=kept[-1][1]) if feed_in else replace(home, meter=kept[-1][1])


def _change(
    town: Town,
    records: Records,
    plan: HomesEdit,
    *,
    today: date,
    save: bool,
    by: ChangeAuthor | None,
    people: Mapping[str, tuple[Customer | None, Customer]] | None = None,
) -> ChangeResult:
    now_s = min(market_now_s(town, records), town.settings.slots_of(today).start)

    def log(transaction: Transaction, change: PeriodChange) -> None:
        if people:
            transaction.put_households([], {home: customer for home, (_, customer) in people.items()})
        log_homes(town, by or command_user(), people or {}, transaction, change)
        mark_late_move(town, transaction, change, today)

    change = town.change_periods(
        records, plan, today=today, now_s=now_s, save=save, log=log, allows_late=True
    )
    if save:
        mark_preview_outdated(town)
    changed: Sequence[Household] = [each for each in change.homes if each != change.before.get(each.home)]
    taken_back = {each.home for each in change.before.values() if _is_taken_back(each)}
    late_days = closed_days(town, change, today)
    days = [day for day in change.days if min(town.tariffs.first_days(), default=today) <= day < today]
    if town.settings.day.on_demand:  # its bills may end months ago
        days = [
            day for day in days if day in late_days or records.is_billed(town.settings.slots_of(day).start)
        ]
    return ChangeResult(
        is_saved=save,
        homes=[tenancy_of(each, town.settings.calendar) for each in changed],
        new_homes=[each.home for each in changed if each.home not in change.before],
        reused_homes=[each.home for each in changed if each.home in taken_back and not _is_taken_back(each)],
        days=days,
        files=[],
        late_days=late_days,
    )


def _slot_start_s(at: datetime, calendar: SlotCalendar) -> int:
    """Return `at` as Unix seconds; raise `ChangeRefused` if it is ambiguous or not the start of a slot."""
    first, second = (at if at.tzinfo else at.replace(tzinfo=calendar.zone, fold=fold) for fold in (0, 1))
    shown = day_and_time(at)
    if first.utcoffset() != second.utcoffset():
        raise ChangeRefused(RefusalReason.CLOCKS_CHANGE, time=shown, example=f"{first:%Y-%m-%dT%H:%M%z}")
    at_s = int(first.timestamp())
    if (start_s := calendar.start_of(at_s)) != at_s:
        raise ChangeRefused(
            RefusalReason.WITHIN_SLOT,
            time=shown,
            minutes=calendar.slot_s // 60,
            example=f"{local_time(start_s, calendar.zone):%Y-%m-%d %H:%M}",
        )
    return at_s


def _require_plausible(day: date, today: date) -> None:
    if not FIRST_YEAR <= day.year <= today.year + MAX_YEARS_AHEAD:
        raise ChangeRefused(
            RefusalReason.WRONG_YEAR, day=day, first=FIRST_YEAR, last=today.year + MAX_YEARS_AHEAD
        )
