"""How a market's days are settled: with sharing or peer-to-peer, and at which prices."""

from collections.abc import Mapping
from datetime import date, timedelta
from itertools import pairwise

from msgspec.structs import replace

from chaincode.metering.records import GainCap, OpenPeriod, Period, is_peer_to_peer
from market.billing.bills.key import NO_SHARING, SharingKey
from market.service.duties.cap_switch import waits_for_partners
from market.service.market import Market
from market.storage.settings import TradingSettings
from wattloom.messages import Message, joined


def key_to_open(market: Market) -> SharingKey:
    """Return the key with which a day is opened."""
    return market.town.sharing_key() if market.settings.trading.kind == "sharing" else NO_SHARING


def with_community_price(market: Market, period: OpenPeriod) -> OpenPeriod:
    """Return the request to open a day with the community price switched on, if the settings allow.

    A market that only shares keeps its even split, and a key with a fixed price keeps that.
    """
    trading = market.settings.trading
    if trading.kind == "peer-to-peer":
        return period
    key = market.town.sharing_key().on(market.day(period.slot_start_s))
    is_wanted = trading.coordination != "none"
    has_price = key.inside_cents_per_kwh is not None or key.inside_percent is not None
    if period.sharing is None or not is_wanted or has_price:
        return period
    return replace(period, sharing=replace(period.sharing, community_price=True))


async def with_gain_cap(market: Market, period: OpenPeriod) -> OpenPeriod:
    """Return the request to open a day with a cap on gains, if the market's homes can trade."""
    if not market.town.mode.has_agents or await waits_for_partners(market, market.day(period.slot_start_s)):
        return period
    return replace(period, gain_cap=GainCap())


def with_stand_ins(market: Market, period: OpenPeriod) -> OpenPeriod:
    """Return the request to open a day on which neighbours stand in, if the settings allow."""
    trading = market.settings.trading
    if trading.kind != "peer-to-peer" or not trading.stand_ins:
        return period
    return replace(period, stand_ins=True, at_usual_price=True)


async def change_over(market: Market, day: date) -> list[Message]:
    """Return a note if a day that has just been opened is settled differently from the day before."""
    periods = {each: await market.period(each) for each in (day - timedelta(days=1), day)}
    return describe_days(market.settings.trading, periods)[1:]


def describe_days(trading: TradingSettings, periods: Mapping[date, Period | None]) -> list[Message]:
    """Return a sentence on how the first open day is settled, and one for each later change of mode."""
    days = [(day, _describe(trading, period)) for day, period in periods.items() if period is not None]
    changes = [
        Message("from %(day)s on %(terms)s", day=day, terms=after)
        for (_, before), (day, after) in pairwise(days)
        if after != before
    ]
    return [days[0][1], *changes] if days else []


def _describe(trading: TradingSettings, period: Period) -> Message:
    sharing = Message("neighbours share at the price of their sharing key")
    if period.has_community_price:
        sharing = Message("neighbours share at the community price")
    if is_peer_to_peer(period):
        sharing = Message("homes trade peer-to-peer, and pay their tariff for the rest")
    if period.stand_ins:
        sharing = joined([sharing, Message("neighbours stand in for missed trades")], "; ")
    if not period.by_meter:
        return Message("bills follow rules 1: a trade counts as energy even if it is not delivered")
    if trading.coordination == "none":
        return Message("bills follow the meter, and %(sharing)s", sharing=sharing)
    return Message("bills follow the meter: sessions only plan, and %(sharing)s", sharing=sharing)
