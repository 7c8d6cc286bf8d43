"""The change log: who changed a customer, the utility's details or the tariff, moved money or gave access.

A change to a customer in the portal or by a command is logged in the transaction that stores it. An action is
logged after it is done. Changes to a file are found by comparing the file with its content at the previous
check. The first check only records the starting point, and logs nothing.
"""

import getpass
import hashlib
import json
import os
import re
import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from datetime import date
from typing import Final

import msgspec
from msgspec.structs import replace

from chaincode.metering.joint_records import Charter
from identity.errors import IdentityError
from identity.service.folder import MANUFACTURERS
from market.billing.bills.inside_prices import inside_history
from market.billing.bills.key import BillingError
from market.billing.customers import Customer, partner_account
from market.billing.invoicing.issued import IssuedInvoice
from market.households.household import Household
from market.local_time import local_time
from market.office.changes import change_notices
from market.office.customers import second_person
from market.office.customers.customer_cells import cells_of
from market.office.customers.home_cells import home_cells
from market.office.customers.lookup import CUSTOMERS, customers_in_file
from market.office.customers.tariff_cells import tariff_cells
from market.readings.meter_enrolment import IDENTITY, manufacturers_of
from market.storage.folder import SETTINGS, Town
from market.storage.meter_periods import PeriodChange
from market.storage.records import Records
from market.storage.records.change_log import (
    ChangeAuthor,
    ChangeLog,
    ChangeSubject,
    ChangeWay,
    FieldChange,
    LoggedChange,
)
from market.storage.records.transaction import Transaction
from market.tariffs.home_choices import TariffChoice
from market.tariffs.tariff import LINES, Tariff, TariffError
from market.units import money

Texts = Mapping[str, str]

SERVICE: Final = ChangeAuthor(ChangeWay.SERVICE)

DAYS: Final = ("since", "until")
"""The fields of `customers.yaml` that also count for a customer of the records."""

LINE_NAMES: Final = ("name", "valid_from", "months", "days", "hours")
"""The fields that tell a tariff's lines apart."""


def command_user() -> ChangeAuthor:
    """Return the author of a command's changes: the user of the machine, or the one behind `sudo`."""
    try:
        name = os.environ.get("SUDO_USER") or getpass.getuser()
    except (KeyError, OSError):  # a container's user may have no name
        name = f"uid {os.getuid()}"
    return ChangeAuthor(ChangeWay.COMMAND, name.encode(errors="replace").decode())


def author_of(account: str) -> ChangeAuthor:
    """Return the author of a change: the clerk with this portal account, or if empty, the command's user."""
    return ChangeAuthor(ChangeWay.PORTAL, account) if account else command_user()


def differences(before: Texts, after: Texts) -> tuple[FieldChange, ...]:
    """Return the fields that differ; a missing one is blank."""
    found = (FieldChange(name, before.get(name, ""), after.get(name, "")) for name in {**before, **after})
    return tuple(each for each in found if each.before != each.after)


def log_homes(
    town: Town,
    by: ChangeAuthor,
    people: Mapping[str, tuple[Customer | None, Customer]],
    transaction: Transaction,
    change: PeriodChange,
) -> None:
    """Log changed homes, and their customers (before, after), in the transaction that stores them."""
    homes = {each.home: each for each in change.homes}
    changes = {}
    for name in {**homes, **people}:
        old, new = people.get(name, (None, None))
        before = cells_of(old, is_member=town.mode.has_member_terms)
        after = cells_of(new, is_member=town.mode.has_member_terms)
        if name in homes:
            before |= _home_texts(town, change.before.get(name))
            after |= _home_texts(town, homes[name])
        changes[name] = before, after
    _log_customers(town, transaction.log, by, changes)


def log_home(
    town: Town,
    records: Records,
    before: Household | None,
    after: Household,
    *,
    by: ChangeAuthor | None = None,
) -> None:
    """Log a change of one home; by default, the command's user has made it."""
    old = _home_texts(town, before)
    new = _home_texts(town, after)
    if before is not None:
        old["agent_orders"], new["agent_orders"] = (
            "yes" if it.agent_orders else "no" for it in (before, after)
        )
    with records.transaction() as transaction:
        _log_customers(town, transaction.log, by or command_user(), {after.home: (old, new)})


