"""A consortium of two organisations, with certificates as the identity room makes them."""

from hashlib import sha256

from chaincode.api.state import MemoryReader, Overlay
from chaincode.api.versions import NEWEST_RULES
from chaincode.genesis import GenesisState, Organisation, write_genesis
from chaincode.governance.contract import governance
from chaincode.registry.contract import registry
from chaincode.registry.membership import Client, admit
from chaincode.registry.records import EnrolledMeters, Meter, MeterEnrolment, MeterEnrolments, MeterId
from chaincode.testing import Caller, MemoryLedger, caller
from identity.certificates import Authority
from identity.credentials import ClientIdentity, MeterIdentity
from identity.digests import enrolment_statement

T0 = 1_700_000_000
DAY_S = 86_400

NORTH = Authority.create("north CA", organisation="north", not_before_s=T0 - DAY_S)
SOUTH = Authority.create("south CA", organisation="south", not_before_s=T0 - DAY_S)
FOREIGN_NORTH = Authority.create("north CA", organisation="north", not_before_s=T0 - DAY_S)
EAST = Authority.create("east CA", organisation="east", not_before_s=T0 - DAY_S)

DESK = caller("north.desk", "registrar")
SOUTH_DESK = caller("south.desk", "registrar")
AUDITOR = caller("south.audit", "auditor")
ADMIN = caller("south.admin", "consortium-admin")


def issue(
    authority: Authority = NORTH, name: str = "h1", role: str = "home", not_before_s: int = T0, days: int = 30
) -> ClientIdentity:
    return authority.issue_client(
        name, role=role, attributes={"feeder": "f1"}, not_before_s=not_before_s, days=days
    )


def enrolment(
    meter: MeterIdentity,
    *,
    organisation: str = "north",
    client_id: str | None = None,
    replaces: str | None = None,
    chain_id: str = "test",
    manufactured_at_s: int = T0 - DAY_S,
) -> MeterEnrolment:
    """Return a meter that has signed to join an organisation, with a certificate that nobody has seen yet."""
    request = "ab" * 32
    signed = enrolment_statement(
        chain_id, organisation=organisation, lfdi=meter.lfdi, replaces=replaces, request=request
    )
    return MeterEnrolment(
        chain=list(meter.chain),
        manufactured_at_s=manufactured_at_s,
        client_id=client_id or sha256(f"{organisation} {meter.lfdi}".encode()).hexdigest(),
        replaces=replaces,
        request=request,
        signature=meter.sign(signed),
    )


def genesis(*authorities: Authority) -> GenesisState:
    return GenesisState(
        organisations=[
            Organisation(organisation=authority.organisation, ca_certificate=authority.certificate)
            for authority in authorities or (NORTH, SOUTH)
        ]
    )


class World(MemoryLedger):
    """A ledger with registry and governance, and members who present themselves."""

    def __init__(self, *authorities: Authority, rules_version: int = NEWEST_RULES) -> None:
        super().__init__([governance, registry], time_s=T0, rules_version=rules_version)
        overlay = Overlay(self.committed)
        write_genesis(overlay, genesis(*authorities))
        self.committed.apply(overlay.changes)

    def admit(self, identity: ClientIdentity, *, at_s: int = T0 + 1, again: bool = False) -> Client:
        overlay = Overlay(self.committed)
        creator = bytes.fromhex(identity.client_id)
        client = admit(overlay, creator, () if again else identity.chain, at_s=at_s)
        self.committed.apply(overlay.changes)
        return client

    def enrol(self, who: Caller, *meters: MeterEnrolment) -> dict[int, str]:
        """Enrol meters together, and return the codes of those that were refused, by their places."""
        request = MeterEnrolments(meters=list(meters))
        done = self.call(who, "registry:enrol_meters", request, EnrolledMeters)
        return {each.place: each.code for each in done.refused}

    def meter(self, lfdi: str) -> Meter:
        return self.evaluate(DESK, "registry:read_meter", MeterId(lfdi=lfdi), Meter)

    def contract_state(self) -> dict[str, bytes]:
        return dict(self.committed.values["registry"])


def empty_overlay() -> Overlay:
    return Overlay(MemoryReader())
