"""The running market checks reports of agents at home against the groups and limits on its ledger."""

import asyncio
import threading
from contextlib import closing
from datetime import timedelta
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.transactive.grid_records import DayLimits, GroupDay, GroupPlan, Limited, Window
from market.agents.control.balance_history import DayFlow
from market.agents.control.live_balance import BalanceReport, Room
from market.agents.ports import Telemetry
from market.grid.limits import set_group, state_limits
from market.households.household import Household
from market.households.readings import Reading, Source
from market.meter_files.curves.quality import Quality
from market.service import live_balance
from market.service.live_balance import METERING, LiveBalance
from market.storage.records.community_days import CommunityCosts, CommunityDay
from tests.market.service.town import FIRST, make_town, opened, start_s
from wattloom.supervision import Supervisor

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
        signal, noise_w = self.records.signal(), at_s % 7 / 100  # without any it would count as frozen
        relief = signal.relief.get(self.groups, 0) if signal else 0
        return Telemetry(at_s=at_s, grid_w=6_000 + 18_000 * relief + noise_w)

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


def relief_at_a_peak(tmp_path, reports_at, *, is_hosted, planned_homes=4, peak_wh=1_500, flow_wh=0):
    """Return the relief after an hour with a meter, under the peak rule; 1,500 Wh are 6 kW."""
    limits = Limited(group="all", homes=[], size=4, import_wh=[None], export_wh=[None])
    plan = GroupPlan(
        size=planned_homes,
        homes=[],
        flow_wh=[flow_wh],
        price_nano_per_wh=[0],
        shortfall_wh=[0],
        peak_wh=peak_wh,
    )
    with closing(make_town(tmp_path / "town", []).records()) as records:
        balance = LiveBalance(records)
        balance.meter = Transformer(records, 0)
        balance.expect([] if is_hosted else HOMES)
        balance.set_limits(
            DayLimits(groups=[GroupDay(limits=limits, plan=plan)]), "town", range(0, 900, 900), 0
        )
        for at_s in range(0, 3_600, 170):
            sent = reports_at(0, at_s)
            records.put_reports({} if is_hosted else sent)
            agents = [
                SimpleNamespace(household=each, report=sent[each.home][1]) for each in HOMES if is_hosted
            ]
            records.put_signal(signal := balance.signal(agents, at_s))
    return signal.relief[0]


def true_reports(groups, at_s):
    return reports(groups, at_s) | {"liar": (at_s, BalanceReport(draw_w=0))}


@pytest.mark.parametrize(
    ("is_hosted", "planned_homes", "relief"), [(True, 4, 0), (True, 3, -0.5), (False, 4, -0.5)]
)
def test_the_meter_checks_a_peak_only_if_the_market_has_planned_it_for_all_homes(
    tmp_path, is_hosted, planned_homes, relief
):
    found = relief_at_a_peak(tmp_path, reports, is_hosted=is_hosted, planned_homes=planned_homes)
    assert found == pytest.approx(relief, abs=0.01)


@pytest.mark.parametrize(
    ("is_hosted", "flow_wh"),
    [(False, -12_000), (True, -12_000), (True, 1_500)],
    ids=["false flows", "a hosted home's false sun", "a plan above the peak"],
)
def test_the_meter_leaves_homes_their_plans_however_low_the_peak(tmp_path, is_hosted, flow_wh):
    found = relief_at_a_peak(tmp_path, true_reports, is_hosted=is_hosted, peak_wh=4, flow_wh=flow_wh)
    assert found == pytest.approx(0, abs=0.01)


def test_agents_at_home_are_told_to_keep_the_billed_days_peak_and_to_serve_the_other_homes(tmp_path):
    town = make_town(tmp_path / "town", [])
    costs = dict.fromkeys(CommunityCosts.__struct_fields__, 0)
    flow = DayFlow(homes=8, alone_peak_wh=14_000, flow_wh=[9_000] * 24, other_wh=[1_000] * 24)
    room = Room(groups=0, lower_w=-9_000, upper_w=9_000, lowest_w=1_000, highest_w=3_000, alone_w=1_000)
    charging, idle = BalanceReport(draw_w=3_000, room=room), BalanceReport(draw_w=0, less_w=2_000)
    with closing(town.records()) as records:
        for ago, known in (
            (1, replace(flow, alone_peak_wh=99_000)),
            (2, flow),
            (3, flow),
            (4, flow),
            (5, None),
        ):
            day = CommunityDay(**costs, balance_nano=None, flow=known)
            records.put_community_day(start_s(FIRST - timedelta(days=ago)), day)
        balance = LiveBalance(records, calendar=town.settings.calendar)
        balance.expect(HOMES)
        balance.set_limits(DayLimits(groups=[]), "town", range(0, 900, 900), 0)
        signals = []
        for report in charging, idle:
            records.put_reports(dict.fromkeys(NAMES, (EVENING_S, report)))
            balance.signal([], EVENING_S)
            signals.append(records.signal())
    assert signals[0].keeps_peak
    assert signals[0].relief == {0: -0.25}
    assert signals[1].share == -0.5


