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

from identity.backups.recovery_code import RecoveryCode
from identity.backups.terminal import (
    Confirm,
    Key,
    New,
    entered_keys,
    show_or_confirm,
    warn_of_unconfirmed_code,
)
from network.consortium import (
    authority_commands,
    founding_commands,
    governance_commands,
    hash_seed_commands,
    leaving_commands,
    member_commands,
    private_data_commands,
    processes,
)
from network.consortium.governance_commands import Network
from network.consortium.hash_seed import restart_with_seed
from network.consortium.layout import MAX_PORT, NetworkFolder, NodeFolder, read_signing_state
from network.consortium.member_commands import NodeName
from network.consortium.processes import READY_S, STOP_S, tail
from wattloom.logs import configure as configure_logs
from wattloom.terminal import AsJson, Commands, fail, show_facts, show_table, tell, warn

NewNetwork = Annotated[Path, typer.Argument(help="New or empty folder for the network, such as valley.")]


def add_observer_command(
    network: Network,
    organisation: Annotated[str, typer.Option(help="Organisation that runs the node, such as north.")],
    name: Annotated[
        str | None,
        typer.Option(help="Name of the new node, such as north-2. Default: ORGANISATION-observer-N."),
    ] = None,
    host: Annotated[
        str | None,
        typer.Option(
            help="DNS name or IP address at which other nodes reach it, such as node.example.org. Default: "
            "that of the organisation's first node, else the network's."
        ),
    ] = None,
    first_port: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=MAX_PORT,
            help="First of the node's ten ports, such as 27000. Default: the next ten above those of the "
            "other nodes.",
        ),
    ] = None,
    from_genesis: Annotated[
        bool,
        typer.Option(
            "--from-genesis",
            help="Make an archive node, which executes all blocks from the first. An audit needs this.",
        ),
    ] = False,
) -> None:
    """Create an observer: a node that follows the chain without voting.

    It also prints the commands that propose it as an observer and as a validator, each with its JSON.
    """
    from chaincode.api.records import encode
    from network.consortium import add_node

    added = add_node.add_observer(
        NetworkFolder.open(network),
        organisation,
        name=name,
        host=host,
        first_port=first_port,
        from_genesis=from_genesis,
    )
    settings = added.node.settings()
    begins = "a snapshot of the others" if settings.state_sync else "the chain's first block"
    typer.echo(f"node {added.node.name} in {added.node.path}; it begins with {begins}")
    typer.echo(f"start it with: wattloom network start {quote(str(network))} {added.node.name}")
    propose = f"wattloom network propose {quote(str(network))}"
    name = added.node.name
    # Scripts search standard output for an action's name, and must find only its JSON.
    tell(f"where observers are listed, run: {propose} set_observers add={name} --as ORGANISATION")
    typer.echo(encode(added.to_observe))
    replaced = added.to_validate.instead_of
    place = f"the validator in place of {replaced}" if replaced else "a validator"
    fields = f"node={name} instead_of={replaced}" if replaced else f"node={name}"
    tell(f"to make it {place} later, run: {propose} add_validator {fields} --as ORGANISATION")
    typer.echo(encode(added.to_validate))
    typer.echo(f"and after the vote: wattloom network take-seat {network} {added.node.name}")


def export_command(
    network: Network,
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the files, such as services.")],
) -> None:
    """Write a Docker Compose file, systemd units and a Mermaid diagram of the network."""
    from network.consortium import export

    for path in export.export(NetworkFolder.open(network), folder):
        typer.echo(path)


def backup_command(
    network: Network,
    node: NodeName,
    out: Annotated[Path, typer.Option(help="New file for the backup, such as north-1.backup.")],
    with_keys: Annotated[bool, typer.Option("--with-keys", help="Include the node's private keys.")] = False,
) -> None:
    """Write an encrypted backup of a node.

    It holds genesis, settings, state and signing state; for a stopped node also CometBFT's stores. The
    folder's first backup prints the recovery code that opens all of them.
    """
    from network.consortium import backup

    tell(f"copying {node}")
    folder = NetworkFolder.open(network)
    recovery = RecoveryCode(folder.path)
    is_first = recovery.state() is None
    made = backup.back_up(folder.node(node), out, with_keys=with_keys)
    typer.echo(f"{out}: {node}, state of height {made.height}, signed up to {made.signing}")
    if made.was_running:
        tell("it was made while the node ran, so its signing state is out of date already")
    if is_first:
        typer.echo(f"recovery code: {recovery.show()}")
    if recovery.awaits_confirmation():
        warn_of_unconfirmed_code(f"wattloom network recovery-code {quote(str(network))}")


