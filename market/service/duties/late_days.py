"""Open a missed day when its readings arrive, so that its energy is still shared."""

import asyncio
from contextlib import suppress
from datetime import date, timedelta
from typing import Final

from msgspec.structs import asdict, replace

from chaincode.api import InvalidArgument
from chaincode.api.versions import PERIODS_OPENED_LATE, UNBILLED_PERIODS_REOPEN
from chaincode.metering.records import Period, PeriodRef
from chaincode.metering.split_records import LateWindow, OpenLatePeriod, ReopenPeriod
from market.billing.bills.key import BillingError, make_period
from market.billing.invoicing.numbering import read_gap
from market.office.customers.lookup import admission_of
from market.office.documents.bill_proofs import sealed_tariff
from market.office.invoice_runs.missed_days import days_to_open_late, first_closed_day
from market.office.invoice_runs.tariff_entry import until_last_day
from market.pricing.exchange_prices import ExchangeQuery
from market.pricing.unmeant_prices import require_own_prices
from market.service.duties.members_rules import with_allowed_wait
from market.service.duties.settlement_mode import key_to_open, with_community_price, with_gain_cap
from market.service.duties.spot_prices import PricesAwaited
from market.service.ledger_rules import missing_vote
from market.service.market import Market
from market.storage.on_demand import CORRECTABLE_DAYS, LEEWAY_DAYS
from market.tariffs.sealed import digest_of
from market.tariffs.tariff import TariffError
from network.client import Refused
from wattloom import DAY_S
from wattloom.logs import log

SEARCHED_DAYS: Final = 400
"""Number of past days among which missed ones are looked for; the longest invoice period is a year."""


async def open_late(market: Market, day: date) -> Period | None:
    """Open a past day that has readings; return None if it stays closed.

    Raises `PricesAwaited` if the day cannot be opened yet, such as without its spot prices.
    """
    try:
        if not await _may_open(market, day):
            return None
        if vote := missing_vote((await market.utility.describe()).rules_version):
            raise PricesAwaited(vote)
        request = await _request_to_open(market, day)
    except (TariffError, BillingError) as error:
        raise PricesAwaited("the day cannot be opened yet: %(reason)s", reason=error) from error
    await market.utility.submit("metering:open_late_period", request)
    return await market.period(day, to_bill=True)


async def reopen(market: Market, period: Period) -> bool:
    """Open a day again that has closed without any bill; tell whether it can be billed now.

    Raises `PricesAwaited` as `open_late` does.
    """
    if market.town.mode.bills_days_on_request or market.records.is_billed(period.slot_start_s):
        return False
    if (await market.utility.describe()).rules_version < UNBILLED_PERIODS_REOPEN:
        return False
    try:
        if not await _may_open(market, market.day(period.slot_start_s)):
            return False
        await market.utility.submit("metering:reopen_period", ReopenPeriod(slot_start_s=period.slot_start_s))
    except (TariffError, BillingError) as error:
        raise PricesAwaited("the day cannot be opened yet: %(reason)s", reason=error) from error
    except Refused as refusal:
        if refusal.code != InvalidArgument.code:
            raise
        return False  # it is archived, or has bills that restored records lack
    return True


async def _may_open(market: Market, day: date) -> bool:
    town = market.town
    if not market.records.has_readings(market.slots_of(day).start) or not await _to_open(market, [day]):
        return False
    if read_gap(town.invoices).held_since_s is not None and town.mode.bills_automatically:
        raise PricesAwaited("an invoice that the restore has lost may have this day")
    return True


async def _request_to_open(market: Market, day: date) -> OpenLatePeriod:
    """Return a past day's terms, and store its spot prices. May raise `TariffError` or `BillingError`."""
    town, settings = market.town, market.settings
    stated = town.tariffs.of_day(day) or town.stated_tariff()
    if not town.tariffs.first_days():  # otherwise the day's tariff is fixed already
        require_own_prices(town, stated, day)
    admission = await asyncio.to_thread(admission_of, town, market.records, stated, day)
    town.tariffs.admit(admission, day)
    market.tariff = town.tariff()
    tariff = town.tariff(before=day + timedelta(days=1))
    if tariff.follows_spot(day) and town.spot_prices.read(day) is None:
        # The exchange has long published this day's prices, so they get no substitute.
        exchange = ExchangeQuery(town, [day], market.price_servers)
        town.spot_prices.finish(day, await asyncio.to_thread(exchange.of_day, day))
    period = make_period(
        tariff,
        key_to_open(market),
        first=day,
        days=1,
        slot_s=settings.slot_s,
        organisation=settings.organisation,
        own_feed_in_nano_per_wh=admission.own_feed_in_nano_per_wh,
    )
    period = replace(period, tariff_digest=digest_of(sealed_tariff(town, day, town.spot_prices)))
    period = await with_allowed_wait(market.utility, period)
    late = OpenLatePeriod(**asdict(await with_gain_cap(market, with_community_price(market, period))))
    # Invoices follow at once, and can pay out only what the ledger has already transferred.
    if town.mode.bills_days_on_request:
        late = replace(late, wait_s=1, window_s=(CORRECTABLE_DAYS + LEEWAY_DAYS) * DAY_S)
    return late


async def mark_missed_days_due(market: Market) -> None:
    """Mark the missed days for billing whose readings came while they could not be opened."""
    records = market.records
    today = market.day(int(market.clock.seconds()))
    missed = []
    try:
        searched = min((today - first_closed_day(market.town)).days, SEARCHED_DAYS)
        for day in (today - timedelta(days=back) for back in range(searched, 0, -1)):
            start_s = market.slots_of(day).start
            if not records.is_billed(start_s) and records.has_readings(start_s):
                with suppress(Refused):  # the day is archived
                    if await market.period(day) is None:
                        missed.append(day)
        for day in await _to_open(market, missed):
            records.make_due(market.slots_of(day).start)
    except (TariffError, BillingError) as error:  # the other days are billed all the same
        log.warning("missed days cannot be looked for", reason=str(error))


async def _to_open(market: Market, missed: list[date]) -> list[date]:
    today = market.day(int(market.clock.seconds()))
    return await asyncio.to_thread(days_to_open_late, market.town, until_last_day(market.town, missed), today)


async def closes_s(market: Market, period: Period) -> int:
    """Return the deadline for correcting a day's bills, which is later for a day that was opened late."""
    if (await market.utility.describe()).rules_version < PERIODS_OPENED_LATE:
        return period.closes_s
    ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
    return (await market.utility.evaluate("metering:read_window", ref, LateWindow)).closes_s
