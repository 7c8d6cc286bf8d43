"""The commands of `wattloom market`, and the module that defines each.

This module imports none of them, so that the command line can load only the one that it runs.
"""

from collections.abc import Iterable
from importlib import import_module
from typing import Final

from wattloom.help import Panels
from wattloom.terminal import Commands

HELP: Final = "Run a community's energy market and its web portal, or simulate one."

_COMMANDS_IN: Final = {
    "accounts": "account join-accounts deposit",
    "approvals": "approvals",
    "assess": "assess",
    "authority": "remove-root-key recertify",
    "backup": "backup recovery-code backup-key verify-backup restore resume-invoices",
    "bank": "statement assign set-aside arrears mark-paid write-off collect-again refund",
    "bank_files": "bank-files bookkeeping",
    "changes": "changes verify-log",
    "charters": "charters propose-charter sign-charter leave-charter",
    "customers": "import-homes export-homes homes customer invite-homes",
    "demo": "demo",
    "documents": "invoice-terms charge credit cancel reissue",
    "example_prices": "example-prices",
    "held_readings": "held-readings",
    "homes": "add-home change-home readings",
    "init": "init",
    "invoices": "invoices",
    "late_corrections": "late-corrections",
    "keys": "renew-keys replace-key",
    "letters": "remind mail by-post",
    "meter_certificates": "trust-manufacturer enrol-meter meter-settings meters revoke-meter",
    "moves": "move change-meter",
    "portal": "portal invite",
    "practice": "practice advance samples",
    "proof": "proof",
    "replay": "replay",
    "serve": "serve session confirm-clock",
    "start": "start",
    "status": "status bills",
    "tariff": "change-tariff",
    "users": "users confirm-user remove-user withdraw-link",
    "utilities": "utilities",
}

MODULE_OF: Final = {
    name: f"{__package__}.{module}" for module, names in _COMMANDS_IN.items() for name in names.split()
}
"""The module of each command. Its function has the command's name, with underscores."""

PANELS: Final[Panels] = {
    "Try it (simulations only)": ("demo", "assess", "replay", "practice", "advance", "samples"),
    "Run a real market": (
        "start",
        "init",
        "serve",
        "portal",
        "status",
        "session",
        "confirm-clock",
        "readings",
        "held-readings",
        "bills",
        "proof",
        "change-tariff",
    ),
    "Homes and people": (
        *("homes", "customer", "import-homes", "export-homes", "add-home", "change-home"),
        *("move", "change-meter", "invite", "invite-homes"),
        *("users", "confirm-user", "remove-user", "withdraw-link"),
        *("changes", "verify-log"),
    ),
    "Certified meters": ("trust-manufacturer", "enrol-meter", "meter-settings", "meters", "revoke-meter"),
    "Invoices and the bank": (
        "invoices",
        "late-corrections",
        "example-prices",
        "bank-files",
        "bookkeeping",
        "utilities",
    ),
    "Joint communities": ("charters", "propose-charter", "sign-charter", "leave-charter"),
    "Single invoices": ("invoice-terms", "charge", "credit", "cancel", "reissue"),
    "Money that comes back": (
        "statement",
        "arrears",
        "assign",
        "set-aside",
        "collect-again",
        "refund",
        "mark-paid",
    ),
    "Customers' accounts": ("account", "write-off", "join-accounts", "deposit", "approvals"),
    "Letters to customers": ("remind", "mail", "by-post"),
    "Backups and keys": (
        *("backup", "recovery-code", "backup-key", "verify-backup", "restore", "resume-invoices"),
        *("renew-keys", "replace-key", "remove-root-key", "recertify"),
    ),
}


def group_of(names: Iterable[str]) -> Commands:
    """Import the named commands, and return `wattloom market` with only these."""
    group = Commands("market", help=HELP, panels=PANELS)
    group.callback()(lambda: None)  # without a callback, typer turns a group of one command into that command
    for name in names:
        group.command(name)(getattr(import_module(MODULE_OF[name]), name.replace("-", "_")))
    return group
