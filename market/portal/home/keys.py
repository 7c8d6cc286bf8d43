"""Keys: a home sees which keys act for it, limits and revokes them, and may keep its own in a browser."""

from collections.abc import Callable
from enum import StrEnum
from functools import partial
from typing import Final

import msgspec
from flask import Blueprint, abort, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.api.context import Mandate
from chaincode.registry.records import ClientId
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from market.portal import signing
from market.portal.context import own_household, the_portal
from market.portal.form_fields import KWH, FormError, read_number, read_price
from market.portal.formats import cent_name, cent_price
from market.portal.home import custody
from market.portal.language import gettext
from market.portal.money.page import exact_energy
from market.portal.people.passwords import require_password
from market.portal.responses import PageResponse, show
from market.portal.signing import ContractCall
from market.service.duties.registration import usual_mandate
from market.units import NANO, WH_PER_KWH
from network.client import ClientError, Refused

bp = Blueprint("keys", __name__)

LIMITS: Final = ("limit_kwh", "highest", "lowest", "highest_ct", "lowest_ct")


class KeyHolder(StrEnum):
    """The holder of a home's own key; `unknown` while the ledger does not answer."""

    UTILITY = "utility"
    BROWSER = "browser"
    OTHER = "other"
    UNKNOWN = "unknown"


class TradingKey(msgspec.Struct, frozen=True, kw_only=True):
    """A key that trades for the home.

    Fields
    ------
    is_hosted : the utility's agent and the portal use it
    is_at_home : the agent on the home's own computer uses it
    """

    client_id: str
    is_hosted: bool
    mandate: Mandate
    until_s: int
    is_at_home: bool = False


class HomeKeys(msgspec.Struct, frozen=True, kw_only=True):
    """The keys that act for a home, as the ledger has them now.

    Fields
    ------
    client_id : of the home's own key
    public_key : the same key if a browser keeps it: DER SubjectPublicKeyInfo, hexadecimal
    usual : the limits that the utility proposes
    """

    keeper: KeyHolder
    client_id: str = ""
    public_key: str = ""
    agents: list[TradingKey] = []
    usual: Mandate | None = None


@bp.get("/home/keys", endpoint="show")
@bp.get("/home/keys.json", endpoint="as_json")
def keys() -> PageResponse[HomeKeys]:
    """Show the keys that act for the home."""
    return show("keys.html", _home_keys())


@bp.post("/home/keys/limits")
def authorise() -> ResponseReturnValue:
    """Let the home's agent trade within limits."""
    portal = the_portal()
    household = own_household()
    mandate = _read_mandate()
    return _as_home(
        custody.authorisation(portal, household.home, mandate),
        custody.custody_of(portal, household.home),
        partial(portal.mandates.note, custody.agent_client_id(portal, household), holds=True),
        gettext("Let your agent trade"),
        limits_of(mandate),
        **{name: request.form[name] for name in LIMITS if name in request.form},
    )


@bp.post("/home/keys/revoke")
def revoke() -> ResponseReturnValue:
    """Revoke a key that trades for the home."""
    found = custody.custody_of(the_portal(), own_household().home)
    client_id = request.form.get("key", "")
    if client_id not in {each.client_id for each in found.agents}:
        abort(404)
    return _as_home(
        ContractCall("registry:revoke_agent", ClientId(client_id=client_id)),
        found,
        partial(the_portal().mandates.note, client_id, holds=False),
        gettext("Revoke the key"),
        gettext(
            "It can make no new trades. Agreed trades hold, and open orders stay until you withdraw them."
        ),
        key=client_id,
    )


@bp.post("/home/keys/take")
def take_over() -> ResponseReturnValue:
    """Certify a key made in the browser, and make it the home's key once it has proved that it can sign."""
    portal = the_portal()
    home = own_household().home
    found = custody.custody_of(portal, home)
    if found.browser is not None:
        return _done()
    # The agent's authority ends with the old key, so the new one grants it again. Else it signs a mere query.
    mandate = None if found.agent is None else found.agent.mandate
    call = custody.LIST_AGENTS if mandate is None else custody.authorisation(portal, home, mandate)
    if "confirmed" not in request.form:
        require_password()
        key = custody.certify(portal, home, _read_public_key())
        sentences = [
            gettext("This browser has made a new key. It will replace the one that your utility keeps.")
        ]
        if mandate is not None:
            sentences += [gettext("Your agent goes on as before."), limits_of(mandate)]
        return signing.ask_to_confirm(call, key, gettext("Keep the key here"), sentences, key=key.client_id)
    key = custody.browser_key(portal, home, request.form.get("key", "")) or abort(404)
    transaction = signing.signed_by_browser(call, key)
    custody.bind(portal, home, key)
    if mandate is not None:
        signing.send(transaction)
    return _done()


