"""The one list of a family's trades, whichever way they were made."""

from collections import defaultdict
from collections.abc import Iterator
from datetime import date

import msgspec
from flask import Blueprint, render_template

from chaincode.auction.records import Order
from market.billing.invoicing.trade_figures import TradeTotals
from market.households.household import Household
from market.negotiation.terms import Side
from market.portal.context import Portal, own_household, the_portal
from market.portal.money.home_bills import trade_totals, trading_gains_nano, trading_results, vat_rates
from market.portal.money.trade_notes import Adjustment, adjustment_of
from market.portal.money.trading_result import TradingResult
from market.portal.real_prices import private_price, with_vat
from market.portal.responses import PageResponse, show
from market.portal.trading.books import SHOWN_S, OpenBook, OpenBooks, OwnOrder, open_books
from market.portal.trading.desk_figures import DeskSite, TradeFigures, the_site
from market.portal.trading.private_trades import DeclaredTrade, PrivateTrades, private_figures
from market.portal.trading.request_board import RequestBoard, request_board
from market.portal.trading.trade_lines import TradeLine, with_outcomes
from wattloom import DAY_S

bp = Blueprint("trades", __name__)


class AutomaticTrades(msgspec.Struct, frozen=True, kw_only=True):
    """A day's purchases (positive) or sales that are not listed one by one.

    They come from the day's session, or from orders of the home's agent or of another program.
    """

    starts_s: list[int]
    energy_wh: int
    paid_nano: int


class OwnTrades(msgspec.Struct, frozen=True, kw_only=True):
    """A home's trades of all kinds.

    Fields
    ------
    orders : without suggested prices
    gains_nano : for each billed day, what its trades gained against not trading, by the start of their slot
    results : for the same days and slots, the trades' final amount and their gain, both with VAT
    energy : for the same days, the energy that was agreed, missed, covered and delivered
    """

    orders: OpenBooks
    requests: RequestBoard
    private: PrivateTrades
    automatic: list[AutomaticTrades]
    gains_nano: dict[date, dict[int, int]]
    results: dict[date, dict[int, TradingResult]] = {}
    energy: dict[date, TradeTotals] = {}


@bp.get("/market/trades", endpoint="show")
@bp.get("/market/trades.json", endpoint="as_json")
def trades() -> PageResponse[OwnTrades]:
    """Show the home's trades, each with its state, its result and its bill."""
    return show("trades.html", _own_trades(), site=the_site())


def render_trades(problem: str = "") -> str:
    """Render the list at another address, with the reason why a form was refused, if one was."""
    return render_template("trades.html", figures=_own_trades(), site=the_site(), problem=problem)


@bp.app_template_global()
def trades_by_day(figures: OwnTrades, site: DeskSite) -> dict[date, list[TradeLine]]:
    """Return the lines of each day, the latest delivery first."""
    calendar = the_portal().town.settings.calendar
    by_day = defaultdict[date, list[TradeLine]](list)
    results = {start_s: result for of_day in figures.results.values() for start_s, result in of_day.items()}
    for line in with_outcomes(_all_lines(figures, site), results):
        by_day[calendar.day(line.from_s)].append(line)
    return by_day


@bp.app_template_global()
def largest_amount_nano(days: list[tuple[date, list[TradeLine]]], figures: OwnTrades) -> float:
    """Return the largest amount or gain in the list, which decides the unit of all of them."""
    lines = [line for _, of_day in days for line in of_day]
    amounts_nano: list[float] = [line.paid_nano or 0 for line in lines]
    amounts_nano += [line.outcome.gain_nano for line in lines if line.outcome]
    amounts_nano += [sum(slot.gain_nano for slot in day.values()) for day in figures.results.values()]
    return max(map(abs, amounts_nano), default=0)


@bp.app_template_global()
def day_adjustment(figures: OwnTrades, day: date) -> Adjustment | None:
    """Return a day's trade adjustment; None if it is not billed yet, or was billed as agreed."""
    results = figures.results.get(day, {}).values()
    charge_nano = sum(result.charge_nano for result in results)
    compensation_nano = sum(result.compensation_nano for result in results)
    return adjustment_of(figures.energy.get(day), charge_nano, compensation_nano)


