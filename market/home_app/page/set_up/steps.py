"""What all views of the set-up share: the home, the form's answers, and the page that shows the next step."""

from typing import Final, cast

import msgspec
from flask import Response, current_app, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.agents.pairing import BalanceWorth
from market.agents.wording import as_english
from market.devices.check import DeviceCheck
from market.devices.check_report import CheckReport
from market.home_app.addon.home import AddonHome, Stage
from market.portal.responses import show
from wattloom.messages import Text

EXTENSION: Final = "add-on"
LONGEST_ANSWER: Final = 1_000


class SetUpPage(msgspec.Struct, frozen=True, kw_only=True):
    """The current state of the set-up.

    Fields
    ------
    problem : why the agent does not run
    has_devices : whether the agent runs and has devices to check
    unchecked : the devices that have not passed a check
    check : the running or last check since the agent's start
    offers_balance : whether a linked device could follow the live balance, and the family has not answered
    balance_worth : for the whole community; None while too little is known
    is_alone : whether the home runs, or is being set up, without a market
    is_learning : whether it has too few readings yet to plan its battery
    """

    stage: Stage
    portal: str
    key_to_confirm: str
    is_running: bool
    problem: Text
    has_devices: bool
    unchecked: tuple[str, ...]
    check: CheckReport | None
    offers_balance: bool
    balance_worth: BalanceWorth | None
    is_alone: bool
    is_learning: bool


def page(problem: str = "", detail: Text = "", *, template: str = "set_up.html", **words: object) -> Response:
    """Render the current step, or another template of the set-up with additional variables."""
    home = the_home()
    source = home.source
    draft = home.draft
    found = the_check()
    linked = source.store.household(source.home) if source and found else None
    is_alone = draft.is_alone if draft else home.is_alone
    linked_portal = source.portal_url if source else ""
    facts = source.market_facts() if source else None
    has_declined = facts is not None and facts.has_declined_balance
    figures = SetUpPage(
        stage=home.stage,
        portal=draft.portal if draft else linked_portal,
        key_to_confirm=home.key_to_confirm,
        is_running=source is not None,
        problem=home.problem,
        has_devices=found is not None,
        unchecked=source.status().unchecked if source else (),
        check=found.report if found else None,
        offers_balance=not is_alone and linked is not None and linked.could_join_balance and not has_declined,
        balance_worth=source.balance_worth() if source else None,
        is_alone=is_alone,
        is_learning=source is not None and source.status().is_learning,
    )
    if request.path.endswith(".json"):
        figures = as_english(figures)
    return show(template, figures, **{"given": answers()} | words, problem=problem, detail=detail)


def answers() -> dict[str, str]:
    """Return the fields of the request's form."""
    return {name: value.strip()[:LONGEST_ANSWER] for name, value in request.form.items()}


def onward() -> ResponseReturnValue:
    """Redirect to the next step."""
    return redirect(url_for("set_up.show"), code=303)


def the_check() -> DeviceCheck | None:
    """Return the check of the running agent's devices, if it has any."""
    return None if (source := the_home().source) is None else source.check


def the_home() -> AddonHome:
    """Return the home that the application sets up."""
    return cast("AddonHome", current_app.extensions[EXTENSION])
