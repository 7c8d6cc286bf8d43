"""What sharing would probably pay or cost in a slot, from the read model; `sharing.html` shows it."""

from collections.abc import Iterable

from market.agents.forecast.sharing_prices import SharingEstimate, compared_days, estimate_sharing
from market.portal.context import Portal


def sharing_estimates(portal: Portal, starts_s: Iterable[int]) -> dict[int, SharingEstimate]:
    """Return the estimates of slots by their start, leaving out days that the utility has not opened yet."""
    wanted = set(starts_s)
    calendar = portal.town.settings.calendar
    today = portal.today()
    first_s, end_s = (portal.slots_of(day).start for day in (compared_days(today)[0], today))
    earlier = portal.views.latest_sums(first_s, end_s)
    estimates: dict[int, SharingEstimate] = {}
    for day in {calendar.day(start_s) for start_s in wanted}:
        if (period := portal.views.period(portal.slots_of(day).start)) is not None:
            estimates |= estimate_sharing(period, earlier, calendar)
    return {start_s: estimates[start_s] for start_s in sorted(wanted & estimates.keys())}
