"""Which validators sign, as one node sees it, and the sentence in which commands and pages report that."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from chaincode.governance.quorum import LEAST_ACTIVE
from chaincode.governance.seats import majority
from wattloom.messages import Message, Remedy, joined

NAMES_SHOWN: Final = 10


@dataclass(frozen=True, slots=True)
class ValidatorHealth:
    """An active validator as one node sees it.

    Attributes
    ----------
    signs : it has signed one of the latest blocks or, while a block is overdue, voted on that block
    last_signed_height, last_signed_s : the newest block that it signed, with its Unix time; 0 if unknown
    quiet_s : seconds since its last message to this node; None without a direct connection
    """

    node: str
    organisation: str
    signs: bool
    last_signed_height: int
    last_signed_s: int
    quiet_s: int | None


def spare_validators(validators: Sequence[ValidatorHealth]) -> int:
    """Return how many more validators may fail; negative if too few sign to make a block."""
    return sum(each.signs for each in validators) - majority(len(validators))


def sole_stoppers(validators: Mapping[str, int]) -> list[str]:
    """Return the organisations without whose validators no block is made, if there are other ones."""
    total = sum(validators.values())
    return [name for name, count in validators.items() if total <= 3 * count < 3 * total]


def single_points_of_failure(validators: Mapping[str, int], *, hold_nodes: Sequence[str]) -> list[Message]:
    """Say which members can stop the ledger or all new holds by themselves, and how to end that.

    `validators` has each organisation's number of validators, and `hold_nodes` those that have a hold node.
    """
    remedy = Remedy(
        "have at least four members with equally many validators; a neutral one needs no market",
        command=["wattloom", "neutral", "--help"],
    )
    found = []
    if stoppers := sole_stoppers(validators):
        found.append(
            Message(
                "each of %(members)s can stop the ledger alone, because it has at least a third of the "
                "validators",
                members=joined(stoppers),
                remedy=remedy,
            )
        )
    if 1 < len(hold_nodes) < LEAST_ACTIVE:  # a quorum of fewer than four hold nodes is all of them
        found.append(
            Message(
                "each of %(members)s can stop all new private trades, because a hold needs all their "
                "hold nodes",
                members=joined(hold_nodes),
                remedy=remedy,
            )
        )
    return found


def describe_signing(validators: Sequence[ValidatorHealth]) -> Message:
    """Say how many validators sign, what that means for the ledger, and which ones are missing."""
    total = len(validators)
    missing = [each.node for each in validators if not each.signs]
    if not missing:
        return Message("all %(count)s sign", count=total)
    spare = spare_validators(validators)
    if spare < 0:
        meaning = Message("a block needs %(count)s", count=majority(total))
    elif spare == 0:
        meaning = Message("one more failure stops the ledger")
    else:
        meaning = Message("%(count)s more failures stop the ledger", count=spare + 1)
    names = joined(missing[:NAMES_SHOWN])
    if len(missing) > NAMES_SHOWN:
        names = Message("%(names)s and %(count)s more", names=names, count=len(missing) - NAMES_SHOWN)
    return Message(
        "%(signing)s of %(total)s sign; %(meaning)s; missing: %(names)s",
        signing=total - len(missing),
        total=total,
        meaning=meaning,
        names=names,
    )
