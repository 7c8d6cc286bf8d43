"""`wattloom grid group`, `limit` and `limits` against a town's ledger, and the check of a shortfall."""

import json
import time
from datetime import UTC, datetime

from chaincode.transactive.grid_records import DayLimits, GroupDay, GroupPlan, Limited
from market.grid.figures import figures_of
from market.households.household import Household
from market.service.duties.opening import prepare
from market.service.hosting import SilentHouses
from market.service.market import Market
from market.storage.clock import LiveClock
from market.storage.folder import Town
from market.storage.ledger import running_ledger
from market.storage.settings import TEMPLATE
from tests.market.grid.support import grid
from tests.market.simulation.replay.days import TARIFF
from wattloom.ports import free_address


def problems(plan, *, is_dropped=False, **more):
    limits = Limited(group="north", homes=[], size=3, import_wh=[1_000] * 4, export_wh=[None] * 4)
    day = DayLimits(groups=[GroupDay(limits=limits, plan=plan)], is_over=True, is_dropped=is_dropped)
    return figures_of(day, range(0, 3_600, 900), UTC, **more)[0].problems


def test_a_shortfall_is_reported_with_its_times_power_and_energy_until_it_is_over():
    plan = GroupPlan(
        size=1, homes=["a"], flow_wh=[0] * 4, price_nano_per_wh=[0] * 4, shortfall_wh=[0, 500, 250, 0]
    )
    assert problems(plan) == [
        "group north on 1970-01-01: the import limit cannot be kept from 00:15 to 00:45; "
        "the shortfall is 2.00 kW at most, and 0.75 kWh in all"
    ]
    assert problems(plan, from_s=2_700) == []
    assert "no session has planned its limit" in problems(None)[0]
    assert problems(None, is_dropped=True) == []


async def test_a_grid_operator_names_a_group_limits_it_and_sees_the_limit(tmp_path):
    named = {"organisation": "town", "chain_id": "town", "tariff": "tariff.yaml", "address": free_address()}
    now_s = int(time.time())
    settings = TEMPLATE.substitute(**named, time_zone="+01:00", slot_minutes=60)
    town = Town.create(tmp_path / "town", settings, now_s=now_s)
    (town.path / "tariff.yaml").write_text(TARIFF)
    town.add_homes([Household(home="ann", meter="AT1")], now_s=now_s)
    own, day = ("--town", tmp_path / "grid"), datetime.fromtimestamp(now_s + 2 * 86_400, UTC).date()
    limit, shown = f"limit north {day}T17:00 {day}T19:00", f"limits --day {day} --slot-minutes 60"
    async with running_ledger(town, LiveClock()) as endpoint:
        market = Market(town, town.records(), endpoint, LiveClock(), SilentHouses())
        await prepare(market)
        await grid("enrol", town.path, "--to", tmp_path / "grid")
        assert "no such group" in (await grid(f"{limit} --import-kw 9", *own))[1]
        assert "lower-case letters" in (await grid("group North ann", *own))[1]
        assert await grid("group north ann", *own) == (0, "north has 1 home")
        assert "--lift" in (await grid(limit, *own))[1]
        assert "is no number" in (await grid(f"{limit} --import-kw much", *own))[1]
        assert (await grid(f"{limit} --import-kw 9", *own))[0] == 0
        [north] = json.loads((await grid(f"{shown} --json", *own))[1])
        assert [each["import_kw"] for each in north["slots"][16:20]] == [None, 9, 9, None]
        assert "9.00" in (await grid(shown, *own))[1]
        await grid(f"{limit} --lift", *own)
        assert "9.00" not in (await grid(shown, *own))[1]
        await market.close()
        market.records.close()
