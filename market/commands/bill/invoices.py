"""`wattloom bill invoices`: a month's invoices and bank files, from statements and the ledger's bills."""

from dataclasses import replace
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from market.billing.bank.collection import read_accounts
from market.billing.bills.billed import read_billed
from market.billing.bills.statement import Statement
from market.billing.customers import read_customers
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.issuer import make_month
from market.billing.invoicing.numbering import LOST, require_resumed, writing
from market.billing.pdf.logo import logo_warnings
from market.billing.pdf.particulars import missing_particulars
from market.commands.bill.check import read_record
from market.commands.bill.guard import refuse_market_with_invoices
from market.commands.bill.ledger import TariffName
from market.commands.tariff import warn_of_end
from market.tariffs.files import read_tariff
from market.units import WH_PER_KWH, money
from network.ledger_options import LedgerOptions
from wattloom.terminal import fail, show_table, warn

COLUMNS = ("invoice", "home", "corrects", "total", "to pay")


def invoices(
    statements: Annotated[
        Path, typer.Argument(help="Folder with the statements of the month's days, such as statements.")
    ],
    month: Annotated[
        datetime,
        typer.Option(formats=["%Y-%m"], metavar="YYYY-MM", help="Month to invoice, such as 2026-03."),
    ],
    tariff: TariffName,
    customers: Annotated[
        Path,
        typer.Option(
            help="YAML file with the customers' names, addresses and bank accounts, such as customers.yaml."
        ),
    ],
    to: Annotated[Path, typer.Option(help="Folder of all invoices, old and new, such as invoices.")],
    ledger: LedgerOptions,
    bank: Annotated[
        str,
        typer.Option(
            metavar="NAME", help="Settlement agent, as a name or key folder like that of --as, such as bank."
        ),
    ],
) -> None:
    """Write a month's invoices, corrections of earlier ones, and SEPA files for the bank (utility).

    Run it again after a correction, or when a missing day has been settled: only what is new is written. The
    exit code is 1 if a home gets no invoice, or its payment waits.
    """
    # Drawing takes a second to load, which no other command of this group should wait for.
    from market.billing.bank import planning, posting
    from market.billing.bank.files import write_bank_files
    from market.billing.bank.invoice_balances import with_balances
    from market.billing.bank.items import Receivables
    from market.billing.invoicing.documents import read_issued, remove_unsent, write_invoice

    refuse_market_with_invoices(ledger, statements, to=to)
    gap = require_resumed(to)
    if gap.may_cover(month):
        fail(f"--month {month:%Y-%m}: {LOST}")
    terms = read_tariff(tariff)
    known = read_customers(customers)
    warn_of_end(tariff, month.date())
    loaded = [read_record(file, Statement) for file in sorted(statements.rglob("*.json"))]
    if not loaded:
        fail(f"{statements}: has no statements; name the folder of `wattloom bill settle --to`")
    agent = replace(ledger, member=bank)
    billed = ledger.run(lambda client: read_billed(client, loaded))
    homes = sorted({each.party_id for each in loaded})
    today = datetime.now(terms.zone).date()
    with writing(to):
        remove_unsent(to)
        made = make_month(
            month.date(),
            tariff=terms,
            customers=known,
            billed=billed,
            accounts=agent.run(lambda client: read_accounts(client, homes)),
            issued=read_issued(to),
            today=today,
            after_number=gap.last_number,
            unpaid_nano=posting.unpaid_on_ledger(to),
        )
        agent.run(lambda client: posting.learn(Receivables(to), client, today))
        stated = with_balances(to, [each.issued for each in made.new], known)
        for each, issued in zip(made.new, stated, strict=True):
            each.issued = issued
            write_invoice(to, each, terms, logo_folder=customers.parent)
        files = agent.run(lambda client: write_bank_files(to, client, today=today, customers=known))
    lacking = missing_particulars([each.issued for each in made.new])
    for warning in (*lacking, *logo_warnings(known.utility, customers.parent)):
        warn(warning)
    show_table(COLUMNS, [_row(each.issued) for each in made.new])
    balance = made.balance
    energy_wh = (balance.bought_wh, balance.from_utility_wh, balance.to_utility_wh)
    shared, drawn, fed_in = (f"{each / WH_PER_KWH:.1f}" for each in energy_wh)
    typer.echo(f"all homes: {shared} kWh from neighbours, {drawn} from the utility, {fed_in} to it")
    for file in files.written:
        typer.echo(f"for the bank: {file}")
    wrong = [
        *(f"{day}: {sentence}" for day, sentences in made.imbalances.items() for sentence in sentences),
        *(f"{home}: {sentence}" for home, sentences in made.wrong.items() for sentence in sentences),
        *map(str, planning.preview(to, today=today, customers=known).waiting),
    ]
    for sentence in wrong:
        typer.echo(sentence, err=True)
    if wrong:
        raise typer.Exit(1)


def _row(issued: IssuedInvoice) -> tuple[str, ...]:
    corrects = "" if issued.corrects is None else str(issued.corrects)
    amounts = (issued.invoice.total_cents, issued.pay_cents)
    return str(issued.number), issued.home, corrects, *map(money, amounts)
