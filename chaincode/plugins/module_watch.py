"""Notices whether a call has changed any value that a plug-in's code can reach in its modules.

A value is a constant, or it can be compared, or it is opaque. Whatever is not known to be one of the first
two is opaque, such as an iterator, and counts as changed after every call.
"""

import datetime
import functools
import gc
import operator
import re
import struct
import sys
import types
import typing
from collections import OrderedDict, defaultdict, deque
from collections.abc import Iterable, Iterator, Mapping
from decimal import Decimal
from itertools import chain
from typing import Any, Final
from zoneinfo import ZoneInfo

import msgspec

from chaincode.api.contract import Contract

_TUPLE_FIELD: Final = type(vars(typing.NamedTuple("Sample", [("field", int)]))["field"])
_CONSTANT: Final = frozenset(
    [
        *(bool, bytes, complex, float, int, range, str, types.NoneType, types.EllipsisType),
        *(types.ModuleType, types.GenericAlias, types.UnionType, typing.TypeVar),
        *(types.GetSetDescriptorType, types.MemberDescriptorType, types.MethodDescriptorType),
        *(types.WrapperDescriptorType, _TUPLE_FIELD),
        *(datetime.date, datetime.datetime, datetime.time, datetime.timedelta, datetime.timezone),
        *(datetime.tzinfo, Decimal, ZoneInfo, re.Pattern, struct.Struct, operator.attrgetter),
        *(operator.itemgetter, msgspec.Meta, msgspec.UnsetType, msgspec.json.Decoder, msgspec.json.Encoder),
    ]
)
_FIXED_CONTAINERS: Final = frozenset(
    [
        *(tuple, frozenset, property, staticmethod, classmethod, functools.partial),
        *(types.MethodType, types.BuiltinMethodType, types.MappingProxyType),
    ]
)
_COMPARABLE: Final = frozenset(
    [
        *(object, dict, list, set, deque, defaultdict, OrderedDict, types.CellType, types.SimpleNamespace),
        *(typing.Generic, *msgspec.Struct.__mro__),
    ]
)
"""Types whose whole state is in the references that they show to the garbage collector."""

_KNOWN: Final = _CONSTANT | _FIXED_CONTAINERS | _COMPARABLE
_BOOKKEEPING: Final = re.compile(r"__\w+__|_abc_impl")
"""The attributes of a class in which Python and its libraries keep caches."""

_BORDER: Final = (None, object())
"""Separates two containers, so that an item that moves from one to the next is noticed."""


class _Owner(str):
    """The name of the module's variable through which a value was reached."""

    __slots__ = ()


