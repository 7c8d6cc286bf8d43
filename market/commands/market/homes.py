"""`wattloom market add-home`, `change-home` and `readings`: enter homes, and import meter files."""

import json
from contextlib import closing
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Annotated, Any, Final

import msgspec
import typer

from market.agents.bounds import BOUNDS
from market.commands.market.split import show_months
from market.commands.options import Folder, HomeName, day_option
from market.households.household import HomeBattery, Household
from market.local_time import local_time
from market.meter_files.curves.plausibility import LARGEST_CONNECTION_KW
from market.meter_files.curves.quality import Quality
from market.meter_files.meter_table.layouts import described_in
from market.meter_files.tables.table import DataError
from market.office.changes.change_log import command_user, log_home, log_readings
from market.office.current_day import market_now_s, market_today
from market.office.homes.moves import require_invoiced
from market.readings.day_readings import readings_of
from market.readings.file_import import held_warning, keep_layout, take_file
from market.readings.held import release_held
from market.readings.replacing import ClerksWord
from market.readings.silent_meters import SilentMeter, silent_meters
from market.readings.split_import import UnknownMeters
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.terminal import AsJson, fail, show_table, warn

NAMED: Final = 5
"""Meters in one line of the table; JSON has all."""

MAX_SILENT: Final = 20


def add_home(
    folder: Folder,
    name: Annotated[
        str, typer.Argument(help="Name of the home on the ledger: a pseudonym, such as home0007.")
    ],
    meter: Annotated[
        str | None,
        typer.Option(help="Meter ID in the meter files, such as AT0010001. Default: the home's name."),
    ] = None,
    feed_in_meter: Annotated[
        str,
        typer.Option(
            help="Meter ID of a separate feed-in (export) meter, such as AT0010002. Default: one meter "
            "counts both directions."
        ),
    ] = "",
    connection_kw: Annotated[
        float,
        typer.Option(
            min=0.1,
            help="Grid connection limit, in kW, such as 80 for a school; readings are checked against it.",
        ),
    ] = 14.0,
    battery_kwh: Annotated[
        float | None,
        typer.Option(
            min=0.1, help="Capacity of the home's battery, in kWh, such as 10. Default: no battery."
        ),
    ] = None,
    battery_kw: Annotated[
        float, typer.Option(min=0.1, help="Maximum charge and discharge power of the battery, in kW.")
    ] = 2.5,
    since: Annotated[
        datetime | None,
        day_option("First day on which the home takes part, such as 2026-12-01. Default: tomorrow."),
    ] = None,
) -> None:
    """Add a home, for which the market plans and trades."""
    require_connection(connection_kw)
    sizes = ("--battery-kwh", battery_kwh, "capacity_kwh"), ("--battery-kw", battery_kw, "power_kw")
    for option, value, field in sizes if battery_kwh is not None else ():
        if value is not None and not value <= (most := BOUNDS["battery"][field][1]):  # nan passes `min`
            fail(f"{option} {value:g}: give a number from 0.1 to {most:g}")
    battery = None if battery_kwh is None else HomeBattery(capacity_kwh=battery_kwh, power_kw=battery_kw)
    town = Town(folder)
    town.require_full_supply("import the member's metering points with `wattloom market import-homes`")
    with town.records() as records:
        now_s = market_now_s(town, records)
    tomorrow = local_time(now_s, town.settings.zone).date() + timedelta(days=1)
    home = Household(
        home=name,
        meter=meter or name,
        feed_in_meter=feed_in_meter,
        connection_kw=connection_kw,
        battery=battery,
        since=tomorrow if since is None else since.date(),
    )
    town.add_homes([home], now_s=now_s)
    with town.records() as records:
        log_home(town, records, None, home)
    typer.echo(f"{name}: takes part from {home.since} on; its keys are in {folder / 'keys' / name}")
    if town.settings.trading.kind == "peer-to-peer":
        typer.echo(f"{name}: its agent places no orders until the family agrees, when it joins the portal")
    if since is not None and since.date() < tomorrow and town.mode.bills_automatically:
        warn(
            "a market bills up to 58 days back, and not before it first ran; earlier readings make forecasts"
        )


