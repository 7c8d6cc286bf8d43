"""Four organisations on a solo ledger, each with a hold node; north signs purses, and Ann has money."""

import asyncio
import signal
import subprocess
import sys
import time
from contextlib import ExitStack, asynccontextmanager, contextmanager
from functools import cache

from chaincode.accounts.records import Account, Party
from chaincode.escrow.records import Deal, Term
from chaincode.genesis import GenesisAccount
from identity.certificates import Authority
from identity.tls import TlsIdentity
from market.holds.folder import HoldFolder, HoldSettings
from market.holds.home import PurseOwner
from market.holds.ordering import fill_purses, order_purses
from market.holds.wallet import Wallet
from network.client import AsyncClient, Client
from network.gateway import GatewayThread
from network.solo.start import create_ledger
from tests.market.holds.thread import HoldThread
from tests.network.community import running
from wattloom.ports import free_address

CHAIN = "holds-test"
UNIT = 10**9
START_S = int(time.time()) - 3_600
ORGANISATIONS = ("east", "north", "south", "west")


@cache
def authority(organisation):
    return Authority.create(f"{organisation} CA", organisation=organisation, not_before_s=START_S)


@cache
def member(party, role):
    organisation, _, name = party.partition(".")
    return authority(organisation).issue_client(name, role=role, not_before_s=START_S)


class Town:
    """The ledger's address, and the folders of the hold nodes by organisation."""

    def __init__(self, path, address, ca_pem):
        self.path, self.address, self.ca_pem = path, address, ca_pem
        (path / "ca.pem").write_bytes(ca_pem)
        self.nodes = {name: self.make_node(name) for name in ORGANISATIONS}

    def client(self, party, role):
        return Client(
            [self.address], identity=member(party, role), ca_certificate=self.ca_pem, chain_id=CHAIN
        )

    def free_nano(self, party_id):
        """Return the free money of a party's account."""
        with self.client("north.bank", "auditor") as auditor:
            return auditor.evaluate("accounts:statement", Party(party_id=party_id), Account).free_nano

    def make_node(self, organisation):
        """Make and register an organisation's node."""
        signs = organisation == "north"
        holder = member(f"{organisation}.holds", "settlement-agent" if signs else "relayer")
        holder.save(self.path / f"{organisation}-member")
        made = HoldFolder.create(
            self.path / f"{organisation}-node",
            HoldSettings(
                chain_id=CHAIN,
                gateways=[self.address],
                gateway_ca="../ca.pem",
                member=f"../{organisation}-member",
                address=free_address(),
                amounts_nano=(UNIT,) if signs else (),
                record_s=1,
            ),
        )
        with self.client(f"{organisation}.admin", "consortium-admin") as admin:
            admin.submit("escrow:register_hold_node", made.registration())
        return made

    def run_node(self, organisation):
        """Return a node that runs in this process while the context lasts."""
        made = self.nodes[organisation]
        return HoldThread(made, address=made.settings.address)

    @asynccontextmanager
    async def home(self, name, organisation="north", *, wallet=None):
        """Open a home, with a new wallet if it has none, or with another home's."""
        folder = self.path / f"{wallet or name}-wallet"
        if not folder.exists():
            Wallet.create(folder)
        identity = member(f"{organisation}.{name}", "home")
        with Wallet(folder, chain_id=CHAIN, organisation=organisation) as wallet:
            client = AsyncClient(
                [self.address], identity=identity, ca_certificate=self.ca_pem, chain_id=CHAIN
            )
            async with (
                client,
                PurseOwner(wallet, client, chain_id=CHAIN, identity=identity) as home,
            ):
                yield home


class NodeProcess:
    """A hold node that can be killed and started again."""

    def __init__(self, made):
        self.made = made
        self.start()

    def start(self):
        command = [sys.executable, "-m", "wattloom", "hold", "serve", str(self.made.path)]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)
        self._answers = False

    def wait(self):
        """Return once the node answers."""
        self._answers = self._answers or any(b"holding money at" in line for line in self.process.stderr)
        assert self._answers, "the node has ended"

    def kill(self):
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()
        self.process.stderr.close()


@contextmanager
def running_town(path):
    """Run a ledger, whose hold nodes are registered and do not run yet."""
    folder = create_ledger(
        path / "ledger",
        chain_id=CHAIN,
        organisations=[authority(name) for name in ORGANISATIONS],
        accounts=[GenesisAccount(party_id="north.ann", free_nano=100 * UNIT)],
    )
    tls = TlsIdentity.load(folder.tls_path)
    with running(folder) as engine, GatewayThread(engine, tls=tls) as gateway:
        town = Town(path, gateway.address, tls.ca_pem)
        with town.client("north.clerk", "participant") as clerk:
            town.term = clerk.submit("escrow:open_term", None, Term).result
        yield town


@contextmanager
def running_nodes(town):
    """Run all hold nodes in this process, until north has opened its series."""
    with ExitStack() as stack:
        for name in ORGANISATIONS:
            stack.enter_context(town.run_node(name))
        wait_for_series(town)
        yield


def wait_for_series(town):
    with town.client("north.clerk", "participant") as clerk:
        next(clerk.events(1, contract="escrow", name="series_opened"))


async def fill(home, count=1):
    """Order purses, and wait until they are signed."""
    await order_purses(home, UNIT, count)
    while await fill_purses(home):
        await asyncio.sleep(0.05)


def deal(payee, *, energy_wh=1_000, price=200_000, ends_at_s=None):
    ends_at_s = int(time.time()) if ends_at_s is None else ends_at_s
    return Deal(
        payee=payee,
        energy_wh=energy_wh,
        price_nano_per_wh=price,
        starts_at_s=ends_at_s - 60,
        ends_at_s=ends_at_s,
        salt="5a" * 32,
    )


def soon():
    """Return an expiry that leaves a payee enough time."""
    return int(time.time()) + 9_000
