"""Helpers that several test files share."""

from contextlib import aclosing
from datetime import date, timedelta

import numpy as np
import pytest
from msgspec.structs import replace
from sqlalchemy import delete

from market.service.duties.archive import list_archives
from market.service.duties.opening import open_days
from market.storage.folder import Town
from market.storage.records.tables import archived_leaves, archives
from network.client import Refused
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.service.town import FIRST, HOMES, OPENS, make_town, morning_after, start_s, write_readings
from tests.market.simulation.replay.days import TARIFF


def lose_copies(records):
    """Do what restoring an older backup does."""
    with records._database.writing() as connection:
        for table in (archives, archived_leaves):
            connection.execute(delete(table))


async def refusal_of(awaited):
    with pytest.raises(Refused) as refusal:
        await awaited
    return refusal.value


async def wait_for(market, phase, days):
    """Return once so many days have reached a phase."""
    async with aclosing(market.utility.blocks((await market.utility.describe()).height)) as blocks:
        while [each.phase for each in await list_archives(market.utility, "town")].count(phase) < days:
            await anext(blocks)


NAMES = ("ann", "bob", "cleo", "dan", "eve", "finn")
NOON_S = start_s(OPENS) + 12 * 3_600


def energy_wh(name):
    """Return a home's use and sun, unlike any other's; every second home has sun."""
    chance = np.random.default_rng(NAMES.index(name))
    return chance.integers(100, 1_000, 24), chance.integers(0, 2_000, 24) * (NAMES.index(name) % 2)


PLAIN_PRICES = """name: Plain
source: made up
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 30}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 4}
feed_in:
  - {cents_per_kwh: 6}
"""


def june(day):
    return date(2024, 6, 1) + timedelta(days=day - 1)


def town_of(path, first=FIRST, last=None, tariff=TARIFF):
    town = make_town(path / "town", [replace(home, since=first, until=last) for home in HOMES])
    (town.path / "customers.yaml").write_text(CUSTOMERS)
    state(town, tariff)
    return town


def state(town, tariff):
    (town.path / "tariff.yaml").write_text(tariff)


async def bill(market, *days):
    for day in map(june, days):
        write_readings(market.town.inbox / f"{day}.csv", day)
        await morning_after(market, day)


async def open_on(market, day):
    await market.clock.wait_until(start_s(june(day)) + 3_600)
    return list(map(str, await open_days(market)))


def changed(town, old, new):
    settings = town.path / "market.toml"
    assert old in settings.read_text()
    settings.write_text(settings.read_text().replace(old, new))
    return Town(town.path)
