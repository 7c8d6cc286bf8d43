"""A home's personal data: export and erasure."""

import io
import zipfile
from collections.abc import Iterator
from datetime import date, timedelta
from pathlib import Path
from typing import Final

import msgspec
from flask import Blueprint, Response, abort, g, render_template, request, session
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from market.agents.forecast.before_joining import read_history
from market.billing.bank.arrears import lines_of
from market.billing.bank.items import Receivables
from market.billing.invoicing import documents
from market.billing.invoicing.table_files import read_table
from market.billing.letters.home_reminders import reminders_of
from market.billing.letters.reminders import pdf_of
from market.grid.baselines import own_baseline
from market.households.household import Household
from market.households.readings import Source
from market.office.changes.change_log import log_erasure
from market.office.customers.lookup import customer_of
from market.portal.context import Portal, own_household, the_account, the_portal
from market.portal.language import gettext
from market.portal.people.access import guests_too, sees_customer, sign_in_names
from market.portal.people.passwords import DEVICE_COOKIE, require_password
from market.portal.responses import PageResponse, download, show
from market.portal.trading.desk_figures import trade_figures
from market.portal.trading.listed_offers import own_offers
from market.portal.trading.private_trades import declared_by
from market.read_model.records import TradesBySource
from market.readings.split_months import read_split_month
from market.service.duties.erasure import ask_for_erasure, erasure_day, last_day
from market.service.private_trading import desk_of
from market.storage.modes import split_months
from market.storage.records.change_log import ChangeAuthor
from market.storage.records.plans import DAY_PLANS_KEPT_S
from market.users.user_accounts import Role
from wattloom import DAY_S

bp = Blueprint("home_data", __name__)

ALWAYS_S: Final = 2**40
"""A time later than that of any record."""


class Erasure(msgspec.Struct, frozen=True, kw_only=True):
    """The consequences of requesting erasure today.

    Fields
    ------
    people : whose accounts are erased at once
    last_day : on which the home takes part
    erased_on : when the utility's records of it are erased
    """

    home: str
    people: list[str]
    last_day: date
    erased_on: date


@bp.post("/home/data.zip")
@guests_too
def export() -> Response:
    """Download all stored data of the home as a ZIP file.

    Guests are refused. The utility's staff do not get the data of the home's portal accounts.
    """
    portal = the_portal()
    household = own_household()
    if the_account().role is Role.GUEST:
        abort(403)
    require_password()
    name = household.home
    data = _of_home(portal, household)
    if the_account().role is Role.HOME:
        data |= _of_people(portal, name)
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("README.txt", _explanation())
        for title, record in data.items():
            archive.writestr(f"{title}.json", msgspec.json.format(msgspec.json.encode(record, enc_hook=list)))
        for title, content in _documents(portal.town.invoices, name) if sees_customer() else ():
            archive.writestr(title, content)
    return download(packed.getvalue(), f"{name}.zip", "application/zip")


@bp.get("/home/erasure", endpoint="show")
@bp.get("/home/erasure.json", endpoint="as_json")
def erasure() -> PageResponse[Erasure]:
    """Show what erasure removes, and when."""
    return show("erasure.html", _erasure(the_portal(), own_household()))


@bp.post("/home/erasure")
def erase() -> ResponseReturnValue:
    """Erase the home's accounts now, and its other records once its last bill is final."""
    portal = the_portal()
    household = own_household()
    figures = _erasure(portal, household)
    require_password()
    if request.form.get("home", "").strip().casefold() != household.home.casefold():
        problem = gettext("Type %(name)s to show that you mean it", name=household.home)
        return render_template("erasure.html", figures=figures, problem=problem), 422
    log_erasure(portal.town, portal.records, household, figures.last_day)  # first: no crash may hide it
    ask_for_erasure(portal.records, household, portal.today())
    portal.accounts.erase(household.home)
    session.clear()
    g.account = None
    answer = Response(render_template("erasure.html", figures=figures, is_done=True))
    answer.delete_cookie(DEVICE_COOKIE)
    return answer


def _erasure(portal: Portal, household: Household) -> Erasure:
    today = portal.today()
    last = last_day(household, today)
    people = sign_in_names(household.home)
    erased_on = max(erasure_day(last), today + timedelta(days=1))
    return Erasure(home=household.home, people=people, last_day=last, erased_on=erased_on)


def _documents(folder: Path, home: str) -> Iterator[tuple[str, bytes]]:
    """Yield the files of a home's invoices and reminders, each with its name in the export."""
    for issued in documents.invoices_of(folder, home):
        pdf = documents.pdf_of(folder, issued)
        if pdf.is_file():
            yield f"invoices/{pdf.name}", pdf.read_bytes()
        if table := read_table(pdf):
            yield f"invoices/{pdf.stem}.csv", table
    for number in reminders_of(folder, home):
        if (pdf := pdf_of(folder, number)).is_file():
            yield f"reminders/{number}.pdf", pdf.read_bytes()


