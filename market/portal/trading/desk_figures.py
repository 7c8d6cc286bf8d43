"""The figures of a family's private trades, for the portal and for the page of an agent at home."""

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from typing import Final, cast

import msgspec
from flask import current_app

from chaincode.auction.records import Exposure
from chaincode.escrow.offers import PublicOffer
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.purses import purse_for
from market.agents.private.trade import Obstacle, StoredTrade, TradeStage
from market.agents.private.trade_messages import is_unconfirmed
from market.agents.store import Store
from market.households.household import Household
from market.local_time import SlotCalendar
from market.negotiation.terms import Side
from market.portal.trading.listed_offers import ListedOffer, OwnOffer, listed_offers, own_offers
from market.smart_meter.receipt_messages import Readiness
from market.tariffs.errors import NoPrice
from market.tariffs.private_energy import PrivateSlot, Shortfall
from market.tariffs.tariff import Tariff

SITE: Final = "private trades"
SHOWN: Final = 50
AHEAD_S: Final = 36 * 3_600
MINUTES: Final = (15, 30, 60, 120, 240)


@dataclass(frozen=True, slots=True, kw_only=True)
class DeskSite:
    """The home's data for the private trade pages. An application registers its factory under `SITE`.

    Attributes
    ----------
    store : has the home's readings and its agent's plan
    meter_readiness : whether the home's certified meter can sign receipts; None if that is not known here
    may_trade : whether trades begin here: the utility offers them, and the home's agent runs here
    may_change : whether the visitor may act for the home
    balance_nano : the account's free money less its credit; None: the ledger does not answer
    portal_url : where links lead, and where the family confirms orders of purses
    open_from_s : no delivery may begin earlier, because the market cannot bill it
    has_mandate : whether the ledger takes the key of the home's agent
    billed_in : returns the private trades that the home's bills have in some seconds; only the portal can
    ledger_offers : returns the offers on the ledger; None if it does not answer, or its rules are too old
    sharing : returns what sharing would probably pay, for those of some slots that have an estimate
    exposures : returns by slot start what the home buys and sells by orders, requests and answers; empty if
        the ledger does not answer
    """

    desk: PrivateTradeStore
    household: Household
    store: Store
    calendar: SlotCalendar
    tariff: Callable[[], Tariff]
    now_s: int
    amounts_nano: Sequence[int]
    balance_nano: Callable[[], int | None]
    has_meter: bool
    may_trade: bool
    may_change: bool
    portal_url: str
    meter_readiness: Readiness | None = None
    open_from_s: int = 0
    has_mandate: Callable[[], bool] = lambda: True
    billed_in: Callable[[range], Sequence[PrivateSlot]] = lambda _: ()
    ledger_offers: Callable[[], Sequence[PublicOffer] | None] = lambda: None
    sharing: Callable[[Iterable[int]], Mapping[int, SharingEstimate]] = lambda _: {}
    exposures: Callable[[], Mapping[int, Exposure]] = dict

    def starts(self) -> list[int]:
        """Return the times at which a delivery may begin."""
        slot_s = self.calendar.slot_s
        first_s = self.calendar.start_of(self.now_s) + slot_s
        starts = range(max(first_s, self.open_from_s), first_s + AHEAD_S, slot_s)
        return [at_s for at_s in starts if self.household.takes_part(self.calendar.day(at_s))]

    def minutes(self) -> list[int]:
        """Return the durations that a delivery may have."""
        return [each for each in MINUTES if 60 * each % self.calendar.slot_s == 0]

    def fee_during(self, from_s: int, until_s: int) -> int:
        """Return a delivery's mean grid fee, in nano per Wh without VAT; 0 if the tariff has no price."""
        try:
            prices = self.tariff().prices(range(from_s, until_s, self.calendar.slot_s))
        except NoPrice:
            return 0
        return round(float(prices.neighbours.mean()))

    def on_offer(self) -> list[ListedOffer] | None:
        """Return the ledger's offers as the home sees them; None if public offers cannot be used now."""
        if not self.may_trade or (offers := self.ledger_offers()) is None:
            return None
        return listed_offers(offers, self.desk, set(self.starts()), self.minutes())


