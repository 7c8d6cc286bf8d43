"""The page of a home's appliances, with their settings and "ready by"; an agent at home serves it too."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final, cast

import msgspec
from flask import Blueprint, abort, current_app, jsonify, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from market.agents.store import Store
from market.devices.settings import HOME_ASSISTANT, MQTT
from market.households.appliances import (
    ENERGY_KWH,
    MINUTES,
    OVER_MQTT,
    STARTING_ENTITY,
    Appliance,
    ApplianceKind,
    ApplianceRun,
    RunStage,
)
from market.households.household import Household
from market.local_time import SlotCalendar
from market.portal.form_fields import KWH, FormError, read_number, read_time
from market.portal.formats import clock
from market.portal.language import gettext
from market.portal.responses import PageResponse, show
from market.portal.today.car import next_time_s
from market.portal.today.figures import TodayPage
from market.tariffs.errors import NoPrice

bp = Blueprint("appliances", __name__)

SITE: Final = "appliance_site"
"""The Flask extension that returns the request's `ApplianceSite`."""

IN_MINUTES: Final = dict.fromkeys(("min", "minutes", "minuten"), 1)


@dataclass(frozen=True, kw_only=True)
class ApplianceSite:
    """The page's access to one home, at a utility or at home.

    Attributes
    ----------
    link : the name of the agent's link to the devices; empty if it has none
    is_here : False in a utility's portal for a home whose agent runs at home
    save : stores the home's appliances
    today : builds the home's Today page, which has its expected prices
    wake : has the agent look at its runs at once
    """

    household: Household
    store: Store
    calendar: SlotCalendar
    at_s: int
    link: str
    is_here: bool = True
    save: Callable[[tuple[Appliance, ...]], object]
    today: Callable[[], TodayPage]
    wake: Callable[[], object] = lambda: None

    def appliance(self, kind: ApplianceKind) -> Appliance | None:
        """Return the home's appliance of a kind."""
        return next((each for each in self.household.appliances or () if each.kind is kind), None)

    def run(self, kind: ApplianceKind) -> ApplianceRun | None:
        """Return an appliance's last run, as it is stored."""
        runs = self.store.appliance_runs([self.household.home]).get(self.household.home, ())
        return next((each for each in runs if each.appliance.kind is kind), None)


class AppliancesPage(msgspec.Struct, frozen=True, kw_only=True):
    """A home's appliances, and their runs until a day after they were due; see `ApplianceSite`."""

    at_s: int
    appliances: list[Appliance]
    runs: list[ApplianceRun]
    link: str
    is_here: bool


@bp.get("/home/appliances", endpoint="show")
@bp.get("/home/appliances.json", endpoint="as_json")
def appliances() -> PageResponse[AppliancesPage]:
    """Show the home's appliances, and when each one starts."""
    site = _site()
    return show("appliances.html", _figures(site), today=_today(site))


@bp.post("/home/appliances/<name>")
def change(name: str) -> ResponseReturnValue:
    """Add, change or remove an appliance. That cancels a start which has not been sent yet."""
    site = _site()
    kind = _kind(name)
    try:
        changed = [] if "remove" in request.form else [_read_appliance(site, kind)]
        if (run := site.run(kind)) is not None and not run.is_running(site.at_s):
            _swap(site, run, None)
    except FormError as error:
        return _refusal(site, kind, "settings", error)
    others = [each for each in site.household.appliances or () if each.kind is not kind]
    site.save(tuple(sorted([*others, *changed], key=lambda each: each.kind)))
    return redirect(url_for("appliances.show", _anchor=kind), code=303)


@bp.post("/home/appliances/<name>/run")
def press(name: str) -> ResponseReturnValue:
    """Have an appliance be ready by a time, cancel that, or clear a start that the appliance has ignored."""
    site = _site()
    kind = _kind(name)
    appliance = site.appliance(kind) or abort(404)
    run = site.run(kind)
    try:
        if run is not None and run.is_running(site.at_s) and not _clears(run):  # as after a double click
            sentence = gettext(
                "It has started already, and runs until about %(time)s.", time=clock(run.end_s)
            )
            raise FormError(sentence)
        _swap(site, run, None if "cancel" in request.form else _read_run(site, appliance))
    except FormError as error:
        return _refusal(site, kind, "run", error)
    return redirect(url_for("appliances.show", _anchor=kind), code=303)


