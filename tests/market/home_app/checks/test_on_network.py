"""An agent at home follows its market to a network, and checks ten days' bills on four validators."""

import asyncio
from datetime import datetime

import pytest
from msgspec.structs import replace

from chaincode.governance.messages import CastVote, Proposal, Propose, RemoveValidator
from identity.certificates import Authority
from market.home_app.checks.results import LINEAGE, Outcome
from market.home_app.folder import HomeFolder
from market.home_app.link import MarketLink
from market.simulation.replay.network import JumpingClock
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import endpoint_of
from market.storage.membership import membership
from market.storage.settings_template import GATEWAY_CA
from network.client import Refused
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.from_solo import network_from_solo, read_solo
from network.consortium.governance import administrator, administrator_client, submit_patiently
from network.consortium.spec import ClockSpec, NetworkSpec, OrganisationSpec
from network.proofs import Lineage
from tests.market.home_app.checks.rig import DAYS, running
from tests.market.service.town import OPENS, ZONE, make_town, start_s
from tests.market.storage.editing import on_network


def move_to_network(town, path, at_s):
    spec = NetworkSpec(
        chain_id="town",
        organisations=[OrganisationSpec(name="town", validators=5)],
        market_clock=ClockSpec(start=datetime.fromtimestamp(at_s, ZONE)),
    )
    authorities = [Authority.load(town.keys / "ca")]
    network = network_from_solo(
        read_solo(town.ledger()), path, spec=with_free_ports(spec), authorities=authorities
    )
    place, settings = membership(path, "town"), town.path / SETTINGS
    settings.write_text(on_network(settings.read_text(), place))
    (town.path / GATEWAY_CA).write_bytes(place.gateway_ca)
    return network


def remove_a_validator(network):
    with administrator_client(network, "town") as admin:
        proposed = Propose(action=RemoveValidator(node="town-5"))
        number = admin.submit("governance:propose", proposed, Proposal).result.number
        submit_patiently(admin, "governance:vote", CastVote(number=number, approve=True), Proposal)


async def check(link):
    await link.ask_portal()
    await link.ask_ledger()
    await link.checker.ask_gateway()
    return link.checker.report


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
async def test_a_move_to_a_network_and_a_change_of_its_validators_raise_no_alarm(tmp_path):
    town, folder = make_town(tmp_path / "town"), tmp_path / "ann"
    async with running(town, ReplayClock(start_s(OPENS) + 3_600)) as rig:
        await rig.bill(DAYS[0])
        await rig.pair("ann", folder)
        on_solo = await rig.report(folder)
    network = move_to_network(town, tmp_path / "network", start_s(DAYS[1]) + 9 * 3_600)
    town = Town(town.path)
    try:
        processes.start(network.nodes())
        endpoint = endpoint_of(town)
        async with endpoint.client(administrator(network, "town")) as admin:
            clock = JumpingClock((await admin.describe()).market_clock, admin, slot_s=3_600)
            async with running(town, clock, endpoint) as rig:
                home = HomeFolder(folder)
                home.put_facts(replace(home.facts(), is_replayed=False))  # a network signs by real time
                link = MarketLink(home, replace(home.settings(), portal=rig.url))
                try:
                    for day in DAYS[1:]:
                        await rig.bill(day)
                        assert (await check(link)).faults == []
                        if day == DAYS[1]:
                            await asyncio.to_thread(remove_a_validator, network)
                    report = await check(link)
                    with pytest.raises(Refused, match="WITHHELD"):
                        await link.client.prove_state([("accounts", "account/town.bob")])
                finally:
                    await link.close()
    finally:
        processes.stop(network.nodes())
    assert report.days == dict.fromkeys(DAYS, Outcome.CHECKED)
    assert report.genesis_hash != on_solo.genesis_hash
    assert report.new_since is not None
    assert len(link.store.note(LINEAGE, Lineage).handovers) == 1
