"""Curves as paths of SVG, drawn by the server: they need no script, and take colours from the stylesheet.

A chart is `WIDTH` wide and `HEIGHT` high, whatever it shows; the browser stretches it.
"""

from collections.abc import Sequence
from functools import lru_cache
from typing import Final, NamedTuple

WIDTH: Final = 960
HEIGHT: Final = 240


def top_of(*rows: Sequence[int], least: int = 1) -> int:
    """Return a round upper bound of the values: 1 to 6, 8 or 10 times a power of ten."""
    highest = max([least, *(max(row) for row in rows if row)])
    unit = int("1" + "0" * (len(str(highest)) - 1))
    return next(factor * unit for factor in (1, 2, 3, 4, 5, 6, 8, 10) if factor * unit >= highest)


def bottom_of(*rows: Sequence[int]) -> int:
    """Return zero, or a round number below all negative values."""
    lowest = min([0, *(min(row) for row in rows if row)])
    return -top_of([-lowest]) if lowest else 0


class Bars(NamedTuple):
    """Paths of bars above and below a line of zero, and the values at the chart's edges."""

    above: str
    below: str
    zero: str
    top: int
    bottom: int


def bars(row: Sequence[int], *, least: int = 1) -> Bars:
    """Return the SVG paths of a bar chart of the values; an axis above zero reaches at least `least`."""
    bottom = bottom_of(row)
    top = top_of(row, least=least) if max(row) > 0 or not bottom else 0
    zero, width = _y(-bottom, top - bottom), WIDTH / len(row)
    paths = {True: "", False: ""}
    for place, value in enumerate(row):
        if value:
            end = _y(value - bottom, top - bottom)
            paths[value > 0] += f"M{(place + 0.15) * width:.1f},{zero} V{end} h{0.7 * width:.1f} V{zero} Z"
    return Bars(paths[True], paths[False], f"M0,{zero} H{WIDTH}", top, bottom)


def steps(
    row: Sequence[int], *, slots: int, top: int, bottom: int = 0, first: int = 0, without: Sequence[int] = ()
) -> str:
    """Return the SVG path of a step curve; `first` is the first value's slot, `without` are gaps."""
    points = []
    for place, value in enumerate(row, start=first):
        if place not in without:
            y = _y(value - bottom, top - bottom)
            pen = "M" if place == first or place - 1 in without else "L"
            points.append(f"{pen}{_x(place, slots)},{y} {_x(place + 1, slots)},{y}")
    return " ".join(points)


def below(path: str) -> str:
    """Return the path of the area under a line."""
    return f"{path} V{HEIGHT} H{path[1 : path.index(',')]} Z" if path else ""


def line(row: Sequence[int], *, slots: int, top: int, first: int = 0, without: Sequence[int] = ()) -> str:
    """Return the path that joins the values at the end of each slot."""
    known = ((place, value) for place, value in enumerate(row, start=first) if place not in without)
    points = [f"{_x(place + 1, slots)},{_y(value, top)}" for place, value in known]
    return f"M{' L'.join(points)}" if points else ""


def place_of(slot: int, slots: int) -> str:
    """Return the horizontal position at which a slot begins."""
    return _x(slot, slots)


@lru_cache(1_000)
def _x(place: int, slots: int) -> str:
    return f"{WIDTH * place / slots:.1f}".removesuffix(".0")


@lru_cache(50_000)
def _y(value: int, top: int) -> str:
    return f"{HEIGHT * (1 - max(0, min(value, top)) / top):.1f}".removesuffix(".0")
