"""`wattloom bill`: bill a community that shares, settle it on a ledger, and check bills there."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import typer

from market.billing.bills.community import share
from market.billing.bills.inputs import alone, read_billable, two_way_wh, warn_of_netting
from market.billing.bills.key import BillingError, SharingKey, make_period, read_key
from market.billing.invoicing.home_month import invoice_alone
from market.commands import meter_file_options as options
from market.commands.bill.draw import draw
from market.commands.bill.invoices import invoices
from market.commands.bill.ledger import LEDGER_COMMANDS, KeyFile, PeriodName, Readings, TariffName
from market.commands.tariff import LINE_COLUMNS, as_facts, days_of, lines_of, warn_of_end
from market.data.curves.plausibility import parse_connections
from market.tariffs.files import read_tariff
from market.tariffs.invoice_lines import Delivered, Invoice, make_invoice
from market.tariffs.tariff import Tariff
from market.units import WH_PER_KWH, money
from network.ledger_options import with_ledger
from wattloom.terminal import AsJson, Commands, fail, show_table

ORGANISATION = "homes"
"""The organisation name given to a file's homes when there is no ledger."""

COLUMNS = ("home", "from neighbours", "to them", "from utility", "to it", "to pay", "without sharing")

app = Commands(
    "bill",
    help="Bill an energy community that shares its surplus, and check bills.",
    panels={
        "From meter files, without a ledger": ("make",),
        "On a ledger, step by step": ("open", "vouch", "settle", "invoices", "draw", "collect", "received"),
        "Check bills": ("prove", "check", "audit"),
    },
)


@dataclass(frozen=True, slots=True)
class ComparedInvoice:
    """A home's invoice beside what it would pay without sharing."""

    delivered: Delivered
    invoice: Invoice
    alone_cents: int

    @classmethod
    def of(cls, tariff: Tariff, delivered: Delivered) -> "ComparedInvoice":
        """Bill a home's energy with and without sharing."""
        return cls(delivered, make_invoice(tariff, delivered), invoice_alone(tariff, delivered).total_cents)

    def row(self) -> tuple[str, ...]:
        """Return energy and money as they stand in the table."""
        neighbours_wh = self.delivered.neighbours_wh
        energy_wh = (
            np.maximum(neighbours_wh, 0),
            np.maximum(-neighbours_wh, 0),
            self.delivered.from_utility_wh,
            self.delivered.fed_in_wh,
        )
        sums = (f"{int(each.sum()) / WH_PER_KWH:.3f}" for each in energy_wh)
        return *sums, money(self.invoice.total_cents), money(self.alone_cents)

    def facts(self) -> dict[str, Any]:
        """Return the invoice as JSON fields."""
        netted = {"netted_wh": self.delivered.netted_wh} if self.delivered.netted_wh else {}
        return as_facts(self.invoice) | {"without_sharing_cents": self.alone_cents} | netted


@app.command()
def make(
    readings: Readings,
    tariff: TariffName,
    period: PeriodName,
    key: KeyFile = None,
    home: Annotated[
        str | None,
        typer.Option(
            help="Home whose bill is shown line by line, such as ann. Default: a table of all homes."
        ),
    ] = None,
    as_json: AsJson = False,
    connection_kw: options.Connections = None,
    layout: options.Layouts = None,
    time_zone: options.TimeZone = None,
    label: options.LabelOption = None,
    unit: options.UnitOption = None,
    dates: options.Dates = None,
    counter: options.Counter = None,
    direction: options.Direction = None,
    read: options.Meanings = None,
    home_columns: options.HomeColumns = False,
    part: options.Part = None,
) -> None:
    """Bill all homes of a meter file: neighbours share first, the utility supplies the rest.

    A home with faulty or missing readings is left out and named in a warning; the others share without it.
    """
    terms = read_tariff(tariff)
    first, days = days_of(period)
    warn_of_end(tariff, first)
    answers = options.answers_of(
        time_zone,
        label,
        unit,
        dates,
        counter,
        direction=direction,
        meanings=read,
        home_columns=home_columns,
        part=part,
        layouts=layout,
    )
    connections_kw = parse_connections(connection_kw or ())
    measured = read_billable(readings, answers, first, days, terms.zone, connections_kw=connections_kw)
    if home in measured.faults:
        fail(f"--home {home}: has no bill, because it is left out")
    by_itself = {each.home_id: alone(measured, each) for each in measured.homes}
    if home is not None and home not in by_itself:
        fail(f"--home {home}: is not in {readings}; it has {', '.join(by_itself)}")
    agreed = make_period(
        terms,
        _key(key, [*by_itself, *measured.faults]),
        first=first,
        days=days,
        slot_s=measured.slot_s,
        organisation=ORGANISATION,
    )
    metered_wh = np.array([each.metered_wh for each in by_itself.values()])
    parties = [f"{ORGANISATION}.{name}" for name in by_itself]
    bills = {
        meter.home_id: ComparedInvoice.of(terms, shared.with_two_way(terms, two_way_wh(meter)))
        for meter, shared in zip(measured.homes, share(agreed, parties, metered_wh), strict=True)
        if home in (None, meter.home_id)
    }
    warn_of_netting(terms, [meter for meter in measured.homes if meter.home_id in bills])
    if as_json:
        typer.echo(json.dumps({name: bill.facts() for name, bill in bills.items()}, indent=2))
        return
    typer.echo(f"{readings}: {measured.understood}")
    if measured.faults:
        typer.echo(f"not billed: {', '.join(measured.faults)}; the others' shares may change once they are")
    if home is not None:
        typer.echo(f"{terms.name}, {period}, {terms.currency}")
        without = ("Without sharing", "", "", "", money(bills[home].alone_cents))
        show_table(LINE_COLUMNS, [*lines_of(bills[home].invoice), without])
        return
    typer.echo(f"{terms.name}, {period}, {terms.currency} with VAT; energy in kWh")
    rows = [(name, *bill.row()) for name, bill in bills.items()]
    paid = money(sum(bill.invoice.total_cents for bill in bills.values()))
    paid_alone = money(sum(bill.alone_cents for bill in bills.values()))
    show_table(COLUMNS, [*rows, ("all", "", "", "", "", paid, paid_alone)])


def _key(file: Path | None, homes: Sequence[str]) -> SharingKey:
    """Read a sharing key; raise `BillingError` if it gives a part to a home without readings."""
    key = SharingKey() if file is None else read_key(file)
    if unknown := sorted(set(key.parts) - set(homes)):
        raise BillingError(f"{file}, parts.{unknown[0]}: has no readings; there are {', '.join(homes)}")
    return key


for name, command in LEDGER_COMMANDS.items():
    app.command(name)(with_ledger(command))
app.command()(with_ledger(invoices))
app.command()(draw)
