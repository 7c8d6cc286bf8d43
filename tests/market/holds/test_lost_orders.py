"""A ledger comes back from a backup that lacks orders of purses, which are still good, and withdrawals."""

import asyncio
import shutil
from contextlib import ExitStack, closing
from unittest.mock import patch

import pytest

from chaincode.accounts.records import Account, Amount, Party
from chaincode.api import Page
from chaincode.escrow.purses import unopened
from chaincode.escrow.records import Ordered, PageOfOrders, PurseRef, PurseView
from chaincode.escrow.statements import purpose_of
from chaincode.genesis import GenesisAccount
from identity.tls import TlsIdentity
from market.holds.database import DeclaredTrades, orders, withdrawals
from market.holds.declarations import PrivateTrade
from market.holds.ledger import LedgerViews
from market.holds.lost_orders import SignedOrders
from market.holds.lost_withdrawals import Withdrawals
from market.holds.ordering import fill_purses, renew_purse
from network.gateway import GatewayThread
from network.solo.start import create_ledger
from tests.market.holds import town as holds_town
from tests.market.holds.town import CHAIN, UNIT, Town, authority, fill, wait_for_series
from tests.network.community import running
from tests.network.waiting import wait_for
from wattloom.ports import free_address

pytestmark = pytest.mark.long


class OwnLedger(ExitStack):
    """One utility's ledger, which can be backed up and restored while its hold node runs."""

    def __init__(self, path):
        super().__init__()
        ann = GenesisAccount(party_id="north.ann", free_nano=UNIT)
        self.folder = create_ledger(
            path / "ledger", chain_id=CHAIN, organisations=[authority("north")], accounts=[ann]
        )
        self.tls, self.address = TlsIdentity.load(self.folder.tls_path), free_address()
        self.backup = path / "backup"
        self.start()

    def start(self):
        engine = self.enter_context(running(self.folder))
        self.enter_context(GatewayThread(engine, tls=self.tls, address=self.address))

    def copy(self, source, target):
        self.close()
        shutil.rmtree(target, ignore_errors=True)
        shutil.copytree(source, target)
        self.start()


@pytest.fixture
def town(tmp_path, monkeypatch):
    monkeypatch.setattr(holds_town, "ORGANISATIONS", ("north",))
    with OwnLedger(tmp_path) as ledger:
        made = Town(tmp_path, ledger.address, ledger.tls.ca_pem)
        made.ledger = ledger
        with made.client("north.clerk", "participant") as clerk:
            clerk.submit("escrow:open_term")
        with made.run_node("north"):
            wait_for_series(made)
            yield made


def deposit(town, party_id="north.ann"):
    with town.client("north.cashier", "settlement-agent") as bank:
        bank.submit("accounts:mint", Amount(party_id=party_id, amount_nano=2 * UNIT, reference="march"))


def unopened_nano(town):
    with town.client("north.eye", "auditor") as auditor:
        return auditor.evaluate("accounts:statement", Party(party_id=unopened("north")), Account).locked_nano


def purse_view(town, name):
    with town.client("north.eye", "auditor") as auditor:
        return auditor.evaluate("escrow:read_purse", PurseRef(purse=name, term=1), PurseView)


def count_signed(town):
    with town.client("north.eye", "auditor") as auditor:
        asked = PageOfOrders(organisation="north", term=1)
        return len(auditor.evaluate("escrow:list_orders", asked, Page[Ordered]).items)


def count_stored(database):
    with database.reading() as connection:
        return len(connection.execute(orders.select()).all())


async def test_purses_bought_since_the_backup_are_paid_for_once_by_those_who_have_them(town):
    ledger, node = town.ledger, town.nodes["north"]
    async with town.home("ann") as ann:
        await fill(ann)
        [old] = ann.wallet.purses()
    ledger.copy(ledger.folder.data_path, ledger.backup)
    deposit(town)
    async with town.home("ann") as ann:
        await fill(ann, 2)
        await ann.withdraw(ann.wallet.purses()[-1].name, UNIT)
        await fill(ann)  # only the withdrawal pays for this one
        await renew_purse(ann, old.name, UNIT)
        while await fill_purses(ann):
            await asyncio.sleep(0.05)
    with closing(node.database()) as database:
        async with node.connect() as client:
            signed = SignedOrders(database, LedgerViews(CHAIN, client), "north")
            wait_for(lambda: count_stored(database) == 4, "the node has stored the orders")
            # Else the running node could put an order back before it is counted here.
            with patch.object(SignedOrders, "restore"), patch.object(Withdrawals, "restore"):
                ledger.copy(ledger.backup, ledger.folder.data_path)
                await signed.compare()
        assert "north.ann (3.00)" in signed.check().sentence
    deposit(town)
    wait_for(lambda: count_signed(town) == 4, "Ann and her old purse are charged again")
    assert purse_view(town, old.name).balance_nano == 0
    assert town.free_nano("north.ann") == 0
    assert unopened_nano(town) >= 3 * UNIT  # more, if a purse was filled before its order was back


async def test_a_seller_pays_for_the_purses_that_it_has_renewed_out_of_a_lost_payment(town):
    node = town.nodes["north"]
    async with town.home("ann") as ann:
        earned, order = ann.wallet.open_for_payments(1), ann.wallet.order(await ann.series(1, UNIT), 1)
    signatures = [node.series_key(1, UNIT).blind_sign(each) for each in order.blinded]
    lost = Ordered(order_id=purpose_of(order), order=order, payer=earned, made_at_s=1, signatures=signatures)
    sale = {"commitment_id": "0" * 64, "partner": "north", "term": 1, "starts_at_s": 1, "ends_at_s": 2}
    with closing(node.database()) as database:
        DeclaredTrades(database).add(PrivateTrade(party_id="north.new", purse=earned, energy_wh=-1, **sale))
        async with node.connect() as client:
            signed = SignedOrders(database, LedgerViews(CHAIN, client), "north")
            await signed.keep([lost])
            await signed.restore()
            assert "north.new (1.00)" in signed.check().sentence
            with town.client("north.new", "home") as home:  # it has joined after the backup
                home.submit("accounts:open", Party(party_id="north.new"))
            deposit(town, "north.new")
            await signed.restore()
    assert town.free_nano("north.new") == UNIT


async def test_a_lost_withdrawal_is_noticed_although_the_backup_has_another_of_that_second(town):
    ledger, node = town.ledger, town.nodes["north"]
    async with town.home("ann") as ann:
        await fill(ann)
        [purse] = ann.wallet.purses()
        await ann.withdraw(purse.name, UNIT // 4)
    ledger.copy(ledger.folder.data_path, ledger.backup)
    async with town.home("ann") as ann:
        await ann.withdraw(purse.name, UNIT // 2)
    with closing(node.database()) as database, database.writing() as connection:
        second_s = connection.execute(withdrawals.select()).first().made_at_s
        assert connection.execute(withdrawals.update().values(made_at_s=second_s)).rowcount == 2
    ledger.copy(ledger.backup, ledger.folder.data_path)
    wait_for(lambda: town.free_nano("north.ann") == 3 * UNIT // 4, "the node has repeated the withdrawal")
