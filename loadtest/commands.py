"""`wattloom loadtest`: measure throughput and latency, compare reports, and size machines."""

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated, Literal, NoReturn

import typer
from msgspec.structs import asdict, replace

from identity.passphrases import PassphraseFile
from loadtest.generator.arrivals import Arrivals, Pattern, check_rate
from loadtest.generator.traffic import AT_HOME_PERCENT, TOWN_HOMES, VIEWS_A_DAY, Traffic
from loadtest.report import sizing, tables
from loadtest.report.checks import AGAINST, TOLERANCE_PERCENT, check_targets, check_town_targets, compare_runs
from loadtest.report.records import Check, Report, Setup, TownRun, read_report
from loadtest.report.town_sizing import DEVICES_PERCENT, check_town, find_limits, fit_town, size_town
from wattloom.ports import LOOPBACK
from wattloom.processes import check_interrupt, until_stopped
from wattloom.terminal import (
    AsJson,
    Commands,
    fail,
    host_and_port,
    require_file,
    require_report,
    show_checks,
    show_json,
    show_progress,
    show_table,
    tell,
    warn,
    whole_numbers,
)

if TYPE_CHECKING:
    from loadtest.generator.process import Master
    from loadtest.testbed.rehearsal import Rehearsal

app = Commands(
    "loadtest",
    help="Measure throughput and latency with Locust, and size machines for a number of homes.",
    panels={
        "Run tests": ("run", "matrix", "locustfile"),
        "Rehearse on your servers": ("rehearse", "serve"),
        "Use reports": ("size", "check", "compare"),
    },
)

MAX_VALIDATORS = 40
MAX_ARRIVALS = 5_000_000
SECONDS = 4
BASE_PORT = 17_500
PAGE = Path("loadtest.html")
MASTER_PORT = 5557
EXISTING = "An existing ledger"
WORKERS = "Locust workers, for a rehearsal or an existing ledger"

Seconds = Annotated[
    int,
    typer.Option(min=1, max=600, help="Duration of each load step, in seconds. Longer steps are more exact."),
]
Out = Annotated[Path, typer.Option(help="HTML file for the report. A JSON file is written beside it.")]
Against = Annotated[
    Path | None,
    typer.Option(
        help="Earlier report to compare with, such as before.json: fail if a figure is worse. Default: no "
        "comparison."
    ),
]
Tolerance = Annotated[
    int, typer.Option(min=0, max=99, help="Tolerance in percent by which a figure may be worse than before.")
]
AtHome = Annotated[
    float, typer.Option(min=0, max=100, help="Share of a town's homes that run their own agent, in percent.")
]
Views = Annotated[
    float,
    typer.Option(
        min=0, max=1_000, help="Portal pages that a town's home reads in a day, a fifth in one hour."
    ),
]


