"""A pruned node's folder as its chain grows: `python -m benchmarks.pruning BLOCKS [--against FOLDER]`.

One real validator runs, with days scaled down to seconds: it keeps 100 blocks, and evidence counts for 100
blocks and `EVIDENCE_S`. LevelDB merges its files only after many megabytes, so the engine's stores are also
measured in a compacted copy.
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Annotated

import typer
from msgspec.structs import replace

from benchmarks.members import ORGANISATION, accounts, issue_members, to_next
from identity.certificates import Authority
from identity.tls import TlsAuthority
from network.client import Client
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.layout import NetworkFolder, NodeFolder
from network.consortium.spec import NetworkSpec, OrganisationSpec
from network.engine_binary import find_engine

KEPT_BLOCKS = 100
EVIDENCE_S = 40
STEPS = 6


def measure(blocks: int) -> list[dict[str, int]]:
    """Return the sizes at some heights."""
    with tempfile.TemporaryDirectory(prefix="wattloom-pruning-") as scratch:
        network = create(Path(scratch) / "network")
        [node] = network.nodes()
        [member] = issue_members(Authority.load(network.organisation_path(ORGANISATION)), 1)
        ca_pem = TlsAuthority.load(network.tls_path).ca_pem
        rows = []
        height = 0
        try:
            processes.start([node])
            with Client([node.settings().gateway_address], ca_certificate=ca_pem, identity=member) as client:
                for step in range(1, STEPS + 1):
                    while height < blocks * step // STEPS:
                        height = client.submit("accounts:transfer", to_next(0)).height
                    rows.append({"height": height, **_sizes(node, Path(scratch) / f"copy-{step}")})
        finally:
            processes.stop([node])
    return rows


def create(path: Path, *, kept_blocks: int = KEPT_BLOCKS, evidence_s: int = EVIDENCE_S) -> NetworkFolder:
    """Make a network of one validator that prunes, with shorter ages than a specification allows."""
    spec = NetworkSpec(
        organisations=[OrganisationSpec(name=ORGANISATION, archive=False)], accounts=accounts(2)
    )
    network = create_network(with_free_ports(spec), path)
    [node] = network.nodes()
    genesis = network.genesis()
    ages = {"evidence_max_age_blocks": kept_blocks, "evidence_max_age_ns": evidence_s * 10**9}
    node.genesis_path.write_bytes(replace(genesis, params=replace(genesis.params, **ages)).encode())
    node.write_settings(replace(node.settings(), keep_blocks=kept_blocks, snapshot_every_blocks=kept_blocks))
    return network


def _sizes(node: NodeFolder, copy: Path) -> dict[str, int]:
    for name in ("blockstore.db", "state.db"):
        shutil.copytree(node.engine_data_path / name, copy / "data" / name)
    stores_kb = _kb(copy)
    compact: list[str | Path] = [find_engine(), "experimental-compact-goleveldb", "--home", copy]
    for _ in range(2):  # as `compact_stores` does
        subprocess.run(compact, check=True, capture_output=True)
    return {
        "engine_stores_kb": stores_kb,
        "compacted_kb": _kb(copy / "data"),
        "wal_kb": _kb(node.engine_data_path / "cs.wal"),
        "state_kb": _kb(node.state_path),
    }


def _kb(folder: Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file()) // 1_000


def main(
    blocks: Annotated[int, typer.Argument(min=STEPS, help="Height at which the run ends.")] = 30_000,
    against: Annotated[Path | None, typer.Option(help="Checkout of another release to measure too.")] = None,
) -> None:
    """Measure, and print JSON."""
    figures = {"this": measure(blocks)}
    if against is not None:
        environment = os.environ | {"PYTHONPATH": str(against.absolute())}
        command = [sys.executable, "-P", __file__, str(blocks)]
        printed = subprocess.check_output(command, cwd=against, env=environment)
        figures["against"] = json.loads(printed)["this"]
    typer.echo(json.dumps(figures, indent=2))


if __name__ == "__main__":
    typer.run(main)
