"""Reviews an installed plug-in for its operators, without running a call."""

from collections.abc import Iterable
from pathlib import Path
from typing import Final, NamedTuple

from chaincode.api.contract import Contract
from chaincode.lint.dangers import Code, Finding
from chaincode.lint.linter import lint
from chaincode.plugins.isolation import Isolation
from chaincode.plugins.loading import modules_of, source_of

_RISKY: Final = {Code.CLOCK: "a clock", Code.RANDOM: "random numbers"}


class Review(NamedTuple):
    """The linter's findings, the risks that an operator must accept, and any cause of reloads."""

    findings: list[Finding]
    risks: list[str]
    reload_reason: str


def review_plugin(contract: Contract, installed: Iterable[Contract]) -> Review:
    """Lint a plug-in, and load it again as a trial would. It may import the other `installed` plug-ins."""
    paths = [Path(module.__file__ or "") for module in modules_of(contract) if source_of(module)]
    findings = []
    risks = []
    try:
        findings = lint(paths)
    except Exception as error:  # noqa: BLE001 - a review must not keep a node from starting
        risks.append(f"the linter cannot check it: {type(error).__name__}")
    isolation = Isolation(contract, installed)
    if isolation.blueprint() is None:
        risks.append(f"it cannot be tried, because {isolation.obstacle}")
    for code, what in _RISKY.items():
        if first := next((finding for finding in findings if finding.code is code), None):
            risks.append(f"the linter finds {what} in {Path(first.path).name}, line {first.line}")
    return Review(findings, risks, isolation.reload_reason)
