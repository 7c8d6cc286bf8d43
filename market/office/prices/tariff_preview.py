"""Preview and apply a new tariff, from the console or the command line: what changes, and from which day."""

import dataclasses
import hashlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

import msgspec
import numpy as np
from msgspec import UNSET
from msgspec.structs import replace

from identity import files
from market.billing.bills.key import make_period
from market.billing.home_tariffs import own_tariff, why_outside
from market.billing.invoicing.home_month import with_registers
from market.households.household import Household
from market.households.readings import metered
from market.local_time import Ints
from market.office.changes.change_log import changing_tariff, command_user, line_label
from market.office.current_day import market_today
from market.office.customers.lookup import admission_of, choices_of_day, tariff_choices
from market.office.invoice_runs.months import MorePrices
from market.office.invoice_runs.tariff_entry import (
    first_day,
    follow_tariff_file,
    read_next,
    start_of_first_tariff,
)
from market.office.prices.tariff_text import parse_tariff, require_own_file
from market.pricing.unmeant_prices import require_own_prices
from market.storage.agenda import AHEAD
from market.storage.folder import Town
from market.storage.meter_periods import METERS
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor
from market.tariffs.admission import Outside
from market.tariffs.cautions import coarse_peak_warning, nearest_day
from market.tariffs.history import with_added_tariffs
from market.tariffs.home_choices import choice_on
from market.tariffs.invoice_lines import Delivered, make_invoice
from market.tariffs.marketable import require_marketable, times_without_gain
from market.tariffs.mistakes import doubts, ends_soon
from market.tariffs.narrowing import YEAR_DAYS, Narrowing, find_narrowing, spot_prices_in_files
from market.tariffs.stored_prices import Stage
from market.tariffs.tariff import LINES, NoPrice, Tariff, TariffError
from wattloom.messages import Message, prefixed

RECENT_DAYS, MAX_HOMES = 30, 200
"""The comparison of tariffs covers this many days before today, and at most this many homes, sampled evenly.
"""

PLACES: Final = ("prices", "second_prices", "token_file")
"""The fields of `spot` that name a file or a server."""

_NAMING: Final = ("name", "months", "days", "hours")


class TermChange(msgspec.Struct, frozen=True, kw_only=True):
    """A tariff field or line that changes on `first`; `before` or `after` is empty if it is absent."""

    first: date
    what: str
    before: str
    after: str


class RecentBills(msgspec.Struct, frozen=True, kw_only=True):
    """The cost of recent readings under the old and the new tariff, with VAT and without sharing.

    Fields
    ------
    before_cents, after_cents : of all `homes` together, by the tariffs of those days and by the new one
    least_cents, most_cents : the smallest and the largest change of one home
    days_at_fallback : how many of the days have no spot prices, so that the fallback price stands in
    """

    first: date
    last: date
    homes: int
    before_cents: int
    after_cents: int
    least_cents: int
    most_cents: int
    days_at_fallback: int


class TariffPreview(msgspec.Struct, frozen=True, kw_only=True):
    """The effect of a new tariff.

    Fields
    ------
    first : the day from which it holds; after `valid_from` if earlier days are opened or invoiced
    replaces : the name of a change that waits, and that will not hold then
    recent : None if no recent day is billed
    narrowing : None if all homes have the same prices
    digest : of the text and its effect; an entry with it is made only if both are still the same
    """

    name: str
    currency: str
    valid_from: date
    first: date
    changes: list[TermChange]
    replaces: str | None
    recent: RecentBills | None
    warnings: list[str]
    digest: str
    is_applied: bool = False
    narrowing: Narrowing | None = None


