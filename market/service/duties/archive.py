"""Archive closed days: the service copies their rows into its records, and then lets the ledger drop them."""

import asyncio
from collections.abc import AsyncIterator, Container, Sequence
from datetime import date

from msgspec.structs import replace

from chaincode.api import Page
from chaincode.api.errors import UnknownFunction
from chaincode.api.state import MAX_PAGE
from chaincode.api.versions import ARCHIVES_SALTED
from chaincode.metering import keys
from chaincode.metering.archive import final_s
from chaincode.metering.archive_records import Archive, ArchivePeriod
from chaincode.metering.errors import Archived, NotYetFinal
from chaincode.metering.records import PageOfPeriods, Period, PeriodRef
from market.billing.bills.archive import COMMUNITY, PeriodCopy, copy_period
from market.endpoint import LedgerClient
from market.service.market import Market, submit_once
from market.storage.agenda import INCOMPLETE, DutyResult
from market.storage.folder import Town
from market.storage.records import Records
from network.client import Refused, list_all_async, whole
from wattloom.messages import Message

PERIODS_PAGE = 50


async def list_archives(client: LedgerClient, organisation: str) -> list[Archive] | None:
    """Return the ledger's entries for an organisation's archived periods; None under rules 1."""
    asked = PageOfPeriods(organisation=organisation, limit=MAX_PAGE)
    try:
        return [
            each async for each in list_all_async(client, "metering:list_archives", asked, whole(Archive))
        ]
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:
            raise
        return None


async def archive_days(market: Market) -> list[DutyResult]:
    """Archive the days that are final; return a result for each that fails."""
    organisation = market.settings.organisation
    failures = list[DutyResult]()
    if (archives := await list_archives(market.utility, organisation)) is None:
        return failures
    await copy_again(market.town, market.records, market.utility)  # records may be restored by hand
    now_s = market.clock.seconds()
    async for period in unarchived_periods(market.utility, organisation, archives):
        start_s = period.slot_start_s
        is_own = period.utility == market.town.party("utility")
        if is_own and period.by_meter and final_s(period) < now_s:
            try:
                await _archive_day(market, start_s)
            except Refused as refusal:
                if refusal.code != NotYetFinal.code:  # else the ledger's time lags; tomorrow will do
                    failures.append(
                        DutyResult(
                            Message(
                                "%(day)s is not archived: %(reason)s", day=market.day(start_s), reason=refusal
                            ),
                            INCOMPLETE,
                        )
                    )
    return failures


async def _archive_day(market: Market, start_s: int) -> None:
    """Store a day's copy and then state its root, so that a crash between the two loses nothing."""
    copy = await _copy_day(market.town, market.utility, start_s)
    request = ArchivePeriod(slot_start_s=start_s, root=copy.root)
    if (await market.utility.describe()).rules_version >= ARCHIVES_SALTED:
        copy = copy.salted()
        request = replace(request, root=copy.root, secret=request.root)
    await _keep_copy(market.town, market.records, start_s, copy)
    await submit_once(market.utility, "metering:archive_period", request)


async def unarchived_periods(
    client: LedgerClient, organisation: str, archives: Sequence[Archive]
) -> AsyncIterator[Period]:
    """Yield the periods without an archive. Consecutive archived days are skipped, however many they are."""
    ends_s = {archive.slot_start_s: archive.end_s for archive in archives}
    asked = PageOfPeriods(organisation=organisation, limit=PERIODS_PAGE)
    while True:
        page = await client.evaluate("metering:list_periods", asked, whole(Page[Period]))
        for period in page.items:
            if period.slot_start_s not in ends_s:
                yield period
        if not page.bookmark:
            return
        last_s, end_s = page.items[-1].slot_start_s, page.items[-1].end_s
        while end_s in ends_s:
            last_s, end_s = end_s, ends_s[end_s]
        asked = replace(asked, bookmark=keys.period(organisation, last_s))


async def copy_again(town: Town, records: Records, utility: LedgerClient) -> list[date]:
    """Copy archived days missing from the records, as after a restore; return those that cannot be copied."""
    copied = records.archived_roots()
    lost = []
    for archive in await list_archives(utility, town.settings.organisation) or ():
        if copied.get(archive.slot_start_s) != archive.root:
            try:
                copy = await _copy_day(town, utility, archive.slot_start_s)
                if copy.root != archive.root:
                    copy = copy.salted()
                await _keep_copy(town, records, archive.slot_start_s, copy)
            except Refused as refusal:
                if refusal.code != Archived.code:
                    raise
                lost.append(town.settings.calendar.day(archive.slot_start_s))
    return lost


async def _copy_day(town: Town, utility: LedgerClient, start_s: int) -> PeriodCopy:
    ref = PeriodRef(organisation=town.settings.organisation, slot_start_s=start_s)
    return await copy_period(utility, ref)


async def _keep_copy(town: Town, records: Records, start_s: int, copy: PeriodCopy) -> None:
    """Store a day's copy in the records, without the rows of erased homes."""
    known = {each.home for each in records.households()}
    kept = {home: own for home, own in copy.leaves.items() if not _is_erased(town, home, known)}
    await asyncio.to_thread(records.put_archived, start_s, copy._replace(leaves=kept))


def _is_erased(town: Town, home: str, known: Container[str]) -> bool:
    """Tell whether a home is erased: only the empty key folder that reserves its name is left."""
    folder = town.keys / home
    return home != COMMUNITY and home not in known and folder.is_dir() and not any(folder.iterdir())
