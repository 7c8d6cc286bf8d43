"""Estimates the resources of a town's servers from their idle cost and their cost per activity.

A run of the scenario `town` gives both, from its steps with one activity alone and from its session. What
hosted homes cost in a whole day comes from a replay and a live run. A larger town checks the model.
"""

import math
from collections.abc import Callable, Mapping, Sequence
from enum import StrEnum
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from chaincode.auction.batch_records import MAX_BATCHED_ORDERS, MAX_ORDERS_OF_ROW
from chaincode.transactive.masked_records import MAX_MASKED_HOMES
from loadtest.generator.traffic import Activity, Traffic
from loadtest.report.records import Kind, Machine, TownRun, TownStep, Usage
from network.engine import HEARTBEAT_S
from network.gateway.load import Limits
from wattloom import DAY_S

MAX_CORES: Final = 0.5
"""A server works on one core, and should keep half of it free."""

SESSION_S: Final = 600
"""The time limit of a day-ahead session, s; no iteration starts after it."""

BOOKS_A_DAY: Final = 96
ORDERING_S: Final = 150
"""The time in which the orders of a peer-to-peer book arrive, s."""

LOOK_SHARE: Final = 1 / 3
"""The cost of reading a round (an event and a query) relative to planning a slot (six queries)."""

DEVICES_PERCENT: Final = 50
"""The share of homes with a battery, car or heat pump in the town in which `HostedCosts` are measured."""

MEASURED_HOMES: Final = 30_000
"""The largest market that was run. Its homes had only a meter; see `benchmarks.meter_town`."""

Amounts = Mapping[Activity, float]


class Server(StrEnum):
    """A server that an operator runs. With a solo ledger, add the validator's use to the service's."""

    VALIDATOR = "validator"
    SERVICE = "service"
    PORTAL = "portal"

    def used(self, usage: Usage, figure: str) -> float:
        """Return this server's total of a `ProcessUsage` field; for validators, the busiest one's."""
        kinds = (Kind.APPLICATION, Kind.ENGINE) if self is Server.VALIDATOR else (Kind(self.value),)
        own = [each for each in usage.processes if each.kind in kinds]
        nodes = {each.node for each in own}
        return max(float(sum(getattr(each, figure) for each in own if each.node == node)) for node in nodes)


SERVED: Final = {
    Server.VALIDATOR: (Activity.BLOCK, Activity.NEWS, Activity.SLOT, Activity.VIEW),
    Server.SERVICE: (Activity.BLOCK,),
    Server.PORTAL: (Activity.BLOCK, Activity.REPORT, Activity.NEWS, Activity.VIEW),
}
"""The activities that cost each server CPU outside a session. Service and portal read every block."""


class ServerCosts(Struct, frozen=True, kw_only=True):
    """One server's costs: CPU when idle and per activity, base memory, and memory per home."""

    idle_cores: float
    cpu_s: dict[Activity, float]
    memory_mb: float
    home_memory_mb: float = 0.0

    def memory_of(self, homes: int) -> float:
        """Return the memory for a number of homes, MB."""
        return self.memory_mb + homes * self.home_memory_mb

    def cpu_of(self, amounts: Amounts, seconds: float = 1.0) -> float:
        """Return the CPU seconds that `amounts` need in `seconds`; for rates, this equals cores."""
        return self.idle_cores * seconds + sum(self.cpu_s.get(each, 0.0) * n for each, n in amounts.items())


class Bytes(Struct, frozen=True, kw_only=True):
    """The bytes used per block, and per answer in a day-ahead session."""

    block: float
    answer: float

    def of(self, amounts: Amounts) -> float:
        """Return the bytes that the blocks and session answers in `amounts` use."""
        return self.block * amounts[Activity.BLOCK] + self.answer * amounts[Activity.ANSWER]


class TownCosts(Struct, frozen=True, kw_only=True):
    """The fitted resource costs of a town's servers on one machine.

    Attributes
    ----------
    homes : of the run that it was fitted to
    largest_homes : of the largest run, which tells how memory grows; 0 if that is not known
    rounds, blocks : of a session
    chain_bytes, disk_bytes, peer_bytes : as in `Usage`
    """

    ledger: str
    homes: int
    largest_homes: int = 0
    rounds: int
    blocks: int
    verification_us: float
    servers: dict[Server, ServerCosts]
    chain_bytes: Bytes
    disk_bytes: Bytes
    peer_bytes: Bytes


