"""The tables of a report, for the terminal and the page alike."""

import math
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from msgspec.structs import astuple

from loadtest.generator.traffic import Activity
from loadtest.report.records import MEDIAN_MS, Kind, Run, TownRun
from loadtest.report.sizing import Prediction, Size
from loadtest.report.town_sizing import Deviation, Server, TownSize
from loadtest.report.validator_cpu import BLOCKS_PER_S, PAPER_MS, PAPER_PER_S

PAPER_CPU_PERCENT, PAPER_MEMORY_MB, PAPER_BLOCK_BYTES = 1.2, 565, 157e6 / 33_846
"""Source: Q. Yang, H. Wang et al., ACM e-Energy 2021, sections 5 and A.1."""

VALIDATOR_CPU = f"Derived: one validator's CPU for {PAPER_PER_S} transfers in {BLOCKS_PER_S} blocks a second"

MAX_EXTRAPOLATION = 10
"""A verdict is called rough if it is for more than this many times the measured homes."""

Cell = str | float | None


class Table(NamedTuple):
    """Names of columns, and rows of texts."""

    columns: Sequence[str]
    rows: list[list[str]]


def verdict(run: Run) -> str:
    """Say in one sentence which rate a run has sustained."""
    subject = f"The scenario {run.setup} sustained"
    if (step := run.sustained) is None:
        return f"{subject} none of the tested rates with half of its actions done within {MEDIAN_MS:g} ms."
    per_s = run.sustained_per_s or 0
    rate = {0: "less than one action", 1: "one action"}.get(per_s, f"{per_s:,} actions")
    half_ms = math.ceil(step.counts.actions.p50_ms)
    return f"{subject} {rate} a second, half of them done within {half_ms} ms, so plan for no more."


def overview(runs: Sequence[Run]) -> Table:
    """Return a row for each run."""
    return _table(
        {
            "run": str(run.setup),
            "sustained, actions/s": run.sustained_per_s,
            "one user, p50 ms": run.lone.counts.actions.p50_ms,
            "full load, actions/s": run.full.per_s,
            "p95 ms": run.full.counts.actions.p95_ms,
            **_if_local(
                run, {"CPU, verifications": run.verifications(), "memory, MB": run.full.usage.memory_mb()}
            ),
            "chain, bytes": run.full.chain_bytes_each,
        }
        for run in runs
    )


def steps(run: Run) -> Table:
    """Return a row for each step."""
    return _table(
        {
            "step": step.name + " *" * bool(step.generator_limit),
            "due/s": step.due_per_s,
            "done/s": step.per_s,
            "served": f"{step.counts.served}/{step.counts.due}",
            "p50 ms": step.counts.actions.p50_ms,
            "p95 ms": step.counts.actions.p95_ms,
            "p99 ms": step.counts.actions.p99_ms,
            "refused": sum(step.counts.refusals.values()),
            "failed": sum(step.counts.failures.values()),
            "retries": step.counts.retries,
            **_if_local(run, {"node, cores": step.usage.cores()}),
            "Locust, cores": step.usage.cores(Kind.GENERATOR),
        }
        for step in run.steps
    )


def _if_local(run: Run, cells: dict[str, Cell]) -> dict[str, Cell]:
    """Return cells about the servers' processes, unless the run saw the ledger only from outside."""
    return {} if run.setup.chain_id else cells


def requests(run: Run) -> Table:
    """Return a row for each kind of request at full load."""
    names = ("request", "count", "p50 ms", "p95 ms", "p99 ms", "max ms")
    times = run.full.counts.requests.items()
    return _table(dict(zip(names, (name, *astuple(each)), strict=True)) for name, each in times)


def processes(run: Run) -> Table:
    """Return a row for each process."""
    full = run.full.usage
    return _table(
        {
            "process": f"{busy.node} {busy.kind}",
            "idle, cores": idle.cpu_s / run.idle.seconds,
            "full load, cores": busy.cpu_s / full.seconds,
            "memory, MB": busy.memory_mb,
        }
        for idle, busy in zip(run.idle.processes, full.processes, strict=True)
    )


