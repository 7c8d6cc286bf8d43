"""The start page of a demo, with its picture, its tour and its sign-ins. No other portal has this page."""

import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import date
from enum import StrEnum
from typing import Final, NamedTuple, cast
from urllib.parse import urlsplit

import msgspec
from flask import (
    Blueprint,
    Flask,
    abort,
    current_app,
    g,
    redirect,
    render_template,
    request,
    session,
    url_for,
)
from flask.typing import ResponseReturnValue

from market.portal.console.voting import CERTIFIES
from market.portal.context import Portal, the_portal
from market.portal.form_results import is_navigation
from market.portal.people.access import current_account, public, start_session
from market.portal.people.sign_in import wanted_page
from market.portal.responses import PageResponse, show
from market.portal.tour.offer import prefill_offer
from market.portal.tour.picture import (
    SHOWN_BLOCKS,
    Neighbourhood,
    NewestBlocks,
    neighbourhood_of,
    newest_blocks,
)
from market.portal.tour.skips import bill_of_last_trade, next_session_or_bill
from market.portal.tour.steps import EARLY_PAGES, CooledDay, Milestone, TourLink, TourStep, tour_steps
from market.portal.tour.takeover import take_over_on_first_trade
from market.storage.agenda import Event
from market.users.user_accounts import Account, Role
from wattloom.ports import is_loopback

bp = Blueprint("tour", __name__)

EXTENSION: Final = "wattloom.demo"

NEIGHBOUR_NAME: Final = "Robin"
"""The name that the simulated neighbour puts into the link with its trading code."""

PROXY_HEADERS: Final = (
    "forwarded",
    "via",
    "x-forwarded-",
    "x-real-ip",
    "x-original-",
    "cf-",
    "true-client-ip",
)
"""The beginnings of the header names that proxies and tunnels add to a request."""

TRADING_S: Final = 15
"""A visitor counts as trading for this real time after a trading form was last on the screen, s."""


class Phase(StrEnum):
    """What a demo is doing: starting its ledger, replaying its past, or running at its speed."""

    STARTING = "starting"
    REPLAYING = "replaying"
    RUNNING = "running"


@dataclass(slots=True)
class DemoState:
    """The state of a demo, which its run writes and its portals read.

    Attributes
    ----------
    percent : how much of the past is replayed
    signed_day : a billed day for which the shown homes have signed readings
    cooled_days : the past's last day in each utility's cooled home
    shared_day : a day whose bills include the energy that the two utilities' homes have shared
    statement_month : the first day of the month whose statement between the utilities the tour shows
    neighbour_code : the trading code of the simulated neighbour, once that home answers offers
    ends_s : the time of the last bill, with which the demo ends
    skips_to : the duty to which a visitor has asked to skip; a portal sets it, and the run then clears it
    portals : one for each utility, so that each can draw the whole neighbourhood
    is_untouched : False once a visitor has sent a request that may change the market
    blocks : the newest blocks that the picture has shown during the replay
    has_short_past : see `example.Past`
    has_invoices : whether the past gives the tour any invoices
    is_quick : whether nights run at full speed, and agents go on ordering beside the visitor
    is_passing_night : whether a night runs at full speed now
    trading_until_s : until this `time.monotonic`, a night keeps the usual speed for a visitor who trades
    page_threads : the threads that are making a page, for which a clock at full speed waits
    """

    speed: float
    past_days: int
    phase: Phase = Phase.STARTING
    percent: int = 0
    signed_day: date | None = None
    cooled_days: dict[str, CooledDay] = field(default_factory=dict)
    statement_month: date | None = None
    neighbour_code: str = ""
    shared_day: date | None = None
    ends_s: int = 0
    skips_to: Event | None = None
    portals: list[Portal] = field(default_factory=list)
    is_untouched: bool = True
    blocks: NewestBlocks | None = None
    milestone: Milestone = Milestone.NOTHING
    has_short_past: bool = False
    has_invoices: bool = True
    is_quick: bool = False
    is_passing_night: bool = False
    trading_until_s: float = 0.0
    page_threads: set[int] = field(default_factory=set)

    @property
    def has_story(self) -> bool:
        """Whether the families order and trade, which they do not with `--past-days 1`."""
        return self.has_short_past or self.past_days > 1

    def is_open(self, path: str) -> bool:
        """Tell whether a page behind the sign-in has its data already."""
        return self.phase is Phase.RUNNING or any(
            path.startswith(paths) for milestone, paths in EARLY_PAGES.items() if milestone <= self.milestone
        )

    @property
    def offer_path(self) -> str:
        """The path of the form for an offer to the simulated neighbour; empty if there is none yet."""
        code = self.neighbour_code
        return code and f"/market/private/new?side=sell&code={code}&neighbour={NEIGHBOUR_NAME}"


