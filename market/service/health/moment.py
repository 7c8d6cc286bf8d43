"""The input that all probes of one round of health checks share."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date
from typing import Final

from market.local_time import local_time
from market.storage.folder import Town
from market.storage.heartbeat import Heartbeat
from market.storage.records import Records
from market.storage.records.duty_journal import Entry
from market.storage.size_cache import SizeCache
from wattloom.messages import Message, day_and_time, joined

NAMED: Final = 5


@dataclass(frozen=True, slots=True)
class CheckMoment:
    """A market's state at the instant when its health is checked.

    Attributes
    ----------
    now_s : by the machine's clock, Unix seconds
    service : the service's last heartbeat
    last : the journal's newest entry; None if there is none, or the database is down
    records : None if the database is down
    cache : for results whose cost grows with the number of homes
    """

    town: Town
    now_s: int
    is_served: bool
    service: Heartbeat | None
    last: Entry | None
    records: Records | None = None
    cache: SizeCache = field(default_factory=SizeCache)

    @property
    def market_s(self) -> int:
        """The market's time, Unix seconds: a simulation's last duty, a test ledger's clock, or `now_s`."""
        if self.town.is_simulated and self.last is not None:
            return self.last.at_s
        clock = None if self.service is None else self.service.clock
        return self.now_s if clock is None else clock.market_s(self.now_s)

    @property
    def today(self) -> date:
        """The market's local day."""
        return self.day(self.market_s)

    def began_s(self, at_s: int) -> int:
        """Return a time of the market as a check's start; 0 in a simulation, whose checks use real time."""
        return 0 if self.town.is_simulated else at_s

    def day(self, at_s: int) -> date:
        """Return the local day of a time."""
        return local_time(at_s, self.town.settings.zone).date()

    def shown(self, at_s: int) -> Message:
        """Return a time to the minute, in the market's time zone."""
        return day_and_time(local_time(at_s, self.town.settings.zone))


def all_of(names: Sequence[object]) -> Message:
    """Join names or messages with the word "and"."""
    if len(names) < 2:
        return joined(names)
    return Message("%(first)s and %(second)s", first=all_of(names[:-1]), second=names[-1])


def some_of(names: Sequence[object], most: int = NAMED) -> Message:
    """Join the first `most` names, days or messages with commas, and add the count of the rest."""
    named = joined(names[:most])
    return (
        Message("%(names)s and %(count)s more", names=named, count=len(names) - most)
        if len(names) > most
        else named
    )
