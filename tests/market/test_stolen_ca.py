"""A consortium of two real validators replaces a stolen CA by the manual's commands, and billing goes on."""

import asyncio
import json
import time
from contextlib import asynccontextmanager, closing
from datetime import datetime, timedelta

import pytest

from chaincode.registry.records import Binding, Succession
from identity.certificates import BACKDATE_S, Authority
from identity.digests import succession_statement
from market.billing.bills.key import WAIT_S
from market.billing.bills.proof import check_proof
from market.office.documents.bill_proofs import prove_bills
from market.service.duties.opening import prepare
from market.service.market import Market
from market.simulation.replay.network import JumpingClock
from market.storage.folder import Town
from market.storage.ledger import endpoint_of
from network.client import Refused
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.governance import administrator, gateway_client
from network.consortium.spec import ClockSpec, NetworkSpec, OrganisationSpec
from tests.market.backup.towns import balance_nano
from tests.market.service.town import (
    FIRST,
    HOMES,
    ZONE,
    SilentHouses,
    bill_of,
    morning_after,
    start_s,
    write_readings,
)
from tests.market.simulation.replay.days import TARIFF
from tests.releases.shell import ask, attempt, run

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("engine_program")]

SECOND = FIRST + timedelta(days=1)
DAY_NANO = (19 * 20 + 5 * 35) * 10**7 // 2
"""Half a kWh an hour, at 20 cents for 19 hours and at 35 cents for five."""


@pytest.fixture
def network(tmp_path):
    spec = NetworkSpec(
        chain_id="valley",
        organisations=[OrganisationSpec(name=name) for name in ("north", "south")],
        market_clock=ClockSpec(start=datetime(2024, 6, 1, 1, tzinfo=ZONE)),
    )
    made = create_network(with_free_ports(spec), tmp_path / "valley")
    try:
        processes.start(made.nodes())
        yield made
    finally:
        processes.stop(made.nodes())


@asynccontextmanager
async def running(town, network):
    """Yield the market with a clock that the other member's administrator moves."""
    endpoint = endpoint_of(town)
    async with endpoint.client(administrator(network, "south")) as south:
        clock = JumpingClock((await south.describe()).market_clock, south, slot_s=3_600)
        with closing(town.records()) as records:
            market = Market(town, records, endpoint, clock, SilentHouses())
            try:
                async with clock.working():
                    await prepare(market)
                    yield market
            finally:
                await market.close()


def bill(town, network, day):
    """Bill a day, and return the proof of all of ann's bills."""

    async def main():
        async with running(town, network) as market:
            write_readings(town.inbox / f"{day}.csv", day)
            assert (await morning_after(market, day)).startswith("2 homes billed")
            statements = market.records.statements(0, 2**40, home="ann")
            assert (await bill_of(market, "ann", day)).amount_nano == DAY_NANO
            return await asyncio.to_thread(prove_bills, town, endpoint_of(town), statements)

    return asyncio.run(main())


async def settled_balance_nano(town, network):
    async with running(town, network) as market:
        await market.clock.wait_until(start_s(SECOND + timedelta(days=1)) + WAIT_S + 3_600)
        return await balance_nano(market, "ann")


def vote_on_limit(network, folder):
    """Let both administrators agree that north may give its homes credit."""
    file = folder / "limit.json"
    file.write_text(json.dumps({"type": "set_issuing_limit", "organisation": "north", "limit_nano": 10**17}))
    number = run("network propose", network.path, file, "--as", "north").split()[1]
    told = [run("network vote", network.path, number, "--as", each) for each in ("north", "south")]
    assert "executed" in told[-1]


def lock_the_owner_out(network, stolen):
    """Rebind the administrator and hand over to the thief's own CA; return the thief's administrator."""
    since_s = int(time.time()) - BACKDATE_S
    own = Authority.create("thief", organisation="north", not_before_s=since_s)
    admin, registrar = (
        stolen.issue_client(f"thief-{role}", role=role, not_before_s=since_s)
        for role in ("consortium-admin", "registrar")
    )
    with gateway_client(network, network.nodes(), identity=registrar, patience_s=60) as client:
        client.submit("registry:replace_client", Binding(party_id="north.admin", client_id="1" * 64))
    with gateway_client(network, network.nodes(), identity=admin, patience_s=60) as client:
        signature = stolen.sign(succession_statement(own.certificate))
        client.submit(
            "registry:rotate_authority",
            Succession(ca_certificate=own.certificate, signature=signature, accept_until_s=2**32),
        )
    return admin


def test_a_market_bills_its_next_day_after_its_stolen_ca_is_replaced(network, tmp_path):
    valley, root, folder, request = (
        network.path,
        network.organisation_path("north"),
        tmp_path / "town",
        tmp_path / "north-ca.json",
    )
    (tmp_path / "tariff.yaml").write_text(TARIFF)
    init = f"market init {folder} --network {valley} --organisation north --time-zone +01:00"
    run(init, "--tariff", tmp_path / "tariff.yaml")
    assert (folder / "keys/ca/ca.key").read_bytes() != (root / "ca.key").read_bytes()
    settings = folder / "market.toml"
    settings.write_text(settings.read_text().replace("slot_minutes = 15", "slot_minutes = 60"))
    town = Town(folder)
    town.add_homes(HOMES, now_s=int(time.time()))
    vote_on_limit(network, tmp_path)
    old_proof = bill(town, network, FIRST)

    thief, stolen_bank = lock_the_owner_out(network, Authority.load(root)), town.member("bank")
    (root / "ca.key").unlink()
    fingerprint = run(f"network replace-ca {valley} --as north --out {request}").split()[-1]
    assert "not approved" in attempt(f"network adopt-ca {valley} --as north").stderr
    approve = f"network approve-ca {valley} {request} --as south --fingerprint"
    assert "do not approve" in attempt(approve, "0" * 32).stderr
    assert "is replaced" in run(approve, fingerprint.upper())
    assert "is replaced already" in run(approve, fingerprint)
    for ended in (thief, stolen_bank):
        with (
            gateway_client(network, network.nodes(), identity=ended, patience_s=60) as client,
            pytest.raises(Refused),
        ):
            client.submit("accounts:open", {"party_id": "north.thief"})
    run(f"network adopt-ca {valley} --as north")
    vote_on_limit(network, tmp_path)
    assert ask(f"market recertify {folder} --authority {root}")["no_mandate"] == []

    new_proof = bill(town, network, SECOND)
    assert asyncio.run(settled_balance_nano(town, network)) == -2 * DAY_NANO
    for proof in (old_proof, new_proof):
        assert check_proof(proof, network.genesis().hash).wrong == []
