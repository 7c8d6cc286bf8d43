"""One expected price for each slot: what a further kWh will probably cost a home, or earn it.

The tile, the chart, the advice and the suggested starts of appliances all use it. A kWh comes first from the
home's unsold solar surplus, and then costs what that would have earned. The rest is bought at the level of
the home's last bills, or else at the tariff. Where neighbours share, a home that has devices or no bills yet
uses the estimated price of sharing instead.
"""

from collections.abc import Mapping
from statistics import fmean
from typing import Final, NamedTuple, TypeVar

import numpy as np
from msgspec.structs import replace

from market.agents.forecast.area_sun import AreaSun, share_of_usual_sun
from market.agents.forecast.sharing_prices import COMPARED_DAYS, SharingEstimate
from market.homes.checks import FloatArray
from market.portal.today.ahead import FurtherKwh
from market.portal.today.figures import TodayPage
from market.tariffs.invoice_share import VatRates

Page = TypeVar("Page", bound=TodayPage)

FURTHER_W: Final = 1_000
"""The further kWh is used evenly within an hour."""

DARK_SHARE: Final = 0.4
"""With less than this share of the usual sun, no surplus is expected, neither at home nor from neighbours."""

PANELS_S: Final = 2 * 3_600
LEAST_SUN_W: Final = 500
"""A home's panels show today's weather by these last seconds, if they usually make this mean power then."""

LIVE_S: Final = 3_600
"""The measured surplus takes the place of the forecast for this long."""


class BilledLevels(NamedTuple):
    """A `FurtherKwh` by a home's last bills, with prices from 0 at the feed-in price to 1 at the tariff."""

    cost: float
    low_cost: float
    high_cost: float
    earning: float
    usual: float | None


def with_expected_prices(
    figures: Page, rates: VatRates, *, area: AreaSun | None, billed: Mapping[int, BilledLevels] | None = None
) -> Page:
    """Add the expected prices to a page's next 24 hours. `billed` has levels by slot start."""
    ahead = figures.ahead
    by_weather = _sun_by_weather(figures, area)
    by_panels = _sun_by_panels(figures)
    spare_w = _spare_w(figures, np.minimum(by_weather, by_panels))
    has_live_surplus = measured_surplus_w(figures) is not None
    expected = []
    for place, (tariff, feed_in) in enumerate(
        zip(ahead.price_nano_per_wh, ahead.feed_in_nano_per_wh, strict=True)
    ):
        lowest, highest = feed_in * (1 + float(rates.supplied)), tariff * (1 + float(rates.bought))
        estimate = ahead.sharing[place] if place < len(ahead.sharing) else None
        levels = (billed or {}).get(ahead.starts[place])
        own_share = min(spare_w[place] / FURTHER_W, 1)
        if estimate is None or by_weather[place] < DARK_SHARE:
            price = _at_tariff(lowest, highest)
        elif estimate.kind == "sharing" and (levels is None or figures.heard_s is not None):
            price = _by_sharing(estimate, rates)  # it allows for today's sun on the home's panels
        elif levels is None or by_panels[place] < DARK_SHARE:
            price = _at_tariff(lowest, highest)
        elif estimate.kind == "peer-to-peer" and place == 0 and figures.traded is None:
            price = _at_tariff(lowest, highest)  # the book has closed without a trade of this home
        else:
            price = _by_bills(levels, lowest, highest)
            own_share *= place == 0 and has_live_surplus  # the bills include the home's usual surplus
        expected.append(_with_own_sun(price, own_share))
    return replace(figures, ahead=replace(ahead, expected=expected))


def measured_surplus_w(figures: TodayPage) -> int | None:
    """Return the solar power that the home does not use now; None unless its devices have just reported."""
    now = figures.now
    if now is None or figures.at_s - now.until_s >= 2 * figures.curve.slot_s:
        return None
    return now.surplus_w


def _at_tariff(lowest: float, highest: float) -> FurtherKwh:
    tariff = round(highest)
    return FurtherKwh(
        cost_nano_per_wh=tariff,
        cost_between=(tariff, tariff),
        earning_nano_per_wh=round(lowest),
        is_estimate=False,
    )


def _by_sharing(estimate: SharingEstimate, rates: VatRates) -> FurtherKwh:
    cost, low, high = (
        round(nano * (1 + float(rates.bought))) for nano in (estimate.buy_nano_per_wh, *estimate.buy_range)
    )
    earning = round(estimate.sell_nano_per_wh * (1 + float(rates.supplied)))
    return FurtherKwh(
        cost_nano_per_wh=cost, cost_between=(low, high), earning_nano_per_wh=earning, is_estimate=True
    )