def enter_tariff(
    town: Town,
    records: Records,
    text: bytes,
    *,
    shown_as: str,
    today: date,
    apply: bool = False,
    digest: str | None = None,
    keeps_places: bool = False,
    by: ChangeAuthor | None = None,
    note_warnings: Callable[[list[Message]], None] = lambda _: None,
) -> TariffPreview:
    """Preview the changes in a new tariff file's text; with `apply`, make it the market's tariff.

    Parameters
    ----------
    shown_as : the text's name in messages
    keeps_places : refuse other `PLACES`: who may name them can have the service send a file to any server
    by : for the log of changes; None: the user of this process
    note_warnings : gets the preview's warnings as messages, for a page

    Raises
    ------
    TariffError, BillingError : the market cannot use it; names the field
    """
    require_own_file(town)
    tariff = parse_tariff(text, shown_as)
    file = town.path / town.settings.tariff
    follow_tariff_file(town, today)  # a change that has begun is not replaced
    noted = read_next(town)
    kept = town.tariffs.newest()
    waiting = noted.waiting if noted else None
    if keeps_places:
        _require_same_places(town, tariff, shown_as)
    require_marketable(tariff)
    require_openable(town, tariff, today=today)
    if kept is None:
        first = start_of_first_tariff(town, tariff, max(tariff.valid_from, today + timedelta(days=1)))
    elif noted and waiting and waiting.tariff == tariff:  # it counts from the day of its entry
        first = max(waiting.first, noted.last_opened + timedelta(days=1))
    else:
        last_opened = noted.last_opened if noted else market_today(town, records) + timedelta(days=AHEAD)
        first = first_day(town, tariff, last_opened, today)
    replaces = waiting.tariff.name if waiting and waiting.tariff != tariff else None
    changes = list(_changes(kept, tariff, first))
    coarse = coarse_peak_warning(tariff, town.settings.slot_s, first, date.max)
    warnings = [*doubts(tariff), *ends_soon(tariff, today), *([coarse.message()] if coarse else [])]
    warnings += times_without_gain(tariff)
    note_warnings(warnings)
    preview = TariffPreview(
        name=tariff.name,
        currency=tariff.currency,
        valid_from=tariff.valid_from,
        first=first,
        changes=changes,
        replaces=replaces,
        recent=_recent_bills(town, records, _as_on(tariff, changes[-1].first if changes else first), today),
        warnings=list(map(str, warnings)),
        digest=hashlib.sha256(msgspec.json.encode([text, first, changes, replaces])).hexdigest(),
        narrowing=narrowing_in(town, records, tariff, first),
    )
    if not apply or digest not in (None, preview.digest):
        return preview
    with changing_tariff(town, records, by or command_user()):
        files.replace(file, text, mode=file.stat().st_mode & 0o777 if file.exists() else files.PUBLIC)
    follow_tariff_file(town, today)
    return replace(preview, is_applied=True)


def narrowing_in(town: Town, records: Records, tariff: Tariff, day: date) -> Narrowing | None:
    """Return what narrows a market's prices under a tariff, by its homes and its recent spot prices."""
    if not town.mode.supplies_grid_energy:
        return None
    day = nearest_day(tariff, day)
    tariff = tariff.with_admissions([admission_of(town, records, tariff, day)])
    kept_outside = (
        choice_on(choices, day).feed_in_nano_per_wh or 0
        for choices in choices_of_day(town, records, day)
        if why_outside(tariff, choices, day) is Outside.OWN_FEED_IN
    )
    spot = dict[date, Ints]()
    if tariff.spot:
        stored = {
            each: town.spot_prices.read(each) for each in town.spot_prices.days(Stage.FINAL)[-YEAR_DAYS:]
        }
        spot = {each: found.nano_per_wh for each, found in stored.items() if found}
        spot = spot or spot_prices_in_files(tariff)
    return find_narrowing(tariff, day, spot, max(kept_outside, default=None))


