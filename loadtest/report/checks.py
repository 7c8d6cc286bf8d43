"""Check load test results against given targets, and against an earlier report."""

import math
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple

from loadtest.generator.tally import Counts
from loadtest.generator.traffic import AT_PORTAL
from loadtest.report.records import KEPT_UP, MEDIAN_MS, SERVERS, Check, Kind, Run, Step, TownRun

AGAINST = "against the earlier run"
TOLERANCE_PERCENT = 20
MAX_REFUSED_PERCENT = 1
SMALLEST_CORES = 0.02
"""Minimum CPU use for a comparison, in cores. Below it, the system's CPU ticks are too coarse."""


class Figure(NamedTuple):
    """A metric by which two runs are compared; `read` returns None if a run lacks it."""

    name: str
    read: Callable[[Run], float | None]
    more_is_better: bool = False


def _cpu_of(kind: Kind) -> Figure:
    return Figure(
        f"{kind}'s CPU for an action, in verifications",
        lambda run: run.verifications(kind) if run.full.usage.cores(kind) > SMALLEST_CORES else None,
    )


FIGURES = (
    Figure(
        f"actions a second at a median of {MEDIAN_MS:g} ms",
        lambda run: (run.at_median.per_s or 0.0) if run.at_median else None,
        more_is_better=True,
    ),
    Figure("actions a second at full load", lambda run: run.full.per_s, more_is_better=True),
    Figure("actions a second at the knee", lambda run: run.knee_per_s or 0.0, more_is_better=True),
    Figure("one user's median, ms", lambda run: run.lone.counts.actions.p50_ms),
    *map(_cpu_of, SERVERS),
    Figure("a node's memory, MB", lambda run: run.full.usage.memory_mb()),
    Figure("chain bytes for an action", lambda run: run.full.chain_bytes_each),
)


def check_targets(run: Run, *, min_rate: float | None = None, max_p95_ms: float | None = None) -> list[Check]:
    """Return whether a run has carried its load, and meets the targets that are given."""
    found = [_check_requests(str(run.setup), run.steps)]
    if run.asked:
        counts = run.asked.counts
        faults = [fault for fault in (find_shortfall(counts), find_refusals([counts])) if fault]
        found.append(
            Check(name="--rate", holds=not faults, detail="; ".join(faults) or describe_load([counts]))
        )
    if min_rate is not None:
        knee = run.knee_per_s or 0.0
        detail = f"{knee:,.1f} actions a second at the knee, wanted {min_rate:g}"
        found.append(Check(name="--min-rate", holds=knee >= min_rate, detail=detail))
    if max_p95_ms is not None and run.asked:
        counts = run.asked.counts
        holds = counts.is_served and counts.actions.p95_ms <= max_p95_ms
        detail = f"{counts.actions.p95_ms:,.1f} ms over {counts.actions.count} actions, wanted {max_p95_ms:g}"
        detail += "" if counts.is_served else "; others were refused or failed"
        found.append(Check(name="--max-p95-ms", holds=holds, detail=detail))
    return found


def check_town_targets(run: TownRun, *, max_p95_ms: float | None = None) -> list[Check]:
    """Check that a town's load was served, its outcomes are right, and its latency is in bounds."""
    detail = f"{run.planned} of {run.traffic.invited} agents at home have planned, in {run.rounds} rounds"
    found = [
        _check_requests(str(run), run.steps),
        Check(name="the session", holds=run.planned == run.traffic.invited, detail=detail),
        *run.outcomes,
        _check_arrival(run),
    ]
    if max_p95_ms is not None:
        requests = [each for step in run.peaks for each in step.counts.requests.items()]
        p95_ms, name = max(((times.p95_ms, name) for name, times in requests), default=(math.inf, "nothing"))
        detail = f"{p95_ms:,.1f} ms for {name}, wanted {max_p95_ms:g}"
        found.append(Check(name="--max-p95-ms", holds=p95_ms <= max_p95_ms, detail=detail))
    return found


