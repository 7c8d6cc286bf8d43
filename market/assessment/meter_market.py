"""A month of a market whose homes have only a meter, computed for all homes at once.

It has no town, keys or agents. It follows the schedule of `TradingInMemory`, and gives the same trades.
"""

from collections.abc import Mapping
from datetime import date, timedelta

import numpy as np

from chaincode.auction.batch_records import MAX_BATCHED_ORDERS
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import Period
from market.agents.forecast.book_prices import BOOK_DAYS, MIDDLE, SESSION_WEIGHT, SURPRISE_MEMORY
from market.agents.forecast.forecasts import LOAD_DAYS
from market.agents.forecast.meter_only import MeterDay, expected_sums_kwh, scenarios_wh
from market.agents.orders.ladder import Bidders, orders_of
from market.assessment.books import ClearedBooks, clear_books
from market.assessment.months import Month
from market.homes.checks import FloatArray
from market.households.household import Household
from market.local_time import Ints, day_start_s
from market.service.duties.registration import usual_mandate
from market.simulation.replay.town import START_HOUR, connection_kw_for
from market.storage.agenda import moment_s
from market.storage.settings import MarketSettings
from market.tariffs.narrowest import narrowest_prices
from market.tariffs.tariff import Tariff
from market.units import WH_PER_KWH
from wattloom import DAY_S


class MeterMarket:
    """The forecasts and order books of a month's A areas. Ask for the days in their order."""

    def __init__(self, month: Month, tariff: Tariff, settings: MarketSettings) -> None:
        self._month = month
        self._tariff = tariff
        self._settings = settings
        self._connection_kw = _connections_kw(month)
        self._past: dict[date, MeterDay] = {}
        self._cleared_levels: dict[int, FloatArray] = {}
        opens_s = day_start_s(month.days[0] - timedelta(days=1), settings.zone) + START_HOUR * 3_600
        mandate = usual_mandate(Household(home="any", meter="any"), tariff, now_s=opens_s)
        limit_wh = (self._connection_kw * WH_PER_KWH).astype(np.int64)
        self._bidders = Bidders(limit_wh, mandate.highest_nano_per_wh, mandate.lowest_nano_per_wh)

    def plan_nano_per_wh(self, day: date, own_feed_in_nano_per_wh: int | None = None) -> Ints:
        """Return the prices of each area's session, as far as bills and orders use them, (A, T).

        Homes without devices cannot answer a price. So it is the highest if they expect to lack energy, and
        otherwise the lowest.
        """
        slots = self._month.calendar.slots_of(day)
        week = self._week_before(day - timedelta(days=1))
        load_kwh, sun_kwh = expected_sums_kwh(week, slots, self._month.areas.starts)
        prices = narrowest_prices(self._tariff, slots, own_feed_in_nano_per_wh)
        return np.where(load_kwh > sun_kwh, prices.utility - prices.neighbours, prices.feed_in)

    def trade(self, day: date, period: Period, plan_nano_per_wh: Ints) -> tuple[Ints, Ints]:
        """Clear the books of a day. Return the homes' traded Wh, (N, T), and the books' prices, (A, T)."""
        slots = period.starts()
        is_present = self._month.day(day).is_known
        file_arrives_s = moment_s(day, self._settings.day.bills, self._settings)
        yesterdays_week = self._week_before(day - timedelta(days=1))
        week = self._week_before(day)
        traded_wh = np.zeros((len(slots), len(is_present)), dtype=np.int64)
        book_nano_per_wh = np.zeros_like(plan_nano_per_wh)
        planned_levels: dict[int, FloatArray] = {}
        oldest_s = slots.start - (BOOK_DAYS + 1) * DAY_S
        self._cleared_levels = {at_s: each for at_s, each in self._cleared_levels.items() if at_s >= oldest_s}
        for place, (start_s, prices) in enumerate(zip(slots, prices_of(period), strict=True)):
            if not prices.is_worth_sharing:
                continue
            planned_levels[start_s] = _levels_of(plan_nano_per_wh[:, place], prices)
            # Agents order during the slot before, and know yesterday's readings only from the morning on.
            known_days = week if start_s - slots.step >= file_arrives_s else week[:-1]
            needs_wh = scenarios_wh(known_days if place else yesterdays_week, start_s)
            needs_wh[~is_present] = np.nan
            if not (needs_wh < 0).any():  # nobody would sell
                continue
            levels = expected_area_levels(self._cleared_levels, planned_levels, start_s, slots.step)
            books = self._clear(needs_wh, prices, levels)
            cleared_levels = _levels_of(books.price_nano_per_wh, prices)
            self._cleared_levels[start_s] = np.where(books.has_traded, cleared_levels, np.nan)
            traded_wh[place] = books.traded_wh
            book_nano_per_wh[:, place] = books.price_nano_per_wh
        return traded_wh.T, book_nano_per_wh

    def _clear(self, needs_wh: FloatArray, prices: Prices, expected_levels: FloatArray) -> ClearedBooks:
        areas = self._month.areas
        orders = orders_of(
            needs_wh,
            prices,
            areas.for_homes(expected_levels),
            self._bidders,
            slot_s=self._month.calendar.slot_s,
            most_orders=MAX_BATCHED_ORDERS // max(areas.sizes.values()),
            stand_ins=self._settings.trading.stand_ins,
        )
        return clear_books(orders, prices.fee, areas)

    def _week_before(self, day: date) -> list[MeterDay]:
        """Return the days that forecasts use on a day, and forget those that are no longer needed."""
        days = [day - timedelta(days=ago) for ago in range(LOAD_DAYS, 0, -1)]
        self._past = {past: found for past, found in self._past.items() if (day - past).days <= LOAD_DAYS + 1}
        calendar = self._month.calendar
        for past in days:
            if past not in self._past:
                net_wh, is_known = self._month.day(past)
                self._past[past] = MeterDay(
                    calendar.slots_of(past),
                    calendar.zone,
                    net_wh,
                    is_known=is_known[:, None],
                    connection_kw=self._connection_kw,
                )
        return [self._past[past] for past in days]


