"""`wattloom network`: make, run, watch, extend, back up and export a network of validators.

Each command imports what it alone needs, so that the short ones start fast.
"""

import json
from collections.abc import Sequence
from pathlib import Path
from shlex import quote
from typing import Annotated

import msgspec
import typer

from network.consortium import governance_commands, processes
from network.consortium.governance_commands import Network
from network.consortium.layout import MAX_PORT, NetworkFolder, NodeFolder, read_signing_state
from network.consortium.processes import READY_S, STOP_S, tail
from wattloom.logs import configure as configure_logs
from wattloom.terminal import AsJson, Commands, fail, show_table, tell, warn

NewNetwork = Annotated[Path, typer.Argument(help="Folder to make; it must be new or empty.")]
NodeName = Annotated[str, typer.Argument(help="The node's name.")]


def add_observer_command(
    network: Network,
    organisation: Annotated[str, typer.Option(help="Who runs the node.")],
    name: Annotated[str | None, typer.Option(help="Its name; without it the next free one.")] = None,
    host: Annotated[str | None, typer.Option(help="Where others reach it.")] = None,
    first_port: Annotated[int | None, typer.Option(min=1, max=MAX_PORT, help="First of its ports.")] = None,
) -> None:
    """Make a node that follows the chain, and print what members may have to vote for."""
    from chaincode.api.records import encode
    from network.consortium import add_node

    added = add_node.add_observer(
        NetworkFolder.open(network), organisation, name=name, host=host, first_port=first_port
    )
    settings = added.node.settings()
    begins = "a snapshot of the others" if settings.state_sync else "the chain's first block"
    typer.echo(f"node {added.node.name} in {added.node.path}; it begins with {begins}")
    typer.echo(f"start it with: wattloom network start {quote(str(network))} {added.node.name}")
    propose = f"wattloom network propose {quote(str(network))} - --as ORGANISATION"
    typer.echo(f"where observers are listed, hand this to: {propose}")
    typer.echo(encode(added.to_observe))
    replaced = added.to_validate.instead_of
    place = f"the validator in place of {replaced}" if replaced else "a validator"
    typer.echo(f"to make it {place} later, hand this to: {propose}")
    typer.echo(encode(added.to_validate))
    typer.echo(f"and after the vote: wattloom network take-seat {network} {added.node.name}")


def export_command(
    network: Network,
    folder: Annotated[Path, typer.Argument(help="Folder to make; it must be new or empty.")],
) -> None:
    """Write a compose file, systemd units and a Mermaid picture of the topology."""
    from network.consortium import export

    for path in export.export(NetworkFolder.open(network), folder):
        typer.echo(path)


def backup_command(
    network: Network,
    node: NodeName,
    out: Annotated[Path, typer.Option(help="File to write; it must be new.")],
    with_keys: Annotated[bool, typer.Option("--with-keys", help="With the node's private keys.")] = False,
) -> None:
    """Back a node up: genesis, settings, state, signing state; the engine's stores if it is stopped."""
    from network.consortium import backup

    tell(f"copying {node}")
    made = backup.back_up(NetworkFolder.open(network).node(node), out, with_keys=with_keys)
    typer.echo(f"{out}: {node}, state of height {made.height}, signed up to {made.signing}")
    if made.was_running:
        tell("it was made while the node ran, so its signing state is out of date already")


def restore_command(
    network: Network,
    archive: Annotated[Path, typer.Argument(help="A file that `backup` wrote.")],
    keep_signing_state: Annotated[
        bool, typer.Option("--keep-signing-state", help="Keep the folder's newer signing state.")
    ] = False,
    new_validator_key: Annotated[
        bool, typer.Option("--new-validator-key", help="With a new key; it observes until voted in.")
    ] = False,
) -> None:
    """Bring a node back from a backup; never with a signing state older than the newest known."""
    from chaincode.api.records import encode
    from network.consortium import restore

    found = restore.restore(
        NetworkFolder.open(network),
        archive,
        keep_signing_state=keep_signing_state,
        new_validator_key=new_validator_key,
    )
    signed = read_signing_state(found)
    typer.echo(f"{found.name} is restored; what stood there before is kept in {network / restore.REPLACED}")
    typer.echo(f"its key signs nothing up to {signed}")
    if new_validator_key:
        typer.echo(f"hand this to: wattloom network propose {network} - --as ORGANISATION")
        typer.echo(encode(restore.to_renew_key(found)))
        typer.echo(f"and after the vote: wattloom network take-seat {network} {found.name}")


