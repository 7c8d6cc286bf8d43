"""Consent: a home grants and withdraws it, and it is enforced for the utility's staff."""

from typing import Final

from flask import Blueprint, g, redirect, request, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import Forbidden

from market.households.consent import Consent, Purpose, chosen
from market.households.household import Household
from market.portal.context import own_household, the_portal
from market.portal.people.accounts import OFFICE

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
    """Grant consent for the ticked purposes, withdraw it for the others, and record the time of changes."""
    portal = the_portal()
    household = own_household()
    ticked = request.form.getlist("purpose")
    consents = chosen(household.consents, ticked, at_s=int(portal.now_s()))
    portal.records.change_household(household.home, consents=consents)
    return redirect(url_for("home.show", saved="consent", _anchor="consent"), code=303)


@bp.post("/home/balance")
def follow_balance() -> ResponseReturnValue:
    """Give consent to the live balance, and leave the other purposes as they are."""
    portal = the_portal()
    household = own_household()
    given = [Purpose.BALANCE, *filter(household.allows, Purpose)]
    consents = chosen(household.consents, given, at_s=int(portal.now_s()))
    portal.records.change_household(household.home, consents=consents)
    return redirect(url_for("devices.show", _anchor="balance"), code=303)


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
