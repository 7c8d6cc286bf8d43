"""The health check that warns when plans exceed a limit of the grid."""

from datetime import timedelta
from typing import Final

from market.grid.figures import figures_of
from market.grid.limits import read_limits
from market.service.market import Market
from wattloom.health import CheckDefinition, Part

LIMITS: Final = CheckDefinition(
    Part.MARKET,
    "limits",
    "The grid operator: a feeder or transformer may carry more than its limit.",
    "Tell the grid operator. `wattloom grid limits` shows each slot.",
)


async def check_limits(market: Market, at_s: int) -> list[str]:
    """Check plans against grid limits from `at_s` to the end of tomorrow; return tomorrow's problems."""
    today = market.day(at_s)
    problems = []
    latest = []
    for day in (today, today + timedelta(days=1)):
        slots = market.slots_of(day)
        limits = await read_limits(market.reader, market.settings.organisation, slots)
        groups = figures_of(limits, slots, market.settings.zone, from_s=at_s)
        latest = [sentence for each in groups for sentence in each.problems]
        problems += latest
    if problems:
        more = f"; and {len(problems) - 3} more" if len(problems) > 3 else ""
        market.tasks.report(LIMITS.warning("; ".join(problems[:3]) + more))
    else:
        market.tasks.report(LIMITS.ok("no plan passes a limit of the grid"))
    return latest
