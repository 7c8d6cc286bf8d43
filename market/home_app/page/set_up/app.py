"""The add-on's web application: the set-up pages, and the agent's page while the agent is running."""

from typing import Final, cast

from flask import Flask, g, redirect, request, url_for
from flask.typing import ResponseReturnValue
from werkzeug.local import LocalProxy

from market.home_app.addon.home import AddonHome
from market.home_app.page.app import unguarded_page
from market.home_app.page.ingress import put_behind_ingress
from market.home_app.page.set_up import routes, steps, wording
from market.home_app.page.status import PageBackend

LONGEST_FORM: Final = 32 * 1024


def create_addon_page(home: AddonHome, supervisor: str) -> Flask:
    """Build the application, which answers only the IP address `supervisor`."""

    def source_of_request() -> PageBackend | None:
        """Return the same backend throughout a request, even if the agent stops during the request."""
        return cast("PageBackend | None", g.setdefault("source", home.source))

    app = unguarded_page(cast("PageBackend", LocalProxy(source_of_request)))
    app.config.update(MAX_CONTENT_LENGTH=LONGEST_FORM)
    app.extensions[steps.EXTENSION] = home
    app.jinja_env.globals.update(wording.WORDS)
    put_behind_ingress(app, supervisor)
    app.register_blueprint(routes.bp)

    @app.before_request
    def require_agent() -> ResponseReturnValue | None:
        if (
            request.blueprint in {"today", "private_trades", "desk", "appliances"}
            and source_of_request() is None
        ):
            return redirect(url_for("set_up.show"), code=303)
        return None

    @app.context_processor
    def of_the_agent() -> dict[str, object]:
        source = home.source
        return {"portal_url": source.portal_url if source else "", "is_running": source is not None}

    return app
