"""An ADMM session, while it runs and afterwards: its residuals and prices in each iteration."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Final, Literal

import msgspec
from flask import Blueprint, request
from msgspec.structs import replace

from chaincode.api import NotFound
from chaincode.api.records import organisation_of
from chaincode.transactive.circle_records import CircleSeat, Fate
from chaincode.transactive.errors import SessionDropped
from chaincode.transactive.joint_records import Entrant, JointSession
from chaincode.transactive.messages import DualsUpdated, PageOfRecords, SessionId, SessionView
from chaincode.transactive.records import Phase, Residual
from chaincode.transactive.rounding import PICO_PER_KWH_IN_NANO_PER_WH, round_half_up
from chaincode.transactive.terms import Billing, Terms
from market.portal.console.joint_plan import HomeChange, StreetChange, home_change, street_change
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.console.overview import log_chart
from market.portal.console.words import ConsoleError
from market.portal.context import the_portal
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.read_model.blocks import NOT_KEPT, Reader
from market.read_model.records import SessionRecord
from market.read_model.search import END
from network.client import Client, ClientError, Refused, list_all

bp = Blueprint("session", __name__)

LISTED: Final = 10
ENDED: Final = (Phase.SETTLED, Phase.VOID)


class Iteration(msgspec.Struct, frozen=True, kw_only=True):
    """One update of the prices by the contract.

    Fields
    ------
    height : the block of the update; None if all gateways have pruned the session's blocks
    primal_nano_kwh : how far supply and demand are apart, as the Euclidean norm over the slots
    dual_nano_per_kwh : how far the homes' plans have moved, times the penalty
    prices_nano_per_wh : for each slot, after the update; empty without a `height`
    """

    iteration: int
    height: int | None
    time_s: int
    primal_nano_kwh: int
    dual_nano_per_kwh: int
    prices_nano_per_wh: list[int]


class SessionTerms(msgspec.Struct, frozen=True, kw_only=True):
    """How a session starts, and when it ends.

    Fields
    ------
    is_off_ledger : whether the service had solved it beforehand, so that the ledger only records the result
    """

    is_off_ledger: bool
    max_iterations: int
    primal_tolerance_nano_kwh: int
    dual_tolerance_nano_per_kwh: int
    start_prices_nano_per_wh: list[int]


class UtilityInSession(msgspec.Struct, frozen=True, kw_only=True):
    """A member's part in a joint session, with the numbers of its homes whose plans count."""

    organisation: str
    standing: Literal["awaited", "absent", "planning", "too-few", "fell-out"]
    hosted: int = 0
    agents: int = 0


class SessionPage(msgspec.Struct, frozen=True, kw_only=True):
    """A session, and a list of the newest ones.

    Fields
    ------
    coordination : the market's present setting
    session : None before the first one
    terms, converged : None if the ledger does not answer, or has dropped the session from its state
    utilities : the members of a joint session; empty for any other
    street : what the joint plan changes; None unless the session has settled under the peak rule
    home : what it changes for one home; None outside a demo
    is_pruned : whether all gateways have pruned the session's blocks
    problem : why the ledger's part is missing
    """

    coordination: str
    session: SessionRecord | None
    newest: list[SessionRecord]
    is_running: bool = False
    terms: SessionTerms | None = None
    converged: bool | None = None
    iterations: list[Iteration] = []
    utilities: list[UtilityInSession] = []
    is_pruned: bool = False
    problem: str = ""
    street: StreetChange | None = None
    home: HomeChange | None = None


@bp.get("/console/session", endpoint="show")
@bp.get("/console/session.json", endpoint="as_json")
def session() -> PageResponse[SessionPage]:
    """Show the newest session, or the session `id`; the page draws the prices after `iteration`."""
    portal = the_portal()
    wanted = request.args.get("id", "")
    sessions = sorted(
        portal.views.sessions(0, END), key=lambda each: (-each.opened.at_s, -each.opened.height)
    )
    found = next((each for each in sessions if wanted in ("", each.session_id)), None)
    if wanted and found is None:
        raise ConsoleError(gettext("This market has no such session."), 404)
    figures = SessionPage(
        coordination=portal.town.settings.trading.coordination,
        session=found,
        newest=sessions[:LISTED],
        is_running=found is not None and found.phase not in ENDED,
    )
    if found is not None:
        try:
            with read_ledger() as reader:
                figures = _with_ledger(figures, found, reader)
        except ClientError as error:
            figures = replace(figures, problem=unanswered(error))
    period = portal.views.period(found.slot_start_s) if found else None
    is_plan = period is not None and bool(period.session_id)
    return show("session.html", figures, chosen=_chosen(figures), is_plan=is_plan, log_chart=log_chart)


def _chosen(figures: SessionPage) -> Iteration | None:
    """Return the iteration whose prices are drawn: the one that was asked for, or else the last."""
    if "iteration" not in request.args or not figures.iterations:
        return figures.iterations[-1] if figures.iterations else None
    for iteration in figures.iterations:
        if str(iteration.iteration) == request.args["iteration"]:
            return iteration
    raise ConsoleError(gettext("This session has no such iteration."), 404)


