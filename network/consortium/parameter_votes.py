"""Prepare proposals, and tell voters their effect, each old and new value, and the risks."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import msgspec
from msgspec.structs import asdict, replace

from chaincode.api.records import decode
from chaincode.api.versions import NAMED_PARAMETERS_ONLY, UPGRADES_BY_DATE
from chaincode.governance.later_actions import PLACEHOLDER
from chaincode.governance.messages import (
    AnyAction,
    PageRequest,
    ParameterChanges,
    Parameters,
    Proposal,
    ProposalNumber,
    Propose,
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
from network.consortium.action_fields import show_value, split_unit
from network.consortium.effects import consequences_of, describe_effect, read_issuer
from network.consortium.governance import (
    describe_votes,
    proposed_action,
    upgrade_time_s,
    view_proposal,
    with_rights,
)
from network.consortium.parameter_risks import risk_warnings
from wattloom.messages import Message
from wattloom.terminal import tell, warn


@dataclass(frozen=True, slots=True)
class Change:
    """A parameter that a proposal sets, such as `market.hold_s`; `before` is None if it is not known."""

    name: str
    before: int | None
    after: int

    def __str__(self) -> str:
        name, kind = split_unit(self.name)
        after = show_value(kind, self.after)
        if self.before is None:
            return f"{name}: {after} (the ledger has no record of the old value)"
        if self.before == self.after:
            return f"{name}: {after} (unchanged)"
        return f"{name}: {show_value(kind, self.before)} -> {after}"


@dataclass(frozen=True, slots=True)
class Explanation:
    """The old and new values of a proposal, the warnings for its voters, and `notes` on an open one."""

    subject: str
    changes: list[Change]
    warnings: list[str]
    notes: list[str]

    def show(self, print_line: Callable[[str], None] = tell) -> None:
        """Print the notes and values, by default on standard error, and then the warnings."""
        for note in self.notes:
            print_line(f"{self.subject}: {note}")
        for change in self.changes:
            print_line(f"{self.subject} sets {change}")
        for sentence in self.warnings:
            warn(f"{self.subject}: {sentence}")


@dataclass(frozen=True, slots=True)
class Draft:
    """A proposal that nobody has signed yet: the argument of `governance:propose`, and what it means."""

    arguments: bytes
    wish: Propose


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


def prepare_draft(
    client: Client,
    wish: Propose,
    written: bytes,
    *,
    begins_at_s: int | None = None,
    genesis: ConsensusParams | None = None,
) -> Draft:
    """Complete a proposal whose action has the JSON `written`. Before rules 10, an upgrade has no time."""
    ledger = client.describe()
    wish = with_rights(wish, ledger)
    if begins_at_s is not None and ledger.rules_version >= UPGRADES_BY_DATE:
        wish = replace(wish, begins_at_s=begins_at_s)
    argument = prepare_proposal(client, wish, msgspec.json.decode(written), genesis)
    arguments = msgspec.json.encode(argument, order="sorted")
    sent = decode(arguments, Propose)
    if isinstance(sent.action, SetParameters):
        named = named_values(sent.action, msgspec.json.decode(arguments)["action"])
        sent = replace(sent, action=merge(present_parameters(client), named))
    return Draft(arguments, sent)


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
        is_open = proposal.status is Status.OPEN
        return changes_by(client, proposed_action(client, proposal).action) if is_open else []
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


def changes_by(client: Client, action: AnyAction) -> list[Change]:
    """Return the parameters, the limit or the budget that an action would change now."""
    if isinstance(action, SetParameters):
        before = values_of(present_parameters(client))
        after = values_of(action).items()
        return [Change(name, before.get(name), value) for name, value in after if before.get(name) != value]
    if isinstance(action, SetIssuingLimit):
        return [Change("limit_nano", read_issuer(client, action.organisation).limit_nano, action.limit_nano)]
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


def risks_of(client: Client, action: AnyAction) -> list[Message]:
    """Return how an action can stop a part of a market or the ledger, and what it leaves open."""
    if isinstance(action, SetParameters):
        return risk_warnings(values_of(present_parameters(client)), values_of(action))
    return consequences_of(client, action)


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
    """Return what a proposal changes. An open one also has its effect, its votes and its warnings."""
    subject = f"proposal {proposal.number}"
    changes = changes_of(client, proposal, genesis)
    if proposal.status is not Status.OPEN:
        return Explanation(subject, changes, [], [])
    proposed = proposed_action(client, proposal)
    effect = _effect(proposed.action, upgrade_time_s(client, proposal.number), proposed.meters)
    votes = describe_votes(view_proposal(client, proposal.number))
    warnings = [*map(str, risks_of(client, proposed.action)), *_overlaps_of(client, proposal)]
    return Explanation(subject, changes, warnings, [effect, votes])


def explain_draft(client: Client, draft: Draft) -> Explanation:
    """Return what a proposal would change, and its warnings."""
    action = draft.wish.action
    effect = _effect(action, draft.wish.begins_at_s or None, None)
    warnings = list(map(str, risks_of(client, action)))
    return Explanation("the proposal", changes_by(client, action), warnings, [effect])


def _effect(action: AnyAction, begins_at_s: int | None, meters: int | None) -> str:
    begins = None if begins_at_s is None else datetime.fromtimestamp(begins_at_s, UTC).astimezone()
    return " ".join(map(str, describe_effect(action, meters=meters, begins=begins)))
