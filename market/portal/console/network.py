"""The network: validators and their missed blocks, gateways with versions and disks, and certificates."""

import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial
from itertools import accumulate
from math import floor
from operator import itemgetter
from typing import Final

import msgspec
from flask import Blueprint
from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.versions import MEMBERS_LEAVE_IN_ORDER, SERVERS_PUBLISHED
from chaincode.escrow.hold_nodes import RegisteredNodes
from chaincode.escrow.records import HoldNode, Term, TermRef
from chaincode.governance.messages import PageRequest, UpgradeView, Validators
from chaincode.governance.records import Incident, Observer, ObserverOwners, Seat, SeatStatus, address_of
from chaincode.governance.seats import majority
from market.portal.console.ledger import read_ledger, remember_nodes, unanswered
from market.portal.console.organisations import read_members
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.read_model.blocks import NOT_KEPT, Reader
from market.service.health.files import gateway_root_expiries, meter_root_expiries, officer_expiries
from market.service.health.ledger import ask_gateway
from network.client import Client, ClientError, LedgerBlock, Refused, list_all
from network.consortium.governance import upgrade_time_s
from network.wire.cometbft_pb2 import BLOCK_ID_FLAG_ABSENT, Block
from wattloom import DAY_S
from wattloom.health import (
    NOTICE_DAYS,
    RENEW_DAYS,
    Check,
    Expiry,
    Part,
    State,
    state_by_days_left,
    state_of_disk,
)
from wattloom.messages import Message, message_of

bp = Blueprint("network", __name__)

DOWN_AFTER = 8
"""Number of blocks in a row that a validator must miss to count as down; one miss is only a late vote."""

BLOCKS: Final = 100
SIGNS_AFTER: Final = 2
"""Number of blocks after which a new validator starts signing."""


class ValidatorRow(msgspec.Struct, frozen=True, kw_only=True):
    """A validator's signing record over recent blocks. A late vote counts as missed.

    Fields
    ------
    blocks, missed : how many it should have signed, and how many of them lack its vote
    last_signed_height : 0 if it has signed none of them
    is_down : the gateway's node reports that it does not sign, or else it has missed the newest ones
    """

    node: str
    organisation: str
    status: SeatStatus
    blocks: int
    missed: int
    proposed: int
    last_signed_height: int
    is_down: bool


class GatewayRow(msgspec.Struct, frozen=True, kw_only=True):
    """The status of a gateway. Unreported fields are 0 or empty, and `node` is its last known name."""

    address: str
    answers: bool
    certificate_ends_s: int
    node: str = ""
    version: str = ""
    known_rules: tuple[int, ...] = ()
    height: int = 0
    disk_free_bytes: int = 0
    disk_total_bytes: int = 0
    disk_state: State = State.OK
    behind_blocks: int = 0


class Certificate(msgspec.Struct, frozen=True, kw_only=True):
    """A certificate, and how urgent it is to renew it."""

    name: str
    message: Message
    ends_s: int
    days_left: int
    state: State


class Chain(msgspec.Struct, frozen=True, kw_only=True):
    """The ledger as its gateways describe it; a solo ledger has no validators.

    Fields
    ------
    observers : the organisation of each listed node, by its ID; empty if no member has named one
    spare_members : how many further members can fail before the ledger stops
    term : the newest term of the hold nodes
    hold_nodes : those that are registered for the next term
    upgrade_at_s : the time of the planned upgrade, if it has one
    """

    chain_id: str
    engine: str
    genesis_hash: str
    height: int
    block_time_s: int
    rules: UpgradeView
    validators: list[ValidatorRow]
    misbehaviour: list[Incident]
    observers: dict[str, str]
    spare_members: int
    term: Term | None
    hold_nodes: list[HoldNode]
    upgrade_at_s: int | None


