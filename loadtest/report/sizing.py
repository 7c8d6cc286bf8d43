"""Estimates the hardware that a validator needs for a number of homes that trade each quarter hour.

Each resource is taken to cost so much for a block and so much for an order. Two steps of the scenario
`orders` give both: one user makes many blocks with few orders, and full load the opposite. Its other steps
and its real quarter hour check the model. `town_sizing` does the same for a whole town.
"""

import math
from collections.abc import Callable, Sequence
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from chaincode.auction.batch_records import MAX_ORDERS_OF_ROW
from chaincode.auction.records import MAX_ORDERS
from loadtest.generator.arrivals import LoadError
from loadtest.generator.traffic import SLOT_S
from loadtest.report.records import Report, Run, TownRun, Usage
from loadtest.report.town_sizing import (
    DEVICES_PERCENT,
    MAX_CORES,
    BookCosts,
    HostedCosts,
    TownCosts,
    find_limits,
    fit_town,
    with_known_growth,
)
from network.engine import HEARTBEAT_S
from wattloom import DAY_S

OUR_COSTS = Path(__file__).with_name("costs.json")
"""All fitted costs; `python -m benchmarks.capacity` writes them."""

HOMES = (100, 1_000, 10_000, 100_000)
WINDOW_S = 60
"""The model assumes that all orders of a quarter hour arrive within this many seconds."""

WINDOWS_A_DAY = DAY_S // SLOT_S + 8
"""A home's daily load, in orders: one per slot, plus eight for its session, readings and bill."""


class Cost(Struct, frozen=True, kw_only=True):
    """How much of one resource a validator uses for a block, for an order, and in an idle second."""

    block: float
    order: float
    idle: float


class Costs(Struct, frozen=True, kw_only=True):
    """The fitted resource costs of one ledger on one machine.

    Attributes
    ----------
    seconds : the time by the clock; it tells how many blocks are made
    clearing_s : CPU time for each order of a book whose gate has closed
    disk_factor : bytes in an archive's stores for each byte of its blocks
    town, hosted : the model of a whole town
    peer_to_peer : takes the place of `hosted` in a peer-to-peer market with batches
    meter_only : the costs of a home with only a meter, by the kind of market
    batched_cpu_s : a validator's CPU time to take and clear a home's three batched orders
    """

    ledger: str
    verification_us: float
    seconds: Cost
    cpu_s: Cost
    chain_bytes: Cost
    peer_bytes: Cost
    knee_per_s: float
    clearing_s: float
    disk_factor: float
    memory_mb: float
    town: TownCosts
    hosted: HostedCosts
    peer_to_peer: HostedCosts
    batched_cpu_s: float
    meter_only: dict[str, HostedCosts]

    def hosted_in(self, kind: str, devices_percent: float = DEVICES_PERCENT) -> HostedCosts:
        """Return the mean costs of a home in a `sharing` community or a `peer-to-peer` market."""
        mixed = self.hosted if kind == "sharing" else self.peer_to_peer
        hosted = mixed.with_devices(devices_percent, self.meter_only[kind])
        if kind == "sharing":
            return hosted
        book = BookCosts(
            batched_cpu_s=self.batched_cpu_s,
            single_cpu_s=MAX_ORDERS_OF_ROW * (self.cpu_s.order + self.clearing_s),
            single_disk_bytes=MAX_ORDERS_OF_ROW * self.chain_bytes.order * self.disk_factor,
        )
        return replace(hosted, book=book)

    def each_second(self, cost: Cost, orders_per_s: float) -> float:
        """Return what a validator uses in a second, while orders arrive at random.

        An order makes a block, and another one for its state root, as long as there is time for them.
        """
        free_s = max(0.0, 1 - orders_per_s * self.seconds.order)
        most = max(1.0, free_s / max(self.seconds.block, 1e-4))
        blocks = most * (1 - math.exp(-2 * orders_per_s / most))
        return max(cost.idle, blocks * cost.block + orders_per_s * cost.order)

    def most_homes(self, window_s: float) -> int:
        """Return the largest number of homes that one ledger can serve.

        Their orders and clearing leave half of a core free, and arrive no faster than at the measured knee.
        """
        homes = window_s * min(self.knee_per_s, MAX_CORES / max(self.cpu_s.order + self.clearing_s, 1e-6))
        return max(1, int(float(f"{homes:.2g}")))  # more digits were not measured


class Size(Struct, frozen=True, kw_only=True):
    """How many ledgers a number of homes needs, and the resources of each validator.

    Attributes
    ----------
    markets : order books for each quarter hour
    orders_per_s, cores, mbit_per_s : while orders arrive; the last is what it sends to its peers
    """

    homes: int
    ledgers: int
    markets: int
    orders_per_s: float
    cores: float
    mbit_per_s: float
    clearing_s: float
    chain_gb_a_year: float
    archive_gb_a_year: float


class Prediction(Struct, frozen=True, kw_only=True):
    """The ratio of predicted to measured use of each resource, for a load not used in the fit."""

    name: str
    orders_per_s: float
    cpu: float | None
    chain: float | None
    peers: float | None
    disk: float | None


def our_costs() -> Costs:
    """Return the costs that the project has measured."""
    return msgspec.json.decode(OUR_COSTS.read_bytes(), type=Costs)


