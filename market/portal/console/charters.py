"""Joint communities: the charters that name this utility, and forms to propose, sign and leave one."""

import re
from collections.abc import Callable

import msgspec
from flask import Blueprint, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.metering.joint_records import Charter
from market.office.changes.change_log import log_charter
from market.office.partners import charters as office
from market.office.partners.charter_words import CharterWords, charter_words, state_in_words
from market.office.partners.charters import CharterError, CharterState, OwnCharter
from market.portal import signing
from market.portal.console.ledger import read_ledger, unanswered
from market.portal.context import the_author, the_portal
from market.portal.language import gettext, translated
from market.portal.people.access import guests_too
from market.portal.responses import PageResponse, show
from network.client import Client, ClientError

bp = Blueprint("charters", __name__)
bp.context_processor(lambda: {"default_most_kw": office.DEFAULT_MOST_KW})


class ShownCharter(msgspec.Struct, frozen=True, kw_only=True):
    """A charter with its state in words; `words` is None once it is over."""

    charter: OwnCharter
    state_text: str
    words: CharterWords | None


class ChartersPage(msgspec.Struct, frozen=True, kw_only=True):
    """The charters that name the utility `own`; `problem` says why they cannot be read.

    `kind` is that of the utility's market, if the charters could be read.
    """

    own: str
    charters: list[ShownCharter]
    problem: str = ""
    kind: str = ""


@bp.get("/console/charters", endpoint="show")
@bp.get("/console/charters.json", endpoint="as_json")
def charters() -> PageResponse[ChartersPage]:
    """Show the charters of joint communities, with their terms in words."""
    return show("charters.html", _read())


@bp.post("/console/charters/new")
@guests_too  # as the console only reads; `permissions.NEEDED` decides
def propose() -> ResponseReturnValue:
    """Show the terms of a new charter. If the form has the `previewed` hash of exactly these, sign them."""
    return _as_utility(_propose)


@bp.post("/console/charters/<charter_id>/sign")
@guests_too
def sign(charter_id: str) -> ResponseReturnValue:
    """Sign a charter that another utility has proposed; a second time changes nothing."""
    return _as_utility(lambda utility: _sign(utility, _find(utility, charter_id).terms))


@bp.post("/console/charters/<charter_id>/leave")
@guests_too
def leave(charter_id: str) -> ResponseReturnValue:
    """Leave a joint community from the next day that is not planned, or withdraw a signature."""
    return _as_utility(lambda utility: _leave(utility, _find(utility, charter_id)))


def _as_utility(act: Callable[[Client], ResponseReturnValue]) -> ResponseReturnValue:
    try:
        with signing.client_of(the_portal().town.member("utility")) as utility:
            return act(utility)
    except CharterError as error:
        return render_template("charters.html", figures=_read(), refusal=error), 422


def _find(utility: Client, charter_id: str) -> OwnCharter:
    return office.find_charter(office.read_charters(utility, the_portal().town), charter_id)


def _propose(utility: Client) -> ResponseReturnValue:
    form = request.form
    charter = office.draft_charter(
        utility,
        the_portal().town,
        name=form.get("name", "").strip(),
        partners=re.findall(r"[^\s,;]+", form.get("partners", "")),
        first_day=office.parse_day(form.get("first_day", "")),
        energy_cents_per_kwh=office.parse_price(form.get("energy_price", ""), the_portal().tariff.currency),
        most_kw=office.parse_limits(form.get("most_kw", "").split()),
    )
    if form.get("previewed") == charter.charter_id:
        return _sign(utility, charter)
    office.require_signable(utility, the_portal().town, charter)
    page = _read()
    words = _words(charter, [shown.charter for shown in page.charters])
    return render_template("charters.html", figures=page, draft=charter, draft_words=words)


def _sign(utility: Client, charter: Charter) -> ResponseReturnValue:
    if office.sign_charter(utility, the_portal().town, charter):
        log_charter(the_portal().records, the_author(), "charter-signed", charter)
    return redirect(url_for(".show", done="signed"), 303)


def _leave(utility: Client, charter: OwnCharter) -> ResponseReturnValue:
    office.leave_charter(utility, the_portal().town, charter)
    log_charter(the_portal().records, the_author(), "charter-left", charter.terms)
    return redirect(url_for(".show", done="left"), 303)


def _words(charter: Charter, others: list[OwnCharter]) -> CharterWords:
    portal = the_portal()
    return charter_words(
        portal.town, portal.records, charter, portal.today(), gettext, others=others, say=translated
    )


def _read() -> ChartersPage:
    town = the_portal().town
    try:
        with read_ledger() as reader:
            found = office.read_charters(reader.client, town)
    except (ClientError, CharterError) as error:
        problem = unanswered(error) if isinstance(error, ClientError) else translated(error)
        return ChartersPage(own=town.settings.organisation, charters=[], problem=problem)
    over = (CharterState.EXPIRED, CharterState.ENDED)
    shown = [
        ShownCharter(
            charter=each,
            state_text=state_in_words(each, gettext),
            words=None if each.state in over else _words(each.terms, found),
        )
        for each in found
    ]
    return ChartersPage(own=town.settings.organisation, charters=shown, kind=town.settings.trading.kind)
