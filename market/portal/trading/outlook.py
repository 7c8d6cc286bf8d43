"""Estimate a home's surplus and a fair price for a private trade at a given time."""

from collections.abc import Mapping, Sequence
from typing import TypeVar

from market.agents.forecast.history import expected_of
from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.facts import CENT_NANO_PER_WH
from market.agents.private.trade import most_sold_w
from market.portal.trading.desk_figures import DeliveryOutlook, DeskSite, SaleBeyondSurplus
from market.units import WH_PER_KWH

T = TypeVar("T")


def beyond_surplus(
    site: DeskSite, trade_id: str, energy_wh: int, delivery: range
) -> SaleBeyondSurplus | None:
    """Compare a sale with the home's expected surplus; return None if that covers it, or is unknown.

    A sale counts evenly over its slots, so one slot's surplus does not make up for another's lack.
    """
    slots = delivery[:: site.calendar.slot_s]
    surplus_wh = _in_each_slot(_unsold_surplus_wh(site, slots, without=trade_id), slots)
    uncovered_wh = round(sum(max(energy_wh / len(slots) - each, 0) for each in surplus_wh))
    return SaleBeyondSurplus(surplus_wh=sum(surplus_wh), uncovered_wh=uncovered_wh) if uncovered_wh else None


def sharing_during(site: DeskSite, delivery: range) -> SharingEstimate | None:
    """Return what sharing would probably pay and cost during a delivery; None if a slot has no estimate."""
    slots = delivery[:: site.calendar.slot_s]
    return _mean_sharing(site.sharing(slots), slots)


def delivery_outlooks(site: DeskSite, starts_s: Sequence[int], duration_s: int) -> list[DeliveryOutlook]:
    """Return the outlook of a delivery from each start."""
    if not starts_s:
        return []
    whole = range(starts_s[0], starts_s[-1] + duration_s, site.calendar.slot_s)
    surplus_by_slot, sharing_by_slot = _unsold_surplus_wh(site, whole), site.sharing(whole)
    outlooks = []
    for start_s in starts_s:
        slots = range(start_s, start_s + duration_s, whole.step)
        surplus_wh, sharing = _in_each_slot(surplus_by_slot, slots), _mean_sharing(sharing_by_slot, slots)
        outlooks.append(
            DeliveryOutlook(
                from_s=start_s,
                until_s=slots.stop,
                surplus_wh=sum(surplus_wh) if surplus_wh else None,
                suggested_nano_per_wh=None if sharing is None else _fair_price(sharing),
                sharing=sharing,
            )
        )
    return outlooks


def _unsold_surplus_wh(site: DeskSite, slots: range, *, without: str = "") -> dict[int, int]:
    """Return the expected export by slot, less the home's private sales other than the trade `without`."""
    others = [each for each in site.desk.trades() if each.trade_id != without and not each.is_closed]
    surplus_wh = {}
    for start_s, net_wh in _expected_net_wh(site, slots).items():
        sold_wh = most_sold_w(others, range(start_s, start_s + slots.step)) * slots.step / 3_600
        surplus_wh[start_s] = max(round(-net_wh - sold_wh), 0)
    return surplus_wh


def _expected_net_wh(site: DeskSite, slots: range) -> dict[int, float]:
    """Return the expected import minus export by slot start, leaving out slots without a forecast.

    The agent's plan counts where it reaches. Elsewhere the forecast of load and generation counts, unless it
    lacks the devices that the agent steers: a battery may take all of the sun.
    """
    home, net_wh = site.household, dict[int, float]()
    forecast = expected_of(site.calendar, site.store, [home], site.calendar.day(site.now_s))
    if forecast.profile is not None and (not home.is_flexible or home.home in forecast.silent):
        load_kwh, sun_kwh = forecast.profile.at(slots)
        net_wh.update(zip(slots, (WH_PER_KWH * (load_kwh[0] - sun_kwh[0])).tolist(), strict=True))
    if (plan := site.store.plans(home.home).get(home.home)) is not None:
        net_wh.update((plan.from_s + place * slots.step, wh) for place, wh in enumerate(plan.net_wh))
    return {start_s: net_wh[start_s] for start_s in slots if start_s in net_wh}


def _mean_sharing(by_slot: Mapping[int, SharingEstimate], slots: range) -> SharingEstimate | None:
    estimates = _in_each_slot(by_slot, slots)
    return SharingEstimate.mean(estimates) if estimates else None


def _fair_price(sharing: SharingEstimate) -> int | None:
    """Return the price at which both sides gain the same compared with sharing, if neither loses."""
    lowest, highest = sharing.sell_nano_per_wh, sharing.buy_nano_per_wh - sharing.fee_nano_per_wh
    middle = min(max(round((lowest + highest) // 2, -3), lowest), highest)
    return middle if lowest <= highest and middle >= CENT_NANO_PER_WH else None


def _in_each_slot(by_slot: Mapping[int, T], slots: range) -> list[T]:
    """Return the values of all slots, or an empty list if one is missing."""
    return [by_slot[each] for each in slots] if all(each in by_slot for each in slots) else []
