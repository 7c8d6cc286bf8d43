"""The page where the treasurer enters the grid fee reduction, which members' savings then include."""

from decimal import Decimal

import msgspec
from flask import Blueprint, redirect, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import NANO_PER_WH_OF_CENT
from market.office.changes.change_log import log_action
from market.portal.context import the_author, the_portal
from market.portal.form_fields import FormError
from market.portal.money.price_form import save_prices
from market.portal.responses import PageResponse, show
from market.storage.records.change_log import ChangeSubject
from market.users.stated_prices import COMMUNITY, StatedPrices

bp = Blueprint("grid_fee", __name__)


class GridFeePage(msgspec.Struct, frozen=True, kw_only=True):
    """The stated reductions, the oldest first."""

    grid_fees: list[StatedPrices]


@bp.get("/office/grid-fee", endpoint="show")
@bp.get("/office/grid-fee.json", endpoint="as_json")
def grid_fee(problem: str = "") -> PageResponse[GridFeePage]:
    """Show the grid fee reductions of a market that bills by the official split."""
    figures = GridFeePage(grid_fees=the_portal().accounts.prices.of(COMMUNITY))
    return show("grid_fee.html", figures, problem=problem)


@bp.post("/office/grid-fee")
def state() -> ResponseReturnValue:
    """Save a grid fee reduction from a given day on, or remove the one entered for that day."""
    before = _texts()
    try:
        save_prices(COMMUNITY, ("grid",))
    except FormError as error:
        return grid_fee(str(error)), 422
    log_action(the_portal().records, the_author(), ChangeSubject.TARIFF, "", before, _texts())
    return redirect(url_for(".show"), code=303)


def _texts() -> dict[str, str]:
    """Return the stated reductions as the log of changes names them."""
    return {
        f"grid_fee_reduction {each.since}": f"cents_per_kwh: {Decimal(nano) / NANO_PER_WH_OF_CENT}"
        for each in the_portal().accounts.prices.of(COMMUNITY)
        if (nano := each.grid_nano_per_wh) is not None
    }
