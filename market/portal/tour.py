"""The start page of a demo, with its sign-ins, its clock and a tour. No other portal has this page."""

from dataclasses import dataclass
from datetime import date
from enum import StrEnum
from ipaddress import ip_address
from typing import Final, cast

import msgspec
from flask import Blueprint, Flask, current_app, g, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.answers import PageResponse, show
from market.portal.context import the_portal
from market.portal.people.access import current_account, public
from market.portal.people.accounts import Role
from market.portal.tour_steps import TourStep, tour_steps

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


class Phase(StrEnum):
    """What a demo is doing: starting its ledger and solver, replaying its past, or running at its speed."""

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
    shared_day : a day whose bills include the energy that the two utilities' homes have shared
    statement_month : the first day of the month whose statement between the utilities the tour shows
    neighbour_code : the trading code of the simulated neighbour, once that home answers offers
    """

    speed: float
    past_days: int
    phase: Phase = Phase.STARTING
    percent: int = 0
    signed_day: date | None = None
    statement_month: date | None = None
    neighbour_code: str = ""
    shared_day: date | None = None

    @property
    def offer_path(self) -> str:
        """The path of the form for an offer to the simulated neighbour; empty if there is none yet."""
        code = self.neighbour_code
        return code and f"/market/private/new?side=sell&code={code}&neighbour={NEIGHBOUR_NAME}"


class DemoSignIn(msgspec.Struct, frozen=True, kw_only=True):
    """An account that the demo has made."""

    role: Role
    name: str
    password: str


@dataclass(frozen=True, slots=True)
class Demo:
    """One portal of a demo.

    Attributes
    ----------
    address : where the portal listens
    opens_s : the portal's time until the market has done its first duty
    other_url : the second utility's portal, if there is one
    """

    state: DemoState
    address: str
    sign_ins: list[DemoSignIn]
    opens_s: int = 0
    other_url: str = ""

    def attach(self, app: Flask) -> None:
        """Add the start page to a portal's application, and the banner to its other pages."""
        app.extensions[EXTENSION] = self
        app.jinja_env.globals["demo_state"] = self.state
        app.before_request_funcs[None].insert(0, _lead_to_tour)  # before the redirect to the sign-in form
        app.register_blueprint(bp)


class TourPage(msgspec.Struct, frozen=True, kw_only=True):
    """The state of a demo, and its tour.

    Fields
    ------
    replayed_percent : how much of the `past_days` is replayed
    now_s : the simulated time of the market's last duty, or else of its opening
    speed : the multiple of real time at which the clock runs once the past is replayed
    sign_ins, other_portal : empty unless the request comes directly from the demo's own machine
    """

    phase: Phase
    past_days: int
    replayed_percent: int
    now_s: int
    speed: float
    sign_ins: list[DemoSignIn]
    other_portal: str
    steps: list[TourStep]


@bp.get("/demo", endpoint="show")
@bp.get("/demo.json", endpoint="as_json")
@public
def tour() -> PageResponse[TourPage]:
    """Show the demo's progress and clock, how to sign in, and the tour."""
    demo = cast("Demo", current_app.extensions[EXTENSION])
    state, is_local = demo.state, _is_local(demo.address)
    other_portal = demo.other_url if is_local else ""
    figures = TourPage(
        phase=state.phase,
        past_days=state.past_days,
        replayed_percent=state.percent,
        now_s=int(the_portal().now_s()),
        speed=state.speed,
        sign_ins=demo.sign_ins if is_local else [],
        other_portal=other_portal,
        steps=tour_steps(
            signed_day=state.signed_day,
            shared_day=state.shared_day,
            statement_month=state.statement_month,
            offer_path=state.offer_path if is_local or g.account else "",
        ),
    )
    return show("tour.html", figures)


def _lead_to_tour() -> ResponseReturnValue | None:
    if request.endpoint == "today.start" and current_account() is None:
        return redirect(url_for("tour.show"), code=303)
    return None


def _is_local(address: str) -> bool:
    """Tell whether the demo listens on loopback, and the request has come there without a proxy.

    The `Host` header is checked because another site can point its own name at the loopback address.
    """
    host, _, port = address.rpartition(":")
    asked = request.headers.get("Host", "").lower()
    has_own_host = asked.endswith(f":{port}") and _is_loopback(asked.removesuffix(f":{port}"))
    # By default, nginx adds no header and names our own address as the host, but it speaks HTTP/1.0.
    is_proxied = request.environ.get("SERVER_PROTOCOL") == "HTTP/1.0" or any(
        name.lower().startswith(PROXY_HEADERS) for name, _ in request.headers
    )
    return _is_loopback(host) and _is_loopback(request.remote_addr or "") and has_own_host and not is_proxied


def _is_loopback(host: str) -> bool:
    try:
        return host == "localhost" or ip_address(host.strip("[]")).is_loopback
    except ValueError:
        return False
