"""Lint rules for imports, names that reach outside the ledger, floats and module-level state.

Imports are checked against an allow-list. They also show which modules of `identity` a file uses.
"""

import ast
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from chaincode.lint.dangers import (
    CLOCK_METHODS,
    DANGEROUS_MODULES,
    EXACT_MATH,
    FLOAT_METHODS,
    FORBIDDEN_ATTRIBUTES,
    FORBIDDEN_BUILTINS,
    FORBIDDEN_USES,
    STANDARD,
    THIRD_PARTY,
    Code,
    words,
)
from chaincode.lint.sources import (
    CHAINCODE,
    Function,
    JudgedFile,
    Scope,
    Source,
    Verdict,
    is_outside,
    module_file,
)

CHAINCODE_PACKAGE = "chaincode"
IDENTITY_PACKAGE = "identity"
SHARED = (CHAINCODE_PACKAGE, IDENTITY_PACKAGE, "wattloom.errors", "wattloom.DAY_S")
"""Our own modules and names that chaincode may import."""


@dataclass(frozen=True, slots=True)
class Imported:
    """One imported name; `module.name` may be a module itself."""

    node: ast.AST
    module: str
    name: str = ""

    @property
    def full(self) -> str:
        """The name with its module."""
        return f"{self.module}.{self.name}" if self.name else self.module


