"""Which Python names are public, according to docs/reference/interfaces/python.md, and facts about them."""

import dis
import inspect
import os
import re
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import Enum
from functools import cache
from importlib import import_module
from typing import get_args, get_origin
from unittest.mock import patch

import msgspec

from tests.releases.surface_interfaces import PACKAGES, ROOT, Facts, default, modules

OURS = rf"(?:{'|'.join(PACKAGES)})(?:\.\w+)*"
PROTOCOLS = ("__aenter__", "__aiter__", "__call__", "__enter__", "__iter__")
NOT_THE_MANUAL = {"decisions"}
"""Pages that name modules for another reason than to offer them."""


def find(name: str) -> object:
    """Do what `from module import name` does for `module:name`."""
    module, _, attribute = name.partition(":")
    if module.startswith("loadtest") and "locust" not in sys.modules:
        with patch.dict(os.environ, LOCUST_SKIP_MONKEY_PATCH="1"):  # gevent would take over all threads
            import_module("locust")
    try:
        return getattr(import_module(module), attribute)
    except AttributeError:
        return import_module(f"{module}.{attribute}")


def public_names() -> set[str]:
    return {*_in_all(), *_in_manual(), *_records()}


@cache
def _sources() -> dict[str, str]:
    """Return the text of each module that has no private part in its name."""
    return {name: file.read_text("utf-8") for name, file in modules("*.py").items() if "._" not in name}


def _in_all() -> Iterator[str]:
    for module, source in _sources().items():
        if re.search(r"^__all__", source, re.MULTILINE):
            yield from (f"{module}:{name}" for name in import_module(module).__all__)


def _classes(words: Iterable[str]) -> Iterator[str]:
    """Yield the classes that the words name, where only one module has such a class."""
    homes = defaultdict(list)
    for module, source in _sources().items():
        for name in re.findall(r"\nclass (\w+)", source):
            homes[name].append(module)
    for word in set(words):
        if len(homes[word]) == 1:
            yield f"{homes[word][0]}:{word}"


def manual() -> list[str]:
    """Return the texts of the user docs."""
    files = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").rglob("*.py")]
    return [file.read_text("utf-8") for file in files if NOT_THE_MANUAL.isdisjoint(file.parts[-2:])]


def _in_manual() -> Iterator[str]:
    texts = manual()
    for text in texts:
        for module, names in re.findall(rf"^\s*from ({OURS}) import (\([^)]*\)|[\w ,]+)", text, re.MULTILINE):
            for name in re.findall(r"(\w+)(?: as \w+)?", names):
                yield f"{module}:{name}"
                if inspect.ismodule(find(f"{module}:{name}")):
                    used = re.findall(rf"(?<![\w.]){name}\.(\w+)\(", text)
                    yield from _existing(f"{module}.{name}:{each}" for each in used)
    pages = "\n".join(texts)
    yield from _existing(f"{module}:{name}" for module, name in re.findall(rf"`({OURS})\.(\w+)[`(]", pages))
    yield from _classes(re.findall(r"`((?:[A-Z][a-z0-9]+){2,})[`(.]", pages))


def _existing(names: Iterable[str]) -> Iterator[str]:
    """Leave out what only looks like a Python name, such as the file `market.toml`."""
    for name in names:
        with suppress(ImportError):
            find(name)
            yield name


def _records() -> set[str]:
    """Return the records that contract functions take and give, and the records and enums in those."""
    rules = import_module("chaincode.installed").RULES
    functions = [each for contract in rules[max(rules)].values() for each in contract.functions.values()]
    waiting = [
        kind for each in functions if each.kind.value != "timer" for kind in (each.argument, each.result)
    ]
    found = set()
    while waiting:
        kind = waiting.pop()
        waiting += get_args(kind)
        kind = get_origin(kind) or kind
        if inspect.isclass(kind) and _is_ours(kind) and kind not in found:
            found.add(kind)
            if issubclass(kind, msgspec.Struct):
                waiting += [field.type for field in msgspec.structs.fields(kind)]
    return {f"{kind.__module__}:{kind.__name__}" for kind in found}


def _is_ours(thing: object) -> bool:
    return re.fullmatch(OURS, getattr(thing, "__module__", "")) is not None


def describe(names: Iterable[str]) -> Facts:
    """Import names as a program would, and return facts about those that are there, and their members."""
    found = {}
    for name in _existing(names):
        thing = find(name)
        found[name] = _facts(thing)
        if inspect.isclass(thing) and _is_ours(thing):
            for member in _members(thing):
                if inspect.isroutine(method := getattr(thing, member, None)):
                    found[f"{name}.{member}"] = _facts(method)
                else:
                    found[name].add(f"has {member}")
    return found


def _members(kind: type) -> set[str]:
    found = set()
    for base in filter(_is_ours, kind.__mro__):
        found |= {*vars(base), *inspect.get_annotations(base)}
        if inspect.isfunction(init := vars(base).get("__init__")):
            found |= {step.argval for step in dis.get_instructions(init) if step.opname == "STORE_ATTR"}
    return {name for name in found if not name.startswith("_") or name in PROTOCOLS}


def _facts(thing: object) -> set[str]:
    if inspect.isroutine(thing):
        return {"async function" if inspect.iscoroutinefunction(thing) else "function", *_signature(thing)}
    if not (inspect.isclass(thing) and _is_ours(thing)):
        return set()
    if issubclass(thing, Enum):
        return {f"{each.name} is {each.value!r}" for each in thing}
    facts = {"class", *_signature(thing)}
    if issubclass(thing, Exception):
        facts |= {f"caught as {base.__name__}" for base in thing.__mro__[1:-3]}
        facts |= {f"code {thing.code}"} if isinstance(getattr(thing, "code", None), str) else set()
    return facts


def _signature(thing: object) -> Iterator[str]:
    try:
        parameters = [each for each in inspect.signature(thing).parameters.values() if each.name != "self"]
    except ValueError:  # an exception without a constructor of its own
        return
    for place, each in enumerate(parameters, start=1):
        if each.kind in (each.VAR_POSITIONAL, each.VAR_KEYWORD):
            yield "takes *" if each.kind is each.VAR_POSITIONAL else "takes **"
            continue
        name = f"argument {place}" if each.kind is each.POSITIONAL_ONLY else each.name
        yield f"takes {name}"
        if each.kind is each.POSITIONAL_OR_KEYWORD:
            yield f"{name} is argument {place}"
        if each.default is each.empty:
            yield f"needs {name}"
        else:
            yield from (f"{name} has {fact}" for fact in default(each.default))
