"""A market that bills on demand: the treasurer asks, and the service shares and bills the days that wait."""

from datetime import date, timedelta
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market.billing.bills.key import BillingError
from market.town.periods import earliest_day

ASKED: Final = "bills.asked"
"""The file by which a page or command asks; the service removes it when it is done."""

ROUNDS: Final = "tariffs/rounds.json"


class BillingRound(msgspec.Struct, frozen=True, kw_only=True):
    """The first and the last of the days that were opened for billing on the day `on`."""

    on: date
    first: date
    last: date


class BillingRounds(msgspec.Struct, frozen=True, kw_only=True):
    """All rounds, and what the last request has left undone."""

    rounds: list[BillingRound] = []
    notes: list[str] = []

    @property
    def first_free(self) -> date:
        """The day from which nothing is billed yet, so that prices can still change."""
        return max((each.last + timedelta(days=1) for each in self.rounds), default=date.min)

    def first_correctable(self, today: date) -> date:
        """Return the first day whose bills can still change: a late day's deadline counts from its round."""
        return min([self.first_free, *(each.first for each in self.rounds if each.on >= earliest_day(today))])


def read_rounds(folder: Path) -> BillingRounds:
    """Return the rounds of the market in a folder; raise `BillingError` if their file is damaged."""
    try:
        return msgspec.json.decode((folder / ROUNDS).read_bytes(), type=BillingRounds)
    except FileNotFoundError:
        return BillingRounds()
    except msgspec.DecodeError as error:
        raise BillingError(f"{folder / ROUNDS}: is damaged: {error}; restore it from a backup") from error


def keep_rounds(folder: Path, rounds: BillingRounds) -> None:
    """Store the rounds; only the service does."""
    files.make_folder((folder / ROUNDS).parent)
    files.replace(folder / ROUNDS, msgspec.json.encode(rounds), mode=files.PRIVATE)


def is_asked(folder: Path) -> bool:
    """Tell whether bills have been asked for, and are not done."""
    return (folder / ASKED).exists()
