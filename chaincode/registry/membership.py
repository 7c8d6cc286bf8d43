"""Membership: finds or verifies the client behind a certificate, at a block's time.

The application calls `admit` for every transaction; a known client costs three reads. Rejections by
`identity` become refusals here.
"""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import lru_cache
from typing import Any

import msgspec

from chaincode.api.context import LEDGER_ROLE
from chaincode.api.errors import ChaincodeError
from chaincode.api.records import Name, PartyId, decode, is_bearer
from chaincode.api.state import Overlay, Reader, State
from chaincode.api.versions import EXPIRED_CAS_RENEWABLE, MARKET_CAS_LIMITED, NEWEST_RULES
from chaincode.registry import keys, origins, removals
from chaincode.registry.errors import (
    CertificateExpired,
    CertificateNotYetValid,
    CertificateRefused,
    ClientRevoked,
    MembershipRefusal,
    PartyBound,
    ReservedRole,
    UnknownCreator,
    UnknownOrganisation,
)
from chaincode.registry.records import Binding, Client, ClientStatus, FormerAuthority, Organisation
from identity.digests import client_id as handle
from identity.errors import Code, IdentityRejected
from identity.parsing import parse
from identity.verify import Member, is_market_authority, unsafe_organisation, verify_anchor, verify_client

__all__ = ["REGISTRY", "Client", "MembershipRefusal", "admit", "find_client"]


@contextmanager
def rejections_as(refusal: Callable[..., ChaincodeError]) -> Iterator[None]:
    """Turn `IdentityRejected` into a refusal with the same reason, such as `CertificateRefused`."""
    try:
        yield
    except IdentityRejected as error:
        raise refusal(reason=error.code, sentence=error.message) from None


def claimed_organisation(leaf: bytes) -> str:
    """Return the organisation that a certificate claims, not verified; raise `CertificateRefused`."""
    with rejections_as(CertificateRefused):
        claimed = unsafe_organisation(leaf)
    require_name_form(claimed, Name, what="organisation")
    return claimed


def require_name_form(name: str, form: Any, *, what: str) -> None:  # noqa: ANN401 - an annotated string of `units`
    """Raise `CertificateRefused` unless a certificate's name has the ledger's form."""
    try:
        msgspec.convert(name, form)
    except msgspec.ValidationError:
        sentence = f"the certificate's {what} is not a valid name on the ledger"
        raise CertificateRefused(reason=Code.CERTIFICATE_SUBJECT, sentence=sentence) from None


def check_authority(certificate: bytes, *, organisation: str, at_s: int | None = None) -> None:
    """Raise `CertificateRefused` unless this is a CA of `organisation`, and valid at `at_s` if given."""
    with rejections_as(CertificateRefused):
        anchor = verify_anchor(certificate, at_s=parse(certificate).not_before_s if at_s is None else at_s)
    if anchor.organisation != organisation:
        sentence = (
            f"the certificate is of the organisation {anchor.organisation[:64]!a}, not of {organisation}"
        )
        raise CertificateRefused(reason=Code.CERTIFICATE_SUBJECT, sentence=sentence)


REGISTRY = "registry"
CREATOR_BYTES = 32


def find_client(reader: Reader, creator: bytes) -> Client | None:
    """Return the client of a certificate (by its SHA-256), or None where it has not been used yet."""
    if len(creator) != CREATOR_BYTES:
        return None
    known = reader.get(REGISTRY, keys.client(creator.hex()))
    return None if known is None else _decode_client(known)


@lru_cache(maxsize=20_000)  # 10,000 homes and their agents
def _decode_client(value: bytes) -> Client:
    """Decode a client record. The result is cached, because every transaction needs it and it is slow."""
    return decode(value, Client)


