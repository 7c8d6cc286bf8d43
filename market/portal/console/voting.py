"""Forms to propose, vote and withdraw. The browser signs with a voting key, which the portal never has."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final
from unicodedata import normalize

import msgspec
from flask import Blueprint, abort, current_app, redirect, render_template, request, url_for
from flask.typing import ResponseReturnValue

from chaincode.api.context import VOTING_FUNCTIONS
from chaincode.governance.messages import (
    MAX_TEXT_CHARS,
    CastVote,
    Proposal,
    ProposalNumber,
    SetParameters,
    Validators,
)
from chaincode.governance.parameters import values_of
from identity.errors import IdentityRejected
from identity.signatures import VerifyingKey
from market.portal import signing
from market.portal.console import proposals
from market.portal.console.ledger import read_ledger
from market.portal.console.organisations import read_members
from market.portal.console.refusals import governance_refusal
from market.portal.console.words import ConsoleError
from market.portal.context import the_account, the_portal
from market.portal.form_fields import FormError, read_number
from market.portal.language import gettext, translated
from market.portal.people.access import guests_too
from market.typed_numbers import as_number
from network.client import Client, CommitUnknown, Refused
from network.consortium import action_forms as forms
from network.consortium.action_fields import UNITS, Field, Kind
from network.consortium.errors import FieldRefused, ProposalMalformed
from network.consortium.governance import read_proposal, rehearse, view_proposal
from network.consortium.parameter_votes import changes_by, prepare_draft, present_parameters, risks_of
from network.consortium.voting_keys import VotingKey, list_keys

bp = Blueprint("voting", __name__)

CERTIFIES: Final = "wattloom.certifies_voting_keys"
"""The Flask extension with which a demo plays the operator: it takes a holder's name and a public key."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Signer(signing.BrowserKey):
    """A voting key in a browser. The ledger has its certificate already, so its chain is empty."""

    key: VotingKey

    @property
    def client_id(self) -> str:
        return self.key.client_id

    @property
    def public_key(self) -> VerifyingKey:
        return VerifyingKey(bytes.fromhex(self.key.public_key))


@bp.get("/console/proposals/new/<action>")
def form(action: str) -> str:
    """Show the form of an action."""
    found = forms.FORMS.get(action) or abort(404)
    with read_ledger() as reader:
        client = reader.client
        seats = client.evaluate("governance:read_validators", None, Validators).seats
        choices = {
            Kind.MEMBER: [member.organisation for member in read_members(client)],
            Kind.VALIDATOR: [seat.node for seat in seats],
        }
        values = (
            values_of(present_parameters(client)) if action == SetParameters.__struct_config__.tag else {}
        )
        rules_version = client.describe().rules_version
    present = {
        forms.PARAMETERS[name].name: proposals.change_value(name, value) for name, value in values.items()
    }
    return render_template(
        "proposal_form.html",
        title=found.title,
        fields=[field for field in found.fields if field is not forms.OWN_NODE],
        open_for=forms.OPEN_FOR,
        choices=choices,
        present=present | {"rules": rules_version},
        zone=the_portal().town.settings.time_zone,
        longest_text=MAX_TEXT_CHARS,
    )


@bp.post("/console/proposals/new/<action>")
@guests_too  # as the console only reads; `permissions.NEEDED` decides
def propose(action: str) -> str:
    """Show what a proposal would do, and ask for its signature."""
    found = forms.FORMS.get(action) or abort(404)
    typed = {field.name: _typed(field) for field in found.fields}
    values = forms.parse_form(action, typed, the_portal().zone)
    open_for_s = forms.OPEN_FOR.parse(str(_typed(forms.OPEN_FOR)).strip())
    with read_ledger() as reader:
        client = reader.client
        written = forms.build_action(action, forms.Entries(values, client, None))
        text = request.form.get("text", "").strip()
        wish = read_proposal(written, where=action, text=text, open_for_s=open_for_s)
        draft = prepare_draft(client, wish, written, begins_at_s=values.get(forms.BEGINS.name))
        outcome = rehearse(client, _own(), "propose", draft.arguments)
        drafted = draft.wish.action
        shown = {
            "effect": proposals.effect_of(client, drafted, begins_at_s=draft.wish.begins_at_s or None),
            "changes": changes_by(client, drafted),
            "risks": list(map(translated, risks_of(client, drafted))),
            "organisation": _own(),
            "text": text,
        }
        return _ask_to_sign(client, translated(found.title), "propose", draft.arguments, shown, outcome)


