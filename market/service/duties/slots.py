"""Each slot: hosted agents plan again, and place orders and offers if their homes have chosen that."""

from market.service.duties.answers import answer_requests
from market.service.duties.grid_services import refresh_baselines
from market.service.duties.joint_session import pause_live_balance
from market.service.duties.orders import place_orders
from market.service.market import Market
from market.storage.agenda import DutyResult, Event


async def live_slot(market: Market, event: Event) -> DutyResult:
    """Close the slot that has ended, let hosted agents replan, and place orders for the slot after next."""
    if market.before_planning is not None:
        await market.before_planning(event.at_s)
    await refresh_baselines(market)
    await pause_live_balance(market, {market.day(event.subject_s), market.day(event.at_s)})
    agents = await market.hosting.end_slot(market.homes, event.subject_s)
    wanted_wh = {
        each.household.home: each.plan.order_wh
        for each in agents
        if each.plan is not None and each.plan.from_s == event.at_s
    }
    at_gate, market.gate_orders = market.gate_orders, DutyResult()
    ordered = DutyResult()
    if market.settings.trading.market and any(wanted_wh.values()):
        ordered = await place_orders(market, event.at_s + market.settings.slot_s, wanted_wh, due_s=event.at_s)
    return DutyResult.join([at_gate, ordered, await answer_requests(market, event.at_s)])
