"""Prepare proposals of `set_parameters`, and tell voters each old and new value."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import msgspec
from msgspec.structs import asdict, replace

from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.api.versions import NAMED_PARAMETERS_ONLY
from chaincode.governance.later_actions import PLACEHOLDER
from chaincode.governance.messages import (
    PageRequest,
    ParameterChanges,
    Parameters,
    Proposal,
    ProposalNumber,
    Propose,
    RemoveOrganisation,
    SetIssuingLimit,
    SetParameters,
    SetPluginBudget,
    Status,
)
from chaincode.governance.parameters import GROUPS, merge, named_values, values_of
from chaincode.governance.records import ConsensusLimits
from network.chain.encoding import NS_PER_S
from network.chain.genesis import ConsensusParams
from network.client import Client, Refused, list_all, whole
from network.consortium.checklist import read_checklist
from network.consortium.errors import LeavingRefused
from network.consortium.governance import proposed_action
from network.consortium.parameter_risks import risk_warnings
from wattloom.messages import Message, message_of, prefixed
from wattloom.terminal import tell, warn


@dataclass(frozen=True, slots=True)
class Change:
    """A parameter that a proposal sets, such as `market.hold_s`; `before` is None if it is not known."""

    name: str
    before: int | None
    after: int

    def __str__(self) -> str:
        if self.before is None:
            return f"{self.name}: {self.after} (the ledger has no record of the old value)"
        if self.before == self.after:
            return f"{self.name}: {self.after} (unchanged)"
        return f"{self.name}: {self.before} -> {self.after}"


@dataclass(frozen=True, slots=True)
class Explanation:
    """The old and new values of a proposal, and the warnings for its voters."""

    number: int
    changes: list[Change]
    warnings: list[str]

    def show(self, print_line: Callable[[str], None] = tell) -> None:
        """Print the values, by default on standard error, and then the warnings."""
        for change in self.changes:
            print_line(f"proposal {self.number} sets {change}")
        for sentence in self.warnings:
            warn(f"proposal {self.number}: {sentence}")


def present_parameters(client: Client) -> Parameters:
    """Return the parameters that are in force."""
    return client.evaluate("governance:read_parameters", None, Parameters)


def genesis_values(params: ConsensusParams) -> dict[str, int]:
    """Return the engine's limits that hold until the first vote on them, by name."""
    return {
        "consensus.block_max_bytes": params.block_max_bytes,
        "consensus.evidence_max_age_blocks": params.evidence_max_age_blocks,
        "consensus.evidence_max_age_s": params.evidence_max_age_ns // NS_PER_S,
        "consensus.evidence_max_bytes": params.evidence_max_bytes,
    }


def prepare_proposal(
    client: Client, wish: Propose, written: Mapping[str, Any], genesis: ConsensusParams | None = None
) -> Propose | dict[str, Any]:
    """Return the argument of `governance:propose` that changes only the parameters in the JSON `written`.

    Before rules 8, the ledger would give omitted fields their defaults, so the present values are filled in.
    """
    if not isinstance(wish.action, SetParameters):
        return wish
    present = present_parameters(client)
    named = named_values(wish.action, written)
    if genesis is not None and present.consensus is None and wish.action.consensus is not None:
        named = _unusual_limits(genesis) | named
    if client.describe().rules_version < NAMED_PARAMETERS_ONLY:
        return replace(wish, action=merge(present, named))
    action: dict[str, Any] = {"type": "set_parameters"}
    for name, value in named.items():
        group, _, field = name.partition(".")
        action.setdefault(group, {})[field] = value
    argument: dict[str, Any] = msgspec.to_builtins(wish)
    return argument | {"action": action}


def _unusual_limits(genesis: ConsensusParams) -> dict[str, int]:
    """Return the limits of a genesis that differ from the defaults, which the contract would assume."""
    defaults = values_of(SetParameters(consensus=ConsensusLimits()))
    unusual = {}
    for name, value in genesis_values(genesis).items():
        # No vote can keep a limit beyond its range. The voters then see that it changes to the default.
        with suppress(msgspec.ValidationError):
            msgspec.convert({name.partition(".")[2]: value}, ConsensusLimits)
            if value != defaults[name]:
                unusual[name] = value
    return unusual