@bp.post("/console/proposals/<int:number>")
@guests_too
def decide(number: int) -> str:
    """Show what a vote or a withdrawal would do, and ask for its signature; `choice` says which."""
    titles = {
        "yes": gettext("Vote for proposal %(number)s", number=number),
        "no": gettext("Vote against proposal %(number)s", number=number),
        "withdraw": gettext("Withdraw proposal %(number)s", number=number),
    }
    choice = request.form.get("choice", "")
    title = titles.get(choice) or abort(400)
    function = "withdraw" if choice == "withdraw" else "vote"
    vote = CastVote(number=number, approve=choice == "yes")
    arguments = msgspec.json.encode(ProposalNumber(number=number) if choice == "withdraw" else vote)
    with read_ledger() as reader:
        outcome = rehearse(reader.client, _own(), function, arguments)
        shown = proposals.shown_proposal(reader.client, view_proposal(reader.client, number).proposal)
        return _ask_to_sign(reader.client, title, function, arguments, shown, outcome)


@bp.post("/console/proposals/sign")
@guests_too
def sign() -> ResponseReturnValue:
    """Send the call that a voting key has signed to the ledger."""
    function = request.form.get("function", "")
    if function not in VOTING_FUNCTIONS:
        abort(400)
    with read_ledger() as reader:
        keys = {key.client_id: key for key in list_keys(reader.client, _own()) or ()}
    key = keys.get(request.form.get("key", ""))
    if key is None:
        raise ConsoleError(gettext("This voting key is revoked, replaced or expired. Make a new one."), 422)
    call = _call(function, request.form.get("arguments", b"", type=bytes.fromhex))
    unsigned = gettext("Your voting key has not signed this. Nothing has changed.")
    transaction = signing.signed_by_browser(call, _Signer((), key=key), unsigned=unsigned)
    with signing.client_of() as client:
        proposal = client.send(transaction.raw, Proposal).result
    return redirect(url_for("console.proposals.show", done=proposal.number), 303)


@bp.post("/console/proposals/key")
@guests_too
def make_key() -> ResponseReturnValue:
    """Show the command that certifies the voting key which the browser has just made."""
    try:
        key = VerifyingKey(request.form.get("public_key", b"", type=bytes.fromhex))
    except IdentityRejected:
        problem = gettext("This browser cannot keep a key. Allow scripts and site data, and use https.")
        raise ConsoleError(problem, 422) from None
    without_accents = normalize("NFKD", the_account().name.casefold()).encode("ascii", "ignore").decode()
    holder = "-".join(re.findall("[a-z0-9]+", without_accents))[:50] or "admin"
    certify: Callable[[str, str], None] | None = current_app.extensions.get(CERTIFIES)
    if certify is not None:
        certify(holder, key.spki.hex())
        return redirect(url_for("console.proposals.show"), 303)
    command = f"wattloom network voting-key NETWORK {holder} --as {_own()} --certify {key.spki.hex()}"
    return render_template("voting_key.html", command=command)


@bp.errorhandler(FieldRefused)
@bp.errorhandler(ProposalMalformed)
@bp.errorhandler(FormError)
@bp.errorhandler(Refused)
@bp.errorhandler(CommitUnknown)
def _explain(error: Exception) -> ResponseReturnValue:
    if isinstance(error, FieldRefused):
        problem = f"{translated(error.label)}: {translated(error.problem)}"
    elif isinstance(error, Refused):
        problem = governance_refusal(error)
    elif isinstance(error, CommitUnknown):
        problem = signing.problem_of(error)
    else:
        problem = str(error)
    return current_app.handle_user_exception(ConsoleError(problem, 422))


def _own() -> str:
    return the_portal().town.settings.organisation


def _typed(field: Field) -> str | bytes:
    """Return what was entered in a field, with a number written as the command takes it."""
    if field.kind is Kind.FILE:
        upload = request.files.get(field.name)
        return upload.read() if upload else b""
    typed = request.form.get(field.name, "")
    if field.kind not in UNITS:
        return typed
    read_number(field.name, {})  # refuses a number that has two meanings in the user's language
    return as_number(typed) if "" in UNITS[field.kind] else typed.replace(",", ".")


def _call(function: str, arguments: bytes) -> signing.ContractCall:
    return signing.ContractCall(function, msgspec.Raw(arguments))  # type: ignore[arg-type]


def _ask_to_sign(
    client: Client, title: str, function: str, arguments: bytes, shown: object, outcome: Proposal | None
) -> str:
    """Render a call with one form for each of the member's voting keys; the browser shows that of its own."""
    call = _call(f"governance:{function}", arguments)
    keys = list_keys(client, _own()) or ()
    return render_template(
        "signing.html",
        title=title,
        proposal=shown,
        outcome=outcome,
        function=call.function,
        arguments=arguments,
        chain_id=the_portal().town.settings.chain_id,
        tickets=[(key, signing.ticket_for(call, _Signer((), key=key))) for key in keys],
    )
