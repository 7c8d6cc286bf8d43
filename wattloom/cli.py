"""The `wattloom` command. Each command's module is imported when it is called."""

import os
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any, Final

import typer
from typer.core import TyperCommand, TyperGroup

from wattloom.errors import WattloomError
from wattloom.logs import configure_on_first_line
from wattloom.terminal import print_errors

ROOMS: Final = ("chaincode", "identity", "loadtest", "market", "network")
"""Our packages. Their names are common words, so other packages may be found in their place."""

COMMANDS: Final = {
    "account": "network.call_commands:account_app",
    "auction": "market.auction.commands:app",
    "bill": "market.billing.commands:app",
    "compare": "market.studies.comparison:app",
    "demo": "market.day.commands:app",
    "hold": "market.holds.node_commands:app",
    "identity": "network.identity_commands:app",
    "ledger": "network.commands:app",
    "lint-chaincode": "chaincode.lint.commands:app",
    "loadtest": "loadtest.commands:app",
    "market": "market.service.commands:app",
    "meter": "market.meter.commands:app",
    "negotiate": "market.negotiation.commands:app",
    "network": "network.consortium.commands:app",
    "purse": "market.holds.commands:app",
    "query": "network.call_commands:query_app",
    "readings": "market.data.commands:app",
    "reproduce": "market.studies.papers.commands:app",
    "simulate auction": "market.studies.auction.commands:app",
    "simulate homes": "market.studies.simulation:app",
    "simulate linkability": "market.studies.linkability:app",
    "submit": "network.call_commands:submit_app",
    "tariff": "market.tariffs.commands:app",
}
"""Command to the `Typer` that serves it."""

SUMMARIES: Final = {
    "account": "Show an account: its balance, credit, and what is free, locked and held.",
    "auction": "Trade one day of a community by auction on a new ledger, and check the results.",
    "bill": "Bill a community that shares its surplus, and check bills.",
    "compare": "Compare one day of a community with the grid only, by auction and by ADMM.",
    "demo": "Trade one day of a community on a new ledger, and check the results.",
    "hold": "Run an organisation's hold node, and sign purses for its homes.",
    "identity": "Make keys and certificates, and run the service that enrols meters.",
    "ledger": "Make, serve, inspect and verify a solo ledger.",
    "lint-chaincode": "Find contract code that could give validators different results.",
    "loadtest": "Measure throughput and latency, and size machines for a number of homes.",
    "market": "Run a community's market, day after day.",
    "meter": "Run a reference meter, a witness or a relay.",
    "negotiate": "Agree with a neighbour on a trade, in private.",
    "network": "Make, run and maintain a network of validators.",
    "purse": "Pay neighbours out of purses that nobody can link to a home.",
    "query": "Ask a contract, and show its answer.",
    "readings": "Check files of meters, and convert them.",
    "reproduce": "Repeat the papers' experiments on a ledger, and draw their figures.",
    "simulate auction": "Repeat the CE-SDT paper's study of a community that trades by auction.",
    "simulate homes": "Measure how coordination scales with the number of homes.",
    "simulate linkability": "Measure how often an observer can link receipts to meters, and trades to homes.",
    "submit": "Submit a transaction to a contract, and show its result once a block holds it.",
    "tariff": "Check tariff files, show what energy costs, and bill readings.",
}
"""Help of each command, so that lists need no import; a test compares it with the command's own."""


class LazyCommand(TyperCommand):
    """A command whose module is imported when it is called."""

    def __init__(self, name: str) -> None:
        super().__init__(name.rpartition(" ")[2], help=SUMMARIES[name])
        self._place = COMMANDS[name]

    def load(self) -> Any:  # noqa: ANN401 - typer keeps click's types to itself
        """Import the command and return it."""
        module, _, attribute = self._place.partition(":")
        with print_errors():
            found = getattr(import_module(module), attribute)
        return typer.main.get_command(found)

    def make_context(self, *arguments: Any, **named: Any) -> Any:  # noqa: ANN401 - as above
        """Import the command and let it parse its arguments."""
        return self.load().make_context(*arguments, **named)


class _LazyGroup(TyperGroup):
    """The commands whose names begin with `below`."""

    below = ""

    def __init__(self, **attributes: Any) -> None:  # noqa: ANN401 - as above
        super().__init__(**attributes)
        names = (name for name in COMMANDS if name.rpartition(" ")[0] == self.below)
        for room in map(LazyCommand, names):
            self.add_command(room)
        self.commands = {name: self.commands[name] for name in sorted(self.commands)}


class _Simulations(_LazyGroup):
    below = "simulate"


app = typer.Typer(
    name="wattloom",
    cls=_LazyGroup,
    help="Community energy trading on a permissioned ledger. To see it work, run: wattloom demo",
    no_args_is_help=True,
    pretty_exceptions_show_locals=False,
)


simulate = typer.Typer(cls=_Simulations, help="Run studies of simulated communities.", no_args_is_help=True)
app.add_typer(simulate, name="simulate")


@simulate.callback()
def _simulate() -> None: ...


def _print_version(wanted: bool) -> None:
    if not wanted:
        return
    from importlib.metadata import version

    from chaincode.installed import RULES

    typer.echo(f"wattloom {version('wattloom')}, rules {max(RULES)}")
    raise typer.Exit


@app.callback()
def _root(
    _version: Annotated[
        bool,
        typer.Option(
            "--version", is_eager=True, callback=_print_version, help="Print software's and rules' version."
        ),
    ] = False,
) -> None: ...


def foreign_package() -> str | None:
    """Return the file that Python would import in place of one of our packages, or None."""
    ours = Path(__file__).parent.parent
    for room in ROOMS:
        found = find_spec(room)
        origin = Path(found.origin or "") if found else ours / room
        if origin != ours / room / "__init__.py" or "Wattloom" not in origin.read_text("utf-8"):
            return str(origin)
    return None


def main() -> None:
    """Run the command line; results go to stdout, the log to stderr."""
    in_the_way = foreign_package()
    if in_the_way is not None:
        sys.exit(
            f"wattloom: {in_the_way} takes the place of a package of Wattloom's: start from another folder, "
            "take its folder out of PYTHONPATH, or uninstall it and install wattloom again"
        )
    if "WATTLOOM_STARTERS" in os.environ:
        try:
            import_module("wattloom.processes").end_with_starters()
        except WattloomError as error:
            sys.exit(f"wattloom: {error}")
    configure_on_first_line()
    app()
