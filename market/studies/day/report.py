"""The report of a market day: a table for the terminal, JSON, and a page for those who traded."""

from collections.abc import Iterable
from dataclasses import asdict
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray
from rich.table import Table

from identity.files import write_private
from market.pages import KNOWN, SHARED_TEMPLATES, headline, payment_table, render_page, saved_percent
from market.studies.day.plots import day_figures
from market.studies.day.result import DayCheck, DayResult, HomeDayResult, LedgerDay


def headline_of(day: DayResult) -> str:
    """Return the report's headline: what the homes paid with trading, compared with alone."""
    return headline(len(day.homes), day.slot_start_s, day.paid_alone, day.paid_trading)


def as_table(day: DayResult) -> Table:
    """Return what each home pays without and with its neighbours."""
    homes = ((home.home, home.paid_alone, home.paid_trading) for home in day.homes)
    return payment_table(day.community, "with trading", homes, (day.paid_alone, day.paid_trading))


def comfort_of(day: DayResult) -> str:
    """Return a sentence on room temperatures with and without trading; empty if no home has a heat pump."""
    gaps = [(home.alone.off_preferred_k, home.trading.off_preferred_k) for home in day.homes]
    known = [gap for gap in gaps if None not in gap]
    if not known:
        return ""
    alone, trading = np.mean(np.array(known, dtype=np.float64), axis=0)
    return (
        f"Rooms were {trading:.1f} °C from the temperature that their people prefer, on average; "
        f"without trading {alone:.1f} °C."
    )


def as_json(day: DayResult) -> dict[str, Any]:
    """Return the day's figures; money in $, bills also exactly, in 1e-9 $ as strings. Costs are payments."""
    return {
        "headline": headline_of(day),
        "community": day.community,
        "synthetic": day.synthetic,
        "homes": len(day.homes),
        "slots": len(day.price),
        "planning": None if day.planning is None else asdict(day.planning),
        "iterations": day.iterations,
        "primal_residual_kwh": day.residuals[-1].primal,
        "dual_residual": day.residuals[-1].dual,
        "cost_alone": day.paid_alone,
        "cost_with_trading": day.paid_trading,
        "central_optimum": day.paid_at_optimum,
        "gain": sum(home.gain for home in day.homes),
        "possible_gain": day.possible_gain,
        "costs": {
            home.home: {"alone": home.paid_alone, "with_trading": home.paid_trading} for home in day.homes
        },
        "off_preferred_k": {
            home.home: {"alone": home.alone.off_preferred_k, "with_trading": home.trading.off_preferred_k}
            for home in day.homes
        },
        "bills": {home.home: home.bill_nano / 1e9 for home in day.homes},
        "bills_nano": {home.home: str(home.bill_nano) for home in day.homes},
        "price_per_kwh": day.price.tolist(),
        "grid_price_per_kwh": day.grid_price.tolist(),
        "feed_in_price_per_kwh": day.feed_in_price.tolist(),
        "neighbour_charge_per_kwh": day.neighbour_charge.tolist(),
        **ledger_json(day.ledger, day.checks),
        "seconds": day.seconds,
    }


def ledger_json(ledger: LedgerDay, checks: Iterable[DayCheck]) -> dict[str, Any]:
    """Return the JSON fields for a day's ledger: engine, counts, hashes, and each check's result."""
    return {
        "engine": ledger.engine,
        "blocks": ledger.blocks,
        "transactions": ledger.transactions,
        "genesis_hash": ledger.genesis_hash,
        "state_root": ledger.state_root,
        "checks": {check.name: check.holds for check in checks},
    }


def typical_home(day: DayResult) -> HomeDayResult:
    """Return the home with the median saving from trading."""
    return sorted(day.homes, key=lambda home: home.paid_alone - home.paid_trading)[len(day.homes) // 2]


SAME_PRICE = 0.0005
"""$/kWh; prices that are closer than that look the same."""


def price_reasons(day: DayResult) -> list[str]:
    """Return why a neighbour's kWh cost more or less than the grid's, and when, in sentences."""
    over = day.price + day.neighbour_charge - day.grid_price
    reasons = (
        (
            over < -SAME_PRICE,
            "a neighbour's kWh cost less than the grid's, because homes had more sun or stored energy than "
            "others could use.",
        ),
        (
            np.abs(over) <= SAME_PRICE,
            "it cost as much as the grid's, because there was too little for all who wanted it.",
        ),
        (
            over > SAME_PRICE,
            "it cost more than the grid's, and was worth it: a home's highest draw from the grid is charged "
            "apart, and a neighbour's kWh keeps it down.",
        ),
    )
    return [
        f"{_hours(when & day.traded, day.slot_s)} {why}" for when, why in reasons if (when & day.traded).any()
    ]


def _hours(chosen: NDArray[np.bool_], slot_s: int) -> str:
    """Return chosen slots in words, such as `From 0 to 6 and 22 to 24 h`."""
    edges = np.flatnonzero(np.diff(np.concatenate([[False], chosen, [False]])))
    spans = [f"{first * slot_s / 3600:g} to {end * slot_s / 3600:g}" for first, end in edges.reshape(-1, 2)]
    return f"From {' and '.join([', '.join(spans[:-1]), spans[-1]] if spans[1:] else spans)} h"


def write_page(day: DayResult, path: Path) -> None:
    """Write the day's HTML report to `path`."""
    home = typical_home(day)
    text = render_page(
        SHARED_TEMPLATES / "report.html",
        day=day,
        home=home,
        headline=headline_of(day),
        comfort=comfort_of(day),
        known=KNOWN,
        price_reasons=price_reasons(day),
        figures=day_figures(day, home),
        saved_percent=saved_percent,
    )
    write_private(path, text.encode())
