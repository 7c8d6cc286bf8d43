"""`wattloom tariff`: check a tariff file, show what energy costs on a day, and bill readings."""

import json
from calendar import monthrange
from collections.abc import Sequence
from datetime import date, datetime, timedelta
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Any

import msgspec
import numpy as np
import typer
from msgspec.structs import replace

from market.billing.home_tariffs import decide_admission
from market.commands.meter_file_options import FormatOptions, with_formats
from market.local_time import day_after, day_start_s, local_time
from market.meter_files.meter_file import NO_REGISTERS
from market.simulation.sample_homes.billed_energy import alone, two_way_wh
from market.simulation.sample_homes.measurements import MeasuredHome, read_homes
from market.tariffs.cautions import coarse_peak_caution, current_cautions, nearest_day
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.files import published_name, published_names, read_tariff
from market.tariffs.home_choices import TariffChoice
from market.tariffs.invoice_lines import Invoice, InvoiceLine, make_invoice
from market.tariffs.marketable import require_marketable, times_without_gain
from market.tariffs.mistakes import doubts, ends_soon, spot_unit_doubts
from market.tariffs.narrowing import find_narrowing, spot_prices_in_files
from market.tariffs.sources import PriceSource
from market.tariffs.spot import QUARTER_S, quarters_of
from market.tariffs.tariff import Tariff, TariffError
from market.tariffs.unit_slips import require_cents
from market.units import money
from wattloom.terminal import AsJson, Commands, fail, harmless, show_table, warn

app = Commands("tariff", help="Check tariff files, show what energy costs, and bill readings.")

Named = Annotated[
    str, typer.Option(help='One of the file\'s named tariffs, such as "Heat pump". Default: the main one.')
]

COLUMNS = ("from_utility", "on_neighbours", "feed_in")
LINE_COLUMNS = ("what", "quantity", "unit", "price", "amount")
TARIFF_HELP = (
    "Tariff file, such as tariff.yaml, or a name from `wattloom tariff list`. A name can set a feed-in price "
    "in cents, as in de-leipzig-2026+feed-in=7.8."
)
AnyTariff = Annotated[str, typer.Argument(help=TARIFF_HELP)]
Day = Annotated[
    datetime | None,
    typer.Option(
        "--at",
        formats=["%Y-%m-%d"],
        metavar="YYYY-MM-DD",
        help="Day to show, such as 2026-03-01. Default: today, in the tariff's time zone.",
    ),
]


@app.command("list")
def list_tariffs(as_json: AsJson = False) -> None:
    """List the tariffs that come with Wattloom."""
    found = {name: read_tariff(name) for name in published_names()}
    if as_json:
        typer.echo(json.dumps({name: tariff.name for name, tariff in found.items()}, indent=2))
    else:
        show_table(
            ["name", "tariff", "last day"],
            [(name, each.name, _last_day(each)) for name, each in found.items()],
        )


def _last_day(tariff: Tariff) -> str:
    if tariff.valid_until is None:
        return "none"
    has_ended = tariff.valid_until < datetime.now(tariff.zone).date()
    return f"{tariff.valid_until} (ended)" if has_ended else str(tariff.valid_until)