def the_site() -> DeskSite:
    """Return the home of the request."""
    return cast("DeskSite", current_app.extensions[SITE]())


class TradeFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A private trade under its newest terms.

    Fields
    ------
    neighbour : the name that the other side has given itself; nobody has checked it
    answers : an answer sends it back, so that it is refused if the terms have changed
    waits_for : why the trade does not go on, or has ended
    expires_at_s : when money that was held and not paid is free again
    received_wh, paid_nano : what the buyer's meter has signed for, and its price
    held_nano : the money that the hold nodes have reserved for it; None until they have
    is_from_offer : a buyer has started it from one of the home's public offers
    delivered_wh : the energy that the bills confirm; None unless they have this trade alone in its time
    """

    trade_id: str
    side: Side
    neighbour: str
    stage: TradeStage
    waits_for: Obstacle | None
    answers: str
    energy_wh: int
    price_nano_per_wh: int
    from_s: int
    until_s: int
    expires_at_s: int
    received_wh: int | None
    paid_nano: int | None
    is_held: bool
    is_declared: bool
    may_leave: bool
    held_nano: int | None = None
    is_from_offer: bool = False
    delivered_wh: int | None = None


class MoneyFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A home's money for private trades.

    Fields
    ------
    balance_nano : the account's free money less its credit; purses are bought with what is above zero.
        None: it is not known, or of no use here
    purses_nano, held_nano : in all purses, and the part of it that is held for sellers
    offers_nano : the part that is in the purses of public offers
    amounts_nano : the sizes of new purses
    is_taking_out : the agent has still to move the purses' money into the account
    waits_until_s : some of that money gets no hold nodes' votes, and moves once their term ends at this time
    """

    balance_nano: int | None
    purses_nano: int
    held_nano: int
    amounts_nano: list[int]
    is_taking_out: bool
    offers_nano: int = 0
    waits_until_s: int | None = None

    @property
    def free_nano(self) -> int:
        """The money in purses that can pay for a purchase, or move to the account."""
        return max(self.purses_nano - self.held_nano - self.offers_nano, 0)

    def missing_nano(self, price_nano: int) -> int:
        """Return what the account lacks for a purse that pays a price."""
        amount_nano = purse_for(price_nano, self.amounts_nano)
        return (
            0 if amount_nano is None or self.balance_nano is None else max(amount_nano - self.balance_nano, 0)
        )


class AutomaticSales(msgspec.Struct, frozen=True, kw_only=True):
    """The limits within which the agent sells by itself.

    Fields
    ------
    is_on : False once the family has stopped the sales, or their last day has passed
    until_s : when they end, or have ended
    offer : the agent's present offer, if it has one
    """

    is_on: bool
    lowest_nano_per_wh: int
    daily_wh: int
    last_day: date
    until_s: int
    offer: OwnOffer | None


class DeskFigures(msgspec.Struct, frozen=True, kw_only=True):
    """A home's code, money and latest private trades; if `is_hosted`, the utility holds keys and wallet.

    Fields
    ------
    on_offer : the offers on the ledger; None if public offers cannot be used now
    own_offers : the home's public offers, until a day after their time; the agent's only until they end
    automatic : None if the family has never let its agent sell by itself
    """

    may_trade: bool
    is_hosted: bool
    code: str | None
    has_meter: bool
    money: MoneyFigures
    trades: list[TradeFigures]
    on_offer: list[ListedOffer] | None = None
    own_offers: list[OwnOffer] = []
    automatic: AutomaticSales | None = None
    meter_readiness: Readiness | None = None


class DeliveryOutlook(msgspec.Struct, frozen=True, kw_only=True):
    """A home's expected surplus and suggested price for one delivery period.

    Fields
    ------
    surplus_wh : the energy that it expects to feed in and has not sold or offered; None if that is unknown
    suggested_nano_per_wh : the price at which seller and buyer gain the same compared with sharing; None
        without an estimate of sharing, or if one of them would lose at any price
    sharing : what the home would probably get and pay without a trade
    """

    from_s: int
    until_s: int
    surplus_wh: int | None
    suggested_nano_per_wh: int | None
    sharing: SharingEstimate | None = None


