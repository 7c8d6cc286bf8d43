"""A home's price for each of the next 24 hours, with VAT, and the advice that follows from it."""

from collections.abc import Sequence
from enum import StrEnum
from itertools import groupby
from statistics import fmean, median
from typing import Final, NamedTuple

from chaincode.services.delivery import calls_of
from chaincode.services.records import Call
from market.agents.forecast.sharing_prices import SharingEstimate
from market.local_time import local_time
from market.portal.formats import clock, date_of, short_price, the_place
from market.portal.language import gettext
from market.portal.real_prices import real_estimate, with_vat
from market.portal.today.ahead import Ahead
from market.portal.today.figures import TodayPage

HOURS: Final = 24

NOTABLE_SHARE: Final = 0.1
NOTABLE_NANO_PER_WH: Final = 20_000
"""A price is cheap or expensive if it differs from the median by that share, and by at least two cents."""

SPARE_W: Final = 500
"""The solar surplus from which it is worth starting an appliance."""

RUN_S: Final = 3_600
"""An appliance is assumed to run this long, s."""


class Level(StrEnum):
    """How a price compares with those of the next 24 hours; the values are CSS classes."""

    CHEAP = "low"
    USUAL = "usual"
    EXPENSIVE = "high"


class PriceHour(NamedTuple):
    """An hour of the clock with its mean price.

    Attributes
    ----------
    slots : selects its part of the rows of an `Ahead`
    estimate : with VAT; None without a market, or if the day is not open yet
    """

    from_s: int
    until_s: int
    slots: slice
    nano_per_wh: int
    level: Level
    is_published: bool
    estimate: SharingEstimate | None


def price_hours(ahead: Ahead) -> list[PriceHour]:
    """Return the hours that have prices. The first is the rest of the running hour."""
    prices = ahead.own_nano_per_wh
    usual = with_vat(round(median(prices[: ahead.known_prices] or prices or [0])), buys=True)
    zone = the_place().zone

    def hour_of(place: int) -> int:
        at_s = ahead.start_s + place * ahead.slot_s
        return at_s - 60 * local_time(at_s, zone).minute

    hours = []
    for _, group in groupby(range(len(prices)), key=hour_of):
        places = list(group)
        slots = slice(places[0], places[-1] + 1)
        nano_per_wh = with_vat(round(fmean(prices[slots])), buys=True)
        estimates = ahead.sharing[slots]
        hours.append(
            PriceHour(
                from_s=ahead.start_s + slots.start * ahead.slot_s,
                until_s=ahead.start_s + slots.stop * ahead.slot_s,
                slots=slots,
                nano_per_wh=nano_per_wh,
                level=_level(nano_per_wh, usual),
                is_published=slots.stop <= ahead.known_prices,
                estimate=real_estimate(SharingEstimate.mean(estimates)) if estimates else None,
            )
        )
    return hours[:HOURS]


def level_name(level: Level) -> str:
    """Return the word for a level of prices."""
    names = {
        Level.CHEAP: gettext("Cheap"),
        Level.USUAL: gettext("Normal"),
        Level.EXPENSIVE: gettext("Expensive"),
    }
    return names[level]


def advice(figures: TodayPage, hours: Sequence[PriceHour]) -> str:
    """Say in one sentence when to run appliances; empty if the present price is not published."""
    published = [hour for hour in hours if hour.is_published]
    if not published:
        return ""
    if (call := _call_during_run(figures, figures.at_s)) is not None:
        return gettext(
            "If you can, let appliances wait until %(time)s, because your home has promised the grid "
            "operator to draw less.",
            time=clock(call.end_s),
        )
    later = [hour for hour in published[1:] if _call_during_run(figures, hour.from_s) is None]
    free = [published[0], *later]
    return _advice_on_sun(figures, free) or _advice_on_price(published, free)


