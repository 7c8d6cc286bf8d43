"""`wattloom ledger`: make, serve, look at and verify a solo ledger.

Each command imports what it needs, so that `status` does not wait for contracts, gateway and auditors.
"""

import json
from collections import Counter
from datetime import UTC, datetime
from pathlib import Path
from shlex import quote
from typing import Annotated, Any

import typer

from network.solo.upgrade_commands import carry_over, upgrade, upgrade_plugin
from wattloom import logs
from wattloom.terminal import AsJson, Commands, fail, show_facts, show_progress, show_table, tell, warn

app = Commands(
    "ledger",
    help="Create, serve, inspect and verify a solo ledger, which is one process.",
    panels={
        "Run it": ("init", "serve", "confirm-clock", "rebuild-history"),
        "Inspect it": ("status", "blocks", "verify"),
        "Upgrade it": ("upgrade", "upgrade-plugin", "carry-over"),
    },
)
MAX_HEIGHT = 2**63 - 1
USUAL_ADDRESS = "127.0.0.1:7460"

Folder = Annotated[Path, typer.Argument(help="Folder of the ledger, such as ledger.")]


@app.command()
def init(
    folder: Annotated[Path, typer.Argument(help="New or empty folder for the ledger, such as ledger.")],
    chain_id: Annotated[
        str, typer.Option(help="Chain ID: the ledger's name, which all signatures cover, such as valley.")
    ] = "wattloom",
    organisation: Annotated[
        list[Path] | None,
        typer.Option(
            help="Folder of a member organisation's CA, such as ca/north; see `wattloom identity "
            "create-organisation`. Default: none, but at least one is needed."
        ),
    ] = None,
) -> None:
    """Create a ledger for the given organisations, with every installed contract."""
    from identity.certificates import PublicAuthority
    from identity.digests import check_chain_id
    from network.application.findings import plugin_findings
    from network.application.rules import installed_rules
    from network.solo.start import create_ledger

    if not organisation:
        fail(
            "no organisation is given: make one with `wattloom identity create-organisation`, "
            "then name its folder with --organisation"
        )
    check_chain_id(chain_id)
    authorities = [PublicAuthority.load(path) for path in organisation or []]
    _require_once([authority.organisation for authority in authorities])
    plugins = installed_rules().newest_plugins
    for finding in plugin_findings(plugins):
        warn(finding)
    ledger = create_ledger(folder, chain_id=chain_id, organisations=authorities, plugins=plugins)
    genesis_hash = ledger.genesis().hash.hex()
    typer.echo(f"ledger {chain_id} in {folder}")
    for name, version in plugins.items():
        typer.echo(f"with your own contract {name}, version {version}")
    typer.echo(f"genesis hash {genesis_hash}")
    start = f"wattloom ledger serve {quote(str(folder))}"
    typer.echo(f"Give this hash to auditors of the ledger; start it with: {start}")


@app.command()
def serve(
    folder: Folder,
    address: Annotated[
        str, typer.Option(help="Address on which the gateway listens, as HOST:PORT.")
    ] = USUAL_ADDRESS,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            min=1, max=65_535, help="Loopback port for Prometheus metrics, such as 9460. Default: no metrics."
        ),
    ] = None,
    open_reading: Annotated[
        bool,
        typer.Option(
            "--open-reading", help="Make the ledger public: homes and strangers can read every record."
        ),
    ] = False,
    heartbeat_s: Annotated[
        int | None,
        typer.Option(
            min=1,
            max=3_600,
            help="Time between the blocks of a ledger at rest, in seconds, such as 60. Default: 300.",
        ),
    ] = None,
) -> None:
    """Run the ledger and its gateway until interrupted."""
    import asyncio
    from contextlib import ExitStack
    from tempfile import TemporaryDirectory

    from identity.tls import TlsFolder
    from network.application.rules import installed_rules
    from network.application.watchdog import watching_calls
    from network.engine import HEARTBEAT_S
    from network.gateway import serve_gateway
    from network.solo.folder import LedgerFolder
    from network.solo.sequencer import SoloEngine

    logs.configure("info")
    ledger = LedgerFolder(folder)
    guard = ledger.clock_guard()
    engine = SoloEngine(ledger, heartbeat_s=heartbeat_s or HEARTBEAT_S, guard=guard)
    with guard.watching(), engine, ExitStack() as stack:
        if installed_rules().plugins:
            scratch = stack.enter_context(TemporaryDirectory(prefix="wattloom-"))
            stack.enter_context(watching_calls(Path(scratch, "calls")))
        tls = TlsFolder(ledger.tls_path)
        if newer := engine.newer_rules:
            command = f"wattloom ledger upgrade {quote(str(folder))}"
            tell(f"note: this release has rules {newer}; to take them up, stop the ledger and run: {command}")

        def tell_address(at: str) -> None:
            trust = ledger.tls_path / "tls-ca.pem"
            tell(f"serving {engine.chain_id} at {at}; clients trust {trust}")

        asyncio.run(
            serve_gateway(
                engine,
                tls=tls,
                address=address,
                metrics_port=metrics_port,
                open_reading=open_reading,
                on_ready=tell_address,
            )
        )


