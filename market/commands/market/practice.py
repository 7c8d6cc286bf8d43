"""`wattloom market practice` and `advance`: a market in which a clerk can try a month's work."""

import time
from contextlib import closing
from datetime import datetime
from pathlib import Path
from typing import Annotated, Final

import typer

from market.commands.market.portal import ADDRESS, Address, portal_beside
from market.storage.agenda import Duty, NoteKind
from market.storage.folder import SETTINGS, Town
from wattloom.processes import run_until_stopped, until_stopped
from wattloom.terminal import show_progress, tell, warn

CLERK: Final = "clerk"
CUSTOMERS: Final = 200


def practice(
    folder: Annotated[
        Path, typer.Argument(help="New folder for the practice market, such as town, or one to resume.")
    ],
    address: Address = ADDRESS,
    customers: Annotated[
        int | None,
        typer.Option(min=10, max=2_000, help="Number of made-up customers, such as 20. Default: 200."),
    ] = None,
) -> None:
    """Simulate a small utility, to practise a clerk's month in the web portal.

    Service, ledger and portal are the real ones. Customers, meters and the bank are made up, and their files
    are in the folder FOLDER-desk. The clock stands on 31 March 2026 until `wattloom market advance` moves it.
    It runs until you press Ctrl-C. See docs/tutorials/clerks-month.md.
    """
    from market.commands.market.example import PASSWORD
    from market.simulation.replay.practice.service import serve
    from market.simulation.replay.practice.town import Practice
    from market.users.user_accounts import Accounts, Role

    is_new = not (folder / SETTINGS).exists()
    found = Practice.create(folder, customers=customers or CUSTOMERS) if is_new else Practice.open(folder)
    if customers not in (None, found.customers):
        warn(f"--customers {customers}: {folder} keeps its {found.customers}; name a new folder for others")

    def opened() -> None:
        tell(f"it is {found.today():%A, %d %B %Y}; your customers are in {found.spreadsheet}")
        tell(f"open http://localhost:{address.rpartition(':')[2]}")
        tell(f"sign in as {CLERK}, with the password: {PASSWORD}")

    with until_stopped(), found.town.acquire_service_lock(tell):
        with closing(Accounts.of(found.town)) as accounts:
            if accounts.account(CLERK) is None:
                now_s = int(time.time())
                accounts.accept(accounts.invite(Role.STAFF, "", now_s=now_s), CLERK, PASSWORD, now_s=now_s)
        with portal_beside(found.town, address):
            run_until_stopped(serve(found, opened))


def advance(
    folder: Annotated[Path, typer.Argument(help="Folder of a running practice market, such as town.")],
    day: Annotated[
        datetime,
        typer.Argument(formats=["%Y-%m-%d"], metavar="YYYY-MM-DD", help="Day to go to, such as 2026-04-08."),
    ],
    stopped: Annotated[
        bool, typer.Option("--stopped", help="Keep the service stopped until then, as after a power cut.")
    ] = False,
) -> None:
    """Simulate the days up to a date in a practice market.

    The service does its duties until 09:00 on that day. The made-up grid operator sends a meter file each
    night, and the made-up bank carries out the files in FOLDER-desk/to-bank. No other market has a clock that
    can be moved.
    """
    from market.simulation.replay.practice.town import Practice

    found = Practice.open(folder)
    with show_progress() as shown:
        sentences = list(
            found.advance(day.date(), is_stopped=stopped, show=lambda each: shown.show(str(each)))
        )
    typer.echo(f"it is {day:%A, %d %B %Y}, 09:00")
    with found.town.records() as records:
        for duty, name in ((Duty.BILL, "last bills"), (Duty.INVOICES, "last invoices")):
            if (entry := records.last_of(duty)) and records.kind_of(entry)[0] is not NoteKind.NO_INVOICES:
                typer.echo(f"{name}: {entry.note}")
    for sentence in sentences:
        typer.echo(sentence)


def samples(
    folder: Annotated[
        Path, typer.Argument(help="Folder of a market that was made with --country, such as eeg.")
    ],
) -> None:
    """Write made-up files to try a community's quarter, into the folder FOLDER-samples.

    They are a list of members, and the grid operator's values of the last quarter. Once these members have
    invoices, there is also the bank's statement in which all are paid. See docs/tutorials/austria.md.
    """
    from market.simulation.replay.practice.samples import write_samples

    town = Town(folder)
    for file in write_samples(town, town.settings.calendar.day(int(time.time()))):
        typer.echo(file)