def admit(
    overlay: Overlay, creator: bytes, chain: Sequence[bytes], *, at_s: int, rules_version: int = NEWEST_RULES
) -> Client:
    """Authenticate a certificate and return its client. On first use, verify its chain and store it.

    The caller must discard the overlay's new writes unless the transaction's signature is also valid.

    Parameters
    ----------
    creator : SHA-256 of the certificate
    chain : from the certificate to its organisation's CA on first use, else empty or not looked at
    at_s, rules_version : the block's time and rules

    Raises
    ------
    MembershipRefusal : see `errors`; nothing was written
    """
    client = find_client(overlay, creator)
    if client is None:
        return _first_use(overlay, creator, chain, at_s=at_s, rules_version=rules_version)
    if overlay.get(REGISTRY, keys.organisation(client.organisation)) is None:
        raise UnknownOrganisation(organisation=client.organisation)
    if client.status is ClientStatus.REVOKED or not _is_authorised(overlay, client):
        raise ClientRevoked(client_id=client.client_id)
    state = State(overlay, REGISTRY, read_only=True)
    if origins.is_outdated(state, client.organisation, client.authorised_by or client.client_id):
        raise ClientRevoked(client_id=client.client_id)
    if removals.is_distrusted_party(state, client.party_id):
        raise ClientRevoked(client_id=client.client_id)
    if client.status is ClientStatus.REPLACED:
        bound = state.get(keys.party(client.party_id), Binding)
        raise PartyBound(party_id=client.party_id, client_id=bound.client_id)
    if at_s < client.not_before_s:
        raise CertificateNotYetValid(client_id=client.client_id, at_s=at_s, valid_from_s=client.not_before_s)
    if at_s > client.not_after_s:
        raise CertificateExpired(client_id=client.client_id, at_s=at_s, valid_until_s=client.not_after_s)
    return client


def pretend_membership(overlay: Overlay, organisation: str) -> None:
    """Let `admit` accept a former member's clients. The overlay must never be committed."""
    former = overlay.get(REGISTRY, keys.former_organisation(organisation))
    if former is not None:
        overlay.put(REGISTRY, keys.organisation(organisation), former)


def _is_authorised(overlay: Overlay, client: Client) -> bool:
    """Tell whether the home's certificate that authorised an agent key is still active; True for others."""
    if client.mandate is None:
        return True
    home = overlay.get(REGISTRY, keys.client(client.authorised_by))
    return home is not None and _decode_client(home).status is ClientStatus.ACTIVE


def _first_use(
    overlay: Overlay, creator: bytes, chain: Sequence[bytes], *, at_s: int, rules_version: int
) -> Client:
    if not chain:  # (1) the certificate that the creator names
        raise UnknownCreator(client_id=creator.hex())
    if handle(chain[0]) != creator.hex():
        raise CertificateRefused(
            reason=Code.CERTIFICATE_UNTRUSTED,
            sentence="the chain must begin with the creator's certificate",
        )
    state = State(overlay, REGISTRY, read_only=False)
    name = claimed_organisation(chain[0])  # (2) of an organisation that is on the ledger
    organisation = state.find(keys.organisation(name), Organisation)
    if organisation is None:
        raise UnknownOrganisation(organisation=name)
    authority = _authority_of(state, organisation, chain, at_s=at_s)
    if rules_version >= EXPIRED_CAS_RENEWABLE and _renews_expired(state, organisation, chain[-1], at_s=at_s):
        authority = chain[-1]
    client = _client_of(_verified(chain, authority, at_s=at_s))  # (3) which vouches for it, now
    is_limited = rules_version >= MARKET_CAS_LIMITED and is_market_authority(chain[1])
    if is_limited:  # (4) within the limits of a market's issuing CA
        _require_market_member(client)
    if _is_revoked(state, client, is_limited=is_limited):  # (5) and has not taken it back
        raise ClientRevoked(client_id=client.client_id)
    binding = Binding(party_id=client.party_id, client_id=client.client_id)
    bound = state.find(keys.party(client.party_id), Binding)
    if bound is not None and bound != binding:  # (6) for a party that acts through no other
        raise PartyBound(party_id=client.party_id, client_id=bound.client_id)
    state.put(keys.client(client.client_id), client)
    state.put(keys.party(client.party_id), binding)
    _note_origin(state, client, is_limited=is_limited)
    return client


