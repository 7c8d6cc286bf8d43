"""Collect all health checks of a market. This works while the service or a database is down."""

import math
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, closing
from functools import partial
from typing import Final, Literal, NamedTuple

import msgspec
from msgspec.structs import replace
from sqlalchemy.exc import SQLAlchemyError

from market.billing.index import stamp_of
from market.office.customers.lookup import CUSTOMERS
from market.office.homes.home_copies import hold_database
from market.read_model.views import Views
from market.service.health import (
    bank,
    expiry,
    files,
    ledger,
    meter_checks,
    notices,
    payments,
    receipt_checks,
    servers,
    software_version,
    work,
)
from market.service.health.moment import CheckMoment
from market.service.views import CATCH_UP, open_views
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_heartbeat, read_note, write_note
from market.storage.own_servers import hold_node_path
from market.storage.read_model_lag import lag_of
from market.storage.records import Records
from market.storage.records.duty_journal import Entry
from market.storage.size_cache import SizeCache
from market.translation import later
from wattloom.databases import BUSY, DatabaseUnusable, check_write, require_unlocked
from wattloom.health import Check, CheckDefinition, Part, State, dated, is_foreseen, reason_of
from wattloom.lock_waits import CHECK_S, REQUEST_S, waiting_at_most
from wattloom.logs import log
from wattloom.messages import Message

FRESH_S: Final = 1.0
"""How long the list of checks is cached, s; anybody may request the portal's `/healthz`."""

ANSWER_S: Final = 4
"""How long a caller waits for the checks of the databases that another thread is running, s."""

HANGING_S: Final = 60
"""A round of health checks that takes longer than this counts as a fault, s. This detects a frozen database,
which keeps its connections open.
"""

START_DATABASE: Final = later(
    "Start the database server, or mend its connection or disk. No restart is needed."
)

RECORDS: Final = CheckDefinition(
    Part.MARKET,
    "records",
    "All homes: duties wait, devices fall back to their normal mode, and pages fail.",
    START_DATABASE,
)
VIEWS: Final = CheckDefinition(
    Part.MARKET, "views", "All homes: pages with bills and trades fail. The market goes on.", START_DATABASE
)
VIEWS_BEHIND: Final = CheckDefinition(
    Part.MARKET, "views", "All homes: pages and commands lack bills and trades. None is lost.", CATCH_UP
)
ACCOUNTS: Final = CheckDefinition(
    Part.PORTAL, "accounts", "Everybody: nobody can use the portal.", START_DATABASE
)
DECLARED: Final = CheckDefinition(
    Part.HOLDS,
    "declared_trades",
    "All homes: bills wait for the hold node's database.",
    "Start the database server, or mend its connection or disk. No restart is needed. "
    'If the database is lost, see "Replace a lost database" in the manual.',
)
HANGING: Final = CheckDefinition(
    Part.MARKET,
    "checks",
    "All homes: duties and pages may hang too. The other checks show their state before this began.",
    "Look for a database or a disk that is frozen. `wattloom market status` asks the databases anew.",
)

OF_DATABASES: Final = frozenset(each.name for each in (RECORDS, VIEWS, ACCOUNTS, DECLARED))

PROBES: Final[dict[str, Callable[[CheckMoment], Iterable[Check]]]] = {
    "service": servers.check_service,
    "portal": servers.check_portal,
    "ledger": ledger.check_ledger,
    "files": files.check_files,
    "bank": bank.check_bank,
    "invoice_run": work.check_invoice_run,
    "other_servers": servers.check_others,
}
"""The checks that need none of the market's databases."""


class _Seen(msgspec.Struct, frozen=True):
    """The stored state of each check, without its text, which preserves `since_s` between runs."""

    checks: dict[str, Check]
    format: Literal[1] = 1


class _Databases(NamedTuple):
    """The checks of a market's databases, those of them that further checks can use, and the last duty."""

    checks: list[Check]
    records: Records | None
    views: Views | None
    last: Entry | None


