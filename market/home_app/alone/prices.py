"""The spot prices of a home without a market. They are kept in its store, so each day is downloaded once."""

import re
import time
from collections.abc import Callable
from datetime import date, datetime, timedelta
from pathlib import Path
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import replace

from identity import files
from market.home_app.alone.tariff import TOKEN_FILE
from market.home_app.store import HomeStore
from market.local_time import Ints, local_time, time_zone
from market.tariffs.errors import NoPrice
from market.tariffs.sources import PriceSource
from market.tariffs.spot import block_means, by_clock
from market.tariffs.stored_prices import LOOK_BACK_DAYS
from market.tariffs.tariff import Tariff
from wattloom.form import WrongField
from wattloom.messages import Message, message_of

NOTE: Final = "spot_prices"

PAUSE_S: Final = 60
"""Shortest time between two requests, s. Energy-Charts allows two a minute."""

RETRY_S: Final = 900
"""Time after a failed request until the next one, s."""

AUCTION_ZONE: Final = "Europe/Brussels"
PUBLISHED_HOUR, OVERDUE_HOUR = 13, 18
"""The hours in `AUCTION_ZONE` at which tomorrow's prices are first requested, and become overdue."""


class _Kept(msgspec.Struct, kw_only=True):
    """The stored prices and the last request. The request is stored so that a restart does not repeat it.

    Fields
    ------
    series : the source, time zone and currency of the prices; if these change, the stored prices are dropped
    asked_s : the time of the last request, by this machine's clock
    problem : why that request failed; empty if it succeeded
    message : `problem` with its values apart, for the page
    """

    series: tuple[str, str, str]
    nano_per_wh: dict[date, list[int]] = {}
    asked_s: float = 0.0
    problem: str = ""
    message: Message | None = None


class HomePrices:
    """The `SpotPrices` of a home's own tariff. Only `fetch` uses the network."""

    def __init__(
        self, tariff: Tariff, store: HomeStore, folder: Path, *, real_s: Callable[[], float] = time.time
    ) -> None:
        assert tariff.spot is not None  # noqa: S101 - for the type checker
        self._store = store
        self._zone = tariff.zone
        self._real_s = real_s
        # Quarter hours are stored, so that a change of `hourly` also applies to the days that have arrived.
        quarterly = replace(tariff.spot, hourly=False)
        self._quarters = 4 if tariff.spot.hourly else 1
        self._source = PriceSource(quarterly, folder, zone=tariff.zone, currency=tariff.currency)
        series = (tariff.spot.prices, tariff.time_zone, tariff.currency)
        kept = store.note(NOTE, _Kept)
        if kept is None or kept.series != series:
            kept = _Kept(series=series, asked_s=kept.asked_s if kept else 0.0)
        self._kept = kept

    def of_day(self, day: date, /) -> Ints:
        """Return the exchange's prices of a day; raise `NoPrice` if they have not arrived."""
        if (prices := self._kept.nano_per_wh.get(day)) is None:
            raise NoPrice("the spot prices of %(day)s have not arrived", day=day)
        return block_means(np.array(prices, dtype=np.int64), self._quarters)

    def expected(self, day: date, /) -> Ints | None:
        """Return a day's prices, or an estimate if they have not arrived.

        The estimate is the newest stored day of the week before, matched by time of day. Without such a day,
        the result is None.
        """
        if day in self._kept.nano_per_wh:
            return self.of_day(day)
        for earlier in (day - timedelta(days=back) for back in range(1, LOOK_BACK_DAYS + 1)):
            if earlier in self._kept.nano_per_wh:
                return by_clock(self.of_day(earlier), earlier, day, self._zone)
        return None

    def fetch(self, now_s: int) -> bool:
        """Request the first missing day, unless the last request is too recent; return whether it arrived.

        Raises
        ------
        NoPrice : today's prices are missing, or tomorrow's are overdue, and the last request has failed
        """
        today = local_time(now_s, self._zone).date()
        tomorrow = today + timedelta(days=1)
        auction = local_time(now_s, time_zone(AUCTION_ZONE))
        days = [today, tomorrow] if _has_passed(auction, today, PUBLISHED_HOUR) else [today]
        day = next((each for each in days if each not in self._kept.nano_per_wh), None)
        if day is None:
            return False
        if abs(self._real_s() - self._kept.asked_s) >= (RETRY_S if self._kept.problem else PAUSE_S):
            self._ask(day)
        if self._kept.problem and (day == today or _has_passed(auction, today, OVERDUE_HOUR)):
            problem = self._kept.message or self._kept.problem
            if self.expected(day) is None:
                raise NoPrice(
                    "%(problem)s. Until they arrive, plans assume one price all day", problem=problem
                )
            raise NoPrice(
                "%(problem)s. Until they arrive, plans assume the last known prices", problem=problem
            )
        return day in self._kept.nano_per_wh

    def _ask(self, day: date) -> None:
        kept = self._kept
        kept.asked_s = self._real_s()
        self._store.put_note(NOTE, kept)  # first, so that a crash during the request still counts it
        try:
            prices = self._source.of_day(day).tolist()
        except NoPrice as error:
            kept.problem = str(error)
            kept.message = message_of(error)
        else:
            oldest = day - timedelta(days=LOOK_BACK_DAYS + 1)
            recent = {each: row for each, row in kept.nano_per_wh.items() if each >= oldest}
            kept.nano_per_wh = recent | {day: prices}
            kept.problem = ""
            kept.message = None
        self._store.put_note(NOTE, kept)


def keep_token(folder: Path, token: str) -> None:
    """Store the price source's token in a home's folder; raise `WrongField` if its format is invalid."""
    if not re.fullmatch(r"[A-Za-z0-9._~-]{1,500}", token):
        raise WrongField(
            "token", "is missing or has other characters than a token; copy it from your account"
        )
    files.replace(folder / TOKEN_FILE, token.encode(), mode=files.PRIVATE)


def _has_passed(now: datetime, day: date, hour: int) -> bool:
    return (now.date(), now.hour) >= (day, hour)
