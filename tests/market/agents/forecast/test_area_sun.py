"""An agent learns what the area's irradiance means for its own panels, and plans with it."""

from datetime import date, timedelta
from types import SimpleNamespace

import numpy as np
import pytest
from msgspec.structs import replace

from market.agents.agent import Agent
from market.agents.forecast.area_sun import AreaSun, area_forecast_kwh, fit_panels
from market.agents.forecast.outlook import forecast_homes
from market.agents.ports import Weather
from market.agents.store import MemoryStore
from market.agents.wording import as_english
from market.households.household import Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone

HOME = Household(home="ann", meter="1")
TODAY = date(2024, 4, 5)
"""Vienna's clocks changed five days earlier."""
CLEARNESS = (0.9, 0.3, 1.0, 0.6, 0.8, 0.4, 0.7)


class Street:
    """A home whose roof faces east, in an area where today is much darker than usual."""

    def __init__(self, zone="Europe/Vienna", slot_s=3_600, days=14):
        self.calendar = SlotCalendar(time_zone(zone), slot_s)
        self.today = self.calendar.slots_of(TODAY)
        self.first_s = (self.today.start // 86_400 - 15) * 86_400
        self.store = MemoryStore([HOME])
        for ago in range(1, days + 1):
            slots = self.calendar.slots_of(TODAY - timedelta(days=ago))
            sun_wh = self.sun_wh(slots)
            reading = Reading(net_wh=[-wh for wh in sun_wh], load_wh=[0] * len(slots), sun_wh=sun_wh)
            self.store.put_readings(slots.start, {"ann": reading}, source=Source.LIVE)
        hours_s = range(self.first_s, self.first_s + 18 * 86_400, 3_600)
        self.area = AreaSun(
            start_s=self.first_s, w_per_m2=tuple(map(self.w_per_m2, hours_s)), expires_s=self.today.stop
        )

    def w_per_m2(self, at_s):
        day, hour = divmod(at_s // 3_600, 24)
        clearness = 0.2 if at_s >= self.today.start else CLEARNESS[day % 7]
        return clearness * max(900 - 150 * abs(hour - 10), 0)

    def sun_wh(self, slots):
        def power_w(at_s):
            return self.w_per_m2(at_s) * (5 if at_s % 86_400 < 10 * 3_600 else 2)

        quarters = [range(at_s, at_s + slots.step, 900) for at_s in slots]
        return [round(sum(map(power_w, each)) / 4) for each in quarters]

    def agent(self):
        return Agent(HOME, SimpleNamespace(calendar=self.calendar), self.store)

    def forecast_wh(self, area, weather=None, agent=None):
        agent = agent or self.agent()
        agent.area_sun, agent.weather = area, weather
        return 1_000 * forecast_homes([agent], self.today).sun_kwh[0]

    def error(self, forecast_wh):
        true_wh = np.array(self.sun_wh(self.today))
        return np.abs(forecast_wh - true_wh).sum() / true_wh.sum()


@pytest.mark.parametrize(
    ("zone", "slot_s"), [("Europe/Vienna", 3_600), ("Europe/Vienna", 900), ("+01:30", 3_600)]
)
def test_a_home_foresees_a_dark_day_on_its_own_roof(zone, slot_s):
    street = Street(zone, slot_s)
    agent = street.agent()
    assert street.error(street.forecast_wh(None, agent=agent)) > 1
    assert street.error(street.forecast_wh(street.area, agent=agent)) < 0.15


def test_the_devices_forecast_comes_first_unless_it_is_implausible():
    street = Street()
    agent = street.agent()
    own, in_kw = (Weather(sun_w=tuple((at_s, w) for at_s in street.today)) for w in (1_234.0, 1.234))
    assert street.forecast_wh(street.area, own)[12] == pytest.approx(1_234, abs=1)
    assert street.error(street.forecast_wh(street.area, in_kw, agent)) < 0.15
    assert "Check its unit" in as_english(agent.weather_fault)


@pytest.mark.parametrize("fault", ["expired", "another place", "no past", "no future", "a new home"])
def test_a_home_forecasts_by_itself_where_the_areas_forecast_is_of_no_use(fault):
    street = Street(days=4 if fault == "a new home" else 14)
    area, values = street.area, street.area.w_per_m2
    area = {
        "expired": replace(area, expires_s=street.today.start - 7_200),
        "another place": replace(area, start_s=area.start_s - 86_400),
        "no past": replace(area, w_per_m2=(None,) * 15 * 24 + values[15 * 24 :]),
        "no future": replace(area, w_per_m2=values[: 15 * 24]),
        "a new home": area,
    }[fault]
    assert street.forecast_wh(area).tolist() == street.forecast_wh(None).tolist()


def test_a_forecast_stays_near_what_the_roof_has_ever_given():
    street = Street()
    values = tuple(each * (50 if hour > 16 * 24 else 1) for hour, each in enumerate(street.area.w_per_m2))
    assert street.forecast_wh(replace(street.area, w_per_m2=values)).max() == pytest.approx(
        1.5 * 3_750, abs=1
    )


@pytest.mark.parametrize("noise", [0, 0.02, 0.08])
@pytest.mark.parametrize(("past", "today"), [((1, 1), 0.2), ((0.1, 0.25), 1), ((0.3, 0.3), 1)])
def test_the_end_of_settled_weather_is_foreseen(past, today, noise):
    random = np.random.default_rng(1)
    clear = np.maximum(1 - np.abs(np.arange(24) - 12) / 6, 0)
    skies = np.array(past * 7)
    w_per_m2 = 900 * np.outer([*skies * random.normal(1, noise, 14), today], clear)
    area = AreaSun(start_s=0, w_per_m2=tuple(w_per_m2.ravel()), expires_s=0)
    *days, ahead = (range(day * 86_400, (day + 1) * 86_400, 3_600) for day in range(15))
    sun_kwh = {
        day: 5 * sky * random.normal(1, noise) * clear[None] for day, sky in zip(days, skies, strict=True)
    }
    forecast_kwh = area_forecast_kwh(area, fit_panels(area, sun_kwh), ahead)
    assert forecast_kwh.sum() == pytest.approx(30 * today, abs=4)
