"""Random weather and use around a simulated house."""

import numpy as np

from market.agents.simulated import Surroundings
from market.homes.checks import FloatArray
from market.local_time import SlotCalendar
from market.simulation.sample_homes.synthetic import LOAD_KWH, SUN_KWH
from market.units import to_wh


def surroundings(calendar: SlotCalendar, starts: range, mean_c: float, *, seed: int) -> Surroundings:
    """Return random weather and use. Only a home with an even seed has solar panels."""
    chance, slot_h = np.random.default_rng([seed, 2]), starts.step / 3600
    hours = np.arange(len(starts)) * slot_h
    hour_of_day, noons = hours.astype(int) % 24, np.arange(12, hours[-1] + 24, 24)

    def daily(values: FloatArray) -> FloatArray:
        return np.asarray(np.interp(hours, noons, values))

    sky = daily(chance.uniform(0.2, 1.0, noons.size))
    outdoor_c = daily(chance.normal(mean_c, 3.0, noons.size)) - 6 * sky * np.cos(np.pi * (hours - 3) / 12)
    sunshine = SUN_KWH[hour_of_day] / SUN_KWH.max() * sky
    load_kwh = LOAD_KWH[hour_of_day] * slot_h * chance.lognormal(-(0.45**2) / 2, 0.45, hours.size)
    sun_kwh = (seed % 2 == 0) * 5 * slot_h * sunshine * chance.uniform(0.7, 1.3, hours.size)
    return Surroundings(starts, calendar.zone, to_wh(load_kwh), to_wh(sun_kwh), outdoor_c, sunshine)
