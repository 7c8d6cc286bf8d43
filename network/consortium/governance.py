"""Helpers for governance: clients that sign as an administrator, and parsing and display of proposals."""

import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from hashlib import sha256
from typing import Any, TypeVar

import msgspec

from chaincode.api import Record
from chaincode.api.records import MalformedRecord, decode, encode
from chaincode.api.versions import PLUGIN_RIGHTS_DECLARED, UPGRADES_BY_DATE, VOTES_REHEARSED
from chaincode.governance.errors import AlreadyVoted, ProposalClosed, TooFewSigning
from chaincode.governance.later_actions import PLACEHOLDER
from chaincode.governance.messages import (
    Action,
    AnyAction,
    CastVote,
    PageRequest,
    Proposal,
    ProposalNumber,
    ProposalView,
    Propose,
    ProposedAction,
    Rehearsal,
    SetParameters,
    Status,
    Upgrade,
    UpgradeView,
)
from chaincode.governance.upgrade_dates import UpgradeDate, UpgradeRef
from chaincode.registry.errors import UnknownOrganisation
from identity import files
from identity.credentials import ClientIdentity
from network.client import Client, Description, Refused, list_all, whole
from network.consortium.action_fields import Kind, show_value
from network.consortium.create import ANYWHERE
from network.consortium.errors import FolderError, ProposalMalformed
from network.consortium.layout import NetworkFolder, NodeFolder
from wattloom.ports import LOOPBACK

TIMEOUT_S = 20.0
"""How long the gateways are retried, s. It covers a few consensus rounds with validators down."""
AGAIN_AFTER_S = 0.2
LAG_S = 1.0

Progress = Callable[[str], None]
R = TypeVar("R", bound=Record)


def administrators(network: NetworkFolder) -> list[str]:
    """Name the organisations whose administrators' keys are in the network's folder."""
    found = network.organisations_path.glob(f"*/admin/{ClientIdentity.STEM}.key")
    return sorted(path.parent.parent.name for path in found)


def administrator(network: NetworkFolder, organisation: str) -> ClientIdentity:
    """Return the identity of an organisation's administrator; raise `FolderError` if its key is not here."""
    present = administrators(network)
    if organisation not in present:
        whose = f"those of {', '.join(present)}" if present else "none"
        raise FolderError(
            f"there is no administrator's key of {organisation[:80]!a} in {network.organisations_path}: "
            f"there are {whose}"
        )
    return ClientIdentity.load(network.admin_path(organisation))


def administrator_client(network: NetworkFolder, organisation: str) -> Client:
    """Return a client that signs as an organisation's administrator, its own nodes' gateways first.

    Raises
    ------
    FolderError : its key is not in the network's folder
    """
    identity = administrator(network, organisation)
    own_first = sorted(network.nodes(), key=lambda node: node.settings().organisation != organisation)
    return gateway_client(network, own_first, identity=identity, patience_s=TIMEOUT_S)


def submit_patiently(client: Client, function: str, argument: Record, result: type[R]) -> R:
    """Submit a transaction, retrying on `TooFewSigning`, which late votes in a block can cause.

    Raises
    ------
    ClientError : see `Client.submit`
    """
    deadline_s = time.monotonic() + TIMEOUT_S
    while True:
        try:
            return client.submit(function, argument, result).result
        except Refused as refused:
            if refused.code != TooFewSigning.code or time.monotonic() > deadline_s:
                raise
            time.sleep(AGAIN_AFTER_S)


def any_administrator_client(
    network: NetworkFolder, nodes: Sequence[NodeFolder], *, patience_s: float
) -> Client | None:
    """Return a client for any local administrator that the ledger knows, or None if there is none.

    Raises
    ------
    NotAnswered : none of the nodes' gateways answers
    """
    for organisation in administrators(network):
        identity = ClientIdentity.load(network.admin_path(organisation))
        client = gateway_client(network, nodes, identity=identity, patience_s=patience_s)
        try:
            client.evaluate("governance:read_upgrade", None, UpgradeView)
        except Refused as refused:
            client.close()
            if refused.code != UnknownOrganisation.code:
                raise
        except BaseException:
            client.close()
            raise
        else:
            return client
    return None


def member_client(network: NetworkFolder) -> Client:
    """Return a client for any member whose administrator is in the folder. May raise `FolderError`."""
    client = any_administrator_client(network, network.nodes(), patience_s=TIMEOUT_S)
    if client is None:
        raise FolderError(
            f"{network.organisations_path} holds no administrator's key of a member: "
            "copy an organisation's `admin` folder there"
        )
    return client


