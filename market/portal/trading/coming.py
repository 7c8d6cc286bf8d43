"""What a home has promised in the next slots, read with one query."""

from dataclasses import replace

from chaincode.api import Page
from chaincode.auction.messages import ComingRef, ComingSlot, ExposureRef
from chaincode.auction.records import Exposure
from market.agents.private.surplus import AUCTION_AHEAD_S, AUCTION_AHEAD_SLOTS
from market.portal.context import Portal
from market.portal.trading.desk_figures import DeskSite
from network.client import Client


def coming_slots(portal: Portal, client: Client, party_id: str) -> dict[int, ComingSlot]:
    """Return the slots from the present one on by their start.

    The query never depends on the time of a private trade, which it would reveal to the gateway.
    """
    settings = portal.town.settings
    asked = ComingRef(
        market_id=settings.market_id,
        slot_start_s=settings.calendar.start_of(int(portal.now_s())),
        slots=1 + AUCTION_AHEAD_S // settings.slot_s + AUCTION_AHEAD_SLOTS,
        party_id=party_id,
    )
    page = client.evaluate("auction:list_coming", asked, Page[ComingSlot])
    return {slot.slot_start_s: slot for slot in page.items}


def exposures_of(
    portal: Portal, client: Client, party_id: str, asked: list[ExposureRef]
) -> dict[int, Exposure]:
    """Return a home's exposures by slot start, at least those asked for. May raise `ClientError`."""
    exposures = {start_s: slot.exposure for start_s, slot in coming_slots(portal, client, party_id).items()}
    for ref in asked:
        if ref.slot_start_s not in exposures:
            exposures[ref.slot_start_s] = client.evaluate("auction:read_exposure", ref, Exposure)
    return exposures


def with_exposures(site: DeskSite, portal: Portal, client: Client, start_s: int) -> DeskSite:
    """Return a site that knows the home's exposure in a slot of the auction. May raise `ClientError`."""
    party_id = portal.town.party(site.household.home)
    asked = ExposureRef(market_id=portal.town.settings.market_id, slot_start_s=start_s, party_id=party_id)
    exposures = exposures_of(portal, client, party_id, [asked])
    return replace(site, exposures=lambda: exposures)
