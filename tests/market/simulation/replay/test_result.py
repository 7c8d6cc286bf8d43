"""A replay's figures: they are the invoices', and every saving in them is one that a home made."""

import asyncio
import json
import subprocess
import sys
from contextlib import closing, nullcontext
from datetime import datetime

import pytest

from benchmarks import lost_saving
from benchmarks.savings import TownInMemory
from market.agents.forecast.community import FEWEST_DAYS
from market.billing.invoicing.documents import read_issued
from market.households.readings import Source
from market.simulation.replay.grid import standing_limit
from market.simulation.replay.in_memory import Sessions
from market.simulation.replay.result import TownResult
from market.simulation.replay.run import replay
from market.simulation.replay.town import open_town
from tests.market.firm_days import firm_trades
from tests.market.service.duties.invoiced_month import CUSTOMERS
from tests.market.simulation.replay.days import JUNE, write_days
from tests.market.simulation.replay.support import MORE_CHARGES

HOMES = CUSTOMERS.partition("homes:")[0] + "homes:\n" + "".join(f"  home000{n}: {{name: H}}\n" for n in "123")


def opened(folder, data, *, days, live_balance=False, **settings):
    """Return a town in which some settings have other values than their usual ones."""
    given = {"days": days, "tariff": str(data / "tariff.yaml"), "most_homes": 3, "live_balance": live_balance}
    file = open_town(folder, data, **given).town.path / "market.toml"
    for name, (usual, value) in settings.items():
        assert f"{name} = {usual}" in file.read_text()
        file.write_text(file.read_text().replace(f"{name} = {usual}", f"{name} = {value}"))
    return open_town(folder, data, **given)


def lived(town):
    return asyncio.run(replay(town, speed=0, on_duty=lambda *_: None))


def test_without_joint_plans_each_home_saves_exactly_its_rebate(tmp_path, monkeypatch):
    town = opened(tmp_path / "town", write_days(tmp_path / "data", days=10), days=1)
    in_memory = TownInMemory(town, may_raise_peak=True)  # its envelopes come of joint plans
    monkeypatch.setattr(Sessions, "plans", Sessions.trades)
    [(_, found)] = in_memory.months()
    assert found.saved == pytest.approx(found.rebate, abs=1e-6)
    assert found.rebate.min() > 0
    assert found.ways["market"] == pytest.approx(found.sharing)
    assert found.ways["perfect"].total < found.ways["market"].total < found.inverter.total


@pytest.mark.long
def test_batteries_in_memory_keep_their_budget_of_writes(tmp_path):
    town = opened(tmp_path / "town", write_days(tmp_path / "data", days=11), days=2)
    writes = {}
    for budget in (8, 10_000):
        in_memory = TownInMemory(town, restless=True, writes_per_day=budget)
        list(in_memory.months())
        writes[budget] = in_memory.writes_per_day()
    lived_days = 2 + 15 / 24  # the market opens at nine on the day before
    assert 0 < writes[8] <= 8 * lived_days / 2 < writes[10_000]


@pytest.mark.long
@pytest.mark.parametrize("sessions", [nullcontext, firm_trades])
def test_the_sums_of_a_replay_are_those_of_its_invoices(tmp_path, sessions):
    data = write_days(tmp_path / "data", days=12, start=datetime(2024, 6, 21, tzinfo=JUNE.tzinfo))
    (data / "tariff.yaml").write_text((data / "tariff.yaml").read_text() + MORE_CHARGES)
    folder = opened(tmp_path / "town", data, days=3, invoices_on=(5, 2)).town.path
    (folder / "customers.yaml").write_text(HOMES)
    with sessions():
        lived(opened(folder, data, days=3))
    june = ["--data", str(data), "--to", str(folder), "--days", "2", "--json"]
    command = [sys.executable, "-m", "wattloom", "market", "replay", *june]
    told = json.loads(subprocess.run(command, capture_output=True, check=True).stdout)
    issued = read_issued(folder / "invoices")
    lines = [line for each in issued for line in (*each.invoice.charges, *each.invoice.income)]
    assert {"fixed", "peak"} < {line.part for line in lines}
    assert round(100 * told["invoiced"]) == sum(each.invoice.total_cents for each in issued)
    assert told["paid"] == round(sum(line.amount_nano for line in lines if line.part != "fixed") / 1e9, 2)
    assert told["rebate"] == round(sum(each.rebate_nano for each in issued) / 1e9, 2)
    assert told["perfect"] + told["wear"]["perfect"] <= told["paid"] + told["wear"]["market"]