class BookCosts(Struct, frozen=True, kw_only=True):
    """What a validator spends on a home's orders in one book of a peer-to-peer market.

    Attributes
    ----------
    batched_cpu_s : for a hosted home, by `benchmarks.order_batches`
    single_cpu_s, single_disk_bytes : for an agent at home, which signs each order, by the scenario `orders`
    """

    batched_cpu_s: float
    single_cpu_s: float
    single_disk_bytes: float

    def cpu_of(self, traffic: Traffic) -> float:
        """Return the CPU seconds for a whole book."""
        return (traffic.homes - traffic.agents) * self.batched_cpu_s + traffic.agents * self.single_cpu_s


class HostedCosts(Struct, frozen=True, kw_only=True):
    """The resources that one hosted home uses per day, measured by `benchmarks.town` and `live_town`.

    Attributes
    ----------
    cpu_s : of the service with its solo ledger and its workers: ticks, slots, session and bill
    memory_mb, home_memory_mb : the peak of all these, and what a home adds
    ledger_bytes, records_bytes, views_bytes : growth of the ledger, the utility's records, and the read model
    book : None in a sharing community
    devices_percent : the share of homes with devices for which these mean costs hold
    """

    cpu_s: float
    memory_mb: float
    home_memory_mb: float
    ledger_bytes: float
    records_bytes: float
    views_bytes: float
    book: BookCosts | None = None
    devices_percent: float = DEVICES_PERCENT

    def with_devices(self, percent: float, meter_only: "HostedCosts") -> "HostedCosts":
        """Return the mean costs of a town with another share of homes that have devices."""
        if percent == self.devices_percent:
            return self
        weight = percent / self.devices_percent

        def mean(name: str) -> float:
            least: float = getattr(meter_only, name)
            most: float = getattr(self, name)
            return max(least + weight * (most - least), min(least, most))

        names = "cpu_s", "home_memory_mb", "ledger_bytes", "records_bytes", "views_bytes"
        return replace(self, devices_percent=percent, **{name: mean(name) for name in names})


class Needs(Struct, frozen=True, kw_only=True):
    """One server's requirements; `cores` is for its busiest minutes, and `mean_cores` for a day."""

    cores: float
    mean_cores: float
    memory_mb: int
    disk_gb_a_year: float


class TownSize(Struct, frozen=True, kw_only=True):
    """How many markets, each with its own ledger, a town needs, and the servers of each market."""

    homes: int
    markets: int
    servers: dict[Server, Needs]


class Deviation(Struct, frozen=True, kw_only=True):
    """A predicted and a measured value, for a town that was not used to fit the model."""

    name: str
    predicted: float
    measured: float

    @property
    def ratio(self) -> float:
        """The ratio of the predicted to the measured value."""
        return self.predicted / self.measured


def fit_town(runs: Sequence[TownRun]) -> TownCosts:
    """Fit costs to the smallest town; take memory growth and session length from the largest."""
    small, large = (pick(runs, key=lambda run: run.traffic.homes) for pick in (min, max))
    lone, session = small.alone[Activity.BLOCK].usage, small.session.usage

    def fit(used: Callable[[Usage], int]) -> Bytes:
        block = max(0, used(lone)) / max(lone.blocks, 1)
        rest = max(0.0, used(session) - block * session.blocks)
        return Bytes(block=round(block), answer=round(rest / _in_session(small)[Activity.ANSWER]))

    return TownCosts(
        ledger=small.setup.ledger,
        homes=small.traffic.homes,
        largest_homes=large.traffic.homes,
        rounds=large.rounds,
        blocks=large.session.usage.blocks,
        verification_us=small.verification_us,
        servers={server: _fit_server(server, small, large) for server in Server},
        chain_bytes=fit(lambda usage: usage.chain_bytes),
        disk_bytes=fit(lambda usage: usage.disk_bytes),
        peer_bytes=fit(lambda usage: usage.peer_bytes),
    )


def with_known_growth(costs: TownCosts, known: TownCosts) -> TownCosts:
    """Take from `known` what small runs cannot tell: a large session's blocks, and how memory grows."""
    if costs.largest_homes < known.largest_homes:
        costs = replace(costs, blocks=max(costs.blocks, known.blocks))
    if costs.largest_homes > costs.homes:
        return costs
    growth_mb = {server: known.servers[server].home_memory_mb for server in (Server.VALIDATOR, Server.PORTAL)}
    if costs.homes < known.largest_homes:  # the service may not have started its worker processes yet
        large_mb = known.servers[Server.SERVICE].memory_of(known.largest_homes)
        missing_mb = max(0.0, large_mb - costs.servers[Server.SERVICE].memory_mb)
        growth_mb[Server.SERVICE] = missing_mb / (known.largest_homes - costs.homes)
    servers = dict(costs.servers)
    for server, home_mb in growth_mb.items():
        base_mb = servers[server].memory_mb - home_mb * costs.homes
        servers[server] = replace(servers[server], memory_mb=base_mb, home_memory_mb=home_mb)
    return replace(costs, servers=servers, largest_homes=max(costs.homes, known.largest_homes))


