"""List the readings that wait for a clerk, and accept or refuse them."""

import math
from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date
from typing import Final

import msgspec
from msgspec.structs import replace

from market.households.high_readings import larger_flow_wh
from market.households.readings import Source
from market.meter_files.curves.plausibility import LARGEST_CONNECTION_KW, OVER_CONNECTION
from market.office.changes.change_log import log_action, log_home
from market.office.current_day import market_today
from market.readings.estimates import estimate_day
from market.readings.held import (
    awaited_days,
    awaited_files,
    end_hold,
    forget_unawaited_spread,
    release_held,
    unread_files,
)
from market.readings.inbox import dismiss_note
from market.readings.long_intervals import end_spread
from market.storage.folder import Town
from market.storage.meter_periods import earliest_day
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from market.storage.records.held import HeldDay
from market.units import WH_PER_KWH
from wattloom.messages import TranslatedError

LARGEST_PEAK_KW: Final = OVER_CONNECTION * LARGEST_CONNECTION_KW


class DecisionRefused(TranslatedError):
    """A decision on held readings cannot be stored; nothing has changed."""


class HighDay(msgspec.Struct, frozen=True, kw_only=True):
    """A meter's day that is far above its home's connection limit.

    Fields
    ------
    peak_kw : the highest mean power of a slot, in either direction
    net_kwh : import less export
    needed_kw : the connection limit that the home gets if the day is accepted; None if the ledger allows none
    """

    home: str
    day: date
    meter: str
    peak_kw: float
    net_kwh: float
    connection_kw: float
    needed_kw: float | None


class UnreadReadings(msgspec.Struct, frozen=True, kw_only=True):
    """A file whose readings could not be read. Without a `home` and `days`, the whole file was refused.

    Fields
    ------
    spread_kwh : import less export of those days, if they came in longer intervals and so can be accepted
    """

    home: str
    file: str
    days: list[date]
    spread_kwh: float | None = None


class HeldReadings(msgspec.Struct, frozen=True, kw_only=True):
    """The readings that wait for a clerk, by home."""

    too_high: list[HighDay]
    unread: list[UnreadReadings]


def list_held(town: Town, records: Records) -> HeldReadings:
    """Return the readings that wait for a clerk."""
    unread = [listed for listed, _ in _unread(town, records)]
    return HeldReadings(too_high=list(_high_days(town, records)), unread=unread)


def accept(town: Town, records: Records, chosen: Sequence[HighDay], by: ChangeAuthor) -> None:
    """Raise the homes' connection limits, so that these days are billed. May raise `DecisionRefused`."""
    _require_unchanged(town, records, chosen)
    needed_kw = dict[str, float]()
    for each in chosen:
        if each.needed_kw is None:
            raise DecisionRefused(
                "%(home)s has %(power)s kW on %(day)s, which no connection carries; "
                "refuse that day, or import correct readings",
                home=each.home,
                power=f"{each.peak_kw:.0f}",
                day=each.day,
            )
        needed_kw[each.home] = max(each.needed_kw, each.connection_kw, needed_kw.get(each.home, 0))
    for each in chosen:
        _log(records, by, each.home, "accepted", {"changed_days": str(each.day)})
    for home, before in records.households_of(needed_kw).items():
        log_home(town, records, before, replace(before, connection_kw=needed_kw[home]), by=by)
        records.change_household(home, connection_kw=needed_kw[home])
    release_held(town, records)


def accept_spread(town: Town, records: Records, chosen: Sequence[UnreadReadings], by: ChangeAuthor) -> None:
    """Bill readings with longer intervals, spread evenly over the slots. May raise `DecisionRefused`."""
    records.require_writable()
    current = [(listed, spread) for listed, spread in _unread(town, records) if spread and listed in chosen]
    if any(each not in [listed for listed, _ in current] for each in chosen):
        raise changed_meanwhile()
    for listed, spread in current:
        _log(records, by, listed.home, "accepted", {"meter_file": listed.file})
        for day in spread:
            end_spread(town, records, day, is_accepted=True)
    release_held(town, records)


