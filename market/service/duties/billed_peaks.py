"""Store the energy of a day's bills that a peak charge prices, for the homes' agents and pages."""

import asyncio
from collections import defaultdict
from collections.abc import Mapping, Sequence
from datetime import date

from market.agents.forecast.history import in_chunks
from market.billing.bills.billed import BilledPeriod, read_billed
from market.billing.bills.itemised import itemised_bills
from market.billing.bills.peak_energy import peak_energy_wh
from market.billing.bills.statement import Statement
from market.households.readings import Reading, Source
from market.office.customers.own_prices import HomePrices
from market.service.market import Market
from market.tariffs.charges import exempts_neighbours


async def save_billed_peaks(market: Market, day: date, statements: Sequence[Statement]) -> None:
    """Store the readings of `Source.BILLED` of each home whose tariff has a peak charge in the month."""
    by_prices = defaultdict[HomePrices, list[Statement]](list)
    for statement in statements:
        by_prices[market.own_prices(statement.home)].append(statement)
    for own, alike in by_prices.items():
        if peaks := own.tariff.peaks_in_month(day):
            billed = await read_billed(market.utility, alike) if exempts_neighbours(peaks) else []
            by_home = {each.statement.home: each for each in billed}
            for some in in_chunks(alike):
                await asyncio.to_thread(_save, market, some, by_home)


def _save(market: Market, statements: Sequence[Statement], billed: Mapping[str, BilledPeriod]) -> None:
    """Store some homes' energy, less that of neighbours for the homes in `billed`."""
    readings = {}
    for statement in statements:
        bill = billed.get(statement.home)
        if bill is None or bill.mismatch():
            energy_wh = peak_energy_wh(statement, 0)
        else:
            slots = itemised_bills(bill.period, bill.sums, statement.energy(bill.trades))
            energy_wh = peak_energy_wh(statement, slots.neighbours_wh)
        readings[statement.home] = Reading(net_wh=energy_wh)
    market.records.put_readings(statements[0].slot_start_s, readings, source=Source.BILLED)
