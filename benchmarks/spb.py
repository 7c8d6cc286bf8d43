"""Negotiated trades: how long a home waits until a quorum of hold nodes holds its money.

The ledger and each hold node run in a process of their own, as operators run them. All share this machine's
cores and its disk, which one machine for each node would not.
"""

import asyncio
import time
from typing import Any

from benchmarks.load import latencies_ms
from chaincode.escrow.records import Deal
from loadtest.report.records import Kind
from loadtest.runs.trades import ACCOUNTS, open_home
from loadtest.testbed.servers import ORGANISATIONS, PURSE_NANO, Servers
from loadtest.testbed.usage import UsageMeter
from market.holds.ordering import fill_purses, order_purses
from wattloom import DAY_S

TRADES = 90
"""Fewer than a purse may commit."""


def run(trades: int = TRADES) -> list[dict[str, Any]]:
    """Return the figures of a home that commits to one trade after the other."""
    with Servers() as servers:
        servers.start_ledger(1, accounts=ACCOUNTS)
        servers.start_hold_nodes()
        return asyncio.run(_commit(servers, trades))


async def _commit(servers: Servers, trades: int) -> list[dict[str, Any]]:
    async with open_home(servers, "north") as home:
        wallet = home.wallet
        await order_purses(home, PURSE_NANO)
        while await fill_purses(home):
            await asyncio.sleep(0.05)
        payee = wallet.open_for_payments((await home.nodes()).term.number)
        now_s = int(time.time())
        deal = Deal(
            payee=payee,
            energy_wh=50,
            price_nano_per_wh=200_000,
            starts_at_s=now_s,
            ends_at_s=now_s + 3_600,
            salt="00" * 32,
        )
        purse = wallet.purses()[0].name
        nodes = await home.nodes()
        held_s = []
        paid_s = []
        meter = UsageMeter(servers)
        for _ in range(trades):
            began_s = time.perf_counter()
            wanted = wallet.commit(purse, deal, deal.price_nano, expires_at_s=now_s + DAY_S)
            before = [promise.held for promise in wallet.promises(purse)][:-1]
            asked_s = time.perf_counter()
            held = await nodes.hold(wanted, before)
            held_s.append(time.perf_counter() - asked_s)
            wallet.keep(held)
            paid_s.append(time.perf_counter() - began_s)
        used_s = meter.read().cpu_s(Kind.HOLD_NODE)
    return [
        {"what": "hold certificate", "hold_nodes": len(ORGANISATIONS), **latencies_ms(held_s)},
        {
            "what": "the same, with the wallet's writes",
            "hold_nodes": len(ORGANISATIONS),
            **latencies_ms(paid_s),
            "cpu_ms_per_node": round(used_s / trades * 1e3, 2),
        },
    ]