def log_points(log: ChangeLog, by: ChangeAuthor, changes: Mapping[str, Sequence[FieldChange]]) -> None:
    """Log the changed metering points of members, in the transaction that stores them."""
    entry = LoggedChange(at_s=int(time.time()), by=by, subject=ChangeSubject.POINTS)
    log.add([replace(entry, home=home, fields=tuple(fields)) for home, fields in changes.items()])


def log_action(
    records: Records, by: ChangeAuthor, subject: ChangeSubject, home: str, before: Texts, after: Texts
) -> None:
    """Log an action with its texts before and after, unless they are equal.

    If `home` is given, the texts are erased when that home is erased.
    """
    with records.transaction() as transaction:
        _log_whole(transaction.log, by, subject, before, after, home)


def log_upload(records: Records, by: ChangeAuthor, size_bytes: int, name: str = "") -> None:
    """Log who uploads a meter file, before the file can change any reading.

    This entry is never erased, so do not pass a `name` that might contain a home's meter ID.
    """
    texts = {"meter_file": name.encode(errors="replace").decode(), "uploaded_bytes": str(size_bytes)}
    log_action(records, by, ChangeSubject.READINGS, "", {}, texts)


def log_readings(
    records: Records,
    by: ChangeAuthor,
    name: str,
    homes: Collection[str],
    days: int,
    answers: Collection[str] = (),
) -> None:
    """Log the import of a meter file, with the answers that decided how it was read.

    A file for a single home is often named after its meter, so its entry is filed under that home.
    """
    home = next(iter(homes)) if len(homes) == 1 else ""
    texts = {"meter_file": name.encode(errors="replace").decode(), "changed_days": str(days)}
    if answers:
        texts["read_as"] = ", ".join(answers)
    log_action(records, by, ChangeSubject.READINGS, home, {}, texts)


def log_statement(records: Records, by: ChangeAuthor, month: date, partner: str, cents: int) -> None:
    """Log the booking of another utility's payment."""
    texts = {"paid_by": partner, "month": f"{month:%Y-%m}", "amount": money(cents)}
    log_action(records, by, ChangeSubject.STATEMENT, "", {}, texts)


def log_charter(records: Records, by: ChangeAuthor, action: str, charter: Charter) -> None:
    """Log that the utility has signed or left the charter of a joint community."""
    texts = {"action": action, "name": charter.name, "charter": charter.charter_id}
    log_action(records, by, ChangeSubject.CHARTER, "", {}, texts)


def log_bank_work(
    records: Records, account: str, action: str, numbers: Iterable[int] = (), **more: str
) -> None:
    """Log what a clerk has booked or ordered for some invoices. For `account`, see `author_of`."""
    texts = {"action": action, "invoices": ", ".join(map(str, numbers)), **more}
    log_action(records, author_of(account), ChangeSubject.BANK, "", {}, texts)


def log_invoice_run(records: Records, by: ChangeAuthor, new: Sequence[IssuedInvoice]) -> None:
    """Log the invoices that a run is about to write. After a crash, the next run logs the rest again."""
    numbers = "-".join(map(str, sorted({new[0].number, new[-1].number})))
    texts = {"invoices": numbers, "amount": money(sum(each.asked_cents for each in new))}
    log_action(records, by, ChangeSubject.INVOICE_RUN, "", {}, texts)


def log_restore(town: Town, records: Records, made_at_s: int) -> None:
    """Log that a command has restored a backup. The entries that followed that backup are lost."""
    texts = {"backup_made": f"{local_time(made_at_s, town.settings.zone):%Y-%m-%d %H:%M}"}
    log_action(records, command_user(), ChangeSubject.RESTORE, "", {}, texts)


