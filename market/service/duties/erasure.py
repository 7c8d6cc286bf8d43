"""Erasure: once a former home's bills are final, the utility deletes its personal data.

The ledger keeps trades and amounts under the pseudonym. Invoices and the bank's files stay for tax law, and
so do the meter files, which hold many homes. Source: GDPR, articles 17(1) and 17(3)(b).
"""

import re
import shutil
from collections.abc import Iterator
from datetime import date, timedelta
from pathlib import Path
from typing import Final

import yaml

from identity import files
from market import inventory
from market.billing.bank.items import open_items
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.customers import MAX_CUSTOMERS_BYTES, read_customers
from market.billing.invoicing.months import months_later
from market.households.household import Household
from market.office.approval_requests.store import reject_imports_of
from market.office.changes.change_log import SERVICE
from market.office.customers.lookup import CUSTOMERS, customer_of
from market.office.invoice_runs.drafts import forget_drafts
from market.office.invoice_runs.report import last_change, last_run
from market.readings.inbox import HOMES
from market.service.duties.private_trades import declared_trades
from market.service.private_trading import desk_of
from market.storage.folder import Town
from market.storage.modes import MONTHS
from market.storage.records import Records
from wattloom.errors import WattloomError
from wattloom.form import FieldError, read_text
from wattloom.messages import Message, Remedy, Text, join_messages, year_and_month
from wattloom.processes import check_stop
from wattloom.yaml_form import parse_texts

NOT_WRITTEN: Final = Message("its last invoices are not written; run `wattloom market invoices`")


def last_day(household: Household, today: date) -> date:
    """Return a home's last day if it leaves now. That is tomorrow, because tomorrow is traded today."""
    return min(household.until or date.max, today + timedelta(days=1))


def erasure_day(last: date) -> date:
    """Return the first day on which no invoice up to a home's last day can be corrected any more."""
    years, month = divmod(last.month + MONTHS, 12)
    return date(last.year + years, month + 1, 1)


def ask_for_erasure(records: Records, household: Household, today: date) -> None:
    """Set a home's last day, and mark it to be erased when its bills are final."""
    leaves_by = min(household.latest_day, today + timedelta(days=1))
    records.change_household(
        household.home, until=last_day(household, today), wants_erasure=True, leaves_by=leaves_by
    )


def erase_due(town: Town, records: Records, today: date) -> list[Message]:
    """Erase the homes that are due, and return a note for each. One that is blocked is tried again daily."""
    notes = []
    for household in records.households():
        if household.wants_erasure and household.until is not None and erasure_day(household.until) <= today:
            check_stop()
            try:
                unsettled = join_messages(_unsettled(town, records, household.home, household.until))
                if unsettled := unsettled or _never_invoiced(town, records, household, household.until):
                    notes.append(
                        Message(
                            "%(home)s is not erased yet: %(reason)s", home=household.home, reason=unsettled
                        )
                    )
                    continue
                _erase(town, records, household.home)
            except (OSError, WattloomError) as error:
                notes.append(
                    Message("%(home)s is not erased yet: %(reason)s", home=household.home, reason=error)
                )
            else:
                notes.append(Message("%(home)s is erased", home=household.home))
    return notes


def _unsettled(town: Town, records: Records, home: str, until: date) -> Iterator[Message]:
    """Yield each reason why a home's readings, address or bank account are still needed, with the remedy."""
    if (run := last_run(town)) is not None:
        if not run.is_finished or run.through < until.replace(day=1):
            yield NOT_WRITTEN
        elif _lacks_corrections(town, records, until, run.through):
            yield Message("its invoices may need a correction; run `wattloom market invoices`")
        for held in (each for each in run.held if each.home == home):
            reason = run.message_for(held.reasons[0])
            yield Message(
                "its invoice for %(month)s is held back: %(reason)s",
                month=year_and_month(held.month),
                reason=reason,
            )
        if any(each.home == home for each in run.unpaid):
            yield Message("its earnings are not paid out; enter its IBAN, and run `wattloom market invoices`")
    elif not town.mode.bills_automatically or _awaits_first_run(town, records, home):
        yield NOT_WRITTEN
    writes_invoices = (town.path / CUSTOMERS).is_file()
    if writes_invoices and any(each.home == home for each in records.open_corrections()):
        yield Message("a late correction is open; see `wattloom market late-corrections`")
    if not desk_of(town, home).is_settled():
        yield Message("money of its private trades is still in purses; the service moves it once it is free")
    waiting = waiting_numbers(town.invoices)
    for item in open_items(town.invoices, home):
        if item.open_cents and item.number in waiting:
            yield Message(
                "the payment of invoice %(number)s waits; see `wattloom market bank-files`",
                number=item.number,
            )
        elif item.open_cents < 0:
            yield Message(
                "it is owed money of invoice %(number)s; pay it with `wattloom market refund`",
                number=item.number,
            )


