from contextlib import AsyncExitStack
from types import SimpleNamespace

import pytest

from chaincode.governance.messages import AddManufacturer, CastVote, Proposal, Propose
from identity.certificates import Authority
from market.households.household import Household
from market.service.duties.opening import prepare
from market.service.market import Market
from market.service.meters.simulated import simulated_folder
from market.simulation.replay.simulated_meters import certify_homes, example_manufacturer
from market.smart_meter.running import open_meter
from market.storage.clock import ReplayClock
from market.storage.folder import Town
from tests.market.service.town import OPENS, start_s
from tests.market.service.two_markets import endpoint_at, towns
from tests.market.simulation.replay.days import TARIFF
from wattloom.ports import free_address

pytestmark = pytest.mark.long

SIMULATED = SimpleNamespace(devices=lambda *_: None, counted_wh=lambda *_: {}, ends_s=0)


async def test_meters_of_two_utilities_witness_for_each_other_once_both_have_voted_for_the_manufacturer(
    tmp_path,
):
    clock, maker = ReplayClock(start_s(OPENS) + 3_600), example_manufacturer(now_s=start_s(OPENS))
    async with AsyncExitStack() as stack:
        (north, east), engine = stack.enter_context(
            towns(tmp_path, clock, (TARIFF, TARIFF), {}, path_length=1)
        )
        await clock.drive(engine)
        north.add_homes([Household(home="bob", meter="AT2")], now_s=start_s(OPENS))
        addresses, markets = {north: free_address(), east: free_address()}, []
        for town in (north, east):
            certify_homes(town, now_s=start_s(OPENS), manufacturer=maker)
        for town, other in ((north, east), (east, north)):
            peer = f'{{ address = "{addresses[other]}", ca = "{other.path}/identity/tls/tls-ca.pem" }}'
            with (town.path / "market.toml").open("a") as settings:
                settings.write(f'[meters]\naddress = "{addresses[town]}"\npeers = [{peer}]\n')
            markets.append(
                Market(Town(town.path), town.records(), endpoint_at(town, clock), clock, SIMULATED)
            )
            stack.callback(markets[-1].records.close)
            stack.push_async_callback(markets[-1].close)
            await prepare(markets[-1])

        async def sentences_after_a_round():
            for each in markets:
                await each.meters.keep_up()
            return {
                check.sentence for each in markets for check in each.tasks.checks() if check.state != "ok"
            }

        assert await sentences_after_a_round() == {
            "the ledger's members have not voted for the manufacturer example-meters"
        }
        assert north.has_issuing_authority()
        roots = [Authority.load(tmp_path / "authorities" / name) for name in ("north", "east")]
        admins = [
            markets[0].utility.acting_as(
                each.issue_client("admin", role="consortium-admin", not_before_s=start_s(OPENS))
            )
            for each in roots
        ]
        action = AddManufacturer(manufacturer=maker.organisation, root_certificate=maker.chain[-1])
        proposal = (await admins[0].submit("governance:propose", Propose(action=action), Proposal)).result
        for each in admins:
            await each.submit("governance:vote", CastVote(number=proposal.number, approve=True))
        for hour in range(2, 10):
            await clock.wait_until(start_s(OPENS) + 3_600 * hour)
            assert await sentences_after_a_round() == set()
        epoch = await markets[1].meters.epoch()
        assert sorted(each.organisation for each in epoch.witnesses) == ["east", "north", "north"]
        for market in markets:
            assert await market.meters.can_sign(market.homes[0])
            with open_meter(
                simulated_folder(market.town, market.records.certified_meters()[0].lfdi)
            ) as meter:
                assert meter.left(epoch.number) == 16
