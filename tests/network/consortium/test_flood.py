"""A node whose gateway another member's homes have filled still takes its own officers' transactions."""

import asyncio
import time

import pytest

from chaincode.accounts.records import Party
from identity.certificates import Authority
from identity.tls import TlsAuthority
from network.client import AsyncClient, NotSubmitted
from network.client._failover import RetryBudget
from network.consortium import processes
from network.gateway import Limits
from tests.network.consortium.conftest import metrics_of, until
from tests.network.waiting import TIMEOUT_S, wait_for

LIMITS = Limits()


def member(network, organisation, name, role):
    authority = Authority.load(network.organisation_path(organisation))
    return authority.issue_client(name, role=role, not_before_s=int(time.time()) - 600)


def open_account(client, party_id):
    return asyncio.create_task(client.submit("accounts:open", Party(party_id=party_id), valid_for_s=300))


async def test_an_officer_gets_into_a_full_gateway_and_the_status_shows_the_backlog(
    make, engine_program, monkeypatch
):
    network = make("{organisations: [a, b]}")
    own, other = network.nodes()
    monkeypatch.setattr(RetryBudget, "pause_s", lambda *_: None)  # so that a refusal ends its call
    roots = TlsAuthority.load(network.tls_path).ca_pem
    options = {"ca_certificate": roots, "chain_id": network.genesis().chain_id, "patience_s": TIMEOUT_S}

    async def wait_for_pending(count):
        line = f"wattloom_gateway_pending_transactions {count}.0"
        await asyncio.to_thread(
            wait_for, lambda: line in metrics_of(own), f"{count} transactions are pending"
        )

    processes.start(network.nodes())
    try:
        until(network, lambda found: not found.obstacle())
        processes.stop([other])  # without blocks, the gateway stays full
        homes = [member(network, "b", f"home{number}", "home") for number in range(5)]
        clients = [AsyncClient([own.settings().gateway_address], identity=home, **options) for home in homes]
        try:
            calls = [
                open_account(client, "b.x")
                for client in clients[:4]
                for _ in range(LIMITS.pending_per_member)
            ]
            await wait_for_pending(LIMITS.pending)
            found = await asyncio.to_thread(until, network, lambda found: found.warnings)
            assert "transactions wait at a-1" in found.warnings[0]
            with pytest.raises(NotSubmitted, match="BUSY"):
                await open_account(clients[4], "b.x")
            bank = clients[4].acting_as(member(network, "a", "bank", "settlement-agent"))
            opening = open_account(bank, "a.bank")
            await wait_for_pending(LIMITS.pending + 1)
            await asyncio.to_thread(processes.start, [other])
            assert (await opening).height > 0
        finally:
            for client in clients:
                await client.close()
            await asyncio.gather(*calls, return_exceptions=True)
    finally:
        processes.stop(network.nodes())
