"""The next 24 hours of a home: prices, the battery's planned level, and charging from the grid."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from itertools import takewhile

import msgspec
from msgspec.structs import replace

from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.position import NO_ORDERS, read_positions
from market.agents.private.desk import PrivateTradeStore
from market.agents.store import Plan
from market.households.household import Household
from market.local_time import SlotCalendar
from market.negotiation.errors import Unreadable
from market.portal.today.battery import LEAST_W
from market.tariffs.tariff import NoPrice, SlotPrices, Tariff
from wattloom import DAY_S


class FurtherKwh(msgspec.Struct, frozen=True, kw_only=True):
    """What a further kWh in a slot will probably cost a home, or earn it, with fees and the home's VAT.

    Fields
    ------
    cost_nano_per_wh : of a kWh that it uses; for its own surplus, that is the earning which it gives up
    cost_between : the range in which the cost is likely to lie
    earning_nano_per_wh : of a kWh that it feeds in
    is_estimate : False if the cost is simply the tariff
    usual_nano_per_wh : what the home's last peer-to-peer bills charged per kWh of its usual use at that time.
        Its agent orders by that use, so a new habit gets such a price even if a single kWh does not
    """

    cost_nano_per_wh: int
    cost_between: tuple[int, int]
    earning_nano_per_wh: int
    is_estimate: bool
    usual_nano_per_wh: int | None = None


class Ahead(msgspec.Struct, frozen=True, kw_only=True):
    """The running slot and those after it. A row ends early, or is empty, where nothing is planned.

    Fields
    ------
    price_nano_per_wh, feed_in_nano_per_wh : what the utility asks and pays
    known_prices : how many of these prices are published; the later ones are what the plan assumes
    sharing : what the home probably pays and gets without a trade; empty without a market
    stored_wh : what the battery will hold at the end of each slot
    battery_from_grid_w, car_from_grid_w : the part of their charging power that the home's sun does not cover
    sold_w : the power that the home has sold, or has offered in private
    expected : the prices that the pages show, and by which they advise
    """

    start_s: int
    slot_s: int
    slots: int
    price_nano_per_wh: list[int] = []
    known_prices: int = 0
    stored_wh: list[int] = []
    battery_from_grid_w: list[int] = []
    car_from_grid_w: list[int] = []
    sharing: list[SharingEstimate] = []
    sold_w: list[int] = []
    feed_in_nano_per_wh: list[int] = []
    expected: list[FurtherKwh] = []

    @property
    def starts(self) -> range:
        """When each slot begins."""
        return range(self.start_s, self.start_s + self.slots * self.slot_s, self.slot_s)

    @property
    def is_estimated(self) -> bool:
        """Whether some of the expected prices are estimates."""
        return any(price.is_estimate for price in self.expected)


def prices_ahead(
    tariff: Tariff, calendar: SlotCalendar, at_s: int, prices_of: Callable[[range], SlotPrices] | None = None
) -> Ahead:
    """Return the next 24 hours with their prices alone. `prices_of` may be a cache of `tariff.prices`."""
    start_s = calendar.start_of(at_s)
    starts = range(start_s, start_s + DAY_S, calendar.slot_s)
    prices = list[int]()
    feed_in = list[int]()
    with suppress(NoPrice):
        while len(prices) < len(starts):
            day = calendar.slots_of(calendar.day(first_s := starts[len(prices)]))
            published = (prices_of or tariff.prices)(day)
            prices += published.utility.tolist()[day.index(first_s) :]
            feed_in += published.feed_in.tolist()[day.index(first_s) :]
    known = min(len(prices), len(starts))
    if known < len(starts):
        with suppress(NoPrice):
            assumed = tariff.prices_at(tariff.nearest(starts))
            prices += assumed.utility.tolist()[known:]
            feed_in += assumed.feed_in.tolist()[known:]
    return Ahead(
        start_s=start_s,
        slot_s=starts.step,
        slots=len(starts),
        price_nano_per_wh=prices[: len(starts)],
        feed_in_nano_per_wh=feed_in[: len(starts)],
        known_prices=known,
    )


def with_sharing(ahead: Ahead, estimates_of: Callable[[range], Mapping[int, SharingEstimate]]) -> Ahead:
    """Add the home's own prices, as far as the utility's are published and the days are open."""
    starts = range(ahead.start_s, ahead.start_s + ahead.known_prices * ahead.slot_s, ahead.slot_s)
    estimates = estimates_of(starts)
    return replace(ahead, sharing=[estimates[each] for each in takewhile(estimates.__contains__, starts)])


def with_sales(ahead: Ahead, traded_wh: Sequence[int], desk: PrivateTradeStore | None, now_s: int) -> Ahead:
    """Add what the home has promised to sell. `traded_wh` are its trades on the ledger in the first slots."""
    positions = [replace(NO_ORDERS, selling_wh=max(-energy_wh, 0)) for energy_wh in traded_wh]
    positions += [NO_ORDERS] * (ahead.slots - len(positions))
    if desk is not None:
        with suppress(Unreadable):  # the page of trades reports a damaged file
            positions = read_positions(desk, ahead.starts, positions, now_s=now_s)
    return replace(ahead, sold_w=[position.selling_wh * 3_600 // ahead.slot_s for position in positions])


def with_plan(
    ahead: Ahead,
    household: Household,
    plan: Plan,
    *,
    level_wh: int | None,
    levels_wh: Sequence[int],
    car_wh: Sequence[int],
) -> Ahead:
    """Add a plan; the battery's present and planned levels and the car's energy are as the page has them."""
    over = max(ahead.start_s - plan.from_s, 0) // ahead.slot_s
    battery = household.battery

    def from_grid_w(taken_wh: Sequence[float], drawn_wh: Sequence[int]) -> list[int]:
        watts = (round(min(pair) * 3_600 / ahead.slot_s) for pair in zip(taken_wh, drawn_wh, strict=False))
        return [each if each >= LEAST_W else 0 for each in watts][over:]

    if household.car is not None:
        ahead = replace(ahead, car_from_grid_w=from_grid_w(car_wh, plan.net_wh))
    is_planned = plan.net_wh and plan.course is not None and plan.course.battery is not None
    if battery is None or level_wh is None or not is_planned:
        return ahead
    before_wh = plan.basis.start.stored_wh if plan.basis else level_wh
    steps = zip([before_wh, *plan.stored_wh], plan.stored_wh, strict=False)
    charged_wh = [(after - before) / battery.efficiency for before, after in steps]
    return replace(
        ahead, stored_wh=list(levels_wh[over:]), battery_from_grid_w=from_grid_w(charged_wh, plan.net_wh)
    )
