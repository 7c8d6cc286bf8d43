"""The service's work on the accounts: post payments, remove revenue, and note credit that runs low."""

import asyncio
from datetime import date

from market.billing.bank.collection import find_accounts
from market.office.bank.service import catch_up, parties_of
from market.office.issuing_limit import LOW_CREDIT, WARNING_SHARE, LowCredit
from market.service.market import Market
from market.storage.heartbeat import file_of, write_note


async def count_payments(market: Market) -> None:
    """Reconcile the bank journal with the ledger, and note the accounts for the check `credit`."""
    town = market.town
    today = market.day(int(market.clock.seconds()))
    parties = await asyncio.to_thread(parties_of, town, market.records)
    await catch_up(town.invoices, market.member("bank"), today, parties=parties)
    if town.mode.supplies_grid_energy and not town.is_simulated:  # the official split lends what bills need
        await _note_low_credit(market, today)


async def _note_low_credit(market: Market, today: date) -> None:
    town = market.town
    households = await asyncio.to_thread(market.records.households)
    homes = [each.home for each in households if each.takes_part(today) and town.is_ledger_name(each.home)]
    names = {town.party(name): name for name in ("utility", *homes)}
    accounts = await find_accounts(market.member("bank"), list(names))
    low = [
        names[party_id]
        for party_id, account in accounts.items()
        if -account.balance_nano > WARNING_SHARE * account.credit_limit_nano
    ]
    write_note(file_of(town, LOW_CREDIT), LowCredit(names=low))
