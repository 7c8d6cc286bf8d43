"""Asks a node's engine which peers it hears from, and which validators sign."""

import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Final

from chaincode.governance.records import Seat, address_of
from chaincode.governance.seats import active_seats, governance_of
from network.chain.encoding import NS_PER_S
from network.chain.errors import HeightMissing
from network.chain.validators import Flag
from network.cometbft.chain_reader import ChainReader
from network.cometbft.peer_height import Heights, read_heights
from network.cometbft.rpc import RpcClient
from network.signing import ValidatorHealth
from network.state.history import StateReader
from network.state.store import Store

STALLED_AFTER_S: Final = 10
"""A node counts as stalled when a block is overdue by this many seconds."""

BACKLOG: Final = 1_000
"""This many waiting transactions count as an overload."""

BUSY_FOR_S: Final = 60
"""During an overload, a connected validator may be this many seconds late with its vote, and still signs."""

SILENT_AFTER_S: Final = 75
"""A connection counts as dead after this many seconds without a message. CometBFT pings every 60 seconds."""

MISSED_BLOCKS: Final = 8
"""A validator does not sign once it has missed this many blocks in a row, and its turn to propose one."""

SEARCHED_BLOCKS: Final = 100
"""How far back a validator's last signature is searched for."""

SIGNS_AFTER: Final = 2
"""A validator starts signing this many blocks after it has taken its seat."""

PRECOMMIT_STEP: Final = 6

_VOTER: Final = re.compile(r"Vote\{\d+:([0-9A-F]{12}) ")
"""CometBFT prints a vote with the first six bytes of the validator's address. Source: `types/vote.go`."""


@dataclass(frozen=True, slots=True)
class Survey:
    """What a node knows about the others at one moment.

    Attributes
    ----------
    is_syncing : whether the engine fetches a snapshot or old blocks, and takes no part in consensus
    is_alone : whether it has no connection yet, or no more, although there are other validators
    waiting : the number of transactions in its mempool
    quiet_s : seconds since the last message of each connected peer, by node ID
    validators : empty if the node cannot know the present: it catches up, or is alone and owes no block
    addresses : the IP address of each connected peer
    """

    is_syncing: bool = False
    is_alone: bool = False
    heights: Heights = Heights(0)  # noqa: RUF009 - immutable
    waiting: int = 0
    quiet_s: dict[str, int] = field(default_factory=dict)
    validators: tuple[ValidatorHealth, ...] = ()
    addresses: tuple[str, ...] = ()

    @property
    def is_catching_up(self) -> bool:
        """Whether the node lacks many blocks, whatever its engine says."""
        return self.is_syncing or bool(self.heights.behind_blocks)

    def hears(self, node_id: str) -> bool:
        """Tell whether a peer is connected and has sent something recently."""
        return self.quiet_s.get(node_id, SILENT_AFTER_S) < SILENT_AFTER_S


def read_seats(store: Store) -> list[Seat]:
    """Return the active validators in a node's state. May raise `MachineFault`."""
    with store.snapshot() as view:
        return active_seats(governance_of(StateReader(view)))


class Surveyor:
    """Surveys one node. It remembers signatures, so a repeated survey reads only the new blocks."""

    def __init__(self, rpc: RpcClient) -> None:
        self._rpc = rpc
        self._chain = ChainReader(rpc)
        self._last_signed: dict[bytes, tuple[int, int]] = {}
        self._searched_height = 0

    def survey(self, seats: Sequence[Seat], *, peers: Iterable[str], overdue_s: float) -> Survey:
        """Return the node's present view of its peers and of these validators. May raise `RpcError`.

        Parameters
        ----------
        peers : `id@host:port` of the nodes that it is to stay connected to
        overdue_s : how long its next block is overdue
        """
        status = self._rpc.call("status")
        sync = status["sync_info"]
        connected = self._rpc.call("net_info")["peers"]
        trusted = {peer.partition("@")[0] for peer in peers} | {seat.node_id or "" for seat in seats}
        survey = Survey(
            is_syncing=bool(sync["catching_up"]),
            is_alone=len(seats) > 1 and not connected,
            heights=read_heights(self._rpc, sync, trusted=trusted, now_s=time.time()),
            waiting=int(self._rpc.call("num_unconfirmed_txs")["total"]),
            quiet_s={
                peer["node_info"]["id"]: int(peer["connection_status"]["RecvMonitor"]["Idle"]) // NS_PER_S
                for peer in connected
            },
            addresses=tuple(peer["remote_ip"] for peer in connected),
        )
        if survey.is_catching_up or (survey.is_alone and overdue_s <= STALLED_AFTER_S):
            return survey
        return replace(survey, validators=tuple(self._judge(seats, status, survey, overdue_s)))

    def _judge(
        self, seats: Sequence[Seat], status: Mapping[str, Any], survey: Survey, overdue_s: float
    ) -> Iterator[ValidatorHealth]:
        """Tell for each validator whether it signs."""
        sync = status["sync_info"]
        newest = int(sync["latest_block_height"]) - 1  # only the next block holds all votes for a block
        self._search_signatures(seats, newest)
        voters = self._present_voters() if overdue_s > STALLED_AFTER_S else None
        is_overloaded = survey.waiting >= BACKLOG and overdue_s < BUSY_FOR_S
        for seat in seats:
            address = address_of(seat.public_key)
            height, time_s = self._last_signed.get(address, (0, 0))
            known_from = max(height, seat.since_height + SIGNS_AFTER, int(sync["earliest_block_height"]))
            signs = newest - known_from < max(MISSED_BLOCKS, len(seats))
            if voters is not None:
                is_present = survey.hears(seat.node_id or "") or seat.node_id == status["node_info"]["id"]
                is_busy = signs and is_overloaded and is_present
                signs = is_busy or address[:6].hex().upper() in voters
            heard_s = survey.quiet_s.get(seat.node_id or "")
            yield ValidatorHealth(seat.node, seat.organisation, signs, height, time_s, heard_s)

    def _search_signatures(self, seats: Sequence[Seat], newest: int) -> None:
        """Read the new blocks backwards, until each validator's last signature is found."""
        wanted = {address_of(seat.public_key) for seat in seats}
        with suppress(HeightMissing):  # the node began with a snapshot
            for height in range(newest, max(self._searched_height, newest - SEARCHED_BLOCKS), -1):
                if not wanted:
                    break
                header, commit = self._chain.signed_header(height)
                signers = {each.validator_address for each in commit.signatures if each.flag != Flag.ABSENT}
                signers.add(header.proposer_address)  # a distant validator's votes may always come too late
                self._last_signed |= dict.fromkeys(wanted & signers, (height, header.time.seconds))
                wanted -= signers
        self._searched_height = max(self._searched_height, newest)

    def _present_voters(self) -> set[str]:
        """Return the short addresses of those who have voted in the step at which consensus is stuck."""
        state = self._rpc.call("consensus_state")["round_state"]
        _, number, step = map(int, state["height/round/step"].split("/"))
        for votes in reversed(state["height_vote_set"]):
            if int(votes["round"]) > number:
                continue
            is_precommitting = int(votes["round"]) < number or step >= PRECOMMIT_STEP
            listed = votes["precommits" if is_precommitting else "prevotes"] or ()
            if voters := {found[1] for each in listed if (found := _VOTER.match(each))}:
                return voters
        return set()
