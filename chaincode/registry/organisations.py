"""Admitting and removing organisations, trusting manufacturers, and rotating an organisation's CA.

`governance` admits and dismisses with its own context. A new CA changes nothing for known clients; other
certificates of the old CA are accepted until a stated time, so that members can replace them one by one.
A CA that the members replace by vote ends at once, together with all certificates from before.
"""

from chaincode.api import AlreadyExists, Context, Forbidden, InvalidArgument, NotFound
from chaincode.api.versions import ORDINARY_METER_CHAINS, SHARED_METER_ROOTS, TERMS_FOLLOW_MEMBERS
from chaincode.registry import keys, origins
from chaincode.registry.errors import CertificateRefused
from chaincode.registry.membership import check_authority, rejections_as
from chaincode.registry.records import (
    FormerAuthority,
    LastDay,
    Manufacturer,
    Organisation,
    OrganisationId,
    Replacement,
    Succession,
)
from identity.device_chains import verify_root
from identity.digests import client_id, succession_statement
from identity.errors import Code
from identity.signatures import VerifyingKey
from wattloom import DAY_S

REGISTRY = "registry"


def admit_organisation(ctx: Context, request: Organisation) -> None:
    """Admit a new organisation, or readmit a former one, which must present the CA that it had.

    Raises
    ------
    AlreadyExists : the name is taken
    CertificateRefused : the certificate is no CA of this organisation, not valid now, or not the one it had
    """
    # READ
    registry = ctx.within(REGISTRY)
    key = keys.organisation(request.organisation)
    former_key = keys.former_organisation(request.organisation)
    former = registry.state.find(former_key, Organisation)
    # CHECK
    if registry.state.exists(key):
        raise AlreadyExists(key=f"{REGISTRY}:{key}")
    if former is not None and former != request:  # the accounts of its parties are still theirs
        sentence = f"{request.organisation} has left with another CA: choose another name"
        raise CertificateRefused(reason=Code.CERTIFICATE_UNTRUSTED, sentence=sentence)
    check_authority(
        request.ca_certificate, organisation=request.organisation, at_s=ctx.block.machine_s(ctx.block_time_s)
    )
    # WRITE
    if former is not None:
        registry.state.delete(former_key)
    registry.state.put(key, request)
    if ctx.rules_version >= TERMS_FOLLOW_MEMBERS:
        registry.state.put(
            keys.admission(request.organisation), OrganisationId(organisation=request.organisation)
        )
    registry.emit("organisation_added", request)


def dismiss_organisation(ctx: Context, name: str) -> None:
    """Dismiss an organisation: its clients are refused from now on, its records stay.

    Raises
    ------
    NotFound : it is not a member
    """
    # READ
    registry = ctx.within(REGISTRY)
    key = keys.organisation(name)
    organisation = registry.state.get(key, Organisation)
    # WRITE
    former = Organisation(organisation=name, ca_certificate=organisation.ca_certificate)
    registry.state.delete(key)
    if registry.state.exists(keys.last_day(name)):  # it would stop the organisation if that came back
        registry.state.delete(keys.last_day(name))
    registry.state.put(keys.former_organisation(name), former)
    registry.emit("organisation_removed", former)


def trust_manufacturer(ctx: Context, request: Manufacturer) -> None:
    """Trust a manufacturer's root or intermediate CA; it may have expired, because meters outlive it.

    Raises
    ------
    AlreadyExists : the name is taken
    CertificateRefused : the certificate is no root of this manufacturer
    """
    # READ
    registry = ctx.within(REGISTRY)
    key = keys.manufacturer(request.manufacturer)
    # CHECK
    if registry.state.exists(key):
        raise AlreadyExists(key=f"{REGISTRY}:{key}")
    if ctx.rules_version >= ORDINARY_METER_CHAINS:
        _check_root(request, is_rules_5=ctx.rules_version < SHARED_METER_ROOTS)
    else:
        check_authority(request.root_certificate, organisation=request.manufacturer)
    # WRITE
    registry.state.put(key, request)
    registry.emit("manufacturer_added", request)


def _check_root(request: Manufacturer, *, is_rules_5: bool) -> None:
    with rejections_as(CertificateRefused):
        name = verify_root(request.root_certificate, is_rules_5=is_rules_5)
    if name != request.manufacturer:
        sentence = f"manufacturer: must be {name} for this root certificate, not {request.manufacturer}"
        raise CertificateRefused(reason=Code.CERTIFICATE_SUBJECT, sentence=sentence)


def require_member(ctx: Context, name: str) -> None:
    """Raise `NotFound` unless the organisation is on the ledger."""
    if not is_member(ctx, name):
        raise NotFound(key=f"{REGISTRY}:{keys.organisation(name)}")


