"""A home that negotiates under one key: the client for agents that are written in Python."""

import asyncio
import time
from pathlib import Path
from typing import Final

from chaincode.api.records import MalformedRecord, decode, encode
from identity import files
from market.negotiation.errors import (
    BadAddress,
    Ended,
    MessageRefused,
    NegotiationError,
    OutOfTurn,
    Repeated,
    TooManyNegotiations,
    Unreadable,
)
from market.negotiation.inboxes import Clock
from market.negotiation.mailbox import Mailbox
from market.negotiation.negotiation import Negotiation
from market.negotiation.routing import Backbone, place_of, read_place
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import Agreement, Message, MessageKind, Side, SignedMessage, Terms
from wattloom.logs import log

MAX_OPEN: Final = 1_000
RESEND_S: Final = 5.0
"""Interval at which an unanswered message is sent again, s."""


class Negotiations:
    """The negotiations of one key, by the peer's address. With a folder, each is stored in its own file.

    Each message is written before it is sent or acknowledged. Raise `Unreadable` if a file is damaged.
    """

    def __init__(self, key: NegotiationKey, folder: Path | None = None) -> None:
        self._key = key
        self._folder = folder
        self.by_peer: dict[str, Negotiation] = {}
        for path in sorted(folder.glob("*.json")) if folder else ():
            self.by_peer[path.stem] = self._load(path)

    def __getitem__(self, peer: str) -> Negotiation:
        """Return the negotiation with a peer; raise `BadAddress` if there is none."""
        try:
            return self.by_peer[peer]
        except KeyError:
            raise BadAddress(f"there is no negotiation with {peer[:80]}") from None

    def add(self, signed: SignedMessage, *, at_s: int) -> str:
        """Add a message, received or to be sent, and return the peer's address.

        Raises
        ------
        MessageRefused, TooManyNegotiations : nothing has changed
        """
        message = signed.message
        peer = self.peer_of(message)
        known = self.by_peer.get(peer)
        if known is None or known.gives_way_to(message):
            known = Negotiation(self._side(message))
        negotiation = known.add(signed, at_s=at_s)
        if peer not in self.by_peer and len(self.by_peer) >= MAX_OPEN:
            self._make_room(at_s)
        if self._folder:
            files.replace(self._folder / f"{peer}.json", encode(negotiation.messages), mode=files.PRIVATE)
        self.by_peer[peer] = negotiation
        return peer

    def peer_of(self, message: Message) -> str:
        """Return the address of the other side; raise `OutOfTurn` if this key is no side of the message."""
        return place_of(message.buyer if self._side(message) is Side.SELLER else message.seller).hex()

    def _side(self, message: Message) -> Side:
        if message.seller == message.buyer or self._key.public_key not in (message.seller, message.buyer):
            raise OutOfTurn("the message belongs to other keys")
        return Side.SELLER if message.seller == self._key.public_key else Side.BUYER

    def _make_room(self, at_s: int) -> None:
        """Delete negotiations that expired without agreement, or else the oldest unanswered offer.

        So strangers' offers push out each other alone. Raise `TooManyNegotiations` if there is none.
        """
        over = [peer for peer, each in self.by_peer.items() if each.agreement is None and each.is_over(at_s)]
        unanswered = (peer for peer, each in self.by_peer.items() if each.my_turn and len(each.messages) == 1)
        for peer in over or [next(unanswered, "")]:
            if not peer:
                raise TooManyNegotiations(f"{MAX_OPEN} negotiations are open under this key: use another one")
            del self.by_peer[peer]
            if self._folder:
                (self._folder / f"{peer}.json").unlink(missing_ok=True)

    def _load(self, path: Path) -> Negotiation:
        try:
            messages = decode(path.read_bytes(), list[SignedMessage])
            return Negotiation.restore(self._side(messages[0].message), messages)
        except (MalformedRecord, MessageRefused, IndexError) as error:
            raise Unreadable(f"{path}: is damaged ({error})") from error


