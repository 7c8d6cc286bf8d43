"""Expected import and export prices within the community, for controllers such as evcc."""

from datetime import timedelta

import numpy as np

from market.home_app.page.status import PageBackend
from market.tariffs.tariff import NoPrice
from market.units import NANO, WH_PER_KWH


def expected_prices(source: PageBackend) -> tuple[range, list[float], list[float]]:
    """Return the slots from now to the end of tomorrow, and the prices per kWh to buy and to sell in each.

    They are the session's prices with the charges on shared energy, and never worse than the tariff. A day
    without a session has the tariff. The slots end early where the tariff does.
    """
    calendar = source.calendar
    at_s = int(source.now_s())
    sessions = {each.day: each.prices_per_kwh for each in source.status().sessions}
    today = calendar.day(at_s)
    bought: list[float] = []
    sold: list[float] = []
    for day in (today, today + timedelta(days=1)):
        slots = calendar.slots_of(day)
        try:
            tariff = source.tariff().prices(slots)
        except NoPrice:
            break
        buy, fee, sell = (
            row * WH_PER_KWH / NANO for row in (tariff.utility, tariff.neighbours, tariff.feed_in)
        )
        if len(sessions.get(day, ())) == len(slots):
            shared = np.array(sessions[day])
            buy, sell = (
                np.minimum(buy, np.maximum(shared, sell) + fee),
                np.maximum(sell, np.minimum(shared, buy - fee)),
            )
        bought += buy.tolist()
        sold += sell.tolist()
    midnight_s, over = calendar.place(at_s)
    starts = range(midnight_s, midnight_s + len(bought) * calendar.slot_s, calendar.slot_s)
    return starts[over:], bought[over:], sold[over:]
