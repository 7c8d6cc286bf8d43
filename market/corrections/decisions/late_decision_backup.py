"""Keep the clerks' decisions on late corrections with the invoices, so that they survive a restore.

A restore with a newer copy of the invoices gets back the documents and the decisions, but not the readings
and moves on which the clerks decided. A decision therefore applies again only once the records have the same
readings. Until something is entered again, its month gets no correction, which would take the amount back.
"""

import hashlib
from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import date
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace

from identity import files
from market import inventory
from market.billing.bills.key import BillingError, damaged_file
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.meter_weights import read_weights, weights_in, with_next_tenants
from market.billing.invoicing.numbering import INVOICES_FOLDER, last_number, state_format
from market.corrections.amounts.late_amounts import LateCorrection, LateState, RestoredDecision
from market.office.invoice_runs.report import ask_for_run
from market.readings.day_readings import readings_of
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.messages import Message

DECISIONS: Final = "decisions.json"

FIRST_FORMAT: Final = 10
"""The first format of the invoice folder that has the decisions."""

LOST_CHANGES: Final = Message(
    "a clerk has decided on readings or a move that the restore has lost; enter them again"
)


class Decision(msgspec.Struct, frozen=True, kw_only=True):
    """A late correction as a clerk's last decision has left it.

    Fields
    ------
    readings : the digest of the readings on which the clerk decided
    after_number : the number of the last document at that time
    """

    correction: LateCorrection
    readings: str
    after_number: int


def read_decisions(folder: Path) -> list[Decision]:
    """Return the decisions in a folder of invoices. May raise `BillingError`."""
    file = folder / DECISIONS
    try:
        return msgspec.json.decode(file.read_bytes(), type=list[Decision])
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return []
    except msgspec.DecodeError as error:
        raise damaged_file(file, error) from error


def has_decisions(folder: Path) -> bool:
    """Tell whether a folder of invoices was written by a release that keeps the decisions there."""
    version: int = INVOICES_FOLDER.require(folder).get("format", 0)
    return version >= FIRST_FORMAT


def store_decisions(
    town: Town, records: Records, pairs: Sequence[tuple[LateCorrection, LateCorrection]]
) -> bool:
    """Replace each pair's first item with the decided one; store nothing and return False if any has changed.

    The caller holds the lock of the invoice folder.
    """
    decided = [new for _, new in pairs]
    number = last_number(town.invoices)
    decisions = [
        Decision(correction=each, readings=digest, after_number=number)
        for each, digest in zip(decided, _digests(town, records, decided), strict=True)
    ]
    with records.transaction() as transaction:
        stored = {month: transaction.late_corrections(month) for month in {each.month for each in decided}}
        if any(stored[old.month].get(old.home) != old for old, _ in pairs):
            return False
        transaction.put_late_corrections(decided)
        # Within the transaction, so that the records never have a decision that the folder lacks.
        _add_to_folder(town.invoices, decisions)
    return True


def restore_decisions(
    town: Town, records: Records, copied: Sequence[Decision], invoices: Iterable[IssuedInvoice]
) -> list[str]:
    """Give restored records the decisions that they lack; return the homes whose changes are lost.

    `copied` and `invoices` are the decisions and the new documents in a copy of the invoice folder.
    """
    decisions = _add_to_folder(town.invoices, copied) if copied else read_decisions(town.invoices)
    corrected = {
        (each.home, day.replace(day=1)): each.number for each in invoices for day in each.late_days or ()
    }
    with records.transaction() as transaction:
        homes = transaction.households()
        months = {each.correction.month for each in decisions}
        stored = {month: transaction.late_corrections(month) for month in months}
        for decision in decisions:
            home, month = decision.correction.home, decision.correction.month
            if home not in homes and (town.keys / home).exists():  # it is erased
                continue
            old = stored[month].get(home, LateCorrection(home=home, month=month))
            is_invoiced = corrected.get((home, month), 0) > decision.after_number
            is_outdated = is_invoiced and old.state is LateState.CONFIRMED
            if old.decisions < decision.correction.decisions or is_outdated:
                transaction.put_late_corrections([_restored(old, decision, is_invoiced=is_invoiced)])
    apply_restored_decisions(town, records)
    return sorted({each.home for each in records.open_corrections() if each.lacks_changes})


def _restored(old: LateCorrection, decision: Decision, *, is_invoiced: bool) -> LateCorrection:
    decided = decision.correction
    restored = RestoredDecision(
        state=LateState.DONE if is_invoiced else decided.state,
        amounts=decided.amounts,
        changes=decided.changes,
        readings=decision.readings,
    )
    waiting = replace(
        decided,
        days=tuple(sorted({*old.days, *decided.days})),
        changes=max(old.changes, decided.changes - 1),  # one import may repeat several lost ones
        state=LateState.WAITING,
        amounts=None,
        restored=restored,
    )
    return replace(waiting, is_never_invoiced=False).with_problem(
        LOST_CHANGES if waiting.lacks_changes else ""
    )


def apply_restored_decisions(town: Town, records: Records) -> None:
    """Apply each restored decision whose readings are again those on which it was made."""
    waiting = [each for each in records.open_corrections() if each.restored]
    if not waiting:
        return
    pairs = []
    for old, digest in zip(waiting, _digests(town, records, waiting), strict=True):
        if old.restored and old.restored.readings == digest:
            state, amounts = old.restored.state, old.restored.amounts
            pairs.append((old, replace(old, state=state, amounts=amounts, restored=None).with_problem("")))
    if pairs:
        ask_for_run(town)
        records.replace_corrections(pairs)


def _add_to_folder(folder: Path, decisions: Iterable[Decision]) -> list[Decision]:
    """Store the last decision on each home's month, and return them all."""
    in_order = sorted([*read_decisions(folder), *decisions], key=lambda each: each.correction.decisions)
    last = {(each.correction.month, each.correction.home): each for each in in_order}
    kept = [last[key] for key in sorted(last)]
    state_format(folder)
    inventory.write(folder / DECISIONS, msgspec.json.encode(kept), mode=files.PRIVATE)
    return kept


def _digests(town: Town, records: Records, corrections: Sequence[LateCorrection]) -> list[str]:
    """Return a digest of each correction's readings, including those of the meters that its home pays for."""
    homes = {each.home: each for each in records.households()}
    paid_meters = defaultdict[tuple[str, date], list[str]](list)
    for month in {each.month for each in corrections}:
        for meter, weights in sorted(weights_in(read_weights(town.invoices), month).items()):
            for payer in with_next_tenants(weights, list(homes.values())):
                paid_meters[payer, month].append(meter)
    digests = [hashlib.sha256() for _ in corrections]
    for day in sorted({day for each in corrections for day in each.days}):
        wanted = [
            (digest, homes[name])
            for each, digest in zip(corrections, digests, strict=True)
            for name in (each.home, *paid_meters[each.home, each.month])
            if day in each.days and name in homes and homes[name].takes_part(day)
        ]
        known = readings_of(town, records, day, homes=[household for _, household in wanted]).known
        for digest, household in wanted:
            reading = known.get(household.home)
            registers = reading and (reading.net_wh, reading.two_way_or_zero_wh)
            digest.update(msgspec.json.encode((day, household.home, registers)))
    return [each.hexdigest() for each in digests]
