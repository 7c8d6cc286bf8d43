import json
import re
from collections import defaultdict
from dataclasses import replace
from html.parser import HTMLParser

import numpy as np
import pytest
from rich.console import Console

from market.studies.day import report as report
from market.studies.day.plots import day_figures
from market.studies.day.report import as_json, as_table, comfort_of, price_reasons, write_page
from market.studies.day.result import PlanningDay, check_day
from tests.market.studies.day.samples import day_result, home_day

SCRIPT = "<script>alert('x')</script>"
AWKWARD = (SCRIPT, "--><b>", "$x^{$", "a$b", "_hidden", "R&D", "Zoë")

LINKS = {"href", "src", "srcset", "xlink:href", "action", "data", "poster", "background", "formaction"}
NAMESPACES = re.compile(r"""(xmlns(:\w+)?|xmlns)=["'][^"']*["']""")


class Page(HTMLParser):
    """What a browser would make of a page: its tags, links, and texts."""

    def __init__(self, text):
        super().__init__()
        self.tags, self.links, self.texts = [], [], []
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        self.tags.append(tag)
        self.links += [value for name, value in attrs if name in LINKS]

    def handle_data(self, data):
        self.texts.append(data)


def render(day, folder):
    write_page(replace(day, checks=check_day(day)), folder / "report.html")
    return (folder / "report.html").read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def usual(tmp_path_factory):
    """Return the page of the usual day."""
    return render(day_result(), tmp_path_factory.mktemp("usual"))


@pytest.fixture
def text_of(tmp_path, monkeypatch):
    """Return a day's page without its plots, which take their time."""
    monkeypatch.setattr(report, "day_figures", lambda *_: defaultdict(str))
    return lambda day: render(day, tmp_path)


def named(names):
    homes = tuple(home_day(name) for name in names)
    return day_result(homes=homes, community=names[0], description=names[0])


def test_the_page_needs_no_other_file_and_no_network(usual):
    text = usual
    assert all(link.startswith("#") for link in Page(text).links)
    assert not {"script", "link", "iframe", "img", "object", "embed"} & set(Page(text).tags)
    without_namespaces = NAMESPACES.sub("", text)
    styles = "".join(re.findall(r"<style[^>]*>(.*?)</style>", without_namespaces, re.DOTALL))
    assert "@import" not in styles
    assert not re.search(r"url\((?!['\"]?#)", without_namespaces)
    metadata = re.sub(r"<metadata>.*?</metadata>", "", without_namespaces, flags=re.DOTALL)
    assert not re.search(r"https?://|//\w+\.\w+/", metadata)


def test_the_page_has_all_its_tables_and_plots(usual):
    day, found = day_result(), Page(usual)
    assert found.tags.count("table") == 2
    assert found.tags.count("svg") == 4
    for heading in ("One home", "All homes", "The price of a kilowatt-hour", "What each home paid", "Checks"):
        assert heading in found.texts
    for check in check_day(day):
        assert check.name in found.texts
    for fact in ("ann", "5.00", "4.50", "7.20", day.ledger.state_root):
        assert fact in found.texts
    assert "Two homes traded on Monday and paid 10 % less" in found.texts


def test_names_are_shown_as_they_are_and_never_run(tmp_path):
    text = render(named(AWKWARD), tmp_path)
    assert "<script" not in text
    assert "<b>" not in text
    assert set(AWKWARD) <= set(Page(text).texts)


def test_a_check_that_fails_stands_out(usual, text_of):
    assert 'class="bad"' not in usual
    assert 'class="bad">FAILS' in text_of(day_result(before_rounding=9.0))


def test_only_a_synthetic_community_is_called_synthetic(usual, text_of):
    assert 'class="synthetic"' in usual
    assert 'class="synthetic"' not in text_of(day_result(synthetic=False))


