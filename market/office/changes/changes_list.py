"""The view of the change log that the portal's page and the command show."""

import msgspec

from market.billing.bills.key import BillingError
from market.office.cells import Say
from market.office.changes.change_log import follow_files
from market.office.customers.lookup import account_holders
from market.office.customers.second_person import waiting_for_approval
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeLog, ChangeNotice, ChangeSubject, LoggedChange
from wattloom.messages import message_of

LAST_NUMBER = 2**63 - 1
"""The largest number that a database compares."""


class ChangesList(msgspec.Struct, frozen=True, kw_only=True):
    """One page of the change log, with the pending approvals and notices.

    Fields
    ------
    changes : the newest first
    unapproved : changes to an IBAN that gets no payout until a second person approves it, the oldest first
    notices : the notices that have not been sent yet, the oldest first
    problem : why changes of `customers.yaml` cannot be logged now; empty if they can
    former_names : by home of `unapproved`, the other names that its customer has had, the oldest first
    """

    changes: list[LoggedChange]
    unapproved: list[LoggedChange]
    notices: list[ChangeNotice]
    problem: str
    former_names: dict[str, list[str]] = {}


def is_known(records: Records, home: str) -> bool:
    """Tell whether a home exists, or has been erased but still has entries in the change log."""
    with records.change_log() as log:
        has_entries = bool(log.entries(home=home, most=1))
    return has_entries or records.household(home) is not None


def list_changes(
    town: Town, records: Records, *, home: str | None, before: int | None, most: int, say: Say = str
) -> ChangesList:
    """Log any changes to the files, then return up to `most` rows of each list, for one home or all."""
    follow_files(town, records)
    try:
        customers = account_holders(town, records)
        problem = ""
    except BillingError as error:
        customers = records.customers()
        problem = say(message_of(error))
    before = None if before is None else max(0, min(before, LAST_NUMBER))
    waiting = waiting_for_approval(records, customers)
    unapproved = [each for each in waiting if home in (None, each.home)][:most]
    with records.change_log() as log:
        changes = log.entries(home=home, before=before, most=most)
        notices = log.notices()
        former = {each.home: _former_names(log, each.home, customers[each.home].name) for each in unapproved}
    return ChangesList(
        changes=changes,
        unapproved=unapproved,
        notices=[each for each in notices if home in (None, each.home)][:most],
        problem=problem,
        former_names={name: names for name, names in former.items() if names},
    )


def _former_names(log: ChangeLog, home: str, name: str) -> list[str]:
    """Return a customer's earlier names.

    They are shown because a clerk who enters an IBAN could also give the customer another person's name.
    """
    entries = (each for each in reversed(log.entries(home=home)) if each.subject is ChangeSubject.CUSTOMER)
    names = (field.before for each in entries for field in each.fields if field.column == "name")
    return [each for each in dict.fromkeys(names) if each not in ("", name)]
