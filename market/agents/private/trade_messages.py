"""What two agents tell each other about a trade, over the backbone.

A side's **word** is all that the other needs from it so far. It is repeated until the other confirms its
hash. Taking a word only adds to a trade, so letters may be lost, repeated, or come in any order.
"""

import asyncio
import secrets
import time
from collections.abc import Callable, Sequence
from contextlib import AsyncExitStack, suppress
from hashlib import sha256
from typing import Annotated, Final

from msgspec import Meta
from msgspec.structs import replace

from chaincode.api import Record
from chaincode.api.records import EnergyWh, HexDigest, MalformedRecord, decode, encode
from chaincode.registry.records import Signature
from identity.digests import with_lengths
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import MAX_PAYEES, PayeePurse, ShownName, StoredTrade, is_usual
from market.holds.home import Payment
from market.negotiation.errors import MessageRefused, NegotiationError
from market.negotiation.mailbox import Mailbox
from market.negotiation.negotiation import Negotiation
from market.negotiation.routing import Backbone, place_of
from market.negotiation.sealing import NegotiationKey
from market.negotiation.terms import PublicKey, Side, SignedMessage
from wattloom.logs import log
from wattloom.supervision import running

_LABEL: Final = b"wattloom/private/letter/v1"

MAX_UNANSWERED: Final = 20
"""While a code has this many unanswered offers for the future, it drops new offers. An offer is unanswered
until the family agrees or declines, even if it is withdrawn. A new code starts from zero.
"""

MAX_RECEIVED: Final = 100
"""While a home has this many received offers, including declined ones, it drops new offers under all its
codes. An offer counts until its delivery begins, or if it was agreed, until its hold would expire.
"""

MAX_LAPSED: Final = 200
"""Maximum number of lapsed offers that a home keeps. The oldest are deleted first."""

LINGER_S: Final = 600
"""How long a key's mailbox stays open after its trade, to confirm the other side's last message, s."""

LEAST_REST_S, REST_FACTOR = 0.1, 20
"""After processing a letter, a home pauses for `REST_FACTOR` times the CPU time that the letter took, and for
at least `LEAST_REST_S`. The reason is that hosted homes share the event loop that controls their devices, and
the backbone's rate limit for one address.
"""


class Word(Record, frozen=True, kw_only=True):
    """Everything that one side has to tell the other about a trade so far.

    Fields
    ------
    message : its newest one of the negotiation; left out beside a payment, for which the letter needs room
    checked : the purpose of the commitment that the seller has verified
    """

    message: SignedMessage | None
    name: ShownName
    has_left: bool
    payees: Annotated[list[PayeePurse], Meta(max_length=MAX_PAYEES)]
    checked: HexDigest | None
    payment: Payment | None
    received_wh: EnergyWh | None

    @property
    def digest(self) -> str:
        """SHA-256 of its canonical JSON."""
        return sha256(encode(self)).hexdigest()


class TradeMessage(Record, frozen=True, kw_only=True):
    """A `Word` signed by its sender. `confirms` is the hash of the word that it acknowledges, if any."""

    sender: PublicKey
    word: Word
    confirms: HexDigest | None
    signature: Signature


def word_of(trade: StoredTrade) -> Word:
    """Build the `Word` that tells the neighbour this home's current state of a trade."""
    own = [each for each in trade.messages if each.message.sender is trade.side]
    sells, payment = trade.side is Side.SELLER, trade.payment
    return Word(
        message=own[-1] if own and payment is None else None,
        name=trade.own_name,
        has_left=trade.left is trade.side,
        payees=trade.payees if sells else [],
        checked=payment.held.commitment.purpose if sells and payment and trade.is_checked else None,
        payment=None if sells else payment,
        received_wh=None if sells else trade.received_wh,
    )


def letter_of(trade: StoredTrade, key: NegotiationKey, confirms: str | None) -> TradeMessage:
    """Return the home's `Word` about a trade as a signed letter to its neighbour."""
    word = word_of(trade)
    signature = key.signing.sign(_statement(trade.their_key, word, confirms))
    return TradeMessage(sender=key.public_key, word=word, confirms=confirms, signature=signature)


def is_unconfirmed(trade: StoredTrade) -> bool:
    """Tell whether the home has said something that the neighbour has not confirmed."""
    word = word_of(trade)
    return bool(word.message or word.has_left or trade.payment) and word.digest != trade.confirmed


def with_word(trade: StoredTrade, word: Word, at_s: int) -> StoredTrade:
    """Return the trade updated with the neighbour's word. Invalid parts of the word are ignored."""
    message = word.message
    if message is not None and trade.left is None and message.message.sender is trade.other_side:
        terms = message.message.terms
        with suppress(MessageRefused):
            if is_usual(terms) and terms == replace(
                trade.terms, energy_wh=terms.energy_wh, price_nano_per_wh=terms.price_nano_per_wh
            ):
                trade = replace(trade, messages=list(trade.negotiation.add(message, at_s=at_s).messages))
    trade = replace(trade, their_name=trade.their_name or "".join(filter(str.isprintable, word.name)))
    if word.has_left and not trade.is_checked:
        trade = replace(trade, left=trade.left or trade.other_side)
    if not trade.is_agreed or trade.left is not None:
        return trade
    if trade.side is Side.BUYER:
        is_checked = trade.payment is not None and word.checked == trade.payment.held.commitment.purpose
        return replace(trade, payees=trade.payees or word.payees, is_checked=trade.is_checked or is_checked)
    received_wh = trade.received_wh if word.received_wh is None else word.received_wh
    return replace(trade, payment=trade.payment or word.payment, received_wh=received_wh)