def log_invitations(records: Records, by: ChangeAuthor, homes: Iterable[str], way: str, **more: str) -> None:
    """Log who has invited homes, and so may have seen their links. For staff and auditors, the home is ""."""
    fields = differences({}, {"way": way, **more})
    entry = LoggedChange(at_s=int(time.time()), by=by, subject=ChangeSubject.INVITATION, fields=fields)
    with records.transaction() as transaction:
        transaction.log.add([replace(entry, home=home) for home in homes])


def log_first_sign_in(town: Town, records: Records, home: str) -> None:
    """Log that an account for a home was created from an invitation, and queue a notice to the customer."""
    by = ChangeAuthor(ChangeWay.LINK)
    entry = LoggedChange(at_s=int(time.time()), by=by, subject=ChangeSubject.SIGN_IN, home=home)
    _log_and_tell(town, records, entry)


def log_console_account(records: Records, user: str, *, invited_by: str = "") -> None:
    """Log that an account for staff or an auditor was created from an invitation."""
    texts = {"user": user, "invited_by": invited_by}
    log_action(records, ChangeAuthor(ChangeWay.LINK), ChangeSubject.SIGN_IN, "", {}, texts)


def log_erasure(town: Town, records: Records, household: Household, last_day: date) -> None:
    """Log a resident's request for erasure, and queue a notice to the customer.

    The entry does not name the account, because that name is erased at once.
    """
    entry = LoggedChange(
        at_s=int(time.time()),
        by=ChangeAuthor(ChangeWay.PORTAL),
        subject=ChangeSubject.ERASURE,
        home=household.home,
        fields=differences({"until": str(household.until or "")}, {"until": str(last_day)}),
    )
    _log_and_tell(town, records, entry, last_day)


def _log_and_tell(town: Town, records: Records, entry: LoggedChange, last_day: date | None = None) -> None:
    follow_files(town, records)
    home = entry.home
    stored = records.customers(home).get(home)
    with records.transaction() as transaction:
        log = transaction.log
        [entry] = log.add([entry])
        # What was last seen also serves while the file has a mistake.
        customer = cells_of(stored) if stored else log.seen(ChangeSubject.CUSTOMER).get(home, {})
        change_notices.plan_notices(town, log, entry, customer, last_day)


def log_new_key(records: Records, column: str, old_id: str, new_id: str, *, home: str = "") -> None:
    """Log that a command has replaced a key. `column` names the officer, or which of a home's keys it is."""
    entry = LoggedChange(
        at_s=int(time.time()),
        by=command_user(),
        subject=ChangeSubject.KEY,
        home=home,
        fields=(FieldChange(column, old_id, new_id),),
    )
    with records.transaction() as transaction:
        transaction.log.add([entry])


def log_renewal(records: Records, keys_end: str, authority: bytes | None, taken_back: Iterable[str]) -> None:
    """Log a command's renewal of all certificates, with the authority (DER) that it has named, if any."""
    texts = {"keys_end": keys_end, "authority": fingerprint(authority) if authority else ""}
    with records.transaction() as transaction:
        log = transaction.log
        by = command_user()
        _log_whole(log, by, ChangeSubject.RENEWAL, {}, texts)
        for home in dict.fromkeys(taken_back):
            _log_whole(log, by, ChangeSubject.RENEWAL, {}, {"taken_back": "yes"}, home)


def fingerprint(certificate: bytes) -> str:
    """Return how the log names a certificate (DER): by the first half of its SHA-256."""
    return hashlib.sha256(certificate).hexdigest()[:32]


def follow_files(town: Town, records: Records) -> None:
    """Log changes to the files of customers, tariff, sharing key and trusted manufacturers.

    A file that contains a mistake is skipped until it has been corrected.
    """
    with records.change_log() as log:
        if not (
            _unseen_customers(town, records, log)
            or _unseen_tariff(town, log)
            or _unseen_sharing(town, records, log)
            or _unseen_manufacturers(town, log)
        ):
            return
    with records.transaction() as transaction:  # looks again, now that nobody else writes
        _follow_customers(town, records, transaction.log)
        _follow_tariff(town, transaction.log, None)
        _follow_sharing(town, records, transaction.log, None)
        _follow_manufacturers(town, transaction.log, None)


