"""`wattloom market portal` and `invite`: serve the portal, and let people in."""

import gc
import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING, Annotated, Final, Literal

import typer

from market.commands.options import Folder, PortalUrl
from market.storage.folder import Town
from market.users.permissions import ALL_PERMISSIONS, Permission
from wattloom.processes import check_interrupt, until_stopped
from wattloom.terminal import fail, host_and_port, tell, warn

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from market.endpoint import Endpoint
    from market.portal.server import PortalUvicorn
    from market.portal.tour.page import Demo

ADDRESS: Final = "127.0.0.1:8470"
URL: Final = "http://localhost:8470"
LAST_URL: Final = "portal.url"
"""The file in a town's folder that records the portal's last URL."""


Address = Annotated[
    str, typer.Option(parser=host_and_port, metavar="HOST:PORT", help="Address on which the portal listens.")
]


Url = Annotated[
    str,
    typer.Option(
        help="Public URL of the portal, such as https://energy.example.org; passkeys and links hold for "
        "it alone. Default: http://localhost with the port of --address."
    ),
]


def portal(
    folder: Folder,
    address: Address = ADDRESS,
    url: Url = "",
    replayed: Annotated[
        bool,
        typer.Option(
            "--replayed", help="Use the clock of a replay, for a folder of `wattloom market replay`."
        ),
    ] = False,
    trusted_proxy: Annotated[
        list[str] | None,
        typer.Option(
            metavar="ADDRESS",
            help="IP address or network of a reverse proxy, such as 192.0.2.10 or 192.0.2.0/24. Only its "
            "X-Forwarded-For header names visitors for rate limits. Default: 127.0.0.1 and ::1.",
        ),
    ] = None,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=65_535,
            help="Loopback port for Prometheus metrics and /healthz, such as 9481. Default: no metrics.",
        ),
    ] = None,
) -> None:
    """Serve the web portal, where homes see their energy and bills.

    Run it beside `wattloom market serve`.
    """
    from market.portal.proxies import THIS_MACHINE, origin_of, proxy_network
    from wattloom import logs

    logs.configure()
    origin = url and origin_of(url)
    proxies = [proxy_network(each) for each in trusted_proxy or ()]
    host, _, port = address.rpartition(":")
    if origin.startswith("https:") and not proxies and host.strip("[]") not in (*THIS_MACHINE, "localhost"):
        warn("visitors behind a proxy on another host share one rate limit; name it with --trusted-proxy")
    with (
        until_stopped(),
        _server(
            town := Town(folder),
            address,
            origin=origin,
            proxies=proxies,
            is_replayed=replayed,
            metrics_port=metrics_port,
        ) as server,
    ):
        if town.is_simulated and not replayed:
            warn(f"{folder} is a simulation, but the pages go by today's date; add --replayed for its days")
        url = origin or f"http://localhost:{port}"
        server.on_listening = lambda: tell(f"the portal of {town.settings.organisation} is at {url}")
        gc.freeze()  # else each full collection walks all loaded libraries, while pages wait
        check_interrupt()
        server.run()


def invite(
    folder: Folder,
    home: Annotated[
        str,
        typer.Argument(help="Name of the home, such as home0001. Default: none, as for staff and auditors."),
    ] = "",
    role: Annotated[
        Literal["home", "guest", "staff", "auditor"],
        typer.Option(
            help="Role of the account. Only `home` may change things; staff and auditors see all homes."
        ),
    ] = "home",
    lost: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Existing account whose password or second factor is lost, such as ann: the link resets "
            "it. Default: a new account.",
        ),
    ] = "",
    url: PortalUrl = "",
    permission: Annotated[
        list[Permission] | None,
        typer.Option(help="Permission of a new staff account; repeat it for several. Default: all."),
    ] = None,
) -> None:
    """Print an invitation link for one portal account, valid for two weeks."""
    from market.office.changes.change_log import command_user, log_invitations
    from market.users.user_accounts import OFFICE, Accounts, Role

    town = Town(folder)
    becomes = Role(role)
    if permission and (lost or becomes is not Role.STAFF):
        fail("--permission: is only for a new account with --role staff; change others on the page Users")
    accounts = Accounts.of(town)
    if lost:
        account = accounts.account(accounts.listed_name(lost))
        if account is None:
            fail(f"--lost {lost}: there is no such account")
        if not account.is_local:
            fail(f"--lost {lost}: signs in through your provider; reset the password there")
        lost, home, becomes = account.name, account.home, account.role
    elif becomes in OFFICE:
        if home:
            fail(f"{home}: leave the home out; --role {role} sees all")
    elif (household := town.records().household(home)) is None:
        fail(f"{home or 'HOME'}: is not a home of this market; see `wattloom market add-home`")
    elif household.wants_erasure:
        fail(f"{home}: has asked for erasure; add the home under a new name")
    town.require_log()
    code = accounts.invite(
        becomes, home, now_s=int(time.time()), account=lost, permissions=permission or ALL_PERMISSIONS
    )
    texts = {"role": becomes.value, "lost_account": lost, "permissions": ", ".join(permission or ())}
    with town.records() as records:
        log_invitations(records, command_user(), [home], "command", **texts)
    typer.echo(f"{(url or last_url(town)).rstrip('/')}/welcome/{code}")


