"""Gives each call of a plug-in the same surroundings on every node: UTC, and modules as they were loaded.

The calls share one copy of the modules until a call changes something in it. The next call gets a new copy.
"""

import decimal
import os
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from types import ModuleType
from typing import Final, NamedTuple, TypeVar
from weakref import WeakSet

from chaincode.api.contract import Contract
from chaincode.api.errors import ChaincodeError
from chaincode.lint.dangers import STANDARD
from chaincode.plugins.blueprint import Blueprint, Modules, NotCopyable, blueprint_of, restore_modules
from chaincode.plugins.loading import IMPORTED_BY_NODE, modules_of, source_of
from chaincode.plugins.module_watch import ModuleWatch

T = TypeVar("T")

LOCK: Final = threading.RLock()
"""Held while a plug-in runs, because the time zone and `sys.modules` belong to the whole process."""

_WITHOUT_LOCAL_TIME: Final = (STANDARD - {"datetime"}) | {"chaincode", "identity", "msgspec"}
_changed_by_calls: Final[WeakSet[ModuleType]] = WeakSet()


class _Copy(NamedTuple):
    contract: Contract
    modules: Modules
    watch: ModuleWatch
    decimal_context: decimal.Context
    """The precision and rounding that loading the modules has set. Python keeps them for each thread."""


class Isolation:
    """Runs the calls of one plug-in; `others` are all plug-ins of its ledger, which it may import.

    A test or a user's program has imported the modules itself, and may have patched them. Its calls therefore
    use the original modules until a call changes them. A worker has only the `blueprint`.
    """

    def __init__(
        self, contract: Contract, others: Iterable[Contract], blueprint: Blueprint | None = None
    ) -> None:
        self._contract = contract
        self._blueprint = blueprint
        self._copy: _Copy | None = None
        self._original_watch: ModuleWatch | None = None
        self._originals: dict[str, ModuleType] = {}
        self._known: dict[str, ModuleType] = {}
        self._sees_local_time = True
        self._is_prepared = False
        self._was_loaded = False
        self._is_imported_by_user = False
        self.obstacle = ""
        """Why the modules cannot be loaded again, once that is known. All calls then use the originals."""
        self.reload_reason = ""
        """A sentence for the author about the first value that has made the modules load again."""
        if blueprint is None:
            with LOCK:  # otherwise another thread's copy could stand in `sys.modules`
                modules = [
                    module for module in IMPORTED_BY_NODE if sys.modules.get(module.__name__) is module
                ]
                modules += [module for other in others for module in modules_of(other)]
                self._known = _with_packages(modules)

    def blueprint(self) -> Blueprint | None:
        """Return what another process needs to load the plug-in, or None if there is an `obstacle`."""
        if not self._was_loaded:
            with LOCK:
                self._prepare()
                self._current_copy()
            self._was_loaded = True
        return None if self.obstacle else self._blueprint

    def run(self, call: Callable[[Contract], T]) -> T:
        """Call a function with the contract, in modules that no earlier call has changed."""
        with LOCK:
            self._prepare()
            if not self._sees_local_time:
                return self._run(call)
            with _in_utc():
                return self._run(call)

    def _prepare(self) -> None:
        if self._is_prepared:
            return
        self._is_prepared = True
        try:
            self._blueprint = self._blueprint or blueprint_of(self._contract, self._known)
        except NotCopyable as error:
            self.obstacle = str(error)
            return
        modules = self._blueprint.modules
        self._originals = {name: self._known[name] for name in modules if name in self._known}
        holder = self._originals.get(next(iter(modules)))
        self._is_imported_by_user = holder is not None and holder not in IMPORTED_BY_NODE
        imported = {name.partition(".")[0] for module in modules.values() for name in module.imports}
        own = {name.partition(".")[0] for name in modules}
        self._sees_local_time = not imported <= _WITHOUT_LOCAL_TIME | own

    def _run(self, call: Callable[[Contract], T]) -> T:
        if self._is_imported_by_user and (watch := self._watch_originals()):
            try:
                with decimal.localcontext():
                    return call(self._contract)
            finally:
                if not watch.is_unchanged():
                    self._note_reload(watch)
                    _changed_by_calls.update(filter(source_of, self._originals.values()))
        copy = self._current_copy()
        return call(self._contract) if copy is None else self._run_in(copy, call)

    def _watch_originals(self) -> ModuleWatch | None:
        """Return a watch of the original modules as they are now, or None if a call must not use them."""
        if not _changed_by_calls.isdisjoint(self._originals.values()):
            return None
        watch = self._original_watch
        if watch is None or not (watch.is_opaque or watch.is_unchanged()):
            watch = self._original_watch = ModuleWatch(self._contract, self._originals)
        return None if watch.is_opaque else watch

    def _current_copy(self) -> _Copy | None:
        if self._copy is None and self._blueprint is not None and not self.obstacle:
            try:
                with _in_utc(), decimal.localcontext(decimal.Context()):
                    contract, modules = self._blueprint.load()
                    decimal_context = decimal.getcontext()
            except NotCopyable as error:
                self.obstacle = str(error)
            else:
                self._copy = _Copy(contract, modules, ModuleWatch(contract, modules), decimal_context)
                if self._copy.watch.is_opaque:
                    self._note_reload(self._copy.watch)
        return self._copy

    def _note_reload(self, watch: ModuleWatch) -> None:
        if not self.reload_reason:
            self.reload_reason = (
                f"its modules are loaded again after a call, because {watch.describe_change()}"
            )

    def _run_in(self, copy: _Copy, call: Callable[[Contract], T]) -> T:
        # Imports inside of functions, and annotations that are strings, find their modules by name.
        hidden = {name: sys.modules[name] for name in copy.modules if name in sys.modules}
        sys.modules.update(copy.modules)
        try:
            with decimal.localcontext(copy.decimal_context):
                return call(copy.contract)
        except ChaincodeError as refusal:
            self._give_original_class(refusal)
            raise
        finally:
            restore_modules(copy.modules, hidden)
            if not copy.watch.is_unchanged():
                self._note_reload(copy.watch)
                self._copy = None

    def _give_original_class(self, refusal: ChaincodeError) -> None:
        """Let a test catch the plug-in's own refusal by the class that the test has imported."""
        kind = type(refusal)
        original = getattr(self._originals.get(kind.__module__), kind.__qualname__, None)
        if self._is_imported_by_user and isinstance(original, type):
            with suppress(TypeError):
                refusal.__class__ = original


def _with_packages(modules: Iterable[ModuleType]) -> dict[str, ModuleType]:
    """Return modules by name, together with all packages that contain them."""
    found = {module.__name__: module for module in modules}
    for name in list(found):
        while (name := name.rpartition(".")[0]) in sys.modules:
            found.setdefault(name, sys.modules[name])
    return found


@contextmanager
def _in_utc() -> Iterator[None]:
    """Switch the process to UTC for a while. Earlier rules, and the program around us, keep their zone."""
    if time.tzname == ("UTC", "UTC") and time.timezone == 0:
        yield
        return
    os.putenv("TZ", "UTC0")
    time.tzset()
    try:
        yield
    finally:
        if "TZ" in os.environ:
            os.putenv("TZ", os.environ["TZ"])
        else:
            os.unsetenv("TZ")
        time.tzset()
