"""Clients of a solo ledger whose blocks are filled by a plug-in."""

import asyncio
from contextlib import contextmanager

import grpc
import pytest

from chaincode.accounts.records import Transfer
from chaincode.api.plugin_share import SHARE_STEPS
from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisAccount
from identity.tls import TlsAuthority, TlsIdentity
from network.application.rules import RuleBook
from network.client import connect, connect_async
from network.gateway import GatewayThread, Limits
from network.solo.start import create_ledger
from network.wire.gateway_pb2 import SubmitRequest
from network.wire.gateway_pb2_grpc import GatewayStub
from tests.chaincode.plugins.samples import plugin
from tests.network.community import CHAIN_ID, running
from tests.network.held_engine import HeldEngine
from tests.network.solo.support import held
from tests.network.waiting import TIMEOUT_S

FUNCTIONS = """
@shop.transaction()
def report(ctx: Context, lot: Lot) -> Box:
    return Box(value='x' * lot.energy_wh)

@shop.transaction()
def count(ctx: Context, lot: Lot) -> Box:
    'xxxxxxxxxxxxxxxx' * lot.energy_wh  # many steps, but little time
    number = (ctx.state.find('count', Box) or Box(value=0)).value + 1
    ctx.state.put('count', Box(value=number))
    return Box(value=number)
"""


@pytest.fixture
def served(tmp_path, community, monkeypatch):
    """Return a context that serves a ledger, and gives its engine and the options of a client."""
    rules = RuleBook(plugins=[plugin(tmp_path, "pass", top=FUNCTIONS)])
    monkeypatch.setattr("network.application.rules.installed_rules", lambda: rules)
    # On a busy machine, clients would send again, and the gateway would read the huge block for each repeat.
    monkeypatch.setattr("network.client._failover.ATTEMPT_S", 10 * TIMEOUT_S)

    @contextmanager
    def serve(rules_version=NEWEST_RULES, **limits):
        folder = create_ledger(
            tmp_path / "ledger",
            chain_id=CHAIN_ID,
            organisations=[community.authority],
            accounts=[GenesisAccount(party_id=community.party(name), free_nano=9) for name in ("ann", "ben")],
            plugins={"shop": 1},
            rules_version=rules_version,
        )
        tls = TlsIdentity.load(folder.tls_path)
        with running(folder, rules=rules) as solo:
            engine = HeldEngine(solo)
            with GatewayThread(engine, tls=tls, limits=Limits(**limits)) as gateway:
                yield (
                    engine,
                    {
                        "addresses": [gateway.address],
                        "ca_certificate": TlsAuthority.load(folder.tls_path).ca_pem,
                        "identity": community.member("ann"),
                        "patience_s": 10 * TIMEOUT_S,
                    },
                )

    return serve


async def wait_until_held(engine, count):
    async with asyncio.timeout(10 * TIMEOUT_S):
        while len(engine.held) < count:
            await asyncio.sleep(0.01)


async def submit_together(engine, options, function, argument, count):
    """Submit calls so that they all wait for the same block."""
    client = await connect_async(**options)
    engine.holds = True
    calls = asyncio.gather(*[client.submit(function, argument) for _ in range(count)])
    await wait_until_held(engine, count)
    engine.holds = False
    with held(engine, engine.notice_time):
        for tx in engine.held:
            engine.enqueue(tx)
    receipts = await calls
    await client.close()
    return receipts


def test_submitters_and_followers_get_an_old_block_that_is_larger_than_a_message(served):
    with served(rules_version=5) as (engine, options):
        receipts = asyncio.run(submit_together(engine, options, "shop:report", {"energy_wh": 10**6}, 84))
        [height] = {receipt.height for receipt in receipts}
        with connect(**options) as client:
            block, following = client.blocks(height, to_height=height + 1)
    receipts.sort(key=lambda receipt: receipt.index)
    assert [result.tx_id for result in block.results] == [receipt.tx_id for receipt in receipts]
    assert sum(len(result.data) for result in block.results) > 84_000_000
    assert following.results == ()


def test_calls_that_meet_a_full_block_are_submitted_again_and_each_runs_once(served):
    with served() as (engine, options), connect(**options) as client:
        client.submit("shop:count", {"energy_wh": 1})  # so the proposer expects light calls
        receipts = asyncio.run(submit_together(engine, options, "shop:count", {"energy_wh": SHARE_STEPS}, 4))
        blocks = list(client.blocks(1, to_height=max(receipt.height for receipt in receipts)))
    assert sorted(receipt.data for receipt in receipts) == [b'{"value":%d}' % each for each in (2, 3, 4, 5)]
    assert sum(b"PLUGIN_BLOCK_FULL" in result.data for block in blocks for result in block.results) == 3


def test_waiting_calls_of_plugins_leave_a_gateway_room_for_payments(served, community):
    async def fill(engine, options):
        client = await connect_async(**options)
        engine.holds = True
        calls = asyncio.gather(*[client.submit("shop:run") for _ in range(2)])
        await wait_until_held(engine, 2)
        engine.holds = False
        credentials = grpc.ssl_channel_credentials(options["ca_certificate"])
        async with grpc.aio.secure_channel(options["addresses"][0], credentials) as channel:
            request = SubmitRequest(transaction=community.sign("ben", "shop:run").raw)
            with pytest.raises(grpc.aio.AioRpcError, match="RESOURCE_EXHAUSTED"):
                await GatewayStub(channel).Submit(request)
        await client.submit("accounts:transfer", Transfer(payee=community.party("ben"), amount_nano=1))
        for tx in engine.held:
            engine.enqueue(tx)
        await calls
        await client.submit("shop:run")
        await client.close()

    with served(pending=4) as (engine, options):
        asyncio.run(fill(engine, options))
