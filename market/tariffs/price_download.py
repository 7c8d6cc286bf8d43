"""Collect the spot prices of a past period before it is simulated, with as few requests as possible."""

import hashlib
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import date, timedelta, tzinfo
from decimal import Decimal
from pathlib import Path
from time import sleep
from typing import Final

import msgspec

from identity import files
from market.local_time import local_time
from market.tariffs.cautions import nearest_day
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.errors import NoPrice, SourceUnavailable
from market.tariffs.price_server import PriceServers, ServerUnavailable, takes_ranges
from market.tariffs.sources import RANGE_DAYS, PriceSource
from market.tariffs.spot import PLACEHOLDERS, Spot, quarters_of
from market.tariffs.tariff import Tariff
from wattloom.errors import WattloomError
from wattloom.processes import cache_folder

DailyPrices = dict[date, list[int]]
"""The price of each quarter hour of some local days, in nano per Wh."""

REQUEST_DAYS: Final = (370, RANGE_DAYS, 1)
"""The numbers of days in one request. A server that refuses or ignores a range is asked for shorter ones."""
LONGEST_WAIT_S: Final = 900
MAX_WAITS: Final = 5
"""Number of times that one request is repeated after a pause."""


def collect_prices(
    tariff: Tariff, folder: Path, days: Sequence[date], zone: tzinfo, show: Callable[[str], None]
) -> DailyPrices:
    """Return the spot prices that a tariff in `folder` needs on some days, each from its first source.

    The day after the last is included if it is available, because agents plan it.

    Raises
    ------
    NoPrice : no source has one of the days
    """
    needed = [day for day in days if tariff.follows_spot(nearest_day(tariff, day))]
    if tariff.spot is None or not needed:
        return {}
    wanted = [*needed, needed[-1] + timedelta(days=1)]
    servers = _WaitingServers(show)
    found = DailyPrices()
    collectors = []
    for spot in tariff.spot.sources():
        collector = _Collector(spot, folder, zone, tariff.currency, servers, show)
        collectors.append(collector)
        lacking = [day for day in wanted if day not in found]
        is_last = len(collectors) == len(tariff.spot.sources())
        found |= collector.collect(lacking, optional=wanted[-1], is_last=is_last)
        missing = [day for day in needed if day not in found]
        if not missing:
            return found
    causes = "; second source: ".join(collector.cause(missing[0]) for collector in collectors)
    cause = (
        f"{causes}; the simulation needs the prices of {needed[0]} to {needed[-1]}; add the missing days as "
        "second_prices, or use meter readings of other days"
    )
    raise NoPrice.of_spot(missing[0], cause)  # only a terminal shows it