def _check_arrival(run: TownRun) -> Check:
    planned = sum(step.done.get(activity, 0) for step in run.steps for activity in AT_PORTAL)
    served = sum(step.counts.served for step in run.steps)
    detail = f"the portal has served {served} of {planned} planned actions"
    return Check(name="the load", holds=served >= KEPT_UP * planned, detail=detail)


def _check_requests(name: str, steps: Sequence[Step]) -> Check:
    counts = [step.counts for step in steps]
    failures = _add_up(each.failures for each in counts)
    faults = [fault for fault in (_most_common(failures), find_refusals(counts)) if fault]
    detail = "; ".join([*(faults or ["no request failed"]), describe_load(counts)])
    return Check(name=name, holds=not faults, detail=detail)


def describe_load(counts: Sequence[Counts]) -> str:
    """Say how much of the load of some steps was served, and what it took."""
    due = sum(each.due for each in counts)
    totals = {"actions due": due, "served": sum(each.served for each in counts)} if due else {}
    totals["refusals"] = _add_up(each.refusals for each in counts).total()
    totals["retries"] = sum(each.retries for each in counts)
    totals["unfinished calls"] = sum(each.unfinished for each in counts)
    return ", ".join(f"{name}: {total}" for name, total in totals.items())


def find_refusals(counts: Sequence[Counts]) -> str:
    """Return a sentence if too many requests were refused unexpectedly, and otherwise an empty string."""
    refusals = _add_up(each.refusals for each in counts)
    failures = _add_up(each.failures for each in counts)
    answered = sum(times.count for each in counts for times in each.requests.values())
    requests = answered + refusals.total() + failures.total()
    if 100 * refusals.total() <= MAX_REFUSED_PERCENT * requests:
        return ""
    return (
        f"{refusals.total()} of {requests} requests were refused, more than {MAX_REFUSED_PERCENT} % "
        f"({_most_common(refusals)})"
    )


def find_shortfall(counts: Counts) -> str:
    """Return a sentence if too few of the due actions were served, and otherwise an empty string."""
    if counts.served >= KEPT_UP * counts.due:
        return ""
    remedy = "; actions waited for a free user, so add users or lower the rate" if counts.queued else ""
    return f"the rate was missed: {counts.served} of {counts.due} due actions were served in time{remedy}"


def _add_up(parts: Iterable[Mapping[str, int]]) -> Counter[str]:
    return sum(map(Counter, parts), Counter[str]())


def _most_common(reasons: Counter[str]) -> str:
    return "; ".join(f"{count} times {reason}" for reason, count in reasons.most_common(3))


def compare_runs(earlier: Sequence[Run], later: Sequence[Run], tolerance_percent: float) -> list[Check]:
    """Compare runs that have the same setup; a check fails if a figure worsened beyond the tolerance."""
    known = {run.setup: run for run in earlier}
    found = []
    for run in later:
        if before := known.get(run.setup):
            worse = list(_worse(before, run, tolerance_percent / 100))
            detail = "; ".join(worse) or f"no figure is more than {tolerance_percent:g} % worse"
            old_us, new_us = before.full.verification_us, run.full.verification_us
            if worse and new_us > 1.1 * old_us:
                detail += f" (the machine was slower, too: a verification took {new_us:g} µs, not {old_us:g})"
            found.append(Check(name=f"{run.setup}, {AGAINST}", holds=not worse, detail=detail))
    nothing = "it has no run with the same scenario, validators and users"
    return found or [Check(name="the earlier report", holds=False, detail=nothing)]


def _worse(before: Run, after: Run, tolerance: float) -> Iterator[str]:
    for figure in FIGURES:
        old = figure.read(before)
        new = figure.read(after)
        if old and new is not None:
            change = new / old - 1
            if (-change if figure.more_is_better else change) > tolerance:
                yield f"{figure.name}: {old:,.1f} -> {new:,.1f} ({change:+.0%})"