def _own_trades() -> OwnTrades:
    portal = the_portal()
    household = own_household()
    site = the_site()
    orders = open_books(portal, household, with_prices=False)
    figures = OwnTrades(
        orders=orders,
        requests=request_board(portal, household),
        private=private_figures(site),
        automatic=_automatic_trades(portal, household, orders.orders),
        gains_nano={},
    )
    gains_nano, results, energy = {}, {}, {}
    for day in trades_by_day(figures, site):
        start_s = portal.slots_of(day).start
        for bill in portal.views.bills(portal.town.party(household.home), start_s, start_s + 1):
            gains_nano[day] = dict(trading_gains_nano(portal, household.home, bill))
            rates = vat_rates(portal, household, day)
            results[day] = dict(trading_results(portal, household.home, bill, rates))
            if totals := trade_totals(portal, household.home, bill):
                energy[day] = totals
    return msgspec.structs.replace(figures, gains_nano=gains_nano, results=results, energy=energy)


def _automatic_trades(portal: Portal, household: Household, listed: list[OwnOrder]) -> list[AutomaticTrades]:
    """Return the firm trades of the last week and of tomorrow, less the requests and the listed orders."""
    calendar = portal.town.settings.calendar
    now_s = int(portal.now_s())
    first_s = calendar.slots_of(calendar.day(now_s - SHOWN_S)).start
    slots = range(first_s, calendar.slots_of(calendar.day(now_s + DAY_S)).stop, calendar.slot_s)
    party = portal.town.party(household.home)
    firm = portal.views.trades(party, slots)
    requested = portal.views.request_trades(party, slots)
    by_day_and_side = defaultdict[tuple[date, bool], list[tuple[int, int, int]]](list)
    for place, start_s in enumerate(slots):
        own = [order for order in listed if order.placed.slot_start_s == start_s]
        ordered_wh = firm.orders.energy_wh[place] - requested.energy_wh[place]
        ordered_nano = firm.orders.paid_nano[place] - requested.paid_nano[place]
        if ordered_wh:  # or else the read model has not seen the listed orders' result yet
            direction = 1 if ordered_wh > 0 else -1
            ordered_wh -= direction * sum(order.traded_wh for order in own)
            ordered_nano -= sum(order.paid_nano for order in own)
        if energy_wh := ordered_wh + firm.session.energy_wh[place]:
            paid_nano = ordered_nano + firm.session.paid_nano[place]
            by_day_and_side[calendar.day(start_s), energy_wh > 0].append((start_s, energy_wh, paid_nano))
    return [
        AutomaticTrades(
            starts_s=[start_s for start_s, _, _ in rows],
            energy_wh=sum(energy_wh for _, energy_wh, _ in rows),
            paid_nano=sum(paid_nano for _, _, paid_nano in rows),
        )
        for rows in by_day_and_side.values()
    ]


def _all_lines(figures: OwnTrades, site: DeskSite) -> list[TradeLine]:
    """Return all lines, the latest first. A day's automatic trades follow the family's own."""
    calendar = the_portal().town.settings.calendar
    lines = [*_auction_lines(figures), *_private_lines(figures.private, site), *_automatic_lines(figures)]
    return sorted(
        lines,
        key=lambda line: (-calendar.day(line.from_s).toordinal(), "automatic" in line.kind, -line.from_s),
    )


