"""Waiting for a masked session by the ledger's events: for its opening, its next step, its end."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing, suppress
from typing import Final, cast

from msgspec.structs import asdict, replace

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.metering.records import Period, PeriodRef
from chaincode.transactive.circle_records import CircleView
from chaincode.transactive.masked_records import MaskedRound, MaskedView
from chaincode.transactive.messages import SessionId
from chaincode.transactive.records import Phase
from network.client import AsyncClient, ClientError, Event, Refused, whole

ENDED: Final = {Phase.SETTLED, Phase.VOID}

LOOK_AGAIN_S: Final = 20.0
"""Interval at which a session is polled without an event, s: after a failover a gateway may lag behind."""

Deadline = Callable[[int], Awaitable[None]]
"""A callback that gets a step's deadline while others are awaited, so that a simulated clock can advance."""


async def await_session(client: AsyncClient, party_id: str, slot_start_s: int) -> str:
    """Return the id of the session that plans a home's day from `slot_start_s` on, once there is one."""
    ref = PeriodRef(organisation=organisation_of(party_id), slot_start_s=slot_start_s)
    height = (await client.describe()).height
    try:
        period = await client.evaluate("metering:read_period", ref, Period)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
    else:
        if period.session_id:
            return period.session_id
    async with _events(client, height + 1, contract="metering", name="period_changed") as events:
        async for event in events:
            period = event.read(Period)
            is_ours = (period.organisation, period.slot_start_s) == (ref.organisation, slot_start_s)
            if is_ours and period.session_id:
                return period.session_id
    return await await_session(client, party_id, slot_start_s)  # the gateway has ended the stream


async def read_masked(client: AsyncClient, session_id: str) -> MaskedView:
    """Read a masked session's current state from the ledger."""
    return await client.evaluate(
        "transactive:read_masked", SessionId(session_id=session_id), whole(MaskedView)
    )


async def read_circle(client: AsyncClient, session_id: str) -> CircleView:
    """Read the caller's part of a session in circles; it is empty for any other."""
    asked = SessionId(session_id=session_id)
    return await client.evaluate("transactive:read_circle", asked, whole(CircleView))


async def steps(
    client: AsyncClient, session_id: str, *, in_circles: bool = False, pass_deadline: Deadline | None = None
) -> AsyncGenerator[MaskedView]:
    """Yield the state of a session now and after each later step, until it has ended.

    The participants are read once for each phase, and `answered` may name nobody but the reader. With
    `in_circles` the participants are those of the reader's circle.
    """
    view: MaskedView | None = None
    woken = asyncio.Event()
    seen = None
    height = (await client.describe()).height + 1
    name = "circles_stepped" if in_circles else ""
    listening = asyncio.ensure_future(_listen(client, session_id, height, woken, name))
    moving: asyncio.Future[None] | None = None
    try:
        while seen is None or seen[0] not in ENDED:
            woken.clear()
            view = await (_read_circle_again if in_circles else _read_again)(client, session_id, view)
            if (step := (view.progress.phase, view.round, view.progress.deadline_s)) != seen:
                if moving is not None:
                    moving.cancel()
                seen, moving = step, None
                yield view
                if pass_deadline is not None or seen[0] in ENDED:
                    continue  # no clock is moved if the reader's own answer has ended the step
            if moving is None and pass_deadline is not None:
                moving = asyncio.ensure_future(pass_deadline(view.progress.deadline_s))
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_AGAIN_S):
                    await woken.wait()
    finally:
        for task in filter(None, (listening, moving)):
            task.cancel()


async def _read_again(client: AsyncClient, session_id: str, known: MaskedView | None) -> MaskedView:
    if known is not None:
        present = await client.evaluate(
            "transactive:read_round", SessionId(session_id=session_id), whole(MaskedRound)
        )
        if present.progress.phase is known.progress.phase:
            return replace(known, **asdict(present))
    return await read_masked(client, session_id)


async def _read_circle_again(client: AsyncClient, session_id: str, known: MaskedView | None) -> MaskedView:
    view = (await read_circle(client, session_id)).view or await read_masked(client, session_id)
    if known is not None and (view.progress.phase, view.masking) == (known.progress.phase, known.masking):
        return replace(view, masking=known.masking)
    return view


async def _listen(client: AsyncClient, session_id: str, height: int, woken: asyncio.Event, name: str) -> None:
    with suppress(ClientError):  # the reader looks again in any case, and meets the same fault
        async with _events(client, height, contract="transactive", name=name) as events:
            async for event in events:
                if session_id.encode() in event.payload:
                    woken.set()


async def until_ended(
    client: AsyncClient, session_id: str, *, pass_deadline: Deadline | None = None
) -> MaskedView:
    """Wait until a masked session is settled or void, and return its final state."""
    view = await read_masked(client, session_id)
    if view.progress.phase in ENDED:
        return view
    return [each async for each in steps(client, session_id, pass_deadline=pass_deadline)][-1]


def _events(
    client: AsyncClient, height: int, *, contract: str, name: str = ""
) -> aclosing[AsyncGenerator[Event]]:
    """Return an event stream that closes with its context; a member may have only a few open."""
    return aclosing(cast("AsyncGenerator[Event]", client.events(height, contract=contract, name=name)))
