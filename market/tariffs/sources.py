"""Load spot prices from a file, a folder or a URL, as CSV or ENTSO-E XML."""

import re
import time
from contextlib import closing, suppress
from datetime import UTC, date, tzinfo
from functools import lru_cache
from http import HTTPStatus
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from typing import Final
from urllib.error import URLError
from urllib.parse import urlsplit
from urllib.request import HTTPHandler, HTTPSHandler, OpenerDirector, ProxyHandler

import numpy as np

from market.data.tables.table import DataError, read_text
from market.local_time import Ints, local_time
from market.tariffs.entsoe import read_entsoe
from market.tariffs.errors import NoPrice
from market.tariffs.series import PriceSeries, put, read_csv
from market.tariffs.spot import QUARTER_S, Spot, block_means, is_loopback, quarters_of

MAX_BYTES: Final = 32 * 1024 * 1024
"""Of one file or answer. A year of quarter hours takes 1 MB as CSV, and 5 MB as XML."""

TIMEOUT_S: Final = 20

SECRET_LETTERS: Final = 8
"""Minimum length of a token that is masked in answers; a shorter one could match part of a price."""

SUFFIXES: Final = (".csv", ".xml")


class PriceSource:
    """The `SpotPrices` that a tariff file names; `folder` is where that file lies. It reads a day once."""

    def __init__(self, spot: Spot, folder: Path, *, zone: tzinfo, currency: str) -> None:
        self._spot, self._folder, self._zone, self._currency = spot, folder, zone, currency
        self._series = PriceSeries()

    @property
    def name(self) -> str:
        """The source for messages: a URL's path and query may hold a secret."""
        spot = self._spot
        return str(urlsplit(spot.prices).hostname if spot.is_url else self._folder / spot.prices)

    def of_day(self, day: date) -> Ints:
        """Return the price of each quarter hour of a local day, (Q,); raise `NoPrice` unless it has all."""
        quarters = quarters_of(day, self._zone)
        if not all(at_s in self._series for at_s in quarters):
            found, problems = self._download(day) if self._spot.is_url else self.read_files(quarters)
            if missing := [at_s for at_s in quarters if at_s not in found]:
                gap = f"{len(missing)} quarter hours, from {local_time(missing[0], self._zone):%H:%M} on"
                lacking = f"{self.name} lacks {'that day' if len(missing) == len(quarters) else gap}"
                raise NoPrice(f"no spot prices for {day}: {problems[0] if problems else lacking}")
            self._series = found | self._series
        prices = np.array([self._series[at_s] for at_s in quarters], dtype=np.int64)
        return block_means(prices, 4) if self._spot.hourly else prices

    def expected(self, day: date) -> Ints | None:
        """Return a day's prices if the source has them."""
        with suppress(NoPrice):
            return self.of_day(day)
        return None

    def read_files(self, quarters: range | None = None) -> tuple[PriceSeries, list[str]]:
        """Return the prices of the file or folder, and what is wrong with files that are left out.

        Files that disagree on one of the `quarters` (default: on any) leave no price at all.
        """
        path, series, problems = self._folder / self._spot.prices, PriceSeries(), []
        files = sorted(each for each in path.glob("[!.]*") if each.suffix.lower() in SUFFIXES)
        for file in files if path.is_dir() else [path]:
            try:
                found = _read_file(file, _stamp(file), self._zone, self._currency, self._spot.sequence)
                for at_s in found if quarters is None else filter(found.__contains__, quarters):
                    put(series, at_s, at_s + QUARTER_S, found[at_s])
            except DataError as error:
                problems.append(str(error))
            except ValueError as error:
                return {}, [f"{file}: {error}, beside another file of the folder; leave one"]
        return series, problems

    def token(self) -> str:
        """Return the text for `{token}`; raise `DataError`."""
        if not self._spot.token_file:
            return ""
        file = self._folder / self._spot.token_file
        token = read_text(file).strip()
        if not re.fullmatch(r"[A-Za-z0-9._~-]{1,500}", token):
            raise DataError(file=file, problem="is no token", remedy="write the token alone, on one line")
        return token

    def _download(self, day: date) -> tuple[PriceSeries, list[str]]:
        quarters, url = quarters_of(day, self._zone), self._spot.prices
        start, end = (f"{local_time(at_s, UTC):%Y%m%d%H%M}" for at_s in (quarters.start, quarters.stop))
        try:
            token = self.token()
            for name, value in {"start": start, "end": end, "day": str(day), "token": token}.items():
                url = url.replace(f"{{{name}}}", value)
            text = _get(url, Path(self.name))
            if len(token) >= SECRET_LETTERS:
                text = text.replace(token, "***")  # an answer may quote it, and messages quote answers
            return _parse(Path(self.name), text, self._zone, self._currency, self._spot.sequence), []
        except DataError as error:
            return {}, [str(error)]


def _stamp(file: Path) -> tuple[int, int]:
    """Return a file's change time and size, as a cache key."""
    try:
        found = file.stat()
    except OSError:
        return 0, 0  # the read that follows reports the error
    return found.st_ctime_ns, found.st_size


@lru_cache(maxsize=4_096)  # ten years of daily files
def _read_file(
    file: Path, _stamp: tuple[int, int], zone: tzinfo, currency: str, sequence: int
) -> PriceSeries:
    return _parse(file, read_text(file, most_bytes=MAX_BYTES), zone, currency, sequence)


def _parse(file: Path, text: str, zone: tzinfo, currency: str, sequence: int) -> PriceSeries:
    if text.lstrip().startswith("<"):
        return read_entsoe(file, text, currency=currency, sequence=sequence)
    return read_csv(file, text, zone=zone, currency=currency)


def _get(url: str, name: Path) -> str:
    """Return the text at a URL. No redirect is followed: the token goes to the named server alone."""
    opener = OpenerDirector()
    for handler in (ProxyHandler({} if is_loopback(url) else None), HTTPHandler(), HTTPSHandler()):
        opener.add_handler(handler)
    try:
        with closing(opener.open(url, timeout=TIMEOUT_S)) as answer:
            text = _body(answer).decode("utf-8-sig", errors="replace")
    except (OSError, HTTPException, ValueError) as error:
        reason = error.reason if isinstance(error, URLError) else error
        raise DataError(file=name, problem=f"cannot be read ({reason})", remedy="check the URL") from None
    if answer.status != HTTPStatus.OK and "Acknowledgement_MarketDocument" not in text:
        moved = HTTPStatus.MULTIPLE_CHOICES <= answer.status < HTTPStatus.BAD_REQUEST
        remedy = "name the URL to which it redirects" if moved else "check the URL and the token"
        raise DataError(file=name, problem=f"answers with HTTP status {answer.status}", remedy=remedy)
    return text


def _body(answer: HTTPResponse) -> bytes:
    """Read an answer whole: one that is cut short may end in the middle of a price."""
    body, until_s = bytearray(), time.monotonic() + TIMEOUT_S
    while part := answer.read1(65_536):
        body += part
        if len(body) > MAX_BYTES or time.monotonic() > until_s:
            raise ValueError(f"the answer takes more than {MAX_BYTES} bytes or {TIMEOUT_S} seconds")
    if answer.length:
        raise ValueError("the answer is cut short")
    return bytes(body)