class DemoSignIn(msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An account that the demo has made; `is_cooled` tells whether the neighbour's house is cooled."""

    role: Role
    name: str
    password: str
    is_cooled: bool = False
    is_neighbour: bool = False


@dataclass(frozen=True, slots=True)
class Demo:
    """One portal of a demo.

    Attributes
    ----------
    address : where the portal listens
    opens_s : the portal's time until the market has done its first duty
    other_url : the second utility's portal, if there is one
    changed_sign_ins : the accounts with which the tour has last failed to sign in
    certify : certifies a visitor's voting key, by its holder's name and its public key
    """

    state: DemoState
    address: str
    sign_ins: list[DemoSignIn]
    opens_s: int = 0
    other_url: str = ""
    changed_sign_ins: set[str] = field(default_factory=set)
    certify: Callable[[str, str], None] | None = None

    def attach(self, app: Flask) -> None:
        """Add the start page to a portal's application, and the banner to its other pages."""
        app.extensions[EXTENSION] = self
        app.extensions[CERTIFIES] = self.certify
        with app.app_context():
            self.state.portals.append(the_portal())
        app.jinja_env.globals["demo_state"] = self.state
        app.before_request_funcs[None].insert(0, _lead_to_tour)  # before the redirect to the sign-in form
        app.before_request_funcs[None].insert(0, _offer_other_account)
        app.before_request_funcs[None].insert(0, _note_changes)
        app.before_request(_wait_until_ready)
        app.before_request(_slow_clock_for_visitor)
        app.teardown_request(lambda _: self.state.page_threads.discard(threading.get_ident()))
        app.before_request(lambda: take_over_on_first_trade(stops_orders=not self.state.is_quick))
        app.before_request(lambda: prefill_offer(self.state.portals, self.state.neighbour_code))
        app.register_blueprint(bp)


class TourPage(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a demo, and its tour.

    Fields
    ------
    replayed_percent : how much of the `past_days` is replayed
    now_s : the simulated time of the market's last duty, or else of its opening
    speed : the multiple of real time at which the clock runs once the past is replayed
    sign_ins, other_portal : empty unless the request comes directly from the demo's own machine
    open_paths : those of the stops that have their data already
    ledger : None until the ledger has started, or if no gateway answers
    """

    phase: Phase
    past_days: int
    replayed_percent: int
    now_s: int
    speed: float
    sign_ins: list[DemoSignIn]
    other_portal: str
    steps: list[TourStep]
    neighbourhood: Neighbourhood
    ledger: NewestBlocks | None
    open_paths: list[str] = []


@bp.get("/demo", endpoint="show")
@bp.get("/demo.json", endpoint="as_json")
@public
def tour() -> PageResponse[TourPage]:
    """Show the simulated neighbourhood and the tour. After a skip, lead on to the bill of the day `bill`."""
    demo = _the_demo()
    state = demo.state
    if state.skips_to is None and (day := request.args.get("bill", type=date.fromisoformat)):
        abort(redirect(url_for("money.day", day=day), code=303))
    now_s = int(the_portal().now_s())
    is_local = _is_local(demo.address)
    other_portal = demo.other_url if is_local else ""
    figures = TourPage(
        phase=state.phase,
        past_days=state.past_days,
        replayed_percent=state.percent,
        now_s=now_s,
        speed=state.speed,
        sign_ins=[each for each in demo.sign_ins if is_local and each.name not in demo.changed_sign_ins],
        other_portal=other_portal,
        steps=_steps(),
        neighbourhood=neighbourhood_of(state.portals, _accounts_by_party() if is_local else {}, at_s=now_s),
        ledger=_blocks(state),
        open_paths=[path for path in _stops() if state.is_open(path)],
    )
    return show("tour.html", figures, changed_sign_ins=sorted(demo.changed_sign_ins) if is_local else [])


class Banner(NamedTuple):
    """What the banner of a demo shows.

    Attributes
    ----------
    skips_to : the duty to which the demo is skipping now
    stop : the tour's stop that the page belongs to, if any
    number, stops : the number of the last stop that the visitor has seen, or zero; and how many there are
    next_stop : the first stop after that one that is open, or else the next one; None at the end
    skip : the session or bill to which the visitor may skip
    is_own_bill : whether that bill has the visitor's own trade
    """

    now_s: int
    skips_to: Event | None
    stop: TourLink | None
    number: int
    stops: int
    next_stop: TourLink | None
    skip: Event | None
    is_own_bill: bool


@bp.app_template_global()
def demo_banner(page_path: str) -> Banner:
    """Return the content of a page's banner."""
    now_s = int(the_portal().now_s())
    stops = _stops()
    here = [
        path
        for path, stop in stops.items()
        if urlsplit(path).path == urlsplit(page_path).path and _can_open(stop)
    ]
    seen = session.get("tour", "")
    if here and seen not in here:
        seen = here[0]
        # Only opening a page moves the tour on; the banners of other tabs keep asking for their clock.
        if request.endpoint != "tour.banner":
            session["tour"] = seen
    number = list(stops).index(seen) + 1 if seen in stops else 0
    skips_to = _the_demo().state.skips_to
    own_bill = _own_bill(now_s)
    later_stops = list(stops.values())[number:]
    open_stops = [stop for stop in later_stops if _the_demo().state.is_open(stop.path)]
    return Banner(
        now_s=now_s,
        skips_to=skips_to,
        stop=stops[seen] if here else None,
        number=number,
        stops=len(stops),
        next_stop=next(iter(open_stops or later_stops), None),
        skip=(own_bill or _next_duty(now_s)) if _may_skip() and skips_to is None else None,
        is_own_bill=own_bill is not None,
    )


@bp.get("/demo/banner")
@public
def banner() -> str:
    """Return only the banner, with which the page `next` keeps its clock running."""
    return render_template("demo_banner.html", page_path=wanted_page() or url_for("tour.show"))


@bp.post("/demo/open")
@public
def open_stop() -> ResponseReturnValue:
    """Open the tour's page `path`; on the demo's own machine, first sign in with the account for it.

    With `next`, that page is opened in its place.
    """
    demo = _the_demo()
    stop = _stops().get(request.args.get("path", "")) or abort(404)
    if not _can_open(stop) and not (_is_local(demo.address) and _sign_in_for(stop)):
        return redirect(url_for("tour.show", _anchor="sign-ins"), code=303)
    if wanted := wanted_page():
        return redirect(wanted, code=303)
    session["tour"] = stop.path
    return redirect(stop.path, code=303)


@bp.post("/demo/skip")
@public
def skip() -> ResponseReturnValue:
    """Skip to the duty that is due at `to_s`, and go to the visitor's own bill or else to the page `next`."""
    if not _may_skip():
        abort(403)
    state = _the_demo().state
    now_s = int(the_portal().now_s())
    # A second click, or one on an old page, must not skip further than the button has said.
    to_s = request.args.get("to_s", type=int)
    if (bill := _own_bill(now_s)) and bill.at_s == to_s and state.skips_to in (None, bill):
        state.skips_to = bill
        return redirect(url_for("tour.show", bill=the_portal().local(bill.subject_s).date()), code=303)
    if (duty := _next_duty(now_s)) and duty.at_s == to_s:
        state.skips_to = state.skips_to or duty
    return redirect(wanted_page() or url_for("tour.show"), code=303)


def shown_account() -> Account | None:
    """Return the account of the family that the tour shows; None if the portal is not a demo's."""
    if EXTENSION not in current_app.extensions:
        return None
    families = (known for known in _the_demo().sign_ins if known.role is Role.HOME and not known.is_neighbour)
    return next((the_portal().accounts.account(known.name) for known in families), None)


def _the_demo() -> Demo:
    return cast("Demo", current_app.extensions[EXTENSION])


def _blocks(state: DemoState) -> NewestBlocks | None:
    """Return the blocks for the picture. If a jump of the replay's clock spoils a query, they stay."""
    if state.phase is Phase.RUNNING and not state.is_passing_night:
        return newest_blocks()
    if state.phase is not Phase.STARTING:
        state.blocks = newest_blocks(among=SHOWN_BLOCKS) or state.blocks  # reading more would slow the replay
    return state.blocks


def _steps() -> list[TourStep]:
    state = _the_demo().state
    is_trusted = g.get("account") or _is_local(_the_demo().address)
    return tour_steps(
        signed_day=state.signed_day,
        shared_day=state.shared_day,
        statement_month=state.statement_month,
        offer_path=state.offer_path if is_trusted else "",
        has_cooling=any(each.is_cooled for each in _the_demo().sign_ins),
        has_request=state.has_story and any(known.is_neighbour for known in _the_demo().sign_ins),
        has_invoices=state.has_invoices,
        cooling=state.cooled_days.get(the_portal().town.settings.organisation),
    )


def _stops() -> dict[str, TourLink]:
    """Return the tour's pages in order, by their path."""
    return {link.path: link for step in _steps() for link in step.links}


def _can_open(stop: TourLink) -> bool:
    """Tell whether the visitor is signed in with the kind of account that a stop of the tour needs."""
    account = g.get("account")
    if account is None or account.role is not stop.role:
        return False
    neighbours = [known.name for known in _the_demo().sign_ins if known.is_neighbour]
    return stop.is_neighbour == (account.name in neighbours)


def _sign_in_for(stop: TourLink) -> bool:
    """Sign in with the demo's account for a stop; return False if the visitor has changed its sign-in."""
    for known in _the_demo().sign_ins:
        if known.role is stop.role and known.is_neighbour == stop.is_neighbour:
            account = the_portal().accounts.sign_in(known.name, known.password)
            if account is not None and not account.needs_code:
                _the_demo().changed_sign_ins.discard(known.name)
                start_session(account)
                return True
            _the_demo().changed_sign_ins.add(known.name)
    return False


def _accounts_by_party() -> dict[str, str]:
    portal = the_portal()
    accounts = (portal.accounts.account(known.name) for known in _the_demo().sign_ins)
    return {portal.town.party(account.home): account.name for account in accounts if account and account.home}


def _may_skip() -> bool:
    account = g.get("account")
    return account.role in (Role.HOME, Role.STAFF) if account else _is_local(_the_demo().address)


def _next_duty(now_s: int) -> Event | None:
    return _within_run(next_session_or_bill(the_portal(), now_s))


def _own_bill(now_s: int) -> Event | None:
    account = g.get("account")
    if account is None or account.role is not Role.HOME or _the_demo().state.phase is not Phase.RUNNING:
        return None
    return _within_run(bill_of_last_trade(the_portal(), account.home, now_s))


def _within_run(duty: Event | None) -> Event | None:
    """Return a duty of a running demo, unless the demo would end with it."""
    state = _the_demo().state
    return duty if duty and state.phase is Phase.RUNNING and duty.at_s < state.ends_s else None


def _lead_to_tour() -> ResponseReturnValue | None:
    if request.endpoint == "today.start" and current_account() is None:
        return redirect(url_for("tour.show"), code=303)
    return None


def _offer_other_account() -> ResponseReturnValue | None:
    """Offer to change the account for a page of the other role, to which Back leads after a stop."""
    account = current_account() if request.method == "GET" and is_navigation() else None
    if account is None or account.role not in (Role.HOME, Role.STAFF):
        return None
    g.account = account
    if account.role is Role.HOME and not {"console", "office"}.isdisjoint(request.blueprints):
        stops = [stop for stop in _stops().values() if stop.role is Role.STAFF]
    elif account.role is Role.STAFF and not account.home:
        families = (stop for stop in _stops().values() if stop.role is Role.HOME)
        stops = [stop for stop in families if urlsplit(stop.path).path == request.path]
    else:
        return None
    return render_template("demo_other_account.html", stop=stops[0]) if stops else None


def _note_changes() -> None:
    """Note any request that may change the market. Signing in changes only the portal's accounts."""
    only_signs_in = request.endpoint in ("sign_in.sign_in", "tour.open_stop")
    if request.method not in ("GET", "HEAD") and not only_signs_in:
        _the_demo().state.is_untouched = False


def _slow_clock_for_visitor() -> None:
    """Pause a fast-forward while a page is made. At night, also end it while the visitor trades."""
    if g.get("account") is None:
        return
    state = _the_demo().state
    if request.blueprint != bp.name:
        state.page_threads.add(threading.get_ident())
    path = request.path
    if request.endpoint == "tour.banner":  # each visible page keeps asking for its banner
        path = urlsplit(wanted_page() or "").path
    is_form = path == "/market" or path.startswith(
        ("/market/orders", "/market/private/", "/market/requests/")
    )
    if is_form or (request.method == "POST" and path.startswith("/market")):
        state.trading_until_s = time.monotonic() + TRADING_S


def _wait_until_ready() -> ResponseReturnValue | None:
    """Replace a page with a notice until it has its data, because it would show faults.

    During the replay, readings look overdue and some servers do not run yet. Public pages, the API, and
    routes with a file extension, such as JSON, answer as usual.
    """
    route = request.url_rule
    if _the_demo().state.is_open(request.path) or route is None or request.method != "GET":
        return None
    is_public = getattr(current_app.view_functions[route.endpoint], "is_public", False)
    if is_public or route.endpoint in ("static", "today.start") or "." in route.rule:
        return None
    return render_template("demo_not_ready.html")


def _is_local(address: str) -> bool:
    """Tell whether the demo listens on loopback, and the request has come there without a proxy.

    The `Host` header is checked because another site can point its own name at the loopback address.
    """
    host, _, port = address.rpartition(":")
    asked = request.headers.get("Host", "").lower()
    has_own_host = asked.endswith(f":{port}") and is_loopback(asked.removesuffix(f":{port}"))
    # By default, nginx adds no header and names our own address as the host, but it speaks HTTP/1.0.
    is_proxied = request.environ.get("SERVER_PROTOCOL") == "HTTP/1.0" or any(
        name.lower().startswith(PROXY_HEADERS) for name, _ in request.headers
    )
    return is_loopback(host) and is_loopback(request.remote_addr or "") and has_own_host and not is_proxied
