"""The commands of `wattloom bill` that the command line can load without the others."""

from collections.abc import Iterable
from importlib import import_module
from typing import Final

from network.ledger_options import with_ledger
from wattloom.terminal import Commands

MODULE_OF: Final = {"check": f"{__package__}.check"}
"""The module of each such command. The others need libraries that a family does not install."""


def group_of(names: Iterable[str]) -> Commands:
    """Import the named commands, and return `wattloom bill` with only these."""
    group = Commands("bill")
    group.callback()(lambda: None)  # without a callback, typer turns a group of one command into that command
    for name in names:
        group.command(name)(with_ledger(getattr(import_module(MODULE_OF[name]), name)))
    return group
