"""`wattloom simulate linkability`: what an observer of the ledger finds out about homes and their meters."""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Annotated, Any

import typer

from market.studies import observed_receipts, observed_trades
from wattloom.terminal import Commands, require_figures, show_table, tell

STUDIES: dict[str, Callable[..., Iterator[dict[str, Any]]]] = {
    "receipts whose meter an observer names": observed_receipts.score_table,
    "trades whose homes an observer names": observed_trades.score_table,
}

app = Commands()


@app.command()
def linkability(
    villages: Annotated[
        int, typer.Option(min=1, max=100, help="Number of simulated villages for each row of the results.")
    ] = 3,
    figures: Annotated[
        Path | None,
        typer.Option(help="JSON file for the results, such as linkability.json. Default: only print them."),
    ] = None,
) -> None:
    """Simulate an observer who tries to link receipts to meters, and trades to homes."""
    if figures is not None:
        require_figures("--figures", figures)
    tables: dict[str, list[dict[str, Any]]] = {}
    for title, score_table in STUDIES.items():
        rows = tables[title] = []
        for row in score_table(villages=villages):
            tell(f"measured: {row['setting']}")
            rows.append(row)
        show_table(tuple(rows[0]), [tuple(row.values()) for row in rows], title=title)
    if figures is not None:
        figures.write_text(json.dumps(tables, indent=2) + "\n", encoding="utf-8")
