"""`wattloom market held-readings`: the readings that wait for a clerk."""

from datetime import datetime
from typing import Annotated

import typer

from market.commands.options import Folder, HomeNames, day_option, open_market, require_homes
from market.local_time import name_days
from market.office.changes.change_log import command_user
from market.office.homes import held_readings as held
from market.readings.inbox import take_again
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.terminal import AsJson, fail, show_json, show_table, tell


def held_readings(
    folder: Folder,
    homes: HomeNames = None,
    day: Annotated[
        datetime | None,
        day_option("Only this day, such as 2026-03-14. Default: all days."),
    ] = None,
    accept: Annotated[
        bool,
        typer.Option(
            "--accept",
            help="Bill the readings. This raises connection limits, and spreads longer intervals evenly.",
        ),
    ] = False,
    refuse: Annotated[
        bool, typer.Option("--refuse", help="Treat the readings as missing, so that they are estimated.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """List, accept or refuse the readings that are too high for their connection, or could not be read.

    Their homes' invoices wait until you decide, or import correct readings.
    """
    if accept and refuse:
        fail("give either --accept or --refuse")
    with open_market(folder) as (town, records):
        require_homes(town, records, homes or ())
        take_again(town, records)
        found = _matching(held.list_held(town, records), homes or [], day)
        if as_json:
            show_json(found)
        else:
            _list(found)
        spread = [each for each in found.unread if each.spread_kwh is not None]
        if accept and (found.too_high or spread):
            _accept(town, records, found.too_high, spread)
        elif refuse and (found.too_high or found.unread):
            held.refuse(town, records, found, command_user())
            tell(f"{len(found.too_high)} days and {len(found.unread)} files refused")
        elif accept or refuse:
            fail("none of these readings waits for this decision", exit_code=1)
        elif found.too_high or found.unread:
            tell("nothing is decided without --accept or --refuse")


def _accept(
    town: Town, records: Records, too_high: list[held.HighDay], spread: list[held.UnreadReadings]
) -> None:
    if too_high:
        held.accept(town, records, too_high, command_user())
        tell(f"{len(too_high)} days accepted; they are billed with the next bills")
    if spread:
        held.accept_spread(town, records, spread, command_user())
        tell(
            f"{len(spread)} files accepted; their readings are spread evenly, and billed with the next bills"
        )


def _matching(found: held.HeldReadings, homes: list[str], day: datetime | None) -> held.HeldReadings:
    """Return the readings of some homes and of a day. A file is decided as a whole, so no day chooses it."""
    too_high = [each for each in found.too_high if day is None or each.day == day.date()]
    return held.HeldReadings(
        too_high=[each for each in too_high if not homes or each.home in homes],
        unread=[each for each in found.unread if day is None and (not homes or each.home in homes)],
    )


def _list(found: held.HeldReadings) -> None:
    if found.too_high:
        rows = [
            (each.home, each.day, f"{each.net_kwh:.1f}", f"{each.peak_kw:.1f}", f"{each.connection_kw:g}")
            for each in found.too_high
        ]
        show_table(("home", "day", "net kWh", "peak kW", "connection kW"), rows)
    if found.unread:
        files = [
            (each.home or "any", each.file, ", ".join(name_days(each.days)), _kwh(each.spread_kwh))
            for each in found.unread
        ]
        show_table(("home", "file that could not be read", "days", "net kWh in longer intervals"), files)
    if not (found.too_high or found.unread):
        typer.echo("no reading waits for a clerk")


def _kwh(energy_kwh: float | None) -> str:
    return "" if energy_kwh is None else f"{energy_kwh:.1f}"
