"""CometBFT checks and drops archived days; its archive node still answers, and a pruned one names it.

No network's clock is fast enough for 90 days. So the town lives them on solo, and moves to a network then.
"""

import asyncio
from contextlib import aclosing, closing, suppress
from dataclasses import replace
from datetime import date, datetime

import pytest

from chaincode.metering.archive_records import ArchivePhase
from identity.certificates import Authority
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed
from market.billing.bills.proof import check_proof
from market.office.documents.bill_proofs import prove_bills
from market.service.duties.archive import archive_days, list_archives
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import clock_of, endpoint_of
from market.storage.membership import membership
from market.storage.settings_template import GATEWAY_CA
from network.client import Refused
from network.consortium import processes
from network.consortium.audit import audit_node
from network.consortium.checks import with_free_ports
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.spec import ClockSpec, NetworkSpec, OrganisationSpec
from network.proofs import public_genesis
from network.state.dropped import forget_dropped
from network.state.store import Store
from tests.market.service.duties.grid_week import DAYS, serve, small_town
from tests.market.service.duties.support import refusal_of, wait_for
from tests.market.service.town import ZONE, morning_after, opened, start_s
from tests.market.storage.editing import on_network
from tests.network.waiting import TIMEOUT_S


def move_to_network(town, path):
    """Return a pruned validator and an archive that go on from the town's ledger on 5 September."""
    clock = ClockSpec(start=datetime(2024, 9, 5, tzinfo=ZONE))
    member = OrganisationSpec(name="town", observers=1)
    spec = with_free_ports(NetworkSpec(chain_id="town", organisations=[member], market_clock=clock))
    authorities = [Authority.load(town.keys / "ca")]
    network = network_from_solo(read_solo(town.ledger()), path, spec=spec, authorities=authorities)
    place, settings = membership(path, "town"), town.path / SETTINGS
    settings.write_text(on_network(settings.read_text(), place))
    (town.path / GATEWAY_CA).write_bytes(place.gateway_ca)
    return network


def endpoint_at(town, *nodes):
    return replace(endpoint_of(town), addresses=[each.settings().gateway_address for each in nodes])


def restart_without_dropped_records(node):
    """Leave a node's store as release 4b3a78b does."""
    processes.stop([node])
    with Store(node.state_path) as store, store.batch() as batch:
        forget_dropped(batch)
    processes.start([node])


async def until_answered(ask):
    async with asyncio.timeout(TIMEOUT_S):
        while True:
            with suppress(Refused):
                return await ask()
            await asyncio.sleep(0.2)


async def until_checked(market):
    """Return the phases by day, once no root waits for its check."""
    async with aclosing(market.utility.blocks((await market.utility.describe()).height)) as blocks:
        while True:
            phases = {each.slot_start_s: each.phase for each in await list_archives(market.utility, "town")}
            if ArchivePhase.STATED not in phases.values():
                return phases
            await anext(blocks)


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
async def test_a_network_drops_two_days_and_checks_three_and_all_five_are_proven(tmp_path):
    async with opened(small_town(tmp_path / "town")) as market:
        await serve(market)
        await morning_after(market, date(2024, 8, 2))
        await wait_for(market, ArchivePhase.CHECKED, 2)
        statements = market.records.statements(0, 2**40)
        billed = await read_billed(market.utility, statements)
    network = move_to_network(market.town, tmp_path / "network")
    pruned, archive = nodes = sorted(network.nodes(), key=lambda each: each.settings().archive)
    town, own = Town(market.town.path), [each for each in billed if each.statement.home == "bob"]
    try:
        processes.start(nodes)
        endpoint = endpoint_at(town, pruned)
        with closing(town.records()) as records:
            market = Market(town, records, endpoint, await clock_of(town, endpoint), SilentHouses())
            async with market.utility:
                await wait_for(market, ArchivePhase.DROPPED, 2)
                assert await archive_days(market) == []
                phases = await until_checked(market)
                refusal = await refusal_of(read_billed(market.utility, statements))
                assert refusal.code == "ARCHIVED"
                assert "archive node" in refusal.sentence
                assert await read_billed(WithArchive(market.utility, records), statements) == billed
                height = (await market.utility.describe()).height
        async with endpoint_at(town, archive).client(town.member("auditor")) as auditor:
            assert [each async for each in auditor.blocks(height, to_height=height)]
            assert await read_billed(auditor, statements) == billed
            long_ago = {"market_id": "town", "slot_start_s": start_s(date(2024, 1, 1))}
            on_solo = await refusal_of(auditor.evaluate("auction:read_tariff", long_ago, dict))
            assert on_solo.code == "SLOT_DROPPED"
            assert "goes on from" in on_solo.sentence
        restart_without_dropped_records(archive)
        async with endpoint_at(town, pruned, archive).client(town.member("utility")) as utility:
            assert await until_answered(lambda: read_billed(utility, statements)) == billed
        proof = prove_bills(town, endpoint, [each.statement for each in own], patience_s=TIMEOUT_S)
    finally:
        processes.stop(nodes)
    assert [phases[start_s(day)] for day in DAYS] == [ArchivePhase.DROPPED] * 2 + [ArchivePhase.CHECKED] * 3
    found = check_proof(proof, public_genesis(network.genesis()).hash)
    assert (found.wrong, found.unproven) == ([], [])
    assert found.total_nano == sum(each.bill.amount_nano + sum(each.trades.paid_nano) for each in own)
    assert {each.slot_start_s for each in proof.archived} == set(map(start_s, DAYS[:2]))
    assert audit_node(archive).transactions >= 3
