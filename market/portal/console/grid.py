"""The grid operator's page: offers and deliveries, and forms to announce events and call reserve.

Only these forms of the console change anything. Staff send them, and only if the market keeps the grid
operator's key; an operator that keeps its own uses the commands.
"""

import asyncio
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Final, TypeVar

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.accounts.records import Account
from chaincode.services.delivery import calls_of
from chaincode.services.messages import Announce
from chaincode.services.records import EventRef
from identity.credentials import ClientIdentity
from market.grid import limits, operator, parsing
from market.grid.figures import GroupFigures, figures_of
from market.grid.overview import GridOverview, can_be_called, read_overview
from market.grid.refusals import explain
from market.office.changes.change_log import log_action
from market.portal import signing
from market.portal.context import the_author, the_portal
from market.portal.language import gettext
from market.portal.people.access import guests_too, may_open
from market.portal.responses import PageResponse, show
from market.storage.folder import GRID_OPERATOR
from market.storage.records.change_log import ChangeSubject
from network.client import AsyncClient, ClientError, CommitUnknown, Refused
from wattloom.logs import log
from wattloom.messages import Text, message_of

T = TypeVar("T")

bp = Blueprint("grid", __name__)
bp.add_app_template_global(calls_of)
bp.add_app_template_global(can_be_called)

MAX_MINUTES: Final = 25 * 60
LOGGED: Final = ("programme", "group", "start", "end", "minutes", "kw", "import_kw", "export_kw")
"""The form fields that are recorded in the change log."""


class Grid(msgspec.Struct, frozen=True, kw_only=True):
    """The programmes and events. If the ledger is unreachable, `overview` is None and `problem` says so.

    Fields
    ------
    account : that of the grid operator whose key the market keeps, if there is one
    can_announce : whether this person may send the page's forms
    limits : each group's limits, plan and shortfall, today and tomorrow
    """

    overview: GridOverview | None = None
    account: Account | None = None
    can_announce: bool = False
    limits: list[GroupFigures] = []
    problem: str = ""


@bp.get("/console/grid", endpoint="show")
@bp.get("/console/grid.json", endpoint="as_json")
def grid() -> PageResponse[Grid]:
    """Show what homes offer in each programme, and what each event of the last 60 days has delivered."""
    return show("grid.html", _figures())


def _figures() -> Grid:
    portal = the_portal()
    town = portal.town
    at_s = int(portal.now_s())

    async def read(client: AsyncClient) -> Grid:
        overview = await read_overview(client, town.settings.organisation, at_s=at_s)
        account = await operator.read_funds(client, town.party(GRID_OPERATOR))
        calendar, groups = town.settings.calendar, []
        for slots in (calendar.slots_of(calendar.day(at_s) + timedelta(days=more)) for more in (0, 1)):
            stated = await limits.read_limits(client, town.settings.organisation, slots)
            groups += figures_of(stated, slots, calendar.zone)
        return Grid(overview=overview, account=account, can_announce=_can_announce(), limits=groups)

    try:
        return _run(town.member("auditor"), read)
    except ClientError as error:
        log.warning("the grid's page lacks the ledger", reason=str(error))
        return Grid(problem=gettext("The ledger does not answer, so programmes and events cannot be shown."))


def _can_announce() -> bool:
    return may_open("console.grid.announce") and (the_portal().town.keys / GRID_OPERATOR).is_dir()


def _run(member: ClientIdentity, act: Callable[[AsyncClient], Awaitable[T]]) -> T:
    endpoint = the_portal().ledger()

    async def run() -> T:
        async with AsyncClient(
            endpoint.addresses,
            ca_certificate=endpoint.ca_certificate,
            identity=member,
            patience_s=signing.TIMEOUT_S,
            clock=endpoint.clock,
        ) as client:
            return await act(client)

    return asyncio.run(run())


