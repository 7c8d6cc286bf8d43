"""Results for people: tables for the terminal, figures, and HTML pages that need no other file."""

import base64
import io
import json
from collections.abc import Callable, Iterable, Mapping, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import Any, TypeVar

import numpy as np
import numpy.typing as npt
from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup
from matplotlib.axes import Axes
from matplotlib.container import BarContainer
from matplotlib.figure import Figure
from rich.table import Table
from rich.text import Text

from identity.files import write_private
from wattloom import DAY_S

Subject = TypeVar("Subject")
Floats = npt.NDArray[np.float64]

INK, ALONE, TRADING, SUN = "#1f2933", "#9aa5b1", "#0b7285", "#e8a317"
SCENARIO_COLOURS = (ALONE, TRADING, SUN)

PANEL_INCHES = (7.2, 3.6)
SMALL_PANEL_INCHES = (4.6, 2.9)
"""The size of a chart panel whose labels appear about as large as the page's text on a phone."""
MAX_NAMED_HOMES = 20
"""More homes than that are drawn without their names, which would lie over each other."""


def draw_figure(
    subject: Subject,
    *panels: Callable[[Axes, Subject], None],
    columns: int = 1,
    panel_inches: tuple[float, float] = PANEL_INCHES,
) -> Figure:
    """Return a figure with a panel for each function, which is given the panel's axes and the subject."""
    rows = -(-len(panels) // columns)
    size = (panel_inches[0] * columns, panel_inches[1] * rows)
    figure = Figure(figsize=size, layout="constrained")
    for axes, panel in zip(figure.subplots(rows, columns, squeeze=False).flat, panels, strict=True):
        axes.spines[["top", "right"]].set_visible(False)
        axes.grid(axis="y", color="#e4e7eb", linewidth=0.8)
        axes.set_axisbelow(True)
        panel(axes, subject)
    return figure


def text_label(name: str) -> str:
    """Return a name that matplotlib shows as it is: `$` would begin a formula, and `_` hide a label."""
    text = name.replace("$", r"\$")
    return f" {text}" if text.startswith("_") else text


def slot_middles(slots: int, slot_s: int) -> Floats:
    """Return the midpoint of each slot (T,), in hours since the start of the first."""
    return (np.arange(slots) + 0.5) * slot_s / 3600


def hour_axis(axes: Axes, hours: int) -> None:
    """Mark every fourth hour of a day, or the midnights of several days."""
    axes.set_xticks(range(0, hours + 1, 24 if hours > 25 else 4))
    axes.set_xlabel("hour")


def grid_power(axes: Axes, slot_s: int, energy_kwh: Mapping[str, npt.ArrayLike]) -> None:
    """Plot the homes' total grid import in kW for each scenario, from its kWh per slot (T,)."""
    for (name, row), colour in zip(energy_kwh.items(), SCENARIO_COLOURS, strict=False):
        power_kw = np.asarray(row) * 3600 / slot_s
        axes.step(slot_middles(power_kw.size, slot_s), power_kw, where="mid", color=colour, label=name)
    hour_axis(axes, power_kw.size * slot_s // 3600)
    axes.set(ylabel="all homes from the grid, kW", ylim=(0, None))
    axes.legend(frameon=False)


def bars_by_home(
    axes: Axes, homes: Sequence[str], dollars: Mapping[str, Sequence[float]], *, label: str
) -> dict[str, BarContainer]:
    """Draw a bar chart of each home's amount in $ per scenario; return the bars by scenario."""
    width = 0.8 / len(dollars)
    bars = {}
    for number, ((name, row), colour) in enumerate(zip(dollars.items(), SCENARIO_COLOURS, strict=False)):
        at = np.arange(len(homes)) + (number - (len(dollars) - 1) / 2) * width
        bars[name] = axes.bar(at, row, width, color=colour, label=name)
    names = [text_label(home) for home in homes] if len(homes) <= MAX_NAMED_HOMES else []
    axes.set_xticks(range(len(names)), names, rotation=30, ha="right", fontsize=8)
    axes.axhline(0, color=INK, linewidth=0.8)
    axes.set_ylabel(rf"{label}, \$")
    axes.legend(frameon=False, fontsize=8, ncols=len(dollars), loc="lower right", bbox_to_anchor=(1.0, 1.0))
    return bars


def as_svg(figure: Figure) -> Markup:
    """Return a figure as an element of a page."""
    out = io.StringIO()
    figure.savefig(out, format="svg", metadata={"Date": None, "Creator": "Wattloom"})
    svg = out.getvalue()
    return Markup(svg[svg.index("<svg") :])  # noqa: S704 - drawn by us


def as_png(figure: Figure) -> bytes:
    """Return a figure as the bytes of a file."""
    out = io.BytesIO()
    figure.savefig(out, format="png", dpi=110, metadata={"Software": "Wattloom"})
    return out.getvalue()


SHARED_TEMPLATES = Path(__file__).with_name("templates")


def render_page(template: Path, **values: Any) -> str:  # noqa: ANN401 - what the template asks for
    """Render a template, which may extend and import the templates in `SHARED_TEMPLATES`."""
    pages = Environment(
        loader=FileSystemLoader([template.parent, SHARED_TEMPLATES]),
        autoescape=True,
        trim_blocks=True,
        lstrip_blocks=True,
        undefined=StrictUndefined,
    )
    return pages.get_template(template.name).render(**values)


def write_page(
    folder: Path, template: Path, *, numbers: Mapping[str, Any], pictures: Mapping[str, bytes]
) -> Path:
    """Write a page with its numbers as JSON and its pictures beside it; return the page's path.

    Parameters
    ----------
    template : gives the files their name; it sees `numbers`, and the pictures in base64 as `pictures`
    pictures : PNG by file name
    """
    inline = {name: base64.b64encode(picture).decode("ascii") for name, picture in pictures.items()}
    page = folder / template.name
    write_private(page, render_page(template, numbers=numbers, pictures=inline).encode())
    write_private(page.with_suffix(".json"), f"{json.dumps(numbers, indent=1)}\n".encode())
    for name, picture in pictures.items():
        write_private(page.with_name(name), picture)
    return page


Row = Sequence[str | Text | None]
"""A name, then numbers as they are shown; None is a dash."""


def number_table(
    title: str, columns: Sequence[str], rows: Iterable[Row], totals: Iterable[Row] = ()
) -> Table:
    """Return a table with names in the first column, numbers in the others, and totals below a line."""
    table = Table(title=Text(title))
    for column in columns:
        table.add_column(Text(column), justify="right" if table.columns else "left")
    for row in rows:
        table.add_row(*map(_cell, row))
    table.add_section()
    for row in totals:
        table.add_row(*map(_cell, row))
    return table


def _cell(value: str | Text | None) -> Text:
    return value if isinstance(value, Text) else Text("-" if value is None else value)


def payment_table(
    title: str, scenario: str, homes: Iterable[tuple[str, float, float]], total: tuple[float, float]
) -> Table:
    """Return a table of what each home pays alone and in a scenario, in $, with a row of totals."""
    columns = ("home", "pays alone $", f"{scenario} $", "less $", "less %")
    rows = ((name, *_money_cells(alone, trading)) for name, alone, trading in homes)
    return number_table(title, columns, rows, [("all", *_money_cells(*total))])


def _money_cells(alone: float, trading: float) -> tuple[str, str, str, str]:
    less = round(alone - trading, 2) + 0.0  # never -0.00
    return f"{alone:.2f}", f"{trading:.2f}", f"{less:.2f}", saved_percent(alone, trading)


KNOWN = (
    "Every home planned as if it had known the day's sun, weather and needs the evening before. Real plans "
    "rest on forecasts, so they save less."
)
"""A note on what the plans of a simulated day knew in advance."""

NUMBERS = ("no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten")


def headline(homes: int, slot_start_s: int, alone: float, trading: float) -> str:
    """Return a sentence on a community's day, from what it paid alone and with trading, $."""
    count = NUMBERS[homes] if homes < len(NUMBERS) else str(homes)
    midday = datetime.fromtimestamp(slot_start_s + DAY_S // 2, tz=UTC)  # the same date in almost all zones
    who = f"{count.capitalize()} homes traded on {midday:%A}"
    if min(alone, trading) < 0.005:
        verbs = ("earned" if trading < 0 else "paid", "earning" if alone < 0 else "paying")
        return f"{who} and {verbs[0]} {abs(trading):.2f} $ instead of {verbs[1]} {abs(alone):.2f} $"
    less = 100 * (alone - trading) / alone
    if abs(less) < 0.05:
        return f"{who} and paid as much as without each other"
    return f"{who} and paid {abs(less):.{0 if abs(less) >= 1 else 1}f} % {'less' if less > 0 else 'more'}"


def saved_percent(alone: float, trading: float) -> str:
    """Format the saving as a percentage of the payment without trading; a dash if that payment is zero."""
    return f"{round(100 * (alone - trading) / abs(alone), 1) + 0.0:.1f}" if abs(alone) > 1e-9 else "-"
