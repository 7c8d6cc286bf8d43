"""Fill the gaps in a day's readings, so that they add nothing to the day's cost and saving."""

from market.households.household import HomeBattery
from market.households.readings import Reading


def bridged(
    day: Reading, slots: int, battery: HomeBattery | None, start_wh: int | None
) -> tuple[Reading, int]:
    """Return a whole day in which the meter rests during gaps, and the battery's level at its start.

    What the battery has lost or gained in a gap counts as use or sun, spread evenly over the gap. A simulated
    battery therefore changes by as much as the real one. `start_wh` is None if that level is unknown.
    """
    missing = set(day.missing)
    heard = [place for place in range(len(day.load_wh)) if place not in missing]
    net_wh, load_wh, sun_wh, stored_wh = ([0] * slots for _ in range(4))
    for place in heard:
        net_wh[place] = day.net_wh[place]
        load_wh[place] = day.load_wh[place]
        sun_wh[place] = day.sun_wh[place]
    whole = Reading(net_wh=net_wh, load_wh=load_wh, sun_wh=sun_wh, stored_wh=stored_wh)
    if battery is None:
        return whole, 0
    taken_wh = day.battery_wh

    def gain(energy_wh: float) -> float:
        return battery.efficiency if energy_wh > 0 else 1 / battery.efficiency

    def level_before_wh(place: int) -> int:
        return max(round(day.stored_wh[place] - taken_wh[place] * gain(taken_wh[place])), 0)

    start_wh = level_before_wh(heard[0]) if start_wh is None else start_wh
    level_wh = start_wh
    gap_from = 0
    for place in heard:
        if gap := range(gap_from, place):
            rise_wh = level_before_wh(place) - level_wh
            each_wh = round(rise_wh / gain(rise_wh) / len(gap))
            for missed in gap:
                load_wh[missed] = max(-each_wh, 0)
                sun_wh[missed] = max(each_wh, 0)
                stored_wh[missed] = level_wh + rise_wh * (missed + 1 - gap_from) // len(gap)
        level_wh = stored_wh[place] = day.stored_wh[place]
        gap_from = place + 1
    stored_wh[gap_from:] = [level_wh] * (slots - gap_from)
    return whole, start_wh
