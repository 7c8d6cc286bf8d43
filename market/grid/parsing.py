"""Parse a grid operator's input in commands and forms (times, prices, power) into the ledger's units."""

from datetime import UTC, datetime, tzinfo
from decimal import Decimal, InvalidOperation
from typing import Final, TypeVar

import msgspec

from chaincode.api import Record
from market.grid.operator import GridError
from market.units import NANO, WH_PER_KWH
from wattloom.messages import Text

R = TypeVar("R", bound=Record)

YEARS: Final = range(2000, 2200)


class Unfit(GridError):
    """A request breaks the limits of its record; the text names the record's field, for the terminal."""


def moment_s(field: Text, text: str, zone: tzinfo | None) -> int:
    """Read a time such as 2026-01-15T18:00, by the market's clock unless it has an offset.

    Raises
    ------
    GridError : the time is invalid, or needs an offset: no zone is known, or clocks change in that hour
    """
    try:
        found = datetime.fromisoformat(text.strip())
    except ValueError:
        found = None
    if found is None or found.year not in YEARS or ":" not in text:
        raise GridError(
            "%(field)s: %(text)s is no time; write it as 2026-01-15T18:00", field=field, text=repr(text)
        )
    if found.tzinfo is not None:
        return int(found.timestamp())
    example = f"{found:%Y-%m-%dT%H:%M}+01:00"
    if zone is None:
        raise GridError(
            "%(field)s: the market's time zone is not known here; add the offset, as in %(example)s",
            field=field,
            example=example,
        )
    first, second = (found.replace(tzinfo=zone, fold=fold).timestamp() for fold in (0, 1))
    if first != second:
        raise GridError(
            "%(field)s: clocks change at %(text)s; add the offset, as in %(example)s",
            field=field,
            text=text,
            example=example,
        )
    return int(first)


def time_text(at_s: int, zone: tzinfo | None) -> str:
    """Format Unix seconds as ISO 8601 with a UTC offset, which `moment_s` can parse."""
    return datetime.fromtimestamp(at_s, zone or UTC).isoformat(timespec="minutes")


def scaled(field: Text, text: str, factor: int, *, most: int) -> int:
    """Return a decimal number times a factor, exactly; raise `GridError` unless it is from 0 to `most`."""
    try:
        number = Decimal(text.strip())
    except InvalidOperation:
        number = Decimal("NaN")
    if not number.is_finite() or not 0 <= number <= most:
        raise GridError(
            "%(field)s: %(text)s is no number from 0 to %(most)s; write it as 2.5",
            field=field,
            text=repr(text),
            most=most,
        )
    if number * factor != int(number * factor):
        raise GridError("%(field)s: %(text)s has too many decimals; round it", field=field, text=text)
    return int(number * factor)


def price_nano_per_wh(field: Text, per_kwh: str) -> int:
    """Parse a price per kWh, such as 0.50, into nano per Wh. May raise `GridError`."""
    return scaled(field, per_kwh, NANO // WH_PER_KWH, most=100)


def power_w(field: Text, kw: str) -> int:
    """Parse a power in kW, such as 2.5, into W. May raise `GridError`."""
    return scaled(field, kw, WH_PER_KWH, most=10**6)


def checked(record: R) -> R:
    """Validate a record against the ledger's bounds and return it; raise `GridError`, naming the field."""
    try:
        return msgspec.convert(msgspec.to_builtins(record), type(record))
    except msgspec.ValidationError as error:
        problem, _, field = str(error).partition(" - at `$.")
        is_name = field.startswith(("programme_id", "group", "homes[", "reference", "party_id"))
        wanted = "write lower-case letters, digits and hyphens" if is_name else problem.lower()
        raise Unfit(f"{field.rstrip('`')}: {wanted}") from error
