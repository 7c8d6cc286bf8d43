"""Correct the days whose bills the ledger has closed. Those bills are final, so invoices make up for them.

A change that arrived in time, but missed the deadline because the service was down, needs no clerk. A run
returns the bill of each home whose readings have changed, and bills that home's day by the tariff.

Any other late change waits, as a `LateCorrection` in the records, until a clerk confirms its amount or marks
it as settled. `market.corrections.amounts.late_amounts` computes that amount. In both cases the other homes
keep their bills.
"""

from collections.abc import Collection, Container, Iterable, Iterator, Sequence
from datetime import date
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from identity import files
from market import inventory
from market.billing.bills.billed import BilledPeriod
from market.billing.bills.key import BillingError, damaged_file
from market.billing.bills.statement import Statement
from market.billing.invoicing.months import on_days
from market.billing.invoicing.numbering import require_resumed
from market.billing.invoicing.off_ledger_days import TariffDay
from market.corrections.amounts.late_amounts import LateAmounts, LateCorrection, LateMonth, LateState
from market.corrections.decisions.late_decision_backup import LOST_CHANGES, store_decisions
from market.corrections.marks.late_marking import mark_late
from market.households.readings import Reading
from market.local_time import name_days
from market.office.approval_requests.guarded_actions import (
    ConfirmedCorrections,
    LateDecision,
    SettledCorrections,
)
from market.office.approval_requests.previews import Preview, PreviewLine
from market.office.changes.change_log import log_action
from market.office.invoice_runs.report import ask_for_run
from market.readings.day_readings import readings_of
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from market.units import money, money_figure
from wattloom.messages import Message, joined, prefixed, year_and_month

LATE_CORRECTIONS: Final = "late-corrections.json"
"""The file with the days that the ledger closed during a stop."""

NO_READINGS: Final = Message("readings are missing; import them")
HAS_CHANGED: Final = Message("these corrections have changed, or are decided already; check the list again")

MAX_WARNINGS: Final = 20


def read_late_corrections(town: Town) -> set[date]:
    """Return the days to be corrected on invoices instead of on the ledger. May raise `BillingError`."""
    file = town.invoices / LATE_CORRECTIONS
    try:
        return msgspec.json.decode(file.read_bytes(), type=set[date])
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return set()
    except msgspec.DecodeError as error:
        raise damaged_file(file, error) from error


def add_late_correction(town: Town, day: date) -> None:
    """Add a day durably. Only the service writes this file, so it needs no lock."""
    days = sorted({*read_late_corrections(town), day})
    files.make_folder(town.invoices)
    inventory.write(town.invoices / LATE_CORRECTIONS, msgspec.json.encode(days), mode=files.PRIVATE)


def outdated_bills(
    town: Town, records: Records, day: date, billed: Iterable[BilledPeriod]
) -> Iterator[BilledPeriod]:
    """Yield those bills of a day that were computed from other readings than the stored ones."""
    start_s = town.settings.slots_of(day).start
    known = readings_of(town, records, day).known
    bills_both = town.bills_both_registers(day)
    for period in billed:
        reading = known.get(period.statement.home) if period.period.slot_start_s == start_s else None
        if reading is not None and _differs(period.statement, reading, bills_both=bills_both):
            yield period


def _differs(statement: Statement, reading: Reading, *, bills_both: bool) -> bool:
    has_other_two_way = reading.two_way_or_zero_wh != list(statement.billed_two_way_wh)
    return reading.net_wh != list(statement.metered_wh.values) or (bills_both and has_other_two_way)


def mark_outdated(town: Town, records: Records, day: date, *, after_stop: bool = False) -> None:
    """Mark the homes whose readings of a closed day are not the billed ones, unless they are marked already.

    After a stop, that is needed only for homes with private trades, whose day the tariff cannot bill anew.
    """
    statements = records.statements(town.settings.slots_of(day).start, town.settings.slots_of(day).start + 1)
    if not statements or day < town.first_invoiced_day():
        return
    known = readings_of(town, records, day).known
    bills_both = town.bills_both_registers(day)
    marked = marked_homes(records, day)
    changed = {
        each.home: [day]
        for each in statements
        if each.home in known and each.home not in marked and (any(each.private_wh.values) or not after_stop)
        if _differs(each, known[each.home], bills_both=bills_both)
    }
    with records.transaction() as transaction:
        mark_late(town, transaction, changed)


def mark_again(town: Town, records: Records, day: date) -> None:
    """Have a changed day's corrections priced again; an invoice run does that anyway for confirmed ones."""
    with records.transaction() as transaction:
        changed = {
            home: [day]
            for home, each in transaction.late_corrections(day.replace(day=1)).items()
            if day in each.days and each.state is not LateState.CONFIRMED
        }
        mark_late(town, transaction, changed, is_certain=False)


def unmark(records: Records, day: date) -> None:
    """Take a day that closed during a stop off the corrections of readings that no clerk has decided on."""
    pairs = []
    for old in records.late_corrections(day.replace(day=1)).values():
        if day in old.days and not old.needs_clerk:
            days = tuple(each for each in old.days if each != day)
            pairs.append(
                (old, replace(old, days=days, amounts=None, state=old.state if days else LateState.DONE))
            )
    records.replace_corrections(pairs)


def marked_homes(records: Records, day: date) -> set[str]:
    """Return the homes that have a late correction of a day."""
    return {home for home, each in records.late_corrections(day.replace(day=1)).items() if day in each.days}


