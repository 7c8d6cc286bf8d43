"""Warn about legally required details that invoices lack. The invoices are still written.

A market that an earlier release has set up may lack them, and must go on billing. Source: Council Directive
2006/112/EC, article 226.
"""

from collections.abc import Sequence
from typing import Final

import msgspec

from market.billing.bank import swiss
from market.billing.invoicing.issued import IssuedInvoice
from wattloom.messages import Message, Remedy, Text

MAX_NAMED: Final = 5
"""Most homes or letters that one warning lists."""


def missing_particulars(invoices: Sequence[IssuedInvoice]) -> list[Text]:
    """Return a warning with its remedy for each detail that some of these invoices lack."""
    taxed = [
        e
        for e in invoices
        if e.invoice.vat_cents or (e.invoice.self_billed and not e.invoice.income_treatment)
    ]
    warnings = list[Text]()
    if any(not each.utility.vat_id for each in taxed):
        warnings.append(Message("invoices charge VAT, so they need your VAT ID", remedy=_enter("vat_id")))
    if any(not each.utility.address for each in taxed):
        warnings.append(Message("invoices charge VAT, so they need your address", remedy=_enter("address")))
    if homes := [each.home for each in taxed if not each.customer.address]:
        remedy = Remedy("enter it", page="office.customer.show", arguments={"name": homes[0]})
        warnings.append(
            Message(
                "invoices charge VAT, so they need the address of %(homes)s",
                homes=_some(homes),
                remedy=remedy,
            )
        )
    if any(not (each.utility.complaints or each.utility.contact) for each in invoices):
        warnings.append(Message("invoices do not say where to complain", remedy=_enter("complaints")))
    in_francs = {each.utility for each in invoices if each.invoice.currency == swiss.FRANCS}
    if any(swiss.is_swiss(each.iban) and not swiss.swiss_address(each, each) for each in in_francs):
        warnings.append(
            Message(
                "invoices have no QR-bill, because your address lacks postcode and town",
                remedy=_enter("address"),
            )
        )
    return list(filter(None, (*warnings, missing_fonts(invoices))))


def _enter(field: str) -> Remedy:
    place = f"`{field}` under `utility` in customers.yaml"
    return Remedy("complete your details", place=place, page="office.community.show")


def text_of(issued: IssuedInvoice) -> str:
    """Return all user-entered text of an invoice, for choosing fonts."""
    lines = [line.name for line in (*issued.invoice.charges, *issued.invoice.income)]
    written = (issued.utility, issued.customer, issued.tariff, issued.home, issued.metered, lines)
    return msgspec.json.encode(written).decode()


def missing_fonts(invoices: Sequence[IssuedInvoice]) -> Text:
    """Return a warning on the letters of these invoices that no font has; empty if all can be printed."""
    texts = [(each.home, text) for each in invoices if not (text := text_of(each)).isascii()]
    if not texts:
        return ""
    from market.billing.pdf.fonts import choose_fonts, printable  # loads slowly

    if not (missing := choose_fonts("".join(text for _, text in texts)).missing):
        return ""
    homes = [home for home, text in texts if not missing.isdisjoint(printable(text))]
    return Message(
        "no font has the letters %(letters)s, so the invoices of %(homes)s show codes such as [U+%(code)s]; "
        "install the Noto fonts (Debian and Ubuntu: apt install fonts-noto-core fonts-noto-cjk), then run "
        "`wattloom bill draw` for those written",
        letters=_some(sorted(missing)),
        homes=_some(homes),
        code=f"{ord(min(missing)):04X}",
    )


def _some(names: Sequence[str]) -> Text:
    names = list(dict.fromkeys(names))
    more = len(names) - MAX_NAMED
    named = ", ".join(names[:MAX_NAMED])
    return Message("%(names)s and %(count)s more", names=named, count=more) if more > 0 else named