def recovery_code_command(network: Network, confirm: Confirm = False, new: New = False) -> None:
    """Show the recovery code that opens the nodes' backups, or confirm that you have printed it."""
    command = f"wattloom network recovery-code {quote(str(network))}"
    show_or_confirm(RecoveryCode(NetworkFolder.open(network).path), command, confirm=confirm, new=new)


def restore_command(
    network: Network,
    archive: Annotated[
        Path, typer.Argument(help="File written by `wattloom network backup`, such as north-1.backup.")
    ],
    keep_signing_state: Annotated[
        bool,
        typer.Option(
            "--keep-signing-state",
            help="Keep the node's current signing state, which is newer than the backup's.",
        ),
    ] = False,
    new_validator_key: Annotated[
        bool,
        typer.Option(
            "--new-validator-key",
            help="Give the node a new validator key. It is an observer until it is voted in.",
        ),
    ] = False,
    others_are_down: Annotated[
        bool,
        typer.Option(
            "--others-are-down",
            help="Do not ask the other founders' gateways what the key has signed since the backup. The node "
            "may then sign twice.",
        ),
    ] = False,
    key: Key = None,
) -> None:
    """Restore a node from a backup.

    A signing state older than the newest known is refused, because the node could then sign twice.
    """
    from chaincode.api.records import encode
    from network.consortium import restore

    folder = NetworkFolder.open(network)
    found = restore.restore(
        folder,
        archive,
        keep_signing_state=keep_signing_state,
        new_validator_key=new_validator_key,
        others_are_down=others_are_down,
        keys=entered_keys(archive, key, RecoveryCode(folder.path).codes()),
    )
    signed = read_signing_state(found)
    typer.echo(f"{found.name} is restored; what stood there before is kept in {network / restore.REPLACED}")
    typer.echo(f"its key signs nothing up to {signed}")
    if new_validator_key:
        action = f"reinstate_validator node={found.name}"
        tell(f"now run: wattloom network propose {quote(str(network))} {action} --as ORGANISATION")
        typer.echo(encode(restore.to_renew_key(found)))
        typer.echo(f"and after the vote: wattloom network take-seat {network} {found.name}")


def from_solo_command(
    ledger: Annotated[Path, typer.Argument(help="Folder of a stopped solo ledger, such as ledger.")],
    network: NewNetwork,
    spec: Annotated[
        Path | None,
        typer.Option(
            "--spec",
            help="YAML file that describes the network, such as consortium.yaml. Default: one validator "
            "per organisation.",
        ),
    ] = None,
    organisation: Annotated[
        list[Path] | None,
        typer.Option(
            help="Folder of an organisation's CA, such as ca/north, to copy into the network with an "
            "administrator's key. Default: none."
        ),
    ] = None,
) -> None:
    """Migrate a solo ledger to a new network, with its whole state."""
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
    if len({node.settings().organisation for node in folder.nodes()}) > 1:
        warn("this machine has seen several members' keys; outside of trials, let the others join afterwards")
    typer.echo(f"network {solo.genesis.chain_id} in {network}: {nodes}")
    typer.echo(f"its genesis holds {len(solo.entries)} entries, the ledger's state at height {solo.height}")
    typer.echo(f"genesis hash {folder.genesis().hash.hex()}")
    if solo.planned is not None:
        tell(
            f"the upgrade that the members have voted for begins at the network's block "
            f"{solo.planned.from_height}; it lapses unless they have declared their software by then, with "
            "`wattloom network readiness --declare`"
        )


app = Commands(
    "network",
    help="Create, run, back up and govern a network of validators.",
    panels={
        "Set up": ("init", "from-solo", "add-observer", "export", "install-engine", "hash-secret"),
        "Found with each organisation's own keys": ("prepare", "assemble", "review", "confirm"),
        "Join a running network": ("invite", "apply", "admit", "join"),
        "Leave a network": ("leave", "checklist", "remove-member"),
        "Run": ("up", "down", "start", "stop", "restart", "node", "status", "logs", "renew", "set-host"),
        "Backup and disk": ("backup", "recovery-code", "restore", "use-snapshot", "rollback", "compact"),
        "Votes and upgrades": (
            "proposals",
            "actions",
            "propose",
            "vote",
            "withdraw",
            "voting-key",
            "take-seat",
            "readiness",
        ),
        "Private data": ("declare-readers", "private-data"),
        "Replace a stolen CA": ("replace-ca", "approve-ca", "adopt-ca"),
    },
)
ReadyS = Annotated[
    float,
    typer.Option("--ready-within", min=1, help="Timeout for a node to answer after its start, in seconds."),
]
GraceS = Annotated[
    float,
    typer.Option("--grace", min=0, help="Grace period in seconds for a node to stop, before it is killed."),
]


