"""`wattloom grid group`, `limit` and `limits`: a grid operator states limits, and sees whether they hold."""

from datetime import date, datetime, timedelta
from typing import Annotated, Final

import msgspec
import typer

from chaincode.services.records import HOUR_S
from market.commands.grid.ledger_access import GridLedgerAccess, print_record
from market.commands.options import day_option
from market.grid import limits, parsing
from market.grid.figures import GroupFigures, figures_of
from market.local_time import SlotCalendar, time_zone
from market.storage.folder import SETTINGS
from market.units import WH_PER_KWH
from network.client import AsyncClient
from network.ledger_options import LedgerOptions
from wattloom.terminal import AsJson, fail, show_json, show_table, warn
from wattloom.toml_form import parse_form

GroupName = Annotated[
    str,
    typer.Argument(metavar="GROUP", help="Name of the group, such as feeder-3; all is the whole community."),
]
Power = str | None

HIGH_HOME_W: Final = 100_000
"""A limit above this per home was probably meant in watts."""


def group(
    name: GroupName,
    ledger: LedgerOptions,
    homes: Annotated[
        list[str] | None,
        typer.Argument(help="Names of its homes, such as home0001. Default: none, for --remove."),
    ] = None,
    remove: Annotated[bool, typer.Option("--remove", help="Remove the group and its limits.")] = False,
    as_json: AsJson = False,
) -> None:
    """Name the homes behind a feeder or transformer; a group that exists keeps its limits."""
    if bool(homes) == remove:
        fail("name the group's homes, or give --remove without any")
    desk = GridLedgerAccess.of(ledger)
    found = desk.run(lambda client: limits.set_group(client, desk.organisation, name, homes or []))
    print_record(
        found,
        f"{name} is removed"
        if remove
        else f"{name} has {len(found.homes)} home{'s' * (len(found.homes) > 1)}",
        as_json=as_json,
    )


def limit(
    name: GroupName,
    start: Annotated[
        str,
        typer.Argument(help="Start in the market's time zone, such as 2026-01-15T17:00, or with an offset."),
    ],
    end: Annotated[
        str, typer.Argument(help="End in the same form, such as 2026-01-15T21:00; it may be years away.")
    ],
    ledger: LedgerOptions,
    import_kw: Annotated[
        Power,
        typer.Option(
            metavar="NUMBER", help="Highest draw of the group, in kW, such as 80. Default: no limit."
        ),
    ] = None,
    export_kw: Annotated[
        Power,
        typer.Option(
            metavar="NUMBER", help="Highest feed-in of the group, in kW, such as 60. Default: no limit."
        ),
    ] = None,
    lift: Annotated[bool, typer.Option("--lift", help="Lift both limits for this time.")] = False,
    as_json: AsJson = False,
) -> None:
    """State a group's import and export limits for a time. They replace both earlier limits."""
    if bool(import_kw or export_kw) == lift:
        fail("give --import-kw or --export-kw, or --lift without them")
    desk = GridLedgerAccess.of(ledger)
    start_s = parsing.moment_s("START", start, desk.zone)
    end_s = parsing.moment_s("END", end, desk.zone)
    window = limits.window_of(start_s, end_s, import_kw, export_kw)
    found = desk.run(lambda client: limits.state_limits(client, desk.organisation, name, [window]))
    drawn, fed = ("no limit" if kw is None else f"{kw} kW" for kw in (import_kw, export_kw))
    sentence = f"{name} from {desk.time(start_s)} to {desk.time(end_s)}: import {drawn}, export {fed}"
    print_record(found, sentence, as_json=as_json)
    highest_w = max(window.import_w or 0, window.export_w or 0)
    if highest_w > HIGH_HOME_W:
        hour = range(start_s - start_s % HOUR_S, start_s - start_s % HOUR_S + HOUR_S, HOUR_S)
        stated = desk.run(lambda client: limits.read_limits(client, desk.organisation, hour))
        homes = sum(each.limits.size for each in stated.groups if each.limits.group == name)
        if homes and highest_w > homes * HIGH_HOME_W:
            warn(
                f"{highest_w / WH_PER_KWH:g} kW is more than {name} can reach; if that is watts, "
                f"state the limit again as {highest_w / WH_PER_KWH**2:g}"
            )


