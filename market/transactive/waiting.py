"""Waiting for a masked session by the ledger's events: for its opening, its next step, its end."""

import asyncio
from collections.abc import AsyncGenerator, Awaitable, Callable
from contextlib import aclosing
from typing import Final, cast

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.metering.records import Period, PeriodRef
from chaincode.transactive.masked_records import MaskedView
from chaincode.transactive.messages import SessionId
from chaincode.transactive.records import Phase
from network.client import AsyncClient, Event, Refused

ENDED: Final = {Phase.SETTLED, Phase.VOID}

Deadline = Callable[[int], Awaitable[None]]
"""Is given a step's deadline while others are awaited, for a clock that must be moved there."""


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
    """Return a masked session as it stands."""
    return await client.evaluate("transactive:read_masked", SessionId(session_id=session_id), MaskedView)


async def next_step(client: AsyncClient, seen: MaskedView, *, pass_deadline: Deadline | None) -> MaskedView:
    """Return a session once it has left the step that was seen."""
    session_id, step = seen.session.session_id, (seen.progress.phase, seen.round)
    height = (await client.describe()).height
    view = await read_masked(client, session_id)
    if (view.progress.phase, view.round) != step:
        return view
    moving = pass_deadline and asyncio.ensure_future(pass_deadline(view.progress.deadline_s))
    try:
        async with _events(client, height + 1, contract="transactive") as events:
            async for event in events:
                if session_id.encode() in event.payload:
                    view = await read_masked(client, session_id)
                    if (view.progress.phase, view.round) != step:
                        break
    finally:
        if moving:
            moving.cancel()
    return view


async def until_ended(
    client: AsyncClient, session_id: str, *, pass_deadline: Deadline | None = None
) -> MaskedView:
    """Return a masked session once it is settled or void."""
    view = await read_masked(client, session_id)
    while view.progress.phase not in ENDED:
        view = await next_step(client, view, pass_deadline=pass_deadline)
    return view


def _events(
    client: AsyncClient, height: int, *, contract: str, name: str = ""
) -> aclosing[AsyncGenerator[Event]]:
    """Return a stream that is closed when its reader leaves: a member may have only a few."""
    return aclosing(cast("AsyncGenerator[Event]", client.events(height, contract=contract, name=name)))
