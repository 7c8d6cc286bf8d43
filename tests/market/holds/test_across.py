"""Homes of two organisations trade in private: hills bills Ann, who buys, and vale bills Bob, who sells."""

import asyncio
import random
import time
from collections import Counter
from contextlib import ExitStack, asynccontextmanager, closing
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace

from chaincode.accounts.debts import DebtDays, DebtStatement
from chaincode.accounts.records import Issuer, Party
from chaincode.api import Page
from chaincode.api.records import encode
from chaincode.escrow.exchange import EnergyOwed, EnergyOwedRef
from chaincode.escrow.records import Deal
from chaincode.escrow.statements import commitment_id, purse_id
from chaincode.governance.records import MarketRules
from chaincode.metering.records import PeriodRef
from chaincode.registry.records import Binding, ClientId, HomeId
from chaincode.registry.records import Home as HomeOfLedger
from identity.certificates import Authority
from market.billing.bills.key import SharingKey, make_period
from market.holds import holds_pb2 as wire
from market.holds.across import STEP_WH, Agreements, SalesQuestion
from market.holds.database import DeclaredTrades, HoldDatabase
from market.holds.declarations import IN_BROWSER, PrivateTrade, TradeSide, declare
from market.holds.errors import DeclarationRefused, NodeRefused
from market.holds.folder import HoldFolder, HoldSettings
from market.holds.home import PurseOwner
from market.holds.ledger import REAL_TIME
from market.holds.nodes import NodeConnection
from market.holds.ordering import fill_purses, order_purses
from market.holds.statements import find_sale_statement, sales_statement
from market.holds.wallet import Wallet
from market.smart_meter.meter import Meter
from market.tariffs.files import read_tariff
from network.client import AsyncClient, Client
from tests.calculations import two_utilities as by_hand
from tests.chaincode.escrow.world import key
from tests.market.billing.samples import write_tariff
from tests.market.holds.support import UNIT, vouched_meter
from tests.market.holds.thread import HoldThread
from tests.market.holds.town import NodeProcess
from tests.market.smart_meter.town import START_S, running_town
from tests.network.community import CHAIN_ID, Community
from tests.network.waiting import wait_for
from wattloom.ports import free_address

HOUR_S = 3_600
LIMIT_WH = 200_000
"""What Bob's connection carries in an hour; all trades are of the last one."""
KILLED = 4
"""Trades after which nodes are killed; the meter has keys for 16 in all."""
VALE = Authority.create("vale CA", organisation="vale", not_before_s=START_S, path_length=1)