def _by_bills(levels: BilledLevels, lowest: float, highest: float) -> FurtherKwh:
    def price_at(level: float) -> int:
        return round(lowest + level * (highest - lowest))

    cost, low, high = map(price_at, (levels.cost, levels.low_cost, levels.high_cost))
    return FurtherKwh(
        cost_nano_per_wh=cost,
        cost_between=(min(low, cost), max(high, cost)),
        earning_nano_per_wh=price_at(levels.earning),
        is_estimate=cost != round(highest),
        usual_nano_per_wh=None if levels.usual is None else price_at(levels.usual),
    )


def _with_own_sun(bought: FurtherKwh, own_share: float) -> FurtherKwh:
    """Return the price of a kWh of which a share is the home's own surplus. A cloud can take that away."""
    if not own_share:
        return bought
    cost = round(own_share * bought.earning_nano_per_wh + (1 - own_share) * bought.cost_nano_per_wh)
    ends = (cost, *bought.cost_between)
    return replace(bought, cost_nano_per_wh=cost, cost_between=(min(ends), max(ends)), is_estimate=True)


def _sun_by_weather(figures: TodayPage, area: AreaSun | None) -> FloatArray:
    """Return the share of the usual sun that the area's forecast expects in each slot, up to 1."""
    if area is None or area.expires_s < figures.at_s:
        return np.ones(figures.ahead.slots)
    return np.minimum(share_of_usual_sun(area, figures.ahead.starts, COMPARED_DAYS), 1)


def _sun_by_panels(figures: TodayPage) -> FloatArray:
    """Return the share of the usual sun that the home's panels have just had, for the rest of today."""
    curve = figures.curve
    shares = np.ones(figures.ahead.slots)
    done = len(curve.sun_w)
    recent = [
        place for place in range(max(done - PANELS_S // curve.slot_s, 0), done) if place not in curve.missing
    ]
    if measured_surplus_w(figures) is None or not recent or not curve.expected_sun_w:
        return shares
    usual_w = fmean(curve.expected_sun_w[place] for place in recent)
    if usual_w >= LEAST_SUN_W:
        measured_w = fmean(curve.sun_w[place] for place in recent)
        shares[: _slots_left(figures)] = min(measured_w / usual_w, 1)
    return shares


def _spare_w(figures: TodayPage, sun_share: FloatArray) -> list[float]:
    """Return the solar power in each slot that the home does not use, store or sell.

    Tomorrow is expected to be like the usual day on which today's curve is based.
    """
    curve, ahead = figures.curve, figures.ahead
    today = _slots_left(figures)
    spare_w = np.zeros(max(today + curve.slots, ahead.slots))  # a battery has all of tomorrow to get full
    if curve.expected_sun_w:
        places = (np.arange(len(spare_w)) - today) % curve.slots
        sun_w = np.array(curve.expected_sun_w, dtype=float)[places]
        sun_w[: ahead.slots] *= np.where(sun_share < DARK_SHARE, 0, sun_share)
        spare_w = sun_w - np.array(curve.expected_use_w)[places]
    live = slice(LIVE_S // ahead.slot_s)
    measured_w = measured_surplus_w(figures)
    if measured_w is not None:
        spare_w[live] = measured_w
    spare_w = spare_w.clip(min=0)
    if (battery := figures.battery) is not None and battery.stored_wh is not None:
        # A battery that will not get full takes all of the surplus, and would lack that kWh in the evening.
        rooms_wh = battery.capacity_wh - battery.stored_wh, battery.capacity_wh
        for day_w, room_wh in zip(np.split(spare_w, [today]), rooms_wh, strict=True):
            if day_w.sum() * ahead.slot_s / 3_600 <= room_wh:
                day_w[:] = 0
    if figures.now is not None and measured_w is not None:  # what leaves the home is spare in any case
        fed_in_w = -figures.now.grid_w - figures.now.neighbours_w
        spare_w[live] = spare_w[live].clip(min=min(measured_w, fed_in_w))
    spare_w[: len(ahead.sold_w)] -= ahead.sold_w
    return list(spare_w[: ahead.slots].clip(min=0).tolist())


def _slots_left(figures: TodayPage) -> int:
    """Return how many of the coming slots are today's."""
    curve = figures.curve
    return curve.slots - (figures.ahead.start_s - curve.start_s) // curve.slot_s
