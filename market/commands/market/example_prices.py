"""`wattloom market example-prices`: decide about invoices whose prices look like the example's."""

from datetime import datetime
from typing import Annotated

import typer

from market.commands.options import Folder, open_market
from market.office.changes.change_log import command_user
from market.office.current_day import clock_today
from market.office.prices.example_prices import decide
from wattloom.terminal import AsJson, fail, show_json


def example_prices(
    folder: Folder,
    month: Annotated[
        datetime,
        typer.Argument(formats=["%Y-%m"], metavar="YYYY-MM", help="Invoiced month, such as 2026-12."),
    ],
    keep: Annotated[bool, typer.Option("--keep", help="The prices were really yours.")] = False,
    correct: Annotated[
        bool, typer.Option("--correct", help="Correct the invoices by your first own prices.")
    ] = False,
    as_json: AsJson = False,
) -> None:
    """Keep or correct a month's invoices whose prices look like the example's.

    `wattloom market invoices` holds them back until you decide, and shows both amounts of each.
    """
    if keep == correct:
        fail("give --keep if the month's prices were really yours, or --correct if they were the example's")
    with open_market(folder) as (town, records):
        today = clock_today(town, records)
        decide(town, records, month.date(), corrects=correct, today=today, by=command_user())
    if as_json:
        show_json({"month": month.date(), "corrects": correct})
    else:
        typer.echo(
            f"{month:%Y-%m}: {'the next run corrects its invoices' if correct else 'its invoices stay'}"
        )
