"""The rules that this software can execute: Wattloom's own contracts by version, and plug-ins.

A plug-in is a contract that another package brings, by an entry point of the group `wattloom.contracts`.
The ledger's state names the plug-ins that judge its blocks, each with its version; any other that is
installed has no effect.
"""

import hashlib
import inspect
import sys
from collections.abc import Iterable, Mapping
from functools import cache, cached_property, lru_cache
from importlib.metadata import EntryPoint, entry_points
from pathlib import Path
from typing import Any

import msgspec

from chaincode.api.contract import Contract
from chaincode.api.execution import LEDGER
from chaincode.api.state import Reader
from chaincode.governance.consensus import rules_at
from chaincode.governance.records import Plugins, Rules
from chaincode.governance.rules import OWN_NAMES
from chaincode.installed import RULES
from chaincode.plugins.guard import reloads_of, with_plugins
from chaincode.plugins.isolation import LOCK
from chaincode.plugins.loading import (
    ENTRY_MODULES,
    add_counters,
    counting_imports,
    location_of,
    modules_of,
    source_of,
)
from chaincode.plugins.review import Review, review_plugin
from network.state.history import StateReader, read_version
from network.state.store import Store
from network.state.world import WorldState
from wattloom.errors import MachineFault

GROUP = "wattloom.contracts"
"""The group of entry points by which packages bring contracts."""


class WrongRules(MachineFault):
    """The ledger's next block needs contracts that this software does not have."""


class PluginRejected(MachineFault):
    """An installed package brings a contract that cannot be used."""

    def __init__(self, entry: EntryPoint, what: str) -> None:
        super().__init__(f"{_told(entry)} {what}: correct or uninstall the package")


class RuleBook:
    """The contract versions and plug-ins that this installation can execute."""

    def __init__(
        self, versions: Mapping[int, Mapping[str, Contract]] = RULES, plugins: Iterable[Contract] = ()
    ) -> None:
        self._versions = versions
        self._plugins = {(contract.name, contract.version): contract for contract in plugins}
        self._chosen: dict[tuple[object, ...], Mapping[str, Contract]] = {}

    @property
    def versions(self) -> list[int]:
        """Every version of Wattloom's contracts, oldest first."""
        return sorted(self._versions)

    @cached_property
    def plugins(self) -> dict[tuple[str, int], str]:
        """The digest of each installed plug-in by name and version; votes depend on these digests."""
        return {key: _digest(contract) for key, contract in sorted(self._plugins.items())}

    @cached_property
    def packages(self) -> dict[tuple[str, int], str]:
        """The digest of each installed plug-in's source and data files, by name and version."""
        return {key: _package_digest(contract) for key, contract in sorted(self._plugins.items())}

    @cached_property
    def history_prefixes(self) -> dict[str, frozenset[str]]:
        """The prefixes whose history any installed version of a plug-in declares, by its name."""
        prefixes: dict[str, frozenset[str]] = {}
        for (name, _), contract in self._plugins.items():
            if contract.history:
                prefixes[name] = prefixes.get(name, frozenset()).union(contract.history)
        return prefixes

    @cached_property
    def reviews(self) -> dict[tuple[str, int], Review]:
        """The review of each installed plug-in, by name and version."""
        return {
            key: review_plugin(contract, self._plugins.values()) for key, contract in self._plugins.items()
        }

    def sources_of(self, name: str, version: int) -> list[bytes]:
        """Return the sources of an installed plug-in's modules."""
        with LOCK:  # a running call has its own copies in `sys.modules`
            return [source_of(module) for module in modules_of(self._plugins[name, version])]

    def reloads(self, rules: Rules) -> dict[str, str]:
        """Return why the plug-ins of these rules have had to load their modules again, by name."""
        return reloads_of(self._chosen.get((rules.version, *rules.plugins.items()), {}))

    def plugin(self, name: str, version: int) -> Contract | None:
        """Return an installed plug-in, or None."""
        return self._plugins.get((name, version))

    def uses_of(self, name: str, version: int) -> tuple[str, ...]:
        """Return the other contracts that an installed plug-in declares."""
        return self._plugins[name, version].uses

    @property
    def newest_plugins(self) -> dict[str, int]:
        """The latest version of each plug-in by name: what a new ledger begins with."""
        own = self._versions[max(self._versions)]  # an older ledger alone may have a plug-in of such a name
        return {name: version for name, version in sorted(self._plugins) if name not in own}

    @property
    def stores(self) -> list[str]:
        """The names of all state stores: the ledger's own, and one for each known contract."""
        own = (name for contracts in self._versions.values() for name in contracts)
        return sorted({LEDGER, *own, *(name for name, _ in self._plugins)})

    def at(self, reader: Reader, height: int) -> Rules:
        """Return the rules that a block of this height is executed under. May raise `WrongRules`."""
        rules = rules_at(reader, height)
        self.contracts(rules)
        return rules

    def contracts(self, rules: Rules) -> Mapping[str, Contract]:
        """Return the contracts of these rules by name. May raise `WrongRules`."""
        key = (rules.version, *rules.plugins.items())
        if key not in self._chosen:
            self._chosen[key] = self._choose(rules)
        return self._chosen[key]

    def stores_of(self, rules: Rules) -> list[str]:
        """Return the names of the stores that the state root covers under these rules."""
        return sorted({LEDGER, *self.contracts(rules)})

    def describe(self, rules: Rules) -> list[dict[str, Any]]:
        """Return the metadata of every contract of these rules. May raise `WrongRules`."""
        return [_metadata_of(contract) for _, contract in sorted(self.contracts(rules).items())]

    def _choose(self, rules: Rules) -> Mapping[str, Contract]:
        if rules.version not in self._versions:
            known = ", ".join(map(str, self.versions))
            raise WrongRules(
                f"the ledger's next block is under rules {rules.version}, this software knows {known}: "
                "install a version that knows them and start again"
            )
        missing = [
            f"{name} {version}"
            for name, version in rules.plugins.items()
            if (name, version) not in self._plugins
        ]
        if missing:
            raise WrongRules(
                f"the ledger's next block needs contract {' and '.join(missing)}, which is not installed: "
                "install the package that brings it and try again"
            )
        plugins = [self._plugins[name, version] for name, version in rules.plugins.items()]
        return with_plugins(self._versions[rules.version], plugins)


