"""A market that bills by the official split offers no page that the split could not honour."""

from typing import Final

from flask import Flask, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.portal.community_words import CHECKS, SENTENCES
from market.portal.language import REWORDED

LEFT_OUT: Final = frozenset(
    {
        *("today", "trading", "orders", "private_trades", "desk", "bill_pdf", "history"),
        *("home", "devices", "meter", "services", "consent", "keys", "agent_place", "agent_api"),
        *("console.grid", "console.members", "console.savings", "console.utilities"),
        *("office.moves", "office.meters", "office.tariff"),
    }
)
"""The blueprints of trades, other utilities, agents, devices and daily bills."""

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


def leave_out_trading(app: Flask) -> None:
    """Answer those pages with a 404, or lead to the page that stands in their place."""
    app.jinja_env.globals["navigation"] = NAVIGATION
    app.config[REWORDED] = SENTENCES | CHECKS

    @app.before_request
    def look() -> ResponseReturnValue | None:
        if request.endpoint in IN_PLACE:
            return redirect(url_for(IN_PLACE[request.endpoint]), code=303)
        return abort(404) if request.blueprint in LEFT_OUT and request.endpoint != "today.start" else None
