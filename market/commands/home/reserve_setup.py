"""Ask at a terminal how much of the battery to keep in reserve."""

from typing import Final

import typer
from msgspec.structs import replace

from market.home_app.reserve import proposed_percent, reserve_share
from market.home_app.settings import HomeSettings
from market.households.household import HomeBattery
from wattloom.form import WrongField

QUESTION: Final = "Reserve of the battery that the agent never discharges, in per cent"


def with_asked_reserve(settings: HomeSettings, known: HomeBattery | None) -> HomeSettings:
    """Return settings with the reserve that the family types; `known` is the battery before this set-up."""
    if settings.battery is None:
        return settings
    while True:
        try:
            share = reserve_share(str(typer.prompt(QUESTION, default=proposed_percent(known))).strip())
        except WrongField as wrong:
            typer.echo(wrong.what)
        else:
            return replace(settings, battery=replace(settings.battery, reserve_share=share))
