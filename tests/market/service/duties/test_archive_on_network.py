"""CometBFT checks and drops archived days, and their bills are still read and proven.

No network's clock is fast enough for 90 days. So the town lives them on solo, and moves to a network then.
"""

from contextlib import aclosing, closing
from datetime import date, datetime

import pytest

from chaincode.metering.archive_records import ArchivePhase
from identity.certificates import Authority
from market.billing.bills.archive import WithArchive
from market.billing.bills.billed import read_billed
from market.billing.bills.proof import check_proof
from market.service.duties.archive import archive_days, list_archives
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.town.folder import SETTINGS, Town
from market.town.ledger import clock_of, endpoint_of
from market.town.membership import GATEWAY_CA, membership
from market.town.proofs import prove_bills
from network.consortium import processes
from network.consortium.audit import audit_node
from network.consortium.checks import with_free_ports
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.spec import ClockSpec, NetworkSpec
from network.proofs import public_genesis
from tests.market.service.duties.test_archive import refusal_of, wait_for
from tests.market.service.duties.test_grid_services import DAYS, serve, small_town
from tests.market.service.town import ZONE, morning_after, opened, start_s
from tests.network.waiting import PATIENCE_S


def move_to_network(town, path):
    """Return a network of one validator that goes on from the town's ledger on 5 September."""
    clock = ClockSpec(start=datetime(2024, 9, 5, tzinfo=ZONE))
    spec = with_free_ports(NetworkSpec(chain_id="town", organisations=["town"], market_clock=clock))
    authorities = [Authority.load(town.keys / "ca")]
    network = network_from_solo(read_solo(town.ledger()), path, spec=spec, authorities=authorities)
    place, settings = membership(path, "town"), town.path / SETTINGS
    settings.write_text(place.settings(settings.read_text()))
    (town.path / GATEWAY_CA).write_bytes(place.gateway_ca)
    return network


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
    [node] = network.nodes()
    town, own = Town(market.town.path), [each for each in billed if each.statement.home == "bob"]
    try:
        processes.start([node])
        endpoint = endpoint_of(town)
        with closing(town.records()) as records:
            market = Market(town, records, endpoint, await clock_of(town, endpoint), SilentHouses())
            async with market.utility:
                await wait_for(market, ArchivePhase.DROPPED, 2)
                assert await archive_days(market) == []
                phases = await until_checked(market)
                assert (await refusal_of(read_billed(market.utility, statements))).code == "ARCHIVED"
                assert await read_billed(WithArchive(market.utility, records), statements) == billed
        proof = prove_bills(town, endpoint, [each.statement for each in own], patience_s=PATIENCE_S)
    finally:
        processes.stop([node])
    assert [phases[start_s(day)] for day in DAYS] == [ArchivePhase.DROPPED] * 2 + [ArchivePhase.CHECKED] * 3
    found = check_proof(proof, public_genesis(network.genesis()).hash)
    assert (found.wrong, found.unproven) == ([], [])
    assert found.total_nano == sum(each.bill.amount_nano + sum(each.trades.paid_nano) for each in own)
    assert {each.slot_start_s for each in proof.archived} == set(map(start_s, DAYS[:2]))
    assert audit_node(node).transactions >= 3
