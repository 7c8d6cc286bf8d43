"""What commands print in a market that bills by the official split."""

from datetime import date
from decimal import Decimal
from typing import Final

import msgspec
import typer

from market.billing.bills.split_statement import MILLI_WH_PER_KWH
from market.readings.split_months import month_qualities
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.terminal import show_json, show_table, warn

MAX_MONTHS, MAX_GAPS = 18, 20

QUALITIES: Final = ("measured", "substituted", "provisional", "missing")


def show_months(town: Town, records: Records, today: date, *, as_json: bool) -> None:
    """Print how complete the newest months are, and the metering points that they wait for."""
    months = month_qualities(town, records, today, most=MAX_MONTHS)[::-1]
    if as_json:
        show_json({"months": [msgspec.to_builtins(each) | {"is_ready": each.is_ready} for each in months]})
        return
    if not months:
        typer.echo("no month that is over has values yet")
        return
    show_table(
        ("month", "points", *QUALITIES, "received kWh", "given kWh", "ready"),
        [
            (
                *(f"{each.month:%Y-%m}", each.points, *(getattr(each, name) for name in QUALITIES)),
                *(kwh(each.received_milli_wh), kwh(each.given_milli_wh), "yes" if each.is_ready else "no"),
            )
            for each in months
        ],
    )
    gaps = [gap for each in months for gap in each.gaps]
    if rows := [(e.home, e.point, ", ".join(e.missing), ", ".join(e.provisional)) for e in gaps[:MAX_GAPS]]:
        show_table(("home", "metering point", "missing", "provisional"), rows)
    if len(gaps) > MAX_GAPS:
        typer.echo(f"and {len(gaps) - MAX_GAPS} more; --json lists all")
    for month in months:
        if month.unassigned:
            warn(f"{month.month:%Y-%m}: no member has {', '.join(month.unassigned[:MAX_GAPS])} on some days")
        if month.uneven_slots and not month.missing:
            warn(
                f"{month.month:%Y-%m}: received and given energy differ in {month.uneven_slots} quarter hours"
            )


def kwh(milli_wh: int) -> str:
    """Return energy in kWh with three decimals."""
    return f"{Decimal(milli_wh) / MILLI_WH_PER_KWH:.3f}"
