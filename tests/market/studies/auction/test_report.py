"""The page and the JSON hold every figure and number of a study."""

import html
import json
import re
from contextlib import nullcontext

import msgspec
import pytest

from market.studies.auction.ledgers import InMemoryLedger
from market.studies.auction.report import as_table, compare_with_paper, write_study
from market.studies.auction.study import MARKET_DESIGNS, StudyPlan, Sweep, paper_claims, run_study
from tests.market.studies.auction.samples import PRICES, PROFILES, SMALL

PNG = b"\x89PNG"


@pytest.fixture(scope="module")
def whole():
    plan = StudyPlan(base=SMALL, users=[4, 6], shares=[0.3, 0.5, 0.7], parts=list(Sweep))
    told = []
    found = run_study(
        plan,
        PROFILES,
        PRICES,
        ledger="memory",
        open_ledger=lambda: nullcontext(InMemoryLedger()),
        report_step=told.append,
    )
    return plan, found, told


@pytest.fixture(scope="module")
def written(whole, tmp_path_factory):
    folder = tmp_path_factory.mktemp("study")
    page = write_study(whole[1], folder)
    return page.read_text("utf-8"), json.loads(page.with_suffix(".json").read_text("utf-8")), folder


@pytest.mark.long
def test_every_figure_of_the_paper_is_on_the_page_in_the_json_and_a_file(written):
    text, numbers, folder = written
    assert set(numbers["figures"]) == {f"figure-{number}" for number in range(3, 11)}
    for key, caption in numbers["figures"].items():
        assert (folder / f"{key}.png").read_bytes().startswith(PNG)
        assert f'id="{key}"' in text
        assert caption in html.unescape(text)
    assert text.count("data:image/png;base64,") == len(numbers["figures"])


def test_the_page_needs_no_other_host(written):
    assert not re.findall(r'(?:src|href)="(?!data:)', written[0])


def test_every_number_that_the_paper_reports_stands_beside_ours(whole, written):
    _, found, _ = whole
    lines = compare_with_paper(found)
    for each, line in zip(paper_claims().reported, lines, strict=False):
        assert line.paper == (each.words or each.percent)
        assert line.ours["here"] == getattr(found.at_share(each.share), each.who).percent
    assert [line["ours"] for line in written[1]["comparison"]] == [line.ours for line in lines]
    assert set(paper_claims().differs) == set(written[1]["differs"])


def test_no_run_is_made_twice_and_each_is_reported(whole):
    plan, found, told = whole
    runs = {line.partition(": day")[0] for line in told}
    assert len(runs) == len(plan.setups()) == len(set(plan.setups()))
    assert found.by_share[1] is found.base
    assert [design.name for design in found.designs] == list(MARKET_DESIGNS)


def test_figures_without_their_runs_are_left_out(whole, tmp_path):
    plan, found, _ = whole
    only_users = msgspec.structs.replace(plan, parts=[Sweep.USERS])
    assert only_users.of_shares() == []
    assert only_users.of_designs() == {}
    page = write_study(msgspec.structs.replace(found, by_share=[], designs=[]), tmp_path)
    kept = json.loads(page.with_suffix(".json").read_text())["figures"]
    assert list(kept) == [f"figure-{number}" for number in range(3, 8)]


def test_the_table_has_a_line_for_every_number_that_is_compared(whole):
    _, found, _ = whole
    assert as_table(found).row_count == len(compare_with_paper(found))
