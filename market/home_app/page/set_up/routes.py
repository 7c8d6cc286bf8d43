"""The set-up in the browser: one page that shows the next step, and a form for each step."""

from collections.abc import Mapping
from functools import partial
from typing import Final

from flask import Blueprint, Response, abort, request
from flask.typing import ResponseReturnValue

from market.agents.pairing import HomeEquipment
from market.devices.home_assistant import discovery, setup
from market.home_app.addon.home import Stage
from market.home_app.page.ingress import USER_HEADER
from market.home_app.page.set_up import evcc_views, tariff_views
from market.home_app.page.set_up.reserve import with_reserve
from market.home_app.page.set_up.steps import answers, onward, page, the_check, the_home
from market.home_app.page.set_up.wording import explain, is_open, with_label
from market.home_app.reserve import RESERVE, reserve_share
from market.home_app.settings import HomeSettings, portal_problem
from market.portal.cross_site import READING
from market.portal.language import gettext
from market.portal.responses import download
from market.typed_numbers import as_number
from wattloom.errors import WattloomError
from wattloom.form import WrongField
from wattloom.messages import message_of
from wattloom.terminal import is_address

JOIN: Final = "set_up_join.html"

bp = Blueprint("set_up", __name__)
bp.register_blueprint(tariff_views.bp)
bp.register_blueprint(evcc_views.bp)


@bp.before_request
def require_administrator() -> ResponseReturnValue | None:
    """Refuse changes by users who are not administrators, because ingress admits all users."""
    if request.method in READING or the_home().is_administrator(request.headers.get(USER_HEADER, "")):
        return None
    return page(gettext("Only an administrator of Home Assistant can change this.")), 403


@bp.errorhandler(WattloomError)
def refuse(error: WattloomError) -> ResponseReturnValue:
    """Show the current step again, with a remedy and the error's own message."""
    return page(explain(error), detail=message_of(error)), 422


@bp.get("/set-up", endpoint="show")
@bp.get("/set-up.json", endpoint="as_json")
def next_step() -> ResponseReturnValue:
    """Show the next step of the set-up, or the device check if the set-up is complete."""
    if the_home().stage is Stage.PICK_DEVICES and not request.path.endswith(".json"):
        before = devices.home_assistant if (devices := _draft().devices) else None
        return page(questions=_questions(_survey(), setup.answers_of(before) if before else {}))
    return page()


@bp.get("/set-up/join")
def join() -> ResponseReturnValue:
    """Show the form with which a home without a market pairs."""
    return page(template=JOIN) if _may_join() else onward()


@bp.post("/set-up/pair")
def pair() -> ResponseReturnValue:
    """Redeem a pairing code; take over at once if the home has already picked its devices."""
    portal, code, gateway = (answers().get(name, "") for name in ("portal", "code", "gateway"))
    portal = (portal if "://" in portal else f"https://{portal}").rstrip("/")
    if the_home().stage is not Stage.PAIR and not _may_join():
        return onward()
    again = partial(page, template=JOIN) if _may_join() else page
    if portal_problem(portal):
        return again(gettext("Write the portal's address as https://energy.example.org, without more.")), 422
    if gateway and not is_address(gateway):
        return again(gettext("Write the ledger's address as node.example.org:7460, or leave it out.")), 422
    try:
        the_home().pair(portal, code, (gateway,) if gateway else ())
    except WattloomError as error:
        return again(explain(error), message_of(error)), 422
    return take_over()


@bp.post("/set-up/devices")
def pick() -> ResponseReturnValue:
    """Process the device form, and finish once the family has seen and answered every question."""
    home = the_home()
    if home.stage is not Stage.PICK_DEVICES:
        return onward()
    survey = _survey()
    given = answers()
    questions = _questions(survey, given)
    if "save" not in given or any(
        is_open(each) or given.get(each.name) != (each.default or "") for each in questions
    ):
        return page(questions=questions)
    # Drop the answers to questions that a changed answer has removed.
    picked = {each.name: given[each.name] for each in questions}
    for name in picked.keys() & setup.MODEL.keys():
        picked[name] = as_number(picked[name])
    if RESERVE in picked:
        picked["battery.reserve_share"] = str(reserve_share(picked.pop(RESERVE)))
    try:
        home.put_devices(*setup.finish(survey, picked, _draft().model, home.folder.path, {"url": home.url}))
    except WrongField as wrong:
        return page(
            gettext("These answers do not fit together."), with_label(wrong), questions=questions
        ), 422
    except WattloomError as error:
        return page(explain(error), message_of(error), questions=questions), 422
    return take_over()


@bp.post("/set-up/no-devices")
def only_share() -> ResponseReturnValue:
    """Finish the set-up without devices, so that the home only shares energy."""
    if the_home().stage is Stage.PICK_DEVICES:
        the_home().put_devices(None, HomeEquipment(boldness=_draft().boldness))
    return take_over()


@bp.post("/set-up/take-over")
def take_over() -> ResponseReturnValue:
    """Take over from the agent that the utility hosts, and start the agent at home."""
    if the_home().stage is Stage.TAKE_OVER:
        the_home().take_over()
    return onward()


@bp.post("/set-up/anew")
def anew() -> ResponseReturnValue:
    """Stop the agent, to pick the devices again."""
    if the_home().stage is Stage.DONE:
        the_home().pick_anew()
    return onward()


@bp.post("/set-up/cancel")
def cancel() -> ResponseReturnValue:
    """Leave the set-up."""
    the_home().cancel()
    return onward()


@bp.post("/set-up/leave")
def leave() -> ResponseReturnValue:
    """Hand the agent back to the utility."""
    if the_home().stage is Stage.DONE and not the_home().is_alone:
        the_home().leave()
    return onward()


@bp.post("/set-up/check")
def check() -> ResponseReturnValue:
    """Start the check of the devices; the button is the family's consent."""
    if found := the_check():
        found.start()
    return onward()


@bp.post("/set-up/end-check")
def end_check() -> ResponseReturnValue:
    """End the check, which releases the devices."""
    if found := the_check():
        found.cancel()
    return onward()


@bp.get("/set-up/check-report")
def report() -> Response:
    """Return the last check's report, without private data."""
    found = the_check()
    if found is None or found.report is None:
        abort(404)
    return download(found.report.shareable().encode(), "wattloom-check.json", "application/json")


def _may_join() -> bool:
    return the_home().stage is Stage.DONE and the_home().is_alone


def _questions(survey: discovery.Survey, given: Mapping[str, str]) -> list[setup.SetupQuestion]:
    known = _draft().model
    of_devices = {name: each for name, each in given.items() if name != RESERVE}
    questions = setup.all_questions(survey, of_devices, known, the_home().folder.path)
    return with_reserve(questions, given.get(RESERVE), known.battery)


def _survey() -> discovery.Survey:
    with the_home().api() as api:
        return discovery.survey(api)


def _draft() -> HomeSettings:
    return the_home().require_draft()
