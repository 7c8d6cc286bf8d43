"""The last solar forecast for the market's area. The service stores it, and the portal passes it on."""

from typing import Final

import msgspec

from identity import files
from market.agents.forecast.area_sun import AreaSun
from market.storage.folder import Town

AREA_SUN: Final = "run/solar-forecast.json"


def save_area_sun(town: Town, area: AreaSun) -> None:
    """Replace the stored forecast."""
    file = town.path / AREA_SUN
    file.parent.mkdir(exist_ok=True)
    files.replace(file, msgspec.json.encode(area), mode=files.PUBLIC)


def load_area_sun(town: Town) -> AreaSun | None:
    """Return the stored forecast; None if the market uses none, or if the next download must restore it."""
    if town.settings.solar_forecast is None:
        return None
    try:
        return msgspec.json.decode((town.path / AREA_SUN).read_bytes(), type=AreaSun)
    except (OSError, ValueError):
        return None