@app.command()
def run(
    scenario: Annotated[
        str,
        typer.Argument(
            help="Scenario to run: town, transfers, orders, batches, sessions, readings, holds, portal, "
            "or your own "
            "Locust file such as users.py."
        ),
    ],
    validators: Annotated[
        int,
        typer.Option(
            min=1, max=MAX_VALIDATORS, help="Number of validators: 1 for a solo ledger, or at least 4."
        ),
    ] = 1,
    small: Annotated[
        bool, typer.Option("--small", help="Limit each validator to a quarter of a core and 1 GB of memory.")
    ] = False,
    users: Annotated[
        int | None,
        typer.Option(
            min=1, max=2_000, help="Number of concurrent users, such as 64. Default: depends on the scenario."
        ),
    ] = None,
    arrivals: Annotated[
        Pattern,
        typer.Option(
            help="Arrival pattern: even, random, a burst before gate closure, or the shape of --day."
        ),
    ] = Pattern.POISSON,
    day: Annotated[
        Path | None,
        typer.Option(
            help="Meter file for `--arrivals day`, such as homes.csv. Each step replays its first day. "
            "Default: none."
        ),
    ] = None,
    rate: Annotated[
        float | None,
        typer.Option(
            help="Rate of an extra load step that must be carried, in actions per second, such as 150. "
            "Default: no extra step."
        ),
    ] = None,
    seconds: Seconds = SECONDS,
    min_rate: Annotated[
        float | None,
        typer.Option(
            min=0,
            help="Target throughput at the knee, where latency starts to climb, in actions per second, "
            "such as 200. Default: no target.",
        ),
    ] = None,
    max_p95_ms: Annotated[
        float | None,
        typer.Option(
            min=0,
            help="Target for the 95th percentile of latency at --rate, or of each request in a town, in "
            "milliseconds, such as 100. Default: no target.",
        ),
    ] = None,
    against: Against = None,
    tolerance: Tolerance = TOLERANCE_PERCENT,
    out: Out = PAGE,
    homes: Annotated[
        int | None,
        typer.Option(min=1, help=f"Number of homes of a town, such as 1000. Default: {TOWN_HOMES}."),
    ] = None,
    at_home_percent: AtHome = AT_HOME_PERCENT,
    views_a_day: Views = VIEWS_A_DAY,
    own_calls: Annotated[
        bool,
        typer.Option(
            "--own-calls", help="Make a gRPC call for each transaction, as a client that is seldom busy does."
        ),
    ] = False,
    plugin: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="Installed contract of your own with which the new ledger begins, such as pledges; repeat "
            "it for several. Default: all installed contracts.",
        ),
    ] = None,
    rehearsal: Annotated[
        Path | None,
        typer.Option(
            help="Folder of `wattloom loadtest rehearse`, such as rehearsal, whose machines `town` or "
            "`portal` loads. Default: start new servers on this machine."
        ),
    ] = None,
    network: Annotated[
        Path | None,
        typer.Option(
            rich_help_panel=EXISTING,
            help="Your folder of a staging network to load, such as north. Default: start new servers.",
        ),
    ] = None,
    gateway: Annotated[
        list[str] | None,
        typer.Option(
            rich_help_panel=EXISTING,
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Gateway to load, such as staging.example.org:7500; repeat it for several. Default: all "
            "gateways of --network.",
        ),
    ] = None,
    gateway_ca: Annotated[
        Path | None,
        typer.Option(
            rich_help_panel=EXISTING,
            help="TLS roots (PEM) of the gateways, such as gateways.pem. Default: those of --network.",
        ),
    ] = None,
    authority: Annotated[
        Path | None,
        typer.Option(
            rich_help_panel=EXISTING,
            help="Folder of a member's CA, which certifies the test's homes, such as ca/north. Default: "
            "the only CA in --network.",
        ),
    ] = None,
    chain_id: Annotated[
        str | None,
        typer.Option(
            rich_help_panel=EXISTING,
            help="Chain id of the ledger, such as loadtest-north. It confirms that the test may issue money "
            "there. Default: none, so an existing ledger is refused.",
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
    expect_workers: Annotated[
        int,
        typer.Option(
            rich_help_panel=WORKERS,
            min=0,
            help="Number of `locust --worker` processes to wait for; with 0, one process runs all users.",
        ),
    ] = 0,
    master_bind_host: Annotated[
        str,
        typer.Option(
            rich_help_panel=WORKERS,
            help="IPv4 address on which to listen for workers. Use one in a private network, because Locust "
            "does not authenticate them.",
        ),
    ] = LOOPBACK,
    master_bind_port: Annotated[
        int,
        typer.Option(rich_help_panel=WORKERS, min=1, max=65_535, help="Port on which to listen for workers."),
    ] = MASTER_PORT,
) -> None:
    """Load new test servers, a rehearsal or an existing staging ledger, and write a report.

    A town gets the load of its homes; all other scenarios go up to the servers' limit. This takes a minute
    or two. The exit code is 1 if a request fails or gets no answer, a worker is lost, more than 1 % of the
    requests are refused unexpectedly, or --rate or a target is missed.
    """
    from loadtest.generator.process import Master
    from loadtest.runs.matrix import make_report
    from loadtest.runs.scenario import PORTAL, TOWN, run_scenario, setup_of
    from loadtest.testbed.rehearsal import Rehearsal
    from loadtest.testbed.staging import target_of

    setup = setup_of(scenario, validators, users=users, small=small, own_calls=own_calls)
    has_new_ledger = not (network or gateway or scenario in (TOWN, PORTAL))
    plugins = _choose_plugins(plugin or (), has_new_ledger=has_new_ledger)
    _check_workers(setup, expect_workers, is_elsewhere=bool(rehearsal or network or gateway))
    target = None
    if network or gateway:
        _check_existing(setup)
        target = target_of(
            chain_id=chain_id,
            network=network,
            gateways=gateway,
            gateway_ca=gateway_ca,
            authority=authority,
            passphrase_file=passphrase_file,
        )
    elif gateway_ca or authority or chain_id:
        fail("--gateway-ca, --authority and --chain-id need --network or --gateway")
    staged = Rehearsal(rehearsal) if rehearsal else None
    if staged:
        is_resized = homes is not None or at_home_percent != AT_HOME_PERCENT
        setup = replace(_setup_in(staged, setup, is_resized=is_resized), workers=expect_workers)
    master = Master(expect_workers, master_bind_host, master_bind_port) if expect_workers else None
    if master is None and (master_bind_host, master_bind_port) != (LOOPBACK, MASTER_PORT):
        fail("--master-bind-host and --master-bind-port: also give --expect-workers")
    due = Arrivals.of(arrivals, day)
    traffic = _traffic(homes or TOWN_HOMES, at_home_percent, views_a_day)
    if scenario == TOWN:
        others = {"--small": small or None, "--rate": rate, "--min-rate": min_rate, "--against": against}
        others["--arrivals"] = None if arrivals is Pattern.POISSON else True
        if given := [name for name, value in others.items() if value is not None]:
            fail(f"{given[0]}: does not apply to `town`, whose load follows from --homes; leave it out")
        _run_town(setup, traffic, staged, master, seconds=seconds, max_p95_ms=max_p95_ms, out=out)
    if homes is not None or traffic != Traffic(homes=TOWN_HOMES):
        fail("--homes, --at-home-percent and --views-a-day are for the scenario `town`; try --users")
    if rate is not None:
        check_rate(rate)
        if rate * seconds > MAX_ARRIVALS:
            fail(f"--rate {rate:g}: a step has at most {MAX_ARRIVALS:,} actions; lower it, or --seconds")
    elif max_p95_ms is not None:
        fail("--max-p95-ms: also give --rate, the load in actions per second at which the target applies")
    earlier = _prepare(out, against)
    began_s = time.time()
    if target:
        setup = replace(
            setup, validators=target.count_validators(), chain_id=target.chain_id, workers=expect_workers
        )
    if earlier and setup not in [each.setup for each in earlier.runs]:
        fail(f"--against {against}: has no run of {setup} with {setup.users} users; use the same options")
    _announce(master, scenario)
    with _reporting_breaks(str(setup), out), show_progress() as shown:
        found = run_scenario(
            setup,
            due,
            seconds=seconds,
            per_s=rate,
            tell=shown.begin,
            target=target or staged,
            master=master,
            plugins=plugins,
        )
    show_table(*tables.steps(found))
    for step in found.steps:
        if step.generator_limit:
            typer.echo(f"  * {step.name}: {step.generator_limit}")
    checks = check_targets(found, min_rate=min_rate, max_p95_ms=max_p95_ms)
    _finish(make_report(began_s, [found], checks), earlier, tolerance, out)


@app.command()
def rehearse(
    market: Annotated[
        Path, typer.Argument(help="Folder of the real market, such as town. Its ledger must run.")
    ],
    folder: Annotated[Path, typer.Argument(help="New folder for the rehearsal, such as rehearsal.")],
    host: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME",
            help="Machine of the rehearsal, such as market.example.org; repeat it for several. The first "
            "runs the market, and the others run the nodes. Default: this machine alone.",
        ),
    ] = None,
    base_port: Annotated[
        int,
        typer.Option(
            min=1_024, max=64_000, help="First of the rehearsal's ports: ten, and ten for each node."
        ),
    ] = BASE_PORT,
    homes: Annotated[
        int | None, typer.Option(min=1, help="Number of homes, such as 1000. Default: as in the market.")
    ] = None,
    at_home_percent: Annotated[
        float | None,
        typer.Option(
            min=0,
            max=100,
            help="Share of the homes that run their own agent, in percent, such as 10. Default: as in the "
            "market, but at least three homes.",
        ),
    ] = None,
) -> None:
    """Make a rehearsal of a market: its rules, tariff, size and validators, with generated homes.

    All keys are new. The market and its ledger are only read.
    """
    from loadtest.testbed.installation import read_installation
    from loadtest.testbed.new_rehearsal import make_rehearsal

    if math.isnan(at_home_percent or 0):
        fail("--at-home-percent must be a number, such as 10")
    real = read_installation(market, homes=homes, at_home_percent=at_home_percent)
    with show_progress() as shown:
        shown.begin(f"{real.traffic.homes:,} homes get keys and accounts")
        plan = make_rehearsal(real, folder, hosts=host or [LOOPBACK], base_port=base_port)
    name = quote(str(folder))
    tell(f"{folder} has {len(plan.homes):,} homes on the ledger {plan.chain_id}; copy it to each machine")
    for each in plan.hosts:
        tell(f"on {each}, run: wattloom loadtest serve {name} --host {each}")
    tell(f"then run: wattloom loadtest run town --rehearsal {name}")


