"""The identity service with a solo ledger behind it, over TLS."""

import asyncio
import time
from contextlib import contextmanager
from hashlib import sha256

import msgspec
import pytest
from msgspec.structs import replace
from sqlalchemy import select

from chaincode.registry.records import ClientId, Manufacturer, Meter, MeterId, Organisation
from identity.certificates import Authority
from identity.client import IdentityClient, NotAnswered
from identity.client import Refused as RefusedByService
from identity.credentials import SigningKey
from identity.service.announcements import Announcement, NotPublished
from identity.service.database import outbox
from identity.service.folder import ServiceFolder, Settings
from identity.tls import TlsIdentity
from identity.wire import identity_pb2 as wire
from network import identity_publishing
from network.client import AsyncClient, Client, Refused
from network.gateway import GatewayThread
from network.identity_publishing import AnnouncedOnLedger, LedgerPublisher
from tests.identity.service.thread import IdentityThread
from tests.network.community import CHAIN_ID, Community, running

NOW_S = int(time.time())
START_S = NOW_S - 3_600
MAKER = Authority.create("Acme root", organisation="acme", not_before_s=START_S, path_length=1)
FACTORY = MAKER.issue_intermediate("Acme meters", not_before_s=START_S)
HILLS, VALE = (
    Authority.create(f"{name} CA", organisation=name, not_before_s=START_S, path_length=1)
    for name in ("hills", "vale")
)


@pytest.fixture(scope="module")
def community():
    return Community(HILLS)


@pytest.fixture(scope="module")
def ledger(tmp_path_factory, community):
    folder = community.create_ledger(tmp_path_factory.mktemp("ledger") / "ledger")
    tls = TlsIdentity.load(folder.tls_path)
    with running(folder) as engine, GatewayThread(engine, tls=tls) as gateway:
        reach = {"ca_certificate": tls.ca_pem, "chain_id": CHAIN_ID}
        with Client(
            [gateway.address], identity=community.member("admin", "consortium-admin"), **reach
        ) as admin:
            manufacturer = Manufacturer(manufacturer="acme", root_certificate=MAKER.certificate)
            admin.submit("governance:add_manufacturer", manufacturer)
            vale = Organisation(organisation="vale", ca_certificate=VALE.certificate)
            admin.submit("governance:add_organisation", vale)
        yield gateway.address, reach


@pytest.fixture
def office(community, ledger):
    address, reach = ledger
    with Client([address], identity=community.member("office", "registrar"), **reach) as client:
        yield client


@contextmanager
def serving(path, authority, registrar, ledger):
    """Run the identity service of an organisation."""
    address, reach = ledger
    settings = Settings(chain_id=CHAIN_ID, burst=1_000)
    folder = ServiceFolder.create(path, authority, [MAKER.certificate], settings=settings)

    def connect():
        return LedgerPublisher(AsyncClient([address], identity=registrar, **reach))

    with IdentityThread(folder, connect) as running_service:
        yield running_service, folder


@pytest.fixture
def service(tmp_path, community, ledger):
    with serving(tmp_path / "identity", HILLS, community.member("office", "registrar"), ledger) as service:
        yield service


@contextmanager
def reached(service):
    running_service, folder = service
    ca_pem = (folder.tls_path / "tls-ca.pem").read_bytes()
    with IdentityClient(running_service.address, ca_certificate=ca_pem) as client:
        yield client


def enrolled(client, serial):
    meter = FACTORY.issue_meter(serial, manufactured_at_s=START_S)
    return meter, client.enrol(meter, manufactured_at_s=START_S, key=SigningKey.generate())


def test_an_enrolled_meter_stands_on_the_ledger_and_acts_there(service, ledger, office):
    address, reach = ledger
    with reached(service) as client:
        meter, identity = enrolled(client, "one")
    service[0].drain()
    registered = office.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
    assert (registered.serial, registered.organisation) == ("one", "hills")
    known = {identity.client_id: identity.certificate, "0" * 64: identity.certificate}
    assert AnnouncedOnLedger(office).announced(known) == {identity.client_id}
    with Client([address], identity=identity, **reach) as as_meter, pytest.raises(Refused) as refusal:
        as_meter.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
    assert refusal.value.code == "FORBIDDEN"  # known, and in the role of a meter


def test_a_renewed_meter_acts_through_its_next_certificate_alone(service, ledger, office):
    address, reach = ledger
    with reached(service) as client:
        meter, first = enrolled(client, "two")
        renewed = client.renew(first, key=SigningKey.generate())
    service[0].drain()
    for identity, code in ((renewed, "FORBIDDEN"), (first, "PARTY_BOUND")):
        with Client([address], identity=identity, **reach) as as_meter, pytest.raises(Refused) as refusal:
            as_meter.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
        assert refusal.value.code == code


def test_a_revoked_meter_is_refused_by_the_ledger(service, ledger, community):
    address, reach = ledger
    with reached(service) as client:
        meter, identity = enrolled(client, "three")
        client.revoke(
            community.member("office", "registrar"),
            sha256(identity.certificate).digest(),
            reason=wire.REASON_KEY_COMPROMISE,
        )
    service[0].drain()
    with Client([address], identity=identity, **reach) as as_meter, pytest.raises(Refused) as refusal:
        as_meter.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
    assert refusal.value.code == "CLIENT_REVOKED"