def changes_of(client: Client, proposal: Proposal, genesis: ConsensusParams | None = None) -> list[Change]:
    """Return each parameter that a proposal names or changes, or the limit or budget that it would change."""
    if not isinstance(proposal.action, SetParameters) or proposal.action == PLACEHOLDER:
        return _other_changes(client, proposal) if proposal.status is Status.OPEN else []
    after = values_of(proposal.action)
    stored = _stored_changes(client, proposal)
    if stored is None and proposal.status is not Status.OPEN:
        return [Change(name, None, value) for name, value in after.items()]
    stored = stored or ParameterChanges(named=after, before=values_of(present_parameters(client)))
    before = ({} if genesis is None else genesis_values(genesis)) | stored.before
    return [
        Change(name, before.get(name), value)
        for name, value in after.items()
        if name in stored.named or before.get(name) != value
    ]


def _other_changes(client: Client, proposal: Proposal) -> list[Change]:
    action = proposed_action(client, proposal).action
    if isinstance(action, SetIssuingLimit):
        issuers = list_all(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
        limits_nano = {each.organisation: each.limit_nano for each in issuers}
        return [Change("limit_nano", limits_nano.get(action.organisation, 0), action.limit_nano)]
    if isinstance(action, SetPluginBudget):
        budget = client.evaluate("governance:read_plugin_budget", None, dict)
        return [Change(name, budget[name], value) for name, value in asdict(action).items()]
    return []


def _stored_changes(client: Client, proposal: Proposal) -> ParameterChanges | None:
    """Return what the ledger has stored beside a proposal; None if it was opened before rules 8."""
    try:
        number = ProposalNumber(number=proposal.number)
        return client.evaluate("governance:read_changes", number, whole(ParameterChanges))
    except Refused as refusal:
        if refusal.code not in ("NOT_FOUND", "UNKNOWN_FUNCTION"):
            raise
        return None


def _groups_of(proposal: Proposal) -> set[str]:
    if not isinstance(proposal.action, SetParameters):
        return set()
    return {group for group in GROUPS if getattr(proposal.action, group) is not None}


def risks_of(client: Client, proposal: Proposal) -> list[Message]:
    """Return how an open proposal's values can stop a part of a market, or what a removal leaves open."""
    if proposal.status is not Status.OPEN:
        return []
    match proposal.action:
        case SetParameters():
            return risk_warnings(values_of(present_parameters(client)), values_of(proposal.action))
        case RemoveOrganisation(organisation=name):
            return _left_open_by(client, name)
    return []


def _left_open_by(client: Client, organisation: str) -> list[Message]:
    try:
        found = read_checklist(client, organisation)
    except LeavingRefused as refusal:
        return [message_of(refusal)]
    ends_observers = bool(found.departure.observers)
    shown = [item for item in found.items if item.is_open or (item.subject == "nodes" and ends_observers)]
    return [prefixed(organisation, item.message) for item in shown]


def _overlaps_of(client: Client, proposal: Proposal) -> list[str]:
    """Return a warning for each other open proposal that this one would undo."""
    if proposal.status is not Status.OPEN or not _groups_of(proposal):
        return []
    if _stored_changes(client, proposal) is not None:
        return []
    others = list_all(client, "governance:list_proposals", PageRequest(limit=50), whole(Proposal))
    return [
        f"proposal {other.number} is open too, and sets {' and '.join(sorted(shared))}. Before rules "
        f"{NAMED_PARAMETERS_ONLY}, a proposal sets whole groups, so the one that passes later undoes the "
        "other. Decide one of them, and then propose the other again"
        for other in others
        if other.status is Status.OPEN and other.number != proposal.number
        if (shared := _groups_of(other) & _groups_of(proposal))
    ]


def explain(client: Client, proposal: Proposal, genesis: ConsensusParams | None = None) -> Explanation:
    """Return what a proposal changes, and its warnings."""
    warnings = [*map(str, risks_of(client, proposal)), *_overlaps_of(client, proposal)]
    return Explanation(proposal.number, changes_of(client, proposal, genesis), warnings)
