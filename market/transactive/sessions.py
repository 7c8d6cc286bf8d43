"""Sessions on the ledger: a coordinator opens and follows them, with or without a plan made before.

Any coordinator can take over from another. The ledger checks a plan before it uses it
(docs/reference/contracts/transactive.md, "Admission of a plan made off the ledger"), so a failure here only
costs time.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from typing import Protocol

from msgspec.structs import replace

from chaincode.api import Int64Array, NotFound
from chaincode.transactive.masked_records import InviteMasked, OpenMasked
from chaincode.transactive.messages import OpenSession, PageOfRecords, SessionId, SessionView
from chaincode.transactive.records import Phase, Residual
from chaincode.transactive.terms import MAX_HOMES, Terms
from market.coordination.client import CoordinatorEndpoint, take_part
from market.coordination.errors import CoordinationError, MaskingError
from market.coordination.messages import AgreedPrices, Side
from market.coordination.questions import SecondOrderError
from market.coordination.server import CoordinationServer
from market.homes.checks import SolveFailed
from market.units import Array, to_nano, to_pico
from network.client import AsyncClient, Refused, list_all_async
from network.transactions import Signer
from wattloom.logs import log

PAGE_SIZE = 500


async def open_masked(client: AsyncClient, opening: OpenMasked) -> None:
    """Open a masked session of any number of homes, unless it is open; many homes go ahead in pages."""
    *pages, last = (opening.homes[at : at + MAX_HOMES] for at in range(0, len(opening.homes) or 1, MAX_HOMES))
    for number, homes in enumerate(pages):
        page = InviteMasked(session_id=opening.session_id, page=number, homes=homes)
        await client.submit("transactive:invite_masked", page)
    try:
        await client.submit("transactive:open_masked", replace(opening, homes=last, pages=len(pages)))
    except Refused as refusal:
        if refusal.code != "ALREADY_EXISTS":
            raise


class SessionCoordinator:
    """Opens a session and follows it; a second coordinator that opens the same session just follows it."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client

    async def open(self, session_id: str, *, homes: Sequence[str], terms: Terms) -> None:
        """Open a session, unless another coordinator has."""
        invitation = OpenSession(session_id=session_id, homes=sorted(homes), terms=terms)
        try:
            await self._client.submit("transactive:open_session", invitation)
        except Refused as refusal:
            if refusal.code != "ALREADY_EXISTS":
                raise

    async def read(self, session_id: str) -> SessionView:
        """Return the session's current state."""
        return await self._client.evaluate(
            "transactive:read_session", SessionId(session_id=session_id), SessionView
        )

    async def follow(self, session_id: str) -> AsyncIterator[SessionView]:
        """Yield the session after each of its events, until it has ended."""
        height = (await self._client.describe()).height
        view = await self.read(session_id)
        yield view
        if view.progress.phase in (Phase.SETTLED, Phase.VOID):
            return
        async for _ in self._client.events(height + 1, contract="transactive"):
            view = await self.read(session_id)
            yield view
            if view.progress.phase in (Phase.SETTLED, Phase.VOID):
                return

    async def residuals(self, session_id: str) -> list[Residual]:
        """Return the residual log of all iterations."""
        asked = PageOfRecords(session_id=session_id, limit=PAGE_SIZE)
        listed = list_all_async(self._client, "transactive:list_residuals", asked, Residual)
        return [each async for each in listed]


PLANNING_FAILURES = (CoordinationError, MaskingError, SecondOrderError, SolveFailed)
"""Errors that end a home's planning off the ledger; it then trades in an ordinary session."""

PLAIN_FIFTHS = 5
"""No over-relaxation: the ledger checks the answers themselves."""


class PlanningSide(Side, Protocol):
    """A home's side of a method, which keeps the state of its last answer."""

    @property
    def anchor_kwh(self) -> Array:
        """The anchor (T,) of the last round of exchange ADMM, kWh; the session repeats that round."""
        ...


@dataclass(frozen=True, slots=True)
class Planner:
    """One home that plans off the ledger: its identity, its coordinator, and its side of the method."""

    coordinator: CoordinatorEndpoint
    identity: Signer
    party_id: str
    slots: int
    side: PlanningSide

    async def plan(self, session_id: str) -> Array | None:
        """Return the home's anchor (T,) at the agreed prices, or None if there are none."""
        try:
            agreed = await take_part(
                self.coordinator,
                self.identity,
                party_id=self.party_id,
                session_id=session_id,
                slots=self.slots,
                side=self.side,
            )
        except PLANNING_FAILURES as error:
            log.warning("no plan off the ledger", party_id=self.party_id, reason=str(error))
            return None
        log.info("planned off the ledger", party_id=self.party_id, rounds=agreed.rounds)
        return self.side.anchor_kwh


async def agree_off_ledger(server: CoordinationServer) -> AgreedPrices | None:
    """Return the prices that homes and coordinator agree on off the ledger, or None."""
    try:
        return await server.coordinate()
    except CoordinationError as error:
        log.warning("no prices off the ledger", reason=str(error))
        return None


def terms_after(agreed: AgreedPrices | None, plain: Terms, *, invited: int) -> Terms:
    """Return the terms to open the session with.

    If all invited homes agreed on prices, the session checks them in one round with the same rho. If some
    homes were missing, the session iterates from these prices under the plain terms' own rho.
    """
    if agreed is None:
        return plain
    start_prices = Int64Array(map(to_pico, agreed.prices_per_kwh.tolist()))
    started = replace(plain, start_price_pico_per_kwh=start_prices)
    if agreed.homes < invited:
        return started
    return replace(started, rho_nano=to_nano(agreed.rho), relaxation_fifths=PLAIN_FIFTHS)


async def wait_until_open(client: AsyncClient, session_id: str) -> None:
    """Return once any coordinator has opened the session."""
    height = (await client.describe()).height
    if await _is_open(client, session_id):
        return
    async for _ in client.events(height + 1, contract="transactive"):
        if await _is_open(client, session_id):
            return


async def _is_open(client: AsyncClient, session_id: str) -> bool:
    try:
        await client.evaluate("transactive:read_session", SessionId(session_id=session_id), SessionView)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return False
    return True
