"""`make reproduce` compares our results with the headline figures of all five papers."""

import json
import re
from functools import cache
from unittest.mock import create_autospec

import pytest
from msgspec.structs import replace
from typer.testing import CliRunner

from benchmarks.papers import headlines, measuring
from benchmarks.papers.__main__ import app
from benchmarks.papers.headlines import Headline, headlines_by_paper
from benchmarks.papers.measuring import Results
from benchmarks.papers.report import table_row
from loadtest.generator.arrivals import LoadError
from loadtest.report.records import Setup
from market.studies.auction.commands import auction
from market.studies.papers import commands
from network.engine_binary import EngineMissing
from tests.docs.pages import ROOT
from tests.loadtest.results import run
from tests.market.studies.auction.samples import outcome
from tests.market.studies.papers.samples import findings, planned_run

TRADES = [
    {"way": "baseline", "trades": 100, "paid_ms": 200, "per_minute": 9, "txs": 9, "chain_bytes": 9},
    {"way": "baseline", "trades": 1_000, "paid_ms": 200, "per_minute": 3_000, "txs": 3, "chain_bytes": 800},
    {"way": "SPB", "trades": 1_000, "paid_ms": 100, "per_minute": 1_500, "txs": 1, "chain_bytes": 2_400},
    {"way": "SPB, purses and receipts", "trades": 1_030, "per_minute": 1, "txs": 0.2, "chain_bytes": 800},
]


def headline(better, **ours):
    return Headline(what="rate", published=10, better=better, ours=ours, why_not="It is slow.")


@pytest.mark.parametrize(
    ("figure", "cells"),
    [
        (headline("higher", a=10, b=1234.5), ["10 (a), 1,234 (b)", "yes", ""]),
        (headline("higher", a=9.94, b=11), ["9.9 (a), 11 (b)", "partly", "It is slow."]),
        (headline("lower", a=10, b=-3), ["10 (a), -3 (b)", "yes", ""]),
        (headline("lower", a=11), ["11 (a)", "no", "It is slow."]),
        (headline("lower", a=None), ["not reached (a)", "no", "It is slow."]),
        (headline("lower"), ["", "not measured", ""]),
    ],
)
def test_a_figure_is_met_only_if_every_result_is_at_least_as_good(figure, cells):
    assert table_row(figure) == ["rate", "10", *cells]


def test_private_trades_count_their_preparation_in_fees_and_bytes_but_not_in_time():
    figures = headlines_by_paper(Results(trades={"solo": TRADES}))[headlines.TRADES]
    assert [figure.ours["solo"] for figure in figures] == pytest.approx([50, 200, 40, 400, 3_200])
    assert [figure.verdict for figure in figures] == ["yes", "no", "no", "no", "yes"]


def test_second_order_rounds_count_until_the_residual_stays_within_each_papers_tolerance():
    session = planned_run()
    session = replace(session, planned=replace(session.planned, imbalance_kwh=[8, 0, 1, 1e-4, 1e-7, 1e-9]))
    sessions = [replace(findings(model), second_order=session) for model in ("hvac-2020", "der-2021")]
    by_paper = headlines_by_paper(Results(sessions=sessions))
    assert list(by_paper[headlines.HVAC][1].ours.values()) == [5]
    assert list(by_paper[headlines.DEVICES][1].ours.values()) == [4]


def test_each_cost_of_the_auction_comes_from_the_run_with_the_papers_share():
    half = outcome(share=0.5)
    figures = headlines_by_paper(Results(auction=[outcome(share=0.1), half]))[headlines.AUCTION]
    assert {figure.published: figure.ours[""] for figure in figures if figure.ours} == {
        60.2: half.consumers.percent,
        19.6: half.generators.percent,
        43.1: half.everybody.percent,
    }


def test_stores_that_shrink_during_a_measurement_do_not_meet_the_papers_disk_use():
    usual = run()
    shrunk = replace(usual, lone=replace(usual.lone, usage=replace(usual.lone.usage, disk_bytes=-2_000_000)))
    figures = headlines_by_paper(Results(transfers=[shrunk]))[headlines.VALIDATORS]
    [disk_use] = [figure for figure in figures if "holds one transfer" in figure.what]
    assert disk_use.verdict == "not measured"