def _fit_server(server: Server, run: TownRun, large: TownRun) -> ServerCosts:
    more_homes = large.traffic.homes - run.traffic.homes
    least_mb, most_mb = (server.used(each.busiest.usage, "memory_mb") for each in (run, large))
    home_mb = max(0.0, most_mb - least_mb) / more_homes if more_homes else 0.0
    costs = ServerCosts(
        idle_cores=_digits(server.used(run.idle.usage, "cpu_s") / run.idle.usage.seconds),
        cpu_s={},
        memory_mb=round(least_mb - home_mb * run.traffic.homes),
        home_memory_mb=_digits(home_mb),
    )

    def learn(activity: Activity, step: TownStep, count: float) -> None:
        known_s = costs.cpu_of(step.amounts, step.usage.seconds)
        costs.cpu_s[activity] = _digits(max(0.0, server.used(step.usage, "cpu_s") - known_s) / max(count, 1))

    for activity in SERVED[server]:
        learn(activity, run.alone[activity], run.alone[activity].amounts[activity])
    if server is not Server.PORTAL:
        activity = Activity.ANSWER if server is Server.VALIDATOR else Activity.HOSTED
        learn(activity, run.session, _in_session(run)[activity])
    if server is Server.VALIDATOR:
        costs.cpu_s[Activity.LOOK] = _digits(LOOK_SHARE * costs.cpu_s[Activity.SLOT])
    return costs


def _in_session(run: TownRun) -> Amounts:
    return run.session.amounts | run.traffic.in_session(run.rounds)


def check_town(run: TownRun, costs: TownCosts) -> list[Deviation]:
    """Compare the model's predictions for a town's steps with the measured values.

    CPU is corrected for the machine's speed.
    """
    session = run.session.usage
    amounts = _in_session(run)

    def cpu(server: Server, step: TownStep, amounts: Amounts) -> Deviation:
        predicted_s = costs.servers[server].cpu_of(amounts, step.usage.seconds)
        return Deviation(
            name=f"{step.name}: {server}'s CPU, s",
            predicted=predicted_s * run.verification_us / costs.verification_us,
            measured=server.used(step.usage, "cpu_s"),
        )

    def size(name: str, each: Bytes, measured: float) -> Deviation:
        return Deviation(
            name=f"session: {name}, kB", predicted=each.of(amounts) / 1e3, measured=measured / 1e3
        )

    found = [
        *(cpu(server, run.session, amounts) for server in Server),
        *(cpu(server, run.busiest, run.busiest.amounts) for server in (Server.VALIDATOR, Server.PORTAL)),
        size("blocks", costs.chain_bytes, session.chain_bytes),
        size("an archive's disk", costs.disk_bytes, session.disk_bytes),
        size("sent to peers", costs.peer_bytes, session.peer_bytes),
    ]
    return [each for each in found if each.measured > 0]


def needs_of(traffic: Traffic, costs: TownCosts, hosted: HostedCosts) -> dict[Server, Needs]:
    """Return what the servers of one market need."""
    homes = traffic.homes
    session = traffic.in_session(costs.rounds)
    # A session's rounds solve only the homes that have devices.
    session[Activity.HOSTED] *= hosted.devices_percent / DEVICES_PERCENT
    session[Activity.BLOCK] = min(costs.blocks, session[Activity.ANSWER])
    during = {**traffic.steady(), **{each: n / SESSION_S for each, n in session.items()}}
    daily = session | {Activity.BLOCK: session[Activity.BLOCK] + DAY_S / HEARTBEAT_S, Activity.HOSTED: 0}
    mean = {**traffic.mean(), **{each: n / DAY_S for each, n in daily.items()}}
    day_bytes = {
        Server.VALIDATOR: costs.disk_bytes.of(daily) + homes * hosted.ledger_bytes,
        Server.SERVICE: homes * hosted.records_bytes,
        Server.PORTAL: homes * hosted.views_bytes,
    }
    found = {}
    for server, own in costs.servers.items():
        hosting_cores = 0.0
        memory_mb = own.memory_of(homes)
        if server is Server.SERVICE:
            hosting_cores = homes * hosted.cpu_s / DAY_S
            memory_mb = _service_memory_mb(homes, costs, hosted)
        book_cpu_s = 0.0
        if server is Server.VALIDATOR and hosted.book is not None:
            book_cpu_s = hosted.book.cpu_of(traffic)
            day_bytes[server] += BOOKS_A_DAY * traffic.agents * hosted.book.single_disk_bytes
        found[server] = Needs(
            cores=hosting_cores
            + max(own.cpu_of(traffic.busiest()), own.cpu_of(during))
            + book_cpu_s / ORDERING_S,
            mean_cores=hosting_cores + own.cpu_of(mean) + book_cpu_s * BOOKS_A_DAY / DAY_S,
            memory_mb=10 * math.ceil(memory_mb / 10),
            disk_gb_a_year=round(365 * day_bytes[server] / 1e9, 1),
        )
    return found


