"""Forms that submit a transaction, signed by the portal or by the browser that holds the home's key.

A page that asks for confirmation fixes the nonce and the validity of its transaction. So a form that is sent
twice is one transaction, and the portal can rebuild the bytes that a browser has signed.
"""

import secrets
from collections.abc import Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, replace
from typing import Final, NamedTuple

from cryptography.hazmat.primitives.asymmetric.utils import encode_dss_signature
from flask import current_app, render_template, request

from chaincode.accounts.records import Account, Party
from chaincode.api import Record
from chaincode.api.records import encode
from identity import digests
from identity.errors import IdentityRejected
from identity.signatures import SIGNATURE_BYTES, VerifyingKey, to_wire
from market.portal.context import the_portal
from market.portal.form_fields import FormError
from market.portal.language import gettext
from market.portal.ledger_refusals import refusal_in_words
from network.client import Client, ClientError, CommitUnknown, Refused
from network.transactions import MAX_VALIDITY_S, NONCE_BYTES, SignedTransaction, Signer, sign

TIMEOUT_S: Final = 5.0
CONFIRM_WITHIN_S: Final = 540
"""A minute less than the ledger allows, because clocks differ."""

RENEWS_FORMS: Final = "RENEWS_FORMS"
"""Config key by which the demo, whose clock runs fast, renews an expired form once."""


class ContractCall(NamedTuple):
    """A contract's function with its argument."""

    function: str
    argument: Record


@dataclass(frozen=True, slots=True)
class BrowserKey:
    """A home's key held in a browser. As a `Signer`, it returns the signature that the browser made."""

    chain: tuple[bytes, ...]
    signature: bytes = bytes(SIGNATURE_BYTES)

    @property
    def client_id(self) -> str:
        """The handle by which the ledger knows the certificate."""
        return digests.client_id(self.chain[0])

    @property
    def public_key(self) -> VerifyingKey:
        """The key in the certificate."""
        return VerifyingKey.from_certificate(self.chain[0])

    def sign(self, message: bytes) -> bytes:  # noqa: ARG002 - the protocol's
        """Return the browser's signature."""
        return self.signature


class Ticket(NamedTuple):
    """The nonce and expiry of a transaction that awaits confirmation in a form; bytes are hexadecimal.

    If a browser holds the home's key, it signs `body` with the key that `public_key` names.
    """

    nonce: str
    valid_until_s: int
    public_key: str = ""
    body: str = ""


def client_of(signer: Signer | None = None) -> Client:
    """Return a client of the ledger for one request; its calls raise `ClientError`."""
    endpoint = the_portal().ledger()
    return Client(
        endpoint.addresses,
        ca_certificate=endpoint.ca_certificate,
        identity=signer,
        patience_s=TIMEOUT_S,
        clock=endpoint.clock,
    )


def reader_of(member: str) -> AbstractContextManager[Client]:
    """Lend a client for the queries of one of the town's officers; its calls raise `ClientError`.

    It costs less than `client_of`, but cannot submit, and may miss blocks that are made during its `with`.
    """
    portal = the_portal()
    endpoint = portal.ledger()
    return portal.queries.client(
        endpoint.addresses,
        ca_certificate=endpoint.ca_certificate,
        identity=portal.town.member(member),
        patience_s=TIMEOUT_S,
        clock=endpoint.clock,
    )


def available_nano(home: str) -> int | None:
    """Return a home's free money less its credit, which may be negative; None if the ledger is away."""
    town = the_portal().town
    try:
        with reader_of("bank") as client:
            account = client.evaluate("accounts:statement", Party(party_id=town.party(home)), Account)
    except ClientError:
        return None
    return account.free_nano - account.credit_limit_nano


def submit(call: ContractCall, signer: Signer) -> None:
    """Sign a call with a key that the portal has, and wait for its block. May raise `ClientError`."""
    with client_of(signer) as client:
        client.submit(*call)


