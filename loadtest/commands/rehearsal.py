"""The commands that make a rehearsal, and serve it on each of its machines."""

import math
from pathlib import Path
from shlex import quote
from typing import Annotated

import typer

from wattloom.ports import LOOPBACK
from wattloom.processes import check_interrupt, until_stopped
from wattloom.terminal import fail, show_progress, tell

BASE_PORT = 17_500


def rehearse(
    market: Annotated[
        Path, typer.Argument(help="Folder of the real market, such as town. Its ledger must run.")
    ],
    folder: Annotated[Path, typer.Argument(help="New folder for the rehearsal, such as rehearsal.")],
    host: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="Machine of the rehearsal, such as market.example.org; repeat it for several. The first "
            "runs the market, and the others run the nodes. Default: this machine alone.",
        ),
    ] = None,
    base_port: Annotated[
        int,
        typer.Option(
            min=1_024, max=64_000, help="First of the rehearsal's ports: ten, and ten for each node."
        ),
    ] = BASE_PORT,
    homes: Annotated[
        int | None, typer.Option(min=1, help="Number of homes, such as 1000. Default: as in the market.")
    ] = None,
    at_home_percent: Annotated[
        float | None,
        typer.Option(
            min=0,
            max=100,
            help="Share of the homes that run their own agent, in percent, such as 10. Default: as in the "
            "market, but at least three homes.",
        ),
    ] = None,
) -> None:
    """Make a rehearsal of a market: its rules, tariff, size and validators, with generated homes.

    All keys are new. The market and its ledger are only read.
    """
    from loadtest.testbed.installation import read_installation
    from loadtest.testbed.new_rehearsal import make_rehearsal

    if math.isnan(at_home_percent or 0):
        fail("--at-home-percent must be a number, such as 10")
    real = read_installation(market, homes=homes, at_home_percent=at_home_percent)
    with show_progress() as shown:
        shown.begin(f"{real.traffic.homes:,} homes get keys and accounts")
        plan = make_rehearsal(real, folder, hosts=host or [LOOPBACK], base_port=base_port)
    name = quote(str(folder))
    tell(f"{folder} has {len(plan.homes):,} homes on the ledger {plan.chain_id}")
    for each in host or ():
        tell(f"copy it to {each}, and run there: wattloom loadtest serve {name} --host {each}")
    if not host:
        tell(f"in another terminal, run: wattloom loadtest serve {name}")
    tell(f"then run: wattloom loadtest run town --rehearsal {name}")


def serve(
    folder: Annotated[Path, typer.Argument(help="This machine's copy of the folder, such as rehearsal.")],
    host: Annotated[str, typer.Option(help="Name of this machine in the rehearsal.")] = LOOPBACK,
) -> None:
    """Let load tests start and measure this machine's servers of a rehearsal, until interrupted.

    Each run gets new servers, whose data is deleted afterwards.
    """
    from loadtest.testbed.control import control_server
    from loadtest.testbed.host import Host
    from loadtest.testbed.rehearsal import Rehearsal

    with until_stopped(), control_server(Host(Rehearsal(folder), host)) as server:
        tell(f"{host} waits for `wattloom loadtest run` on port {server.server_port}")
        while True:
            server.handle_request()
            check_interrupt()  # the server catches an interruption that comes during a request
