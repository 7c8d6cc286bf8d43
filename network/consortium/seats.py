"""Makes a node a validator after a vote, by signing with its validator key and its administrator's key."""

import time
from collections.abc import Callable

import msgspec

from chaincode.governance.messages import TakeSeat, Validators
from chaincode.governance.records import Seat, SeatOffer, SeatStatus
from identity.digests import seat_statement
from network.chain.validator_key import ValidatorKey
from network.client import Client
from network.consortium.errors import SeatNotTaken
from network.consortium.governance import TIMEOUT_S, administrator, gateway_client, submit_patiently
from network.consortium.layout import NetworkFolder, NodeFolder, NodeKind
from network.consortium.probe import probe_node, survey_node

CATCH_UP_S = 600.0
"""How long a node may take to catch up, while its operator waits."""
VOTE_SEEN_S = 10.0
"""How long to wait, after catching up, for the node to see the vote that offers it a seat, s."""
LOOK_AGAIN_S = 0.5


def take_seat(network: NetworkFolder, name: str, *, tell: Callable[[str], None] = lambda _: None) -> Seat:
    """Let a node take the seat that it is offered, once it has caught up; doing so again changes nothing.

    Only the node's own gateway is asked, so it runs, follows the ledger, and has the key that will sign.

    Raises
    ------
    FolderError : there is no such node, or no key of its organisation's administrator
    SeatNotTaken : it does not run or catch up, or its key is offered no seat
    Refused : the ledger refused, for `TIMEOUT_S` if too few others sign
    """
    node = network.node(name)
    settings = node.settings()
    key = ValidatorKey.load(node.validator_key_path)
    identity = administrator(network, settings.organisation)
    with gateway_client(network, [node], identity=identity, patience_s=TIMEOUT_S) as client:
        _wait_caught_up(node, tell)
        found = _find_seat(node, client, key.public_key)
        if isinstance(found, SeatOffer):
            statement = seat_statement(
                settings.chain_id,
                organisation=settings.organisation,
                node=name,
                block_hash=found.block_hash,
            )
            request = TakeSeat(node=name, signature=key.sign(statement))
            _set_kind(network, found.instead_of, NodeKind.OBSERVER)
            found = submit_patiently(client, "governance:take_seat", request, Seat)
    _set_kind(network, name, NodeKind.VALIDATOR)
    return found


def _set_kind(network: NetworkFolder, name: str | None, kind: NodeKind) -> None:
    """Note in a node's settings whether it signs, if its folder is here."""
    for node in network.nodes():
        if node.name == name:
            node.write_settings(msgspec.structs.replace(node.settings(), kind=kind))


def _wait_caught_up(node: NodeFolder, tell: Callable[[str], None]) -> None:
    """Return once a node has every block; raise `SeatNotTaken` if it does not run, or takes too long."""
    deadline_s = time.monotonic() + CATCH_UP_S
    told = False
    while (probe := survey_node(node, probe_node(node))).answer is None or probe.is_catching_up:
        if not probe.running:
            raise SeatNotTaken(f"{node.name} is not running: start it first")
        if time.monotonic() > deadline_s:
            raise SeatNotTaken(f"{node.name} has not caught up with the others yet: try again later")
        if not told:
            tell(f"waiting until {node.name} has caught up")
        told = True
        time.sleep(LOOK_AGAIN_S)


def _find_seat(node: NodeFolder, client: Client, public_key: bytes) -> Seat | SeatOffer:
    """Return the node's seat, or the one that it is offered, for this key. May raise `SeatNotTaken`."""
    deadline_s = time.monotonic() + VOTE_SEEN_S
    while time.monotonic() < deadline_s:
        known = client.evaluate("governance:read_validators", None, Validators)
        for seat in known.seats:
            if seat.public_key == public_key and seat.status is SeatStatus.ACTIVE:
                return seat
        for offer in known.offers:
            if offer.seat.public_key == public_key:
                return offer
        time.sleep(LOOK_AGAIN_S)
    raise SeatNotTaken(
        f"no vote has offered {node.name} a seat for the key in {node.validator_key_path}: "
        "ask the members to run `wattloom network admit --validator`, or propose the action that "
        "`wattloom network add-observer` or `restore` has printed"
    )