def send(done: str, act: Callable[[AsyncClient], Awaitable[object]]) -> ResponseReturnValue:
    """Run a form's action as the grid operator, and show the page again, with the form if it was refused.

    `act` returns False if the action had already been done, and so changed nothing.
    """
    if not _can_announce():
        abort(403)
    try:
        is_repeated = _run(the_portal().town.member(GRID_OPERATOR), act) is False
    except parsing.Unfit:
        problem: Text = gettext("The ledger does not accept one of these values. Check the entries.")
        status = 422
    except operator.GridError as error:
        problem = message_of(error)
        status = 422
    except Refused as refusal:
        problem = explain(refusal)
        status = 409
    except CommitUnknown:
        _log_form(f"{done}, unanswered")  # the ledger may still have executed it
        problem = gettext("The ledger has not answered in time. Look below before you send this again.")
        status = 503
    except ClientError:
        problem = gettext("The ledger does not answer. Nothing was sent.")
        status = 503
    else:
        _log_form(done := "repeated" if is_repeated else done)
        return redirect(url_for(".show", done=done), code=303)
    return render_template("grid.html", figures=_figures(), refusal=problem), status


def _log_form(action: str) -> None:
    texts = {"action": action} | {name: request.form.get(name, "").strip() for name in LOGGED}
    # A repeated announcement does not change the event's power.
    texts["kw"] = "" if action == "repeated" else texts["kw"]
    texts["test"] = "1" if "test" in request.form else ""  # the field counts as set whatever its value is
    log_action(the_portal().records, the_author(), ChangeSubject.GRID, "", {}, texts)


def _event() -> EventRef:
    """Return the event that a form names. May raise `GridError`."""
    settings = the_portal().town.settings
    form = request.form
    start_s = parsing.moment_s(gettext("Start"), form.get("start", ""), settings.zone)
    programme_id = form.get("programme", "")
    return parsing.checked(
        EventRef(organisation=settings.organisation, programme_id=programme_id, start_s=start_s)
    )


@bp.post("/console/grid/announce")
@guests_too
def announce() -> ResponseReturnValue:
    """Announce an event."""

    async def act(client: AsyncClient) -> bool:
        ref = _event()
        form = request.form
        duration_s = 60 * parsing.scaled(gettext("Minutes"), form.get("minutes", ""), 1, most=MAX_MINUTES)
        wanted_w = parsing.power_w("kW", form.get("kw") or "0")
        parsing.checked(Announce(programme_id=ref.programme_id, start_s=ref.start_s, duration_s=duration_s))
        return (await operator.announce_once(client, ref, duration_s, wanted_w=wanted_w))[1]

    return send("announced", act)


@bp.post("/console/grid/call")
@guests_too
def call() -> ResponseReturnValue:
    """Call an event's reserve, or test it, from the next slot on."""
    return send("called", lambda client: operator.call(client, _event(), is_test="test" in request.form))


@bp.post("/console/grid/cancel")
@guests_too
def cancel() -> ResponseReturnValue:
    """Cancel an event whose promises are not firm yet."""
    return send("cancelled", lambda client: operator.cancel(client, _event()))


@bp.post("/console/grid/limit")
@guests_too
def limit() -> ResponseReturnValue:
    """Set a grid group's import and export limits for a time window."""

    async def act(client: AsyncClient) -> None:
        settings = the_portal().town.settings
        form = request.form
        start_s = parsing.moment_s(gettext("Start"), form.get("start", ""), settings.zone)
        end_s = parsing.moment_s(gettext("End"), form.get("end", ""), settings.zone)
        window = limits.window_of(start_s, end_s, form.get("import_kw"), form.get("export_kw"))
        await limits.state_limits(client, settings.organisation, form.get("group", ""), [window])

    return send("limited", act)


@bp.app_template_global()
def event_start(start_s: int) -> str:
    """Format an event's start time for a form field, in the community's time zone."""
    return parsing.time_text(start_s, the_portal().town.settings.zone)
