"""The `wattloom` command. Each command's module is imported when it is called."""

import gc
import os
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from types import ModuleType
from typing import Annotated, Any, Final

import typer
from typer.core import TyperCommand

from wattloom.errors import WattloomError
from wattloom.help import PanelGroup, Panels
from wattloom.logs import configure_on_first_line
from wattloom.terminal import print_errors

ROOMS: Final = ("chaincode", "identity", "loadtest", "market", "network")
"""Our packages. Their names are common words, so other packages may be found in their place."""

COMMANDS: Final = {
    "account": "network.call_commands:account_app",
    "auction": "market.studies.auction_day.commands:app",
    "bill": "market.commands.bill.main:app",
    "compare": "market.studies.comparison:app",
    "demo": "market.studies.day.commands:app",
    "grid": "market.commands.grid.main:app",
    "history": "network.call_commands:history_app",
    "hold": "market.commands.hold:app",
    "home": "market.commands.home.main:app",
    "identity": "network.identity_commands:app",
    "ledger": "network.commands:app",
    "lint-chaincode": "chaincode.lint.commands:app",
    "loadtest": "loadtest.commands:app",
    "market": "market.commands.market.main:app",
    "meter": "market.commands.meter.main:app",
    "negotiate": "market.commands.negotiate:app",
    "network": "network.consortium.commands:app",
    "neutral": "market.commands.neutral:app",
    "purse": "market.commands.purse:app",
    "query": "network.call_commands:query_app",
    "readings": "market.commands.readings:app",
    "reproduce": "market.studies.papers.commands:app",
    "simulate auction": "market.studies.auction.commands:app",
    "simulate homes": "market.studies.simulation:app",
    "simulate linkability": "market.studies.linkability:app",
    "submit": "network.call_commands:submit_app",
    "tariff": "market.commands.tariff:app",
    "unit": "market.commands.unit:app",
}
"""Command to the `Typer` that serves it."""

LARGE_GROUPS: Final = {"bill": "market.commands.bill.group", "market": "market.commands.market.group"}
"""Groups of which only the command that runs is imported, and the module with `MODULE_OF` and `group_of`."""

SUMMARIES: Final = {
    "account": "Show an account's balance, credit limit, and free, locked and held funds.",
    "auction": "Simulate one day of trading by auction on a new ledger.",
    "bill": "Check, prove and audit bills, draw an invoice again, and record payments.",
    "compare": "Simulate one day three ways: grid only, auction and ADMM.",
    "demo": "Simulate one day of trading by ADMM on a new ledger.",
    "grid": "Buy demand response and reserve from homes, and state limits, as a grid operator.",
    "history": "Show how a plug-in's record has changed, newest first.",
    "hold": "Run a hold node, which reserves private payments off the ledger.",
    "home": "Run a home's own agent, which plans privately and steers its devices.",
    "identity": "Manage keys and certificates, and run the service that enrols meters.",
    "ledger": "Create, serve, inspect and verify a solo ledger, which is one process.",
    "lint-chaincode": "Find contract code that could give validators different results.",
    "loadtest": "Measure throughput and latency with Locust, and size machines for a number of homes.",
    "market": "Run a community's energy market and its web portal, or simulate one.",
    "meter": "Run the reference smart meter: sign readings and receipts.",
    "negotiate": "Run the servers that carry homes' encrypted negotiations.",
    "network": "Create, run, back up and govern a network of validators.",
    "neutral": "Run the validator, hold node and console of a member without a market, such as a town.",
    "purse": "Pay neighbours from purses: prepaid accounts under pseudonyms.",
    "query": "Query a contract, and show its answer.",
    "readings": "Check meter files, and convert them.",
    "reproduce": "Simulate the experiments of Yang and Wang (2020, 2021).",
    "simulate auction": "Simulate the community auction of Wang et al. (2023).",
    "simulate homes": "Simulate communities of several sizes, to measure how coordination scales.",
    "simulate linkability": "Simulate an observer who tries to link receipts to meters, and trades to homes.",
    "submit": "Submit a transaction to a contract, and show its result once it is committed.",
    "tariff": "Check tariff files, show what energy costs, and bill readings.",
    "unit": "Write a hardened systemd unit for a service, or a timer for backups.",
}
"""Help of each command, so that lists need no import; a test compares it with the command's own."""

