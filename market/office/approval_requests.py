"""The stored requests that wait for a second person. Each step is also an entry in the change log."""

import time

import msgspec

from market.office.approval_actions import Action, Preview, kind_of
from market.office.change_log import differences
from market.town.records import Records
from market.town.records.change_log import ChangeAuthor, ChangeSubject, LoggedChange
from market.units import money


class ApprovalRequest(msgspec.Struct, frozen=True, kw_only=True):
    """An action that waits for a second person.

    Fields
    ------
    number : that of the request's entry in the change log
    digest : of the preview when the request was made
    confirmed_by : a person who has approved payouts, but has also made some of the changes behind them
    """

    number: int
    at_s: int
    by: ChangeAuthor
    action: Action
    cents: int
    digest: str
    confirmed_by: ChangeAuthor | msgspec.UnsetType = msgspec.UNSET


def waiting_requests(records: Records) -> list[ApprovalRequest]:
    """Return the requests that wait, the oldest first."""
    with records.change_log() as log:
        return [msgspec.json.decode(each, type=ApprovalRequest) for each in log.requests()]


def store_request(records: Records, by: ChangeAuthor, action: Action, preview: Preview) -> int:
    """Store a request, unless the same one waits already; return its number."""
    homes = {each.home for each in preview.lines}
    home = homes.pop() if len(homes) == 1 else ""  # so that an erasure removes the clerk's text
    with records.transaction() as transaction:
        log = transaction.log
        for pending in (msgspec.json.decode(each, type=ApprovalRequest) for each in log.requests()):
            if (pending.action, pending.digest, pending.by) == (action, preview.digest, by):  # a second click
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


def confirm_request(records: Records, by: ChangeAuthor, request: ApprovalRequest) -> None:
    """Store the first of two approvals, unless the request has ended."""
    confirmed = msgspec.structs.replace(request, confirmed_by=by)
    with records.transaction() as transaction:
        if transaction.log.remove_request(request.number):
            transaction.log.add_request(request.number, "", msgspec.json.encode(confirmed))
            transaction.log.add([_decision(by, request, "confirmed")])


def _decision(by: ChangeAuthor, request: ApprovalRequest, decision: str) -> LoggedChange:
    texts = {"request": f"{request.number} {kind_of(request.action)}", "decision": decision}
    return _entry(by, ChangeSubject.DECISION, texts | {"amount": money(request.cents)})


def _entry(by: ChangeAuthor, subject: ChangeSubject, texts: dict[str, str], home: str = "") -> LoggedChange:
    return LoggedChange(
        at_s=int(time.time()), by=by, subject=subject, home=home, fields=differences({}, texts)
    )