def take_letter(
    desk: PrivateTradeStore, name: str, key: NegotiationKey, letter: TradeMessage, at_s: int
) -> StoredTrade | None:
    """Verify and apply a letter sent to one of the home's keys; return its trade, or None if it has none.

    Raises
    ------
    IdentityRejected : its sender has not signed it
    MessageRefused : it begins a trade with an offer that cannot hold
    """
    statement = _statement(key.public_key, letter.word, letter.confirms)
    VerifyingKey.from_spki(letter.sender).verify(letter.signature, statement)
    with desk.locked():
        trades = desk.trades()
        known = next((each for each in trades if (each.key, each.their_key) == (name, letter.sender)), None)
        trade = known or (_offered(name, key, letter, trades, at_s) if name in desk.open_keys(at_s) else None)
        if trade is None:
            return None
        if known is None:
            offer = desk.offer_with_key(name)
            if offer is not None and (trade.side, trade.delivery) != (Side.SELLER, offer.delivery):
                return None
            lapsed = [each for each in trades if not each.is_agreed and at_s >= each.delivery.start]
            for stored_trade in lapsed[MAX_LAPSED:]:
                desk.drop(stored_trade)
        trade = with_word(trade, letter.word, at_s)
        if letter.confirms == word_of(trade).digest:
            trade = replace(trade, confirmed=letter.confirms)
        if trade != known:
            desk.put(trade)
    return trade


def _offered(
    name: str, key: NegotiationKey, letter: TradeMessage, trades: Sequence[StoredTrade], at_s: int
) -> StoredTrade | None:
    first = letter.word.message
    coming = (each for each in trades if each.key == name and at_s < each.delivery.start)
    unanswered = sum(not each.is_agreed and each.left is not each.side for each in coming)
    received = (each for each in trades if each.messages[0].message.sender is not each.side)
    ends_s = (each.terms.expires_at_s if each.is_agreed else each.delivery.start for each in received)
    if first is None or unanswered >= MAX_UNANSWERED or sum(at_s < each for each in ends_s) >= MAX_RECEIVED:
        return None
    offer = first.message
    side = Side.BUYER if offer.sender is Side.SELLER else Side.SELLER
    is_ours = (offer.key_of(side), offer.key_of(offer.sender)) == (key.public_key, letter.sender)
    if not is_ours or not is_usual(offer.terms):
        return None
    return StoredTrade(
        trade_id=secrets.token_hex(8),
        key=name,
        side=side,
        messages=list(Negotiation(side).add(first, at_s=at_s).messages),
        salt=secrets.token_hex(32),
    )


def _statement(recipient: bytes, word: Word, confirms: str | None) -> bytes:
    return with_lengths(_LABEL, recipient, word.digest.encode(), (confirms or "").encode())


class Post:
    """A home's mailboxes on the backbone, one for each key in use; close it at the end."""

    def __init__(self, desk: PrivateTradeStore, backbone: Backbone, now_s: Callable[[], float]) -> None:
        self._desk = desk
        self._backbone = backbone
        self._now_s = now_s
        self._open: dict[str, tuple[NegotiationKey, Mailbox, AsyncExitStack]] = {}
        self._needed_at: dict[str, float] = {}
        # Keys take turns, so that a flood of letters to one key does not block the others.
        self._turn = asyncio.Lock()

    async def listen(self, names: set[str]) -> None:
        """Receive letters for the named keys, and stop listening for other keys after a short time.

        Raises `BackboneError` if the backbone fails.
        """
        self._needed_at |= dict.fromkeys(names, time.monotonic())
        for name in [each for each in self._open if time.monotonic() > self._needed_at[each] + LINGER_S]:
            del self._needed_at[name]
            await self._open.pop(name)[2].aclose()
        for name in sorted(names - self._open.keys()):
            async with AsyncExitStack() as stack:
                key = self._desk.key(name)
                mailbox = await stack.enter_async_context(Mailbox(self._backbone, key))
                await stack.enter_async_context(running(self._receive(name, key, mailbox)))
                self._open[name] = key, mailbox, stack.pop_all()

    async def send(self, trade: StoredTrade, confirms: str | None = None) -> None:
        """Try once to send the home's `Word` about a trade. Failures are only logged; the caller retries."""
        if trade.key not in self._open:
            return
        key, mailbox, _ = self._open[trade.key]
        try:
            await mailbox.send(place_of(trade.their_key), encode(letter_of(trade, key, confirms)))
        except NegotiationError as error:
            log.debug("letter not sent", reason=str(error))

    async def close(self) -> None:
        """Leave the backbone."""
        while self._open:
            await self._open.popitem()[1][2].aclose()

    async def _receive(self, name: str, key: NegotiationKey, mailbox: Mailbox) -> None:
        while True:
            async with mailbox.next_content() as content:
                try:
                    letter = decode(content, TradeMessage)
                    trade = await self._take(name, key, letter)
                    if trade is not None and letter.confirms is None:
                        await self.send(trade, letter.word.digest)
                except (MalformedRecord, IdentityRejected, MessageRefused) as error:
                    log.debug("letter refused", reason=type(error).__name__)
                except Exception as error:  # noqa: BLE001 - such as a full disk; the sender repeats it
                    log.warning("letter not taken", reason=str(error))

    async def _take(self, name: str, key: NegotiationKey, letter: TradeMessage) -> StoredTrade | None:
        """Store a letter when it is its turn, pause, and return the current state of its trade."""
        async with self._turn:
            began_s = time.thread_time()
            try:
                trade = take_letter(self._desk, name, key, letter, int(self._now_s()))
            finally:
                await asyncio.sleep(max(REST_FACTOR * (time.thread_time() - began_s), LEAST_REST_S))
        return trade and self._desk.trade(trade.trade_id)
