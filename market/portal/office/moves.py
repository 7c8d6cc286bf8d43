"""The pages where staff enter, preview and save moves and meter changes."""

from collections.abc import Callable
from datetime import date, datetime

import msgspec
from flask import Blueprint, abort, render_template, request
from flask.typing import ResponseReturnValue

from market.office.cells import CellProblem
from market.office.customers.customer_cells import choices_of
from market.office.customers.lookup import customer_of
from market.office.customers.tariff_cells import CHOICE_FIELDS, tariff_cells
from market.office.homes import moves
from market.office.homes.moves import ChangeResult, MeterChange, Move, Tenancy, next_tenant, tenancy_of
from market.office.homes.roster import ImportRoster
from market.portal.console.words import ConsoleError, day_of_text
from market.portal.context import the_account, the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.office.importing import column_name
from market.portal.people.access import sees_customer
from market.portal.responses import PageResponse, show
from market.storage.refusals import ChangeRefused
from market.users.permissions import PRICES

bp = Blueprint("moves", __name__)


class PeriodsPage(msgspec.Struct, frozen=True, kw_only=True):
    """The tenancy dates and meters of a home and its next tenant, and the earliest day that may change."""

    home: Tenancy
    next_home: Tenancy | None
    earliest: date
    has_bills: bool


@bp.get("/office/homes/<name>/move", endpoint="move")
@bp.get("/office/homes/<name>/move.json", endpoint="move_as_json")
def move_form(name: str) -> PageResponse[PeriodsPage]:
    """Show a home's first and last day, and who follows it."""
    figures = _figures(name)
    after = figures.next_home
    days = {"first_day": figures.home.since, "last_day": figures.home.until}
    # A first day that merely follows the last is left blank, so that it follows a corrected one too.
    has_gap = after and after.since and figures.home.until and (after.since - figures.home.until).days > 1
    typed = days | {
        "next_home": after and after.home,
        "next_first_day": after.since if after and has_gap else None,
    }
    portal = the_portal()
    choices = choices_of(customer_of(portal.town, portal.records, name), portal.records.household(name))
    prices = {column: tariff_cells(choices).get(column, "") for column in CHOICE_FIELDS}
    return show(
        "move.html", figures, typed={field: str(value or "") for field, value in typed.items()} | prices
    )


@bp.post("/office/homes/<name>/move")
def enter_move(name: str) -> ResponseReturnValue:
    """Show what a move would change; with `save`, enter it."""

    def enter(save: bool) -> ChangeResult:
        portal = the_portal()
        form = request.form
        first_day, last_day, next_first_day = (
            day_of_text(form.get(field, "").strip()) for field in ("first_day", "last_day", "next_first_day")
        )
        if "remove" in form and (since := _figures(name).home.since):
            last_day = since - moves.DAY  # a home without any day is never billed
        next_home = form.get("next_home", "").strip() or (_next_name(name) if "moves_in" in form else "")
        entered = Move(
            home=name,
            first_day=first_day,
            last_day=last_day,
            stays="stays" in form,
            next_home=next_home,
            next_first_day=next_first_day,
            next_prices={column: form[column] for column in CHOICE_FIELDS if next_home and column in form},
        )
        return moves.move(
            portal.town,
            portal.records,
            entered,
            today=portal.today(),
            save=save,
            by=the_author(),
            may_set_prices=PRICES.is_met_by(the_account().permissions),
            say=translated,
        )

    return _answer("move.html", name, enter)


@bp.get("/office/homes/<name>/meter", endpoint="meter")
@bp.get("/office/homes/<name>/meter.json", endpoint="meter_as_json")
def meter_form(name: str) -> PageResponse[PeriodsPage]:
    """Show a home's meters, each with its time."""
    return show("change_meter.html", _figures(name), typed={})


@bp.post("/office/homes/<name>/meter")
def enter_meter(name: str) -> ResponseReturnValue:
    """Show what a new meter would change; with `save`, enter it."""

    def enter(save: bool) -> ChangeResult:
        portal = the_portal()
        form = request.form
        try:
            at = datetime.fromisoformat(form.get("at", "").strip())
        except ValueError:
            raise ConsoleError(gettext("Write the time as 2026-05-04 11:00.")) from None
        entered = MeterChange(home=name, meter=form.get("meter", ""), at=at, feed_in="feed_in" in form)
        return moves.change_meter(
            portal.town, portal.records, entered, today=portal.today(), save=save, by=the_author()
        )

    return _answer("change_meter.html", name, enter)


@bp.app_template_global()
def shows_ledger_names() -> bool:
    """Tell whether pages show homes' pseudonyms. A treasurer knows the members by their names."""
    return not (the_portal().town.mode.has_treasurer and sees_customer())


def _next_name(name: str) -> str:
    """Return the ledger name of a home's next tenant: the one that is entered, or else an unused one."""
    portal = the_portal()
    after = _figures(name).next_home
    return (
        after.home
        if after
        else ImportRoster(portal.town, portal.records, portal.today(), named=set()).new_name()
    )


def _answer(template: str, name: str, enter: Callable[[bool], ChangeResult]) -> ResponseReturnValue:
    """Preview or save a move or meter change; render its result, or the form with its error."""
    figures = _figures(name)
    typed = request.form
    try:
        outcome = enter("save" in typed)
    except ChangeRefused as refusal:
        problem = translated(refusal)
    except CellProblem as wrong:
        problem = ": ".join(filter(None, (column_name(wrong.column), translated(wrong.message))))
    except ConsoleError as slip:
        problem = str(slip)
    else:
        return render_template(template, figures=_figures(name), typed=typed, outcome=outcome)
    return render_template(template, figures=figures, typed=typed, problem=problem), 422


def _figures(name: str) -> PeriodsPage:
    portal = the_portal()
    known = {each.home: each for each in portal.records.households()}
    calendar = portal.town.settings.calendar
    if name not in known:
        abort(404)
    after = next_tenant(known, known[name], calendar)
    return PeriodsPage(
        home=tenancy_of(known[name], calendar),
        next_home=None if after is None else tenancy_of(after, calendar),
        earliest=the_portal().town.earliest_day(the_portal().today()),
        has_bills=name in portal.records.first_billed_days([name]),
    )