def read_late_months(
    town: Town, records: Records, first: date, *, routine: Container[str]
) -> dict[str, LateMonth]:
    """Return a month's late corrections with their readings; a run looks at the `routine` homes anyway."""
    found = {}
    corrections = records.late_corrections(first)
    for home, household in records.households_of(corrections.keys()).items():
        readings = {}
        missing = []
        for day in filter(household.takes_part, corrections[home].days):
            if reading := readings_of(town, records, day, homes=[household]).known.get(home):
                readings[day] = _tariff_day(town, day, reading)
            else:
                missing.append(day)
        problem = on_days(missing, NO_READINGS)[0] if missing else ""
        if corrections[home].lacks_changes:
            problem = LOST_CHANGES
        found[home] = LateMonth(corrections[home], readings, problem, home in routine)
    return found


def _tariff_day(town: Town, day: date, reading: Reading) -> TariffDay:
    metered_wh = np.array(reading.net_wh, dtype=np.int64)
    two_way_wh = np.array(reading.two_way_or_zero_wh, dtype=np.int64)
    return TariffDay(
        day,
        town.settings.slots_of(day),
        metered_wh,
        paid_nano=np.zeros_like(metered_wh),
        estimated=reading.is_estimated,
        two_way_wh=two_way_wh if town.bills_both_registers(day) else None,
    )


def waiting_warnings(corrections: Iterable[LateCorrection]) -> list[Message]:
    """Return a sentence for each correction that waits for a clerk, up to `MAX_WARNINGS`."""
    waiting = [each for each in corrections if each.state is LateState.WAITING or each.problem]
    warnings = [
        prefixed(joined([each.home, year_and_month(each.month)]), _status(each))
        for each in waiting[:MAX_WARNINGS]
    ]
    if len(waiting) > MAX_WARNINGS:
        warnings.append(
            Message("%(count)s more late corrections wait for a clerk", count=len(waiting) - MAX_WARNINGS)
        )
    return warnings


def _status(correction: LateCorrection) -> Message:
    if correction.problem:
        return Message("a late correction cannot be invoiced: %(problem)s", problem=correction.shown_problem)
    if correction.amounts is None:
        return Message("a late correction waits for a clerk")
    return Message(
        "a late correction of %(amount)s waits for a clerk",
        amount=money_figure(correction.amounts.total_cents),
    )


def matching(
    corrections: Iterable[LateCorrection], homes: Collection[str], month: str
) -> list[LateCorrection]:
    """Return the corrections of some homes in a month such as 2026-03; an empty argument matches all."""
    of_month = (each for each in corrections if month in ("", f"{each.month:%Y-%m}"))
    return [each for each in of_month if not homes or each.home in homes]


def choose(corrections: Iterable[LateCorrection], *, is_settled: bool) -> list[LateCorrection]:
    """Return the corrections that a clerk can confirm, or mark as settled."""
    return [each for each in corrections if (each.can_be_settled if is_settled else each.can_be_confirmed)]


def decision_on(corrections: Iterable[LateCorrection], *, is_settled: bool) -> LateDecision:
    """Return the action that confirms some corrections, or marks them as settled."""
    months = [(each.home, each.month) for each in corrections]
    return SettledCorrections(months=months) if is_settled else ConfirmedCorrections(months=months)


def preview_of(corrections: Sequence[LateCorrection]) -> Preview:
    """Return what a clerk decides on, and a second person approves."""
    lines = [
        PreviewLine(home=each.home, cents=(each.amounts or LateAmounts()).total_cents) for each in corrections
    ]
    days = sorted({day for each in corrections for day in each.days})
    return Preview(lines=lines, note=", ".join(name_days(days)))


def decide(town: Town, records: Records, action: LateDecision, by: ChangeAuthor, *, write: bool) -> Preview:
    """Return the amounts of a decision; with `write`, store it. May raise `BillingError`."""
    require_resumed(town.invoices)  # a copy of the invoices may still bring this decision
    is_settled = isinstance(action, SettledCorrections)
    wanted = set(action.months)
    chosen = [each for each in records.open_corrections() if (each.home, each.month) in wanted]
    chosen = choose(chosen, is_settled=is_settled)
    if not chosen or len(chosen) < len(wanted):
        raise BillingError(HAS_CHANGED)
    if write:
        records.require_writable()
        if town.invoices.is_dir():
            ask_for_run(town)  # first, so that a crash leaves no confirmed amount without a run
        pairs = [(each, _decided(each, is_settled=is_settled)) for each in chosen]
        if not store_decisions(town, records, pairs):
            raise BillingError(HAS_CHANGED)
        for each in chosen:
            texts = {
                "late_correction": "settled" if is_settled else "confirmed",
                "changed_days": ", ".join(name_days(each.days)),
                "amount": money(preview_of([each]).lines[0].cents),
            }
            log_action(records, by, ChangeSubject.DOCUMENT, each.home, {}, texts)
    return preview_of(chosen)


def _decided(correction: LateCorrection, *, is_settled: bool) -> LateCorrection:
    decided = replace(correction, needs_clerk=True, decisions=correction.decisions + 1, restored=None)
    if not is_settled:
        return replace(decided, state=LateState.CONFIRMED)
    settled = correction.settled.plus(correction.amounts or LateAmounts())
    return replace(decided, state=LateState.DONE, settled=settled).with_problem("")
