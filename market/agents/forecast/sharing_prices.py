"""Estimate what a kWh would earn or cost a home that makes no trade, and only shares with its neighbours.

A trade takes its energy out of sharing, so this is the price that a trade has to beat. The estimate applies a
day's own prices to the community's supply and demand at the same time on earlier days. It uses only the
public sums of the ledger, so it is the same for all homes, and ignores a home's fixed part in a sharing key.
"""

from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from itertools import count
from statistics import fmean
from typing import Final, NamedTuple, Self

import msgspec

from chaincode.metering.prices import Prices, community_price, prices_of
from chaincode.metering.records import Period, PeriodRef, Rule, Sums, SumsRef
from chaincode.metering.sharing import NANO_KWH_PER_WH, sold_nano_kwh
from market.agents.forecast.community import find_record
from market.agents.forecast.forecasts import by_clock
from market.endpoint import LedgerClient
from market.local_time import SlotCalendar
from wattloom import DAY_S

COMPARED_DAYS: Final = 7
"""The number of earlier days on which estimates and suggested prices are based."""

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
    """

    sell_nano_per_wh: int
    buy_nano_per_wh: int
    fee_nano_per_wh: int
    days: int

    @classmethod
    def mean(cls, slots: Sequence[Self]) -> Self:
        """Return the estimate for energy that flows evenly over one or more slots."""
        return cls(
            sell_nano_per_wh=_rounded(fmean(each.sell_nano_per_wh for each in slots)),
            buy_nano_per_wh=_rounded(fmean(each.buy_nano_per_wh for each in slots)),
            fee_nano_per_wh=round(fmean(each.fee_nano_per_wh for each in slots)),
            days=min(each.days for each in slots),
        )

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


class _Balance(NamedTuple):
    """The community's untraded energy in a slot, and its rebate from other utilities' homes."""

    drawn_wh: int
    spare_wh: int
    shared_wh: float
    joint_wh: int = 0
    joint_rebate_nano: int = 0


_EVEN: Final = _Balance(drawn_wh=1, spare_wh=1, shared_wh=1)


def compared_days(today: date) -> list[date]:
    """Return the days whose sums an estimate uses, the oldest first."""
    return [today - timedelta(days=ago) for ago in range(COMPARED_DAYS, 0, -1)]


def estimate_sharing(
    period: Period, earlier: Sequence[Sums], calendar: SlotCalendar
) -> dict[int, SharingEstimate]:
    """Return the estimate for each slot of a day by its start. Days with a change of clocks do not count."""
    days = [
        list(_balances(period, each)) for each in earlier if len(each.surplus_wh) * period.slot_s == DAY_S
    ]
    stated = prices_of(period)
    places = by_clock(period.starts(), calendar.zone).tolist()
    plans = period.plan_nano_per_wh or [price.inside for price in stated]
    estimates = {}
    for start_s, place, price, plan in zip(period.starts(), places, stated, plans, strict=True):
        balances = [day[place] for day in days] or [_EVEN]
        gained, saved = zip(*(_rebates(period, price, plan, each) for each in balances), strict=True)
        estimates[start_s] = SharingEstimate(
            sell_nano_per_wh=price.surplus + _rounded(fmean(gained)),
            buy_nano_per_wh=price.shortfall - _rounded(fmean(saved)),
            fee_nano_per_wh=price.fee,
            days=len(days),
        )
    return estimates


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


async def read_estimates(
    client: LedgerClient, organisation: str, calendar: SlotCalendar, day: date, *, now_s: int
) -> dict[int, SharingEstimate]:
    """Return a day's estimates from the ledger, which equal the portal's; none if the day is not open."""
    ref = PeriodRef(organisation=organisation, slot_start_s=calendar.slots_of(day).start)
    if (period := await find_record(client, "metering:read_period", ref, Period)) is None:
        return {}
    return estimate_sharing(period, await read_compared_sums(client, organisation, calendar, now_s), calendar)


async def read_compared_sums(
    client: LedgerClient, organisation: str, calendar: SlotCalendar, now_s: int
) -> list[Sums]:
    """Return the latest version of the sums of each compared day that has any."""
    earlier: list[Sums] = []
    for day in compared_days(calendar.day(now_s)):
        versions: list[Sums] = []
        for version in count(1):
            ref = SumsRef(
                organisation=organisation, slot_start_s=calendar.slots_of(day).start, version=version
            )
            if (sums := await find_record(client, "metering:read_sums", ref, Sums)) is None:
                break
            versions.append(sums)
        earlier += versions[-1:]
    return earlier


def forgone_rebate_nano(period: Period, sums: Sums, traded_wh: Sequence[int]) -> int:
    """Estimate the rebate that a home's traded energy in each slot of a billed day would have earned.

    Without the trade, the home and its partner would both have added that energy to the community's sums.
    """
    stated = prices_of(period)
    rebate_nano = 0.0
    plans = period.plan_nano_per_wh or [price.inside for price in stated]
    for bought_wh, price, plan, balance in zip(
        traded_wh, stated, plans, _balances(period, sums), strict=True
    ):
        more_wh = abs(bought_wh)
        untraded = balance._replace(
            drawn_wh=balance.drawn_wh + more_wh,
            spare_wh=balance.spare_wh + more_wh,
            shared_wh=balance.shared_wh + more_wh,
        )
        gained, saved = _rebates(period, price, plan, untraded)
        rebate_nano += more_wh * (saved if bought_wh > 0 else gained)
    return round(rebate_nano)


def _balances(period: Period, sums: Sums) -> Iterator[_Balance]:
    """Yield the balance of each slot of an earlier day, which is taken to have had the period's key."""
    is_by_use = period.sharing is not None and period.sharing.rounds[-1] is Rule.USE
    for slot, (spare_wh, sold) in enumerate(zip(sums.surplus_wh, sold_nano_kwh(sums), strict=True)):
        drawn = sold  # a key of fixed parts alone does not tell how much more the homes needed
        if sums.shortfall_wh:
            drawn = sums.shortfall_wh[slot] * NANO_KWH_PER_WH
        elif is_by_use and sums.rounds:
            drawn += max(sums.rounds[-1].weights[slot] - sums.rounds[-1].given_nano_kwh[slot], 0)
        joint = (sums.joint.energy_wh[slot], sums.joint.rebate_nano[slot]) if sums.joint else (0, 0)
        yield _Balance(drawn // NANO_KWH_PER_WH, spare_wh, sold / NANO_KWH_PER_WH, *joint)


def _rebates(period: Period, price: Prices, plan_nano_per_wh: int, balance: _Balance) -> tuple[float, float]:
    """Return the mean rebate of a Wh that is fed in, and of one that is drawn, in nano."""
    if period.sharing is None or not price.is_worth_sharing:
        return 0, 0
    drawn_wh, spare_wh = balance.drawn_wh, balance.spare_wh
    if period.has_community_price:
        inside = community_price(price, plan_nano_per_wh, drawn_wh=drawn_wh, spare_wh=spare_wh)
        price = price._replace(inside=inside)
    # A home that is alone on its side shares all of its energy, if there is anybody on the other side.
    gained = price.gained * (min(balance.shared_wh / spare_wh, 1) if spare_wh else drawn_wh > 0)
    saved = price.saved * (min(balance.shared_wh / drawn_wh, 1) if drawn_wh else spare_wh > 0)
    if balance.joint_wh < 0 and spare_wh:
        gained += balance.joint_rebate_nano / spare_wh
    if balance.joint_wh > 0 and drawn_wh:
        saved += balance.joint_rebate_nano / drawn_wh
    most = price.highest - price.surplus  # the earlier day's joint rebate may come from higher prices
    return min(gained, most), min(saved, most)


def _rounded(nano_per_wh: float) -> int:
    return round(nano_per_wh / STEP_NANO_PER_WH) * STEP_NANO_PER_WH