def from_solo_command(
    ledger: Annotated[Path, typer.Argument(help="Folder of a solo ledger that is not served now.")],
    network: NewNetwork,
    spec: Annotated[
        Path | None, typer.Option("--spec", help="YAML file; without it one validator per organisation.")
    ] = None,
    organisation: Annotated[
        list[Path] | None, typer.Option(help="Folder of an organisation's CA; may be repeated.")
    ] = None,
) -> None:
    """Make a network that goes on from a solo ledger's state: money, ids, registry, sessions."""
    from identity.certificates import Authority
    from network.consortium.from_solo import network_from_solo, read_solo
    from network.consortium.spec import load_spec
    from network.solo.folder import LedgerFolder

    authorities = [Authority.load(path) for path in organisation or []]
    wanted = None if spec is None else load_spec(spec)
    tell("reading the ledger and checking every hash of its state")
    solo = read_solo(LedgerFolder(ledger))
    folder = network_from_solo(solo, network, spec=wanted, authorities=authorities, tell=tell)
    nodes = ", ".join(node.name for node in folder.nodes())
    typer.echo(f"network {solo.genesis.chain_id} in {network}: {nodes}")
    typer.echo(f"its genesis holds {len(solo.entries)} entries, the ledger's state at height {solo.height}")
    typer.echo(f"genesis hash {folder.genesis().hash.hex()}")


app = Commands("network", help="Make, run and maintain a network of validators.")
ReadyS = Annotated[float, typer.Option("--ready-within", min=1, help="Seconds until a node must answer.")]
GraceS = Annotated[float, typer.Option("--grace", min=0, help="Seconds to end in, then it is killed.")]


