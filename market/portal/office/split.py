"""The page that shows the treasurer how complete and how reliable each month's official split is."""

from typing import Final

import msgspec
from flask import Blueprint, redirect, render_template, url_for
from flask.typing import ResponseReturnValue

from market.portal.context import the_portal
from market.portal.office.split_upload import LARGEST_SPLIT_MB, SplitUpload, latest_upload, take_upload
from market.portal.people.access import may_open
from market.portal.responses import PageResponse, show
from market.readings.split_months import MonthQuality, month_qualities

bp = Blueprint("split", __name__)

SHOWN_MONTHS: Final = 18


class SplitPage(msgspec.Struct, frozen=True, kw_only=True):
    """The most recent completed months, newest first, and whether provisional values are billed.

    Only staff get the latest `upload`; while that is being read, no month is listed.
    """

    months: list[MonthQuality]
    bill_provisional: bool
    upload: SplitUpload | None


@bp.get("/office/split", endpoint="show")
@bp.get("/office/split.json", endpoint="as_json")
def split() -> PageResponse[SplitPage]:
    """Show how complete the grid operator's values are, in a market that bills by the official split."""
    upload = latest_upload(the_portal().town) if may_open("office.readings.take") else None
    answer = show("split.html", _figures(upload), largest_mb=LARGEST_SPLIT_MB)
    if upload is not None and upload.state == "reading":
        answer.headers["Refresh"] = "3"
    return answer


def import_split() -> ResponseReturnValue:
    """Import the request's file, and show the result, or that it is being read."""
    if (upload := take_upload()) is None:
        return redirect(url_for("office.split.show"), 303)
    page = render_template("split.html", figures=_figures(upload), largest_mb=LARGEST_SPLIT_MB)
    return page, {"imported": 200, "unconfirmed": 200, "refused": 422}.get(upload.state, 503)


def _figures(upload: SplitUpload | None) -> SplitPage:
    portal = the_portal()
    is_reading = upload is not None and upload.state == "reading"  # the page reloads, and months take seconds
    return SplitPage(
        months=month_qualities(
            portal.town, portal.records, portal.today(), most=0 if is_reading else SHOWN_MONTHS
        ),
        bill_provisional=portal.town.settings.readings.bill_provisional,
        upload=upload,
    )