class Negotiator:
    """Negotiates trades under one key: `async with Negotiator(backbone, key) as home`.

    Parameters
    ----------
    folder : keeps the negotiations; without one they end with the process
    via : name of the server to call first
    """

    def __init__(
        self,
        backbone: Backbone,
        key: NegotiationKey,
        *,
        folder: Path | None = None,
        via: str | None = None,
        clock: Clock = time.time,
    ) -> None:
        self.negotiations: Final = Negotiations(key, folder)
        self._key = key
        self._clock = clock
        self._mailbox = Mailbox(backbone, key, via=via)

    async def __aenter__(self) -> "Negotiator":
        """Register with the backbone. May raise `BackboneError`."""
        await self._mailbox.__aenter__()
        self._resending = asyncio.create_task(self._resend_unanswered())
        return self

    async def __aexit__(self, *_: object) -> None:
        self._resending.cancel()
        await self._mailbox.__aexit__()

    async def offer(self, peer: str, side: Side, terms: Terms) -> None:
        """Begin a negotiation with the key at an address, as its seller or buyer.

        Raises
        ------
        BadAddress, MessageRefused, TooManyNegotiations : nothing was sent
        BackboneError, RegistrationRefused : call `resend` later
        """
        theirs = await self._mailbox.find(read_place(peer))
        seller, buyer = (self._key.public_key, theirs.public_key)[:: 1 if side is Side.SELLER else -1]
        message = Message(
            kind=MessageKind.OFFER, sender=side, seller=seller, buyer=buyer, answers=None, terms=terms
        )
        await self._say(message)

    async def counter(self, peer: str, terms: Terms) -> None:
        """Answer with other terms; raise as `offer` does."""
        await self._say(self.negotiations[peer].draft(MessageKind.COUNTER, terms))

    async def accept(self, peer: str) -> Agreement:
        """Accept the peer's latest terms, and return the signed agreement; raise as `offer` does."""
        await self._say(self.negotiations[peer].draft(MessageKind.ACCEPT))
        agreement = self.negotiations[peer].agreement
        assert agreement is not None  # noqa: S101 - it has just been accepted
        return agreement

    async def decline(self, peer: str) -> None:
        """End the negotiation without an agreement; raise as `offer` does."""
        await self._say(self.negotiations[peer].draft(MessageKind.DECLINE))

    async def resend(self, peer: str) -> None:
        """Send the newest message to a peer again, if it is this side's. May raise `BackboneError`."""
        last = self.negotiations[peer].messages[-1]
        if last.message.sender is self.negotiations[peer].side:
            await self._mailbox.send(read_place(peer), encode(last))

    async def next_message(self) -> str:
        """Wait for the next valid message, store it, and return its sender's address.

        An agent keeps calling this even after its last message, which is sent again if it was lost.
        """
        while True:
            async with self._mailbox.next_content() as content:
                peer = await self._take(content)
            if peer:
                return peer

    async def _say(self, message: Message) -> None:
        peer = self.negotiations.add(message.sign(self._key.signing), at_s=int(self._clock()))
        await self.resend(peer)

    async def _take(self, content: bytes) -> str | None:
        """Validate and store an untrusted message; return its sender's address if it is new and valid."""
        try:
            signed = decode(content, SignedMessage)
            peer = self.negotiations.peer_of(signed.message)
            try:
                return self.negotiations.add(signed, at_s=int(self._clock()))
            except (Repeated, Ended):
                await self._try_resend(peer)  # our answer was lost
        except (MalformedRecord, NegotiationError) as error:
            log.debug("message refused", reason=type(error).__name__)
        return None

    async def _resend_unanswered(self) -> None:
        while True:
            await asyncio.sleep(RESEND_S)
            for peer, each in list(self.negotiations.by_peer.items()):
                if each.awaits_answer(int(self._clock())):
                    await self._try_resend(peer)

    async def _try_resend(self, peer: str) -> None:
        try:
            await self.resend(peer)
        except NegotiationError as error:
            log.info("message not sent again", reason=str(error))
