"""Records of `registry`. Certificates and keys are DER, base64 on the wire."""

from enum import StrEnum
from typing import Annotated

from msgspec import UNSET, Meta, UnsetType

from chaincode.api import Caller, Mandate, Record
from chaincode.api.keys import MAX_KEY_BYTES
from chaincode.api.records import HexDigest, Name, PartyId, TimeS
from chaincode.api.versions import ORDINARY_METER_CHAINS, since

Lfdi = Annotated[
    str, Meta(pattern=r"\A[0-9a-f]{40}\Z", description="long-form device identifier, IEEE 2030.5, 6.3.4")
]
PublicKey = Annotated[
    bytes, Meta(min_length=91, max_length=91, description="P-256, DER SubjectPublicKeyInfo, base64")
]
Certificate = Annotated[bytes, Meta(min_length=1, max_length=4096, description="one DER certificate, base64")]


class Organisation(Record, frozen=True, kw_only=True):
    """A member of the consortium and the CA that vouches for its clients."""

    organisation: Name
    ca_certificate: Certificate


class ClientStatus(StrEnum):
    """Status of a client: revoked is permanent; replaced lasts until the party is bound to it again."""

    ACTIVE = "active"
    REPLACED = "replaced"
    REVOKED = "revoked"


class Client(Record, frozen=True, kw_only=True):
    """A certificate that acts for a party, or the key of a home's agent.

    `client_id` is the certificate's SHA-256, `public_key` its SubjectPublicKeyInfo; both times are included.
    An agent's key has a mandate, and counts while its home acts through the client that has authorised it.
    """

    client_id: HexDigest
    party_id: PartyId
    organisation: Name
    role: str
    attributes: dict[str, str]
    not_before_s: int
    not_after_s: int
    public_key: bytes
    status: ClientStatus = ClientStatus.ACTIVE
    mandate: Mandate | None = None
    authorised_by: str = ""

    def caller(self) -> Caller:
        """Return this client as the `Caller` that contracts see."""
        return Caller(
            client_id=self.client_id,
            party_id=self.party_id,
            organisation=self.organisation,
            role=self.role,
            attributes=dict(self.attributes),  # a contract must not reach the record, which is cached
            mandate=self.mandate,
        )


class Binding(Record, frozen=True, kw_only=True):
    """The one client through which a party acts."""

    party_id: PartyId
    client_id: HexDigest


class ClientId(Record, frozen=True, kw_only=True):
    """Reference to a client."""

    client_id: HexDigest


class AgentKey(Record, frozen=True, kw_only=True):
    """A key, DER SubjectPublicKeyInfo on P-256, that may trade for the calling home until a time."""

    public_key: PublicKey
    mandate: Mandate
    until_s: TimeS


class PageOfAgents(Record, frozen=True, kw_only=True):
    """Request for a page of a home's agents, starting after `bookmark`."""

    limit: int = 10
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


class AgentIds(Record, frozen=True, kw_only=True):
    """Keys of agents, by their ids."""

    client_ids: Annotated[list[HexDigest], Meta(max_length=1_000)]


class Mandates(Record, frozen=True, kw_only=True):
    """The mandate of each requested agent key, or null if it cannot act for a home of the organisation."""

    mandates: list[Mandate | None]


class Revocation(Record, frozen=True, kw_only=True):
    """The revocation of a certificate by its organisation. The ledger need not have seen the certificate."""

    client_id: HexDigest
    organisation: Name
    revoked_at_s: TimeS


class CertificateStanding(Record, frozen=True, kw_only=True):
    """Whether a party may act through a certificate."""

    accepted: bool


class Home(Record, frozen=True, kw_only=True):
    """A household under its pseudonymous id.

    `limit_wh` is its grid connection limit, as energy per hour in either direction. Only its organisation
    knows who lives there.
    """

    party_id: PartyId
    limit_wh: Annotated[int, Meta(ge=0, le=10**6, description="energy in an hour, whole watt-hours")]


class FormerHome(Record, frozen=True, kw_only=True):
    """A home's record from before it moved out or its connection limit was changed, with that time.

    Its limit is the highest that it ever had, so that what its connection has carried can be billed.

    Fields
    ------
    client_id : the certificate that it acted through until it moved out; zeros if it had never acted
    """

    home: Home
    until_s: TimeS
    client_id: Annotated[HexDigest | UnsetType, since(2)] = UNSET


class HomeId(Record, frozen=True, kw_only=True):
    """Reference to a home."""

    party_id: PartyId


class PageOfHomes(Record, frozen=True, kw_only=True):
    """Request for a page of an organisation's homes, starting after `bookmark`."""

    organisation: Name
    limit: int = 100
    bookmark: Annotated[str, Meta(max_length=MAX_KEY_BYTES)] = ""


class Manufacturer(Record, frozen=True, kw_only=True):
    """A manufacturer of meters and its root certificate."""

    manufacturer: Name
    root_certificate: Certificate


class ManufacturerId(Record, frozen=True, kw_only=True):
    """Reference to a manufacturer."""

    manufacturer: Name


class ManufacturerStanding(Record, frozen=True, kw_only=True):
    """Whether a manufacturer's meters may enrol, and whether a vote has ended that."""

    is_trusted: bool
    is_removed: bool


class Removal(Record, frozen=True, kw_only=True):
    """The removal of a manufacturer by vote. `number` counts this manufacturer's removals, from 1."""

    manufacturer: Name
    number: int
    removed_at_s: TimeS


