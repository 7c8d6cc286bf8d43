"""The tariff changes, ends or is missing: pages follow its file, or say what is wrong."""

from flask import Flask, jsonify, render_template, request
from flask.typing import ResponseReturnValue

from market.portal.context import the_portal
from market.tariffs.tariff import NoPrice, TariffError
from wattloom.logs import log


def follow_tariff(app: Flask) -> None:
    """Read the tariff again when its file changes; like the service, keep the old one while it is wrong."""
    read_ns = 0

    @app.before_request
    def look() -> None:
        nonlocal read_ns
        portal = the_portal()
        try:
            changed_ns = (portal.town.path / portal.town.settings.tariff).stat().st_mtime_ns
            if changed_ns != read_ns:
                read_ns = changed_ns
                portal.read_tariff()
        except (OSError, TariffError):  # a published tariff has no such file
            return

    app.register_error_handler(TariffError, _explain)


def _explain(error: TariffError) -> ResponseReturnValue:
    log.error("a page lacks prices", reason=str(error))
    if request.path.endswith(".json"):
        return jsonify(error="The utility's tariff is missing"), 503
    return render_template(
        "no_tariff.html", tariff=the_portal().tariff if isinstance(error, NoPrice) else None
    ), 503