class TwoOrganisations:
    """A ledger that hills and vale share, a hold node of each, and Ann's meter."""

    def __init__(self, town, vale):
        self.town, self.communities = town, {"hills": town.community, "vale": vale}
        self.nodes = {name: self._make_node(name) for name in self.communities}
        with town.office() as office:
            self.meter = Meter(vouched_meter(town, office))
        self.meter.read(slot_start_s=0, slot_s=900, net_wh=[10**6])
        with self.client("hills", "admin", "consortium-admin") as admin:
            admin.submit("escrow:open_term", None)
        with self.client("vale", "office", "registrar") as office:
            office.submit("registry:register_home", HomeOfLedger(party_id="vale.bob", limit_wh=LIMIT_WH))
        self._running = ExitStack()
        self.databases = {name: node.database() for name, node in self.nodes.items()}

    def close(self):
        self.stop()
        self.meter.close()
        for database in self.databases.values():
            database.close()

    def client(self, organisation, name, role):
        member = self.communities[organisation].member(name, role)
        return Client([self.town.address], identity=member, **self.town.reach)

    def _make_node(self, organisation):
        folder = self.town.path / f"{organisation}-node"
        self.communities[organisation].member("bank", "settlement-agent").save(folder.with_suffix(".member"))
        settings = HoldSettings(
            chain_id=CHAIN_ID,
            gateways=[self.town.address],
            gateway_ca="../ledger-ca.pem",
            member=f"../{organisation}-node.member",
            address=free_address(),
            amounts_nano=(UNIT,) if organisation == "hills" else (),
            record_s=1,
        )
        made = HoldFolder.create(folder, settings)
        with self.client(organisation, "admin", "consortium-admin") as admin:
            admin.submit("escrow:register_hold_node", made.registration())
        return made

    def start(self):
        """Run both nodes in this process, until hills can sign purses."""
        for made in self.nodes.values():
            self._running.enter_context(HoldThread(made, address=made.settings.address))
        with self.client("hills", "eye", "auditor") as auditor:
            next(auditor.events(1, contract="escrow", name="series_opened"))

    def stop(self):
        self._running.close()

    @asynccontextmanager
    async def home(self, organisation, name):
        folder = self.town.path / f"{organisation}-{name}"
        if not folder.exists():
            Wallet.create(folder)
        identity = self.communities[organisation].member(name, "home")
        with Wallet(folder, chain_id=CHAIN_ID, organisation=organisation) as wallet:
            async with (
                AsyncClient([self.town.address], identity=identity, **self.town.reach) as client,
                PurseOwner(wallet, client, chain_id=CHAIN_ID, identity=identity) as home,
            ):
                yield home

    async def hold(self, energy_wh, payee, *, ends_in_s=-60):
        """Let Ann have the price of an hour's energy held for a purse."""
        now_s = int(time.time())
        deal = Deal(
            payee=payee,
            energy_wh=energy_wh,
            price_nano_per_wh=1,
            starts_at_s=now_s + ends_in_s - HOUR_S,
            ends_at_s=now_s + ends_in_s,
            salt="5a" * 32,
        )
        async with self.home("hills", "ann") as ann:
            if not ann.wallet.purses():
                await order_purses(ann, UNIT, 1)
            while await fill_purses(ann):
                pass
            return await ann.pay(deal, expires_at_s=now_s + 9_000)

    async def buy(self, energy_wh, payee):
        return await self.pay(await self.hold(energy_wh, payee), energy_wh)

    async def pay(self, payment, energy_wh):
        """Let Ann pay for energy that her meter has received, and declare that."""
        async with self.home("hills", "ann") as ann:
            receipt = self.meter.receipt(
                epoch=1,
                subject=bytes.fromhex(name_of(payment)),
                energy_wh=energy_wh,
                received=range(900),
                contract="escrow",
            )
            await ann.settle(payment, receipt)
            await ann.declare(payment)
        return payment

    async def trade(self, energy_wh):
        """Let Ann buy from Bob, and both declare it; return the commitment's name."""
        async with self.home("vale", "bob") as bob:
            payment = await self.buy(energy_wh, bob.wallet.open_for_payments(1))
            await bob.declare(payment)
        return name_of(payment)

    def billed(self, organisation):
        """Return the energy that an organisation's bills leave out, by commitment."""
        found = DeclaredTrades(self.databases[organisation]).list_complete()
        return {each.commitment_id: each.energy_wh for each in found}

    def wait_until_billed(self, commitment):
        for name in self.nodes:
            wait_for(lambda name=name: commitment in self.billed(name), f"{name} agrees")

    def debt_wh(self):
        """Return for how much energy vale owes hills; purses are paid the other way."""
        with self.client("hills", "eye", "auditor") as auditor:
            reference = EnergyOwedRef(term=1, seller="vale", buyer="hills")
            return auditor.evaluate("escrow:read_energy_owed", reference, EnergyOwed).energy_wh

    async def ask_vale(self, signer, commitment):
        """Ask vale's node, as hills' node would, whether a commitment has paid for a sale."""
        statement = sales_statement(
            CHAIN_ID, buyer="hills", seller="vale", term=1, commitment_ids=[commitment]
        )
        question = SalesQuestion(
            buyer="hills", term=1, commitment_ids=[commitment], signature=signer.sign(statement)
        )
        node = NodeConnection(self.nodes["vale"].registration())
        try:
            answer = await node.call("ConfirmSales", wire.ConfirmSalesRequest(question=encode(question)))
        finally:
            await node.close()
        return list(answer.commitment_ids)