@contextmanager
def portal_beside(
    town: Town,
    address: str,
    *,
    ledger: "Callable[[], Endpoint] | None" = None,
    is_replayed: bool = True,
    demo: "Demo | None" = None,
    listener: socket.socket | None = None,
    origin: str = "",
    metrics_port: int | None = None,
) -> Iterator["PortalUvicorn"]:
    """Serve the portal from a thread while the context lasts; in a simulation it uses the simulated time.

    If the caller already listens on the address, it passes that socket as `listener`.
    """
    with _server(
        town,
        address,
        is_replayed=is_replayed,
        ledger=ledger,
        demo=demo,
        is_bound=bool(listener),
        origin=origin,
        metrics_port=metrics_port,
    ) as server:
        pages = threading.Thread(target=server.run, args=([listener] if listener else None,), daemon=True)
        pages.start()
        try:
            yield server
        finally:
            server.should_exit = True
            pages.join()  # before the folder goes, in which a late page would make new files


def can_listen(address: str) -> bool:
    """Tell whether an address belongs to this machine, and its port is free."""
    host, _, port = address.rpartition(":")
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    try:
        socket.create_server((host.strip("[]"), int(port)), family=family).close()
    except (OSError, OverflowError):
        return False
    return True


def last_url(town: Town) -> str:
    """Return the URL at which the portal was last served; warn if it never was."""
    try:
        return (town.path / LAST_URL).read_text(encoding="utf-8").strip()
    except FileNotFoundError:
        # A treasurer opens the portal on this machine, so the default URL is right.
        if not town.mode.has_treasurer:
            warn(f"the portal has not run yet, so the link assumes {URL}; --url names another address")
        return URL


@contextmanager
def _server(
    town: Town,
    address: str,
    *,
    origin: str = "",
    proxies: "Sequence[str]" = (),
    is_replayed: bool,
    ledger: "Callable[[], Endpoint] | None" = None,
    metrics_port: int | None = None,
    demo: "Demo | None" = None,
    is_bound: bool = False,
) -> Iterator["PortalUvicorn"]:
    """Yield a portal server with its tasks and metrics; exit with an error if its port is taken."""
    from prometheus_client import CollectorRegistry, ProcessCollector

    from market.portal.app import create_app
    from market.portal.console.ledger import keep_indexing
    from market.portal.context import Portal
    from market.portal.health import keep_trying_writes
    from market.portal.notices.sending import keep_sending
    from market.portal.proxies import THIS_MACHINE, pin_origin
    from market.portal.server import serve
    from market.portal.signing import RENEWS_FORMS
    from market.read_model.views import Views
    from market.service.health.software_version import DECLARE_EVERY_S, DECLARING, declare_release
    from market.service.views import open_views
    from market.storage.heartbeat import beating
    from market.storage.ledger import endpoint_of
    from market.users.user_accounts import Accounts
    from wattloom.monitoring import serving_metrics
    from wattloom.supervision import Supervisor

    host = address.rpartition(":")[0].strip("[]")
    port = int(address.rpartition(":")[2])
    if not (is_bound or can_listen(address)):
        fail(
            f"--address {address}: the port is in use, or the host is not this machine; choose another port",
            exit_code=1,
        )
    url = origin or f"http://localhost:{port}"
    (town.path / LAST_URL).write_text(url, encoding="utf-8")
    records = town.records()
    opens_s = 0 if demo is None else demo.opens_s

    def last_s() -> int:
        entry = records.last_entry()
        return opens_s if entry is None else entry.at_s

    guard = town.clock_guard()
    pages = Portal(
        town=town,
        records=records,
        views=Views(open_views(town)),
        accounts=Accounts.of(town),
        now_s=last_s if is_replayed else guard.seconds,
        ledger=ledger or (lambda: endpoint_of(town)),
        tasks=Supervisor(is_paused=guard.has_leapt),
    )
    app = create_app(pages, url=origin, port=port)
    app.config[RENEWS_FORMS] = ledger is not None
    if demo is not None:
        demo.attach(app)
    if origin:
        pin_origin(app, origin)
    elif ledger is None:  # not the demo, which answers by any name; a tunnel may bring it to any port
        app.config["TRUSTED_HOSTS"] = ["localhost", "127.0.0.1"]
    keep_indexing(pages)
    keep_trying_writes(pages)
    if town.settings.ledger.gateways and town.has_market and not town.is_simulated:
        pages.tasks.repeat_in_thread(
            DECLARING["portal"],
            lambda: declare_release(town, pages.ledger(), "portal", pages.tasks),
            every_s=DECLARE_EVERY_S,
        )
    keep_sending(app, pages, url)
    ProcessCollector(registry=(registry := CollectorRegistry()))
    with (
        serving_metrics(metrics_port, registry, pages.health.checks, organisation=town.settings.organisation),
        beating(town, "portal", pages.tasks),
    ):
        try:
            yield serve(app, last_s, host=host, port=port, proxies=proxies or THIS_MACHINE)
        finally:
            pages.tasks.stop_threads()  # the demo deletes the market's folder next
