"""The commands that run load tests."""

import time
from collections.abc import Sequence
from contextlib import ExitStack
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Annotated, NoReturn

import typer
from msgspec.structs import replace

from identity.passphrases import PassphraseFile
from loadtest.commands.options import Tolerance, Views, traffic_of
from loadtest.commands.results import finish_report, prepare_report, reporting_breaks
from loadtest.generator.arrivals import Arrivals, Pattern, check_rate
from loadtest.generator.traffic import AT_HOME_PERCENT, TOWN_HOMES, VIEWS_A_DAY, Traffic
from loadtest.report import tables
from loadtest.report.checks import TOLERANCE_PERCENT, check_targets, check_town_targets
from loadtest.report.records import Setup
from wattloom.ports import LOOPBACK
from wattloom.terminal import fail, host_and_port, show_progress, show_table, tell, warn, whole_numbers

if TYPE_CHECKING:
    from loadtest.generator.process import Master
    from loadtest.testbed.rehearsal import Rehearsal


MAX_VALIDATORS = 40
MAX_ARRIVALS = 5_000_000
SECONDS = 4
PAGE = Path("loadtest.html")
MASTER_PORT = 5557
EXISTING = "An existing ledger"
WORKERS = "Locust workers, for a rehearsal or an existing ledger"

Seconds = Annotated[
    int,
    typer.Option(min=1, max=600, help="Duration of each load step, in seconds. Longer steps are more exact."),
]
Out = Annotated[Path, typer.Option(help="HTML file for the report. A JSON file is written beside it.")]
AtHome = Annotated[
    float, typer.Option(min=0, max=100, help="Share of a town's homes that run their own agent, in percent.")
]
Against = Annotated[
    Path | None,
    typer.Option(
        help="Earlier report to compare with, such as before.json: fail if a figure is worse. Default: no "
        "comparison."
    ),
]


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

    A town gets the load of its homes; all other scenarios go up to the servers' limit. This takes a few
    minutes. The exit code is 1 if a request fails or gets no answer, a worker is lost, more than 1 % of the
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
    traffic = traffic_of(homes or TOWN_HOMES, at_home_percent, views_a_day)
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
    earlier = prepare_report(out, against)
    began_s = time.time()
    if target:
        setup = replace(
            setup, validators=target.count_validators(), chain_id=target.chain_id, workers=expect_workers
        )
    if earlier and setup not in [each.setup for each in earlier.runs]:
        fail(f"--against {against}: has no run of {setup} with {setup.users} users; use the same options")
    _announce(master, scenario)
    with reporting_breaks(str(setup), out), show_progress() as shown:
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
    finish_report(make_report(began_s, [found], checks), earlier, tolerance, out)


def locustfile(
    scenario: Annotated[str, typer.Argument(help="Name of a scenario, such as orders.")],
) -> None:
    """Print the path of a scenario's Locust file, to give to `locust -f` or to copy."""
    from loadtest.runs.scenario import TOWN, USERS, locustfile_of

    if scenario not in (*USERS, TOWN):
        fail(f"{scenario}: choose one of {', '.join(USERS)}, {TOWN}")
    typer.echo(locustfile_of(scenario))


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
    earlier = prepare_report(out, against)
    finish_report(run_matrix(sizes, seconds=seconds), earlier, tolerance, out)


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
    prepare_report(out, None)
    _announce(master, setup.scenario)
    began_s = time.time()
    with reporting_breaks(str(setup), out), show_progress() as shown, ExitStack() as stack:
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
    finish_report(make_report(began_s, [], checks, towns=[found]), None, 0, out)