def _of_home(portal: Portal, household: Household) -> dict[str, object]:
    name = household.home
    party = portal.town.party(household.home)
    records = portal.records
    sources = [source for source in Source if source not in (Source.HELD, Source.REFUSED)]
    readings = {source: records.readings(0, ALWAYS_S, source=source, home=name) for source in sources}
    bills = portal.views.bills(party, 0, ALWAYS_S)
    registered = portal.views.home(party)
    statements = records.statements(0, ALWAYS_S, home=name)
    desk = desk_of(portal.town, name)
    now_s = int(portal.now_s())
    lost_days_s = [  # days removed by a move that was entered late; their readings belong to another tenant
        each.slot_start_s
        for each in statements
        if not household.takes_part(portal.local(each.slot_start_s).date())
    ]
    by_source = {
        source.value: {str(portal.local(day).date()): homes[name] for day, homes in found.items()}
        for source, found in readings.items()
    }
    history = read_history(portal.town.settings.calendar, records, [household], 0, ALWAYS_S)[name]
    if history:
        by_source["history"] = {str(day): reading for day, reading in history.items()}
    return {
        "home": household,
        "registration": registered,
        "readings": by_source,
        "plan": records.plans(name),
        "appliance_runs": records.appliance_runs([name]).get(name, ()),
        "day_plans": _day_plans(portal, name),
        "session_faults": [
            portal.local(each.day_start_s).date() for each in records.session_faults() if each.home == name
        ],
        "trades": {} if registered is None else _trades(portal, party, registered.registered.at_s),
        "private_trades": declared_by(portal, name),
        "private_offers": [trade_figures(each, now_s) for each in desk.trades()],
        "public_offers": own_offers(desk.public_offers(), desk.trades(), now_s),
        "sale_limits": desk.sale_limits(),
        "statements": [statement.portable() for statement in statements],
        "bills": [
            version for bill in bills for version in portal.views.bill_versions(party, bill.slot_start_s)
        ],
        "archived": [each.row for each in records.archived_of_home(name)],
        "baselines": {
            digest: own
            for digest, each in records.baselines_of_home(name, lost_days_s=lost_days_s).items()
            if (own := own_baseline(each, household.takes_part))
        },
        "payments": portal.views.movements(party, 0, ALWAYS_S),
        "agents": portal.views.agents(party),
    } | (_of_member(portal, household) if portal.town.mode.has_metering_points else {})


def _of_member(portal: Portal, household: Household) -> dict[str, object]:
    """Return a member's metering points, and their shared energy by month."""
    town, records, stays = portal.town, portal.records, {household.home: household}
    months = (
        read_split_month(town, records, each, stays) for each in split_months(town, records, portal.today())
    )
    return {
        "metering_points": records.points_of(household.home),
        "shared_energy": [
            {"point": each.point.point, "direction": each.point.direction, "slot_start_s": each.slots.start}
            | {"shared_milli_wh": each.shared_milli_wh.tolist(), "quality": each.quality.tolist()}
            for month in months
            for each in month.values
            if each.quality.any()
        ],
    }


def _day_plans(portal: Portal, name: str) -> dict[date, list[int]]:
    """Return a hosted home's planned energy from neighbours by day, for the days still stored."""
    days = (portal.today() + timedelta(days=number) for number in range(-DAY_PLANS_KEPT_S // DAY_S - 1, 2))
    found = {day: portal.records.day_plans(portal.slots_of(day).start).get(name) for day in days}
    return {day: plan for day, plan in found.items() if plan is not None}


def _trades(portal: Portal, party: str, since_s: int) -> dict[date, TradesBySource]:
    """Return a home's trades of each day up to tomorrow."""
    first = portal.local(since_s).date()
    days = (first + timedelta(days=number) for number in range((portal.today() - first).days + 2))
    return {day: portal.views.trades(party, portal.slots_of(day)) for day in days}


def _of_people(portal: Portal, home: str) -> dict[str, object]:
    books = Receivables(portal.town.invoices, home)
    with portal.records.change_log() as log:  # as with visits, only the utility knows who it was
        changes = [replace(each, by=ChangeAuthor(each.by.way)) for each in log.entries(home=home)]
    return {
        "customer": customer_of(portal.town, portal.records, home),
        "changes": changes,
        "bank": [
            each for each in lines_of(books) if each.shares and each.shares.keys() <= books.claims.keys()
        ],
        "accounts": portal.accounts.export(home),
    }


def _explanation() -> str:
    return gettext(
        "These files hold your home's data. Names tell the unit: _wh is watt-hours, _nano is a billionth of "
        "the currency, _s is seconds since 1970 (UTC). A day's lists have one value for each time slot, from "
        "midnight on. Passwords and secret keys are left out, and so are your agent's single orders, "
        "which only the market's ledger keeps."
    )
