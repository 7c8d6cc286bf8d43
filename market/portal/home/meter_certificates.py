"""A meter's certificate chain, and the state of its certificate of existence, for the family's page.

Receipts are anonymous only while nobody can link a meter to its tree of one-time keys. This module therefore
never opens a meter's folder and never asks the ledger for a tree: it reads only the meter's public request
and the totals of all meters.
"""

from enum import StrEnum
from hashlib import sha256

import msgspec

from chaincode.api import NotFound
from chaincode.existence.errors import MeterRevoked
from chaincode.existence.records import Epoch, EpochRef, Tally, TreeRequestRef, TreeRequestView
from chaincode.registry.records import Meter
from identity.device_certificates import parse_device
from market.households.household import Household
from market.portal.context import Portal
from market.readings.meter_enrolment import MeterRefused, genuine_meter, manufacturers_of
from market.smart_meter.running import open_epochs
from network.client import Client, Refused


class ChainLink(msgspec.Struct, frozen=True, kw_only=True):
    """One certificate of a meter's chain; `fingerprint` is its SHA-256."""

    name: str
    organisation: str
    not_before_s: int
    not_after_s: int
    fingerprint: str


class MeterChain(msgspec.Struct, frozen=True, kw_only=True):
    """A meter's certificates: its own, those of any factories, and the manufacturer's root.

    Fields
    ------
    is_verified : whether the signatures lead to a manufacturer that the utility trusts
    revoked_s : when the utility revoked the meter
    """

    links: list[ChainLink]
    is_verified: bool
    revoked_s: int | None


class ExistenceState(StrEnum):
    """The progress of a meter's certificate of existence in one epoch."""

    REVOKED = "revoked"
    NOT_REQUESTED = "not-requested"
    MISSED = "missed"
    REQUESTED = "requested"
    SIGNING = "signing"
    TOO_FEW_WITNESSES = "too-few-witnesses"
    PARTLY_PUBLISHED = "partly-published"
    PUBLISHED = "published"


class EpochState(msgspec.Struct, frozen=True, kw_only=True):
    """A meter's certificate of existence in one epoch.

    Fields
    ------
    depth : the levels of its Merkle tree below the root
    witnesses : how many other meters must sign it
    requested, published : the certificates of all meters; the ledger cannot tell whose are published
    """

    epoch: int
    starts_at_s: int
    ends_at_s: int
    is_running: bool
    state: ExistenceState
    depth: int
    witnesses: int
    requested: int
    published: int


class Existence(msgspec.Struct, frozen=True, kw_only=True):
    """A meter's certificates of existence, for the running epoch and the next one, if they are opened."""

    epochs: list[EpochState]


def chain_of(portal: Portal, household: Household, certified: Meter | None) -> MeterChain | None:
    """Read and verify the certificates of the meter on the ledger, or else of the home's newest meter."""
    if certified is not None:
        lfdis = [certified.lfdi]
    else:
        lfdis = [each.lfdi for each in portal.records.certified_meters() if each.meter == household.meter]
    if not lfdis or (found := portal.records.meter_with_chain(lfdis[-1])) is None:
        return None
    meter, chain = found
    try:
        genuine = genuine_meter(chain, manufacturers_of(portal.town), enrolled_under=meter.manufacturer)
        is_verified = genuine.lfdi == meter.lfdi
    except MeterRefused:
        is_verified = False
    links = [_link(certificate) for certificate in chain]
    return MeterChain(links=links, is_verified=is_verified, revoked_s=meter.revoked_s)


def _link(certificate: bytes) -> ChainLink:
    parsed = parse_device(certificate)
    return ChainLink(
        name=parsed.common_name or parsed.serial,
        organisation=parsed.organisation,
        not_before_s=parsed.not_before_s,
        not_after_s=parsed.not_after_s,
        fingerprint=sha256(certificate).hexdigest(),
    )


def existence_of(client: Client, lfdi: str) -> Existence:
    """Return the state of a meter's certificates of existence. May raise `ClientError`."""
    now_s = client.describe().block_time_s
    epochs = []
    for epoch in (each.epoch for each in open_epochs(client, now_s)):
        tally = client.evaluate("existence:read_tally", EpochRef(number=epoch.number), Tally)
        epochs.append(
            EpochState(
                epoch=epoch.number,
                starts_at_s=epoch.starts_at_s,
                ends_at_s=epoch.ends_at_s,
                is_running=epoch.starts_at_s <= now_s,
                state=_without_request(client, epoch, lfdi) or state_of_request(epoch, tally),
                depth=epoch.depth,
                witnesses=epoch.needed,
                requested=sum(tally.requested.values()),
                published=tally.published,
            )
        )
    return Existence(epochs=epochs)


def state_of_request(epoch: Epoch, tally: Tally) -> ExistenceState:
    """Return the state shared by all meters that have requested a certificate in an epoch."""
    if not epoch.drawn:
        return ExistenceState.REQUESTED
    if len(epoch.witnesses) < epoch.needed:
        return ExistenceState.TOO_FEW_WITNESSES
    if not tally.published:
        return ExistenceState.SIGNING
    is_complete = tally.published == sum(tally.requested.values())
    return ExistenceState.PUBLISHED if is_complete else ExistenceState.PARTLY_PUBLISHED


def _without_request(client: Client, epoch: Epoch, lfdi: str) -> ExistenceState | None:
    """Return the state of a meter that has no valid request in an epoch; None if it has one."""
    try:
        asked = TreeRequestRef(epoch=epoch.number, lfdi=lfdi)
        client.evaluate("existence:read_tree_request", asked, TreeRequestView)
    except Refused as refusal:
        if refusal.code == MeterRevoked.code:
            return ExistenceState.REVOKED
        if refusal.code != NotFound.code:
            raise
        return ExistenceState.MISSED if epoch.drawn else ExistenceState.NOT_REQUESTED
    return None
