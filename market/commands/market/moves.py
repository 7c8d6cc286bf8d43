"""`wattloom market move` and `change-meter`: tenants and meters change, and are often reported late."""

from datetime import date, datetime
from typing import Annotated

import typer

from market.commands.options import Folder, HomeName, day_option
from market.local_time import local_time
from market.office.current_day import market_today
from market.office.customers.tariff_cells import CHOICE_FIELDS
from market.office.homes import moves
from market.office.homes.moves import ChangeResult, MeterChange, MeterTime, Move
from market.storage.folder import Town
from wattloom.terminal import AsJson, fail, harmless, show_json, warn

Preview = Annotated[bool, typer.Option("--preview", help="Show what would change, and change nothing.")]


BY_IMPORT = "import the metering points with their first and last days: wattloom market import-homes"


def move(
    folder: Folder,
    name: HomeName,
    out: Annotated[
        datetime | None,
        day_option("Last day of the home's tenant, such as 2026-06-10. Default: unchanged."),
    ] = None,
    next_home: Annotated[
        str,
        typer.Option(
            "--next",
            help="Name of the next tenant's home on the ledger: a pseudonym, such as home0201. It gets the "
            "same meters. Default: no next tenant, or the one that is entered.",
        ),
    ] = "",
    moves_in: Annotated[
        datetime | None,
        day_option(
            "First day of the next tenant, such as 2026-06-15; without --next, that of the home itself. "
            "Default: the day after the move-out.",
            "--in",
        ),
    ] = None,
    stays: Annotated[
        bool, typer.Option("--stays", help="Take back the move-out, and the next tenant's move-in.")
    ] = False,
    prices: Annotated[
        list[str] | None,
        typer.Option(
            "--set",
            metavar="COLUMN=TEXT",
            help='The next tenant\'s tariff, feed_in_cents_per_kwh or shares, such as "tariff=Heat pump"; '
            "tariff= gives the main tariff. Default: those of the former tenant.",
        ),
    ] = None,
    preview: Preview = False,
    as_json: AsJson = False,
) -> None:
    """Enter a move-out, a move-in or both, also afterwards; enter it again to correct it.

    Readings go to the tenant of each day at once. Bills follow the next morning, and invoices after them.
    """
    if not (out or next_home or moves_in or stays):
        fail("say what has changed: --out DAY, --next NAME, --in DAY or --stays")
    cells = {}
    for column, equals, text in (each.partition("=") for each in prices or ()):
        if not equals or column not in CHOICE_FIELDS:
            fail(f"--set {column}: write COLUMN=TEXT with one of {', '.join(CHOICE_FIELDS)}")
        cells[column] = text
    first_day = None if moves_in is None else moves_in.date()
    request = Move(
        home=name,
        first_day=None if next_home else first_day,
        last_day=None if out is None else out.date(),
        stays=stays,
        next_home=next_home,
        next_first_day=first_day if next_home else None,
        next_prices=cells,
    )
    town = Town(folder)
    town.require_full_supply(BY_IMPORT)
    with town.records() as records:
        outcome = moves.move(town, records, request, today=market_today(town, records), save=not preview)
    _show(town, outcome, as_json=as_json)


def change_meter(
    folder: Folder,
    name: HomeName,
    meter: Annotated[str, typer.Argument(help="ID of the new meter in the meter files, such as AT0020001.")],
    at: Annotated[
        datetime,
        typer.Option(
            formats=["%Y-%m-%d %H:%M", "%Y-%m-%dT%H:%M", "%Y-%m-%dT%H:%M%z"],
            metavar="'YYYY-MM-DD HH:MM'",
            help="Start of the new meter's first slot in the market's time zone, such as '2026-06-10 11:00'.",
        ),
    ],
    feed_in: Annotated[
        bool,
        typer.Option("--feed-in", help="Change the feed-in meter, or add one, instead of the main meter."),
    ] = False,
    preview: Preview = False,
    as_json: AsJson = False,
) -> None:
    """Enter a change of meters, also afterwards; each meter's readings count for its own time.

    Files that were left out for the new meter are taken again. To correct a change, enter the same meter at
    another time, or another meter at the same time.
    """
    town = Town(folder)
    request = MeterChange(home=name, meter=meter, at=at, feed_in=feed_in)
    town.require_full_supply(BY_IMPORT)
    with town.records() as records:
        outcome = moves.change_meter(
            town, records, request, today=market_today(town, records), save=not preview
        )
    _show(town, outcome, as_json=as_json)


def _show(town: Town, outcome: ChangeResult, *, as_json: bool) -> None:
    if as_json:
        show_json(outcome)
        return
    for home in outcome.homes:
        if home.is_taken_back:
            typer.echo(f"{home.home}: takes part on no day")
            continue
        since = f"from {home.since} " if home.since else ""
        typer.echo(f"{home.home}: takes part {since}until {home.until or 'further notice'}")
        for meter in home.meters:
            typer.echo(f"  {_meter(town, meter)}")
    if prices := outcome.next_prices:
        has = (
            "inherits the former tenant's prices; --set chooses others"
            if prices.is_inherited
            else "gets these prices"
        )
        typer.echo(f"{prices.home}: {has}")
        for period in prices.periods:
            typer.echo(f"  {harmless(str(period.message()))}")
        for warning in prices.warnings:
            warn(warning)
    if days := sorted({*outcome.days} - {*outcome.late_days}):
        bills = "the next morning" if town.mode.bills_automatically else "when you ask for them"
        typer.echo(f"{_span(days)}: readings follow at once, bills {bills}, then invoices")
    if outcome.late_days:
        typer.echo(
            f"{_span(outcome.late_days)}: the ledger has closed these days, so a clerk must confirm the "
            f"amounts; see wattloom market late-corrections {town.path}"
        )
    for name in outcome.files:
        typer.echo(f"{name}: is taken again")
    for name in outcome.reused_homes:
        warn(
            f"{name}: was taken back, and keeps its customer, portal accounts and devices. If somebody else "
            "moves in, take this move back with --stays, and enter it with a new name"
        )
    if not outcome.homes:
        typer.echo("nothing changes: this is entered already")
    elif not outcome.is_saved:
        typer.echo("nothing is changed yet; run this again without --preview")
    else:
        for name in outcome.new_homes:
            typer.echo(f"{name}: gets no invoice until it has a customer; see wattloom market import-homes")


def _meter(town: Town, meter: MeterTime) -> str:
    times = {"from": meter.from_s, "until": meter.until_s}
    period = [
        f"{word} {local_time(at_s, town.settings.zone):%Y-%m-%d %H:%M}"
        for word, at_s in times.items()
        if at_s
    ]
    return " ".join(["feed-in meter" if meter.feed_in else "meter", meter.meter, *period])


def _span(days: list[date]) -> str:
    return str(days[0]) if len(days) == 1 else f"{days[0]} to {days[-1]}"
