"""The advice on when to run appliances, which follows from a home's expected prices."""

from collections.abc import Sequence
from itertools import groupby
from statistics import fmean
from typing import Final, NamedTuple

from chaincode.services.delivery import calls_of
from chaincode.services.records import Call
from market.portal.formats import as_cents, cent_sign, clock, date_of, short_price
from market.portal.language import gettext
from market.portal.today.expected_prices import measured_surplus_w
from market.portal.today.figures import TodayPage
from market.portal.today.price_hours import NOTABLE_NANO_PER_WH, Level, PriceHour

NEAR_SHARE: Final = 1 / 3
NEAR_NANO_PER_WH: Final = 50_000
"""An estimate counts as near the lowest price within that share of the day's range, but at most five cents.

Estimates from a few days scatter, so a narrower limit would single out one hour by chance.
"""

GAP_SHARE: Final = 1 / 2
"""An estimate in this lower share of the day's range does not interrupt a period of cheap hours."""

PATIENCE_S: Final = 12 * 3_600
WAIT_NANO_PER_WH: Final = 5_000
"""Each hour of waiting beyond `PATIENCE_S` must save half a cent more, so a whole day must save eight."""

SPARE_W: Final = 500
"""The solar surplus from which it is worth starting an appliance."""

RUN_S: Final = 3_600
"""An appliance is assumed to run this long, s."""


class Advice(NamedTuple):
    """One sentence on when to run appliances, and a note on how certain it is."""

    sentence: str
    note: str = ""


def advice(figures: TodayPage, hours: Sequence[PriceHour]) -> Advice | None:
    """Say when to run appliances in the next 24 hours; None if the present price is not published."""
    published = [hour for hour in hours if hour.is_published]
    if not published:
        return None
    if (call := _call_during_run(figures, figures.at_s)) is not None:
        sentence = gettext(
            "If you can, let appliances wait until %(time)s, because your home has promised the grid "
            "operator to draw less.",
            time=clock(call.end_s),
        )
        return Advice(sentence)
    period = _best_period(figures, published)
    if len(period) == len(published) and (habit := _advice_on_habits(figures, published)) is not None:
        return habit
    sentence = _sentence(period, published)
    notes = [_caution(period)]
    if _is_surplus_sold(figures) and period[0] is not published[0]:
        notes.append(gettext("The solar power that you have to spare now is promised to neighbours."))
    return Advice(sentence, " ".join(filter(None, notes)))


def _advice_on_habits(figures: TodayPage, hours: Sequence[PriceHour]) -> Advice | None:
    """Name the hours in which the home's usual use is cheap, for a day on which a single kWh never is."""
    by_habit = []
    for hour in hours:
        prices = figures.ahead.expected[hour.slots]
        usual = [price.usual_nano_per_wh or price.cost_nano_per_wh for price in prices]
        by_habit.append(hour._replace(nano_per_wh=round(fmean(usual)), is_estimate=True))
    period = _best_period(figures, by_habit)
    if _mean_price(period) > fmean(hour.nano_per_wh for hour in hours) - NOTABLE_NANO_PER_WH:
        return None
    sentence = gettext(
        "Best time for regular use: %(start)s to %(end)s, at %(price)s per kWh.",
        start=clock(period[0].from_s),
        end=clock(period[-1].until_s),
        price=_price_words(period),
    )
    reason = gettext(
        "Your agent orders for what you usually use, so running an appliance then just once saves little."
    )
    return Advice(sentence, f"{reason} {_caution(period)}")


def _best_period(figures: TodayPage, hours: Sequence[PriceHour]) -> list[PriceHour]:
    """Return the cheapest period, or an earlier one if the saving is not worth the long wait."""
    cheapest = _cheapest_period(figures, hours)
    long_wait_s = cheapest[0].from_s - hours[0].from_s - PATIENCE_S
    if long_wait_s <= 0:
        return cheapest
    sooner = _best_period(figures, [hour for hour in hours if hour.from_s < cheapest[0].from_s])
    worth = NOTABLE_NANO_PER_WH + WAIT_NANO_PER_WH * long_wait_s / 3_600
    return cheapest if _mean_price(sooner) - _mean_price(cheapest) >= worth else sooner


