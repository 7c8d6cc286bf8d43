"""A participant of a masked session: one home with its own agent, or all hosted homes together.

It sends the sums of its homes' numbers under masks. Decisions and anchors stay in its own memory, where it
writes them before it sends anything: so after a kill it sends the same again, and no mask hides two values.
"""

import asyncio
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
from chaincode.transactive.circle_records import Fate
from chaincode.transactive.errors import (
    AlreadyJoined,
    AlreadySubmitted,
    ClosedRound,
    NotAParticipant,
    WrongPhase,
)
from chaincode.transactive.masked_records import (
    MAX_MOVED,
    NANO_KWH_PER_MWH,
    JoinMasked,
    MaskedView,
    SubmitMasked,
)
from chaincode.transactive.records import Phase
from market.local_time import Ints
from market.transactive.flows import GroupFlows, memberships
from market.transactive.masking import Masks
from market.transactive.session_keys import KEY_BYTES, RosterRefused, SessionKey
from market.transactive.waiting import ENDED, Deadline, read_circle, steps
from market.units import NANO, WH_PER_KWH, Array, from_nano, from_pico, to_wh
from network.client import AsyncClient, Refused
from wattloom.errors import WattloomError
from wattloom.logs import log

if TYPE_CHECKING:
    from market.homes.home import Home


WORTH_A_THREAD: Final = 100
"""Number of homes from which decisions are computed in a thread, so that other tasks keep running."""

OVERTAKEN: Final = {each.code for each in (AlreadyJoined, AlreadySubmitted, ClosedRound, WrongPhase)}


class Memory(Protocol):
    """Durable, private storage for a participant's state, which includes its key for the running session."""

    def load(self) -> bytes | None:
        """Return the state that was saved last; None if there is none."""
        ...

    def save(self, state: bytes) -> None:
        """Replace the saved state, durably."""
        ...


class Group(Protocol):
    """The problems of n homes over T slots, such as `ManyHomes` or a `CommunitySolver`."""

    @property
    def homes(self) -> Sequence["Home"]:
        """The homes, in the order of all rows."""
        ...

    def solve_exchange(self, prices_per_kwh: Array, anchors_kwh: Array, rho: float) -> Array:
        """Return each home's best trade (n, T), kWh, in an ADMM step with prices (T,) and anchors (n, T)."""
        ...


class KeyProver(Protocol):
    """Checks the keys that a gateway shows against the validators' signatures."""

    async def __call__(self, session_id: str, view: MaskedView, /, *, in_circles: bool) -> None:
        """Raise `RosterRefused` unless the keys in `view` are proven."""
        ...


class Standing(StrEnum):
    """Whether a day's session gave a participant a plan, or why not."""

    PLANNED = "planned"
    TOO_FEW = "too-few"
    TOO_FEW_ALIKE = "too-few-alike"
    ABSENT = "absent"
    KEY_TAKEN = "key-taken"
    BROKEN_OFF = "broken-off"
    TOO_LATE = "too-late"
    CIRCLE_OUT = "circle-out"
    KEPT_OUT = "kept-out"
    WAITING = "waiting"
    KEYS_UNPROVEN = "keys-unproven"

    @property
    def sentence(self) -> str:
        """The explanation of this result for the family, in plain words."""
        return _SENTENCES[self]


_SENTENCES: Final = {
    Standing.PLANNED: "Your home has planned with its neighbours. Only sums of several plans were visible.",
    Standing.TOO_FEW: (
        "Fewer than three homes run their own agent, so they cannot hide each other's plans. Your agent has "
        "sent no plan, and follows the community's price."
    ),
    Standing.TOO_FEW_ALIKE: (
        "Fewer than three homes on your part of the grid run their own agent, so they cannot hide each "
        "other's plans. Your agent has sent no plan, and follows the community's price."
    ),
    Standing.ABSENT: (
        "Your home was not invited to plan with its neighbours, or came too late. It follows the community's "
        "price."
    ),
    Standing.KEY_TAKEN: (
        "Your home has joined the planning with a key that this agent does not have, so it has sent no plan. "
        "If you have not reset this agent or started a second one, tell your utility."
    ),
    Standing.BROKEN_OFF: "The neighbours' planning broke off. Your home plans by itself.",
    Standing.TOO_LATE: (
        "Your agent did not answer in time, so your neighbours have planned without it. It follows the "
        "community's price. If this happens again, check its internet connection."
    ),
    Standing.CIRCLE_OUT: (
        "An answer was missing or wrong among the few homes that hide each other's plans with yours, so the "
        "others have planned without them. Your home follows the community's price."
    ),
    Standing.KEPT_OUT: (
        "The planning has failed several times around your agent, so it stays out for a week. It follows the "
        "community's price. Check its internet connection, and update it."
    ),
    Standing.WAITING: (
        "Your home plans only with the same few neighbours, or with three new ones, so that nobody can work "
        "out its plan. They were not all there. It follows the community's price."
    ),
    Standing.KEYS_UNPROVEN: (
        "Your agent got no valid proof of your neighbours' keys, which hide its plan from others. It has "
        "therefore sent no plan, and plans by itself. Tell your utility."
    ),
}