@pytest.mark.long
@pytest.mark.parametrize(("resale", "days"), [(False, 6), (True, 3)])
def test_the_benchmark_in_memory_gives_what_the_service_gives(tmp_path, resale, days):
    data = write_days(tmp_path / "data", days=9 + days)
    town = opened(tmp_path / "town", data, days=days, battery_resale=("false", json.dumps(resale)))
    simulated = TownInMemory(town, resale=resale)
    in_memory, found = TownResult.of([month for _, month in simulated.months()]), lived(town)
    has_learned = days > FEWEST_DAYS + 1
    battery = simulated.agents[0].targets.battery
    assert (bool(battery.steps), bool(battery.peak)) == (has_learned, has_learned)
    assert in_memory.paid == pytest.approx(found.paid, abs=0.01)
    assert in_memory.saved == pytest.approx(found.saved, abs=0.01)
    assert in_memory.kept == pytest.approx(found.kept, abs=0.005)


@pytest.mark.long
def test_the_service_learns_for_the_live_balance_as_the_benchmark_does(tmp_path):
    town = opened(tmp_path / "town", write_days(tmp_path / "data", days=15), days=6, live_balance=True)
    simulated = TownInMemory(town, live_balance=True)
    [(_, in_memory)] = simulated.months()
    assert in_memory.paid == pytest.approx(lived(town).paid, abs=0.01)
    with closing(town.town.records()) as records:
        billed = [day.flow for day in records.community_days().values()]
    for found, expected in zip(billed, simulated.flows.values(), strict=True):
        assert found.flow_wh == pytest.approx(expected.flow_wh, abs=10)
        assert found.alone_peak_wh == pytest.approx(expected.alone_peak_wh, abs=10)
        assert (found.homes, found.other_wh) == (3, [])
    peaks_kw = simulated.peaks_kw()
    assert peaks_kw["market"][0] <= peaks_kw["alone"][0]

    [agent, *_] = simulated.agents
    assert agent.targets.battery.peak_need_wh is not None
    *_, last_alone = simulated.store.readings(0, 2**62, source=Source.ALONE).values()
    alone_wh = last_alone[agent.household.home].stored_wh[-2]
    assert agent.targets.battery.alone.stored_wh == pytest.approx(alone_wh, abs=20)
    assert abs(agent.telemetry.stored_wh - alone_wh) > 200


@pytest.mark.long
def test_agents_that_know_the_days_keep_more_of_the_saving(tmp_path, capsys):
    data, ways = write_days(tmp_path / "data", days=11), ["free", "planned-again", "known-both"]
    lost_saving.main(data, days=2, tariff=str(data / "tariff.yaml"), way=ways)
    lines = [json.loads(each) for each in capsys.readouterr().out.splitlines() if each.startswith("{")]
    free, again, known = (each["kept_percent"] for each in lines)
    assert again != free < known <= 100


@pytest.mark.long
def test_a_replay_under_a_limit_pays_as_in_memory_and_its_journal_warns_the_day_before(tmp_path):
    town = opened(tmp_path / "town", write_days(tmp_path / "data", days=10), days=1)
    script, notes = standing_limit(town, import_kw=2.0, export_kw=None), []
    in_memory = TownInMemory(town, limits=script.steps[0].action.windows)
    [(_, expected)] = in_memory.months()
    found = asyncio.run(replay(town, speed=0, on_duty=lambda _, note: notes.append(note), grid=script))
    assert expected.paid == pytest.approx(found.paid, abs=0.01)
    passed = {way: int((kw > 2.003).sum()) for way, kw in in_memory.flows_kw().items()}
    assert 0 < found.limits.passed == passed["market"] <= passed["alone"]
    warned = next(note for note in notes if "homes plan to share" in note)
    assert f"group all on {town.first}: the import limit cannot be kept from 07:00 to 08:00" in warned