def write_prices(prices: Mapping[date, Sequence[int]], zone: tzinfo, file: Path) -> None:
    """Write prices as a CSV file that a tariff can name."""
    # A file whose prices per kWh are all below one cent would be refused as one in euros.
    is_tiny = all(abs(price) < CENT_PER_KWH for day in prices.values() for price in day)
    column, unit = ("cents_per_mwh", CENT_PER_KWH // 1_000) if is_tiny else ("cents_per_kwh", CENT_PER_KWH)
    rows = (
        f"{local_time(at_s, zone).isoformat(timespec='minutes')},{Decimal(price) / unit:.4f}\n"
        for day in sorted(prices)
        for at_s, price in zip(quarters_of(day, zone), prices[day], strict=True)
    )
    files.replace(file, "".join([f"start,{column}\n", *rows]).encode(), mode=files.PUBLIC)


class _WaitingServers(PriceServers):
    """Repeats a request after the pause that its server has asked for."""

    def __init__(self, show: Callable[[str], None]) -> None:
        super().__init__()
        self._show = show

    def get(self, url: str, name: Path, *, most_bytes: int, timeout_s: float) -> bytes:
        """Return the content at a URL. May raise `DataError`."""
        for _ in range(MAX_WAITS):
            try:
                return super().get(url, name, most_bytes=most_bytes, timeout_s=timeout_s)
            except ServerUnavailable as error:
                if not error.asks_to_wait or error.pause_s > LONGEST_WAIT_S:
                    raise
                pause_s = max(error.pause_s, 1)
                self._show(f"waiting {pause_s:.0f} s for spot prices, as {name} has asked")
                sleep(pause_s)
                self.paused.clear()
        return super().get(url, name, most_bytes=most_bytes, timeout_s=timeout_s)


class _Collector:
    """Collects days from one source. Downloaded days are saved in the user's cache."""

    def __init__(
        self,
        spot: Spot,
        folder: Path,
        zone: tzinfo,
        currency: str,
        servers: PriceServers,
        show: Callable[[str], None],
    ) -> None:
        self._source = PriceSource(spot, folder, zone=zone, currency=currency, servers=servers)
        self._request_days = _request_days(spot.prices)
        self._show = show
        self._causes: dict[date, str] = {}
        # Tariffs in other folders have other tokens, and share nothing. The hash also hides a secret URL.
        key = repr((str(folder.resolve()), spot.prices, spot.sequence, spot.hourly, str(zone), currency))
        self._cache = cache_folder() / "spot-prices" / f"{hashlib.sha256(key.encode()).hexdigest()}.json"

    def collect(self, days: Sequence[date], *, optional: date, is_last: bool) -> DailyPrices:
        """Return those of the days that the source has. No download starts for the `optional` day alone."""
        found = self._download(days, optional, is_last=is_last) if self._source.is_url else self._read(days)
        return {day: found[day] for day in days if day in found}

    def cause(self, day: date) -> str:
        """Say why the source has not given a day."""
        return self._causes.get(day, f"{self._source.name} lacks that day")

    def _read(self, days: Sequence[date]) -> DailyPrices:
        found = DailyPrices()
        for day in days:
            try:
                found[day] = self._source.of_day(day).tolist()
            except NoPrice as error:
                self._note(error, [day])
        return found

    def _download(self, days: Sequence[date], optional: date, *, is_last: bool) -> DailyPrices:
        known = self._load_cache()
        gaps = set[date]()
        for most_days in self._request_days:
            lacking = [day for day in days if day not in known and day not in gaps]
            if set(lacking) <= {optional}:
                break
            for span in _spans(lacking, most_days):
                self._show(f"downloading the spot prices of {span[0]} to {span[-1]}")
                try:
                    answer = self._source.download(span[0], span[-1])
                except NoPrice as error:
                    self._note(error, span)
                    # Later days are worth asking for only if another source can supply this one.
                    if most_days > 1 or is_last or isinstance(error, SourceUnavailable):
                        break
                    continue
                known |= {day: prices.tolist() for day, prices in answer.items()}
                self._save_cache(known)
                gaps.update(day for day in span if min(answer) < day < max(answer) and day not in answer)
        return known

    def _note(self, error: NoPrice, days: Sequence[date]) -> None:
        self._causes |= dict.fromkeys(days, str(error.cause or error))

    def _load_cache(self) -> DailyPrices:
        try:
            return msgspec.json.decode(self._cache.read_bytes(), type=DailyPrices)
        except (OSError, msgspec.DecodeError):
            return {}

    def _save_cache(self, prices: DailyPrices) -> None:
        with suppress(OSError, WattloomError):  # without a cache, the next command downloads them again
            files.make_folder(self._cache.parent)
            files.replace(self._cache, msgspec.json.encode(prices), mode=files.PUBLIC)


def _request_days(url: str) -> Sequence[int]:
    """Return the numbers of days to try in one request."""
    if not any(each in url for each in PLACEHOLDERS if each != "{token}"):  # every answer is the same
        return (date.max.toordinal(),)
    return REQUEST_DAYS if takes_ranges(url) else (1,)


def _spans(days: Sequence[date], most_days: int) -> Iterator[list[date]]:
    """Divide ordered days into groups that each lie within `most_days` consecutive days."""
    span = list[date]()
    for day in days:
        if span and (day - span[0]).days >= most_days:
            yield span
            span = []
        span.append(day)
    yield span