@app.command()
def serve(
    folder: Annotated[Path, typer.Argument(help="This machine's copy of the folder, such as rehearsal.")],
    host: Annotated[str, typer.Option(help="Name of this machine in the rehearsal.")] = LOOPBACK,
) -> None:
    """Let load tests start and measure this machine's servers of a rehearsal, until interrupted.

    Each run gets new servers, whose data is deleted afterwards.
    """
    from loadtest.testbed.control import control_server
    from loadtest.testbed.host import Host
    from loadtest.testbed.rehearsal import Rehearsal

    with until_stopped(), control_server(Host(Rehearsal(folder), host)) as server:
        tell(f"{host} waits for `wattloom loadtest run` on port {server.server_port}")
        while True:
            server.handle_request()
            check_interrupt()  # the server catches an interruption that comes during a request


@app.command()
def locustfile(
    scenario: Annotated[str, typer.Argument(help="Name of a scenario, such as orders.")],
) -> None:
    """Print the path of a scenario's Locust file, to give to `locust -f` or to copy."""
    from loadtest.runs.scenario import TOWN, USERS, locustfile_of

    if scenario not in (*USERS, TOWN):
        fail(f"{scenario}: choose one of {', '.join(USERS)}, {TOWN}")
    typer.echo(locustfile_of(scenario))