def require_openable(town: Town, tariff: Tariff, *, today: date) -> None:
    """Simulate opening a year of days with a tariff, and raise the errors that the service would hit.

    Raises
    ------
    TariffError : the tariff changes the time zone, currency, VAT or way of billing, or lacks prices for the
        coming week
    BillingError : the sharing key does not fit the prices
    """
    settings = town.settings
    key = town.sharing_key()
    kept = town.tariffs.newest()
    town.require_usable(tariff)
    town.tariffs.require_fit(tariff)
    require_own_prices(town, tariff, today)
    first = today + timedelta(days=1 if kept is None else AHEAD + 1)
    for day in (first + timedelta(days=ahead) for ahead in range(366)):
        if day.toordinal() >= tariff.end and day > today + timedelta(days=AHEAD + 1):
            break
        holding = (tariff if tariff.valid_from <= day else kept or tariff).with_spot(None)
        make_period(
            holding, key, first=day, days=1, slot_s=settings.slot_s, organisation=settings.organisation
        )


def _require_same_places(town: Town, tariff: Tariff, shown_as: str) -> None:
    try:
        known = town.stated_tariff().spot
    except TariffError:
        known = kept.spot if (kept := town.tariffs.newest()) else None
    for field in PLACES if tariff.spot else ():
        if known is None or getattr(tariff.spot, field) != getattr(known, field):
            problem = Message(
                "cannot be changed in the console; leave it as it is, or have the operator run "
                "`wattloom market change-tariff`"
            )
            raise TariffError(prefixed(f"{shown_as}, spot.{field}", problem))


def _changes(kept: Tariff | None, tariff: Tariff, first: date) -> Iterator[TermChange]:
    """Yield each difference between the two tariffs once, on the first day that has it."""
    days = {first.toordinal(), *tariff.changes(), *(kept.changes() if kept else ())}
    listed = set()
    old_lines = _lines(kept) if kept else []
    new_lines = _lines(tariff)
    for day in sorted(day for day in days if first.toordinal() <= day < tariff.end):
        old = _terms(kept, old_lines, day) if kept else {}
        new = _terms(tariff, new_lines, day)
        for what in {**old, **new}:
            before = old.get(what, "")
            after = new.get(what, "")
            if before != after and (what, before, after) not in listed:
                listed.add((what, before, after))
                yield TermChange(first=date.fromordinal(day), what=what, before=before, after=after)


def _terms(tariff: Tariff, lines: list[tuple[range, str, str]], day: int) -> dict[str, str]:
    """Return a tariff's fields and lines on a day, by name; URLs are hashed, as they may hold secrets."""
    terms = {name: str(getattr(tariff, name) or "") for name in ("name", "valid_until")}
    terms["bill_both_registers"] = "false" if tariff.bill_both_registers is False else "true"
    terms["vat_percent"] = str(tariff.vat_percent)
    for field, value in msgspec.to_builtins(tariff.spot or {}).items():
        is_url = "://" in str(value)
        terms[f"spot.{field}"] = (
            f"URL {hashlib.sha256(value.encode()).hexdigest()[:6]}" if is_url else str(value)
        )
    for days, what, written in lines:
        if day in days:
            terms[what] = f"{terms[what]}; {written}" if what in terms else written
    return terms


def _lines(tariff: Tariff) -> list[tuple[range, str, str]]:
    """Return the days, the label and the other fields of each line."""
    lists = [("", part, getattr(tariff, part)) for part in LINES]
    lines = []
    for named in tariff.tariffs or ():
        lists += [(f"{named.name}, ", part, own) for part, own in named.lists().items()]
        every_day = range(tariff.first, date.max.toordinal())
        if named.shares is not UNSET:  # otherwise its prices decide, which the preview explains
            lines.append((every_day, f"{named.name}, shares", "true" if named.shares else "false"))
        lines += [
            (every_day, f"{named.name}, {part}", "none") for part, own in named.lists().items() if not own
        ]
    for prefix, part, own in lists:
        for line in own:
            fields = {name: value for name, value in msgspec.to_builtins(line.undated()).items() if value}
            fields = {
                name: value for name, value in fields.items() if value != "0" or name == "cents_per_kwh"
            }
            what = prefix + line_label(part, {name: fields.pop(name) for name in _NAMING if name in fields})
            written = ", ".join(f"{name}: {value}" for name, value in fields.items())
            lines.append((range(line.first, line.end), what, written))
    return lines


