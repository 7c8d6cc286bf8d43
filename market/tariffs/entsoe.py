"""Day-ahead prices as ENTSO-E's Transparency Platform publishes them.

Publication_MarketDocument (type A44) ── TimeSeries ── Period ── Point (position from 1, price.amount)

Format: IEC 62325-451-3. With curve type A01 each position has its point; with A03 a price holds until the
next point, or the end of the period. A request without an answer gets an Acknowledgement_MarketDocument.
"""

import re
from collections.abc import Iterator
from datetime import datetime
from decimal import Decimal, InvalidOperation
from pathlib import Path
from typing import Final
from xml.etree.ElementTree import Element

from market.meter_files.tables.table import DataError
from market.meter_files.xml_documents import XmlRefused, parse_xml
from market.tariffs.series import COUPLED, MAX_PRICES, PER_MWH, PriceSeries, put, to_nano
from market.tariffs.spot import QUARTER_S
from wattloom import DAY_S
from wattloom.messages import Message, message_of

DAY_AHEAD: Final = "A01"
"""The type of contract; intraday auctions (A07) come in the same document."""

RESOLUTIONS_S: Final = {"PT15M": 900, "PT30M": 1_800, "PT60M": 3_600, "PT1H": 3_600}
UNITS: Final = {"MWH": PER_MWH, "KWH": 1_000 * PER_MWH}

_REMEDY: Final = Message("download the day-ahead prices (document type A44) of one bidding zone")


def read_entsoe(file: Path, text: str, *, currency: str, sequence: int = COUPLED) -> PriceSeries:
    """Return the day-ahead prices of a document; where a time has several resolutions, the finest.

    Raises
    ------
    DataError : it is no such document, has several bidding zones or another currency, or says why it is empty
    """
    try:
        root = parse_xml(text)
        if root.tag == "Acknowledgement_MarketDocument":
            answer = _text(root, "Reason/text", "")[:80]
            problem = Message("has only the answer %(answer)s", answer=repr(answer))
            remedy = Message("if the prices are out, check zone and token")
            raise DataError(file=file, problem=problem, remedy=remedy)
        return _read_document(root, currency, sequence)
    except XmlRefused as error:
        raise DataError(file=file, line=error.line, problem=error.problem, remedy=_REMEDY) from error
    except ValueError as error:
        raise DataError(file=file, problem=message_of(error), remedy=_REMEDY) from error


def _read_document(root: Element, currency: str, sequence: int) -> PriceSeries:
    if root.tag != "Publication_MarketDocument" or _text(root, "type") != "A44":
        raise ValueError(Message("is not a Publication_MarketDocument of type A44"))
    wanted = [
        each
        for each in root.iterfind("TimeSeries")
        if _text(each, "contract_MarketAgreement.type", DAY_AHEAD) == DAY_AHEAD
        and _text(each, "classificationSequence_AttributeInstanceComponent.position", "1") == str(sequence)
    ]
    if len(zones := {_text(each, "in_Domain.mRID", "") for each in wanted}) > 1:
        raise ValueError(Message("has the prices of %(count)s bidding zones", count=len(zones)))
    by_step: dict[int, PriceSeries] = {step_s: {} for step_s in (3_600, 1_800, 900)}
    quarters = 0
    for time_series in wanted:
        for step_s, start_s, end_s, price in _blocks(time_series, currency):
            if (quarters := quarters + (end_s - start_s) // QUARTER_S) > MAX_PRICES:
                raise ValueError(Message("has more than ten years of prices"))
            put(by_step[step_s], start_s, end_s, price)
    return {at_s: price for series in by_step.values() for at_s, price in series.items()}


def _blocks(series: Element, currency: str) -> Iterator[tuple[int, int, int, int]]:
    """Yield resolution, start, end and price of each point of a time series."""
    money = _text(series, "currency_Unit.name")
    unit = _text(series, "price_Measure_Unit.name")
    curve = _text(series, "curveType", "A01")
    if money != currency or unit not in UNITS:
        raise ValueError(
            Message(
                "has prices in %(money)s per %(unit)s, and the tariff needs %(currency)s per MWH",
                money=money[:9],
                unit=unit[:9],
                currency=currency,
            )
        )
    if curve not in ("A01", "A03"):
        raise ValueError(Message("has the curve type %(curve)s, not A01 or A03", curve=curve[:9]))
    for period in series.iterfind("Period"):
        start_s, end_s = (_time_s(_text(period, f"timeInterval/{name}")) for name in ("start", "end"))
        step_s = RESOLUTIONS_S.get(resolution := _text(period, "resolution"))
        if step_s is None:
            raise ValueError(
                Message(
                    "has the resolution %(resolution)s, not PT15M, PT30M or PT60M", resolution=resolution[:9]
                )
            )
        if start_s % QUARTER_S or (end_s - start_s) % step_s or not 0 < end_s - start_s <= 366 * DAY_S:
            raise ValueError(
                Message(
                    "has a period that is not a whole number of %(resolution)s, up to a year",
                    resolution=resolution,
                )
            )
        points = _points(period, UNITS[unit], (end_s - start_s) // step_s)
        begins_s = [start_s + (position - 1) * step_s for position in points]
        for at_s, next_s, price in zip(begins_s, [*begins_s[1:], end_s], points.values(), strict=False):
            yield step_s, at_s, next_s if curve == "A03" else at_s + step_s, price


def _points(period: Element, unit: int, positions: int) -> dict[int, int]:
    """Return a period's prices by their position, in order."""
    found: dict[int, int] = {}
    for point in period.iterfind("Point"):
        place = _text(point, "position")
        amount = _text(point, "price.amount")
        position = int(place) if re.fullmatch("[0-9]{1,6}", place) else 0
        if not 1 <= position <= positions or position in found:
            raise ValueError(
                Message(
                    "has the position %(place)s twice, or outside 1 to %(positions)s",
                    place=repr(place[:9]),
                    positions=positions,
                )
            )
        try:
            found[position] = to_nano(Decimal(amount), unit)
        except InvalidOperation as error:
            raise ValueError(
                Message(
                    "has the price %(amount)s at position %(position)s",
                    amount=repr(amount[:20]),
                    position=position,
                )
            ) from error
    return dict(sorted(found.items()))


def _time_s(text: str) -> int:
    if not re.fullmatch(r"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}(:00)?Z", text):
        raise ValueError(
            Message("has the time %(text)s, not one such as 2026-05-31T22:00Z", text=repr(text[:30]))
        )
    return int(datetime.fromisoformat(text).timestamp())


def _text(parent: Element, path: str, default: str | None = None) -> str:
    """Return the text of a child; raise `ValueError` if it is missing and has no default."""
    found = parent.findtext(path, default)
    if found is None:
        raise ValueError(Message("lacks %(path)s in a %(parent)s", path=path, parent=parent.tag))
    return found.strip()
