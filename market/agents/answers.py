"""How an agent answers its neighbours' requests for energy, whether it is hosted or runs at home.

An agent answers in the last slot before a request closes, when its forecast is best. It offers only surplus
that it expects and has not promised elsewhere, at a price above the whole range of what sharing may pay.
"""

from collections.abc import AsyncIterator
from typing import Final

from chaincode.api.context import Mandate
from chaincode.auction.messages import PageOfSlot, PlaceOffer, RequestSummary
from chaincode.auction.records import Exposure, RequestStatus
from market.agents.forecast.sharing_prices import STEP_NANO_PER_WH, SharingEstimate
from market.endpoint import LedgerClient
from network.client import list_all_async

SMALLEST_ORDER_WH: Final = 50
"""An agent places no smaller order or offer."""

AHEAD_SLOTS: Final = 10
"""Agents look at the requests of so many slots beyond the gate closure, which covers the portal's choices."""


def requested_slots(present_s: int, *, slot_s: int, gate_closure_s: int) -> range:
    """Return the slots whose requests an agent looks at during the slot that begins at `present_s`."""
    return range(present_s + slot_s, present_s + (AHEAD_SLOTS + 1) * slot_s + gate_closure_s, slot_s)


async def closing_requests(
    client: LedgerClient, market_id: str, slots: range, closing_s: range
) -> AsyncIterator[RequestSummary]:
    """Yield the open requests that close at a time in `closing_s`, and lie within one of the slots."""
    for start_s in slots:
        page = PageOfSlot(market_id=market_id, slot_start_s=start_s)
        async for asked in list_all_async(client, "auction:list_requests", page, RequestSummary):
            is_in_one_slot = asked.start_s + asked.duration_s <= start_s + slots.step
            if asked.status is RequestStatus.BIDDING and asked.until_s in closing_s and is_in_one_slot:
                yield asked


def asking_price(asked: RequestSummary, sharing: SharingEstimate) -> int | None:
    """Return the price halfway between the top of sharing's range and a request's higher limit, or None."""
    lowest = max(sharing.cautious().sell_nano_per_wh, asked.lowest_nano_per_wh)
    gain = (asked.highest_nano_per_wh - lowest) // 2 // STEP_NANO_PER_WH * STEP_NANO_PER_WH
    return lowest + gain if gain > 0 else None


def offer_for(
    asked: RequestSummary,
    price_nano_per_wh: int,
    *,
    wanted_wh: int,
    surplus_wh: float,
    promised: Exposure,
    mandate: Mandate | None,
    slot_s: int,
) -> PlaceOffer | None:
    """Return an offer within a home's surplus in the slot and its agent's mandate; None if none fits."""
    if mandate is None or mandate.lowest_nano_per_wh > asked.highest_nano_per_wh or promised.buying_wh:
        return None
    # A plan may already allow for the sales that are firm. Counting them twice errs on the safe side.
    left_wh = min(surplus_wh, mandate.limit_wh * slot_s / 3_600) - promised.selling_wh
    energy_wh = min(int(left_wh * asked.duration_s / slot_s), wanted_wh)
    if energy_wh < SMALLEST_ORDER_WH:
        return None
    return PlaceOffer(
        market_id=asked.market_id,
        slot_start_s=asked.slot_start_s,
        request_id=asked.request_id,
        energy_wh=energy_wh,
        price_nano_per_wh=max(price_nano_per_wh, mandate.lowest_nano_per_wh),
    )
