"""Helpers that several test files share."""

from datetime import date

import pytest

from market.agents.agent import Agent
from market.agents.forecast.history import recent_days, state_before
from market.agents.ledger import StandaloneLedger
from market.agents.simulated import SimulatedDevices, Surroundings
from market.agents.store import MemoryStore
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household
from market.households.readings import Reading, Source
from market.local_time import SlotCalendar, time_zone
from market.tariffs.files import read_tariff
from tests.market.simulation.replay.days import TARIFF

HOUR_S = 3_600
CALENDAR = SlotCalendar(time_zone("+01:00"), HOUR_S)
MIDNIGHT = CALENDAR.slots_of(date(2024, 6, 3)).start
SUN_WH = [2_000 * (9 <= hour < 15) for hour in range(24)]
AROUND = Surroundings(
    range(MIDNIGHT, MIDNIGHT + 72 * HOUR_S, HOUR_S), CALENDAR.zone, [500] * 72, SUN_WH * 3, [5.0] * 72
)
BATTERY = HomeBattery(capacity_kwh=5, power_kw=2)
ANN = Household(home="ann", meter="AT1", battery=BATTERY, car=HomeCar(), heat_pump=HeatPump())


def at(hour):
    return MIDNIGHT + round(hour * HOUR_S)


@pytest.fixture
def ledger(tmp_path):
    (tmp_path / "tariff.yaml").write_text(TARIFF)  # 20 cents, and 35 from 16:00 to 21:00
    return StandaloneLedger(CALENDAR, read_tariff(tmp_path / "tariff.yaml"))


def store_of(home):
    store = MemoryStore([home])
    yesterday = Reading(net_wh=[500 - wh for wh in SUN_WH], load_wh=[500] * 24, sun_wh=SUN_WH)
    store.put_readings(at(-24), {"ann": yesterday}, source=Source.LIVE)
    return store


def started(ledger, store, hour, kind=SimulatedDevices):
    """Return a new agent, whose devices are as its readings leave them."""
    home = store.household("ann")
    state = state_before(recent_days(CALENDAR, store, [home], at(hour))[0], at(hour), HOUR_S)
    return Agent(home, ledger, store, kind(home, AROUND, state=state, at_s=at(hour)))


def day_of(store, hour=0):
    return store.readings(at(hour), at(hour) + 1, source=Source.LIVE)[at(hour)]["ann"]
