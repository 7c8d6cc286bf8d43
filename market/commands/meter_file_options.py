"""Command-line options of every command that reads meter files."""

from pathlib import Path
from typing import Annotated

import typer

from market.meter_files.columns import Clock, FlowDirection, Label, Unit
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.moments import DateOrder

PANEL = "Format of meter files"

TimeZone = Annotated[
    str | None,
    typer.Option(
        rich_help_panel=PANEL,
        help="Time zone of the file's times, such as Europe/Berlin or +05:30. "
        "Default: from the file's UTC offsets or its publisher.",
    ),
]
ClockOption = Annotated[
    Clock | None,
    typer.Option(
        rich_help_panel=PANEL,
        help="Meaning of times that do not change in spring and autumn as their time zone does: local times "
        "with a wrong offset, such as Z, or right as stated. Default: the command asks or warns.",
    ),
]
LabelOption = Annotated[
    Label | None,
    typer.Option(
        rich_help_panel=PANEL,
        help="Whether a time is the start or the end of its interval. Default: from the file.",
    ),
]
UnitOption = Annotated[
    Unit | None,
    typer.Option(
        case_sensitive=False,
        rich_help_panel=PANEL,
        help="Unit of values that state none: energy per interval, or mean power. Default: from the file.",
    ),
]
Dates = Annotated[
    DateOrder | None,
    typer.Option(
        rich_help_panel=PANEL,
        help="Order of day and month in dates such as 05/01/2026. Default: from the file.",
    ),
]
Counter = Annotated[
    list[str] | None,
    typer.Option(
        metavar="COLUMN",
        rich_help_panel=PANEL,
        help="Name of a column that holds a running total, such as 'Import kWh'. Default: columns that are "
        "named as meter readings.",
    ),
]
Direction = Annotated[
    FlowDirection | None,
    typer.Option(
        rich_help_panel=PANEL,
        help="Direction of energy values that state none; net means that negative values are feed-in. "
        "Default: from the file.",
    ),
]
Layouts = Annotated[
    list[Path] | None,
    typer.Option(
        "--layout",
        exists=True,
        rich_help_panel=PANEL,
        help="Layout file written by `wattloom readings check --draft`, such as layouts/grid.yaml, or a "
        "folder of them. Default: the built-in layouts only.",
    ),
]
Meanings = Annotated[
    list[str] | None,
    typer.Option(
        "--read",
        metavar="NAME=MEANING",
        rich_help_panel=PANEL,
        help="Meaning of a column, a kind of row or a meter, such as 'Feed=generation' or "
        "'Heat pump=ignore'. Default: from its name.",
    ),
]
HomeColumns = Annotated[
    bool,
    typer.Option(
        "--home-columns",
        rich_help_panel=PANEL,
        help="Read each column of energy as a home, named by its header. "
        "Default: only headers with a meter ID or in the form ann_load_kwh name homes.",
    ),
]
Part = Annotated[
    str | None,
    typer.Option(
        metavar="NAME",
        rich_help_panel=PANEL,
        help="Sheet of a workbook or file in a zip file to read, such as June. Default: all with readings.",
    ),
]
Connections = Annotated[
    list[str] | None,
    typer.Option(
        "--connection-kw",
        metavar="HOME=KW",
        rich_help_panel=PANEL,
        help="Grid connection limit of a home, in kW, such as school=80. "
        "Default: unknown; more than 25 kW is read with a warning.",
    ),
]


def answers_of(
    time_zone: str | None,
    label: Label | None,
    unit: Unit | None,
    dates: DateOrder | None,
    counter: list[str] | None,
    *,
    direction: FlowDirection | None = None,
    meanings: list[str] | None = None,
    home_columns: bool = False,
    part: str | None = None,
    layouts: list[Path] | None = None,
    clock: Clock | None = None,
) -> Answers:
    """Collect the options above into `Answers`."""
    return Answers(
        time_zone=time_zone,
        label=label,
        unit=unit,
        dates=dates,
        counter=tuple(counter or ()),
        layouts=tuple(layouts or ()),
        direction=direction,
        meanings=tuple(meanings or ()),
        home_columns=home_columns,
        part=part,
        clock=clock,
    )