@cache
def installed_rules() -> RuleBook:
    """Return the rule book with all installed plug-ins; it is loaded once per process.

    Raises
    ------
    PluginRejected : an entry does not load or is no contract, or its name is taken
    """
    book = RuleBook(plugins=load_plugins(entry_points(group=GROUP)))
    _ = book.plugins, book.packages  # now, because another build may be installed while the node runs
    return book


def load_plugins(entries: Iterable[EntryPoint]) -> list[Contract]:
    """Load the contracts of these entry points. May raise `PluginRejected`."""
    found: dict[tuple[str, int], EntryPoint] = {}
    contracts = []
    entries = list(entries)
    modules = [entry.value.partition(":")[0].strip() for entry in entries]
    for entry in entries:
        with counting_imports(modules):
            contract = _load(entry)
        name, version = contract.name, contract.version
        try:
            msgspec.convert({name: version}, Plugins)
        except (TypeError, msgspec.ValidationError) as error:
            raise PluginRejected(entry, f"has a name or version that no ledger takes: {error}") from error
        if name in OWN_NAMES:
            raise PluginRejected(entry, f"takes the name {name}, which is Wattloom's own")
        other = found.setdefault((name, version), entry)
        if other is not entry:
            raise PluginRejected(entry, f"is {name} {version}, and so is {_told(other)}")
        contracts.append(contract)
    return contracts


def require_rules(store: Store, rules: RuleBook) -> None:
    """Raise `WrongRules` unless the rule book has all contracts that a ledger's next block needs."""
    with store.snapshot() as view:
        standing = read_version(view)
        rules.at(StateReader(view), standing.height + 1 if standing else 1)


def open_state(store: Store, rules: RuleBook) -> WorldState:
    """Open a ledger's state; raise `WrongRules` where its next block needs other rules."""
    require_rules(store, rules)
    return WorldState(store, rules.stores)


def _told(entry: EntryPoint) -> str:
    return f"{entry.value} of package {entry.dist.name if entry.dist else 'unknown'}"


def _load(entry: EntryPoint) -> Contract:
    try:
        contract = entry.load()
        if isinstance(contract, Contract):
            add_counters(contract)
            ENTRY_MODULES[contract] = entry.module
    except (Exception, SystemExit) as error:  # whatever the package's own code meets
        raise PluginRejected(entry, f"cannot be loaded: {type(error).__name__}: {error}") from error
    if not isinstance(contract, Contract):
        raise PluginRejected(entry, f"is a {type(contract).__name__}, not a Contract")
    try:
        _digest(contract)
    except Exception as error:  # otherwise every Describe call would fail
        raise PluginRejected(entry, f"cannot be described: {type(error).__name__}: {error}") from error
    return contract


def _digest(contract: Contract) -> str:
    """Return the SHA-256 of a contract's metadata and of the modules that define its functions."""
    modules = sorted({function.call.__module__ for function in contract.functions.values()})
    texts = [inspect.getsource(sys.modules[module]) for module in modules]
    return hashlib.sha256(
        msgspec.json.encode([contract.metadata(), texts, *contract.uses], order="deterministic")
    ).hexdigest()


def _package_digest(contract: Contract) -> str:
    """Return the SHA-256 of all source and data files in the packages that hold a contract's modules."""
    places = {location_of(module.__name__) for module in modules_of(contract)}
    digests = {}
    for place in filter(None, places):
        for file in [place, *place.rglob("*")]:
            name = file.relative_to(place.parent)
            if file.is_file() and not _is_local(name):
                digests[name.as_posix()] = hashlib.sha256(file.read_bytes()).hexdigest()
    return hashlib.sha256(msgspec.json.encode(digests, order="sorted")).hexdigest()


def _is_local(file: Path) -> bool:
    """Tell whether a file was left by Python or another tool, and is no part of its package."""
    return any(part == "__pycache__" or part.startswith(".") for part in file.parts)


@lru_cache(64)  # the schemas take most of a gateway's start, and a process may start many gateways
def _metadata_of(contract: Contract) -> dict[str, Any]:
    return contract.metadata()
