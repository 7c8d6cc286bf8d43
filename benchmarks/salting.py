"""The first block under rules 9, which hashes the whole state again: `python -m benchmarks.salting`.

The records have 150 bytes each, and are spread over three contracts. First the state alone is measured, in
a new process for each size. Then four real validators vote for rules 9, and must go on after that block.
"""

import json
import random
import resource
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from multiprocessing import get_context
from pathlib import Path
from typing import Annotated, Any

import typer

from benchmarks.state_cost import CONTRACTS, FILL_STEP, VALUE_BYTES
from chaincode.api.state import LEDGER
from chaincode.api.versions import HASHES_SALTED
from chaincode.genesis import GenesisEntry
from chaincode.governance.messages import CastVote, Proposal, Propose, Upgrade
from chaincode.governance.records import Software
from network.client import Client, ClientError
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import Predecessor, create_network
from network.consortium.governance import administrator_client, administrators, submit_patiently
from network.consortium.layout import NetworkFolder
from network.consortium.spec import NetworkSpec
from network.state.buckets import SECRET_KEY
from network.state.store import Store
from network.state.trees import Changes
from network.state.world import WorldState

FILLED = ("accounts", "auction", "metering")
NOTICE_BLOCKS = 40
PATIENCE_S = 900


def _records(numbers: range) -> Iterator[GenesisEntry]:
    chance = random.Random(numbers.start)  # noqa: S311 - repeatable load, no secret
    for number in numbers:
        value = json.dumps({"text": chance.randbytes(VALUE_BYTES // 2 - 6).hex()}, separators=(",", ":"))
        key = f"filler/town.home{number // 100:07d}/{number % 100:010d}"
        yield GenesisEntry(contract=FILLED[number % len(FILLED)], key=key, value=value.encode())


def _commit(store: Store, world: WorldState, changes: Changes) -> None:
    prepared = world.prepare(changes, height=world.height + 1, compress_undo=True)
    with store.batch() as batch:
        world.commit(batch, prepared)


def _fill(path: Path, records: int) -> None:
    with Store(path) as store:
        world = WorldState(store, CONTRACTS)
        for first in range(0, records, 5 * FILL_STEP):
            changes: Changes = {}
            for entry in _records(range(first, min(first + 5 * FILL_STEP, records))):
                changes.setdefault(entry.contract, {})[entry.key] = entry.value
            _commit(store, world, changes)


def _salt(path: Path) -> dict[str, float]:
    """Write the state's secret. The memory includes the pages of the store's file that the block reads."""
    with Store(path) as store:
        world = WorldState(store, CONTRACTS)
        before_mb = _peak_mb()
        began_s = time.process_time()
        _commit(store, world, {LEDGER: {SECRET_KEY: b'{"secret":"%064d"}' % 1}})
        return {"cpu_s": round(time.process_time() - began_s, 1), "more_mb": _peak_mb() - before_mb}


def _peak_mb() -> int:
    return resource.getrusage(resource.RUSAGE_SELF).ru_maxrss // 1024


def measure_state(records: int) -> dict[str, Any]:
    """Return the CPU time and the further memory of the block in a state of some size."""
    with (
        tempfile.TemporaryDirectory(prefix="wattloom-salting-") as folder,
        ProcessPoolExecutor(1, get_context("spawn"), max_tasks_per_child=1) as pool,
    ):
        pool.submit(_fill, Path(folder, "data"), records).result()
        return {"records": records, **pool.submit(_salt, Path(folder, "data")).result()}


def measure_network(records: int) -> dict[str, Any]:
    """Return the longest pause of four validators during the upgrade, and how many have gone on."""
    spec = with_free_ports(NetworkSpec(organisations=["north", "east", "south", "west"]))
    filled = Predecessor(carried=list(_records(range(records))))
    with tempfile.TemporaryDirectory(prefix="wattloom-salting-") as folder:
        network = create_network(
            spec, Path(folder, "network"), predecessor=filled, rules_version=HASHES_SALTED - 1
        )
        try:
            processes.start(network.nodes(), ready_s=PATIENCE_S)
            started = list(map(processes.process_of, network.nodes()))
            pause_s = _upgrade(network)
            survived = sum(processes.process_of(node) in started for node in network.nodes())
        finally:
            processes.stop(network.nodes())
    return {"records": records, "longest_pause_s": round(pause_s, 1), "validators_left": survived}


def _upgrade(network: NetworkFolder) -> float:
    """Vote for rules 9, and return the longest time that a transaction then takes."""
    software = Software(versions=[HASHES_SALTED - 1, HASHES_SALTED])
    with ExitStack() as stack:
        clients = [
            stack.enter_context(administrator_client(network, each)) for each in administrators(network)
        ]
        for client in clients:
            height = client.submit("governance:declare_software", software).height
        upgrade = Upgrade(version=HASHES_SALTED, from_height=height + NOTICE_BLOCKS)
        number = submit_patiently(clients[0], "governance:propose", Propose(action=upgrade), Proposal).number
        for client in clients[:3]:
            client.submit("governance:vote", CastVote(number=number, approve=True))
        pauses_s = []
        while height < upgrade.from_height + 2 * len(clients):
            began_s = time.monotonic()
            height = _next_block(clients[height % len(clients)], software, began_s + PATIENCE_S)
            pauses_s.append(time.monotonic() - began_s)
        if any(client.describe().rules_version != HASHES_SALTED for client in clients):
            raise RuntimeError("the network has not taken up the rules")
    return max(pauses_s)


def _next_block(client: Client, software: Software, until_s: float) -> int:
    while True:
        try:
            return client.submit("governance:declare_software", software).height
        except ClientError:  # it has timed out during the pause
            if time.monotonic() > until_s:
                raise
            time.sleep(1)


def main(
    sizes: Annotated[list[int], typer.Argument(help="Records of the state alone, such as 100000 1000000.")],
    validators_with: Annotated[int, typer.Option(help="Records of the network; 0 leaves it out.")] = 0,
) -> None:
    """Print one line of JSON for each measurement."""
    for records in sizes:
        print(json.dumps(measure_state(records)), flush=True)
    if validators_with:
        print(json.dumps(measure_network(validators_with)))


if __name__ == "__main__":
    typer.run(main)
