"""Billing on demand: the treasurer requests bills, and the service shares and bills the pending days."""

from datetime import date, timedelta
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.key import BillingError
from wattloom.messages import Message

ASKED: Final = "bills.asked"
"""The marker file by which a page or command requests bills; the service removes it when it is done."""

ROUNDS: Final = "tariffs/rounds.json"

CORRECTABLE_DAYS: Final = 450
"""Number of days after its billing during which a day can be corrected. It is long enough for a community
that bills once a year.
"""

LEEWAY_DAYS: Final = 2
"""The ledger accepts corrections for this many more days, so that a change on the last day is still billed.
"""


class BillingRound(msgspec.Struct, frozen=True, kw_only=True):
    """The first and the last of the days that were opened for billing on the day `on`."""

    on: date
    first: date
    last: date


class BillingRounds(msgspec.Struct, frozen=True, kw_only=True):
    """All billing rounds, notes on the last request, and the invoiced months that were billed again."""

    rounds: list[BillingRound] = []
    notes: list[str] = []
    messages: list[Message] = []  # the notes with their values apart, for pages
    corrected: list[date] = []

    @property
    def first_free(self) -> date:
        """The day after the last billed day; prices can still change from this day on."""
        return max((each.last + timedelta(days=1) for each in self.rounds), default=date.min)

    def first_correctable(self, today: date) -> date:
        """Return the first day whose bills can still change; deadlines count from each day's round."""
        since = today - timedelta(days=CORRECTABLE_DAYS)
        return min([self.first_free, *(each.first for each in self.rounds if each.on >= since)])

    def corrected_since(self, day: date) -> list[date]:
        """Return the months that may have been billed again on a day or later."""
        first = self.first_correctable(day - timedelta(days=LEEWAY_DAYS)).replace(day=1)
        return [each for each in self.corrected if each >= first]


def read_rounds(folder: Path) -> BillingRounds:
    """Return a market's billing rounds; raise `BillingError` if their file is damaged or lost."""
    try:
        return msgspec.json.decode((folder / ROUNDS).read_bytes(), type=BillingRounds)
    except FileNotFoundError:
        inventory.require(folder / ROUNDS, BillingError)
        return BillingRounds()
    except msgspec.DecodeError as error:
        raise BillingError("%(file)s: is damaged; restore it from a backup", file=folder / ROUNDS) from error


def keep_rounds(folder: Path, rounds: BillingRounds) -> None:
    """Store the billing rounds. Only the service calls this."""
    files.make_folder((folder / ROUNDS).parent)
    inventory.write(folder / ROUNDS, msgspec.json.encode(rounds), mode=files.PRIVATE)


def is_asked(folder: Path) -> bool:
    """Tell whether bills have been asked for, and are not done."""
    return (folder / ASKED).exists()
