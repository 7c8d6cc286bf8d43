"""Store the energy of a day's bills that a peak charge prices, for the homes' agents and pages."""

import asyncio
from collections.abc import Mapping, Sequence
from datetime import date

from market.agents.forecast.history import in_chunks
from market.billing.bills.billed import BilledPeriod, read_billed
from market.billing.bills.itemised import itemised_bills
from market.billing.bills.peak_energy import peak_energy_wh
from market.billing.bills.statement import Statement
from market.households.readings import Reading, Source
from market.service.market import Market
from market.tariffs.charges import exempts_neighbours


async def save_billed_peaks(market: Market, day: date, statements: Sequence[Statement]) -> None:
    """Store each home's readings of `Source.BILLED`; do nothing in a month without a peak charge."""
    peaks = market.tariff.peaks_in_month(day)
    if not peaks:
        return
    billed = await read_billed(market.utility, statements) if exempts_neighbours(peaks) else []
    by_home = {each.statement.home: each for each in billed}
    for some in in_chunks(statements):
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
