"""One negotiation as each side stores it: a chain of signed messages, each replying to the one before.

The sides take turns, so no message can be played back, left out or put before another without notice.

offer -> counter -> counter -> ... -> accept | decline
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import reduce
from typing import Final, Literal

from chaincode.api.records import MAX_INT
from market.negotiation.errors import Ended, OutOfTurn, Repeated, TermsRefused, TooLate, TooManyMessages
from market.negotiation.terms import Agreement, Message, MessageKind, Side, SignedMessage, Terms

MAX_MESSAGES: Final = 32
MAX_AHEAD_S: Final = 8 * 86_400
"""Longest time from now to a trade's expiry, s: about a week."""
_LAST_WORDS: Final = (MessageKind.ACCEPT, MessageKind.DECLINE)


@dataclass(frozen=True, slots=True)
class Negotiation:
    """The messages between two keys, in order; `side` says whether this is the buyer's or seller's copy."""

    side: Side
    messages: tuple[SignedMessage, ...] = ()

    @classmethod
    def restore(cls, side: Side, messages: Iterable[SignedMessage]) -> "Negotiation":
        """Rebuild a negotiation from stored messages; raise as `add` does if one is invalid."""
        return reduce(lambda known, signed: known.add(signed, at_s=0), messages, cls(side))

    @property
    def last(self) -> Message:
        """The newest message."""
        return self.messages[-1].message

    @property
    def terms(self) -> Terms:
        """The terms of the newest message."""
        return self.last.terms

    @property
    def ended(self) -> bool:
        """Whether one side has accepted or declined."""
        return self.last.kind in _LAST_WORDS

    @property
    def my_turn(self) -> bool:
        """Whether it is this side's turn to reply."""
        return not self.ended and self.last.sender is not self.side

    def state(self, at_s: int) -> Literal["your-turn", "their-turn", "agreed", "declined", "expired"]:
        """Return the negotiation's state for this side at a time."""
        if self.ended:
            return "agreed" if self.last.kind is MessageKind.ACCEPT else "declined"
        if at_s >= self.terms.starts_at_s:
            return "expired"
        return "your-turn" if self.my_turn else "their-turn"

    def awaits_answer(self, at_s: int) -> bool:
        """Tell whether the other side may still answer this one's last message."""
        return not self.ended and self.last.sender is self.side and at_s < self.terms.starts_at_s

    def gives_way_to(self, offer: Message) -> bool:
        """Tell whether both sides sent a first offer at once, and `offer` wins by its lower ID."""
        crossed = len(self.messages) == 1 and {self.last.kind, offer.kind} == {MessageKind.OFFER}
        return (
            crossed
            and self.last.sender is self.side is not offer.sender
            and offer.message_id < self.last.message_id
        )

    def is_over(self, at_s: int) -> bool:
        """Tell whether delivery has begun under all messages' terms, so that none can be replayed."""
        return all(signed.message.terms.starts_at_s <= at_s for signed in self.messages)

    @property
    def agreement(self) -> Agreement | None:
        """The agreement that both have signed, once one has accepted."""
        if self.last.kind is not MessageKind.ACCEPT:
            return None
        return Agreement(proposal=self.messages[-2], acceptance=self.messages[-1])

    def draft(self, kind: MessageKind, terms: Terms | None = None) -> Message:
        """Build this side's unsigned reply to the last message; `terms` default to that message's."""
        return Message(
            kind=kind,
            sender=self.side,
            seller=self.last.seller,
            buyer=self.last.buyer,
            answers=self.last.message_id,
            terms=terms or self.terms,
        )

    def add(self, signed: SignedMessage, *, at_s: int) -> "Negotiation":
        """Validate a received or outgoing message, and return the negotiation with it appended.

        Raises
        ------
        Repeated, Ended, OutOfTurn, TooManyMessages, TermsRefused, TooLate, Forged : it does not fit
        """
        message = signed.message
        # (1) new
        if any(message == known.message for known in self.messages):
            raise Repeated("this message is a duplicate")
        # (2) in its place
        self._check_place(message)
        # (3) terms that can hold, and in time
        self._check_terms(message, at_s)
        # (4) its sender's
        signed.verify()
        return replace(self, messages=(*self.messages, signed))

    def _check_place(self, message: Message) -> None:
        if not self.messages:
            if message.kind is not MessageKind.OFFER or message.answers is not None:
                raise OutOfTurn("a negotiation begins with an offer")
            return
        last = self.last
        if self.ended:
            raise Ended(f"the {last.sender} has ended this negotiation: {last.kind}")
        if (
            message.kind is MessageKind.OFFER
            or message.answers != last.message_id
            or message.sender is last.sender
        ):
            raise OutOfTurn(f"the {last.sender}'s {last.kind} awaits the other side's answer")
        if (message.seller, message.buyer) != (last.seller, last.buyer):
            raise OutOfTurn("the message belongs to another negotiation")
        if len(self.messages) >= MAX_MESSAGES and message.kind not in _LAST_WORDS:
            raise TooManyMessages(f"after {MAX_MESSAGES} messages, accept or decline")

    def _check_terms(self, message: Message, at_s: int) -> None:
        terms = message.terms
        if message.kind in _LAST_WORDS and terms != self.terms:
            raise TermsRefused(f"{message.kind} must repeat the terms that it answers")
        if terms.amount_nano > MAX_INT:
            raise TermsRefused("the ledger cannot pay so much at once")
        if terms.expires_at_s <= terms.starts_at_s:
            raise TermsRefused("the trade would expire before delivery starts")
        if at_s and terms.expires_at_s > at_s + MAX_AHEAD_S:
            raise TermsRefused(f"the trade expires more than {MAX_AHEAD_S // 86_400} days ahead")
        if at_s >= terms.starts_at_s:
            raise TooLate("delivery would have started already")
