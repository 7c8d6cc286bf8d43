"""Day-ahead prices as the JSON of aWATTar (`/v1/marketdata`) and of Energy-Charts (`/price`, `/v2/price`)."""

import re
from datetime import datetime
from decimal import Decimal
from pathlib import Path
from typing import Annotated, Final

import msgspec

from market.meter_files.tables.table import DataError, NoReadings
from market.tariffs.series import PriceRow, PriceSeries, Wanted, series_of, to_nano, unit_in
from wattloom.messages import Message, message_of

_FIRST_S: Final = 631_152_000
_LAST_S: Final = 4_133_980_800
"""The end of the accepted years, 1990 to 2100; mixing up seconds and milliseconds falls outside them."""

_Seconds = Annotated[int, msgspec.Meta(ge=_FIRST_S, le=_LAST_S)]
_Milliseconds = Annotated[int, msgspec.Meta(ge=1_000 * _FIRST_S, le=1_000 * _LAST_S, multiple_of=1_000)]

_REMEDY: Final = Message("give the answer of aWATTar's /v1/marketdata or of Energy-Charts' /price")


class _Interval(msgspec.Struct):
    start_timestamp: _Milliseconds
    end_timestamp: _Milliseconds
    marketprice: Decimal | None
    unit: str


class _Awattar(msgspec.Struct):
    data: list[_Interval]

    def rows(self, currency: str) -> list[PriceRow]:
        units = {name: unit_in(name, currency) for name in {each.unit for each in self.data}}
        return [
            PriceRow(
                None,
                each.start_timestamp // 1_000,
                (each.end_timestamp - each.start_timestamp) // 1_000 or -1,
                None if each.marketprice is None else to_nano(each.marketprice, units[each.unit]),
            )
            for each in self.data
        ]


class _EnergyCharts(msgspec.Struct):
    unix_seconds: list[_Seconds]
    price: list[Decimal | None]
    unit: str

    def rows(self, currency: str) -> list[PriceRow]:
        if len(self.unix_seconds) != len(self.price):
            raise ValueError(
                Message(
                    "has %(times)s times and %(prices)s prices",
                    times=len(self.unix_seconds),
                    prices=len(self.price),
                )
            )
        unit = unit_in(self.unit, currency)
        return [
            PriceRow(None, at_s, None, None if price is None else to_nano(price, unit))
            for at_s, price in zip(self.unix_seconds, self.price, strict=True)
        ]


class _Values(msgspec.Struct):
    day_ahead_price: Decimal | None


class _Point(msgspec.Struct):
    timestamp: Annotated[datetime, msgspec.Meta(tz=True)]
    values: _Values


class _EnergyChartsV2(msgspec.Struct):
    data: list[_Point]
    unit: str

    def rows(self, currency: str) -> list[PriceRow]:
        times_s = [int(each.timestamp.timestamp()) for each in self.data]
        if not all(_FIRST_S <= each <= _LAST_S for each in times_s):
            raise ValueError(Message("has a time outside the years 1990 to 2100"))
        return _EnergyCharts(times_s, [each.values.day_ahead_price for each in self.data], self.unit).rows(
            currency
        )


def _json_fault(error: Exception) -> Message:
    """Say what is wrong with a document, and name the field if msgspec's error has its path."""
    if field := re.search(r"`(\$.*)`$", str(error)):
        return Message("cannot be read (%(field)s has an invalid value)", field=field[1])
    if isinstance(error, msgspec.ValidationError):
        return Message("cannot be read (it lacks a field of the prices)")
    return Message("cannot be read (it is not valid JSON)")


def read_json(file: Path, text: str, wanted: Wanted) -> PriceSeries:
    """Return the prices of an answer; `null` leaves a gap.

    Raises
    ------
    NoReadings : it is JSON of another kind
    DataError : names the faulty field
    """
    if not any(f'"{each}"' in text for each in ("unix_seconds", "day_ahead_price", "marketprice", "object")):
        raise NoReadings(file=file, problem=Message("is JSON without prices of a known kind"), remedy=_REMEDY)
    try:
        if '"unix_seconds"' in text:
            rows = msgspec.json.decode(text, type=_EnergyCharts).rows(wanted.currency)
        elif '"day_ahead_price"' in text:
            rows = msgspec.json.decode(text, type=_EnergyChartsV2).rows(wanted.currency)
        else:
            rows = msgspec.json.decode(text, type=_Awattar).rows(wanted.currency)
    except (msgspec.DecodeError, RecursionError) as error:
        raise DataError(file=file, problem=_json_fault(error), remedy=_REMEDY) from error
    except ValueError as error:
        raise DataError(file=file, problem=message_of(error), remedy=_REMEDY) from error
    return series_of(file, rows, wanted.zone)