class ModuleWatch:
    """Remembers what a contract can reach in its modules."""

    def __init__(self, contract: Contract, modules: Mapping[str, types.ModuleType]) -> None:
        self.is_opaque = False
        self._modules = modules
        self._namespaces = [vars(module) for module in modules.values()]
        self._variable_homes: list[dict[str, Any]] = []
        self._variable_names: list[str] = []
        self._views: list[Iterable[object]] = []
        self._containers: list[object] = []
        self._classes: list[Mapping[str, object]] = []
        self._owner = _Owner("a value")
        self._container_owners: list[str] = []
        self._view_owners: list[str] = []
        self._class_owners: list[str] = []
        self._looked_up: set[str] = set()
        values = [value for namespace in self._namespaces for value in list(namespace.values())]
        self._walk([*contract.callables(), *filter(_is_record_class, values)])
        self._class_views = [each.values() for each in self._classes]
        self._sizes = list(map(len, self._namespaces))
        self._own_state = self._read(self._class_attributes())
        self._whole_state = self._read(self._class_views)

    def is_unchanged(self) -> bool:
        """Tell whether it is certain that nothing has changed."""
        if self.is_opaque or list(map(len, self._namespaces)) != self._sizes:
            return False
        whole_state = self._read(self._class_views)
        if _are_identical(whole_state, self._whole_state):
            return True
        if not _are_identical(self._read(self._class_attributes()), self._own_state):
            return False
        self._whole_state = whole_state
        return True

    def describe_change(self) -> str:
        """Name the value because of which `is_unchanged` is false."""
        if self.is_opaque:
            return f"{self._owner} cannot be compared"
        start = 0
        for owner, state in self._states_by_owner():
            if not _are_identical(state, self._own_state[start : start + len(state)]):
                return f"a call changes {owner}"
            start += len(state)
        return "a call adds or removes a variable"

    def _states_by_owner(self) -> Iterator[tuple[str, list[object]]]:
        """Yield the parts of the state, in the order of `_read`."""
        for owner, container in zip(self._container_owners, self._containers, strict=False):
            yield owner, gc.get_referents(container)
        for home, name in zip(self._variable_homes, self._variable_names, strict=False):
            yield f"{home.get('__name__')}.{name}", [home.get(name)]
        for owner, view in zip(self._view_owners, self._views, strict=False):
            yield owner, list(view)
        for owner, attributes in zip(self._class_owners, self._classes, strict=False):
            yield owner, list(chain(*_own_attributes(attributes)))

    def _read(self, class_views: Iterable[Iterable[object]]) -> list[object]:
        state = gc.get_referents(*self._containers)
        state += map(dict.get, self._variable_homes, self._variable_names)
        state += chain(*self._views, *class_views)
        return state

    def _class_attributes(self) -> Iterator[tuple[str, object]]:
        return chain.from_iterable(map(_own_attributes, self._classes))

    def _walk(self, waiting: list[Any]) -> None:
        names = {
            id(value): f"{module_name}.{name}"
            for module_name, module in self._modules.items()
            for name, value in list(vars(module).items())
        }
        seen = {}
        while waiting and not self.is_opaque:
            value = waiting.pop()
            if type(value) is _Owner:
                self._change_owner(value)
            elif id(value) not in seen and type(value) not in _CONSTANT:
                seen[id(value)] = value
                if id(value) in names:
                    waiting.append(self._owner)  # it returns after all that this variable refers to
                    self._change_owner(_Owner(names[id(value)]))
                waiting += self._watch(value)
        self._change_owner(self._owner)

    def _change_owner(self, owner: _Owner) -> None:
        """Attribute all that has been watched since the last change to the present owner."""
        self._container_owners += [self._owner] * (len(self._containers) - len(self._container_owners))
        self._view_owners += [self._owner] * (len(self._views) - len(self._view_owners))
        self._class_owners += [self._owner] * (len(self._classes) - len(self._class_owners))
        self._owner = owner

    def _watch(self, value: Any) -> Iterable[object]:
        """Watch one value, and return the values that it refers to."""
        kind = type(value)
        if kind.__module__ in ("typing", "typing_extensions") or self._is_from_library(value):
            return ()
        if isinstance(value, type):
            return self._watch_class(value)
        if kind is types.FunctionType:
            return self._watch_function(value)
        if isinstance(value, Contract):
            self._views.append(vars(value).values())
            return [value for name, value in vars(value).items() if name != "functions"]
        if not _is_transparent(kind):
            self.is_opaque = True
            return ()
        parts = [kind, getattr(value, "__dict__", None)]  # first, because Python may only now create the dict
        if isinstance(value, dict):
            base = OrderedDict if isinstance(value, OrderedDict) else dict
            self._views += [base.keys(value), base.values(value), _BORDER]
            parts += dict.keys(value)
        elif kind not in _FIXED_CONTAINERS:
            self._containers += [value, _BORDER]
        return [*parts, *gc.get_referents(value)]

    def _is_from_library(self, value: Any) -> bool:
        """Tell whether a value is a class or a function that another package offers under its own name."""
        if not callable(value):
            return False
        module = getattr(value, "__module__", None)
        if not isinstance(module, str) or module in self._modules:
            return False
        is_native_class = isinstance(value, type) and _is_native(value)
        return (
            is_native_class or getattr(sys.modules.get(module), getattr(value, "__name__", ""), None) is value
        )

    def _watch_class(self, kind: type) -> Iterable[object]:
        self._classes.append(vars(kind))
        defaults = getattr(kind, "__struct_defaults__", ())
        return [
            *kind.__bases__,
            *(
                getattr(default, "factory", default)
                for default in defaults
                if default is not msgspec.NODEFAULT
            ),
            *(value for name, value in vars(kind).items() if _is_behaviour(name, value)),
        ]

    def _watch_function(self, function: types.FunctionType) -> Iterable[object]:
        home = str(function.__globals__.get("__name__"))
        if home.startswith("chaincode.plugins."):  # the guard's own stand-in for a cache
            return [getattr(function, "__wrapped__", None)]
        self._views.append(vars(function).values())
        parts = [
            function.__closure__,
            function.__defaults__,
            function.__kwdefaults__,
            *vars(function).values(),
        ]
        if home in self._modules:
            parts += self._watch_variables(_names_in(function.__code__))
        return parts

    def _watch_variables(self, names: set[str]) -> Iterator[object]:
        """Watch these names in all modules, because code may reach them as attributes or import them."""
        if not names.isdisjoint(["globals", "vars", "__dict__"]):
            names = {name for each in self._namespaces for name in each if not name.startswith("__")}
        for name in names - self._looked_up - {"__wattloom__"}:
            self._looked_up.add(name)
            for namespace in self._namespaces:
                if name in namespace:
                    self._variable_homes.append(namespace)
                    self._variable_names.append(name)
                    yield namespace[name]


def _own_attributes(attributes: Mapping[str, object]) -> Iterator[tuple[str, object]]:
    return (item for item in attributes.items() if not _BOOKKEEPING.fullmatch(item[0]))


def _are_identical(left: list[object], right: list[object]) -> bool:
    return len(left) == len(right) and all(map(operator.is_, left, right))


def _is_record_class(value: object) -> bool:
    """Tell whether a decoder can run this class's code, even if no function names the class."""
    return isinstance(value, type) and (hasattr(value, "__post_init__") or issubclass(value, msgspec.Struct))


def _is_behaviour(name: str, value: object) -> bool:
    """Tell whether a class attribute is a value or a method of the plug-in, and not Python's own."""
    if name.startswith("__annotate"):  # since Python 3.14, a function that refers to the class's whole dict
        return False
    return not _BOOKKEEPING.fullmatch(name) or isinstance(
        value, types.FunctionType | classmethod | staticmethod
    )


def _names_in(code: types.CodeType) -> set[str]:
    """Return every name that some code uses, and its strings, which it may pass to `getattr`."""
    names = set(code.co_names)
    for constant in code.co_consts:
        if isinstance(constant, types.CodeType):
            names |= _names_in(constant)
        elif isinstance(constant, str):
            names.add(constant)
    return names


def _is_native(kind: type) -> bool:
    """Tell whether a class is written in C, so that its instances may have a state that Python cannot see."""
    methods = (types.WrapperDescriptorType, types.MethodDescriptorType)
    has_methods = any(isinstance(each, methods) and each.__objclass__ is kind for each in vars(kind).values())
    return has_methods or kind.__module__ == "builtins"


def _is_transparent(kind: type) -> bool:
    if issubclass(kind, msgspec.Struct) and not kind.__struct_config__.gc:
        return False
    return all(base in _KNOWN or not _is_native(base) for base in kind.__mro__)
