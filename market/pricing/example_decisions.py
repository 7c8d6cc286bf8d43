"""What a person has decided about each month that was invoiced at prices like the example's."""

from datetime import date
from pathlib import Path
from typing import Final

import msgspec

from identity import files
from market import inventory
from market.billing.bills.key import BillingError

DECISIONS: Final = "tariffs/example.json"


class ExampleDecision(msgspec.Struct, frozen=True, kw_only=True):
    """Whether a month's invoices are corrected by the market's first own prices, or stay as they are."""

    corrects: bool
    entered_on: date


def read_example_decisions(folder: Path) -> dict[date, ExampleDecision]:
    """Return the decisions by the first day of their month; raise `BillingError` if they are damaged."""
    file = folder / DECISIONS
    try:
        return msgspec.json.decode(file.read_bytes(), type=dict[date, ExampleDecision])
    except FileNotFoundError:
        inventory.require(file, BillingError)
        return {}
    except msgspec.DecodeError as error:
        raise BillingError("%(file)s: is damaged; restore it from a backup", file=file) from error


def add_example_decision(folder: Path, month: date, decision: ExampleDecision) -> None:
    """Store a decision. The caller holds the invoices' lock."""
    content = msgspec.json.encode(read_example_decisions(folder) | {month: decision})
    files.make_folder((folder / DECISIONS).parent)
    inventory.write(folder / DECISIONS, content, mode=files.PUBLIC)
