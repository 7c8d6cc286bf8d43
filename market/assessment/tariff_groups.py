"""The homes of a month by their own tariffs, and the readings of those that take part in the market."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import date, timedelta
from typing import Final, NamedTuple

import numpy as np

from market.assessment.months import Month
from market.billing.home_tariffs import decide_admission, highest_own_feed_in, own_tariff, stays_outside
from market.local_time import Ints
from market.simulation.replay.town import DAYS_BEFORE
from market.storage.settings import MarketKind
from market.tariffs.home_choices import TariffChoices
from market.tariffs.tariff import Tariff

Rows = slice | Ints


class Group(NamedTuple):
    """The choices that some homes have in common, and the tariff that these give them in the month."""

    choices: TariffChoices
    tariff: Tariff


def tariff_name_of(tariff: Tariff, choices: TariffChoices) -> str:
    """Return the name under which a report lists a home: that of its newest tariff."""
    named = tariff.find(choices[-1].name) if choices else None
    return named.name if named else tariff.name


class TariffGroups:
    """The G groups of a month's N homes. `choices` has those of the homes that have any, by meter.

    Attributes
    ----------
    of_home : (N,), the index of each home's group
    is_uniform : whether all homes have the prices that the ledger has
    """

    def __init__(
        self, month: Month, tariff: Tariff, choices: Mapping[str, TariffChoices], kind: MarketKind
    ) -> None:
        self._month = month
        numbers: dict[TariffChoices, int] = {}
        own = (choices.get(meter, ()) for meter in month.meters)
        self.of_home: Final = np.array([numbers.setdefault(each, len(numbers)) for each in own])
        self._days = [month.days[0] + timedelta(days=more) for more in range(-DAYS_BEFORE, len(month.days))]
        admissions = [
            decide_admission(tariff, numbers, day, is_peer_to_peer=kind == "peer-to-peer")
            for day in (self._days if tariff.tariffs or any(numbers) else ())
        ]
        self.market_tariff: Final = tariff.with_admissions(admissions)
        first, last = month.days[0], month.days[-1]
        self.groups: Final = [Group(each, own_tariff(tariff, each, first, last)) for each in numbers]
        self.is_uniform: Final = not tariff.tariffs and not any(numbers)

    def within(self, homes: slice) -> Iterator[tuple[int, Rows, Rows]]:
        """Yield each group of a block of homes, with its rows in the block and in the month."""
        if len(self.groups) == 1:
            yield 0, slice(None), homes
            return
        numbers = self.of_home[homes]
        for number in np.unique(numbers).tolist():
            rows = np.flatnonzero(numbers == number)
            yield number, rows, rows + (homes.start or 0)

    def own_feed_in_nano_per_wh(self, day: date) -> int | None:
        """Return the highest own feed-in price of the homes that take part on a day."""
        return highest_own_feed_in(self.market_tariff, (group.choices for group in self.groups), day)

    def in_market(self) -> Month:
        """Return the month as the market sees it, in which a home has no energy while it stays outside."""
        month = self._month
        days = self._days
        is_outside = np.array(
            [[stays_outside(self.market_tariff, group.choices, day) for day in days] for group in self.groups]
        )
        if not is_outside.any():
            return month
        seen = replace(month, history_wh=month.history_wh.copy(), net_wh=month.net_wh.copy())
        for day, by_group in zip(days, is_outside.T, strict=True):
            seen.day(day).net_wh[by_group[self.of_home]] = 0
        return seen
