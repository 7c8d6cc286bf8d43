"""Mark the homes and days that change after the ledger's deadline; `late_invoicing` invoices them."""

from collections import defaultdict
from collections.abc import Container, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from datetime import date, timedelta

from msgspec.structs import replace

from market.billing.invoicing.meter_weights import Weights, read_weights, weights_in, with_next_tenants
from market.billing.invoicing.months import days_of
from market.corrections.amounts.late_amounts import LateCorrection, LateState
from market.storage.folder import Town
from market.storage.meter_periods import PeriodChange
from market.storage.records import Records
from market.storage.records.transaction import Difference, Transaction

HomeDays = Mapping[str, Iterable[date]]


@contextmanager
def importing(town: Town, records: Records, late: dict[str, set[date]]) -> Iterator[Transaction]:
    """Open a transaction that marks changed readings of closed days, and adds these to `late` by home."""
    calendar = town.settings.calendar
    closed_s = range(0)
    # A stopped service's last duty decides, because readings that come during a stop are not late.
    if (last := records.last_entry()) is not None and town.tariffs.first_days():
        last_open = town.earliest_day(calendar.day(last.at_s)) - timedelta(days=1)
        closed_s = range(
            calendar.slots_of(town.first_invoiced_day()).start, calendar.slots_of(last_open).start
        )
    with records.transaction() as transaction:
        transaction.closed_s = closed_s
        yield transaction
        changed = {home: set(map(calendar.day, starts_s)) for home, starts_s in transaction.late_days.items()}
        mark_late(town, transaction, changed)
    for home, days in changed.items():
        late.setdefault(home, set()).update(days)


class _RolledBack(Exception):
    """Ends the transaction of a trial."""


@contextmanager
def trying(records: Records, differences: list[Difference]) -> Iterator[Transaction]:
    """Open a transaction that stores nothing, and adds the readings that it would change to `differences`."""
    with suppress(_RolledBack), records.transaction() as transaction:
        transaction.differences = differences
        yield transaction
        raise _RolledBack


def mark_late_move(town: Town, transaction: Transaction, change: PeriodChange, today: date) -> None:
    """Mark the closed days that a move or a change of meters touches."""
    changed = defaultdict[str, list[date]](list)
    for day in closed_days(town, change, today):
        for household in change.days[day]:
            changed[household.home].append(day)
    months = {(home, day.replace(day=1)) for home, days in changed.items() for day in days}
    move_ins = {
        (home, month)
        for home, month in months
        if home not in change.before or not any(map(change.before[home].takes_part, days_of(month)))
    }
    mark_late(town, transaction, changed, needs_clerk=True, move_ins=move_ins)


def closed_days(town: Town, change: PeriodChange, today: date) -> list[date]:
    """Return the days of a change whose bills the ledger can no longer correct."""
    earliest = town.earliest_day(today)
    return [day for day in change.days if day < earliest]


def mark_late(
    town: Town,
    transaction: Transaction,
    changed: HomeDays,
    *,
    needs_clerk: bool = False,
    move_ins: Container[tuple[str, date]] = (),
    is_certain: bool = True,
) -> None:
    """Let each home's changed months wait for a clerk, and also those of members who pay for its meter.

    If it is not certain that a home's own readings have changed, its correction keeps an earlier rule until
    `review` finds a difference.
    """
    by_month = defaultdict[date, dict[str, set[date]]](lambda: defaultdict(set))
    for home, days in changed.items():
        for day in days:
            by_month[day.replace(day=1)][home].add(day)
    for month, homes in by_month.items():
        payers = set[str]()
        with_new_readings = set(homes) if is_certain else set()
        for meter, weights in weights_in(read_weights(town.invoices), month).items():
            for payer in _payers(transaction, weights) if meter in homes else ():
                homes[payer] |= homes[meter]
                payers.add(payer)
        stored = transaction.late_corrections(month)
        corrections = []
        for home, days in homes.items():
            old = stored.get(home, LateCorrection(home=home, month=month))
            new = replace(
                old,
                days=tuple(sorted({*old.days, *days})),
                changes=old.changes + 1,
                state=LateState.WAITING,
                needs_clerk=old.needs_clerk or needs_clerk or home in payers,
                is_move_in=old.is_move_in or (home, month) in move_ins,
                amounts=None,
                problem="",
                is_never_invoiced=False,
                keeps_gain=old.keeps_gain and home not in with_new_readings,
            )
            corrections.append(new)
        transaction.put_late_corrections(corrections)


def _payers(transaction: Transaction, weights: Weights) -> set[str]:
    """Return the homes that pay for a meter. Its weights lack later tenants, and may name erased homes."""
    homes = transaction.households()
    return with_next_tenants(weights, list(homes.values())).keys() & homes.keys()
