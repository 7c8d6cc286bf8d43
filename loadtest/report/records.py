"""What load tests have measured; the JSON beside a report's page is one `Report`."""

from collections.abc import Sequence
from enum import StrEnum
from itertools import takewhile
from pathlib import Path
from statistics import mean
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Struct, field
from msgspec.structs import replace

from loadtest.generator.arrivals import LoadError
from loadtest.generator.tally import Counts
from loadtest.generator.traffic import AT_PORTAL, Activity, Traffic

Positive = Annotated[float, Meta(gt=0)]

MAX_REPORT_BYTES = 50_000_000
QUIET_CORES, EVEN_SPEED = 0.2, 1.2
"""A machine is not quiet if other work takes more cores, or if its speed varies by a larger factor."""
BUSY_AGENTS = 0.5

MEDIAN_MS = 250.0
"""The median latency limit, ms. A report's headline figure is the highest rate that stays within it."""

KEPT_UP = 0.95
"""The share of the due actions that must be completed in time."""


class Kind(StrEnum):
    """What a process does; a validator is an application with its engine."""

    APPLICATION = "application"
    ENGINE = "engine"
    HOLD_NODE = "hold node"
    PORTAL = "portal"
    SERVICE = "service"
    GENERATOR = "generator"
    AGENTS = "agents"


SERVERS = tuple(kind for kind in Kind if kind not in (Kind.GENERATOR, Kind.AGENTS))


class ProcessUsage(Struct, frozen=True, kw_only=True):
    """A process's CPU time, its resident memory at the end, and what it has written to disks."""

    node: str
    kind: Kind
    cpu_s: float
    memory_mb: int
    written_bytes: int = 0


class Usage(Struct, frozen=True, kw_only=True):
    """The CPU time, memory, disk space and network traffic used during a measured interval.

    Attributes
    ----------
    other_cpu_s : of the machine's other work
    chain_bytes : of whole blocks, with headers and the validators' signatures
    peer_bytes, disk_bytes : what one validator, an archive, has sent to its peers and keeps for good
    """

    seconds: Positive
    processes: list[ProcessUsage]
    other_cpu_s: float
    blocks: int
    transactions: int
    transaction_bytes: int
    chain_bytes: int
    peer_bytes: int
    disk_bytes: int

    def cpu_s(self, *kinds: Kind) -> float:
        """Return the average CPU seconds per process, summed over `kinds` (default: a whole node)."""
        return sum(each.cpu_s / self._count(each.kind) for each in self._of(kinds))

    def cores(self, *kinds: Kind) -> float:
        """Return `cpu_s` as a share of one core over the measured interval."""
        return self.cpu_s(*kinds) / self.seconds

    def with_workers(self, workers: Sequence[ProcessUsage]) -> "Usage":
        """Return this usage with Locust's workers in the place of their master, if there are any."""
        if not workers:
            return self
        others = [each for each in self.processes if each.kind is not Kind.GENERATOR]
        return replace(self, processes=[*others, *workers])

    def memory_mb(self) -> float:
        """Return the average resident memory of a node, MB."""
        return sum(each.memory_mb / self._count(each.kind) for each in self._of(()))

    def _of(self, kinds: tuple[Kind, ...]) -> list[ProcessUsage]:
        return [each for each in self.processes if each.kind in (kinds or SERVERS)]

    def _count(self, kind: Kind) -> int:
        return len(self._of((kind,)))


class Step(Struct, frozen=True, kw_only=True):
    """The results of one load step; `due_per_s` is None if users act again right after each answer."""

    name: str
    due_per_s: float | None
    counts: Counts
    usage: Usage
    verification_us: Positive

    @property
    def per_s(self) -> float:
        """Successful actions per second, measured from the start until the last action ended."""
        return self.counts.actions.count / self.usage.seconds

    @property
    def kept_up(self) -> bool:
        """Whether the actions were completed about as fast as they were due, within the median's limit."""
        is_prompt = self.counts.is_served and self.counts.actions.p50_ms <= MEDIAN_MS
        due = (self.due_per_s or 0.0) * (self.usage.seconds - MEDIAN_MS / 1e3)
        return is_prompt and self.counts.actions.count >= KEPT_UP * due

    @property
    def generator_limit(self) -> str:
        """How the generator limited this step; empty if it did not."""
        used_s = [process.cpu_s for process in self.usage.processes if process.kind is Kind.GENERATOR]
        return self.counts.generator_limit(max(used_s, default=0.0) / self.usage.seconds)

    @property
    def chain_bytes_each(self) -> float | None:
        """The bytes that one action adds to the blockchain; None if most actions write nothing."""
        return self.each(self.usage.chain_bytes) if self.each(self.usage.transactions) > 0.5 else None

    def each(self, total: float) -> float:
        """Return one action's share of a total."""
        return total / max(self.counts.actions.count, 1)

    def verifications(self, *kinds: Kind) -> float:
        """Return a node's CPU time for one action, in ECDSA verifications during this step."""
        return self.each(self.usage.cpu_s(*kinds)) * 1e6 / self.verification_us


