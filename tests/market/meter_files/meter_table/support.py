"""Helpers that several test files share."""

import re
import shlex
from dataclasses import replace

import numpy as np

from market.meter_files.columns import FlowDirection
from market.meter_files.curves.recording import Answers
from market.meter_files.meter_file import read_meter_file
from market.meter_files.tables.table import DataError
from tests.market.meter_files.samples import write

TIMES = [f"2025-06-16T{hour:02d}:00+02:00" for hour in range(24)]
USE, VIENNA = Answers(direction=FlowDirection.USE), Answers(time_zone="Europe/Vienna")


def table(head, *rows):
    """Return a day of hours; each of the rows stands at every time, so a cell of 0,25 makes 6 kWh."""
    return [*head.splitlines(), *(f"{time};{row}" for row in rows for time in TIMES)]


def read(tmp_path, lines, answers=Answers()):  # noqa: B008 - frozen
    return read_meter_file(write(tmp_path / "ann.csv", lines), answers)


def sums(found):
    return {
        home.home_id: tuple(each and round(float(np.nansum(each.values)), 3) for each in (home.load, home.pv))
        for home in found.homes
    }


def offered_answers(given, remedy):
    """Yield the answers of a user who takes one of the offered alternatives."""
    for alternative in re.split(r",? or (?=--)", remedy.partition("; add it to")[0]):
        answers = given
        for option, value in re.findall(r"--(read|direction) ('[^']*'|[^\s;]+)", alternative):
            if option == "read":
                answers = replace(answers, meanings=(*answers.meanings, *shlex.split(value)))
            else:
                answers = replace(answers, direction=FlowDirection(value))
        if "--home-columns" in alternative:
            answers = replace(answers, home_columns=True)
        if answers is not given:
            yield answers


def outcomes(tmp_path, lines, answers, asked=()):
    """Yield the answers and the result at the end of each path through the questions; none may return."""
    try:
        yield answers, read(tmp_path, lines, answers)
    except DataError as error:
        question = error.column, str(error.problem), str(error.remedy).partition("; add it to")[0]
        assert question not in asked, answers
        for further in offered_answers(answers, str(error.remedy)):
            yield from outcomes(tmp_path, lines, further, (*asked, question))
