"""Sessions on the ledger: a coordinator opens and follows them, and any other can take over."""

from collections.abc import AsyncIterator, Sequence

from msgspec.structs import replace

from chaincode.transactive.circle_records import CircleSeat, OpenCircles
from chaincode.transactive.joint_records import JOINT_PAGES, EnterJoint, JointSession
from chaincode.transactive.masked_records import InviteMasked, OpenMasked
from chaincode.transactive.messages import OpenSession, PageOfRecords, Receipt, SessionId, SessionView
from chaincode.transactive.records import Phase, Residual
from chaincode.transactive.terms import MAX_HOMES, Terms
from network.client import AsyncClient, Refused, list_all_async

PAGE_SIZE = 500


async def open_masked(client: AsyncClient, opening: OpenMasked) -> None:
    """Open a masked session unless it exists. A long list of homes is sent beforehand, in pages."""
    last, pages = await _send_pages(client, opening.session_id, opening.homes)
    function = "open_circles" if isinstance(opening, OpenCircles) else "open_masked"
    try:
        await client.submit(f"transactive:{function}", replace(opening, homes=last, pages=pages))
    except Refused as refusal:
        if refusal.code != "ALREADY_EXISTS":
            raise


async def enter_joint(client: AsyncClient, entry: EnterJoint) -> str:
    """Enter the joint session of the caller's community, and return the session's ID."""
    last, pages = await _send_pages(client, JOINT_PAGES, entry.homes)
    entered = await client.submit("transactive:enter_joint", replace(entry, homes=last, pages=pages), Receipt)
    return entered.result.session_id


async def _send_pages(client: AsyncClient, session_id: str, homes: list[str]) -> tuple[list[str], int]:
    """Send all pages of homes but the last; return the last page, and the number of those before it."""
    *pages, last = (homes[at : at + MAX_HOMES] for at in range(0, len(homes) or 1, MAX_HOMES))
    for number, page in enumerate(pages):
        await client.submit(
            "transactive:invite_masked", InviteMasked(session_id=session_id, page=number, homes=page)
        )
    return last, len(pages)


async def read_joint(client: AsyncClient, session_id: str) -> JointSession:
    """Return the utilities of a joint session."""
    return await client.evaluate("transactive:read_joint", SessionId(session_id=session_id), JointSession)


async def circle_seats(client: AsyncClient, session_id: str) -> list[CircleSeat]:
    """Return the status of each participant of a session in circles."""
    asked = PageOfRecords(session_id=session_id, limit=PAGE_SIZE)
    return [each async for each in list_all_async(client, "transactive:list_circle_seats", asked, CircleSeat)]


class SessionCoordinator:
    """Opens a session and follows it; a second coordinator that opens the same session just follows it."""

    def __init__(self, client: AsyncClient) -> None:
        self._client = client

    async def open(self, session_id: str, *, homes: Sequence[str], terms: Terms) -> bool:
        """Open a session unless it already exists, and return whether it is new."""
        invitation = OpenSession(session_id=session_id, homes=sorted(homes), terms=terms)
        try:
            await self._client.submit("transactive:open_session", invitation)
        except Refused as refusal:
            if refusal.code != "ALREADY_EXISTS":
                raise
            return False
        return True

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
