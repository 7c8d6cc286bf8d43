"""The ways in which a home can buy or sell energy in a slot, each with its gain, and the verdict on them."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Final

import msgspec

from market.portal.real_prices import private_price, with_vat
from market.portal.trading.books import SuggestedPrice
from market.portal.trading.depth import SlotBook
from market.portal.trading.desk_figures import DeskSite
from market.portal.trading.gains import SlotOutlook, TradeGain, gain_against
from market.portal.trading.listed_offers import ListedOffer
from market.portal.trading.request_board import NeighbourRequest
from market.portal.trading.trade_estimate import beyond_demand, fair_price, sharing_during
from market.read_model.records import BookRecord

SMALLEST_GAIN_NANO: Final = 500_000
"""A twentieth of a cent; pages show a smaller gain as none."""

WORTHWHILE_NANO: Final = 20_000_000
"""A trade is recommended only if its gain, weighted by the chance of a partner, is more than two cents."""

WAITING_PERCENT, POSSIBLE_PERCENT = 90, 50
"""The assumed chance of a partner if one is waiting, and if the price suits a neighbour who may turn up.

Even a waiting neighbour may withdraw, or take a better price.
"""

SHOWN_PARTNERS: Final = 2
"""Number of public offers, or of neighbours' requests, that stand beside the other ways."""


class WayKind(StrEnum):
    """A way to trade."""

    ORDER = "order"
    REQUEST = "request"
    ANSWER = "answer"
    """Sell to a neighbour who has made a request."""
    PUBLIC_OFFER = "public-offer"
    """Buy from a neighbour's public offer."""
    PUBLISH = "publish"
    """Publish an offer."""


class Verdict(StrEnum):
    """Whether to trade, or else the reason against the most promising way."""

    WORTH_IT = "worth-it"
    SMALL_GAIN = "small-gain"
    RISKY = "risky"
    """It gains at the expected price, but loses at one end of the range."""
    NO_PARTNER = "no-partner"
    NO_GAIN = "no-gain"


class TradeWay(msgspec.Struct, frozen=True, kw_only=True):
    """A way to make the trade that a family has asked for.

    Fields
    ------
    price_nano_per_wh : what the home gets, or pays with the grid fee; None if there is no suggestion
    real_nano_per_wh : the same price with the home's own VAT treatment
    gain : None without a price, or without an estimate of the home's own price
    chance_percent, is_likely : a rough chance of finding a partner, and whether that is at least a half
    partner_wh : set if that chance holds only for this part of the energy
    misses_own_price : the neighbour's price is worse than the one that the family has asked for
    request_id, offer : the neighbour's request or public offer that it takes up
    """

    kind: WayKind
    energy_wh: int
    price_nano_per_wh: int | None
    gain: TradeGain | None
    real_nano_per_wh: int | None = None
    chance_percent: int = WAITING_PERCENT
    is_likely: bool = True
    partner_wh: int | None = None
    misses_own_price: bool = False
    request_id: str | None = None
    offer: ListedOffer | None = None

    @property
    def matched_share(self) -> float:
        """The share of the energy, and so of the gain, for which a partner is expected."""
        return 1 if self.partner_wh is None else self.partner_wh / self.energy_wh

    @property
    def weighted_gain_nano(self) -> float:
        """The expected gain with VAT, times the chance of a partner."""
        gain_nano = 0 if self.gain is None else self.gain.expected_with_vat_nano
        return gain_nano * self.matched_share * self.chance_percent / 100

    @property
    def verdict(self) -> Verdict:
        """The verdict on this way alone."""
        if self.gain is None or self.gain.expected_with_vat_nano < SMALLEST_GAIN_NANO:
            return Verdict.NO_GAIN
        if not self.is_likely or self.misses_own_price:
            return Verdict.NO_PARTNER
        if self.weighted_gain_nano <= WORTHWHILE_NANO:
            return Verdict.SMALL_GAIN
        return Verdict.RISKY if self.gain.least_with_vat_nano <= -SMALLEST_GAIN_NANO else Verdict.WORTH_IT


