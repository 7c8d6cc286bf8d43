"""Run one load scenario: at full load, idle, with one user, and then at rising rates."""

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from itertools import takewhile
from pathlib import Path
from types import NoneType

from loadtest.generator.arrivals import GRACE_S, Arrivals, LoadError
from loadtest.generator.process import Generator, Load, Master, RunFailed, running_locust
from loadtest.generator.traffic import TOWN_HOMES, Traffic
from loadtest.report.records import MEDIAN_MS, Kind, RateAtMedian, Run, Setup, Step, Usage, median_round
from loadtest.report.validator_cpu import derive_validator_cpu
from loadtest.runs.quarter_hour import trade_quarter_hour
from loadtest.testbed.quota import within_quota
from loadtest.testbed.rehearsal import Rehearsal
from loadtest.testbed.servers import Servers
from loadtest.testbed.speed import with_verification_us
from loadtest.testbed.staging import Staging, Target
from loadtest.testbed.usage import UsageMeter
from network.consortium.create import NO_PLUGINS
from network.consortium.layout import SAFE_VALIDATORS

USERS = {
    "transfers": 200,
    "orders": 200,
    "batches": 4,
    "sessions": 64,
    "readings": 16,
    "holds": 16,
    "portal": 16,
}
"""The number of users that keeps a ledger busy, for each scenario file in `loadtest/users`."""

TOWN = "town"
"""The scenario of `loadtest.runs.town`, whose rates follow from its homes."""

PORTAL = "portal"
"""Like `TOWN`, it loads a market, and so runs in a rehearsal."""

CROWDED = 10
"""The number of validators above which one machine is so slow that a quarter of the users suffices."""

READINGS_SPEED = 30
"""Meter agents wait for a period of a minute, so their ledger's clock runs fast."""

STEADY, MAX_ROUNDS = 0.10, 6
LADDER = (0.2, 0.4, 0.6, 0.8, 1.0)
"""Rates of open arrivals, as shares of the rate at full load."""
LOWER = (0.1, 0.05)
"""Lower shares of full load, tried if the first step of `LADDER` is already too slow.

This can happen because the rate at full load benefits from large blocks.
"""

KNEE_FACTOR, KNEE_MS = 4, 50.0
ANSWERS_IN_STEP = 4
"""The minimum number of answers per user in a step; a step is extended to reach it."""
HOMES_PER_USER = 4

Tell = Callable[[str], None]


def setup_of(
    scenario: str, validators: int, *, users: int | None = None, small: bool = False, own_calls: bool = False
) -> Setup:
    """Return a setup that can run; the scenario is one of ours or a Locust file. Raise `LoadError`."""
    if scenario not in (*USERS, TOWN) and not (scenario.endswith(".py") and Path(scenario).is_file()):
        raise LoadError(f"{scenario}: choose one of {', '.join(USERS)}, {TOWN}, or name a Locust file")
    if 1 < validators < SAFE_VALIDATORS:
        raise LoadError(
            f"--validators {validators}: choose 1 for a solo ledger, or {SAFE_VALIDATORS} or more"
        )
    if scenario == PORTAL and (validators > 1 or small):
        raise LoadError("portal: its own servers have a solo ledger; leave out --validators and --small")
    if own_calls and scenario in (PORTAL, TOWN):
        raise LoadError(f"--own-calls: does not apply to `{scenario}`; leave it out")
    usual = USERS.get(scenario, 64) // (4 if validators > CROWDED and scenario != TOWN else 1)
    return Setup(
        scenario=scenario, validators=validators, users=users or usual, small=small, own_calls=own_calls
    )


def locustfile_of(scenario: str) -> Path:
    """Return the Locust file of one of our scenarios, or else the file that `scenario` names."""
    return (
        Path(__file__).parents[1] / "users" / f"{scenario}.py"
        if scenario in (*USERS, TOWN)
        else Path(scenario)
    )


