"""The CSV table that comes with an invoice: a row for each slot, with its energy and prices."""

import csv
import io
from collections.abc import Sequence
from datetime import date, tzinfo
from functools import lru_cache

import numpy as np

from market.billing.bills.services import by_slot
from market.billing.invoicing.home_month import HomeMonth
from market.billing.invoicing.new_invoice import NewInvoice
from market.billing.invoicing.split_invoice import split_table
from market.billing.invoicing.trade_figures import TradedEnergy, TradedSlots
from market.local_time import Ints, local_time
from market.tariffs.charges import by_name, sum_of_rates
from market.tariffs.private_energy import PrivateSlot
from market.tariffs.tariff import Tariff
from market.units import NANO, WH_PER_KWH

COLUMNS = (
    "slot_start",
    "metered_kwh",
    "from_neighbours_kwh",
    "to_neighbours_kwh",
    "neighbours_price",
    "from_utility_kwh",
    "to_utility_kwh",
    "paid_on_ledger",
    "rebate",
)
"""Columns of the slot table; the price is per kWh, without charges. Money is without VAT."""

SPOT_COLUMNS = ("spot_price", "energy_price", "from_utility_price", "to_utility_price")
"""Extra columns for a month with spot prices.

Each is per kWh without VAT: the exchange's price, the tariff lines that follow it, all charges on the
utility's energy, and the feed-in price.
"""

SERVICES_COLUMN = "services"
"""Extra column for a month with grid services: each event's cost, in its first slot of delivery."""

TARIFF_COLUMN = "billed_by_tariff"
"""Extra column for a month with days billed off the ledger: their slots' cost at the tariff."""

PRIVATE_COLUMNS = ("private_kwh", "private_price")
"""Extra columns, for a month with private trades.

They have the part of the neighbours' energy that purses have paid for, and its price per kWh, if known.
"""

TRADE_COLUMNS = (
    *(name.replace("_wh", "_kwh") for name in TradedEnergy.__struct_fields__),
    "missed_trades",
    "compensation",
)
"""Extra columns, for a month with trades. Sales are negative; both amounts are in `paid_on_ledger`."""

REGISTER_COLUMNS = ("import_kwh", "export_kwh")
"""Last extra columns, for a month in which a slot is billed in both directions."""

LATER_COLUMNS = (SERVICES_COLUMN, TARIFF_COLUMN, *PRIVATE_COLUMNS, *TRADE_COLUMNS, *REGISTER_COLUMNS)

EMPTY_TABLE = f"{','.join(COLUMNS)}\n".encode()


def slots_table(new: NewInvoice, tariff: Tariff) -> bytes:
    """Return a CSV table with a row for each slot of an invoice; `tariff` is that of its month."""
    if new.issued.by_official_split:
        return split_table([each.split for each, _ in new.months(tariff) if each.split], tariff.zone)
    tables = [_month_table(month.as_billed or month, own) for month, own in new.months(tariff)]
    return tables[0].encode() if len(tables) == 1 else _joined(tables)


def _joined(tables: Sequence[str]) -> bytes:
    """Return the rows of some tables in one; cells are empty in a month that lacks their column."""
    readers = [csv.DictReader(each.splitlines()) for each in tables]
    text = io.StringIO()
    used = {*COLUMNS, *(name for each in readers for name in each.fieldnames or ())}
    columns = [name for name in (*COLUMNS, *SPOT_COLUMNS, *LATER_COLUMNS) if name in used]
    table = csv.DictWriter(text, columns, lineterminator="\n")
    table.writeheader()
    table.writerows(row for each in readers for row in each)
    return text.getvalue().encode()