@dataclass(frozen=True, slots=True, kw_only=True)
class Wish:
    """The trade that a family asks for; without a price of its own, each way suggests one."""

    start_s: int
    energy_wh: int
    price_nano_per_wh: int | None
    outlook: SlotOutlook

    def price_or(self, suggested_nano_per_wh: int | None) -> int | None:
        """Return the family's own price, or else a suggested one."""
        return suggested_nano_per_wh if self.price_nano_per_wh is None else self.price_nano_per_wh

    def chance_of_neighbour(self, price_nano_per_wh: int | None) -> int:
        """Return the chance, in per cent, that a neighbour turns up for a request or an offer of the home.

        The neighbour must expect no loss. In a peer-to-peer market, the books also show whether anybody
        trades at this time of day.
        """
        outlook = self.outlook
        if price_nano_per_wh is None or outlook.sharing is None:
            return POSSIBLE_PERCENT
        if outlook.is_peer_to_peer and outlook.clearing_nano_per_wh is None:
            return 0
        loss = outlook.sharing.loss_nano_per_wh(outlook.without_fee(price_nano_per_wh), buys=not outlook.buys)
        return 0 if loss else POSSIBLE_PERCENT

    def way(
        self, kind: WayKind, price_nano_per_wh: int | None, gain: TradeGain | None, chance_percent: int
    ) -> TradeWay:
        """Return a way for all the energy, at a price with the grid fee that the invoice bills."""
        buys = self.outlook.buys
        return TradeWay(
            kind=kind,
            energy_wh=self.energy_wh,
            price_nano_per_wh=price_nano_per_wh,
            real_nano_per_wh=None if price_nano_per_wh is None else with_vat(price_nano_per_wh, buys=buys),
            gain=gain,
            chance_percent=chance_percent,
            is_likely=chance_percent >= POSSIBLE_PERCENT,
        )


def most_promising(ways: Sequence[TradeWay]) -> int | None:
    """Return the place of the way with the best verdict and the largest weighted gain; None without any."""
    verdicts = list(Verdict)
    ranks = {
        place: (verdicts.index(way.verdict), -way.weighted_gain_nano)
        for place, way in enumerate(ways)
        if way.gain is not None
    }
    return min(ranks, key=ranks.__getitem__, default=None)