@app.command()
def matrix(
    validators: Annotated[
        str,
        typer.Option(metavar="N,N,...", help="Network sizes, as numbers of validators; 1 is a solo ledger."),
    ] = "1,4,5,10,20",
    seconds: Seconds = SECONDS,
    against: Against = None,
    tolerance: Tolerance = TOLERANCE_PERCENT,
    out: Out = PAGE,
) -> None:
    """Run transfers on networks of each size, and every other scenario once.

    This takes about 20 minutes.
    """
    from loadtest.runs.matrix import run_matrix

    sizes = whole_numbers("--validators", validators, low=1, high=MAX_VALIDATORS)
    earlier = _prepare(out, against)
    _finish(run_matrix(sizes, seconds=seconds), earlier, tolerance, out)


@app.command()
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
    _end_with([*missed, *compare_runs(before.runs, after.runs, tolerance)])


@app.command()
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
    _end_with([Check(name=f"{large}, from {small.traffic.homes:,} homes", holds=not off, detail=detail)])


@app.command()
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
    at_home_percent: AtHome = AT_HOME_PERCENT,
    views_a_day: Views = VIEWS_A_DAY,
    kind: Annotated[
        Literal["sharing", "peer-to-peer"],
        typer.Option(
            help="Kind of market. In a peer-to-peer market all homes order, hosted ones in batches."
        ),
    ] = "sharing",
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
    shares = _traffic(1, at_home_percent, views_a_day)
    homes = homes or list(sizing.HOMES)
    if math.isnan(devices_percent):
        fail("--devices-percent must be a number, such as 10")
    if costs.town.homes == costs.town.largest_homes < max(homes):
        warn(
            f"memory is too low for more than {costs.town.homes:,} homes, because one size of town does not "
            "tell how it grows; add a --report of another size"
        )
    hosted = costs.hosted_in(kind, devices_percent)
    towns = [size_town(replace(shares, homes=each), costs.town, hosted) for each in homes]
    limits = find_limits(shares, costs.town, hosted)
    most = costs.most_homes(window_s)
    sizes = [sizing.size_for(each, costs, window_s) for each in homes]
    if as_json:
        show_json({"most_homes": most, "sizes": sizes, "costs": costs, "towns": towns, "limits": limits})
        return
    typer.echo(
        f"A town on {costs.town.ledger}, in which {at_home_percent:g} % of the homes run their own agent, "
        f"and {devices_percent:g} % have devices:"
    )
    show_table(*tables.town_sizes(towns))
    typer.echo(
        "A row is one server of one market, and cores hold in its busiest minutes. Give each server at "
        "least one core.\nOne market ends at:"
    )
    show_table(*tables.limits(limits))
    if kind == "peer-to-peer":
        typer.echo("These figures include three orders of each home in every quarter hour.")
        return
    typer.echo(f"If all homes also order every quarter hour within {window_s} s, a validator needs besides:")
    show_table(*tables.sizes(sizes))
    typer.echo(
        f"One ledger ({costs.ledger}) carries about {most:,} such homes. Cores hold while they order.\n"
        f"The costs are from machines that verify a signature in {costs.town.verification_us:.0f} µs (town) "
        f"and {costs.verification_us:.0f} µs (orders)."
    )


