"""The morning's steps in a joint community: offer each complete day's rest, and bill matched days again."""

from collections.abc import Collection, Sequence
from datetime import date, timedelta
from typing import Final

from chaincode.api import NotFound
from chaincode.api.errors import UnknownFunction
from chaincode.metering.joint_records import Charter, Community, PageOfCharters, SignedCharter
from chaincode.metering.matching import OFFER_WITHIN_S
from chaincode.metering.records import PeriodRef, is_peer_to_peer
from market.billing.bills.statement import read_match
from market.office.partners.charters import CharterError, require_same_units
from market.service.duties.bills import bills_on_ledger, name_some
from market.service.market import Market, submit_once
from market.storage.agenda import INCOMPLETE, DutyResult
from market.storage.meter_periods import LATE_DAYS
from network.client import Refused, list_all_async
from wattloom import DAY_S
from wattloom.messages import Message

RECENT_DAYS: Final = OFFER_WITHIN_S // DAY_S + 2
"""Number of days that a morning looks at: those that can still be offered, and the one before."""


async def mark_matched_days_due(market: Market, yesterday: date) -> None:
    """Mark the days for billing whose bills lack the energy that was matched with other utilities."""
    for day in await _days_under_charters(market, yesterday, LATE_DAYS):
        ref = _period_of(market, day)
        if (match := await read_match(market.utility, ref)) is not None and match.changes_bills:
            market.records.make_due(ref.slot_start_s)


async def offer_complete_days(market: Market, yesterday: date) -> list[DutyResult]:
    """Offer the rest of each recent day on which all homes are billed; say why other days are not offered."""
    results = []
    oldest = yesterday - timedelta(days=RECENT_DAYS - 1)
    for day in await _days_under_charters(market, yesterday, RECENT_DAYS):
        ref = _period_of(market, day)
        if await read_match(market.utility, ref) is not None:
            continue
        if (community := await _read_community(market, ref)) is None:
            continue
        if (period := await market.period(day)) is not None and is_peer_to_peer(period):
            continue  # its charter only joins the sessions
        if not (homes := {each.home for each in market.records.households() if each.takes_part(day)}):
            continue
        if market.clock.seconds() <= market.slots_of(day).stop + OFFER_WITHIN_S:
            results.append(await _offer(market, day, homes, community.charter))
        elif day == oldest:  # so that the journal says it once
            note = Message(
                "%(day)s: not shared with other utilities, because its bills were not complete in time",
                day=day,
            )
            results.append(DutyResult(note, INCOMPLETE))
    return results


async def _offer(market: Market, day: date, homes: Collection[str], charter: Charter) -> DutyResult:
    bills = await bills_on_ledger(market, day)
    # A rest that lacks a home would be corrected at this utility's expense, so it is better not offered.
    if unbilled := sorted(home for home in homes if market.town.party(home) not in bills):
        if not bills:
            return DutyResult(Message("%(day)s: sharing with other utilities waits for the bills", day=day))
        return DutyResult(
            Message(
                "%(day)s: sharing with other utilities waits for the bills of %(homes)s",
                day=day,
                homes=name_some(unbilled),
            )
        )
    try:
        require_same_units(market.town, charter)  # the market may have changed since it signed
        await submit_once(market.utility, "metering:offer_rest", _period_of(market, day))
    except (CharterError, Refused) as refusal:
        return DutyResult(
            Message("%(day)s: not shared with other utilities: %(reason)s", day=day, reason=refusal),
            INCOMPLETE,
        )
    return DutyResult()


def _period_of(market: Market, day: date) -> PeriodRef:
    return PeriodRef(organisation=market.settings.organisation, slot_start_s=market.slots_of(day).start)


async def _read_community(market: Market, ref: PeriodRef) -> Community | None:
    try:
        return await market.utility.evaluate("metering:read_community", ref, Community)
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None


async def _days_under_charters(market: Market, last: date, most: int) -> Sequence[date]:
    """Return up to `most` days until `last` that are not before the utility's first charter, in order."""
    if not market.settings.ledger.gateways:
        return []
    try:
        starts_s = [
            each.charter.start_s
            async for each in list_all_async(
                market.utility, "metering:list_charters", PageOfCharters(), SignedCharter
            )
            if each.is_founded and market.settings.organisation in each.signed
        ]
    except Refused as refusal:
        if refusal.code != UnknownFunction.code:  # else the ledger has earlier rules
            raise
        return []
    days = (last - timedelta(days=back) for back in reversed(range(most)))
    return [day for day in days if starts_s and market.slots_of(day).start >= min(starts_s)]