@app.command()
def check(
    tariff: AnyTariff,
    replaces: Annotated[
        str | None,
        typer.Option(
            metavar="TARIFF",
            help="Tariff in force until now, such as town/tariff.yaml: days before today must cost the same. "
            "Default: no comparison.",
        ),
    ] = None,
    town: Annotated[
        Path | None,
        typer.Option(
            metavar="FOLDER",
            help="Folder of the market that is to use it, such as town: time zone, currency, VAT, dates, "
            "sharing key and the ledger's rules must fit. Default: only what every market needs.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Check that a market can use a tariff file.

    A mistake is named with line, field and remedy. A valid but suspect entry gets a warning. Files of
    spot prices are read too; `tariff show` tries a URL.
    """
    found = read_tariff(tariff)
    require_marketable(found)
    require_cents(found, tariff)
    is_official = False
    today = datetime.now(found.zone).date()
    narrowing = None
    if town is not None:
        from market.office.prices.tariff_preview import (  # the service loads slowly
            narrowing_in,
            require_openable,
        )
        from market.storage.folder import Town

        market = Town(town)
        require_openable(market, found, today=datetime.now(found.zone).date())
        is_official = market.settings.is_official
        with market.records() as records:
            narrowing = narrowing_in(market, records, found, today)
    elif found.tariffs:
        # Without a market, each tariff is taken to have a home.
        day = nearest_day(found, today)
        homes = [[TariffChoice(name=each.name)] for each in found.tariffs]
        admission = decide_admission(found, homes, day, is_peer_to_peer=False)
        narrowing = find_narrowing(found.with_admissions([admission]), day, spot_prices_in_files(found))
    if replaces is not None:
        found.require_same_past(_read_earlier(replaces), until=datetime.now(found.zone).date())
    spot, spot_warnings = _check_spot(found)
    warnings: list[object] = [*doubts(found), *spot_warnings]
    if not is_official:  # there, the members' own suppliers bill grid fees and pay for feed-in
        warnings += current_cautions(found, tariff)
    if published_name(tariff):
        warnings += ends_soon(found, datetime.now(found.zone).date())
    warnings += times_without_gain(found)
    if as_json:
        days = {"valid_from": found.valid_from, "valid_until": found.valid_until}
        facts = {"tariff": found.name, "charges": len(found.charges), **days, "warnings": warnings}
        facts |= {"spot_prices": spot} if spot else {}
        facts |= {"narrowing": msgspec.to_builtins(narrowing)} if narrowing else {}
        typer.echo(json.dumps(facts, indent=2, default=str))
        return
    verdict = "can be used, but read the warnings" if warnings else "is fine"
    days_held = f"from {found.valid_from} until {found.valid_until or 'further notice'}"
    typer.echo(f"{tariff} {verdict}: {found.name}, {len(found.charges)} charges {days_held}")
    if spot:
        typer.echo(f"spot prices: {spot}")
    for message in narrowing.messages() if narrowing else ():
        typer.echo(harmless(str(message)))
    for warning in warnings:
        typer.echo(f"warning: {warning}", err=True)


def _check_spot(tariff: Tariff) -> tuple[str, list[str]]:
    """Say what a tariff's source of spot prices holds, with warnings; raise if it cannot be read."""
    source = tariff.spot_prices
    if tariff.spot is None or not isinstance(source, PriceSource):
        return "", []
    summary, warnings = _check_source(tariff, source)
    if source.second is None:
        return summary, warnings
    second, more = _check_source(tariff, source.second)
    return f"{summary}; second source: {second}", [*warnings, *(f"second source: {each}" for each in more)]


def _check_source(tariff: Tariff, source: PriceSource) -> tuple[str, list[str]]:
    if source.is_url:
        source.token()
        return f"from {source.name}, which was not asked; try it with `wattloom tariff show`", []
    series, problems, passed_over = source.read_files()
    if problems:
        raise TariffError(problems[0])
    if not series:
        return f"{source.name} has none yet", list(map(str, passed_over))
    first, last = (local_time(at_s, tariff.zone).date() for at_s in (min(series), max(series)))
    days = (first + timedelta(days=more) for more in range((last - first).days + 1))
    gaps = [day for day in days if not all(at_s in series for at_s in quarters_of(day, tariff.zone))]
    lowest, highest = (f"{pick(series.values()) / CENT_PER_KWH:.2f}" for pick in (min, max))
    summary = f"{source.name}, {first} to {last}, from {lowest} to {highest} cents per kWh"
    unit_doubts = [doubt.message() for doubt in spot_unit_doubts(tariff, series.values())]
    warnings = [str(warning) for warning in (*unit_doubts, *passed_over)]
    if gaps:
        warnings.append(f"spot prices are not complete on {len(gaps)} of these days, first on {gaps[0]}")
    return summary, warnings


def _read_named(name_or_file: str, name: str) -> Tariff:
    """Read a file's main tariff, or one of its named ones, without the others."""
    whole = read_tariff(name_or_file)
    found = whole.named(name)
    title = f"{whole.name}, {named.name}" if (named := whole.find(name)) else whole.name
    return replace(found, name=title, tariffs=msgspec.UNSET).with_sources_of(whole)


def _read_earlier(name_or_file: str) -> Tariff:
    """Read the tariff to be replaced, even if it has a mistake for which a new file is refused."""
    try:
        return read_tariff(name_or_file)
    except TariffError:
        return read_tariff(name_or_file, stored=True)


@app.command()
def show(tariff: AnyTariff, at: Day = None, named: Named = "", as_json: AsJson = False) -> None:
    """Show what a kWh costs at each hour of a day, without VAT."""
    found = _read_named(tariff, named)
    day = datetime.now(found.zone).date() if at is None else at.date()
    warn_of_end(tariff, day)
    hours = prices_of_day(found, day)
    others = [
        *(
            f"{peak.name}: {peak.per_kw_month} for each kW of the month's highest import"
            for peak in found.peak
            if peak.covers(day.toordinal())
        ),
        *(
            f"{fixed.name}: {price} a {span}"
            for fixed in found.fixed
            for price, span in ((fixed.per_month, "month"), (fixed.per_day, "day"))
            if price and fixed.covers(day.toordinal())
        ),
    ]
    source = found.spot_prices if found.follows_spot(day) else None
    zone = source.bidding_zone(day) if isinstance(source, PriceSource) else None
    if as_json:
        facts: dict[str, object] = {
            "tariff": found.name,
            "day": str(day),
            "cents_per_kwh": hours,
            "others": others,
        }
        facts |= {"bidding_zone": zone} if source else {}
        typer.echo(json.dumps(facts, indent=2))
        return
    titles = ["from", "until", "utility", "charges on neighbours' energy", "feed-in"]
    typer.echo(
        f"{found.name}\n{day}, hundredths of {found.currency} per kWh without VAT of {found.vat_percent} %"
    )
    if source is not None:
        typer.echo(f"spot prices of the bidding zone {zone}" if zone else "the source names no bidding zone")
    rows = [
        (
            *(_unambiguous(found, hour[end]) for end in ("start", "end")),
            *(f"{hour[name]:.4f}" for name in COLUMNS),
        )
        for hour in hours
    ]
    show_table(titles, rows)
    for sentence in others:
        typer.echo(sentence)


@app.command()
@with_formats
def bill(
    readings: Annotated[
        Path, typer.Argument(help="Meter file, such as march.csv; see `wattloom readings check`.")
    ],
    tariff: Annotated[str, typer.Option(help=TARIFF_HELP)],
    period: Annotated[
        str, typer.Option(help="Month to bill, such as 2025-06, or one day, such as 2025-06-01.")
    ],
    home: Annotated[
        str | None,
        typer.Option(
            help="Home to show with all lines of its bill, such as ann. Default: totals of all homes."
        ),
    ] = None,
    named: Named = "",
    as_json: AsJson = False,
    *,
    formats: FormatOptions,
) -> None:
    """Bill homes that neither trade nor share, from their readings.

    A home with faulty or missing readings is left out and named in a warning.
    """
    terms = _read_named(tariff, named)
    require_cents(terms, tariff)
    first, days = days_of(period)
    warn_of_end(tariff, first)
    answers = formats.answers()
    connections_kw = formats.connections_kw()
    measured = read_homes(
        readings,
        answers,
        day=first,
        days=days,
        zone=terms.zone,
        leave_out_faults=True,
        connections_kw=connections_kw,
        for_bills=True,
    )
    named_homes = {meter.home_id for meter in measured.homes} | set(measured.faults)
    for unknown in sorted(set(connections_kw) - named_homes):
        warn(f"--connection-kw {unknown}: {readings} has no such home")
    for sentence in measured.notes:
        warn(sentence)
    if home in measured.faults:
        fail(f"--home {home}: has no bill, because it is left out")
    invoices = {
        each.home_id: make_invoice(terms, alone(measured, each).with_two_way(terms, two_way_wh(each)))
        for each in measured.homes
        if home in (None, each.home_id)
    }
    if not invoices:
        known = ", ".join(each.home_id for each in measured.homes)
        fail(f"--home {home}: is not in {readings}; it has {known}")
    billed = [meter for meter in measured.homes if meter.home_id in invoices]
    warn_of_netting(terms, billed)
    for meter in billed:
        if caution := coarse_peak_caution(terms, meter.reading_s, first, first):
            warn(f"{meter.home_id}: {caution}")
    if as_json:
        typer.echo(json.dumps({name: as_facts(invoice) for name, invoice in invoices.items()}, indent=2))
        return
    typer.echo(f"{readings}: {measured.understood}")
    typer.echo(f"{terms.name}, {period}, {terms.currency}")
    if home is None:
        rows = [(name, *map(money, totals_of(invoice))) for name, invoice in invoices.items()]
        show_table(("home", "charges", "VAT", "income", "to pay"), rows)
    else:
        show_table(LINE_COLUMNS, lines_of(invoices[home]))


def warn_of_netting(tariff: Tariff, homes: Sequence[MeasuredHome]) -> None:
    """Warn of the homes that are netted only because their columns do not say where they were measured."""
    for home in homes:
        if tariff.bill_both_registers and home.has_unclear_columns:
            warn(f"{home.home_id}: {NO_REGISTERS}")


def warn_of_end(name_or_file: str, day: date) -> None:
    """Warn if a published tariff is chosen for a day that is near its end, or after it."""
    if published_name(name_or_file):
        for warning in ends_soon(read_tariff(name_or_file), day):
            warn(warning)


def days_of(period: str) -> tuple[date, int]:
    """Return a period's first day and how many it has; end the command if it is neither month nor day."""
    is_month = period.count("-") == 1
    try:
        first = date.fromisoformat(f"{period}-01" if is_month else period)
    except ValueError:
        fail(f"--period {period}: write a month such as 2025-06, or a day such as 2025-06-01")
    return first, monthrange(first.year, first.month)[1] if is_month else 1


def totals_of(invoice: Invoice) -> tuple[int, int, int, int]:
    """Return charges, VAT, income and what is to be paid, in cents."""
    return invoice.net_cents, invoice.vat_cents, invoice.income_cents, invoice.total_cents


def lines_of(invoice: Invoice) -> list[tuple[str, ...]]:
    """Return an invoice's lines and totals as rows."""
    lines = [
        (_name(line), f"{line.quantity:.3f}", line.unit, _price(line), money(line.cents))
        for line in (*invoice.charges, *invoice.income)
    ]
    names = ("Charges", f"VAT {invoice.vat_percent} %", "Income", "To pay")
    totals = zip(names, map(money, totals_of(invoice)), strict=True)
    return [*lines, *((name, "", "", "", amount) for name, amount in totals)]


def _name(line: InvoiceLine) -> str:
    return line.name if line.first is None else f"{line.name}, {line.first} to {line.last}"


def _price(line: InvoiceLine) -> str:
    """Format an invoice line's price, or its mean price if it varies from slot to slot."""
    if line.price is None and line.mean_price is not None:
        return f"mean {line.mean_price:.4f}"
    return f"{line.price or ''}"


def as_facts(invoice: Invoice) -> dict[str, Any]:
    """Return an invoice as JSON fields; amounts are whole cents."""
    lines = [
        {
            "part": line.part,
            "name": line.name,
            "quantity": float(line.quantity),
            "unit": line.unit,
            "price": None if line.price is None else str(line.price),
            "cents": line.cents,
            **({} if line.first is None else {"first": str(line.first), "last": str(line.last)}),
        }
        for line in (*invoice.charges, *invoice.income)
    ]
    names = ("charges_cents", "vat_cents", "income_cents", "total_cents")
    return {"currency": invoice.currency, "lines": lines, **dict(zip(names, totals_of(invoice), strict=True))}


def prices_of_day(tariff: Tariff, day: date) -> list[dict[str, Any]]:
    """Return a day's prices, hundredths of the currency per kWh, from each change to the next."""
    midnight_s = day_start_s(day, tariff.zone)
    starts_s = np.arange(midnight_s, day_after(midnight_s, tariff.zone), QUARTER_S)
    prices = tariff.prices(starts_s)
    table = np.array([prices.utility, prices.neighbours, prices.feed_in]).T
    changes = np.flatnonzero(np.any(np.diff(table, axis=0, prepend=table[:1] - 1), axis=1))
    ends_s = [*starts_s[changes[1:]], starts_s[-1] + QUARTER_S]
    return [
        {"from": _clock(tariff, starts_s[first]), "until": _clock(tariff, end_s)}
        | {"start": _moment(tariff, starts_s[first]), "end": _moment(tariff, end_s)}
        | {
            name: float(Decimal(int(nano)) / CENT_PER_KWH)
            for name, nano in zip(COLUMNS, table[first], strict=True)
        }
        for first, end_s in zip(changes, ends_s, strict=True)
    ]


def _moment(tariff: Tariff, at_s: np.int64) -> str:
    return local_time(int(at_s), tariff.zone).isoformat(timespec="minutes")


def _unambiguous(tariff: Tariff, moment: str) -> str:
    """Return the time of day of an ISO time; in the hour that clocks repeat, with its UTC offset."""
    local = datetime.fromisoformat(moment).replace(tzinfo=tariff.zone)
    is_repeated = local.replace(fold=0).utcoffset() != local.replace(fold=1).utcoffset()
    return f"{local:%H:%M}" + f" (UTC{moment[-6:]})" * is_repeated


def _clock(tariff: Tariff, at_s: np.int64) -> str:
    return f"{local_time(int(at_s), tariff.zone):%H:%M}"
