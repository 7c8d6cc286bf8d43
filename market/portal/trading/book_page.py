"""The page of the order book. It shows nothing of a single home, so every account may see it."""

from typing import Final

import msgspec
from flask import Blueprint, abort, request

from chaincode.auction.records import KEPT_DAYS
from market.portal.chart_periods import Period, asked_period
from market.portal.context import Portal, the_portal
from market.portal.responses import PageResponse, show
from market.portal.trading.books import SLOTS
from market.portal.trading.depth import BookState, SlotBook, cleared_books, last_traded_book, slot_book
from market.portal.trading.price_days import DayPrices, price_days
from market.read_model.records import BookRecord
from wattloom import DAY_S

bp = Blueprint("book", __name__)

CLOSED_SLOTS: Final = 4
"""Number of slots that are listed before the first one that takes orders."""


class RecentPrices(msgspec.Struct, frozen=True, kw_only=True):
    """The clearing price and traded energy of each slot of 24 hours; the price is None without a trade."""

    start_s: int
    slot_s: int
    slots: int
    price_nano_per_wh: list[int | None]
    volume_wh: list[int]


class BookPage(msgspec.Struct, frozen=True, kw_only=True):
    """The order books around the present time.

    Fields
    ------
    book : that of `?slot=`; by default the next open one with orders, or else the last one with orders
    books : those of the last closed and the next open slots, in the order of time
    period, days : the period of the price chart, and for a week or a month its days, the oldest first
    last_traded : the latest book in which energy was traded
    """

    at_s: int
    book: SlotBook
    books: list[SlotBook]
    recent: RecentPrices
    period: Period = "day"
    days: list[DayPrices] = []
    last_traded: BookRecord | None = None


@bp.get("/market/book", endpoint="show")
@bp.get("/market/book.json", endpoint="as_json")
def book() -> PageResponse[BookPage]:
    """Show bids and asks by price, and the prices of a `period`: `day`, `week` or `month`.

    `slot` is a slot's start in Unix seconds, or `traded` for the latest book that has traded.
    """
    portal = the_portal()
    period = asked_period()
    settings = portal.town.settings
    at_s = int(portal.now_s())
    slot_s = settings.slot_s
    first_open_s = settings.calendar.start_of(at_s + 60 * settings.trading.gate_closure_minutes) + slot_s
    starts = range(first_open_s - CLOSED_SLOTS * slot_s, first_open_s + SLOTS * slot_s, slot_s)
    books = [slot_book(portal, each) for each in starts]
    last_traded = last_traded_book(portal)
    if request.args.get("slot") == "traded":
        chosen = slot_book(portal, last_traded.slot_start_s) if last_traded else _default_book(books)
    elif "slot" in request.args:
        chosen = slot_book(portal, _asked_slot(portal, at_s))
    else:
        chosen = _default_book(books)
    figures = BookPage(
        at_s=at_s,
        book=chosen,
        books=books,
        recent=_recent_prices(portal, books),
        period=period,
        days=price_days(portal, period, portal.today()),
        last_traded=last_traded,
    )
    return show("book.html", figures)


def _asked_slot(portal: Portal, at_s: int) -> int:
    start_s = request.args.get("slot", type=int)
    if start_s is None or abs(start_s - at_s) > KEPT_DAYS * DAY_S:
        abort(404)
    return start_s if portal.town.settings.calendar.start_of(start_s) == start_s else abort(404)


def _default_book(books: list[SlotBook]) -> SlotBook:
    still_open = [each for each in books if each.state is BookState.OPEN]
    preferred = [*still_open, *reversed(books)]
    return next((each for each in preferred if each.bids or each.asks or each.sealed), preferred[0])


def _recent_prices(portal: Portal, books: list[SlotBook]) -> RecentPrices:
    slot_s = portal.town.settings.slot_s
    end_s = max(each.slot_start_s for each in books if each.state is not BookState.OPEN) + slot_s
    starts = range(end_s - DAY_S, end_s, slot_s)
    traded = {
        each.slot_start_s: each for each in cleared_books(portal, starts.start, end_s) if each.volume_wh
    }
    return RecentPrices(
        start_s=starts.start,
        slot_s=slot_s,
        slots=len(starts),
        price_nano_per_wh=[traded[each].price_nano_per_wh if each in traded else None for each in starts],
        volume_wh=[traded[each].volume_wh if each in traded else 0 for each in starts],
    )
