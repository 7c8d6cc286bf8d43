"""The log of changes, the IBANs that wait for a second person, and the notices that wait for a letter."""

import re
from collections.abc import Sequence
from typing import Final

from flask import Blueprint, Response, redirect, request, url_for
from flask.typing import ResponseReturnValue

from market.billing.invoicing.issued import DocumentKind
from market.office.changes import change_notices
from market.office.changes.changes_list import ChangesList, is_known, list_changes
from market.office.customers import second_person
from market.portal.console.words import ConsoleError
from market.portal.context import the_author, the_portal
from market.portal.home.visits import CUSTOMER, note_visits
from market.portal.language import gettext
from market.portal.office.approvals import request_kinds, require_confirmed
from market.portal.office.customer import vat_treatments
from market.portal.office.documents import document_kind
from market.portal.office.importing import separator
from market.portal.office.logged_prices import (
    NUMBERS,
    has_prices,
    in_words,
    local_day,
    local_figures,
    logged_label,
    prices_text,
)
from market.portal.office.mail_settings import security_names
from market.portal.office.message_words import answer_text
from market.portal.office.users import permission_words, role_name
from market.portal.responses import PageResponse, download, show
from market.storage.records.change_log import ChangeSubject, ChangeWay, LoggedChange, NoticeState
from market.users.user_accounts import Role

bp = Blueprint("changes", __name__)
bp.add_app_template_global(logged_label)

SHOWN: Final = 100
"""Rows of each list on a page."""


@bp.get("/office/changes", endpoint="show")
@bp.get("/office/changes.json", endpoint="as_json")
def changes() -> PageResponse[ChangesList]:
    """Show the newest log entries; `home` limits them to one home, and `before` to lower entry numbers.

    The answer has up to 100 entries, the IBANs that await approval, and the pending notices.
    """
    portal = the_portal()
    home = request.args.get("home", "").strip() or None
    if home is not None and not (home.isprintable() and is_known(portal.records, home)):
        raise ConsoleError(gettext("There is no home of this name."), 404)
    before = request.args.get("before", type=int)
    found = list_changes(portal.town, portal.records, home=home, before=before, most=SHOWN, say=answer_text)
    shown = {each.home for each in found.changes} | {each.home for each in found.unapproved}
    note_visits((shown | {each.home for each in found.notices}) - {""}, CUSTOMER)
    erased = shown - portal.records.households_of(shown).keys()
    return show(
        "changes.html",
        found,
        home=home,
        most=SHOWN,
        own=_own(found.unapproved),
        subjects=change_subjects(),
        ways=change_ways(),
        erased=erased,
    )


@bp.post("/office/changes/approve")
def approve() -> ResponseReturnValue:
    """Approve the IBAN of each `change`, by its number."""
    require_confirmed()
    second_person.approve(the_portal().records, _chosen("change"), the_author())
    return redirect(url_for(".show", approved=1), 303)


@bp.get("/office/changes/letters.csv")
def letters() -> Response:
    """Return the notices that wait for a letter, for a mail merge."""
    portal = the_portal()
    with portal.records.change_log() as log:
        note_visits({each.home for each in log.notices([NoticeState.TO_POST])}, CUSTOMER)
    table = change_notices.letters_table(portal.town, portal.records, separator=separator())
    return download(table, "notices.csv", "text/csv")


@bp.post("/office/changes/posted")
def posted() -> ResponseReturnValue:
    """Log that the letter of each `notice` has been posted."""
    change_notices.mark_posted(the_portal().records, _chosen("notice"), the_author())
    return redirect(url_for(".show"), 303)


