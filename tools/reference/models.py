"""The page of all formulas and quantities in the models of homes and devices, from their docstrings."""

from collections.abc import Iterator
from dataclasses import MISSING, fields

from market.homes.devices.hvac import Hvac
from market.homes.devices.loads_and_renewables import MustRun, Renewable, Shiftable
from market.homes.devices.storage import Battery, ElectricVehicle
from market.homes.home import DemandResponse, Home, SlotTariff
from market.homes.model import HomeModel
from network.describing import docstrings
from reference.markdown import code, header, page, table

INTRODUCTION = """\
[Energy models](energy-models.md) says how to use these models. Equations are numbered as in their papers.
Names end in their unit, and (T,) marks a series with one number for each slot. A quantity without a default
is required. A `Shiftable` has windows such as `Window(first, end, energy_kwh)`, and a vehicle has stays such
as `Stay(first, end, arrival_kwh, needed_kwh)`. The slot `end` is not part of either."""

RECORDS = (Home, SlotTariff, DemandResponse, MustRun, Renewable, Hvac, Battery, Shiftable, ElectricVehicle)


def quantities_page() -> str:
    """Return the page; raise `ValueError` if a quantity has no description."""
    lines = header("Quantities of the energy models", INTRODUCTION, source="market/homes")
    lines += ["## A home's problem", "", docstrings.parse(HomeModel).prose, ""]
    for record in RECORDS:
        lines += [f"## {record.__name__}", "", docstrings.parse(record).prose, ""]
        lines += table(("quantity", "default", "meaning"), _rows(record))
    return page(lines)


def _rows(record: type) -> Iterator[tuple[str, str, str]]:
    """Yield a row for each entry of the docstring, which may describe several quantities together."""
    defaults = {field.name: field.default for field in fields(record)}
    for listed, meaning in docstrings.parse(record).sections["Attributes"]:
        names = listed.split(", ")
        values = [defaults.pop(name) for name in names]
        shown = ", ".join(str(value) for value in values if value is not MISSING)
        yield ", ".join(code(f"{record.__name__}.{name}") for name in names), shown, meaning
    if defaults:
        raise ValueError(f"describe {', '.join(defaults)} under Attributes of {record.__name__}")
