"""Forward imports of moved modules and names to their new places, with a `DeprecationWarning`.

An old module path gives a view of the new module: it runs no code and holds no object of its own. Each of
our packages imports `wattloom`, which installs the finder; other imports cost it a look into two sets.
"""

import sys
import warnings
from collections.abc import Mapping, Sequence
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import ModuleType


class Forwarder:
    """An import finder that redirects old module paths and names, using the tables in `wattloom.moved`."""

    def __init__(self, moved: Mapping[str, str], removed: Mapping[str, str]) -> None:
        self._moved = moved
        self._removed = removed
        self._modules = {old.partition(":")[0] for old in (*moved, *removed)}
        # A package that has no row must be there for the modules below it that have one.
        self._packages = {name[:end] for name in self._modules for end, c in enumerate(name) if c == "."}

    def find_spec(self, name: str, path: Sequence[str] | None, _target: object = None) -> ModuleSpec | None:
        """Return how to load an old module or one that has lost names; None for any other."""
        in_view = isinstance(sys.modules.get(name.rpartition(".")[0]), _View)
        if path is None or not (in_view or name in self._modules or name in self._packages):
            return None
        real = PathFinder.find_spec(name, path)
        if real is not None and real.origin is not None:  # a folder of stale `__pycache__` has no origin
            if name in self._modules and type(real.loader) is SourceFileLoader:
                real.loader = _RealLoader(self, name, real.origin)
            return real
        if name in self._removed:
            raise ImportError(f"{name} was removed: {self._removed[name]}", name=name)
        if name in self._modules or name in self._packages or self.places(name):
            return ModuleSpec(name, _ViewLoader(self), is_package=True)  # type: ignore[arg-type]
        return None

    def places(self, module: str) -> list[str]:
        """Return the modules that hold the names of an old module."""
        if module in self._moved:
            return self._moved[module].split()
        package, _, last = module.rpartition(".")
        below = [f"{place}.{last}" for place in self.places(package)] if package else []
        return [name for name in below if _exists(name)]

    def names(self, module: str) -> list[str]:
        """Return the names of an old module that have their own entry in the table of moved names."""
        return [old.partition(":")[2] for old in self._moved if old.startswith(f"{module}:")]

    def locate(self, module: str, name: str) -> tuple[ModuleType, str]:
        """Return the module that holds an old name today, and the name that it has there."""
        old = f"{module}:{name}"
        if old in self._removed:  # `from ... import` would drop the sentence of an AttributeError
            raise ImportError(f"{module}.{name} was removed: {self._removed[old]}", name=module)
        if old in self._moved:
            place, _, new_name = self._moved[old].partition(":")
            return import_module(place), new_name or name
        if not name.startswith("__"):
            for holder in map(import_module, self.places(module)):
                if hasattr(holder, name):
                    return holder, name
        raise AttributeError(f"module {module!r} has no attribute {name!r}")

    def fetch(self, module: str, name: str) -> object:
        """Return the object that an old name refers to, with a deprecation warning for the caller."""
        holder, new_name = self.locate(module, name)
        found = getattr(holder, new_name)
        if not isinstance(found, ModuleType):
            _warn(f"{module}.{name}", f"{holder.__name__}.{new_name}", stacklevel=4)
        return found


def _exists(module: str) -> bool:
    try:
        return find_spec(module) is not None
    except ModuleNotFoundError:
        return False


def _warn(old: str, new: str, *, stacklevel: int) -> None:
    warnings.warn(f"{old} has moved to {new}", DeprecationWarning, stacklevel=stacklevel)


class _View(ModuleType):
    """A stand-in for an old module, which forwards attribute access to the module that replaced it."""

    def __init__(self, name: str, forwarder: Forwarder) -> None:
        super().__init__(name)
        self.__forwarder__ = forwarder
        self.__deleted__: dict[str, tuple[ModuleType, str]] = {}

    def __getattr__(self, name: str) -> object:
        if name == "__all__":
            return self._offered()
        below = f"{self.__name__}.{name}"
        try:
            found = self.__forwarder__.fetch(self.__name__, name)
        except AttributeError:
            if name.startswith("__") or not _exists(below):
                raise
            return import_module(below)
        # The old path of a module below knows names that the new module lacks.
        return import_module(below) if isinstance(found, ModuleType) and _exists(below) else found

    def __setattr__(self, name: str, value: object) -> None:
        if name.startswith("__"):
            super().__setattr__(name, value)
        elif not isinstance(value, _View):  # Python binds each module to its package: keep ours out of it
            was_deleted = name in self.__deleted__
            place = (
                self.__deleted__.pop(name) if was_deleted else self.__forwarder__.locate(self.__name__, name)
            )
            setattr(*place, value)

    def __delattr__(self, name: str) -> None:
        # `unittest.mock.patch` deletes a name before it sets the original again.
        self.__deleted__[name] = self.__forwarder__.locate(self.__name__, name)
        delattr(*self.__deleted__[name])

    def __dir__(self) -> list[str]:
        return self._offered()

    def _offered(self) -> list[str]:
        names = self.__forwarder__.names(self.__name__)
        for holder in map(import_module, self.__forwarder__.places(self.__name__)):
            names += getattr(holder, "__all__", [name for name in vars(holder) if not name.startswith("_")])
        return sorted(set(names))


class _ViewLoader:
    """Makes the view of an old module."""

    def __init__(self, forwarder: Forwarder) -> None:
        self._forwarder = forwarder

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        return _View(spec.name, self._forwarder)

    def exec_module(self, module: ModuleType) -> None:
        if places := self._forwarder.places(module.__name__):
            _warn(module.__name__, " and ".join(places), stacklevel=3)


class _RealLoader(SourceFileLoader):
    """Loads a module that still exists, and makes it forward the names that have moved out of it."""

    def __init__(self, forwarder: Forwarder, name: str, path: str) -> None:
        super().__init__(name, path)
        self._forwarder = forwarder

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        own = vars(module).get("__getattr__")

        def forward(name: str) -> object:
            try:
                return self._forwarder.fetch(module.__name__, name)
            except AttributeError:
                if own is None:
                    raise
            return own(name)

        vars(module)["__getattr__"] = forward
