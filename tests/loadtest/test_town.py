"""A town's rates and sizes, on results whose answers are known; and one real town."""

import json
import subprocess
import sys
from collections import Counter

import msgspec
import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from loadtest.commands import app
from loadtest.generator import traffic as rates
from loadtest.generator.tally import Tally
from loadtest.generator.traffic import Activity, Traffic, schedule
from loadtest.report import tables, town_sizing
from loadtest.report.checks import check_town_targets
from loadtest.report.records import Kind, Machine, ProcessUsage, read_report
from loadtest.report.sizing import Costs, costs_of_town, limits_of, our_costs
from loadtest.report.town_sizing import HostedCosts, Server, check_town, find_limits, fit_town, size_town
from tests.loadtest.town_results import CPU_S, IDLE_CORES, ROUNDS, saved, town

HOSTED = HostedCosts(
    cpu_s=0.0864,
    memory_mb=300,
    home_memory_mb=0.3,
    ledger_bytes=5_000,
    records_bytes=4_000,
    views_bytes=2_000,
)


def test_rates_follow_from_homes_and_shares():
    due = schedule(Traffic(homes=9_000, at_home_percent=20, views_a_day=4).busiest(), 0, 20)
    assert Counter(each for _, each in due) == {"report": 2_400, "news": 60, "slot": 1_800, "view": 40}
    assert due == sorted(due)
    assert 0 <= due[0][0] <= due[-1][0] <= 20


def test_a_step_in_parts_has_as_much_as_a_whole_one():
    steady = Traffic(homes=700).steady()
    parts = [each for from_s in range(0, 60, 2) for _, each in schedule(steady, from_s, from_s + 2)]
    assert Counter(parts) == Counter(each for _, each in schedule(steady, 0, 60))


def test_the_model_finds_each_cost_of_the_busiest_validator_the_service_and_the_portal():
    costs = fit_town([town(1_000), town(100)])
    assert (costs.homes, costs.disk_bytes) == (100, town_sizing.Bytes(block=1_000, answer=2_000))
    del costs.servers[Server.VALIDATOR].cpu_s[Activity.LOOK]
    for own, stated in zip(costs.servers.values(), CPU_S.values(), strict=True):
        assert {each: cpu_s for each, cpu_s in own.cpu_s.items() if cpu_s > 1e-9} == pytest.approx(stated)
        assert (own.idle_cores, own.memory_mb, own.home_memory_mb) == (IDLE_CORES, 100, 0.01)


@pytest.mark.parametrize(
    ("machine", "cpu"), [({}, 1), ({"slower": 2}, 0.5), ({"slower": 2, "unit_us": 200}, 1)]
)
def test_the_check_tells_a_wrong_model_from_a_slow_machine(machine, cpu):
    found = check_town(town(1_000, **machine), fit_town([town(100)]))
    assert [each.ratio for each in found] == pytest.approx([cpu] * 5 + [1, 1])


def test_one_slow_sample_of_the_machines_speed_hardly_changes_the_check():
    run = town(1_000)
    run = replace(run, session=replace(run.session, verification_us=140))
    assert [each.ratio for each in check_town(run, fit_town([town(100)]))] == pytest.approx([1] * 7, abs=0.06)


def test_portal_actions_that_were_dropped_do_not_count_as_work():
    step = town(1_000).busiest
    step = replace(step, counts=replace(step.counts, due=10, served=5))
    assert step.amounts[Activity.REPORT] == step.done[Activity.REPORT] / 2
    assert step.amounts[Activity.SLOT] == step.done[Activity.SLOT]


def test_sizes_are_those_of_a_calculation_by_hand():
    size = size_town(Traffic(homes=1_000), fit_town([town(100)]), HOSTED)
    validator, service, portal = size.servers.values()
    # 5 slots and 6.7 reports a second
    assert size.markets == 1
    assert validator.cores == 0.07
    assert portal.cores == 0.03
    assert validator.disk_gb_a_year == round(365 * (288e3 + 5e6 + ROUNDS * (101 * 2_000 + 3_000)) / 1e9, 1)
    assert service.memory_mb == 600
    assert service.disk_gb_a_year == 1.5
    assert portal.disk_gb_a_year == 0.7


@pytest.mark.parametrize(("homes", "memory_mb"), [(100, 400), (300, 1_090), (1_000, 1_300), (3_000, 1_900)])
def test_the_memory_of_worker_processes_is_counted_once(homes, memory_mb):
    costs = fit_town([town(100), town(1_000)])
    # The service has used 400 MB in the small town, and 1,300 MB with its workers in the large one.
    costs.servers[Server.SERVICE] = replace(costs.servers[Server.SERVICE], memory_mb=300, home_memory_mb=1)
    size = size_town(Traffic(homes=homes), costs, HOSTED)
    assert size.servers[Server.SERVICE].memory_mb == memory_mb


