"""The functions that can be called: found by name, listed, and explained with an example."""

import time
from collections.abc import Mapping
from difflib import get_close_matches
from shlex import quote
from typing import Any

import typer

from chaincode.api.contract import Contract, Function, Kind
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import Record
from chaincode.governance.records import Rules
from network.application.rules import installed_rules
from network.describing import docstrings
from network.describing.arguments import PLAIN, as_json
from network.describing.examples import example, value_of
from network.describing.records import reached_from
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.terminal import show_table

COMMANDS = {Kind.TRANSACTION: "submit", Kind.QUERY: "query"}
"""The command that calls functions of a kind."""


class NoSuchFunction(WattloomError):
    """A contract has no such function, or it is of another kind (query or transaction)."""


def installed_contracts() -> Mapping[str, Contract]:
    """Return the newest installed contracts by name, including plug-ins."""
    known = installed_rules()
    return known.contracts(Rules(version=known.versions[-1], from_height=1, plugins=known.newest_plugins))


def find_function(name: str, kind: Kind) -> Function | None:
    """Return a function, or None if its contract is not installed here. May raise `NoSuchFunction`."""
    contract, _, function = name.partition(":")
    known = installed_contracts()
    if contract not in known:
        return None
    other = known[contract].functions.get(function)
    if other is not None and other.kind is not kind:
        caller = f"`wattloom {COMMANDS[other.kind]}`" if other.kind in COMMANDS else "the ledger alone"
        raise NoSuchFunction(f"{name} is a {other.kind}, which {caller} calls")
    try:
        return known[contract].find(function, kind=kind)
    except UnknownFunction:
        near = get_close_matches(function, known[contract].functions, n=1)
        remedy = f"did you mean {contract}:{near[0]}?" if near else f"choose from `wattloom {COMMANDS[kind]}`"
        raise NoSuchFunction(f"{contract} has no function {function!r}: {remedy}") from None


def list_functions(kind: Kind, contract: str | None) -> None:
    """Print a line for each function of a kind, of one contract or of all. May raise `NoSuchFunction`."""
    contracts = installed_contracts()
    if contract is not None and contract not in contracts:
        raise NoSuchFunction(f"there is no contract {contract!r}: choose from {', '.join(contracts)}")
    show_table(
        ("function", "what it does"),
        [
            (f"{name}:{each.name}", docstrings.parse(each.call).summary)
            for name, found in contracts.items()
            if contract in (None, name)
            for each in found.functions.values()
            if each.kind is kind
        ],
    )
    typer.echo(f"To see what a function takes: wattloom {COMMANDS[kind]} FUNCTION")


def explain_function(name: str, function: Function) -> None:
    """Print what a function does, who may call it, its fields with an example for each, and a whole call."""
    at_s = tomorrow_s()
    typer.echo(f"{name}, for {', '.join(function.roles) or 'any member'}\n")
    typer.echo(docstrings.parse(function.call).prose)
    argument = function.argument
    if argument is None or not issubclass(argument, Record):
        return
    for record in (argument, *(each for each in reached_from([argument]) if each is not argument)):
        show_table(
            ("field", "type", "meaning", "example"),
            [
                (
                    field.name,
                    field.type,
                    "; ".join(filter(None, (field.meaning, field.default))),
                    as_json(value_of(field.name, field.kind, at_s=at_s)),
                )
                for field in PLAIN.fields(record)
            ],
            title=None if record is argument else record.__name__,
        )
    call = quote(as_json(example(argument, at_s=at_s)))
    typer.echo(f"For example:\nwattloom {COMMANDS[function.kind]} {name} {call}")


def explain_schema(function: Mapping[str, Any], definitions: Mapping[str, Any]) -> None:
    """Print a function's fields from the JSON schema that a gateway has sent."""
    typer.echo(f"{function['name']}, for {', '.join(function['roles']) or 'any member'}\n")
    typer.echo(function["summary"])
    record = definitions.get(function["argument"].get("$ref", "").rpartition("/")[2], {})
    rows = []
    for name, schema in record.get("properties", {}).items():
        required = "yes" if name in record.get("required", ()) else "no"
        rows.append((name, schema.get("type") or as_json(schema), required, schema.get("description", "")))
    show_table(("field", "type", "required", "meaning"), rows)


def tomorrow_s() -> int:
    """Return when tomorrow begins, UTC: the time in examples."""
    return (int(time.time()) // DAY_S + 1) * DAY_S
