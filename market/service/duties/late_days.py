"""With `open_late`, open a missed day when its readings arrive, so that its energy is still shared."""

from datetime import date, timedelta

from msgspec.structs import asdict, replace

from chaincode.api.versions import PERIODS_OPENED_LATE
from chaincode.metering.records import Period, PeriodRef
from chaincode.metering.split_records import LateWindow, OpenLatePeriod
from market.billing.bills.key import BillingError, make_period
from market.billing.invoicing.months import months_later
from market.billing.invoicing.numbering import read_gap
from market.office.invoice_runs.months import first_closed_day
from market.office.invoice_runs.report import invoiced_through
from market.service.duties.members_rules import with_allowed_wait
from market.service.duties.settlement_mode import key_to_open, with_community_price, with_gain_cap
from market.service.market import Market
from market.tariffs.sealed import digest_of
from market.tariffs.tariff import TariffError
from market.town.ledger_rules import missing_vote
from market.town.modes import MONTHS
from market.town.on_demand import CORRECTABLE_DAYS, LEEWAY_DAYS
from market.town.proofs import sealed_tariff
from wattloom import DAY_S
from wattloom.logs import log


async def open_late(market: Market, day: date) -> Period | None:
    """Open a past day if the settings allow it; None if it must stay closed, such as with spot prices."""
    town, settings = market.town, market.settings
    if not await _may_be_late(market, day) or day < first_closed_day(town):
        return None
    if vote := missing_vote((await market.utility.describe()).rules_version):
        log.warning("a day cannot be opened late", day=str(day), reason=str(vote))
        return None
    try:
        if read_gap(town.invoices).is_void(day):
            return None
        tariff = town.tariff(before=day + timedelta(days=1))
        if tariff.follows_spot(day):
            return None
        period = make_period(
            tariff,
            await key_to_open(market, day),
            first=day,
            days=1,
            slot_s=settings.slot_s,
            organisation=settings.organisation,
        )
    except (TariffError, BillingError) as error:
        log.warning("a day cannot be opened late", day=str(day), reason=str(error))
        return None
    period = replace(period, tariff_digest=digest_of(sealed_tariff(town, day, None)))
    period = await with_allowed_wait(market.utility, period)
    late = OpenLatePeriod(**asdict(with_gain_cap(market, with_community_price(market, period))))
    # Invoices follow at once, and can pay out only what the ledger has already transferred.
    if town.mode.bills_days_on_request:
        late = replace(late, wait_s=1, window_s=(CORRECTABLE_DAYS + LEEWAY_DAYS) * DAY_S)
    await market.utility.submit("metering:open_late_period", late)
    return await market.period(day, to_bill=True)


async def closes_s(market: Market, period: Period) -> int:
    """Return the deadline for correcting a day's bills, which is later for a day that was opened late."""
    if not await _may_be_late(market, market.day(period.slot_start_s)):
        return period.closes_s
    ref = PeriodRef(organisation=period.organisation, slot_start_s=period.slot_start_s)
    return (await market.utility.evaluate("metering:read_window", ref, LateWindow)).closes_s


async def _may_be_late(market: Market, day: date) -> bool:
    """Tell whether settings and rules allow opening a day late, and an invoice run would still cover it."""
    if not market.settings.day.open_late:
        return False
    if (await market.utility.describe()).rules_version < PERIODS_OPENED_LATE:
        return False
    # In this mode, invoice runs check every month that is billed again.
    if market.town.mode.bills_days_on_request:
        return True
    today = market.day(int(market.clock.seconds()))
    through = invoiced_through(market.town, market.records)
    return through is None or day >= min(months_later(through, 1), months_later(today, -MONTHS))
