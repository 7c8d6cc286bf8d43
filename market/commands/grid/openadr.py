"""`wattloom grid openadr`: follow the grid operator's OpenADR server."""

import asyncio
import signal
from contextlib import suppress
from pathlib import Path
from typing import Annotated

import typer

from identity import files
from market.commands.grid.ledger_access import GridLedgerAccess
from market.grid.openadr.server import VtnClient
from market.grid.openadr.sync import Follower
from market.grid.operator import GridError
from network.client import AsyncClient, ClientError
from network.ledger_options import LedgerOptions
from wattloom.terminal import fail, require_file, tell, warn


def openadr(
    url: Annotated[str, typer.Argument(help="URL of the server (VTN), such as https://vtn.example.org.")],
    client_id: Annotated[str, typer.Option(help="OAuth client ID at the server, such as north-ven.")],
    secret_file: Annotated[Path, typer.Option(help="File with the OAuth client secret, such as vtn.secret.")],
    ledger: LedgerOptions,
    token_url: Annotated[
        str,
        typer.Option(
            help="URL of the OAuth token endpoint, such as https://login.example.org/token. Default: the "
            "server's own."
        ),
    ] = "",
    server_ca: Annotated[
        Path | None,
        typer.Option(help="TLS root certificate (PEM) of the server, such as ca.pem. Default: the system's."),
    ] = None,
    every_s: Annotated[
        int, typer.Option(min=1, max=3_600, help="Pause between two rounds, in seconds.")
    ] = 20,
    once: Annotated[
        bool, typer.Option("--once", help="Do one round; the exit code is 1 if anything was not followed.")
    ] = False,
) -> None:
    """Take limits, events and calls from an OpenADR 3.1 server, and report back, until interrupted."""
    require_file("--secret-file", secret_file)
    secret = files.read_public(secret_file).decode("utf-8-sig", errors="replace").strip()
    if not secret or not secret.isprintable():
        fail(f"--secret-file {secret_file}: must hold the client secret, alone on one line")
    server = VtnClient(url, client_id, secret, token_url=token_url, ca=server_ca)
    desk = GridLedgerAccess.of(ledger)

    async def follow(client: AsyncClient) -> list[str]:
        follower = Follower(server, client, desk.organisation, tell)
        reported = list[str]()
        while True:
            try:
                problems = await follower.follow((await client.describe()).block_time_s)
            except (GridError, ClientError) as error:
                problems = [str(error)]
            for sentence in problems:
                if sentence not in reported:
                    warn(sentence)
            if once:
                return problems
            if reported and not problems:
                tell("all is followed again")
            reported = problems
            await asyncio.sleep(every_s)

    if once:
        raise typer.Exit(1 if desk.run(follow) else 0)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with suppress(KeyboardInterrupt):
        desk.run(follow)
