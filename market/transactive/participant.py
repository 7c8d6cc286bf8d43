"""A participant of a masked session: one home with its own agent, or all hosted homes together.

It sends the sums of its homes' numbers under masks. Decisions and anchors stay in its own memory, where it
writes them before it sends anything: so after a kill it sends the same again, and no mask hides two values.
"""

import secrets
from collections.abc import Iterable, Sequence
from contextlib import aclosing
from dataclasses import dataclass
from enum import StrEnum
from typing import TYPE_CHECKING, Final, Protocol

import msgspec
import numpy as np
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import organisation_of
from chaincode.transactive.errors import AlreadyJoined, AlreadySubmitted, ClosedRound, WrongPhase
from chaincode.transactive.masked_records import NANO_KWH_PER_MWH, JoinMasked, MaskedView, SubmitMasked
from chaincode.transactive.records import Phase
from chaincode.transactive.terms import MAX_HOMES
from market.coordination.errors import RosterRefused
from market.coordination.roster import KEY_BYTES
from market.local_time import Ints
from market.transactive.flows import Flows, memberships
from market.transactive.masking import Masks, roster_hash, session_key
from market.transactive.waiting import ENDED, Deadline, await_session, read_masked, steps
from market.units import NANO, Array, from_nano, from_pico, to_wh
from network.client import AsyncClient, Refused
from wattloom.errors import WattloomError
from wattloom.logs import log

if TYPE_CHECKING:
    from market.homes.home import Home

__all__ = ["DayPlan", "Group", "Memory", "OtherSlots", "Participant", "Standing", "await_session"]

MOST_MOVED: Final = 2**62 // MAX_HOMES
"""The most that one home reports as its squared movement, mWh^2 (68 kWh), so that no honest sum overflows."""

OVERTAKEN: Final = {each.code for each in (AlreadyJoined, AlreadySubmitted, ClosedRound, WrongPhase)}


class Memory(Protocol):
    """Where a participant keeps one private value; it holds the key of the running session."""

    def load(self) -> bytes | None:
        """Return what was saved last."""
        ...

    def save(self, state: bytes) -> None:
        """Replace it, durably."""
        ...


class Group(Protocol):
    """The problems of n homes over T slots, such as a `CommunitySolver`."""

    @property
    def homes(self) -> Sequence["Home"]:
        """The homes, in the order of all rows."""
        ...

    def solve_exchange(self, prices_per_kwh: Array, anchors_kwh: Array, rho: float) -> Array:
        """Return each home's answer (n, T) to prices (T,) and anchors (n, T)."""
        ...


class Standing(StrEnum):
    """What became of a participant in a day's session."""

    PLANNED = "planned"
    TOO_FEW = "too-few"
    TOO_FEW_ALIKE = "too-few-alike"
    ABSENT = "absent"
    KEY_TAKEN = "key-taken"
    BROKEN_OFF = "broken-off"

    @property
    def sentence(self) -> str:
        """The same for the family."""
        return _SENTENCES[self]


_SENTENCES: Final = {
    Standing.PLANNED: "Your home has planned with its neighbours. Only the sum of all plans was visible.",
    Standing.TOO_FEW: (
        "Fewer than three homes run their own agent, so they cannot hide each other's plans. Your agent has "
        "sent no plan, and follows the community's price. You still get your rebate."
    ),
    Standing.TOO_FEW_ALIKE: (
        "Fewer than three homes on your part of the grid run their own agent, so they cannot hide each "
        "other's plans. Your agent has sent no plan, and follows the community's price. You still get your "
        "rebate."
    ),
    Standing.ABSENT: (
        "Your home was not invited to plan with its neighbours, or came too late. It follows the community's "
        "price. You still get your rebate."
    ),
    Standing.KEY_TAKEN: (
        "Your home has joined the planning with a key that this agent does not have, so it has sent no plan. "
        "If you have not reset this agent or started a second one, tell your utility."
    ),
    Standing.BROKEN_OFF: (
        "The neighbours' planning broke off. Your home plans by itself, and neighbours share at the middle "
        "price. You still get your rebate."
    ),
}


