"""The meter section of an invoice: meter IDs, their periods of use, and the energy metered."""

from collections.abc import Callable, Iterable
from datetime import date, datetime, tzinfo

from msgspec import UNSET, UnsetType

from chaincode.api import Record
from market.local_time import local_time
from market.tariffs.invoice_lines import Delivered

MetersOf = Callable[[str, int, int], Iterable[tuple[str, bool, int, int]]]
"""Gives a home's meters between two times: ID, whether it is a feed-in meter, start and end, Unix seconds."""


class MeterUse(Record, frozen=True, kw_only=True):
    """A meter ID and its period of use in local time; `end` is exclusive."""

    meter: str
    feed_in: bool
    start: datetime
    end: datetime


class Metered(Record, frozen=True, kw_only=True):
    """A home's meters during an invoice's period, and its total energy drawn and fed in.

    `netted_wh` is set if the meters counted that much more in each direction, which netting has cancelled.
    """

    meters: tuple[MeterUse, ...]
    drawn_wh: int
    fed_in_wh: int
    netted_wh: int | UnsetType = UNSET


class MeterShare(Record, frozen=True, kw_only=True):
    """A common or further meter in one month: all that it has counted, and the member's part of that."""

    month: date
    home: str
    label: str
    whole: Metered
    drawn_wh: int
    fed_in_wh: int


def metered_of(home: str, delivered: Delivered, zone: tzinfo, meters_of: MetersOf | None) -> Metered:
    """Return a home's meters and metered energy; without `meters_of`, the IDs are unknown."""
    starts_s = delivered.starts_s
    found: Iterable[tuple[str, bool, int, int]] = ()
    if meters_of is not None and starts_s.size:
        found = meters_of(home, int(starts_s[0]), int(starts_s[-1]) + delivered.slot_s)
    return Metered(
        meters=tuple(
            MeterUse(meter=meter, feed_in=feed_in, start=_clock(start_s, zone), end=_clock(end_s, zone))
            for meter, feed_in, start_s, end_s in found
        ),
        drawn_wh=int(delivered.import_wh.sum()),
        fed_in_wh=int(delivered.export_wh.sum()),
        netted_wh=delivered.netted_wh or UNSET,
    )


def _clock(at_s: int, zone: tzinfo) -> datetime:
    """Return a local time with a fixed offset, as it is after it has been stored."""
    return datetime.fromisoformat(local_time(at_s, zone).isoformat())