PANELS: Final[Panels] = {
    "Run a market": ("market", "tariff", "readings", "bill", "grid", "unit"),
    "At home": ("home", "account", "meter"),
    "Ledger and network": (
        "ledger",
        "network",
        "neutral",
        "identity",
        "submit",
        "query",
        "history",
        "lint-chaincode",
        "loadtest",
    ),
    "Private trades": ("negotiate", "purse", "hold"),
    "Research (simulations only)": ("demo", "auction", "compare", "reproduce", "simulate"),
}

HELP: Final = """Community energy trading on a permissioned ledger.

First step: `wattloom market demo` simulates ten homes and shows them in the web portal. In a checkout,
`make serve` runs it.

To bill an Austrian or Swiss community, run `wattloom market start`. For a utility's market, run
`wattloom market init`, then `wattloom market serve`. `market demo`, `market replay` and the commands under
Research only simulate.
"""

ON_WINDOWS: Final = (
    "Wattloom does not run on Windows itself, so install it in the Windows Subsystem for Linux (WSL): "
    "https://learn.microsoft.com/windows/wsl/install"
)


class LazyCommand(TyperCommand):
    """A command whose module is imported when it is called."""

    def __init__(self, name: str) -> None:
        super().__init__(name.rpartition(" ")[2], help=SUMMARIES[name])
        self._name = name

    def load(self) -> Any:  # noqa: ANN401 - typer keeps click's types to itself
        """Import the command and return it."""
        module, _, attribute = COMMANDS[self._name].partition(":")
        with print_errors():
            found = getattr(_import_for_good(module), attribute)
        return typer.main.get_command(found)

    def make_context(self, info_name: str | None, args: list[str], *more: Any, **named: Any) -> Any:  # noqa: ANN401
        """Import the command and let it parse its arguments."""
        command = self._load_one(args[0]) if args and self._name in LARGE_GROUPS else None
        return (command or self.load()).make_context(info_name, args, *more, **named)

    def _load_one(self, word: str) -> Any:  # noqa: ANN401 - as above
        """Return the group with only the command `word`; None if it has no such command."""
        with print_errors():
            index = import_module(LARGE_GROUPS[self._name])
            if word not in index.MODULE_OF:
                return None
            _import_for_good(index.MODULE_OF[word])
        return typer.main.get_command(index.group_of([word]))


def _import_for_good(module: str) -> ModuleType:
    """Import a module and freeze its objects, because garbage collection takes a third of start-up time."""
    if module in sys.modules:
        return sys.modules[module]
    gc.disable()
    try:
        return import_module(module)
    finally:
        gc.freeze()
        gc.enable()


class _LazyGroup(PanelGroup):
    """The commands whose names begin with `below`."""

    below = ""

    def __init__(self, **attributes: Any) -> None:  # noqa: ANN401 - as above
        super().__init__(**attributes)
        names = (name for name in COMMANDS if name.rpartition(" ")[0] == self.below)
        for room in map(LazyCommand, names):
            self.add_command(room)


class _Root(_LazyGroup):
    panels = PANELS

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:  # noqa: ANN401 - as above
        """Find a command; if it belongs to `wattloom market`, as `serve` does, say so."""
        word = args[0]
        if word not in self.commands and word in import_module(LARGE_GROUPS["market"]).MODULE_OF:
            ctx.fail(f"No such command '{word}'. Did you mean `wattloom market {word}`?")
        return super().resolve_command(ctx, args)


class _Simulations(_LazyGroup):
    below = "simulate"


app = typer.Typer(
    name="wattloom",
    cls=_Root,
    help=HELP,
    no_args_is_help=True,
    pretty_exceptions_show_locals=False,
)


simulate = typer.Typer(
    cls=_Simulations,
    help="Simulate communities to study auctions, scaling and privacy.",
    no_args_is_help=True,
)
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
            "--version",
            is_eager=True,
            callback=_print_version,
            help="Print the versions of the software and of the ledger rules.",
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
    if sys.platform == "win32":
        sys.exit(ON_WINDOWS)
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