@contextmanager
def changing_manufacturers(town: Town, records: Records, by: ChangeAuthor) -> Iterator[None]:
    """Attribute to `by` the changes that the `with` block makes to the trusted manufacturers."""
    with records.transaction() as transaction:
        _follow_manufacturers(town, transaction.log, None)
    yield  # outside of a transaction: it waits for the keys' lock, whose holder may wait for the records
    with records.transaction() as transaction:
        _follow_manufacturers(town, transaction.log, by)


@contextmanager
def changing_tariff(town: Town, records: Records, by: ChangeAuthor) -> Iterator[None]:
    """Attribute to `by` the changes that the `with` block makes to the tariff file and the sharing key."""
    with records.transaction() as transaction:
        _follow_tariff(town, transaction.log, None)
        _follow_sharing(town, records, transaction.log, None)
        yield
        _follow_tariff(town, transaction.log, by)
        _follow_sharing(town, records, transaction.log, by)


@contextmanager
def changing_utility(town: Town, records: Records, by: ChangeAuthor) -> Iterator[None]:
    """Attribute to `by` the changes that the `with` block makes under `utility` in `customers.yaml`."""
    with records.transaction() as transaction:
        log = transaction.log
        _follow_customers(town, records, log)
        before = log.seen(ChangeSubject.UTILITY).get("", {})
        yield
        if written := customers_in_file(town):
            after = _texts(msgspec.to_builtins(written.utility))
            _log_whole(log, by, ChangeSubject.UTILITY, before, after)
            log.put_seen(ChangeSubject.UTILITY, {"": after})


def _log_customers(
    town: Town, log: ChangeLog, by: ChangeAuthor, changes: Mapping[str, tuple[Texts, Texts]]
) -> None:
    """Log customers' fields (before, after) by home. A new IBAN may require approval and a notice."""
    new_ibans = {
        home: iban
        for home, (old, new) in changes.items()
        if (iban := new.get("iban")) and iban != old.get("iban")
    }
    unapproved = new_ibans if new_ibans and second_person.is_needed(town) else {}
    entry = LoggedChange(at_s=int(time.time()), by=by, subject=ChangeSubject.CUSTOMER)
    entries = [
        replace(entry, home=home, fields=fields, unapproved_iban=unapproved.get(home, ""))
        for home, texts in changes.items()
        if (fields := differences(*texts))
    ]
    for added in log.add(entries):
        before, after = changes[added.home]
        # A new customer needs no notice, because it has only just provided this IBAN.
        if added.home in new_ibans and (before.get("name") or _was_removed(log, added)):
            change_notices.plan_notices(town, log, added, after)


def _was_removed(log: ChangeLog, entry: LoggedChange) -> bool:
    """Tell whether a new customer in `customers.yaml` replaces a customer who was removed from the file."""
    earlier = log.entries(home=entry.home, before=entry.number) if entry.by.way is ChangeWay.FILE else []
    return any(it.column == "name" and it.before for each in earlier for it in each.fields)


def _unseen_customers(town: Town, records: Records, log: ChangeLog) -> dict[ChangeSubject, dict[str, Texts]]:
    """Return the parts of `customers.yaml` that have changed since the last check, by subject and home."""
    try:
        written = customers_in_file(town)
    except BillingError:
        return {}
    if written is None:
        return {}
    seen = log.seen(ChangeSubject.CUSTOMER)
    named = records.households_of({name for name in (*written.homes, *seen) if name.isprintable()})
    # A partner's IBAN needs the same approval as a customer's.
    partners = {*written.partner_accounts, *(name for name in seen if name.startswith(partner_account("")))}
    now: dict[ChangeSubject, Mapping[str, Texts]] = {
        ChangeSubject.UTILITY: {"": _texts(msgspec.to_builtins(written.utility))},
        ChangeSubject.CUSTOMER: {
            home: _file_texts(written.holder_of(home)) for home in sorted({*named, *partners})
        },
    }
    last = {ChangeSubject.UTILITY: log.seen(ChangeSubject.UTILITY), ChangeSubject.CUSTOMER: seen}
    found = {
        subject: {home: texts for home, texts in homes.items() if texts != last[subject].get(home)}
        for subject, homes in now.items()
    }
    return found if any(found.values()) else {}


