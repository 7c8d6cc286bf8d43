"""Converts the heights in a solo ledger's state for a network, whose blocks begin again at height 1.

Only heights that the rules compare with the present one are converted: a planned upgrade, the upgrades in
open proposals, and the turns of the plug-ins' timers. IDs and records of past events keep their heights.
So does the auction's next free order index, which at its old height only skips IDs that are taken.
"""

from typing import Final

from msgspec.structs import replace

from chaincode.api import plugin_timers
from chaincode.api.execution import LEDGER
from chaincode.api.records import Record, decode, encode
from chaincode.genesis import GenesisEntry
from chaincode.governance import keys
from chaincode.governance.messages import Proposal, Status, Upgrade
from chaincode.governance.records import Rules
from chaincode.governance.seats import GOVERNANCE

TIMER_TURNS: Final = "timer_turns"
"""The key of `plugin_timers.Turns`. Its height may become negative, because it lies in the past."""

EARLIEST_UPGRADE: Final = 3
"""The block before an upgrade must show which validators sign, and a network's first block has no votes."""


def converted(entry: GenesisEntry, last_height: int) -> GenesisEntry:
    """Return an entry with its heights counted from the solo ledger's last block."""
    record: Record
    if (entry.contract, entry.key) == (LEDGER, TIMER_TURNS):
        turns = decode(entry.value, plugin_timers.Turns)
        record = replace(turns, height=turns.height - last_height)
    elif entry.contract == GOVERNANCE and entry.key.startswith("proposal/"):
        proposal = decode(entry.value, Proposal)
        if proposal.status is not Status.OPEN or not isinstance(proposal.action, Upgrade):
            return entry
        from_height = max(proposal.action.from_height - last_height, 0)
        record = replace(proposal, action=replace(proposal.action, from_height=from_height))
    else:
        return entry
    return replace(entry, value=encode(record))


def converted_plan(plan: Rules, last_height: int) -> Rules:
    """Return a planned upgrade with the same number of blocks still to go."""
    return replace(plan, from_height=max(plan.from_height - last_height, EARLIEST_UPGRADE))


def plan_entry(plan: Rules) -> GenesisEntry:
    """Return the genesis entry that plans an upgrade."""
    return GenesisEntry(contract=GOVERNANCE, key=keys.rules(plan.from_height), value=encode(plan))
