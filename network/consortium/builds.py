"""Compares the builds of plug-ins between this folder's nodes and the other organisations."""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from chaincode.governance.plugins import Build
from chaincode.governance.records import InstalledPlugin
from network.client import Description

Plugin = tuple[str, int]
Digests = Mapping[Plugin, str]

CODE = "code"
FILES = "package files"


class _Report(NamedTuple):
    organisation: str
    digests: Mapping[str, Digests]
    is_declared: bool


class BuildComparison:
    """The digests of the needed plug-ins, as nodes report them and as organisations have declared them."""

    def __init__(self, plugins: Mapping[str, int], declared: Sequence[Build] | None) -> None:
        self._plugins = list(plugins.items())
        self._has_declarations = declared is not None
        self._reports = [
            _Report(
                build.organisation, {CODE: _digests(build.plugins), FILES: _digests(build.packages)}, True
            )
            for build in declared or ()
        ]

    def add_node(self, organisation: str, node: Description) -> None:
        """Add what a node runs, which takes the place of its organisation's declaration."""
        self._reports = [
            report
            for report in self._reports
            if not report.is_declared or report.organisation != organisation
        ]
        self._reports.append(_Report(organisation, {CODE: node.plugins, FILES: node.packages}, False))

    def obstacle(self, node: Description) -> str:
        """Return why a node's plug-ins are not ready: one is missing, or is not the majority's build."""
        for plugin in self._plugins:
            name, version = plugin
            if plugin not in node.plugins:
                return f"{name} {version} is not installed"
            for part, digests in ((CODE, node.plugins), (FILES, node.packages)):
                groups = self._groups(plugin, part)
                if plugin in digests and 2 * len(groups[digests[plugin]]) <= sum(map(len, groups.values())):
                    return f"its {name} {version} differs from other nodes'"
        return ""

    def differences(self) -> Iterator[str]:
        """Yield a sentence for each plug-in whose builds differ, or are not known of some organisation."""
        if self._plugins and not self._has_declarations:
            yield "plug-ins were not compared with other organisations': the ledger could not be asked"
        everybody = {report.organisation for report in self._reports}
        for plugin in self._plugins:
            name, version = plugin
            for part in (CODE, FILES):
                groups = self._groups(plugin, part)
                if len(groups) > 1:
                    builds = "; ".join(
                        f"{digest[:8]} at {', '.join(sorted(who))}" for digest, who in groups.items()
                    )
                    yield f"the builds of {name} {version} differ in their {part}: {builds}"
                if silent := sorted(everybody.difference(*groups.values())):
                    yield f"{', '.join(silent)} did not declare the {part} of {name} {version}"

    def _groups(self, plugin: Plugin, part: str) -> dict[str, set[str]]:
        """Return the organisations that have each digest."""
        groups: dict[str, set[str]] = {}
        for report in self._reports:
            if plugin in report.digests[part]:
                groups.setdefault(report.digests[part][plugin], set()).add(report.organisation)
        return groups


def _digests(plugins: Sequence[InstalledPlugin]) -> Digests:
    return {(plugin.name, plugin.version): plugin.digest for plugin in plugins}
