"""The History page, which compares any day or month with another.

Periods differ in length, so all figures are those of a mean day. Curves go by the hours of the
community's clock.
"""

from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import Final

import msgspec
import numpy as np
from flask import Blueprint, abort, render_template, request
from numpy.typing import ArrayLike
from werkzeug.exceptions import NotFound

from market.households.household import Household
from market.households.readings import Source
from market.portal.context import Portal, own_household, the_portal
from market.portal.money.home_bills import BillLine, DayBill, day_bill, month_bills, month_end, sum_up
from market.portal.money.page import SHOWN_DAYS, date_of_address
from market.portal.responses import PageResponse, show

bp = Blueprint("history", __name__)

HOURS: Final = 24
LONGEST: Final = timedelta(days=366)
MONTH_CHARS: Final = len("2026-05")


class Period(msgspec.Struct, frozen=True, kw_only=True):
    """The energy and cost of an average day in a period.

    Fields
    ------
    name : 2026-05-04 or 2026-05
    first, last : its days, both included
    days : how many are billed
    use_wh, sun_wh : what the home used and its roof made; None where no device tells
    use_w : the mean in each hour of the day; empty where no device tells
    lines : energy and money as on bills
    on_invoice_nano : what it adds to the invoice, with VAT and fixed charges; None while a bill is corrected
    drawn_w : the mean power that the meter counted as import in each hour of the day; empty without bills
    """

    name: str
    first: date
    last: date
    days: int
    total_nano: int
    use_wh: int | None
    sun_wh: int | None
    use_w: list[int]
    lines: list[BillLine]
    on_invoice_nano: int | None = None
    drawn_w: list[int] = []


class History(msgspec.Struct, frozen=True, kw_only=True):
    """Two periods, and the months that have bills, the latest first."""

    first: Period
    second: Period
    months: list[date]


@bp.get("/history", endpoint="show")
@bp.get("/history.json", endpoint="as_json")
def history() -> PageResponse[History]:
    """Show two periods side by side; without a choice the last billed day, and the one a week before.

    `?first=2026-05&second=2026-05-04` chooses them; `first_until` and `second_until` name other last days.
    A period ends after a year at the latest.
    """
    portal = the_portal()
    household = own_household()
    today = portal.today()
    known = month_bills(portal, household, today - timedelta(days=SHOWN_DAYS), month_end(today))
    last = known[-1].days[-1].day if known else today - timedelta(days=1)
    months = [each.month for each in reversed(known)]

    def compare(asked: Mapping[str, str]) -> History:
        first, second = (
            _period(portal, household, asked.get(name) or str(usual), asked.get(f"{name}_until", ""))
            for name, usual in (("first", last), ("second", last - timedelta(days=7)))
        )
        return History(first=first, second=second, months=months)

    try:
        return show("history.html", compare(request.args))
    except NotFound:  # of a date that cannot be
        if request.path.endswith(".json"):
            abort(422)
        return PageResponse(render_template("history.html", figures=compare({}), is_refused=True), 422)


@bp.app_template_global()
def energy_of(lines: Sequence[BillLine], ways: Sequence[str], bought: bool) -> int:
    """Return the energy bought, or sold, in the given kinds of trade."""
    return sum(abs(line.energy_wh) for line in lines if line.way in ways and (line.energy_wh > 0) == bought)


def _period(portal: Portal, household: Household, name: str, until: str) -> Period:
    is_month = len(name) == MONTH_CHARS
    first = date_of_address(f"{name}-01" if is_month else name)
    end = month_end(first) if is_month else first + timedelta(days=1)
    if until:
        first, last = sorted((first, date_of_address(until)))
        end = first + min(last - first + timedelta(days=1), LONGEST)
    days = [first + timedelta(days=number) for number in range((end - first).days)]
    bills = [bill for day in days if (bill := day_bill(portal, household, day)) is not None]
    use_wh, sun_wh, use_w = _devices(portal, household, bills)
    invoiced_nano = [bill.on_invoice.total_nano for bill in bills if bill.on_invoice]
    is_known = bills and len(invoiced_nano) == len(bills)
    return Period(
        name=name,
        first=first,
        last=days[-1],
        days=len(bills),
        total_nano=round(sum(each.total_nano for each in bills) / max(len(bills), 1)),
        use_wh=use_wh,
        sun_wh=sun_wh,
        use_w=use_w,
        lines=[
            msgspec.structs.replace(
                line,
                energy_wh=round(line.energy_wh / len(bills)),
                amount_nano=round(line.amount_nano / len(bills)),
            )
            for line in sum_up(line for bill in bills for line in bill.lines)
        ],
        on_invoice_nano=round(sum(invoiced_nano) / len(bills)) if is_known else None,
        drawn_w=_drawn_w(portal, bills) if bills else [],
    )


def _drawn_w(portal: Portal, bills: Sequence[DayBill]) -> list[int]:
    slots = [slot for bill in bills for slot in bill.slots]
    hours = np.array([portal.local(slot.start_s).hour for slot in slots], dtype=int)
    drawn_wh = [max(sum(line.energy_wh for line in slot.lines), 0) for slot in slots]
    slots_s = np.bincount(hours, minlength=HOURS) * portal.town.settings.slot_s
    return _mean_w(np.bincount(hours, drawn_wh, HOURS), slots_s)


def _mean_w(energy_wh: ArrayLike, duration_s: ArrayLike) -> list[int]:
    watts = np.multiply(energy_wh, 3600) / np.maximum(duration_s, 1)
    return [round(each) for each in watts.tolist()]


def _devices(
    portal: Portal, household: Household, bills: Sequence[DayBill]
) -> tuple[int | None, int | None, list[int]]:
    """Return mean daily use and solar energy (Wh) and mean use by hour (W), from complete telemetry days."""
    if not bills:
        return None, None, []
    first, last = (portal.slots_of(bill.day) for bill in (bills[0], bills[-1]))
    found = portal.records.readings(first.start, last.start + 1, source=Source.LIVE, home=household.home)
    use_wh = np.zeros(HOURS)
    slots_s = np.zeros(HOURS)
    days, sun_wh = 0, 0
    for day_start_s, homes in found.items():
        slots = portal.slots_of(portal.local(day_start_s).date())
        reading = homes[household.home]
        if len(reading.load_wh) == len(slots) and not reading.missing:
            hours = [portal.local(start_s).hour for start_s in slots]
            use_wh += np.bincount(hours, reading.load_wh, HOURS)
            slots_s += np.bincount(hours, minlength=HOURS) * slots.step
            days = days + 1
            sun_wh = sun_wh + sum(reading.sun_wh)
    if not days:
        return None, None, []
    return round(use_wh.sum() / days), round(sun_wh / days), _mean_w(use_wh, slots_s)