def worker_command(scenario: str, host: str, port: int) -> str:
    """Return the command that starts a worker.

    It avoids `-f -`, because a worker holds a CA's key, and Locust does not authenticate the master.
    """
    from loadtest.runs.scenario import PORTAL, TOWN, USERS

    installed = f'"$(wattloom loadtest locustfile {scenario})"'
    file = installed if scenario in (*USERS, TOWN) else quote(Path(scenario).name)
    folders = "--ledger NETWORK_FOLDER --organisation CA_FOLDER"
    if scenario in (TOWN, PORTAL):
        folders = "--rehearsal FOLDER"
    return f"locust -f {file} --worker --master-host {host} --master-port {port} {folders}"


def _announce(master: "Master | None", scenario: str) -> None:
    """Check that Locust can listen for workers, if there are any, and say how to start them."""
    from network.consortium.create import ANYWHERE

    if master:
        master.check_address()
        host = "THIS_MACHINE" if master.host == ANYWHERE else master.host
        tell(f"start each worker with: {worker_command(scenario, host, master.port)}")


def _setup_in(rehearsal: "Rehearsal", setup: Setup, *, is_resized: bool) -> Setup:
    """Return the setup of a run in a rehearsal, and refuse the options that the rehearsal has fixed."""
    if setup.scenario not in ("town", "portal"):
        fail("--rehearsal: is for the scenarios `town` and `portal`; load a staging ledger with --network")
    if is_resized or setup.validators > 1:
        fail("--homes, --at-home-percent and --validators: were fixed by `loadtest rehearse`; leave them out")
    plan = rehearsal.load_plan()
    return replace(setup, validators=plan.validators, hosts=len(plan.hosts))


def _check_workers(setup: Setup, workers: int, *, is_elsewhere: bool) -> None:
    if workers and not is_elsewhere:
        fail("--expect-workers: needs --rehearsal, --network or --gateway")
    if setup.users < workers:
        fail(f"--users {setup.users}: each of the {workers} workers needs a user")


def _check_existing(setup: Setup) -> None:
    """Refuse the options that cannot apply to an existing ledger."""
    if setup.scenario in ("town", "portal"):
        fail(f"{setup.scenario}: needs a market; give a --rehearsal from `wattloom loadtest rehearse`")
    if setup.validators > 1 or setup.small:
        fail("--validators and --small: do not apply to an existing ledger; leave them out")


def _choose_plugins(names: Sequence[str], *, has_new_ledger: bool) -> dict[str, int]:
    """Return the newest versions of the named plug-ins, or of all installed ones."""
    from network.application.rules import GROUP, installed_rules

    if not has_new_ledger:
        if names:
            fail("--plugin: does not apply to an existing ledger, `town` or `portal`; leave it out")
        return {}
    installed = installed_rules().newest_plugins
    for name in names:
        if name not in installed:
            fail(
                f"--plugin {name}: no such contract is installed (found: {', '.join(installed) or 'none'}); "
                f"install its package, with an entry point in the group {GROUP}"
            )
    return {name: installed[name] for name in names or installed}


