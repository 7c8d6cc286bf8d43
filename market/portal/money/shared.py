"""A member's page under the official split: its energy and saving, its bills, and the community's surplus."""

from collections.abc import Sequence
from contextlib import suppress
from datetime import date
from itertools import groupby

import msgspec
from babel.dates import format_skeleton
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.api import NotFound
from chaincode.metering.records import PeriodRef
from chaincode.metering.split_records import OfficialSplit, SplitBill, SplitBillRef
from market.local_time import runs_of_days
from market.portal.console.ledger import read_ledger
from market.portal.context import own_household, the_account, the_portal
from market.portal.form_fields import FormError
from market.portal.language import locale
from market.portal.money.price_form import price_label, save_prices
from market.portal.money.shared_months import SHOWN_MONTHS, SharedMonth, shared_months
from market.portal.money.surplus import SurplusLevel, surplus_by_hour
from market.portal.responses import PageResponse, show
from market.storage.records.points import MeteringPoint
from market.users.stated_prices import COMMUNITY, StatedPrices
from market.users.user_accounts import OFFICE
from network.client import Client, ClientError, Refused

bp = Blueprint("shared", __name__)
bp.add_app_template_global(price_label)


class SharedPage(msgspec.Struct, frozen=True, kw_only=True):
    """A member's metering points and months, the newest first.

    Fields
    ------
    month : the one that `?month=2026-03` names, or else the newest; the next two fields are of it
    awaits_members : whether some members are still to be billed
    surplus : for each local hour from midnight on; None with less than a week of values
    prices : the member's own; None for staff and auditors
    grid_fees : the reductions that the treasurer has stated
    """

    points: list[MeteringPoint]
    months: list[SharedMonth]
    month: date | None
    awaits_members: bool
    surplus: list[SurplusLevel] | None
    prices: list[StatedPrices] | None
    grid_fees: list[StatedPrices]
    is_ledger_away: bool


@bp.before_request
def _require_home() -> ResponseReturnValue | None:
    return None if the_account().home else redirect(url_for("homes.show"), code=303)


@bp.get("/money/shared", endpoint="show")
@bp.get("/money/shared.json", endpoint="as_json")
def shared() -> PageResponse[SharedPage]:
    """Show a member's energy and saving in a `month`, in a market that bills by the official split."""
    return show("shared.html", _figures())


@bp.post("/money/shared/prices")
def state_prices() -> ResponseReturnValue:
    """Save the member's own prices from a given day on, or remove the prices entered for that day."""
    try:
        save_prices(own_household().home, ("supplier", "buyer", "grid"))
    except FormError as error:
        return show("shared.html", _figures(), problem=str(error)), 422
    return redirect(url_for("shared.show", month=request.args.get("month")), code=303)


@bp.app_template_global()
def hours_of(levels: Sequence[SurplusLevel], level: str) -> list[str]:
    """Format the hours that have the given surplus level as ranges, such as 10:00-15:00."""
    runs = (list(run) for found, run in groupby(range(len(levels)), levels.__getitem__) if found == level)
    return [f"{run[0]}:00\N{EN DASH}{run[-1] + 1}:00" for run in runs]


@bp.app_template_global()
def day_ranges(days: Sequence[date]) -> str:
    """Format sorted days as ranges, in the reader's language and without the year."""
    ends = (sorted({run[0], run[-1]}) for run in runs_of_days(days))
    named = ([format_skeleton("MMMd", day, locale=locale()) for day in each] for each in ends)
    return ", ".join(" \N{EN DASH} ".join(each) for each in named)


def _figures() -> SharedPage:
    portal = the_portal()
    household = own_household()
    home, book = household.home, portal.accounts.prices
    prices = None if the_account().role in OFFICE else book.of(home)
    bills = _bills(home)
    months = list(shared_months(portal, household, bills or {}, prices))
    chosen = next(iter(months), None)
    if asked := request.args.get("month"):
        chosen = next((each for each in months if f"{each.month:%Y-%m}" == asked), None) or abort(404)
    return SharedPage(
        points=portal.records.points_of(home),
        months=months,
        month=chosen.month if chosen else None,
        awaits_members=_awaits_members(chosen.month) if chosen and chosen.bill else False,
        surplus=surplus_by_hour(portal, chosen.month) if chosen else None,
        prices=prices,
        grid_fees=book.of(COMMUNITY),
        is_ledger_away=bills is None,
    )


def _bills(home: str) -> dict[date, SplitBill] | None:
    """Return a member's bills by month; None while the ledger is away."""
    portal = the_portal()
    if not (starts_s := portal.records.stated_months(home)[-SHOWN_MONTHS:]):
        return {}
    with suppress(ClientError), read_ledger() as reader:
        found = {portal.local(each).date(): _bill(reader.client, home, each) for each in starts_s}
        return {month: bill for month, bill in found.items() if bill is not None}
    return None


def _bill(client: Client, home: str, start_s: int) -> SplitBill | None:
    own = SplitBillRef(party_id=the_portal().town.party(home), slot_start_s=start_s)
    try:
        return client.evaluate("metering:read_split_bill", own, SplitBill)
    except Refused as refusal:
        if refusal.code != NotFound.code:  # else a run was interrupted before it came to the ledger
            raise
        return None


def _awaits_members(month: date) -> bool:
    """Tell whether a month's bills lack some energy. The totals would show what a late member adds."""
    portal = the_portal()
    period = PeriodRef(
        organisation=portal.town.settings.organisation, slot_start_s=portal.slots_of(month).start
    )
    with suppress(ClientError), read_ledger() as reader:
        split = reader.client.evaluate("metering:read_split", period, OfficialSplit)
        billed_milli_wh = split.billed_received_milli_wh, split.billed_given_milli_wh
        return billed_milli_wh != (sum(split.received_milli_wh), sum(split.given_milli_wh))
    return False
