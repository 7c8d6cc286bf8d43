"""Fits the calculator of `wattloom loadtest size`, and writes its tables into the capacity guide.

    python -m benchmarks.capacity small.json large.json orders.json --hosted towns.jsonl --live live.json

Costs that no file has measured stay as they are. So the report of `wattloom loadtest run orders`, or of
`wattloom loadtest matrix`, fits the costs of orders alone.
"""

import json
from pathlib import Path
from typing import Annotated, Final

import msgspec
import typer
from msgspec.structs import replace

from benchmarks.page import PERFORMANCE, markdown, write_block
from chaincode.auction.batch_records import MAX_ORDERS_OF_ROW
from loadtest.generator.traffic import Traffic
from loadtest.report import sizing, tables
from loadtest.report.records import read_report
from loadtest.report.town_sizing import HostedCosts, find_limits, size_town
from wattloom import DAY_S

GUIDE: Final = PERFORMANCE.parents[1] / "how-to" / "operator" / "capacity.md"
HOMES: Final = (100, 1_000, 10_000)

PAYING_BYTES: Final = 290
"""A replay ends before its day is paid. Paying adds this for a home, by `benchmarks.town --days 4`."""


def market_sizes(costs: sizing.Costs) -> tables.Table:
    """Return the most homes of one market in some situations, with the limit that each reaches first."""
    situations = {
        "A tenth of the homes have devices.": ("sharing", 10, 0),
        "Half of the homes have devices.": ("sharing", 50, 0),
        "The homes have only a meter, and trade peer-to-peer in batches.": ("peer-to-peer", 0, 0),
        "Half have devices, and a tenth run their own agent.": ("sharing", 50, 10),
    }
    rows = []
    for situation, (kind, devices_percent, at_home_percent) in situations.items():
        shares = Traffic(homes=1, at_home_percent=at_home_percent)
        limits = find_limits(shares, costs.town, costs.hosted_in(kind, devices_percent))
        limit, homes = next(iter(limits.items()))
        rows.append([situation, f"{homes:,}", limit])
    return tables.Table(["situation", "homes in one market", "limit"], rows)


def size_tables(costs: sizing.Costs) -> dict[str, tables.Table]:
    """Return the tables of the guide that follow from the costs, by the name of their place."""
    town, hosted = costs.town, costs.hosted
    return {
        "markets": market_sizes(costs),
        "towns": tables.town_sizes([size_town(Traffic(homes=each), town, hosted) for each in HOMES]),
        "peers": tables.town_sizes(
            [size_town(Traffic(homes=homes), town, costs.hosted_in("peer-to-peer")) for homes in HOMES[1:]]
        ),
        "orders": tables.sizes([sizing.size_for(each, costs) for each in HOMES]),
    }


def hosted_costs(replays: Path, live_run: Path) -> HostedCosts:
    """Return a home's costs from the output of `benchmarks.town`, and of a larger `benchmarks.live_town`."""
    lines = map(json.loads, replays.read_text(encoding="utf-8").splitlines())
    towns = {each["homes"]: each for each in lines if each["release"] == "this" and "failed" not in each}
    live = json.loads(live_run.read_bytes())
    if not towns or max(towns) >= live["homes"]:
        raise typer.BadParameter(f"{replays}: needs a town that is smaller than the live one")
    replay = towns[max(towns)]
    home_mb = max(0, live["peak_mb"] - replay["peak_mb"]) / (live["homes"] - replay["homes"])
    steering_cores = live["service_cpu_s"] / (60 * live["minutes"] * live["homes"])
    tables_bytes = replay["last_day_table_bytes_per_home"]  # the file's free pages would hide some growth
    return HostedCosts(
        cpu_s=round(replay["cpu_s_per_home_and_day"] + steering_cores * DAY_S, 2),
        memory_mb=round(replay["peak_mb"] - home_mb * replay["homes"]),
        home_memory_mb=round(home_mb, 3),
        ledger_bytes=sum(tables_bytes.get(each, 0) for each in ("blocks", "state", "dropped")) + PAYING_BYTES,
        records_bytes=replay["records_bytes_per_home_and_day"],
        views_bytes=replay["views_bytes_per_home_and_day"],
    )


def meter_only_costs(days: Path) -> dict[str, HostedCosts]:
    """Return a home's costs by the kind of market, from lines that `benchmarks.meter_town` has printed.

    Only a large town shows how memory grows, so that comes from the largest.
    """
    lines = list(map(json.loads, days.read_text(encoding="utf-8").splitlines()))
    largest = max(lines, key=lambda day: day["homes"])
    found = {}
    for day in lines:
        found[day["kind"]] = HostedCosts(
            cpu_s=day["cpu_s_per_home_and_day"],
            memory_mb=largest["idle_mb"],
            home_memory_mb=round((largest["peak_mb"] - largest["idle_mb"]) / largest["homes"], 3),
            ledger_bytes=day["blocks_bytes_per_home"] + day["state_bytes_per_home"] + PAYING_BYTES,
            records_bytes=day["records_bytes_per_home"],
            views_bytes=day["views_bytes_per_home"],
            devices_percent=0,
        )
    return found


def main(
    reports: Annotated[
        list[Path] | None, typer.Argument(help="Reports of `wattloom loadtest run town` and `orders`.")
    ] = None,
    hosted: Annotated[Path | None, typer.Option(help="Output of `python -m benchmarks.town`.")] = None,
    live: Annotated[Path | None, typer.Option(help="Output of `python -m benchmarks.live_town`.")] = None,
    batches: Annotated[
        Path | None, typer.Option(help="Output of `python -m benchmarks.order_batches`.")
    ] = None,
    meter_only: Annotated[
        Path | None, typer.Option(help="Output of `python -m benchmarks.meter_town`.")
    ] = None,
) -> None:
    """Write the costs and the guide's tables, and print the costs as JSON."""
    read = [read_report(each) for each in reports or ()]
    costs = sizing.costs_of(read)
    if batches:
        books = map(json.loads, batches.read_text(encoding="utf-8").splitlines())
        order_cpu_s = max((book["taking_cpu_s"] + book["clearing_cpu_s"]) / book["orders"] for book in books)
        costs = replace(costs, batched_cpu_s=round(MAX_ORDERS_OF_ROW * order_cpu_s, 5))
    if meter_only:
        costs = replace(costs, meter_only=costs.meter_only | meter_only_costs(meter_only))
    if hosted and live:
        field = "peer_to_peer" if "books" in json.loads(live.read_bytes()) else "hosted"
        costs = replace(costs, **{field: hosted_costs(hosted, live)})
    elif hosted or live:
        raise typer.BadParameter("give both --hosted and --live")
    sizing.OUR_COSTS.write_bytes(text := msgspec.json.format(msgspec.json.encode(costs)) + b"\n")
    notes = {"towns": f"\nFitted on {costs.town.ledger}.\n", "orders": f"\nFitted on {costs.ledger}.\n"}
    for name, table in size_tables(costs).items():
        write_block(GUIDE, name, markdown(*table) + notes.get(name, ""))
    typer.echo(text, nl=False)


if __name__ == "__main__":
    typer.run(main)
