"""Services to the grid: a family opts in to programmes, skips events, and sees what came of past ones."""

from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from msgspec.structs import replace

from chaincode.api.errors import NotFound
from chaincode.services.delivery import asked_wh
from chaincode.services.errors import EventTooLate, OutsideTerms
from chaincode.services.messages import (
    HomeEvent,
    HomeRef,
    HomeServices,
    OptIn,
    OrganisationRef,
    PageOfEvents,
    ProgrammeId,
)
from chaincode.services.records import Board, GridEvent, Phase, Promise, Terms
from market.agents.grid.promises import AgentPromise
from market.agents.grid.services import EventInvitation, note_skipped
from market.households.household import Household
from market.portal import signing
from market.portal.context import Portal, own_household, the_portal
from market.portal.form_fields import KW, FormError, read_number
from market.portal.formats import energy, money, power
from market.portal.home.custody import custody_of
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.portal.signing import ContractCall
from market.portal.today.pledges import event_time, named_pledge
from network.client import Client, ClientError, Refused, list_all
from wattloom import DAY_S

bp = Blueprint("services", __name__)

PAST_S: Final = 31 * DAY_S
PAST_EVENTS: Final = 20
"""Number of recent events looked up; the Money page has all payments."""


class OpenProgramme(msgspec.Struct, frozen=True, kw_only=True):
    """An open programme; `power_w` is the power with which the home has opted in, or 0."""

    programme_id: str
    terms: Terms
    power_w: int


class EventResult(msgspec.Struct, frozen=True, kw_only=True):
    """An event that is over, and for which the home has promised something."""

    event: GridEvent
    asked_wh: int
    delivered_wh: int
    earned_nano: int
    penalty_nano: int


class GridServices(msgspec.Struct, frozen=True, kw_only=True):
    """A home's services to the grid.

    Fields
    ------
    suggested_w : the power of its battery, as far as its utility knows it
    pledges, outcomes : its parts in events to come, and in past ones, newest first
    problem : why they could not be read from the ledger
    """

    at_s: int
    agent_is_elsewhere: bool
    suggested_w: int
    offers: list[OpenProgramme] = []
    pledges: list[AgentPromise] = []
    outcomes: list[EventResult] = []
    problem: str = ""


@bp.get("/home/services", endpoint="show")
@bp.get("/home/services.json", endpoint="as_json")
def services() -> PageResponse[GridServices]:
    """Show the grid operator's programmes, and the home's events."""
    return show("services.html", _figures(the_portal(), own_household()))


@bp.post("/home/services")
def choose() -> ResponseReturnValue:
    """Opt in to a programme with a power, change that, or leave."""
    named = request.form.get("programme")
    choice = request.form.get("choice")
    offer = next((each for each in _known().offers if each.programme_id == named), None)
    if offer is None:
        raise FormError(gettext("This programme is not open any more."))
    if choice == "leave":
        call = ContractCall("services:opt_out", ProgrammeId(programme_id=offer.programme_id))
        return _send(call, gettext("Leave this programme")) or _done("left")
    if choice != "join":
        abort(400)
    power_kw = read_number("power_kw", KW)
    most_w = round(1_000 * own_household().connection_kw)
    if power_kw is None or not offer.terms.least_w <= 1_000 * power_kw <= most_w:
        bounds = {"least": power(offer.terms.least_w), "most": power(most_w)}
        raise FormError(gettext("Give a power between %(least)s and %(most)s.") % bounds)
    opt_in = OptIn(programme_id=offer.programme_id, power_w=round(1_000 * power_kw))
    title = gettext("Take part with up to %(power)s", power=power(opt_in.power_w))
    return _send(ContractCall("services:opt_in", opt_in), title) or _done("joined")


@bp.post("/home/skip-event")
def skip() -> ResponseReturnValue:
    """Skip a grid event; this cannot be undone."""
    portal = the_portal()
    home = own_household().home
    event = named_pledge(_known().pledges).event
    title = gettext("Skip this event") + f": {event_time(event)}"
    if asking := _send(ContractCall("services:skip", event.ref), title):
        return asking
    note_skipped(portal.records, home, event.ref)
    return redirect(url_for("services.show", _anchor="events"), code=303)


