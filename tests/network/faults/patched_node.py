"""A node of another make: `python -m tests.network.faults.patched_node [OPTION...] FOLDER`.

It runs as the product's does, but for what the options say.
"""

import argparse
import itertools
import json
from collections.abc import Iterator
from pathlib import Path

from chaincode.accounts import keys
from chaincode.accounts.contract import accounts
from chaincode.accounts.records import Account, Transfer
from chaincode.api import Context
from chaincode.installed import RULES
from network.abci import abci_pb2 as wire
from network.application.rules import RuleBook
from network.consortium import node as product
from network.consortium.layout import NodeFolder
from network.consortium.new_node import ENGINE_SETTINGS, write_config
from tests.network.notes import notes
from wattloom.processes import end_with_starters

THIS = "tests.network.faults.patched_node"

generous = accounts.next_version()


@generous.transaction()
def transfer(ctx: Context, request: Transfer) -> None:
    """Transfer as always, and add a nano-unit from nowhere."""
    accounts.functions["transfer"].call(ctx, request)
    key = keys.account(request.payee)
    ctx.state.put(key, ctx.state.get(key, Account).credit(1))


GENEROUS = RuleBook({version: {**own, accounts.name: generous} for version, own in RULES.items()})
UPGRADED = RuleBook(plugins=[notes])
"""It has a contract of the members' own installed."""

SOFTWARE = {"generous": GENEROUS, "upgraded": UPGRADED, "outdated": RuleBook({1: RULES[1]})}


def propose(path: Path) -> type[product.NodeApplication]:
    """Return an application whose proposals are those of a file in turn: name to transactions in hexadecimal.

    What it has proposed it writes, one name a line, beside the file.
    """
    proposals = {
        name: [bytes.fromhex(raw) for raw in raws] for name, raws in json.loads(path.read_text()).items()
    }
    turns: Iterator[str] = itertools.cycle(proposals)

    class Proposer(product.NodeApplication):
        def prepare_proposal(self, request: wire.RequestPrepareProposal) -> wire.ResponsePrepareProposal:
            turn = next(turns)
            with path.with_suffix(".proposed").open("a") as said:
                said.write(f"{turn} {request.height}\n")
            return wire.ResponsePrepareProposal(txs=proposals[turn])

    return Proposer


def main() -> None:
    end_with_starters()
    parser = argparse.ArgumentParser()
    parser.add_argument("--generous", action="store_true", help="execute transfers by other rules")
    parser.add_argument("--upgraded", action="store_true", help="have a plug-in, too")
    parser.add_argument("--outdated", action="store_true", help="know rules 1 alone")
    parser.add_argument("--proposals", type=Path, help="propose what this file holds")
    parser.add_argument("--mempool", type=int, help="how many transactions its mempool takes")
    parser.add_argument("--engine", type=Path, help="run this program in place of the stock engine")
    parser.add_argument("folder", type=Path)
    asked = parser.parse_args()
    if asked.mempool:
        ENGINE_SETTINGS["mempool_transactions"] = asked.mempool
    if asked.engine:
        product.find_engine = lambda: asked.engine
    if asked.proposals:
        product.NodeApplication = propose(asked.proposals)
    folder = NodeFolder(asked.folder)
    write_config(folder)
    rules = next((book for name, book in SOFTWARE.items() if vars(asked)[name]), None)
    if rules is not None:
        # The product also hashes its plug-ins at the start. Otherwise the first Describe call would time out.
        _ = rules.plugins, rules.packages
    product.run_node(folder, rules=rules)


if __name__ == "__main__":
    main()