def _as_on(tariff: Tariff, day: date) -> Tariff:
    """Return a copy of a tariff in which the lines that apply on `day` apply on all days."""
    on = min(day.toordinal(), tariff.end - 1)
    lines = {
        part: tuple(each.undated() for each in getattr(tariff, part) if each.covers(on)) for part in LINES
    }
    named = []
    for each in tariff.tariffs or ():
        own = {part: tuple(it.undated() for it in old if it.covers(on)) for part, old in each.lists().items()}
        named.append(replace(each, **own))
    return replace(tariff, valid_from=date(2000, 1, 1), valid_until=None, tariffs=tuple(named), **lines)


def _two_way_wh(town: Town, records: Records, household: Household, days: list[date]) -> Ints:
    """Return what a home's meters counted in both directions in each slot of some days."""
    all_slots = [town.settings.slots_of(day) for day in days]
    span_s = all_slots[0].start, all_slots[-1].stop
    drawn, fed_in = (records.readings(*span_s, source=source, home=household.home) for source in METERS)
    readings = [
        metered(household, drawn.get(slots.start, {}), fed_in.get(slots.start, {}), slots)
        for slots in all_slots
    ]
    return np.concatenate([reading.two_way_or_zero_wh for reading in readings])


def _recent_bills(town: Town, records: Records, tariff: Tariff, today: date) -> RecentBills | None:
    settings, kept = town.settings, town.spot_prices
    start_s, end_s = (settings.slots_of(today - timedelta(days=back)).start for back in (RECENT_DAYS, 0))
    late = {day: came for day in kept.days(Stage.LATE) if (came := kept.read(day, Stage.LATE))}
    prices = MorePrices(kept, late=late)
    households = {household.home: household for household in records.households()}
    homes = sorted(households)
    old = with_added_tariffs(town.tariff(before=today), tariff, today).with_spot(prices)
    new = tariff.with_spot(prices)
    choices = tariff_choices(town, records)
    totals = []
    days = set[date]()
    for home in homes[:: -(-len(homes) // MAX_HOMES) or 1]:
        found = {
            settings.calendar.day(each.slot_start_s): each
            for each in records.statements(start_s, end_s, home=home)
        }
        own = sorted(
            day
            for day, each in found.items()
            if any(each.metered_wh.values) and len(each.metered_wh.values) == len(settings.slots_of(day))
        )
        if own:
            days.update(own)
            delivered = Delivered.alone(
                start_s, settings.slot_s, np.concatenate([found[day].metered_wh.values for day in own])
            )
            places = (np.concatenate([settings.slots_of(day) for day in own]) - start_s) // settings.slot_s
            delivered = dataclasses.replace(delivered, places=places)
            billed = with_registers(delivered, [found[day] for day in own])
            proposed = delivered
            if new.bill_both_registers:
                proposed = delivered.with_two_way(new, _two_way_wh(town, records, households[home], own))
            with suppress(NoPrice):  # an invoice run names a home whose tariff is unknown
                both = [own_tariff(each, choices.get(home, ()), own[0], own[-1]) for each in (old, new)]
                totals.append([each.total_cents for each in map(make_invoice, both, (billed, proposed))])
    if not totals:
        return None
    before, after = np.array(totals).T
    return RecentBills(
        first=min(days),
        last=max(days),
        homes=len(totals),
        before_cents=int(before.sum()),
        after_cents=int(after.sum()),
        least_cents=int((after - before).min()),
        most_cents=int((after - before).max()),
        days_at_fallback=sum(new.follows_spot(day) and prices.of_day(day) is None for day in days),
    )
