"""Consent: a home grants and withdraws it, and it is enforced for the utility's staff."""

from collections.abc import Collection
from typing import Final

from flask import Blueprint, abort, g, redirect, request, url_for
from flask.typing import ResponseReturnValue
from werkzeug.exceptions import Forbidden

from market.households.consent import ON_JOINING, Consent, Purpose, answered, chosen
from market.households.household import Household
from market.portal.context import Portal, own_household, the_portal
from market.portal.language import gettext
from market.users.user_accounts import OFFICE, Role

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
def consent_words(purpose: Purpose) -> tuple[str, str]:
    """Return a consent's name, and what happens without it."""
    return {
        Purpose.DEVICES: (
            gettext("My devices tell what they measure"),
            gettext(
                "Without this, nothing is steered, Today has no new curves, and bills wait for your meter."
            ),
        ),
        Purpose.TRADING: (
            gettext("My agent trades ahead with neighbours"),
            gettext("Without this, they see no new trades of your agent. What is left over is still shared."),
        ),
        Purpose.SUPPORT: (
            gettext("My utility's people may open my pages"),
            gettext("Without this, they can open only the pages under Money."),
        ),
        Purpose.BALANCE: (
            gettext("My battery and car follow the neighbourhood's live balance"),
            gettext(
                "Your utility then sees, several times a minute, how much power your home "
                "draws or feeds in, and how much it could shift. That shows when you are at home. "
                "It keeps this for three minutes. Neighbours get only one figure for all homes. "
                "Without this, your devices follow your own plan."
            ),
        ),
    }[purpose]


def ticked_on_joining(portal: Portal, household: Household) -> list[Purpose]:
    """Return the consents that a home has before its family has been asked, as far as they apply."""
    given = [each.purpose for each in ON_JOINING if household.allows(each.purpose)]
    return [purpose for purpose in given if portal.town.mode.has_agents or purpose is Purpose.SUPPORT]


def withdraw_consents(portal: Portal, home: str, purposes: Collection[str]) -> None:
    """Withdraw a home's consent for the named purposes; the others stay as they are."""
    if purposes and (household := portal.records.household(home)):
        kept = [purpose for purpose in Purpose if household.allows(purpose) and purpose not in purposes]
        portal.records.change_household(
            home, consents=chosen(household.consents, kept, at_s=int(portal.now_s()))
        )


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