def test_a_registrar_whose_certificate_was_taken_back_does_nothing_at_the_service_either(
    service, office, community
):
    leaver = community.member("leaver", "registrar")
    with reached(service) as client:
        _, identity = enrolled(client, "six")
        certificate_id = sha256(identity.certificate).digest()
        assert list(client.list(leaver))
        office.submit("registry:revoke_client", ClientId(client_id=leaver.client_id))
        for forbidden in (
            lambda: client.revoke(leaver, certificate_id, reason=wire.REASON_KEY_COMPROMISE),
            lambda: list(client.list(leaver)),
        ):
            with pytest.raises(RefusedByService, match="that the ledger accepts for hills"):
                forbidden()


def test_an_unreachable_ledger_is_reported_before_the_callers_deadline(tmp_path, community, monkeypatch):
    monkeypatch.setattr(identity_publishing, "ANSWER_S", 0.5)
    office = community.member("office", "registrar")
    folder = ServiceFolder.create(tmp_path / "alone", HILLS, [MAKER.certificate], settings=Settings())

    def connect():
        ca_pem = (folder.tls_path / "tls-ca.pem").read_bytes()
        return LedgerPublisher(AsyncClient(["127.0.0.1:1"], identity=office, ca_certificate=ca_pem))

    with (
        IdentityThread(folder, connect) as running_service,
        reached((running_service, folder)) as client,
        pytest.raises(NotAnswered, match="does not say whether your certificate is still valid"),
    ):
        list(client.list(office))


def test_what_the_ledger_knows_already_is_taken_for_told(service, office):
    with reached(service) as client:
        _, identity = enrolled(client, "four")
    service[0].drain()
    database = service[0].server.register.database
    with database.writing() as connection:
        connection.exec_driver_sql("UPDATE outbox SET done_at_s = NULL")
    service[0].publish_again()
    service[0].drain()
    assert service[0].server.outbox.waiting() == 0
    known = {identity.client_id: identity.certificate}
    assert AnnouncedOnLedger(office).announced(known) == {identity.client_id}


def test_a_lost_key_is_replaced_by_enrolling_again(service, ledger):
    address, reach = ledger
    with reached(service) as client:
        meter, lost = enrolled(client, "five")
        found = client.enrol(meter, manufactured_at_s=START_S, key=SigningKey.generate())
    service[0].drain()
    for identity, code in ((found, "FORBIDDEN"), (lost, "PARTY_BOUND")):
        with Client([address], identity=identity, **reach) as as_meter, pytest.raises(Refused) as refusal:
            as_meter.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
        assert refusal.value.code == code


def test_a_meter_that_enrols_elsewhere_moves_there(service, office, tmp_path, ledger):
    registrar = VALE.issue_client("office", role="registrar", not_before_s=START_S)
    with reached(service) as client:
        meter, _ = enrolled(client, "seven")
    service[0].drain()
    with serving(tmp_path / "vale", VALE, registrar, ledger) as other:
        with reached(other) as client:
            client.enrol(meter, manufactured_at_s=START_S, key=SigningKey.generate())
        other[0].drain()
    moved = office.evaluate("registry:read_meter", MeterId(lfdi=meter.lfdi), Meter)
    assert moved.organisation == "vale"


async def test_a_meter_that_the_ledger_refuses_does_not_hold_up_the_others(service, ledger, community):
    address, reach = ledger
    with reached(service) as client:
        for serial in ("eight", "nine"):
            enrolled(client, serial)
    service[0].drain()
    with service[0].server.register.database.reading() as connection:
        rows = connection.execute(select(outbox.c.announcement)).scalars().all()
    good, bad = (msgspec.msgpack.decode(row, type=Announcement) for row in rows)
    bad = replace(bad, consent=replace(bad.consent, signature=good.consent.signature))
    registrar = community.member("office", "registrar")
    publisher = LedgerPublisher(AsyncClient([address], identity=registrar, **reach))
    try:
        done = await asyncio.gather(publisher.publish(good), publisher.publish(bad), return_exceptions=True)
    finally:
        await publisher.close()
    assert done[0] is None
    assert isinstance(done[1], NotPublished)
    assert done[1].final


def test_a_cancelled_announcement_does_not_fail_the_others_of_its_batch(
    service, ledger, community, monkeypatch
):
    announcements = []
    publish = LedgerPublisher.publish

    async def record(publisher, announcement):
        announcements.append(announcement)

    monkeypatch.setattr(LedgerPublisher, "publish", record)
    with reached(service) as client:
        enrolled(client, "cancelled")
        meter, _ = enrolled(client, "waiting")
    service[0].drain()

    async def cancel_the_first():
        address, reach = ledger
        async with AsyncClient(
            [address], identity=community.member("office", "registrar"), **reach
        ) as client:
            publisher = LedgerPublisher(client)
            first, second = [asyncio.create_task(publish(publisher, each)) for each in announcements]
            await asyncio.sleep(0)
            first.cancel()
            await asyncio.wait_for(second, 30)
            return await publisher.registration(meter.lfdi)

    assert asyncio.run(cancel_the_first()) is not None