def change_home(
    folder: Folder,
    name: HomeName,
    until: Annotated[
        datetime | None,
        day_option(
            "Last day of a home that moves out or withdraws its consent, such as 2026-12-31; up to 58 "
            "days ago. Default: unchanged."
        ),
    ] = None,
    meter: Annotated[
        str | None,
        typer.Option(
            help="Corrected ID of the home's meter, such as AT0010002; for another meter, use change-meter. "
            "Default: unchanged."
        ),
    ] = None,
    agent_orders: Annotated[
        bool | None,
        typer.Option(
            help="Let the home's agent place orders in the books of trading.market. Only with orders can a "
            "home pay more than its tariff, so set it at the home's wish. Default: unchanged; off at first.",
        ),
    ] = None,
    connection_kw: Annotated[
        float | None,
        typer.Option(
            min=0.1,
            help="New grid connection limit, in kW, such as 80. Default: unchanged.",
        ),
    ] = None,
) -> None:
    """Change a home's last day, meter ID or grid connection limit, or whether its agent places orders."""
    require_connection(connection_kw)
    town = Town(folder)
    records = town.records()
    last = None if until is None else until.date()
    before = records.household(name)
    if last is not None and before is not None:
        require_invoiced(town, before, msgspec.structs.replace(before, until=last))
    home = town.change_home(records, name, until=last, meter=meter, today=market_today(town, records))
    if connection_kw is not None:
        home = records.change_household(name, connection_kw=connection_kw)
    if agent_orders is not None:
        home = records.choose_orders(name, allowed=agent_orders)
    log_home(town, records, before, home)
    release_held(town, records)
    records.close()
    typer.echo(f"{name}: takes part until {home.until or 'further notice'}, with the meter {home.meter}")
    if agent_orders is not None:
        typer.echo(f"{name}: its agent places {'orders' if home.agent_orders else 'no orders'}")
    if agent_orders and not town.settings.trading.market and town.settings.trading.kind == "sharing":
        warn(f'no agent orders until market.toml has market = "{town.settings.organisation}" in [trading]')
    if connection_kw is not None:
        typer.echo(
            f"{name}: has a connection of {connection_kw:g} kW; its agent's trading limit is unchanged"
        )


def readings(
    folder: Folder,
    files: Annotated[
        list[Path] | None,
        typer.Argument(help="Meter files to import now, such as june.csv. Default: import nothing."),
    ] = None,
    days: Annotated[int, typer.Option(min=1, max=366, help="Number of past days to show.")] = 7,
    as_json: AsJson = False,
    layout: Annotated[
        Path | None,
        typer.Option(
            exists=True,
            dir_okay=False,
            help="Layout file that describes the meter files, such as grid.yaml; the market keeps it for "
            "later files. Default: the layouts that the market has.",
        ),
    ] = None,
    replace: Annotated[
        bool,
        typer.Option(
            "--replace",
            help="Let a file that was imported before replace the readings of later files. Default: it only "
            "fills missing readings.",
        ),
    ] = False,
) -> None:
    """Import meter files, and show which meters are missing on each day.

    Days whose readings have changed are billed again with the next morning's bills. A refused file stops no
    other, and makes the exit code 2.
    """
    if layout is not None and not files:
        fail(f"--layout {layout}: name a meter file that it describes, too")
    town = Town(folder)
    records = town.records()
    refusals = []
    for file in files or ():
        try:
            _import(town, records, file, layout, ClerksWord(replaces_later=replace))
        except DataError as fault:
            is_awaited = isinstance(fault, UnknownMeters) and fault.meters
            refusals.append(f"{fault}; then import this file again" if is_awaited else str(fault))
    if refusals:
        records.close()
        fail("\nerror: ".join(refusals))
    today = market_today(town, records)
    if not town.mode.has_daily_bills:
        with closing(records):
            show_months(town, records, today, as_json=as_json)
        return
    found = [_facts(town, records, today - timedelta(days=number)) for number in range(days, 0, -1)]
    silent = silent_meters(town, records, today)
    records.close()
    if as_json:
        typer.echo(json.dumps({"days": found, "silent": msgspec.to_builtins(silent)}, indent=2))
        return
    rows = [(*list(each.values())[:-1], _named(each["awaited"])) for each in found]
    show_table(("day", "measured", "estimated", "missing", "awaited meters"), rows)
    if silent:
        columns = ("home", "silent meters", "since", "days estimated", "days missing", "next estimate")
        show_table(columns, map(_silent_row, silent[:MAX_SILENT]))
    if len(silent) > MAX_SILENT:
        typer.echo(f"and {len(silent) - MAX_SILENT} more; --json lists all")