_FALLEN: Final = {
    Fate.SILENT: Standing.TOO_LATE,
    Fate.BESIDE_SILENT: Standing.CIRCLE_OUT,
    Fate.IMPOSSIBLE_SUM: Standing.CIRCLE_OUT,
    Fate.KEPT_OUT: Standing.KEPT_OUT,
    Fate.WAITING: Standing.WAITING,
}


@dataclass(frozen=True, slots=True, eq=False)
class DayPlan:
    """The plans with which a group of n homes leaves a session.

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
        flows = [] if self.flows_wh is None else self.flows_wh.tolist()
        homes = list(names)
        return dict(zip(homes, self.plans_wh.tolist(), strict=True)), dict(zip(homes, flows, strict=False))


class OtherSlots(WattloomError):
    """A session is for other slots than those that a home plans."""


class _State(msgspec.Struct, frozen=True, kw_only=True):
    """A participant's saved state. `numbers`, the decisions and the anchors belong to `iteration`.

    The last two have a row of 32-bit floats for each of `homes`. Where homes are in a group's sum, a decision
    has their trades and then their flows, which answer the congestion prices `charged_pico_per_kwh`.
    """

    session_id: str
    public_key: bytes
    private_key: bytes
    roster: bytes = b""
    iteration: int = 0
    numbers: list[int] = []
    homes: list[str] = []
    decided_kwh: bytes = b""
    anchored_kwh: bytes = b""
    charged_pico_per_kwh: list[int] = []

    def rows(self, packed: bytes, group: Group, width: int) -> Array:
        """Unpack stored rows in the order of `group.homes`; a home that was added since gets zeros."""
        kept = np.zeros((len(self.homes) + 1, width))
        if self.homes:
            kept[:-1] = np.frombuffer(packed, dtype="<f4").reshape(len(self.homes), -1)[:, :width]
        places = {home: row for row, home in enumerate(self.homes)}
        return kept[[places.get(home.home_id, -1) for home in group.homes]]


class Participant:
    """Takes part in masked sessions for a group of homes.

    Parameters
    ----------
    client, party_id : a home's agent, or the session's coordinator, which answers for the hosted homes
    pass_deadline : is given each deadline while others are awaited, for a clock that must be moved there
    prove_keys : is called before the first answer; without it, the participant trusts its gateway
    """

    def __init__(
        self,
        client: AsyncClient,
        party_id: str,
        memory: Memory,
        *,
        pass_deadline: Deadline | None = None,
        prove_keys: KeyProver | None = None,
    ) -> None:
        self._prove_keys = prove_keys
        self._client = client
        self._party_id = party_id
        self._memory = memory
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
        """Take part until the session has ended. It is safe to call again, after a stop or after the end.

        `start_kwh` (n, T) is a joint plan of the group's homes: their first anchors, and their plans if the
        session gives none. `start_flow_kwh` has its flows; without them homes start from their plans alone.

        Raises
        ------
        OtherSlots : the homes' slots are not the session's
        SolveFailed : a home's problem has no solution
        """
        start = np.zeros((len(group.homes), group.homes[0].slots)) if start_kwh is None else start_kwh
        self._state = self._recall(session_id)
        self._masks = None
        self._flows: GroupFlows | None = None
        self._start_flow_kwh, masking = start_flow_kwh, None
        own = await read_circle(self._client, session_id)
        self._in_circles = own.view is not None
        # Panels may exceed a connection, and a flow beyond it could make the circle's sum impossible.
        self._most_kwh = np.inf if own.seat is None else own.seat.limit_wh / WH_PER_KWH
        session = steps(
            self._client, session_id, in_circles=self._in_circles, pass_deadline=self._pass_deadline
        )
        async with aclosing(session) as views:
            async for view in views:
                if view.masking is not masking:
                    _require_slots(view, group.homes[0])
                    self._flows = await self._flows_of(view, group)
                    masking = view.masking
                if view.progress.phase in ENDED:
                    continue
                try:
                    await self._act(view, group, start)
                except RosterRefused as refused:
                    log.warning("no answer is sent", session_id=session_id, reason=str(refused))
                    self._erase_key()
                    return DayPlan(Standing.KEYS_UNPROVEN, to_wh(start), None, 0)
        self._erase_key()
        seat = (await read_circle(self._client, session_id)).seat if self._in_circles else None
        return self._day_plan(view, group, start, None if seat is None else _FALLEN.get(seat.fate))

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
        public_key = SessionKey(session_id, private_key).public_key
        return _State(session_id=session_id, public_key=public_key, private_key=private_key)

    def _keep(self, state: _State) -> None:
        self._memory.save(msgspec.msgpack.encode(state))
        self._state = state

    def _erase_key(self) -> None:
        """Erase the session's key, because the masked answers stay in blocks for ever."""
        if self._state.private_key:
            self._keep(replace(self._state, private_key=b"", numbers=[], anchored_kwh=b""))

    async def _act(self, view: MaskedView, group: Group, start: Array) -> None:
        """Join, or answer the open round, if that is awaited; raise `RosterRefused` for unproven keys."""
        masking, state = view.masking, self._state
        joined_with = masking.public_keys.get(self._party_id)
        if view.progress.phase is Phase.JOINING and joined_with is None:
            is_agent = self._party_id in masking.agents and not masking.too_few_agents
            if is_agent:  # a home that cannot solve its problem must fail before others depend on it
                self._decide(view, group, start)
            if is_agent or (self._party_id == view.session.coordinator and masking.hosted):
                self._keep(state)
                await self._send("join", JoinMasked(session_id=state.session_id, public_key=state.public_key))
        elif view.round and joined_with == state.public_key and self._party_id not in view.answered:
            # `_masks_for` keeps to the participants of its first call, and to those of a stored answer.
            if self._prove_keys is not None and self._masks is None and not state.roster:
                await self._prove_keys(state.session_id, view, in_circles=self._in_circles)
            try:
                masks = self._masks_for(view)
            except RosterRefused as refused:
                log.warning("no answer is sent", session_id=state.session_id, reason=str(refused))
                return
            if state.iteration < view.progress.iteration:
                if len(group.homes) < WORTH_A_THREAD:
                    state = self._decide(view, group, start)
                else:
                    state = await asyncio.to_thread(self._decide, view, group, start)
                self._keep(replace(state, roster=masks.roster))
            if self._state.iteration == view.progress.iteration:  # a gateway that lags asks an old question
                numbers = masks.cover(self._state.numbers, view)
                answer = SubmitMasked(session_id=state.session_id, round=view.round, numbers=numbers)
                await self._send("submit", answer)

    def _masks_for(self, view: MaskedView) -> Masks:
        """Return the session's masks; raise `RosterRefused` if its participants are not what they were."""
        if self._state.private_key and self._masks is None:
            self._masks = Masks(self._party_id, self._state.private_key, view, in_circle=self._in_circles)
        if self._masks is None or self._state.roster not in (b"", self._masks.roster):
            raise RosterRefused("the session has ended, or its participants have changed")
        self._masks.require_same(view)
        return self._masks

    def _decide(self, view: MaskedView, group: Group, start: Array) -> _State:
        """Do one ADMM step: update the anchors from the last sum, and solve the trades at the new prices."""
        state, anchors, terms = self._state, start, view.session.terms
        slots, flows = terms.slots, self._flows
        decided = state.rows(state.decided_kwh, group, slots if flows is None else 2 * slots)
        if state.iteration:
            before = state.rows(state.anchored_kwh, group, slots)
            share = from_nano(view.pooled_nano_kwh) / view.progress.participants
            anchors = before + terms.relaxation_fifths / 5 * (decided[:, :slots] - before) - share
        charged = list(view.congestion.price_pico_per_kwh) if view.congestion else []
        if flows is None:
            decisions = _answer(view, group, anchors)
            sums = np.zeros((view.masking.rows(view.progress.iteration) - 1, slots))
        else:
            charges = flows.charges(charged)
            if state.iteration:
                rise = charges - flows.charges(state.charged_pico_per_kwh or charged)
                held = decided[:, slots:] - rise / (terms.rho_at(state.iteration) / NANO)
            else:
                held = flows.solver.alone_kwh if self._start_flow_kwh is None else self._start_flow_kwh
            prices = np.hstack([np.broadcast_to(from_pico(view.mu_pico_per_kwh), charges.shape), charges])
            anchors = np.hstack([anchors, held])
            decisions = flows.solver.solve_with_flows(prices, anchors, _rho(view))
            sums = np.clip(flows.rows(view, decisions[:, slots:]), -self._most_kwh, self._most_kwh)
        trades = decisions[:, :slots]
        moved = (((decisions - anchors) * NANO / NANO_KWH_PER_MWH) ** 2).sum(axis=1)
        numbers = [
            *np.rint(np.append(trades.sum(axis=0), sums) * NANO).astype(np.int64).tolist(),
            int(np.minimum(moved, MAX_MOVED).sum()),
            int(np.maximum(to_wh(trades), 0).sum()),
            view.masking.hosted if self._party_id == view.session.coordinator else 1,
        ]
        return replace(
            state,
            iteration=view.progress.iteration,
            numbers=numbers,
            homes=[home.home_id for home in group.homes],
            decided_kwh=decisions.astype("<f4").tobytes(),
            anchored_kwh=anchors[:, :slots].astype("<f4").tobytes(),
            charged_pico_per_kwh=charged,
        )

    async def _flows_of(self, view: MaskedView, group: Group) -> GroupFlows | None:
        """Return the homes' `GroupFlows`, or None if no home's flow counts in a group's sum."""
        is_host = self._party_id == view.session.coordinator
        organisation = organisation_of(self._party_id)
        parties = [f"{organisation}.{home.home_id}" if is_host else self._party_id for home in group.homes]
        inside = await memberships(self._client, view, parties, hosted=is_host)
        if not inside.any():
            return None
        from market.homes.many_homes import ManyHomes  # a participant that only waits needs no solver

        known = group if self._flows is None else self._flows.solver
        return GroupFlows(known if isinstance(known, ManyHomes) else ManyHomes(group.homes), inside)

    def _day_plan(self, view: MaskedView, group: Group, start: Array, fallen: Standing | None) -> DayPlan:
        masking, iterations = view.masking, view.progress.iteration
        joined_with = masking.public_keys.get(self._party_id)
        is_void = view.progress.phase is Phase.VOID
        if masking.too_few_agents and self._party_id in masking.agents and fallen is None:
            standing = Standing.TOO_FEW
        elif self._party_id in masking.too_few_alike:
            standing = Standing.TOO_FEW_ALIKE
        elif joined_with not in (None, self._state.public_key):
            standing = Standing.KEY_TAKEN
        elif is_void:
            standing = Standing.BROKEN_OFF
        elif fallen is not None:
            standing = fallen
        else:
            standing = Standing.PLANNED if self._state.iteration else Standing.ABSENT
        if is_void:
            return DayPlan(standing, to_wh(start), None, iterations)
        prices = from_pico(view.mu_pico_per_kwh)
        if standing is not Standing.PLANNED:
            return DayPlan(standing, to_wh(_answer(view, group, start)), prices, iterations)
        others = sorted(masking.public_keys.keys() - {self._party_id, view.session.coordinator})
        slots = len(prices)
        has_flows = self._flows is not None
        plans = self._state.rows(self._state.decided_kwh, group, 2 * slots if has_flows else slots)
        flows = to_wh(np.clip(plans[:, slots:], -self._most_kwh, self._most_kwh)) if has_flows else None
        return DayPlan(standing, to_wh(plans[:, :slots]), prices, iterations, tuple(others), flows)

    async def _send(self, verb: str, argument: Record) -> None:
        try:
            await self._client.submit(
                f"transactive:{verb}_{'circle' if self._in_circles else 'masked'}", argument
            )
        except Refused as refusal:
            has_fallen_out = self._in_circles and refusal.code == NotAParticipant.code
            if refusal.code not in OVERTAKEN and not has_fallen_out:
                raise


def _answer(view: MaskedView, group: Group, anchors_kwh: Array) -> Array:
    return group.solve_exchange(from_pico(view.mu_pico_per_kwh), anchors_kwh, _rho(view))


def _rho(view: MaskedView) -> float:
    return view.session.terms.rho_at(max(view.progress.iteration, 1)) / NANO


def _require_slots(view: MaskedView, home: "Home") -> None:
    terms = view.session.terms
    if (terms.slots, terms.slot_s) != (home.slots, home.slot_s):
        raise OtherSlots(
            f"session {view.session.session_id} has {terms.slots} slots of {terms.slot_s} s, and "
            f"{home.home_id} plans {home.slots} of {home.slot_s} s: check the time zone and the slot length"
        )
