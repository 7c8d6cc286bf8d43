"""Homes that a restore has lost, and whose invoices have come back from a copy.

Invoices follow a home's name on the ledger. So an import must give each its own name back, and none to a
stranger, who would get the other's invoices and their corrections.
"""

from collections.abc import Container, Sequence
from datetime import date

from market.billing.customers import Customer
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import GAP
from market.town.folder import Town

MeterDays = tuple[str, date | None, date | None]
"""A meter or metering point, with its first and last day."""


def read_lost_homes(town: Town, known: Container[str]) -> dict[str, list[IssuedInvoice]]:
    """Return the documents of each name that has some, and is neither `known` nor erased."""
    if not (town.invoices / GAP).exists():
        return {}
    from market.billing.invoicing.documents import invoices_of  # slow to import: PDF libraries

    names = {file.stem.rpartition("-")[0] for file in town.invoices.glob("????-??/*-*.pdf")}
    lost = (name for name in sorted(names) if name not in known and town.is_free_name(name))
    return {name: sent for name in lost if (sent := invoices_of(town.invoices, name))}


def is_same_home(
    sent: Sequence[IssuedInvoice], meters: Sequence[MeterDays], customer: Customer | None
) -> bool:
    """Tell whether documents bill one of some meters on its days; without meters, the same customer."""
    standing = {each.month: each for each in sent if each.months}.values()
    uses = [use for each in standing if each.days and each.metered for use in each.metered.meters]
    if not uses:
        then = sent[-1].customer
        return customer is not None and (then.name, then.address) == (customer.name, customer.address)
    return any(
        use.meter == meter
        and (since or date.min) < use.end.date()
        and use.start.date() <= (until or date.max)
        for use in uses
        for meter, since, until in meters
    )
