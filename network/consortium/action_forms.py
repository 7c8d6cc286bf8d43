"""The form of each action that members vote on. `network propose` and the console both use these forms."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import tzinfo
from typing import Any, Final

import msgspec

from chaincode.governance.messages import SetPluginBudget, Validators
from chaincode.governance.parameters import GROUPS
from chaincode.governance.records import NODE_ID_CHARS
from chaincode.governance.upgrade_dates import EARLIEST_S, LATEST_S, estimate_height
from identity.credentials import parse_pem
from identity.device_chains import verify_root
from network.chain.validator_key import ValidatorKey
from network.client import Client
from network.consortium.action_fields import Field, Kind, split_unit
from network.consortium.addresses import address_of
from network.consortium.admitting import verify_application
from network.consortium.errors import FieldRefused
from network.consortium.joining import Application
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.parameter_votes import present_parameters
from network.consortium.parts import parse_document
from network.consortium.removing import known_nodes
from wattloom import DAY_S
from wattloom.errors import WattloomError
from wattloom.messages import Message, joined

Json = dict[str, Any]


@dataclass(frozen=True, slots=True)
class Entries:
    """A form's values in the ledger's units, and what completes them. Only a command has a `network`."""

    values: Json
    client: Client
    network: NetworkFolder | None

    def local_node(self, name: str) -> NodeFolder | None:
        """Return a node's folder, if it is on this machine."""
        nodes = self.network.nodes() if self.network else []
        return next((node for node in nodes if node.name == name), None)


@dataclass(frozen=True, slots=True)
class ActionForm:
    """An action's title and fields; `build` returns its JSON, without the `type`."""

    title: Message
    fields: tuple[Field, ...]
    build: Callable[[Entries], Json]


def _number(record: type, ledger_name: str, label: Message) -> Field:
    """Return the optional field for a number of a record, with the ledger's limits."""
    fields = msgspec.inspect.type_info(record).fields  # type: ignore[attr-defined]
    found = next(each.type for each in fields if each.name == ledger_name.rpartition(".")[2])
    limits = getattr(found, "type", found)
    name, kind = split_unit(ledger_name)
    return Field(name, label, kind, is_required=False, least=limits.ge, most=limits.le)


LABELS: Final = {
    "market.gate_closure_s": Message("Least time between the end of orders and delivery"),
    "market.highest_price_cap_nano_per_wh": Message("Highest price"),
    "market.horizon_s": Message("How far ahead markets may open"),
    "market.hold_s": Message("How long a seller's earnings are held"),
    "market.exchange_nano_per_wh": Message("Price of energy between utilities"),
    "existence.epoch_s": Message("Length of an epoch of meters' keys"),
    "existence.request_s": Message("Time to request keys"),
    "existence.publish_s": Message("Time to publish keys"),
    "existence.grace_s": Message("How long receipts count after their epoch"),
    "existence.depth": Message("Depth of a key tree"),
    "existence.witnesses": Message("Witnesses that are drawn"),
    "existence.needed": Message("Witnesses that must sign"),
    "existence.trees_per_meter": Message("Key trees per meter"),
    "existence.trees": Message("Key trees per member"),
    "consensus.block_max_bytes": Message("Largest block"),
    "consensus.evidence_max_age_blocks": Message("Greatest age of evidence, in blocks"),
    "consensus.evidence_max_age_s": Message("Greatest age of evidence, in time"),
    "consensus.evidence_max_bytes": Message("Most evidence in a block"),
    "limit_nano": Message("Issuing limit"),
    "steps": Message("Steps of one call"),
    "call_depth": Message("Call depth"),
}
"""The label of each number that a vote can change, by the ledger's name."""

PARAMETERS: Final = {
    name: _number(GROUPS[name.partition(".")[0]], name, label)
    for name, label in LABELS.items()
    if "." in name
}

MEMBER: Final = Field("member", Message("Member"), Kind.MEMBER)
VALIDATOR: Final = Field("node", Message("Validator"), Kind.VALIDATOR)
APPLICATION: Final = Field("application", Message("Application of the newcomer"), Kind.FILE, False)
FINGERPRINT: Final = Field("fingerprint", Message("Fingerprint of the application"), Kind.FINGERPRINT, False)
FORMER_CA: Final = Field("certificate", Message("Or the CA certificate of a former member"), Kind.FILE, False)
ROOT: Final = Field("certificate", Message("Root certificate of the manufacturer"), Kind.FILE)
OWN_NODE: Final = Field("node", Message("Or a node in your network's folder"), Kind.NAME, False)
ADD: Final = Field("add", Message("Nodes to admit"), Kind.NODES, False)
REMOVE: Final = Field("remove", Message("Nodes to remove"), Kind.NODES, False)
BEGINS: Final = Field("at", Message("Start of the new rules"), Kind.TIME)
OPEN_FOR: Final = Field("open_for", Message("Voting period"), Kind.DURATION, least=60, most=30 * DAY_S)


