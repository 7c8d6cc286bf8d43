"""The SET_ORDER lint rule, which finds results that depend on the iteration order of a set.

`SetTypes` says which expressions are sets, by their form, their annotations and what was assigned to them.
"""

import ast
from collections.abc import Iterator, Mapping, Sequence, Set
from dataclasses import dataclass

from chaincode.lint.dangers import Code, words
from chaincode.lint.sources import Function, JudgedFile, Scope, Verdict, arguments_of

_SET_TYPES = words("set frozenset Set FrozenSet AbstractSet MutableSet")
_SET_METHODS = words("union intersection difference symmetric_difference copy")
_VIEW_METHODS = words("keys items")
_SET_OPERATORS = (ast.BitOr, ast.BitAnd, ast.BitXor, ast.Sub)


class SetTypes:
    """Infers which expressions in one file are sets, from it and from the modules that it imports."""

    def __init__(self, judged: JudgedFile, imported: Sequence[JudgedFile]) -> None:
        files = [judged, *imported]
        types = _set_types(files)
        constants = {name for file in imported for name in _constant_sets(file, types)}
        self._results = _with_aliases(
            judged, {name for file in files for name in _functions_returning_sets(file, types)}
        )
        self._attributes = constants | {
            name for file in files for name in _attributes_holding_sets(file, types)
        }
        self._classes = {
            node.name: node
            for file in reversed(files)
            for node in file.source.tree.body
            if isinstance(node, ast.ClassDef)
        }
        self._types = types
        self._names: dict[int, set[str]] = {id(scope): _annotated(scope, types) for scope in judged.scopes}
        self._names[id(judged.scopes[0])] |= _with_aliases(judged, constants) & judged.imported_names.keys()
        for scope in judged.scopes:
            self._learn(scope)

    def is_set(self, node: ast.expr, scope: Scope) -> bool:
        """Tell whether an expression of a scope is a set."""
        match node:
            case ast.Set() | ast.SetComp():
                return True
            case ast.Name(id=name):
                binder = scope.binder(name)
                return binder is not None and name in self._names[id(binder)]
            case ast.Attribute(attr=attribute) if attribute in self._attributes:
                declared = self._declared_type(node, scope)
                return declared is None or _means_set(declared, self._types)
            case ast.NamedExpr(value=value):
                return self.is_set(value, scope)
            case ast.IfExp(body=body, orelse=orelse):
                return self.is_set(body, scope) or self.is_set(orelse, scope)
            case ast.BoolOp(values=values):
                return any(self.is_set(value, scope) for value in values)
            case ast.BinOp(left=left, op=op, right=right) if isinstance(op, _SET_OPERATORS):
                return any(self.is_set(side, scope) or _is_view(side) for side in (left, right))
            case ast.Call(func=function):
                return self._makes_set(function, scope)
        return False

    def _declared_type(self, node: ast.Attribute, scope: Scope) -> ast.expr | None:
        """Return the annotation of an argument's field, since two records may use one name for a field."""
        for argument in arguments_of(scope.node) if isinstance(scope.node, Function) else ():
            if argument.annotation and argument.arg == ast.unparse(node.value):
                owner = self._classes.get(ast.unparse(argument.annotation).rpartition(".")[2])
                for field in owner.body if owner else ():
                    if isinstance(field, ast.AnnAssign) and ast.unparse(field.target) == node.attr:
                        return field.annotation
        return None

    def _makes_set(self, function: ast.expr, scope: Scope) -> bool:
        match function:
            case ast.Name(id=name):
                return name in ("set", "frozenset") or name in self._results
            case ast.Attribute(value=value, attr=method):
                return method in self._results or (method in _SET_METHODS and self.is_set(value, scope))
        return False

    def _learn(self, scope: Scope) -> None:
        """Find all names in a scope that are ever assigned a set, repeating until no new name is found."""
        names = self._names[id(scope)]
        known = -1
        while known != len(names):
            known = len(names)
            names.update(name for name, value in _assigned(scope) if self.is_set(value, scope))


def _assigned(scope: Scope) -> Iterator[tuple[str, ast.expr]]:
    for node in scope.nodes:
        match node:
            case ast.Assign(targets=targets, value=value):
                yield from ((target.id, value) for target in targets if isinstance(target, ast.Name))
            case ast.NamedExpr(target=ast.Name(id=name), value=value):
                yield name, value
            case ast.AnnAssign(target=ast.Name(id=name), value=ast.expr() as value):
                yield name, value


def _imported(judged: JudgedFile, modules: Mapping[str, JudgedFile]) -> list[JudgedFile]:
    """Return the linted files that a file imports, directly or through others."""
    found = {judged.source.module: judged}
    waiting = [judged]
    while waiting:
        for name in waiting.pop().imports:
            if name in modules and name not in found:
                found[name] = modules[name]
                waiting.append(modules[name])
    return list(found.values())[1:]


def _with_aliases(judged: JudgedFile, names: Set[str]) -> set[str]:
    """Return names together with those under which a file imports them."""
    return {*names, *(local for local, name in judged.imported_names.items() if name in names)}


def _set_types(files: Sequence[JudgedFile]) -> set[str]:
    """Return the names of the set types, including aliases such as `Labels = set[str]`."""
    types = set(_SET_TYPES)
    for file in reversed(files):
        for name, value in _assigned(file.scopes[0]):
            if isinstance(value, ast.Subscript) and _means_set(value, types):
                types.add(name)
    return _with_aliases(files[0], types)


def _constant_sets(judged: JudgedFile, types: Set[str]) -> Iterator[str]:
    yield from _annotated(judged.scopes[0], types)
    for name, value in _assigned(judged.scopes[0]):
        match value:
            case ast.Set() | ast.SetComp() | ast.Call(func=ast.Name(id="set" | "frozenset")):
                yield name


