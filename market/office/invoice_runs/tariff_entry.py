"""Record a change of the tariff file, so that it takes effect on time even while the service is stopped.

The service gives a day its tariff when it opens that day. If it is away, the change waits in
`tariffs/next.json`, and whoever looks first after its first day has begun adds it to the history.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import date
from typing import Final

import msgspec
from msgspec.structs import replace

from identity import files
from market.billing.bills.key import BillingError
from market.billing.invoicing.months import DAY, months_later
from market.office.invoice_runs.report import last_run
from market.pricing.unmeant_prices import require_own_prices
from market.storage.agenda import AHEAD
from market.storage.folder import Town
from market.tariffs.marketable import require_marketable
from market.tariffs.tariff import Tariff, TariffError
from wattloom.file_locks import lock_file
from wattloom.logs import log
from wattloom.messages import Message

NEXT: Final = "next.json"


class WaitingChange(msgspec.Struct, frozen=True):
    """A tariff that has been entered but is not in force yet, and its earliest possible first day."""

    tariff: Tariff
    first: date


class NextDays(msgspec.Struct, frozen=True, kw_only=True):
    """The service's last view of the ledger, saved for other processes, and any pending tariff change.

    Fields
    ------
    last_opened : no later day is open on the ledger
    unpriced_since : the first day that a new market has run for, but could not open without its own prices
    last_day : the last day that the utility has named, if it leaves the consortium
    """

    last_opened: date
    rules_version: int
    waiting: WaitingChange | None = None
    unpriced_since: date | msgspec.UnsetType = msgspec.UNSET
    last_day: date | None = None


def read_next(town: Town) -> NextDays | None:
    """Read the saved `NextDays`; None if the service has not written it yet, or it is damaged."""
    file = town.tariffs.path / NEXT
    try:
        return msgspec.json.decode(file.read_bytes(), type=NextDays)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        log.warning("%s: is damaged; the service makes it anew", file, reason=str(error))
        return None


def note_opened(town: Town, last_opened: date, rules_version: int) -> None:
    """Note the last day that may be open on the ledger, and the ledger's rules."""
    with _locked(town):
        known = read_next(town)
        noted = NextDays(last_opened=last_opened, rules_version=rules_version)
        if known is not None:
            since = _unpriced_since(known, last_opened)
            noted = replace(noted, waiting=known.waiting, unpriced_since=since, last_day=known.last_day)
        if known != noted:
            _write(town, noted)


def note_last_day(town: Town, last_day: date | None) -> None:
    """Note after which day the market opens no more days, or None if the utility stays a member."""
    with _locked(town):
        known = read_next(town)
        if known is not None and known.last_day != last_day:
            _write(town, replace(known, last_day=last_day))


def until_last_day(town: Town, days: Iterable[date]) -> list[date]:
    """Leave out the days after the last one of a utility that leaves the consortium."""
    noted = read_next(town)
    last_day = (noted and noted.last_day) or date.max
    return [day for day in days if day <= last_day]


def note_unpriced(town: Town, day: date) -> None:
    """Note that a day stays closed for lack of prices, so that the market's first tariff will cover it."""
    with _locked(town):
        known = read_next(town)
        if known is not None and not known.unpriced_since and not town.tariffs.first_days():
            _write(town, replace(known, unpriced_since=day))


def start_of_first_tariff(town: Town, tariff: Tariff, day: date) -> date:
    """Return the day from which a market's first tariff holds, if it opens `day` with it."""
    noted = read_next(town)
    since = noted and _unpriced_since(noted, day - DAY)
    return min(day, max(since or day, tariff.valid_from))


def _unpriced_since(noted: NextDays, today: date) -> date | msgspec.UnsetType:
    # A start that was followed by a long pause was only a trial.
    has_paused = (today - noted.last_opened).days > AHEAD
    return msgspec.UNSET if has_paused else noted.unpriced_since


def follow_tariff_file(town: Town, today: date) -> list[Message]:
    """Record any change in the tariff file, apply a pending change that is overdue, and return messages.

    A file with a mistake changes nothing.

    Raises
    ------
    TariffError, BillingError : a copy in the history, or the report of the last run of invoices, is damaged
    """
    if not town.tariffs.first_days() or read_next(town) is None:
        return []
    with _locked(town):
        known = read_next(town)
        assert known is not None, "it is replaced, never deleted"  # noqa: S101 - for the type checker
        noted, before = _begin(town, known, today)
        with suppress(TariffError, BillingError):  # the service and the checks report it
            noted = _with_file(town, noted, today)
        noted, after = _begin(town, noted, today)
        if noted != known:
            _write(town, noted)
    return before + after


def first_day(town: Town, tariff: Tariff, last_opened: date, today: date) -> date:
    """Return the first day of a tariff entered today; days already opened or invoiced are excluded."""
    kept = town.tariffs.newest() or tariff
    since = max(town.tariffs.first_days(), default=date.min)
    latest = max(last_opened, since).toordinal()
    names_day = tariff.valid_from > kept.valid_from or tariff.lines_on(latest) == kept.lines_on(latest)
    run = last_run(town)
    free = max(months_later(run.through, 1) if run else date.min, date.min if names_day else today + DAY)
    if kept.valid_until is not None and kept.valid_until < free:  # no invoice has days without a tariff
        free = kept.valid_until + DAY
    return max(tariff.valid_from, last_opened + DAY, since, free)


def _with_file(town: Town, noted: NextDays, today: date) -> NextDays:
    stated = town.stated_tariff()
    if stated == town.tariffs.newest():
        return replace(noted, waiting=None)
    if noted.waiting is not None and noted.waiting.tariff == stated:
        return noted
    require_marketable(stated)
    require_own_prices(town, stated, today)
    return replace(noted, waiting=WaitingChange(stated, first_day(town, stated, noted.last_opened, today)))


def _begin(town: Town, noted: NextDays, today: date) -> tuple[NextDays, list[Message]]:
    """Add the pending tariff to the history if its first day has arrived but was never opened."""
    if noted.waiting is None or noted.waiting.tariff == town.tariffs.newest():
        return replace(noted, waiting=None), []
    tariff = noted.waiting.tariff
    first = max(noted.waiting.first, noted.last_opened + DAY, *town.tariffs.first_days())
    if first > today or first.toordinal() >= tariff.end:
        return noted, []
    town.tariffs.add(tariff, first)
    return replace(noted, waiting=None), [Message("the changed tariff holds from %(first)s on", first=first)]


@contextmanager
def _locked(town: Town) -> Iterator[None]:
    with lock_file(town.path / "tariff.lock", wait=True):
        yield


def _write(town: Town, noted: NextDays) -> None:
    files.make_folder(town.tariffs.path)
    files.replace(town.tariffs.path / NEXT, msgspec.json.encode(noted), mode=files.PUBLIC)