def _traffic(homes: int, at_home_percent: float, views_a_day: float) -> Traffic:
    if math.isnan(at_home_percent + views_a_day):
        fail("--at-home-percent and --views-a-day must be numbers, such as 10")
    return Traffic(homes=homes, at_home_percent=at_home_percent, views_a_day=views_a_day)


def _run_town(
    setup: Setup,
    traffic: Traffic,
    rehearsal: "Rehearsal | None",
    master: "Master | None",
    *,
    seconds: int,
    max_p95_ms: float | None,
    out: Path,
) -> NoReturn:
    """Run the scenario `town` in a rehearsal. Without one, `traffic` describes a new one on this machine."""
    from loadtest.runs.matrix import make_report
    from loadtest.runs.town import run_town
    from loadtest.testbed.installation import example_installation
    from loadtest.testbed.stage import local_rehearsal

    example = example_installation(traffic, setup.validators)
    _prepare(out, None)
    _announce(master, setup.scenario)
    began_s = time.time()
    with _reporting_breaks(str(setup), out), show_progress() as shown, ExitStack() as stack:
        rehearsal = rehearsal or stack.enter_context(local_rehearsal(example, shown.begin))
        found = run_town(
            setup,
            rehearsal,
            views_a_day=traffic.views_a_day,
            seconds=seconds,
            tell=shown.begin,
            master=master,
        )
    show_table(*tables.town_requests(found))
    show_table(*tables.town_servers(found))
    if found.doubts:
        warn(f"{found}: {'; '.join(found.doubts)}")
    checks = check_town_targets(found, max_p95_ms=max_p95_ms)
    _finish(make_report(began_s, [], checks, towns=[found]), None, 0, out)


def _town_in(path: Path) -> TownRun:
    towns = read_report(path).towns
    return towns[0] if towns else fail(f"{path}: has no town; make one with `wattloom loadtest run town`")


def _prepare(out: Path, against: Path | None) -> Report | None:
    """Check the output paths before the run starts, and return the report to compare with, if any."""
    if out.suffix != ".html":
        fail(f"--out {out}: name a file that ends with .html")
    if against and against.with_suffix(".html").resolve() == out.resolve():
        fail(f"--against {against}: the new report would replace it; name another with --out")
    earlier = read_report(against) if against else None
    require_report("--out", out, out.with_suffix(".json"))
    require_file("--out", out.with_suffix(".json"))
    return earlier


@contextmanager
def _reporting_breaks(name: str, out: Path) -> Iterator[None]:
    """Write a report even if a run breaks off, so that an earlier one is not taken for its result."""
    from loadtest.generator.process import RunFailed
    from loadtest.runs.matrix import broken_off, make_report

    began_s = time.time()
    try:
        yield
    except RunFailed as error:
        from loadtest.report.page import write_report

        write_report(make_report(began_s, [], [broken_off(name, error)]), out)
        raise


def _finish(report: Report, earlier: Report | None, tolerance: int, out: Path) -> NoReturn:
    from loadtest.report.page import write_report

    if earlier:
        report = replace(report, checks=[*report.checks, *compare_runs(earlier.runs, report.runs, tolerance)])
    write_report(report, out)
    if report.runs:
        show_table(*tables.overview(report.runs))
        tell(tables.verdict(report.runs[0]))
    if (derived := tables.validator_cpu(report.runs)).rows:
        typer.echo(f"{tables.VALIDATOR_CPU}:")
        show_table(*derived)
    for town in report.towns:
        tell(tables.town_verdict(town, find_limits(town.traffic, *sizing.costs_of_town(town))))
    for run in report.runs:
        if run.doubts:
            warn(f"{run.setup}: {'; '.join(run.doubts)}")
    tell(f"{out} draws and explains this; {out.with_suffix('.json')} has all figures")
    _end_with(report.checks)


def _end_with(checks: Sequence[Check]) -> NoReturn:
    show_checks(checks)
    raise typer.Exit(0 if all(check.holds for check in checks) else 1)