def test_the_meter_corrects_nothing_while_too_few_report_for_a_signal(tmp_path):
    with closing(make_town(tmp_path / "town", []).records()) as records:
        balance, offer = LiveBalance(records), BalanceReport(draw_w=3_000, less_w=10_000)
        balance.meter = Transformer(records, 0)
        balance.expect(HOMES)
        for at_s in range(0, 3_600, 170):
            records.put_reports(dict.fromkeys(NAMES[:2], (at_s, offer)))
            assert balance.signal([], at_s) is None
        records.put_reports({"liar": (at_s, BalanceReport(draw_w=0))})
        assert balance.signal([], at_s).share == -0.3


def test_the_balance_goes_on_by_reports_while_the_meter_hangs(tmp_path, monkeypatch):
    monkeypatch.setattr(live_balance, "METER_WITHIN_S", 0.01, raising=False)
    answers, tasks, calls = threading.Event(), Supervisor(), []

    def read(at_s):
        calls.append(threading.current_thread())
        answers.wait(5 if calls[-1] is threading.main_thread() else None)
        return Telemetry(at_s=at_s, grid_w=0)

    with closing(make_town(tmp_path / "town", []).records()) as records:
        balance = LiveBalance(records, tasks)
        balance.meter = SimpleNamespace(read=read, close=lambda: pytest.fail("this would hang as well"))
        balance.expect(HOMES)
        records.put_reports(dict.fromkeys(NAMES, (0, BalanceReport(draw_w=3_000, less_w=10_000))))
        for at_s in (0, 15):
            signal = balance.signal([], at_s)
            assert signal.share == -0.3
            assert signal.is_metered is False
            assert tasks.is_failing(METERING) is True
        balance.close()
        answers.set()
        for each in threading.enumerate():
            if each.name == METERING.name:
                each.join()
        assert len(calls) == 1
        monkeypatch.undo()
        assert balance.signal([], 30).is_metered
        assert not tasks.is_failing(METERING)


def test_a_frozen_meter_counts_as_failed_until_its_reading_changes(tmp_path):
    tasks, shown_w = Supervisor(), 6_000
    with closing(make_town(tmp_path / "town", []).records()) as records:
        balance = LiveBalance(records, tasks)
        balance.meter = SimpleNamespace(read=lambda at_s: Telemetry(at_s=at_s, grid_w=shown_w))
        balance.expect(HOMES)
        for at_s in range(0, 900, 60):
            records.put_reports(dict.fromkeys(NAMES, (at_s, BalanceReport(draw_w=1_000, less_w=5_000))))
            signal = balance.signal([], at_s)
        assert signal.share == -0.2
        assert signal.is_metered is False
        assert tasks.is_failing(METERING) is True
        shown_w = 10
        signal = balance.signal([], 900)
        assert signal.share == -0.2
        assert signal.is_metered is True
        assert tasks.is_failing(METERING) is False


def test_a_reading_that_the_homes_cannot_cause_moves_no_battery(tmp_path):
    tasks = Supervisor()
    with closing(make_town(tmp_path / "town", []).records()) as records:
        balance, shown_w = LiveBalance(records, tasks), {0: 10, 15: 655_350, 30: -10}
        balance.meter = SimpleNamespace(read=lambda at_s: Telemetry(at_s=at_s, grid_w=shown_w[at_s]))
        balance.expect(HOMES)
        records.put_reports(dict.fromkeys(NAMES, (0, BalanceReport(draw_w=1_000, less_w=5_000))))
        found = [(balance.signal([], at_s).share, tasks.is_failing(METERING)) for at_s in shown_w]
    assert found == [(-0.2, False), (-0.2, True), (-0.2, False)]


@pytest.mark.parametrize(
    ("sign", "read_homes", "quality", "fails"),
    [
        (-1, NAMES, Quality.MEASURED, True),
        (1, NAMES, Quality.MEASURED, False),
        (-1, NAMES[:1], Quality.MEASURED, False),
        pytest.param(-1 / 4, ["liar"], Quality.ESTIMATED, False, id="a home's own file"),
    ],
)
def test_a_meter_fails_once_the_homes_readings_show_that_its_sign_is_wrong(
    tmp_path, sign, read_homes, quality, fails
):
    town, tasks = make_town(tmp_path / "town", []), Supervisor()
    with closing(town.records()) as records:
        meter = SimpleNamespace(read=lambda at_s: Telemetry(at_s=at_s, grid_w=sign * 4_000 + at_s % 7))

        def started():
            balance = LiveBalance(records, tasks, town.settings.calendar)
            balance.use_meter(meter, town.path)
            balance.expect(HOMES)
            return balance

        balance = started()
        for at_s in range(EVENING_S, EVENING_S + 6 * 3_600, 900):
            balance.signal([], at_s)
        assert not tasks.is_failing(METERING)
        day = dict.fromkeys(read_homes, Reading(net_wh=[1_000] * 24, quality=[int(quality)] * 24))
        records.put_readings(start_s(FIRST), day, source=Source.METER)
        for at_s in range(EVENING_S + 14 * 3_600, EVENING_S + 16 * 3_600, 900):
            records.put_reports(dict.fromkeys(NAMES, (at_s, BalanceReport(draw_w=1_000, less_w=5_000))))
            assert balance.signal([], at_s).is_metered == (not fails)
            assert tasks.is_failing(METERING) == fails
        assert started().signal([], at_s).is_metered is not fails, "a restart corrects no sign"
        (town.path / "transformer.wrong-sign").unlink(missing_ok=not fails)
        assert started().signal([], at_s).is_metered