def gateway_client(
    network: NetworkFolder,
    nodes: Sequence[NodeFolder],
    *,
    identity: ClientIdentity | None = None,
    patience_s: float,
) -> Client:
    """Return a client of these nodes' gateways, trusting the authorities in the nodes' own folders.

    Raises
    ------
    FolderError : there is no node
    KeyFileError : a node's authority cannot be read
    """
    if not nodes:
        raise FolderError(f"{network.nodes_path} holds no node, so there is no gateway to ask")
    trusted = dict.fromkeys(files.read_public(node.tls_path / "tls-ca.pem") for node in nodes)
    return Client(
        [_gateway_address(node) for node in nodes],
        ca_certificate=b"".join(trusted),
        identity=identity,
        chain_id=network.genesis().chain_id,
        patience_s=patience_s,
    )


def _gateway_address(node: NodeFolder) -> str:
    """Return a gateway's address from this machine, with a host name that its certificate covers."""
    settings = node.settings()
    on_loopback = settings.listen_host in (LOOPBACK, ANYWHERE)
    return f"{LOOPBACK if on_loopback else settings.host}:{settings.ports.gateway}"


FORMS = "`wattloom network actions` shows how to propose without JSON"


def read_proposal(action: bytes, *, where: str, text: str, open_for_s: int) -> Propose:
    """Build a proposal from an action's JSON; raise `ProposalMalformed`, naming the field."""
    try:
        found: AnyAction = msgspec.json.decode(action, type=AnyAction)
    except (msgspec.MsgspecError, UnicodeDecodeError) as error:
        raise ProposalMalformed(f"{where}: {error}; {FORMS}") from error
    wish = Propose(action=found, text=text, open_for_s=open_for_s)
    try:
        return decode(encode(wish), Propose)
    except MalformedRecord as error:
        raise ProposalMalformed(f"the proposal: {error}") from error


def with_rights(wish: Propose, ledger: Description) -> Propose:
    """Add to an upgrade the rights that its plug-ins declare, as far as the gateway's node has them."""
    if not isinstance(wish.action, Upgrade) or ledger.rules_version < PLUGIN_RIGHTS_DECLARED:
        return wish
    plugins = wish.action.plugins.items()
    rights = {name: list(ledger.uses.get((name, version), ())) for name, version in plugins}
    return msgspec.structs.replace(wish, rights=rights)


def unknown_rights(wish: Propose, ledger: Description) -> list[str]:
    """Return the plug-ins of an upgrade whose rights `with_rights` cannot find."""
    if not isinstance(wish.action, Upgrade) or ledger.rules_version < PLUGIN_RIGHTS_DECLARED:
        return []
    plugins = wish.action.plugins.items()
    return [f"{name} {version}" for name, version in plugins if (name, version) not in ledger.plugins]


def rehearse(client: Client, organisation: str, function: str, arguments: bytes) -> Proposal | None:
    """Return what `propose`, `vote` or `withdraw` would, or raise its `Refused`. None before rules 10."""
    if client.describe().rules_version < VOTES_REHEARSED:
        return None
    request = {"organisation": organisation, "function": function, "arguments": arguments}
    try:
        return client.evaluate("governance:rehearse", msgspec.convert(request, Rehearsal), Proposal)
    except Refused:
        time.sleep(LAG_S)  # the gateway may lack the block that another member has just seen
        return client.evaluate("governance:rehearse", msgspec.convert(request, Rehearsal), Proposal)


def upgrade_time_s(client: Client, number: int | None = None) -> int | None:
    """Return the time at which a proposal's upgrade begins, or else the planned one; None if it has none."""
    if client.describe().rules_version < UPGRADES_BY_DATE:
        return None
    return client.evaluate("governance:read_upgrade_date", UpgradeRef(number=number), UpgradeDate).begins_at_s


def awaited_voters(view: ProposalView) -> list[str]:
    """Return the electors that can still vote on a proposal."""
    voted = {vote.organisation for vote in view.votes}
    return [name for name in view.electors if name not in voted and view.proposal.status is Status.OPEN]


def support(client: Client, action: Action, text: str, tell: Progress) -> bool:
    """Vote for an action, proposing it if nobody has; return whether it has been carried out."""
    if waiting := proposals_of(client, action, Status.OPEN):
        number = waiting[0]
    else:
        wish = Propose(action=action, text=text)
        own = client.submit("governance:propose", wish, Proposal).result.number
        number = min([own, *proposals_of(client, action, Status.OPEN)])
        if number != own:  # another member has proposed it at the same moment
            client.submit("governance:withdraw", ProposalNumber(number=own), Proposal)
    try:
        submit_patiently(client, "governance:vote", CastVote(number=number, approve=True), Proposal)
    except Refused as refused:
        if refused.code not in (AlreadyVoted.code, ProposalClosed.code):
            raise
    view = view_proposal(client, number)
    tell(f"{action.__struct_config__.tag}: {outcome(view)}")
    return view.proposal.status is Status.EXECUTED