def _awaits_first_run(town: Town, records: Records, home: str) -> bool:
    """Tell whether the market's first invoice run is still to invoice a home.

    If the service was stopped, that run can be delayed until after the home's erasure is due.
    """
    is_billed = (town.path / CUSTOMERS).is_file() and home in records.first_billed_days([home])
    return is_billed and customer_of(town, records, home) is not None


def _lacks_corrections(town: Town, records: Records, until: date, through: date) -> bool:
    """Tell whether a home's invoices may still need a correction.

    That is the case if days have changed, and the last run that could correct the home's months was skipped
    because the service was stopped.
    """
    if through >= months_later(until, MONTHS - 1):
        return False
    after_s = town.settings.slots_of(until + timedelta(days=1)).start
    return last_change(town) is not None or any(start_s <= after_s for start_s in records.due_days())


def _never_invoiced(town: Town, records: Records, household: Household, until: date) -> Text:
    """Return a message with the remedy if a home's last month has no invoice; otherwise return "".

    This can happen in a market that does not bill automatically, because its runs skip months without files.
    """
    from market.billing.invoicing.documents import invoiced_months  # loads slowly

    points = records.points_of(household.home)
    if town.mode.bills_automatically or (town.mode.has_metering_points and not points):
        return ""
    last = min(until, max((each.until or until for each in points), default=until))
    month = last.replace(day=1)
    if not household.takes_part(last):
        return ""
    if month < (town.settings.day.first_invoiced_month or month).replace(day=1):
        return ""
    if month in invoiced_months(town.invoices).get(household.home, ()):
        return ""
    remedy = Remedy("import its readings and write the invoices, or set first_invoiced_month in market.toml")
    return Message("it has no invoice for %(month)s", month=year_and_month(month), remedy=remedy)


def _erase(town: Town, records: Records, home: str) -> None:
    """Erase a home; its record goes last, so that the service repeats the erasure after a crash."""
    _remove_customer(town.path / CUSTOMERS, home)
    forget_drafts(town)
    inventory.strike(desk_of(town, home).path)
    for folder in (town.inbox / HOMES / home, desk_of(town, home).path, town.keys / home):
        try:
            if folder.exists():
                shutil.rmtree(folder)
        except RecursionError:  # a home can create deeply nested folders in its inbox
            raise OSError(
                Message("%(folder)s: has too deep folders; delete it with `rm -r`", folder=folder)
            ) from None
    files.make_folder(town.keys / home)  # the pseudonym stays taken
    with declared_trades(town) as declared:
        if declared:
            declared.forget_home(town.party(home))
    reject_imports_of(records, SERVICE, home)
    records.erase(home)


def _remove_customer(file: Path, home: str) -> None:
    """Take a home out of the file of customers; where its layout allows, all other lines stay as they are."""
    if not file.exists() or home not in read_customers(file).homes:
        return
    text = read_text(file, max_bytes=MAX_CUSTOMERS_BYTES)
    wanted = parse_texts(text)
    shorter = _without_entry(text, home)
    del wanted["homes"][home]
    try:
        fits = parse_texts(shorter) == wanted
    except FieldError:
        fits = False
    written = shorter if fits else yaml.safe_dump(wanted, sort_keys=False, allow_unicode=True)
    files.replace(file, written.encode(), mode=files.PRIVATE)


def _without_entry(text: str, key: str) -> str:
    """Return YAML without a key's line and the indented lines below it."""
    entry = rf"^( +){re.escape(key)}:.*\n?(?:\1 .*\n?|\n)*"
    return re.sub(entry, "", text, flags=re.MULTILINE)