def _follow_customers(town: Town, records: Records, log: ChangeLog) -> None:
    if not (unseen := _unseen_customers(town, records, log)):
        return
    by = ChangeAuthor(ChangeWay.FILE, CUSTOMERS)
    seen = log.seen(ChangeSubject.CUSTOMER)
    if (utility := log.seen(ChangeSubject.UTILITY).get("")) is not None:  # else this is the first look
        _log_whole(log, by, ChangeSubject.UTILITY, utility, unseen[ChangeSubject.UTILITY].get("", utility))
        stored = records.customers()
        changes = dict[str, tuple[Texts, Texts]]()
        for home, after in unseen[ChangeSubject.CUSTOMER].items():
            before: Texts = seen.get(home, {})
            if home in stored:
                changes[home] = _days_of(before), _days_of(after)
            else:
                changes[home] = before, after
        _log_customers(town, log, by, changes)
    for subject, homes in unseen.items():
        log.put_seen(subject, homes)


def _unseen_tariff(town: Town, log: ChangeLog) -> Texts | None:
    with suppress(TariffError):
        if (texts := _tariff_texts(town.stated_tariff())) != _seen_tariff(log):
            return texts
    return None


def _seen_tariff(log: ChangeLog) -> Texts | None:
    """Return the tariff that was logged last. A default that it lacks is nobody's change of the file."""
    seen = log.seen(ChangeSubject.TARIFF).get("")
    return None if seen is None else {"bill_both_registers": "True", **seen}


def _follow_tariff(town: Town, log: ChangeLog, by: ChangeAuthor | None) -> None:
    """Log a changed tariff file; without `by`, as an edit of the file."""
    if (after := _unseen_tariff(town, log)) is None:
        return
    if (before := _seen_tariff(log)) is not None or by is not None:
        author = by or ChangeAuthor(ChangeWay.FILE, town.settings.tariff)
        _log_whole(log, author, ChangeSubject.TARIFF, before or {}, after)
    log.put_seen(ChangeSubject.TARIFF, {"": after})


def _unseen_sharing(town: Town, records: Records, log: ChangeLog) -> dict[str, Texts]:
    """Return the parts of the sharing key that have changed since the last check, by home.

    The settings that apply to all homes are returned under the empty name.
    """
    try:
        key = town.sharing_key()
    except BillingError:
        return {}
    seen = log.seen(ChangeSubject.SHARING)
    named = records.households_of({name for name in (*key.parts, *seen) if name.isprintable()})
    for_all = ("rounds", "inside_cents_per_kwh", "inside_percent")
    now = {"": _texts({name: getattr(key, name) for name in for_all})}
    if key.earlier_prices:
        now[""]["earlier_prices"] = ", ".join(f"{price} ≤ {last}" for last, price in inside_history(key)[:-1])
    now |= {home: _texts({"sharing_part": key.parts.get(home)}) for home in sorted(named)}
    return {home: texts for home, texts in now.items() if texts != seen.get(home)}


def _follow_sharing(town: Town, records: Records, log: ChangeLog, by: ChangeAuthor | None) -> None:
    """Log a changed sharing key as a tariff change. Without `by`, the author is an edit of the file."""
    unseen = _unseen_sharing(town, records, log)
    seen = log.seen(ChangeSubject.SHARING)
    author = by or ChangeAuthor(ChangeWay.FILE, town.settings.sharing or SETTINGS)
    for home, after in unseen.items() if seen else ():
        _log_whole(log, author, ChangeSubject.TARIFF, seen.get(home, {}), after, home)
    log.put_seen(ChangeSubject.SHARING, unseen)


def _unseen_manufacturers(town: Town, log: ChangeLog) -> Texts | None:
    with suppress(IdentityError):
        trusted = (f"{name} ({fingerprint(root)})" for name, root in manufacturers_of(town).items())
        texts = {"manufacturers": ", ".join(trusted).encode(errors="replace").decode()}
        if texts != log.seen(ChangeSubject.MANUFACTURERS).get(""):
            return texts
    return None