class Setup(Struct, frozen=True, kw_only=True):
    """The configuration of a load test run: its scenario, and its numbers of validators and users.

    Attributes
    ----------
    small : each validator is kept within a quarter of a core and 1 GB
    own_calls : users make a gRPC call for each transaction, and open no stream
    chain_id : of an existing ledger, whose CPU, memory, disks and peers' traffic were not measured
    workers : the number of Locust workers; 0 if a single process ran all users
    hosts : the number of a rehearsal's machines; 0 if its servers ran on the machine of the test
    """

    scenario: str
    validators: int
    users: int
    small: bool = False
    own_calls: bool = False
    chain_id: str = ""
    workers: int = 0
    hosts: int = 0

    @property
    def ledger(self) -> str:
        """A short description of the ledger, such as `solo` or `4 validators`."""
        small = "small " * self.small
        size = f"{small}solo" if self.validators == 1 else f"{self.validators} {small}validators"
        return f"{self.chain_id} ({size})" if self.chain_id else size

    def __str__(self) -> str:
        return f"{self.scenario} on {self.ledger}{', a call each' * self.own_calls}"


class QuarterHour(Struct, frozen=True, kw_only=True):
    """One measured quarter hour: each home places an order, the gate closes, and the book is cleared."""

    homes: Annotated[int, Meta(gt=0)]
    ordering: Usage
    clearing: Usage


class RateAtMedian(Struct, frozen=True, kw_only=True):
    """The highest arrival rate with a median latency within `median_ms`; None if no rate met it."""

    median_ms: float
    per_s: float | None


class ValidatorCpu(Struct, frozen=True, kw_only=True):
    """A validator's estimated CPU time per block and transaction, and the cores for the paper's load."""

    block_ms: float
    transaction_ms: float
    cores: float


class Run(Struct, frozen=True, kw_only=True):
    """One scenario on one ledger.

    Attributes
    ----------
    lone : one user, who never pauses
    rounds : all users, who never pause, again and again until the rate is steady; the first warms up
    ladder : open arrivals at rising rates, up to the first beyond both the knee and `MEDIAN_MS`
    knee_per_s : None if even the lowest rate was beyond it
    asked : open arrivals at a stated rate
    at_median : None in the reports of earlier releases
    validator_cpu : only for transfers
    """

    setup: Setup
    arrivals: str
    idle: Usage
    lone: Step
    rounds: Annotated[list[Step], Meta(min_length=3)]
    is_steady: bool
    ladder: list[Step]
    knee_per_s: float | None
    asked: Step | None = None
    quarter_hour: QuarterHour | None = None
    at_median: RateAtMedian | None = None
    validator_cpu: ValidatorCpu | None = None

    @property
    def sustained(self) -> Step | None:
        """The fastest step of open arrivals that kept up, if all slower ones did too."""
        return max(
            takewhile(lambda step: step.kept_up, self.ladder), key=lambda step: step.per_s, default=None
        )

    @property
    def sustained_per_s(self) -> int | None:
        """The rate to plan for: what the step `sustained` has completed, rounded down."""
        return None if self.sustained is None else int(min(self.sustained.per_s, self.full.per_s))

    @property
    def full(self) -> Step:
        """The steady state with all users."""
        return median_round(self.rounds)

    @property
    def steps(self) -> list[Step]:
        """All steps."""
        return [*self.rounds, self.lone, *self.ladder, *([self.asked] if self.asked else [])]

    def verifications(self, *kinds: Kind) -> float:
        """Return a node's CPU time per action in ECDSA verifications, averaged after the warm-up."""
        return mean(step.verifications(*kinds) for step in self.rounds[1:])

    @property
    def doubts(self) -> list[str]:
        """Reasons to read the figures with care."""
        limit = self.full.generator_limit
        found: dict[str, object] = {
            f"at full load {limit}, so the servers may carry more": limit,
            "the rate at full load did not become steady": not self.is_steady,
        }
        if self.setup.chain_id:
            found["other clients used the ledger too, and its bytes include theirs"] = self.idle.transactions
        elif not self.setup.hosts:
            found |= _doubts_of_machine(self.steps)
        found |= _doubts_of_refusals(self.steps)
        if self.asked:
            found[f"at the stated rate {self.asked.generator_limit}"] = self.asked.generator_limit
        return [doubt for doubt, holds in found.items() if holds]


def median_round(rounds: list[Step]) -> Step:
    """Return the one of the last three rounds whose rate is in the middle."""
    return sorted(rounds[-3:], key=lambda step: step.per_s)[1]


