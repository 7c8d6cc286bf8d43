"""Prove a session's participants and their keys, so that no gateway can remove the masks from an answer."""

import asyncio
from contextlib import suppress
from typing import Final

from chaincode.api.records import MalformedRecord, decode
from chaincode.transactive import keys
from chaincode.transactive.circle_records import Circle
from chaincode.transactive.masked_records import MaskedView, Masking
from chaincode.transactive.records import Phase, Progress, Session
from market.home_app.checks.checker import OtherLedger
from market.home_app.checks.ledger_bills import Prove
from market.transactive.session_keys import RosterRefused
from market.transactive.waiting import read_circle
from network.client import AsyncClient, Refused
from wattloom.messages import Message, with_detail

TRANSACTIVE: Final = "transactive"

ATTEMPTS, PAUSE_S = 40, 0.5
"""The keys can be proven only once another block has followed the start of the session."""


class _NotYet(Exception):
    """The gateway's newest provable state does not have the final keys."""


async def prove_keys(
    client: AsyncClient, prove: Prove, session_id: str, view: MaskedView, *, in_circles: bool
) -> None:
    """Raise `RosterRefused` unless the validators have signed the keys that a gateway shows in `view`.

    Raises `NotAnswered` if the ledger is away, after which the caller may try again.
    """
    for _ in range(ATTEMPTS):
        try:
            with suppress(_NotYet, Refused):
                if in_circles:
                    await _prove_circle(client, prove, session_id, view)
                else:
                    await _prove_masking(prove, session_id, view)
                return
        except (OtherLedger, MalformedRecord) as error:
            raise RosterRefused(with_detail(Message("the proof of the keys is not valid"), error)) from error
        await asyncio.sleep(PAUSE_S)
    raise RosterRefused(Message("the gateway gives no proof of the keys"))


async def _prove_circle(client: AsyncClient, prove: Prove, session_id: str, view: MaskedView) -> None:
    # The seat needs no proof: only the right circle has the agent's own key, which `view` has too.
    seat = (await read_circle(client, session_id)).seat
    if seat is None or seat.circle is None or not 0 <= seat.circle < 10**10:
        raise _NotYet
    key = keys.circle(session_id, seat.circle)
    circle = decode((await _values(prove, key))[key], Circle)
    if circle.public_keys != view.masking.public_keys or view.session.coordinator in circle.public_keys:
        raise RosterRefused(Message("the gateway shows other keys than the ledger has"))


async def _prove_masking(prove: Prove, session_id: str, view: MaskedView) -> None:
    progress, session, masking = keys.progress(session_id), keys.session(session_id), keys.masking(session_id)
    values = await _values(prove, progress, session, masking)
    if decode(values[progress], Progress).phase is Phase.JOINING:  # so the list of keys is not final
        raise _NotYet
    if (decode(values[session], Session), decode(values[masking], Masking)) != (view.session, view.masking):
        raise RosterRefused(Message("the gateway shows other keys or participants than the ledger has"))


async def _values(prove: Prove, *wanted: str) -> dict[str, bytes]:
    proof = await prove([(TRANSACTIVE, key) for key in wanted])
    if len(proof.values) < len(wanted):  # `prove_state` leaves out a key whose proof is refused
        raise _NotYet
    return {each.key: each.value.encode() for each in proof.values}
