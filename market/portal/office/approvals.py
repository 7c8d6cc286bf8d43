"""The page Approvals: payouts, credits and other requests that wait for a second person."""

from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import BillingError
from market.office.approval_requests.guarded_actions import (
    BankAction,
    ChangedWeights,
    DocumentAction,
    JoinAccounts,
    NewBankAccount,
    Payouts,
    has_amount,
    kind_of,
)
from market.office.approval_requests.previews import Preview
from market.office.approval_requests.store import ApprovalNeeded, ApprovalRequest, waiting_requests
from market.office.approvals.service import ApprovalService, is_own, needs_two_more
from market.office.changes.change_log import differences
from market.office.customers.customer_cells import cells_of
from market.office.customers.lookup import customer_of
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_author, the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.language import gettext
from market.portal.office.message_words import answer_text
from market.portal.people.access import PermissionMissing
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.storage.records.change_log import FieldChange
from market.users import permissions
from market.users.user_accounts import Account, Role
from market.users.user_list import PortalUser, confirm_colleague, may_confirm, portal_user

bp = Blueprint("approvals", __name__)
bp.add_app_template_global(has_amount)

SHOWN: Final = 200
"""Rows of each table in a request's preview; the JSON has all."""


class Approvals(msgspec.Struct, frozen=True, kw_only=True):
    """The requests that the account's permissions cover, the oldest first, and the accounts to confirm."""

    requests: list[ApprovalRequest]
    colleagues: list[PortalUser]


class ApprovalPage(msgspec.Struct, frozen=True, kw_only=True):
    """A request with its preview, or with the `problem` that prevents its approval."""

    request: ApprovalRequest
    preview: Preview | None = None
    problem: str = ""


@bp.get("/office/approvals", endpoint="show")
@bp.get("/office/approvals.json", endpoint="as_json")
def approvals() -> PageResponse[Approvals]:
    """List the requests that wait for a second person."""
    colleagues = colleagues_to_confirm()
    figures = Approvals(requests=requests_of_account(), colleagues=list(map(portal_user, colleagues)))
    serials = {each.name: each.sessions for each in colleagues}
    return show("approvals.html", figures, kind_of=kind_of, serials=serials)


@bp.post("/office/approvals/colleague")
def confirm() -> ResponseReturnValue:
    """Confirm that the invited account `user` with the page's `serial` belongs to a colleague."""
    require_confirmed()
    require_password()
    portal = the_portal()
    account = portal.accounts.account(request.form.get("user", ""))
    if account is None or account.role is not Role.STAFF:
        abort(404)
    # The inviter may have given the name to another account since the page was shown.
    if request.form.get("serial", type=int) != account.sessions:
        raise ConsoleError(gettext("This account has changed. Ask the new colleague again."), 409)
    confirm_colleague(portal.accounts, portal.records, account, the_author())
    return redirect(url_for(".show", done="confirmed"), 303)


def colleagues_to_confirm() -> list[Account]:
    """Return the invited staff accounts that the user may confirm."""
    if the_account().unconfirmed_inviter:
        return []
    return [each for each in the_portal().accounts.of_home("") if may_confirm(the_author(), each)]


def require_confirmed() -> None:
    """Raise `ConsoleError` if the user's account still waits for its confirmation."""
    if the_account().unconfirmed_inviter:
        raise ConsoleError(gettext("Your account can approve and invite once it has been confirmed."), 403)


def requests_of_account() -> list[ApprovalRequest]:
    """Return the waiting requests that the account's permissions cover, the oldest first."""
    held = the_account().permissions
    return [each for each in waiting_requests(the_portal().records) if _need(each).is_met_by(held)]


