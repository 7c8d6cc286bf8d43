"""`wattloom auction`: trade one day of a community by auction on a new ledger."""

import json
import tempfile
from contextlib import ExitStack
from pathlib import Path
from typing import Annotated, Any

import numpy as np
import typer
from markupsafe import Markup
from matplotlib.axes import Axes
from rich.table import Table

from chaincode.auction.matching import Pricing
from identity.files import write_private
from market.homes.home import Community
from market.pages import (
    ALONE,
    KNOWN,
    SMALL_PANEL_INCHES,
    SUN,
    TRADING,
    as_svg,
    draw_figure,
    grid_power,
    headline,
    hour_axis,
    payment_table,
    render_page,
    saved_percent,
    slot_middles,
)
from market.simulation.sample_homes.folder import read_community
from market.simulation.sample_homes.synthetic import synthetic_community
from market.studies.auction_day.result import AuctionDay, HomeAuctionDay
from market.studies.auction_day.run import run_day
from market.studies.auction_day.strategies import StrategyName
from market.studies.day.report import ledger_json
from market.units import WH_PER_KWH
from wattloom.terminal import (
    Commands,
    fail,
    require_figures,
    require_folder,
    require_report,
    show,
    show_checks,
    show_progress,
    tell,
)

TEMPLATE = Path(__file__).parent / "templates" / "auction.html"

NANO_PER_WH = 1e6
"""Nano per Wh in one $/kWh."""


def auction_figures(day: AuctionDay) -> dict[str, Markup]:
    """Return the SVG of each plot by its name."""
    plots = {"prices": _prices, "trades": _trades, "grid": _grid}
    return {
        name: as_svg(draw_figure(day, plot, panel_inches=SMALL_PANEL_INCHES)) for name, plot in plots.items()
    }


