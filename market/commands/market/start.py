"""`wattloom market start`: the one command with which a treasurer sets up and runs a community."""

import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from typing import Annotated, Final

import typer

from market.commands.market.portal import last_url, portal_beside
from market.storage.folder import SETTINGS, Town
from market.storage.new_market import LEDGER_ADDRESS, finish_set_up, require_empty
from wattloom import logs
from wattloom.ports import LOOPBACK, free_address
from wattloom.processes import run_until_stopped, until_stopped
from wattloom.terminal import fail, require_folder, tell

PORT: Final = 8470


def start(
    folder: Annotated[
        Path, typer.Argument(help="Folder of the community, such as eeg; a new or empty one the first time.")
    ],
    port: Annotated[
        int, typer.Option(min=1, max=65_535, help="Port of the web pages on this machine, such as 8471.")
    ] = PORT,
) -> None:
    """Set up an Austrian or Swiss community in the browser, and run it until interrupted.

    If the folder has no market, this prints a one-time link to a set-up page. Otherwise it continues where
    you stopped. Only this machine can open the pages. See docs/tutorials/austria.md.
    """
    # Imported before the set-up, so that nobody fills in the form and then learns of a missing package.
    from market.portal.set_up.app import SetUp
    from market.service.hosting import SilentHouses
    from market.service.serving import serve_market

    logs.configure("warning")
    finish_set_up(folder)
    if is_new := not (folder / SETTINGS).exists():
        require_empty(folder)
    else:
        _require_stopped_community(Town(folder))
    url = f"http://localhost:{port}"
    with until_stopped(), _listen(port) as listener, ExitStack() as stack:
        if is_new:
            require_folder("folder", folder)
            # Another port suggests a second community on this machine, whose ledger needs its own port too.
            set_up = SetUp(folder, ledger_address=LEDGER_ADDRESS if port == PORT else free_address())
            typer.echo(f"to set up your community, open {url}{set_up.path}")
            set_up.serve(listener)
            if not set_up.is_done:
                return
        town = Town(folder)
        stack.enter_context(town.acquire_service_lock(tell))

        def open_pages() -> None:
            stack.enter_context(
                portal_beside(town, f"{LOOPBACK}:{port}", is_replayed=False, listener=listener)
            )
            path = stack.enter_context(_first_page(town))
            typer.echo(f"your community runs until you press Ctrl-C; open {url}{path}")

        run_until_stopped(
            serve_market(town, SilentHouses(), metrics_port=None, tell=tell, on_running=open_pages)
        )
    tell("stopped; run the same command to continue")


def _require_stopped_community(town: Town) -> None:
    if not town.mode.has_treasurer:
        fail(f"{town.path}: is a utility's market; run it with `wattloom market serve {town.path} --portal`")
    if town.is_served():
        fail(f"{town.path}: is running already; open {last_url(town)}", exit_code=1)


def _listen(port: int) -> socket.socket:
    try:
        return socket.create_server((LOOPBACK, port))
    except OSError as error:
        fail(f"--port {port}: cannot be used ({error.strerror}); choose another port", exit_code=1)


@contextmanager
def _first_page(town: Town) -> Iterator[str]:
    """Yield the path to open: an invitation that ends with the context if there is no staff account yet."""
    from market.office.changes.change_log import command_user, log_invitations
    from market.users.user_accounts import Accounts, Role

    with closing(Accounts.of(town)) as accounts:
        if any(each.role is Role.STAFF for each in accounts.everybody()):
            yield ""
            return
        code = accounts.invite(Role.STAFF, "", now_s=int(time.time()))
        try:
            with town.records() as records:
                log_invitations(records, command_user(), [""], "command", role=Role.STAFF.value)
            yield f"/welcome/{code}"
        finally:
            accounts.withdraw_invitation(code)