def paper_runs(runs: Sequence[Run]) -> list[Run]:
    """Return the runs that are compared with the paper: transfers, preferably without `own_calls`."""
    transfers = [run for run in runs if run.setup.scenario == "transfers" and not run.setup.chain_id]
    return [run for run in transfers if not run.setup.own_calls] or transfers


def beside_paper(runs: Sequence[Run]) -> Table:
    """Return a row of measured figures for each run of transfers, and the paper's below them."""
    ours: list[dict[str, Cell]] = [
        {
            "ledger": run.setup.ledger,
            "sustained, transactions/s": run.sustained_per_s,
            "full load, transactions/s": run.full.per_s,
            "one user, p50 ms": run.lone.counts.actions.p50_ms,
            "idle CPU, %": 100 * run.idle.cores(),
            "memory, MB": run.idle.memory_mb(),
            "bytes a block": run.lone.usage.chain_bytes / max(run.lone.usage.blocks, 1),
        }
        for run in paper_runs(runs)
    ]
    paper = (None, PAPER_PER_S, PAPER_MS, PAPER_CPU_PERCENT, PAPER_MEMORY_MB, PAPER_BLOCK_BYTES)
    return _table([*ours, dict(zip(ours[0], ("paper: 5, 10, 20", *paper), strict=True))] if ours else [])


def validator_cpu(runs: Sequence[Run]) -> Table:
    """Return a row of derived figures for each run of transfers that has them."""
    return _table(
        {
            "ledger": run.setup.ledger,
            f"cores for {PAPER_PER_S}/s": cpu.cores,
            "of them idle": run.idle.cores(),
            "CPU ms a block": cpu.block_ms,
            "CPU ms a transfer": cpu.transaction_ms,
        }
        for run in paper_runs(runs)
        if (cpu := run.validator_cpu)
    )


def trades(rows: Sequence[dict[str, Any]]) -> Table:
    """Return a row for each way to trade."""
    names = {
        "way": "way",
        "trades": "trades",
        "held_ms": "money is held, ms",
        "paid_ms": "seller is paid, ms",
        "per_minute": "trades a minute",
        "txs": "transactions",
        "chain_bytes": "chain, bytes",
    }
    return _table({name: row.get(key) for key, name in names.items()} for row in rows)


def sizes(found: Sequence[Size]) -> Table:
    """Return a row for each number of homes."""
    names = "homes|ledgers|books|orders/s|cores|Mbit/s|clearing, s|blocks, GB a year|archive, GB a year"
    return Table(names.split("|"), [[f"{each:,}" for each in astuple(size)] for size in found])


def predictions(found: Sequence[Prediction]) -> Table:
    """Return a row for each load that checks the model."""
    names = ("load", "orders/s", "CPU", "chain bytes", "bytes to peers", "archive's disk")
    return _table(dict(zip(names, astuple(each), strict=True)) for each in found)


def town_requests(run: TownRun) -> Table:
    """Return a row for each kind of request in a town's peaks, and in its visits to the portal."""
    rows: list[dict[str, Cell]] = []
    for step in (*run.peaks, run.alone[Activity.VIEW]):
        counts = step.counts
        reasons = [*counts.failures.items(), *counts.refusals.items()]
        failed = Counter[str]()
        for reason, times in reasons:
            failed[reason.partition(": ")[0].removesuffix(_code(reason))] += times
        for name in sorted({*counts.requests, *failed}):
            times_ms = counts.requests.get(name)
            received = counts.received.get(name)
            rows.append(
                {
                    "step": step.name,
                    "request": name,
                    "count": times_ms.count if times_ms else 0,
                    "errors": failed[name],
                    "p50 ms": times_ms.p50_ms if times_ms else None,
                    "p95 ms": times_ms.p95_ms if times_ms else None,
                    "max ms": times_ms.max_ms if times_ms else None,
                    "bytes each": received // times_ms.count if received and times_ms else None,
                }
            )
    return _table(rows)