def _follow_manufacturers(town: Town, log: ChangeLog, by: ChangeAuthor | None) -> None:
    """Log a change of the trusted roots; without `by`, as an edit of their folder."""
    if (after := _unseen_manufacturers(town, log)) is None:
        return
    if (before := log.seen(ChangeSubject.MANUFACTURERS).get("")) is not None:
        author = by or ChangeAuthor(ChangeWay.FILE, f"{IDENTITY}/{MANUFACTURERS}")
        _log_whole(log, author, ChangeSubject.MANUFACTURERS, before, after)
    log.put_seen(ChangeSubject.MANUFACTURERS, {"": after})


def _log_whole(
    log: ChangeLog, by: ChangeAuthor, subject: ChangeSubject, before: Texts, after: Texts, home: str = ""
) -> None:
    if fields := differences(before, after):
        log.add([LoggedChange(at_s=int(time.time()), by=by, subject=subject, home=home, fields=fields)])


def _home_texts(town: Town, home: Household | None) -> dict[str, str]:
    if home is None:
        return {}
    zone = town.settings.zone
    former = (f"{it.meter} ({local_time(it.until_s, zone):%Y-%m-%d %H:%M})" for it in home.former_meters)
    texts = home_cells(home) | {"former_meters": ", ".join(former)}
    del texts["home"]
    return texts | tariff_cells(home.inherited_tariffs)


def _file_texts(customer: Customer | None) -> dict[str, str]:
    if customer is None:
        return {}
    # Without own feed-in prices and homes that stay outside, the cells are those that earlier releases saw.
    has_names_only = all(
        each == TariffChoice(name=each.name, since=each.since) for each in customer.tariffs or ()
    )
    cells = cells_of(customer, is_member=has_names_only)
    return cells | {name: str(getattr(customer, name) or "") for name in DAYS}


def _days_of(texts: Texts) -> dict[str, str]:
    return {name: texts.get(name, "") for name in DAYS}


def _tariff_texts(tariff: Tariff) -> dict[str, str]:
    """Return every field and line of a tariff by its name."""
    fields = msgspec.to_builtins(tariff)
    lines = [(part, _texts(line)) for part in LINES for line in fields.pop(part)]
    spot = {f"spot.{name}": _without_secret(it) for name, it in _texts(fields.pop("spot") or {}).items()}
    texts = _texts(fields) | spot
    for part, line in lines:
        what = line_label(part, {name: line.pop(name) for name in LINE_NAMES if name in line})
        written = ", ".join(f"{name}: {value}" for name, value in line.items())
        texts[what] = f"{texts[what]}; {written}" if what in texts else written
    return texts


def line_label(part: str, naming: Texts) -> str:
    """Return a label that consists of a tariff line's name and its times.

    A name of several words is quoted, because its words could otherwise be mistaken for the times.
    """
    return " ".join([part, *(as_one_word(it) if field == "name" else it for field, it in naming.items())])


def as_one_word(name: str) -> str:
    """Quote a user's text if it has several words, so that it cannot be mistaken for the text next to it."""
    return _quoted(name) if re.search(r'[\s"]', name) else name


def _quoted(text: str) -> str:
    return json.dumps(text, ensure_ascii=False)


def _without_secret(text: str) -> str:
    """Return a hash in place of a URL, which may hold a token."""
    return f"URL {hashlib.sha256(text.encode()).hexdigest()[:6]}" if "://" in text else text


def _texts(fields: Mapping[str, object]) -> dict[str, str]:
    return {name: _text(value) for name, value in fields.items() if value is not None}


def _text(value: object) -> str:
    if isinstance(value, dict):
        # Without quotes, a user's text that contains a colon could be mistaken for further fields.
        own = {name: _quoted(it) if isinstance(it, str) and ": " in it else it for name, it in value.items()}
        return "(" + ", ".join(f"{name}: {text}" for name, text in _texts(own).items()) + ")"
    return ", ".join(map(_text, value)) if isinstance(value, list | tuple) else str(value)
