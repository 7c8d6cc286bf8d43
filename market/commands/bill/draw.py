"""`wattloom bill draw`: the PDF of a stored invoice, drawn again."""

from pathlib import Path
from typing import Annotated

import typer

from chaincode.api.records import MalformedRecord, decode
from identity import files
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.pdf.logo import logo_of, logo_warnings
from market.billing.pdf.particulars import missing_fonts
from wattloom.terminal import fail, warn


def draw(
    invoice: Annotated[Path, typer.Argument(help="Stored invoice, such as town/invoices/issued/17.json.")],
    to: Annotated[
        Path,
        typer.Option(help="New PDF file, or the invoice's own, such as town/invoices/2026-03/ann-17.pdf."),
    ],
    logo_folder: Annotated[
        Path | None,
        typer.Option(help="Folder of the logo that the invoice names, such as town. Default: its market's."),
    ] = None,
) -> None:
    """Draw a stored invoice again, as after installing a font. Its number, names and amounts stay.

    The exit code is 1, and nothing is written, while a font is missing.
    """
    from market.billing.pdf.invoice_pdf import draw_invoice  # loads slowly

    if to.suffix.lower() != ".pdf":
        fail(f"--to {to}: name a file that ends in .pdf")
    try:
        issued = decode(invoice.read_bytes(), IssuedInvoice)
    except OSError as error:
        fail(f"{invoice}: cannot be read: {error.strerror}")
    except MalformedRecord as error:
        fail(f"{invoice}: is not an invoice: {error}; name a file of the folder invoices/issued")
    own_name = f"{issued.home}-{issued.number}.pdf"
    if to.exists() and to.name != own_name:
        fail(f"--to {to}: exists already, and would be lost; name a new file, or the invoice's {own_name}")
    if warning := missing_fonts([issued]):
        fail(warning, exit_code=1)
    logo_folder = logo_folder or invoice.resolve().parent.parent.parent
    for warning in logo_warnings(issued.utility, logo_folder):
        warn(warning)
    pdf = draw_invoice(issued, f"{issued.home}-{issued.number}.csv", logo_of(issued.utility, logo_folder))
    files.replace(to, pdf, mode=files.PRIVATE)
    typer.echo(f"invoice {issued.number}: {to}")
