"""Two-person rules: when they apply, and the approval of a new IBAN by someone who has not entered it.

The rules begin with the second staff account. Accounts are counted whatever their permissions, because an
administrator can change those. The console keeps two confirmed accounts, so only the operator lifts them.

Whoever invites a colleague sees the link, and could use it. Until somebody else has confirmed that account,
it therefore approves nothing, and its changes count as the inviter's own.
"""

import time
from collections import defaultdict
from collections.abc import Collection, Mapping
from typing import Final

import stdnum.iban
from sqlalchemy import column, func, select, table

from market.billing.bills.key import BillingError
from market.billing.customers import Customer
from market.office.cells import spelled_out
from market.storage.folder import Town
from market.storage.portal_settings import Permission
from market.storage.records import Records
from market.storage.records.change_log import (
    ChangeAuthor,
    ChangeLog,
    ChangeSubject,
    ChangeWay,
    FieldChange,
    LoggedChange,
)
from wattloom.databases import DatabaseUnusable, read_once

_ACCOUNTS: Final = table(
    "accounts", column("name"), column("role"), column("permissions"), column("invited_by")
)
_CONFIRMED_STAFF: Final = select(_ACCOUNTS.c.name, _ACCOUNTS.c.permissions).where(
    _ACCOUNTS.c.role == "staff", _ACCOUNTS.c.invited_by == ""
)
_STAFF_COUNT: Final = select(func.count()).where(_ACCOUNTS.c.role == "staff")
"""These read the portal's staff accounts; the service asks too, and it runs without the portal's code."""

USUAL_LIMIT: Final = 500
"""The amount above which two people are needed if the market states none, in whole units of the currency."""


class Authorship:
    """Tells whose own a logged change is. It reads the log, because an account may be gone by now."""

    def __init__(self, log: ChangeLog) -> None:
        subjects = (ChangeSubject.SIGN_IN, ChangeSubject.CONFIRMATION)
        self._entries = [each for each in reversed(log.entries(home="")) if each.subject in subjects]

    def is_own(self, person: ChangeAuthor, author: ChangeAuthor, number: int) -> bool:
        """Tell whether a person may be the `author` of the log's entry `number`."""
        inviter = self._unconfirmed_inviter(author, number)
        is_inviter = bool(inviter) and person.is_same_person(ChangeAuthor(ChangeWay.PORTAL, inviter))
        return is_inviter or person.is_same_person(author)

    def _unconfirmed_inviter(self, author: ChangeAuthor, number: int) -> str:
        inviter = ""
        label = staff_label(author.name)
        for entry in self._entries:
            texts = {field.column: field.after for field in entry.fields}
            if texts.get("user") != label:
                continue
            if entry.subject is ChangeSubject.SIGN_IN and entry.number > number:
                break  # a later account has got the same name
            inviter = texts.get("invited_by", "")  # a confirmation has none
        return inviter


def staff_label(name: str) -> str:
    """Return how the change log names a staff account."""
    return f"{spelled_out(name)} (staff)"


def payout_approvers(town: Town) -> list[ChangeAuthor]:
    """Return the staff accounts that may approve payouts. May raise `DatabaseUnusable`."""
    town.require_accounts()
    return [
        ChangeAuthor(ChangeWay.PORTAL, row.name)
        for row in read_once(town.accounts_url, _CONFIRMED_STAFF)
        if row.permissions is None or Permission.PAYMENTS in row.permissions.split()  # None stands for all
    ]


def is_needed(town: Town) -> bool:
    """Tell whether an IBAN that is entered now needs an approval; it does if staff cannot be counted."""
    try:
        town.require_accounts()
        return any(count >= 2 for (count,) in read_once(town.accounts_url, _STAFF_COUNT))
    except DatabaseUnusable:
        return True


def approval_limit_cents(town: Town) -> int | None:
    """Return the amount above which two people are needed; None if one person may work alone."""
    if (stated := town.settings.accounts.approval_above) is not None:
        return 100 * stated
    return 100 * USUAL_LIMIT if is_needed(town) else None


def has_four_eyes(town: Town) -> bool:
    """Tell whether large amounts need a second person."""
    return approval_limit_cents(town) is not None


def unapproved_ibans(town: Town, records: Records, in_file: Mapping[str, Customer]) -> dict[str, list[str]]:
    """Return the IBANs awaiting approval, by home; `in_file` are the customers in `customers.yaml`."""
    found: dict[str, list[str]] = defaultdict(list)
    with records.change_log() as log:
        # This comes first: an IBAN that somebody logs meanwhile is then in one of the two.
        seen = log.seen(ChangeSubject.CUSTOMER) if in_file and log.seen(ChangeSubject.UTILITY) else None
        for change in log.unapproved():
            found[change.home].append(change.unapproved_iban)
    not_logged = {
        home: iban
        for home, each in in_file.items()
        if seen is not None and (iban := stdnum.iban.compact(each.iban)) != seen.get(home, {}).get("iban", "")
    }
    for home, iban in not_logged.items() if not_logged and is_needed(town) else ():
        found[home].append(iban)
    return dict(found)


def waiting_for_approval(records: Records, customers: Mapping[str, Customer]) -> list[LoggedChange]:
    """Return the change log entries of current IBANs that still need approval, oldest first."""
    with records.change_log() as log:
        present = {
            each.home: each
            for each in log.unapproved()
            if each.home in customers
            and stdnum.iban.compact(customers[each.home].iban) == each.unapproved_iban
        }
    return sorted(present.values(), key=lambda each: each.number)


def approve(records: Records, numbers: Collection[int], by: ChangeAuthor) -> list[LoggedChange]:
    """Approve the IBANs of these change log entries, all or none; return the new approval entries.

    Raises
    ------
    BillingError : an entry needs no approval, or is the approver's own
    """
    with records.transaction() as transaction:
        log, approvals = transaction.log, []
        waiting = {each.number: each for each in log.unapproved()}
        authorship = Authorship(log)
        for number in sorted(set(numbers)):
            if (entry := waiting.get(number)) is None:
                raise BillingError(
                    "change %(number)s: waits for no approval; look at the list again", number=number
                )
            if by.way is ChangeWay.TOKEN or authorship.is_own(by, entry.by, number):
                raise BillingError(
                    "change %(number)s: is your own; ask a colleague to approve it", number=number
                )
            log.mark_approved(entry)
            approvals.append(
                LoggedChange(
                    at_s=int(time.time()),
                    by=by,
                    subject=ChangeSubject.APPROVAL,
                    home=entry.home,
                    fields=(FieldChange("iban", "", entry.unapproved_iban),),
                )
            )
        return log.add(approvals)
