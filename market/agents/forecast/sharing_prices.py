"""Estimate what a kWh would earn or cost a home that makes no trade, and only shares with its neighbours.

A trade takes its energy out of sharing, so this is the price that a trade has to beat. The estimate applies a
day's own prices to the community's supply and demand at the same time on earlier days, and corrects them by
today's sun on the home's own panels. Of the neighbours, it uses only the public sums of the ledger. It
ignores a home's fixed part in a sharing key.
"""

from collections.abc import Callable, Mapping, Sequence
from datetime import date, timedelta
from itertools import count
from statistics import fmean
from typing import Final, NamedTuple, Self

import msgspec
import numpy as np
from msgspec.structs import replace

from chaincode.api import Int64Array
from chaincode.metering.prices import Prices, prices_of
from chaincode.metering.records import Period, PeriodRef, Sums, SumsRef, is_peer_to_peer
from market.agents.forecast.balances import Balances, rebates
from market.agents.forecast.community import find_record
from market.agents.forecast.forecasts import by_clock
from market.agents.forecast.todays_sun import sun_evidence
from market.agents.market_kind import MarketKind
from market.agents.store import Store
from market.endpoint import LedgerClient
from market.homes.checks import FloatArray
from market.households.consent import Purpose
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar
from market.tariffs.tariff import NoPrice, SlotPrices
from wattloom import DAY_S

COMPARED_DAYS: Final = 7
"""The number of earlier days on which suggested prices are based."""

SHARING_DAYS: Final = 14
"""The number of earlier days on which estimates are based."""

RANGE_QUANTILES: Final = 0.1, 0.9
MIDDLE_QUANTILES: Final = 0.4, 0.6
"""An estimate's range leaves out a tenth of its scenarios at each end, and its price is the mean of their
middle fifth. The median would jump whenever sunny days begin to outweigh dull ones."""

STEP_SHARE_PER_S: Final = 0.22 / 1_800
"""On pages, new readings move a price by at most 22 % of the tariff's gap to feed-in in half an hour."""

STEADY_S: Final = 7_200
"""Pages look back this far to limit those steps, s. By then they have caught up with earlier readings."""

SUPPLY_DOUBT: Final = 0.15
DOUBT_OF_ONE_DAY: Final = 1.0
"""Each earlier day also gives a scenario with less supply, and one with more. The logarithm of the factor is
`SUPPLY_DOUBT` plus this figure divided by the number of days, so the range is wide while few are known."""

MISSED_SHARE: Final = 0.25
"""An agent allows for this share of an order's energy not to flow, because its forecast errs."""

STEP_NANO_PER_WH: Final = 100
"""Estimates and suggested prices are in hundredths of a cent per kWh, like the order book's."""


