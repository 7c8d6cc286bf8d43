"""What the commands that work on a market's folder share: their arguments, and how they open the market."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer
from typer.models import OptionInfo

from market.storage.folder import Town
from market.storage.records import Records
from wattloom.terminal import fail

Folder = Annotated[Path, typer.Argument(help="Folder of the market, such as town.")]
HomeName = Annotated[str, typer.Argument(help="Name of the home on the ledger, such as home0001.")]
HomeNames = Annotated[
    list[str] | None, typer.Argument(help="Names of homes, such as home0001. Default: all.")
]
PortalUrl = Annotated[
    str,
    typer.Option(
        help="Public URL of the portal, such as https://energy.example.org. Default: the URL at which "
        "it was last served."
    ),
]


def day_option(text: str, *flags: str) -> OptionInfo:
    """Return an option that takes a day; `text` is its help."""
    option: OptionInfo = typer.Option(*flags, formats=["%Y-%m-%d"], metavar="YYYY-MM-DD", help=text)
    return option


def month_option(text: str, *flags: str) -> OptionInfo:
    """Return an option that takes a month; `text` is its help."""
    option: OptionInfo = typer.Option(*flags, formats=["%Y-%m"], metavar="YYYY-MM", help=text)
    return option


@contextmanager
def open_market(folder: Path) -> Iterator[tuple[Town, Records]]:
    """Open a market's folder and its records."""
    town = Town(folder)
    with town.records() as records:
        yield town, records


def require_homes(town: Town, records: Records, names: Sequence[str]) -> None:
    """End the command if one of the names is not a home of the market."""
    unknown = sorted(set(names) - records.households_of(names).keys())
    if unknown:
        fail(f"{unknown[0]}: is not a home of this market; see `wattloom market homes {town.path}`")
