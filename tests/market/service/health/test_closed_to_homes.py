"""A market warns if homes hold their own keys while a gateway shows them everything."""

import asyncio

import pytest

from market.service.health.checks import town_checks
from market.town.clock import ReplayClock
from market.town.ledger import running_ledger
from tests.market.at_home.checks.rig import closed_to_homes
from tests.market.moving import with_gateways
from tests.market.service.town import OPENS, make_town, start_s


def run_an_agent_at_home(town):
    records = town.records()
    records.change_household("ann", own_agent="ab")
    records.close()


def keep_a_key_in_a_browser(town):
    (town.keys / "ann" / "ab.der").touch()


async def state_of_check(town):
    async with running_ledger(town, ReplayClock(start_s(OPENS) + 3_600)) as endpoint:
        checks = await asyncio.to_thread(town_checks, with_gateways(town, endpoint))
    return {check.key: check.state for check in checks}.get("ledger.closed_to_homes")


@pytest.mark.parametrize("take_a_key", [run_an_agent_at_home, keep_a_key_in_a_browser])
async def test_a_home_with_its_own_key_at_an_open_gateway_is_a_warning(tmp_path, take_a_key):
    town = make_town(tmp_path / "town")
    take_a_key(town)
    assert await state_of_check(town) == "warning"


async def test_an_open_gateway_is_no_warning_while_the_utility_holds_all_keys(tmp_path):
    assert await state_of_check(make_town(tmp_path / "town")) is None


async def test_the_markets_setting_closes_its_own_ledger(tmp_path):
    town = closed_to_homes(make_town(tmp_path / "town"))
    run_an_agent_at_home(town)
    assert await state_of_check(town) == "ok"
