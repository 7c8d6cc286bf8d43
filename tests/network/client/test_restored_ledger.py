"""A listener notices a ledger that was restored from a backup."""

import shutil
from contextlib import contextmanager

import pytest

from chaincode.accounts.records import Transfer
from identity.tls import TlsAuthority, TlsIdentity
from network.client import Client, Refused
from network.gateway import GatewayThread
from tests.network.community import Community, running, submit
from wattloom.rpc.server import ANY_PORT


class Ledger:
    """A solo ledger that is always served at the same address."""

    def __init__(self, path):
        self.community = Community()
        self.folder = self.community.create_ledger(path / "ledger", accounts=("ann", "ben"))
        self.backup = path / "backup"
        self.address = ANY_PORT

    @contextmanager
    def served(self, *, payments):
        with running(self.folder) as engine:
            for number in range(payments):
                payment = Transfer(payee=self.community.party("ben"), amount_nano=number + 1)
                submit(engine, self.community.sign("ann", "accounts:transfer", payment))
            with GatewayThread(
                engine, tls=TlsIdentity.load(self.folder.tls_path), address=self.address
            ) as gateway:
                self.address = gateway.address
                yield engine.latest()[0]

    def client(self):
        roots = TlsAuthority.load(self.folder.tls_path).ca_pem
        return Client([self.address], ca_certificate=roots, identity=self.community.member("ann"))

    def restore(self):
        shutil.copy(self.backup, self.folder.data_path / "data.mdb")


@pytest.fixture
def ledger(tmp_path):
    made = Ledger(tmp_path)
    with made.served(payments=1):
        pass
    shutil.copy(made.folder.data_path / "data.mdb", made.backup)
    return made


@pytest.mark.parametrize("later_payments", [0, 30])
def test_a_checkpoint_in_a_lost_block_is_refused_and_an_earlier_one_is_not(ledger, later_payments):
    with ledger.served(payments=10) as height, ledger.client() as client:
        kept, *_, lost = client.events(1, to_height=height, contract="accounts")
    ledger.restore()
    with ledger.served(payments=later_payments), ledger.client() as client:
        assert next(client.events(kept.height, contract="accounts", block_hash=kept.block_hash)) == kept
        with pytest.raises(Refused, match="restored") as refusal:
            next(client.events(lost.height, contract="accounts", block_hash=lost.block_hash))
    assert (refusal.value.code, refusal.value.details) == ("OTHER_HISTORY", {"height": lost.height})


@pytest.mark.parametrize("method", ["events", "blocks"])
def test_an_open_stream_survives_a_restart_and_ends_at_a_restore(ledger, method):
    def read_up_to(height):
        next(each for each in stream if each.height >= height)

    with ledger.client() as client:
        with ledger.served(payments=0) as height:
            stream = getattr(client, method)(1)
            read_up_to(1)
        with ledger.served(payments=3):
            # A block has the time of the vote before it, so the restored ledger may make the first lost
            # block again. The second one always differs.
            read_up_to(height + 2)
        ledger.restore()
        with ledger.served(payments=40) as height, pytest.raises(Refused, match="OTHER_HISTORY"):
            read_up_to(height - 5)