def is_member(ctx: Context, name: str) -> bool:
    """Tell whether an organisation is on the ledger."""
    return ctx.within(REGISTRY).state.exists(keys.organisation(name))


def is_former_member(ctx: Context, name: str) -> bool:
    """Tell whether an organisation has been removed, and has not come back."""
    return ctx.within(REGISTRY).state.exists(keys.former_organisation(name))


def require_before_leaving(ctx: Context, start_s: int) -> None:
    """Raise `Forbidden` if a period begins after the last day that the caller's organisation has named."""
    announced = ctx.within(REGISTRY).state.find(keys.last_day(ctx.caller.organisation), LastDay)
    if announced is None or announced.day is None:
        return
    # The ledger knows no time zone. From UTC-11 to UTC+12, only later days begin at or after noon UTC.
    if start_s >= announced.day * DAY_S + DAY_S // 2:
        raise Forbidden(needed="a day up to the organisation's last day")


def list_members(ctx: Context) -> list[str]:
    """Return the names of all organisations on the ledger, in order."""
    found = ctx.within(REGISTRY).state.range(Organisation, "organisation")
    return [organisation.organisation for _, organisation in found]


def rotate_authority(ctx: Context, request: Succession) -> None:
    """Rotate the CA of the caller's organisation to the successor that its current CA has signed.

    Raises
    ------
    CertificateRefused : it is no CA of this organisation, not valid now, had before, or not signed for
    InvalidArgument : the end of the overlap has passed
    """
    # READ
    name = ctx.caller.organisation
    present = ctx.state.get(keys.organisation(name), Organisation).ca_certificate
    # CHECK
    if request.accept_until_s < ctx.block_time_s:
        raise InvalidArgument(reason="accept_until_s must not be in the past")
    check_authority(request.ca_certificate, organisation=name, at_s=ctx.block.machine_s(ctx.block_time_s))
    if request.ca_certificate == present or ctx.state.exists(
        _former_authority_key(name, request.ca_certificate)
    ):
        raise _used_before()
    with rejections_as(CertificateRefused):
        statement = succession_statement(request.ca_certificate)
        VerifyingKey.from_certificate(present).verify(request.signature, statement)
    # WRITE
    former = FormerAuthority(
        organisation=name,
        ca_certificate=present,
        accept_until_s=ctx.block.machine_s(request.accept_until_s),
    )
    ctx.state.put(_former_authority_key(name, present), former)
    origins.note_origin(ctx.state, name, client_id(present))
    organisation = Organisation(organisation=name, ca_certificate=request.ca_certificate)
    ctx.state.put(keys.organisation(name), organisation)
    ctx.emit("authority_rotated", organisation)


def check_replacement(ctx: Context, new: Organisation) -> None:
    """Raise `CertificateRefused` unless this is a valid CA of the organisation that it has not had before.

    It may be the current CA, because a thief could otherwise block the replacement by rotating to it first.
    """
    state = ctx.within(REGISTRY).state
    name = new.organisation
    check_authority(new.ca_certificate, organisation=name, at_s=ctx.block.machine_s(ctx.block_time_s))
    last = state.find(keys.replacement(name), Replacement)
    is_done = last is not None and last.certificate_id == client_id(new.ca_certificate)
    if is_done or state.exists(_former_authority_key(name, new.ca_certificate)):
        raise _used_before()


def replace_authority(ctx: Context, new: Organisation) -> None:
    """Install a CA that `check_replacement` has accepted, and end all earlier CAs and their certificates."""
    # READ
    registry = ctx.within(REGISTRY)
    name = new.organisation
    present = registry.state.get(keys.organisation(name), Organisation).ca_certificate
    # WRITE
    if present != new.ca_certificate:
        former = FormerAuthority(organisation=name, ca_certificate=present, accept_until_s=0)
        registry.state.put(_former_authority_key(name, present), former)
    replacement = Replacement(
        organisation=name,
        certificate_id=client_id(new.ca_certificate),
        generation=origins.generation_of(registry.state, name) + 1,
        replaced_at_s=ctx.block_time_s,
    )
    registry.state.put(keys.organisation(name), new)
    registry.state.put(keys.replacement(name), replacement)
    registry.emit("authority_replaced", replacement)


def read_replacement(ctx: Context, request: OrganisationId) -> Replacement:
    """Show the last replacement of an organisation's CA by vote.

    Raises
    ------
    NotFound : its CA has never been replaced by vote
    """
    return ctx.state.get(keys.replacement(request.organisation), Replacement)


def _used_before() -> CertificateRefused:
    sentence = "the organisation has, or has had, this CA: make a new one"
    return CertificateRefused(reason=Code.CERTIFICATE_UNTRUSTED, sentence=sentence)


def _former_authority_key(organisation: str, certificate: bytes) -> str:
    return keys.former_authority(organisation, client_id(certificate))
