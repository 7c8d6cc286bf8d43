"""Follow every answer that the reader offers for the files of unknown publishers."""

import re
import shlex
from dataclasses import replace

import numpy as np
import pytest

from market.data.columns import FlowDirection, Unit
from market.data.curves.recording import Answers
from market.data.tables.table import DataError
from tests.market.data.meter_table.support import TIMES, read, sums

USE = np.random.default_rng(1).integers(20, 90, 24) / 100
SUN = np.array([0] * 8 + [0.3, 0.7, 1.2, 1.6, 1.7, 1.5, 1.1, 0.6] + [0] * 8)
NIGHT = np.array([1.5] * 4 + [0] * 20)


def rows(*columns):
    return [";".join(map(str, cells)) for cells in zip(*np.broadcast_arrays(TIMES, *columns), strict=True)]


FILES = {
    "directions in unknown words": ("Inward;Outward", rows(USE, SUN), USE, SUN),
    "stated twice": ("Import billed;Import raw;Export", rows(USE, USE, SUN), USE, SUN),
    "stated twice in unknown words": ("Alpha kWh;Beta kW", rows(USE, USE), USE, 0),
    "a part beside the whole": ("Consumption;Consumption garage", rows(USE + NIGHT, NIGHT), USE + NIGHT, 0),
    "a column of directions": ("Value;Smer", rows(USE, "odber") + rows(SUN, "dodavka"), USE, SUN),
    "one direction at a time": (
        "Value;Smer",
        rows(np.where(SUN, SUN, USE), np.where(SUN, "dodavka", "odber")),
        USE * (SUN == 0),
        SUN,
    ),
    "a column of zeros": (
        "Type;Profile value;Dial value",
        rows("Anytime", USE, 0) + rows("Hotwater", NIGHT, 0) + rows("Solar", SUN, 0),
        USE + NIGHT,
        SUN,
    ),
    "long numbers": ("Punkt;Toode;Kogus", rows("383000000000000007", "8716867000030", USE), USE, 0),
    "unit rates": ("Consumption;Unit Rate (p)", rows(USE, 28.5), USE, 0),
}


def offered_answers(given, remedy):
    """Yield the answers of a user who takes one of the offered alternatives."""
    for alternative in re.split(r",? or (?=--)", remedy.partition("; add it to")[0]):
        answers = given
        for option, value in re.findall(r"--(read|direction) ('[^']*'|[^\s;]+)", alternative):
            if option == "read":
                answers = replace(answers, meanings=(*answers.meanings, *shlex.split(value)))
            else:
                has_homes = "--home-columns" in alternative
                answers = replace(answers, direction=FlowDirection(value), home_columns=has_homes)
        if answers is not given:
            yield answers


def outcomes(tmp_path, lines, answers, asked=()):
    """Yield the answers and the result at the end of each path through the questions."""
    try:
        yield answers, read(tmp_path, lines, answers)
    except DataError as error:
        question = error.column, error.problem, error.remedy.partition("; add it to")[0]
        assert question not in asked, answers
        for further in offered_answers(answers, error.remedy):
            yield from outcomes(tmp_path, lines, further, (*asked, question))


@pytest.mark.parametrize("kind", FILES)
def test_the_right_answer_is_offered_and_no_answer_adds_use_without_a_warning(tmp_path, kind):
    header, lines, use_kwh, sun_kwh = FILES[kind]
    right_answers = []
    for answers, found in outcomes(tmp_path, [f"Start;{header}", *lines], Answers(unit=Unit.KWH)):
        totals = np.sum([[kwh or 0 for kwh in home] for home in sums(found).values()], axis=0)
        if any("unknown words" not in warning.text for warning in found.findings.warnings):
            continue
        assert totals[0] <= use_kwh.sum() + 0.001, answers
        if len(found.homes) == 1 and np.allclose(totals, [use_kwh.sum(), np.sum(sun_kwh)]):
            right_answers.append(answers)
    assert right_answers


def test_adding_up_is_not_offered_for_the_same_values(tmp_path):
    with pytest.raises(DataError, match="nearly the same values") as question:
        read(tmp_path, ["Start;Import billed kWh;Import raw kWh", *rows(USE, USE)])
    assert "=use" not in question.value.remedy


def test_tariffs_that_take_turns_are_added_to_a_register_that_always_counts(tmp_path):
    lines = [*rows(np.where(SUN, "Peak", "Offpeak"), USE), *rows("Controlled", NIGHT)]
    found = read(tmp_path, ["Start;Type;Import kWh", *lines])
    assert found.homes[0].load.values == pytest.approx(USE + NIGHT)
    assert found.findings.warnings == []
