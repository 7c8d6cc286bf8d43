"""Plug-ins with one function body each, loaded as a node loads them or as an author's test imports them."""

import importlib
import itertools
import shutil
import sys
import textwrap
from importlib.metadata import EntryPoint
from pathlib import Path
from unittest.mock import patch

from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Account, Amount, Party
from chaincode.testing import MemoryLedger, caller
from network.application.rules import GROUP, load_plugins

ANN = caller("north.ann", "home")
BEN = caller("south.ben", "home")
DEPOSIT_NANO = 1_000

TEMPLATE = """
import collections, contextlib, dataclasses, enum, functools, heapq, itertools, msgspec
from typing import Any
from chaincode.accounts import payments, transfers
from chaincode.accounts.contract import transfer
from chaincode.accounts.records import Account, Transfer
from chaincode.api import ChaincodeError, Context, Contract, InvalidArgument, Record
from chaincode.api.records import EnergyWh

shop = Contract("shop", summary="A sample.", uses={uses!r})
LABELS = {{"solar", "roof", "local", "new", "wind", "hydro"}}

class Lot(Record, frozen=True, kw_only=True):
    energy_wh: EnergyWh = 0

class Box(Record, frozen=True, kw_only=True):
    value: Any = None

{top}

@shop.transaction()
def run(ctx: Context) -> Box:
{body}

@shop.timer
def later(ctx: Context, lot: Lot) -> None:
{timer}
"""
_numbers = itertools.count()


def plugin(folder, body, *, top="", timer="pass", bottom="", as_node=True, uses=()):
    name = f"sample_shop_{next(_numbers)}"
    source = TEMPLATE.format(
        top=top, uses=uses, body=textwrap.indent(body, "    "), timer=textwrap.indent(timer, "    ")
    )
    (folder / f"{name}.py").write_text(source + bottom)
    sys.path_importer_cache.pop(str(folder), None)
    with patch.object(sys, "path", [str(folder), *sys.path]):
        if as_node:
            return load_plugins([EntryPoint("shop", f"{name}:shop", GROUP)])[0]
        return importlib.import_module(name).shop


def ledger_with(*plugins, **options):
    """Return a ledger with a small budget, on which Ann and Ben have money."""
    ledger = MemoryLedger([accounts, *plugins], **options)
    ledger.set_plugin_budget(steps=20_000)
    for home in (ANN, BEN):
        bank = caller(f"{home.organisation}.bank", "settlement-agent")
        ledger.let_issue(home.organisation)
        ledger.submit(home, "accounts:open", Party(party_id=home.party_id))
        ledger.submit(bank, "accounts:mint", Amount(party_id=home.party_id, amount_nano=DEPOSIT_NANO))
    return ledger


def account_of(ledger, home):
    return ledger.evaluate(home, "accounts:statement", Party(party_id=home.party_id), Account)


def ledger_queries(folder):
    """Return both versions of the plug-in in `ledger_queries.py`, loaded from a copy as a node does."""
    name = f"sample_assets_{next(_numbers)}"
    shutil.copy(Path(__file__).with_name("ledger_queries.py"), folder / f"{name}.py")
    sys.path_importer_cache.pop(str(folder), None)
    with patch.object(sys, "path", [str(folder), *sys.path]):
        return load_plugins([EntryPoint(each, f"{name}:{each}", GROUP) for each in ("assets", "second")])