def by_order(
    wish: Wish, suggested: SuggestedPrice | None, book: SlotBook, earlier: Sequence[BookRecord]
) -> TradeWay:
    """Return the way by an order in the slot's book; `earlier` are this time's books on the last days."""
    usual = None
    if suggested is not None:
        usual = suggested.buy_nano_per_wh if wish.outlook.buys else suggested.sell_nano_per_wh
    price = wish.price_or(usual)
    if price is None:
        return wish.way(WayKind.ORDER, None, None, POSSIBLE_PERCENT)
    gain = wish.outlook.order_gain(wish.energy_wh, price)
    # Most orders come shortly before the book closes, so the last days tell what the open book cannot. One
    # more day counts as a miss, because a single match is no certainty.
    matched = [
        each for each in earlier if each.volume_wh and wish.outlook.allows(price, each.price_nano_per_wh)
    ]
    by_history = wish.way(WayKind.ORDER, price, gain, 100 * len(matched) // (len(earlier) + 1))
    waiting_wh = min(_waiting_wh(wish.outlook, price, book), wish.energy_wh)
    if WAITING_PERCENT * waiting_wh <= by_history.chance_percent * wish.energy_wh:
        return by_history
    by_book = wish.way(WayKind.ORDER, price, gain, WAITING_PERCENT)
    return msgspec.structs.replace(by_book, partner_wh=waiting_wh if waiting_wh < wish.energy_wh else None)


def _waiting_wh(outlook: SlotOutlook, limit_nano_per_wh: int, book: SlotBook) -> int:
    """Return the energy of the open orders that would match a limit, less that of orders served before it."""
    if outlook.buys:
        highest = outlook.without_fee(limit_nano_per_wh)
        partners = [ask for ask in book.asks if ask.price_nano_per_wh <= highest]
        rivals = [bid for bid in book.bids if bid.price_nano_per_wh >= limit_nano_per_wh]
    else:
        lowest = limit_nano_per_wh + outlook.fee_nano_per_wh
        partners = [bid for bid in book.bids if bid.price_nano_per_wh >= lowest]
        rivals = [ask for ask in book.asks if ask.price_nano_per_wh <= limit_nano_per_wh]
    return sum(level.energy_wh for level in partners) - sum(level.energy_wh for level in rivals)


def by_request(wish: Wish) -> TradeWay:
    """Return the way by a request. Its suggested limit is the low end of the range of the home's price."""
    sharing = wish.outlook.sharing
    limit = wish.price_or(None if sharing is None else sharing.cautious().buy_nano_per_wh)
    gain = None if limit is None else wish.outlook.request_gain(wish.energy_wh, limit)
    return wish.way(WayKind.REQUEST, limit, gain, wish.chance_of_neighbour(limit))


def by_answers(wish: Wish, requests: Sequence[NeighbourRequest]) -> Iterator[TradeWay]:
    """Yield the ways by an answer to the slot's open requests that pay most."""
    in_slot = [each for each in requests if each.request.slot_start_s == wish.start_s]
    in_slot.sort(key=lambda each: -each.request.highest_nano_per_wh)
    for neighbour in in_slot[:SHOWN_PARTNERS]:
        asked = neighbour.request
        wanted = wish.price_or(neighbour.suggested_nano_per_wh)
        price = asked.highest_nano_per_wh if wanted is None else min(wanted, asked.highest_nano_per_wh)
        energy_wh = min(wish.energy_wh, asked.need_wh)
        yield TradeWay(
            kind=WayKind.ANSWER,
            energy_wh=energy_wh,
            price_nano_per_wh=price,
            real_nano_per_wh=with_vat(price, buys=False),
            gain=wish.outlook.gain(energy_wh, price),
            misses_own_price=wish.price_nano_per_wh is not None and price < wish.price_nano_per_wh,
            request_id=asked.request_id,
        )


def by_public_offers(wish: Wish, site: DeskSite, offers: Sequence[ListedOffer]) -> Iterator[TradeWay]:
    """Yield the ways by the cheapest public offers whose delivery includes the slot."""
    in_slot = [each for each in offers if each.from_s <= wish.start_s < each.until_s]
    in_slot.sort(key=lambda each: each.price_nano_per_wh)
    fee = wish.outlook.fee_nano_per_wh
    for offer in in_slot[:SHOWN_PARTNERS]:
        delivery = range(offer.from_s, offer.until_s)
        price = offer.price_nano_per_wh
        energy_wh = min(wish.energy_wh, offer.unsold_wh)
        # A buyer pays only for what its meter counts, so unused energy neither gains nor loses.
        excess = beyond_demand(site, "", energy_wh, delivery)
        used_wh = energy_wh - (excess.unused_wh if excess else 0)
        sharing = sharing_during(site, delivery)
        gain = None if sharing is None else gain_against(sharing, used_wh, price, buys=True, is_private=True)
        yield TradeWay(
            kind=WayKind.PUBLIC_OFFER,
            energy_wh=energy_wh,
            price_nano_per_wh=price + fee,
            real_nano_per_wh=private_price(price, fee, buys=True),
            gain=gain,
            misses_own_price=wish.price_nano_per_wh is not None and price + fee > wish.price_nano_per_wh,
            offer=offer,
        )


def by_publishing(wish: Wish) -> TradeWay:
    """Return the way by a public offer of the home's own."""
    sharing = wish.outlook.sharing
    price = wish.price_or(None if sharing is None else fair_price(sharing))
    gain = None if price is None else wish.outlook.gain(wish.energy_wh, price, is_private=True)
    way = wish.way(WayKind.PUBLISH, price, gain, wish.chance_of_neighbour(price))
    return msgspec.structs.replace(way, real_nano_per_wh=price)  # a purse pays no VAT
