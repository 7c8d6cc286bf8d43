"""Two-person rule for money: above the market's limit, an action waits until a second person approves it.

Pages and commands work at the guarded desks of this module. These store a request in place of an action that
needs approval, with the digest of its preview. The approval previews the action again, and carries it out
only if the digest is the same. `second_person` has the rule for new IBANs.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal

import msgspec

from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import writing
from market.endpoint import Endpoint, LedgerClient
from market.office.approval_actions import (
    Action,
    BankAction,
    Cancellation,
    CorrectedPrice,
    Credit,
    DocumentAction,
    MarkPaid,
    Preview,
    Refund,
    WriteOff,
    correction_preview,
    kind_of,
)
from market.office.bank import PATIENCE_S, BankDesk, BookingResult, LaterOrders
from market.office.bank_files import as_bank
from market.office.cells import BadCells, Cells
from market.office.change_log import author_of, differences
from market.office.correction_effect import correction_effect
from market.office.invoice_runs.single_documents import DocumentDesk
from market.office.price_corrections import CorrectionPlan, plan_correction, save_correction
from market.town.folder import Town
from market.town.records import Records
from market.town.records.change_log import ChangeAuthor, ChangeSubject, ChangeWay, LoggedChange
from market.units import money
from wattloom.errors import WattloomError


class ApprovalRequest(msgspec.Struct, frozen=True, kw_only=True):
    """An action that waits for a second person.

    Fields
    ------
    number : that of the request's entry in the change log
    digest : of the preview when the request was made
    """

    number: int
    at_s: int
    by: ChangeAuthor
    action: Action
    cents: int
    digest: str


class ApprovalNeeded(WattloomError):
    """An action has not been carried out, and waits as the request `number`."""

    def __init__(self, town: Town, number: int) -> None:
        super().__init__(
            f"nothing is booked yet, because a second person must approve this amount; a colleague can do "
            f"that in the console, or with `wattloom market approvals {town.path} {number} --approve`"
        )
        self.number = number


class ApprovalRefused(BillingError):
    """A request cannot be approved; pages translate the sentence."""


def waiting_requests(records: Records) -> list[ApprovalRequest]:
    """Return the requests that wait, the oldest first."""
    with records.change_log() as log:
        return [msgspec.json.decode(each, type=ApprovalRequest) for each in log.requests()]


def _has_limit(town: Town) -> bool:
    return town.settings.accounts.approval_above is not None


def _hold(town: Town, records: Records, by: ChangeAuthor, action: Action, preview: Preview) -> None:
    """Store a request and raise `ApprovalNeeded` if the action exceeds the limit, or may do so."""
    if preview.cents <= 100 * (town.settings.accounts.approval_above or 0) and not preview.is_sample:
        return
    homes = {each.home for each in preview.lines}
    home = homes.pop() if len(homes) == 1 else ""  # so that an erasure removes the clerk's text
    with records.transaction() as transaction:
        log = transaction.log
        for each in (msgspec.json.decode(each, type=ApprovalRequest) for each in log.requests()):
            if (each.action, each.digest, each.by) == (action, preview.digest, by):  # a second click
                raise ApprovalNeeded(town, each.number)
        texts = {"request": kind_of(action), "amount": money(preview.cents)}
        [entry] = log.add([_entry(by, ChangeSubject.REQUEST, texts, home)])
        request = ApprovalRequest(
            number=entry.number,
            at_s=entry.at_s,
            by=by,
            action=action,
            cents=preview.cents,
            digest=preview.digest,
        )
        log.add_request(entry.number, home, msgspec.json.encode(request))
    raise ApprovalNeeded(town, entry.number)


def _entry(by: ChangeAuthor, subject: ChangeSubject, texts: dict[str, str], home: str = "") -> LoggedChange:
    return LoggedChange(
        at_s=int(time.time()), by=by, subject=subject, home=home, fields=differences({}, texts)
    )


class GuardedBankDesk(BankDesk):
    """A `BankDesk` that raises `ApprovalNeeded` in place of work above the limit."""

    async def settle(self, numbers: Sequence[int], note: str, *, book: bool) -> BookingResult:
        """Close invoices without the bank, unless that needs approval."""
        if book:
            await self._hold(MarkPaid(invoices=list(numbers), note=note))
        return await super().settle(numbers, note, book=book)

    async def write_off(
        self, numbers: Sequence[int], note: str, *, book: bool, undo: bool = False
    ) -> BookingResult:
        """Write invoices off, unless that needs approval."""
        if book and not undo:
            await self._hold(WriteOff(invoices=list(numbers), note=note))
        return await super().write_off(numbers, note, book=book, undo=undo)

    async def order(
        self, numbers: Sequence[int], *, is_debit: bool, anyway: bool, write: bool
    ) -> LaterOrders:
        """Write a bank file, unless it is a refund that needs approval."""
        if write and not is_debit:
            await self._hold(Refund(invoices=list(numbers), anyway=anyway))
        return await super().order(numbers, is_debit=is_debit, anyway=anyway, write=write)

    async def _hold(self, action: BankAction) -> None:
        if _has_limit(self.town):
            _hold(self.town, self.records, author_of(self.by), action, await action.run(self, write=False))


class GuardedDocumentDesk(DocumentDesk):
    """A `DocumentDesk` that raises `ApprovalNeeded` in place of a credit above the limit."""

    def charge(
        self,
        home: str,
        text: str,
        net_cents: int,
        *,
        vat_percent: Decimal | None = None,
        day: date | None = None,
        invoice: int | None = None,
        write: bool = False,
    ) -> list[IssuedInvoice]:
        """Charge or credit a home, unless it is a credit that needs approval."""
        if write:
            credit = Credit(
                home=home,
                text=text,
                net_cents=net_cents,
                vat_percent=vat_percent,
                day=day or self.today,
                invoice=invoice,
            )
            self._hold(credit)
        return super().charge(
            home, text, net_cents, vat_percent=vat_percent, day=day, invoice=invoice, write=write
        )

    def cancel(self, number: int, *, write: bool = False) -> list[IssuedInvoice]:
        """Cancel a document, unless that credits an amount that needs approval."""
        if write:
            self._hold(Cancellation(invoice=number))
        return super().cancel(number, write=write)

    def _hold(self, action: DocumentAction) -> None:
        if _has_limit(self.town):
            preview = action.run(self, write=False)
            if any(each.cents < 0 for each in preview.lines):
                _hold(self.town, self.records, author_of(self.by), action, preview)


@dataclass(frozen=True, slots=True)
class ApprovalDesk:
    """Previews, approves and rejects requests as the person `by`.

    Its methods raise `BillingError` for a refusal, and `ClientError` if the ledger is down.
    """

    town: Town
    records: Records
    ledger: Callable[[], Endpoint]
    today: date
    now_s: int
    by: ChangeAuthor

    def hold_correction(self, cells: Cells, digest: str) -> None:
        """Raise `ApprovalNeeded` if a corrected price, whose plan has this `digest`, exceeds the limit."""
        if _has_limit(self.town):
            action = CorrectedPrice(cells={k: v for k, v in cells.items() if k != "digest"})
            plan, preview = self._plan(action)
            if plan.digest == digest:  # otherwise `save_correction` refuses it
                _hold(self.town, self.records, self.by, action, preview)

    def preview(self, request: ApprovalRequest) -> Preview:
        """Return what a request does; raise `ApprovalRefused` if that has changed since it was made."""
        action = request.action
        if isinstance(action, CorrectedPrice):
            return _unchanged(request, self._replan(action)[1])
        if isinstance(action, DocumentAction):
            return _unchanged(request, action.run(self._documents(), write=False))
        found = as_bank(self.town, self.ledger(), lambda bank: action.run(self._bank(bank), write=False))
        return _unchanged(request, found)

    def approve(self, request: ApprovalRequest) -> None:
        """Carry out a colleague's request exactly as it was previewed, or change nothing."""
        if self.by.way is ChangeWay.TOKEN or self.by.is_same_person(request.by):
            raise ApprovalRefused("This is your own request. Ask a colleague to approve it.")
        action = request.action
        if isinstance(action, CorrectedPrice):
            self._correct_price(request, action)
        elif isinstance(action, DocumentAction):
            with writing(self.town.invoices, patience_s=PATIENCE_S):
                self.preview(request)
                self._close(request, "approved")
                action.run(replace(self._documents(), has_lock=True), write=True)
        else:
            as_bank(self.town, self.ledger(), lambda bank: self._book(request, action, self._bank(bank)))

    def reject(self, request: ApprovalRequest) -> None:
        """End a request without carrying it out. Its author may do this too."""
        self._close(request, "rejected")

    async def _book(self, request: ApprovalRequest, action: BankAction, desk: BankDesk) -> None:
        async def check() -> None:
            _unchanged(request, await action.run(desk, write=False))
            self._close(request, "approved")

        await action.run(replace(desk, before_writing=check), write=True)

    def _correct_price(self, request: ApprovalRequest, action: CorrectedPrice) -> None:
        plan, preview = self._replan(action)
        _unchanged(request, preview)
        # The request may end afterwards, because a price cannot be corrected twice to the same value.
        if not save_correction(
            self.town, self.records, action.cells, self.today, digest=plan.digest, by=self.by
        ):
            raise _outdated()
        self._close(request, "approved")

    def _close(self, request: ApprovalRequest, decision: str) -> None:
        """Remove a request, and log the decision. Of two people who decide at once, only one succeeds."""
        texts = {"request": f"{request.number} {kind_of(request.action)}", "decision": decision}
        with self.records.transaction() as transaction:
            if not transaction.log.remove_request(request.number):
                raise ApprovalRefused("This request has been approved or rejected already.")
            transaction.log.add(
                [_entry(self.by, ChangeSubject.DECISION, texts | {"amount": money(request.cents)})]
            )

    def _plan(self, action: CorrectedPrice) -> tuple[CorrectionPlan, Preview]:
        plan = plan_correction(self.town, self.records, action.cells, self.today)
        effect = correction_effect(self.town, self.records, plan, self.ledger, self.now_s)
        return plan, correction_preview(plan, effect)

    def _replan(self, action: CorrectedPrice) -> tuple[CorrectionPlan, Preview]:
        try:
            return self._plan(action)
        except BadCells:
            raise _outdated() from None

    def _documents(self) -> DocumentDesk:
        return DocumentDesk(self.town, self.records, self.today, self._account)

    def _bank(self, client: LedgerClient) -> BankDesk:
        return BankDesk(self.town, self.records, client, self.today, self._account)

    @property
    def _account(self) -> str:
        return self.by.name if self.by.way is ChangeWay.PORTAL else ""


def _unchanged(request: ApprovalRequest, preview: Preview) -> Preview:
    if preview.digest != request.digest:
        raise _outdated()
    return preview


def _outdated() -> ApprovalRefused:
    return ApprovalRefused(
        "Amounts or bank accounts have changed since this request. Reject it, and ask again."
    )
