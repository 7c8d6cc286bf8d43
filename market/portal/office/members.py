"""The forms that add a home or member, and that change a member's metering points."""

from collections.abc import Callable, Sequence
from typing import Final
from urllib.parse import urlencode

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import BadRequest

from market.households.household import Household
from market.office.cells import CellProblem, Cells
from market.office.customers.home_cells import home_cells
from market.office.homes.importing import HOME_COLUMNS, ImportResult, Remark, customer_columns
from market.office.homes.member_forms import (
    correcting_rows,
    ending_rows,
    form_table,
    handover_rows,
    new_customer_cells,
    point_choices,
    removing_rows,
)
from market.portal.context import the_portal
from market.portal.language import gettext, translated
from market.portal.office.customer import opened_home, typed_cells
from market.portal.office.importing import preview_or_apply, status_of, to_saved_home
from market.portal.responses import PageResponse, show
from market.storage.records.points import MeteringPoint

bp = Blueprint("members", __name__)

POINT_FIELDS: Final = ("meter", "direction", "since", "until")


class NewHomePage(msgspec.Struct, frozen=True, kw_only=True):
    """The fields that the form for a new home takes; they are columns of the import."""

    columns: list[str]


class PointsPage(msgspec.Struct, frozen=True, kw_only=True):
    """A member's metering points, with an entry for each period; empty in a market of full supply."""

    home: str
    points: list[MeteringPoint]


@bp.get("/office/new-home", endpoint="new")
@bp.get("/office/new-home.json", endpoint="new_as_json")
def new_home() -> PageResponse[NewHomePage]:
    """Ask for a new home and its customer; the query can fill in fields."""
    usual = home_cells(Household(home="", meter="")) | {"language": the_portal().town.settings.language}
    return show("new_home.html", _new_home_page(), cells=usual | request.args.to_dict())


@bp.post("/office/new-home")
def add_home() -> ResponseReturnValue:
    """Show the new home; with the digest of that preview, add it."""
    form = request.form

    def rows() -> Sequence[Cells]:
        if giver := form.get("from_home"):
            customer = new_customer_cells(typed_cells(()))
            return handover_rows(giver, _chosen_periods(giver), form.get("until", ""), customer)
        return [new_customer_cells(typed_cells(home_fields()))]

    result = _preview_or_apply(rows)
    # The import takes a row with a known meter or person for a change, which this form must not offer.
    named = [each.home for each in result.changed] + result.unchanged
    if not (result.new or result.faults):
        other = next((each for each in named if each != form.get("from_home")), named[0])
        sentence = gettext("%(home)s already has this meter, or this name and address", home=other)
        result = ImportResult(faults=[Remark(0, "", sentence, home=other, remedy="customer")])
    if result.is_applied:
        return to_saved_home(result.new[0].home, result)
    page = render_template("new_home.html", figures=_new_home_page(), cells=form, result=result)
    return page, status_of(result)


@bp.get("/office/homes/<name>/points", endpoint="points")
@bp.get("/office/homes/<name>/points.json", endpoint="points_as_json")
def points(name: str) -> PageResponse[PointsPage]:
    """Show a member's metering points, and the forms that change them."""
    figures = _points_page(name)
    return show("member_points.html", figures, choices=point_choices(figures.points))


@bp.post("/office/homes/<name>/points")
def change_points(name: str) -> ResponseReturnValue:
    """Preview a `task` (add, correct, remove, end, hand-over or leave); with the preview's digest, do it."""
    figures = _points_page(name)
    form = request.form
    task = form.get("task")
    receiver = form.get("to_home", "")
    last_day = form.get("until", "")
    if not the_portal().town.mode.has_metering_points:
        abort(404)
    if task == "hand-over" and not receiver:
        fields = {"from_home": name, "point": form.get("point", ""), "until": last_day}
        return redirect(f"{url_for('.new')}?{urlencode(fields)}", code=303)

    def rows() -> Sequence[Cells]:
        match task:
            case "add":
                return [{"home": name} | {each: form.get(each, "") for each in POINT_FIELDS}]
            case "end":
                return ending_rows(name, _chosen_periods(name), last_day)
            case "correct":
                return correcting_rows(name, _chosen_periods(name), form)
            case "remove":
                return removing_rows(name, _chosen_periods(name))
            case "leave":
                return ending_rows(name, figures.points, last_day)
            case "hand-over" if receiver != name:
                to = {"home": opened_home(receiver).home}
                return handover_rows(name, _chosen_periods(name), last_day, to)
            case _:
                raise BadRequest

    result = _preview_or_apply(rows)
    if result.is_applied or not (result.changed or result.faults):
        return to_saved_home(name, result)
    choices = point_choices(figures.points)
    return render_template("member_points.html", figures=figures, choices=choices, result=result), status_of(
        result
    )


@bp.app_template_global()
def other_members(name: str) -> list[str]:
    """Return the names on the ledger of all members but one."""
    return [each.home for each in the_portal().records.households() if each.home != name]


def _preview_or_apply(rows: Callable[[], Sequence[Cells]]) -> ImportResult:
    try:
        table = form_table(rows(), by_point=the_portal().town.mode.has_metering_points)
    except CellProblem as problem:
        return ImportResult(faults=[Remark(0, problem.column, translated(problem.message))])
    return preview_or_apply(table)


def _chosen_periods(name: str) -> list[MeteringPoint]:
    return point_choices(_points_page(name).points).get(request.form.get("point", ""), [])


def home_fields() -> Sequence[str]:
    """Return the columns of a new home in this kind of market."""
    return POINT_FIELDS if the_portal().town.mode.has_metering_points else HOME_COLUMNS[1:]


def _new_home_page() -> NewHomePage:
    return NewHomePage(columns=[*home_fields(), *customer_columns(the_portal().town)])


def _points_page(name: str) -> PointsPage:
    return PointsPage(home=opened_home(name).home, points=the_portal().records.points().get(name, []))
