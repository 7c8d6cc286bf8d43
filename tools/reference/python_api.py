"""The pages of the contracts' and the client's Python API, from signatures and docstrings."""

import ast
import inspect
import re
from collections.abc import Iterator
from textwrap import dedent
from types import ModuleType
from typing import Any

from chaincode import api, testing
from chaincode.accounts import payments
from chaincode.api import dates
from network import client
from network.describing import docstrings
from reference.markdown import code, header, page, table

LEDGERS_OWN = {
    api.Context: "overlay events scheduled timer_work recall overruns plugin_share timer_repeats "
    "private_entries private_call",
    api.Contract: "under callables invoke run find",
    api.State: "__init__",
}
"""The members that only the ledger uses."""

LINE_CHARS = 64
ALIASES = {"Clock": "A function that returns the time in Unix seconds."}

CONTRACTS = """\
Import these names from `chaincode.api`, except for `payments` from `chaincode.accounts`, and `MemoryLedger`,
`Call` and `caller` from `chaincode.testing`.
[Write a contract](../../how-to/contract-author/write-a-contract.md) shows them in use."""

CLIENT = """\
Import these names from `network.client`.
[Follow events](../../how-to/contract-author/write-a-contract.md#follow-events) shows a listener."""


def python_pages() -> dict[str, str]:
    """Return both pages by file name."""
    for_authors = {name: getattr(api, name) for name in api.__all__} | {"dates": dates, "payments": payments}
    for_authors |= {name: getattr(testing, name) for name in ("MemoryLedger", "Call", "caller")}
    for_clients = {name: getattr(client, name) for name in client.__all__}
    return {
        "interfaces/contract-api.md": _page(
            header("Contract API", CONTRACTS, source="chaincode/api"), for_authors
        ),
        "interfaces/client-api.md": _page(header("Client API", CLIENT, source="network/client"), for_clients),
    }


def _page(lines: list[str], things: dict[str, Any]) -> str:
    for name, thing in things.items():
        lines += [f"## {name}", ""]
        if name in ALIASES:
            lines += [ALIASES[name], ""]
            continue
        lines += _entry(name, thing)
        for member_name, member in _members(thing):
            lines += [f"### {name}.{member_name}", "", *_entry(member_name, member)]
    return page(lines)


def _members(thing: Any) -> Iterator[tuple[str, Any]]:  # noqa: ANN401 - a module, class or function
    for name in vars(thing):
        if name.startswith("_") or name in LEDGERS_OWN.get(thing, "").split():
            continue
        member = inspect.unwrap(getattr(thing, name))
        is_imported = isinstance(thing, ModuleType) and inspect.getmodule(member) is not thing
        if not is_imported and (
            inspect.isfunction(member) or inspect.ismethod(member) or isinstance(member, property)
        ):
            yield name, member


def _entry(name: str, thing: object) -> Iterator[str]:
    if declaration := _declaration(name, thing):
        yield from ("```text", declaration, "```", "")
    docstring = docstrings.parse(thing)
    yield from (docstring.prose, "")
    for title, entries in docstring.sections.items():
        yield from table((title.lower(), "meaning"), ((code(names), text) for names, text in entries))


def _declaration(name: str, thing: Any) -> str:  # noqa: ANN401 - anything that a module offers
    """Return a signature or a class's fields as in the source, where types still have their short names."""
    if isinstance(thing, ModuleType):
        return ""
    source = inspect.getsource(getattr(thing, "fget", thing))
    match ast.parse(dedent(source)).body[0]:
        case ast.FunctionDef(returns=ast.expr() as result) if isinstance(thing, property):
            return f"{name}: {ast.unparse(result)}"
        case ast.FunctionDef(args=arguments, returns=ast.expr() as result):
            return f"{_call(name, arguments)} -> {ast.unparse(result)}"
        case ast.AsyncFunctionDef(args=arguments, returns=ast.expr() as result):
            return f"async {_call(name, arguments)} -> {ast.unparse(result)}"
        case ast.ClassDef(body=body):
            return "\n".join(_class_lines(name, body, LEDGERS_OWN.get(thing, "").split()))
    raise ValueError(f"{name} has no annotated signature")


def _class_lines(name: str, body: list[ast.stmt], hidden: list[str]) -> Iterator[str]:
    for statement in body:
        match statement:
            case ast.FunctionDef(name="__init__", args=arguments) if "__init__" not in hidden:
                yield _call(name, arguments)
            case ast.AnnAssign(target=ast.Name(id=field), annotation=kind) if field not in hidden:
                yield f"{field}: {ast.unparse(kind)}"
            case ast.Assign(value=ast.Constant(value=str())):  # an error's code, or a member of an enum
                yield ast.unparse(statement)


def _call(name: str, arguments: ast.arguments) -> str:
    arguments.args = [argument for argument in arguments.args if argument.arg not in ("self", "cls")]
    listed = ast.unparse(arguments)
    if len(name + listed) <= LINE_CHARS:
        return f"{name}({listed})"
    one_per_line = re.sub(r", (?=\*|\w+:)", ",\n    ", listed)
    return f"{name}(\n    {one_per_line},\n)"