class SaleBeyondSurplus(msgspec.Struct, frozen=True, kw_only=True):
    """The expected surplus in the time of a sale, and the part of the sale that it does not cover."""

    surplus_wh: int
    uncovered_wh: int


class PurchaseBeyondDemand(msgspec.Struct, frozen=True, kw_only=True):
    """The expected demand in the time of a purchase, and the part of the purchase that would be unused."""

    demand_wh: int
    unused_wh: int


class TradePage(msgspec.Struct, frozen=True, kw_only=True):
    """One private trade, with the tariff's mean prices (without VAT) during its delivery, if known.

    Fields
    ------
    tariff_nano_per_wh : what the utility asks of a buyer, or pays a seller
    fee_nano_per_wh : what a buyer pays its utility on top of the agreed price
    beyond_surplus : set while a sale is negotiated that the home's expected surplus does not cover
    beyond_demand : set while a purchase is negotiated that the home does not expect to use in full
    sharing : set while the trade is negotiated: what the home would probably get and pay without it
    delivered_wh, returned_nano : the energy that the home's bills count, and the price of the rest, which
        they reverse; None unless the bills have this trade, and no other in its time
    shortfall : why the bills count less than was paid for, if they do
    loss_nano : this trade's part of the shortfall's loss, which may also come from orders and requests
    """

    trade: TradeFigures
    has_meter: bool
    money: MoneyFigures
    tariff_nano_per_wh: int | None = None
    fee_nano_per_wh: int | None = None
    beyond_surplus: SaleBeyondSurplus | None = None
    delivered_wh: int | None = None
    returned_nano: int | None = None
    sharing: SharingEstimate | None = None
    shortfall: Shortfall | None = None
    loss_nano: int = 0
    beyond_demand: PurchaseBeyondDemand | None = None
    meter_readiness: Readiness | None = None


class OfferPage(msgspec.Struct, frozen=True, kw_only=True):
    """The delivery starts and durations that a new offer can have; empty if trades cannot begin here.

    Fields
    ------
    outlooks : one for each start, for a delivery of `?minutes=`, by default 60
    neighbour : the name that came with `?code=`, if any; nobody has checked it
    listed : the public offer that `?offer=` names; it fixes the seller and the time
    is_public : the form publishes an offer, instead of sending it to one neighbour
    """

    starts_s: list[int]
    minutes: list[int]
    has_meter: bool
    money: MoneyFigures
    outlooks: list[DeliveryOutlook] = []
    neighbour: str = ""
    listed: ListedOffer | None = None
    is_public: bool = False
    meter_readiness: Readiness | None = None


def desk_figures(site: DeskSite) -> DeskFigures:
    """Return a home's private trades; raise `Unreadable` if one of their files is damaged."""
    trades = site.desk.trades()
    offers = site.desk.public_offers()
    offer_keys = {each.key for each in offers}
    shown_offers = [each for each in offers if not (each.is_standing and each.is_closed)]
    return DeskFigures(
        may_trade=site.may_trade,
        is_hosted=site.household.is_hosted,
        code=site.desk.code() if site.may_trade else None,
        has_meter=site.has_meter,
        meter_readiness=site.meter_readiness,
        money=money_figures(site),
        trades=[_in_context(site, each, offer_keys) for each in trades[:SHOWN]],
        on_offer=site.on_offer(),
        own_offers=own_offers(shown_offers, trades, site.now_s),
        automatic=automatic_sales(site),
    )


def automatic_sales(site: DeskSite) -> AutomaticSales | None:
    """Return the limits of the agent's own sales; None if the family has never set any."""
    if (limits := site.desk.sale_limits()) is None:
        return None
    standing = [each for each in site.desk.public_offers() if each.is_standing and each.is_open(site.now_s)]
    return AutomaticSales(
        is_on=site.now_s < limits.until_s,
        lowest_nano_per_wh=limits.lowest_nano_per_wh,
        daily_wh=limits.daily_wh,
        last_day=site.calendar.day(limits.until_s - 1),
        until_s=limits.until_s,
        offer=own_offers(standing, site.desk.trades(), site.now_s)[0] if standing else None,
    )


