"""Load spot prices from a file, a folder or a URL, as tables, ENTSO-E XML or JSON."""

import io
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import date, timedelta, tzinfo
from functools import lru_cache, partial
from pathlib import Path
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import numpy as np

from market.local_time import Ints, local_time
from market.meter_files.reader_process import ReaderAway, read_apart
from market.meter_files.tables.sources import FilePart, Intake, parts_of
from market.meter_files.tables.table import (
    DataError,
    NoReadings,
    Opener,
    lines_of,
    read_text,
    reading,
    too_long,
)
from market.tariffs.bidding_zones import bidding_zone_in
from market.tariffs.entsoe import read_entsoe
from market.tariffs.errors import NoPrice, SourceUnavailable
from market.tariffs.price_json import read_json
from market.tariffs.price_server import PriceServers, ServerUnavailable, fill_in, takes_ranges
from market.tariffs.price_table import read_table
from market.tariffs.series import COUPLED, MAX_PRICES, PriceSeries, Wanted, put, second_price
from market.tariffs.spot import QUARTER_S, Spot, block_means, quarters_of
from wattloom.messages import Message, joined, message_of, prefixed, with_values

MAX_BYTES: Final = 32 * 1024 * 1024
"""Size limit of a file or response, also unpacked. A year of quarter hours is 1 MB as CSV, 5 MB as XML."""

TIMEOUT_S: Final = 20

RANGE_DAYS: Final = 31
"""Largest number of days that one request asks for."""

SECRET_LETTERS: Final = 8
"""Minimum length of a token that is masked in answers; a shorter one could match part of a price."""

CHECKED: Final = (".csv", ".xml")
"""In a folder, files of these kinds must hold prices; the other `SUFFIXES` may hold something else."""
SUFFIXES: Final = (*CHECKED, ".json", ".zip", ".xlsx")

SMALL_BYTES: Final = 4 * 1024 * 1024
"""Files up to this size are read once more, to see whether a missing day is there for another auction."""

HEAD_BYTES: Final = 65_536
"""The number of bytes at the start of a file that are searched for its bidding zone."""

MAX_CAUSES: Final = 3
"""Number of files that a message names."""


class LoadedPrices(NamedTuple):
    """The prices of a source; and a message for each file that is faulty, or holds no prices."""

    series: PriceSeries
    problems: list[Message]
    passed_over: list[Message]