class TownStep(Step, frozen=True, kw_only=True):
    """One step of a town's load test; `done` counts its activities, except those of a session."""

    done: dict[Activity, int]

    @property
    def amounts(self) -> dict[Activity, float]:
        """The activities in `done` that were served, and the blocks; a transaction may take several."""
        amounts: dict[Activity, float] = {**self.done, Activity.BLOCK: self.usage.blocks}
        if self.counts.due:
            for activity in amounts.keys() & AT_PORTAL:
                amounts[activity] *= self.counts.served / self.counts.due
        return amounts


class Check(Struct, frozen=True, kw_only=True):
    """A target, and whether it was met."""

    name: str
    holds: bool
    detail: str


class Machine(Struct, frozen=True, kw_only=True):
    """A machine of a rehearsal. It runs a number of validators, and maybe the market's service and portal."""

    name: str
    cores: int
    memory_mb: int
    free_disk_gb: float
    validators: int
    has_market: bool


class TownRun(Struct, frozen=True, kw_only=True):
    """One town on one ledger.

    Attributes
    ----------
    planned : agents at home that have planned in the session
    rounds : of the session, with joining
    session, busiest : the session, and the start of a slot, each amid reports and visitors
    alone : each activity by itself
    gate, bills : an order book's gate, and the morning's bills; None in the reports of earlier releases
    outcomes : whether the book and the bills are right
    machines : those of the operator's rehearsal; empty if the test started its own servers
    """

    setup: Setup
    traffic: Traffic
    planned: int
    rounds: Annotated[int, Meta(gt=0)]
    session: TownStep
    busiest: TownStep
    idle: TownStep
    alone: dict[Activity, TownStep]
    gate: TownStep | None = None
    bills: TownStep | None = None
    outcomes: list[Check] = field(default_factory=list)
    kind: str = "sharing"
    machines: list[Machine] = field(default_factory=list)

    def __post_init__(self) -> None:
        if missing := {*self.traffic.busiest(), Activity.BLOCK} - self.alone.keys():
            raise ValueError(f"lacks the step `{min(missing)} alone`")

    @property
    def steps(self) -> list[TownStep]:
        """All steps."""
        return [*self.peaks, self.idle, *self.alone.values()]

    @property
    def verification_us(self) -> float:
        """The machine's mean speed. A step's own figure is one sample, which may be off by half."""
        return round(mean(step.verification_us for step in self.steps), 1)

    @property
    def peaks(self) -> list[TownStep]:
        """The steps with the busiest moments of a day."""
        return [step for step in (self.session, self.busiest, self.gate, self.bills) if step is not None]

    @property
    def doubts(self) -> list[str]:
        """Reasons to read the figures with care."""
        found = {} if self.setup.hosts else _doubts_of_machine(self.steps)
        found |= _doubts_of_refusals(self.steps)
        for step in self.peaks:
            found[f"{step.name}: {step.generator_limit}"] = step.generator_limit
        cores = self.session.usage.cores(Kind.AGENTS)
        found[f"the agents share one process, which took {cores:.0%} of a core and slowed the session"] = (
            cores > BUSY_AGENTS
        )
        return [doubt for doubt, holds in found.items() if holds]

    def __str__(self) -> str:
        return f"town of {self.traffic.homes:,} homes on {self.setup.ledger}"


def _doubts_of_machine(steps: Sequence[Step]) -> dict[str, object]:
    used = [step.usage for step in steps]
    others = sum(each.other_cpu_s for each in used) / sum(each.seconds for each in used)
    units_us = sorted(step.verification_us for step in steps)
    return {
        f"the machine's speed varied: a verification took {units_us[0]:.0f} to {units_us[-1]:.0f} µs": (
            units_us[-1] > EVEN_SPEED * units_us[0]
        ),
        f"other work took {others:.1f} cores of the machine": others > QUIET_CORES,
    }


def _doubts_of_refusals(steps: Sequence[Step]) -> dict[str, object]:
    refused = sum(sum(step.counts.refusals.values()) for step in steps)
    return {f"the rules refused {refused} requests, which count for no rate or time": refused}


class Report(Struct, frozen=True, kw_only=True):
    """All runs of one command; `trades` has the rows of `loadtest.runs.trades.compare_trades`."""

    began: str
    minutes: float
    machine: str
    runs: list[Run]
    towns: list[TownRun] = field(default_factory=list)
    trades: list[dict[str, Any]] = field(default_factory=list)
    checks: list[Check] = field(default_factory=list)


def read_report(path: Path) -> Report:
    """Return the report in a JSON file, or beside a page. May raise `LoadError` or `OSError`."""
    with (path.with_suffix(".json") if path.suffix == ".html" else path).open("rb") as file:
        try:
            return msgspec.json.decode(file.read(MAX_REPORT_BYTES), type=Report)
        except (msgspec.MsgspecError, UnicodeDecodeError, RecursionError) as error:
            raise LoadError(
                f"{path}: is not a report ({error}); name a JSON file written by `wattloom loadtest run`"
            ) from error