@bp.post("/home/keys/hand-back")
def hand_back() -> ResponseReturnValue:
    """Revoke the browser's key, which may be lost, and return to the key that the utility holds."""
    portal = the_portal()
    home = own_household().home
    require_password()
    found = custody.custody_of(portal, home)
    if found.browser is not None:
        custody.hand_back(portal, home, found)
    return _done()


@bp.errorhandler(ClientError)
@bp.errorhandler(FormError)
def refuse(error: ClientError | FormError) -> ResponseReturnValue:
    """Show the error above the current keys."""
    return render_template("keys.html", figures=_home_keys(), problem=signing.problem_of(error)), 422


@bp.app_template_global()
def limits_of(mandate: Mandate) -> str:
    """Describe the limits of a key's mandate."""
    return gettext(
        "It may trade %(energy)s an hour, buy for at most %(highest)s, and sell for at least %(lowest)s.",
        energy=exact_energy(mandate.limit_wh),
        highest=cent_price(mandate.highest_nano_per_wh),
        lowest=cent_price(mandate.lowest_nano_per_wh),
    )


def _as_home(
    call: ContractCall,
    found: custody.Custody,
    then: Callable[[], None],
    title: str,
    sentence: str,
    **fields: str,
) -> ResponseReturnValue:
    """Ask for confirmation, then send a call signed with the home's key, by the portal or the browser.

    `then` is called once the ledger has done it.
    """
    if "confirmed" not in request.form:
        return signing.ask_to_confirm(call, found.browser, title, [sentence], **fields)
    if found.browser is not None:
        signing.send(signing.signed_by_browser(call, found.browser))
    else:
        require_password()
        signing.send(signing.signed_by_portal(call, the_portal().town.member(own_household().home)))
    then()
    return _done()


def _done() -> ResponseReturnValue:
    return redirect(url_for("keys.show"), code=303)


def _read_mandate() -> Mandate:
    energy = read_number("limit_kwh", KWH)
    highest = read_price("highest")
    lowest = read_price("lowest")
    if energy is None or not 0.001 <= energy <= 1_000:
        raise FormError(gettext("Give the energy in kWh, such as 0.5."))
    if highest is None or lowest is None or not (0 <= highest <= 10_000 and abs(lowest) <= 10_000):
        raise FormError(gettext("Give the price of a kWh in %(cents)s, such as 20.", cents=cent_name()))
    return Mandate(
        limit_wh=round(energy * WH_PER_KWH),
        highest_nano_per_wh=round(highest * NANO / WH_PER_KWH),
        lowest_nano_per_wh=round(lowest * NANO / WH_PER_KWH),
    )


def _read_public_key() -> VerifyingKey:
    try:
        return VerifyingKey(request.form.get("public_key", b"", type=bytes.fromhex))
    except IdentityRejected:
        problem = gettext("This browser cannot keep a key. Allow scripts and site data, and use https.")
        raise FormError(problem) from None


def _home_keys() -> HomeKeys:
    portal = the_portal()
    household = own_household()
    try:
        found = custody.custody_of(portal, household.home)
    except ClientError as error:
        return HomeKeys(keeper=KeyHolder.OTHER if isinstance(error, Refused) else KeyHolder.UNKNOWN)
    return HomeKeys(
        keeper=KeyHolder.UTILITY if found.browser is None else KeyHolder.BROWSER,
        client_id=found.client_id,
        public_key="" if found.browser is None else found.browser.public_key.spki.hex(),
        agents=[
            TradingKey(
                client_id=each.client_id,
                is_hosted=each is found.hosted,
                mandate=each.mandate,
                until_s=each.not_after_s,
                is_at_home=each is found.agent and not household.is_hosted,
            )
            for each in found.agents
            if each.mandate is not None
        ],
        usual=usual_mandate(household, portal.own_prices(household.home).tariff, now_s=int(portal.now_s())),
    )
