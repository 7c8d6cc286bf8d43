"""The page on which a family moves its agent to its own computer with a pairing code, or back."""

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.registry.records import ClientId
from identity.digests import agent_id
from market.agents.pairing import HomeEquipment
from market.households.household import Household
from market.portal import signing
from market.portal.context import own_household, the_account, the_portal
from market.portal.form_fields import FormError
from market.portal.home import custody, moving
from market.portal.language import gettext
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.portal.signing import ContractCall
from network.client import ClientError

bp = Blueprint("agent_place", __name__)


class AgentPlace(msgspec.Struct, frozen=True, kw_only=True):
    """The location of the home's agent.

    Fields
    ------
    client_id : of its key at home; empty while the utility hosts it
    waiting_id : of a key that has used a pairing code, and waits for the browser that keeps the home's key
    """

    is_hosted: bool
    client_id: str
    waiting_id: str


@bp.get("/home/agent", endpoint="show")
@bp.get("/home/agent.json", endpoint="as_json")
def place() -> PageResponse[AgentPlace]:
    """Show where the home's agent runs."""
    return show("agent.html", _place())


@bp.post("/home/agent-code")
def new_code() -> ResponseReturnValue:
    """Show a new pairing code, once."""
    household = own_household()
    require_password()
    if moving.has_left(the_portal(), household):
        raise FormError(gettext("Your home has left the market, so no agent can run for it."))
    code = moving.begin(the_portal(), household.home, the_account())
    return render_template("agent.html", figures=_place(), code=code, url=request.url_root.rstrip("/"))


@bp.post("/home/agent-admit")
def admit() -> ResponseReturnValue:
    """Authorise the newly paired key, with a signature from the browser that holds the home's key."""
    household = own_household()
    found = custody.custody_of(the_portal(), household.home)
    if "key" in request.form:
        return _end_old_key(found)
    if found.browser is None or not (waiting := _waiting_key(household)):
        raise FormError(gettext("No computer waits. Get a new pairing code, and start again."))
    sentence = gettext(
        "Go on only if your computer shows the key %(id)s.", id=_client_id(household, waiting)[:8]
    )
    return _move_by_browser(household, found, waiting, gettext("Run your agent at home"), sentence)


@bp.post("/home/agent-back")
def move_back() -> ResponseReturnValue:
    """Move the agent back to the utility, and revoke the key of the home's computer, which may be lost."""
    portal = the_portal()
    household = own_household()
    found = custody.custody_of(portal, household.home)
    if "key" in request.form:
        return _end_old_key(found)
    if household.is_hosted:
        return _done()
    if found.browser is None:
        require_password()
        moving.move(portal, household, found, "", HomeEquipment())
        return _done()
    sentence = gettext("The key on your computer stops working.")
    return _move_by_browser(household, found, "", gettext("Move back to your utility"), sentence)


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def refuse(error: ClientError | FormError) -> ResponseReturnValue:
    """Show the agent's page with the reason why its form or the ledger call failed."""
    return render_template("agent.html", figures=_place(), problem=signing.problem_of(error)), 422


def _move_by_browser(
    household: Household, found: custody.Custody, own_agent: str, title: str, sentence: str
) -> ResponseReturnValue:
    """Ask the browser to sign the new key's mandate, and then the end of the old key."""
    portal = the_portal()
    key = found.browser or abort(404)
    call = moving.mandate_for(portal, household, found, own_agent)
    if "confirmed" not in request.form:
        return signing.ask_to_confirm(call, key, title, [sentence])
    signing.send(signing.signed_by_browser(call, key))
    moved = moving.record_move(portal, household.home, own_agent, HomeEquipment())
    moving.end(portal, household.home)
    for old in moving.keys_to_end(portal, household, moved, custody.custody_of(portal, household.home)):
        last = gettext("Your agent has moved. Confirm once more, to end the key that it had before.")
        return signing.ask_to_confirm(_revocation(old), key, gettext("Revoke the key"), [last], key=old)
    return _done()


def _end_old_key(found: custody.Custody) -> ResponseReturnValue:
    if found.browser is None or request.form["key"] not in {each.client_id for each in found.agents}:
        abort(404)
    signing.send(signing.signed_by_browser(_revocation(request.form["key"]), found.browser))
    return _done()


def _revocation(client_id: str) -> ContractCall:
    return ContractCall("registry:revoke_agent", ClientId(client_id=client_id))


def _done() -> ResponseReturnValue:
    return redirect(url_for("agent_place.show"), code=303)


def _waiting_key(household: Household) -> str:
    found = moving.pairing_of(the_portal(), household.home)
    return found.public_key if found is not None and found.is_ready else ""


def _client_id(household: Household, public_key: str) -> str:
    return public_key and agent_id(the_portal().town.party(household.home), bytes.fromhex(public_key))


def _place() -> AgentPlace:
    household = own_household()
    return AgentPlace(
        is_hosted=household.is_hosted,
        client_id=_client_id(household, household.own_agent),
        waiting_id=_client_id(household, _waiting_key(household)),
    )