def _call_during_run(figures: TodayPage, start_s: int) -> Call | None:
    """Return the call on the home's promises that an appliance would disturb if it started at a time."""
    calls = (call for pledge in figures.why.pledges if pledge.power_w for call in calls_of(pledge.event))
    disturbed = [call for call in calls if call.start_s - RUN_S < start_s < call.end_s]
    return max(disturbed, key=lambda call: call.end_s, default=None)


def _advice_on_price(published: Sequence[PriceHour], free: Sequence[PriceHour]) -> str:
    """Recommend a time by its price. `free` are the hours without a call of the grid operator."""
    now = published[0]
    change = next((hour for hour in published if hour.level is not now.level), None)
    if change is None:
        return gettext("The price hardly changes, so run appliances whenever you like.")
    if now.level is Level.CHEAP:
        return gettext("Run appliances now, because energy is cheap until %(time)s.", time=_when(change, now))
    lower = (Level.CHEAP, Level.USUAL) if now.level is Level.EXPENSIVE else (Level.CHEAP,)
    better = next((hour for hour in free if hour.level in lower), None)
    if better is not None and now.nano_per_wh - better.nano_per_wh >= NOTABLE_NANO_PER_WH:
        return gettext(
            "If you can, let appliances wait until %(time)s, when a kWh costs %(price)s.",
            time=_when(better, now),
            price=short_price(better.nano_per_wh),
        )
    if change.level is Level.EXPENSIVE:
        return gettext(
            "Run appliances before %(time)s, when the price rises to %(price)s.",
            time=_when(change, now),
            price=short_price(change.nano_per_wh),
        )
    return gettext("Waiting would save little, so run appliances whenever you like.")


def _advice_on_sun(figures: TodayPage, hours: Sequence[PriceHour]) -> str:
    """Recommend the home's unsold surplus, unless selling it earns more than the cheapest hour costs."""
    curve, now = figures.curve, figures.now
    lowest = min(hour.nano_per_wh for hour in hours)

    def is_cheapest(hour: PriceHour) -> bool:
        # Without a market, the feed-in price is not at hand, and is taken to be low but not negative.
        return (hour.estimate.sell_nano_per_wh if hour.estimate else 0) <= lowest

    is_fresh = now is not None and figures.at_s - now.until_s < 2 * curve.slot_s
    sold_w = figures.ahead.sold_w
    spare_now_w = min(now.sun_w - now.use_w, -now.grid_w - now.neighbours_w) if now and is_fresh else 0
    if spare_now_w >= SPARE_W:
        if spare_now_w - sum(sold_w[:1]) < SPARE_W:
            return gettext(
                "Your spare solar power is promised to neighbours, so using it now can cost about as much "
                "as your tariff."
            )
        is_best = is_cheapest(hours[0])
        return gettext("Run appliances now, because you have solar power to spare.") if is_best else ""
    spare_w = [sun - use for sun, use in zip(curve.expected_sun_w, curve.expected_use_w, strict=True)]
    for hour in hours:
        place = (hour.from_s - curve.start_s) // curve.slot_s
        needed_w = SPARE_W + max(sold_w[hour.slots], default=0)
        if place < len(spare_w) and spare_w[place] >= needed_w and is_cheapest(hour):
            if hour is hours[0]:  # the forecast has promised a surplus that is not there
                return ""
            return gettext(
                "If you can, let appliances wait until %(time)s, when you expect solar power to spare.",
                time=clock(hour.from_s),
            )
    return ""


def _level(nano_per_wh: int, usual_nano_per_wh: int) -> Level:
    notable = max(NOTABLE_SHARE * abs(usual_nano_per_wh), NOTABLE_NANO_PER_WH)
    if abs(nano_per_wh - usual_nano_per_wh) < notable:
        return Level.USUAL
    return Level.CHEAP if nano_per_wh < usual_nano_per_wh else Level.EXPENSIVE


def _when(hour: PriceHour, now: PriceHour) -> str:
    if date_of(hour.from_s) > date_of(now.from_s):
        return gettext("%(time)s tomorrow", time=clock(hour.from_s))
    return clock(hour.from_s)


WORDS: Final = (price_hours, level_name, advice)
"""The functions available to templates."""
