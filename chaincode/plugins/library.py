"""Counts and checks a plug-in's calls of code that is not rewritten: Python's library and other contracts."""

import bisect
import collections
import copy
import functools
import hashlib
import heapq
import itertools
import math
from collections.abc import Callable, Iterator
from functools import partial
from operator import itemgetter
from types import BuiltinMethodType, FunctionType, MethodType
from typing import Any, Final

import msgspec

from chaincode.api.context import Context
from chaincode.api.records import Int64Array, Record, encode
from chaincode.plugins.budget import CURRENT, Budget, steps_for
from chaincode.plugins.set_order import SETS, ordered, printable, replace_sets

CALL_STEPS: Final = 3
LIBRARY_STEPS: Final = 6
CONTRACT_STEPS: Final = 200
"""The flat price of a call into another contract. It does not depend on how a built-in one is written."""

Function = Callable[..., Any]


def callee(function: Any) -> Any:
    """Count a call, and return what to call: the function itself, or a stand-in that counts its work."""
    budget = CURRENT.get()
    if budget is None:
        return function
    budget.spend(CALL_STEPS)
    stand_in = _STAND_INS.get(id(function))
    if stand_in is None:
        kind = type(function)
        if kind is FunctionType:
            if _is_built_in(function.__module__) or function in budget.other_plugins:
                return partial(_call_contract, budget, function)
        elif kind is BuiltinMethodType or kind is MethodType:
            name = getattr(function, "__name__", "")
            if name in _METHODS and _is_library_method(function):
                stand_in = _METHODS[name]
    if stand_in is None:
        return function
    budget.spend(LIBRARY_STEPS)
    return partial(stand_in, budget, function)


def items(iterable: Any) -> Any:
    """Prepare an iterable for code that has no counters: order a set, and count the items."""
    budget = CURRENT.get()
    if budget is None:
        return iterable
    if isinstance(iterable, range | Iterator):
        return map(_counted, iterable)
    budget.spend(1 + steps_for(iterable))
    return ordered(iterable)


def _counted(item: object) -> object:
    budget = CURRENT.get()
    if budget is not None:
        budget.spend(1)
    return item


@functools.cache
def _is_built_in(module: str | None) -> bool:
    return str(module).startswith("chaincode.") and not str(module).startswith("chaincode.api.")


def _is_library_method(method: Any) -> bool:
    if type(method) is MethodType:
        return bool(method.__module__ == "collections")
    owner = method.__self__
    return issubclass(owner if isinstance(owner, type) else type(owner), _CONTAINERS)


