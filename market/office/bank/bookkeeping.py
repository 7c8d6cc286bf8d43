"""Export a month or a year for bookkeeping as CSV tables, checked against the ledger."""

from collections.abc import Sequence
from datetime import date
from decimal import Decimal

import msgspec
from msgspec import UNSET
from msgspec.structs import replace

from chaincode.accounts.records import PaymentRef
from market.billing.bank import posting
from market.billing.bank.bookkeeping import (
    BankRow,
    Export,
    InvoiceRow,
    OnLedger,
    Sum,
    WriteOffRow,
    make_export,
)
from market.billing.bank.collection import find_payments
from market.billing.bank.deposits import Deposit
from market.billing.bank.items import Receivables
from market.billing.bank.waiting_payments import waiting_numbers
from market.billing.invoicing.documents import read_issued
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import issued_numbers, last_banked, require_whole, writing
from market.endpoint import Endpoint, LedgerClient
from market.office.bank.bank_files import TIMEOUT_S, as_bank
from market.office.bank.deposits import stored_deposits
from market.office.cells import Say
from market.office.customers.home_table import write_table
from market.storage.folder import Town
from network.client import ClientError
from wattloom.messages import Message


def export_month(
    town: Town, endpoint: Endpoint, first: date, *, whole_year: bool = False, say: Say = str
) -> Export:
    """Return the export of the month or year of `first`; an unreachable ledger is listed as a problem.

    Raises
    ------
    BillingError : a file is damaged or missing, or a writer of the invoices is at work
    """
    folder = town.invoices
    deposits, warnings = stored_deposits(town)
    require_whole(folder)  # without the newest journal file, all control sums would still be zero
    if not issued_numbers(folder):
        return replace(
            make_export(first, [], Receivables(folder), None, deposits, whole_year=whole_year, say=say),
            warnings=list(map(say, warnings)),
        )
    with writing(folder, patience_s=TIMEOUT_S):  # so that all figures are of one moment
        issued = read_issued(folder)
        books = Receivables(folder)
        try:
            ledger, problems = as_bank(town, endpoint, lambda client: ask_ledger(issued, books, client))
        except ClientError as error:
            ledger = None
            problems = [Message("ledger: is not checked, because it fails: %(reason)s", reason=error)]
    export = make_export(first, issued, books, ledger, deposits, whole_year=whole_year, say=say)
    return replace(
        export,
        problems=[*export.problems, *map(say, problems)],
        warnings=[*export.warnings, *map(say, warnings)],
    )


async def ask_ledger(
    issued: Sequence[IssuedInvoice], books: Receivables, client: LedgerClient
) -> tuple[OnLedger, list[Message]]:
    """Return the ledger's totals for all invoices, and a sentence for each difference from the books."""
    debts = await posting.debts_on_ledger(books, client)
    banked = last_banked(books.folder)
    payouts = {
        PaymentRef(party_id=each.party_id, reference=each.reference): each
        for each in issued
        if each.payment.ledger_nano < 0
    }
    taken_nano = {each.reference: each.amount_nano for each in await find_payments(client, list(payouts))}
    waiting = waiting_numbers(books.folder)
    due = [
        each
        for each in payouts.values()
        if each.reference in taken_nano or (each.number <= banked and each.number not in waiting)
    ]
    problems = [
        Message(
            "ledger: has counted another amount for invoice %(number)s than is paid; the service "
            "brings them in step each morning",
            number=each.claims[0].head.number,
        )
        for each in debts
        if each.wanted_nano != each.tally.counted_nano
    ]
    problems += [
        Message("ledger: lacks the payout of invoice %(number)s", number=each.number)
        for each in due
        if taken_nano.get(each.reference) != -each.payment.ledger_nano
    ]
    found = OnLedger(
        received_nano=sum(each.wanted_nano for each in debts),
        paid_out_nano=-sum(each.payment.ledger_nano for each in due),
        counted_nano=sum(each.tally.counted_nano for each in debts) - sum(taken_nano.values()),
    )
    return found, problems


def tables_of(export: Export, *, semicolons: bool = False) -> dict[str, bytes]:
    """Return an export's CSV files by name; `semicolons` selects ";" and decimal commas."""
    separator = ";" if semicolons else ","
    tables = {
        "invoices": _table(InvoiceRow, export.invoices, separator),
        "bank": _table(BankRow, export.bank, separator),
        "sums": _table(Sum, export.sums, separator),
    }
    if export.write_offs:
        tables["write-offs"] = _table(WriteOffRow, export.write_offs, separator)
    if export.deposits:
        tables["deposits"] = _table(Deposit, export.deposits, separator)
    return tables


def _table(kind: type[msgspec.Struct], rows: Sequence[msgspec.Struct], separator: str) -> bytes:
    columns = {
        "amount" if name == "cents" else name.removesuffix("_cents"): name
        for field in msgspec.structs.fields(kind)
        if (name := field.name) != "is_total"
        and (field.default is not UNSET or any(getattr(row, name) is not UNSET for row in rows))
    }
    cells = ({column: _cell(name, getattr(row, name)) for column, name in columns.items()} for row in rows)
    return write_table(list(columns), cells, separator=separator)


def _cell(name: str, value: object) -> str | Decimal:
    if isinstance(value, int | Decimal):
        return Decimal(value).scaleb(-2 if name.endswith("cents") else 0)
    return (
        ""
        if value is None or value is UNSET
        else "".join(each if each.isprintable() else " " for each in str(value))
    )