class Health:
    """The health checks, for a process that keeps its databases open; thread-safe."""

    def __init__(self, town: Town, records: Records, views: Views) -> None:
        cache = SizeCache()
        self._town = town
        self._cache = cache
        self._check_databases = partial(_check_databases, town, lambda: records, lambda: views, cache)
        self.homes: Final = partial(cache.homes, records)
        self._looking = threading.Lock()
        self._found: list[Check] = []
        self._found_s = 0.0
        self._looking_since_s = math.inf
        self._asking = threading.Lock()
        self._databases: tuple[float, _Databases] | None = None

    def checks(self) -> list[Check]:
        """Return the checks, the worst first.

        While another thread is refreshing them, only those of the databases are new.
        """
        if not self._looking.acquire(blocking=not self._found):
            return self._meanwhile()
        try:
            if not self._found or time.monotonic() - self._found_s > FRESH_S:
                self._looking_since_s = time.monotonic()
                with self._asking:
                    databases = self._recent_databases()
                self._found = _look(self._town, databases, self._cache)
                self._found_s = time.monotonic()
        finally:
            self._looking_since_s = math.inf
            self._looking.release()
        return self._found

    def _meanwhile(self) -> list[Check]:
        """Return the last list, without any verdict on a database that may be out of date."""
        before = {each.key: each for each in self._found}
        others = [each for each in self._found if each.name not in OF_DATABASES]
        if self._asking.acquire(timeout=ANSWER_S):
            try:
                found = dated(self._recent_databases().checks, before, now_s=int(time.time()))
            finally:
                self._asking.release()
        else:
            found = [HANGING.warning(Message("the checks wait for a database"), since_s=int(time.time()))]
        if (took_s := time.monotonic() - self._looking_since_s) > HANGING_S:
            found = [each for each in found if each.name != HANGING.name]
            found.append(HANGING.failing(Message("the checks hang"), since_s=int(time.time() - took_s)))
        return _worst_first([*found, *others])

    def _recent_databases(self) -> "_Databases":
        """Return the databases' checks, which are cached briefly. The caller must hold `_asking`."""
        if self._databases is None or time.monotonic() - self._databases[0] > FRESH_S:
            found = self._check_databases()
            self._databases = time.monotonic(), found
        return self._databases[1]


def town_checks(town: Town) -> list[Check]:
    """Open the databases, and return a market's checks once, the worst first."""
    lost = ledger.check_stored_blocks(town)  # not in `_look`: a server must not open its ledger's store twice
    with ExitStack() as stack:
        cache = SizeCache()
        databases = _check_databases(
            town,
            lambda: stack.enter_context(closing(town.records())),
            lambda: Views(stack.enter_context(closing(open_views(town)))),
            cache,
        )
        return lost + _look(town, databases, cache)


@waiting_at_most(CHECK_S)
def _check_databases(
    town: Town, open_records: Callable[[], Records], open_model: Callable[[], Views], cache: SizeCache
) -> _Databases:
    records: Records | None = None
    views: Views | None = None
    last: Entry | None = None
    try:
        last = (records := open_records()).last_entry()
        found = [RECORDS.run(partial(check_write, RECORDS, partial(_write_records, town, records)))]
    except (SQLAlchemyError, DatabaseUnusable) as error:
        records = None
        found = [RECORDS.failing(reason_of(error))]
    try:
        (views := open_model()).standing()
        if records is not None and (lag := lag_of(town, records, views, cache)):
            views = None  # otherwise the checks would report its missing days as unbilled
            found.append(VIEWS_BEHIND.warning(lag))
        else:
            found.append(VIEWS.run(partial(check_write, VIEWS, partial(require_unlocked, town.views_url))))
    except (SQLAlchemyError, DatabaseUnusable) as error:
        views = None
        found.append(VIEWS.failing(reason_of(error)))
    found.append(ACCOUNTS.run(partial(_accounts, town)))
    if hold_node_path(town) is not None:
        found.append(DECLARED.run(partial(_declared, town)))
    return _Databases(found, records, views, last)


