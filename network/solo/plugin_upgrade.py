"""Takes one organisation's steps towards a new plug-in, or a new version, on a running solo ledger."""

from collections.abc import Collection, Iterator
from typing import Final

from chaincode.api.versions import PLUGIN_RIGHTS_DECLARED
from chaincode.governance.errors import UpgradeTooSoon
from chaincode.governance.messages import (
    CastVote,
    PageRequest,
    Proposal,
    Propose,
    Status,
    Upgrade,
    UpgradeView,
)
from chaincode.governance.plugin_rights import describe_rights
from chaincode.governance.rules import NOTICE_BLOCKS
from network.client import Client, Description, list_all
from network.consortium.governance import describe, outcome, view_proposal, with_rights
from network.consortium.plugin_risks import TRUSTED_CODE, declared_builds, require_loaded, unaccepted_risks
from network.consortium.readiness import declare_nodes
from wattloom.errors import WattloomError

OWN_BLOCKS: Final = 10
"""Blocks allowed for the command's own proposal and vote, so that they do not use up the notice."""


class PluginNotUpgraded(WattloomError):
    """The plug-in cannot be upgraded as asked."""


class UpgradeFailed(PluginNotUpgraded):
    """The ledger has closed the proposal without planning the upgrade."""

    exit_code = 1


class OtherUpgradeWaits(PluginNotUpgraded):
    """The ledger plans one upgrade at a time, and an earlier one has not begun yet."""

    exit_code = 1


def upgrade_to_installed(
    client: Client, name: str, *, organisation: str, notice_blocks: int, accepted: Collection[str]
) -> Iterator[str]:
    """Declare the ledger's software, and vote for a plug-in's newest version; yield a sentence for each step.

    The upgrade is proposed first, unless another organisation has done so in the same way.
    """
    ledger = client.describe()
    if ledger.engine != "solo":
        raise PluginNotUpgraded("this is a network: use `wattloom network readiness --declare` and `propose`")
    version = max((version for plugin, version in ledger.plugins if plugin == name), default=None)
    if version is None:
        raise PluginNotUpgraded(f"the ledger has not loaded {name}: install its package, and restart it")
    rules = client.evaluate("governance:read_upgrade", None, UpgradeView)
    if rules.next_block.plugins.get(name) == version:
        yield f"{name} {version} is in force, and the ledger has loaded no later version"
        return

    require_loaded(accepted, [ledger])
    unaccepted = unaccepted_risks(ledger, organisation, declared_builds(client, ledger), accepted)
    if (name, version) in unaccepted:
        raise PluginNotUpgraded(unaccepted[name, version])
    declare_nodes(client, organisation, [ledger], accepted)
    yield f"declared that the ledger has {name} {version}"
    if rules.planned is not None and rules.planned.plugins.get(name) == version:
        yield f"it is planned for block {rules.planned.from_height}"
        return

    ledger = client.describe()  # the declarations have taken some blocks
    action = Upgrade(plugins={name: version}, from_height=ledger.height + OWN_BLOCKS + notice_blocks)
    proposal = _find_open(client, ledger, name, version)
    if proposal is None:
        _require_no_plan(client, name)
        proposal = client.submit(
            "governance:propose", with_rights(Propose(action=action), ledger), Proposal
        ).result
    yield f"proposal {proposal.number} of {proposal.organisation}: {describe(proposal)}"
    yield f"note: {TRUSTED_CODE}"
    client.submit("governance:vote", CastVote(number=proposal.number, approve=True))
    view = view_proposal(client, proposal.number)
    if view.proposal.status not in (Status.OPEN, Status.EXECUTED):
        is_too_soon = view.proposal.failure == UpgradeTooSoon.code
        remedy = "; run the command again with a larger --notice-blocks" if is_too_soon else ""
        raise UpgradeFailed(f"{outcome(view)}{remedy}")
    yield outcome(view)


def _require_no_plan(client: Client, name: str) -> None:
    """Raise `OtherUpgradeWaits` if an upgrade is planned. The ledger's own refusal names no plug-in."""
    view = client.evaluate("governance:read_upgrade", None, UpgradeView)
    planned, in_force = view.planned, view.next_block
    if planned is None:
        return
    changes = [] if planned.version == in_force.version else [f"rules {planned.version}"]
    for plugin, version in sorted(planned.plugins.items()):
        if version != in_force.plugins.get(plugin):
            changes.append(f"{plugin} {version}")
    raise OtherUpgradeWaits(
        f"the upgrade to {', '.join(changes)} is planned from block {planned.from_height}, "
        f"and the ledger is at block {client.describe().height}; only one upgrade can be planned at a time, "
        f"so wait until that one has begun, and then run this command for {name} again"
    )


def _find_open(client: Client, ledger: Description, name: str, version: int) -> Proposal | None:
    """Return an open proposal of just this version and its declared rights, unless its height is too near."""
    uses = ledger.uses.get((name, version), ())
    text = describe_rights({name: uses}) if ledger.rules_version >= PLUGIN_RIGHTS_DECLARED else ""
    for proposal in list_all(client, "governance:list_proposals", PageRequest(limit=50), Proposal):
        action = proposal.action
        if proposal.status is Status.OPEN and proposal.text == text and isinstance(action, Upgrade):
            is_same = action.plugins == {name: version} and action.version is None
            if (
                is_same and action.from_height > ledger.height + NOTICE_BLOCKS + 2
            ):  # a vote takes up to two blocks
                return proposal
    return None
