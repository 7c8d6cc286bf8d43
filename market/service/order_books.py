"""Check whether this market's homes can use another utility's order books.

Both markets need the same currency, slots, days and cap on gains, and the other utility's gate must not close
too early.
"""

from collections.abc import Iterator
from contextlib import contextmanager

from chaincode.accounts.currencies import Currencies
from chaincode.api import InvalidArgument, NotFound
from chaincode.api.errors import UnknownFunction
from chaincode.api.records import organisation_of
from chaincode.auction.messages import MarketRef, SlotRef
from chaincode.auction.records import Market, Tariff
from chaincode.metering.records import GainCap, Period, PeriodRef
from market.local_time import local_time
from market.storage.settings import MarketSettings
from network.client import AsyncClient, Client, Refused, whole
from wattloom.messages import Message, Text


def find_misfit(client: Client, settings: MarketSettings, at_s: int) -> Text:
    """Return why homes cannot place orders for a time, with the remedy, or "" if they can.

    Raises `ClientError` if the ledger does not answer.
    """
    if settings.market_id == settings.organisation:
        return ""
    market = tariff = None
    with _if_found():
        market = client.evaluate("auction:read_market", MarketRef(market_id=settings.market_id), Market)
        asked = SlotRef(market_id=settings.market_id, slot_start_s=at_s)
        tariff = client.evaluate("auction:read_tariff", asked, Tariff)
    has_cap: dict[str, bool] = {}
    for ref in _days(settings, market, at_s):
        with _if_found():
            client.evaluate("metering:read_period", ref, Period)
            has_cap[ref.organisation] = False
            client.evaluate("metering:read_gain_cap", ref, whole(GainCap))
            has_cap[ref.organisation] = True
    currencies = Currencies()
    with _if_found():
        currencies = client.evaluate("accounts:read_currencies", None, Currencies)
    return (
        _currency_misfit(settings, market, currencies)
        or _misfit(settings, market, tariff, at_s)
        or _cap_misfit(has_cap)
    )


async def ask_misfit(client: AsyncClient, settings: MarketSettings, at_s: int) -> Text:
    """Do the same as `find_misfit`, with an asynchronous client."""
    if settings.market_id == settings.organisation:
        return ""
    market = tariff = None
    with _if_found():
        market = await client.evaluate("auction:read_market", MarketRef(market_id=settings.market_id), Market)
        asked = SlotRef(market_id=settings.market_id, slot_start_s=at_s)
        tariff = await client.evaluate("auction:read_tariff", asked, Tariff)
    has_cap: dict[str, bool] = {}
    for ref in _days(settings, market, at_s):
        with _if_found():
            await client.evaluate("metering:read_period", ref, Period)
            has_cap[ref.organisation] = False
            await client.evaluate("metering:read_gain_cap", ref, whole(GainCap))
            has_cap[ref.organisation] = True
    currencies = Currencies()
    with _if_found():
        currencies = await client.evaluate("accounts:read_currencies", None, Currencies)
    return (
        _currency_misfit(settings, market, currencies)
        or _misfit(settings, market, tariff, at_s)
        or _cap_misfit(has_cap)
    )


def read_book(client: Client, market_id: str) -> Market | None:
    """Return a utility's order books, if the ledger has them."""
    with _if_found():
        return client.evaluate("auction:read_market", MarketRef(market_id=market_id), Market)
    return None  # type: ignore[unreachable]  # `_if_found` ends a refusal


def _days(settings: MarketSettings, market: Market | None, at_s: int) -> list[PeriodRef]:
    """Return references to both utilities' periods for the day that contains `at_s`."""
    start_s = settings.slots_of(settings.calendar.day(at_s)).start
    names = () if market is None else (settings.organisation, organisation_of(market.utility))
    return [PeriodRef(organisation=name, slot_start_s=start_s) for name in names]


def _currency_misfit(settings: MarketSettings, market: Market | None, currencies: Currencies) -> Text:
    host = organisation_of(market.utility) if market else settings.organisation
    if not currencies.differ([settings.organisation, host]):
        return ""
    return Message(
        "the order books of %(market)s are in %(theirs)s, and this market bills in %(ours)s; remove "
        "trading.market",
        market=settings.market_id,
        theirs=currencies.by_organisation[host],
        ours=currencies.by_organisation[settings.organisation],
    )


def _cap_misfit(has_cap: dict[str, bool]) -> Text:
    if len(set(has_cap.values())) < 2:
        return ""
    without, capping = sorted(has_cap, key=has_cap.__getitem__)
    return Message(
        "only %(capping)s caps gains on that day; %(without)s must upgrade its market, and the members must "
        "vote for the newest rules",
        capping=capping,
        without=without,
    )


@contextmanager
def _if_found() -> Iterator[None]:
    try:
        yield
    except Refused as refusal:
        # Also ignore a market name that is invalid, and rules that do not have caps yet.
        if refusal.code not in (NotFound.code, InvalidArgument.code, UnknownFunction.code):
            raise


def _misfit(settings: MarketSettings, market: Market | None, tariff: Tariff | None, at_s: int) -> Text:
    """Return why our settings do not fit the order books, or ""; the time zone check needs a tariff."""
    name = settings.market_id
    day = settings.slots_of(settings.calendar.day(at_s))
    if market is None:
        return Message(
            "the ledger has no order books of %(market)s; correct trading.market, or wait for its first "
            "start",
            market=name,
        )
    if market.slot_s != settings.slot_s:
        return Message(
            "the order books of %(market)s need slot_minutes = %(minutes)s",
            market=name,
            minutes=market.slot_s // 60,
        )
    if tariff is not None and (tariff.day_start_s, tariff.end_s) != (day.start, day.stop):
        begins, ends = (local_time(each, settings.zone) for each in (tariff.day_start_s, tariff.end_s))
        return Message(
            "a day of %(market)s runs from %(begins)s to %(ends)s here; both need the same time_zone",
            market=name,
            begins=f"{begins:%H:%M}",
            ends=f"{ends:%H:%M}",
        )
    minutes = -((market.closes_s(at_s) - at_s) // 60)
    if minutes > settings.trading.gate_closure_minutes:
        return Message(
            "the order books of %(market)s close earlier; set gate_closure_minutes = %(minutes)s",
            market=name,
            minutes=minutes,
        )
    return ""
