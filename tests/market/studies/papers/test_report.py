"""Figures show the findings; the page needs no other file, and says what the JSON says."""

import base64
import json
import re
from html.parser import HTMLParser

import numpy as np
import pytest
from msgspec.structs import replace

from market.studies.papers.models import MODELS, load_model
from market.studies.papers.report import PapersReport, draw_figures
from tests.market.studies.papers.samples import findings, run

PNG = b"\x89PNG\r\n\x1a\n"


def drawn(found):
    return dict(draw_figures(found))


def test_a_line_per_home_shows_its_own_series():
    found = findings()
    grid = drawn(found)["figure-2"].axes[1]
    assert [line.get_ydata().tolist() for line in grid.lines] == found.series.grid


def test_the_seller_and_the_buyer_are_shown_by_name_with_their_trades():
    _, seller, buyer = drawn(findings())["figure-4"].axes
    assert seller.get_title() == "(b) ann, seller"
    assert buyer.get_title() == r"(c)  _bob \$, buyer"
    assert [bar.get_height() for bar in buyer.patches] == [0.5, 0.25, 0.0, -0.125]


def test_convergence_shows_every_run_and_where_the_paper_stopped():
    (axes,) = drawn(findings())["figure-3"].axes
    printed, ours, planned, count, threshold = axes.lines
    assert printed.get_ydata().tolist() == [0.75, 0.5, 0.375]
    assert ours.get_ydata()[:2].tolist() == [0.5, 0.04]
    assert ours.get_ydata()[2] > 0  # an exact zero has a place on the axis
    assert planned.get_ydata().tolist() == [8.0, 1.0, 0.125, 1e-4, 1e-7]
    assert set(count.get_xdata()) == {26}
    assert set(threshold.get_ydata()) == {1e-6}


def test_a_threshold_that_the_paper_does_not_state_is_not_drawn():
    (axes,) = drawn(findings("der-2021"))["figure-3"].axes
    assert len(axes.lines) == 4


def test_without_rounds_off_the_ledger_none_are_drawn():
    (axes,) = drawn(findings(second_order=run()))["figure-3"].axes
    assert len(axes.lines) == 4


def test_costs_are_annotated_with_what_each_home_saves():
    (axes,) = drawn(findings())["figure-6"].axes
    assert [text.get_text() for text in axes.texts] == ["-10 %", "-10 %"]
    assert axes.get_title() == "total -9.4 %"


def test_hours_follow_the_length_of_a_slot():
    grid = drawn(replace(findings(), slot_s=900))["figure-2"].axes[1]
    assert np.diff(grid.lines[0].get_xdata()).tolist() == [0.25] * 3


BRIEF = "vpp-2021"
"""The paper with the fewest figures: drawing takes its time."""

INLINE = "data:image/png;base64,"


class Page(HTMLParser):
    """Tags, links, pictures, and the numbers as they are marked: (exact value, text shown)."""

    def __init__(self, text):
        super().__init__()
        self.tags, self.links, self.pictures, self.numbers, self.texts = [], [], [], [], []
        self._value = None
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        given = dict(attrs)
        self.tags.append(tag)
        self.links += [given[name] for name in ("href", "src") if name in given and tag != "img"]
        if tag == "img":
            self.pictures.append(given["src"])
        if tag == "data":
            self._value = float(given["value"])

    def handle_data(self, data):
        self.texts.append(data)
        if self._value is not None:
            self.numbers.append((self._value, data))
            self._value = None


def numbers_of(tree):
    """Return every number in a JSON document."""
    if isinstance(tree, dict):
        return {number for value in tree.values() for number in numbers_of(value)}
    if isinstance(tree, list):
        return {number for value in tree for number in numbers_of(value)}
    return {float(tree)} if isinstance(tree, int | float) else set()


@pytest.fixture(scope="module")
def written(tmp_path_factory):
    folder = tmp_path_factory.mktemp("out")
    page = PapersReport(findings(model) for model in MODELS).write(folder)
    return Page(page.read_text("utf-8")), json.loads(page.with_suffix(".json").read_text("utf-8")), folder


@pytest.fixture
def page_of(tmp_path):
    """Return the page of one finding."""
    return lambda found: PapersReport([found]).write(tmp_path).read_text("utf-8")


def test_every_number_of_the_page_is_a_number_of_the_json(written):
    page, document, _ = written
    known = numbers_of(document)
    assert len(page.numbers) > 150
    assert [number for number, _ in page.numbers if number not in known] == []


def test_a_number_is_shown_as_the_rounding_of_what_it_is(written):
    page, *_ = written
    for value, text in page.numbers:
        digits = len(text.partition(".")[2]) if re.fullmatch(r"-?\d+\.\d+", text) else 0
        assert float(text) == pytest.approx(value, rel=1e-3, abs=0.51 * 10**-digits)


def test_no_number_stands_in_a_table_unmarked(page_of):
    cells = re.findall(r"<td[^>]*>([^<]*)</td>", page_of(findings(BRIEF)))
    assert len(cells) > 10
    assert [cell for cell in cells if re.fullmatch(r"-?\d+(\.\d+)?", cell.strip())] == []


def test_every_figure_of_every_paper_is_in_the_page_and_beside_it(written):
    page, document, folder = written
    files = [
        name
        for paper in document["papers"].values()
        for community in paper["communities"]
        for name in community["figures"].values()
    ]
    assert len(files) == 5 + 1 + 4
    inside = {base64.b64decode(source.removeprefix(INLINE)) for source in page.pictures}
    assert {(folder / name).read_bytes() for name in files} == inside
    assert all(picture.startswith(PNG) for picture in inside)


def test_the_page_needs_no_other_file_and_no_network(written):
    page, *_ = written
    assert page.links == []
    assert all(source.startswith(INLINE) for source in page.pictures)
    assert not {"script", "link", "iframe"} & set(page.tags)


def test_a_generated_community_is_called_synthetic_and_a_measured_one_not(page_of):
    assert "This community is synthetic" in page_of(findings(BRIEF))
    assert "This community is synthetic" not in page_of(findings(BRIEF, synthetic=False))


def test_names_are_shown_as_they_are_and_never_run(page_of):
    assert "<script" not in page_of(findings(BRIEF, name="<script>alert(1)</script>"))


def test_communities_of_one_paper_stand_under_it_in_the_order_they_were_measured():
    document = PapersReport([findings(BRIEF, name="one"), findings(BRIEF, name="two")]).numbers
    (paper,) = document["papers"].values()
    assert [community["name"] for community in paper["communities"]] == ["one", "two"]


def test_every_paper_says_why_our_numbers_are_others(written):
    page, document, _ = written
    for paper in document["papers"].values():
        assert paper["differs"]
        assert all(reason in page.texts for reason in paper["differs"])


def test_every_repaired_formula_is_shown_with_its_reason(written):
    page, *_ = written
    for model in MODELS:
        repairs = load_model(model).repairs
        assert repairs
        assert all({repair.formula, repair.repaired, repair.reason} <= set(page.texts) for repair in repairs)
