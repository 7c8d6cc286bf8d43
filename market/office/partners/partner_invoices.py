"""Turn a month's statements with other utilities into documents, which are then paid like a customer's."""

from collections.abc import Iterator
from datetime import date

from msgspec.structs import replace

from chaincode.accounts.debts import LAST_DAY, DebtStatement
from chaincode.accounts.records import CONFIRMED
from chaincode.api.versions import DEBT_INVOICES_BOOKED
from market.billing.bank import partner_payments, posting
from market.billing.bank.items import Receivables
from market.billing.customers import partner_account
from market.billing.invoicing.issued import DocumentKind, IssuedInvoice
from market.billing.invoicing.numbering import read_gap
from market.billing.invoicing.other_documents import cancelled
from market.office.customers.lookup import customers_of
from market.office.invoice_runs.single_documents import DocumentService, documents_of
from market.office.partners.utilities import (
    PartnerDocument,
    PartnerStatement,
    UtilitiesError,
    UtilitiesMonth,
    balance_cents,
    parse_month,
    read_month,
    statement_days,
)
from market.storage.folder import Town
from network.client import Client, whole
from wattloom.messages import year_and_month


def invoice_statement(
    client: Client, desk: DocumentService, month: date, partner: str, *, write: bool
) -> IssuedInvoice:
    """Preview or write the document for a month's statement with a partner, which may have left.

    Raises `UtilitiesError`, `BillingError` or `ClientError`; after that it is safe to try again.
    """
    town = desk.town
    if client.describe().rules_version < DEBT_INVOICES_BOOKED:
        raise UtilitiesError("invoices between utilities need rules 10; the members vote to take them up")
    found = read_month(client, town.settings.organisation, month)
    statement = next((each for each in found.statements if each.partner == partner), None)
    if statement is None:
        raise UtilitiesError(
            "there is no statement with %(partner)s; check the member's name", partner=partner[:64]
        )
    named = year_and_month(month)
    if not found.is_final:
        raise UtilitiesError(
            "%(month)s is not over yet (UTC); invoice an earlier month, or wait", month=named
        )
    if partner not in customers_of(town, desk.records).partners:
        raise UtilitiesError(
            "enter the name, address, IBAN and VAT of %(partner)s under partners in customers.yaml",
            partner=partner,
        )
    if read_gap(town.invoices).may_cover(month):
        raise UtilitiesError(
            "the restore may have lost a document for %(month)s; settle that month by its statement",
            month=named,
        )
    document = desk.statement(partner, month, statement.lines)
    if statement.booked_month or _is_confirmed(client, found.own, statement, document):
        raise UtilitiesError("a payment for %(month)s is booked already, so it is not invoiced", month=named)
    return desk.statement(partner, month, statement.lines, write=True) if write else document


def _is_confirmed(client: Client, own: str, statement: PartnerStatement, document: IssuedInvoice) -> bool:
    """Tell whether a payment that names no month, such as one booked by a vote, may have paid this month."""
    since = replace(statement_days(own, statement.partner, document.first), until_day=LAST_DAY)
    found: DebtStatement = client.evaluate("accounts:read_debt_statement", since, whole(DebtStatement))
    if not any(line.kind == CONFIRMED for line in found.lines):
        return False
    cents = document.extras.statement.cents if document.extras.statement else 0
    owed_cents = balance_cents(statement.ledger_nano)
    return not min(owed_cents, 0) <= cents <= max(owed_cents, 0)


def with_documents(found: UtilitiesMonth, town: Town) -> UtilitiesMonth:
    """Add to each statement the document of its month, if there is one. May raise `BillingError`."""
    month = parse_month(found.month)
    statements = [
        replace(statement, document=next(_documents(town, statement.partner, month), None))
        for statement in found.statements
    ]
    return replace(found, statements=statements)


def _documents(town: Town, partner: str, month: date) -> Iterator[PartnerDocument]:
    account = partner_account(partner)
    sent = documents_of(town.invoices, account)
    gone = cancelled(sent)
    for document in sent:
        is_first = document.extras.statement and document.kind is not DocumentKind.REISSUE
        if is_first and document.first == month and document.number not in gone:
            claim = Receivables(town.invoices, account).claims[document.number]
            yield PartnerDocument(
                number=document.number,
                printed=document.printed_number,
                due_on=document.due_on,
                total_cents=document.payment.due_cents,
                unpaid_cents=claim.unpaid_cents,
            )


def require_no_open_invoice(town: Town, partner: str) -> None:
    """Refuse a booking by hand while a bank statement may still book the same money."""
    books = Receivables(town.invoices, partner_account(partner))
    uncounted = posting.uncounted(books)
    for claim in partner_payments.bookable_claims(books):
        if claim.unpaid_cents or claim.head.number in uncounted:
            raise UtilitiesError(
                "invoice %(number)s is still open, and your bank statement books its payment; book only "
                "the rest by hand, once that is done",
                number=claim.head.number,
            )
