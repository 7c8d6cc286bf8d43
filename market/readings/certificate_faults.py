"""Why the verifier has rejected a certificate, as a message that is chosen by the rejection's code."""

from typing import Final

from identity.errors import Code, IdentityError, IdentityRejected
from wattloom.messages import Message, message_of, with_detail

_REASONS: Final = {
    Code.CERTIFICATE_LIMIT: Message("the file lacks the issuers' certificates, or has too many"),
    Code.CERTIFICATE_ALGORITHM: Message("it does not use P-256 with ECDSA and SHA-256"),
    Code.CERTIFICATE_UNTRUSTED: Message("its signatures do not lead to the root certificate"),
    Code.CERTIFICATE_NOT_YET_VALID: Message("it is not valid yet"),
    Code.CERTIFICATE_EXPIRED: Message("it has expired"),
    Code.CERTIFICATE_USAGE: Message("it was issued for another purpose"),
    Code.CERTIFICATE_PATH: Message("it or its issuer may not issue certificates"),
    Code.CERTIFICATE_SUBJECT: Message("its name or organisation is not valid"),
}


def certificate_fault(error: IdentityError) -> Message:
    """Return an error's message; the verifier's own words, which ledgers store, become its detail."""
    if not isinstance(error, IdentityRejected):
        return message_of(error)
    reason = _REASONS.get(error.code, Message("it is damaged, or of another kind"))
    return with_detail(reason, error)