def _require_market_member(client: Client) -> None:
    if client.role not in origins.MARKET_ROLES or origins.is_administrators_name(client.party_id):
        sentence = f"a market's issuing CA cannot certify {client.party_id} as {client.role}: use the root CA"
        raise CertificateRefused(reason=Code.CERTIFICATE_MEMBERSHIP, sentence=sentence)


def _is_revoked(state: State, client: Client, *, is_limited: bool) -> bool:
    """Tell whether a new certificate is revoked. A market's revocation counts only for its own members."""
    if removals.is_distrusted_party(state, client.party_id):
        return True
    if state.exists(keys.limited_revocation(client.organisation, client.client_id)):
        is_delegated = state.exists(keys.delegation(client.party_id)) and client.role != origins.ADMIN_ROLE
        return is_limited or is_delegated
    return state.exists(keys.revocation(client.organisation, client.client_id))


def _note_origin(state: State, client: Client, *, is_limited: bool) -> None:
    """Record who manages a new client, and delete a market's revocation that did not apply to it."""
    origins.note_origin(state, client.organisation, client.client_id, is_limited=is_limited)
    if is_limited or client.role == origins.ADMIN_ROLE:
        origins.set_delegated(state, client.party_id, is_delegated=is_limited)
    if state.exists(void := keys.limited_revocation(client.organisation, client.client_id)):
        state.delete(void)
        state.delete(keys.revocation(client.organisation, client.client_id))


def _authority_of(state: State, organisation: Organisation, chain: Sequence[bytes], *, at_s: int) -> bytes:
    """Return the CA to verify a chain against: the current one, or a former one that is still accepted."""
    name = organisation.organisation
    root_id = handle(chain[-1])
    former = state.find(keys.former_authority(name, root_id), FormerAuthority)
    if former is not None and at_s <= former.accept_until_s and not origins.is_outdated(state, name, root_id):
        return former.ca_certificate
    return organisation.ca_certificate


def _renews_expired(state: State, organisation: Organisation, root: bytes, *, at_s: int) -> bool:
    """Tell whether the organisation's CA has expired, and its key has signed this new, valid root.

    Without this, no administrator could be admitted to rotate to the new root.
    """
    name = organisation.organisation
    present = parse(organisation.ca_certificate)
    if at_s <= present.not_after_s or state.exists(keys.former_authority(name, handle(root))):
        return False
    try:
        anchor = verify_anchor(root, at_s=at_s)
    except IdentityRejected:
        return False
    return (anchor.organisation, anchor.public_key) == (name, present.spki)


def _verified(chain: Sequence[bytes], ca_certificate: bytes, *, at_s: int) -> Member:
    client_id = handle(chain[0])
    try:
        return verify_client(chain, ca_certificate, at_s=at_s)
    except IdentityRejected as error:
        if error.code is Code.CERTIFICATE_NOT_YET_VALID:
            valid_from_s = max(parse(each).not_before_s for each in chain)
            raise CertificateNotYetValid(client_id=client_id, at_s=at_s, valid_from_s=valid_from_s) from None
        if error.code is Code.CERTIFICATE_EXPIRED:
            valid_until_s = min(parse(each).not_after_s for each in chain)
            raise CertificateExpired(client_id=client_id, at_s=at_s, valid_until_s=valid_until_s) from None
        raise CertificateRefused(reason=error.code, sentence=error.message) from None


def _client_of(member: Member) -> Client:
    party_id = f"{member.organisation}.{member.name}"
    require_name_form(party_id, PartyId, what="name")
    if is_bearer(party_id):
        sentence = "a name of 64 hexadecimal digits is for purses, which nobody is: choose another"
        raise CertificateRefused(reason=Code.CERTIFICATE_SUBJECT, sentence=sentence)
    if member.role == LEDGER_ROLE:
        raise ReservedRole(role=member.role)
    return Client(
        client_id=member.client_id,
        party_id=party_id,
        organisation=member.organisation,
        role=member.role,
        attributes=member.attributes,
        not_before_s=member.not_before_s,
        not_after_s=member.not_after_s,
        public_key=member.public_key,
    )
