"""Counts actions and requests, and records their latencies in HdrHistograms, exact to three digits."""

from collections import Counter, defaultdict
from typing import Any

from hdrh.histogram import HdrHistogram
from msgspec import Struct, field
from msgspec.structs import replace

LONGEST_US = 3_600_000_000
ACTION, LATE = "whole action", "generator's delay"
"""Names of two extra histograms: the time from an action's due time to its end, and to its start."""

BUSY_CORES = 0.85
"""A Python process that uses more than this share of a core counts as saturated."""
LATE_MS, LATE_SHARE, QUEUED_SHARE = 5.0, 0.25, 0.05
MAX_REASONS = 100
TOTALS = ("queued", "due", "served", "retries", "unfinished")
"""The attributes of a `Tally` that are plain numbers."""


class Latency(Struct, frozen=True, kw_only=True):
    """How many times were measured, and their percentiles; all are 0 if none was."""

    count: int
    p50_ms: float
    p95_ms: float
    p99_ms: float
    max_ms: float


class Counts(Struct, frozen=True, kw_only=True):
    """The results of a load test step. An action is one task of a user, with one or more requests.

    Attributes
    ----------
    actions : those that succeeded, from when they were due
    requests : the same for each kind of request
    late : how long after its due time a free user began an action
    queued : actions that found no free user when they were due
    refusals : how often the rules said no when the user did not expect it, by reason
    failures : how often an answer was missing or wrong, by reason
    received : bytes of the answers to each kind of request, where users count them
    due, served : the actions that were due, and those of them that succeeded in time
    retries : how often a client sent a request again
    unfinished : those of the failures that got no answer before their deadline or the end of the test
    """

    actions: Latency
    requests: dict[str, Latency]
    late: Latency
    queued: int
    refusals: dict[str, int]
    failures: dict[str, int]
    received: dict[str, int] = field(default_factory=dict)
    due: int = 0
    served: int = 0
    retries: int = 0
    unfinished: int = 0

    def with_requests_of(self, other: "Counts") -> "Counts":
        """Return these counts merged with `other`, which covers different kinds of requests."""
        return replace(
            self,
            requests=self.requests | other.requests,
            refusals=self.refusals | other.refusals,
            failures=self.failures | other.failures,
            received=self.received | other.received,
            retries=self.retries + other.retries,
            unfinished=self.unfinished + other.unfinished,
        )

    @property
    def is_served(self) -> bool:
        """Whether the latencies are meaningful: nothing failed, and under 1 % was refused."""
        return not self.failures and 100 * sum(self.refusals.values()) < self.actions.count

    def generator_limit(self, cores: float) -> str:
        """Return why the load generator, using `cores`, was a bottleneck; empty if it was not."""
        if cores > BUSY_CORES:
            return f"the generator used {cores:.0%} of a core"
        if self.late.p95_ms > max(LATE_MS, LATE_SHARE * self.actions.p95_ms):
            return f"the generator began actions {self.late.p95_ms:.0f} ms late (p95)"
        if self.queued > QUEUED_SHARE * (due := self.queued + self.late.count):
            return f"{self.queued / due:.0%} of the actions waited for a free user"
        return ""


class Tally:
    """The counts of one process, to which it can add those of others."""

    def __init__(self) -> None:
        self.clear()

    def clear(self) -> None:
        """Forget everything."""
        self._times: dict[str, HdrHistogram] = defaultdict(lambda: HdrHistogram(1, LONGEST_US, 3))
        self._failures: Counter[str] = Counter()
        self.refusals: Counter[str] = Counter()
        self.received: Counter[str] = Counter()
        self.queued = self.due = self.served = self.retries = self.unfinished = 0

    def record(self, name: str, seconds: float) -> None:
        """Record one duration in the histogram `name`."""
        self._times[name].record_value(min(max(round(seconds * 1e6), 0), LONGEST_US))

    def fail(self, reason: str) -> None:
        """Count one failure."""
        has_room = reason in self._failures or len(self._failures) < MAX_REASONS
        self._failures[reason if has_room else "other reasons"] += 1

    def hand_over(self) -> dict[str, Any]:
        """Return all counts in the form that `add` accepts, and reset them."""
        part = {
            "times": {name: times.encode() for name, times in self._times.items()},
            "refusals": dict(self.refusals),
            "failures": dict(self._failures),
            "received": dict(self.received),
            "totals": {name: getattr(self, name) for name in TOTALS},
        }
        self.clear()
        return part

    def add(self, part: dict[str, Any]) -> None:
        """Add the counts that another process returned from `hand_over`."""
        for name, times in part["times"].items():
            self._times[name].decode_and_add(times)
        self.refusals.update(part["refusals"])
        self._failures.update(part["failures"])
        self.received.update(part["received"])
        for name in TOTALS:
            setattr(self, name, getattr(self, name) + part["totals"][name])

    def counts(self) -> Counts:
        """Return what was counted."""
        return Counts(
            actions=self._latency(ACTION),
            requests={name: self._latency(name) for name in sorted(set(self._times) - {ACTION, LATE})},
            late=self._latency(LATE),
            refusals=dict(self.refusals),
            failures=dict(self._failures),
            received=dict(self.received),
            **{name: getattr(self, name) for name in TOTALS},
        )

    def _latency(self, name: str) -> Latency:
        times, shares = self._times[name], [50, 95, 99, 100]
        found_us = times.get_percentile_to_value_dict(shares)
        p50, p95, p99, longest = (found_us.get(share, 0) / 1e3 for share in shares)
        return Latency(count=times.get_total_count(), p50_ms=p50, p95_ms=p95, p99_ms=p99, max_ms=longest)