def money_figures(site: DeskSite, *, asks_ledger: bool = True) -> MoneyFigures:
    """Return the money in a home's account and purses."""
    purses = site.desk.purses()
    return MoneyFigures(
        balance_nano=site.balance_nano() if site.may_trade and asks_ledger else None,
        purses_nano=purses.total_nano,
        held_nano=purses.held_nano,
        amounts_nano=sorted(site.amounts_nano),
        is_taking_out=site.desk.takes_out(),
        waits_until_s=max(site.desk.waiting_purses().values(), default=None),
        offers_nano=sum(each.purse_nano for each in site.desk.public_offers() if not each.is_closed),
    )


def trade_figures(trade: StoredTrade, now_s: int) -> TradeFigures:
    """Return what a page shows of a trade: neither keys nor purses."""
    stage = trade.stage(now_s)
    is_unheard = not trade.is_agreed and trade.left is None and is_unconfirmed(trade)
    payment = trade.payment if trade.is_checked or trade.side is Side.BUYER else None
    return TradeFigures(
        trade_id=trade.trade_id,
        side=trade.side,
        neighbour=trade.their_name,
        stage=stage,
        waits_for=Obstacle.CONTACT if is_unheard and not trade.negotiation.my_turn else trade.obstacle,
        answers=trade.answers,
        energy_wh=trade.terms.energy_wh,
        price_nano_per_wh=trade.terms.price_nano_per_wh,
        from_s=trade.delivery.start,
        until_s=trade.delivery.stop,
        expires_at_s=trade.terms.expires_at_s,
        received_wh=trade.received_wh,
        paid_nano=None if trade.paid is None else trade.paid.amount_nano,
        is_held=trade.is_checked or (trade.side is Side.BUYER and trade.payment is not None),
        is_declared=trade.is_declared,
        may_leave=trade.may_leave(now_s),
        held_nano=None if payment is None else payment.held.commitment.amount_nano,
    )


def trade_page(site: DeskSite, trade: StoredTrade) -> TradePage:
    """Return one trade beside the tariff."""
    may_lack_money = trade.side is Side.BUYER and trade.may_leave(site.now_s)
    money = money_figures(site, asks_ledger=may_lack_money)
    figures = _in_context(site, trade, {each.key for each in site.desk.public_offers()})
    page = TradePage(
        trade=figures, has_meter=site.has_meter, meter_readiness=site.meter_readiness, money=money
    )
    if figures.delivered_wh is not None:
        slots = site.billed_in(trade.delivery)
        shortfall = Shortfall.of(slots, is_purchase=trade.side is Side.BUYER)
        page = msgspec.structs.replace(
            page,
            delivered_wh=figures.delivered_wh,
            returned_nano=shortfall.returned_nano if shortfall else 0,
            shortfall=shortfall,
            loss_nano=sum(each.own_loss_nano for each in slots) if shortfall else 0,
        )
    try:
        prices = site.tariff().prices(trade.delivery[:: site.calendar.slot_s])
    except NoPrice:
        return page
    usual = prices.utility if trade.side is Side.BUYER else prices.feed_in
    return msgspec.structs.replace(
        page, tariff_nano_per_wh=round(usual.mean()), fee_nano_per_wh=round(prices.neighbours.mean())
    )


def _in_context(site: DeskSite, trade: StoredTrade, offer_keys: Container[str]) -> TradeFigures:
    """Return a trade's figures with what the home's public offers and bills say about it."""
    delivered_wh = None
    if trade.paid is not None and trade.paid.energy_wh:
        slots = site.billed_in(trade.delivery)
        sign = 1 if trade.side is Side.BUYER else -1
        if all(each.nano_per_wh in (None, trade.terms.price_nano_per_wh) for each in slots):
            delivered_wh = delivered_wh_of(slots, sign * trade.paid.energy_wh)
    return msgspec.structs.replace(
        trade_figures(trade, site.now_s), is_from_offer=trade.key in offer_keys, delivered_wh=delivered_wh
    )


def delivered_wh_of(slots: Sequence[PrivateSlot], traded_wh: int) -> int | None:
    """Return the energy that the bills confirm for a trade, whose `traded_wh` is negative for a sale.

    Bills are net, so the result is None unless this is the only trade in the slots.
    """
    if not traded_wh or sum(each.traded_wh for each in slots) != traded_wh:
        return None
    return abs(sum(each.delivered_wh for each in slots))
