"""Pages and figures: one file that needs no other, beside its numbers and pictures."""

import json

import pytest
from jinja2 import UndefinedError
from rich.console import Console

from market.pages import (
    MAX_NAMED_HOMES,
    bars_by_home,
    draw_figure,
    headline,
    number_table,
    saved_percent,
    write_page,
)


@pytest.fixture
def template(tmp_path):
    path = tmp_path / "page.html"
    path.write_text(
        '{% extends "page.html" %}{% block body %}{{ numbers.one }} {{ pictures["a.png"] }}{% endblock %}'
    )
    path = path.rename(tmp_path / "study.html")
    (tmp_path / "out").mkdir()
    return path


def test_a_page_its_numbers_and_its_pictures_are_written_beside_each_other(template, tmp_path):
    page = write_page(tmp_path / "out", template, numbers={"one": "<1>"}, pictures={"a.png": b"picture"})
    assert page == tmp_path / "out" / "study.html"
    assert "&lt;1&gt; cGljdHVyZQ==" in page.read_text()
    assert json.loads(page.with_suffix(".json").read_text()) == {"one": "<1>"}
    assert (tmp_path / "out" / "a.png").read_bytes() == b"picture"


def test_a_value_that_the_template_needs_and_nobody_gave_is_an_error(template, tmp_path):
    with pytest.raises(UndefinedError):
        write_page(tmp_path / "out", template, numbers={}, pictures={"a.png": b""})


@pytest.mark.parametrize(("homes", "named"), [(3, 3), (MAX_NAMED_HOMES + 1, 0)])
def test_bars_of_many_homes_carry_no_names(homes, named):
    names, costs = [f"_h{number}" for number in range(homes)], {"alone": [2.0] * homes, "ADMM": [1.0] * homes}
    (axes,) = draw_figure(costs, lambda axes, costs: bars_by_home(axes, names, costs, label="paid")).axes
    assert len(axes.patches) == 2 * homes
    assert [label.get_text() for label in axes.get_xticklabels()] == [f" _h{n}" for n in range(named)]


def test_names_are_shown_as_they_are_and_a_missing_number_as_a_dash():
    console = Console(width=60)
    with console.capture() as capture:
        console.print(number_table("[bold]", ("home", "[red] $"), [("[/b]ann", None)], [("all", "7")]))
    printed = capture.get()
    assert all(name in printed for name in ("[bold]", "[red] $", "[/b]ann"))
    assert [line.split("│")[2].strip() for line in printed.splitlines() if "│" in line] == ["-", "7"]


@pytest.mark.parametrize(
    ("alone", "trading", "percent"),
    [(5.0, 4.0, "20.0"), (-2.0, -3.0, "50.0"), (2.0, 3.0, "-50.0"), (0.0, -1.0, "-")],
)
def test_what_is_saved_is_a_part_of_what_is_paid_alone_whatever_its_sign(alone, trading, percent):
    assert saved_percent(alone, trading) == percent


@pytest.mark.parametrize(
    ("alone", "trading", "meant"),
    [
        (50.0, 46.0, "paid 8 % less"),
        (50.0, 49.8, "paid 0.4 % less"),
        (50.0, 51.0, "paid 2 % more"),
        (50.0, 50.0, "paid as much as without each other"),
        (1.0, -2.0, "earned 2.00 $ instead of paying 1.00 $"),
        (-1.0, -2.0, "earned 2.00 $ instead of earning 1.00 $"),
    ],
)
def test_a_day_is_shown_in_a_sentence_that_a_family_understands(alone, trading, meant):
    monday_s = 1_352_034_000  # midnight in Sydney, still Sunday in UTC
    assert headline(10, monday_s, alone, trading) == f"Ten homes traded on Monday and {meant}"