def _silent_row(silent: SilentMeter) -> tuple[object, ...]:
    since = min([*silent.missing, *silent.estimated])
    counts = (len(silent.estimated), len(silent.missing))
    return silent.home, "/".join(silent.meters), since, *counts, silent.next_estimate or ""


def require_connection(connection_kw: float | None) -> None:
    """Exit with an error if `--connection-kw` exceeds the ledger's limit, or is `nan`."""
    if connection_kw is not None and not connection_kw <= LARGEST_CONNECTION_KW:
        fail(f"--connection-kw {connection_kw:g}: the ledger takes up to {LARGEST_CONNECTION_KW:g} kW")


def _import(town: Town, records: Records, file: Path, layout: Path | None, word: ClerksWord) -> None:
    """Import a file and print the result; a layout that was used for it is stored."""
    layouts = [] if layout is None else [layout]
    taken = take_file(town, records, file, layouts=layouts, word=word)
    log_readings(records, command_user(), file.name, taken.homes, len(taken.days))
    typer.echo(f"{file}: {taken.understood}", err=True)
    typer.echo(
        f"{len(taken.homes)} homes, new readings on {len(taken.days - taken.partial_days)} days", err=True
    )
    if partial := taken.days & taken.partial_days:
        typer.echo(f"and on parts of {len(partial)} more days", err=True)
    if taken.history_days:
        history = f"{len(taken.history_days)} days from before the homes' first days are not billed"
        typer.echo(f"{history}; those of the last eight weeks serve forecasts", err=True)
    for sentence in (*taken.left_out, *taken.warnings):
        warn(str(sentence))
    if taken.unknown_meters:  # only files in the inbox are imported again automatically
        warn("once the unknown meters are entered, import this file again")
    if taken.late_days:
        warn(f"see `wattloom market late-corrections {town.path}`")
    if taken.held:
        warn(str(held_warning(town, taken.held)))
    if layout is not None and taken.layout != next(described_in([layout]))[1]["name"]:
        warn(f"--layout {layout}: does not fit the header of {file}, and is not kept for it")
    elif layout is not None:
        typer.echo(f"{keep_layout(town, layout)}: is kept for later files of this layout", err=True)


def _facts(town: Town, records: Records, day: date) -> dict[str, Any]:
    """Return how many homes are measured, estimated and missing on a day, and which meters lack readings."""
    known, missing = readings_of(town, records, day)
    measured = {home for home, each in known.items() if min(each.quality) == Quality.MEASURED}
    slots = town.settings.slots_of(day)
    awaited = [
        "/".join(period.meter for period in each.meters_between(slots.start, slots.stop))
        for each in records.households()
        if each.takes_part(day) and each.home not in measured
    ]
    return {
        "day": str(day),
        "measured": len(measured),
        "estimated": len(known) - len(measured),
        "missing": len(missing),
        "awaited": awaited,
    }


def _named(meters: list[str]) -> str:
    more = len(meters) - NAMED
    return ", ".join(meters[:NAMED]) + (f" and {more} more" if more > 0 else "")
