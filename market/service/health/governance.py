"""What waits for this member's administrator: a vote, an upgrade, or a validator's seat."""

from collections.abc import Iterator
from typing import Final, NamedTuple

from chaincode.governance.messages import PageRequest, Proposal, Status, UpgradeView, Validators
from market.local_time import local_time
from market.storage.folder import Town
from network.client import Client, list_all
from network.consortium.governance import awaited_voters, upgrade_time_s, view_proposal
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy, day_time_and_zone, join_messages

PROPOSALS: Final = CheckDefinition(
    Part.LEDGER,
    "proposals",
    "The consortium: a proposal expires if too few members vote on it.",
    "Vote on the console's page Proposals, or with `wattloom network vote`.",
    task=Remedy("read the proposal, and vote", page="console.proposals.show"),
)
UPGRADE: Final = CheckDefinition(
    Part.LEDGER,
    "upgrade",
    "Your nodes: they stop if they lack the new rules. If too few members are ready, the upgrade lapses.",
    "Install the release or the contract, and run `wattloom network readiness --declare`.",
)
SEATS: Final = CheckDefinition(
    Part.LEDGER,
    "seats",
    "Your organisation: it gets the validator and its vote only if it takes the seat in time.",
    "Run `wattloom network take-seat` on that node's machine.",
)


class Waiting(NamedTuple):
    """Something that the member must do. Its `key` stays the same while no reminder is due."""

    check: CheckDefinition
    key: str
    message: Message


def find_waiting(town: Town, client: Client) -> Iterator[Waiting]:
    """Yield all that waits for the member. May raise `ClientError`."""
    own = town.settings.organisation
    now_s = client.describe().block_time_s
    validators = client.evaluate("governance:read_validators", None, Validators)

    def shown(at_s: int) -> Message:
        return day_time_and_zone(local_time(at_s, town.settings.zone))

    def key_of(subject: str, deadline_s: int) -> str:
        return f"{subject} {deadline_s} {'last day' if deadline_s - now_s < DAY_S else 'new'}"

    for proposal in list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal):
        number, until_s = proposal.number, proposal.expires_at_s
        if proposal.status is Status.OPEN and own in awaited_voters(view_proposal(client, number)):
            message = Message(
                "proposal %(number)s of %(organisation)s waits for your vote until %(time)s",
                number=number,
                organisation=proposal.organisation,
                time=shown(until_s),
            )
            yield Waiting(PROPOSALS, key_of(f"proposal {number}", until_s), message)
    support = client.evaluate("governance:read_upgrade", None, UpgradeView).support
    if support is not None and own in validators.electors and own not in support.organisations:
        begins_s = upgrade_time_s(client)
        height = support.rules.from_height
        message = Message(
            "you have not declared that you are ready for the upgrade that begins at %(start)s",
            start=shown(begins_s) if begins_s else Message("block %(height)s", height=height),
        )
        yield Waiting(UPGRADE, key_of("upgrade", begins_s) if begins_s else f"upgrade {height}", message)
    for offer in validators.offers:
        if offer.seat.organisation == own:
            node = offer.seat.node
            message = Message(
                "%(node)s can take its seat until %(time)s", node=node, time=shown(offer.until_s)
            )
            yield Waiting(SEATS, key_of(f"seat {node}", offer.until_s), message)


def check_governance(town: Town, client: Client) -> Iterator[Check]:
    """Yield the checks of proposals, upgrades and seats. Only a network has them while nothing waits."""
    waiting = list(find_waiting(town, client))
    for check in (PROPOSALS, UPGRADE, SEATS):
        if messages := [each.message for each in waiting if each.check is check]:
            yield check.warning(join_messages(messages))
        elif town.settings.ledger.gateways:
            yield check.ok(Message("nothing waits for you"))