def expected_area_levels(
    cleared: Mapping[int, FloatArray], planned: Mapping[int, FloatArray], start_s: int, slot_s: int
) -> FloatArray:
    """Return the agents' `expected_levels` of each area's next book, (A,). NaN is a book without trades."""
    unknown = np.full_like(planned[start_s], np.nan)

    def usual(at_s: int) -> FloatArray:
        books = [cleared.get(then_s, unknown) for then_s in range(at_s - BOOK_DAYS * DAY_S, at_s, DAY_S)]
        total = np.nansum(books, axis=0)
        count = np.isfinite(books).sum(axis=0)
        if at_s in planned:
            return np.asarray((total + SESSION_WEIGHT * planned[at_s]) / (count + SESSION_WEIGHT))
        return np.asarray((total + MIDDLE) / (count + 1))

    last_s = start_s - slot_s
    surprise = np.nan_to_num(cleared.get(last_s, unknown) - usual(last_s))
    levels = usual(start_s) + surprise * SURPRISE_MEMORY ** (slot_s / 3_600)
    return np.asarray(np.clip(levels, 0.0, 1.0))


def _levels_of(nano_per_wh: Ints, prices: Prices) -> FloatArray:
    return np.clip((nano_per_wh - prices.surplus) / prices.spread, 0.0, 1.0)


def _connections_kw(month: Month) -> FloatArray:
    """Return each home's grid connection, which fits its highest reading."""
    arrays = month.history_wh, month.net_wh
    peaks_wh = np.max([[net_wh.max(axis=1), -net_wh.min(axis=1)] for net_wh in arrays], axis=(0, 1))
    return np.array([connection_kw_for(wh / WH_PER_KWH, month.calendar.slot_s) for wh in peaks_wh.tolist()])
