"""A member's energy by the official split, as the ledger has billed it, beside the community's sums."""

from contextlib import suppress
from datetime import date
from typing import Final

import msgspec
from flask import Blueprint, redirect, url_for
from flask.typing import ResponseReturnValue

from chaincode.api import NotFound
from chaincode.metering.records import PeriodRef
from chaincode.metering.split_records import OfficialSplit, SplitBill, SplitBillRef
from market.portal.answers import PageResponse, show
from market.portal.console.ledger import read_ledger
from market.portal.context import own_household, the_account, the_portal
from market.town.records.points import MeteringPoint
from network.client import Client, ClientError, Refused

bp = Blueprint("shared", __name__)

SHOWN_MONTHS: Final = 18


class SharedMonth(msgspec.Struct, frozen=True, kw_only=True):
    """A member's bill of a month, and what all members have received and given, by slots and by bills."""

    month: date
    bill: SplitBill
    received_milli_wh: int
    given_milli_wh: int
    billed_received_milli_wh: int
    billed_given_milli_wh: int


class SharedPage(msgspec.Struct, frozen=True, kw_only=True):
    """A member's metering points, and its billed months, the newest first; None while the ledger is away."""

    points: list[MeteringPoint]
    months: list[SharedMonth] | None


@bp.before_request
def _require_home() -> ResponseReturnValue | None:
    return None if the_account().home else redirect(url_for("homes.show"), code=303)


@bp.get("/money/shared", endpoint="show")
@bp.get("/money/shared.json", endpoint="as_json")
def shared() -> PageResponse[SharedPage]:
    """Show the energy that a member has received and given, in a market that bills by the official split."""
    portal, home = the_portal(), own_household().home
    starts_s = portal.records.stated_months(home)[::-1][:SHOWN_MONTHS]
    months: list[SharedMonth] | None = None if starts_s else []
    if starts_s:
        with suppress(ClientError), read_ledger() as reader:
            months = [month for each in starts_s if (month := _month(reader.client, home, each))]
    return show("shared.html", SharedPage(points=portal.records.points().get(home, []), months=months))


def _month(client: Client, home: str, start_s: int) -> SharedMonth | None:
    town = the_portal().town
    own = SplitBillRef(party_id=town.party(home), slot_start_s=start_s)
    try:
        bill = client.evaluate("metering:read_split_bill", own, SplitBill)
    except Refused as refusal:
        if refusal.code != NotFound.code:  # else a run was interrupted before it came to the ledger
            raise
        return None
    period = PeriodRef(organisation=town.settings.organisation, slot_start_s=start_s)
    split = client.evaluate("metering:read_split", period, OfficialSplit)
    return SharedMonth(
        month=town.settings.calendar.day(start_s),
        bill=bill,
        received_milli_wh=sum(split.received_milli_wh),
        given_milli_wh=sum(split.given_milli_wh),
        billed_received_milli_wh=split.billed_received_milli_wh,
        billed_given_milli_wh=split.billed_given_milli_wh,
    )
