"""What sharing would probably pay or cost in a slot, from the read model; `sharing.html` shows it."""

from collections.abc import Iterable

from chaincode.metering.prices import prices_of
from market.agents.forecast.sharing_prices import SharingEstimate, compared_days, estimate_sharing
from market.portal.context import Portal
from market.portal.money.home_bills import DayBill, TradeKind


def sharing_estimates(portal: Portal, starts_s: Iterable[int]) -> dict[int, SharingEstimate]:
    """Return the estimates of slots by their start, leaving out days that the utility has not opened yet."""
    wanted, calendar, today = set(starts_s), portal.town.settings.calendar, portal.today()
    first_s, end_s = (portal.slots_of(day).start for day in (compared_days(today)[0], today))
    earlier = portal.views.latest_sums(first_s, end_s)
    estimates: dict[int, SharingEstimate] = {}
    for day in {calendar.day(start_s) for start_s in wanted}:
        if (period := portal.views.period(portal.slots_of(day).start)) is not None:
            estimates |= estimate_sharing(period, earlier, calendar)
    return {start_s: estimates[start_s] for start_s in sorted(wanted & estimates.keys())}


def forgone_rebate_nano(portal: Portal, bill: DayBill) -> int:
    """Estimate the rebate that a bill's traded energy would have earned by sharing; zero if it is unknown."""
    slots = portal.slots_of(bill.day)
    period, sums = portal.views.period(slots.start), portal.views.latest_sums(slots.start, slots.stop)
    if period is None:
        return 0
    estimates, rebate_nano = estimate_sharing(period, sums, portal.town.settings.calendar), 0
    for slot, price in zip(bill.slots, prices_of(period), strict=False):
        traded_wh = sum(
            each.energy_wh for each in slot.lines if each.way in (TradeKind.AGREED, TradeKind.PRIVATE)
        )
        if (shared := estimates[slot.start_s]).days:
            rebate_nano += max(traded_wh, 0) * (price.shortfall - shared.buy_nano_per_wh)
            rebate_nano += max(-traded_wh, 0) * (shared.sell_nano_per_wh - price.surplus)
    return rebate_nano
