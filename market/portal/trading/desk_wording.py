"""Sentences that describe the progress of private trades, and what holds them up."""

from functools import lru_cache
from typing import Final

from babel.numbers import format_decimal

from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.trade import Obstacle, TradeStage
from market.negotiation.terms import Side
from market.portal.formats import (
    CACHED,
    cent_price,
    cent_sign,
    clock,
    date_of,
    exact_money,
    kwh_price,
    money,
    tenths,
    weekday,
)
from market.portal.language import gettext, locale
from market.portal.money.private_notes import shortfall_reasons
from market.portal.real_prices import private_price, real_estimate, real_gain_nano_per_wh, with_vat
from market.portal.trading.desk_figures import (
    MoneyFigures,
    PurchaseBeyondDemand,
    SaleBeyondSurplus,
    TradeFigures,
)
from market.portal.trading.listed_offers import ListedOffer, OfferStage, OwnOffer
from market.smart_meter.receipt_messages import Readiness, ReceiptState
from market.tariffs.invoice_lines import NANO_PER_CENT
from market.units import NANO, WH_PER_KWH

UNCERTAIN_SHARE: Final = 1 / 3
"""A price is called uncertain if its range is wider than this share of its upper end."""


def decimals(value: float) -> str:
    """Format kWh with all the digits that a trade can have."""
    return str(format_decimal(value, "0.####", locale=locale()))


def trade_terms(trade: TradeFigures) -> str:
    """Return a trade's label, such as "You buy 1.5 kWh at 18 ct/kWh"."""
    values = {"energy": _kwh(trade.energy_wh), "price": cent_price(trade.price_nano_per_wh)}
    if trade.side is Side.BUYER:
        return gettext("You buy %(energy)s at %(price)s", **values)
    return gettext("You sell %(energy)s at %(price)s", **values)


def trade_time(trade: TradeFigures | ListedOffer | OwnOffer) -> str:
    """Return the day and the times of delivery."""
    return f"{_moment(trade.from_s)} \N{EN DASH} {clock(trade.until_s)}"


def small_money(nano: float, beside_nano: float = 0) -> str:
    """Format a single trade's amount without its sign: in cents with one decimal, unless it is large.

    It is also written like a large amount if it stands beside one.
    """
    size_nano = abs(round(nano))
    if max(size_nano, abs(beside_nano)) >= NANO:
        return money(size_nano)
    return f"{_in_cents(size_nano, locale())} {cent_sign()}"


@lru_cache(CACHED)
def _in_cents(nano: int, of: str) -> str:
    return str(format_decimal(nano / NANO_PER_CENT, "0.#", locale=of))


def stage_name(trade: TradeFigures) -> str:
    """Return the word for a trade's stage, or for a trade of which the bill counts less."""
    if trade.delivered_wh is not None and trade.delivered_wh < (trade.received_wh or 0):
        return gettext("Billed") if trade.delivered_wh else gettext("Not delivered")
    if trade.stage is TradeStage.PAID and not trade.received_wh:
        return gettext("Nothing paid")
    return {
        TradeStage.YOUR_TURN: gettext("Your turn"),
        TradeStage.THEIR_TURN: gettext("Their turn"),
        TradeStage.AGREED: gettext("Agreed"),
        TradeStage.HELD: gettext("Held"),
        TradeStage.DELIVERED: gettext("Delivered"),
        TradeStage.PAID: gettext("Paid"),
        TradeStage.DECLINED: gettext("Declined"),
        TradeStage.WITHDRAWN: gettext("Withdrawn"),
        TradeStage.EXPIRED: gettext("Expired"),
    }[trade.stage]


def offer_stage_name(offer: OwnOffer) -> str:
    """Return the word for the stage of a public offer."""
    return {
        OfferStage.PUBLISHING: gettext("Not published yet"),
        OfferStage.PUBLISHED: gettext("Published"),
        OfferStage.WITHDRAWING: gettext("Being withdrawn"),
        OfferStage.WITHDRAWN: gettext("Withdrawn"),
        OfferStage.SOLD: gettext("Sold out"),
        OfferStage.EXPIRED: gettext("Expired"),
    }[offer.stage]


def stage_sentence(trade: TradeFigures) -> str:
    """Say what a trade's stage means for the family."""
    energy = _kwh(trade.received_wh or 0)
    amount = exact_money(trade.paid_nano or 0)
    if trade.stage in {TradeStage.YOUR_TURN, TradeStage.THEIR_TURN}:
        return gettext("The proposal holds until delivery begins.")
    if trade.stage is TradeStage.AGREED:
        return gettext("The buyer's money must be held before delivery begins.")
    if trade.stage is TradeStage.HELD:
        return gettext("The money is held. After delivery it pays for what the buyer's meter has counted.")
    if trade.stage is TradeStage.DELIVERED:
        return gettext("The buyer's meter has signed for %(energy)s. The payment follows.", energy=energy)
    if trade.stage is not TradeStage.PAID:
        ended = gettext("Nothing is paid, and your bill counts the energy as usual.")
        free = gettext("Held money is free again from %(time)s.", time=_moment(trade.expires_at_s))
        return f"{ended} {free}" if trade.is_held and trade.side is Side.BUYER else ended
    if not trade.received_wh:
        return gettext("The buyer's meter has counted no energy in that time, so nothing was paid.")
    if trade.side is Side.BUYER:
        return gettext("You have paid %(amount)s for %(energy)s.", amount=amount, energy=energy)
    return gettext("You have got %(amount)s for %(energy)s, into a purse.", amount=amount, energy=energy)


