"""`wattloom market demo`: simulated homes trade, and a visitor signs in as one of them."""

import os
import shlex
import shutil
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import Future
from contextlib import ExitStack, contextmanager
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final, Literal

import typer

from market.commands.market.portal import ADDRESS, Address, can_listen, portal_beside
from wattloom.bytecode import compiling_bytecode
from wattloom.logs import logging_each_sentence_once
from wattloom.ports import free_ports, is_loopback
from wattloom.processes import (
    check_interrupt,
    end_children_with_this_process,
    run_until_stopped,
    until_stopped,
)
from wattloom.terminal import ProgressLine, fail, show_progress, tell, warn

if TYPE_CHECKING:
    from market.commands.market import showing
    from market.endpoint import Endpoint
    from market.portal.tour.page import DemoState
    from market.simulation.replay.past_cache import PastCache
    from market.simulation.replay.town import Replayed
    from market.storage.settings import MarketKind

MEMORY: Final = Path("/dev/shm")  # noqa: S108 - `tempfile` makes the folder there
ROOM_BYTES: Final = 2**30

PAST_DAYS: Final = 7

REPEAT_S: Final = 5
"""Interval at which the start reports its progress if the output is not a terminal, s."""

LISTENS_WITHIN_S: Final = 60

LATER_MODULES: Final = ("cvxpy", "alembic.command", "market.portal.server", "fpdf", "xmlschema")
"""The largest modules that the start does not need at once, in the order in which it needs them."""


def demo(
    address: Address = ADDRESS,
    to: Annotated[
        Path | None,
        typer.Option(
            help="Folder in which to keep the market and resume it next time, such as town; a network is "
            "kept, but not resumed. Default: a temporary folder."
        ),
    ] = None,
    data: Annotated[
        Path | None,
        typer.Option(
            help="Meter file of ten days or more, such as homes.csv or street.csv.gz, or a folder with a "
            "homes.csv. Default: synthetic homes."
        ),
    ] = None,
    homes: Annotated[int, typer.Option(min=2, max=50, help="Number of homes.")] = 10,
    speed: Annotated[float, typer.Option(min=1, help="Speed, as a multiple of real time.")] = 60.0,
    engine: Annotated[
        Literal["solo", "cometbft"],
        typer.Option(
            help="Ledger engine: one utility with its own ledger (solo), or two utilities on four "
            "validators on this machine (cometbft)."
        ),
    ] = "solo",
    past_days: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=14,
            help="Number of days that are replayed and billed first, such as 7. With 1 "
            f"there are no invoices. Default: as few as the tour needs, or {PAST_DAYS} with --no-quick.",
        ),
    ] = None,
    cache: Annotated[
        bool,
        typer.Option(
            envvar="WATTLOOM_DEMO_CACHE",
            help="Save the replayed past in the user's cache, and start from there next time. Only a "
            "temporary solo demo of synthetic homes on a loopback address does so.",
        ),
    ] = True,
    kind: Annotated[
        Literal["sharing", "peer-to-peer"] | None,
        typer.Option(
            help="Kind of market: neighbours share their surplus (sharing), or their agents trade in the "
            "order book (peer-to-peer). A kept demo keeps its kind. Default: peer-to-peer."
        ),
    ] = None,
    quick: Annotated[
        bool,
        typer.Option(
            help="Pass through each night quickly, unless a visitor is trading, and let agents order "
            "beside the visitor. Without --past-days, replay only the shortest past that the tour needs.",
        ),
    ] = True,
) -> None:
    """Simulate a small market, and show it in the web portal. Start here.

    It prints the URL of a tour and how to sign in as a home and as staff. It then replays the past days as
    fast as it can, and runs until you press Ctrl-C. Batteries and other devices are simulated too.
    """
    options = dict(locals())  # this comes first, so that it has every option and nothing else
    if not can_listen(address):  # before a folder is made, because a network's cannot be used again
        other = f"127.0.0.1:{free_ports(1)[0]}"
        remedy = f"choose another with `--address {other}`, or with `make serve ADDRESS={other}`"
        fail(
            f"--address {address}: the port is in use, or the host is not this machine; {remedy}", exit_code=1
        )
    with (
        until_stopped(),
        logging_each_sentence_once(),
        tempfile.TemporaryDirectory(
            prefix="wattloom-", dir=_in_memory() if engine == "solo" else None
        ) as scratch,
        show_progress() as shown,
        ExitStack() as starting,
        ExitStack() as compiling,
    ):
        shown.begin("the homes are set up")
        starting.enter_context(shown.repeating(REPEAT_S))
        starting.enter_context(compiling_bytecode(LATER_MODULES))
        from market.homes.warm_up import warming_up

        compiling.enter_context(warming_up())
        from market.service.serving import collect_garbage_rarely

        collect_garbage_rarely()
        from market.homes.community_solver import compile_solvers
        from market.simulation.replay.past_cache import PastCache
        from market.simulation.replay.utilities import NETWORK

        folder = Path(scratch) / "demo"
        past = PastCache.open(options) if _may_cache(options) else None
        is_copied = past is not None and past.load(folder)
        if is_copied:
            shown.begin("the past is copied from the cache")
        path = to or folder / "town"
        network = None if engine == "solo" else path / NETWORK
        addresses = [address] if network is None else [address, _beside(address)]
        examples, state = _open(
            path,
            network,
            _urls(addresses),
            homes=homes,
            data=data,
            speed=speed,
            past_days=past_days,
            kind=kind,
            quick=quick,
        )
        if examples[0].town.settings.trading.coordination != "admm":  # a kept demo may have other settings
            compiling.close()
            shown.begin("the home solver is loaded")
            compile_solvers()
        save_past = None
        if past is not None and not is_copied:
            save_past = partial(past.save, folder, examples[0].town, is_untouched=lambda: state.is_untouched)
        with _discarding_after_failure(past, state):
            _run(examples, network, state, addresses, shown, save_past=save_past, on_open=starting.close)
        tell("the example's last day is billed, so the demo ends")


