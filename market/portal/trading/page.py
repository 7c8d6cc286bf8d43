"""Market, the one place to trade: the family's price, the ways to buy or sell, and the order book."""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from itertools import groupby
from typing import Final

import msgspec
from flask import Blueprint, render_template
from msgspec.structs import replace

from market.agents.forecast.sharing_prices import SharingEstimate
from market.households.consent import Purpose
from market.households.household import Household
from market.portal.chart_periods import Period, asked_period
from market.portal.context import Portal, own_household, the_portal
from market.portal.responses import PageResponse, show
from market.portal.today.ahead import Ahead
from market.portal.today.energy import energy_by_day, sum_of_days
from market.portal.today.hosted import hosted_day
from market.portal.trading.comparison import WayComparison, compare_ways
from market.portal.trading.depth import last_traded_book
from market.portal.trading.desk_figures import the_site
from market.portal.trading.price_days import DayPrices, price_days
from market.portal.trading.sharing import price_ahead, sharing_estimates
from market.read_model.records import BookRecord, SessionRecord, Trades

bp = Blueprint("trading", __name__)

BOOKS_S: Final = 3 * 3_600
"""Time span of the past order books shown, s."""

FEED_IN_DAYS: Final = 28
"""A home that has neither generated nor fed in energy for this many days is taken to have no panels."""

SETTLED: Final = "settled"


class Trade(msgspec.Struct, frozen=True, kw_only=True):
    """The energy that the home buys (positive) or sells in consecutive slots, and what it pays."""

    from_s: int
    until_s: int
    energy_wh: int
    paid_nano: int

    @property
    def nano_per_wh(self) -> int:
        """The mean price."""
        return round(self.paid_nano / self.energy_wh)


class TradingDay(msgspec.Struct, frozen=True, kw_only=True):
    """The trades that homes have agreed on for a day.

    Fields
    ------
    session : in which they did; None if there was none yet
    is_plan : the session only plans: its energy and prices are expected, and bind nobody
    utility_nano_per_wh, feed_in_nano_per_wh : the utility's prices in each slot
    trades : the home's own, those from order books too
    """

    day: date
    start_s: int
    slot_s: int
    slots: int
    session: SessionRecord | None
    is_plan: bool
    utility_nano_per_wh: list[int]
    feed_in_nano_per_wh: list[int]
    trades: list[Trade]


class MarketDays(msgspec.Struct, frozen=True, kw_only=True):
    """The data of the Market page.

    Fields
    ------
    books : those of the last hours, the latest first
    cleared_wh : what the home has bought in each of them; negative: sold
    sharing : the probable prices of the home's untraded energy in the present slot; None on a day that is
        not open
    period, days : the period of today's price chart, and for a week or a month its days, the oldest first
    ahead : the family's price in the next 24 hours
    last_traded : the latest book in which energy was traded
    stays_outside : whether the home's tariff keeps it out of sharing and trading today
    """

    at_s: int
    today: TradingDay
    tomorrow: TradingDay
    books: list[BookRecord]
    cleared_wh: list[int]
    ahead: Ahead
    comparison: WayComparison
    sharing: SharingEstimate | None = None
    period: Period = "day"
    days: list[DayPrices] = []
    last_traded: BookRecord | None = None
    stays_outside: bool = False


@bp.get("/market", endpoint="show")
@bp.get("/market.json", endpoint="as_json")
def market() -> PageResponse[MarketDays]:
    """Show the ways to trade, and the prices of a `period`: `day`, `week` or `month`.

    `side` (`buy` or `sell`), `slot` (Unix seconds), `energy_kwh` and `price_ct` describe the trade.
    """
    return show("market.html", _market_days(), site=the_site())


def render_market(problem: str) -> str:
    """Render Market with the values of a form that was refused, and the reason."""
    return render_template("market.html", figures=_market_days(), site=the_site(), problem=problem)


@bp.app_template_global()
def may_feed_in(household: Household) -> bool:
    """Tell whether a home may have energy to sell; also true if its devices or readings are not known."""
    if household.battery is not None or household.feed_in_meter or not household.is_hosted:
        return True
    portal = the_portal()
    days = [portal.today() - timedelta(days=ago) for ago in range(FEED_IN_DAYS, 0, -1)]
    calendar = portal.town.settings.calendar
    has_devices = household.allows(Purpose.DEVICES)
    by_day = energy_by_day(household, portal.records, calendar, days, has_devices=has_devices)
    totals = sum_of_days(by_day)
    return totals is None or bool(totals.fed_in_wh or totals.sun_wh)


def _market_days() -> MarketDays:
    portal = the_portal()
    household = own_household()
    period = asked_period()
    at_s = int(portal.now_s())
    day = portal.local(at_s).date()
    today, tomorrow = (_day(portal, household, day + timedelta(days=number)) for number in (0, 1))
    books = [each for each in portal.views.books(at_s - BOOKS_S, at_s + BOOKS_S) if each.volume_wh][::-1]
    party = portal.town.party(household.home)
    slots = (range(each.slot_start_s, each.slot_start_s + each.slot_s, each.slot_s) for each in books)
    cleared_wh = [portal.views.trades(party, slot).orders.energy_wh[0] for slot in slots]
    start_s = portal.town.settings.calendar.start_of(at_s)
    sharing = sharing_estimates(portal, [start_s], household).get(start_s)
    return MarketDays(
        at_s=at_s,
        today=today,
        tomorrow=tomorrow,
        books=books,
        cleared_wh=cleared_wh,
        ahead=replace(price_ahead(portal, household), expected=hosted_day(portal, household).ahead.expected),
        comparison=compare_ways(portal, household),
        sharing=sharing,
        period=period,
        days=price_days(portal, period, day, household.home),
        last_traded=last_traded_book(portal),
        stays_outside=portal.own_prices(household.home).stays_outside(day),
    )


def _day(portal: Portal, household: Household, day: date) -> TradingDay:
    slots = portal.slots_of(day)
    settled = [each for each in portal.views.sessions(slots.start, slots.stop) if each.phase == SETTLED]
    prices = portal.own_prices(household.home).prices(slots)
    trades = portal.views.trades(portal.town.party(household.home), slots)
    period = portal.views.period(slots.start)
    return TradingDay(
        day=day,
        start_s=slots.start,
        slot_s=slots.step,
        slots=len(slots),
        session=max(settled, key=lambda each: each.traded_wh, default=None),
        is_plan=period is not None and bool(period.session_id),
        utility_nano_per_wh=prices.utility.tolist(),
        feed_in_nano_per_wh=prices.feed_in.tolist(),
        trades=list(_stretches(slots, [trades.session, trades.orders])),
    )


def _stretches(slots: range, both: Sequence[Trades]) -> Iterator[Trade]:
    """Yield each unbroken run of slots in which a home buys, or sells, as one trade."""
    energy_wh, paid_nano = (
        [sum(slot) for slot in zip(*rows, strict=True)]
        for rows in ([each.energy_wh for each in both], [each.paid_nano for each in both])
    )
    rows = zip(slots, energy_wh, paid_nano, strict=True)
    for direction, found in groupby(rows, key=lambda row: (row[1] > 0) - (row[1] < 0)):
        stretch = list(found)
        if direction:
            yield Trade(
                from_s=stretch[0][0],
                until_s=stretch[-1][0] + slots.step,
                energy_wh=sum(energy for _, energy, _ in stretch),
                paid_nano=sum(paid for _, _, paid in stretch),
            )
