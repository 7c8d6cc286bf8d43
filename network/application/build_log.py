"""Remembers which builds of the plug-ins have run on a node, so that an edited one can be named.

The file lies beside the store, and is no part of the rules. An edit only causes warnings, because the
recovery from a faulty contract needs one.
"""

import ast
from hashlib import sha256
from pathlib import Path
from typing import TYPE_CHECKING, Final

import msgspec

from identity import files
from wattloom.errors import WattloomError
from wattloom.logs import log

if TYPE_CHECKING:  # `status` need not wait for the contracts
    from chaincode.governance.records import Rules
    from network.application.rules import RuleBook

FILE: Final = "plugin_builds.json"


class _Build(msgspec.Struct, kw_only=True):
    """The first build of a version that has been in force.

    Attributes
    ----------
    statements : the hashes of its modules' statements
    edited_after_height : the last block before the node first started with another build
    is_edited, risks : as of the node's last start
    """

    name: str
    version: int
    package: str
    statements: set[str]
    edited_after_height: int | None = None
    is_edited: bool = False
    risks: list[str] = []

    def differs_from(self, book: "RuleBook") -> bool:
        """Compare the installed build. A later version may add files and statements to the same package."""
        if book.packages.get((self.name, self.version), self.package) == self.package:
            return False
        has_successor = book.newest_plugins.get(self.name, 0) > self.version
        return not has_successor or not self.statements <= _statements(book, self.name, self.version)

    def describe_edit(self) -> str:
        since = "" if self.edited_after_height is None else f" after block {self.edited_after_height}"
        return f"the package of {self.name} {self.version} was edited{since}, although that version had run"


class BuildLog:
    """Keeps the file of a running node up to date, and logs its warnings."""

    def __init__(self, folder: Path, book: "RuleBook", height: int) -> None:
        self._path = folder / FILE
        self._book = book
        self._rules: Rules | None = None
        self._logged: set[str] = set()
        self._risks = {plugin: review.risks for plugin, review in book.reviews.items()}
        builds = _load(folder)
        for build in builds:
            build.is_edited = build.differs_from(book)
            build.risks = self._risks.get((build.name, build.version), []) if build.risks else []
            if build.is_edited and build.edited_after_height is None:
                build.edited_after_height = height
        self._is_saved = False
        self._save(builds)

    def note(self, rules: "Rules") -> None:
        """Add the versions that these rules begin. An operator accepts an edit by deleting the file."""
        for name, reason in self._book.reloads(rules).items():
            self._warn(f"{name} is slow: {reason}")
        if rules == self._rules and (self._path.exists() or not self._is_saved):
            return
        self._rules = rules
        builds = {(build.name, build.version): build for build in _load(self._path.parent)}
        for (name, version), package in self._book.packages.items():
            if version <= rules.plugins.get(name, 0) and (name, version) not in builds:
                statements = _statements(self._book, name, version)
                builds[name, version] = _Build(
                    name=name, version=version, package=package, statements=statements
                )
        for plugin, build in builds.items():
            build.risks = self._risks.get(plugin, []) if plugin in rules.plugins.items() else []
        self._save(list(builds.values()))

    def _save(self, builds: list[_Build]) -> None:
        for warning in _warnings(builds, self._path):
            self._warn(warning)
        self._is_saved = False
        try:
            files.replace(self._path, msgspec.json.encode(builds, order="sorted"), mode=files.PRIVATE)
            self._is_saved = True
        except (OSError, WattloomError) as error:  # no block depends on the file
            self._warn(f"its build cannot be recorded: {error}")

    def _warn(self, sentence: str) -> None:
        if sentence not in self._logged:
            self._logged.add(sentence)
            log.warning("a plug-in needs attention", reason=sentence)


def describe_risk(name: str, version: int, risk: str) -> str:
    """Return the warning about one risk of a plug-in."""
    return f"{name} {version} can halt a network or spoil an audit: {risk}"


def plugin_warnings(folder: Path) -> list[str]:
    """Return the warnings about the plug-ins with which a node or a solo ledger has last started."""
    return _warnings(_load(folder), folder / FILE)


def edited_builds(folder: Path, book: "RuleBook") -> list[str]:
    """Name the versions that a node has run in several builds, or in another one than is installed here."""
    edited = [
        build for build in _load(folder) if build.edited_after_height is not None or build.differs_from(book)
    ]
    return [build.describe_edit() for build in edited]


def _warnings(builds: list[_Build], path: Path) -> list[str]:
    remedy = (
        "Install the earlier build, and make the change in next_version(). "
        f"If the edit is intended and `wattloom ledger verify` passes, delete {path}"
    )
    edits = [f"{build.describe_edit()}. {remedy}" for build in builds if build.is_edited]
    return edits + [
        describe_risk(build.name, build.version, risk) for build in builds for risk in build.risks
    ]


def _load(folder: Path) -> list[_Build]:
    try:
        return msgspec.json.decode((folder / FILE).read_bytes(), type=list[_Build])
    except FileNotFoundError:
        return []
    except (OSError, ValueError, msgspec.MsgspecError) as error:
        log.warning("the builds of the plug-ins cannot be compared", reason=f"{folder / FILE}: {error}")
        return []


def _statements(book: "RuleBook", name: str, version: int) -> set[str]:
    """Hash each top-level statement except imports, as text, because syntax trees change with Python."""
    hashes = set()
    for source in book.sources_of(name, version):
        lines = source.splitlines()
        for statement in ast.parse(source).body:
            if not isinstance(statement, ast.Import | ast.ImportFrom):
                first = min(node.lineno for node in [statement, *getattr(statement, "decorator_list", ())])
                hashes.add(sha256(b"\n".join(lines[first - 1 : statement.end_lineno])).hexdigest()[:16])
    return hashes
