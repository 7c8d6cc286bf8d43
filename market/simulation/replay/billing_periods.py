"""The periods of a market in memory, as its ledger would have them after the day's session."""

from datetime import date

from msgspec import UNSET
from msgspec.structs import asdict, replace

from chaincode.api import Int64Array
from chaincode.metering.records import Period
from market.billing.bills.key import NO_SHARING, SharingKey, make_period
from market.local_time import Ints
from market.storage.settings import MarketSettings
from market.tariffs.tariff import Tariff


def planned_period(
    tariff: Tariff,
    settings: MarketSettings,
    day: date,
    plan_nano_per_wh: Ints,
    own_feed_in_nano_per_wh: int | None = None,
) -> Period:
    """Return a day's period with its session's prices; they are empty if no plan was found."""
    organisation = settings.organisation
    is_sharing = settings.trading.kind == "sharing"
    key = SharingKey() if is_sharing else NO_SHARING
    opened = make_period(
        tariff,
        key,
        first=day,
        days=1,
        slot_s=settings.slot_s,
        organisation=organisation,
        own_feed_in_nano_per_wh=own_feed_in_nano_per_wh,
    )
    terms = {name: value for name, value in asdict(opened).items() if name != "gain_cap"}
    period = replace(
        Period(organisation=organisation, utility=f"{organisation}.utility", **terms),
        by_meter=True,
        plan_nano_per_wh=Int64Array(plan_nano_per_wh.tolist()),
    )
    if is_sharing:
        return replace(period, sharing=opened.sharing and replace(opened.sharing, community_price=True))
    stand_ins = settings.trading.stand_ins or UNSET
    return replace(period, stand_ins=stand_ins, at_usual_price=stand_ins)
