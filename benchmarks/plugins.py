"""Measure the CPU time that the guard of plug-ins costs: `python -m benchmarks.plugins`.

To compare with a release, run this file as a script with that release's folder in `PYTHONPATH`.
"""

import sys
import time
from importlib.metadata import EntryPoint
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from chaincode.api import Context, Contract
from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisAccount
from identity.certificates import Authority
from network.application import rules
from network.solo.sequencer import SteppedEngine
from network.solo.start import create_ledger
from network.transactions import sign

CALLS_PER_BLOCK = 200
BLOCKS = 15
FIRST_GUARDED_RULES = 5

lots = Contract("lots", summary="A loop that never ends.")


@lots.transaction()
def split(_: Context) -> None:
    """Split energy into lots of nothing."""
    rest_wh = 1_500
    while rest_wh > 0:
        rest_wh -= 0


def measure(folder: Path) -> None:
    """Print the least CPU time of each call on a solo ledger, from its signature check to its block."""
    now_s = int(time.time())
    north = Authority.create("north CA", organisation="north", not_before_s=now_s - 60)
    ann = north.issue_client("ann", role="trader", not_before_s=now_s - 60)
    accounts = [GenesisAccount(party_id=f"north.{name}", free_nano=10**9) for name in ("ann", "ben")]
    plugins = {"assets": 1, "lots": 1}
    ledger = create_ledger(
        folder, chain_id="bench", organisations=[north], accounts=accounts, plugins=plugins
    )
    engine = SteppedEngine(ledger)

    def cpu_s(function: str, argument: object, count: int, *, status: int = 0) -> float:
        calls = [
            sign(
                ann,
                chain_id="bench",
                function=function,
                arguments=encode(argument),
                valid_until_s=now_s + 300,
                introduce=count == 1,
            )
            for _ in range(count)
        ]
        began_s = time.process_time()
        [block] = engine.make_blocks(calls, time_s=now_s)
        used_s = time.process_time() - began_s
        assert [result.status for result in block.results] == [status] * count
        return used_s / count

    cpu_s("assets:create_asset", {"asset_id": "a", "color": "red", "size": 1, "appraised_nano": 1}, 1)
    for function, argument in (
        ("accounts:transfer", {"payee": "north.ben", "amount_nano": 1}),
        ("assets:transfer_asset", {"asset_id": "a", "new_owner": "north.ann"}),
    ):
        least_s = min(cpu_s(function, argument, CALLS_PER_BLOCK) for _ in range(BLOCKS))
        print(f"{function}: {least_s * 1e6:.0f} µs")
    if NEWEST_RULES >= FIRST_GUARDED_RULES:
        print(f"an endless loop: {cpu_s('lots:split', {}, 1, status=1):.2f} s")
    engine.stop()


if __name__ == "__main__":
    sys.path.append(str(Path(__file__).parents[1] / "examples" / "asset-transfer"))
    assets = rules.load_plugins([EntryPoint("assets", "asset_transfer:assets", rules.GROUP)])
    book = rules.RuleBook(plugins=[*assets, lots])
    with TemporaryDirectory() as scratch, patch.object(rules, "installed_rules", lambda: book):
        measure(Path(scratch, "ledger"))
