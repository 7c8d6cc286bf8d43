"""Keep pages in step with the service's tariff, and show an error if it has ended or is missing."""

from contextlib import suppress

from flask import Flask, jsonify, render_template, request
from flask.typing import ResponseReturnValue
from sqlalchemy.exc import SQLAlchemyError

from market.agents.pairing import BALANCE
from market.portal.context import the_portal
from market.tariffs.tariff import NoPrice, TariffError
from wattloom.logs import log


def follow_tariff(app: Flask) -> None:
    """Read the tariff again when the service has taken a new one, or has set spot prices."""
    read: object = None

    @app.before_request
    def look() -> None:
        nonlocal read
        if request.path == BALANCE:  # most requests of a large town, and they need no price
            return
        portal = the_portal()
        with suppress(SQLAlchemyError):  # pages that need the database say so themselves
            portal.price_book.refresh()
        try:
            folder = portal.town.tariffs.path
            kept: tuple[object, ...] = (
                folder.stat().st_mtime_ns,
                set(folder.iterdir()),
            )  # two changes can have the same time
            kept += (portal.town.spot_prices.waiting_days(),)
            if kept != read:
                read = kept
                portal.read_tariff()
        except (OSError, TariffError):  # the service has opened no day yet
            return

    app.register_error_handler(TariffError, _explain)


def _explain(error: TariffError) -> ResponseReturnValue:
    log.error("a page lacks prices", reason=str(error))
    if request.path.endswith(".json"):
        return jsonify(error="The utility's tariff is missing"), 503
    return render_template(
        "no_tariff.html", tariff=the_portal().tariff if isinstance(error, NoPrice) else None
    ), 503