class PriceSource:
    """The `SpotPrices` that a tariff file names. Each day is read only once.

    `folder` is the folder of the tariff file. Pass `servers` to share the known rate limits with other
    sources.

    Attributes
    ----------
    second : the source that is asked for a day that this one lacks, if the tariff names one
    """

    def __init__(
        self, spot: Spot, folder: Path, *, zone: tzinfo, currency: str, servers: PriceServers | None = None
    ) -> None:
        self._spot, *others = spot.sources()
        self._folder = folder
        self._zone = zone
        self._servers = servers or PriceServers()
        self.second = (
            PriceSource(others[0], folder, zone=zone, currency=currency, servers=servers) if others else None
        )
        self._announced: set[date] = set()
        self._wanted = Wanted(zone, currency, spot.sequence)
        self._series = PriceSeries()

    @property
    def name(self) -> str:
        """The source for messages: a URL's path and query may hold a secret."""
        spot = self._spot
        return str(urlsplit(spot.prices).hostname if spot.is_url else self._folder / spot.prices)

    @property
    def is_url(self) -> bool:
        """Whether the prices are downloaded."""
        return self._spot.is_url

    def announce(self, days: Iterable[date]) -> None:
        """Declare the days that `of_day` will be called for, so that one request can fetch them all."""
        self._announced = set(days)
        if self.second is not None:
            self.second.announce(self._announced)

    def of_day(self, day: date) -> Ints:
        """Return the price of each quarter hour of a local day, (Q,), all from one source; or `NoPrice`."""
        if self.second is not None and self.second.has_read(day):
            return self.second.of_day(day)
        try:
            return self._own(day)
        except NoPrice as error:
            if self.second is None:
                raise
            try:
                return self.second.of_day(day)
            except NoPrice as other:
                causes = Message(
                    "%(first)s; second source: %(second)s",
                    first=error.cause or error,
                    second=other.cause or other,
                )
                is_open = isinstance(error, SourceUnavailable) or isinstance(other, SourceUnavailable)
                raise (SourceUnavailable if is_open else NoPrice).of_spot(day, causes) from other

    def has_read(self, day: date) -> bool:
        """Tell whether this source itself has given all prices of a day."""
        return all(at_s in self._series for at_s in quarters_of(day, self._zone))

    def bidding_zone(self, day: date) -> str | None:
        """Return the bidding zone named in the URL or file that supplied a day's prices, or None."""
        if self.second is not None and self.second.has_read(day):
            return self.second.bidding_zone(day)
        if self.is_url:
            return bidding_zone_in(self._spot.prices)
        path = self._folder / self._spot.prices
        start_s = quarters_of(day, self._zone).start
        for file in sorted(path.glob("[!.]*")) if path.is_dir() else [path]:
            is_read = file == path or (file.suffix.lower() in SUFFIXES and file.is_file())
            if is_read and start_s in _read_file(file, _stamp(file), self._wanted).series:
                with file.open("rb") as opened:
                    return bidding_zone_in(opened.read(HEAD_BYTES).decode(errors="replace"))
        return None

    def _own(self, day: date) -> Ints:
        quarters = quarters_of(day, self._zone)
        if self.is_url and not self.has_read(day):
            self._download_announced(day)
        if not self.has_read(day):
            read = self._download(day, day) if self._spot.is_url else partial(self._read_files, quarters)
            found = read(self._wanted)
            if not all(at_s in found.series for at_s in quarters):
                raise NoPrice.of_spot(day, self._cause(quarters, found, read))
            self._series = found.series | self._series
        return self._prices(self._series, quarters)

    def _prices(self, series: PriceSeries, quarters: range) -> Ints:
        prices = np.array([series[at_s] for at_s in quarters], dtype=np.int64)
        return block_means(prices, 4) if self._spot.hourly else prices

    def download(self, first: date, last: date) -> dict[date, Ints]:
        """Ask the URL once for a range of days, and return the complete ones; or raise `NoPrice`."""
        read = self._download(first, last)
        found = read(self._wanted)
        days = {}
        for day in (first + timedelta(days=more) for more in range((last - first).days + 1)):
            quarters = quarters_of(day, self._zone)
            if all(at_s in found.series for at_s in quarters):
                days[day] = self._prices(found.series, quarters)
        if not days:
            cause = self._cause(quarters_of(first, self._zone), found, read)
            raise NoPrice.of_spot(first, cause)
        return days

    def expected(self, day: date) -> Ints | None:
        """Return a day's prices if the source has them."""
        with suppress(NoPrice):
            return self.of_day(day)
        return None

    def read_files(self) -> LoadedPrices:
        """Return the prices in the file or folder; if files contradict each other, return none."""
        return self._read_files(None, self._wanted)

    def _read_files(self, quarters: range | None, wanted: Wanted) -> LoadedPrices:
        path = self._folder / self._spot.prices
        whole = LoadedPrices({}, [], [])
        for file in sorted(path.glob("[!.]*")) if path.is_dir() else [path]:
            is_no_file = file.exists() and not file.is_file()  # reading a pipe could wait for ever
            if file != path and (file.suffix.lower() not in SUFFIXES or is_no_file):
                names = ", ".join(f"*{suffix}" for suffix in SUFFIXES)
                whole.passed_over.append(
                    Message(
                        "%(file)s: is passed over; only files named %(names)s are read",
                        file=file,
                        names=names,
                    )
                )
                continue
            stamp = _stamp(file)
            if wanted != self._wanted and stamp[1] > SMALL_BYTES:
                continue
            found = _read_file(file, stamp, wanted)
            is_checked = (file == path or file.suffix.lower() in CHECKED) and not found.series
            whole.problems.extend(found.problems)
            (whole.problems if is_checked else whole.passed_over).extend(found.passed_over)
            try:
                for at_s in found.series if quarters is None else filter(found.series.__contains__, quarters):
                    put(whole.series, at_s, at_s + QUARTER_S, found.series[at_s])
            except ValueError as error:
                problem = Message(
                    "%(file)s: %(problem)s, beside another file of the folder; leave one",
                    file=file,
                    problem=error,
                )
                return LoadedPrices({}, [problem], [])
        return whole

    def _cause(self, quarters: range, found: LoadedPrices, read: Callable[[Wanted], LoadedPrices]) -> Message:
        """Say why a day is not complete."""
        missing = [at_s for at_s in quarters if at_s not in found.series]
        causes, sequence = [*found.problems, *found.passed_over], self._wanted.sequence
        other = 2 if sequence == COUPLED else COUPLED
        if missing[0] in read(self._wanted._replace(sequence=other)).series and not found.problems:
            problem = Message(
                "%(source)s has the auction of sequence %(other)s, but not that of sequence %(sequence)s; "
                "wait for it, or check `sequence`",
                source=self.name,
                other=other,
                sequence=sequence,
            )
            causes.insert(0, problem)
        elif len(missing) < len(quarters):
            first = local_time(missing[0], self._zone)
            problem = Message(
                "%(source)s lacks %(count)s quarter hours, from %(time)s on",
                source=self.name,
                count=len(missing),
                time=f"{first:%H:%M}",
            )
            causes.insert(0, problem)
        shown = causes[:MAX_CAUSES] or [Message("%(source)s lacks that day", source=self.name)]
        if len(causes) > MAX_CAUSES:
            shown.append(Message("%(count)s more files give no prices", count=len(causes) - MAX_CAUSES))
        if found.passed_over and not found.problems and len(causes) == len(found.passed_over):
            shown.append(Message("No other file has that day"))
        # A file name may not be valid UTF-8.
        return with_values(joined(shown, ". "), lambda value: value.encode(errors="replace").decode())

    def token(self) -> str:
        """Return the text for `{token}`. May raise `DataError`."""
        if not self._spot.token_file:
            return ""
        file = self._folder / self._spot.token_file
        token = read_text(file).strip()
        if not re.fullmatch(r"[A-Za-z0-9._~-]{1,500}", token):
            raise DataError(
                file=file,
                problem=Message("is no token"),
                remedy=Message("write the token alone, on one line"),
            )
        return token

    def _download_announced(self, first: date) -> None:
        """Request the announced days from `first` on in one request, and keep the complete days.

        A server may ignore a range, so only a request for a single day proves that the source lacks that day.
        If the last range request failed, this one is skipped, so that a tight rate limit cannot block the
        request for the single day.
        """
        days = sorted(day for day in self._announced if 0 <= (day - first).days < RANGE_DAYS)
        url, failed = self._spot.prices, self._servers.failed_ranges
        if not days or days[-1] == first or not takes_ranges(url):
            return
        if (url, first) in failed:
            failed.discard((url, first))
            return
        failed.add((url, first))
        series = self._download(first, days[-1])(self._wanted).series
        self._announced.difference_update(days)
        for quarters in (quarters_of(day, self._zone) for day in {first, *days}):
            if all(at_s in series for at_s in quarters):
                self._series = {at_s: series[at_s] for at_s in quarters} | self._series
        if self.has_read(first):
            failed.discard((url, first))

    def _download(self, first: date, last: date) -> Callable[[Wanted], LoadedPrices]:
        """Ask the URL for some days; return a function that reads the answer. Raise `SourceUnavailable`."""
        name = Path(self.name)
        try:
            token = self.token()
            url = fill_in(self._spot.prices, first, last, self._zone, token)
            body = self._servers.get(url, name, most_bytes=MAX_BYTES, timeout_s=TIMEOUT_S)
        except ServerUnavailable as error:
            raise SourceUnavailable.of_spot(first, message_of(error)) from None
        except DataError as error:
            failed = LoadedPrices({}, [message_of(error)], [])
            return lambda _: failed
        if is_secret := len(token) >= SECRET_LETTERS:
            body = body.replace(token.encode(), b"***")  # an answer may quote it, and messages quote answers

        def read(wanted: Wanted) -> LoadedPrices:
            series, problems, passed_over = _read(name, body, wanted)
            # Packed or in UTF-16, the token is not masked yet.
            messages = [*problems, *passed_over]
            if is_secret:
                messages = [with_values(each, lambda value: value.replace(token, "***")) for each in messages]
            return LoadedPrices(series, messages, [])

        return read