class NetworkPage(msgspec.Struct, frozen=True, kw_only=True):
    """The network; without an answer of the ledger, `chain` is None and `problem` says why.

    Fields
    ------
    checks : those of the ledger, and of disks
    certificates : the one that ends first comes first
    """

    chain: Chain | None
    problem: str
    checks: list[Check]
    gateways: list[GatewayRow]
    certificates: list[Certificate]


@bp.get("/console/network", endpoint="show")
@bp.get("/console/network.json", endpoint="as_json")
def network() -> PageResponse[NetworkPage]:
    """Show validators, gateways, disks and certificates."""
    portal = the_portal()
    checks = [each for each in portal.health.checks() if each.part is Part.LEDGER or each.name == "disk"]
    chain = None
    problem = ""
    on_ledger = officer_expiries(portal.town)
    with read_ledger() as reader:
        with ThreadPoolExecutor(len(reader.addresses)) as pool:
            gateways = list(
                pool.map(partial(_gateway, reader, portal.ledger().ca_certificate), reader.addresses)
            )
        names = remember_nodes(portal.town, {each.address: each.node for each in gateways})
        gateways = [replace(each, node=names.get(each.address, "")) for each in gateways]
        newest = max(gateways, key=lambda each: each.height)
        try:
            if newest.answers:
                with reader.client_of([newest.address]) as client:
                    chain = _chain(client)
                    members = read_members(client)
                on_ledger += [
                    (
                        Message("the authority of %(organisation)s", organisation=each.organisation),
                        each.authority_ends_s,
                    )
                    for each in members
                ]
            else:
                problem = gettext("No gateway answers.")
        except ClientError as error:
            problem = unanswered(error)
    certificates = _certificates(on_ledger, gateways)
    figures = NetworkPage(
        chain=chain, problem=problem, checks=checks, gateways=gateways, certificates=certificates
    )
    return show("network.html", figures)


def _gateway(reader: Reader, roots: bytes, address: str) -> GatewayRow:
    asked = ask_gateway(roots, address)
    row = GatewayRow(address=address, answers=False, certificate_ends_s=asked.certificate_ends_s or 0)
    if (found := asked.found) is None:
        return row
    row = replace(
        row,
        answers=True,
        version=found.version,
        known_rules=found.known_rules,
        height=found.height,
        behind_blocks=found.behind_blocks,
    )
    with suppress(ClientError), reader.client_of([address]) as client:  # the checks tell why it refuses
        if node := client.describe_node():
            free, total = node.disk_free_bytes, node.disk_total_bytes
            state = state_of_disk(free, total)
            return replace(
                row, node=node.name, disk_free_bytes=free, disk_total_bytes=total, disk_state=state
            )
    return row


def _chain(client: Client) -> Chain:
    ledger = client.describe()
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    validators = validator_rows(client, seats, ledger.height) if seats and ledger.height else []
    return Chain(
        chain_id=ledger.chain_id,
        engine=ledger.engine,
        genesis_hash=ledger.genesis_hash.hex(),
        height=ledger.height,
        block_time_s=ledger.newest_block_s,
        rules=client.evaluate("governance:read_upgrade", None, UpgradeView),
        validators=validators,
        misbehaviour=list(list_all(client, "governance:list_misbehaviour", PageRequest(limit=50), Incident)),
        observers=_observers(client),
        spare_members=_spare_members(validators),
        term=_newest_term(client),
        hold_nodes=_registered_hold_nodes(client, ledger.rules_version),
        upgrade_at_s=upgrade_time_s(client),
    )


def node_owners(client: Client) -> dict[str, str]:
    """Return the organisation of each node whose owner the ledger knows, by the node's ID."""
    if client.describe().rules_version < MEMBERS_LEAVE_IN_ORDER:
        return {}
    return client.evaluate("governance:read_observer_owners", None, ObserverOwners).owners


def _observers(client: Client) -> dict[str, str]:
    owners = node_owners(client)
    listed = list_all(client, "governance:list_observers", PageRequest(limit=50), Observer)
    return {each.node_id: owners.get(each.node_id, "") for each in listed}


