"""The set-up in the browser: one page that shows the next step, and a form for each step."""

from collections.abc import Mapping
from typing import Final, cast

import msgspec
from flask import Blueprint, Response, abort, current_app, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.agents.pairing import BalanceWorth, HomeEquipment
from market.at_home.addon.home import AddonHome, Stage
from market.at_home.page.ingress import USER_HEADER
from market.at_home.page.set_up.wording import explain, is_open
from market.at_home.settings import HomeSettings, portal_problem
from market.devices.check import DeviceCheck
from market.devices.check_report import CheckReport
from market.devices.home_assistant import discovery, setup
from market.portal.answers import download, show
from market.portal.cross_site import READING
from market.portal.language import gettext
from wattloom.errors import WattloomError
from wattloom.form import WrongField
from wattloom.terminal import is_address

EXTENSION: Final = "add-on"
LONGEST_ANSWER: Final = 300

bp = Blueprint("set_up", __name__)


class SetUpPage(msgspec.Struct, frozen=True, kw_only=True):
    """Where the set-up stands.

    Fields
    ------
    problem : why the agent does not run
    has_devices : whether the agent runs and has devices to check
    unchecked : the devices that have not passed a check
    check : the running or last check since the agent's start
    offers_balance : whether a linked device could follow the live balance, and the family has not agreed
    balance_worth : for the whole community; None while too little is known
    """

    stage: Stage
    portal: str
    key_to_confirm: str
    is_running: bool
    problem: str
    has_devices: bool
    unchecked: tuple[str, ...]
    check: CheckReport | None
    offers_balance: bool
    balance_worth: BalanceWorth | None


@bp.before_request
def require_administrator() -> ResponseReturnValue | None:
    """Refuse changes by other users, whom ingress admits too."""
    if request.method in READING or _home().is_administrator(request.headers.get(USER_HEADER, "")):
        return None
    return _page(gettext("Only an administrator of Home Assistant can change this.")), 403


@bp.errorhandler(WattloomError)
def refuse(error: WattloomError) -> ResponseReturnValue:
    """Show the step again, with the remedy and the error's own words."""
    return _page(explain(error), detail=str(error)), 422


@bp.get("/set-up", endpoint="show")
@bp.get("/set-up.json", endpoint="as_json")
def next_step() -> ResponseReturnValue:
    """Show the next step; after the last one, the check."""
    if _home().stage is Stage.PICK_DEVICES and not request.path.endswith(".json"):
        before = devices.home_assistant if (devices := _draft().devices) else None
        return _page(questions=_questions(_survey(), setup.answers_of(before) if before else {}))
    return _page()


@bp.post("/set-up/pair")
def pair() -> ResponseReturnValue:
    """Redeem a pairing code."""
    portal, code, gateway = (_answers().get(name, "") for name in ("portal", "code", "gateway"))
    portal = (portal if "://" in portal else f"https://{portal}").rstrip("/")
    if _home().stage is not Stage.PAIR:
        return _onward()
    if portal_problem(portal):
        return _page(gettext("Write the portal's address as https://energy.example.org, without more.")), 422
    if gateway and not is_address(gateway):
        return _page(gettext("Write the ledger's address as node.example.org:7460, or leave it out.")), 422
    _home().pair(portal, code, (gateway,) if gateway else ())
    return _onward()


@bp.post("/set-up/devices")
def pick() -> ResponseReturnValue:
    """Take answers about the devices; once the family has seen and answered each question, finish."""
    home = _home()
    if home.stage is not Stage.PICK_DEVICES:
        return _onward()
    survey, given = _survey(), _answers()
    questions = _questions(survey, given)
    if "save" not in given or any(
        is_open(each) or given.get(each.name) != (each.default or "") for each in questions
    ):
        return _page(questions=questions)
    answers = {each.name: given[each.name] for each in questions}  # a changed answer may have ended others
    for name in answers.keys() & setup.MODEL.keys():
        answers[name] = answers[name].replace(",", ".")  # a decimal comma
    try:
        home.put_devices(*setup.finish(survey, answers, _draft().model, home.folder.path, {"url": home.url}))
    except WrongField as wrong:
        return _page(gettext("These answers do not fit together."), str(wrong), questions), 422
    except WattloomError as error:
        return _page(explain(error), str(error), questions), 422
    return take_over()


@bp.post("/set-up/no-devices")
def only_share() -> ResponseReturnValue:
    """Finish without devices."""
    if _home().stage is Stage.PICK_DEVICES:
        _home().put_devices(None, HomeEquipment(boldness=_draft().boldness))
    return take_over()


@bp.post("/set-up/take-over")
def take_over() -> ResponseReturnValue:
    """Take over from the utility's agent, and start."""
    if _home().stage is Stage.TAKE_OVER:
        _home().take_over()
    return _onward()


@bp.post("/set-up/anew")
def anew() -> ResponseReturnValue:
    """Stop the agent, to pick the devices again."""
    if _home().stage is Stage.DONE:
        _home().pick_anew()
    return _onward()


@bp.post("/set-up/cancel")
def cancel() -> ResponseReturnValue:
    """Leave the set-up."""
    _home().cancel()
    return _onward()


@bp.post("/set-up/leave")
def leave() -> ResponseReturnValue:
    """Hand the agent back to the utility."""
    if _home().stage is Stage.DONE:
        _home().leave()
    return _onward()


@bp.post("/set-up/check")
def check() -> ResponseReturnValue:
    """Start the check of the devices; the button is the family's consent."""
    if found := _check():
        found.start()
    return _onward()


@bp.post("/set-up/end-check")
def end_check() -> ResponseReturnValue:
    """End the check, which releases the devices."""
    if found := _check():
        found.cancel()
    return _onward()


@bp.get("/set-up/check-report")
def report() -> Response:
    """Return the last check's report, without private data."""
    found = _check()
    if found is None or found.report is None:
        abort(404)
    return download(found.report.shareable().encode(), "wattloom-check.json", "application/json")


def _page(
    problem: str = "", detail: str = "", questions: list[setup.SetupQuestion] | None = None
) -> Response:
    home = _home()
    source, draft, found = home.source, home.draft, _check()
    linked = source.store.household(source.home) if source and found else None
    figures = SetUpPage(
        stage=home.stage,
        portal=draft.portal if draft else source.portal_url if source else "",
        key_to_confirm=home.key_to_confirm,
        is_running=source is not None,
        problem=home.problem,
        has_devices=found is not None,
        unchecked=source.status().unchecked if source else (),
        check=found.report if found else None,
        offers_balance=linked is not None and linked.could_join_balance,
        balance_worth=source.balance_worth() if source else None,
    )
    return show("set_up.html", figures, problem=problem, detail=detail, questions=questions, given=_answers())


def _questions(survey: discovery.Survey, answers: Mapping[str, str]) -> list[setup.SetupQuestion]:
    return setup.all_questions(survey, answers, _draft().model, _home().folder.path)


def _survey() -> discovery.Survey:
    with _home().api() as api:
        return discovery.survey(api)


def _answers() -> dict[str, str]:
    return {name: value.strip()[:LONGEST_ANSWER] for name, value in request.form.items()}


def _onward() -> ResponseReturnValue:
    return redirect(url_for("set_up.show"), code=303)


def _check() -> DeviceCheck | None:
    return None if (source := _home().source) is None else source.check


def _draft() -> HomeSettings:
    return _home().require_draft()


def _home() -> AddonHome:
    return cast("AddonHome", current_app.extensions[EXTENSION])