def _month_table(figures: HomeMonth, tariff: Tariff) -> str:
    """Return a month's table. It is built column by column, which is quicker; no cell needs quotes."""
    delivered = figures.delivered
    starts_s = delivered.starts_s.tolist()
    neighbours_wh = delivered.neighbours_wh
    traded = zip(delivered.neighbours_nano.tolist(), neighbours_wh.tolist(), strict=True)
    cells = (
        _time_cells(tuple(starts_s), tariff.zone),
        _kwh_cells(delivered.metered_wh),
        _kwh_cells(np.maximum(neighbours_wh, 0)),
        _kwh_cells(np.maximum(-neighbours_wh, 0)),
        [f"{paid_nano * WH_PER_KWH / wh / NANO:.4f}" if wh else "" for paid_nano, wh in traded],
        _kwh_cells(delivered.from_utility_wh),
        _kwh_cells(delivered.fed_in_wh),
        _money_cells(figures.ledger_nano.tolist(), decimals=6),
        _money_cells(figures.rebates_nano.tolist(), decimals=9),
    )
    columns = dict(zip(COLUMNS, cells, strict=True)) | _spot_columns(tariff, delivered.starts_s)
    for name, by_start in (
        (SERVICES_COLUMN, by_slot(figures.served)),
        (TARIFF_COLUMN, figures.by_tariff_nano),
    ):
        if by_start:
            columns[name] = _money_cells([by_start.get(start_s, 0) for start_s in starts_s], decimals=9)
    columns |= _private_columns(delivered.private, starts_s)
    columns |= _trade_columns(figures.traded, delivered.starts_s)
    if delivered.billed_two_way_wh.any():
        registers = _kwh_cells(delivered.import_wh), _kwh_cells(delivered.export_wh)
        columns.update(zip(REGISTER_COLUMNS, registers, strict=True))
    return "\n".join(map(",".join, [tuple(columns), *zip(*columns.values(), strict=True)])) + "\n"


@lru_cache(maxsize=24)  # nearly all homes of a run have the same slots, in up to twelve months
def _time_cells(starts_s: tuple[int, ...], zone: tzinfo) -> Sequence[str]:
    return tuple(local_time(start_s, zone).isoformat(timespec="minutes") for start_s in starts_s)


def _kwh_cells(energy_wh: Ints) -> Sequence[str]:
    return list(map(_kwh, energy_wh.tolist()))


@lru_cache(maxsize=20_000)
def _kwh(energy_wh: int) -> str:
    return str(energy_wh / WH_PER_KWH)


def _money_cells(amounts_nano: Sequence[int], *, decimals: int) -> Sequence[str]:
    pattern = f"%.{decimals}f"
    zero = pattern % 0
    return [pattern % (nano / NANO) if nano else zero for nano in amounts_nano]


def _private_columns(private: Sequence[PrivateSlot], starts_s: Sequence[int]) -> dict[str, Sequence[str]]:
    """Return the `PRIVATE_COLUMNS` by name; nothing for a month without private trades."""
    if not private:
        return {}
    energy = {each.start_s: _kwh(each.delivered_wh) for each in private}
    prices = {each.start_s: price_cell(each.nano_per_wh) for each in private}
    return {
        name: [cells.get(start_s, "") for start_s in starts_s]
        for name, cells in zip(PRIVATE_COLUMNS, (energy, prices), strict=True)
    }


def _trade_columns(traded: TradedSlots | None, starts_s: Ints) -> dict[str, Sequence[str]]:
    """Return the `TRADE_COLUMNS` by name; nothing for a month without trades."""
    if traded is None:
        return {}
    rows = np.zeros((len(TRADE_COLUMNS), len(starts_s)), dtype=np.int64)
    places = np.searchsorted(starts_s, traded.starts_s)
    rows[:, places] = np.vstack([traded.energy_wh, traded.charge_nano, traded.compensation_nano])
    cells = [_kwh_cells(energy_wh) for energy_wh in rows[:-2]]
    cells += [_money_cells(amounts_nano.tolist(), decimals=9) for amounts_nano in rows[-2:]]
    return dict(zip(TRADE_COLUMNS, cells, strict=True))


def price_cell(nano_per_wh: int | None) -> str:
    """Return a price per kWh for a table; the cell of an unknown price is empty."""
    return "" if nano_per_wh is None else f"{nano_per_wh * WH_PER_KWH / NANO:.4f}"


def _spot_columns(tariff: Tariff, starts_s: Ints) -> dict[str, Sequence[str]]:
    """Return the `SPOT_COLUMNS` by name; nothing if no day follows the spot price."""
    calendar = tariff.calendar(starts_s)
    days = {day: tariff.follows_spot(date.fromordinal(day)) for day in set(calendar.day.tolist())}
    if calendar.spot is None or not any(days.values()):
        return {}
    prices = tariff.prices_at(calendar)
    energy = np.zeros_like(calendar.spot)
    for rates in by_name(tariff.charges):
        if any(rate.spot_factor is not None for rate in rates):
            energy += sum_of_rates([rates], calendar)
    rows = np.array([calendar.spot, energy, prices.utility, prices.feed_in]) * WH_PER_KWH / NANO
    follows_spot = [days[day] for day in calendar.day.tolist()]
    return {
        name: [
            f"{price:.6f}" if follows or at > 1 else ""
            for price, follows in zip(row, follows_spot, strict=True)
        ]
        for at, (name, row) in enumerate(zip(SPOT_COLUMNS, rows.tolist(), strict=True))
    }
