"""The official split: the treasurer sees which months are complete, and of which quality."""

from typing import Final

import msgspec
from flask import Blueprint

from market.portal.answers import PageResponse, show
from market.portal.context import the_portal
from market.portal.office.uploads import LARGEST_MB
from market.town.readings.split_months import MonthQuality, month_qualities

bp = Blueprint("split", __name__)

SHOWN_MONTHS: Final = 18


class SplitPage(msgspec.Struct, frozen=True, kw_only=True):
    """The newest months that are over, the newest first, and whether provisional values are billed."""

    months: list[MonthQuality]
    bill_provisional: bool


@bp.get("/office/split", endpoint="show")
@bp.get("/office/split.json", endpoint="as_json")
def split() -> PageResponse[SplitPage]:
    """Show how complete the grid operator's values are, in a market that bills by the official split."""
    return show("split.html", split_figures(), largest_mb=LARGEST_MB)


def split_figures() -> SplitPage:
    """Return the page's figures."""
    portal = the_portal()
    months = month_qualities(portal.town, portal.records, portal.today(), most=SHOWN_MONTHS)
    return SplitPage(months=months, bill_provisional=portal.town.settings.readings.bill_provisional)