def _application(entries: Entries) -> Application:
    if APPLICATION.name not in entries.values:
        raise APPLICATION.refusal(Message("is missing"))
    if FINGERPRINT.name not in entries.values:
        raise FINGERPRINT.refusal(Message("is missing"))
    try:
        application = parse_document(entries.values[APPLICATION.name], Application, where="the file")
    except WattloomError:
        raise APPLICATION.refusal(Message("is not a file of `wattloom network apply`")) from None
    network = entries.network
    try:
        verify_application(
            application,
            fingerprint=entries.values[FINGERPRINT.name],
            genesis_hash=entries.client.describe().genesis_hash,
            known=known_nodes(network) if network else (),
        )
    except WattloomError as error:
        raise APPLICATION.refusal(error) from None
    return application


def _certificate(entries: Entries, field: Field) -> tuple[str, bytes]:
    """Return the name on the ledger and the DER of a CA's certificate."""
    try:
        certificate = parse_pem(entries.values[field.name])[0]
        return verify_root(certificate), certificate
    except WattloomError:
        raise field.refusal(Message("is not the PEM file of a certificate authority")) from None


def _add_organisation(entries: Entries) -> Json:
    if FORMER_CA.name in entries.values and APPLICATION.name not in entries.values:
        name, certificate = _certificate(entries, FORMER_CA)
        return {"organisation": name, "ca_certificate": certificate}
    founder = _application(entries).signed.founder
    return {"organisation": founder.organisation, "ca_certificate": founder.ca_certificate}


def _add_manufacturer(entries: Entries) -> Json:
    name, certificate = _certificate(entries, ROOT)
    return {"manufacturer": name, "root_certificate": certificate}


def _add_validator(entries: Entries) -> Json:
    if OWN_NODE.name in entries.values and APPLICATION.name not in entries.values:
        folder = entries.local_node(entries.values[OWN_NODE.name])
        if folder is None:
            raise OWN_NODE.refusal(Message("run this command where the folder of that node is"))
        address = address_of(folder)
        public_key = ValidatorKey.load(folder.validator_key_path).public_key
    else:
        application = _application(entries)
        address = application.address
        public_key = application.signed.founder.nodes[0].validator_key
    return {
        "organisation": address.organisation,
        "node": address.node,
        "public_key": public_key,
        "node_id": address.node_id,
        "instead_of": entries.values.get("instead_of"),
    }


def _reinstate_validator(entries: Entries) -> Json:
    """Name the key in the node's folder, if a restore has given it a new one."""
    name = entries.values[VALIDATOR.name]
    if folder := entries.local_node(name):
        public_key = ValidatorKey.load(folder.validator_key_path).public_key
        seats = entries.client.evaluate("governance:read_validators", None, Validators).seats
        if all(seat.public_key != public_key for seat in seats):
            return {"node": name, "public_key": public_key}
    return {"node": name}


def _node_ids(entries: Entries, field: Field) -> list[str]:
    seats = entries.client.evaluate("governance:read_validators", None, Validators).seats
    known = {seat.node: seat.node_id for seat in seats if seat.node_id}
    if entries.network:
        known |= {node.node: node.node_id for node in known_nodes(entries.network)}
    typed = entries.values.get(field.name, "").replace(",", " ").split()
    for name in typed:
        if name not in known and not re.fullmatch(f"[0-9a-f]{{{NODE_ID_CHARS}}}", name):
            problem = Message("%(name)s is no ID, and none of %(nodes)s", name=name, nodes=joined(known))
            raise field.refusal(problem)
    return [known.get(name, name) for name in typed]


def _set_observers(entries: Entries) -> Json:
    added = _node_ids(entries, ADD)
    if APPLICATION.name in entries.values:
        added.append(_application(entries).address.node_id)
    admission = entries.values.get("admission") or present_parameters(entries.client).observers.admission
    return {"admission": admission, "add": added, "remove": _node_ids(entries, REMOVE)}


def _set_parameters(entries: Entries) -> Json:
    groups: Json = {}
    for ledger_name, field in PARAMETERS.items():
        if field.name in entries.values:
            group, _, name = ledger_name.partition(".")
            groups.setdefault(group, {})[name] = entries.values[field.name]
    return groups


