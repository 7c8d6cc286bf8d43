"""What page and command show of the log of changes."""

import msgspec

from market.billing.bills.key import BillingError
from market.office.change_log import follow_files
from market.office.customers import homes_customers
from market.office.second_person import waiting_for_approval
from market.town.folder import Town
from market.town.records import Records
from market.town.records.change_log import ChangeLog, ChangeNotice, ChangeSubject, LoggedChange

LAST_NUMBER = 2**63 - 1
"""The largest number that a database compares."""


class ChangesList(msgspec.Struct, frozen=True, kw_only=True):
    """A part of the log of changes, and what waits.

    Fields
    ------
    changes : the newest first
    unapproved : changes to an IBAN that gets no payout until a second person approves it, the oldest first
    notices : those that have not left, the oldest first
    problem : why changes of `customers.yaml` cannot be logged now; empty if they can
    former_names : by home of `unapproved`, the other names that its customer has had, the oldest first
    """

    changes: list[LoggedChange]
    unapproved: list[LoggedChange]
    notices: list[ChangeNotice]
    problem: str
    former_names: dict[str, list[str]] = {}


def is_known(records: Records, home: str) -> bool:
    """Tell whether a home exists, or is erased and has entries."""
    with records.change_log() as log:
        has_entries = bool(log.entries(home=home, most=1))
    return has_entries or records.household(home) is not None


def list_changes(
    town: Town, records: Records, *, home: str | None, before: int | None, most: int
) -> ChangesList:
    """Look at the files, then return at most `most` rows of each list: of one home, or of all."""
    follow_files(town, records)
    try:
        customers, problem = homes_customers(town, records), ""
    except BillingError as error:
        customers, problem = records.customers(), str(error)
    before = None if before is None else max(0, min(before, LAST_NUMBER))
    waiting = waiting_for_approval(town, records, customers)
    unapproved = [each for each in waiting if home in (None, each.home)][:most]
    with records.change_log() as log:
        changes, notices = log.entries(home=home, before=before, most=most), log.notices()
        former = {each.home: _former_names(log, each.home, customers[each.home].name) for each in unapproved}
    return ChangesList(
        changes=changes,
        unapproved=unapproved,
        notices=[each for each in notices if home in (None, each.home)][:most],
        problem=problem,
        former_names={name: names for name, names in former.items() if names},
    )


def _former_names(log: ChangeLog, home: str, name: str) -> list[str]:
    """Return a customer's earlier names; whoever enters an IBAN can also rename a customer after another."""
    entries = (each for each in reversed(log.entries(home=home)) if each.subject is ChangeSubject.CUSTOMER)
    names = (field.before for each in entries for field in each.fields if field.column == "name")
    return [each for each in dict.fromkeys(names) if each not in ("", name)]