@bp.get("/office/approvals/<int:number>", endpoint="review")
@bp.get("/office/approvals/<int:number>.json", endpoint="review_as_json")
def review(number: int) -> PageResponse[ApprovalPage]:
    """Show what a request would do."""
    waiting = _waiting(number)
    try:
        figures = ApprovalPage(request=waiting, preview=approval_desk().preview(waiting))
    except BillingError as error:
        figures = ApprovalPage(request=waiting, problem=answer_text(error))
    if preview := figures.preview:
        note_visits({change.home for change in preview.changes or ()} - {""}, CUSTOMER)
    return show(
        "approval.html",
        figures,
        shown=SHOWN,
        kind=kind_of(waiting.action),
        bank_fields=_bank_fields(waiting.action) if isinstance(waiting.action, NewBankAccount) else (),
        is_own=is_own(the_portal().records, the_author(), waiting),
        needs_two=needs_two_more(the_portal().town, waiting),
        last={line.home: line for line in (preview and preview.last) or ()},
    )


@bp.post("/office/approvals/<int:number>")
def decide(number: int) -> ResponseReturnValue:
    """Carry out a request if `decision` is `approved`, or end it if that is `rejected`."""
    waiting = _waiting(number)
    desk = approval_desk()
    decision = request.form.get("decision", "")
    if decision not in ("approved", "rejected"):
        abort(400)
    if decision == "approved":
        require_confirmed()
    try:
        if decision == "rejected":
            desk.reject(waiting)
        elif not desk.approve(waiting):
            return redirect(url_for(".review", number=number), 303)
    except BillingError as error:
        raise ConsoleError(answer_text(error), 409) from None
    return redirect(url_for(".show", done=decision, kind=kind_of(waiting.action)), 303)


def show_request(needed: ApprovalNeeded) -> ResponseReturnValue:
    """Lead a clerk whose action needs approval to the new request."""
    return redirect(url_for("office.approvals.review", number=needed.number), 303)


def approval_desk() -> ApprovalService:
    """Return the desk at which the signed-in account asks for approvals, and gives them."""
    portal = the_portal()
    town = portal.town
    now_s = int(portal.now_s())
    return ApprovalService(town, portal.records, portal.ledger, portal.today(), now_s, the_author())


@bp.app_template_global()
def request_kinds() -> dict[str, str]:
    """Return the display name of each kind of request."""
    return {
        "payouts": gettext("Payouts above the limit"),
        "assignment": gettext("Assignment of a payment"),
        "join-accounts": gettext("Joining of accounts"),
        "refund": gettext("Refund"),
        "write-off": gettext("Write off"),
        "mark-paid": gettext("Mark as paid"),
        "credit": gettext("Other credit"),
        "cancellation": gettext("Cancellation"),
        "late-corrections": gettext("Late corrections"),
        "settled-corrections": gettext("Late corrections that are settled already"),
        "corrected-price": gettext("Corrected price"),
        "member-prices": gettext("Members' prices of invoiced months"),
        "bank-account": gettext("New bank account"),
        "meter-weights": gettext("Weights of invoiced months"),
    }


def _bank_fields(action: NewBankAccount) -> tuple[FieldChange, ...]:
    """Return what a family's request would change; the family sees this as a visit."""
    note_visits([action.home], CUSTOMER)
    before = cells_of(customer_of(the_portal().town, the_portal().records, action.home))
    return differences(before, before | action.cells)


def _waiting(number: int) -> ApprovalRequest:
    found = next((each for each in waiting_requests(the_portal().records) if each.number == number), None)
    if found is None:
        raise ConsoleError(gettext("This request has been approved or rejected already."), 404)
    if not _need(found).is_met_by(the_account().permissions):
        raise PermissionMissing(_need(found))
    return found


def _need(waiting: ApprovalRequest) -> permissions.Need:
    """Return the permission to decide on a request, which is the one that it takes to make it."""
    if isinstance(waiting.action, BankAction | Payouts | JoinAccounts | NewBankAccount):
        return permissions.PAYMENTS
    return (
        permissions.BILLING
        if isinstance(waiting.action, DocumentAction | ChangedWeights)
        else permissions.PRICES
    )
