"""Find the guards of a source file, and import it with a switch on each. The file itself never changes.

A guard is an `if` that raises, or one limit of a bound. `max(x, 0)` is one guard, and `min(x, y)` is two,
because either value may be the one that protects the other.
"""

import ast
import builtins
from collections import Counter
from collections.abc import Callable, Sequence
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import CodeType
from typing import NamedTuple

EXTREMES = {"min", "max", "lesser", "greater", "minimum", "maximum", "within"}
"""Functions in which each argument limits the others."""

CLAMPS = {"clamp", "clip"}
"""Functions that limit their first argument by the others."""


class Guard(NamedTuple):
    """One guard. Its `name` has the function and the code, so that it stays the same when lines move."""

    file: str
    line: int
    name: str

    @property
    def key(self) -> str:
        """The text that identifies the guard among those of all files."""
        return f"{self.file} {self.name}"


class Switches:
    """What the rewritten code calls. It removes one guard, and records the others that take effect."""

    def __init__(self) -> None:
        self.removed: str | None = None
        self.effective: set[str] = set()

    def refuses(self, key: str, condition: object) -> bool:
        """Return whether an `if` takes the branch that raises."""
        if not condition:
            return False
        self.effective.add(key)
        return key != self.removed

    def bound(
        self, kept_by_key: dict[str, list[int]], function: Callable, /, *values: object, **options: object
    ) -> object:
        """Return the result of a bound. `kept_by_key` has the values that remain without each guard."""
        result = function(*values, **options)
        if self.removed is not None and self.removed not in kept_by_key:
            return result
        for key, positions in kept_by_key.items():
            kept = [values[position] for position in positions]
            unbounded = kept[0] if len(kept) == 1 else function(*kept, **options)
            if key == self.removed:
                return unbounded
            if (unbounded == result) is not True:  # arrays always count as different
                self.effective.add(key)
        return result


class _Rewriter(ast.NodeTransformer):
    """Replaces each guard by a call of `Switches`, and lists the guards."""

    def __init__(self, file: str) -> None:
        self.guards: list[Guard] = []
        self._file = file
        self._function = "module"
        self._uses = Counter[str]()

    def visit_FunctionDef(self, node: ast.FunctionDef | ast.AsyncFunctionDef) -> ast.AST:
        outer, self._function = self._function, node.name
        self.generic_visit(node)
        self._function = outer
        return node

    visit_AsyncFunctionDef = visit_FunctionDef  # noqa: N815 - the name that `ast` calls

    def visit_If(self, node: ast.If) -> ast.AST:
        condition = ast.unparse(node.test)
        self.generic_visit(node)
        if _raises(node.body):
            node.test = _switch("refuses", [self._add(node, f"if {condition}"), node.test])
        elif _raises(node.orelse):
            key = self._add(node, f"unless {condition}")
            node.test = ast.UnaryOp(ast.Not(), _switch("refuses", [key, ast.UnaryOp(ast.Not(), node.test)]))
        return node

    def visit_Call(self, node: ast.Call) -> ast.AST:
        removals = _removals(node)
        self.generic_visit(node)
        if not removals:
            return node
        keys = [self._add(node, code) for code, _ in removals]
        kept = [ast.Constant(positions) for _, positions in removals]
        call = _switch("bound", [ast.Dict(keys, kept), node.func, *node.args], node.keywords)
        return ast.copy_location(call, node)

    def _add(self, node: ast.If | ast.Call, code: str) -> ast.Constant:
        name = f"{self._function}: {code}"
        self._uses[name] += 1
        if self._uses[name] > 1:
            name += f" ({self._uses[name]})"
        self.guards.append(Guard(self._file, node.lineno, name))
        return ast.Constant(self.guards[-1].key)


def _raises(statements: Sequence[ast.stmt]) -> bool:
    return any(isinstance(statement, ast.Raise) for statement in statements)


def _switch(method: str, arguments: list[ast.expr], keywords: Sequence[ast.keyword] = ()) -> ast.Call:
    function = ast.Attribute(ast.Name("__switches__", ast.Load()), method, ast.Load())
    return ast.Call(function, arguments, list(keywords))


def _removals(call: ast.Call) -> list[tuple[str, tuple[int, ...]]]:
    """Return each way to remove a limit from a call: its description, and the arguments that remain."""
    function = _last_name(call.func)
    if function not in EXTREMES | CLAMPS or len(call.args) < 2:
        return []
    if any(isinstance(value, ast.Starred) for value in call.args):
        return []
    code = ast.unparse(call)
    if function in CLAMPS:
        return [(code, (0,))]
    removals = []
    for limit in call.args:
        kept = tuple(position for position, value in enumerate(call.args) if value is not limit)
        if not all(_is_constant(call.args[position]) for position in kept):
            removals.append((f"{ast.unparse(limit)} in {code}", kept))
    return removals


def _last_name(node: ast.expr) -> str:
    return getattr(node, "id", "") or getattr(node, "attr", "")


def _is_constant(node: ast.expr) -> bool:
    if isinstance(node, ast.UnaryOp):
        return _is_constant(node.operand)
    return isinstance(node, ast.Constant) or _last_name(node).isupper()


def rewrite(source: str, file: str) -> tuple[CodeType, list[Guard]]:
    """Compile source code with switches, which it expects as `__switches__`; list its guards."""
    rewriter = _Rewriter(file)
    tree = ast.fix_missing_locations(rewriter.visit(ast.parse(source)))
    code = compile(tree, Path(file).resolve(), "exec", dont_inherit=True)
    return code, sorted(rewriter.guards)


def install(files: Sequence[str], switches: Switches) -> list[Guard]:
    """Make later imports of some files use the switches, and return their guards."""
    rewritten = {Path(file).resolve(): rewrite(Path(file).read_text("utf-8"), file) for file in files}

    get_usual_code = SourceFileLoader.get_code

    def get_code(loader: SourceFileLoader, name: str) -> CodeType | None:
        found = rewritten.get(Path(loader.path).resolve())
        return get_usual_code(loader, name) if found is None else found[0]

    # Replacing the loader's method keeps the rewritten code out of the bytecode cache.
    SourceFileLoader.get_code = get_code
    builtins.__switches__ = switches
    return [guard for _, guards in rewritten.values() for guard in guards]