def test_a_town_is_split_at_its_narrowest_limit():
    costs, shares = fit_town([town(100)]), Traffic(homes=1, at_home_percent=50)
    assert next(iter(find_limits(shares, costs, HOSTED).items())) == ("half a core of the validator", 1_900)
    assert [size_town(replace(shares, homes=n), costs, HOSTED).markets for n in (1_900, 1_901)] == [1, 2]


def test_errors_stand_beside_their_request_and_fail_the_run():
    tally, run = Tally(), town(100)
    tally.record("/today", 0.5)
    tally.fail("/today: the portal answers 500")
    tally.refusals["transactive:join_masked WRONG_PHASE"] += 2
    run = replace(run, planned=9, busiest=replace(run.busiest, counts=tally.counts()))
    assert [row[1:4] for row in tables.town_requests(run).rows] == [
        ["/today", "1", "1"],
        ["transactive:join_masked", "0", "2"],
    ]
    assert [check.holds for check in check_town_targets(run, max_p95_ms=400)] == [False] * 4


@pytest.mark.parametrize(("served", "holds"), [(100, True), (90, False)])
def test_a_run_fails_if_its_load_did_not_arrive(served, holds):
    run = town(100)
    alone = {
        name: replace(step, counts=replace(step.counts, served=served)) for name, step in run.alone.items()
    }
    for activity in (Activity.SLOT, Activity.BLOCK):  # these go to the ledger
        alone[activity] = run.alone[activity]
    session, busiest = (replace(step, done={}) for step in (run.session, run.busiest))
    checks = check_town_targets(replace(run, alone=alone, session=session, busiest=busiest))
    assert {check.name: check.holds for check in checks}["the load"] == holds


def test_the_verdict_names_the_limit_the_busiest_server_and_a_busy_generator():
    run = town(1_000)
    limits = {"half a core of the portal": 2_500, "half a core of the service": 9_000}
    verdict = tables.town_verdict(run, limits)
    assert "about 2,500 homes; the limit is half a core of the portal" in verdict
    assert "the busiest server was the validator, which used 1.14 cores in the step 'session'" in verdict
    assert "generator" not in verdict
    generator = ProcessUsage(node="load", kind=Kind.GENERATOR, cpu_s=19, memory_mb=100)
    busiest = replace(run.busiest, usage=run.busiest.usage.with_workers([generator]))
    assert "the generator used 95% of a core" in tables.town_verdict(replace(run, busiest=busiest), limits)


@pytest.mark.parametrize(
    ("scarce", "limit"),
    [
        ({}, "half a core of the service"),
        ({"cores": 1, "validators": 4}, "the CPU of north"),
        ({"memory_mb": 1_500}, "the 1.5 GB of memory of north"),
        ({"free_disk_gb": 20.0}, "a year's data in the 20.0 GB of free disk space of north"),
        ({"memory_mb": 1_500, "has_market": False}, "half a core of the service"),
    ],
)
def test_the_verdict_names_the_resource_that_a_machine_lacks(scarce, limit):
    ample = Machine(name="north", cores=8, memory_mb=64_000, free_disk_gb=1e4, validators=1, has_market=True)
    run = replace(town(100), machines=[replace(ample, **scarce)])
    assert f"the limit is {limit}." in tables.town_verdict(run, limits_of(run))


def test_a_machine_carries_the_homes_whose_servers_fit_its_memory():
    machine = Machine(name="north", cores=8, memory_mb=1_000, free_disk_gb=1e4, validators=2, has_market=True)
    limits = find_limits(Traffic(homes=1), fit_town([town(100), town(1_000)]), HOSTED, [machine])
    # Three servers of 100 MB and 0.01 MB a home, and a service of 300 MB and 0.3 MB a home.
    assert next(iter(limits.items())) == ("the 1.0 GB of memory of north", 1_100)


@pytest.mark.parametrize(
    ("homes", "words"), [(1, "do not suffice for a market"), (1_100, "only a rough estimate")]
)
def test_the_verdict_warns_of_too_small_a_machine_and_too_small_a_test(homes, words):
    assert words in tables.town_verdict(town(100), {"a limit": homes})
    assert words not in tables.town_verdict(town(100), {"a limit": 1_000})