def _annotated(scope: Scope, types: Set[str]) -> set[str]:
    names = {
        node.target.id
        for node in scope.nodes
        if isinstance(node, ast.AnnAssign)
        and isinstance(node.target, ast.Name)
        and _means_set(node.annotation, types)
    }
    if isinstance(scope.node, Function):
        names |= {a.arg for a in arguments_of(scope.node) if a.annotation and _means_set(a.annotation, types)}
    return names


def _functions_returning_sets(judged: JudgedFile, types: Set[str]) -> Iterator[str]:
    for node in judged.declarations:
        if isinstance(node, ast.FunctionDef) and node.returns is not None and _means_set(node.returns, types):
            yield node.name


def _attributes_holding_sets(judged: JudgedFile, types: Set[str]) -> Iterator[str]:
    for node in judged.declarations:
        match node:
            case ast.ClassDef(body=body):
                yield from _fields(body, types)
            case ast.AnnAssign(target=ast.Attribute(attr=attribute), annotation=annotation):
                if _means_set(annotation, types):
                    yield attribute


def _fields(body: list[ast.stmt], types: Set[str]) -> Iterator[str]:
    for node in body:
        match node:
            case ast.AnnAssign(target=ast.Name(id=name), annotation=annotation) if _means_set(
                annotation, types
            ):
                yield name
            case ast.FunctionDef(name=name, decorator_list=[_, *_], returns=ast.expr() as returns):
                if _means_set(returns, types):
                    yield name


def _means_set(annotation: ast.expr, types: Set[str]) -> bool:
    match annotation:
        case ast.Constant(value=str(text)):
            return _means_set(ast.parse(text, mode="eval").body, types)
        case ast.BinOp(left=left, right=right):
            return _means_set(left, types) or _means_set(right, types)
        case ast.Subscript(value=ast.Name(id="Annotated" | "Final" | "ClassVar" | "Optional"), slice=inner):
            return _means_set(inner.elts[0] if isinstance(inner, ast.Tuple) else inner, types)
        case ast.Subscript(value=value):
            return _means_set(value, types)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name in types
    return False


def _is_view(node: ast.expr) -> bool:
    match node:
        case ast.Call(func=ast.Attribute(attr=method), args=[]):
            return method in _VIEW_METHODS
    return False


_ORDERED_CALLS = words(
    "list tuple iter next enumerate zip map filter dict str repr format deque Counter OrderedDict reduce"
)
_ORDERED_METHODS = words("join extend extendleft fromkeys from_iterable")
_ORDERLESS_CALLS = words("sorted sum len any all set frozenset min max")
_TIES_BY_ORDER = words("sorted min max")


def set_order(judged: JudgedFile, modules: Mapping[str, JudgedFile]) -> Iterator[Verdict]:
    """Find iterations over sets whose result could depend on their order. `modules` are all linted files."""
    types = SetTypes(judged, _imported(judged, modules))
    for scope in judged.scopes:
        finder = _Finder(types, scope, _orderless_comprehensions(scope))
        for node in scope.nodes:
            message = finder.message(node)
            if message:
                yield Verdict(node, Code.SET_ORDER, message)


def _orderless_comprehensions(scope: Scope) -> frozenset[ast.AST]:
    """Return the comprehensions whose order does not matter, such as those passed to `sum` or `sorted`."""
    orderless: list[ast.AST] = [node for node in scope.nodes if isinstance(node, ast.SetComp)]
    for node in scope.nodes:
        match node:
            case ast.Call(func=ast.Name(id=name), args=[comprehension], keywords=[]) if (
                name in _ORDERLESS_CALLS
            ):
                orderless.append(comprehension)
    return frozenset(orderless)


@dataclass(frozen=True, slots=True)
class _Finder:
    types: SetTypes
    scope: Scope
    orderless: frozenset[ast.AST]

    def message(self, node: ast.AST) -> str:
        """Return what is wrong at a node, or the empty string."""
        match node:
            case ast.For(iter=source) | ast.AsyncFor(iter=source) if self.is_set(source):
                return "a loop over a set"
            case ast.ListComp(generators=g) | ast.DictComp(generators=g) | ast.GeneratorExp(generators=g):
                if node not in self.orderless and any(self.is_set(part.iter) for part in g):
                    return "a comprehension over a set"
            case ast.YieldFrom(value=value) | ast.Starred(value=value, ctx=ast.Load()) if self.is_set(value):
                return "a set taken apart"
            case ast.Assign(targets=[ast.Tuple() | ast.List(), *_], value=value) if self.is_set(value):
                return "a set taken apart"
            case ast.FormattedValue(value=value) if self.is_set(value):
                return "a set as text"
            case ast.Call():
                return self._call(node)
        return ""

    def _call(self, call: ast.Call) -> str:
        name = call.func.id if isinstance(call.func, ast.Name) else ""
        method = call.func.attr if isinstance(call.func, ast.Attribute) else ""
        if method == "pop" and isinstance(call.func, ast.Attribute) and self.is_set(call.func.value):
            return "an arbitrary element of a set"
        if not any(map(self.is_set, call.args)):
            return ""
        if name in _ORDERED_CALLS or method in _ORDERED_CALLS:
            return f"{name or method}() of a set"
        if method in _ORDERED_METHODS:
            return f".{method}() of a set"
        if name in _TIES_BY_ORDER and any(keyword.arg == "key" for keyword in call.keywords):
            return f"{name}() of a set by a key, which leaves ties in the set's order"
        return ""

    def is_set(self, node: ast.expr) -> bool:
        """Tell whether the expression is a set, as far as the file shows."""
        return self.types.is_set(node, self.scope)
