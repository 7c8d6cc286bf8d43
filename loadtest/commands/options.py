"""The options that both the runs and the calculator have."""

import math
from typing import Annotated

import typer

from loadtest.generator.traffic import Traffic
from wattloom.terminal import fail

Tolerance = Annotated[
    int, typer.Option(min=0, max=99, help="Tolerance in percent by which a figure may be worse than before.")
]
Views = Annotated[
    float,
    typer.Option(
        min=0, max=1_000, help="Portal pages that a town's home reads in a day, a fifth in one hour."
    ),
]


def traffic_of(homes: int, at_home_percent: float, views_a_day: float) -> Traffic:
    """Return a town's load, and refuse options that are not numbers."""
    if math.isnan(at_home_percent + views_a_day):
        fail("--at-home-percent and --views-a-day must be numbers, such as 10")
    return Traffic(homes=homes, at_home_percent=at_home_percent, views_a_day=views_a_day)
