"""A release and its ledger: newer rules are no fault, but an answer that cannot be read is one."""

from collections.abc import Iterable
from functools import cache
from importlib.metadata import version
from typing import Final

from chaincode.api.versions import NEWEST_RULES

UPGRADE: Final = "install the newest release of Wattloom, and restart"
UNEXPECTED: Final = "the answer is not of the expected type"


@cache
def this_release() -> str:
    """Name the installed release, such as `release 0.2.0 with rules 2`."""
    return f"release {version('wattloom')} with rules {NEWEST_RULES}"


def too_old(what: str) -> str:
    """Say that this release cannot read something, and the remedy."""
    return f"{this_release()} is too old to read {what}; {UPGRADE}"


def find_too_old(sentences: Iterable[str], *, has_newer_rules: bool) -> str | None:
    """Return what `too_old` has said in any of some faults; under newer rules, also of an unreadable answer.

    Journals and heartbeats keep a fault as words alone. Those of an earlier release do not count.
    """
    begins = too_old("\n").partition("\n")[0]
    for sentence in sentences:
        if begins in sentence:
            return too_old(sentence.partition(begins)[2].partition(f"; {UPGRADE}")[0])
        if has_newer_rules and UNEXPECTED in sentence:
            return too_old("an answer of the ledger")
    return None


def newer_rules(rules_version: int) -> str | None:
    """Say that a ledger has newer rules than this release knows; None if it has not."""
    if rules_version <= NEWEST_RULES:
        return None
    return (
        f"the ledger has rules {rules_version}, and this is {this_release()}: it goes on without what is new"
    )
