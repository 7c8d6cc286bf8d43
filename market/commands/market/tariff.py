"""`wattloom market change-tariff`: preview a new tariff, and put it in place."""

import time
from pathlib import Path
from typing import Annotated

import typer

from market.commands.market.customers import Apply
from market.commands.options import Folder
from market.office.current_day import bank_today
from market.office.prices.tariff_preview import RecentBills, enter_tariff
from market.storage.folder import Town
from market.tariffs.files import read_tariff, tariff_bytes
from market.units import money
from wattloom.terminal import AsJson, harmless, show_json, show_table, tell, warn


def change_tariff(
    folder: Folder,
    file: Annotated[Path, typer.Argument(help="The new tariff file, such as new.yaml.")],
    write: Apply = False,
    as_json: AsJson = False,
) -> None:
    """Show what a new tariff changes and from which day, or put it in place.

    The preview also bills the last 30 days' readings by it. Opened and invoiced days keep their tariff.
    """
    town = Town(folder)
    town.require_full_supply(f"add the new prices to {town.settings.tariff}, each with its valid_from")
    read_tariff(file)  # names a file that is missing or too large
    with town.records() as records:
        text = tariff_bytes(file)
        today = bank_today(town, records, time.time)
        found = enter_tariff(town, records, text, shown_as=str(file), today=today, apply=write)
    if as_json:
        show_json(found)
        return
    is_late = found.first > found.valid_from
    typer.echo(
        f"{harmless(found.name)} holds from {found.first}" + "; earlier days keep their tariff" * is_late
    )
    if found.changes:
        rows = [(str(each.first), each.what, each.before, each.after) for each in found.changes]
        show_table(("from", "what", "so far", "new"), rows)
    else:
        typer.echo("it changes no price")
    for message in found.narrowing.messages() if found.narrowing else ():
        typer.echo(harmless(str(message)))
    if found.recent is not None:
        typer.echo(_compared(found.recent, found.currency))
    if found.replaces is not None:
        warn(f"it replaces the change that waits, which will not hold then: {found.replaces}")
    for warning in found.warnings:
        warn(warning)
    tell(f"it is now {folder / town.settings.tariff}" if write else "nothing was changed; --write enters it")


def _compared(recent: RecentBills, currency: str) -> str:
    before, after, least, most = map(
        money, (recent.before_cents, recent.after_cents, recent.least_cents, recent.most_cents)
    )
    assumed = f"; {recent.days_at_fallback} days have the fallback spot price" * bool(recent.days_at_fallback)
    return (
        f"{recent.first} to {recent.last}, {recent.homes} homes, with VAT and without sharing: {after} "
        f"{currency} in place of {before}; one home's change is {least} to {most}{assumed}"
    )
