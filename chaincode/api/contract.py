"""A contract: named functions, each with one typed argument and one typed result."""

import inspect  # lint-chaincode: allow IMPORT reads names and docstrings of functions, once at import
import re
import typing
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from typing import Any, TypeVar

from chaincode.api.context import VOTER_ROLE, VOTING_FUNCTIONS, Caller, Context
from chaincode.api.errors import Forbidden, InvalidArgument, UnknownFunction, UnreadableArgument, WrongKind
from chaincode.api.private import accept_fields, may_have_fields
from chaincode.api.records import MalformedRecord, Record, decode, encode, json_schema, require_plain
from chaincode.api.versions import NEWEST_RULES, VOTING_KEYS, fields_after

F = TypeVar("F", bound=Callable[..., Record | None])
Hook = TypeVar("Hook", bound=Callable[..., None])
Fallback = TypeVar("Fallback", bound=Callable[[Context, str, bytes], Record | None])


class Kind(StrEnum):
    """How a function may be called."""

    TRANSACTION = "transaction"
    QUERY = "query"
    TIMER = "timer"


@dataclass(frozen=True, slots=True)
class Function:
    """One function of a contract, with its kind, permitted roles, argument type and result type.

    `argument` is `bytes` if the function takes raw arguments. `agents` tells whether a home's agent may call
    it too. `since` is the rules version that added it, and `rules_version` decides which fields it accepts.
    `takes_json` tells whether it has a last parameter `sent_json`, by which it sees the omitted fields.
    """

    name: str
    kind: Kind
    roles: tuple[str, ...]
    argument: type[Record] | type[bytes] | None
    result: Any
    call: Callable[..., Record | None]
    agents: bool = False
    since: int = 1
    rules_version: int = NEWEST_RULES
    takes_json: bool = False

    def run(self, ctx: Context, arguments: bytes) -> Record | None:
        """Check role and arguments, then call; raise `Forbidden` or `InvalidArgument`."""
        argument = self.admit(ctx.caller, arguments)
        if may_have_fields(arguments) and self.kind is not Kind.TIMER:
            accept_fields(ctx, argument)
        if self.takes_json:
            return self.call(ctx, argument, arguments)
        return self.call(ctx) if argument is None else self.call(ctx, argument)

    def admit_caller(self, caller: Caller) -> None:
        """Raise `Forbidden` unless the caller's role and key may call this function."""
        if self.roles:
            caller.require_role(*self.roles)
        if caller.mandate is not None and self.kind is Kind.TRANSACTION and not self.agents:
            raise Forbidden(needed="the home's own key: its agent may only trade")

    def admit(self, caller: Caller, arguments: bytes) -> Record | bytes | None:
        """Run the checks that need no state, and return the argument; raise `Forbidden`/`InvalidArgument`."""
        self.admit_caller(caller)
        if self.argument is None:
            if arguments not in (b"", b"{}"):
                raise InvalidArgument(reason=f"{self.name} takes no arguments")
            return None
        if self.argument is bytes:
            return arguments
        try:
            if self.kind is not Kind.TIMER:  # a timer's argument was written by the ledger itself
                require_plain(arguments)
            argument = decode(arguments, self.argument)
        except MalformedRecord as error:
            raise UnreadableArgument(reason=str(error)) from error
        if self.rules_version < NEWEST_RULES:  # refuse newer fields, as older software did
            for name, version in fields_after(argument, self.rules_version):
                raise UnreadableArgument(
                    reason=f"{name} needs rules {version}, and this ledger has rules {self.rules_version}"
                )
        return argument


def _names(
    names: Sequence[str], expected: str = "uses is a list of the names of contracts, such as ['accounts']"
) -> tuple[str, ...]:
    if isinstance(names, str) or not all(isinstance(name, str) for name in names):
        raise TypeError(expected)
    return tuple(sorted(set(names)))


def _prefixes(history: Sequence[str]) -> tuple[str, ...]:
    expected = "history is a list of the first parts of keys, such as ['asset'] for keys.join('asset', name)"
    prefixes = _names(history, expected)
    if not all(re.fullmatch("[!-.0-~]{1,64}", prefix) for prefix in prefixes):
        raise ValueError(f"{expected}; each has 1 to 64 ASCII characters, without a space or a slash")
    return prefixes


