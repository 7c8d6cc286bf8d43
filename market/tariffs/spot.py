"""The `spot` section of a tariff: the source of its prices, and the rule for missing ones."""

from datetime import date, timedelta, tzinfo
from decimal import Decimal
from enum import StrEnum
from ipaddress import ip_address
from typing import Annotated, Final, Protocol
from urllib.parse import urlsplit

import msgspec
import numpy as np
from msgspec import UNSET, Meta, UnsetType

from market.local_time import Ints, day_start_s
from market.tariffs.bidding_zones import NAMES, bidding_zone_in
from market.tariffs.charges import CENT_PER_KWH, HIGHEST_CENTS, whole_units
from market.tariffs.times import Calendar
from wattloom.form import WrongField
from wattloom.messages import Message

QUARTER_S: Final = 900

LATEST_WAIT: Final = "22:00"
"""Latest allowed `wait_until`: the session needs time before the day begins."""

PLACEHOLDERS: Final = ("{start}", "{end}", "{start_ms}", "{end_ms}", "{day}", "{token}")

_Place = Annotated[str, Meta(min_length=1, max_length=2_000, description="a file, a folder or a URL")]


class IfMissing(StrEnum):
    """The substitute for a day's spot prices if they do not arrive in time."""

    PREVIOUS_DAY = "previous-day"
    FALLBACK = "fallback"


class Spot(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The source of the spot prices for tariff lines that have a `spot_factor`.

    If `second_prices` is unset, it is left out of JSON, so that the digests of stored tariffs stay the same.

    Fields
    ------
    prices : a file, or a folder of `.csv`, `.xml`, `.json`, `.xlsx` and `.zip` files, relative to the tariff
        file; or a URL
    second_prices : a second source of the same kind, which is used if `prices` lacks all or part of a day
    fallback_cents_per_kwh : the spot price of a day that has no other price. Factor and markup apply to it
    if_missing : what to use if a day's prices are not complete in time
    wait_until : how long a market waits for tomorrow's prices, by the tariff's clock; 22:00 at the latest
    hourly : whether each hour has the mean of its quarter hours
    token_file : the file with the text for `{token}` in either URL, relative to the tariff file
    sequence : the auction to use if an ENTSO-E file has several. For Germany and Austria, 1 is the coupled
        auction and 2 is EXAA's
    """

    prices: _Place
    second_prices: _Place | UnsetType = UNSET
    fallback_cents_per_kwh: Decimal
    if_missing: IfMissing = IfMissing.PREVIOUS_DAY
    wait_until: Annotated[
        str, Meta(pattern=r"\A([01]\d|2[0-3]):[0-5]\d\Z", description="a time of day such as 18:00")
    ] = "18:00"
    hourly: bool = False
    token_file: str = ""
    sequence: Annotated[int, Meta(ge=1, le=9)] = 1

    def __post_init__(self) -> None:
        fallback = self.fallback_cents_per_kwh
        whole_units("fallback_cents_per_kwh", fallback, per_unit=CENT_PER_KWH, highest=HIGHEST_CENTS)
        if self.wait_until > LATEST_WAIT:
            raise WrongField(
                "wait_until", "leaves no time for the session; write %(time)s or earlier", time=LATEST_WAIT
            )
        places = {"prices": self.prices, "second_prices": self.second_prices or ""}
        for field, place in places.items():
            if "://" in place:
                _check_url(field, place)
        first, second = map(bidding_zone_in, places.values())
        if first != second and {first, second} <= set(NAMES.values()):
            problem = Message(
                "is of the bidding zone %(second)s, and prices of %(first)s; name the same zone",
                second=second,
                first=first,
            )
            raise WrongField("second_prices", problem)
        if any("{token}" in place for place in places.values()) != bool(self.token_file):
            raise WrongField("token_file", "belongs to {token} in the URL of prices; give both or neither")

    def sources(self) -> list["Spot"]:
        """Return one copy of this section per price source, in the order in which they are tried."""
        return [self.with_source(place) for place in (self.prices, self.second_prices) if place]

    def with_source(self, place: str) -> "Spot":
        """Return a copy with this source alone."""
        token_file = self.token_file if "{token}" in place else ""
        return msgspec.structs.replace(self, prices=place, second_prices=UNSET, token_file=token_file)

    @property
    def is_url(self) -> bool:
        """Whether the prices are downloaded."""
        return "://" in self.prices

    @property
    def fallback_nano_per_wh(self) -> int:
        """The fallback price, exact."""
        return int(self.fallback_cents_per_kwh * CENT_PER_KWH)


class SpotPrices(Protocol):
    """The interface to a day's quarter-hour spot prices, (Q,) nano per Wh; None means the fallback price."""

    def of_day(self, day: date, /) -> Ints | None:
        """Return the prices used to bill a day; raise `NoPrice` if they are unavailable."""
        ...

    def expected(self, day: date, /) -> Ints | None:
        """Return the prices that plans assume for a day."""
        ...


def quarters_of(day: date, zone: tzinfo) -> range:
    """Return when each quarter hour of a local day begins: 96, or 92 or 100 when clocks change."""
    return range(day_start_s(day, zone), day_start_s(day + timedelta(days=1), zone), QUARTER_S)


def block_means(prices: Ints, width: int) -> Ints:
    """Give each price the mean of its block of `width`, a half rounded upwards."""
    firsts = np.arange(0, prices.size, width)
    counts = np.diff(firsts, append=prices.size)
    return np.repeat((2 * np.add.reduceat(prices, firsts) + counts) // (2 * counts), counts)


def in_slots(prices: Ints, since_midnight_s: Ints, slot_s: int) -> Ints:
    """Return the prices of some slots of a day; a slot of several quarter hours has their mean."""
    return np.asarray(block_means(prices, max(slot_s // QUARTER_S, 1))[since_midnight_s // QUARTER_S])


def by_clock(prices: Ints, of_day: date, on_day: date, zone: tzinfo) -> Ints:
    """Map one day's prices to the same clock times of another day; a skipped hour gets the next price."""
    known, wanted = (Calendar.of(quarters_of(day, zone), zone).quarter for day in (of_day, on_day))
    quarters, firsts = np.unique(known, return_index=True)
    return np.asarray(prices[firsts[np.minimum(np.searchsorted(quarters, wanted), quarters.size - 1)]])


def is_loopback(url: str) -> bool:
    """Tell whether a URL names this machine."""
    host = urlsplit(url).hostname or ""
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False


def _check_url(field: str, url: str) -> None:
    plain = url
    for name in PLACEHOLDERS:
        plain = plain.replace(name, "0")
    if "{" in plain or "}" in plain:
        raise WrongField(
            field, "has an unknown placeholder; write %(placeholders)s", placeholders=", ".join(PLACEHOLDERS)
        )
    try:
        parts = urlsplit(plain)
        is_whole = bool(parts.hostname) and parts.port != 0 and "@" not in parts.netloc
    except ValueError:
        is_whole = False
    if not is_whole or not all("!" <= letter <= "~" for letter in plain):
        raise WrongField(field, "is no URL; write such as https://example.org/prices, without spaces")
    if parts.scheme != "https" and not (parts.scheme == "http" and is_loopback(plain)):
        problem = Message(
            "is not encrypted, so prices could be altered in transit; "
            "write https://, or http:// for this machine"
        )
        raise WrongField(field, problem)