def obstacle_sentence(trade: TradeFigures, funds: MoneyFigures) -> str:
    """Say what a trade waits for, or why it has ended; "" if there is nothing to say."""
    if trade.waits_for is None:
        return ""
    price_nano = trade.energy_wh * trade.price_nano_per_wh
    if (
        trade.waits_for is Obstacle.MONEY
        and trade.stage is TradeStage.AGREED
        and funds.missing_nano(price_nano)
    ):
        return money_sentence(funds, price_nano)
    if trade.waits_for is Obstacle.NEIGHBOUR and trade.stage is TradeStage.AGREED:
        return gettext("Your neighbour's agent takes the next step. There is nothing for you to do.")
    return _obstacle_name(trade.waits_for)


def offer_obstacle_sentence(offer: OwnOffer, funds: MoneyFigures) -> str:
    """Say what a public offer waits for; "" if there is nothing to say."""
    if offer.waits_for is None:
        return ""
    return (offer.waits_for is Obstacle.MONEY and money_sentence(funds)) or _obstacle_name(offer.waits_for)


def _obstacle_name(obstacle: Obstacle) -> str:
    return {
        Obstacle.CONTACT: gettext(
            "Your proposal is on its way. If this stays, the code or the public offer may have been "
            "withdrawn."
        ),
        Obstacle.NEIGHBOUR: gettext("The reply of the other side's agent is missing."),
        Obstacle.METER: gettext("A certified meter that can sign for the energy is missing."),
        Obstacle.MONEY: gettext("Money is missing, and credit buys no purse."),
        Obstacle.LARGER_PURSE: gettext("Your utility has no purse that is large enough for this price."),
        Obstacle.CONFIRMATION: gettext("Your confirmation of a new purse is missing. Give it in the portal."),
        Obstacle.PURSE: gettext("Your utility's signature for a new purse is missing."),
        Obstacle.SERVERS: gettext("The servers for private trades have not done their part."),
        Obstacle.VALID_PAYMENT: gettext("The buyer's money was not held as agreed."),
        Obstacle.ANNOUNCEMENT: gettext("The seller has not announced the sale to its utility."),
        Obstacle.RECEIPT: gettext("The receipt of the buyer's meter is missing."),
        Obstacle.DECLARATION: gettext(
            "Your utility has not taken the trade for your bill. If this stays, tell your utility."
        ),
    }[obstacle]


def meter_sentence(has_meter: bool, readiness: Readiness | None) -> str:
    """Say why the home's meter cannot sign for a purchase, and when it can; "" if it can."""
    if not has_meter:
        return gettext(
            "A certified meter is missing. Without one you can sell, but not buy. Ask your utility for one."
        )
    if readiness is None or readiness.state is ReceiptState.READY:
        return ""
    if (from_s := readiness.keys_from_s) is not None:
        return gettext(
            "Your meter has no key to sign for a purchase now. You can probably buy from %(day)s, %(time)s.",
            day=weekday(date_of(from_s)),
            time=clock(from_s),
        )
    if readiness.state is ReceiptState.AWAITS_WITNESSES:
        return gettext(
            "Your meter needs other certified meters to confirm its keys, and there are too few. "
            "You can buy once your utility has connected more."
        )
    if readiness.state is ReceiptState.STOPPED:
        return gettext(
            "Your meter does not answer, so it cannot sign for a purchase. You can buy as soon as it is "
            "connected again. If this stays, tell your utility."
        )
    return gettext(
        "Your meter is not set up to sign for purchases. You can buy once your utility has done that."
    )