def refuse(town: Town, records: Records, chosen: HeldReadings, by: ChangeAuthor) -> None:
    """Treat readings as missing, so that they are estimated. May raise `DecisionRefused`."""
    high = _require_unchanged(town, records, chosen.too_high)
    for each in chosen.too_high:
        _log(records, by, each.home, "refused", {"changed_days": str(each.day)})
        end_hold(town, records, high[each], is_refused=True)
        _estimate_if_old(town, records, each.home, [each.day])
    named = {(each.home, each.file) for each in chosen.unread}
    for unread in [each for each in unread_files(town, records) if (each.home, each.file) in named]:
        # An entry without a home is never erased, and a file's name may be a meter's ID.
        _log(records, by, unread.home, "refused", {"meter_file": unread.file} if unread.home else {})
        records.delete_unread_file(unread)
        if unread.home:
            _estimate_if_old(town, records, unread.home, list(awaited_days(town, records, unread)))
        else:
            dismiss_note(town, unread.file, is_refused=True)
    forget_unawaited_spread(town, records)


def _estimate_if_old(town: Town, records: Records, home: str, days: Sequence[date]) -> None:
    """Estimate those of a home's days that no morning looks at any more."""
    earliest = earliest_day(market_today(town, records))
    old = [day for day in days if town.first_invoiced_day() <= day < earliest]
    if old and town.mode.estimates_readings and town.settings.readings.estimate:
        others = {each.home for each in records.households()} - {home}
        for day in old:
            estimate_day(town, records, day, but=others)


def _require_unchanged(town: Town, records: Records, chosen: Sequence[HighDay]) -> dict[HighDay, HeldDay]:
    records.require_writable()
    current = _high_days(town, records)
    if not current.keys() >= set(chosen):
        raise changed_meanwhile()
    return current


def changed_meanwhile() -> DecisionRefused:
    """Return the error for a decision on readings that are no longer what the clerk has seen."""
    return DecisionRefused("these readings have changed, or are decided already; check the list again")


def _log(records: Records, by: ChangeAuthor, home: str, decision: str, texts: dict[str, str]) -> None:
    log_action(records, by, ChangeSubject.READINGS, home, {}, {"action": f"readings-{decision}", **texts})


def _high_days(town: Town, records: Records) -> dict[HighDay, HeldDay]:
    days = records.held_days()
    homes = records.households_of({each.home for each in days})
    found = {}
    for held in days:
        peak_kw = max(larger_flow_wh(held.reading)) / WH_PER_KWH * 3_600 / town.settings.slot_s
        high = HighDay(
            home=held.home,
            day=town.settings.calendar.day(held.start_s),
            meter=held.meter,
            peak_kw=peak_kw,
            net_kwh=sum(held.reading.net_wh) / WH_PER_KWH,
            connection_kw=homes[held.home].connection_kw,
            needed_kw=min(float(math.ceil(peak_kw)), LARGEST_CONNECTION_KW)
            if peak_kw <= LARGEST_PEAK_KW
            else None,
        )
        found[high] = held
    return found


def _unread(town: Town, records: Records) -> Iterator[tuple[UnreadReadings, list[HeldDay]]]:
    """Yield each file that is awaited, with the spread days that accepting it would bill."""
    by_day = defaultdict[tuple[str, date], list[HeldDay]](list)
    for each in records.held_days(source=Source.SPREAD):
        by_day[each.home, town.settings.calendar.day(each.start_s)].append(each)
    for unread in awaited_files(town, records):
        days = list(awaited_days(town, records, unread)) if unread.home else []
        spread = [each for day in days for each in by_day[unread.home, day]]
        spread_kwh = sum(sum(each.reading.net_wh) for each in spread) / WH_PER_KWH if spread else None
        yield UnreadReadings(home=unread.home, file=unread.file, days=days, spread_kwh=spread_kwh), spread
