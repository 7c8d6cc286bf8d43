"""Each slot: homes live through it, plan again, and, where they have chosen that, order for a later one."""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import date, timedelta
from hashlib import sha256
from typing import Final

import numpy as np

from chaincode.api.records import encode
from chaincode.auction.messages import PlaceOrder
from chaincode.auction.records import Order, OrderTerms, Side
from chaincode.metering.billing import prices_of
from market.agents.consent import Purpose
from market.agents.forecasts import Profile, with_surprise
from market.agents.planning import Planned, plan_on
from market.agents.store import Plan, Reading, Source
from market.homes.checks import FloatArray
from market.local_time import Ints
from market.service.agenda import Event
from market.service.live_readings import state_before, with_slot
from market.service.market import Market
from market.service.profiles import unanswered
from market.units import WH_PER_KWH
from network.client import Refused
from network.transactions import NONCE_BYTES, sign
from wattloom import DAY_S
from wattloom.logs import log

AHEAD_S: Final = DAY_S
"""Homes plan so far: a whole day has every price and all of the sun once."""

SMALLEST_ORDER_WH: Final = 50

ORDER_WITHIN_S: Final = 300
"""Orders of a slot that could not be placed for so long, by the machines' time, are not placed any more."""


async def live_slot(market: Market, event: Event) -> None:
    """Live through the slot that is over: its energy, new plans, and orders for the slot after the next."""
    if not market.homes:
        return
    slot_s = market.settings.slot_s
    starts = range(event.subject_s, event.subject_s + AHEAD_S, slot_s)
    midnight, place = market.place(event.subject_s)
    known = market.records.readings(midnight - DAY_S - 3_600, midnight + 1, source=Source.LIVE)
    days = [
        {day: told[each.home] for day, told in known.items() if each.home in told} for each in market.homes
    ]
    profile, silent = market.expected(event.subject_s)
    load_kwh, sun_kwh = _forecast(market, profile, starts)
    if seen := _measured(market, event.subject_s):
        rows, (used, shone) = list(seen), np.array(list(seen.values())).T / WH_PER_KWH
        load_kwh[rows], sun_kwh[rows] = with_surprise(
            load_kwh[rows], sun_kwh[rows], (used, shone), slot_h=slot_s / 3600
        )
    homes = [each if row in seen else unanswered(each, silent) for row, each in enumerate(market.homes)]
    trades_wh, planned_wh = [await _over(market, starts, read) for read in (market.trades, market.plans)]
    aims_wh = _aims(trades_wh, planned_wh)
    plans = plan_on(
        homes,
        market.tariffs(starts),
        market.outlook(starts, at_s=event.at_s),
        load_kwh=load_kwh,
        sun_kwh=sun_kwh,
        trades_wh=aims_wh,
        states=[
            state_before(each, event.subject_s, slot_s, home.battery)
            for each, home in zip(days, homes, strict=True)
        ],
        resale=market.settings.trading.battery_resale,
    )
    for plan, unbound_wh in zip(plans, aims_wh - trades_wh, strict=True):
        plan.beyond_wh = (plan.beyond_wh + unbound_wh).tolist()
    lived = {
        homes[row].home: with_slot(
            days[row].get(midnight, Reading(net_wh=[])),
            place,
            plans[row],
            load_wh=load_wh,
            sun_wh=sun_wh,
            trade_wh=int(trades_wh[row, 0]),
        )
        for row, (load_wh, sun_wh) in seen.items()
    }
    market.records.put_readings(midnight, lived, source=Source.LIVE)
    orders_wh = _orders_wh(market, plans, starts[1]) if market.settings.trading.market else [0] * len(homes)
    rests = {home.home: _rest(plans[row], starts[1], orders_wh[row]) for row, home in enumerate(homes)}
    market.records.put_plans(rests)
    if any(orders_wh):
        await _order(market, starts[2], orders_wh, due_s=event.at_s)


def _orders_wh(market: Market, plans: list[Planned], from_s: int) -> list[int]:
    """Return what each home orders; after a stop the same again, since other terms make a second order."""
    sent = {home: plan.order_wh for home, plan in market.records.plans().items() if plan.from_s == from_s}
    return [
        sent.get(home.home, round(home.boldness.share * planned.beyond_wh[2]) if home.agent_orders else 0)
        for home, planned in zip(market.homes, plans, strict=True)
    ]


