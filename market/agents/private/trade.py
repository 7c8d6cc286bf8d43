"""A home's records of a private trade, from the first offer to the declaration, and of a public offer."""

from collections.abc import Iterable
from enum import StrEnum
from typing import Annotated, Final

from msgspec import Meta, field

from chaincode.api import Record
from chaincode.api.records import HexDigest
from chaincode.escrow.records import Deal, Paid, PurseId, TermNumber
from chaincode.existence.records import Spend
from market.holds.home import Payment
from market.negotiation.negotiation import Negotiation
from market.negotiation.terms import MessageKind, Side, SignedMessage, Terms
from wattloom import DAY_S

SETTLE_WITHIN_S: Final = 2 * DAY_S
"""Time from the end of delivery until the hold expires, s. A negotiation's terms name only the expiry."""

QUARTER_S, LONGEST_S = 900, 4 * 3_600
"""Delivery takes whole quarter hours, and at most this long, s."""

MAX_WH, MAX_NANO_PER_WH = 1_000_000, 5_000_000
NAME_LETTERS: Final = 40

MAX_PAYEES: Final = 2
"""Maximum number of purses that a seller names for one payment. A letter has no room for more."""

STANDING: Final = "standing"
"""The prefix of the IDs of those public offers that an agent has made by itself."""

ShownName = Annotated[str, Meta(max_length=NAME_LETTERS)]


class TradeStage(StrEnum):
    """The stage of a private trade. Declined, withdrawn and expired trades end without a payment."""

    YOUR_TURN = "your-turn"
    THEIR_TURN = "their-turn"
    AGREED = "agreed"
    HELD = "held"
    DELIVERED = "delivered"
    PAID = "paid"
    DECLINED = "declined"
    WITHDRAWN = "withdrawn"
    EXPIRED = "expired"


class Obstacle(StrEnum):
    """What a trade waits for, or was waiting for when it expired."""

    CONTACT = "contact"
    NEIGHBOUR = "neighbour"
    METER = "meter"
    MONEY = "money"
    LARGER_PURSE = "larger-purse"
    CONFIRMATION = "confirmation"
    PURSE = "purse"
    SERVERS = "servers"
    VALID_PAYMENT = "valid-payment"
    ANNOUNCEMENT = "announcement"
    RECEIPT = "receipt"
    DECLARATION = "declaration"


class SaleLimits(Record, frozen=True, kw_only=True):
    """The limits within which a family lets its agent sell in private by itself.

    Fields
    ------
    daily_wh : the most for one local day of delivery; sales that the family has confirmed count, too
    until_s : the end of the last day of delivery, or the time at which the family has stopped the sales
    """

    lowest_nano_per_wh: Annotated[int, Meta(ge=1, le=MAX_NANO_PER_WH)]
    daily_wh: Annotated[int, Meta(ge=1, le=MAX_WH)]
    until_s: int


class PayeePurse(Record, frozen=True, kw_only=True):
    """A purse in which the seller receives the payment. The buyer must pay from a purse of the same term."""

    term: TermNumber
    purse: PurseId


class StoredTrade(Record, frozen=True, kw_only=True):
    """The stored state of a private trade. Steps only ever add fields, so each step can safely be repeated.

    Fields
    ------
    key : name of the key under which this home negotiates
    salt : the salt of the deal; it is fixed at the start, because a restarted buyer finds its commitment by
        the deal
    left : the side that has declined or withdrawn
    payment : the buyer's commitment with the hold nodes' votes
    is_checked : the seller has verified the payment. The buyer settles only after that, because only then can
        both sides declare the trade
    is_announced : the seller's utility knows of the sale. The buyer pays only after that, because it might
        otherwise pay twice
    confirmed : hash of this side's last message that the other side has confirmed
    is_closed : the agent has nothing more to do
    """

    trade_id: str
    key: str
    side: Side
    messages: list[SignedMessage]
    salt: HexDigest
    own_name: ShownName = ""
    their_name: ShownName = ""
    left: Side | None = None
    payees: list[PayeePurse] = field(default_factory=list)
    payment: Payment | None = None
    is_checked: bool = False
    is_announced: bool = False
    receipt: Spend | None = None
    received_wh: int | None = None
    paid: Paid | None = None
    is_declared: bool = False
    confirmed: str = ""
    obstacle: Obstacle | None = None
    is_closed: bool = False

    @property
    def negotiation(self) -> Negotiation:
        """The messages so far, which were verified when they were added."""
        return Negotiation(self.side, tuple(self.messages))

    @property
    def terms(self) -> Terms:
        """The newest terms."""
        return self.negotiation.terms

    @property
    def answers(self) -> str:
        """The ID of the newest message. A reply must quote it, so that nobody accepts unseen terms."""
        return self.negotiation.last.message_id

    @property
    def delivery(self) -> range:
        """The delivery period, as a range of Unix seconds."""
        return delivery_of(self.terms)

    @property
    def other_side(self) -> Side:
        """The neighbour's side."""
        return Side.BUYER if self.side is Side.SELLER else Side.SELLER

    @property
    def their_key(self) -> bytes:
        """The neighbour's public key."""
        return self.negotiation.last.key_of(self.other_side)

    @property
    def is_agreed(self) -> bool:
        """Whether one side has accepted the other's terms."""
        return self.negotiation.last.kind is MessageKind.ACCEPT

    @property
    def is_promised(self) -> bool:
        """Whether the home has offered or accepted these terms, so that the trade needs no further choice."""
        is_alive = self.left is None and (self.paid is not None or not self.is_closed)
        return is_alive and (self.is_agreed or not self.negotiation.my_turn)

    @property
    def is_held(self) -> bool:
        """Whether the seller has verified the buyer's money, and the trade has not ended yet."""
        return self.is_checked and self.left is None and not self.is_closed

    @property
    def is_promised_sale(self) -> bool:
        """Whether the home has offered or accepted this sale, so that the buyer can pay for it."""
        return self.side is Side.SELLER and self.is_promised

    def deal(self, payee: str) -> Deal:
        """Return the agreed terms as the `Deal` to which the buyer commits money."""
        return Deal(
            payee=payee,
            energy_wh=self.terms.energy_wh,
            price_nano_per_wh=self.terms.price_nano_per_wh,
            starts_at_s=self.delivery.start,
            ends_at_s=self.delivery.stop,
            salt=self.salt,
        )

    def stage(self, at_s: int) -> TradeStage:
        """Return how far the trade has come."""
        if self.paid is not None:
            return TradeStage.PAID
        if self.left is not None:
            is_answer = not self.is_agreed and self.left is not self.negotiation.last.sender
            return TradeStage.DECLINED if is_answer else TradeStage.WITHDRAWN
        if self.is_closed or (self.payment is None and at_s >= self.delivery.start):
            return TradeStage.EXPIRED
        if self.is_checked:
            return TradeStage.HELD if self.received_wh is None else TradeStage.DELIVERED
        if self.is_agreed:
            return TradeStage.AGREED
        return TradeStage.YOUR_TURN if self.negotiation.my_turn else TradeStage.THEIR_TURN

    def may_leave(self, at_s: int) -> bool:
        """Tell whether the home may still decline or withdraw: until the money is held."""
        return self.payment is None and self.left is None and at_s < self.delivery.start


