"""Preview the actions that may need a second person's approval, and carry them out."""

from collections.abc import Iterable

import msgspec

from market.billing.invoicing.issued import IssuedInvoice
from market.corrections.decisions.correcting_prices import CorrectionPlan
from market.corrections.decisions.correction_effect import CorrectionEffect
from market.corrections.decisions.late_invoicing import decide
from market.office.approval_requests.guarded_actions import (
    Assignment,
    BankAction,
    Credit,
    DocumentAction,
    LateDecision,
    MarkPaid,
    Refund,
    WriteOff,
)
from market.office.approval_requests.payout_evidence import payouts_preview
from market.office.approval_requests.previews import Preview, PreviewLine
from market.office.bank.service import BankService
from market.office.changes.change_log import author_of
from market.office.invoice_runs.single_documents import DocumentService


async def run_bank_action(action: BankAction, desk: BankService, *, write: bool) -> Preview:
    """Return what an action at the bank does; with `write`, do it."""
    if isinstance(action, Refund):
        return await _refund(action, desk, write=write)
    if isinstance(action, Assignment):
        return await _assign(action, desk, write=write)
    if isinstance(action, WriteOff):
        return await _write_off(action, desk, write=write)
    return await _mark_paid(action, desk, write=write)


def run_document_action(action: DocumentAction, desk: DocumentService, *, write: bool) -> Preview:
    """Return what a credit, a cancellation or a decision on late corrections does; with `write`, do it."""
    if isinstance(action, LateDecision):
        return decide(desk.town, desk.records, action, author_of(desk.by), write=write)
    if isinstance(action, Credit):
        new = desk.charge(**msgspec.structs.asdict(action), write=write)
        return _preview_of(new, action.invoice, note=action.text)
    return _preview_of(desk.cancel(action.invoice, write=write), action.invoice)


def correction_preview(plan: CorrectionPlan, effect: CorrectionEffect) -> Preview:
    """Return the preview of a corrected price, with the difference for each customer."""
    it = plan.correction
    price = " ".join(filter(None, (it.tariff, it.key.part, it.key.name, it.key.times, it.key.field)))
    wrong = ", ".join(map(str, plan.wrong))
    return Preview(
        lines=[PreviewLine(home=e.home, cents=e.after_cents - e.before_cents) for e in effect.changed],
        note=f"{price}: {wrong} → {it.price}, {it.valid_from} \N{EN DASH} {it.valid_until}",
        is_sample=effect.computed < effect.homes,
    )


async def _refund(action: Refund, desk: BankService, *, write: bool) -> Preview:
    payments = desk.refunds(action.invoices, anyway=action.anyway)
    preview = payouts_preview(desk.town, desk.records, payments)
    if write:
        await desk.order(action.invoices, is_debit=False, anyway=action.anyway, write=True)
    return preview


async def _assign(action: Assignment, desk: BankService, *, write: bool) -> Preview:
    found = await desk.assign(action.movement_id, action.invoices, book=write)
    [movement] = found.lines
    homes = {item.number: item.home for item in found.items}
    lines = [
        PreviewLine(home=homes[number], invoice=number, cents=cents)
        for number, cents in movement.shares.items()
    ]
    details = (str(movement.day), movement.name, movement.iban, movement.text)
    return Preview(lines=lines, note=", ".join(filter(None, details)))


async def _write_off(action: WriteOff, desk: BankService, *, write: bool) -> Preview:
    found = await desk.write_off(action.invoices, action.note, book=write)
    waived = (each for each in found.items if each.written_off_cents)
    lines = [PreviewLine(home=e.home, invoice=e.number, cents=e.written_off_cents) for e in waived]
    return Preview(lines=lines, note=action.note)


async def _mark_paid(action: MarkPaid, desk: BankService, *, write: bool) -> Preview:
    found = await desk.settle(action.invoices, action.note, book=write)
    homes = {each.number: each.home for each in found.items}
    shares = (share for each in found.lines for share in each.shares.items())
    lines = [PreviewLine(home=homes[number], invoice=number, cents=cents) for number, cents in shares]
    return Preview(lines=lines, note=action.note)


def _preview_of(new: Iterable[IssuedInvoice], invoice: int | None, note: str = "") -> Preview:
    lines = [
        PreviewLine(home=e.home, invoice=invoice, iban=e.customer.iban, cents=e.asked_cents) for e in new
    ]
    return Preview(lines=lines, note=note)
