"""Compare a billed day's cost with no community and with sharing alone, and store the community's totals."""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import date

import numpy as np
from msgspec.structs import replace

from chaincode.metering.billing import NO_TRADE, HomeEnergy, sums_of
from chaincode.metering.joint_sharing import rebates_nano
from chaincode.metering.prices import prices_of
from chaincode.metering.records import Period, PeriodRef, Rule, Trades, is_peer_to_peer
from chaincode.metering.sharing import NANO_KWH_PER_WH
from chaincode.metering.stand_ins import BUYERS, SELLERS
from market.agents.balance_worth import balance_nano
from market.agents.bounds import steerable
from market.agents.control.balance_history import DayFlow
from market.agents.saving import day_alone, days_of
from market.billing.bills.billed import read_traded
from market.billing.bills.statement import Statement, read_match
from market.homes.checks import FloatArray
from market.households.consent import Purpose
from market.households.household import Household
from market.households.readings import Source
from market.local_time import Ints
from market.service.market import Market
from market.storage.records.community_days import CommunityDay, CommunityTrades


def is_coordinated(market: Market, home: Household, day: date) -> bool:
    """Tell whether the community may have changed what a hosted home's devices did on a day."""
    plans_together = market.settings.trading.coordination != "none"
    return home.is_hosted and (
        home.allows(Purpose.BALANCE) or (home.trades_on(day) and (plans_together or home.agent_orders))
    )


async def keep_community_day(
    market: Market,
    period: Period,
    homes: Sequence[Household],
    statements: Sequence[Statement],
    billed_nano: int,
) -> None:
    """Compute and store the community's totals for a day whose bills add up to `billed_nano`.

    A day under rules 1 has none, because its bills lack the fee on trades. Homes that stay outside the
    market do not count.
    """
    statements = [each for each in statements if not each.outside]
    if not period.by_meter or not statements:
        return
    traded = await read_traded(market.utility, statements[0].period, period.slots)
    paid_nano = billed_nano + sum(sum(each.private_nano or ()) for each in statements)
    paid_nano += sum(sum(traded[each.party_id].paid_nano) for each in statements if each.party_id in traded)
    by_name = {each.home: steerable(each)[0] if each.is_flexible else each for each in homes}
    billed = [(by_name[each.home], each) for each in statements]
    day = await asyncio.to_thread(_compare, market, period, billed, paid_nano)
    if joint_nano := await _joint_rebate_nano(market, statements[0].period):
        # Other utilities' homes are not simulated alone, so their whole effect counts as sharing.
        day = replace(day, sharing_nano=day.sharing_nano - joint_nano)
    if is_peer_to_peer(period):
        day = replace(day, trades=await asyncio.to_thread(_sum_trades, period, statements, traded, paid_nano))
    market.records.put_community_day(period.slot_start_s, day)


def _sum_trades(
    period: Period, statements: Sequence[Statement], traded: Mapping[str, Trades], paid_nano: int
) -> CommunityTrades:
    meters_wh = np.array([statement.metered_wh.values for statement in statements], dtype=np.int64)
    agreed_wh = np.zeros_like(meters_wh)
    for row, statement in enumerate(statements):
        agreed_wh[row] = statement.private_wh.values or 0
        if firm := traded.get(statement.party_id):
            agreed_wh[row] += firm.energy_wh.values
            agreed_wh[row] -= firm.grid_wh.values if firm.grid_wh else 0
    side = BUYERS if agreed_wh.sum() > 0 else SELLERS
    traded_wh = (side * agreed_wh).clip(min=0)
    kept_wh = (side * meters_wh).clip(0, traded_wh)
    buy, sell, _, _ = np.array(prices_of(period), dtype=np.int64).T
    tariff_nano = int((meters_wh * np.where(meters_wh > 0, buy, sell)).sum())
    return CommunityTrades(
        side=side,
        traded_wh=int(traded_wh.sum()),
        kept_wh=int(kept_wh.sum()),
        gain_nano=tariff_nano - paid_nano,
    )


async def _joint_rebate_nano(market: Market, ref: PeriodRef) -> int:
    """Return the further rebate that a day's bills have from a joint community."""
    match = await read_match(market.utility, ref) if market.settings.ledger.gateways else None
    if match is None or match.changes_bills:
        return 0
    return sum(sum(rebates_nano(flow, ref.organisation)) for flow in match.flows)


def _compare(
    market: Market, period: Period, billed: Sequence[tuple[Household, Statement]], paid_nano: int
) -> CommunityDay:
    day = market.day(period.slot_start_s)
    flexible = {home.home: home for home, _ in billed if home.is_hosted and home.is_flexible}
    lived, alone = (
        days_of(flexible, market.records, market.slots_of(day), source)
        for source in (Source.LIVE, Source.ALONE)
    )
    meters_wh = np.array([statement.metered_wh.values for _, statement in billed], dtype=np.int64)
    days = [
        day_alone(home, metered_wh, lived.get(home.home), alone.get(home.home))
        for (home, _), metered_wh in zip(billed, meters_wh, strict=True)
    ]
    alone_wh = np.array([each.metered_wh for each in days])
    buy, sell, _, fee = np.array(prices_of(period), dtype=np.int64).T
    alone_nano = int((alone_wh * np.where(alone_wh > 0, buy, sell)).sum())
    alone_nano += sum(each.wear_nano for each in days)
    shared_wh = _shared_wh(period, [statement.party_id for _, statement in billed], alone_wh)
    simulated = lived.keys() & alone.keys()
    undecided = [
        (home.battery, lived[name])
        for name, home in flexible.items()
        if home.battery and name in lived and not home.allows(Purpose.BALANCE)
    ]
    consenting = {home.home: home for home, _ in billed if home.allows(Purpose.BALANCE)}
    heard = days_of(consenting, market.records, market.slots_of(day), Source.LIVE)
    reporting = {name for name, home in consenting.items() if name in heard or not home.is_hosted}
    return CommunityDay(
        alone_nano=alone_nano,
        sharing_nano=alone_nano - round(float(shared_wh @ (buy - fee - sell))),
        actual_nano=paid_nano + sum(each.real_wear_nano for each in days),
        home_days=len(billed),
        simulated_home_days=len(simulated),
        own_agent_home_days=sum(not home.is_hosted for home, _ in billed),
        gap_home_days=sum(
            is_coordinated(market, flexible[name], day) for name in flexible.keys() - simulated
        ),
        balance_nano=balance_nano(
            undecided, meters_wh.sum(axis=0), buy=buy, sell=sell, fee=fee, slot_s=period.slot_s
        ),
        flow=DayFlow.of(meters_wh, alone_wh, has_reported=[home.home in reporting for home, _ in billed]),
    )


def _shared_wh(period: Period, parties: Sequence[str], meters_wh: Ints) -> FloatArray:
    """Return the energy that the contract shares in each slot, given the homes' readings, (N, T)."""
    if period.sharing is None or set(period.sharing.rounds) != {Rule.FIXED}:
        # A round by use shares all that it can, so one consumer and one producer can stand for all homes.
        parties = ["consumer", "producer"]
        meters_wh = np.array([meters_wh.clip(min=0).sum(axis=0), meters_wh.clip(max=0).sum(axis=0)])
    no_trades = [NO_TRADE] * period.slots
    homes = [HomeEnergy(*each, no_trades) for each in zip(parties, meters_wh.tolist(), strict=True)]
    given = [each.given_nano_kwh.values for each in sums_of(period, homes).rounds]
    return np.asarray(np.sum([[0] * period.slots, *given], axis=0) / NANO_KWH_PER_WH)
