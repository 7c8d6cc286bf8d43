"""Command-line options of every command that reads meter files."""

from dataclasses import dataclass
from pathlib import Path
from typing import Annotated, Final

import typer

from market.meter_files.columns import Clock, FlowDirection, Label, Unit
from market.meter_files.curves.plausibility import parse_connections
from market.meter_files.curves.recording import Answers
from market.meter_files.tables.moments import DateOrder
from wattloom.option_groups import with_options

PANEL = "Format of meter files"


@dataclass(frozen=True)
class FormatOptions:
    """What the user says about the format of meter files, in the options of one command."""

    time_zone: Annotated[
        str | None,
        typer.Option(
            rich_help_panel=PANEL,
            help="Time zone of the file's times, such as Europe/Berlin or +05:30. "
            "Default: from the file's UTC offsets or its publisher.",
        ),
    ] = None
    label: Annotated[
        Label | None,
        typer.Option(
            rich_help_panel=PANEL,
            help="Whether a time is the start or the end of its interval. Default: from the file.",
        ),
    ] = None
    unit: Annotated[
        Unit | None,
        typer.Option(
            case_sensitive=False,
            rich_help_panel=PANEL,
            help="Unit of values that state none: energy per interval, or mean power. Default: from the "
            "file.",
        ),
    ] = None
    dates: Annotated[
        DateOrder | None,
        typer.Option(
            rich_help_panel=PANEL,
            help="Order of day and month in dates such as 05/01/2026. Default: from the file.",
        ),
    ] = None
    counter: Annotated[
        list[str] | None,
        typer.Option(
            metavar="COLUMN",
            rich_help_panel=PANEL,
            help="Name of a column that holds a running total, such as 'Import kWh'. Default: columns that "
            "are named as meter readings.",
        ),
    ] = None
    direction: Annotated[
        FlowDirection | None,
        typer.Option(
            rich_help_panel=PANEL,
            help="Direction of energy values that state none; net means that negative values are feed-in. "
            "Default: from the file.",
        ),
    ] = None
    meanings: Annotated[
        list[str] | None,
        typer.Option(
            "--read",
            metavar="NAME=MEANING",
            rich_help_panel=PANEL,
            help="Meaning of a column, a kind of row or a meter, such as 'Feed=generation' or "
            "'Heat pump=ignore'. Default: from its name.",
        ),
    ] = None
    home_columns: Annotated[
        bool,
        typer.Option(
            "--home-columns",
            rich_help_panel=PANEL,
            help="Read each column of energy as a home, named by its header. "
            "Default: only headers with a meter ID or in the form ann_load_kwh name homes.",
        ),
    ] = False
    part: Annotated[
        str | None,
        typer.Option(
            metavar="NAME",
            rich_help_panel=PANEL,
            help="Sheet of a workbook or file in a zip file to read, such as June. Default: all with "
            "readings.",
        ),
    ] = None
    layouts: Annotated[
        list[Path] | None,
        typer.Option(
            "--layout",
            exists=True,
            rich_help_panel=PANEL,
            help="Layout file written by `wattloom readings check --draft`, such as layouts/grid.yaml, or a "
            "folder of them. Default: the built-in layouts only.",
        ),
    ] = None
    connections: Annotated[
        list[str] | None,
        typer.Option(
            "--connection-kw",
            metavar="HOME=KW",
            rich_help_panel=PANEL,
            help="Grid connection limit of a home, in kW, such as school=80. "
            "Default: unknown; more than 25 kW is read with a warning.",
        ),
    ] = None
    clock: Annotated[
        Clock | None,
        typer.Option(
            rich_help_panel=PANEL,
            help="Meaning of times that do not change in spring and autumn as their time zone does: local "
            "times with a wrong offset, such as Z, or right as stated. Default: the command asks or "
            "warns.",
        ),
    ] = None

    def answers(self) -> Answers:
        """Return the options as the answers to a reader's questions."""
        return Answers(
            time_zone=self.time_zone,
            label=self.label,
            unit=self.unit,
            dates=self.dates,
            counter=tuple(self.counter or ()),
            layouts=tuple(self.layouts or ()),
            direction=self.direction,
            meanings=tuple(self.meanings or ()),
            home_columns=self.home_columns,
            part=self.part,
            clock=self.clock,
        )

    def connections_kw(self) -> dict[str, float]:
        """Return the connection limit of each home that the options name."""
        return parse_connections(self.connections or ())


with_formats: Final = with_options("formats", FormatOptions)
"""Replaces a command's `formats` parameter by these options."""
