"""Shared parts of the `wattloom grid` commands: the signing member, the market's clock, and errors."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass, replace
from datetime import tzinfo
from functools import cached_property
from typing import Annotated, TypeVar

import msgspec
import typer

from chaincode.registry.membership import claimed_organisation
from chaincode.services.records import EventRef
from market.grid import parsing
from market.grid.operator import GridError
from market.grid.refusals import explain
from market.local_time import time_zone
from market.storage.folder import GRID_OPERATOR, SETTINGS
from network.client import AsyncClient, NotAnswered, Refused
from network.ledger_options import LedgerOptions
from wattloom.terminal import fail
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
class GridLedgerAccess:
    """A member's access to a ledger, with the clock of its market."""

    ledger: LedgerOptions

    @classmethod
    def of(cls, ledger: LedgerOptions, usual: str = GRID_OPERATOR) -> "GridLedgerAccess":
        """Return a desk that signs as `usual`, if the options name no member and the folder has that key."""
        if not ledger.town.is_dir() and ledger.ledger_ca is None:
            raise GridError(
                f"--town {ledger.town}: there is no such folder; name the market's, or the one that "
                "wattloom grid enrol --to has made"
            )
        is_there = (ledger.town / "keys" / usual).is_dir()
        return cls(replace(ledger, member=usual) if ledger.member is None and is_there else ledger)

    @cached_property
    def organisation(self) -> str:
        """The organisation of the member who signs."""
        return claimed_organisation(self.ledger.identity().certificate)

    @cached_property
    def zone(self) -> tzinfo | None:
        """The market's time zone, if the folder has its settings."""
        return time_zone(self._clock.time_zone) if self._clock.time_zone else None

    @cached_property
    def _clock(self) -> _Clock:
        file = self.ledger.town / SETTINGS
        return parse_form(file.read_bytes(), _Clock) if file.is_file() else _Clock()

    def time(self, at_s: int) -> str:
        """Write a time by the market's clock."""
        return parsing.time_text(at_s, self.zone)

    def event(self, name: str, start: str) -> EventRef:
        """Return the reference to an event as it was typed. May raise `GridError`."""
        start_s = parsing.moment_s("START", start, self.zone)
        return parsing.checked(EventRef(organisation=self.organisation, programme_id=name, start_s=start_s))

    def run(self, act: Callable[[AsyncClient], Awaitable[T]]) -> T:
        """Run a coroutine; raise `GridError` if the ledger refuses."""
        try:
            return self.ledger.run(act)
        except Refused as refusal:
            raise GridError(explain(refusal)) from refusal
        except NotAnswered as error:
            fail(
                f"the ledger does not answer; check that the market runs, or name its address with --ledger "
                f"({error})",
                exit_code=1,
            )


def print_record(record: msgspec.Struct, sentence: str, *, as_json: bool) -> None:
    """Print a sentence, or the record behind it."""
    typer.echo(msgspec.json.format(msgspec.json.encode(record)).decode() if as_json else sentence)
