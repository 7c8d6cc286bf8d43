"""The day from which the markets of a network cap gains, if they have opened days without a cap so far.

Homes of two utilities can trade only on days that both or neither cap. Each market therefore derives the same
day from the ledger: the first that nobody could have opened before rules 9 came into force.
"""

from datetime import date, timedelta
from typing import Final

from chaincode.governance.messages import UpgradeView
from chaincode.metering.errors import Archived
from chaincode.metering.records import PeriodRef
from market.billing.bills.statement import read_gain_cap
from market.service.market import Market
from market.storage.agenda import AHEAD
from network.client import Refused

ALL_MARKETS_CAP: Final = 9
"""The rules whose vote tells the markets of a network that all of them are upgraded."""


async def waits_for_partners(market: Market, day: date) -> bool:
    """Tell whether a day must stay without a cap, so that homes can still trade with other utilities."""
    if not market.settings.ledger.gateways or not await _follows_day_without_cap(market, day):
        return False
    rules = (await market.utility.evaluate("governance:read_upgrade", None, UpgradeView)).next_block
    if rules.version < ALL_MARKETS_CAP:
        return True
    switched_on = await _day_of_block(market, max(rules.from_height, 1))  # the genesis has no block
    return switched_on is not None and day <= switched_on + timedelta(days=AHEAD)


async def _follows_day_without_cap(market: Market, day: date) -> bool:
    """Tell whether the last day that the market has opened before `day` has no cap."""
    first = min(market.town.tariffs.first_days(), default=day)
    try:
        while (day := day - timedelta(days=1)) >= first:
            if (period := await market.period(day)) is not None:
                ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
                return await read_gain_cap(market.utility, ref) is None
    except Refused as refusal:
        if refusal.code != Archived.code:
            raise
    return False


async def _day_of_block(market: Market, height: int) -> date | None:
    """Return the day on which a block was made, or None if it is so old that the node has pruned it."""
    if height > (await market.utility.describe()).height:
        return market.day(int(market.clock.seconds()))
    try:
        [block] = [each async for each in market.utility.blocks(height, to_height=height)]
    except Refused as refusal:
        if refusal.code != "HEIGHT_NOT_KEPT":
            raise
        return None
    return market.day(block.block_time_s)
