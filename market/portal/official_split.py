"""Hide the pages that do not apply under the official split, to bills on demand, or without a market."""

from collections.abc import Container, Iterable, Mapping
from typing import Final

from flask import Flask, abort, current_app, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.community_words import CHECKS, ON_DEMAND, SENTENCES, member_sentences
from market.portal.language import REWORDED, catalogue

OF_AGENTS: Final = frozenset(
    {
        *("today", "trading", "trades", "orders", "requests", "book", "private_trades", "desk"),
        *("home.go_away", "home.choose_orders"),
        *("console.session", "console.escrow"),
        *("devices", "meter", "services", "keys", "agent_place", "agent_api", "consent.follow_balance"),
        *("appliances", "community"),
    }
)
"""The blueprints and endpoints of trades, agents and devices, which need a service that always runs."""

LEFT_OUT: Final = OF_AGENTS | {
    *("bill_pdf", "history", "home", "consent"),
    *("console.charters", "console.grid", "console.members", "console.savings", "console.utilities"),
    *("office.moves", "office.meters", "office.tariff"),
}
"""The pages that are left out under the official split: `OF_AGENTS`, and those for other utilities and daily
bills.
"""

WITHOUT_MARKET: Final = frozenset(
    {
        *("console.explorer", "console.key_history", "console.block_list", "console.contracts"),
        *("console.network", "console.members", "console.proposals", "console.voting"),
        *("account", "sign_in", "sign_on", "unsent", "health", ""),
    }
)
"""The only blueprints of a member without a market; static files have none."""

IN_PLACE: Final = {
    "today.show": "shared.show",
    "home.show": "shared.show",
    "office.readings.show": "office.split.show",
    "office.readings.as_json": "office.split.as_json",
}

NAVIGATION: Final = (
    ("shared.show", "Energy", "sun"),
    ("money.show", "Money", "money"),
    ("account.show", "Account", "person"),
)

_PAGES_LEFT_OUT: Final = "PAGES_LEFT_OUT"
_PAGES_IN_PLACE: Final = "PAGES_IN_PLACE"


def is_offered(endpoint: str) -> bool:
    """Tell whether a page exists in this kind of market, so that a link to it may be shown."""
    left_out = current_app.config.get(_PAGES_LEFT_OUT, ())
    return endpoint not in left_out and endpoint.rpartition(".")[0] not in left_out


def in_place_of(endpoint: str) -> str:
    """Return the endpoint that replaces `endpoint` in this market, or `endpoint` itself if none does."""
    in_place: Mapping[str, str] = current_app.config.get(_PAGES_IN_PLACE, {})
    return in_place.get(endpoint, endpoint)


def leave_out_trading(app: Flask) -> None:
    """Offer only the pages of a market that bills by the official split."""
    app.jinja_env.globals["navigation"] = NAVIGATION
    app.config[REWORDED] = member_sentences(catalogue("de")) | SENTENCES | CHECKS
    _leave_out(app, LEFT_OUT, IN_PLACE)


def leave_out_agents(app: Flask, usual: Iterable[tuple[str, str, str]]) -> None:
    """Offer only the pages of a market that bills on demand; `usual` is the whole navigation."""
    app.jinja_env.globals["navigation"] = [each for each in usual if each[0].split(".")[0] not in OF_AGENTS]
    app.config[REWORDED] = member_sentences(catalogue("de")) | ON_DEMAND
    _leave_out(app, OF_AGENTS, {"today.show": "money.show"})


def leave_out_market(app: Flask) -> None:
    """Offer only the ledger's pages. Call this after all pages are registered."""
    left_out = {name for name in app.view_functions if name.rpartition(".")[0] not in WITHOUT_MARKET}
    app.jinja_env.globals["navigation"] = ()
    _leave_out(app, left_out, dict.fromkeys(("console.overview.show", "homes.show"), "console.network.show"))


def _leave_out(app: Flask, left_out: Container[str | None], in_place: Mapping[str, str]) -> None:
    """Answer some pages with a 404, or redirect them to the page that replaces them."""
    app.config[_PAGES_LEFT_OUT], app.config[_PAGES_IN_PLACE] = left_out, in_place

    @app.before_request
    def look() -> ResponseReturnValue | None:
        if other := in_place.get(request.endpoint or ""):
            return redirect(url_for(other), code=303)
        is_left_out = request.blueprint in left_out or request.endpoint in left_out
        return abort(404) if is_left_out and request.endpoint != "today.start" else None
