"""The stored requests that wait for a second person. Each step is also an entry in the change log."""

import time

import msgspec

from market.office.approval_requests.guarded_actions import Action, MemberPrices, Payouts, Refund, kind_of
from market.office.approval_requests.previews import Preview
from market.office.changes.change_log import differences
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeLog, ChangeSubject, LoggedChange
from market.units import money
from wattloom.errors import WattloomError
from wattloom.messages import Message


class ApprovalNeeded(WattloomError):
    """An action has not been carried out, and waits as the request `number`."""

    def __init__(self, town: Town, number: int) -> None:
        super().__init__(
            Message(
                "nothing is booked yet, because a second person must approve this amount; a colleague can do "
                "that in the console, or with `wattloom market approvals %(folder)s %(number)s --approve`",
                folder=town.path,
                number=number,
            )
        )
        self.number = number


class ApprovalRequest(msgspec.Struct, frozen=True, kw_only=True):
    """An action that waits for a second person.

    Fields
    ------
    number : that of the request's entry in the change log
    digest : of the preview when the request was made
    confirmed_by : the first of the two people who must approve payouts
    format : 1 for a request of release 0.6.0 or earlier
    """

    number: int
    at_s: int
    by: ChangeAuthor
    action: Action
    cents: int
    digest: str
    confirmed_by: ChangeAuthor | msgspec.UnsetType = msgspec.UNSET
    format: int = 1


def waiting_requests(records: Records) -> list[ApprovalRequest]:
    """Return the requests that wait, the oldest first."""
    with records.change_log() as log:
        return _requests(log)


def awaiting_approval(records: Records) -> set[int]:
    """Return the invoices whose refund or payout waits for a second person."""
    actions = (request.action for request in waiting_requests(records))
    return {
        number for action in actions if isinstance(action, Refund | Payouts) for number in action.invoices
    }


def is_unchanged(log: ChangeLog, request: ApprovalRequest, preview: Preview) -> bool:
    """Tell whether a request still has the amounts and the IBANs with which it was made."""
    if request.digest == preview.digest:
        return True
    if request.format > 1 or not isinstance(request.action, Payouts | Refund):
        return False
    # The digest of release 0.6.0 included a selection of changes, and cannot be computed again.
    homes = {line.home for line in preview.lines}
    since = [entry for entry in log.entries(after=request.number) if entry.home in homes]
    has_new_iban = any(field.column == "iban" for entry in since for field in entry.fields)
    return request.cents == preview.cents and not has_new_iban


def store_request(records: Records, by: ChangeAuthor, action: Action, preview: Preview) -> int:
    """Store a request, unless the same one waits already; return its number."""
    homes = {each.home for each in preview.lines}
    home = homes.pop() if len(homes) == 1 else ""  # so that an erasure removes the clerk's text
    with records.transaction() as transaction:
        log = transaction.log
        for pending in _requests(log):
            if (pending.action, pending.by) == (action, by) and is_unchanged(log, pending, preview):
                return pending.number
        texts = {"request": kind_of(action), "amount": money(preview.cents)}
        [entry] = log.add([_entry(by, ChangeSubject.REQUEST, texts, home)])
        request = ApprovalRequest(
            number=entry.number,
            at_s=entry.at_s,
            by=by,
            action=action,
            cents=preview.cents,
            digest=preview.digest,
            format=2,
        )
        log.add_request(entry.number, home, msgspec.json.encode(request))
    return entry.number


def close_request(records: Records, by: ChangeAuthor, request: ApprovalRequest, decision: str) -> bool:
    """Remove a request, and log the decision. Of two people who decide at once, one gets False."""
    with records.transaction() as transaction:
        was_waiting = transaction.log.remove_request(request.number)
        if was_waiting:
            transaction.log.add([_decision(by, request, decision)])
    return was_waiting


def reject_imports_of(records: Records, by: ChangeAuthor, home: str) -> None:
    """End the waiting imports that have a home's data, which its erasure must not leave behind."""
    for request in waiting_requests(records):
        if isinstance(request.action, MemberPrices) and home in request.action.homes:
            close_request(records, by, request, "outdated")


def confirm_request(records: Records, by: ChangeAuthor, request: ApprovalRequest) -> bool:
    """Store the first of two approvals; return False if the request has changed or ended meanwhile."""
    confirmed = msgspec.structs.replace(request, confirmed_by=by)
    with records.transaction() as transaction:
        log = transaction.log
        if request not in _requests(log):
            return False
        log.remove_request(request.number)
        log.add_request(request.number, "", msgspec.json.encode(confirmed))
        log.add([_decision(by, request, "confirmed")])
    return True


def _requests(log: ChangeLog) -> list[ApprovalRequest]:
    return [msgspec.json.decode(each, type=ApprovalRequest) for each in log.requests()]


def _decision(by: ChangeAuthor, request: ApprovalRequest, decision: str) -> LoggedChange:
    texts = {"request": f"{request.number} {kind_of(request.action)}", "decision": decision}
    return _entry(by, ChangeSubject.DECISION, texts | {"amount": money(request.cents)})


def _entry(by: ChangeAuthor, subject: ChangeSubject, texts: dict[str, str], home: str = "") -> LoggedChange:
    return LoggedChange(
        at_s=int(time.time()), by=by, subject=subject, home=home, fields=differences({}, texts)
    )
