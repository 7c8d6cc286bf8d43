"""The battery's reserve as a percentage, for which the command line and the add-on both ask."""

from typing import Final

from market.households.household import HomeBattery
from market.typed_numbers import parse_quantity
from wattloom.form import WrongField

RESERVE: Final = "battery.reserve_percent"

PROPOSED_PERCENT: Final = 10
"""The reserve that the set-up proposes for a battery that is new to the agent."""

MAX_PERCENT: Final = 90


def proposed_percent(known: HomeBattery | None) -> str:
    """Return the default answer for the battery's reserve, in per cent."""
    return f"{PROPOSED_PERCENT if known is None else 100 * known.reserve_share:g}"


def reserve_share(typed: str) -> float:
    """Convert a percentage that the user has entered to a fraction. May raise `WrongField`."""
    percent = parse_quantity(typed, {"%": 1})
    # 0.2 is most likely meant as 20 per cent.
    if percent is None or not (percent == 0 or 1 <= percent <= MAX_PERCENT):
        raise WrongField(RESERVE, "write 0, or a percentage from 1 to %(most)s, such as 20", most=MAX_PERCENT)
    return float(percent) / 100