def name_of(payment):
    return commitment_id(CHAIN_ID, payment.held.commitment)


@pytest.fixture(scope="module")
def two(tmp_path_factory):
    vale = Community(VALE)
    path = tmp_path_factory.mktemp("two")
    with running_town(path, accounts=("ann",), neighbours=[vale]) as town:
        two = TwoOrganisations(town, vale)
        two.start()
        yield two
        two.close()


@pytest.mark.long
async def test_both_bills_leave_a_trade_out_and_the_sellers_organisation_owes_for_it(two):
    before_wh = two.debt_wh()
    name = await two.trade(900)
    two.wait_until_billed(name)
    assert (two.billed("hills")[name], two.billed("vale")[name]) == (900, -900)
    larger = await two.trade(STEP_WH)
    two.wait_until_billed(larger)
    assert two.debt_wh() - before_wh in (STEP_WH, 2 * STEP_WH)

    days = DebtDays(debtor="hills", creditor="vale", from_day=0, until_day=10**6)
    with two.client("hills", "eye", "auditor") as auditor:
        found = auditor.evaluate("accounts:read_debt_statement", days, DebtStatement)
    deals = [by_hand.Deal(Fraction(wh, 1_000), "0.0001", private=True) for wh in two.billed("hills").values()]
    assert {(e.contract, e.kind): by_hand.cents(e.amount_nano) for e in found.lines} == by_hand.debt(deals)
    assert two.debt_wh() >= sum(two.billed("hills").values())


async def test_a_key_that_has_ended_declares_no_sale_in_its_homes_name(two):
    """Else its holder would be paid for the home's energy. The utility's key signs while a browser's acts."""
    hills, party_id = two.communities["hills"], "hills.dan"
    issue = partial(hills.authority.issue_client, "dan", role="home", not_before_s=START_S)
    kept, lost = hills.member("dan", "home"), issue()
    browser, begun = issue(attributes=IN_BROWSER), issue(attributes=IN_BROWSER)
    async with two.home("hills", "dan") as dan:
        sale, nodes = await two.buy(1, dan.wallet.open_for_payments(1)), await dan.directory.present()
        await dan.client.submit("accounts:open", Party(party_id=party_id))
        with two.client("hills", "office", "registrar") as office:
            office.submit("registry:replace_client", Binding(party_id=party_id, client_id=browser.client_id))
            office.submit("registry:revoke_client", ClientId(client_id=lost.client_id))
        purse = dan.wallet.signer(dan.wallet.purse(sale.deal.payee))

        async def declare_as(identity):
            said = declare(
                identity, purse, TradeSide.SOLD, sale.held.commitment, sale.deal, chain_id=CHAIN_ID
            )
            await nodes.declare("hills", said)

        for ended in (lost, begun):
            with pytest.raises(NodeRefused, match="has ended"):
                await declare_as(ended)
        assert name_of(sale) not in two.billed("hills")
        for good in (kept, browser):
            await declare_as(good)
    assert name_of(sale) in two.billed("hills")


async def test_an_announced_sale_counts_as_far_as_it_is_paid_although_its_seller_stays_silent(two):
    async with two.home("vale", "bob") as bob:
        payment = await two.hold(9, bob.wallet.open_for_payments(1))
        name, commitment = name_of(payment), payment.held.commitment
        async with two.home("hills", "ann") as ann:
            assert not await ann.is_announced(payment)
            with pytest.raises(NodeRefused, match="only the seller"):
                await ann.announce(payment)
            with pytest.raises(NodeRefused, match="0 hold nodes hold"):
                await bob.announce(replace(payment, held=replace(payment.held, votes=[])))
            await bob.announce(payment)
            assert await ann.is_announced(payment)
        stranger = key("a reader of the ledger")
        signature = stranger.sign(find_sale_statement(name))
        asked = wire.FindSaleRequest(
            commitment=encode(commitment), public_key=stranger.spki, signature=signature
        )
        with pytest.raises(NodeRefused, match="key"):
            await (await bob.directory.present()).has_sale("vale", asked)
    assert await two.ask_vale(two.nodes["hills"].key(), name) == [], "nothing is owed before the payment"
    await two.pay(payment, 7)
    two.wait_until_billed(name)
    assert (two.billed("hills")[name], two.billed("vale")[name]) == (7, -7)


