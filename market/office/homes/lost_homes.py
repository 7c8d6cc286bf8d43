"""Identify homes that were lost in a restore, but whose invoices were recovered from a copy.

Invoices belong to a home's name on the ledger. An import must therefore give each such home its former name
again. If another home got that name, it would also get those invoices and their corrections.
"""

from collections import defaultdict
from collections.abc import Container, Sequence
from datetime import date

from market.billing.customers import Customer
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.numbering import GAP
from market.office.customers.lookup import homes_customers
from market.storage.folder import Town
from market.storage.records import Records

MeterDays = tuple[str, date | None, date | None]
"""A meter or metering point, with its first and last day."""


def read_lost_homes(town: Town, known: Container[str]) -> dict[str, list[IssuedInvoice]]:
    """Return the invoices, by home, of the homes that have invoices but are neither `known` nor erased."""
    if not (town.invoices / GAP).exists():
        return {}
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    names = {file.stem.rpartition("-")[0] for file in town.invoices.glob("????-??/*-*.pdf")}
    lost = (name for name in sorted(names) if name not in known and town.is_free_name(name))
    return {name: sent for name in lost if (sent := invoices_of(town.invoices, name))}


def is_same_home(
    sent: Sequence[IssuedInvoice], meters: Sequence[MeterDays], customer: Customer | None
) -> bool:
    """Tell whether the documents bill one of the given meters on any of that meter's days.

    If the documents name no meter, tell whether they are addressed to the same customer.
    """
    standing = {each.month: each for each in sent if each.months}.values()
    uses = [use for each in standing if each.days and each.metered for use in each.metered.meters]
    if not uses:
        return _is_same_customer(sent, customer)
    return any(
        use.meter == meter
        and (since or date.min) < use.end.date()
        and use.start.date() <= (until or date.max)
        for use in uses
        for meter, since, until in meters
    )


def misnamed_homes(town: Town, records: Records, issued: Sequence[IssuedInvoice]) -> list[str]:
    """Return the homes whose stored invoices are for a different meter and a different customer."""
    by_home = defaultdict[str, list[IssuedInvoice]](list)
    for document in issued:
        by_home[document.home].append(document)
    customers = homes_customers(town, records) if issued else {}
    misnamed = []
    for name, home in sorted(records.households_of(set(by_home)).items()):
        meters: list[MeterDays] = [(each, home.since, home.until) for each in home.meters]
        meters += [(each.meter, home.since, home.until) for each in home.former_meters]
        meters += [(each.point, each.since, each.until) for each in records.points_of(name)]
        if (customer := customers.get(name)) is None:  # the home is only partly entered
            meters = [(meter, None, None) for meter, _, _ in meters]
        if not (is_same_home(by_home[name], meters, customer) or _is_same_customer(by_home[name], customer)):
            misnamed.append(name)
    return misnamed


def _is_same_customer(sent: Sequence[IssuedInvoice], customer: Customer | None) -> bool:
    then = sent[-1].customer
    return customer is not None and (then.name, then.address) == (customer.name, customer.address)