@bp.app_template_global()
def outcome_sentence(outcome: EventResult) -> str:
    """Describe an event's result for the home."""
    event = outcome.event
    if event.phase is Phase.VOID:
        return gettext("Your utility has not proven it in time, so nothing is paid or charged.")
    if event.phase is not Phase.SETTLED:
        return gettext("It is paid once the day's meter readings are billed.")
    values = {"delivered": energy(outcome.delivered_wh), "asked": energy(outcome.asked_wh)}
    sentences = [gettext("Your home delivered %(delivered)s of %(asked)s.") % values]
    if outcome.penalty_nano:
        sentences.append(gettext("The penalty was %(amount)s.", amount=money(outcome.penalty_nano)))
    if outcome.delivered_wh and event.relief_wh < event.delivered_wh:
        sentences.append(gettext("Pay was cut, because other homes drew more than usual."))
    return " ".join(sentences)


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def explain(error: ClientError | FormError) -> ResponseReturnValue:
    """Show why the change was refused."""
    reasons = {
        EventTooLate.code: gettext("It is too late to skip this event: promises are firm."),
        OutsideTerms.code: gettext("This is more than your connection carries, or your agent may trade."),
        NotFound.code: gettext("Your home has no part in this any more, or is not on the ledger yet."),
    }
    problem = (reasons.get(error.code) if isinstance(error, Refused) else None) or signing.problem_of(error)
    return render_template(
        "services.html", figures=_figures(the_portal(), own_household()), problem=problem
    ), 422


def _send(call: ContractCall, title: str) -> str:
    """Send a call signed with the home's key; if a browser holds the key, return the page for signing."""
    portal = the_portal()
    home = own_household().home
    if (key := custody_of(portal, home).browser) is None:
        signing.submit(call, portal.town.member(home))
    elif "confirmed" in request.form:
        signing.send(signing.signed_by_browser(call, key))
    else:
        names = ("programme", "choice", "power_kw", "event")
        return signing.ask_to_confirm(
            call, key, title, [], **{each: request.form.get(each, "") for each in names}
        )
    return ""


def _done(what: str) -> ResponseReturnValue:
    return redirect(url_for("services.show", done=what), code=303)


def _known() -> GridServices:
    figures = _figures(the_portal(), own_household())
    if figures.problem:
        raise FormError(figures.problem)
    return figures


def _figures(portal: Portal, household: Household) -> GridServices:
    figures = GridServices(
        at_s=int(portal.now_s()),
        agent_is_elsewhere=not household.is_hosted,
        suggested_w=round(1_000 * household.battery.power_kw) if household.battery else 0,
    )
    try:
        with signing.client_of(portal.town.member("utility")) as client:
            return _read(client, portal, household.home, figures)
    except ClientError as error:
        return replace(figures, problem=signing.problem_of(error))


def _read(client: Client, portal: Portal, home: str, figures: GridServices) -> GridServices:
    party_id = portal.town.party(home)
    organisation = portal.town.settings.organisation
    at_s = figures.at_s
    board = client.evaluate("services:read_board", OrganisationRef(organisation=organisation), Board)
    own = client.evaluate("services:read_home", HomeRef(party_id=party_id), HomeServices)
    powers_w = {each.programme_id: each.power_w for each in own.members}
    plan = portal.records.plans(home).get(home)
    recent = PageOfEvents(organisation=organisation, from_s=max(at_s - PAST_S, 0))
    over = [
        each for each in list_all(client, "services:list_events", recent, GridEvent) if each.end_s <= at_s
    ]
    outcomes = (_outcome(client, party_id, each) for each in reversed(over[-PAST_EVENTS:]))
    return replace(
        figures,
        offers=[
            OpenProgramme(
                programme_id=each.programme_id, terms=each.terms, power_w=powers_w.get(each.programme_id, 0)
            )
            for each in board.programmes
        ],
        pledges=[
            EventInvitation(event, promise).merged(plan.pledges if plan else [])
            for event in board.events
            for promise in own.promises
            if promise.event == event.ref and event.end_s > at_s
        ],
        outcomes=[each for each in outcomes if each is not None],
    )


def _outcome(client: Client, party_id: str, event: GridEvent) -> EventResult | None:
    try:
        promise = client.evaluate(
            "services:read_promise", HomeEvent(party_id=party_id, event=event.ref), Promise
        )
    except Refused as refusal:
        if refusal.code != NotFound.code:
            raise
        return None
    if not promise.power_w:
        return None
    return EventResult(
        event=event,
        asked_wh=sum(asked_wh(event, promise.power_w)),
        delivered_wh=sum(promise.delivered_wh),
        earned_nano=promise.earned_nano,
        penalty_nano=promise.penalty_nano,
    )