class SharingEstimate(msgspec.Struct, frozen=True, kw_only=True):
    """The probable prices of a home's energy in a slot if it makes no trade, without VAT.

    Fields
    ------
    sell_nano_per_wh : what its surplus earns, partly from neighbours and partly from the utility
    buy_nano_per_wh : what its demand costs, with the grid fee
    fee_nano_per_wh : the grid fee that a buyer pays on top of a neighbour's price
    days : the number of earlier days behind it; with none, it assumes that supply meets demand
    sell_between, buy_between : the ranges in which about 80 % of the prices turn out to lie
    is_tariff : the day is peer-to-peer, so these are the tariff's prices, and certain
    """

    sell_nano_per_wh: int
    buy_nano_per_wh: int
    fee_nano_per_wh: int
    days: int
    sell_between: tuple[int, int] | None = None
    buy_between: tuple[int, int] | None = None
    is_tariff: bool = False

    @property
    def kind(self) -> MarketKind:
        """The kind of market on the estimate's day."""
        return "peer-to-peer" if self.is_tariff else "sharing"

    @property
    def sell_range(self) -> tuple[int, int]:
        """The lowest and the highest probable price of its surplus."""
        return self.sell_between or (self.sell_nano_per_wh, self.sell_nano_per_wh)

    @property
    def buy_range(self) -> tuple[int, int]:
        """The lowest and the highest probable price of its demand."""
        return self.buy_between or (self.buy_nano_per_wh, self.buy_nano_per_wh)

    @classmethod
    def mean(cls, slots: Sequence[Self]) -> Self:
        """Return the estimate for energy that flows evenly over one or more slots."""
        return cls(
            sell_nano_per_wh=_rounded(fmean(each.sell_nano_per_wh for each in slots)),
            buy_nano_per_wh=_rounded(fmean(each.buy_nano_per_wh for each in slots)),
            fee_nano_per_wh=round(fmean(each.fee_nano_per_wh for each in slots)),
            days=min(each.days for each in slots),
            sell_between=_mean_range([each.sell_range for each in slots]),
            buy_between=_mean_range([each.buy_range for each in slots]),
            is_tariff=all(each.is_tariff for each in slots),
        )

    def cautious(self) -> Self:
        """Return the estimate at the best ends of its ranges; a trade that beats them gains across both."""
        return replace(self, sell_nano_per_wh=self.sell_range[1], buy_nano_per_wh=self.buy_range[0])

    def gain_nano_per_wh(self, price_nano_per_wh: int, *, buys: bool) -> tuple[int, int, int]:
        """Return a trade's least, expected and greatest gain against sharing, by its price before fees."""
        if buys:
            low, high = self.buy_range
            paid = price_nano_per_wh + self.fee_nano_per_wh
            return low - paid, self.buy_nano_per_wh - paid, high - paid
        low, high = self.sell_range
        return price_nano_per_wh - high, price_nano_per_wh - self.sell_nano_per_wh, price_nano_per_wh - low

    def loss_nano_per_wh(self, price_nano_per_wh: int, *, buys: bool) -> int:
        """Return how much worse than sharing a trade is, or zero. The price is without the grid fee."""
        if buys:
            return max(price_nano_per_wh + self.fee_nano_per_wh - self.buy_nano_per_wh, 0)
        return max(self.sell_nano_per_wh - price_nano_per_wh, 0)

    def without_loss(self, price_nano_per_wh: int, *, buys: bool) -> int:
        """Return the nearest price, without the grid fee, at which a trade is no worse than sharing."""
        loss = self.loss_nano_per_wh(price_nano_per_wh, buys=buys)
        return price_nano_per_wh - loss if buys else price_nano_per_wh + loss

    def nearest_prices(self, price_nano_per_wh: int) -> tuple[int, int]:
        """Return a seller's and a buyer's price without loss, which are the same if one price suits both."""
        buy = self.without_loss(self.without_loss(price_nano_per_wh, buys=False), buys=True)
        return self.without_loss(buy, buys=False), buy

    def middle_price(self) -> int | None:
        """Return the price, without the grid fee, at which both sides gain the same; None if one loses."""
        lowest, highest = self.sell_nano_per_wh, self.buy_nano_per_wh - self.fee_nano_per_wh
        return min(max(round((lowest + highest) // 2, -3), lowest), highest) if lowest <= highest else None


class SharingBasis(NamedTuple):
    """The public part of a day's estimates, which is the same for all homes.

    Attributes
    ----------
    days_s : when each of the D earlier days began
    earlier : their balances in the day's T slots, by the clock, (D, T); without any, one even day
    prices : the day's stated prices, as the rows of `Prices`, (4, T)
    last_day_weight : how much the newest of the earlier days counts, from 0 to 1
    own_prices, stays_outside : a home's own prices, and whether it gets no share; see `for_home`
    """

    period: Period
    calendar: SlotCalendar
    days_s: list[int]
    earlier: Balances
    prices: FloatArray
    last_day_weight: float = 1.0
    own_prices: SlotPrices | None = None
    stays_outside: bool = False

    @classmethod
    def of(cls, period: Period, earlier: Mapping[int, Sums], calendar: SlotCalendar) -> Self:
        """Build it from earlier sums by their day's start; only whole days of sharing count."""
        days = {
            at_s: sums
            for at_s, sums in earlier.items()
            if sums.rounds and len(sums.surplus_wh) * period.slot_s == DAY_S
        }
        balances = Balances.even(period.slots)
        if days:
            balances = Balances.of(period, list(days.values())).at(by_clock(period.starts(), calendar.zone))
        return cls(period, calendar, list(days), balances, np.array(prices_of(period), dtype=np.float64).T)

    def for_home(self, home: Household, prices_of_slots: Callable[[range], SlotPrices]) -> Self:
        """Return the basis for a home whose tariff may differ from the ledger's narrowest prices."""
        day = self.calendar.day(self.period.slot_start_s)
        try:
            own_prices = prices_of_slots(self.period.starts())
        except NoPrice:
            return self
        return self._replace(own_prices=own_prices, stays_outside=(home.outside_from or date.max) <= day)

    def with_fresh_plan(self, age_s: int) -> Self:
        """Return the basis for pages, on which a new plan takes effect gradually within `STEADY_S`."""
        if not self.period.plan_nano_per_wh or not 0 <= age_s < STEADY_S:
            return self
        shortfall, surplus, inside, fee = self.prices
        plan = np.minimum(np.maximum(self.period.plan_nano_per_wh.values, surplus), shortfall - fee)
        counted = np.rint(inside + (plan - inside) * age_s / STEADY_S).astype(int)
        return self._replace(period=replace(self.period, plan_nano_per_wh=Int64Array(counted.tolist())))

    def with_fresh_bill(self, billed_s: int, now_s: int) -> Self:
        """Return the basis for pages, on which yesterday gains its weight gradually after its bills."""
        age_s = now_s - billed_s
        yesterday_s = self.calendar.slots_of(self.calendar.day(billed_s) - timedelta(days=1)).start
        if len(self.days_s) < 2 or self.days_s[-1] != yesterday_s or not 0 <= age_s < STEADY_S:
            return self
        return self._replace(last_day_weight=age_s / STEADY_S)

    def estimates(self, own: Mapping[int, Reading] | None = None) -> dict[int, SharingEstimate]:
        """Return the estimate for each slot by its start. `own` is from `own_readings`."""
        return self._estimates_of(self._rebates(own or {}))

    def steady_estimates(self, own: Mapping[int, Reading] | None = None) -> dict[int, SharingEstimate]:
        """Return the `estimates` for pages, which follow today's sun gradually instead of each cloud."""
        today = (own or {}).get(self.period.slot_start_s)
        if own is None or today is None or not any(today.sun_wh):
            return self.estimates(own)
        shortfall, surplus, _, _ = self.prices
        most_nano = STEP_SHARE_PER_S * self.period.slot_s * np.abs(shortfall - surplus)
        seen = len(today.sun_wh)
        views = [
            self._rebates({**own, self.period.slot_start_s: _first_slots(today, slots)})
            for slots in range(max(seen - STEADY_S // self.period.slot_s, 0), seen + 1)
        ]
        shown_nano = views[0]
        for latest_nano in views[1:]:
            shown_nano = np.clip(latest_nano, shown_nano - most_nano, shown_nano + most_nano)
        return self._estimates_of(shown_nano)

    def _rebates(self, own: Mapping[int, Reading]) -> FloatArray:
        """Return the low, the expected and the high rebate of a seller and of a buyer, (2, 3, T)."""
        starts = self.period.starts()
        weights, more_spare_wh = sun_evidence(own, self.days_s, self.earlier.spare_wh, starts, self.calendar)
        weights[-1] *= self.last_day_weight
        spare_wh = np.maximum(self.earlier.spare_wh + more_spare_wh, 0)
        doubt = SUPPLY_DOUBT + DOUBT_OF_ONE_DAY / (len(self.days_s) or 0.25)  # without a day, anything goes
        factors = np.exp([-doubt, 0, doubt])[:, None, None]
        sides = rebates(
            self.period, self.prices, self.earlier.with_supply(factors * spare_wh), self.own_prices
        )
        rebate_nano = np.array([_summary(side, weights) for side in sides])
        return np.zeros_like(rebate_nano) if self.stays_outside else rebate_nano

    def _estimates_of(self, rebate_nano: FloatArray) -> dict[int, SharingEstimate]:
        starts = self.period.starts()
        gained, saved = np.rint(rebate_nano / STEP_NANO_PER_WH) * STEP_NANO_PER_WH
        shortfall, surplus, _, fee = self.prices
        if (own := self.own_prices) is not None:
            shortfall, surplus, fee = own.utility, own.feed_in, own.neighbours
        sells = (surplus + gained).astype(int).T.tolist()
        buys = (shortfall - saved).astype(int).T.tolist()
        return {
            start_s: SharingEstimate(
                sell_nano_per_wh=sell[1],
                buy_nano_per_wh=buy[1],
                fee_nano_per_wh=int(fee_nano_per_wh),
                days=len(self.days_s),
                sell_between=(sell[0], sell[2]),
                buy_between=(buy[2], buy[0]),
                is_tariff=is_peer_to_peer(self.period),
            )
            for start_s, sell, buy, fee_nano_per_wh in zip(starts, sells, buys, fee, strict=True)
        }


def compared_days(today: date) -> list[date]:
    """Return the days whose sums an estimate uses, the oldest first."""
    return [today - timedelta(days=ago) for ago in range(SHARING_DAYS, 0, -1)]


def own_readings(store: Store, calendar: SlotCalendar, home: Household, now_s: int) -> dict[int, Reading]:
    """Return what a home's devices have reported today and on the compared days, by midnight."""
    if not home.allows(Purpose.DEVICES):
        return {}
    first_s = calendar.slots_of(compared_days(calendar.day(now_s))[0]).start
    found = store.readings(first_s, now_s + 1, source=Source.LIVE, home=home.home)
    return {start_s: by_home[home.home] for start_s, by_home in found.items()}


def fair_prices(price: Prices, sharing: SharingEstimate | None) -> tuple[int, int]:
    """Return the prices nearest to the stated one at which a seller and a buyer lose nothing against sharing.

    Both are without the grid fee, and lie between the utility's prices, as an order book requires.
    """
    if sharing is None or not price.is_worth_sharing:
        return price.inside, price.inside
    sell, buy = (
        min(max(each, price.surplus), price.highest) for each in sharing.nearest_prices(price.inside)
    )
    return sell, buy


def order_prices(price: Prices, sharing: SharingEstimate | None) -> tuple[int, int]:
    """Return the `fair_prices` at which an agent's sale and purchase gain across the range of an estimate.

    The bill reverses undelivered energy at the utility's price, so the rest has to pay for that loss.
    """
    if sharing is None:
        return fair_prices(price, None)
    sell = (1 - MISSED_SHARE) * sharing.sell_range[1] + MISSED_SHARE * price.highest
    buy = (1 - MISSED_SHARE) * sharing.buy_range[0] + MISSED_SHARE * (price.surplus + price.fee)
    return fair_prices(
        price, replace(sharing, sell_nano_per_wh=_rounded(sell), buy_nano_per_wh=_rounded(buy))
    )


async def read_basis(
    client: LedgerClient, organisation: str, calendar: SlotCalendar, day: date, *, now_s: int
) -> SharingBasis | None:
    """Return the basis of a day's estimates from the ledger, as the portal has it; None if it is not open."""
    ref = PeriodRef(organisation=organisation, slot_start_s=calendar.slots_of(day).start)
    if (period := await find_record(client, "metering:read_period", ref, Period)) is None:
        return None
    return SharingBasis.of(period, await read_compared_sums(client, organisation, calendar, now_s), calendar)


async def read_compared_sums(
    client: LedgerClient, organisation: str, calendar: SlotCalendar, now_s: int
) -> dict[int, Sums]:
    """Return the latest version of the sums of each compared day that has any, by the day's start."""
    earlier = {}
    for day in compared_days(calendar.day(now_s)):
        start_s = calendar.slots_of(day).start
        for version in count(1):
            ref = SumsRef(organisation=organisation, slot_start_s=start_s, version=version)
            if (sums := await find_record(client, "metering:read_sums", ref, Sums)) is None:
                break
            earlier[start_s] = sums
    return earlier


def _first_slots(reading: Reading, slots: int) -> Reading:
    return Reading(
        net_wh=reading.net_wh[:slots], sun_wh=reading.sun_wh[:slots], quality=reading.quality[:slots]
    )


def _summary(rebate_nano: FloatArray, weights: FloatArray) -> list[FloatArray]:
    """Return the low, expected and high rebate, (T,) each, from S scenarios of D weighted days."""
    scenarios = np.concatenate(rebate_nano)
    order = scenarios.argsort(axis=0)
    ordered = np.take_along_axis(scenarios, order, axis=0)
    reached = np.take_along_axis(np.tile(weights, (len(rebate_nano), 1)), order, axis=0).cumsum(axis=0)
    places = np.array([(reached >= share * reached[-1]).argmax(axis=0) for share in RANGE_QUANTILES])
    low, high = np.take_along_axis(ordered, places, axis=0)
    in_middle = np.diff(
        np.clip(reached / reached[-1], *MIDDLE_QUANTILES), axis=0, prepend=MIDDLE_QUANTILES[0]
    )
    return [low, np.average(ordered, axis=0, weights=in_middle), high]


def _mean_range(ranges: Sequence[tuple[int, int]]) -> tuple[int, int]:
    lows, highs = zip(*ranges, strict=True)
    return _rounded(fmean(lows)), _rounded(fmean(highs))


def _rounded(nano_per_wh: float) -> int:
    return round(nano_per_wh / STEP_NANO_PER_WH) * STEP_NANO_PER_WH
