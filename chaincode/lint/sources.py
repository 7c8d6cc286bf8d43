"""Parsed source files for the linter: syntax trees, scopes, and the full names behind imports."""

import ast
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from importlib.util import resolve_name
from pathlib import Path
from typing import Final

import chaincode
from chaincode.lint.dangers import Code

CHAINCODE: Final = Path(chaincode.__file__).parent
OUTSIDE: Final = (CHAINCODE / "lint", CHAINCODE / "plugins", CHAINCODE / "testing.py")
"""Tools that check and run contracts. The linter skips them, and chaincode may not import them."""


@dataclass(frozen=True, slots=True)
class Source:
    """One file; `module` is its dotted name below its topmost package."""

    path: Path
    module: str
    text: str
    tree: ast.Module

    @property
    def package(self) -> str:
        """The package that relative imports start from."""
        return self.module if self.path.name == "__init__.py" else self.module.rpartition(".")[0]


def read_source(path: Path) -> Source:
    """Read one file; raise `SyntaxError` or `UnicodeDecodeError` (a `ValueError`)."""
    text = path.read_text("utf-8")
    return Source(path=path, module=module_name(path), text=text, tree=ast.parse(text))


def python_files(paths: Iterable[Path]) -> list[Path]:
    """Return the Python files to check under the paths, sorted; raise `FileNotFoundError`."""
    found = {path.resolve() for given in paths for path in _below(given)}
    return sorted(path for path in found if not is_outside(path))


def is_outside(path: Path) -> bool:
    """Tell whether a file is one of the author's tools (`OUTSIDE`), which the linter skips."""
    return any(path.is_relative_to(tool) for tool in OUTSIDE)


def module_name(path: Path) -> str:
    """Return the dotted name of a file, from the topmost folder that is a package."""
    parts = [] if path.name == "__init__.py" else [path.stem]
    folder = path.parent
    while (folder / "__init__.py").exists():
        parts.append(folder.name)
        folder = folder.parent
    return ".".join(reversed(parts))


def module_file(module: str) -> Path | None:
    """Return the file of one of our own modules, or None where there is none."""
    path = CHAINCODE.parent.joinpath(*module.split("."))
    candidates = (path.with_suffix(".py"), path / "__init__.py")
    return next((candidate for candidate in candidates if candidate.is_file()), None)


def _below(path: Path) -> Iterator[Path]:
    if path.is_dir():
        if not (found := list(path.rglob("*.py"))):
            raise FileNotFoundError(f"{path}: holds no Python file; name a contract's")
        yield from found
    elif path.is_file():
        yield path
    else:
        raise FileNotFoundError(f"{path}: no such file or folder")


Function = ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda


@dataclass(slots=True)
class Scope:
    """A module, class or function, with the syntax nodes that are not inside a nested scope.

    Comprehensions count as part of the scope that they stand in.
    """

    node: ast.Module | ast.ClassDef | Function
    parent: "Scope | None"
    nodes: list[ast.AST] = field(default_factory=list)
    bound: set[str] = field(default_factory=set)

    def binder(self, name: str) -> "Scope | None":
        """Return the scope that defines a name, or None if the name is built in or comes from `import *`."""
        scope: Scope | None = self
        while scope is not None:
            if name in scope.bound and (scope is self or not isinstance(scope.node, ast.ClassDef)):
                return scope
            scope = scope.parent
        return None


def scopes_of(tree: ast.Module) -> list[Scope]:
    """Return all scopes of a file, outer before inner."""
    return list(_scopes(tree, None))