def costs_of_town(run: TownRun) -> tuple[TownCosts, HostedCosts]:
    """Return the costs that a run has measured, and those of a hosted home's day in its kind of market."""
    ours = our_costs()
    return with_known_growth(fit_town([run]), ours.town), ours.hosted_in(run.kind)


def limits_of(run: TownRun) -> dict[str, int]:
    """Return how many homes the servers of a run carry under each limit, lowest first."""
    return find_limits(run.traffic, *costs_of_town(run), run.machines)


def costs_of(reports: Sequence[Report]) -> Costs:
    """Return the default costs, overridden by those measured in `reports`. May raise `LoadError`."""
    orders = [run for report in reports for run in report.runs if run.quarter_hour]
    towns = [run for report in reports for run in report.towns]
    costs = fit_costs(orders[0]) if orders else our_costs()
    return replace(costs, town=with_known_growth(fit_town(towns), costs.town)) if towns else costs


def fit_costs(run: Run) -> Costs:
    """Fit costs to a run of the `orders` scenario; raise `LoadError` if too few users filled blocks."""
    one, full, traded = run.lone.usage, run.full.usage, run.quarter_hour
    determinant = one.blocks * full.transactions - full.blocks * one.transactions
    if traded is None or determinant <= full.blocks * one.transactions:
        raise LoadError(f"{run.setup}: has too few blocks and orders; run `orders` with more --users")

    if not run.knee_per_s:
        raise LoadError(f"{run.setup}: was too slow even at its lowest rate; run it again on a quiet machine")

    def fit(used: Callable[[Usage], float]) -> Cost:
        return Cost(
            block=max(0.0, (used(one) * full.transactions - used(full) * one.transactions) / determinant),
            order=max(0.0, (used(full) * one.blocks - used(one) * full.blocks) / determinant),
            idle=used(run.idle) / run.idle.seconds,
        )

    def fit_bytes(used: Callable[[Usage], float]) -> Cost:
        cost = fit(used)  # an idle step is too short to see the heartbeat
        return replace(cost, idle=cost.block / HEARTBEAT_S)

    steps = [step.usage for step in run.rounds]
    return replace(
        our_costs(),
        ledger=run.setup.ledger,
        verification_us=run.full.verification_us,
        seconds=fit(lambda usage: usage.seconds),
        cpu_s=fit(Usage.cpu_s),
        chain_bytes=fit_bytes(lambda usage: usage.chain_bytes),
        peer_bytes=fit_bytes(lambda usage: usage.peer_bytes),
        knee_per_s=run.knee_per_s,
        clearing_s=max(0.0, traded.clearing.cpu_s() - run.idle.cores() * traded.clearing.seconds)
        / traded.homes,
        disk_factor=max(
            1.0, sum(each.disk_bytes for each in steps) / max(1, sum(each.chain_bytes for each in steps))
        ),
        memory_mb=full.memory_mb(),
    )


def size_for(homes: int, costs: Costs, window_s: float = WINDOW_S) -> Size:
    """Return the resources that `homes` homes need if each places one order per quarter hour."""
    ledgers = math.ceil(homes / costs.most_homes(window_s))
    each = math.ceil(homes / ledgers)
    per_s, busy_s = each / window_s, WINDOWS_A_DAY * window_s
    day_bytes = (
        busy_s * costs.each_second(costs.chain_bytes, per_s) + (DAY_S - busy_s) * costs.chain_bytes.idle
    )
    return Size(
        homes=homes,
        ledgers=ledgers,
        markets=math.ceil(each / MAX_ORDERS),
        orders_per_s=round(per_s, 1),
        cores=round(costs.each_second(costs.cpu_s, per_s), 2),
        mbit_per_s=round(costs.each_second(costs.peer_bytes, per_s) * 8e-6, 1),
        clearing_s=round(each * costs.clearing_s, 1),
        chain_gb_a_year=round(365 * day_bytes / 1e9, 1),
        archive_gb_a_year=round(365 * day_bytes * costs.disk_factor / 1e9, 1),
    )


def check_model(run: Run, costs: Costs) -> list[Prediction]:
    """Compare the model's predictions with a run's fixed-rate steps and its quarter hour of trading."""
    loads = {step.name: step.usage for step in run.ladder}
    if run.quarter_hour:
        loads[f"a quarter hour of {run.quarter_hour.homes} homes"] = run.quarter_hour.ordering
    return [_predict(name, usage, costs) for name, usage in loads.items()]


def _predict(name: str, usage: Usage, costs: Costs) -> Prediction:
    per_s = usage.transactions / usage.seconds
    pairs = (
        (costs.cpu_s, usage.cpu_s()),
        (costs.chain_bytes, usage.chain_bytes),
        (costs.peer_bytes, usage.peer_bytes),
        (costs.chain_bytes, max(0, usage.disk_bytes) / costs.disk_factor),
    )
    cpu, chain, peers, disk = (
        costs.each_second(cost, per_s) * usage.seconds / used if used else None for cost, used in pairs
    )
    return Prediction(name=name, orders_per_s=per_s, cpu=cpu, chain=chain, peers=peers, disk=disk)
