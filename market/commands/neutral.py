"""`wattloom neutral`: run the validator, the hold node and the console of a member that has no market."""

import asyncio
import shutil
import time
from contextlib import ExitStack
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Final

import typer
import yaml
from msgspec import to_builtins
from msgspec.structs import replace

from chaincode.escrow.hold_nodes import RegisteredNodes
from identity import files
from identity.certificates import BACKDATE_S, Authority
from identity.parsing import parse
from identity.passphrases import PassphraseFile, read_passphrase
from market.commands.hold import USUAL_ADDRESS
from market.commands.market.portal import can_listen, portal_beside
from market.holds.folder import SETTINGS_FILE, HoldFolder, HoldSettings
from network.consortium import processes
from network.consortium.checks import require_ready
from network.consortium.create import ANYWHERE
from network.consortium.expiry import RENEW_DAYS
from network.consortium.gateways import gateway_addresses, gateway_roots
from network.consortium.governance import administrator, administrator_client
from network.consortium.governance_commands import As, Network, answered
from network.consortium.layout import NetworkFolder, NodeFolder
from wattloom import DAY_S, logs
from wattloom.ports import LOOPBACK
from wattloom.terminal import Commands, fail, host_and_port, tell

HOLD_NODES: Final = "hold-nodes"
ROOTS: Final = "tls-ca.pem"
CONSOLE_OFFSET: Final = 7
"""The first of a node's spare ports, which only a market would use."""

app = Commands("neutral")


@app.command()
def neutral(
    network: Network,
    organisation: As,
    address: Annotated[
        str | None,
        typer.Option(
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Address at which homes reach the hold node, such as node.town.example:7490. Default: the "
            "last one, or else port 7490 of your validator's host.",
        ),
    ] = None,
    console: Annotated[
        str | None,
        typer.Option(
            parser=host_and_port,
            metavar="HOST:PORT",
            help="Address on which the console listens, such as 127.0.0.1:8470. Default: the eighth of your "
            "validator's ten ports, on this machine only.",
        ),
    ] = None,
    url: Annotated[
        str,
        typer.Option(
            help="Public URL of the console behind a proxy, such as https://ledger.town.example. Default: "
            "http://localhost with its port."
        ),
    ] = "",
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=65_535,
            help="Loopback port for Prometheus metrics and /healthz, such as 9481. Default: no metrics.",
        ),
    ] = None,
    passphrase_file: PassphraseFile = None,
) -> None:
    """Run the validator, hold node and console of a member without a market, such as a town.

    With such a fourth member, three utilities survive the failure of any one. The first start creates the
    hold node and the console, and needs the key of the organisation's CA. The command runs until it is
    interrupted.
    """
    from market.commands.neutral_console import invite_first, prepare_console
    from market.holds.server import serve_holds  # loads the database, which only servers need
    from market.portal.proxies import origin_of

    folder = NetworkFolder.open(network)
    administrator(folder, organisation)  # names the organisations whose keys are here
    nodes = [node for node in folder.nodes() if node.settings().organisation == organisation]
    if not nodes:
        fail(f"{folder.nodes_path} holds no node of {organisation}")
    origin = url and origin_of(url)
    console = console or f"{LOOPBACK}:{nodes[0].settings().ports.gateway + CONSOLE_OFFSET}"
    if not can_listen(console):
        fail(f"--console {console}: the port is in use, or the host is not this machine; choose another port")
    passphrase = read_passphrase(passphrase_file)
    hold_node = _prepare_hold_node(folder, nodes[0], address, passphrase)
    town = prepare_console(folder, organisation, passphrase)
    logs.configure("info")
    with ExitStack() as stack:
        stopped = [node for node in nodes if not processes.goes_on(node)]
        if stopped:
            require_ready(stopped)
            stack.callback(processes.stop, stopped, tell=tell)
        processes.start(nodes, tell=tell)
        _register(folder, organisation, hold_node)
        stack.enter_context(
            portal_beside(town, console, is_replayed=False, origin=origin, metrics_port=metrics_port)
        )
        invite_first(town)
        host, _, port = hold_node.settings.address.rpartition(":")
        listening = f"{LOOPBACK if host == LOOPBACK else ANYWHERE}:{port}"
        asyncio.run(
            serve_holds(hold_node, address=listening, on_ready=lambda at: tell(f"holding money at {at}"))
        )


def _prepare_hold_node(
    network: NetworkFolder, node: NodeFolder, address: str | None, passphrase: str | None
) -> HoldFolder:
    """Create the member's hold node, or give it the network's present gateways and a valid certificate."""
    organisation, host = node.settings().organisation, node.settings().host
    path = network.path / HOLD_NODES / organisation
    if not path.exists():
        # A start that is killed must not leave a folder with settings but without a key.
        draft = path.with_name(f"{organisation}.new")
        shutil.rmtree(draft, ignore_errors=True)
        first = HoldSettings(
            chain_id=network.genesis().chain_id,
            gateways=gateway_addresses(network, organisation),
            gateway_ca=ROOTS,
            member=_issue_relayer(network, organisation, passphrase),
            address=USUAL_ADDRESS.replace(LOOPBACK, host),
        )
        HoldFolder.create(draft, first)
        draft.rename(path)
    stored = HoldFolder(path)
    settings = replace(
        stored.settings,
        gateways=gateway_addresses(network, organisation),
        address=address or stored.settings.address,
    )
    if parse(stored.member().certificate).not_after_s < time.time() + RENEW_DAYS * DAY_S:
        settings = replace(settings, member=_issue_relayer(network, organisation, passphrase))
    files.replace(path / ROOTS, gateway_roots(network), mode=files.PUBLIC)
    text = yaml.safe_dump(to_builtins(settings), sort_keys=False)
    files.replace(path / SETTINGS_FILE, text.encode(), mode=files.PRIVATE)
    return HoldFolder(path)


def _issue_relayer(network: NetworkFolder, organisation: str, passphrase: str | None) -> str:
    """Issue the hold node's key for the ledger, and return its path from the node's folder."""
    # The ledger binds a name to its first certificate, so each key gets a name of its own.
    name = f"hold-{datetime.now(UTC):%Y%m%d-%H%M%S}"
    authority = Authority.load(network.organisation_path(organisation), password=passphrase)
    relayer = authority.issue_client(name, role="relayer", not_before_s=int(time.time()) - BACKDATE_S)
    relayer.save(network.organisation_path(organisation) / name)
    return str(Path("../..", network.organisation_path(organisation).relative_to(network.path), name))


def _register(network: NetworkFolder, organisation: str, hold_node: HoldFolder) -> None:
    """Register the hold node, unless the ledger has it already."""
    with answered(), administrator_client(network, organisation) as client:
        registered = client.evaluate("escrow:read_hold_nodes", None, RegisteredNodes)
        if hold_node.registration() not in registered.nodes:
            client.submit("escrow:register_hold_node", hold_node.registration())
            tell("the hold node is registered, and holds money from the next term on")
