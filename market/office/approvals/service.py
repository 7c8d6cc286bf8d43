"""Two-person rule for money: above the market's limit, an action waits until a second person approves it.

Pages and commands work at the guarded desks of this module. These store a request in place of an action that
needs approval, with the digest of its preview. The approval previews the action again, and carries it out
only if the digest is the same. `billing.bank.payout_limit` checks bank files, and `second_person` new IBANs.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import date
from decimal import Decimal

from market.billing.bank.account import balance_of
from market.billing.bank.open_books import open_books
from market.billing.bank.pain import Instruction
from market.billing.bills.key import BillingError
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import writing
from market.corrections.decisions.correcting_prices import CorrectionPlan, plan_correction, save_correction
from market.corrections.decisions.correction_effect import correction_effect
from market.corrections.decisions.late_invoicing import HAS_CHANGED
from market.endpoint import Endpoint, LedgerClient
from market.office.approval_requests.guarded_actions import (
    Action,
    Assignment,
    BankAction,
    Cancellation,
    ChangedTerms,
    CorrectedPrice,
    Credit,
    DocumentAction,
    JoinAccounts,
    LateDecision,
    MarkPaid,
    NewBankAccount,
    Payouts,
    Refund,
    WriteOff,
)
from market.office.approval_requests.payout_evidence import payout_lines, payouts_preview
from market.office.approval_requests.payout_requests import held_payouts
from market.office.approval_requests.previews import Preview, PreviewLine
from market.office.approval_requests.store import (
    ApprovalNeeded,
    ApprovalRequest,
    close_request,
    confirm_request,
    is_unchanged,
    store_request,
    waiting_requests,
)
from market.office.approvals.changed_terms import run_changed_terms
from market.office.approvals.execution import correction_preview, run_bank_action, run_document_action
from market.office.bank.accounts import join
from market.office.bank.bank_files import as_bank, write_ready
from market.office.bank.service import TIMEOUT_S, BankService, BookingResult, LaterOrders
from market.office.cells import BadCells, Cells
from market.office.changes.change_log import author_of
from market.office.customers.lookup import payout_limit_of
from market.office.customers.second_person import (
    Authorship,
    approval_limit_cents,
    has_four_eyes,
    payout_approvers,
)
from market.office.invoice_runs.single_documents import DocumentService
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeWay


class ApprovalRefused(BillingError):
    """A request cannot be approved."""


def _hold(town: Town, records: Records, by: ChangeAuthor, action: Action, preview: Preview) -> None:
    """Store a request and raise `ApprovalNeeded` if the action exceeds the limit, or may do so."""
    if preview.cents > (approval_limit_cents(town) or 0) or preview.is_sample:
        raise ApprovalNeeded(town, store_request(records, by, action, preview))


def hold_join(town: Town, records: Records, by: ChangeAuthor, homes: Sequence[str], *, anyway: bool) -> None:
    """Raise `ApprovalNeeded` in a market with a limit, because a joined account has no upper amount."""
    if has_four_eyes(town):
        action = JoinAccounts(homes=list(homes), anyway=anyway)
        raise ApprovalNeeded(town, store_request(records, by, action, _join_preview(town, records, action)))


def _join_preview(town: Town, records: Records, action: JoinAccounts) -> Preview:
    """Return the present balance of each account, and name all homes that would share the new one."""
    join(town, records, action.homes, separate=False, anyway=action.anyway, save=False)
    books = open_books(town.invoices)
    accounts = {books.account_of(home): home for home in action.homes}
    lines = [
        PreviewLine(home=home, cents=balance_of(books, account).balance_cents)
        for account, home in accounts.items()
    ]
    homes = {home for account in accounts for home in books.terms.homes_of(account)}
    return Preview(lines=lines, note=", ".join(sorted(homes)))


def is_own(records: Records, person: ChangeAuthor, request: ApprovalRequest) -> bool:
    """Tell whether a person has made a request, or has given its first approval."""
    if request.confirmed_by and person.is_same_person(request.confirmed_by):
        return True
    with records.change_log() as log:
        return Authorship(log).is_own(person, request.by, request.number)


def needs_two_more(town: Town, request: ApprovalRequest) -> bool:
    """Tell whether a request pays money out, and nobody has approved it yet.

    Whoever asks for a refund approves it by that. An approval ends when its account is removed or loses the
    permission, because the same person could otherwise return under a new name, and approve again.
    """
    if not isinstance(request.action, Payouts | Refund):
        return False
    first = request.confirmed_by or request.by
    if first.way is ChangeWay.COMMAND:
        return False
    return not first.person or first.name not in {account.name for account in payout_approvers(town)}


class GuardedBankDesk(BankService):
    """A `BankService` that raises `ApprovalNeeded` in place of work above the limit."""

    async def assign(self, movement_id: str, numbers: Sequence[int], *, book: bool) -> BookingResult:
        """Assign a bank movement to invoices, unless that needs approval."""
        if book:
            await self._hold(Assignment(movement_id=movement_id, invoices=list(numbers)))
        return await super().assign(movement_id, numbers, book=book)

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
        limit = payout_limit_of(self.town)
        if limit is not None and write and not is_debit:
            payments = self.refunds(numbers, anyway=anyway)
            if limit.held(payments):
                action = Refund(invoices=list(numbers), anyway=anyway)
                preview = Preview(lines=payout_lines(payments))
                number = store_request(self.records, author_of(self.by), action, preview)
                raise ApprovalNeeded(self.town, number)
        return await super().order(numbers, is_debit=is_debit, anyway=anyway, write=write)

    async def _hold(self, action: BankAction) -> None:
        if has_four_eyes(self.town):
            preview = await run_bank_action(action, self, write=False)
            _hold(self.town, self.records, author_of(self.by), action, preview)


class GuardedDocumentDesk(DocumentService):
    """A `DocumentService` that raises `ApprovalNeeded` in place of a credit above the limit."""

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

    def decide_late(self, action: LateDecision, digest: str) -> None:
        """Confirm or settle late corrections whose preview has this `digest`, unless that needs approval."""
        with writing(self.town.invoices, patience_s=TIMEOUT_S):  # a run would otherwise work on older states
            preview = run_document_action(action, self, write=False)
            if preview.digest != digest:
                raise BillingError(HAS_CHANGED)
            if has_four_eyes(self.town):
                _hold(self.town, self.records, author_of(self.by), action, preview)
            run_document_action(action, self, write=True)

    def _hold(self, action: DocumentAction) -> None:
        if has_four_eyes(self.town):
            preview = run_document_action(action, self, write=False)
            if any(each.cents < 0 for each in preview.lines):
                _hold(self.town, self.records, author_of(self.by), action, preview)


@dataclass(frozen=True, slots=True)
class ApprovalService:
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
        if has_four_eyes(self.town):
            action = CorrectedPrice(cells={k: v for k, v in cells.items() if k != "digest"})
            plan, preview = self._plan(action)
            if plan.digest == digest:  # otherwise `save_correction` refuses it
                _hold(self.town, self.records, self.by, action, preview)

    def preview(self, request: ApprovalRequest) -> Preview:
        """Return what a request does; raise `ApprovalRefused` if that has changed since it was made."""
        action = request.action
        if isinstance(action, CorrectedPrice):
            return self._unchanged(request, self._replan(action)[1])
        if isinstance(action, Payouts):
            return self._unchanged(request, payouts_preview(self.town, self.records, self._payouts(action)))
        if isinstance(action, JoinAccounts):
            return self._unchanged(request, _join_preview(self.town, self.records, action))
        if isinstance(action, ChangedTerms):
            return self._unchanged(request, self._change_terms(request, action, write=False))
        if isinstance(action, DocumentAction):
            return self._unchanged(request, run_document_action(action, self._documents(), write=False))
        found = as_bank(
            self.town, self.ledger(), lambda bank: run_bank_action(action, self._bank(bank), write=False)
        )
        return self._unchanged(request, found)

    def approve(self, request: ApprovalRequest) -> bool:
        """Carry out a request exactly as it was previewed; return False if it needs a further person."""
        if self.by.way is ChangeWay.TOKEN or is_own(self.records, self.by, request):
            raise ApprovalRefused("This is your own request. Ask a colleague to approve it.")
        if needs_two_more(self.town, request):
            return self._approve_first(request)
        action = request.action
        if isinstance(action, Payouts):
            self._pay_out(request, action)
        elif isinstance(action, CorrectedPrice):
            self._correct_price(request, action)
        elif isinstance(action, JoinAccounts):
            self.preview(request)
            self._close(request, "approved")
            join(
                self.town,
                self.records,
                action.homes,
                separate=False,
                anyway=action.anyway,
                save=True,
                by=self.by,
            )
        elif isinstance(action, ChangedTerms):
            self.preview(request)
            self._close(request, "approved")
            self._change_terms(request, action, write=True)
        elif isinstance(action, DocumentAction):
            with writing(self.town.invoices, patience_s=TIMEOUT_S):
                self.preview(request)
                self._close(request, "approved")
                run_document_action(action, replace(self._documents(), has_lock=True), write=True)
        else:
            as_bank(self.town, self.ledger(), lambda bank: self._book(request, action, self._bank(bank)))
        return True

    def reject(self, request: ApprovalRequest) -> None:
        """End a request without carrying it out. Its author may do this too."""
        limit = payout_limit_of(self.town)
        if limit is not None and isinstance(request.action, Payouts):
            with writing(self.town.invoices, patience_s=TIMEOUT_S):
                limit.reject(request.action.invoices)
        self._close(request, "rejected")

    def _approve_first(self, request: ApprovalRequest) -> bool:
        """Store the first of two approvals, and return False, unless a colleague has just given it."""
        self.preview(request)
        if confirm_request(self.records, self.by, request):
            return False
        for current in waiting_requests(self.records):
            if current.number == request.number:
                return self.approve(current)
        raise ApprovalRefused("This request has been approved or rejected already.")

    def _pay_out(self, request: ApprovalRequest, action: Payouts) -> None:
        with writing(self.town.invoices, patience_s=TIMEOUT_S):
            self._approve_payouts(request, self._payouts(action))
        as_bank(
            self.town,
            self.ledger(),
            lambda bank: write_ready(self.town, self.records, bank, self.today, by=self._account),
        )

    def _approve_payouts(self, request: ApprovalRequest, payments: Sequence[Instruction]) -> None:
        """Store the second approval, under the lock. If the file fails, the next run writes it."""
        self._unchanged(request, Preview(lines=payout_lines(payments)))
        self._close(request, "approved")
        if (limit := payout_limit_of(self.town)) is not None:
            limit.approve(payments, request.number)

    def _payouts(self, action: Payouts) -> list[Instruction]:
        numbers = set(action.invoices)
        held = held_payouts(self.town, self.records, self.today)
        return [payment for payment in held if payment.invoice.number in numbers]

    async def _book(self, request: ApprovalRequest, action: BankAction, desk: BankService) -> None:
        async def check() -> None:
            if isinstance(action, Refund):
                self._approve_payouts(request, desk.refunds(action.invoices, anyway=action.anyway))
            else:
                self._unchanged(request, await run_bank_action(action, desk, write=False))
                self._close(request, "approved")

        await run_bank_action(action, replace(desk, before_writing=check), write=True)

    def _correct_price(self, request: ApprovalRequest, action: CorrectedPrice) -> None:
        plan, preview = self._replan(action)
        self._unchanged(request, preview)
        # The request may end afterwards, because a price cannot be corrected twice to the same value.
        if not save_correction(
            self.town, self.records, action.cells, self.today, digest=plan.digest, by=self.by
        ):
            raise _outdated()
        self._close(request, "approved")

    def _change_terms(self, request: ApprovalRequest, action: ChangedTerms, *, write: bool) -> Preview:
        """Change terms in the name of who has asked, so that this person cannot approve their new IBANs.

        A family's bank account is entered in the approver's name, because a clerk could hold a home's
        invitation. Payouts to it therefore wait for a second person, like those to any clerk's entry.
        """
        author = self.by if isinstance(action, NewBankAccount) else request.by
        try:
            return run_changed_terms(
                action,
                self.town,
                self.records,
                today=self.today,
                now_s=self.now_s,
                by=author,
                write=write,
            )
        except BadCells:
            raise _outdated() from None

    def _unchanged(self, request: ApprovalRequest, preview: Preview) -> Preview:
        with self.records.change_log() as log:
            if not is_unchanged(log, request, preview):
                raise _outdated()
        return preview

    def _close(self, request: ApprovalRequest, decision: str) -> None:
        if not close_request(self.records, self.by, request, decision):
            raise ApprovalRefused("This request has been approved or rejected already.")

    def _plan(self, action: CorrectedPrice) -> tuple[CorrectionPlan, Preview]:
        plan = plan_correction(self.town, self.records, action.cells, self.today)
        effect = correction_effect(self.town, self.records, plan, self.ledger, self.now_s)
        return plan, correction_preview(plan, effect)

    def _replan(self, action: CorrectedPrice) -> tuple[CorrectionPlan, Preview]:
        try:
            return self._plan(action)
        except BadCells:
            raise _outdated() from None

    def _documents(self) -> DocumentService:
        return DocumentService(self.town, self.records, self.today, self._account)

    def _bank(self, client: LedgerClient) -> BankService:
        return BankService(self.town, self.records, client, self.today, self._account)

    @property
    def _account(self) -> str:
        return self.by.name if self.by.way is ChangeWay.PORTAL else ""


def _outdated() -> ApprovalRefused:
    return ApprovalRefused(
        "Amounts or bank accounts have changed since this request. Reject it, and ask again."
    )