@app.command()
def init(
    network: NewNetwork,
    spec: Annotated[
        Path | None,
        typer.Option(
            "--spec",
            help="YAML file that describes the network, such as consortium.yaml. Default: four "
            "organisations with one validator each.",
        ),
    ] = None,
    organisation: Annotated[
        list[str] | None,
        typer.Option(
            help="Member of the network, such as north, instead of --spec. Repeat it for each; they get at "
            "least four validators together. Default: none."
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """Create a network on one machine: keys, certificates, genesis and the configuration of every node.

    This machine sees every organisation's keys. To avoid that, begin with `wattloom network prepare`.
    """
    from network.application.findings import plugin_findings
    from network.application.rules import installed_rules
    from network.consortium.create import create_network
    from network.consortium.spec import load_spec, spec_for
    from network.signing import single_points_of_failure

    if spec and organisation:
        fail("--organisation: the file of --spec names the members; give only one of the two")
    wanted = spec_for(organisation) if organisation else load_spec(spec)
    for warning in wanted.warnings():
        warn(warning)
    validators = {member.name: member.validators for member in wanted.members}
    for weakness in single_points_of_failure(validators, hold_nodes=list(validators)):
        warn(weakness)
    plugins = installed_rules().newest_plugins
    for finding in plugin_findings(plugins):
        warn(finding)
    folder = create_network(wanted, network, plugins=plugins, tell=tell)
    genesis = folder.genesis()
    nodes = folder.nodes()
    if as_json:
        facts = {
            "chain_id": genesis.chain_id,
            "genesis_hash": genesis.hash.hex(),
            "nodes": [node.name for node in nodes],
        }
        typer.echo(json.dumps(facts, indent=2))
        return
    typer.echo(f"network {genesis.chain_id} in {network}: {', '.join(node.name for node in nodes)}")
    typer.echo(f"{wanted.fewest_stoppers()} of its {len(wanted.members)} organisations can stop the ledger")
    for name, version in plugins.items():
        typer.echo(f"with your own contract {name}, version {version}")
    typer.echo(f"genesis hash {genesis.hash.hex()}")
    start = f"wattloom network up {quote(str(network))}"
    typer.echo(f"Give this hash to auditors of the chain; start it with: {start}")


@app.command()
def up(network: Network, ready_s: ReadyS = READY_S) -> None:
    """Run the preflight checks, and start every node that is not running."""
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
    """Run the preflight checks, and then stop one node and start it again."""
    from network.consortium.checks import require_restartable

    found = NetworkFolder.open(network).node(node)
    require_restartable(found)
    processes.stop([found], grace_s=grace_s, tell=tell)
    _start([found], ready_s)


@app.command()
def status(
    network: Network,
    as_json: AsJson = False,
    wait_s: Annotated[
        int | None,
        typer.Option(
            "--wait",
            min=0,
            metavar="SECONDS",
            help="Wait up to this many seconds, such as 600, until this folder's nodes run and agree, "
            "and all validators sign. The exit code then tells only whether they do. "
            "Default: do not wait.",
        ),
    ] = None,
) -> None:
    """Show the health of each node in this folder, and which of the network's validators sign.

    The exit code is 1 if there is an alarm.
    """
    from network.consortium.status import seat_row, status_row, wait_for_status

    found = wait_for_status(NetworkFolder.open(network), within_s=wait_s or 0, tell=tell)
    if as_json:
        typer.echo(msgspec.json.format(msgspec.json.encode(found)).decode())
    else:
        columns = ("node", "kind", "state", "height", "age", "peers", "agrees", "root")
        show_table(columns, map(status_row, found.nodes))
        if found.seats:
            heads = ("validator", "organisation", "signs", "last message", "last signature")
            show_table(heads, (seat_row(seat, seen_by=found.seen_by) for seat in found.seats))
            if found.signing not in found.alarms:
                typer.echo(found.signing)
        if found.market_clock is not None:
            typer.echo(found.market_clock.mark)
        for warning in found.warnings:
            warn(warning)
        for alarm in found.alarms:
            typer.echo(f"alarm: {alarm}")
    if wait_s is not None and found.obstacle():
        fail(f"after {wait_s} s, {found.obstacle()}; do not stop another node", exit_code=1)
    raise typer.Exit(1 if found.alarms and wait_s is None else 0)


@app.command()
def logs(
    network: Network,
    node: Annotated[
        str | None, typer.Argument(help="Name of the node, such as north-1. Default: all nodes.")
    ] = None,
    lines: Annotated[int, typer.Option(min=0, help="Number of last lines to show for each node.")] = 20,
    follow: Annotated[
        bool, typer.Option("--follow", help="Keep printing new lines until interrupted.")
    ] = False,
    engine: Annotated[
        bool, typer.Option("--engine", help="Show CometBFT's log instead of the application's.")
    ] = False,
) -> None:
    """Show the nodes' logs."""
    folder = NetworkFolder.open(network)
    shown = folder.nodes() if node is None else [folder.node(node)]
    paths = {each.name: each.engine_log_path if engine else each.log_path for each in shown}
    for name, line in tail(paths, lines=lines, follow=follow):
        typer.echo(line if node else f"{name:>{max(map(len, paths))}}  {line}")


@app.command()
def node(
    folder: Annotated[Path, typer.Argument(help="Folder of the node, such as valley/nodes/north-1.")],
) -> None:
    """Run one node in the foreground until interrupted.

    `wattloom network up`, systemd and containers start this command.
    """
    restart_with_seed(NodeFolder(folder))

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


@app.command()
def compact(network: Network, node: NodeName, as_json: AsJson = False) -> None:
    """Compact a stopped node's block stores, which frees the disk space of pruned blocks at once.

    It needs free space of up to the stores' size.
    """
    from network.cometbft.engine_process import compact_stores

    found = NetworkFolder.open(network).node(node)
    if processes.process_of(found) is not None:
        fail(f"{node} runs: stop it first, with `wattloom network stop {quote(str(network))} {node}`")
    tell(f"compacting {node}")
    before, after = compact_stores(found.engine_data_path)
    show_facts({"node": node, "bytes_before": before, "bytes_after": after}, as_json=as_json)


@app.command()
def rollback(network: Network, node: NodeName) -> None:
    """Make a stopped node execute its last block again, after you have corrected a faulty contract.

    It discards only the node's results of that block. All blocks and votes stay, and repeating it is safe.
    """
    from network.consortium.rollback import roll_back

    height = roll_back(NetworkFolder.open(network).node(node))
    typer.echo(f"{node} will execute block {height} when it starts")


@app.command("install-engine")
def install_engine_command() -> None:
    """Find CometBFT, the consensus engine, or build its pinned version."""
    from network.engine_binary import install_engine

    typer.echo(install_engine(tell))


def _start(nodes: Sequence[NodeFolder], ready_s: float) -> None:
    from network.consortium.checks import require_ready

    stopped = [node for node in nodes if not processes.goes_on(node)]
    if stopped:
        require_ready(stopped)
        tell(f"starting {', '.join(node.name for node in stopped)}")
    processes.start(nodes, ready_s=ready_s, tell=tell)


app.command("prepare")(founding_commands.prepare_command)
app.command("assemble")(founding_commands.assemble_command)
app.command("review")(founding_commands.review_command)
app.command("confirm")(founding_commands.confirm_command)
app.command("invite")(member_commands.invite_command)
app.command("apply")(member_commands.apply_command)
app.command("admit")(member_commands.admit_command)
app.command("join")(member_commands.join_command)
app.command("leave")(leaving_commands.leave_command)
app.command("checklist")(leaving_commands.checklist_command)
app.command("remove-member")(leaving_commands.remove_member_command)
app.command("renew")(member_commands.renew_command)
app.command("hash-secret")(hash_seed_commands.hash_secret_command)
app.command("set-host")(member_commands.set_host_command)
app.command("use-snapshot")(member_commands.use_snapshot_command)
app.command("add-observer")(add_observer_command)
app.command("backup")(backup_command)
app.command("recovery-code")(recovery_code_command)
app.command("restore")(restore_command)
app.command("export")(export_command)
app.command("from-solo")(from_solo_command)
app.command("readiness")(governance_commands.readiness_command)
app.command("proposals")(governance_commands.proposals_command)
app.command("actions")(governance_commands.actions_command)
app.command("voting-key")(governance_commands.voting_key_command)
app.command("propose")(governance_commands.propose_command)
app.command("vote")(governance_commands.vote_command)
app.command("withdraw")(governance_commands.withdraw_command)
app.command("take-seat")(governance_commands.take_seat_command)
app.command("declare-readers")(private_data_commands.declare_readers_command)
app.command("private-data")(private_data_commands.private_data_command)
app.command("replace-ca")(authority_commands.replace_ca_command)
app.command("approve-ca")(authority_commands.approve_ca_command)
app.command("adopt-ca")(authority_commands.adopt_ca_command)
