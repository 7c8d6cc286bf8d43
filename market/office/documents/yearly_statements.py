"""Draw the yearly statements of a market's customers. They are not stored, and have no numbers."""

from collections.abc import Iterator
from datetime import date
from typing import NamedTuple

from msgspec.structs import replace

from market.billing.bank.items import Receivables
from market.billing.bank.next_files import read_invoices
from market.billing.bank.yearly_statement import yearly_statement
from market.billing.invoicing.numbering import require_whole
from market.billing.letters.reminders import customer_today
from market.billing.pdf.logo import logo_of
from market.office.customers.lookup import customers_of
from market.office.documents.invoice_list import pdf_name
from market.storage.folder import Town
from market.storage.records import Records


class StatementFile(NamedTuple):
    """A yearly statement's PDF, with a file name and the home that it is addressed to."""

    home: str
    name: str
    pdf: bytes


def yearly_statements(
    town: Town, records: Records, year: int, today: date, *, home: str | None = None
) -> Iterator[StatementFile]:
    """Yield the statement of each account, or of one home's latest customer. May raise `BillingError`."""
    from market.billing.pdf.letter import customer_number  # the PDF libraries load slowly
    from market.billing.pdf.yearly_pdf import draw_yearly_statement

    require_whole(town.invoices)
    books = Receivables(town.invoices, home)
    names = set[str]()
    accounts = sorted(books.cases.keys() if home is None else books.cases.keys() & {books.account_of(home)})
    if not accounts:
        return
    customers = customers_of(town, records)
    logo = logo_of(customers.utility, town.path)
    for account in accounts:
        issued = read_invoices(town.invoices, (number for case in books.cases[account] for number in case))
        if (statement := yearly_statement(books, account, issued, year)) is None:
            continue
        customer = customer_today(customers, statement.latest) or statement.latest.customer
        latest = replace(statement.latest, customer=customer, utility=customers.utility)
        name = pdf_name(f"{year} {customer_number(customer, latest.home)}", customer.name)
        if name.casefold() in names:  # two accounts of one customer
            name = pdf_name(f"{year} {account}", customer.name)
        names.add(name.casefold())
        yield StatementFile(
            latest.home, name, draw_yearly_statement(statement._replace(latest=latest), today, logo)
        )
