"""The record of whose prices counted when a day was opened, and the reasons for which others stay outside."""

from collections.abc import Sequence
from datetime import date, timedelta
from enum import StrEnum
from typing import Final

from msgspec.structs import replace

from market.tariffs.times import Validity
from wattloom.messages import Message

DAY: Final = timedelta(days=1)


class Outside(StrEnum):
    """Why a home takes no part in sharing and trading."""

    CHOICE = "choice"
    TARIFF = "tariff"
    UNKNOWN = "unknown-tariff"
    SPOT = "spot"
    FEED_IN = "feed-in"
    CHEAPER = "cheaper"
    OWN_FEED_IN = "own-feed-in"
    ENDS_SHARING = "ends-sharing"

    @property
    def message(self) -> Message:
        """The reason as a clause that can follow "because"."""
        return _REASONS[self]


_REASONS: Final = {
    Outside.CHOICE: Message("its column shares says no"),
    Outside.TARIFF: Message("the tariff says shares: false"),
    Outside.UNKNOWN: Message("the tariff file lacks its tariff"),
    Outside.SPOT: Message("the tariff follows spot prices, and the main tariff does not"),
    Outside.FEED_IN: Message("the tariff's feed-in price is above the middle of the main tariff's spread"),
    Outside.CHEAPER: Message("the tariff is cheaper than the main one, so batteries could resell its energy"),
    Outside.OWN_FEED_IN: Message("its own feed-in price is above the middle of the main tariff's spread"),
    Outside.ENDS_SHARING: Message("its own feed-in price would end sharing for everybody"),
}


class Admission(Validity, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """Whose prices count on some days. The names of tariffs are case-folded.

    Fields
    ------
    outside : the named tariffs whose prices keep their homes outside, each with the reason
    unused : the named tariffs that no home inside had. A home that gets one afterwards takes part
    own_feed_in_nano_per_wh : the highest own feed-in price of the homes inside
    """

    is_peer_to_peer: bool = False
    outside: dict[str, Outside] = {}  # noqa: RUF012 - msgspec copies it
    unused: frozenset[str] = frozenset()
    own_feed_in_nano_per_wh: int | None = None

    def leaves_out(self, name: str) -> bool:
        """Tell whether the prices of a named tariff do not count for the ledger's."""
        return name.casefold() in self.outside or name.casefold() in self.unused


def with_day(admissions: Sequence[Admission], new: Admission, day: date) -> list[Admission]:
    """Return the admissions in order, with a new one for one day. Equal neighbours become one."""
    parts = [replace(new, valid_from=day, valid_until=day)]
    for each in admissions:
        if each.first < day.toordinal():
            parts.append(replace(each, valid_until=min(each.valid_until or day, day - DAY)))
        if each.end > day.toordinal() + 1:
            parts.append(replace(each, valid_from=max(each.valid_from or day, day + DAY)))
    merged = list[Admission]()
    for each in sorted(parts, key=lambda part: part.first):
        if merged and merged[-1].end == each.first and merged[-1].undated() == each.undated():
            merged[-1] = replace(merged[-1], valid_until=each.valid_until)
        else:
            merged.append(each)
    return merged
