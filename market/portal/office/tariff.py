"""The tariff: staff edit its prices or its text, preview the effect, and confirm."""

from contextlib import suppress
from datetime import date

import msgspec
from flask import Blueprint, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.key import BillingError
from market.office.cells import BadCells
from market.office.invoice_runs.tariff_entry import read_next
from market.office.prices.editing import PriceChange, clerks_form, clerks_text, price_changes
from market.office.prices.tariff_preview import enter_tariff
from market.office.prices.tariff_text import parse_tariff
from market.portal.context import the_author, the_portal
from market.portal.office.price_words import faults_of, form_cells
from market.portal.responses import PageResponse, show
from market.tariffs.errors import TariffError
from market.tariffs.files import published_names, tariff_file
from wattloom.form import FieldError, read_text
from wattloom.messages import Message

bp = Blueprint("tariff", __name__)


class DatedTariff(msgspec.Struct, frozen=True, kw_only=True):
    """A tariff's name and its first day in this market."""

    name: str
    first: date


class TariffPage(msgspec.Struct, frozen=True, kw_only=True):
    """The tariffs used so far, the oldest first, the pending change, and the text of the tariff file."""

    tariffs: list[DatedTariff]
    waiting: DatedTariff | None
    text: str


@bp.get("/office/tariff", endpoint="show")
@bp.get("/office/tariff.json", endpoint="as_json")
def form() -> PageResponse[TariffPage]:
    """Show the tariffs, and the tariff file for editing."""
    return show("tariff.html", _page(), **_form())


@bp.post("/office/tariff")
def enter() -> ResponseReturnValue:
    """Preview a tariff from the form or from `text`; enter it if the request has that preview's `digest`."""
    portal = the_portal()
    digest = request.form.get("digest")
    text = request.form.get("text", "").replace("\r\n", "\n")
    if not portal.town.mode.opens_days_ahead:
        return redirect(url_for("office.prices.show"), 303)
    warnings = list[Message]()
    try:
        if "first" in request.form:
            text = clerks_text(portal.town, request.form, portal.today())
        form_changes = _form_changes(text)
        preview = enter_tariff(
            portal.town,
            portal.records,
            text.encode(),
            shown_as=portal.town.settings.tariff,
            today=portal.today(),
            apply=digest is not None,
            digest=digest,
            keeps_places=True,
            by=the_author(),
            note_warnings=warnings.extend,
        )
    except BadCells as bad:
        return render_template("tariff.html", figures=_page(), **_form() | {"faults": faults_of(bad)}), 422
    except (TariffError, BillingError) as error:
        return render_template("tariff.html", figures=_page(), **_form(), text=text, problem=error), 422
    is_stale = digest is not None and not preview.is_applied
    page = render_template(
        "tariff.html",
        figures=_page(),
        **_form(),
        text=text,
        preview=preview,
        form_changes=form_changes,
        warnings=warnings,
        is_stale=is_stale,
    )
    return page, 409 if is_stale else 200


def _form_changes(text: str) -> list[PriceChange] | None:
    """Return the prices that the form changes; None if the user has edited the text, and knows its keys."""
    if "first" not in request.form and "by_form" not in request.form:
        return None
    town = the_portal().town
    return list(price_changes(town.stated_tariff(), parse_tariff(text.encode(), town.settings.tariff)))


def _form() -> dict[str, object]:
    """Return the template's variables for the form; it has no fields while the file has a mistake."""
    try:
        form = clerks_form(the_portal().town, the_portal().today())
    except TariffError:
        return {"fields": [], "cells": {}, "faults": {}}
    cells = form_cells(form) | request.form.to_dict()
    return {"fields": form.fields(), "cells": cells, "faults": {}, "currency": form.stated.currency}


def _page() -> TariffPage:
    town = the_portal().town
    text = ""
    name = town.settings.tariff
    noted = read_next(town)
    with suppress(FieldError):  # a new text mends a file that is lost
        text = read_text(tariff_file(name) if name in published_names() else town.path / name)
    held = ((first, town.tariffs.of_day(first)) for first in town.tariffs.first_days())
    waiting = (
        noted.waiting if noted and noted.waiting and noted.waiting.tariff != town.tariffs.newest() else None
    )
    return TariffPage(
        tariffs=[DatedTariff(name=tariff.name, first=first) for first, tariff in held if tariff],
        waiting=DatedTariff(name=waiting.tariff.name, first=waiting.first) if waiting else None,
        text=text,
    )
