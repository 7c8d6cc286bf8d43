"""Compares negotiated trades, which take one transaction, with plain escrow trades, which take three.

Ledger, hold nodes, homes and meter all share this machine's cores. The time of delivery is left out.
"""

import asyncio
import statistics
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, closing
from typing import Any

from chaincode.escrow.agreements import Agreement, AgreementRef, Deploy
from chaincode.escrow.records import MAX_ORDERED, Deal
from chaincode.genesis import GenesisAccount
from loadtest.report.records import Kind, Usage
from loadtest.testbed.receipts import EPOCH, ReceiptOffice
from loadtest.testbed.servers import CHAIN_ID, PURSE_NANO, Servers
from loadtest.testbed.usage import UsageMeter
from market.holds.home import PurseOwner
from market.holds.ordering import fill_purses, order_purses
from market.holds.payee import check_payment
from market.holds.wallet import Wallet
from market.smart_meter.meter import Meter
from wattloom import DAY_S

TRADES = 100
MARKS = (100, 1_000, 5_000)
"""Results are recorded after each of these numbers of trades, and at the end."""
ALONE = 30
"""Number of extra trades made one at a time, to measure latency. The others run `AT_ONCE` at a time."""
AT_ONCE = 50

ENERGY_WH, PRICE_NANO_PER_WH = 1_000, 200_000
ACCOUNTS = [
    GenesisAccount(party_id="north.home", free_nano=10**15),
    GenesisAccount(party_id="south.home", free_nano=0),
]

Trade = Callable[[int], Awaitable[tuple[float, float]]]
"""Makes one trade; returns how long until the money was held, and until the seller was paid, s."""

PUBLISHED: list[dict[str, Any]] = [
    {"way": "paper, SPB", "trades": 100, "per_minute": 6, "txs": 1, "chain_bytes": 5_200},
    {"way": "paper, baseline", "trades": 100, "per_minute": 3.1, "txs": 3, "chain_bytes": 8_600},
    {"way": "repetition, SPB", "trades": 5_000, "per_minute": 28.2, "txs": 1},
    {"way": "repetition, baseline", "trades": 5_000, "per_minute": 8.5, "txs": 3},
    {"way": "repetition, SPB", "trades": 20_000, "txs": 1, "chain_bytes": 530},
    {"way": "repetition, baseline", "trades": 20_000, "txs": 3, "chain_bytes": 1_970},
]
"""Dorri et al. (2018), arXiv 1812.08315, and an independent repetition without receipts; both on Ethereum.

SPB is their Secure Private Blockchain-based trading: a payment is held off the chain until delivery.
"""


def compare_trades(trades: int, validators: int) -> list[dict[str, Any]]:
    """Return the cost per trade of both methods, and of preparing purses and receipts.

    With `validators` set to 1, a solo ledger is used.
    """
    with Servers() as servers:
        servers.start_ledger(validators, accounts=ACCOUNTS)
        servers.start_hold_nodes()
        return [{"validators": validators, **row} for row in asyncio.run(_compare(servers, trades))]


def _figures(usage: Usage, trades: int) -> dict[str, Any]:
    """Return the resources used per trade; CPU time is summed over all nodes."""

    def cpu_ms(*kinds: Kind) -> float:
        return round(sum(each.cpu_s for each in usage.processes if each.kind in kinds) / trades * 1e3, 1)

    return {
        "trades": trades,
        "per_minute": round(trades / usage.seconds * 60),
        "txs": round(usage.transactions / trades, 2),
        "tx_bytes": round(usage.transaction_bytes / trades),
        "chain_bytes": round(usage.chain_bytes / trades),
        "ledger_cpu_ms": cpu_ms(Kind.APPLICATION, Kind.ENGINE),
        "holds_cpu_ms": cpu_ms(Kind.HOLD_NODE),
        "other_cores": round(usage.other_cpu_s / usage.seconds, 1),
    }


async def _compare(servers: Servers, trades: int) -> list[dict[str, Any]]:
    async with AsyncExitStack() as stack:
        buyer = await stack.enter_async_context(open_home(servers, "north"))
        seller = await stack.enter_async_context(open_home(servers, "south"))
        office = stack.enter_context(closing(ReceiptOffice(servers)))
        meter = UsageMeter(servers)
        await _prepare(buyer, office, ALONE + trades)
        prepared = {"way": "SPB, purses and receipts", **_figures(meter.read(), ALONE + trades)}
        purses = [purse.name for purse in buyer.wallet.purses()]
        ways = {
            "baseline": _escrow(buyer, seller),
            "SPB": _negotiated(buyer, seller, office.meter, purses),
        }
        delays = await _by_turns(ways)
        rows = [
            {"way": way, **delays[way], **figures}
            for way, trade in ways.items()
            for figures in await _repeat(trades, trade, UsageMeter(servers))
        ]
    return [*rows, prepared]