def test_a_day_that_costs_nothing_has_a_page(tmp_path):
    free = home_day(alone=0.0, utility=0.0, bill_nano=0)
    assert "paid 0.00 $ instead of paying 0.00 $" in render(day_result(homes=(free,)), tmp_path)


def test_a_residual_of_exactly_zero_can_be_drawn():
    day = day_result()
    zero = replace(day.residuals[-1], primal=0.0, dual=0.0)
    assert day_figures(replace(day, residuals=(day.residuals[0], zero)), day.homes[0])[
        "convergence"
    ].startswith("<svg")


def test_comfort_is_shown_in_degrees_and_apart_from_money():
    assert comfort_of(day_result()) == (
        "Rooms were 0.5 °C from the temperature that their people prefer, on average; without trading 0.5 °C."
    )


def test_a_price_below_the_grids_and_one_like_it_are_explained_with_their_hours():
    less, same = price_reasons(day_result())
    assert less.startswith(
        "From 0 to 1 h a neighbour's kWh cost less than the grid's, because homes had more"
    )
    assert same.startswith("From 1 to 2 h it cost as much as the grid's, because")


def test_a_price_above_the_grids_is_explained_by_the_charge_on_peaks():
    (reason,) = price_reasons(day_result(price=np.array([0.4, 0.4])))
    assert reason.startswith("From 0 to 2 h it cost more than the grid's, and was worth it")


NAMED_BY_THE_SPECIFICATION = {
    "homes",
    "iterations",
    "cost_alone",
    "cost_with_trading",
    "central_optimum",
    "bills",
    "blocks",
    "transactions",
    "seconds",
}


def rows(day):
    console = Console(width=120)
    with console.capture() as capture:
        console.print(as_table(day))
    lines = capture.get().splitlines()
    return [[cell.strip() for cell in line.strip("│┃").split("│")] for line in lines if "│" in line]


def test_the_table_tells_what_each_home_pays_alone_and_with_trading():
    assert rows(day_result()) == [
        ["ann", "5.00", "4.50", "0.50", "10.0"],
        ["bob", "3.00", "2.70", "0.30", "10.0"],
        ["all", "8.00", "7.20", "0.80", "10.0"],
    ]


def test_a_name_with_brackets_is_shown_as_it_is():
    (first, *_) = rows(day_result(homes=(home_day("[/bold] [red]x"),)))
    assert first[0] == "[/bold] [red]x"


def test_the_json_has_every_key_that_is_promised_and_survives_a_round_trip():
    day = day_result()
    told = json.loads(json.dumps(as_json(day)))
    assert told.keys() >= NAMED_BY_THE_SPECIFICATION
    assert (told["homes"], told["iterations"], told["blocks"], told["transactions"]) == (2, 2, 12, 34)
    assert (told["cost_alone"], told["central_optimum"], told["seconds"]) == (8.0, 7.2, 1.5)
    assert told["cost_with_trading"] == pytest.approx(7.2)


def test_a_plan_made_off_the_ledger_is_shown_with_what_it_took():
    planning = PlanningDay(homes=10, rounds=17, exchanges=33, seconds=0.5)
    assert as_json(day_result())["planning"] is None
    assert as_json(day_result(planning=planning))["planning"]["rounds"] == 17


def test_bills_are_shown_in_dollars_and_exactly():
    told = as_json(day_result(homes=(home_day(bill_nano=2**53 + 1), home_day("bob", bill_nano=-(2**53) - 1))))
    assert told["bills"]["ann"] == pytest.approx((2**53 + 1) / 1e9)
    assert sum(map(int, told["bills_nano"].values())) == 0
    assert int(told["bills_nano"]["ann"]) == 2**53 + 1


def test_the_json_tells_which_checks_hold():
    day = day_result(before_rounding=9.0)
    told = as_json(day_result(before_rounding=9.0, checks=check_day(day)))["checks"]
    assert told["optimal before rounding"] is False
    assert told["bills balance"] is True