def run_scenario(
    setup: Setup,
    arrivals: Arrivals,
    *,
    seconds: float,
    per_s: float | None,
    tell: Tell,
    target: Target | Rehearsal | None = None,
    master: Master | None = None,
    plugins: Mapping[str, int] = NO_PLUGINS,
) -> Run:
    """Start Locust, and measure steps of `seconds` each; `per_s` adds a step at that rate.

    Without a `target`, new servers are started on this machine, whose ledger begins with `plugins`.

    Raises
    ------
    RunFailed, NodeFailed, ClientError : a process does not start, or ends
    """
    with ExitStack() as stack:
        servers: Servers | Staging
        if setup.scenario == PORTAL:
            servers = stack.enter_context(
                _billed_town(target if isinstance(target, Rehearsal) else None, tell)
            )
        elif isinstance(target, Target):
            servers = stack.enter_context(target.connect())
        else:
            tell("servers start")
            servers = stack.enter_context(_started(setup, plugins))
        connecting = "the workers connect, and " if master else ""
        tell(f"{connecting}{setup.users} users get ready")
        file = locustfile_of(setup.scenario)
        log = servers.path / "locust.log"
        options = [*servers.locust_options, *["--own-calls"] * setup.own_calls]
        generator = stack.enter_context(
            running_locust(file, options, users=setup.users, log=log, master=master)
        )
        if setup.small and isinstance(servers, Servers):
            stack.enter_context(within_quota(_validator_pids(servers)))
        steps = Steps(servers, generator, arrivals, setup.users, seconds, tell)
        rounds = steps.until_steady()
        idle = steps.idle()
        lone = steps.lone()
        full_per_s = median_round(rounds).per_s
        reachable_ms = [MEDIAN_MS] if lone.counts.actions.p50_ms <= MEDIAN_MS else []
        ladder = steps.climb(full_per_s, knee_ms(lone), *reachable_ms)
        asked = steps.arriving("stated rate", per_s) if per_s else None
        quarter_hour = None
        if setup.scenario == "orders" and isinstance(servers, Servers):
            homes = HOMES_PER_USER * setup.users
            tell(f"{homes} homes trade a quarter hour")
            quarter_hour = trade_quarter_hour(servers, homes, per_s=full_per_s / 4)

    def rate_within(limit_ms: float) -> float | None:
        found = find_rate(ladder, limit_ms)
        return found and min(found, round(full_per_s, 1))  # a short step can hide an overload

    has_validator_cpu = setup.scenario == "transfers" and target is None
    return Run(
        setup=setup,
        arrivals=arrivals.pattern,
        idle=idle,
        lone=lone,
        rounds=rounds,
        is_steady=is_steady(rounds),
        ladder=ladder,
        knee_per_s=rate_within(knee_ms(lone)),
        asked=asked,
        quarter_hour=quarter_hour,
        at_median=RateAtMedian(median_ms=MEDIAN_MS, per_s=rate_within(MEDIAN_MS)),
        validator_cpu=derive_validator_cpu(idle, lone, rounds) if has_validator_cpu else None,
    )


def is_steady(rounds: Sequence[Step]) -> bool:
    """Tell whether the rates of the last three rounds agree; the very first round only warms up."""
    rates = [step.per_s for step in rounds[1:][-3:]]
    return len(rates) == 3 and max(rates) <= (1 + STEADY) * min(rates)


def knee_ms(lone: Step) -> float:
    """Return the median latency at the knee: four times a lone user's, and at least 50 ms.

    A queue with one server takes four times as long when it is busy three quarters of the time.
    """
    return max(KNEE_FACTOR * lone.counts.actions.p50_ms, KNEE_MS)


def find_rate(ladder: Sequence[Step], limit_ms: float) -> float | None:
    """Return the rate at which the median latency reaches `limit_ms`, interpolated between two steps.

    It is the last good step's rate if the next was not served or is missing, and None without a good step.
    """
    good = list(takewhile(lambda step: _is_good(step, limit_ms), ladder))
    if not good:
        return None
    if len(good) == len(ladder) or not ladder[len(good)].counts.is_served:
        return good[-1].due_per_s
    (low, low_ms), (high, high_ms) = (
        (step.due_per_s or 0.0, max(step.counts.actions.p50_ms, 0.001))
        for step in (good[-1], ladder[len(good)])
    )
    return round(low + (high - low) * math.log(limit_ms / low_ms) / math.log(high_ms / low_ms), 1)


def _is_good(step: Step, limit_ms: float) -> bool:
    return step.counts.is_served and step.counts.actions.p50_ms <= limit_ms


