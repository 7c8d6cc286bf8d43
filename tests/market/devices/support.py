"""Helpers that several test files share."""

from datetime import datetime
from zoneinfo import ZoneInfo

import msgspec

from market.devices.home_assistant.first_values import FirstValues
from market.devices.home_assistant.release import (
    install_advice,
    is_outdated,
    package_problem,
    packaged_values,
    timer_id,
)
from market.devices.home_assistant.wiring import wirings_of
from market.devices.links import device_label
from market.devices.settings import DevicesSettings
from market.households.devices import HeatPump, HomeCar
from market.households.household import HomeBattery, Household

BERLIN = ZoneInfo("Europe/Berlin")
EVENING_S = int(datetime(2026, 3, 2, 19, tzinfo=BERLIN).timestamp())
HOUSEHOLD = Household(
    home="anna",
    meter="1",
    connection_kw=11,
    battery=HomeBattery(capacity_kwh=10, power_kw=5, efficiency=1, reserve_share=0.2),
    car=HomeCar(need_kwh=20, power_kw=7.4),
    heat_pump=HeatPump(low_c=20, high_c=22),
)


TARIFF = """\
name: Flat
source: made up for this test
currency: EUR
time_zone: UTC
valid_from: 2025-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 25}
feed_in:
  - {cents_per_kwh: 8}
"""


URL = "https://home.example.org"


class Form(msgspec.Struct):
    devices: DevicesSettings


def package_problems(api, settings, folder):
    """Return a sentence for each device whose present automation is not loaded and switched on."""
    first = FirstValues(folder)
    problems = []
    for device, wiring in wirings_of(settings, folder).items():
        timer = api.find(timer_id(device))
        normal = packaged_values(wiring, first)
        problem = package_problem(api, timer, wiring, normal)
        if problem or is_outdated(timer, wiring, normal):
            problems.append(
                f"{device_label(device)}: {problem or f'its automation is outdated; {install_advice()}'}"
            )
    return problems
