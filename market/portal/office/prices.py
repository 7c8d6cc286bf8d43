"""The page Prices, on which a treasurer enters the community's tariffs and assigns them to members."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import date, timedelta
from decimal import Decimal

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bills.inside_prices import inside_price
from market.billing.bills.key import BillingError, SharingKey
from market.office.cells import BadCells
from market.office.customers.home_table import HomeTable, Row
from market.office.customers.lookup import customers_in_file, homes_customers
from market.office.prices.editing import (
    PricePlan,
    PriceRow,
    first_free_day,
    has_comments,
    plan_prices,
    plan_text,
    price_rows,
    save_plan,
    single_prices,
    treasurers_form,
)
from market.office.prices.price_doubts import may_lack_suppliers_vat
from market.office.prices.price_kinds import is_for_all
from market.office.prices.tariff_preview import narrowing_in
from market.portal.console.words import ConsoleError
from market.portal.context import the_author, the_portal
from market.portal.language import gettext
from market.portal.office.importing import preview_or_apply, status_of
from market.portal.office.price_words import TEMPLATE_GLOBALS, as_typed, faults_of, form_cells
from market.portal.responses import PageResponse, show
from market.pricing.unmeant_prices import is_example
from market.tariffs.choices import chosen
from market.tariffs.errors import TariffError
from market.tariffs.marketable import times_without_gain
from market.tariffs.mistakes import doubts, ends_soon
from market.tariffs.price_lines import VAT, PriceKey, prices_of
from market.tariffs.tariff import Tariff
from wattloom.form import FieldError, read_text
from wattloom.messages import Message, message_of

bp = Blueprint("prices", __name__)
for each_global in TEMPLATE_GLOBALS:
    bp.add_app_template_global(each_global)


class DatedPrice(msgspec.Struct, frozen=True, kw_only=True):
    """A price in the unit of its field, or the markup on `grid_percent` of the grid price, and its days."""

    key: PriceKey
    amount: Decimal
    grid_percent: Decimal | None
    first: date
    last: date | None


class ListedTariff(msgspec.Struct, frozen=True, kw_only=True):
    """The main tariff, whose name is empty, or a further one; `members` are those who have it last."""

    name: str
    prices: list[DatedPrice]
    members: list[str]


class PricesPage(msgspec.Struct, frozen=True, kw_only=True):
    """The tariff file, and its prices.

    Fields
    ------
    rows : None if the tariff has more prices than a row, or a mistake, which `problem` then names
    is_vat_chosen : whether the community's VAT treatment takes the place of `vat_percent`
    inside_cents, inside_percent : the price of the community's own energy, where it supplies its members
    other_prices : that price and the rates of VAT, each with its days
    first_free : the first day that is not billed; None if none is billed
    """

    text: str
    problem: str = ""
    rows: list[PriceRow] | None = None
    tariffs: list[ListedTariff] = []
    is_example: bool = False
    currency: str = ""
    vat_percent: Decimal = Decimal(0)
    is_vat_chosen: bool = False
    inside_cents: Decimal | None = None
    inside_percent: Decimal | None = None
    other_prices: list[DatedPrice] = []
    first_free: date | None = None


@bp.get("/office/prices", endpoint="show")
@bp.get("/office/prices.json", endpoint="as_json")
def prices() -> PageResponse[PricesPage]:
    """Show a community's prices, and the form of its main tariff, a further `tariff`, or a `new_tariff`."""
    page, file_problem = _page_and_problem()
    return show("prices.html", page, **_form(page), faults={}, file_problem=file_problem)


@bp.post("/office/prices")
def change_prices() -> ResponseReturnValue:
    """Store the form's prices, or the `text` of a tariff file.

    With `preview`, only show what would change. With the `digest` of a preview, store only that.
    """
    town = the_portal().town
    records = the_portal().records
    form = request.form
    if town.mode.opens_days_ahead:
        raise ConsoleError(gettext("This market opens its days ahead. Use the page Tariff."), 409)
    try:
        text = form.get("text", "").replace("\r\n", "\n")
        plan = plan_text(town, records, text) if "text" in form else plan_prices(town, records, form)
        if "preview" in form or form.get("digest", plan.digest) != plan.digest:
            return _preview(plan), 409 if "digest" in form else 200
        save_plan(town, records, plan, the_author())
    except BadCells as bad:
        return _again(faults=faults_of(bad)), 422
    except (TariffError, BillingError) as error:
        return _again(faults={}, problem=error), 422
    own = plan.tariff.find(" ".join(form.get("new_tariff", form.get("tariff", "")).split()))
    return redirect(url_for(".show", saved=1, tariff=own.name if own else None), 303)


@bp.post("/office/prices/members")
def assign() -> ResponseReturnValue:
    """Preview that just each `member` has a `tariff` from the month `since`; with the `digest`, save it."""
    name = request.form.get("tariff", "")
    since = request.form.get("since", "")
    listed = next((each for each in _page().tariffs if name and each.name == name), None) or abort(404)
    wanted = set(request.form.getlist("member"))
    if wanted - {each.home for each in the_portal().records.households()}:
        abort(404)
    rows = [
        Row(
            line,
            {"home": home, "member_tariff": name if home in wanted else "", "member_tariff_since": since},
        )
        for line, home in enumerate(sorted(wanted ^ set(listed.members)), 1)
    ]
    if not rows or (result := preview_or_apply(HomeTable(rows, {}, []))).is_applied:
        return redirect(url_for(".show", tariff=name, saved=1 if rows else None), 303)
    return render_template("tariff_members.html", name=name, result=result), status_of(result)