def _stamp(file: Path) -> tuple[int, int]:
    """Return a file's change time and size, as a cache key."""
    try:
        found = file.stat()
    except OSError:
        return 0, 0  # the read that follows reports the error
    return found.st_ctime_ns, found.st_size


@lru_cache(maxsize=8_192)  # ten years of daily files, for two auctions
def _read_file(file: Path, _stamp: tuple[int, int], wanted: Wanted) -> LoadedPrices:
    return _read(file, None, wanted)


def _read(file: Path, body: bytes | None, wanted: Wanted) -> LoadedPrices:
    """Read a file, or a download's `body`, in a reader's process; raise `NoPrice` if there is no reader."""
    content, size_bytes = (None, None) if body is None else (partial(io.BytesIO, body), len(body))
    try:
        return read_apart(file, partial(_read_parts, file, content, wanted, MAX_BYTES), size_bytes=size_bytes)
    except DataError as error:
        return LoadedPrices({}, [message_of(error)], [])
    except ReaderAway as away:  # raised, so that no cache keeps it
        raise SourceUnavailable(prefixed(file, away)) from away


def _read_parts(file: Path, content: Opener | None, wanted: Wanted, most_bytes: int) -> LoadedPrices:
    """Read each member of a zip file, each sheet of a workbook, or the file itself."""
    found = LoadedPrices({}, [], [])
    count = 0
    try:
        with reading(file):
            if content is None and file.stat().st_size > most_bytes:
                raise too_long(file, most_bytes)
            for part in parts_of(file, Intake(most_bytes, json=True), content):
                if part.sheet and part.name != part.sheet:  # each could unpack to the limit once more
                    raise DataError(
                        file=file,
                        problem=Message("has a workbook in a zip file"),
                        remedy=Message("unpack it"),
                    )
                series = _read_part(file / part.name, part, wanted, found)
                if (count := count + len(series)) > max(MAX_PRICES, len(series)):
                    raise DataError(
                        file=file,
                        problem=Message("has more than ten years of prices"),
                        remedy=Message("split it"),
                    )
                if differing := [
                    at_s for at_s, price in series.items() if found.series.setdefault(at_s, price) != price
                ]:
                    problem = second_price(differing[0])
                    raise DataError(file=file, part=part.name, problem=problem, remedy=Message("leave one"))
    except DataError as error:
        return LoadedPrices({}, [message_of(error)], [])
    return found


def _read_part(name: Path, part: FilePart, wanted: Wanted, found: LoadedPrices) -> PriceSeries:
    """Return the prices in one part of a file; if it has none, record the reason in `found`."""
    try:
        if isinstance(part.content, NoReadings):
            raise NoReadings(
                file=name, problem=part.content.problem, remedy=Message("give prices as CSV, XML or JSON")
            )
        if not isinstance(part.content, str):
            return read_table(name, list(lines_of(part.content)), wanted)
        if part.content.lstrip().startswith("<"):
            return read_entsoe(name, part.content, currency=wanted.currency, sequence=wanted.sequence)
        return read_json(name, part.content, wanted)
    except NoReadings as reason:
        found.passed_over.append(message_of(reason))
        return {}
