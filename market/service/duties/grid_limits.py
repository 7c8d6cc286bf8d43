"""The health check that warns when plans exceed a limit of the grid."""

from datetime import timedelta
from typing import Final

from market.grid.figures import figures_of
from market.grid.limits import read_limits
from market.service.market import Market
from wattloom.health import CheckDefinition, Part
from wattloom.messages import Message, join_messages

LIMITS: Final = CheckDefinition(
    Part.MARKET,
    "limits",
    "The grid operator: a feeder or transformer may carry more than its limit.",
    "Tell the grid operator. `wattloom grid limits` shows each slot.",
)


async def check_limits(market: Market, at_s: int) -> list[Message]:
    """Check plans against grid limits from `at_s` to the end of tomorrow; return tomorrow's problems."""
    today = market.day(at_s)
    problems = []
    latest = []
    for day in (today, today + timedelta(days=1)):
        slots = market.slots_of(day)
        limits = await read_limits(market.reader, market.settings.organisation, slots)
        groups = figures_of(limits, slots, market.settings.zone, from_s=at_s)
        latest = [message for each in groups for message in each.messages]
        problems += latest
    if problems:
        more = Message("and %(count)s more", count=len(problems) - 3) if len(problems) > 3 else ""
        market.tasks.report(LIMITS.warning(join_messages([*problems[:3], more])))
    else:
        market.tasks.report(LIMITS.ok(Message("no plan passes a limit of the grid")))
    return latest