def _automatic_lines(figures: OwnTrades) -> Iterator[TradeLine]:
    """Yield each day's lines for the agent's open orders, its purchases and its sales."""
    calendar = the_portal().town.settings.calendar
    waiting = defaultdict[date, list[tuple[OpenBook, Order]]](list)
    for book in figures.orders.books:
        orders = [order for order in book.own if order.order_id in book.by_agent]
        waiting[calendar.day(book.slot_start_s)] += [(book, order) for order in orders]
    for day, of_day in waiting.items():
        if of_day:
            yield TradeLine(calendar.slots_of(day).start, "automatic_orders", (of_day,))
    for side in sorted(figures.automatic, key=lambda side: -abs(side.energy_wh)):
        yield TradeLine(
            calendar.slots_of(calendar.day(side.starts_s[0])).start,
            "automatic",
            (),
            traded_s=side.starts_s,
            energy_wh=side.energy_wh,
            agreed_nano=with_vat(side.paid_nano, buys=side.energy_wh > 0),
        )


def _auction_lines(figures: OwnTrades) -> Iterator[TradeLine]:
    listed = {order.placed.order_id for order in figures.orders.orders}
    for own in figures.orders.orders:
        energy_wh = own.traded_wh if own.placed.side == "buy" else -own.traded_wh
        line = TradeLine(own.placed.slot_start_s, "order", (own,))
        yield _traded(line, own.placed.slot_start_s, energy_wh, own.paid_nano)
    for book in figures.orders.books:
        for order in book.own:
            if order.order_id not in listed and order.order_id not in book.by_agent:
                yield TradeLine(book.slot_start_s, "open_order", (book, order))
    for asked in figures.requests.own:
        need = asked.request
        paid_nano = need.amount_nano - need.grid_wh * need.grid_nano_per_wh
        line = TradeLine(need.start_s, "request", (need, asked.offers))
        yield _traded(line, need.slot_start_s, need.neighbours_wh, paid_nano)
    for neighbour in figures.requests.neighbours:
        for answer in neighbour.offers:
            line = TradeLine(neighbour.request.start_s, "answer", (neighbour, answer))
            yield _traded(line, neighbour.request.slot_start_s, -answer.accepted_wh, -answer.amount_nano)


def _traded(line: TradeLine, slot_start_s: int, energy_wh: int, paid_nano: int) -> TradeLine:
    """Add to a line what it has traded in the auction, if anything; `paid_nano` is without VAT."""
    if not energy_wh:
        return line
    agreed_nano = with_vat(paid_nano, buys=energy_wh > 0)
    return line._replace(traded_s=[slot_start_s], energy_wh=energy_wh, agreed_nano=agreed_nano)


def _private_lines(private: PrivateTrades, site: DeskSite) -> Iterator[TradeLine]:
    """Yield each private trade once: with its declaration; of a command's trade, only that is known."""
    declared = list(private.trades or ())
    slot_s = site.calendar.slot_s
    for trade in private.desk.trades if private.desk else ():
        own = next((each for each in declared if _declares(each, trade)), None)
        if own is not None:
            declared.remove(own)
        buys = trade.side is Side.BUYER
        fee = site.fee_during(trade.from_s, trade.until_s) if buys else 0
        price = private_price(trade.price_nano_per_wh, fee, buys=buys)
        energy_wh = (trade.received_wh or 0) * (1 if buys else -1) if trade.paid_nano else 0
        traded_s = range(trade.from_s, trade.until_s, slot_s) if energy_wh else ()
        records = trade, own, price
        yield TradeLine(trade.from_s, "private", records, traded_s, energy_wh, energy_wh * price or None)
    for offer in private.desk.own_offers if private.desk else ():
        yield TradeLine(offer.from_s, "public_offer", (offer,))
    for rest in declared:
        traded_s = range(rest.from_s, rest.until_s, slot_s) if rest.energy_wh else ()
        yield TradeLine(rest.from_s, "declared", (rest,), traded_s, rest.energy_wh)


def _declares(declared: DeclaredTrade, trade: TradeFigures) -> bool:
    """Tell whether a declaration has a trade's time and energy; an announced sale has the agreed one."""
    sign = 1 if trade.side is Side.BUYER else -1
    energy_wh = trade.energy_wh if declared.is_announced else trade.received_wh
    is_same_time = (declared.from_s, declared.until_s) == (trade.from_s, trade.until_s)
    return is_same_time and sign * declared.energy_wh == energy_wh