@asynccontextmanager
async def open_home(servers: Servers, organisation: str) -> AsyncIterator[PurseOwner]:
    """Yield the organisation's test home (see `ACCOUNTS`), with a new wallet."""
    identity = servers.member(organisation, "home", "home")
    folder = servers.path / f"{organisation}-wallet"
    Wallet.create(folder)
    with Wallet(folder, chain_id=CHAIN_ID, organisation=organisation) as wallet:
        async with (
            servers.async_client(identity) as client,
            PurseOwner(wallet, client, chain_id=CHAIN_ID, identity=identity) as home,
        ):
            yield home


async def _prepare(buyer: PurseOwner, office: ReceiptOffice, trades: int) -> None:
    """Buy a purse for each trade, and get a meter key certified for each trade's receipt."""
    first, *others = (min(MAX_ORDERED, trades - done) for done in range(0, trades, MAX_ORDERED))
    await order_purses(buyer, PURSE_NANO, first)  # alone, because it introduces the buyer to the ledger
    for start in range(0, len(others), 10):
        await asyncio.gather(*(order_purses(buyer, PURSE_NANO, each) for each in others[start : start + 10]))
    while await fill_purses(buyer):
        await asyncio.sleep(1)
    office.vouch(trades, energy_wh=trades * ENERGY_WH)  # nothing else runs


async def _by_turns(ways: dict[str, Trade]) -> dict[str, dict[str, int]]:
    """Return the median times until money is held and the seller is paid.

    The trading methods alternate, so that other load on the machine affects them equally.
    """
    times_s: dict[str, list[tuple[float, float]]] = {way: [] for way in ways}
    for number in range(ALONE):
        for way, trade in ways.items():
            times_s[way].append(await trade(number))
    medians_s = {way: map(statistics.median, zip(*times_s[way], strict=True)) for way in ways}
    return {
        way: dict(zip(("held_ms", "paid_ms"), (round(each * 1e3) for each in both), strict=True))
        for way, both in medians_s.items()
    }


async def _repeat(trades: int, trade: Trade, meter: UsageMeter) -> list[dict[str, Any]]:
    """Make all trades, `AT_ONCE` at a time; return figures at each of the `MARKS`, and at the end."""
    done, figures = 0, []

    async def work(numbers: Iterator[int]) -> None:
        for number in numbers:
            await trade(number)

    for mark in [*(each for each in MARKS if each < trades), trades]:
        numbers = iter(range(ALONE + done, ALONE + mark))
        await asyncio.gather(*(work(numbers) for _ in range(AT_ONCE)))  # so that no trade is counted in part
        figures.append(_figures(meter.read(), mark))
        done = mark
    return figures


def _escrow(buyer: PurseOwner, seller: PurseOwner) -> Trade:
    async def trade(_: int) -> tuple[float, float]:
        began_s = time.perf_counter()
        terms = Deploy(
            energy_wh=ENERGY_WH,
            amount_nano=ENERGY_WH * PRICE_NANO_PER_WH,
            expires_at_s=int(time.time()) + DAY_S,
        )
        agreement = (await seller.client.submit("escrow:deploy", terms, Agreement)).result
        reference = AgreementRef(agreement_id=agreement.agreement_id)
        await buyer.client.submit("escrow:pay", reference)
        held_s = time.perf_counter() - began_s
        await buyer.client.submit("escrow:confirm", reference)
        return held_s, time.perf_counter() - began_s

    return trade


def _negotiated(buyer: PurseOwner, seller: PurseOwner, meter: Meter, purses: list[str]) -> Trade:
    async def trade(number: int) -> tuple[float, float]:
        began_s = time.perf_counter()
        now_s = int(time.time())
        deal = Deal(
            payee=seller.wallet.open_for_payments((await seller.nodes()).term.number),
            energy_wh=ENERGY_WH,
            price_nano_per_wh=PRICE_NANO_PER_WH,
            starts_at_s=now_s - 120,
            ends_at_s=now_s - 60,  # delivered, so that nobody waits for it
            salt="00" * 32,
        )
        payment = await buyer.pay(deal, expires_at_s=now_s + DAY_S, purse=purses[number])
        subject = await check_payment(seller, payment)
        held_s = time.perf_counter() - began_s
        receipt = meter.receipt(
            epoch=EPOCH,
            subject=bytes.fromhex(subject),
            energy_wh=ENERGY_WH,
            received=range(now_s),
            contract="escrow",
        )
        await seller.settle(payment, receipt)
        return held_s, time.perf_counter() - began_s

    return trade