@dataclass
class Steps:
    """Runs load steps against running servers, and measures each step."""

    servers: Servers | Staging
    generator: Generator
    arrivals: Arrivals
    users: int
    seconds: float
    tell: Tell
    grace_s: float = GRACE_S

    def idle(self) -> Usage:
        """Measure the servers without load."""
        self.tell("idle")
        time.sleep(self.seconds / 4)  # slower validators still work on the last blocks
        meter = UsageMeter(self.servers, self.generator.pid)
        time.sleep(self.seconds)
        return meter.read()

    def lone(self) -> Step:
        """Measure one user; raise `RunFailed` if it gets nothing done."""
        step = self._busy("one user", 1)
        self.grace_s = GRACE_S + step.counts.actions.p95_ms / 1e3  # a slow answer alone misses no rate
        return step

    def until_steady(self) -> list[Step]:
        """Keep all users busy, round after round, until the rate is steady or the rounds are used up."""
        rounds = [self._busy("warm-up", self.users)]
        self.seconds = max(self.seconds, ANSWERS_IN_STEP * rounds[0].counts.actions.p50_ms / 1e3)
        while not is_steady(rounds) and len(rounds) < MAX_ROUNDS:
            rounds.append(self._busy(f"full load {len(rounds)}", self.users))
        return rounds

    def climb(self, full_per_s: float, *limits_ms: float) -> list[Step]:
        """Measure a range of arrival rates, to find where the median latency exceeds `limits_ms`."""

        def step(share: float) -> Step:
            return self.arriving(f"{share:.0%} of full load", share * full_per_s)

        ladder = []
        for share in LADDER:
            ladder.append(step(share))
            if not _is_good(ladder[-1], max(limits_ms)):
                break
        for share in LOWER:
            if not _is_good(ladder[0], min(limits_ms)):
                ladder.insert(0, step(share))
        return ladder

    def arriving(self, name: str, per_s: float) -> Step:
        """Measure one step at a mean arrival rate; the step covers one period of the arrival pattern."""
        due_s = self.arrivals.within(self.seconds, math.ceil(per_s * self.seconds))
        return self._play(
            name, Load(users=self.users, seconds=self.seconds, due_s=due_s, grace_s=self.grace_s)
        )

    def _busy(self, name: str, users: int) -> Step:
        step = self._play(name, Load(users=users, seconds=self.seconds))
        if not step.counts.actions.count:
            reasons = [*step.counts.failures, *step.counts.refusals, "its tasks measure no request"]
            raise RunFailed(f"{name}: no action succeeded: {reasons[0]}")
        return step

    def _play(self, name: str, load: Load) -> Step:
        self.tell(name)
        meter = UsageMeter(self.servers, self.generator.pid)
        until_s = time.perf_counter() + load.seconds
        counts, unit_us = with_verification_us(lambda: self.generator.play(load))
        time.sleep(max(0.0, until_s - time.perf_counter()))  # the last arrival may come well before the end
        usage = meter.read().with_workers(self.generator.workers)
        return Step(
            name=name,
            due_per_s=None if load.due_s is None else round(len(load.due_s) / load.seconds, 2),
            counts=counts,
            usage=usage,
            verification_us=unit_us,
        )


@contextmanager
def _started(setup: Setup, plugins: Mapping[str, int]) -> Iterator[Servers]:
    with Servers(plugins) as servers:
        servers.start_ledger(setup.validators, speed=READINGS_SPEED if setup.scenario == "readings" else 1)
        if setup.scenario == "holds":
            servers.start_hold_nodes()
        yield servers


@contextmanager
def _billed_town(rehearsal: Rehearsal | None, tell: Tell) -> Iterator[Staging]:
    """Start a rehearsal's servers, or those of a new town, and let its service bill a day."""
    # The market's modules load slowly, and the other scenarios do not need them.
    from loadtest.testbed.installation import example_installation
    from loadtest.testbed.stage import local_rehearsal, running_stage

    with ExitStack() as stack:
        if rehearsal is None:
            example = example_installation(Traffic(homes=TOWN_HOMES), validators=1)
            rehearsal = stack.enter_context(local_rehearsal(example, tell))
        stage = stack.enter_context(running_stage(rehearsal, tell, has_session=False))
        tell("the service registers the homes, and bills a day")
        stage.ask_market("start_service", NoneType)
        stage.bill_yesterday()
        yield stage


def _validator_pids(servers: Servers) -> list[list[int]]:
    pids: dict[str, list[int]] = {}
    for (node, kind), process in servers.processes.items():
        if kind in (Kind.APPLICATION, Kind.ENGINE):
            pids.setdefault(node, []).append(process.pid)
    return list(pids.values())
