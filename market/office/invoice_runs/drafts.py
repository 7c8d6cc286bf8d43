"""Draft PDFs of the invoices that a preview has computed. Nothing here is in the folder of invoices."""

from collections.abc import Iterable
from typing import Final

from msgspec.structs import replace

from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market.billing.customers import Utility
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.pdf.logo import logo_of
from market.storage.folder import Town

DRAFTS_FILE: Final = "run/drafts.jsonl"
"""The invoices of the portal's latest preview, one on each line. Backups leave this folder out."""


def keep_drafts(town: Town, planned: Iterable[IssuedInvoice]) -> None:
    """Keep a preview's invoices, so that the portal can draw each when somebody asks for it."""
    files.replace(town.path / DRAFTS_FILE, b"\n".join(map(encode, planned)), mode=files.PRIVATE)


def forget_drafts(town: Town) -> None:
    """Delete the kept invoices, which have customers' names and bank accounts."""
    (town.path / DRAFTS_FILE).unlink(missing_ok=True)


def read_draft(town: Town, number: int) -> IssuedInvoice | None:
    """Return the kept invoice that would get a number; None if there is none."""
    try:
        with (town.path / DRAFTS_FILE).open("rb") as lines:
            candidates = (decode(each, IssuedInvoice) for each in lines if b'"number":%d,' % number in each)
            return next((each for each in candidates if each.number == number), None)
    except (FileNotFoundError, MalformedRecord):  # the next preview writes the file again
        return None


def draft_pdf(town: Town, planned: IssuedInvoice, utility: Utility) -> tuple[str, bytes]:
    """Return file name and content of a draft, with today's details of the sender."""
    from market.billing.pdf.invoice_pdf import draw_draft  # loads slowly

    pdf = draw_draft(replace(planned, utility=utility), logo_of(utility, town.path))
    return f"draft-{planned.home}-{planned.month}.pdf", pdf