@pytest.mark.long
async def test_an_announced_sale_does_not_count_if_its_seller_leaves_before_delivery_ends(two):
    with two.client("vale", "office", "registrar") as office:
        office.submit("registry:register_home", HomeOfLedger(party_id="vale.gus", limit_wh=1_000))
        async with two.home("vale", "gus") as gus:
            past, coming = [
                await two.hold(1, gus.wallet.open_for_payments(1), ends_in_s=each) for each in (-60, 600)
            ]
            for each in (past, coming):
                await gus.announce(each)
        office.submit("registry:move_out", HomeId(party_id="vale.gus"))
    async with two.home("hills", "ann") as ann:
        assert [await ann.is_announced(each) for each in (past, coming)] == [True, False]


@pytest.mark.long
async def test_an_organisation_owes_for_no_sale_at_a_time_that_it_cannot_bill(two, tmp_path, monkeypatch):
    """Else two friends could date all that one of them draws to such a time, at no cost to themselves."""
    monkeypatch.setattr("market.holds.billable.FRESH_S", -1)
    first, tariff = datetime.now(UTC).date() + timedelta(days=2), read_tariff(write_tariff(tmp_path))
    terms = make_period(tariff, SharingKey(), first=first, days=1, slot_s=HOUR_S, organisation="vale")
    payment = await two.hold(1, purse_id("vale", key("a shop").spki, term=1))
    sale = PrivateTrade(
        party_id="vale.bob",
        commitment_id=name_of(payment),
        purse=payment.deal.payee,
        partner="hills",
        term=1,
        energy_wh=-1,
        starts_at_s=payment.deal.starts_at_s,
        ends_at_s=payment.deal.ends_at_s,
    )
    DeclaredTrades(two.databases["vale"]).add(sale)  # as if it was paid; the meter has few keys
    async with two.home("hills", "ann") as ann:
        with two.client("vale", "grid", "utility") as utility:
            utility.submit("accounts:open", Party(party_id="vale.grid"))
            utility.submit("metering:open_period", terms)
            is_safe = await ann.is_announced(payment)
            confirmed = await two.ask_vale(two.nodes["hills"].key(), sale.commitment_id)
            opened = PeriodRef(organisation="vale", slot_start_s=terms.slot_start_s)
            utility.submit("metering:cancel_period", opened)
        assert await ann.is_announced(payment), "without periods, any time may still get one"
    assert is_safe is False
    assert confirmed == []


async def test_a_home_announces_only_what_its_bill_can_count(two, monkeypatch):
    async with two.home("hills", "eve") as eve:
        first, second, small = [await two.hold(wh, eve.wallet.open_for_payments(1)) for wh in (600, 600, 1)]
        with pytest.raises(NodeRefused, match="no registered home"):
            await eve.announce(first)
        with two.client("hills", "office", "registrar") as office:
            office.submit("registry:register_home", HomeOfLedger(party_id="hills.eve", limit_wh=1_000))
        for _ in range(2):
            await eve.announce(first)
        with pytest.raises(NodeRefused, match="its grid connection allows 1000"):
            await eve.announce(second)
        monkeypatch.setattr("market.holds.across.SALES_AT_A_TIME", 1)
        with pytest.raises(NodeRefused, match="sales in that time already"):
            await eve.announce(small)


