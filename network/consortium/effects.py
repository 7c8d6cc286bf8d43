"""What an action does if its proposal passes, and what follows from that, for voters."""

from collections import Counter
from collections.abc import Callable, Mapping
from datetime import datetime
from functools import partial
from hashlib import sha256

from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.api.versions import VOTES_REHEARSED
from chaincode.governance import messages as actions
from chaincode.governance.messages import AnyAction, Support, Validators
from chaincode.governance.records import Admission
from network.client import Client, list_all
from network.consortium.action_fields import Kind, show_value
from network.consortium.checklist import money, read_checklist
from network.consortium.errors import LeavingRefused
from network.signing import sole_stoppers
from wattloom.messages import Message, Text, day_time_and_zone, joined, message_of, prefixed

_EXACT_MONEY = partial(show_value, Kind.MONEY)


def describe_effect(
    action: AnyAction,
    *,
    meters: int | None = None,
    begins: datetime | None = None,
    owners: Mapping[str, str] | None = None,
    say_money: Callable[[int], Text] = _EXACT_MONEY,
) -> list[Message]:
    """Return the sentences that say what an action does.

    Parameters
    ----------
    meters : the number of meters that a manufacturer's removal affects
    begins : the time of an upgrade, if it has one
    owners : the organisation of each node, by its ID
    """
    match action:
        case actions.AddOrganisation(organisation=name):
            return [
                Message("%(organisation)s becomes a member, and can read the ledger.", organisation=name),
                _fingerprint(action.ca_certificate),
            ]
        case actions.RemoveOrganisation(organisation=name):
            removed = Message(
                "%(organisation)s is removed with its validators, and its homes can no longer trade.",
                organisation=name,
            )
            return [removed]
        case actions.AddManufacturer(manufacturer=name):
            return [
                Message("Meters of the manufacturer %(manufacturer)s are trusted.", manufacturer=name),
                _fingerprint(action.root_certificate),
            ]
        case actions.RemoveManufacturer(manufacturer=name):
            distrusted = Message(
                "Meters of the manufacturer %(manufacturer)s are no longer trusted. Past bills stay valid.",
                manufacturer=name,
            )
            if meters is None:
                return [distrusted]
            return [distrusted, Message("Meters affected: %(meters)s.", meters=meters)]
        case actions.SetPluginBudget():
            budget = Message(
                "A call of a member's contract may take %(steps)s steps, at a call depth of up to "
                "%(call_depth)s.",
                steps=action.steps,
                call_depth=action.call_depth,
            )
            return [budget]
        case actions.AddValidator() | actions.RemoveValidator() | actions.ReinstateValidator():
            return _describe_seat(action)
        case actions.SetObservers():
            return _describe_observers(action, owners or {})
        case actions.SetParameters():
            return [Message("Parameters of the ledger change for all members.")]
        case actions.SetIssuingLimit():
            limit = Message(
                "%(organisation)s may be liable for up to %(amount)s.",
                organisation=action.organisation,
                amount=say_money(action.limit_nano),
            )
            return [limit]
        case actions.BookPayment():
            payment = Message(
                "A payment of %(amount)s by %(debtor)s to the former member %(creditor)s is booked. Vote "
                "for it only if you have seen the bank's confirmation.",
                amount=say_money(action.amount_nano),
                debtor=action.debtor,
                creditor=action.creditor,
            )
            return [payment]
        case actions.Upgrade():
            return _describe_upgrade(action, begins)
        case actions.CancelUpgrade():
            return [Message("The planned upgrade is cancelled.")]


def _fingerprint(certificate: bytes) -> Message:
    return Message("Its certificate is sha256:%(digest)s.", digest=sha256(certificate).hexdigest())


def _describe_seat(
    action: actions.AddValidator | actions.RemoveValidator | actions.ReinstateValidator,
) -> list[Message]:
    node = action.node
    if isinstance(action, actions.RemoveValidator):
        return [
            Message(
                "The node %(node)s loses its validator's seat, and its organisation that vote.", node=node
            )
        ]
    if isinstance(action, actions.ReinstateValidator):
        said = [Message("The node %(node)s is offered its seat again.", node=node)]
        return [*said, Message("It gets a new key.")] if action.public_key else said
    offered = Message(
        "The node %(node)s of %(organisation)s is offered a validator's seat, and with it a vote.",
        node=node,
        organisation=action.organisation,
    )
    if action.instead_of is None:
        return [offered]
    return [offered, Message("The seat of %(node)s ends then.", node=action.instead_of)]


