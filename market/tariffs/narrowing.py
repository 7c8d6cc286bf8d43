"""Say which tariffs narrow a market's prices, and in how many hours they leave nothing to share."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import date, timedelta
from typing import Final

import msgspec
import numpy as np
from msgspec.structs import asdict

from market.local_time import Ints, day_start_s, local_time
from market.tariffs.admission import Admission, Outside
from market.tariffs.cautions import nearest_day
from market.tariffs.charges import CENT_PER_KWH
from market.tariffs.narrowest import narrowest_of, prices_in_market
from market.tariffs.sources import PriceSource
from market.tariffs.spot import QUARTER_S, quarters_of
from market.tariffs.tariff import SlotPrices, Tariff
from market.tariffs.times import Calendar
from wattloom.messages import Message, figure

YEAR_DAYS: Final = 365
QUARTERS_PER_HOUR: Final = 4


class Narrower(msgspec.Struct, frozen=True, kw_only=True):
    """What one tariff does to the spread of the main tariff, from which neighbours gain.

    Fields
    ------
    tariff : its name; empty for the homes' highest own feed-in price
    narrowed_hours, mean_cents : in how many hours it narrows the spread, and by how much then, per kWh
    closed_hours : in how many of them it leaves nothing to share
    """

    tariff: str
    narrowed_hours: int
    mean_cents: float
    closed_hours: int

    def effect(self) -> Message:
        """Say how it narrows the prices."""
        return Message(
            "%(tariff)s narrows the prices in %(hours)s hours, by %(cents)s cents per kWh on average, "
            "and leaves nothing to share in %(closed)s of them",
            tariff=self.tariff or Message("the highest own feed-in price of a home"),
            hours=self.narrowed_hours,
            cents=figure(self.mean_cents, ".2f"),
            closed=self.closed_hours,
        )


class LeftOut(Narrower, frozen=True, kw_only=True):
    """A tariff, or the own feed-in prices, that do not count, and what they would do if they did.

    Fields
    ------
    reason : why its homes stay outside; None if it only lacks a home that takes part
    """

    reason: Outside | None

    def message(self) -> Message:
        """Say why it does not count, and what admitting it would change."""
        effect = self.effect()
        if self.reason is Outside.SPOT and not self.narrowed_hours:
            effect = Message("it narrows the prices whenever a spot price is better than the main tariff's")
        elif not self.narrowed_hours:
            effect = Message("it leaves the prices as they are")
        if self.reason is None:
            return Message(
                "%(tariff)s does not count, because no home inside has it. Once one has, %(effect)s",
                tariff=self.tariff,
                effect=effect,
            )
        if self.reason is Outside.OWN_FEED_IN:
            return Message(
                "a home stays outside if %(why)s. With yes under shares, %(effect)s",
                why=self.reason.message,
                effect=effect,
            )
        return Message(
            "the homes of %(tariff)s stay outside, because %(why)s. With shares: true, %(effect)s",
            tariff=self.tariff,
            why=self.reason.message,
            effect=effect,
        )


class Narrowing(msgspec.Struct, frozen=True, kw_only=True):
    """The effect of all tariffs that take part, over a year or over the days with known spot prices.

    Fields
    ------
    hours, closed_hours : all hours that were compared, and those in which nothing can be shared
    left_out : the prices that do not count
    at_fallback : whether the fallback price stands in for spot prices, so that real ones may close more hours
    """

    hours: int
    closed_hours: int
    narrowers: list[Narrower]
    at_fallback: bool
    left_out: list[LeftOut]

    def messages(self) -> list[Message]:
        """Return a sentence for each tariff that narrows prices or is left out, and one for the market."""
        found = [*(each.effect() for each in self.narrowers), *(each.message() for each in self.left_out)]
        total = Message("energy can be shared in all %(hours)s hours", hours=self.hours)
        if self.closed_hours:
            total = Message(
                "nothing can be shared in %(closed)s of %(hours)s hours; shares: false keeps a tariff "
                "outside the market",
                closed=self.closed_hours,
                hours=self.hours,
            )
        found.append(total)
        if self.at_fallback:
            found.append(
                Message("no spot prices are known yet; low ones will leave nothing to share in more hours")
            )
        return found


def find_narrowing(
    tariff: Tariff, day: date, spot: Mapping[date, Ints], feed_in_outside_nano_per_wh: int | None = None
) -> Narrowing | None:
    """Compare the tariffs as they stand on a day, by its admission; None if all homes have the same prices.

    `spot` has known spot prices. `feed_in_outside_nano_per_wh` is the highest own feed-in price that stays
    outside only because it is above the middle of the spread.
    """
    day = nearest_day(tariff, day)
    admission = tariff.admission_on(day) or Admission()
    inside_nano_per_wh = admission.own_feed_in_nano_per_wh
    if not tariff.tariffs and inside_nano_per_wh is None and feed_in_outside_nano_per_wh is None:
        return None
    inside = tuple(each for each in tariff.tariffs or () if each.narrows(day))
    follows_spot = msgspec.structs.replace(tariff, tariffs=inside).follows_spot(day)
    calendar = _calendar(tariff, day, spot if follows_spot else {})
    prices = prices_in_market(tariff, calendar)
    main = prices.pop("")
    if inside_nano_per_wh is not None:
        prices[""] = replace(main, feed_in=np.full_like(main.feed_in, inside_nano_per_wh))
    narrowers = [_narrower(name, main, own) for name, own in prices.items()]

    left_out = list(_tariffs_left_out(tariff, day, admission, spot))
    if feed_in_outside_nano_per_wh is not None:
        own = replace(main, feed_in=np.full_like(main.feed_in, feed_in_outside_nano_per_wh))
        left_out.append(LeftOut(**asdict(_narrower("", main, own)), reason=Outside.OWN_FEED_IN))
    return Narrowing(
        hours=_hours(main.utility.size),
        closed_hours=_hours((_spread(narrowest_of([main, *prices.values()])) == 0).sum()),
        narrowers=[each for each in narrowers if each.narrowed_hours],
        at_fallback=follows_spot and not spot,
        left_out=left_out,
    )


def _tariffs_left_out(
    tariff: Tariff, day: date, admission: Admission, spot: Mapping[date, Ints]
) -> Iterator[LeftOut]:
    for named in tariff.tariffs or ():
        if named.narrows(day):
            continue
        reason = admission.outside.get(
            named.name.casefold(), Outside.TARIFF if named.shares is False else None
        )
        follows_spot = msgspec.structs.replace(tariff, tariffs=(named,)).follows_spot(day)
        calendar = _calendar(tariff, day, spot if follows_spot else {})
        own = tariff.named(named.name).prices_at(calendar)
        narrower = _narrower(named.name, tariff.prices_at(calendar), own)
        if reason is Outside.SPOT and not spot:  # figures by the fallback price would mislead
            narrower = Narrower(tariff=named.name, narrowed_hours=0, mean_cents=0, closed_hours=0)
        yield LeftOut(**asdict(narrower), reason=reason)


def _narrower(name: str, main: SlotPrices, own: SlotPrices) -> Narrower:
    usual = _spread(main)
    spread = _spread(narrowest_of([main, own]))
    is_narrowed = spread < usual
    mean_nano_per_wh = float((usual - spread)[is_narrowed].mean()) if is_narrowed.any() else 0
    return Narrower(
        tariff=name,
        narrowed_hours=_hours(is_narrowed.sum()),
        mean_cents=round(mean_nano_per_wh / CENT_PER_KWH, 2),
        closed_hours=_hours((is_narrowed & (spread == 0)).sum()),
    )


def spot_prices_in_files(tariff: Tariff) -> dict[date, Ints]:
    """Return the whole days in a tariff's own files of spot prices; a server is not asked."""
    source = tariff.spot_prices
    if not isinstance(source, PriceSource) or source.is_url:
        return {}
    series, _, _ = source.read_files()
    days = {local_time(at_s, tariff.zone).date() for at_s in series}
    quarters = {day: quarters_of(day, tariff.zone) for day in days}
    whole = {day: own for day, own in quarters.items() if all(at_s in series for at_s in own)}
    return {day: np.array([series[at_s] for at_s in own], dtype=np.int64) for day, own in whole.items()}


def _calendar(tariff: Tariff, day: date, spot: Mapping[date, Ints]) -> Calendar:
    """Return the quarter hours of the newest days with spot prices, or else of a year, all dated `day`."""
    if days := sorted(spot)[-YEAR_DAYS:]:
        calendar = Calendar.of(np.concatenate([quarters_of(each, tariff.zone) for each in days]), tariff.zone)
        calendar = replace(calendar, spot=np.concatenate([spot[each] for each in days]))
    else:
        start_s, end_s = (day_start_s(day + timedelta(days=more), tariff.zone) for more in (0, YEAR_DAYS))
        calendar = Calendar.of(range(start_s, end_s, QUARTER_S), tariff.zone)
    return replace(calendar, day=np.full_like(calendar.day, day.toordinal()))


def _spread(prices: SlotPrices) -> Ints:
    return np.asarray(np.maximum(prices.utility - prices.neighbours - prices.feed_in, 0))


def _hours(quarters: int | np.integer) -> int:
    return -(-int(quarters) // QUARTERS_PER_HOUR)
