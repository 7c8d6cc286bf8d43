"""Checks that a tariff must pass to be used in a running market."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from datetime import date, timedelta
from typing import Final

import numpy as np
from msgspec.structs import replace

from chaincode.governance.records import MarketRules
from market.local_time import Ints, day_start_s
from market.tariffs.charges import CENT_PER_KWH, ChargePart, EnergyFrom, Peak, Rate, by_name
from market.tariffs.errors import TariffError
from market.tariffs.spot import QUARTER_S
from market.tariffs.tariff import SlotPrices, Tariff
from market.tariffs.times import QUARTERS, Bools, Calendar, first_time
from wattloom.messages import Message, prefixed

HIGHEST_NANO_PER_WH: Final = MarketRules().highest_price_cap_nano_per_wh
"""The highest price that a ledger accepts, unless its members have voted for less."""

_WEEKS: Final = (12, 7, QUARTERS)

_PAID_ON: Final = ({EnergyFrom.UTILITY, EnergyFrom.ANY}, {EnergyFrom.NEIGHBOURS, EnergyFrom.ANY}, {None})
"""For each field of `SlotPrices`, the `energy_from` values of the tariff lines that add up to it. Feed-in
lines have None.
"""


def require_marketable(tariff: Tariff) -> None:
    """Raise `TariffError` if a market could not open, plan or trade a day under a tariff."""
    if day_start_s(max(tariff.valid_from, date(2000, 1, 1)) - timedelta(days=1), tariff.zone) % QUARTER_S:
        problem = Message("is off the quarter hours of UTC; write your zone's name")
        raise TariffError(prefixed(f"{tariff.name}, time_zone", problem))
    for name, own in tariff.with_names():
        _require_usable_prices(replace(own, name=", ".join(filter(None, (tariff.name, name)))))


def _require_usable_prices(tariff: Tariff) -> None:
    for day, prices in weekly_prices(tariff):
        peaks = [peak for peak in tariff.peak if peak.covers(day.toordinal())]
        per_kw = sum(peak.per_kw_month for peak in peaks)
        if problem := _peak_problem(peaks, day):
            raise TariffError(prefixed(f"{tariff.name}, peak", problem))
        peak_nano_per_wh = int(per_kw * 100 * CENT_PER_KWH) * 3_600 // QUARTER_S
        highest = np.abs([prices.utility, prices.neighbours, prices.feed_in]).max(axis=0) + peak_nano_per_wh
        if (is_negative := prices.neighbours < 0).any():
            problem = Message(
                "the charges on neighbours' energy are below zero from %(day)s, such as %(time)s, which no "
                "market takes; grant a discount by lowering a charge to zero at most",
                day=day,
                time=first_time(is_negative.reshape(_WEEKS)),
            )
        elif (is_too_high := highest > HIGHEST_NANO_PER_WH).any():
            problem = Message(
                "a kWh, with its peak charge, costs more than %(cents)s cents from %(day)s, such as "
                "%(time)s, which no market takes; check the units",
                cents=HIGHEST_NANO_PER_WH // CENT_PER_KWH,
                day=day,
                time=first_time(is_too_high.reshape(_WEEKS)),
            )
        if problem:
            raise TariffError(prefixed(tariff.name, problem))


def _peak_problem(peaks: Sequence[Peak], day: date) -> Message | None:
    """Say why homes cannot plan by the peak charges of a day."""
    if sum(peak.per_kw_month for peak in peaks) < 0:
        return Message(
            "add up to less than zero from %(day)s, which homes cannot plan by; leave the credit out", day=day
        )
    if len({peak.energy_from for peak in peaks}) > 1:
        field = "energy_from"
    elif len({peak.interval_s(QUARTER_S) for peak in peaks}) > 1:
        field = "interval_minutes"
    else:
        return None
    return Message(
        "differ in %(field)s from %(day)s, which homes cannot plan by; write the same for all",
        field=field,
        day=day,
    )


def require_shared_only(tariff: Tariff) -> None:
    """Raise `TariffError` if a tariff has prices that bills by the official split would leave out."""
    others = [
        e.name
        for e in (*tariff.charges, *(one for each in tariff.tariffs or () for one in each.charges or ()))
        if e.part != ChargePart.ENERGY or e.energy_from == EnergyFrom.NEIGHBOURS
    ]
    others += [name for name in ("peak", "spot") if getattr(tariff, name)]
    for each in tariff.tariffs or ():
        others += ["peak"] * bool(each.peak) + ["shares"] * (each.shares is False)
    if named := ", ".join(dict.fromkeys(others)):
        problem = Message(
            "the official split bills only shared energy and fixed fees; remove %(lines)s, and give each "
            "charge part: energy and energy_from: any",
            lines=named,
        )
        raise TariffError(prefixed(tariff.name, problem))


def require_no_split_lists(tariff: Tariff) -> None:
    """Raise `TariffError` if a tariff has lists that only bills by the official split would follow."""
    lists = ("meter_fees", "joining_fees", "discounts", "grid_prices")
    owners = (tariff, *(tariff.tariffs or ()))
    if named := ", ".join(each for each in lists if any(getattr(owner, each, None) for owner in owners)):
        raise TariffError(
            prefixed(
                tariff.name, Message("only the official split bills %(lists)s; remove that", lists=named)
            )
        )


def require_no_shared_fees(tariff: Tariff) -> None:
    """Raise `TariffError` if a utility's tariff has a fee that is split among the members."""
    if tariff.shared_fees:
        raise TariffError(
            prefixed(tariff.name, Message("only a community's market bills shared_fees; remove that"))
        )