def _describe_observers(action: actions.SetObservers, owners: Mapping[str, str]) -> list[Message]:
    def named(node_ids: list[str]) -> Message:
        return joined(f"{each} ({owners[each]})" if each in owners else each for each in node_ids)

    said = []
    if action.add:
        said.append(Message("These nodes may then copy all blocks: %(nodes)s.", nodes=named(action.add)))
    if action.remove:
        said.append(Message("These nodes are taken off the list: %(nodes)s.", nodes=named(action.remove)))
    if action.admission is Admission.OPEN:
        return [*said, Message("Any node may follow the ledger.")]
    return [*said, Message("Only listed nodes may follow the ledger.")]


def _describe_upgrade(action: actions.Upgrade, begins: datetime | None) -> list[Message]:
    contracts = [f"Wattloom {action.version}"] if action.version else []
    contracts += [f"{name} {version}" for name, version in action.plugins.items()]
    if begins is None:
        start = Message("block %(height)s", height=action.from_height)
    else:
        start = day_time_and_zone(begins)
    said = [
        Message(
            "From %(start)s on, these rules hold: %(rules)s. A node without them stops.",
            start=start,
            rules=joined(contracts),
        )
    ]
    if action.plugins:
        said.append(Message("A member's contract is trusted code, which can halt the network."))
    return said


def read_issuer(client: Client, organisation: str) -> Issuer:
    """Return an organisation's issuing limit and liability."""
    issuers = list_all(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
    own = (each for each in issuers if each.organisation == organisation)
    return next(own, Issuer(organisation=organisation))


def consequences_of(client: Client, action: AnyAction) -> list[Message]:
    """Return what an action would leave open or put at risk, as the ledger stands now."""
    match action:
        case actions.RemoveOrganisation(organisation=name):
            return [*_left_open_by(client, name), *_new_stoppers(client, action)]
        case actions.AddValidator() | actions.RemoveValidator():
            return _new_stoppers(client, action)
        case actions.SetIssuingLimit():
            return _exceeded_limit(client, action)
        case actions.Upgrade():
            return _not_ready_for(client, action)
        case actions.SetObservers(admission=Admission.OPEN):
            return [Message("anybody who reaches a node can read every order and bill")]
    return []


def _left_open_by(client: Client, organisation: str) -> list[Message]:
    try:
        found = read_checklist(client, organisation)
    except LeavingRefused as refusal:
        return [message_of(refusal)]
    ends_observers = bool(found.departure.observers)
    shown = [item for item in found.items if item.is_open or (item.subject == "nodes" and ends_observers)]
    return [prefixed(organisation, item.message) for item in shown]


def _new_stoppers(
    client: Client, action: actions.AddValidator | actions.RemoveValidator | actions.RemoveOrganisation
) -> list[Message]:
    seats = client.evaluate("governance:read_validators", None, Validators).seats
    before = {seat.node: seat.organisation for seat in seats if seat.power}
    if isinstance(action, actions.RemoveOrganisation):
        after = {node: owner for node, owner in before.items() if owner != action.organisation}
    elif isinstance(action, actions.RemoveValidator):
        after = {node: owner for node, owner in before.items() if node != action.node}
    else:
        after = {node: owner for node, owner in before.items() if node != action.instead_of}
        after[action.node] = action.organisation
    known = sole_stoppers(Counter(before.values()))
    stoppers = [name for name in sole_stoppers(Counter(after.values())) if name not in known]
    if not stoppers:
        return []
    return [
        Message("each of these members could then stop the ledger alone: %(names)s", names=joined(stoppers))
    ]


def _exceeded_limit(client: Client, action: actions.SetIssuingLimit) -> list[Message]:
    liable_nano = read_issuer(client, action.organisation).liable_nano
    if liable_nano < action.limit_nano:
        return []
    exceeded = Message(
        "%(organisation)s is liable for %(amount)s already, so its market could grant no further credit, "
        "and book no deposit",
        organisation=action.organisation,
        amount=money(liable_nano),
    )
    return [exceeded]


def _not_ready_for(client: Client, upgrade: actions.Upgrade) -> list[Message]:
    if client.describe().rules_version < VOTES_REHEARSED:
        return []
    support = client.evaluate("governance:read_support", upgrade, Support)
    electors = client.evaluate("governance:read_validators", None, Validators).electors
    missing = [name for name in electors if name not in support.organisations]
    if not missing:
        return []
    said = [Message("these members have not declared that they are ready: %(names)s", names=joined(missing))]
    if support.votes < support.needed:
        said.append(Message("unless more of them do so in time, the upgrade lapses"))
    return said