@app.command()
def init(
    network: NewNetwork,
    spec: Annotated[
        Path | None,
        typer.Option("--spec", help="YAML file; without it: four organisations with one validator each."),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Make a network: keys, certificates, genesis and configuration of every node."""
    from network.application.rules import installed_rules
    from network.consortium.create import create_network
    from network.consortium.spec import load_spec

    wanted = load_spec(spec)
    for warning in wanted.warnings():
        warn(warning)
    plugins = installed_rules().newest_plugins
    folder = create_network(wanted, network, plugins=plugins, tell=tell)
    genesis, nodes = folder.genesis(), folder.nodes()
    if as_json:
        facts = {
            "chain_id": genesis.chain_id,
            "genesis_hash": genesis.hash.hex(),
            "nodes": [node.name for node in nodes],
        }
        typer.echo(json.dumps(facts, indent=2))
        return
    typer.echo(f"network {genesis.chain_id} in {network}: {', '.join(node.name for node in nodes)}")
    for name, version in plugins.items():
        typer.echo(f"with your own contract {name}, version {version}")
    typer.echo(f"genesis hash {genesis.hash.hex()}")
    start = f"wattloom network up {quote(str(network))}"
    typer.echo(f"Give this hash to auditors of the chain; start it with: {start}")


@app.command()
def up(network: Network, ready_s: ReadyS = READY_S) -> None:
    """Start every node that does not run, after looking at everything that could stand in the way."""
    _start(NetworkFolder.open(network).nodes(), ready_s)


@app.command()
def down(network: Network, grace_s: GraceS = STOP_S) -> None:
    """Stop every node."""
    processes.stop(NetworkFolder.open(network).nodes(), grace_s=grace_s, tell=tell)


@app.command()
def start(network: Network, node: NodeName, ready_s: ReadyS = READY_S) -> None:
    """Start one node."""
    _start([NetworkFolder.open(network).node(node)], ready_s)


@app.command()
def stop(network: Network, node: NodeName, grace_s: GraceS = STOP_S) -> None:
    """Stop one node."""
    processes.stop([NetworkFolder.open(network).node(node)], grace_s=grace_s, tell=tell)


@app.command()
def restart(network: Network, node: NodeName, ready_s: ReadyS = READY_S, grace_s: GraceS = STOP_S) -> None:
    """Stop one node and start it again."""
    found = NetworkFolder.open(network).node(node)
    processes.stop([found], grace_s=grace_s, tell=tell)
    _start([found], ready_s)


@app.command()
def status(network: Network, as_json: AsJson = False) -> None:
    """Show whether each node runs, where it stands, whether its state is the chain's; alarms exit with 1."""
    from network.consortium.status import network_status, status_row

    found = network_status(NetworkFolder.open(network))
    if as_json:
        typer.echo(msgspec.json.format(msgspec.json.encode(found)).decode())
    else:
        columns = ("node", "kind", "state", "height", "age", "peers", "agrees", "root")
        show_table(columns, map(status_row, found.nodes))
        if found.market_clock is not None:
            typer.echo(found.market_clock.mark)
        for alarm in found.alarms:
            typer.echo(f"alarm: {alarm}")
    raise typer.Exit(1 if found.alarms else 0)


@app.command()
def logs(
    network: Network,
    node: Annotated[str | None, typer.Argument(help="Which node; without it, all.")] = None,
    lines: Annotated[int, typer.Option(min=0, help="How many of each node's last lines.")] = 20,
    follow: Annotated[bool, typer.Option("--follow", help="Go on with new lines until interrupted.")] = False,
    engine: Annotated[bool, typer.Option("--engine", help="The engine's log instead.")] = False,
) -> None:
    """Show the nodes' logs."""
    folder = NetworkFolder.open(network)
    shown = folder.nodes() if node is None else [folder.node(node)]
    paths = {each.name: each.engine_log_path if engine else each.log_path for each in shown}
    for name, line in tail(paths, lines=lines, follow=follow):
        typer.echo(line if node else f"{name:>{max(map(len, paths))}}  {line}")


@app.command()
def node(folder: Annotated[Path, typer.Argument(help="A node's folder.")]) -> None:
    """Run one node in the foreground until it is interrupted: what `up` starts, and services run."""
    from network.abci.application import AbciError
    from network.consortium.node import NodeStopped, run_node
    from wattloom.rpc.server import ServerNotStarted

    configure_logs("info")
    if (folder / "nodes").is_dir():
        fail(f"{folder} holds a network: name one of its nodes' folders, which are in {folder / 'nodes'}")
    found = NodeFolder(folder)
    try:
        run_node(found, on_ready=lambda at: tell(f"{found.name} serves its clients at {at}"))
    except (NodeStopped, AbciError, ServerNotStarted) as error:
        fail(f"{found.name}: {error}", exit_code=1)


@app.command("install-engine")
def install_engine_command() -> None:
    """Find the engine, or build it at the pinned version."""
    from network.engine_binary import install_engine

    typer.echo(install_engine(tell))


def _start(nodes: Sequence[NodeFolder], ready_s: float) -> None:
    from network.consortium.checks import require_ready

    stopped = [node for node in nodes if not processes.goes_on(node)]
    if stopped:
        require_ready(stopped)
        tell(f"starting {', '.join(node.name for node in stopped)}")
    processes.start(nodes, ready_s=ready_s, tell=tell)


app.command("add-observer")(add_observer_command)
app.command("backup")(backup_command)
app.command("restore")(restore_command)
app.command("export")(export_command)
app.command("from-solo")(from_solo_command)
app.command("readiness")(governance_commands.readiness_command)
app.command("proposals")(governance_commands.proposals_command)
app.command("propose")(governance_commands.propose_command)
app.command("vote")(governance_commands.vote_command)
app.command("withdraw")(governance_commands.withdraw_command)
app.command("take-seat")(governance_commands.take_seat_command)