def _prices(axes: Axes, day: AuctionDay) -> None:
    hours = slot_middles(day.grid.size, day.slot_s)
    traded = day.volume_wh > 0
    axes.step(hours, day.grid / NANO_PER_WH, where="mid", color=ALONE, label="from the grid")
    axes.step(hours, day.feed_in / NANO_PER_WH, where="mid", color=SUN, label="for feeding in")
    axes.plot(hours[traded], day.price[traded] / NANO_PER_WH, "o", color=TRADING, label="neighbours, mean")
    hour_axis(axes, day.grid.size * day.slot_s // 3600)
    axes.set(ylabel="price, \\$/kWh", ylim=(0, None))
    axes.legend(frameon=False, fontsize=9)


def _trades(axes: Axes, day: AuctionDay) -> None:
    hours = slot_middles(day.grid.size, day.slot_s)
    width = day.slot_s / 3600 * 0.4
    expected = np.sum([np.maximum(home.expected_wh, 0) for home in day.homes], axis=0) / WH_PER_KWH
    surplus = np.sum([np.maximum(-home.expected_wh, 0) for home in day.homes], axis=0) / WH_PER_KWH
    traded = np.sum([np.maximum(home.neighbours_wh, 0) for home in day.homes], axis=0) / WH_PER_KWH
    axes.step(hours, expected, where="mid", color=ALONE, label="needed")
    axes.step(hours, surplus, where="mid", color=SUN, label="left over")
    axes.bar(hours, traded, 2 * width, color=TRADING, label="traded between neighbours")
    hour_axis(axes, day.grid.size * day.slot_s // 3600)
    axes.set(ylabel="kWh per slot", ylim=(0, None))
    axes.legend(frameon=False, fontsize=9, loc="upper left")


def _grid(axes: Axes, day: AuctionDay) -> None:
    alone = np.sum([home.grid_alone for home in day.homes], axis=0)
    trading = np.sum([home.grid_trading for home in day.homes], axis=0)
    grid_power(axes, day.slot_s, {"every home alone": alone, "with the auction": trading})


def headline_of(day: AuctionDay) -> str:
    """Return the report's headline: what the homes paid with trading, compared with alone."""
    return headline(len(day.homes), day.slot_start_s, day.paid_alone, day.paid_trading)


def as_table(day: AuctionDay) -> Table:
    """Return what each home pays without and with the auction."""
    homes = ((home.home, home.paid_alone, home.paid_trading) for home in day.homes)
    return payment_table(day.community, "with the auction", homes, (day.paid_alone, day.paid_trading))


def as_json(day: AuctionDay) -> dict[str, Any]:
    """Return the day's figures: money in $, what was billed also exactly, in 1e-9 $ as strings; Wh."""
    return {
        "headline": headline_of(day),
        "community": day.community,
        "synthetic": day.synthetic,
        "strategy": day.strategy,
        "pricing": day.pricing,
        "slots": day.grid.size,
        "cost_alone": day.paid_alone,
        "cost_with_auction": day.paid_trading,
        "needed_wh": day.needed_wh,
        "surplus_wh": day.surplus_wh,
        "traded_wh": day.traded_wh,
        "requests": day.requests,
        "requested_wh": day.requested_wh,
        "requests_supplied_wh": day.supplied_wh,
        "grid_nano_per_wh": day.grid.tolist(),
        "feed_in_nano_per_wh": day.feed_in.tolist(),
        "price_nano_per_wh": day.price.tolist(),
        "volume_wh": day.volume_wh.tolist(),
        "homes": {home.home: _home(home) for home in day.homes},
        **ledger_json(day.ledger, day.checks),
        "seconds": day.seconds,
    }


def write_page(day: AuctionDay, path: Path) -> None:
    """Write the day's HTML report to `path`."""
    text = render_page(
        TEMPLATE,
        day=day,
        headline=headline_of(day),
        known=KNOWN,
        figures=auction_figures(day),
        saved_percent=saved_percent,
    )
    write_private(path, text.encode())


def _home(home: HomeAuctionDay) -> dict[str, Any]:
    return {
        "alone": home.paid_alone,
        "with_auction": home.paid_trading,
        "neighbours_nano": str(home.neighbours_nano),
        "grid_nano": str(home.grid_nano),
        "deviation_nano": str(home.deviation_nano),
        "neighbours_wh": home.neighbours_wh.tolist(),
        "missed": list(home.missed),
    }


app = Commands()


@app.command()
def auction(
    data: Annotated[
        Path | None,
        typer.Option(
            help="Folder with measured homes and weather, such as data/july. Default: a synthetic community."
        ),
    ] = None,
    keep: Annotated[
        Path | None,
        typer.Option(
            help="New folder in which to keep the ledger, such as ledger. Default: the ledger is deleted."
        ),
    ] = None,
    homes: Annotated[int, typer.Option(min=2, max=300, help="Maximum number of homes.")] = 10,
    strategy: Annotated[
        StrategyName,
        typer.Option(help="Bidding strategy: at random, close to the tariff, or learning from prices."),
    ] = StrategyName.TARIFF,
    pricing: Annotated[
        Pricing,
        typer.Option(
            help="Pricing rule of the order book: the seller's price, the middle of bid and ask, or one "
            "price for all."
        ),
    ] = Pricing.PAY_AS_OFFER,
    seed: Annotated[int, typer.Option(min=0, help="Random seed of the bidding strategies.")] = 1,
    report: Annotated[Path, typer.Option(help="HTML file for the report with its plots.")] = Path(
        "auction.html"
    ),
    figures: Annotated[Path, typer.Option(help="JSON file for the results.")] = Path("build/auction.json"),
) -> None:
    """Simulate one day of trading by auction on a new ledger.

    The exit code is 1 if a check of the results fails.
    """
    community = synthetic_community(homes=homes) if data is None else read_community(data, homes=homes)
    tell(community.description)
    require_report("--report", report)
    require_figures("--figures", figures)
    if keep is not None:
        require_folder("--keep", keep, new=True)
    day = _run(community, keep, strategy, pricing, seed)
    write_page(day, report)
    write_private(figures, f"{json.dumps(as_json(day), indent=2)}\n".encode())
    _show(day)
    typer.echo(f"page {report}, figures {figures}" + (f", ledger {keep}" if keep else ""))
    if day.failed:
        fail("failed: " + ", ".join(check.name for check in day.failed), exit_code=1)


def _run(
    community: Community, keep: Path | None, strategy: StrategyName, pricing: Pricing, seed: int
) -> AuctionDay:
    with ExitStack() as stack:
        folder = keep or Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="wattloom-"))) / "ledger"
        shown = stack.enter_context(show_progress())

        def progress(slot: int) -> None:
            shown.show(f"homes trade: {slot + 1} of {community.slots} slots done")

        return run_day(
            community,
            folder,
            strategy=strategy,
            pricing=pricing,
            seed=seed,
            tell=shown.begin,
            progress=progress,
        )


def _show(day: AuctionDay) -> None:
    show(as_table(day))
    typer.echo(f"{headline_of(day)}. {KNOWN}")
    typer.echo(
        f"homes needed {day.needed_wh / 1e3:.1f} kWh and had {day.surplus_wh / 1e3:.1f} kWh left; neighbours "
        f"traded {day.traded_wh / 1e3:.1f} kWh, {day.supplied_wh / 1e3:.1f} of it for {day.requests} requests"
    )
    typer.echo(
        f"{day.ledger.blocks} blocks, {day.ledger.transactions} transactions, {day.missed} steps missed, "
        f"{day.seconds:.1f} s"
    )
    show_checks(day.checks)