def _code(reason: str) -> str:
    """Return the error code that ends a refusal's reason, such as " BOOK_FULL"; empty for a failure."""
    return "" if ": " in reason else f" {reason.rpartition(' ')[2]}"


def town_servers(run: TownRun) -> Table:
    """Return a row for each server in a town's peaks and idle time."""
    rows: list[dict[str, Cell]] = []
    for step in (*run.peaks, run.idle):
        usage, received = step.usage, step.counts.received
        by_portal = sum(size for name, size in received.items() if name.startswith("/"))
        answered = {Server.PORTAL: by_portal, Server.VALIDATOR: sum(received.values()) - by_portal}
        rows += [
            {
                "step": step.name,
                "seconds": usage.seconds,
                "server": server,
                "cores": server.used(usage, "cpu_s") / usage.seconds,
                "memory, MB": server.used(usage, "memory_mb"),
                "answers, kB": answered[server] / 1e3 if server in answered else None,
                "disk writes, kB": server.used(usage, "written_bytes") / 1e3,
                "blocks, kB": usage.chain_bytes / 1e3 if server is Server.VALIDATOR else None,
            }
            for server in Server
        ]
    return _table(rows)


def town_verdict(run: TownRun, found: Mapping[str, int]) -> str:
    """Say for how many homes the servers suffice under the limits in `found`, and what was busiest."""
    limit, homes = next(iter(found.items()))
    cores, server, name = max(
        (server.used(step.usage, "cpu_s") / step.usage.seconds, server, step.name)
        for step in run.peaks
        for server in Server
    )
    carried = f"suffice for about {homes:,} homes" if homes > 1 else "do not suffice for a market"
    verdict = (
        f"These servers {carried}; the limit is {limit}. With {run.traffic.homes:,} homes, of which "
        f"{run.traffic.at_home_percent:.0f} % ran their own agent, the busiest server was the {server}, "
        f"which used {cores:.2f} cores in the step '{name}'."
    )
    if homes > MAX_EXTRAPOLATION * run.traffic.homes:
        verdict += " So few homes give only a rough estimate; repeat the test with --homes near your goal."
    if slowed := next((step for step in run.peaks if step.generator_limit), None):
        verdict += (
            f" In the step '{slowed.name}' the load generator was a limit ({slowed.generator_limit}), so "
            "latencies may be too high; add --users or workers."
        )
    return verdict


def town_sizes(found: Sequence[TownSize]) -> Table:
    """Return a row for each number of homes and each server."""
    return _table(
        {
            "homes": f"{size.homes:,}",
            "markets": size.markets,
            "server": server,
            "cores": needs.cores,
            "mean cores": needs.mean_cores,
            "memory, MB": needs.memory_mb,
            "disk, GB a year": f"{needs.disk_gb_a_year:,}",
        }
        for size in found
        for server, needs in size.servers.items()
    )


def limits(found: Mapping[str, int]) -> Table:
    """Return a row for each limit of a market."""
    return _table({"homes": f"{homes:,}", "limit": limit} for limit, homes in found.items())


def deviations(found: Sequence[Deviation]) -> Table:
    """Return a row for each figure that checks the model of a town."""
    return _table(
        {"figure": each.name, "predicted": each.predicted, "measured": each.measured, "ratio": each.ratio}
        for each in found
    )


def _table(rows: Iterable[dict[str, Cell]]) -> Table:
    listed = list(rows)
    columns = list(listed[0]) if listed else []
    return Table(columns, [[_text(row.get(column)) for column in columns] for row in listed])


def _text(cell: Cell) -> str:
    if not isinstance(cell, float):
        return "-" if cell is None else str(cell)
    if cell >= 100:
        return f"{cell:.0f}"
    return f"{cell:.1f}" if cell >= 10 else f"{cell:.2f}"