def _call_contract(budget: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    """Call another contract's function, after checking the ranges that a transaction would have to keep."""
    arguments = [*args, *options.values()]
    if not any(isinstance(argument, Context) for argument in arguments):
        return function(*args, **options)
    budget.spend(CONTRACT_STEPS)
    for argument in arguments:
        if isinstance(argument, Record):
            budget.require_readable("argument", encode(argument), type(argument))
    was_in_built_in = budget.in_built_in
    budget.in_built_in = _is_built_in(function.__module__)
    try:
        return function(*args, **options)
    finally:
        budget.in_built_in = was_in_built_in


def _iterates_first(_: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    if function in (enumerate, collections.deque) and "iterable" in options:
        options["iterable"] = items(options["iterable"])
    return function(*map(items, args[:1]), *args[1:], **options)


def _iterates_second(_: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    return function(*args[:1], *map(items, args[1:2]), *args[2:], **options)


def _iterates_all(_: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    return function(*map(items, args), **options)


def _orders(_: Budget, function: Function, value: Any, /, *args: Any) -> Any:
    return function(ordered(value), *args)


def _serialises(_: Budget, function: Function, value: Any, /, **options: Any) -> Any:
    return function(replace_sets(value, _as_list), **options)


def _as_list(members: Any) -> object:
    return replace_sets(list(ordered(members)), _as_list)


def _deep_copy(budget: Budget, function: Function, value: Any, /, memo: Any = None) -> Any:
    replace_sets(
        value, lambda members: budget.spend(len(members)), enters=lambda part: isinstance(part, Record)
    )
    return function(value, memo)


def _intersects(budget: Budget, method: Any, /, *others: Any) -> Any:
    budget.spend(min(map(steps_for, (method.__self__, *others))))
    return method(*(other if isinstance(other, SETS) else items(other) for other in others))


def _best(budget: Budget, function: Function, /, n: int, iterable: Any, key: Any = None) -> Any:
    return _sorted(budget, sorted, iterable, key=key, reverse=function is heapq.nlargest)[: max(n, 0)]


def _map(_: Budget, function: Function, mapped: Function, /, *iterables: Any) -> Any:
    return function(callee(mapped), *map(items, iterables))


def _flatten(_: Budget, function: Function, iterables: Any, /) -> Any:
    return function(map(items, items(iterables)))


def _extreme(_: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    if len(args) == 1:
        return function(items(args[0]), **options)
    return function(*args, **options)


def _sorted(budget: Budget, _: Function, values: Any, /, *, key: Any = None, reverse: bool = False) -> Any:
    """Sort so that a plug-in's own comparison runs equally often in every version of Python."""
    pairs = [(value if key is None else key(value), value) for value in items(values)]
    budget.spend(2 * len(pairs))
    if all(type(sort_key) in (int, str, bytes) for sort_key, _value in pairs):
        return [value for _key, value in sorted(pairs, key=itemgetter(0), reverse=reverse)]
    direction = -1 if reverse else 1
    done: list[tuple[Any, Any]] = []
    for pair in pairs[::direction]:
        budget.spend(4 + len(done) // 2_048)
        bisect.insort(done, pair, key=itemgetter(0))
    return [value for _key, value in done[::direction]]


def _sort_in_place(budget: Budget, method: Any, /, **options: Any) -> None:
    method.__self__[:] = _sorted(budget, sorted, method.__self__, **options)


def _pop(budget: Budget, method: Any, /, *args: Any, **options: Any) -> Any:
    members = method.__self__
    if not isinstance(members, set) or not members or args:
        return method(*args, **options)
    if set(map(type, members)) in ({str}, {int}) and not budget.is_import:
        budget.spend(len(members) // 16)
        first = min(members)
    else:
        first = next(iter(ordered(members)))
    members.remove(first)
    return first


def _scans_itself(budget: Budget, method: Any, /, *args: Any, **options: Any) -> Any:
    budget.spend(steps_for(method.__self__))
    return method(*args, **options)


def _remove(budget: Budget, method: Any, member: object, /) -> None:
    if not isinstance(method.__self__, set):
        budget.spend(steps_for(method.__self__))
    method(member)


def _joins(budget: Budget, method: Function, /, *iterables: Any) -> Any:
    joined = method(*map(items, iterables))
    budget.spend(steps_for(joined))
    return joined


def _prints(budget: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    text = function(*map(printable, args), **{name: printable(value) for name, value in options.items()})
    budget.spend(steps_for(text))
    return text


def _copies(budget: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    budget.spend(sum(map(steps_for, args)))
    result = function(*args, **options)
    budget.spend(steps_for(result))
    return result


def _cache(_: Budget, function: Function, /, *args: Any, **options: Any) -> Any:
    """Stand in for `cache` and `lru_cache`, with or without options."""
    if args and callable(args[0]):
        return _cached_for_one_call(function, args[0])
    return partial(_cached_for_one_call, function(*args, **options))


def _cached_for_one_call(decorate: Function, function: Function) -> Function:
    """Give each call an empty cache. Otherwise a node would count more steps after a restart."""
    shared = decorate(function)

    def current() -> Any:
        budget = CURRENT.get()
        if budget is None:
            return shared
        if shared not in budget.caches:
            budget.caches[shared] = decorate(function)
        return budget.caches[shared]

    @functools.wraps(function)
    def cached(*args: Any, **options: Any) -> Any:
        return current()(*args, **options)

    vars(cached).update(
        cache_clear=lambda: current().cache_clear(),
        cache_info=lambda: current().cache_info(),
        cache_parameters=shared.cache_parameters,
    )
    return cached


def _named(module: object, names: str) -> list[object]:
    return [getattr(module, name) for name in names.split()]


_FUNCTIONS: Final[dict[Function, list[Any]]] = {
    _iterates_first: [
        *(all, any, bytearray, bytes, dict, enumerate, frozenset, list, set, sum, tuple),
        *(Int64Array, math.prod, getattr(itertools, "batched", list)),
        *_named(collections, "Counter OrderedDict deque"),
        *_named(itertools, "accumulate combinations combinations_with_replacement cycle groupby"),
        *_named(itertools, "islice pairwise permutations tee"),
    ],
    _iterates_second: [
        *(filter, functools.reduce, collections.defaultdict, str.join),
        *_named(itertools, "dropwhile filterfalse starmap takewhile"),
    ],
    _iterates_all: [zip, heapq.merge, *_named(itertools, "chain compress product zip_longest")],
    _map: [map],
    _orders: [iter],
    _best: [heapq.nlargest, heapq.nsmallest],
    _serialises: [msgspec.json.encode, msgspec.msgpack.encode, msgspec.to_builtins],
    _deep_copy: [copy.deepcopy],
    _extreme: [min, max],
    _sorted: [sorted],
    _prints: [ascii, format, repr, str],
    _copies: [copy.copy, divmod, encode, hashlib.sha256, heapq.heapify, pow],
    _cache: [functools.cache, functools.lru_cache],
}
_STAND_INS: Final = {id(function): stand_in for stand_in, group in _FUNCTIONS.items() for function in group}

_CONTAINERS: Final = (*SETS, bytearray, bytes, collections.deque, dict, itertools.chain, list, str, tuple)
_METHODS: Final[dict[str, Function]] = {
    **dict.fromkeys(["extend", "extendleft", "subtract", "update"], _iterates_all),
    **dict.fromkeys(["difference", "join", "union"], _joins),
    **dict.fromkeys(["copy", "count", "find", "index", "insert", "most_common", "reverse"], _scans_itself),
    **dict.fromkeys(["decode", "encode", "hex", "lower", "replace", "split", "upper"], _scans_itself),
    "format": _prints,
    "from_iterable": _flatten,
    "fromkeys": _iterates_first,
    "intersection": _intersects,
    "pop": _pop,
    "remove": _remove,
    "sort": _sort_in_place,
}