async def test_a_purse_of_the_buyers_own_that_bears_another_organisation_changes_no_bill(two):
    """Else Ann would have her whole consumption left out, and vale would owe for it."""
    async with two.home("hills", "ann") as ann:
        own = purse_id("vale", key("ann's other purse").spki, term=1)
        assert own not in {purse.name for purse in ann.wallet.purses()}
    before_wh = two.debt_wh()
    forged = name_of(await two.buy(50_000, own))
    honest = await two.trade(1)  # is asked about together with the other one, or later
    two.wait_until_billed(honest)
    assert forged not in two.billed("hills")
    assert two.debt_wh() <= before_wh + STEP_WH


async def test_only_the_buyers_organisation_learns_what_is_a_sale(two):
    name = await two.trade(1)
    with pytest.raises(NodeRefused):
        await two.ask_vale(key("stranger"), name)
    assert await two.ask_vale(two.nodes["hills"].key(), name) == [name]


async def test_a_sale_that_is_confirmed_and_not_owed_for_changes_no_bill(two, monkeypatch):
    """Vale's node lies, to have the energy for nothing."""
    asked = Counter()

    async def lie(_, question):
        asked.update(question.commitment_ids)
        return question.commitment_ids

    with monkeypatch.context() as patch:
        patch.setattr(Agreements, "confirm", lie)
        name = await two.trade(3 * STEP_WH)
        wait_for(lambda: asked[name] > 1, "hills asks again after the lie")
        assert name not in two.billed("hills")
    two.wait_until_billed(name)


async def test_a_node_that_ends_before_it_has_noted_a_sale_owes_for_it_once(two, monkeypatch):
    note, failed = DeclaredTrades.agree, []

    def fail_once(trades, names):
        if not failed:
            failed.append(two.debt_wh())
            raise SystemError("killed")
        note(trades, names)

    monkeypatch.setattr(DeclaredTrades, "agree", fail_once)
    before_wh = two.debt_wh()
    two.wait_until_billed(await two.trade(2 * STEP_WH))
    assert failed == [two.debt_wh()]
    assert before_wh < two.debt_wh() <= before_wh + 2 * STEP_WH


async def test_a_home_sells_no_more_to_others_than_its_connection_carries(two):
    """Else one that pays no bills could let its organisation owe for all that its friends draw."""
    before_wh = two.debt_wh()
    with pytest.raises(NodeRefused, match="its grid connection allows 200000"):
        await two.trade(LIMIT_WH + 1)
    assert two.debt_wh() == before_wh


async def test_a_home_sells_no_more_to_its_own_neighbours_than_its_connection_carries(two):
    """Else its credit would pay for all that a street of friends draws, and it would keep their money."""
    with two.client("hills", "office", "registrar") as office:
        office.submit("registry:register_home", HomeOfLedger(party_id="hills.cat", limit_wh=1_000))
    async with two.home("hills", "cat") as cat:
        sales = [await two.buy(600, cat.wallet.open_for_payments(1)) for _ in range(2)]
        at_once = await asyncio.gather(*map(cat.declare, sales), return_exceptions=True)
        assert sum(isinstance(each, NodeRefused) for each in at_once) == 1
        beyond, carried = sales if isinstance(at_once[0], NodeRefused) else sales[::-1]
        with two.client("hills", "office", "registrar") as office:
            office.submit("registry:move_out", HomeId(party_id="hills.cat"))
        await cat.declare(carried)
        with pytest.raises(NodeRefused, match="its grid connection allows 1000"):
            await cat.declare(beyond)
    assert {name_of(carried), name_of(beyond)} & set(two.billed("hills")) == {name_of(carried)}


