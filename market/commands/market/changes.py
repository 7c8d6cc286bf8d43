"""`wattloom market changes` and `verify-log`: the log of changes, its approvals and its notices."""

import asyncio
from pathlib import Path
from typing import Annotated

import typer

from chaincode.registry.change_logs import RecordedLogHead
from identity import files
from market.commands.market.customers import Semicolons
from market.commands.options import Folder, open_market
from market.local_time import local_time
from market.office.cells import printable, spelled_out
from market.office.changes import change_notices, log_verification
from market.office.changes.change_log import command_user
from market.office.changes.changes_list import ChangesList, is_known, list_changes
from market.office.customers import second_person
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from market.storage.records.change_log import FieldChange
from network.client import ClientError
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
    with open_market(folder) as (town, records):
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


def verify_log(folder: Folder, as_json: AsJson = False) -> None:
    """Check the change log against its hashes, and against the hashes that the ledger has recorded.

    The exit code is 1 if the log has been tampered with, or the ledger cannot be asked.
    """
    town = Town(folder)
    problem = ""
    try:
        heads = asyncio.run(_read_heads(town))
    except ClientError as error:
        heads, problem = [], f"the hashes fit each other, but the ledger cannot be asked: {error}"
    with town.records() as records:
        try:
            found = log_verification.verify_log(records, heads or [])
        except log_verification.LogTampered as tampered:
            fail(str(tampered), exit_code=1)
    if problem:
        fail(f"{problem}; see that the market runs", exit_code=1)
    for number in found.lossy_restores:
        warn(f"entries were lost by the restore in entry {number}; make sure that this restore took place")
    if heads is None:
        warn("the ledger's rules cannot record the log yet; its members must vote for newer rules")
    if as_json:
        show_json(found)
        return
    typer.echo(f"all {found.entries} entries fit their hashes; erased with their homes: {found.erased}")
    if found.on_ledger:
        recorded = local_time(found.recorded_s, town.settings.zone)
        typer.echo(f"the ledger has confirmed entries 1 to {found.on_ledger} since {recorded:%Y-%m-%d %H:%M}")
    if found.on_ledger < found.entries:
        typer.echo(f"the entries from {found.on_ledger + 1} on are not on the ledger yet")


async def _read_heads(town: Town) -> list[RecordedLogHead] | None:
    async with endpoint_of(town).client(town.member("auditor")) as auditor:
        return await log_verification.read_heads(auditor, town.settings.organisation)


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
