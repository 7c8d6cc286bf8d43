"""What all commands of `wattloom grid` share: who signs, the market's clock, and refusals in their words."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from datetime import tzinfo
from functools import cached_property
from typing import Annotated, TypeVar

import msgspec
import typer

from chaincode.registry.membership import claimed_organisation
from chaincode.services.records import EventRef
from market.grid import asking
from market.grid.operator import GridError, explain
from market.local_time import time_zone
from market.service.town import GRID_OPERATOR, SETTINGS
from network.client import AsyncClient, Refused
from network.ledger_options import LedgerOptions
from wattloom.toml_form import parse_form

T = TypeVar("T")

ProgrammeName = Annotated[
    str, typer.Argument(metavar="PROGRAMME", help="Name of the programme, such as evening.")
]
Start = Annotated[
    str,
    typer.Argument(
        help="Start of the event in the market's time zone, such as 2026-01-15T18:00, or with an offset."
    ),
]


class _Clock(msgspec.Struct, frozen=True):
    time_zone: str = ""


@dataclass(frozen=True)
class Desk:
    """A member at a ledger, and the clock of its market."""

    ledger: LedgerOptions

    @classmethod
    def of(cls, ledger: LedgerOptions, usual: str = GRID_OPERATOR) -> "Desk":
        """Return a desk at which the usual member signs, if the folder has its key and none is named."""
        is_there = (ledger.town / "keys" / usual).is_dir()
        return cls(replace(ledger, member=usual) if ledger.member is None and is_there else ledger)

    @cached_property
    def organisation(self) -> str:
        """The organisation of the member who signs."""
        return claimed_organisation(self.ledger.identity().certificate)

    @cached_property
    def zone(self) -> tzinfo | None:
        """The market's time zone, if the folder has its settings."""
        file = self.ledger.town / SETTINGS
        name = parse_form(file.read_bytes(), _Clock).time_zone if file.is_file() else ""
        return time_zone(name) if name else None

    def time(self, at_s: int) -> str:
        """Write a time by the market's clock."""
        return asking.time_text(at_s, self.zone)

    def event(self, name: str, start: str) -> EventRef:
        """Return the reference to an event as it was typed; raise `GridError`."""
        start_s = asking.moment_s("START", start, self.zone)
        return asking.checked(EventRef(organisation=self.organisation, programme_id=name, start_s=start_s))

    def run(self, act: Callable[[AsyncClient], Awaitable[T]]) -> T:
        """Return what a coroutine returns; raise `GridError` for the ledger's refusal."""
        try:
            return self.ledger.run(act)
        except Refused as refusal:
            raise GridError(explain(refusal)) from refusal


def print_record(record: msgspec.Struct, sentence: str, *, as_json: bool) -> None:
    """Print a sentence, or the record behind it."""
    typer.echo(msgspec.json.format(msgspec.json.encode(record)).decode() if as_json else sentence)