def show_limits(
    ledger: LedgerOptions,
    day: Annotated[
        datetime | None,
        day_option("Day to show, such as 2026-01-15. Default: tomorrow."),
    ] = None,
    zone: Annotated[
        str | None,
        typer.Option(
            "--time-zone",
            help="Time zone of the market, such as Europe/Vienna. Default: that of market.toml.",
        ),
    ] = None,
    slot_minutes: Annotated[
        int | None,
        typer.Option(help="Slot length of the market, in minutes, such as 15. Default: that of market.toml."),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show a day's limits, plans, congestion prices and shortfalls; exit with 1 if a limit is at risk."""
    desk = GridLedgerAccess.of(ledger)
    calendar = _calendar(desk, zone, slot_minutes)

    async def read(client: AsyncClient) -> tuple[date, list[GroupFigures]]:
        shown = (
            day.date() if day else calendar.day((await client.describe()).block_time_s) + timedelta(days=1)
        )
        slots = calendar.slots_of(shown)
        return shown, figures_of(
            await limits.read_limits(client, desk.organisation, slots), slots, calendar.zone
        )

    shown, groups = desk.run(read)
    if as_json:
        rows = msgspec.to_builtins(groups)
        show_json([{name: value for name, value in row.items() if name != "messages"} for row in rows])
    elif not groups:
        typer.echo(f"{shown} has no limits and no plan; state a limit with wattloom grid limit")
    for group in [] if as_json else groups:
        _show(group, calendar)
    problems = [sentence for each in groups for sentence in each.problems]
    for sentence in problems:
        warn(sentence)
    if problems:
        raise typer.Exit(1)


class _Slots(msgspec.Struct, frozen=True):
    """Settings that give the slot length. `tariff` is set in a market's folder, not in a grid operator's."""

    tariff: str = ""
    slot_minutes: int | None = None


def _calendar(desk: GridLedgerAccess, zone: str | None, slot_minutes: int | None) -> SlotCalendar:
    if slot_minutes not in (None, 15, 30, 60):
        fail(f"--slot-minutes {slot_minutes}: write 15, 30 or 60")
    file = desk.ledger.town / SETTINGS
    known = parse_form(file.read_bytes(), _Slots) if file.is_file() else _Slots()
    found = time_zone(zone) if zone else desk.zone
    minutes = slot_minutes or known.slot_minutes or (15 if known.tariff else None)
    if found is None or minutes is None:
        fail(f"{file} does not tell the market's slots; give --time-zone and --slot-minutes")
    return SlotCalendar(found, 60 * minutes)


def _show(figures: GroupFigures, calendar: SlotCalendar) -> None:
    planned = f"{figures.planned_homes} of them in its plan" if figures.planned_homes else "no plan"
    peak = (
        ""
        if figures.peak_alone_kw is None
        else f", held to their peak alone of {figures.peak_alone_kw:.2f} kW"
    )
    typer.echo(f"group {figures.group} on {figures.day}: {figures.homes} homes, {planned}{peak}")
    rows = [
        (
            f"{datetime.fromtimestamp(each.start_s, calendar.zone):%H:%M}",
            *("" if value is None else f"{value:z.2f}" for value in values),
        )
        for each in figures.slots
        for values in [
            (each.import_kw, each.export_kw, each.planned_kw, each.shortfall_kw, each.congestion_per_kwh)
        ]
        if any(value is not None for value in values)
    ]
    if not rows:
        return
    if not figures.planned_homes:
        typer.echo("only the plan of the session on the day before tells whether these limits can be kept")
    show_table(("slot", "import kW", "export kW", "planned kW", "shortfall kW", "congestion per kWh"), rows)