@bp.app_template_global()
def logged_text(column: str, text: str) -> str:  # noqa: C901 - a flat table with one case for each column
    """Return a field's text with the market's own words translated; what people have typed stays."""
    match column:
        case "invoice_period":
            words = {"month": gettext("Month"), "quarter": gettext("Quarter"), "year": gettext("Year")}
        case "shares":
            words = {"yes": gettext("yes"), "no": gettext("no")}
        case "way":
            words = {
                "mail": gettext("by e-mail"),
                "letter": gettext("by letter"),
                "command": gettext("by command"),
                "link": gettext("by a link"),
            }
        case "read_as":
            words = {
                "start": gettext("Start"),
                "end": gettext("End"),
                "day-first": gettext("day before month"),
                "month-first": gettext("month before day"),
                "use": gettext("Consumption"),
                "generation": gettext("Generation"),
                "net": gettext("import less export"),
            }
        case "role":
            words = {each.value: role_name(each) for each in Role}
        case "permissions":
            words = {each.value: name for each, (name, _) in permission_words().items()}
        case "request":
            words = request_kinds()
        case "decision":
            words = {
                "approved": gettext("approved"),
                "rejected": gettext("rejected"),
                "confirmed": gettext("approved by the first of two people"),
                "outdated": gettext("no longer up to date"),
            }
        case "user" | "link":  # a name, and its role in brackets
            words = {f"({each})": f"({role_name(each)})" for each in Role}
        case (
            "owes_vat"
            | "agent_orders"
            | "taken_back"
            | "joining_fee_paid"
            | "payouts_in_chf"
            | "corrects_example"
            | "includes_suppliers_vat"
            | "bill_both_registers"
            | "test"
        ):
            words = {
                "yes": gettext("yes"),
                "no": gettext("no"),
                "True": gettext("yes"),
                "False": gettext("no"),
            }
        case "language":
            words = {"en": "English", "de": "Deutsch"}
        case "mail_security":
            words = security_names()
        case "mail_password":
            words = {"stored": gettext("stored"), "replaced": gettext("replaced")}
        case "action":
            words = _actions()
        case "late_correction":
            words = {"confirmed": gettext("amount confirmed"), "settled": gettext("marked as settled")}
        case "document":
            words = {each.value: document_kind(each) for each in DocumentKind}
        case "vat_treatment":
            words = vat_treatments()
        case "vat_treatments":
            text = re.sub(r"\(name: ([^,)]*)(?:, since: ([0-9-]+))?\)", _choice_in_words, text)
            words = vat_treatments()
        case "metering_point":
            text = re.sub(r"([0-9-]{10})\.\.([0-9-]{10})?", _days_in_words, text)
            words = {"consumption": gettext("Consumption"), "generation": gettext("Generation")}
        case "tariff_before":
            text = local_figures(text)
            words = {
                "-": gettext("usual prices"),
                "shares=yes": gettext("shares"),
                "shares=no": gettext("does not share"),
            }
        case "corrected_price":
            return in_words(text)
        case _ if column in NUMBERS:
            return local_figures(text)
        case _ if has_prices(column):
            return prices_text(text)
        case _:
            return local_day(text) if re.fullmatch(r"[0-9]{4}-[0-9]{2}-[0-9]{2}", text) else text
    return re.sub(r"[^\s,]+", lambda word: words.get(word[0], word[0]), text)


def _days_in_words(days: re.Match[str]) -> str:
    if days[2]:
        return gettext("%(first)s to %(last)s", first=local_day(days[1]), last=local_day(days[2]))
    return gettext("from %(day)s", day=local_day(days[1]))


def _choice_in_words(choice: re.Match[str]) -> str:
    return f"{choice[1]} {gettext('from %(day)s', day=local_day(choice[2]))}" if choice[2] else choice[1]


def _own(unapproved: Sequence[LoggedChange]) -> set[int]:
    """Return the numbers of the entries that the user must leave to a colleague."""
    if not unapproved:
        return set()
    with the_portal().records.change_log() as log:
        authorship = second_person.Authorship(log)
    return {each.number for each in unapproved if authorship.is_own(the_author(), each.by, each.number)}


def _chosen(field: str) -> list[int]:
    """Return the ticked entry numbers, or all numbers on the page if the button `all` was pressed."""
    numbers = request.form.getlist("offered" if "all" in request.form else field, type=int)
    if not numbers:
        raise ConsoleError(gettext("Tick at least one line."))
    return numbers