def _cheapest_period(figures: TodayPage, hours: Sequence[PriceHour]) -> list[PriceHour]:
    """Return the first run of hours that is about as cheap as any, without a call of the grid operator."""
    now = hours[0]
    free = [hour for hour in hours if hour is now or _call_during_run(figures, hour.from_s) is None]
    cheapest = min(free, key=lambda hour: hour.nano_per_wh)
    day_range = max(hour.nano_per_wh for hour in free) - cheapest.nano_per_wh
    near = NOTABLE_NANO_PER_WH
    if cheapest.is_estimate:
        near = max(near, min(round(NEAR_SHARE * day_range), NEAR_NANO_PER_WH))
    runs = _runs_below(hours, free, cheapest.nano_per_wh + near)
    lowest = min(map(_mean_price, runs))
    best = next(run for run in runs if _mean_price(run) < lowest + NOTABLE_NANO_PER_WH)
    if best[0] is now or now.nano_per_wh - _mean_price(best) >= NOTABLE_NANO_PER_WH:
        gap_limit = cheapest.nano_per_wh + GAP_SHARE * day_range
        gaps = [hour for hour in free if hour.is_estimate and hour.nano_per_wh < gap_limit]
        return _join_later_runs(runs[runs.index(best) :], gaps)
    return _runs_below(hours, free, now.nano_per_wh + NOTABLE_NANO_PER_WH)[0]  # waiting would save too little


def _join_later_runs(runs: Sequence[list[PriceHour]], gaps: Sequence[PriceHour]) -> list[PriceHour]:
    """Return the first run, extended by each later one from which only hours of `gaps` separate it."""
    period = runs[0]
    for run in runs[1:]:
        between = [hour for hour in gaps if period[-1].until_s <= hour.from_s < run[0].from_s]
        gap_s = run[0].from_s - period[-1].until_s
        if sum(hour.until_s - hour.from_s for hour in between) < gap_s:
            break
        period = [*period, *between, *run]
    return period


def _runs_below(hours: Sequence[PriceHour], free: Sequence[PriceHour], limit: int) -> list[list[PriceHour]]:
    """Return each unbroken run of `free` hours whose prices are below a limit."""
    cheap = {hour.from_s for hour in free if hour.nano_per_wh < limit}
    return [list(run) for is_cheap, run in groupby(hours, key=lambda hour: hour.from_s in cheap) if is_cheap]


def _sentence(period: Sequence[PriceHour], hours: Sequence[PriceHour]) -> str:
    now = hours[0]
    if len(period) == len(hours):
        return gettext("We expect no cheaper hours, so run appliances whenever you like.")
    price = _price_words(period)
    if period[0] is not now:
        values = {"start": clock(period[0].from_s), "end": clock(period[-1].until_s), "price": price}
        if date_of(period[0].from_s) > date_of(now.from_s):
            return gettext(
                "Best time for appliances: tomorrow, %(start)s to %(end)s, at %(price)s per kWh.", **values
            )
        return gettext("Best time for appliances: %(start)s to %(end)s, at %(price)s per kWh.", **values)
    after = hours[len(period)]
    time = clock(after.from_s)
    if date_of(after.from_s) > date_of(now.from_s):
        time = gettext("%(time)s tomorrow", time=time)
    if now.level is not Level.CHEAP and after.level is Level.EXPENSIVE:
        return gettext(
            "Run appliances before %(time)s, when the price rises to %(price)s.",
            time=time,
            price=_price_words([after]),
        )
    return gettext("Run appliances now. Until %(time)s, a kWh costs %(price)s.", time=time, price=price)


def _caution(period: Sequence[PriceHour]) -> str:
    """Say that a price is an estimate, and what it comes to on a dark day."""
    if not any(hour.is_estimate for hour in period):
        return ""
    tariff = round(fmean(hour.tariff_nano_per_wh for hour in period))
    if tariff - _mean_price(period) < NOTABLE_NANO_PER_WH:
        return gettext("This is an estimate, with VAT.")
    return gettext(
        "This is an estimate, with VAT. On a dark day, expect %(price)s.", price=short_price(tariff)
    )


def _price_words(period: Sequence[PriceHour]) -> str:
    """Format a period's mean price. An estimate is rounded to whole cents."""
    nano_per_wh = _mean_price(period)
    if any(hour.is_estimate for hour in period):
        rounded = f"{as_cents(round(nano_per_wh, -4))} {cent_sign()}"
        return gettext("about %(price)s", price=rounded)
    return short_price(nano_per_wh)


def _mean_price(period: Sequence[PriceHour]) -> int:
    return round(fmean(hour.nano_per_wh for hour in period))


def _is_surplus_sold(figures: TodayPage) -> bool:
    surplus_w = measured_surplus_w(figures) or 0
    return surplus_w >= SPARE_W > surplus_w - sum(figures.ahead.sold_w[:1])


def _call_during_run(figures: TodayPage, start_s: int) -> Call | None:
    """Return the call on the home's promises that an appliance would disturb if it started at a time."""
    calls = (call for pledge in figures.why.pledges if pledge.power_w for call in calls_of(pledge.event))
    disturbed = [call for call in calls if call.start_s - RUN_S < start_s < call.end_s]
    return max(disturbed, key=lambda call: call.end_s, default=None)