class StoredOffer(Record, frozen=True, kw_only=True):
    """The stored state of a home's public offer. Its sales are the trades that have its key.

    Fields
    ------
    key : name of the key under which buyers negotiate; it serves only this offer
    terms : all the energy on offer, and the opening price
    purse, purse_nano : the purse that signs the offer, and the money in it
    listed_wh : the energy that the ledger lists; None until it is published
    is_withdrawn : the family has withdrawn it, or has left the market
    is_closed : it has ended, and its purse is empty
    """

    offer_id: str
    key: str
    terms: Terms
    purse: PurseId | None = None
    purse_nano: int = 0
    listed_wh: int | None = None
    is_withdrawn: bool = False
    obstacle: Obstacle | None = None
    is_closed: bool = False

    @property
    def delivery(self) -> range:
        """The delivery period, as a range of Unix seconds."""
        return delivery_of(self.terms)

    @property
    def is_standing(self) -> bool:
        """Whether the agent has made the offer by itself, within the family's `SaleLimits`."""
        return self.offer_id.startswith(STANDING)

    def is_open(self, at_s: int) -> bool:
        """Tell whether buyers may still start a negotiation."""
        return not self.is_withdrawn and self.listed_wh != 0 and at_s < self.delivery.start

    def sold_wh(self, trades: Iterable[StoredTrade]) -> int:
        """Return the energy for which buyers' money has been held."""
        return sum(each.terms.energy_wh for each in trades if each.key == self.key and each.is_checked)

    def free_wh(self, trades: Iterable[StoredTrade]) -> int:
        """Return the energy that the home has not promised to any buyer."""
        promised = (each for each in trades if each.key == self.key and each.is_promised_sale)
        return self.terms.energy_wh - sum(each.terms.energy_wh for each in promised)


def terms_of(energy_wh: int, price_nano_per_wh: int, delivery: range) -> Terms:
    """Return the terms of a trade on a page, whose hold lasts `SETTLE_WITHIN_S` beyond its delivery."""
    return Terms(
        energy_wh=energy_wh,
        price_nano_per_wh=price_nano_per_wh,
        starts_at_s=delivery.start,
        expires_at_s=delivery.stop + SETTLE_WITHIN_S,
    )


def delivery_of(terms: Terms) -> range:
    """Return the delivery period of the given terms, as a range of Unix seconds."""
    return range(terms.starts_at_s, terms.expires_at_s - SETTLE_WITHIN_S)


def most_sold_w(trades: Iterable[StoredTrade], delivery: range) -> float:
    """Return the highest total power of a home's promised sales during `delivery`, W."""
    sales = [each for each in trades if each.is_promised_sale]
    return max(
        sum(each.terms.energy_wh * 3_600 / len(each.delivery) for each in sales if at_s in each.delivery)
        for at_s in delivery[::QUARTER_S]
    )


def promised_wh(trades: Iterable[StoredTrade], side: Side, start_s: int, end_s: int) -> float:
    """Return the energy that a home has promised to buy, or to sell, between two times."""
    total_wh = 0.0
    for trade in trades:
        overlap_s = min(end_s, trade.delivery.stop) - max(start_s, trade.delivery.start)
        if overlap_s > 0 and trade.side is side and trade.is_promised:
            total_wh += trade.terms.energy_wh * overlap_s / len(trade.delivery)
    return total_wh


def is_usual(terms: Terms) -> bool:
    """Tell whether terms are within the limits of the trading form, which also apply to received offers."""
    delivery = delivery_of(terms)
    return (
        delivery.start % QUARTER_S == delivery.stop % QUARTER_S == 0
        and 0 < delivery.stop - delivery.start <= LONGEST_S
        and terms.energy_wh <= MAX_WH
        and 0 < terms.price_nano_per_wh <= MAX_NANO_PER_WH
    )