@dataclass(frozen=True, slots=True, eq=False)
class DayPlan:
    """What a session leaves a group of n homes with.

    Attributes
    ----------
    plans_wh : (n, T), what each home means to get from neighbours; negative: to give them
    prices_per_kwh : (T,), the dual price; None if the session is void
    neighbours : the other homes with their own agent, whose masks have hidden these plans
    flows_wh : (n, T), the import less export that each home plans; None unless a group's sum holds it
    """

    standing: Standing
    plans_wh: Ints
    prices_per_kwh: Array | None
    iterations: int
    neighbours: tuple[str, ...] = ()
    flows_wh: Ints | None = None

    def by_home(self, names: Iterable[str]) -> tuple[dict[str, list[int]], dict[str, list[int]]]:
        """Return plans and flows by the homes' names."""
        flows, homes = [] if self.flows_wh is None else self.flows_wh.tolist(), list(names)
        return dict(zip(homes, self.plans_wh.tolist(), strict=True)), dict(zip(homes, flows, strict=False))


class OtherSlots(WattloomError):
    """A session is for other slots than those that a home plans."""


class _State(msgspec.Struct, frozen=True, kw_only=True):
    """A participant's memory. Decisions and anchors, by home, and `numbers` are those of `iteration`.

    Where homes are in a group's sum, a decision has their trades and then their flows, and `charges_per_kwh`
    has the congestion prices that they have answered.
    """

    session_id: str
    public_key: bytes
    private_key: bytes
    roster: bytes = b""
    iteration: int = 0
    numbers: list[int] = []
    decisions_kwh: dict[str, list[float]] = {}
    anchors_kwh: dict[str, list[float]] = {}
    charges_per_kwh: dict[str, list[float]] = {}