def aliases_of(tree: ast.Module) -> dict[str, str]:
    """Return the full dotted name of everything that the file imports by name."""
    aliases: dict[str, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            for name in node.names:
                root = name.name.partition(".")[0]
                aliases[name.asname or root] = name.name if name.asname else root
        elif isinstance(node, ast.ImportFrom) and node.module and not node.level:
            aliases.update({name.asname or name.name: f"{node.module}.{name.name}" for name in node.names})
    return aliases


def imported_modules(tree: ast.Module, package: str) -> list[str]:
    """Return the full names in a file's imports. Some may name a function or class rather than a module."""
    names = []
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            names += [alias.name for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            with suppress(ImportError):  # a relative import that leaves the package
                base = resolve_name("." * node.level + (node.module or ""), package)
                names += [base, *(f"{base}.{alias.name}" for alias in node.names)]
    return names


def full_name(node: ast.expr, aliases: dict[str, str]) -> str:
    """Return the full dotted name of a name or attribute, or an empty string for other expressions."""
    if isinstance(node, ast.Name):
        return aliases.get(node.id, node.id)
    if isinstance(node, ast.Attribute):
        base = full_name(node.value, aliases)
        return f"{base}.{node.attr}" if base else ""
    return ""


def _scopes(node: ast.Module | ast.ClassDef | Function, parent: Scope | None) -> Iterator[Scope]:
    scope = Scope(node, parent)
    inner: list[ast.ClassDef | Function] = []
    body = node.body if isinstance(node.body, list) else [node.body]
    for statement in body:
        _gather(statement, scope, inner)
    scope.bound |= _bound(node, scope.nodes)
    yield scope
    for below in inner:
        yield from _scopes(below, scope)


def _gather(node: ast.AST, scope: Scope, inner: list[ast.ClassDef | Function]) -> None:
    scope.nodes.append(node)
    if isinstance(node, ast.ClassDef | Function):
        inner.append(node)
        outside = _evaluated_outside(node)
    else:
        outside = list(ast.iter_child_nodes(node))
    for child in outside:
        _gather(child, scope, inner)


def _evaluated_outside(node: ast.ClassDef | Function) -> list[ast.AST]:
    body = node.body if isinstance(node.body, list) else [node.body]
    return [child for child in ast.iter_child_nodes(node) if child not in body]


def _bound(node: ast.Module | ast.ClassDef | Function, nodes: list[ast.AST]) -> set[str]:
    names = {argument.arg for argument in arguments_of(node)} if isinstance(node, Function) else set()
    foreign: set[str] = set()
    for own in nodes:
        if isinstance(own, ast.Name) and not isinstance(own.ctx, ast.Load):
            names.add(own.id)
        elif isinstance(own, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.add(own.name)
        elif isinstance(own, ast.alias):
            names.add(own.asname or own.name.partition(".")[0])
        elif isinstance(own, ast.Global | ast.Nonlocal):
            foreign.update(own.names)
        elif isinstance(own, ast.ExceptHandler | ast.MatchAs | ast.MatchStar) and own.name:
            names.add(own.name)
    return names - foreign


def arguments_of(function: Function) -> list[ast.arg]:
    """Return every parameter of a function."""
    a = function.args
    starred = [argument for argument in (a.vararg, a.kwarg) if argument is not None]
    return [*a.posonlyargs, *a.args, *a.kwonlyargs, *starred]


@dataclass(frozen=True)
class JudgedFile:
    """A source file being linted, with cached lists of its nodes, scopes and import aliases."""

    source: Source

    @cached_property
    def nodes(self) -> list[ast.AST]:
        """Every node of the file."""
        return list(ast.walk(self.source.tree))

    @cached_property
    def scopes(self) -> list[Scope]:
        """Every scope of the file."""
        return scopes_of(self.source.tree)

    @cached_property
    def aliases(self) -> dict[str, str]:
        """What each imported name stands for."""
        return aliases_of(self.source.tree)

    @cached_property
    def declarations(self) -> list[ast.AST]:
        """The classes, functions and annotated assignments of the file."""
        return [
            node for node in self.nodes if isinstance(node, ast.ClassDef | ast.FunctionDef | ast.AnnAssign)
        ]

    @cached_property
    def imported_names(self) -> dict[str, str]:
        """The original name of everything that the file imports, by its local name."""
        return {node.asname or node.name: node.name for node in self.nodes if isinstance(node, ast.alias)}

    @cached_property
    def imports(self) -> list[str]:
        """The full names of the modules that the file may import."""
        return imported_modules(self.source.tree, self.source.package)

    def dotted(self, node: ast.expr) -> str:
        """Return the full name of an expression, or the empty string."""
        return full_name(node, self.aliases)


@dataclass(frozen=True, slots=True)
class Verdict:
    """A rule's finding at a node."""

    node: ast.AST
    code: Code
    message: str


Rule = Callable[[JudgedFile], Iterator[Verdict]]