Signature = Annotated[
    bytes, Meta(min_length=64, max_length=64, description="ECDSA P-256, r then s, low s, base64")
]
MeterChain = Annotated[list[Certificate], Meta(min_length=2, max_length=4)]


class MeterEnrolment(Record, frozen=True, kw_only=True):
    """A meter's signed request to join the organisation that submits it.

    Attributes
    ----------
    chain, manufactured_at_s : its own certificate, the intermediate's, the root's, and when it was made
    certificates : in place of `chain`, from the meter's to the root's with up to two intermediates
    client_id : the certificate that the organisation has issued for it to act through
    replaces : the `registration` that this one takes the place of, if the meter is registered already
    request : hash of what else the meter asks of the identity service
    signature : of the meter's manufacturer key over `identity.digests.enrolment_statement`
    """

    chain: Annotated[list[Certificate], Meta(min_length=3, max_length=3)] | UnsetType = UNSET
    certificates: Annotated[MeterChain | UnsetType, since(ORDINARY_METER_CHAINS)] = UNSET
    manufactured_at_s: TimeS
    client_id: HexDigest
    replaces: HexDigest | None = None
    request: HexDigest
    signature: Signature

    def __post_init__(self) -> None:
        if (self.chain is UNSET) == (self.certificates is UNSET):
            raise ValueError("give either chain or certificates")


MAX_METERS = 32
"""How many meters one transaction registers: verifying one takes about half a millisecond."""


class MeterEnrolments(Record, frozen=True, kw_only=True):
    """A batch of enrolments, each accepted or refused on its own."""

    meters: Annotated[list[MeterEnrolment], Meta(min_length=1, max_length=MAX_METERS)]


class RefusedMeter(Record, frozen=True, kw_only=True):
    """A meter that was not enrolled: its index in the batch, from 0, and the refusal."""

    place: int
    code: str
    details: dict[str, int | str]


class EnrolledMeters(Record, frozen=True, kw_only=True):
    """The result of a batch of enrolments: all but the refused meters are registered and certified."""

    refused: list[RefusedMeter]


class Meter(Record, frozen=True, kw_only=True):
    """A genuine meter and the organisation that has it; `public_key` is a SubjectPublicKeyInfo.

    `registration` is the id of the transaction that gave it to this organisation. The next organisation needs
    the meter's signature over it, so no signature works twice, and none can be made in advance.
    """

    lfdi: Lfdi
    manufacturer: Name
    serial: str
    organisation: Name
    registration: HexDigest
    manufactured_at_s: TimeS
    public_key: bytes


class MeterId(Record, frozen=True, kw_only=True):
    """Reference to a meter."""

    lfdi: Lfdi


class MeterCertificate(Record, frozen=True, kw_only=True):
    """The certificate issued to a meter by its organisation, for the party `<organisation>.meter-<lfdi>`."""

    lfdi: Lfdi
    client_id: HexDigest


class ClientIds(Record, frozen=True, kw_only=True):
    """References to up to 200 certificates of one organisation."""

    organisation: Name
    client_ids: Annotated[list[HexDigest], Meta(max_length=200)]


class Announced(Record, frozen=True, kw_only=True):
    """Those of the requested certificates that are registered for meters, in the order of the request."""

    certificates: list[MeterCertificate]


class Installation(Record, frozen=True, kw_only=True):
    """The assignment of a meter to a home."""

    party_id: PartyId
    lfdi: Lfdi


class MeasuresSince(Record, frozen=True, kw_only=True):
    """When a home's meter was installed; what it measured before was another home's."""

    since_s: TimeS


class Succession(Record, frozen=True, kw_only=True):
    """The handover from an organisation's current CA to a new one.

    Attributes
    ----------
    signature : of the present CA's key over `succession_statement` of the new certificate: r then s, low s
    accept_until_s : until when certificates of the present one may still be used for the first time
    """

    ca_certificate: Certificate
    signature: Annotated[bytes, Meta(min_length=64, max_length=64)]
    accept_until_s: TimeS


class FormerAuthority(Record, frozen=True, kw_only=True):
    """An organisation's former CA, and until when its certificates are still accepted for first use."""

    organisation: Name
    ca_certificate: Certificate
    accept_until_s: TimeS


class OrganisationId(Record, frozen=True, kw_only=True):
    """Reference to an organisation."""

    organisation: Name


class LastDay(Record, frozen=True, kw_only=True):
    """The last day that an organisation delivers, counted from 1970 in its time zone; None if it stays."""

    day: Annotated[int, Meta(ge=0, le=100_000)] | None


class Replacement(Record, frozen=True, kw_only=True):
    """The replacement of an organisation's CA by vote. `generation` counts the replacements, from 1."""

    organisation: Name
    certificate_id: HexDigest
    generation: int
    replaced_at_s: TimeS


class Origin(Record, frozen=True, kw_only=True):
    """The generation of a certificate's CA, and whether that is a market's issuing CA."""

    generation: int = 0
    is_limited: bool = False


class Delegation(Record, frozen=True, kw_only=True):
    """A party whose certificates the clients of a market's issuing CA may revoke and rebind."""

    party_id: PartyId


MAX_DELEGATED = 200


class Parties(Record, frozen=True, kw_only=True):
    """References to up to 200 parties."""

    party_ids: Annotated[list[PartyId], Meta(max_length=MAX_DELEGATED)]
