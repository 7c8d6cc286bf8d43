"""Helpers of all studies: progress reports, and tables of the papers' numbers beside ours."""

from collections.abc import Callable, Iterable
from importlib.resources import files
from typing import TypeVar

import msgspec
from rich.table import Table

from market.pages import number_table

Claims = TypeVar("Claims")


def load_claims(package: str, kind: type[Claims]) -> Claims:
    """Return the `claims.yaml` of a package."""
    return msgspec.yaml.decode((files(package) / "claims.yaml").read_bytes(), type=kind)


class ComparedLine(msgspec.Struct, frozen=True, kw_only=True):
    """One number of a paper beside ours.

    Attributes
    ----------
    paper : words where the paper gives no number; None where it reports nothing
    ours : by run; None where the run never came there, or the line is not about it
    """

    what: str
    unit: str = ""
    paper: float | str | None = None
    ours: dict[str, float | None]


def compared_table(title: str, lines: Iterable[ComparedLine]) -> Table:
    """Return the lines as a table for the terminal; all are about the same runs."""
    lines = list(lines)
    rows = (
        (
            f"{line.what}, {line.unit}" if line.unit else line.what,
            *map(_cell, (line.paper, *line.ours.values())),
        )
        for line in lines
    )
    return number_table(title, ("", "the paper", *lines[0].ours), rows)


def _cell(value: float | str | None) -> str | None:
    return f"{value:.4g}" if isinstance(value, int | float) else value


ReportStep = Callable[[str], None]
"""A callback with each step of a study, in words."""
