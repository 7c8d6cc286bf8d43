"""Decide which private sales an organisation can include in its bills.

A sale that cannot be billed would either remove energy that nobody pays for from the buyer's bill, or make
the buyer pay twice.
"""

from collections.abc import Iterator, Sequence
from typing import Final

from chaincode.accounts.records import Issuer, PageOfOrganisations
from chaincode.api import NotFound
from chaincode.api.errors import UnknownFunction
from chaincode.governance.messages import Parameters
from chaincode.metering import keys
from chaincode.metering.records import MAX_SLOTS, PageOfPeriods, Period
from chaincode.registry.records import FormerHome, Home, HomeId
from market.holds.declarations import PrivateTrade
from market.holds.ledger import LedgerViews
from network.client import Refused, list_all_async
from wattloom import DAY_S

ASKED_S: Final = 90 * DAY_S
"""How long after delivery a trade can still be agreed on: about as long as bills can be corrected."""

FRESH_S: Final = 60
"""How long a node caches the periods that it has read from the ledger, s."""

LAST_PART: Final = 20
"""A sale is too late in the last 1/`LAST_PART` of a daily period's `correct_s`, because a market corrects
bills for only 57 of the 60 days.
"""

LONGEST_DAY_S: Final = 25 * 3_600
"""Maximum length of a daily period. Longer periods are billed with commands, which can correct them until
they close.
"""


def unbillable_times(periods: Sequence[Period], now_s: int) -> Iterator[range]:
    """Yield the time ranges that cannot be billed, in Unix seconds.

    These are the times before and between periods, and the periods that are closed or about to close. The
    time after the last period is not included, because a period may still be opened for it.
    """
    from_s = 0
    for period in periods:
        margin_s = period.correct_s // LAST_PART if period.end_s - period.slot_start_s <= LONGEST_DAY_S else 0
        if now_s < period.end_s + period.correct_s - margin_s:
            yield range(from_s, period.slot_start_s)
            from_s = period.end_s
    yield range(from_s, periods[-1].end_s if periods else 0)


class BillableSales:
    """Checks on the ledger whether a home's sale can be billed. Each method may raise `ClientError`."""

    def __init__(self, organisation: str, ledger: LedgerViews) -> None:
        self._organisation = organisation
        self._ledger = ledger
        self._times: list[range] = []
        self._read_s: int | None = None

    async def is_in_time(self, sale: PrivateTrade) -> bool:
        """Tell whether the organisation can still bill the whole delivery time of a sale."""
        now_s = int(self._ledger.clock.contracts_s())
        if self._read_s is None or abs(now_s - self._read_s) > FRESH_S:
            since = keys.period(self._organisation, max(now_s - ASKED_S - MAX_SLOTS * 3_600, 0))
            asked = PageOfPeriods(organisation=self._organisation, bookmark=since)
            listed = list_all_async(self._ledger.client, "metering:list_periods", asked, Period)
            periods = [each async for each in listed]
            self._times = list(filter(None, unbillable_times(periods, now_s)))
            self._read_s = now_s
        return not any(sale.starts_at_s < each.stop and sale.ends_at_s > each.start for each in self._times)

    async def may_owe_wh(self) -> int | None:
        """Return how much more energy the issuing limit lets the organisation owe; None if unlimited."""
        client = self._ledger.client
        rules = (await client.evaluate("governance:read_parameters", None, Parameters)).market
        if not rules.exchange_nano_per_wh:
            return None
        listed = list_all_async(client, "accounts:list_issuers", PageOfOrganisations(), Issuer)
        own = [each async for each in listed if each.organisation == self._organisation]
        return max(sum(each.limit_nano - each.liable_nano for each in own), 0) // rules.exchange_nano_per_wh

    async def has_seller(self, sale: PrivateTrade) -> bool:
        """Tell whether the selling home is registered, or was registered until delivery ended."""
        if not sale.party_id:  # the home has been erased
            return False
        named = HomeId(party_id=sale.party_id)
        client = self._ledger.client
        try:
            await client.evaluate("registry:read_home", named, Home)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
        else:
            return True
        try:
            former = await client.evaluate("registry:read_former_home", named, FormerHome)
        except Refused as refusal:
            if refusal.code not in (NotFound.code, UnknownFunction.code):
                raise
            return False
        return sale.ends_at_s <= former.until_s