def times_without_gain(tariff: Tariff) -> list[Message]:
    """Return a warning if a tariff without spot prices has times at which sharing gains nothing."""
    losses = (prices.feed_in + prices.neighbours > prices.utility for _, prices in weekly_prices(tariff))
    if tariff.spot is not None or not any(each.any() for each in losses):
        return []
    return [
        Message(
            "at some times feed-in and the charges on neighbours' energy together are above the utility's "
            "price, so neighbours share nothing then"
        )
    ]


def weekly_prices(tariff: Tariff) -> Iterator[tuple[date, SlotPrices]]:
    """Yield each day on which prices change, with the prices for every time of the year.

    Spot prices count at their fallback value. A tariff can have two thousand such days, so for each day only
    the charges that change on that day are computed again.
    """
    one = np.zeros(1, dtype=np.int64)
    slot = Calendar(one, one, one, one, one + (tariff.spot.fallback_nano_per_wh if tariff.spot else 0))
    totals = np.zeros((len(_PAID_ON), *_WEEKS), dtype=np.int64)
    groups: list[tuple[Sequence[Rate], EnergyFrom | None]] = [(tariff.feed_in, None)]
    groups += [(rates, rates[0].energy_from) for rates in by_name(tariff.charges)]
    priced = list[list[tuple[range, Bools, int]]]()
    changing = defaultdict[int, list[int]](list)
    for at, (rates, _) in enumerate(groups):
        windows_last = sorted(rates, key=lambda rate: bool(rate.part_of_week))
        priced.append([(range(it.first, it.end), it.week(), int(it.prices(slot)[0])) for it in windows_last])
        for day in tariff.changes(rates):
            changing[day].append(at)
    held = dict[int, Ints]()
    for day in tariff.changes():
        for at in changing[day]:
            prices = np.zeros(_WEEKS, dtype=np.int64)
            for days, week, nano_per_wh in priced[at]:
                if day in days:
                    np.copyto(prices, nano_per_wh, where=week)
            totals[[groups[at][1] in sources for sources in _PAID_ON]] += prices - held.get(at, 0)
            held[at] = prices
        yield date.fromordinal(day), SlotPrices(*totals.reshape(len(_PAID_ON), -1).copy())