def proposals_of(client: Client, action: Action, status: Status) -> list[int]:
    """Return the numbers of the proposals of exactly this action that have a status."""
    found = list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal)
    return [each.number for each in found if (each.action, each.status) == (action, status)]


def all_proposals(client: Client) -> list[ProposalView]:
    """Return every proposal with its votes, oldest first."""
    found = list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal)
    return [view_proposal(client, each.number) for each in found]


def view_proposal(client: Client, number: int) -> ProposalView:
    """Return a proposal with its votes, as they count now."""
    return client.evaluate("governance:read_proposal", ProposalNumber(number=number), whole(ProposalView))


def proposed_action(client: Client, proposal: Proposal) -> ProposedAction:
    """Return a proposal's action and text, asking the ledger if the proposal holds only a placeholder."""
    if proposal.action != PLACEHOLDER:
        return ProposedAction(action=proposal.action, text=proposal.text)
    number = ProposalNumber(number=proposal.number)
    proposed = client.evaluate("governance:read_action", number, whole(ProposedAction))
    if proposed.action != PLACEHOLDER:
        return proposed
    # Only rules 10 have such an action, and this query.
    return client.evaluate("governance:read_any_action", number, whole(ProposedAction))


def proposal_row(view: ProposalView) -> tuple[str, ...]:
    """Return a proposal's row in the table of `wattloom network proposals`."""
    proposal = view.proposal
    state = str(proposal.status) + (f": {proposal.failure}" if proposal.failure else "")
    is_open = proposal.status is Status.OPEN
    ends = _moment(proposal.expires_at_s if is_open else proposal.closed_at_s)
    votes = _votes(view) if is_open else ""
    return str(proposal.number), state, votes, proposal.organisation, describe(proposal), ends


def describe(proposal: Proposal) -> str:
    """Describe a proposal in one line, with control characters replaced to protect the terminal."""
    line = proposal.text if proposal.action == PLACEHOLDER else _summary(proposal)
    return "".join(char if char.isprintable() else "\N{REPLACEMENT CHARACTER}" for char in line)


def _summary(proposal: Proposal) -> str:
    fields: dict[str, Any] = msgspec.to_builtins(proposal.action)
    said = [str(fields.pop("type"))]
    for name, value in fields.items():
        if name.endswith("certificate"):  # members compare its hash by telephone
            said.append(f"{name} sha256:{sha256(getattr(proposal.action, name)).hexdigest()}")
        elif isinstance(proposal.action, SetParameters):  # see `parameter_votes` for the values
            said += [name] if value else []
        elif name.endswith("_nano"):
            said.append(f"{name.removesuffix('_nano')} {show_value(Kind.MONEY, value)}")
        elif value not in (None, [], {}):
            said.append(f"{name} {value if isinstance(value, str) else msgspec.json.encode(value).decode()}")
    return " ".join(said) + (f" ({proposal.text})" if proposal.text else "")


def is_same_fingerprint(typed: str, computed: str) -> bool:
    """Compare a fingerprint that a person has typed with the real one, ignoring case and separators."""
    return [*filter(str.isalnum, typed.lower())] == [*filter(str.isalnum, computed)]


def outcome(view: ProposalView) -> str:
    """Return a sentence that states a proposal's status."""
    proposal = view.proposal
    if proposal.status is Status.OPEN:
        return f"proposal {proposal.number} is open: {_votes(view)}"
    reason = f": it could not be carried out, {proposal.failure}" if proposal.failure else ""
    return f"proposal {proposal.number} is {proposal.status}{reason}"


def _votes(view: ProposalView) -> str:
    against = f", {view.no} against" if view.no else ""
    return f"{view.yes} of {view.needed}{against}"


def describe_votes(view: ProposalView) -> str:
    """Say who has voted on an open proposal, who has not, and until when they can."""
    cast = ", ".join(f"{vote.organisation} {'yes' if vote.approve else 'no'}" for vote in view.votes)
    awaited = ", ".join(awaited_voters(view))
    deadline = _moment(view.proposal.expires_at_s)
    return f"voted: {cast or 'nobody'}; not yet: {awaited or 'nobody'}; open until {deadline} UTC"


def _moment(time_s: int) -> str:
    return datetime.fromtimestamp(time_s, UTC).strftime("%Y-%m-%d %H:%M")
