"""The commands that use reports: they compare two of them, and size servers."""

import math
from pathlib import Path
from typing import Annotated, Literal

import typer
from msgspec.structs import asdict, replace

from loadtest.commands.options import Tolerance, Views, traffic_of
from loadtest.commands.results import end_with
from loadtest.generator.traffic import AT_HOME_PERCENT, VIEWS_A_DAY
from loadtest.report import sizing, tables
from loadtest.report.checks import AGAINST, TOLERANCE_PERCENT, compare_runs
from loadtest.report.records import Check, TownRun, read_report
from loadtest.report.town_sizing import DEVICES_PERCENT, check_town, find_limits, fit_town, size_town
from wattloom.terminal import AsJson, fail, show_json, show_table, warn


def compare(
    earlier: Annotated[Path, typer.Argument(help="JSON file of the earlier report, such as before.json.")],
    later: Annotated[Path, typer.Argument(help="JSON file of the later report, such as after.json.")],
    tolerance: Tolerance = TOLERANCE_PERCENT,
) -> None:
    """Compare two reports.

    The exit code is 1 if a figure has become worse, or a check failed in the later run.
    """
    before = read_report(earlier)
    after = read_report(later)
    if before.towns or after.towns:
        fail("these are reports of towns; compare them with `wattloom loadtest check`")
    missed = [check for check in after.checks if not check.holds and AGAINST not in check.name]
    end_with([*missed, *compare_runs(before.runs, after.runs, tolerance)])


def check(
    fitted: Annotated[Path, typer.Argument(help="Report of a town to fit the costs to, such as small.json.")],
    measured: Annotated[Path, typer.Argument(help="Report of a larger town, such as large.json.")],
    factor: Annotated[
        float, typer.Option(min=1, help="Factor by which a prediction may be too high or too low.")
    ] = 2.0,
    as_json: AsJson = False,
) -> None:
    """Check the calculator: predict one town's CPU and bytes from the costs of another.

    The exit code is 1 if a prediction is off by more than the factor.
    """
    small = _town_in(fitted)
    large = _town_in(measured)
    if small.setup.ledger != large.setup.ledger:
        fail(f"{measured}: ran on {large.setup.ledger}, not {small.setup.ledger}; use the same --validators")
    found = check_town(large, fit_town([small]))
    off = [each.name for each in found if not 1 / factor <= each.ratio <= factor]
    if as_json:
        show_json([{**asdict(each), "ratio": each.ratio} for each in found])
        raise typer.Exit(1 if off else 0)
    show_table(*tables.deviations(found))
    detail = f"off by more than {factor:g} times: {'; '.join(off)}" if off else f"all within {factor:g} times"
    end_with([Check(name=f"{large}, from {small.traffic.homes:,} homes", holds=not off, detail=detail)])


def size(
    homes: Annotated[
        list[int] | None,
        typer.Argument(
            min=1,
            max=10**8,
            help="Numbers of homes, such as 500 5000. Default: 100, 1,000, 10,000 and 100,000.",
        ),
    ] = None,
    report: Annotated[
        list[Path] | None,
        typer.Option(
            help="Report of the scenario `town` or `orders` on your machine, such as loadtest.json; repeat "
            "it for several. Default: the measurements that come with Wattloom."
        ),
    ] = None,
    window_s: Annotated[
        int,
        typer.Option(
            min=1, max=600, help="Window in seconds within which all orders of a quarter hour arrive."
        ),
    ] = sizing.WINDOW_S,
    as_json: AsJson = False,
    at_home_percent: Annotated[
        float | None,
        typer.Option(
            min=0,
            max=100,
            help="Share of the homes that run their own agent, in percent, such as 20. Default: as in a "
            f"rehearsal's report, or else {AT_HOME_PERCENT}.",
        ),
    ] = None,
    views_a_day: Views = VIEWS_A_DAY,
    kind: Annotated[
        Literal["sharing", "peer-to-peer"] | None,
        typer.Option(
            help="Kind of market. In a peer-to-peer market all homes order, hosted ones in batches. "
            "Default: as in a rehearsal's report, or else sharing."
        ),
    ] = None,
    devices_percent: Annotated[
        float,
        typer.Option(
            min=0, max=100, help="Share of the homes that have a battery, a car or a heat pump, in percent."
        ),
    ] = DEVICES_PERCENT,
) -> None:
    """Estimate the cores, memory and disk that a town needs, and where one ledger ends.

    For a sharing community, a second table is for homes that also place an order every quarter hour.
    """
    reports = {path: read_report(path) for path in report or ()}
    for path, each in reports.items():
        if any(run.setup.chain_id for run in each.runs):
            fail(
                f"--report {path}: lacks the nodes' CPU time; to size your servers, run `town` in a rehearsal"
            )
        if not (each.towns or any(run.quarter_hour for run in each.runs)):
            fail(f"--report {path}: has no town and no orders; make one with `wattloom loadtest run town`")
    costs = sizing.costs_of(list(reports.values()))
    measured = [town for each in reports.values() for town in each.towns]
    rehearsed = [town for town in measured if town.setup.hosts]
    market_kind = kind or (rehearsed[-1].kind if rehearsed else "sharing")
    if at_home_percent is None:
        at_home_percent = rehearsed[-1].traffic.at_home_percent if rehearsed else AT_HOME_PERCENT
    shares = traffic_of(1, at_home_percent, views_a_day)
    homes = homes or list(sizing.HOMES)
    if math.isnan(devices_percent):
        fail("--devices-percent must be a number, such as 10")
    if len({town.traffic.homes for town in measured}) == 1 and costs.town.homes < max(homes):
        warn(
            f"above {costs.town.homes:,} homes, memory is assumed to grow as in Wattloom's own tests; add a "
            "--report of another size to measure it"
        )
    hosted = costs.hosted_in(market_kind, devices_percent)
    towns = [size_town(replace(shares, homes=each), costs.town, hosted) for each in homes]
    limits = find_limits(shares, costs.town, hosted)
    most = costs.most_homes(window_s)
    sizes = [sizing.size_for(each, costs, window_s) for each in homes]
    if as_json:
        show_json({"most_homes": most, "sizes": sizes, "costs": costs, "towns": towns, "limits": limits})
        return
    typer.echo(
        f"A {market_kind} market on {costs.town.ledger}, in which {at_home_percent:.3g} % of the homes run "
        f"their own agent, and {devices_percent:g} % have devices:"
    )
    show_table(*tables.town_sizes(towns))
    typer.echo(
        "Each row is one server of one market, and `cores` is for its busiest minutes. Give each server at "
        "least one core.\nOne market ends at:"
    )
    show_table(*tables.limits(limits))
    if market_kind == "peer-to-peer":
        typer.echo("These figures include three orders of each home in every quarter hour.")
        return
    typer.echo(f"If all homes also order every quarter hour within {window_s} s, a validator needs besides:")
    show_table(*tables.sizes(sizes))
    typer.echo(
        f"One ledger ({costs.ledger}) carries about {most:,} such homes. Cores hold while they order.\n"
        f"The costs are from machines that verify a signature in {costs.town.verification_us:.0f} µs (town) "
        f"and {costs.verification_us:.0f} µs (orders)."
    )


def _town_in(path: Path) -> TownRun:
    towns = read_report(path).towns
    return towns[0] if towns else fail(f"{path}: has no town; make one with `wattloom loadtest run town`")
