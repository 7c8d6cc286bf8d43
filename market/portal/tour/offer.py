"""The terms with which a demo fills in the offer to its simulated neighbour.

A private sale is paid only as far as the buyer draws the energy. Real neighbours talk about that beforehand,
but a visitor cannot, so the demo looks into the simulated neighbour's plan.
"""

from collections.abc import Mapping, Sequence
from typing import Final

from flask import g, request

from market.agents.private.surplus import unbought_demand_wh
from market.portal.context import Portal
from market.portal.formats import as_cents
from market.portal.trading.desk_figures import DeskSite, the_site
from market.portal.trading.desk_wording import decimals
from market.portal.trading.trade_estimate import fair_price, sharing_during, spare_wh
from market.service.private_trading import desk_of
from market.units import WH_PER_KWH

HOUR_S: Final = 3_600
LEAD_S: Final = 2 * HOUR_S
"""The time until delivery. At the usual speed, it leaves the visitor and the agents two minutes."""

SURE_SHARE: Final = 0.5
"""Forecasts err, so only this part of the expected energy is offered."""

ENOUGH_WH: Final = 500
"""The first hour that allows a sale of this size is preferred to a later one that allows more."""


def prefill_offer(portals: Sequence[Portal], code: str) -> None:
    """Fill in the form if the request is for a sale to the neighbour with a code, and names no terms."""
    is_sale = request.args.get("side") == "sell" and request.args.get("code") == code
    has_terms = request.args.keys() - {"side", "code", "neighbour"}
    if request.endpoint == "desk.new" and is_sale and not has_terms:
        g.prefilled = _terms(the_site(), portals, code)


def _terms(site: DeskSite, portals: Sequence[Portal], code: str) -> dict[str, str]:
    """Return the form's fields for a sale to the home with a code; nothing if no time suits both homes."""
    starts_s = [start_s for start_s in site.starts() if start_s >= site.now_s + LEAD_S]
    if not starts_s:
        return {}
    slots = range(starts_s[0], starts_s[-1] + 1, site.calendar.slot_s)
    surplus_wh = spare_wh(site, slots)
    demand_wh = _demand_wh(portals, code, slots, site.now_s)
    matched_wh = {start_s: min(wh, demand_wh.get(start_s, 0)) for start_s, wh in surplus_wh.items()}
    for duration_s in (HOUR_S, slots.step):
        for start_s, energy_wh in _sales(matched_wh, duration_s, slots.step):
            sharing = sharing_during(site, range(start_s, start_s + duration_s))
            if price_nano_per_wh := sharing and fair_price(sharing):
                return {
                    "start": str(start_s),
                    "minutes": str(duration_s // 60),
                    "energy_kwh": decimals(energy_wh / WH_PER_KWH),
                    "price_ct": as_cents(price_nano_per_wh),
                }
    return {}


def _sales(matched_wh: Mapping[int, int], duration_s: int, slot_s: int) -> list[tuple[int, int]]:
    """Return the start and energy of each possible sale, the best first."""
    sales = []
    for start_s in matched_wh:
        slots = range(start_s, start_s + duration_s, slot_s)
        # A trade counts evenly over its slots, so the weakest one limits it.
        weakest_wh = min(matched_wh.get(at_s, 0) for at_s in slots)
        if energy_wh := round(int(SURE_SHARE * weakest_wh * len(slots)), -1):
            sales.append((start_s, energy_wh))
    return sorted(sales, key=lambda sale: (-min(sale[1], ENOUGH_WH), sale[0]))


def _demand_wh(portals: Sequence[Portal], code: str, slots: range, now_s: int) -> dict[int, int]:
    """Return the expected import, by slot start, of the simulated home that has a code."""
    for portal in portals:
        calendar = portal.town.settings.calendar
        for home in portal.records.households() if portal.town.is_simulated else []:
            desk = desk_of(portal.town, home.home)
            if desk.code() == code:
                return unbought_demand_wh(
                    home, portal.records, calendar, slots, trades=desk.trades(), now_s=now_s
                )
    return {}
