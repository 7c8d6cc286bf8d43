"""A town that bills on demand."""

from contextlib import asynccontextmanager, closing
from datetime import date

import pytest

from market.households.household import Household
from market.readings.inbox import import_inbox
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.clock import ReplayClock
from market.storage.countries import EXAMPLE_KEY, ON_DEMAND_TARIFF, ON_DEMAND_TEMPLATE
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from tests.market.office.official import UTILITY
from tests.market.service.town import start_s, write_readings

JANUARY, APRIL = date(2024, 1, 2), date(2024, 4, 1)
ANN, BOB = Household(home="ann", meter="AT1"), Household(home="bob", meter="AT2")


@asynccontextmanager
async def evening(town, day):
    clock = ReplayClock(start_s(day) + 18 * 3_600)
    with closing(town.records()) as records:
        async with running_ledger(town, clock) as endpoint:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                yield market
            finally:
                await market.close()


def hand_in(market, day, kwh="0.5"):
    """Ann draws `kwh` in each hour, and Bob feeds in 0.25."""
    write_readings(market.town.inbox / "ann.csv", day, meters=["AT1"], kwh=kwh)
    sunny = write_readings(market.town.inbox / "bob.csv", day, meters=["AT2"], kwh="0,0.25")
    sunny.write_text(sunny.read_text().replace("load_kwh", "load_kwh,pv_kwh"))
    import_inbox(market.town, market.records)


@pytest.fixture
def town(tmp_path):
    names = {"organisation": "town", "chain_id": "town", "tariff": "tariff.yaml", "address": "127.0.0.1:0"}
    settings = ON_DEMAND_TEMPLATE.substitute(**names, time_zone="+01:00").replace(
        "\n[ledger]", "slot_minutes = 60\n[ledger]"
    )
    town = Town.create(tmp_path, settings, now_s=start_s(APRIL))
    (tmp_path / "tariff.yaml").write_text(
        ON_DEMAND_TARIFF.substitute(time_zone='"+01:00"', valid_from="2023-01-01")
        + "confirmed_cents: [28, 18]\n"
    )
    (tmp_path / "sharing.yaml").write_text(EXAMPLE_KEY)
    (tmp_path / "customers.yaml").write_text(f"{UTILITY}homes:\n  ann: {{name: Ann}}\n  bob: {{name: Bob}}\n")
    return town