def _roles(history_roles: Sequence[str]) -> tuple[str, ...]:
    return _names(history_roles, "history_roles is a list of roles, such as ['auditor']")


class Contract:
    """A set of functions over one part of the state, installed under a name.

    Functions are plain: `(ctx)` or `(ctx, record)`, registered by decorator. Hooks run inside the transaction
    and may refuse it: `before(ctx, function)`, `after(ctx, function, result)`; `unknown(ctx, function,
    arguments)` takes calls of functions that the contract does not have.

    A plug-in that a ledger has taken in never changes: new rules are its `next_version`, and the old one
    still executes the older blocks. Wattloom's own contracts change by `chaincode.api.versions`.

    `uses` names the other contracts that a plug-in enters with `ctx.within`, or changes in any other way.
    The functions of `chaincode.accounts.payments` need no entry.

    `history` names the first parts of the keys whose history a plug-in's queries can read. Members with one
    of the `history_roles` can also read it without a query; an empty list admits every member.
    """

    is_plugin = False
    """Whether this is a member's contract inside the ledger's guard; see `chaincode.plugins`."""

    def __init__(
        self,
        name: str,
        *,
        summary: str,
        version: int = 1,
        uses: Sequence[str] = (),
        history: Sequence[str] = (),
        history_roles: Sequence[str] = ("auditor",),
    ) -> None:
        self.name = name
        self.uses = _names(uses)
        self.history = _prefixes(history)
        self.history_roles = _roles(history_roles)
        self.summary = summary
        self.version = version
        self.functions: dict[str, Function] = {}
        self._before: list[Callable[[Context, str], None]] = []
        self._after: list[Callable[[Context, str, Record | None], None]] = []
        self._unknown: Callable[[Context, str, bytes], Record | None] | None = None

    def next_version(
        self,
        *,
        uses: Sequence[str] | None = None,
        history: Sequence[str] | None = None,
        history_roles: Sequence[str] | None = None,
    ) -> "Contract":
        """Return a copy with the next version; functions registered in it replace those of the same name.

        It keeps each declaration of this version that is not given.
        """
        copy = self._copy(self.version + 1, dict(self.functions))
        if uses is not None:
            copy.uses = _names(uses)
        if history is not None:
            copy.history = _prefixes(history)
        if history_roles is not None:
            copy.history_roles = _roles(history_roles)
        return copy

    def under(self, rules_version: int) -> "Contract":
        """Return this contract as it was in an earlier rules version, without later functions and fields."""
        functions = {
            name: replace(function, rules_version=rules_version)
            for name, function in self.functions.items()
            if function.since <= rules_version
        }
        for name, function in functions.items():
            if rules_version < VOTING_KEYS and f"{self.name}:{name}" in VOTING_FUNCTIONS:
                roles = tuple(role for role in function.roles if role != VOTER_ROLE)
                functions[name] = replace(function, roles=roles)
        return self._copy(self.version, functions)

    def _copy(self, version: int, functions: dict[str, Function]) -> "Contract":
        copy = Contract(self.name, summary=self.summary, version=version, uses=self.uses)
        copy.history = self.history
        copy.history_roles = self.history_roles
        copy.functions = functions
        copy._before = list(self._before)
        copy._after = list(self._after)
        copy._unknown = self._unknown
        return copy

    def transaction(
        self, *, roles: Sequence[str] = (), agents: bool = False, since: int = 1
    ) -> Callable[[F], F]:
        """Register a function that may write; without roles any member may call it.

        With `agents` a home's agent may call it too; the function then keeps to its `Mandate`.
        `since` is the version of Wattloom's rules that added it; plug-ins use `next_version` instead.
        """
        return self._register(Kind.TRANSACTION, roles, agents=agents, since=since)

    def query(self, *, roles: Sequence[str] = (), since: int = 1) -> Callable[[F], F]:
        """Register a read-only function. One node evaluates it, and the call never enters a block."""
        return self._register(Kind.QUERY, roles, since=since)

    def timer(self, call: F, *, since: int = 1) -> F:
        """Register a function that only the ledger itself calls, when `ctx.schedule` has asked for it."""
        return self._register(Kind.TIMER, (), since=since)(call)

    def before(self, hook: Hook) -> Hook:
        """Register a hook that runs before every function of the contract."""
        self._before.append(hook)
        return hook

    def after(self, hook: Hook) -> Hook:
        """Register a hook that runs after every function of the contract."""
        self._after.append(hook)
        return hook

    def unknown(self, fallback: Fallback) -> Fallback:
        """Register a fallback for calls of functions that the contract does not have."""
        self._unknown = fallback
        return fallback

    def callables(self) -> list[Callable[..., object]]:
        """Return the Python functions behind all functions and hooks."""
        fallbacks = [] if self._unknown is None else [self._unknown]
        return [
            *(function.call for function in self.functions.values()),
            *self._before,
            *self._after,
            *fallbacks,
        ]

    def invoke(self, ctx: Context, name: str, arguments: bytes, *, kind: Kind) -> bytes:
        """Run one function with its hooks and return the canonical JSON of its result.

        Raises
        ------
        UnknownFunction, WrongKind, Forbidden, InvalidArgument : see `errors`
        ChaincodeError : the function's own refusals
        """
        result = self.run(ctx, name, arguments, kind=kind)
        return b"{}" if result is None else encode(result)

    def run(self, ctx: Context, name: str, arguments: bytes, *, kind: Kind) -> Record | None:
        """Run one function with its hooks, and return its result as a record."""
        function = self.find(name, kind=kind)
        for before in self._before:
            before(ctx, name)
        result = function.run(ctx, arguments)
        for after in self._after:
            after(ctx, name, result)
        return result

    def find(self, name: str, *, kind: Kind) -> Function:
        """Return the function of a call; the `unknown` fallback is called as a transaction.

        Raises
        ------
        UnknownFunction, WrongKind : see `errors`
        """
        function = self.functions.get(name) or self._fallback(name)
        if function is None:
            raise UnknownFunction(function=f"{self.name}:{name}")
        if function.kind is not kind:
            raise WrongKind(function=f"{self.name}:{name}", kind=function.kind.value)
        return function

    def _fallback(self, name: str) -> Function | None:
        unknown = self._unknown
        if unknown is None:
            return None
        return Function(
            name=name,
            kind=Kind.TRANSACTION,
            roles=(),
            argument=bytes,
            result=Record,
            call=lambda ctx, arguments: unknown(ctx, name, arguments),
        )

    def metadata(self) -> dict[str, Any]:
        """Describe every function with the JSON schemas of its argument and result."""
        functions = [self.functions[name] for name in sorted(self.functions)]
        kinds = [kind for f in functions for kind in (f.argument, f.result) if kind is not None]
        schemas, definitions = json_schema(kinds)
        following = iter(schemas)
        described = [
            {
                "name": f"{self.name}:{f.name}",
                "kind": f.kind.value,
                "roles": list(f.roles),
                "summary": (inspect.getdoc(f.call) or "").partition("\n")[0],
                "argument": next(following) if f.argument is not None else None,
                "result": next(following) if f.result is not None else None,
            }
            for f in functions
        ]
        found = {"contract": self.name, "summary": self.summary, "functions": described, "$defs": definitions}
        if self.history:  # only then, because a plug-in's digest covers its metadata
            return found | {"history": {"prefixes": list(self.history), "roles": list(self.history_roles)}}
        return found

    def _register(
        self, kind: Kind, roles: Sequence[str], *, agents: bool = False, since: int
    ) -> Callable[[F], F]:
        def register(call: F) -> F:
            hints = typing.get_type_hints(call)
            parameters = list(inspect.signature(call).parameters)[1:]
            argument = hints[parameters[0]] if parameters else None
            result = hints.get("return")
            self.functions[call.__name__] = Function(
                name=call.__name__,
                kind=kind,
                roles=tuple(roles),
                argument=argument,
                result=None if result is type(None) else result,
                call=call,
                agents=agents,
                since=since,
                takes_json=parameters[1:] == ["sent_json"],
            )
            return call

        return register
