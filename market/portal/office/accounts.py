"""The page Accounts: all customers' balances, and each one's statement of account; for staff."""

import msgspec
from flask import Blueprint, abort, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.bank.account import AccountBalance, AccountStatement
from market.billing.bank.summaries import all_balances
from market.billing.bills.key import BillingError
from market.billing.index import folder_stamps
from market.office.approvals.service import hold_join
from market.office.bank.accounts import join
from market.office.bank.deposits import home_statement
from market.office.customers.lookup import customer_of
from market.office.customers.search import Searchable, SearchIndex, matching_homes
from market.portal.context import the_author, the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.responses import PageResponse, show
from wattloom.messages import message_of

bp = Blueprint("accounts", __name__)


class Balances(msgspec.Struct, frozen=True, kw_only=True):
    """The accounts that fit a search: first those with unbacked payouts, then by balance, highest first."""

    accounts: list[AccountBalance]


@bp.get("/office/accounts", endpoint="show")
@bp.get("/office/accounts.json", endpoint="as_json")
def accounts() -> PageResponse[Balances]:
    """Show the balances of all customers, or of those that the search `q` finds."""
    portal = the_portal()
    folder = portal.town.invoices
    stamps = folder_stamps(folder)
    found = portal.by_size.until_changed("balances", stamps, lambda: all_balances(folder))
    if sought := request.args.get("q", "").strip():
        homes = matching_homes(portal.town, portal.records, sought, portal.by_size)
        by_customer = [each for each in found if not homes.isdisjoint(each.homes)]
        found = by_customer or _by_own_names(found, stamps).select(sought)
    return show("accounts.html", Balances(accounts=found))


def _by_own_names(balances: list[AccountBalance], stamps: list[str]) -> SearchIndex[AccountBalance]:
    """Index accounts by the name on their last document, because an account outlives an erased home."""
    return the_portal().by_size.until_changed(
        "account search",
        stamps,
        lambda: SearchIndex(balances, lambda each: Searchable(each.name, tuple(each.homes))),
    )


@bp.get("/office/accounts/<name>", endpoint="statement")
@bp.get("/office/accounts/<name>.json", endpoint="statement_as_json")
def statement(name: str) -> PageResponse[AccountStatement]:
    """Show the statement of account of a home's customer, as the family sees it."""
    return show("office_account.html", _statement(name), home=name)


@bp.post("/office/accounts/<name>")
def regroup(name: str) -> ResponseReturnValue:
    """Merge the home's account with that of the home `other`, or with `separate` split it off again."""
    portal = the_portal()
    is_separate = "separate" in request.form
    homes = [name] if is_separate else [name, request.form.get("other", "").strip()]
    try:
        if not is_separate:
            hold_join(portal.town, portal.records, the_author(), homes, anyway="anyway" in request.form)
        join(
            portal.town,
            portal.records,
            homes,
            separate=is_separate,
            anyway="anyway" in request.form,
            save=True,
            by=the_author(),
        )
    except BillingError as error:
        refusal = message_of(error)
        return show("office_account.html", _statement(name), home=name, refusal=refusal), 422
    return redirect(url_for(".statement", name=name), 303)


def _statement(home: str) -> AccountStatement:
    portal = the_portal()
    if not home.replace("-", "").isalnum():  # it becomes part of a file pattern
        abort(404)
    found = home_statement(portal.town, portal.views, home)
    if not (
        found.entries
        or found.deposits
        or portal.records.household(home)
        or customer_of(portal.town, portal.records, home)
    ):
        abort(404)
    note_visits({home, *found.homes}, CUSTOMER)
    return found