def send(transaction: SignedTransaction) -> None:
    """Send a signed transaction to the ledger, and wait for its block. May raise `ClientError`."""
    with client_of() as client:
        client.send(transaction.raw)


def ticket_for(call: ContractCall, key: BrowserKey | None) -> Ticket:
    """Choose a call's nonce and expiry; with a browser's key, also build the bytes that it must sign."""
    nonce = secrets.token_bytes(NONCE_BYTES)
    until_s = int(the_portal().ledger().clock()) + CONFIRM_WITHIN_S
    if key is None:
        return Ticket(nonce.hex(), until_s)
    body = _transaction(call, key, nonce, until_s).body
    return Ticket(nonce.hex(), until_s, key.public_key.spki.hex(), body.hex())


def ask_to_confirm(
    call: ContractCall, key: BrowserKey | None, title: str, sentences: Sequence[str], /, **fields: str
) -> str:
    """Render the confirmation form of a call, which asks for the key's signature or else the password."""
    ticket = ticket_for(call, key)
    return render_template("confirm.html", ticket=ticket, title=title, sentences=sentences, fields=fields)


def signed_by_portal(call: ContractCall, signer: Signer) -> SignedTransaction:
    """Sign a call with the form's nonce and expiry; raise `FormError` if they are invalid or too old."""
    nonce = request.form.get("nonce", b"", type=bytes.fromhex)
    until_s = request.form.get("valid_until_s", 0, type=int)
    now_s = the_portal().ledger().clock()
    if current_app.config.get(RENEWS_FORMS):
        until_s = _renewed_expiry_s(nonce, until_s, now_s)
    if len(nonce) != NONCE_BYTES or not now_s + TIMEOUT_S < until_s <= now_s + MAX_VALIDITY_S:
        raise FormError(gettext("This form is too old. Check below what was done, then start again."))
    return _transaction(call, signer, nonce, until_s)


def signed_by_browser(call: ContractCall, key: BrowserKey, *, unsigned: str = "") -> SignedTransaction:
    """Return the transaction with the form's signature; raise `FormError` unless the key has signed it.

    `unsigned` is that error's sentence for a key that is not a home's.
    """
    made = request.form.get("signature", b"", type=bytes.fromhex)
    try:
        # WebCrypto returns either s, and the ledger takes the low one.
        signature = to_wire(encode_dss_signature(int.from_bytes(made[:32]), int.from_bytes(made[32:])))
        transaction = signed_by_portal(call, replace(key, signature=signature))
        key.public_key.verify(signature, transaction.body)
    except (IdentityRejected, OverflowError):
        problem = unsigned or gettext("Your home's key has not signed this. Nothing has changed.")
        raise FormError(problem) from None
    return transaction


def problem_of(error: ClientError | FormError) -> str:
    """Return the user's message for a form that failed."""
    if isinstance(error, FormError):
        return str(error)
    if isinstance(error, CommitUnknown):
        return gettext("It is not known yet whether this was done. Look again in a minute.")
    if isinstance(error, Refused):
        return refusal_in_words(error.code)
    return gettext("The market cannot be reached. Nothing has changed; try again in a minute.")


def _renewed_expiry_s(nonce: bytes, until_s: int, now_s: float) -> int:
    """Return a form's expiry in the demo. Its first use fixes it, so a repeat is the same transaction."""
    if until_s <= now_s + TIMEOUT_S:
        until_s = int(now_s) + CONFIRM_WITHIN_S
    used: dict[bytes, int] = current_app.extensions.setdefault(RENEWS_FORMS, {})
    return used.setdefault(nonce, until_s)


def _transaction(call: ContractCall, signer: Signer, nonce: bytes, until_s: int) -> SignedTransaction:
    return sign(
        signer,
        chain_id=the_portal().town.settings.chain_id,
        function=call.function,
        arguments=encode(call.argument),
        valid_until_s=until_s,
        introduce=True,
        nonce=nonce,
    )
