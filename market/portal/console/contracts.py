"""The contracts that the ledger runs, with their versions and functions, as its gateway describes them."""

from collections.abc import Mapping
from typing import Any

import msgspec
from flask import Blueprint

from chaincode import installed
from chaincode.governance.messages import UpgradeView
from chaincode.governance.records import Rules
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.responses import PageResponse, show
from network.client import ClientError

bp = Blueprint("contracts", __name__)


class ContractFunction(msgspec.Struct, frozen=True, kw_only=True):
    """A function of a contract.

    Fields
    ------
    kind : transaction, query or timer
    roles : who may call it; empty if any member may, and for a timer
    arguments : the names of its argument's fields
    since_rules : the version of the rules that added it; None for a plug-in's, or if this release lacks it
    """

    name: str
    kind: str
    roles: list[str]
    summary: str
    arguments: list[str]
    since_rules: int | None


class ContractRow(msgspec.Struct, frozen=True, kw_only=True):
    """A contract in the list; `version` is the plug-in's version, or else the version of the rules."""

    name: str
    summary: str
    version: int
    is_plugin: bool
    functions: list[ContractFunction]
    has_history: bool = False


class ContractsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The contracts of the next block; without an answer of the ledger, only `problem` is set.

    Fields
    ------
    software : the release of the gateway that has described them
    """

    rules: UpgradeView | None = None
    software: str = ""
    contracts: list[ContractRow] = []
    problem: str = ""


@bp.get("/console/contracts", endpoint="show")
@bp.get("/console/contracts.json", endpoint="as_json")
def contracts() -> PageResponse[ContractsPage]:
    """List the contracts with their versions and functions."""
    try:
        with read_ledger() as reader:
            ledger = reader.client.describe()
            rules = reader.client.evaluate("governance:read_upgrade", None, UpgradeView)
    except ClientError as error:
        return show("contracts.html", ContractsPage(problem=unanswered(error)))
    rows = [contract_row(each, rules.next_block) for each in ledger.contracts]
    return show("contracts.html", ContractsPage(rules=rules, software=ledger.version, contracts=rows))


def contract_row(metadata: Mapping[str, Any], rules: Rules) -> ContractRow:
    """Return a contract from its metadata, under the rules that are in force."""
    name = metadata["contract"]
    own = installed.CONTRACTS[name].functions if name in installed.CONTRACTS else {}
    added = {f"{name}:{each.name}": each.since for each in own.values()}
    functions = [
        ContractFunction(
            name=each["name"],
            kind=each["kind"],
            roles=each["roles"],
            summary=each["summary"],
            arguments=_field_names(each["argument"] or {}, metadata["$defs"]),
            since_rules=added.get(each["name"]),
        )
        for each in metadata["functions"]
    ]
    return ContractRow(
        name=name,
        summary=metadata["summary"],
        version=rules.plugins.get(name, rules.version),
        is_plugin=name in rules.plugins,
        functions=functions,
        has_history="history" in metadata,
    )


def _field_names(schema: Mapping[str, Any], definitions: Mapping[str, Any]) -> list[str]:
    record = definitions.get(schema.get("$ref", "").rpartition("/")[2], schema)
    return list(record.get("properties", ()))