def _look(town: Town, databases: _Databases, cache: SizeCache) -> list[Check]:
    _, records, views, last = databases
    found = list(databases.checks)
    moment = CheckMoment(
        town, int(time.time()), town.is_served(), read_heartbeat(town, "service"), last, records, cache
    )
    for name, probe in PROBES.items():
        if town.has_market or name in ("portal", "ledger"):
            found += _guarded(name, partial(probe, moment))
    if records is not None and town.has_market:
        found += _guarded("work", partial(_work, moment, records, views))
    found = software_version.with_too_old(found)
    return _worst_first(_dated(moment, found))


def _worst_first(checks: Iterable[Check]) -> list[Check]:
    """Sort dated checks. A database that has been busy for too long counts as failing."""
    stuck_s = time.time() - REQUEST_S
    judged = (
        replace(each, state=State.FAILING)
        if each.message == BUSY and (each.since_s or math.inf) < stuck_s
        else each
        for each in checks
    )
    order = list(Part)
    return sorted(judged, key=lambda each: (-each.state.level, order.index(each.part)))


def _write_records(town: Town, records: Records) -> None:
    if not town.records_url.startswith("sqlite"):  # first, because its error names the remedy for a standby
        require_unlocked(town.records_url)
    records.require_writable()


def _accounts(town: Town) -> Check:
    town.require_accounts()
    return check_write(ACCOUNTS, partial(require_unlocked, town.accounts_url))


def _declared(town: Town) -> Check:
    with hold_database(town) as database:
        return check_write(DECLARED, database.require_unlocked)


def _work(moment: CheckMoment, records: Records, views: Views | None) -> Iterator[Check]:
    homes = moment.cache.homes(records)
    yield from work.check_journal(moment, records)
    if views is not None:
        yield from work.check_days(moment, records, views, homes)
    yield from work.check_held_readings(moment, records)
    yield from work.check_late_corrections(moment, records)
    # No cheap key shows a change of a certified meter, so this one changes twice a minute.
    check_meters = partial(meter_checks.check_meters, moment, records)
    yield from moment.cache.get("meters", moment.now_s // 30, lambda: list(check_meters()))
    check_receipts = partial(receipt_checks.check_receipts, moment, records, homes)
    yield from moment.cache.get("receipts", moment.now_s // 5, lambda: list(check_receipts()))
    yield from payments.check_payments(moment, records)
    yield from notices.check_notices(moment, records)
    yield from expiry.check_expiry(moment, records, views, homes)
    if keys := files.check_home_keys(moment.town, homes):
        yield keys
    check_customers = partial(files.check_customers, moment.town, records, homes)
    if customers := moment.cache.of_homes(
        "customers", stamp_of(moment.town.path / CUSTOMERS), check_customers
    ):
        yield customers


def _guarded(name: str, probe: Callable[[], Iterable[Check]]) -> Iterator[Check]:
    """Yield a probe's checks; an exception becomes a failing check."""
    try:
        yield from probe()
    except Exception as error:
        if not is_foreseen(error):
            log.exception("checks break off", of=name)
        blind = CheckDefinition(
            Part.MARKET,
            f"{name}_checks",
            "Operators: some checks are missing, so a fault may go unseen.",
            "Remove the cause that the check names.",
        )
        yield blind.failing(Message("break off: %(reason)s", reason=reason_of(error)))


def _dated(moment: CheckMoment, checks: list[Check]) -> list[Check]:
    """Set each check's `since_s` from the states that any process has seen, and store the new states."""
    file = file_of(moment.town, "checks")
    before = (read_note(file, _Seen) or _Seen({})).checks
    found = dated(checks, before, now_s=moment.now_s)
    seen = before | {
        each.key: Check(part=each.part, name=each.name, state=each.state, sentence="", since_s=each.since_s)
        for each in found
    }
    if seen != before:
        write_note(file, _Seen(seen))
    return found
