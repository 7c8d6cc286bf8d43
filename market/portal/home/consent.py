"""Consent: a home grants and withdraws it, and it is enforced for the utility's staff."""

from typing import Final

from flask import Blueprint, abort, g, redirect, request, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import Forbidden

from market.households.consent import Consent, Purpose, answered, chosen
from market.households.household import Household
from market.portal.context import Portal, own_household, the_portal
from market.portal.people.accounts import OFFICE, Role

bp = Blueprint("consent", __name__)

NEED_NO_CONSENT: Final = frozenset(
    {
        None,
        "money",
        "bill_pdf",
        "proof",
        "book",
        "homes",
        "console",
        "office",
        "shared",
        "account",
        "sign_in",
        "description",
        "health",
    }
)
"""Blueprints that need no consent: they show bills, or nothing of a home. All others need it."""


class NoConsent(Forbidden):
    """The home has not consented to staff opening this page."""


@bp.post("/home/consent")
def choose() -> ResponseReturnValue:
    """Grant consent for the ticked purposes, withdraw it for the others, and record the time of changes.

    A purpose that the form names as `omitted` stays as it is.
    """
    portal = the_portal()
    household = own_household()
    ticked = request.form.getlist("purpose")
    omitted = request.form.getlist("omitted")
    kept = [purpose for purpose in Purpose if purpose in omitted and household.allows(purpose)]
    consents = chosen(household.consents, [*ticked, *kept], at_s=int(portal.now_s()))
    portal.records.change_household(household.home, consents=consents)
    return redirect(url_for("home.show", saved="consent", _anchor="consent"), code=303)


@bp.post("/home/balance")
def follow_balance() -> ResponseReturnValue:
    """Give consent to the live balance, or refuse it with `balance=no`. Other purposes stay as they are."""
    answer = request.form.get("balance", "yes")
    if answer not in ("yes", "no"):
        abort(400)
    save_balance_answer(the_portal(), own_household(), is_given=answer == "yes")
    return redirect(url_for("devices.show", _anchor="balance"), code=303)


def save_balance_answer(portal: Portal, household: Household, *, is_given: bool) -> None:
    """Store a family's answer about the live balance, so that it is not asked again."""
    consents = answered(household.consents, Purpose.BALANCE, is_given=is_given, at_s=int(portal.now_s()))
    portal.records.change_household(household.home, consents=consents)


def owes_balance_answer(portal: Portal, household: Household) -> bool:
    """Tell whether the market asks about the live balance, and a home has not answered yet."""
    settings = portal.town.settings
    is_asking = (
        settings.trading.ask_live_balance and settings.has_agenda and settings.trading.kind == "sharing"
    )
    return is_asking and not household.allows(Purpose.BALANCE) and not household.has_declined(Purpose.BALANCE)


def asks_about_balance(household: Household) -> bool:
    """Tell whether the portal asks a family now. An agent at home knows the devices, and asks by itself."""
    return household.could_join_balance and owes_balance_answer(the_portal(), household)


@bp.app_template_global()
def balance_question_url() -> str:
    """Return the page with the open question about the live balance; empty if the visitor is not asked."""
    is_asked = g.account.role is Role.HOME and asks_about_balance(own_household())
    return url_for("devices.show", _anchor="balance") if is_asked else ""


@bp.app_template_global()
def shows_balance_consent(household: Household) -> bool:
    """Tell whether a home could follow the live balance, or has a consent to withdraw.

    The portal does not know the devices of a home whose agent runs at home.
    """
    return household.has_balance_device or not household.is_hosted or household.allows(Purpose.BALANCE)


@bp.app_template_global()
def consents_of(household: Household) -> list[Consent]:
    """Return a home's consent for every purpose; one that it never answered counts as refused."""
    known = {each.purpose: each for each in household.consents}
    return [known.get(each, Consent(purpose=each, is_given=False)) for each in Purpose]


@bp.app_template_global()
def lacks_consent() -> bool:
    """Tell whether staff or an auditor is viewing a home that lets them see only its bills."""
    account = g.get("account")
    if account is None or account.role not in OFFICE or not account.home:
        return False
    household = the_portal().records.household(account.home)
    return household is not None and not household.allows(Purpose.SUPPORT)


@bp.before_app_request
def _require_consent() -> None:
    outermost = request.blueprints[-1] if request.blueprints else None
    if outermost not in NEED_NO_CONSENT and lacks_consent():
        raise NoConsent