def money_sentence(funds: MoneyFigures, price_nano: int = 1) -> str:
    """Say how much the account lacks for the purse of a price, or for the smallest; "" if nothing."""
    missing_nano = -(-funds.missing_nano(price_nano) // NANO_PER_CENT) * NANO_PER_CENT
    if not missing_nano:
        return ""
    return gettext(
        "Money is missing: your account needs %(amount)s more for a purse. Credit buys none. "
        "Earnings count, and so does a transfer that your utility has booked.",
        amount=money(missing_nano),
    )


def surplus_warning(sale: SaleBeyondSurplus, energy_wh: int) -> str:
    """Warn of a sale that is larger than the home's expected surplus."""
    expected = gettext(
        "After your other sales and offers, your home expects to have %(surplus)s to spare in that time, and "
        "would lack %(lacking)s for this sale.",
        surplus=_kwh(sale.surplus_wh),
        lacking=_kwh(sale.uncovered_wh),
    )
    result = gettext(
        "If your meter shows less than you sold, you pay back the price of the missing part. The sale can "
        "then cost you more than you earn."
    )
    return " ".join([expected, *_uneven_note(energy_wh, sale.surplus_wh, sale.uncovered_wh), result])


def demand_warning(purchase: PurchaseBeyondDemand, energy_wh: int) -> str:
    """Warn of a purchase that is larger than the home's expected demand."""
    expected = gettext(
        "After your other purchases, your home expects to draw %(demand)s from the grid in that "
        "time, and would not use %(unused)s of this purchase.",
        demand=_kwh(purchase.demand_wh),
        unused=_kwh(purchase.unused_wh),
    )
    result = gettext("Only energy that your home draws then counts as delivered.")
    return " ".join([expected, *_uneven_note(energy_wh, purchase.demand_wh, purchase.unused_wh), result])


def _uneven_note(energy_wh: int, expected_wh: int, excess_wh: int) -> list[str]:
    """Explain an excess that is larger than the difference of the totals; otherwise return no sentence."""
    if excess_wh <= energy_wh - expected_wh:
        return []
    return [
        gettext(
            "This is because a trade is spread evenly over that time, and more energy in one part of it "
            "does not make up for too little in another."
        )
    ]


def is_uncertain(price_range: tuple[int, int]) -> bool:
    """Tell whether the range of an estimated price is too wide for its middle to mean much."""
    low, high = price_range
    return high - low > UNCERTAIN_SHARE * max(abs(low), abs(high))


def untraded_price(sharing: SharingEstimate, *, buys: bool) -> str:
    """Say what the home really pays or gets without a trade."""
    real = real_estimate(sharing)
    low, high = real.buy_range if buys else real.sell_range
    if is_uncertain((low, high)):
        values = {"low": tenths(low), "high": kwh_price(high)}
        if buys:
            return gettext("What you pay without a trade is uncertain: %(low)s to %(high)s.", **values)
        return gettext("What you get without a trade is uncertain: %(low)s to %(high)s.", **values)
    buy = kwh_price(real.buy_nano_per_wh)
    sell = kwh_price(real.sell_nano_per_wh)
    if sharing.kind == "peer-to-peer" and buys:
        return gettext("Without a trade, you pay your tariff of %(buy)s.", buy=buy)
    if sharing.kind == "peer-to-peer":
        return gettext("Without a trade, your tariff pays you %(sell)s.", sell=sell)
    if buys:
        return gettext("Without a trade, you would probably pay %(buy)s.", buy=buy)
    return gettext("Without a trade, sharing would probably pay you %(sell)s.", sell=sell)


def real_loss(sharing: SharingEstimate, price_nano_per_wh: int, *, buys: bool, is_private: bool) -> int:
    """Return how much worse than no trade a price without the fee is, to a tenth of a cent; or else 0."""
    _, gain, _ = real_gain_nano_per_wh(sharing, price_nano_per_wh, buys=buys, is_private=is_private)
    return max(-round(gain, -3), 0)


def private_comparison(sharing: SharingEstimate, price_nano_per_wh: int, *, buys: bool) -> str:
    """Compare the agreed price of a private trade with not trading."""
    sentences = [untraded_price(sharing, buys=buys)]
    if buys and sharing.fee_nano_per_wh:
        fee = kwh_price(with_vat(sharing.fee_nano_per_wh, buys=True))
        price = kwh_price(private_price(price_nano_per_wh, sharing.fee_nano_per_wh, buys=True))
        sentences.append(
            gettext("With the grid fee of %(fee)s, your price is %(price)s.", fee=fee, price=price)
        )
    if loss := real_loss(sharing, price_nano_per_wh, buys=buys, is_private=True):
        sentences.append(gettext("This trade is %(loss)s worse for you.", loss=kwh_price(loss)))
    return " ".join(sentences)


def rest_of_offer(energy_wh: int) -> str:
    """Say that a trade is larger than the rest of its public offer."""
    return gettext("Only %(energy)s of the public offer are left.", energy=_kwh(energy_wh))


def _kwh(energy_wh: int) -> str:
    return f"{decimals(energy_wh / WH_PER_KWH)} kWh"


def _moment(at_s: int) -> str:
    return f"{weekday(date_of(at_s))}, {clock(at_s)}"


WORDS: Final = (
    decimals,
    trade_terms,
    trade_time,
    small_money,
    stage_name,
    offer_stage_name,
    stage_sentence,
    offer_obstacle_sentence,
    obstacle_sentence,
    meter_sentence,
    money_sentence,
    surplus_warning,
    demand_warning,
    is_uncertain,
    untraded_price,
    real_loss,
    private_comparison,
    shortfall_reasons,
)
"""The functions available to templates."""