def _preview(plan: PricePlan) -> str:
    page = _page()
    loses_comments = "text" not in request.form and not page.is_example and has_comments(page.text)
    portal = the_portal()
    narrowing = narrowing_in(portal.town, portal.records, plan.tariff, portal.today())
    warnings = [*doubts(plan.tariff), *ends_soon(plan.tariff, portal.today())]
    if portal.town.mode.supplies_grid_energy:
        warnings += times_without_gain(plan.tariff)
    return _again(
        faults={},
        plan=plan,
        warnings=[*warnings, *(narrowing.messages() if narrowing else ())],
        loses_comments=loses_comments,
    )


def _again(**words: object) -> str:
    """Render the page with what was typed."""
    page, file_problem = _page_and_problem()
    return render_template("prices.html", figures=page, file_problem=file_problem, **_form(page), **words)


def _form(page: PricesPage) -> dict[str, object]:
    """Return the template's variables for the tariff that the request names."""
    portal = the_portal()
    cells = {"text": page.text}
    if page.problem:
        return {"cells": cells | request.form.to_dict()}
    name = request.values.get("tariff", "").casefold()
    listed = next((each for each in page.tariffs if each.name.casefold() == name), None) or abort(404)
    form = treasurers_form(portal.town, portal.records, listed.name)
    inside = inside_price(portal.town.sharing_key())
    cells |= form_cells(form) | {
        "vat_percent": as_typed(page.vat_percent),
        "inside_cents": as_typed(inside or ""),
    }
    cells |= {"new_tariff": request.args.get("new_tariff", ""), "since": str(page.first_free or "")}
    is_new = "new_tariff" in request.values and portal.town.mode.has_member_terms
    fields = [each for each in form.fields() if not (is_new and is_for_all(each.key))]
    members = sorted(home for each in page.tariffs for home in each.members)
    return {
        "cells": cells | request.form.to_dict(),
        "fields": fields,
        "listed": listed,
        "is_new": is_new,
        "members": members,
        "may_lack_vat": may_lack_suppliers_vat(portal.town, form.stated),
    }


def _page() -> PricesPage:
    return _page_and_problem()[0]


def _page_and_problem() -> tuple[PricesPage, Message | None]:
    """Return the page's figures, and their `problem` as a message."""
    portal = the_portal()
    text = ""
    town = portal.town
    free = first_free_day(portal.town, portal.records)
    with suppress(FieldError):  # a new text mends a file that is lost
        text = read_text(town.path / town.settings.tariff)
    try:
        tariff = town.stated_tariff()
        key = town.sharing_key()
        written = customers_in_file(town) if town.mode.has_member_terms else None
        customers = homes_customers(town, portal.records) if town.mode.has_member_terms else {}
    except (TariffError, BillingError) as error:
        return PricesPage(text=text, problem=str(error)), message_of(error)
    homes = (each.home for each in portal.records.households() if each.home in customers)
    own = {home: tariff.find(chosen(customers[home].tariffs, date.max)) for home in homes}
    names = {home: found.name if found else "" for home, found in own.items()}
    is_vat_chosen = written is not None and bool(chosen(written.utility.vat_treatments, date.min))
    others = _other_prices(tariff, key)
    page = PricesPage(
        text=text,
        rows=price_rows(tariff),
        tariffs=[
            ListedTariff(
                name=name,
                prices=_dated_prices(tariff.named(name)),
                members=sorted(home for home in names if names[home] == name),
            )
            for name in ("", *(each.name for each in tariff.tariffs or ()))
        ],
        is_example=is_example(town, tariff),
        currency=tariff.currency,
        vat_percent=tariff.vat_percent,
        is_vat_chosen=is_vat_chosen,
        other_prices=[each for each in others if not (is_vat_chosen and each.key == VAT)],
        inside_cents=key.inside_cents_per_kwh,
        inside_percent=key.inside_percent,
        first_free=None if free == date.min else free,
    )
    return page, None


def _dated_prices(tariff: Tariff) -> list[DatedPrice]:
    return [
        DatedPrice(
            key=key,
            amount=price.amount,
            grid_percent=price.grid_percent,
            first=max(line.valid_from or date.min, tariff.valid_from),
            last=line.valid_until or tariff.valid_until,
        )
        for key, price, line in prices_of(tariff)
    ]


def _other_prices(tariff: Tariff, sharing: SharingKey) -> Iterator[DatedPrice]:
    for key, history in single_prices(tariff, sharing).items():
        first = tariff.valid_from
        for until, price in history:
            last = None if until == date.max else until
            if price is not None and until >= first:
                yield DatedPrice(
                    key=key, amount=price.amount, grid_percent=price.grid_percent, first=first, last=last
                )
            first = max(first, last + timedelta(days=1)) if last else first
