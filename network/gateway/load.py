"""The load of one gateway: its limits, and the metrics that it counts."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.process_collector import ProcessCollector
from prometheus_client.registry import Collector

from chaincode.api.execution import Status
from network.gateway.activity import RecentActivity
from network.transactions import MAX_TRANSACTION_BYTES
from wattloom.rpc.calls import STALL_S
from wattloom.rpc.server import BUCKETS_S

MAX_REQUEST_BYTES: Final = 2 * MAX_TRANSACTION_BYTES
"""Twice the transaction limit, so that a slightly oversized one gets the ledger's own error message."""

BUNDLE_BYTES: Final = 1 << 16
"""The size of a bundle of events. It fits gRPC's smallest window, so a slow follower still makes progress."""

MESSAGE_BYTES: Final = 2 << 20
"""A message of a stream takes no further results once they have this size. Clients accept 64 MB."""

LARGE_CALL_BYTES: Final = 4 << 10
"""A larger call of a plug-in counts against `Limits.large_call_bytes`."""

MAX_WAIT_MS: Final = 30_000
"""The longest that CommitStatus waits."""


@dataclass(frozen=True, slots=True)
class Limits:
    """Concurrency limits and timeouts of one gateway.

    Attributes
    ----------
    pending : transactions received and not in a block yet; calls of plug-ins get half of them
    pending_per_member : pending transactions of one member, so that no member can use up the whole limit; see
        `MemberNames`
    streams : Events and Blocks calls at a time; non-members get a quarter of them, if they may read at all
    streams_per_caller : streams of one member, or of non-members from one network address
    questions_per_caller : Evaluate and Prove calls at a time
    idle_calls : calls that wait for their callers, or whose callers are unknown
    stall_s : timeout after which a caller that leaves a message unread is disconnected
    grace_s : grace period for calls in progress when the gateway stops
    large_call_bytes : total size of the pending large calls of plug-ins; one member gets a quarter of it
    reserved : places beyond `pending` for the officers of the organisation that runs a network's node; its
        other members may take the first half of them
    """

    pending: int = 4_096
    pending_per_member: int = 1_024
    streams: int = 1_024
    streams_per_caller: int = 32
    questions_per_caller: int = 64
    idle_calls: int = 2_048
    stall_s: float = STALL_S
    grace_s: float = 5.0
    large_call_bytes: int = 8 << 20
    reserved: int = 1_024


DEFAULT_LIMITS: Final = Limits()


class TimerMetrics(Collector):
    """Reports the timers that have failed."""

    def __init__(self, suspended: Callable[[], Mapping[str, int]]) -> None:
        self._suspended = suspended

    def collect(self) -> Iterator[GaugeMetricFamily]:
        """Yield the metric."""
        timers = GaugeMetricFamily("wattloom_timers_suspended", "Failed timers.", labels=["function"])
        for function, count in self._suspended().items():
            timers.add_metric([function], count)
        yield timers


class Metrics:
    """The counters of one gateway, in a registry of their own."""

    def __init__(
        self, *, pending: Callable[[], int], height: Callable[[], int], time_s: Callable[[], int]
    ) -> None:
        self.registry = CollectorRegistry()
        self.recent = RecentActivity()
        ProcessCollector(registry=self.registry)
        self.calls = Counter(
            "wattloom_gateway_calls",
            "Calls ended, by method and gRPC status code.",
            ["method", "code"],
            registry=self.registry,
        )
        committed = Counter(
            "wattloom_gateway_submissions",
            "Submitted transactions that a block holds, by what became of them.",
            ["outcome"],
            registry=self.registry,
        )
        self._committed = {status.value: committed.labels(status.name.lower()) for status in Status}
        self._seconds = Histogram(
            "wattloom_gateway_submit_seconds",
            "Time from receiving a transaction to its durable block.",
            buckets=BUCKETS_S,
            registry=self.registry,
        )
        self._gauge("wattloom_gateway_pending_transactions", "Received and not in a block yet.", pending)
        self._gauge("wattloom_ledger_height", "Height of the last block that the gateway has seen.", height)
        self._gauge(
            "wattloom_ledger_time_seconds", "The ledger's time; it stops while a block is owed.", time_s
        )

    def committed(self, status: int, seconds: float) -> None:
        """Record the outcome and latency of a committed transaction."""
        self._committed[status].inc()
        self._seconds.observe(seconds)
        self.recent.time_confirmation(seconds)

    def _gauge(self, name: str, words: str, read: Callable[[], int]) -> None:
        Gauge(name, words, registry=self.registry).set_function(read)