@app.command("confirm-clock")
def confirm_clock(folder: Folder) -> None:
    """Accept this machine's time after its clock has leapt, so that the ledger makes blocks again.

    Check the time first, because a ledger's time can never go back.
    """
    from network.solo.folder import LedgerFolder

    ledger = LedgerFolder(folder)
    ledger.genesis()
    typer.echo(ledger.clock_guard().confirm())


@app.command("rebuild-history")
def rebuild_history(folder: Folder) -> None:
    """Delete a stopped ledger's index of key histories, which its next start rebuilds from the blocks."""
    from network.solo.folder import LedgerFolder
    from network.state.store import HISTORY

    ledger = LedgerFolder(folder)
    ledger.genesis()  # refuses any other folder
    with ledger.open_store() as store, store.batch() as batch:
        batch.clear(HISTORY)
    typer.echo("The index is deleted. Start the ledger to rebuild it.")


@app.command()
def status(folder: Folder, as_json: AsJson = False) -> None:
    """Show the ledger's height, size, genesis hash, rules and plug-ins, and a planned upgrade."""
    from chaincode.api.records import decode
    from chaincode.genesis import GenesisState, stated_clock
    from chaincode.governance.consensus import rules_at
    from chaincode.governance.rules import planned_rules
    from chaincode.governance.seats import governance_of
    from network.application.build_log import plugin_warnings
    from network.application.timer_alarms import TimerMonitor
    from network.block_records import BLOCKS, TRANSACTIONS
    from network.chain.block import Block
    from network.solo.folder import LedgerFolder
    from network.state.history import StateReader, read_version
    from network.wire.ledger_pb2 import BlockRecord

    ledger = LedgerFolder(folder)
    genesis = ledger.genesis()
    clock = stated_clock(decode(genesis.app_state, GenesisState))
    with ledger.read_store(oldest_format=0) as store, store.snapshot() as view:
        newest = view.last(BLOCKS)
        version = read_version(view)
        rules = rules_at(StateReader(view), version.height + 1) if version else None
        planned = planned_rules(governance_of(StateReader(view)), version.height + 1) if version else None
        transactions = sum(1 for _ in view.items(TRANSACTIONS))
        alarms = list(TimerMonitor(store).failed_timers().alarms("vote for a correction")) if version else []
    facts: dict[str, Any] = {
        "chain_id": genesis.chain_id,
        "engine": "solo",
        **({} if clock is None else {"test": clock.mark}),
        "genesis_hash": genesis.hash.hex(),
        "height": 0,
        "transactions": transactions,
        "bytes": sum(path.stat().st_size for path in ledger.data_path.iterdir()),
        "format": store.format,
        **({} if rules is None else {"rules": rules.version}),
    }
    if newest is not None:
        block = Block.decode(BlockRecord.FromString(newest[1]).block)
        facts |= {"height": block.header.height, "block_time": block.header.time.to_rfc3339()}
    if rules is not None and rules.plugins:
        facts["plugins"] = rules.plugins if as_json else _versions(rules.plugins)
    if planned is not None:
        plan = {"rules": planned.version, "plugins": planned.plugins, "from_height": planned.from_height}
        versions = _versions({"rules": planned.version} | planned.plugins)
        facts["planned"] = plan if as_json else f"{versions} from block {planned.from_height} on"
    if leap := ledger.clock_guard().failing_check():
        facts["paused"] = f"{leap.sentence}. {leap.remedy}"
    warnings = plugin_warnings(folder)
    show_facts(facts | {"warnings": warnings} if as_json and warnings else facts, as_json=as_json)
    for sentence in [*warnings, *alarms]:
        warn(sentence)


def _versions(versions: dict[str, int]) -> str:
    return ", ".join(f"{name} {version}" for name, version in versions.items())