@bp.context_processor
def _usual() -> dict[str, object]:
    """Give the template the default values for the forms that add an appliance."""
    return {"usual": [Appliance(kind=each) for each in ApplianceKind]}


def _today(site: ApplianceSite) -> TodayPage | None:
    """Return the home's Today page; None if the tariff has no prices, which that page reports."""
    try:
        return site.today() if site.is_here else None
    except NoPrice:
        return None


def _clears(run: ApplianceRun) -> bool:
    """Tell whether the family reports a start as ignored, and has not just cancelled it too late."""
    return run.stage is RunStage.STARTED and request.form.get("cancel") not in (None, RunStage.WAITING)


def _site() -> ApplianceSite:
    return cast("ApplianceSite", current_app.extensions[SITE]())


def _kind(name: str) -> ApplianceKind:
    return next((each for each in ApplianceKind if each == name), None) or abort(404)


def _figures(site: ApplianceSite) -> AppliancesPage:
    known = site.household.appliances or ()
    runs = (site.run(each.kind) for each in known)
    return AppliancesPage(
        at_s=site.at_s,
        appliances=list(known),
        runs=[each.as_of(site.at_s) for each in runs if each is not None and each.is_recent(site.at_s)],
        link=site.link,
        is_here=site.is_here,
    )


def _read_appliance(site: ApplianceSite, kind: ApplianceKind) -> Appliance:
    if not site.is_here:
        raise FormError(gettext("Your agent runs at home. Enter your appliances on its own page."))
    minutes = read_number("minutes", IN_MINUTES)
    energy_kwh = read_number("energy_kwh", KWH)
    if minutes is None or not MINUTES[0] <= minutes <= MINUTES[1]:
        raise FormError(gettext("Give the duration in minutes, from 10 to 600."))
    if energy_kwh is None or not ENERGY_KWH[0] <= energy_kwh <= ENERGY_KWH[1]:
        raise FormError(gettext("Give the energy in kWh, from 0.1 to 10."))
    started_by = request.form.get("started_by", "").strip()
    if started_by and site.link == HOME_ASSISTANT and not re.fullmatch(STARTING_ENTITY, started_by):
        raise FormError(gettext("Give the ID of a button, switch or script, such as button.washer_start."))
    if started_by and site.link != HOME_ASSISTANT and (site.link, started_by) != (MQTT, OVER_MQTT):
        raise FormError(gettext("Your agent cannot start an appliance in this way."))
    return Appliance(kind=kind, minutes=round(minutes), energy_kwh=energy_kwh, started_by=started_by)


def _read_run(site: ApplianceSite, appliance: Appliance) -> ApplianceRun:
    ready = read_time("ready_by")
    ready_by_s = next_time_s(site.calendar, site.at_s, ready, at_weekends=ready)
    if ready_by_s < (earliest_s := site.at_s + appliance.duration_s):
        raise FormError(gettext("It cannot be ready before %(time)s.", time=clock(earliest_s + 59)))
    today = None if appliance.started_by else _today(site)
    prices = () if today is None else tuple(price.cost_nano_per_wh for price in today.ahead.expected)
    return ApplianceRun(
        appliance=appliance, pressed_s=site.at_s, ready_by_s=ready_by_s, expected_nano_per_wh=prices
    )


def _swap(site: ApplianceSite, old: ApplianceRun | None, new: ApplianceRun | None) -> None:
    if not site.store.swap_appliance_run(site.household.home, old, new):
        raise FormError(gettext("Your agent has just changed this run. Look at it, and try again."))
    site.wake()


def _refusal(site: ApplianceSite, kind: ApplianceKind, form: str, error: FormError) -> ResponseReturnValue:
    if "Authorization" in request.headers:
        return jsonify(error=str(error)), 422
    page = render_template(
        "appliances.html",
        figures=_figures(site),
        today=_today(site),
        refused=(kind, form),
        problem=str(error),
    )
    return page, 422
