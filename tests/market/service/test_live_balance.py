"""The running market checks reports of agents at home against the groups and limits on its ledger."""

import asyncio

import pytest
from msgspec.structs import replace

from chaincode.transactive.grid_records import DayLimits, GroupDay, GroupPlan, Limited, Window
from market.agents.control.balance import BalanceReport, Room
from market.agents.household import Household
from market.agents.ports import Telemetry
from market.grid.limits import set_group, state_limits
from market.service.live_balance import LiveBalance
from tests.market.service.town import FIRST, make_town, opened, start_s

NAMES = ["ann", "bob", "cem", "liar"]
HOMES = [Household(home=each, meter=each, own_agent="00") for each in NAMES]
EVENING_S = start_s(FIRST) + 18 * 3_600


def reports(groups, at_s):
    """Three homes just keep 2 kW each, and could give 6 kW more; the liar says that it is 9 kW over."""
    room = Room(groups=groups, lower_w=-9_000, upper_w=2_000, lowest_w=-4_000, highest_w=2_000)
    lie = BalanceReport(draw_w=0, room=replace(room, upper_w=-9_000, lowest_w=0))
    honest = dict.fromkeys(NAMES[:3], (at_s, BalanceReport(draw_w=2_000, room=room)))
    return honest | {"liar": (at_s, lie)}


class Transformer:
    """Shows the three honest homes, which follow the last signal."""

    def __init__(self, records, groups):
        self.records, self.groups = records, groups

    def read(self, at_s):
        signal = self.records.signal()
        return Telemetry(
            at_s=at_s, grid_w=6_000 + 18_000 * (signal.relief.get(self.groups, 0) if signal else 0)
        )

    def close(self):
        pass


async def relief_at(market, at_s, groups):
    """Let the service tick once on the reports."""
    await market.clock.wait_until(at_s)
    market.records.put_reports(reports(groups, at_s))
    ticking = asyncio.create_task(market.hosting.keep_ticking(HOMES))
    try:
        async with asyncio.timeout(60):
            while (signal := market.records.signal()) is None or signal.at_s != at_s:
                await asyncio.sleep(0.002)
    finally:
        ticking.cancel()
    return signal.relief


@pytest.mark.long
async def test_a_home_counts_only_in_its_own_groups_and_the_meter_checks_a_limit_on_all(tmp_path):
    async with opened(
        make_town(tmp_path / "town", [replace(each, own_agent="") for each in HOMES])
    ) as market:
        grid = market.utility.acting_as(market.town.grid_operator())

        async def limit(group, first_h, last_h):
            hours_s = {"start_s": EVENING_S + 3_600 * first_h, "end_s": EVENING_S + 3_600 * (last_h + 1)}
            await state_limits(grid, "town", group, [Window(**hours_s, import_w=6_000)])

        await set_group(grid, "town", "feeder", NAMES[:3])
        await limit("feeder", 0, 1)
        await limit("all", 2, 3)
        feeder, everyone = 2, 1  # a bit for each group, in the order of their names
        assert await relief_at(market, EVENING_S, feeder) == {feeder: 0}
        await set_group(grid, "town", "feeder", NAMES)
        assert await relief_at(market, EVENING_S + 3_600, feeder) == {feeder: -0.5}

        market.hosting.balance.meter = Transformer(market.records, everyone)
        found = [await relief_at(market, EVENING_S + 7_200 + 170 * step, everyone) for step in range(20)]
        assert (found[0], found[-1]) == ({everyone: -0.5}, {everyone: pytest.approx(0, abs=0.01)})


@pytest.mark.parametrize(("planned_homes", "relief"), [(4, 0), (3, -0.5)])
def test_the_meter_checks_a_peak_only_if_it_was_planned_for_all_homes(tmp_path, planned_homes, relief):
    limits = Limited(group="all", homes=[], size=4, import_wh=[None], export_wh=[None])
    plan = GroupPlan(
        size=planned_homes, homes=[], flow_wh=[0], price_nano_per_wh=[0], shortfall_wh=[0], peak_wh=1_500
    )
    records = make_town(tmp_path / "town", []).records()
    balance = LiveBalance(records)
    balance.meter = Transformer(records, 0)
    balance.expect(HOMES)
    balance.set_limits(DayLimits(groups=[GroupDay(limits=limits, plan=plan)]), "town", range(0, 900, 900), 0)
    for at_s in range(0, 3_600, 170):
        records.put_reports(reports(0, at_s))
        signal = balance.signal([], at_s)
    records.close()
    assert signal.relief == {0: pytest.approx(relief, abs=0.01)}