@app.command()
def blocks(
    folder: Folder,
    first: Annotated[
        int, typer.Option("--from", min=1, max=MAX_HEIGHT, help="First block height to list.")
    ] = 1,
    last: Annotated[
        int | None,
        typer.Option(
            "--to",
            min=1,
            max=MAX_HEIGHT,
            help="Last block height to list, such as 100. Default: the newest block.",
        ),
    ] = None,
    as_json: AsJson = False,
) -> None:
    """List blocks: height, time, transactions, refusals, events, hash."""
    if last is not None and last < first:
        fail(f"--to {last}: is below the first height, {first}; write a higher one")
    from network.block_records import BLOCKS, height_key
    from network.solo.folder import LedgerFolder

    ledger = LedgerFolder(folder)
    ledger.genesis()
    stop = None if last is None else height_key(last + 1)
    with ledger.read_store(oldest_format=0) as store, store.snapshot() as view:
        rows = [_block_row(value) for _, value in view.scan(BLOCKS, height_key(first), stop)]
    if as_json:
        typer.echo(json.dumps(rows, indent=2))
        return
    columns = ("height", "time", "transactions", "refused", "events", "hash")
    show_table(columns, [[row[name] for name in columns] for row in rows])


@app.command()
def verify(
    target: Annotated[
        str,
        typer.Argument(
            help="Folder of a solo ledger, a network or a node (or a copy of it), or the RPC address of a "
            "running node, such as tcp://127.0.0.1:26657."
        ),
    ],
    genesis_hash: Annotated[
        str | None,
        typer.Option(
            help="Trusted genesis hash in 64 hexadecimal digits, as printed by `wattloom ledger init`. "
            "Default: trust the ledger's own genesis."
        ),
    ] = None,
    node: Annotated[
        str | None,
        typer.Option(help="Node of a network to verify, such as north-1. Default: the first archive node."),
    ] = None,
    as_json: AsJson = False,
    checkpoint: Annotated[
        Path | None,
        typer.Option(
            help="Folder of your own that keeps how far this ledger was verified, such as checked. The next "
            "run goes on from there. Default: verify from the genesis, and keep nothing."
        ),
    ] = None,
) -> None:
    """Verify a ledger: replay the whole chain, and compare every stored byte.

    This works for a solo ledger and for a network. The exit code is 1 at the first difference, and if an
    account cannot be read or the money does not add up.
    """
    from network.replay import LedgerRejected
    from network.verifying import verify_target

    trusted = None if genesis_hash is None else _hash(genesis_hash)
    with show_progress() as progress:
        try:
            found = verify_target(
                target,
                node=node,
                genesis_hash=trusted,
                progress=lambda done, total: progress.show(f"verifying block {done} of {total}"),
                checkpoint=checkpoint,
            )
        except LedgerRejected as difference:
            show_facts(
                {"clean": False, "height": difference.height, "difference": difference.what},
                as_json=as_json,
            )
            raise typer.Exit(1) from None
    if found.money_faults:
        damage = f"all blocks replay, but {'; '.join(found.money_faults)}"
        show_facts({"clean": False, "height": found.height, "difference": damage}, as_json=as_json)
        raise typer.Exit(1)
    if trusted is None:
        tell("note: the ledger's own genesis was taken on trust; give --genesis-hash to check it too")
    if found.checked_before:
        tell(
            f"note: blocks 1 to {found.checked_before} were checked before, last by Wattloom "
            f"{found.checked_by}. The last of them has the same hash as then. What is stored of them "
            "(transactions, signatures, results, events, indexes) was not checked again; for that leave out "
            "--checkpoint"
        )
    for not_compared in found.not_compared:
        tell(f"note: not compared, as the node that was read does not give it: {not_compared}")
    show_facts(
        {
            "clean": True,
            "chain_id": found.chain_id,
            "genesis_hash": found.genesis_hash.hex(),
            "height": found.height,
            "transactions": found.transactions,
            "state_root": found.app_hash.hex(),
            **({} if checkpoint is None else {"checked_before": found.checked_before}),
        },
        as_json=as_json,
    )


app.command()(upgrade)
app.command("upgrade-plugin")(upgrade_plugin)
app.command("carry-over")(carry_over)


def _block_row(value: bytes) -> dict[str, Any]:
    from network.chain.block import Block
    from network.wire.ledger_pb2 import BlockRecord

    record = BlockRecord.FromString(value)
    block = Block.decode(record.block)
    moment = datetime.fromtimestamp(block.header.time.seconds, UTC)
    return {
        "height": block.header.height,
        "time": moment.strftime("%Y-%m-%dT%H:%M:%SZ"),
        "transactions": len(block.txs),
        "refused": sum(1 for result in record.results if result.status),
        "events": len(record.events),
        "hash": block.header.hash.hex(),
    }


def _require_once(organisations: list[str]) -> None:
    for name, times in Counter(organisations).items():
        if times > 1:
            fail(f"--organisation: {name} is given {times} times; give each organisation once")


def _hash(text: str) -> bytes:
    try:
        found = bytes.fromhex(text)
    except ValueError:
        found = b""
    if len(found) != 32:
        fail("--genesis-hash: expected 64 hexadecimal digits")
    return found