def _may_cache(options: Mapping[str, object]) -> bool:
    """Tell whether a demo with these options may share its past, and so its keys, with other starts.

    An option that names a path rules this out: it keeps the market, or brings data that are the user's own.
    """
    host = str(options["address"]).rpartition(":")[0]
    names_path = any(isinstance(value, Path) for value in options.values())
    return bool(options["cache"]) and options["engine"] == "solo" and is_loopback(host) and not names_path


@contextmanager
def _discarding_after_failure(past: "PastCache | None", state: "DemoState") -> Iterator[None]:
    """Remove the cached past if the demo fails before it opens, so that it cannot fail the next start too."""
    from market.portal.tour.page import Phase

    try:
        yield
    except Exception:
        if past is not None and state.phase is Phase.REPLAYING:
            past.discard()
        raise


def _open(
    path: Path,
    network: Path | None,
    urls: list[str],
    *,
    homes: int,
    data: Path | None,
    speed: float,
    past_days: int | None,
    kind: "MarketKind | None" = None,
    quick: bool = True,
) -> "tuple[list[Replayed], DemoState]":
    """Make or resume the demo's markets; return them, and the state with which the demo starts."""
    from market.commands.market import example
    from market.portal.tour.page import DemoState

    kept = example.kept_past(path)
    if kept is not None:
        past = kept
    elif past_days or not quick:
        past = example.Past(past_days or PAST_DAYS)
    elif data is not None:
        past = example.Past(2)  # measured homes are harder to forecast, so a first day says little about them
    elif network is not None and kind == "sharing":
        past = example.Past(2)  # what two utilities have shared appears only with the second day's bills
    else:
        past = example.Past(1, is_short=True)
    days = past.days
    settings = past.settings()
    if network is None:
        examples = [
            example.open_example(
                path,
                homes=homes,
                data=data,
                past_days=days,
                is_short=past.is_short,
                settings=settings,
                kind=kind or "peer-to-peer",
            )
        ]
    else:
        examples = example.open_two_examples(
            path,
            homes=homes,
            data=data,
            speed=round(speed),
            past_days=days,
            is_short=past.is_short,
            settings=settings,
            kind=kind or "peer-to-peer",
        )
    if kind not in (None, kept_kind := examples[0].town.settings.trading.kind):
        warn(f"--kind {kind}: {path} keeps its kind, {kept_kind}; name a new folder for the other")
    if past_days not in (None, days):
        warn(f"--past-days {past_days}: {path} keeps its {days}; name a new folder for another number")
    if kept is None:
        if days > (most := (examples[0].days + 1) // 2):
            tell(f"{data} has few days, so the past is shortened to {most} of them")
            days = most
        example.prepare_for_visit(examples, example.Past(days, past.is_short), urls)
    month = None if network is None else examples[0].first.replace(day=1)
    state = DemoState(speed, days, statement_month=month, has_short_past=past.is_short, is_quick=quick)
    if quick and not past.is_short:  # a user's meter file need not include the end of a month
        first = examples[0].first
        state.has_invoices = (first + timedelta(days=days - 1)).month != first.month
    return example.connect(examples), state


def _run(
    examples: "list[Replayed]",
    network: Path | None,
    state: "DemoState",
    addresses: list[str],
    shown: ProgressLine,
    *,
    save_past: Callable[[], None] | None,
    on_open: Callable[[], None],
) -> None:
    """Start the portals, the network and the markets, and run them until the last day is billed."""
    from market.commands.market import example, showing
    from market.portal.tour.page import Phase
    from market.simulation.replay.network import running_network
    from market.simulation.replay.simulated_meters import admit_manufacturers
    from market.simulation.replay.utilities import found_community, open_tour_proposal

    ledgers: list[Future[Endpoint]] = [Future() for _ in examples]

    def progress() -> None:
        shown.show(f"the past is replayed: {state.percent}%")

    def invite(notes: "showing.Notes") -> None:
        on_open()
        _invite(examples, _urls(addresses), notes, network)
        shown.show("the market runs until you press Ctrl-C")

    with ExitStack() as ending:
        for place, each in enumerate(examples):
            ending.enter_context(each.town.acquire_service_lock(tell))
            ending.enter_context(_serving_portal(each, place, addresses, state, ledgers))
        sign_ins = f"the names are {example.NAME} and {example.STAFF}, with the password {example.PASSWORD}"
        tell(f"watch them at {_urls(addresses)[0]}/demo, which has a tour; {sign_ins}")
        if network is not None:
            shown.begin("four validators start")
            end_children_with_this_process()
            ending.enter_context(running_network(network, shown.show))
            admit_manufacturers(network, examples[0].town)
            open_tour_proposal(network)
            if not example.is_peer_to_peer(examples[0]):
                found_community([each.town for each in examples], examples[0].first)
        check_interrupt()
        state.phase = Phase.REPLAYING
        shown.begin("the market starts")
        run_until_stopped(
            showing.show(
                examples,
                network,
                state=state,
                ledgers=ledgers,
                progress=progress,
                is_open=invite,
                save_past=save_past,
            )
        )


@contextmanager
def _serving_portal(
    shown: "Replayed", place: int, addresses: list[str], state: "DemoState", ledgers: "list[Future[Endpoint]]"
) -> Iterator[None]:
    """Make the accounts of the utility at `place` in `addresses`, and serve its portal with the tour."""
    from market.commands.market.example import COOLED, NAMES, PASSWORD, STAFF, cooled_homes, let_in
    from market.portal.tour.page import Demo, DemoSignIn
    from market.simulation.replay.utilities import NETWORK, certify_visitor
    from market.users.user_accounts import Role
    from network.client import NotAnswered

    let_in(shown, NAMES[place])
    accounts = {Role.HOME: NAMES[place], Role.STAFF: STAFF}
    sign_ins = [DemoSignIn(role=role, name=name, password=PASSWORD) for role, name in accounts.items()]
    is_cooled = bool(cooled_homes(shown))
    sign_ins.append(
        DemoSignIn(role=Role.HOME, name=COOLED, password=PASSWORD, is_cooled=is_cooled, is_neighbour=True)
    )
    other_url = _urls(addresses)[place - 1] if len(addresses) > 1 else ""
    town = shown.town
    certify = (
        partial(certify_visitor, town.path.parent / NETWORK, town.settings.organisation)
        if other_url
        else None
    )
    site = Demo(
        state, addresses[place], sign_ins, opens_s=shown.start_s, other_url=other_url, certify=certify
    )
    with portal_beside(shown.town, site.address, ledger=lambda: ledgers[place].result(), demo=site) as server:
        deadline_s = time.monotonic() + LISTENS_WITHIN_S
        while not server.started:
            if time.monotonic() > deadline_s:
                fail(f"--address {site.address}: cannot listen there; is the port in use?", exit_code=1)
            time.sleep(0.02)
        try:
            yield
        finally:
            # A request that waits for the ledger would keep the portal from stopping.
            if not ledgers[place].done():
                ledgers[place].set_exception(NotAnswered("the demo has stopped"))


def _in_memory() -> Path | None:
    """Return a folder in memory, unless the user has named another: commits to disk slow the start."""
    if "TMPDIR" in os.environ or not os.access(MEMORY, os.W_OK):
        return None
    return MEMORY if shutil.disk_usage(MEMORY).free >= ROOM_BYTES else None


def _beside(address: str) -> str:
    """Return the address of the second portal: the next port, or any other if that is taken."""
    host, _, port = address.rpartition(":")
    following = f"{host}:{int(port) + 1}"
    return following if can_listen(following) else f"{host}:{free_ports(1)[0]}"


def _urls(addresses: list[str]) -> list[str]:
    """Return each portal's URL."""
    # Browsers keep cookies by host, not by port: under one name, a portal would end the other's session.
    hosts = zip(("localhost", "127.0.0.1"), addresses, strict=False)
    return [f"http://{host}:{address.rpartition(':')[2]}" for host, address in hosts]


def _invite(
    examples: "list[Replayed]", urls: list[str], notes: "showing.Notes", network: Path | None
) -> None:
    """Print where to sign in, and what to try."""
    from market.commands.market.example import COOLED, NAMES, PASSWORD, STAFF, cooled_homes

    url, *others = urls
    tell("the demo is ready, and runs until you press Ctrl-C")
    tell(f"open {url}")
    tell(f"sign in as {NAMES[0]}, with the password: {PASSWORD}")
    tell(f"for the operators' console, sign in as {STAFF}, with the same password")
    if cooled_homes(examples[0]):
        tell(f"for a home that is cooled, sign in as {COOLED}")
    for each, other, name in zip(examples[1:], others, NAMES[1:], strict=False):
        tell(
            f"the utility {each.town.settings.organisation} has its portal at {other}, for {name} and {STAFF}"
        )
    for sentence, page in notes:
        tell(f"{sentence}: {url}{page}")
    if network is not None:
        program = (
            [sys.argv[0]] if Path(sys.argv[0]).name == "wattloom" else [sys.executable, "-m", "wattloom"]
        )
        tell(f"watch the validators as {STAFF} at {url}/console/network; the market goes on without one:")
        for verb in ("stop", "start"):
            tell(f"  {shlex.join([*program, 'network', verb, str(network.resolve()), 'north-1'])}")
