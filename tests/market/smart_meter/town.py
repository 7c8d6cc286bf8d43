"""A solo ledger and an identity service, with meters, witnesses and a relay, run by their commands."""

import time
from contextlib import ExitStack, contextmanager

from typer.testing import CliRunner

from chaincode.governance.messages import AddManufacturer, CastVote, Proposal, Propose, SetParameters, Status
from chaincode.governance.records import ExistenceRules
from identity.certificates import Authority
from identity.service.folder import ServiceFolder, Settings
from identity.tls import TlsIdentity
from market.commands.meter.main import app
from network.client import AsyncClient, Client
from network.gateway import GatewayThread
from network.identity_publishing import LedgerPublisher
from tests.identity.service.thread import IdentityThread
from tests.network.community import CHAIN_ID, Community, running

START_S = int(time.time()) - 3_600
MAKER = Authority.create("Acme root", organisation="acme", not_before_s=START_S, path_length=1)
FACTORY = MAKER.issue_intermediate("Acme meters", not_before_s=START_S)
HILLS = Authority.create("hills CA", organisation="hills", not_before_s=START_S, path_length=1)
RULES = ExistenceRules(epoch_s=3_600, request_s=8, publish_s=1, witnesses=2, needed=2)


class Town:
    """How the commands reach ledger and service; `identity` is the service's folder."""

    def __init__(self, path, community, address, reach, identity, service):
        self.path, self.address, self.reach, self.identity = path, address, reach, identity
        self.service_thread, self.community = service, community
        (path / "ledger-ca.pem").write_bytes(reach["ca_certificate"])
        self.ledger = ["--ledger", address, "--ledger-ca", str(path / "ledger-ca.pem")]
        service_ca = identity.tls_path / "tls-ca.pem"
        self.service = ["--service", service.address, "--service-ca", str(service_ca)]
        self.outbox = path / "outbox"
        self.outbox.mkdir()

    def office(self):
        """Return a registrar's client of the ledger."""
        return Client([self.address], identity=self.community.member("office", "registrar"), **self.reach)

    def meter(self, serial):
        """Return the folder of an enrolled meter."""
        folder = self.path / serial
        FACTORY.issue_meter(serial, manufactured_at_s=START_S).save(folder)
        run("prepare", folder, "--chain-id", CHAIN_ID)
        run("enrol", folder, *self.service)
        return folder

    def ask(self, folder, trees=1):
        return run("ask", folder, *self.ledger, "--trees", trees)

    def collect(self, folder):
        return run("collect", folder, *self.ledger, *self.service, "--outbox", self.outbox)

    def witness(self, folder):
        return run("witness", folder, *self.ledger, *self.service)

    def relay(self):
        return run("relay", self.outbox, "--identity", self.path / "relay", *self.ledger)


def run(*words, code=0):
    result = CliRunner().invoke(app, [str(word) for word in words])
    assert result.exit_code == code, result.output
    return result.output


@contextmanager
def in_this_process(folder):
    """Run a ledger, and yield its address."""
    tls = TlsIdentity.load(folder.tls_path)
    with running(folder) as engine, GatewayThread(engine, tls=tls) as gateway:
        yield gateway.address


@contextmanager
def running_town(path, rules=RULES, accounts=(), neighbours=(), run_ledger=in_this_process):
    """Run a town of the hills; neighbouring communities share its ledger."""
    community = Community(HILLS)
    folder = community.create_ledger(path / "ledger", accounts=accounts, neighbours=neighbours)
    community.member("relay", "relayer").save(path / "relay")
    registrar = community.member("office", "registrar")
    identity = ServiceFolder.create(
        path / "identity", HILLS, [MAKER.certificate], settings=Settings(chain_id=CHAIN_ID, burst=1_000)
    )
    with run_ledger(folder) as address:
        reach = {"ca_certificate": TlsIdentity.load(folder.tls_path).ca_pem, "chain_id": CHAIN_ID}

        def connect():
            return LedgerPublisher(AsyncClient([address], identity=registrar, **reach))

        with ExitStack() as stack:
            admins = [
                stack.enter_context(
                    Client([address], identity=each.member("admin", "consortium-admin"), **reach)
                )
                for each in (community, *neighbours)
            ]
            decide(admins, AddManufacturer(manufacturer="acme", root_certificate=MAKER.certificate))
            decide(admins, SetParameters(existence=rules))
        with IdentityThread(identity, connect) as service:
            yield Town(path, community, address, reach, identity, service)


def decide(admins, action):
    proposal = admins[0].submit("governance:propose", Propose(action=action), Proposal).result
    for admin in admins:
        if proposal.status is Status.OPEN:
            vote = CastVote(number=proposal.number, approve=True)
            proposal = admin.submit("governance:vote", vote, Proposal).result


def wait_for(client, name, from_height):
    """Return the ledger's first event of this name."""
    events = client.events(from_height, contract="existence", name=name)
    try:
        return next(events)
    finally:
        events.close()


def wait_until(client, time_s, from_height):
    """Wait for the first block that is not before a time."""
    blocks = client.blocks(from_height)
    next(block for block in blocks if block.block_time_s >= time_s)
    blocks.close()