def _newest_term(client: Client) -> Term | None:
    try:
        return client.evaluate("escrow:read_term", TermRef(), Term)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None


def _registered_hold_nodes(client: Client, rules_version: int) -> list[HoldNode]:
    if rules_version < SERVERS_PUBLISHED:
        return []
    return client.evaluate("escrow:read_hold_nodes", None, RegisteredNodes).nodes


def _spare_members(validators: list[ValidatorRow]) -> int:
    """Return how many further members can fail, whichever they are, before the ledger stops."""
    active = [each for each in validators if each.status is SeatStatus.ACTIVE]
    signing = Counter(each.organisation for each in active if not each.is_down)
    spare_validators = signing.total() - majority(len(active))
    largest_first = sorted(signing.values(), reverse=True)
    return sum(lost <= spare_validators for lost in accumulate(largest_first))


def validator_rows(client: Client, seats: list[Seat], height: int) -> list[ValidatorRow]:
    """Return each validator's counts of missed and proposed blocks, over the last `BLOCKS` blocks."""
    signers: dict[int, set[bytes]] = {}
    proposed = Counter[bytes]()
    for stored in _last_blocks(client, height):
        block = Block.FromString(stored.block)
        proposed[block.header.proposer_address] += 1
        if votes := block.last_commit.signatures:
            signers[stored.height - 1] = {
                each.validator_address for each in votes if each.block_id_flag != BLOCK_ID_FLAG_ABSENT
            }
    # While the ledger stands still, only the node knows who votes on the overdue block.
    node = client.describe_node()
    reported_down = {each.node: not each.signs for each in node.validators} if node else {}
    rows = []
    for seat in seats:
        address = address_of(seat.public_key)
        first = seat.since_height and seat.since_height + SIGNS_AFTER
        due = [each for each in signers if each >= first and seat.status is SeatStatus.ACTIVE]
        signed = [each for each in due if address in signers[each]]
        missed_all = len(due) >= DOWN_AFTER and not set(due[-DOWN_AFTER:]).intersection(signed)
        rows.append(
            ValidatorRow(
                node=seat.node,
                organisation=seat.organisation,
                status=seat.status,
                blocks=len(due),
                missed=len(due) - len(signed),
                proposed=proposed[address],
                last_signed_height=max(signed, default=0),
                is_down=reported_down.get(seat.node, missed_all),
            )
        )
    return rows


def _last_blocks(client: Client, height: int) -> Iterator[LedgerBlock]:
    """Yield the last `BLOCKS` blocks, or only the newest if the node no longer has the older ones."""
    try:
        yield from client.blocks(max(1, height - BLOCKS + 1), to_height=height)
    except Refused as refusal:
        if refusal.code != NOT_KEPT:
            raise
        yield from client.blocks(height, to_height=height)


def _certificates(on_ledger: list[Expiry], gateways: list[GatewayRow]) -> list[Certificate]:
    portal = the_portal()
    real_s = time.time()
    ledger_s = min(real_s, portal.now_s()) if portal.town.is_simulated else real_s
    of_gateways = [
        (Message("the TLS certificate of %(address)s", address=each.address), each.certificate_ends_s)
        for each in gateways
    ]
    groups = (  # TLS goes by the real clock, even in a simulation
        (on_ledger, ledger_s, NOTICE_DAYS),
        (meter_root_expiries(portal.town) + gateway_root_expiries(portal.town), real_s, NOTICE_DAYS),
        (of_gateways, real_s, RENEW_DAYS),  # all others last ten years
    )
    found = []
    for expiries, now_s, warn_days in groups:
        for name, ends_s in filter(itemgetter(1), expiries):
            days = (ends_s - now_s) / DAY_S
            state = state_by_days_left(days, warn_days)
            found.append(
                Certificate(
                    name=str(name),
                    message=message_of(name),
                    ends_s=ends_s,
                    days_left=floor(days),
                    state=state,
                )
            )
    return sorted(found, key=lambda each: each.days_left)
