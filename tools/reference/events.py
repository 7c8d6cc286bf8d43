"""The events of a contract, found in its source: every `ctx.emit(name, payload)`."""

import ast
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import get_type_hints


def events_of(contract: str) -> list[tuple[str, type]]:
    """Return name and payload of every event that a contract emits, by name."""
    package = import_module(f"chaincode.{contract}")
    modules = sorted(Path(path).glob("*.py") for path in package.__path__)
    found: dict[str, type] = {}
    for file in (file for files in modules for file in sorted(files)):
        module = import_module(f"{package.__name__}.{file.stem}")
        for name, payload in _emitted(ast.parse(file.read_text("utf-8"))):
            made = vars(module)[payload]
            found[name] = made if isinstance(made, type) else get_type_hints(made)["return"]
    return sorted(found.items(), key=lambda event: event[0])


def _emitted(tree: ast.Module) -> Iterator[tuple[str, str]]:
    """Yield names, and the type of each payload or the function that returns it."""
    for function in (node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef)):
        for node in ast.walk(function):
            match node:
                case ast.Call(func=ast.Attribute(attr="emit"), args=[ast.Constant(value=str(name)), payload]):
                    yield name, _type_of(payload, function)


def _type_of(payload: ast.expr, function: ast.FunctionDef) -> str:
    match payload:
        case ast.Call(func=ast.Name(id=record)):
            return record
        case ast.Name(id=variable):
            if variable not in (types := _types_in(function)):
                raise ValueError(f"{function.name}: annotate the event's payload `{variable}` with its type")
            return types[variable]
    raise ValueError(f"{function.name}: an event's payload is neither a record nor a variable")


def _types_in(function: ast.FunctionDef) -> dict[str, str]:
    types = {
        each.arg: each.annotation.id for each in function.args.args if isinstance(each.annotation, ast.Name)
    }
    for node in ast.walk(function):
        match node:
            case ast.Assign(
                targets=[ast.Name(id=variable)],
                value=ast.Call(func=ast.Name(id="replace"), args=[ast.Name(id=other)]),
            ):
                if other in types:
                    types[variable] = types[other]
            case ast.Assign(
                targets=[ast.Name(id=variable)],
                value=ast.Call(func=ast.Name(id=record))
                | ast.Call(func=ast.Attribute(attr="get" | "find"), args=[_, ast.Name(id=record)]),
            ):
                types[variable] = record
            case ast.AnnAssign(target=ast.Name(id=variable), annotation=ast.Name(id=record)):
                types[variable] = record
    return types