def imported(source: Source) -> Iterator[Imported]:
    """Yield everything that a file imports, relative imports made absolute."""
    for node in ast.walk(source.tree):
        if isinstance(node, ast.Import):
            yield from (Imported(node, name.name) for name in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = _absolute(node, source.package)
            yield from (Imported(node, module, name.name) for name in node.names)


@dataclass(frozen=True, slots=True)
class ImportRule:
    """The lint rule for imports; `own` holds the modules checked in this run, which may import each other."""

    own: frozenset[str]
    third_party: frozenset[str] = THIRD_PARTY

    @classmethod
    def over(cls, sources: Iterable[Source]) -> "ImportRule":
        """Return the rule for a set of files that may import each other."""
        return cls(own=frozenset(source.module for source in sources))

    def __call__(self, judged: JudgedFile) -> Iterator[Verdict]:
        """Find imports that the allow-list does not name."""
        for one in imported(judged.source):
            if one.name == "*":
                yield Verdict(one.node, Code.IMPORT, f"everything from {one.module}")
                continue
            code = self._code(one)
            if code is not None:
                yield Verdict(one.node, code, f"the import of {one.full}")

    def _code(self, one: Imported) -> Code | None:
        root = one.module.partition(".")[0]
        if _is_tool(one.module) or _is_tool(one.full):
            return Code.IMPORT
        if self._is_own(one) or any(_is_within(one.full, shared) for shared in SHARED):
            return None
        if root in STANDARD or root in self.third_party:
            return None
        return DANGEROUS_MODULES.get(root, Code.IMPORT)

    def _is_own(self, one: Imported) -> bool:
        return one.module in self.own or one.full in self.own


def imported_verifiers(sources: Iterable[Source]) -> set[Path]:
    """Return the files of `identity` that the sources import directly, including `__init__.py` files."""
    return {path for source in sources for one in imported(source) for path in _identity_files(one)}


def _identity_files(one: Imported) -> Iterator[Path]:
    if _is_within(one.full, IDENTITY_PACKAGE):
        parts = one.full.split(".")
        modules = (".".join(parts[:length]) for length in range(1, len(parts) + 1))
        yield from (path for path in map(module_file, modules) if path is not None)


def _is_within(module: str, package: str) -> bool:
    return module == package or module.startswith(package + ".")


def _is_tool(module: str) -> bool:
    path = module_file(module) if _is_within(module, CHAINCODE_PACKAGE) else None
    return path is not None and is_outside(path)


def _absolute(node: ast.ImportFrom, package: str) -> str:
    if not node.level:
        return node.module or ""
    parts = package.split(".")
    base = parts[: len(parts) - node.level + 1]
    return ".".join([*base, node.module] if node.module else base)


def uses(judged: JudgedFile) -> Iterator[Verdict]:
    """Find uses of names that are refused inside modules that are allowed, under whatever alias."""
    has_dates = any(name.partition(".")[0] == "datetime" for name in judged.aliases.values())
    for node in judged.nodes:
        if not isinstance(node, ast.Attribute | ast.Name) or not isinstance(node.ctx, ast.Load):
            continue
        name = judged.dotted(node)
        if name in FORBIDDEN_USES:
            yield Verdict(node, FORBIDDEN_USES[name], name)
        elif has_dates and isinstance(node, ast.Attribute) and node.attr in CLOCK_METHODS:
            yield Verdict(node, Code.CLOCK, f".{node.attr} of a date")


def builtin_uses(judged: JudgedFile) -> Iterator[Verdict]:
    """Find refused built-in names and attributes, and locale-dependent formats."""
    for node in judged.nodes:
        match node:
            case ast.Name(id=name, ctx=ast.Load()) if name in FORBIDDEN_BUILTINS:
                yield Verdict(node, FORBIDDEN_BUILTINS[name], f"the built-in {name}")
            case ast.Attribute(attr=name, ctx=ast.Load()) if name in FORBIDDEN_ATTRIBUTES:
                yield Verdict(node, FORBIDDEN_ATTRIBUTES[name], f"the attribute {name}")
            case ast.FormattedValue(format_spec=ast.JoinedStr(values=[*_, ast.Constant(value=str(spec))])):
                if spec.endswith("n"):
                    yield Verdict(node, Code.LOCALE, "a number formatted by locale")


def other_contracts(judged: JudgedFile) -> Iterator[Verdict]:
    """Find a plug-in's uses of `ctx.within`, for its reviewers."""
    if judged.source.path.is_relative_to(CHAINCODE):
        return
    for node in judged.nodes:
        match node:
            case ast.Call(func=ast.Attribute(attr="within")) if len(node.args) + len(node.keywords) == 1:
                yield Verdict(node, Code.RIGHTS, ast.unparse(node))


def recursion(judged: JudgedFile) -> Iterator[Verdict]:
    """Find functions that call themselves."""
    for scope in judged.scopes:
        own = scope.node.name if isinstance(scope.node, ast.FunctionDef) else None
        for node in scope.nodes:
            match node:
                case ast.Call(
                    func=ast.Name(id=name) | ast.Attribute(value=ast.Name(id="self" | "cls"), attr=name)
                ) if name == own:
                    yield Verdict(node, Code.RECURSION, f"{name} calls itself")


_FLOAT_SPECS = ("e", "E", "f", "F", "g", "G", "%")
_STRUCT_FLOATS = frozenset("efd")
_STRUCT_CALLS = frozenset({"pack", "pack_into", "unpack", "unpack_from", "iter_unpack", "calcsize", "Struct"})


def floats(judged: JudgedFile) -> Iterator[Verdict]:
    """Find float literals, true divisions, negative powers, inexact math, and float formats."""
    for node in judged.nodes:
        message = _float_operation(node) or (_float_call(node, judged) if isinstance(node, ast.Call) else "")
        if isinstance(node, ast.Attribute | ast.Name) and isinstance(node.ctx, ast.Load):
            message = _inexact_math(judged.dotted(node))
        if message:
            yield Verdict(node, Code.FLOAT, message)


def _float_operation(node: ast.AST) -> str:
    match node:
        case ast.Constant(value=float() | complex()):
            return f"the literal {node.value!r}"
        case ast.BinOp(op=ast.Div()) | ast.AugAssign(op=ast.Div()):
            return "true division"
        case ast.BinOp(op=ast.Pow(), right=ast.UnaryOp(op=ast.USub(), operand=ast.Constant())):
            return "a negative power"
        case ast.AugAssign(op=ast.Pow(), value=ast.UnaryOp(op=ast.USub(), operand=ast.Constant())):
            return "a negative power"
        case ast.FormattedValue(format_spec=ast.JoinedStr() as spec) if _literal_text(spec).endswith(
            _FLOAT_SPECS
        ):
            return "a float's format"
    return ""


def _float_call(node: ast.Call, judged: JudgedFile) -> str:
    name = judged.dotted(node.func)
    module, _, function = name.rpartition(".")
    if (
        module == "struct"
        and function in _STRUCT_CALLS
        and node.args
        and _STRUCT_FLOATS & {*_literal_text(node.args[0])}
    ):
        return "a packed float"
    match node:
        case ast.Call(func=ast.Name(id="pow"), args=[_, ast.UnaryOp(op=ast.USub())]):
            return "a negative power"
        case ast.Call(func=ast.Attribute(attr=attribute)) if attribute in FLOAT_METHODS:
            return f".{attribute}()"
    return ""


def _inexact_math(name: str) -> str:
    module, _, function = name.rpartition(".")
    return name if module == "math" and function not in EXACT_MATH else ""


def _literal_text(node: ast.expr) -> str:
    """Return the literal parts of a string."""
    parts = node.values if isinstance(node, ast.JoinedStr) else [node]
    return "".join(
        part.value for part in parts if isinstance(part, ast.Constant) and isinstance(part.value, str)
    )


_MUTATORS = words(
    "add append appendleft clear discard extend insert pop popitem popleft remove reverse "
    "setdefault sort update"
)
_MUTABLE_CALLS = words("list dict set bytearray defaultdict OrderedDict deque Counter")


def module_state(judged: JudgedFile) -> Iterator[Verdict]:
    """Find `global` statements, functions that modify module-level values, and mutable default arguments."""
    mutable = _mutable_names(judged.scopes[0])
    for scope in judged.scopes:
        for node in scope.nodes:
            if isinstance(node, Function) and any(map(_is_mutable, _defaults(node))):
                yield Verdict(node, Code.GLOBAL, "a mutable default lives from call to call")
        if isinstance(scope.node, Function):
            for node in scope.nodes:
                message = _module_write(node, scope, mutable)
                if message:
                    yield Verdict(node, Code.GLOBAL, message)


def _module_write(node: ast.AST, scope: Scope, mutable: frozenset[str]) -> str:
    match node:
        case ast.Global(names=names):
            return f"global {', '.join(names)}"
        case ast.Attribute(ctx=ast.Store() | ast.Del()) | ast.Subscript(ctx=ast.Store() | ast.Del()):
            name = _base_name(node)
            if _is_modules(name, scope):
                return f"a function writes into the module's {name}"
        case ast.Call(func=ast.Attribute(attr=method, value=value)) if method in _MUTATORS:
            name = _base_name(value)
            if name in mutable and _is_modules(name, scope):
                return f"a function changes the module's {name}"
    return ""


def _is_modules(name: str, scope: Scope) -> bool:
    binder = scope.binder(name)
    return binder is not None and isinstance(binder.node, ast.Module)


def _base_name(node: ast.expr) -> str:
    while isinstance(node, ast.Attribute | ast.Subscript):
        node = node.value
    return node.id if isinstance(node, ast.Name) else ""


def _mutable_names(module: Scope) -> frozenset[str]:
    names: list[str] = []
    for node in module.nodes:
        if isinstance(node, ast.Assign) and _is_mutable(node.value):
            names += [target.id for target in node.targets if isinstance(target, ast.Name)]
        elif (
            isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name) and _is_mutable(node.value)
        ):
            names.append(node.target.id)
    return frozenset(names)


def _is_mutable(node: ast.expr | None) -> bool:
    if isinstance(node, ast.Call):
        name = node.func.attr if isinstance(node.func, ast.Attribute) else _base_name(node.func)
        return name in _MUTABLE_CALLS
    return isinstance(node, ast.List | ast.Dict | ast.Set | ast.ListComp | ast.DictComp | ast.SetComp)


def _defaults(function: Function) -> list[ast.expr | None]:
    return [*function.args.defaults, *function.args.kw_defaults]