def test_one_small_report_lets_memory_and_sessions_grow_as_in_our_own_tests():
    costs, _hosted = costs_of_town(town(100))
    own, ours = (each.servers[Server.VALIDATOR] for each in (costs, our_costs().town))
    assert own.home_memory_mb == ours.home_memory_mb > 0
    assert own.memory_of(100) == pytest.approx(101)
    service, our_service = (each.servers[Server.SERVICE] for each in (costs, our_costs().town))
    assert service.memory_of(100) == pytest.approx(101)
    assert service.memory_of(1_000) == pytest.approx(our_service.memory_of(1_000))
    assert costs.blocks == our_costs().town.blocks > town(100).session.usage.blocks


@pytest.mark.parametrize(
    ("hosts", "options", "market"),
    [
        (1, [], "A peer-to-peer market on 4 validators, in which 20 %"),
        (1, ["--kind=sharing", "--at-home-percent=0"], "A sharing market on 4 validators, in which 0 %"),
        (0, [], "A sharing market on 4 validators, in which 10 %"),
    ],
)
def test_the_calculator_sizes_the_market_that_was_rehearsed(hosts, options, market, tmp_path):
    run = town(100)
    traffic = replace(run.traffic, at_home_percent=20)
    run = replace(run, setup=replace(run.setup, hosts=hosts), traffic=traffic, kind="peer-to-peer")
    ended = CliRunner().invoke(app, ["size", "100", "--report", saved(tmp_path / "a.json", run), *options])
    assert market in ended.stdout


@pytest.mark.parametrize(("slower", "code"), [(1.5, 0), (3, 1), (0.4, 1)])
def test_the_check_fails_beyond_its_factor(slower, code, tmp_path):
    files = saved(tmp_path / "a.json", town(100)), saved(tmp_path / "b.json", town(1_000, slower=slower))
    ended = CliRunner().invoke(app, ["check", *files, "--json"])
    assert ended.exit_code == code
    assert json.loads(ended.stdout)[0]["ratio"] == pytest.approx(1 / slower)


def test_a_report_replaces_only_the_costs_that_it_has_measured(tmp_path):
    ended = CliRunner().invoke(app, ["size", "--report", saved(tmp_path / "a.json", town(100)), "--json"])
    costs = msgspec.convert(json.loads(ended.stdout)["costs"], Costs)
    assert costs == replace(our_costs(), town=costs_of_town(town(100))[0])


@pytest.mark.parametrize(
    ("measured", "homes", "is_warned"),
    [([100], 5000, True), ([100], 100, False), ([100, 1000], 5000, False), ([], 5000, False)],
)
def test_the_calculator_warns_if_it_cannot_tell_how_memory_grows(tmp_path, measured, homes, is_warned):
    reports = [f"--report={saved(tmp_path / f'{each}.json', town(each))}" for each in measured]
    ended = CliRunner().invoke(app, ["size", str(homes), *reports])
    assert ended.exit_code == 0
    assert ("above 100 homes, memory is assumed to grow" in ended.stderr) == is_warned


@pytest.mark.long
def test_the_pauses_are_those_of_an_agent_at_home_and_of_the_service():
    from market.home_app import run
    from market.home_app.settings import HomeSettings
    from market.service.duties.masked_session import WITHIN_S

    [tick_s] = (each.default for each in msgspec.structs.fields(HomeSettings) if each.name == "tick_s")
    ours = [rates.REPORT_S, rates.NEWS_S, rates.NEWS_S, rates.TICK_S, town_sizing.SESSION_S]
    assert ours == [run.BALANCE_S, run.PORTAL_S, run.LEDGER_S, tick_s, WITHIN_S]


@pytest.mark.long
def test_a_real_town_plans_reports_and_reads_its_pages(tmp_path):
    command = "-m wattloom loadtest run town --homes=6 --at-home-percent=50 --seconds=1 --users=4"
    ended = subprocess.run([sys.executable, *command.split()], capture_output=True, text=True, cwd=tmp_path)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "Traceback" not in ended.stderr, ended.stdout + ended.stderr
    [run] = read_report(tmp_path / "loadtest.json").towns
    session, slot = run.session.counts.requests, run.busiest.counts.requests
    assert run.planned == 3
    assert session["transactive:join_circle"].count == 3
    assert (
        run.session.usage.transactions >= session["transactive:submit_circle"].count >= 3 * (run.rounds - 1)
    )
    assert (slot["/agent/balance"].count, slot["all queries of a slot"].count) == (4, 3)
    assert all(server.used(run.session.usage, "memory_mb") > 0 for server in Server)
    assert "What a town needs" in (tmp_path / "loadtest.html").read_text()