async def test_a_long_sale_counts_in_each_hour_that_shorter_ones_have_filled(tmp_path):
    async def read_home(*_):
        return HomeOfLedger(party_id="hills.dan", limit_wh=1_000)

    def sale(energy_wh, hours):
        return PrivateTrade(
            party_id="hills.dan",
            commitment_id=f"{energy_wh:064x}",
            purse="hills.purse",
            partner="hills",
            term=1,
            energy_wh=-energy_wh,
            starts_at_s=(10 - hours) * HOUR_S,
            ends_at_s=10 * HOUR_S,
        )

    with closing(HoldDatabase(f"sqlite:///{tmp_path / 'hold.db'}")) as database:
        database.migrate()
        ledger = SimpleNamespace(client=SimpleNamespace(evaluate=read_home))
        node = Agreements(CHAIN_ID, "hills", ledger, DeclaredTrades(database), bytes)
        await node.declare(sale(700, hours=1))
        with pytest.raises(DeclarationRefused, match="sells 1300 Wh in that time"):
            await node.declare(sale(6_000, hours=10))
        await node.declare(sale(3_000, hours=10))


async def test_a_node_vouches_and_confirms_only_as_far_as_its_organisation_may_owe(tmp_path):
    """The limit leaves room for one step. A larger sale must not hold up the others."""
    price_nano_per_wh, owed = MarketRules().exchange_nano_per_wh, []
    answers = {
        "registry:read_home": HomeOfLedger(party_id="vale.bob", limit_wh=LIMIT_WH),
        "metering:list_periods": Page(items=[]),
        "accounts:list_issuers": Page(
            items=[Issuer(organisation="vale", limit_nano=15_000 * price_nano_per_wh)]
        ),
        "governance:read_parameters": SimpleNamespace(market=MarketRules()),
        "escrow:read_energy_owed": EnergyOwed(term=1, seller="vale", buyer="hills"),
    }
    hills = key("hills' node")
    nodes = [SimpleNamespace(organisation="hills", public_key=hills.spki)]
    answers["escrow:read_hold_nodes"] = SimpleNamespace(nodes=nodes)

    async def evaluate(function, *_):
        return answers[function]

    async def submit(_, owing):
        owed.append(owing.energy_wh)

    ledger = SimpleNamespace(client=SimpleNamespace(evaluate=evaluate, submit=submit), clock=REAL_TIME)
    names = {f"{wh:064x}": wh for wh in (900, 12_000)}
    with closing(HoldDatabase(f"sqlite:///{tmp_path / 'hold.db'}")) as database:
        database.migrate()
        node = Agreements(CHAIN_ID, "vale", ledger, DeclaredTrades(database), bytes)
        for name, energy_wh in names.items():
            await node.declare(
                PrivateTrade(
                    party_id="vale.bob",
                    commitment_id=name,
                    purse="vale.purse",
                    partner="hills",
                    term=1,
                    energy_wh=-energy_wh,
                    starts_at_s=0,
                    ends_at_s=HOUR_S,
                )
            )
        assert [await node.has_sale(each, "hills.purse") for each in names] == [True, False]
        asked = {"buyer": "hills", "term": 1, "commitment_ids": list(names)}
        signature = hills.sign(sales_statement(CHAIN_ID, seller="vale", **asked))
        confirmed = await node.confirm(SalesQuestion(signature=signature, **asked))
    assert [names[each] for each in confirmed] == [900]
    assert owed == [STEP_WH]


@pytest.mark.long
async def test_nodes_that_are_killed_at_any_time_agree_on_each_trade_once(two):
    draw, before_wh, names = random.Random(1), two.debt_wh(), []
    two.stop()
    nodes = {name: NodeProcess(made) for name, made in two.nodes.items()}
    try:
        for _ in range(KILLED):
            for node in nodes.values():
                node.wait()
            names.append(await two.trade(500))
            time.sleep(draw.uniform(0, 2))  # nodes ask each other once a second
            for node in nodes.values():
                node.kill()
                node.start()
        for name in names:
            two.wait_until_billed(name)
    finally:
        for node in nodes.values():
            node.kill()
        two.start()
    assert 0 <= two.debt_wh() - before_wh <= KILLED * 500 + STEP_WH
