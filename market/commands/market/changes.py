"""`wattloom market changes`: the log of changes, with approvals of IBANs and letters to customers."""

from contextlib import closing
from pathlib import Path
from typing import Annotated

import typer

from identity import files
from market.commands.market.customers import Folder, Semicolons
from market.local_time import local_time
from market.office import change_notices, second_person
from market.office.cells import printable, spelled_out
from market.office.change_log import command_user
from market.office.changes_list import ChangesList, is_known, list_changes
from market.town.folder import Town
from market.town.records.change_log import FieldChange
from wattloom.terminal import AsJson, fail, show_json, show_table, warn


def changes(
    folder: Folder,
    home: Annotated[
        str | None, typer.Option(help="Home whose changes are shown, such as home0007. Default: all.")
    ] = None,
    last: Annotated[
        int, typer.Option(min=1, max=10**9, help="Number of the newest changes to show, such as 1000.")
    ] = 50,
    approve: Annotated[
        list[int] | None,
        typer.Option(
            metavar="NUMBER",
            help="Change whose new IBAN you approve as the second person, such as 17. Default: none.",
        ),
    ] = None,
    letters: Annotated[
        Path | None,
        typer.Option(
            help="New CSV file with the notices that wait for a letter, such as notices.csv. Default: none."
        ),
    ] = None,
    semicolons: Semicolons = False,
    posted: Annotated[
        list[int] | None,
        typer.Option(metavar="NUMBER", help="Notice whose letter you have posted, such as 3. Default: none."),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Show who has changed customers, bank accounts and tariffs, and approve new IBANs."""
    town = Town(folder)
    with closing(town.records()) as records:
        if home is not None and not is_known(records, home):
            fail(f"{home}: is not a home of this market; see wattloom market homes {folder}")
        if letters is not None and letters.exists():
            fail(f"--letters {letters}: exists, and nothing is overwritten; name a new file")
        if approve:
            second_person.approve(records, approve, command_user())
        if posted:
            change_notices.mark_posted(records, posted, command_user())
        found = list_changes(town, records, home=home, before=None, most=last)
        if letters is not None:
            table = change_notices.letters_table(town, records, separator=";" if semicolons else ",")
            files.write_new(letters, table, mode=files.PRIVATE)
    if found.problem:
        warn(found.problem)
    if as_json:
        show_json(found)
    else:
        _show(town, found)


def _show(town: Town, found: ChangesList) -> None:
    rows = [
        (
            each.number,
            f"{local_time(each.at_s, town.settings.zone):%Y-%m-%d %H:%M}",
            printable(f"{each.by.way} {spelled_out(each.by.name)} {each.by.token or ''}".strip()),
            f"{each.subject} {each.home}".strip(),
            *map(printable, (field.column, field.before, field.after)),
        )
        for each in reversed(found.changes)
        for field in each.fields or [FieldChange("", "", "")]
    ]
    if rows:
        show_table(("change", "time", "by", "what", "field", "before", "after"), rows)
    else:
        typer.echo("no change is logged")
    if found.unapproved:
        waiting = [(each.number, each.home, each.unapproved_iban) for each in found.unapproved]
        show_table(("change", "home", "IBAN"), waiting, title="Waiting for a second person")
    if found.notices:
        unsent = [(it.number, it.change, it.state, printable(it.email or it.address)) for it in found.notices]
        show_table(("notice", "change", "state", "to"), unsent, title="Customers not told yet")
