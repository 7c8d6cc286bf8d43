"""Estimate the energy that a home can still sell or buy in the next slots."""

from collections.abc import Mapping, Sequence

from chaincode.auction.messages import ExposureRef
from market.agents.forecast.history import expected_of
from market.agents.position import position_in
from market.agents.private.trade import StoredOffer, StoredTrade
from market.agents.store import Store
from market.households.household import Household
from market.local_time import SlotCalendar
from market.units import WH_PER_KWH

AUCTION_AHEAD_S, AUCTION_AHEAD_SLOTS = 2 * 3_600, 10
"""Their sum covers the slots for which pages and agents place orders and answer requests."""


def unsold_surplus_wh(
    home: Household,
    store: Store,
    calendar: SlotCalendar,
    slots: range,
    *,
    trades: Sequence[StoredTrade],
    now_s: int,
    offers: Sequence[StoredOffer] = (),
) -> dict[int, int]:
    """Return the expected export by slot start, less the home's private sales and open public `offers`."""
    net_wh = expected_net_wh(home, store, calendar, slots, now_s)
    export_wh = {start_s: -wh for start_s, wh in net_wh.items()}
    return surplus_after(export_wh, slots.step, trades=trades, offers=offers, now_s=now_s)


def surplus_after(
    export_wh: Mapping[int, float],
    slot_s: int,
    *,
    trades: Sequence[StoredTrade],
    offers: Sequence[StoredOffer],
    now_s: int,
) -> dict[int, int]:
    """Return what private sales and open public offers leave of an export, by slot start."""
    open_offers = [offer for offer in offers if offer.is_open(now_s)]
    surplus_wh = {}
    for start_s, expected_wh in export_wh.items():
        slot = range(start_s, start_s + slot_s)
        position = position_in(slot, trades=trades, offers=open_offers, at_peak_power=True)
        surplus_wh[start_s] = max(round(expected_wh) - position.selling_wh, 0)
    return surplus_wh


def unbought_demand_wh(
    home: Household,
    store: Store,
    calendar: SlotCalendar,
    slots: range,
    *,
    trades: Sequence[StoredTrade],
    now_s: int,
) -> dict[int, int]:
    """Return the expected import by slot start, less the home's private purchases."""
    demand_wh = {}
    for start_s, net_wh in expected_net_wh(home, store, calendar, slots, now_s).items():
        position = position_in(range(start_s, start_s + slots.step), trades=trades)
        demand_wh[start_s] = max(round(net_wh) - position.buying_wh, 0)
    return demand_wh


def coming_exposures(market_id: str, party_id: str, calendar: SlotCalendar, now_s: int) -> list[ExposureRef]:
    """Return the queries for what a home has promised in the auction's next slots.

    They never depend on a private trade's time, or else a gateway could link the home to that trade.
    """
    first_s = calendar.start_of(now_s) + calendar.slot_s
    slot_s = calendar.slot_s
    starts_s = range(first_s, first_s + AUCTION_AHEAD_S + AUCTION_AHEAD_SLOTS * slot_s, slot_s)
    return [ExposureRef(market_id=market_id, slot_start_s=each, party_id=party_id) for each in starts_s]


def expected_net_wh(
    home: Household, store: Store, calendar: SlotCalendar, slots: range, now_s: int
) -> dict[int, float]:
    """Return the expected import minus export by slot start, leaving out slots without a forecast.

    The agent's plan counts where it reaches. Elsewhere the forecast of load and generation counts, unless it
    lacks the devices that the agent steers: a battery may take all of the sun.
    """
    net_wh = dict[int, float]()
    forecast = expected_of(calendar, store, [home], calendar.day(now_s))
    if forecast.profile is not None and (not home.is_flexible or home.home in forecast.silent):
        load_kwh, sun_kwh = forecast.profile.at(slots)
        net_wh.update(zip(slots, (WH_PER_KWH * (load_kwh[0] - sun_kwh[0])).tolist(), strict=True))
    if (plan := store.plans(home.home).get(home.home)) is not None:
        net_wh.update((plan.from_s + place * slots.step, wh) for place, wh in enumerate(plan.net_wh))
    return {start_s: net_wh[start_s] for start_s in slots if start_s in net_wh}
