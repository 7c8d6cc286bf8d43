"""Closed days: the service copies their rows into its records, and then lets the ledger drop them."""

import asyncio
from collections.abc import Container

from chaincode.api.errors import UnknownFunction
from chaincode.api.state import MAX_PAGE
from chaincode.metering.archive import final_s
from chaincode.metering.archive_records import Archive, ArchivePeriod
from chaincode.metering.errors import NotYetFinal
from chaincode.metering.records import PageOfPeriods, Period, PeriodRef
from market.billing.archive import COMMUNITY, copy_period
from market.endpoint import LedgerClient
from market.service.agenda import Incomplete
from market.service.market import Market, submit_once
from market.service.town import Town
from network.client import Refused, list_all_async

PERIODS_PAGE = 50


async def list_archives(client: LedgerClient, organisation: str) -> list[Archive] | None:
    """Return what the ledger keeps of an organisation's archived periods; None under rules 1."""
    asked = PageOfPeriods(organisation=organisation, limit=MAX_PAGE)
    try:
        return [each async for each in list_all_async(client, "metering:list_archives", asked, Archive)]
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return None


async def archive_days(market: Market) -> list[str]:
    """Archive the days that nothing can change, and copy again what a restore has lost; note failures."""
    organisation, notes = market.settings.organisation, list[str]()
    if (archives := await list_archives(market.utility, organisation)) is None:
        return notes
    stated, copied = {each.slot_start_s: each.root for each in archives}, market.records.archived_roots()
    asked = PageOfPeriods(organisation=organisation, limit=PERIODS_PAGE)
    async for period in list_all_async(market.utility, "metering:list_periods", asked, Period):
        start_s = period.slot_start_s
        if period.end_s > market.clock.seconds():
            break
        is_own = period.by_meter and period.utility == market.town.party("utility")
        is_done = start_s in stated and stated[start_s] == copied.get(start_s)
        if is_own and not is_done and final_s(period) < market.clock.seconds():
            try:
                await _archive(market, PeriodRef(organisation=organisation, slot_start_s=start_s))
            except Refused as refusal:
                if refusal.code != NotYetFinal.code:  # else the ledger's time lags; tomorrow will do
                    notes.append(Incomplete(f"{market.day(start_s)} is not archived: {refusal}"))
    return notes


async def _archive(market: Market, ref: PeriodRef) -> None:
    """Keep a copy, and state its root; in this order, so that a stop between the two loses nothing."""
    copy, known = await copy_period(market.utility, ref), {each.home for each in market.records.households()}
    kept = {home: own for home, own in copy.leaves.items() if not _is_erased(market.town, home, known)}
    await asyncio.to_thread(market.records.put_archived, ref.slot_start_s, copy._replace(leaves=kept))
    request = ArchivePeriod(slot_start_s=ref.slot_start_s, root=copy.root)
    await submit_once(market.utility, "metering:archive_period", request)


def _is_erased(town: Town, home: str, known: Container[str]) -> bool:
    """Tell whether all that is left of a home is the empty folder that keeps its name taken."""
    folder = town.keys / home
    return home != COMMUNITY and home not in known and folder.is_dir() and not any(folder.iterdir())