class Participant:
    """Takes part in masked sessions for a group of homes.

    Parameters
    ----------
    client, party_id : a home's agent, or the session's coordinator, which answers for the hosted homes
    pass_deadline : is given each deadline while others are awaited, for a clock that must be moved there
    """

    def __init__(
        self, client: AsyncClient, party_id: str, memory: Memory, *, pass_deadline: Deadline | None = None
    ) -> None:
        self._client, self._party_id, self._memory = client, party_id, memory
        self._pass_deadline = pass_deadline
        self._masks: Masks | None = None

    async def run(
        self,
        session_id: str,
        group: Group,
        *,
        start_kwh: Array | None = None,
        start_flow_kwh: Array | None = None,
    ) -> DayPlan:
        """Take part until the session has ended; after a stop, or after the end, call it again.

        `start_kwh` (n, T) is a joint plan of the group's homes: their first anchors, and their plans if the
        session gives none. `start_flow_kwh` has its flows; without them homes start from their plans alone.

        Raises
        ------
        OtherSlots : the homes' slots are not the session's
        SolveFailed : a home's problem has no solution
        """
        view = await read_masked(self._client, session_id)
        terms, home = view.session.terms, group.homes[0]
        if (terms.slots, terms.slot_s) != (home.slots, home.slot_s):
            raise OtherSlots(
                f"session {session_id} has {terms.slots} slots of {terms.slot_s} s, and {home.home_id} plans "
                f"{home.slots} of {home.slot_s} s: check the time zone and the slot length"
            )
        start = np.zeros((len(group.homes), terms.slots)) if start_kwh is None else start_kwh
        self._state, self._masks = self._recall(session_id), None
        self._flows: Flows | None = None
        self._start_flow_kwh = start_flow_kwh
        async with aclosing(steps(self._client, session_id, pass_deadline=self._pass_deadline)) as views:
            async for view in views:
                if view.progress.phase not in ENDED:
                    await self._act(view, group, start)
        if self._state.private_key:  # blocks are kept for ever, so the key is not
            self._keep(replace(self._state, private_key=b"", numbers=[], anchors_kwh={}, charges_per_kwh={}))
        return self._day_plan(view, group, start)

    def _recall(self, session_id: str) -> _State:
        kept = self._memory.load()
        try:
            state = None if kept is None else msgspec.msgpack.decode(kept, type=_State)
        except msgspec.MsgspecError as error:
            log.warning("the session's memory is damaged, and begins anew", reason=str(error))
            state = None
        if state is not None and state.session_id == session_id:
            return state
        private_key = secrets.token_bytes(KEY_BYTES)
        public_key = session_key(session_id, private_key).public_key
        return _State(session_id=session_id, public_key=public_key, private_key=private_key)

    def _keep(self, state: _State) -> None:
        self._memory.save(msgspec.msgpack.encode(state))
        self._state = state

    async def _act(self, view: MaskedView, group: Group, start: Array) -> None:
        """Join, or answer the open round, if that is awaited."""
        masking, state = view.masking, self._state
        joined_with = masking.public_keys.get(self._party_id)
        if view.progress.phase is Phase.JOINING and joined_with is None:
            is_agent = self._party_id in masking.agents and not masking.too_few_agents
            if is_agent:  # a home that cannot solve its problem must fail before others depend on it
                self._decide(view, group, start)
            if is_agent or (self._party_id == view.session.coordinator and masking.hosted):
                self._keep(state)
                await self._send(
                    "join_masked", JoinMasked(session_id=state.session_id, public_key=state.public_key)
                )
        elif view.round and joined_with == state.public_key and self._party_id not in view.answered:
            try:
                masks = self._masks_for(view)
            except RosterRefused as refused:
                log.warning("no answer is sent", session_id=state.session_id, reason=str(refused))
                return
            if state.iteration < view.progress.iteration:
                self._keep(replace(self._decide(view, group, start), roster=masks.roster))
            if self._state.iteration == view.progress.iteration:  # a gateway that lags asks an old question
                numbers = masks.cover(self._state.numbers, view)
                answer = SubmitMasked(session_id=state.session_id, round=view.round, numbers=numbers)
                await self._send("submit_masked", answer)

    def _masks_for(self, view: MaskedView) -> Masks:
        """Return the session's masks; raise `RosterRefused` if its participants are not what they were."""
        if not self._state.private_key or self._state.roster not in (b"", roster_hash(view)):
            raise RosterRefused("the session has ended, or its participants have changed")
        self._masks = self._masks or Masks(self._party_id, self._state.private_key, view)
        return self._masks

    def _decide(self, view: MaskedView, group: Group, start: Array) -> _State:
        """Move the anchors by the last sum, and answer the new prices."""
        state, anchors, terms = self._state, start, view.session.terms
        slots, flows = terms.slots, self._flows_of(view, group)
        width = slots if flows is None else 2 * slots
        before, decided = (_rows(each, group, width) for each in (state.anchors_kwh, state.decisions_kwh))
        if state.iteration:
            share = from_nano(view.pooled_nano_kwh) / view.progress.participants
            anchors = (before + terms.relaxation_fifths / 5 * (decided - before))[:, :slots] - share
        sums, charges = np.zeros((view.masking.rows - 1, slots)), np.zeros((len(anchors), 0))
        if flows is None:
            decisions = _answer(view, group, anchors)
        else:
            charges = flows.prices(view)
            if state.iteration:
                rise = charges - _rows(state.charges_per_kwh, group, slots)
                held = decided[:, slots:] - rise / (terms.rho_at(state.iteration) / NANO)
            else:
                held = flows.solver.alone_kwh if self._start_flow_kwh is None else self._start_flow_kwh
            prices = np.hstack([np.broadcast_to(from_pico(view.mu_pico_per_kwh), charges.shape), charges])
            anchors = np.hstack([anchors, held])
            decisions = flows.solver.solve_exchange(prices, anchors, _rho(view))
            sums = flows.rows(view, decisions[:, slots:])
        trades = decisions[:, :slots]
        moved = (((decisions - anchors) * NANO / NANO_KWH_PER_MWH) ** 2).sum(axis=1)
        numbers = [
            *np.rint(np.append(trades.sum(axis=0), sums) * NANO).astype(np.int64).tolist(),
            int(np.minimum(moved, MOST_MOVED).sum()),
            int(np.maximum(to_wh(trades), 0).sum()),
            view.masking.hosted if self._party_id == view.session.coordinator else 1,
        ]
        names = [home.home_id for home in group.homes]
        return replace(
            state,
            iteration=view.progress.iteration,
            numbers=numbers,
            decisions_kwh=dict(zip(names, decisions.tolist(), strict=True)),
            anchors_kwh=dict(zip(names, anchors.tolist(), strict=True)),
            charges_per_kwh=dict(zip(names, charges.tolist(), strict=True)),
        )

    def _flows_of(self, view: MaskedView, group: Group) -> Flows | None:
        """Return the homes' flows, if a group's sum holds one of them."""
        parties = self._parties(view, group)
        if not memberships(view, parties).any():
            return None
        self._flows = self._flows or Flows(group.homes, parties)
        return self._flows

    def _parties(self, view: MaskedView, group: Group) -> list[str]:
        if self._party_id != view.session.coordinator:
            return [self._party_id] * len(group.homes)
        return [f"{organisation_of(self._party_id)}.{home.home_id}" for home in group.homes]

    def _day_plan(self, view: MaskedView, group: Group, start: Array) -> DayPlan:
        masking, iterations = view.masking, view.progress.iteration
        joined_with, is_void = masking.public_keys.get(self._party_id), view.progress.phase is Phase.VOID
        if masking.too_few_agents and self._party_id in masking.agents:
            standing = Standing.TOO_FEW
        elif self._party_id in masking.too_few_alike:
            standing = Standing.TOO_FEW_ALIKE
        elif joined_with not in (None, self._state.public_key):
            standing = Standing.KEY_TAKEN
        elif is_void:
            standing = Standing.BROKEN_OFF
        else:
            standing = Standing.PLANNED if self._state.iteration else Standing.ABSENT
        if is_void:
            return DayPlan(standing, to_wh(start), None, iterations)
        prices = from_pico(view.mu_pico_per_kwh)
        if standing is not Standing.PLANNED:
            return DayPlan(standing, to_wh(_answer(view, group, start)), prices, iterations)
        others = sorted(masking.public_keys.keys() - {self._party_id, view.session.coordinator})
        slots, has_flows = len(prices), memberships(view, self._parties(view, group)).any()
        plans = to_wh(_rows(self._state.decisions_kwh, group, 2 * slots if has_flows else slots))
        flows = plans[:, slots:] if has_flows else None
        return DayPlan(standing, plans[:, :slots], prices, iterations, tuple(others), flows)

    async def _send(self, function: str, argument: Record) -> None:
        try:
            await self._client.submit(f"transactive:{function}", argument)
        except Refused as refusal:
            if refusal.code not in OVERTAKEN:
                raise


def _answer(view: MaskedView, group: Group, anchors_kwh: Array) -> Array:
    return group.solve_exchange(from_pico(view.mu_pico_per_kwh), anchors_kwh, _rho(view))


def _rho(view: MaskedView) -> float:
    return view.session.terms.rho_at(max(view.progress.iteration, 1)) / NANO


def _rows(by_home: dict[str, list[float]], group: Group, width: int) -> Array:
    """Return kept rows in the group's order; a home that came to it during a stop begins at zero."""
    return np.array([by_home.get(home.home_id, [0.0] * width) for home in group.homes])
