"""docs/reference/models/model-quantities.md has every quantity of homes and devices, with its default."""

from dataclasses import MISSING, fields
from itertools import zip_longest
from pathlib import Path

import pytest

from market.homes.devices.hvac import Hvac
from market.homes.devices.loads_and_renewables import MustRun, Renewable, Shiftable
from market.homes.devices.storage import Battery, ElectricVehicle
from market.homes.home import DemandResponse, Home, SlotTariff

PAGE = Path(__file__).parents[3] / "docs/reference/models/model-quantities.md"
RECORDS = (Home, SlotTariff, DemandResponse, MustRun, Renewable, Hvac, Battery, Shiftable, ElectricVehicle)


def stated_defaults():
    rows = (line.split("|") for line in PAGE.read_text().splitlines() if line.startswith("| `"))
    found = {}
    for row in rows:
        names = [name.strip(" `") for name in row[1].split(",")]
        found.update(zip_longest(names, row[2].strip().split(", "), fillvalue=""))
    return found


@pytest.mark.parametrize("record", RECORDS)
def test_every_field_stands_on_the_page_with_its_default(record):
    ours = {
        f"{record.__name__}.{field.name}": "" if field.default is MISSING else str(field.default)
        for field in fields(record)
    }
    page = {name: text for name, text in stated_defaults().items() if name.startswith(f"{record.__name__}.")}
    assert page == ours
