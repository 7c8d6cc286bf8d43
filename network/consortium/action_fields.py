"""The fields of a proposal in ordinary units: how people type them, and how they are shown."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime, tzinfo
from decimal import Decimal
from enum import StrEnum
from typing import Any, Final

from chaincode.api.records import MAX_INT
from chaincode.governance.records import Admission
from network.consortium.errors import FieldRefused
from wattloom import DAY_S
from wattloom.messages import Message, Text, figure


class Kind(StrEnum):
    """What a field holds."""

    MEMBER = "member"
    VALIDATOR = "validator"
    NAME = "name"
    NODES = "nodes"
    MONEY = "money"
    PRICE = "price"
    DURATION = "duration"
    SIZE = "size"
    COUNT = "count"
    TIME = "time"
    ADMISSION = "admission"
    CONTRACTS = "contracts"
    FINGERPRINT = "fingerprint"
    FILE = "file"


HINTS: Final = {
    Kind.MEMBER: Message("a member's name, such as hill"),
    Kind.VALIDATOR: Message("a validator's name, such as hill-1"),
    Kind.NAME: Message("a name in lower-case letters, digits and hyphens"),
    Kind.NODES: Message("names or IDs of nodes, separated by commas"),
    Kind.MONEY: Message("an amount in the ledger's currency, such as 2000000"),
    Kind.PRICE: Message("cents per kWh, such as 6"),
    Kind.DURATION: Message("a duration, such as 90 min, 12 h or 7 d"),
    Kind.SIZE: Message("a size, such as 256 KiB or 4 MiB"),
    Kind.COUNT: Message("a whole number"),
    Kind.TIME: Message("a day and time, such as 2027-03-01 02:00"),
    Kind.ADMISSION: Message("listed or open"),
    Kind.CONTRACTS: Message("names with versions, such as board:2, separated by commas"),
    Kind.FINGERPRINT: Message("32 digits, as the newcomer has told you by telephone"),
    Kind.FILE: Message("a file"),
}

UNITS: Final[Mapping[Kind, Mapping[str, int]]] = {
    Kind.MONEY: {"": 10**9},
    Kind.PRICE: {"": 10**4, "ct": 10**4},
    Kind.DURATION: {"d": DAY_S, "h": 3_600, "min": 60, "s": 1, "m": 60, "days": DAY_S, "minutes": 60},
    Kind.SIZE: {"MiB": 1 << 20, "KiB": 1 << 10, "B": 1},
    Kind.COUNT: {"": 1},
}
"""The units that a number may have, in the ledger's unit. The first one that fits is used to show it."""

SUFFIXES: Final = {"_nano": Kind.MONEY, "_nano_per_wh": Kind.PRICE, "_s": Kind.DURATION, "_bytes": Kind.SIZE}

PATTERNS: Final = dict.fromkeys((Kind.MEMBER, Kind.VALIDATOR, Kind.NAME), r"[a-z0-9-]{1,64}") | {
    Kind.ADMISSION: "|".join(Admission),
    Kind.NODES: r"[a-z0-9, -]+",
    Kind.CONTRACTS: r"([a-z][a-z0-9_]*:[0-9]{1,6}(?:[, ]+|\Z))+",
}


@dataclass(frozen=True, slots=True)
class Field:
    """A field of an action. The limits of a number are in the ledger's unit."""

    name: str
    label: Message
    kind: Kind
    is_required: bool = True
    least: int = 0
    most: int = MAX_INT

    @property
    def hint(self) -> Message:
        """What people must type."""
        return HINTS[self.kind]

    def parse(self, typed: str, zone: tzinfo | None = None) -> Any:  # noqa: ANN401 - by the kind
        """Return the ledger's value of a typed text; raise `FieldRefused`. No `zone` means the local."""
        try:
            if self.kind in UNITS:
                return self._within_limits(_parse_number(typed, self.kind))
            if self.kind is Kind.TIME:
                moment = datetime.fromisoformat(typed)
                return int(moment.replace(tzinfo=moment.tzinfo or zone).timestamp())
        except (ValueError, OverflowError):
            if (
                self.kind in UNITS
                and self.kind is not Kind.COUNT
                and re.search(r"[0-9](,[0-9]|[.' ][0-9]{3})", typed)
            ):
                problem = Message("write the number without thousands separators, and with a decimal point")
                raise self.refusal(problem) from None
            raise self.refusal(Message("write %(hint)s", hint=self.hint)) from None
        if not re.fullmatch(PATTERNS.get(self.kind, ".*"), typed):
            raise self.refusal(Message("write %(hint)s", hint=self.hint))
        return typed

    def refusal(self, problem: Text | Exception) -> FieldRefused:
        """Return the error for this field."""
        return FieldRefused(self.name, self.label, problem)

    def _within_limits(self, value: int) -> int:
        if self.least <= value <= self.most:
            return value
        least = show_value(self.kind, self.least)
        most = show_value(self.kind, self.most)
        raise self.refusal(Message("must be between %(least)s and %(most)s", least=least, most=most))


def _parse_number(typed: str, kind: Kind) -> int:
    """Return a number in the ledger's unit; raise `ValueError` unless that is exact."""
    # Only a price may have three decimals, because 2.000 is two thousand in German.
    decimals = 4 if kind is Kind.PRICE else 2
    found = re.fullmatch(rf"([0-9]{{1,12}}(?:\.[0-9]{{1,{decimals}}})?) *([A-Za-z]*)", typed)
    if found is None or found[2] not in UNITS[kind]:
        raise ValueError(typed)
    value = Decimal(found[1]) * UNITS[kind][found[2]]
    if value != int(value):
        raise ValueError(typed)
    return int(value)


def split_unit(ledger_name: str) -> tuple[str, Kind]:
    """Return the field's name and kind for a number of the ledger: `market.hold_s` is the duration `hold`."""
    name = ledger_name.rpartition(".")[2]
    for suffix, kind in SUFFIXES.items():
        if name.endswith(suffix):
            return name.removesuffix(suffix), kind
    return name, Kind.COUNT


def show_value(kind: Kind, value: int) -> Text:
    """Return a number of the ledger in an ordinary unit, without rounding it."""
    if kind in (Kind.DURATION, Kind.SIZE):
        unit, size = next((unit, size) for unit, size in UNITS[kind].items() if value % size == 0)
        return f"{value // size} {unit}" if value else "0"
    scaled = (Decimal(value) / UNITS[kind][""]).normalize()
    if kind is Kind.PRICE:
        return Message("%(price)s cents per kWh", price=figure(scaled, ",f"))
    is_in_cents = kind is Kind.MONEY and scaled == round(scaled, 2)
    return figure(scaled, ",.2f" if is_in_cents else ",f")
