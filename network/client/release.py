"""Messages for a client that is older than its ledger. Only an unreadable answer counts as an error."""

from collections.abc import Iterable
from functools import cache
from importlib.metadata import version
from typing import Final

from chaincode.api.versions import NEWEST_RULES
from wattloom.messages import Message, Remedy, Text, messages_in

UPGRADE_REMEDY: Final = Remedy("install the newest release of Wattloom, and restart")
UPGRADE: Final = UPGRADE_REMEDY.sentence
UNEXPECTED: Final = Message("the answer is not of the expected type")


@cache
def this_release() -> Message:
    """Name the installed release, such as `release 0.2.0 with rules 2`."""
    return Message(
        "release %(version)s with rules %(rules)s", version=version("wattloom"), rules=NEWEST_RULES
    )


def too_old(what: Message) -> Message:
    """Return the message that this release is too old to read `what`, with the remedy."""
    return Message(
        "%(release)s is too old to read %(what)s", release=this_release(), what=what, remedy=UPGRADE_REMEDY
    )


def find_too_old(faults: Iterable[Text], *, has_newer_rules: bool) -> Message | None:
    """Return a `too_old` message if one of these faults has a cause that shows this release to be too old.

    Under newer rules, an unreadable answer also counts. What an earlier release has stored is ignored.
    """
    for fault in faults:
        for cause in messages_in(fault):
            if cause.remedy == UPGRADE_REMEDY and cause.parts.get("release") == this_release():
                return cause
            if has_newer_rules and cause == UNEXPECTED:
                return too_old(Message("an answer of the ledger"))
    return None


def newer_rules(rules_version: int) -> Message | None:
    """Return a notice if the ledger's rules are newer than this release knows, or else None."""
    if rules_version <= NEWEST_RULES:
        return None
    return Message(
        "the ledger has rules %(rules)s, and this is %(release)s: it goes on without what is new",
        rules=rules_version,
        release=this_release(),
    )
