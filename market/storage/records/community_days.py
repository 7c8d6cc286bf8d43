"""Each billed day's cost to the whole community, and its cost in other scenarios. No row names a home."""

from typing import Final

import msgspec
from sqlalchemy import select

from market.agents.control.balance_history import DayFlow
from market.agents.pairing import BalanceWorth
from market.storage.records.part import RecordsPart
from market.storage.records.tables import community_days
from wattloom import DAY_S

WORTH_DAYS, FEWEST_DAYS = 28, 7
"""The live balance's saving is computed over `WORTH_DAYS`, of which `FEWEST_DAYS` must have an estimate."""


class CommunityCosts(msgspec.Struct, frozen=True, kw_only=True):
    """The billed homes' cost of energy and battery wear, nano; without VAT, fixed and peak charges.

    Fields
    ------
    alone_nano : at the tariff, had each home planned by itself
    sharing_nano : had they planned so, and then shared
    actual_nano : as it was
    home_days : the bills in these sums
    simulated_home_days : those whose devices were simulated alone. All others count as they were metered
    own_agent_home_days, gap_home_days : those that could not be simulated: the agent ran at home, or the
        devices' telemetry is incomplete
    """

    alone_nano: int
    sharing_nano: int
    actual_nano: int
    home_days: int
    simulated_home_days: int
    own_agent_home_days: int
    gap_home_days: int


class CommunityTrades(msgspec.Struct, frozen=True, kw_only=True):
    """The billed homes' firm and private trades of a day, taken net for each home and slot.

    Fields
    ------
    side : -1 if the energy is that of their sales, or 1 if it is that of their purchases, which were larger
    kept_wh : the part of `traded_wh` that the homes' own meters show
    gain_nano : what all homes have paid less than their tariff
    """

    side: int
    traded_wh: int
    kept_wh: int
    gain_nano: int


class CommunityDay(CommunityCosts, frozen=True, kw_only=True):
    """A day's costs.

    Fields
    ------
    balance_nano : what the live balance would have saved; None if unknown
    flow : what the live balance learns from the day; None if an earlier release has billed it
    trades : None likewise, and unless the day is peer-to-peer
    """

    balance_nano: int | None
    flow: DayFlow | None = None
    trades: CommunityTrades | None = None


_DAY: Final = msgspec.json.Decoder(CommunityDay)


class CommunityRecords(RecordsPart):
    """The part of `Records` that holds the community's sums of each billed day."""

    def community_days(self, first_s: int = 0) -> dict[int, CommunityDay]:
        """Return the community's totals of the days from `first_s` on, keyed by start, oldest first."""
        start = community_days.c.day_start_s
        rows = self._database.rows(select(community_days).where(start >= first_s).order_by(start))
        return {row.day_start_s: _DAY.decode(row.sums) for row in rows}

    def put_community_day(self, day_start_s: int, day: CommunityDay) -> None:
        """Store or replace a day."""
        self._put(community_days, [{"day_start_s": day_start_s, "sums": msgspec.json.encode(day)}])

    def balance_worth(self, now_s: int) -> BalanceWorth | None:
        """Return what the live balance would have saved in the last weeks; None while too little is known."""
        days = self.community_days(now_s - (WORTH_DAYS + 1) * DAY_S).values()
        known = [each.balance_nano for each in days if each.balance_nano is not None][-WORTH_DAYS:]
        if len(known) < FEWEST_DAYS:
            return None
        total_nano = sum(known)  # more than two digits would feign a precision
        return BalanceWorth(days=len(known), saved_nano=round(total_nano, 2 - len(str(total_nano))))
