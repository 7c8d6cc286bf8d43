"""The Community page: how much spare energy the homes had on recent days, and how much neighbours used.

The proof of a home's bill already contains these sums for every slot. The page shows only whole days, and
leaves out a day on which the sums would be close to the readings of one or two homes.
"""

from collections.abc import Iterable, Sequence
from datetime import date, timedelta
from functools import lru_cache
from typing import Final

import msgspec
import numpy as np
from flask import Blueprint, abort, redirect, request, url_for

from chaincode.metering.records import Sums, is_peer_to_peer
from chaincode.metering.sharing import NANO_KWH_PER_WH, covered_nano_kwh, offers_wh
from market.portal.chart_periods import PERIOD_DAYS, Period, asked_period, days_until
from market.portal.context import Portal, own_household, the_portal
from market.portal.language import lacks_sharing
from market.portal.money.home_bills import slot_figures
from market.portal.responses import PageResponse, show

bp = Blueprint("community", __name__)

DAYS: Final = 14
LEAST_REST: Final = 0.1
"""The minimum share of a sum that must come from homes other than the two largest contributors."""


class DaySurplus(msgspec.Struct, frozen=True, kw_only=True):
    """What homes fed in on a billed day that no trade took, and the part of it that neighbours used."""

    day: date
    spare_wh: int
    shared_wh: int


class SharedDay(DaySurplus, frozen=True, kw_only=True):
    """The community's sums of a billed day.

    Fields
    ------
    spare_wh, shared_wh : what homes fed in that no trade took, and the part of it that neighbours used
    given_wh, received_wh : what the home itself shared with neighbours, and what they shared with it
    to_other_utilities_wh, from_other_utilities_wh : the parts of those that were with other utilities' homes
    """

    homes: int
    given_wh: int
    received_wh: int
    to_other_utilities_wh: int
    from_other_utilities_wh: int


class CommunityDays(msgspec.Struct, frozen=True, kw_only=True):
    """The data of the Community page.

    Fields
    ------
    days : the billed days from `first` to `last` on which the home took part, the oldest first
    withheld : billed days that are left out because too few homes make up their sums
    period : None for the two weeks that the page shows by default
    """

    first: date
    last: date
    days: list[SharedDay]
    withheld: list[date]
    period: Period | None = None


@bp.get("/market/community", endpoint="show")
@bp.get("/market/community.json", endpoint="as_json")
def community() -> PageResponse[CommunityDays]:
    """Show what the community shared by day, in two weeks or in a `period`: `week` or `month`."""
    portal = the_portal()
    household = own_household()
    today = portal.today()
    # There is no chart of a single day, because the sums of a slot could reveal a home.
    period = asked_period(choices=("week", "month")) if "period" in request.args else None
    calendar = days_until(today - timedelta(days=1), PERIOD_DAYS[period] if period else DAYS)
    days, withheld = [], []
    from_s, until_s = (portal.slots_of(day).start for day in (calendar[0], today))
    for bill in portal.views.bills(portal.town.party(household.home), from_s, until_s):
        day = portal.local(bill.slot_start_s).date()
        basis = portal.views.basis(bill)
        own = slot_figures(portal, household.home, bill)
        if basis is None or own is None or not household.takes_part(day) or is_peer_to_peer(basis.period):
            continue
        spare_wh = sum(offers_wh(basis.sums))
        homes, hides_each_home = _homes_behind(portal, bill.slot_start_s, bill.sums)
        if spare_wh and not hides_each_home:
            withheld.append(day)
            continue
        days.append(
            SharedDay(
                day=day,
                homes=homes,
                spare_wh=spare_wh,
                shared_wh=used_by_neighbours_wh(basis.sums),
                given_wh=-int(own.shared_wh.clip(max=0).sum()),
                received_wh=int(own.shared_wh.clip(min=0).sum()),
                to_other_utilities_wh=-int(own.joint_wh.clip(max=0).sum()),
                from_other_utilities_wh=int(own.joint_wh.clip(min=0).sum()),
            )
        )
    if not (days or withheld or request.path.endswith(".json")) and lacks_sharing():
        abort(redirect(url_for("book.show"), code=303))  # where the community's trades are shown
    figures = CommunityDays(first=calendar[0], last=calendar[-1], days=days, withheld=withheld, period=period)
    return show("community_days.html", figures, calendar=calendar)


def surplus_days(portal: Portal, calendar: Sequence[date]) -> list[DaySurplus]:
    """Return the surplus of the billed days among consecutive days, from the stored sums; only for staff."""
    found = portal.views.sums_by_start(portal.slots_of(calendar[0]).start, portal.slots_of(calendar[-1]).stop)
    return [
        DaySurplus(
            day=portal.local(start_s).date(),
            spare_wh=sum(offers_wh(sums)),
            shared_wh=used_by_neighbours_wh(sums),
        )
        for start_s, sums in found.items()
    ]


def is_spread(parts_wh: Iterable[int]) -> bool:
    """Tell whether enough of a sum comes from beyond its two largest parts to keep each home private."""
    ordered = sorted(parts_wh, reverse=True)
    return sum(ordered[2:]) >= LEAST_REST * sum(ordered) > 0


def used_by_neighbours_wh(sums: Sums) -> int:
    """Return the surplus energy that any utility's homes used, through sharing or to cover a missed trade."""
    used_nano_kwh = sum(sum(each.given_nano_kwh) for each in sums.rounds)
    if sums.agreed:
        slots = zip(covered_nano_kwh(sums), sums.agreed.unmatched_wh, strict=True)
        used_nano_kwh += sum(covered for covered, by_partners_wh in slots if by_partners_wh > 0)
    to_others_wh = sum(max(-wh, 0) for wh in sums.joint.energy_wh) if sums.joint else 0
    return used_nano_kwh // NANO_KWH_PER_WH + to_others_wh


# All homes ask about the same days; a correction makes another version of the sums.
@lru_cache(4 * PERIOD_DAYS["month"])
def _homes_behind(portal: Portal, start_s: int, _version: int) -> tuple[int, bool]:
    """Return the number of homes in a day's sums, and whether supply and demand both pass `is_spread`."""
    readings = [each.metered_wh.values for each in portal.records.statements(start_s, start_s + 1)]
    metered_wh = np.array(readings, np.int64, ndmin=2)
    sides = ((side * metered_wh).clip(min=0).sum(axis=1).tolist() for side in (1, -1))
    return len(readings), all(map(is_spread, sides))