def test_the_manual_has_a_measured_result_beside_every_headline_figure():
    manual = (ROOT / "docs/research/papers.md").read_text()
    for figures in headlines_by_paper(Results()).values():
        for figure in figures:
            beginning = "| {} | {} | ".format(*table_row(figure))
            assert re.search(re.escape(beginning) + r"-?\d[^|]* \| (yes|partly|no) \|", manual), beginning


# The tests share one folder, so that the studies' many plots are drawn only once.
SESSIONS = cache(commands.reproduce)


def small_auction(**options):
    if not options["out_folder"].exists():
        auction(**options | {"users": "4"})


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("reproduction")


@pytest.fixture
def reproduce(folder, monkeypatch):
    """Run the command with a small auction study, and with prepared results in place of the slow parts."""

    def experiment(configuration, community, **_):
        return findings(configuration.name, name=community.name)

    def trades(_, validators):
        return [row | {"other_cores": 0.0 if validators == 1 else 1.5} for row in TRADES]

    def transfers(setup, *_, **__):
        return replace(run(), setup=Setup(scenario="transfers", validators=setup.validators, users=9))

    monkeypatch.setattr(commands, "run_experiment", experiment)
    monkeypatch.setattr(measuring, "reproduce", SESSIONS)
    monkeypatch.setattr(measuring, "auction", small_auction)
    monkeypatch.setattr(measuring, "find_engine", lambda: None)
    monkeypatch.setattr(measuring, "measure_compaction", lambda _: {"compacted_bytes_per_block": 4_000})
    for name, effect in (("compare_trades", trades), ("run_scenario", transfers)):
        monkeypatch.setattr(measuring, name, create_autospec(getattr(measuring, name), side_effect=effect))

    def invoke(exit_code):
        result = CliRunner().invoke(app, ["--quick", "--out", str(folder)], catch_exceptions=False)
        assert result.exit_code == exit_code, result.output
        return json.loads((folder / "index.json").read_text()), (folder / "index.html").read_text()

    return invoke


def unmeasured_papers(numbers):
    return {
        name
        for name, paper in numbers["papers"].items()
        if any(figure["verdict"] == "not measured" for figure in paper["headlines"])
    }


def test_one_report_has_figures_and_plots_of_all_papers_and_its_links_lead_to_files(reproduce, folder):
    numbers, page = reproduce(exit_code=0)
    assert len(numbers["papers"]) == 5
    assert unmeasured_papers(numbers) == set()
    assert all(paper["plots"] for paper in numbers["papers"].values())
    assert list(numbers["trades"]) == ["solo", "4 validators"]
    assert "During the trades (4 validators), other work took up to 1.5 cores." in page
    assert "During the trades (solo)" not in page
    links = set(re.findall(r'href="([^"#]+)"', page))
    assert len(links) == 3
    assert all((folder / link).is_file() for link in links)


def test_without_the_engine_the_report_says_that_validators_are_left_out(reproduce, monkeypatch):
    def find_engine():
        raise EngineMissing("cometbft is not installed")

    monkeypatch.setattr(measuring, "find_engine", find_engine)
    numbers, page = reproduce(exit_code=0)
    assert unmeasured_papers(numbers) == {headlines.VALIDATORS}
    assert list(numbers["trades"]) == ["solo"]
    assert "are left out, because cometbft is not installed" in page
    measuring.run_scenario.assert_not_called()


def test_a_measurement_that_breaks_off_fails_the_command_and_the_report_keeps_the_others(reproduce):
    measuring.run_scenario.side_effect = LoadError("a validator has ended")
    numbers, page = reproduce(exit_code=1)
    assert unmeasured_papers(numbers) == {headlines.VALIDATORS}
    assert "transfers on 5 validators: the run broke off: a validator has ended" in page