def _upgrade(entries: Entries) -> Json:
    ledger = entries.client.describe()
    begins_at_s = entries.values[BEGINS.name]
    if not EARLIEST_S <= begins_at_s - ledger.block_time_s <= LATEST_S:
        raise BEGINS.refusal(Message("must be between a minute and a year from now"))
    plugins = re.findall(r"(\w+):([0-9]+)", entries.values.get("contracts", ""))
    return {
        "from_height": estimate_height(ledger.height, now_s=ledger.block_time_s, begins_at_s=begins_at_s),
        "version": entries.values.get("rules"),
        "plugins": {name: int(version) for name, version in plugins},
    }


def _set_plugin_budget(entries: Entries) -> Json:
    return entries.client.evaluate("governance:read_plugin_budget", None, dict) | entries.values


def _renamed(**ledger_names: str) -> Callable[[Entries], Json]:
    """Return a `build` that only gives each value the name that it has on the ledger."""
    return lambda entries: {ledger_names.get(name, name): value for name, value in entries.values.items()}


FORMS: Final = {
    "add_organisation": ActionForm(
        Message("Admit a member"), (APPLICATION, FINGERPRINT, FORMER_CA), _add_organisation
    ),
    "remove_organisation": ActionForm(Message("Remove a member"), (MEMBER,), _renamed(member="organisation")),
    "set_issuing_limit": ActionForm(
        Message("Set an issuing limit"),
        (MEMBER, Field("limit", LABELS["limit_nano"], Kind.MONEY)),
        _renamed(member="organisation", limit="limit_nano"),
    ),
    "book_payment": ActionForm(
        Message("Book a payment to a former member"),
        (
            Field("debtor", Message("Member that has paid"), Kind.MEMBER),
            Field("creditor", Message("Former member"), Kind.NAME),
            Field("amount", Message("Amount"), Kind.MONEY, least=10**7),
        ),
        _renamed(amount="amount_nano"),
    ),
    "set_observers": ActionForm(
        Message("Admit or remove observers"),
        (
            APPLICATION,
            FINGERPRINT,
            ADD,
            REMOVE,
            Field("admission", Message("Who may follow the ledger"), Kind.ADMISSION, False),
        ),
        _set_observers,
    ),
    "add_validator": ActionForm(
        Message("Offer a validator's seat"),
        (
            APPLICATION,
            FINGERPRINT,
            OWN_NODE,
            Field("instead_of", Message("Validator that it replaces"), Kind.VALIDATOR, False),
        ),
        _add_validator,
    ),
    "remove_validator": ActionForm(Message("Remove a validator"), (VALIDATOR,), _renamed()),
    "reinstate_validator": ActionForm(Message("Reinstate a validator"), (VALIDATOR,), _reinstate_validator),
    "add_manufacturer": ActionForm(Message("Trust a manufacturer of meters"), (ROOT,), _add_manufacturer),
    "remove_manufacturer": ActionForm(
        Message("Stop trusting a manufacturer"),
        (Field("manufacturer", Message("Manufacturer"), Kind.NAME),),
        _renamed(),
    ),
    "set_parameters": ActionForm(Message("Change parameters"), tuple(PARAMETERS.values()), _set_parameters),
    "upgrade": ActionForm(
        Message("Upgrade the rules"),
        (
            Field("rules", Message("Version of the rules"), Kind.COUNT, False, least=1, most=10**6),
            Field("contracts", Message("Members' own contracts"), Kind.CONTRACTS, False),
            BEGINS,
        ),
        _upgrade,
    ),
    "cancel_upgrade": ActionForm(Message("Cancel the planned upgrade"), (), _renamed()),
    "set_plugin_budget": ActionForm(
        Message("Set the budget of members' contracts"),
        tuple(_number(SetPluginBudget, name, LABELS[name]) for name in ("steps", "call_depth")),
        _set_plugin_budget,
    ),
}
"""The form of each action, by its `type` on the ledger."""


def parse_form(action: str, typed: Mapping[str, str | bytes], zone: tzinfo | None = None) -> Json:
    """Return the values of the fields that are not empty; a file is given as bytes. Raise `FieldRefused`."""
    fields = FORMS[action].fields
    values = {}
    for field in fields:
        given = typed.get(field.name, "").strip()
        if given:
            values[field.name] = given if isinstance(given, bytes) else field.parse(given, zone)
        elif field.is_required:
            raise field.refusal(Message("is missing"))
    if fields and not values:
        raise FieldRefused(action, FORMS[action].title, Message("fill in at least one field"))
    return values


def build_action(action: str, entries: Entries) -> bytes:
    """Return an action's JSON. May raise `FieldRefused` or `ClientError`."""
    return msgspec.json.encode({"type": action, **FORMS[action].build(entries)})
