"""What a validator spends to take and clear a full book of batched orders.

    python -m benchmarks.order_batches --homes 10000 --validators 4

The network begins with registered homes in its genesis. Half of them buy and half sell,
with three orders each. The first book creates the homes' records of the day, and later ones change them.
CPU times are those of the first validator's application and engine, whose gateway also takes the batches.
"""

import json
import random
import time
from collections.abc import Sequence
from itertools import pairwise
from typing import Annotated, Any

import typer
from msgspec.structs import replace

from chaincode.api.records import encode
from chaincode.api.versions import NEWEST_RULES
from chaincode.auction.batch_records import MAX_ORDERS_OF_ROW, MAX_ROWS, BatchResult
from chaincode.auction.matching import Pricing
from chaincode.auction.records import Slot, SlotStatus
from chaincode.genesis import GenesisAccount, GenesisEntry
from chaincode.governance import keys as governance_keys
from chaincode.governance.rules import FIRST_RULES
from chaincode.registry import keys
from chaincode.registry.delegations import OrderDelegation
from chaincode.registry.records import Client, Home
from identity.credentials import SigningKey
from identity.digests import agent_id
from loadtest.testbed.community import LIMIT_WH, MANDATE, MONEY_NANO, random_batch
from loadtest.testbed.servers import HOMES_OF, Servers
from loadtest.testbed.speed import verification_us
from network.client import Client as LedgerClient

UTILITY = "grid"


def main(
    homes: Annotated[int, typer.Option(min=10, max=10_000, help="Number of homes.")] = 10_000,
    validators: Annotated[int, typer.Option(min=4, help="Number of validators.")] = 4,
    books: Annotated[int, typer.Option(min=1, max=6, help="Number of books.")] = 3,
    window_s: Annotated[int, typer.Option(min=5, help="Seconds until a book's gate closes.")] = 30,
) -> None:
    """Print the figures of each book as a line of JSON."""
    random.seed(1)
    names = [f"home{number:05d}" for number in range(homes)]
    accounts = [GenesisAccount(party_id=f"{HOMES_OF}.{name}", free_nano=MONEY_NANO) for name in names]
    with Servers() as servers:
        servers.start_ledger(validators, accounts=accounts, carried=hosted_homes(names))
        with servers.client(servers.member(HOMES_OF, UTILITY, "utility")) as utility:
            for _ in range(books):
                print(json.dumps(_trade(servers, utility, names, window_s)), flush=True)


def hosted_homes(names: Sequence[str]) -> list[GenesisEntry]:
    """Return the records that registration leaves, which would take 40,000 transactions for a full book."""
    public_key = SigningKey.generate().public_key.spki
    rules = encode(replace(FIRST_RULES, version=NEWEST_RULES))
    entries = [GenesisEntry(contract="governance", key=governance_keys.rules(0), value=rules)]
    for name in names:
        party_id = f"{HOMES_OF}.{name}"
        own = Client(
            client_id=agent_id(party_id, b"certificate"),
            party_id=party_id,
            organisation=HOMES_OF,
            role="home",
            attributes={},
            not_before_s=0,
            not_after_s=2**33,
            public_key=public_key,
        )
        agent = replace(
            own, client_id=agent_id(party_id, public_key), mandate=MANDATE, authorised_by=own.client_id
        )
        records = {
            keys.home(party_id): Home(party_id=party_id, limit_wh=LIMIT_WH),
            keys.client(own.client_id): own,
            keys.client(agent.client_id): agent,
            keys.order_delegation(party_id): OrderDelegation(
                utility=f"{HOMES_OF}.{UTILITY}", client_id=agent.client_id
            ),
        }
        entries += [
            GenesisEntry(contract="registry", key=key, value=encode(record))
            for key, record in records.items()
        ]
    return entries


def _trade(servers: Servers, utility: LedgerClient, names: Sequence[str], window_s: int) -> dict[str, Any]:
    def cpu_s() -> float:
        own = [process for (node, _), process in servers.processes.items() if node == servers.nodes[0].name]
        return float(sum(sum(process.cpu_times()[:2]) for process in own))

    closes_at_s = int(time.time()) + window_s
    community = servers.community()
    book = community.open_market(closes_at_s=closes_at_s, pricing=Pricing.UNIFORM)
    taking = [cpu_s()]
    for first in range(0, len(names), MAX_ROWS):
        utility.submit(
            "auction:place_batch", random_batch(book, names[first : first + MAX_ROWS]), BatchResult
        )
        taking.append(cpu_s())
    time.sleep(max(closes_at_s - time.time(), 0))
    clearing = [cpu_s()]
    for _ in utility.blocks(utility.describe().height + 1):
        clearing.append(cpu_s())
        slot = utility.evaluate("auction:read_slot", book, Slot)
        if slot.status is SlotStatus.SETTLED or time.time() > closes_at_s + 10 * window_s:
            break
    clearing.append(cpu_s())  # the validator may have been a block ahead
    if (
        slot.status is not SlotStatus.SETTLED
        or slot.orders != MAX_ORDERS_OF_ROW * len(names)
        or not slot.trades
    ):
        raise RuntimeError(f"the book has not taken and settled all orders: {slot}")
    steps_s = [after - before for before, after in (*pairwise(taking), *pairwise(clearing))]
    return {
        "orders": slot.orders,
        "traded_kwh": slot.volume_wh / 1_000,
        "taking_cpu_s": round(taking[-1] - taking[0], 2),
        "clearing_cpu_s": round(clearing[-1] - clearing[0], 2),
        "longest_block_cpu_s": round(max(steps_s), 2),
        "settled_after_s": round(time.time() - closes_at_s),
        "verification_us": verification_us(),
    }


if __name__ == "__main__":
    typer.run(main)
