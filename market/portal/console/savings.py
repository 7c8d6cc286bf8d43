"""The community's monthly savings from sharing, and its additional savings from coordination."""

from collections.abc import Sequence
from datetime import date
from itertools import groupby

import msgspec
from flask import Blueprint

from market.agents.pairing import BalanceWorth
from market.households.consent import Purpose
from market.households.household import Household
from market.portal.context import the_portal
from market.portal.responses import PageResponse, show
from market.storage.records.community_days import CommunityCosts

bp = Blueprint("savings", __name__)


class ComparedCosts(CommunityCosts, frozen=True, kw_only=True):
    """The cost of some billed days, and the savings from sharing and coordination; negative for a loss.

    Fields
    ------
    month : its first day; None for the sum of all months
    by_sharing_nano : `alone_nano` less `sharing_nano`
    by_coordination_nano : `sharing_nano` less `actual_nano`
    unsteered_home_days : the remaining bills, of homes in which the community had no device to steer
    """

    month: date | None
    days: int
    by_sharing_nano: int
    by_coordination_nano: int
    unsteered_home_days: int


class BalanceHomes(msgspec.Struct, frozen=True, kw_only=True):
    """How today's homes stand on the live balance.

    Fields
    ------
    following : those that have agreed, and whose agents may read their devices
    unanswered : hosted homes with a battery or a car; the utility does not know the devices of other homes
    """

    homes: int
    following: int
    declined: int
    unanswered: int


class CommunitySavings(msgspec.Struct, frozen=True, kw_only=True):
    """The community's monthly costs, newest first, and the estimated extra saving from the live balance."""

    total: ComparedCosts
    months: list[ComparedCosts]
    balance_worth: BalanceWorth | None
    balance_homes: BalanceHomes


@bp.get("/console/savings", endpoint="show")
@bp.get("/console/savings.json", endpoint="as_json")
def savings() -> PageResponse[CommunitySavings]:
    """Show the community's cost alone, with plain sharing, and as it was, by month."""
    portal = the_portal()
    today = portal.today()
    days = portal.records.community_days()
    by_month = groupby(reversed(days), key=lambda start_s: portal.local(start_s).date().replace(day=1))
    figures = CommunitySavings(
        total=_compared(list(days.values()), None),
        months=[_compared([days[each] for each in starts], month) for month, starts in by_month],
        balance_worth=portal.records.balance_worth(int(portal.now_s())),
        balance_homes=_balance_homes(
            [home for home in portal.records.households() if home.takes_part(today)]
        ),
    )
    return show("community_savings.html", figures)


def _balance_homes(homes: Sequence[Household]) -> BalanceHomes:
    reporting = [home for home in homes if home.allows(Purpose.DEVICES) or not home.is_hosted]
    undeclined = [home for home in homes if not home.has_declined(Purpose.BALANCE)]
    return BalanceHomes(
        homes=len(homes),
        following=sum(home.allows(Purpose.BALANCE) for home in reporting),
        declined=len(homes) - len(undeclined),
        unanswered=sum(home.could_join_balance for home in undeclined),
    )


def _compared(days: Sequence[CommunityCosts], month: date | None) -> ComparedCosts:
    sums = {name: sum(getattr(each, name) for each in days) for name in CommunityCosts.__struct_fields__}
    explained = sums["simulated_home_days"] + sums["own_agent_home_days"] + sums["gap_home_days"]
    return ComparedCosts(
        month=month,
        days=len(days),
        by_sharing_nano=sums["alone_nano"] - sums["sharing_nano"],
        by_coordination_nano=sums["sharing_nano"] - sums["actual_nano"],
        unsteered_home_days=sums["home_days"] - explained,
        **sums,
    )