def _rest(planned: Planned, from_s: int, order_wh: int) -> Plan:
    """Return what is left of a plan after its first slot."""
    return Plan(
        from_s=from_s,
        net_wh=planned.beyond_wh[1:],
        stored_wh=planned.stored_wh[1:],
        car_wh=planned.car_wh[1:],
        indoor_c=planned.indoor_c[1:],
        steered_wh=planned.steered_wh[1:],
        actions=planned.actions,
        order_wh=order_wh,
    )


def _measured(market: Market, start_s: int) -> dict[int, tuple[int, int]]:
    """Return use and sun of a slot in Wh by the home's row; devices are asked only where it consents."""
    rows = [row for row, each in enumerate(market.homes) if each.allows(Purpose.DEVICES)]
    seen = market.houses.measured([market.homes[row] for row in rows], start_s) if rows else None
    return {} if seen is None else {row: (int(seen[0][at]), int(seen[1][at])) for at, row in enumerate(rows)}


def _forecast(market: Market, profile: Profile | None, starts: range) -> tuple[FloatArray, FloatArray]:
    """Return the forecast of load and sun in slots, (N, H) kWh each."""
    if profile is None:
        nothing = np.zeros((len(market.homes), len(starts)))
        return nothing, nothing.copy()
    return profile.at(starts)


def _aims(trades_wh: Ints, planned_wh: Ints) -> Ints:
    """Return the exchange with neighbours that devices aim at; an order makes a part of the plan firm."""
    is_larger = (trades_wh * planned_wh >= 0) & (np.abs(planned_wh) > np.abs(trades_wh))
    return np.where(is_larger, planned_wh, trades_wh)


async def _over(market: Market, starts: range, read: Callable[[date], Awaitable[Ints]]) -> Ints:
    """Return trades or plans in slots that may reach into the next days, (N, H) Wh."""
    first, last = market.day(starts[0]), market.day(starts[-1])  # a day of 23 hours fits between them
    days = [first + timedelta(days=more) for more in range((last - first).days + 1)]
    whole = np.concatenate([await read(day) for day in days], axis=1)
    place = market.place(starts[0])[1]
    return whole[:, place : place + len(starts)]


async def _order(market: Market, slot_start_s: int, orders_wh: list[int], *, due_s: int) -> None:
    """Order what plans lack or have left in a slot, at the price at which neighbours share."""
    day = market.day(slot_start_s)
    period = await market.period(day)
    if period is None:
        return
    price = prices_of(period)[market.place(slot_start_s)[1]]
    orders: list[tuple[str, PlaceOrder]] = []
    for home, energy_wh in zip(market.homes, orders_wh, strict=True):
        if abs(energy_wh) >= SMALLEST_ORDER_WH and home.trades_on(day):
            terms = OrderTerms(
                side=Side.BUY if energy_wh > 0 else Side.SELL,
                energy_wh=abs(energy_wh),
                price_nano_per_wh=price.inside + (price.fee if energy_wh > 0 else 0),
            )
            placed = PlaceOrder(market_id=market.settings.market_id, slot_start_s=slot_start_s, terms=terms)
            orders.append((home.home, placed))
    until_s = market.clock.machine_s(due_s) + ORDER_WITHIN_S
    await asyncio.gather(*(_send(market, home, order, until_s) for home, order in orders))


async def _send(market: Market, home: str, order: PlaceOrder, until_s: int) -> None:
    """Place an order once: after a stop, and from another service, it is the same transaction."""
    tx = sign(
        market.town.agent(home),
        chain_id=market.settings.chain_id,
        function="auction:place_order",
        arguments=encode(order),
        valid_until_s=until_s,
        introduce=False,
        nonce=sha256(f"{home}/{order.slot_start_s}".encode()).digest()[:NONCE_BYTES],
    )
    try:
        await market.agent(home).send(tx.raw, Order)
    except Refused as refusal:
        log.info("order refused", home=home, code=refusal.code)