def _service_memory_mb(homes: int, costs: TownCosts, hosted: HostedCosts) -> float:
    """Return the memory of the service and its worker processes.

    The workers start at a size between the two measured towns. Their memory is a single step, so the
    difference between those towns must not be extrapolated as a cost of each home.
    """
    measured_homes = costs.largest_homes if costs.largest_homes and homes > costs.homes else homes
    measured_mb = costs.servers[Server.SERVICE].memory_of(measured_homes)
    adjusted_mb = measured_mb + (homes - measured_homes) * hosted.home_memory_mb
    return max(adjusted_mb, hosted.memory_mb + homes * hosted.home_memory_mb)


def find_limits(
    shares: Traffic, costs: TownCosts, hosted: HostedCosts, machines: Sequence[Machine] = ()
) -> dict[str, int]:
    """Return the maximum number of homes per market under each limit, lowest first."""

    def most(fits: Callable[[Traffic], bool]) -> int:
        low, high = 1, 10**8
        while low < high:
            middle = (low + high + 1) // 2
            low, high = (middle, high) if fits(replace(shares, homes=middle)) else (low, middle - 1)
        unit = 10 ** max(len(str(low)) - 2, 0)
        return int(low // unit * unit)  # more digits were not measured

    def has_time(server: Server) -> Callable[[Traffic], bool]:
        return lambda traffic: needs_of(traffic, costs, hosted)[server].cores <= MAX_CORES

    def has_room(figure: str, counts: Mapping[Server, int], room: float) -> Callable[[Traffic], bool]:
        def fits(traffic: Traffic) -> bool:
            needs = needs_of(traffic, costs, hosted)
            needed: float = sum(count * getattr(needs[server], figure) for server, count in counts.items())
            return needed <= room

        return fits

    streams = Limits().streams
    by_size = {"the homes of a session": MAX_MASKED_HOMES}
    if not (hosted.devices_percent or shares.at_home_percent):  # no home has anything to plan in a session
        by_size = {"the largest market that was measured": MEASURED_HOMES}
    found = {
        **by_size,
        f"a gateway's {streams:,} streams for agents at home": most(lambda each: each.agents <= streams),
        **{f"half a core of the {server}": most(has_time(server)) for server in Server},
    }
    if hosted.book is not None:
        found["a book's batched orders, three for each hosted home"] = most(
            lambda town: MAX_ORDERS_OF_ROW * (town.homes - town.agents) <= MAX_BATCHED_ORDERS
        )
    for machine in machines:
        counts = {Server.VALIDATOR: machine.validators}
        if machine.has_market:
            counts |= {Server.SERVICE: 1, Server.PORTAL: 1}
        # Only an archive node keeps growing, and a machine needs at most one.
        growing = {server: min(count, 1) for server, count in counts.items()}
        memory = f"the {machine.memory_mb / 1e3:,.1f} GB of memory of {machine.name}"
        disk = f"a year's data in the {machine.free_disk_gb:,} GB of free disk space of {machine.name}"
        found[f"the CPU of {machine.name}"] = most(has_room("cores", counts, machine.cores))
        found[memory] = most(has_room("memory_mb", counts, machine.memory_mb))
        found[disk] = most(has_room("disk_gb_a_year", growing, machine.free_disk_gb))
    near = (limit for limit in found.items() if limit[1] <= 10 * MAX_MASKED_HOMES)  # drop irrelevant ones
    return dict(sorted(near, key=lambda limit: limit[1]))


def size_town(traffic: Traffic, costs: TownCosts, hosted: HostedCosts) -> TownSize:
    """Return what a town needs; one beyond the limits is split into equal markets."""
    markets = math.ceil(traffic.homes / min(find_limits(traffic, costs, hosted).values()))
    needs = needs_of(replace(traffic, homes=math.ceil(traffic.homes / markets)), costs, hosted)
    servers = {
        server: replace(each, cores=_rounded_up(each.cores), mean_cores=_rounded_up(each.mean_cores))
        for server, each in needs.items()
    }
    return TownSize(homes=traffic.homes, markets=markets, servers=servers)


def _digits(value: float) -> float:
    return float(f"{value:.3g}")


def _rounded_up(cores: float) -> float:
    return math.ceil(100 * cores) / 100
