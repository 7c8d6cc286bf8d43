"""A validator's disk use for each block, before and after `wattloom network compact`.

In a short run, most blocks are still in LevelDB's uncompressed log. On an old chain, few of them are.
"""

import json
from typing import Annotated

import typer

from benchmarks.members import ORGANISATION, accounts, issue_members, to_next
from loadtest.testbed.servers import Servers
from loadtest.testbed.usage import permanent_bytes
from network.cometbft.engine_process import compact_stores
from network.consortium import processes

TRANSFERS = 100


def measure_compaction(validators: int, transfers: int = TRANSFERS) -> dict[str, int]:
    """Send transfers one at a time, and divide an archive node's permanent data by its blocks.

    The data include the genesis, and the blocks include any empty ones between the transfers.
    """
    with Servers() as servers:
        servers.start_ledger(validators, accounts=accounts(2))
        [member] = issue_members(servers.authorities[ORGANISATION], 1)
        with servers.client(member) as client:
            for _ in range(transfers):
                client.submit("accounts:transfer", to_next(0))
        blocks = servers.gateways[0].describe().height
        processes.stop(servers.nodes)
        uncompacted_bytes = permanent_bytes(servers)
        compact_stores(servers.nodes[0].engine_data_path)
        return {
            "validators": validators,
            "transfers": transfers,
            "blocks": blocks,
            "bytes_per_block": uncompacted_bytes // blocks,
            "compacted_bytes_per_block": permanent_bytes(servers) // blocks,
        }


def main(
    validators: Annotated[int, typer.Argument(min=4, help="Number of validators.")] = 5,
    transfers: Annotated[int, typer.Option(min=1, help="Number of transfers.")] = TRANSFERS,
) -> None:
    """Print the figures of one network as JSON."""
    print(json.dumps(measure_compaction(validators, transfers)))


if __name__ == "__main__":
    typer.run(main)
