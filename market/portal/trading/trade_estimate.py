"""Estimate a home's surplus, its demand and a fair price for a private trade at a given time."""

from collections.abc import Mapping, Sequence
from typing import TypeVar

from market.agents.forecast.sharing_prices import SharingEstimate
from market.agents.private.facts import CENT_NANO_PER_WH
from market.agents.private.surplus import unbought_demand_wh, unsold_surplus_wh
from market.portal.trading.desk_figures import (
    DeliveryOutlook,
    DeskSite,
    PurchaseBeyondDemand,
    SaleBeyondSurplus,
)

T = TypeVar("T")


def beyond_surplus(
    site: DeskSite, trade_id: str, energy_wh: int, delivery: range
) -> SaleBeyondSurplus | None:
    """Compare a sale with the home's expected surplus; return None if that covers it, or is unknown."""
    slots = delivery[:: site.calendar.slot_s]
    surplus_wh = _in_each_slot(spare_wh(site, slots, without=trade_id), slots)
    uncovered_wh = _excess_wh(energy_wh, surplus_wh)
    return SaleBeyondSurplus(surplus_wh=sum(surplus_wh), uncovered_wh=uncovered_wh) if uncovered_wh else None


def beyond_demand(
    site: DeskSite, trade_id: str, energy_wh: int, delivery: range
) -> PurchaseBeyondDemand | None:
    """Compare a purchase with the home's expected demand; return None if that uses it up, or is unknown."""
    slots = delivery[:: site.calendar.slot_s]
    demand_wh = _in_each_slot(needed_wh(site, slots, without=trade_id), slots)
    unused_wh = _excess_wh(energy_wh, demand_wh)
    return PurchaseBeyondDemand(demand_wh=sum(demand_wh), unused_wh=unused_wh) if unused_wh else None


def sharing_during(site: DeskSite, delivery: range) -> SharingEstimate | None:
    """Return what sharing would probably pay and cost during a delivery; None if a slot has no estimate."""
    slots = delivery[:: site.calendar.slot_s]
    return _mean_sharing(site.sharing(slots), slots)


def delivery_outlooks(site: DeskSite, starts_s: Sequence[int], duration_s: int) -> list[DeliveryOutlook]:
    """Return the outlook of a delivery from each start."""
    if not starts_s:
        return []
    whole = range(starts_s[0], starts_s[-1] + duration_s, site.calendar.slot_s)
    surplus_by_slot = spare_wh(site, whole)
    sharing_by_slot = site.sharing(whole)
    outlooks = []
    for start_s in starts_s:
        slots = range(start_s, start_s + duration_s, whole.step)
        surplus_wh = _in_each_slot(surplus_by_slot, slots)
        sharing = _mean_sharing(sharing_by_slot, slots)
        outlooks.append(
            DeliveryOutlook(
                from_s=start_s,
                until_s=slots.stop,
                surplus_wh=sum(surplus_wh) if surplus_wh else None,
                suggested_nano_per_wh=None if sharing is None else fair_price(sharing),
                sharing=sharing,
            )
        )
    return outlooks


def needed_wh(site: DeskSite, slots: range, *, without: str = "") -> dict[int, int]:
    """Return the expected import by slot, less all that the home has bought or asked for.

    The private trade `without` does not count.
    """
    others = [each for each in site.desk.trades() if each.trade_id != without]
    demand_wh = unbought_demand_wh(
        site.household, site.store, site.calendar, slots, trades=others, now_s=site.now_s
    )
    buying_wh = {start_s: exposure.buying_wh for start_s, exposure in site.exposures().items()}
    return {start_s: max(wh - buying_wh.get(start_s, 0), 0) for start_s, wh in demand_wh.items()}


def spare_wh(site: DeskSite, slots: range, *, without: str = "") -> dict[int, int]:
    """Return the expected export by slot, less all that the home has sold or offered; every form shows this.

    The private trade `without` does not count, nor does the public offer from which it takes its energy.
    """
    trades = site.desk.trades()
    own_keys = {each.key for each in trades if each.trade_id == without}
    surplus_wh = unsold_surplus_wh(
        site.household,
        site.store,
        site.calendar,
        slots,
        trades=[each for each in trades if each.trade_id != without],
        offers=[each for each in site.desk.public_offers() if each.key not in own_keys],
        now_s=site.now_s,
    )
    selling_wh = {start_s: exposure.selling_wh for start_s, exposure in site.exposures().items()}
    return {start_s: max(wh - selling_wh.get(start_s, 0), 0) for start_s, wh in surplus_wh.items()}


def _excess_wh(energy_wh: int, expected_wh: Sequence[int]) -> int:
    """Return the part of a trade that exceeds the energy expected in each of its slots.

    A trade counts evenly over its slots, so more in one slot does not make up for less in another.
    """
    return round(sum(max(energy_wh / len(expected_wh) - each, 0) for each in expected_wh))


def _mean_sharing(by_slot: Mapping[int, SharingEstimate], slots: range) -> SharingEstimate | None:
    estimates = _in_each_slot(by_slot, slots)
    return SharingEstimate.mean(estimates) if estimates else None


def fair_price(sharing: SharingEstimate) -> int | None:
    """Return the price at which both sides gain the same, if there is one that the form accepts."""
    middle = sharing.middle_price()
    return middle if middle is not None and middle >= CENT_NANO_PER_WH else None


def _in_each_slot(by_slot: Mapping[int, T], slots: range) -> list[T]:
    """Return the values of all slots, or an empty list if one is missing."""
    return [by_slot[each] for each in slots] if all(each in by_slot for each in slots) else []