@bp.app_template_global()
def change_subjects() -> dict[ChangeSubject, str]:
    """Return the heading of each kind of log entry."""
    return {
        ChangeSubject.CUSTOMER: gettext("Customer"),
        ChangeSubject.UTILITY: gettext("The utility's details"),
        ChangeSubject.TARIFF: gettext("Tariff"),
        ChangeSubject.INVITATION: gettext("Invited to the portal"),
        ChangeSubject.SIGN_IN: gettext("First sign-in"),
        ChangeSubject.LETTER: gettext("Letter posted"),
        ChangeSubject.APPROVAL: gettext("IBAN approved"),
        ChangeSubject.KEY: gettext("Key replaced"),
        ChangeSubject.ACCESS: gettext("Access ended"),
        ChangeSubject.READINGS: gettext("Meter file handed in"),
        ChangeSubject.ENROLMENT: gettext("Meter enrolled"),
        ChangeSubject.REVOCATION: gettext("Meter revoked"),
        ChangeSubject.TERMS: gettext("Invoice terms changed"),
        ChangeSubject.DEPOSIT: gettext("Deposit booked"),
        ChangeSubject.STATEMENT: gettext("Another utility's payment booked"),
        ChangeSubject.CHARTER: gettext("Joint community"),
        ChangeSubject.POINTS: gettext("Metering points changed"),
        ChangeSubject.MANUFACTURERS: gettext("Trust in manufacturers changed"),
        ChangeSubject.GRID_OPERATOR: gettext("Key given to a grid operator"),
        ChangeSubject.RENEWAL: gettext("Certificates renewed"),
        ChangeSubject.ACCOUNT: gettext("Shared account changed"),
        ChangeSubject.ERASURE: gettext("A resident has asked for erasure"),
        ChangeSubject.BANK: gettext("Payments"),
        ChangeSubject.DOCUMENT: gettext("Document written"),
        ChangeSubject.BACKUP: gettext("Download of a backup"),
        ChangeSubject.MAIL: gettext("Document by e-mail"),
        ChangeSubject.MAIL_SETTINGS: gettext("E-mail settings"),
        ChangeSubject.PERMISSIONS: gettext("Permissions changed"),
        ChangeSubject.CONFIRMATION: gettext("Colleague confirmed"),
        ChangeSubject.REQUEST: gettext("Approval requested"),
        ChangeSubject.DECISION: gettext("Request decided"),
        ChangeSubject.TOKEN: gettext("API token"),
        ChangeSubject.INVOICE_RUN: gettext("Invoice run"),
        ChangeSubject.RESTORE: gettext("Backup restored"),
        ChangeSubject.ERASED: gettext("Data erased"),
        ChangeSubject.GRID: gettext("For the grid operator"),
    }


def _actions() -> dict[str, str]:
    return {
        "statement": gettext("Statement booked"),
        "charter-signed": gettext("Charter signed"),
        "charter-left": gettext("Charter left"),
        "assign": gettext("Movement assigned"),
        "set-aside": gettext("Movements set aside"),
        "mark-paid": gettext("Marked as paid"),
        "write-off": gettext("Written off"),
        "undo-write-off": gettext("Write-off reversed"),
        "collect-again": gettext("Collected again"),
        "refund": gettext("Refund ordered"),
        "write": gettext("Bank file written"),
        "hand-in": gettext("Bank file handed in"),
        "renew": gettext("Bank file written again"),
        "release": gettext("Held payment released"),
        "announced": gettext("Event announced"),
        "repeated": gettext("Event announced again, unchanged"),
        "called": gettext("Reserve called"),
        "cancelled": gettext("Event cancelled"),
        "limited": gettext("Limit set"),
        "dismissed": gettext("Note on a file dismissed"),
        "readings-accepted": gettext("Held readings accepted"),
        "readings-refused": gettext("Held readings refused"),
        "unanswered": gettext("the ledger has not answered"),
    }


@bp.app_template_global()
def change_ways() -> dict[ChangeWay, str]:
    """Return the words for each way in which a change can come in."""
    return {
        ChangeWay.PORTAL: gettext("in the portal"),
        ChangeWay.COMMAND: gettext("by command"),
        ChangeWay.FILE: gettext("by file"),
        ChangeWay.TOKEN: gettext("with the API token"),
        ChangeWay.SIGN_ON: gettext("by single sign-on"),
        ChangeWay.SERVICE: gettext("by the market itself"),
        ChangeWay.RESIDENT: gettext("by a resident, in the portal"),
        ChangeWay.LINK: gettext("by an invitation's link"),
    }