def _with_ledger(figures: SessionPage, record: SessionRecord, reader: Reader) -> SessionPage:
    client, name = reader.client, record.session_id
    try:
        view = client.evaluate("transactive:read_session", SessionId(session_id=name), SessionView)
    except Refused as refusal:
        if refusal.code not in (NotFound.code, SessionDropped.code):
            raise
    else:  # the ledger is ahead of the read model while a session runs
        figures = replace(
            figures,
            session=replace(record, phase=view.progress.phase.value, reason=view.progress.reason),
            is_running=view.progress.phase not in ENDED,
            terms=_terms(view.session.terms),
            converged=view.progress.converged,
            utilities=_utilities(client, view) if view.session.is_joint else [],
        )
    is_pruned = False
    try:
        if not record.opened.is_before_move:  # the network does not have the earlier ledger's events
            figures = replace(figures, iterations=_iterations(reader, record))
            if figures.terms is None or record.phase != Phase.SETTLED:
                return figures
            return replace(figures, street=street_change(reader, record), home=home_change(record))
    except Refused as refusal:
        if refusal.code != NOT_KEPT:
            raise
        is_pruned = True
    asked = PageOfRecords(session_id=name, limit=1_000)
    kept = list_all(client, "transactive:list_residuals", asked, Residual) if figures.terms else ()
    return replace(figures, iterations=[_iteration(each, None, ()) for each in kept], is_pruned=is_pruned)


def _utilities(client: Client, view: SessionView) -> list[UtilityInSession]:
    name = view.session.session_id
    joint = client.evaluate("transactive:read_joint", SessionId(session_id=name), JointSession)
    asked = PageOfRecords(session_id=name, limit=1_000)
    fates = defaultdict[str, dict[str, Fate]](dict)
    for seat in list_all(client, "transactive:list_circle_seats", asked, CircleSeat):
        fates[organisation_of(seat.party_id)][seat.party_id] = seat.fate
    entrants = {each.organisation: each for each in joint.entrants}
    is_joining = view.progress.phase is Phase.JOINING
    return [_utility(each, entrants.get(each), fates[each], is_joining=is_joining) for each in joint.members]


def _utility(
    name: str, entrant: Entrant | None, fates: Mapping[str, Fate], *, is_joining: bool
) -> UtilityInSession:
    counted = [party_id for party_id, fate in fates.items() if fate is Fate.COUNTED]
    if entrant is not None and counted:
        has_host = entrant.coordinator in counted
        hosted = entrant.hosted if has_host else 0
        agents = len(counted) - has_host
        return UtilityInSession(organisation=name, standing="planning", hosted=hosted, agents=agents)
    if {Fate.SILENT, Fate.IMPOSSIBLE_SUM}.intersection(fates.values()):
        return UtilityInSession(organisation=name, standing="fell-out")
    if set(fates.values()) == {Fate.TOO_FEW}:
        return UtilityInSession(organisation=name, standing="too-few")
    return UtilityInSession(organisation=name, standing="awaited" if is_joining else "absent")


def _iterations(reader: Reader, record: SessionRecord) -> list[Iteration]:
    """Read the iterations from the contract's events, which alone have their prices and blocks."""
    # Never ask beyond the newest block: the stream would wait for it.
    last = min(reader.client.describe().height, record.ended.height if record.ended else END)
    if last < record.opened.height:
        return []
    events = reader.events(record.opened.height, last, contract="transactive", name="duals_updated")
    updates = ((each.height, each.read(DualsUpdated)) for each in events)
    return [
        _iteration(update.residual, height, update.mu_pico_per_kwh)
        for height, update in updates
        if update.session_id == record.session_id
    ]


def _iteration(residual: Residual, height: int | None, prices_pico_per_kwh: Iterable[int]) -> Iteration:
    return Iteration(
        iteration=residual.iteration,
        height=height,
        time_s=residual.block_time_s,
        primal_nano_kwh=residual.primal_nano_kwh,
        dual_nano_per_kwh=residual.dual_nano_per_kwh,
        prices_nano_per_wh=_nano_per_wh(prices_pico_per_kwh),
    )


def _terms(terms: Terms) -> SessionTerms:
    # The service opens a session that it has solved with one iteration, or for firm trades at fixed prices.
    return SessionTerms(
        is_off_ledger=terms.max_iterations == 1 or terms.billing is Billing.FIXED,
        max_iterations=terms.max_iterations,
        primal_tolerance_nano_kwh=terms.primal_tolerance_nano_kwh,
        dual_tolerance_nano_per_kwh=terms.dual_tolerance_nano_per_kwh,
        start_prices_nano_per_wh=_nano_per_wh(terms.start_prices()),
    )


def _nano_per_wh(prices_pico_per_kwh: Iterable[int]) -> list[int]:
    return [round_half_up(each, PICO_PER_KWH_IN_NANO_PER_WH) for each in prices_pico_per_kwh]
