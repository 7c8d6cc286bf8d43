"""What homes leave behind when they pay out of purses: on the ledger, and with hold nodes."""

import time
from types import SimpleNamespace

import pytest

from chaincode.accounts.records import Party, Transfer
from chaincode.api.records import decode
from chaincode.escrow.purses import SIGN_S
from chaincode.escrow.records import OpenSeries, Order, Settle
from chaincode.escrow.statements import commitment_id, purpose_of
from market.holds.errors import NodeRefused
from market.holds.ordering import fill_purses, renew_purse
from market.holds.present_nodes import PresentNodes
from network import transactions
from network.chain.block import Block
from tests.chaincode.existence.world import spending
from tests.identity.existence import samples
from tests.market.holds.town import CHAIN, UNIT, deal, fill, member, running_nodes, running_town
from tests.market.studies.common_bytes import accuse

HOMES = ("ann", "cat")


@pytest.fixture(scope="module")
def town(tmp_path_factory):
    with running_town(tmp_path_factory.mktemp("town")) as town, running_nodes(town):
        with town.client("north.cat", "home") as cat, town.client("north.ann", "home") as ann:
            cat.submit("accounts:open", Party(party_id="north.cat"))
            ann.submit("accounts:transfer", Transfer(payee="north.cat", amount_nano=10 * UNIT))
        yield town


def receipt(payment, tree):
    """Return a receipt whose tree the ledger does not know: the payment is refused, and stays in a block."""
    subject = bytes.fromhex(commitment_id(CHAIN, payment.held.commitment))
    return spending(samples.receipt(subject=subject, seed=tree, contract="escrow"))


def read_ledger(town):
    """Return all transactions so far."""
    with town.client("north.auditor", "auditor") as auditor:
        height = auditor.describe().height
        blocks = [Block.decode(found.block) for found in auditor.blocks(1, to_height=height)]
    return [transactions.decode(tx) for block in blocks for tx in block.txs]


def records_of_homes(submitted):
    """Return for each home what it has submitted under its name, and the signatures under its orders."""
    raw = [
        (tx, tx.creator + tx.function.encode() + tx.arguments + b"".join(tx.certificates)) for tx in submitted
    ]
    records = {}
    for name in HOMES:
        handle = bytes.fromhex(member(f"north.{name}", "home").client_id)
        own = [(tx, record) for tx, record in raw if handle in record]
        orders = [
            purpose_of(decode(tx.arguments, Order)).encode()
            for tx, _ in own
            if tx.function == "escrow:order_purses"
        ]
        signed = [record for _, record in raw if any(order in record for order in orders)]
        assert len(orders) == len(signed) == 1
        records[name] = [record for _, record in own] + signed
    return records


async def test_no_bytes_on_the_ledger_link_a_payment_to_its_home(town):
    payers = {}
    async with town.home("bob", "south") as bob:
        for name in HOMES:
            async with town.home(name) as home:
                await fill(home, 2)
                for _ in range(2):
                    payee = bob.wallet.open_for_payments(town.term.number)
                    now_s = int(time.time())
                    payment = await home.pay(deal(payee, ends_at_s=now_s - 60), expires_at_s=now_s + 9_000)
                    payers[payment.held.commitment.purse] = name
                    with pytest.raises(NodeRefused, match="epoch"):
                        await home.settle(payment, receipt(payment, tree=len(payers)))
    assert len(payers) == 4, "each trade must have a purse of its own"
    submitted = read_ledger(town)
    settled = {
        decode(tx.arguments, Settle).held.commitment.purse: [tx.creator + tx.arguments]
        for tx in submitted
        if tx.function == "escrow:settle"
    }
    named = records_of_homes(submitted)
    assert accuse(named, settled) == dict.fromkeys(payers)
    for purse, name in payers.items():  # the control: the same observer, told whose purses they are
        named[name].append(purse.encode())
    assert accuse(named, settled) == payers


async def test_hold_nodes_do_not_hear_of_orders_under_a_homes_name(town, monkeypatch):
    monkeypatch.delattr(PresentNodes, "relay")
    async with town.home("ann") as ann:
        await fill(ann, 1)


async def test_what_a_home_does_with_a_purse_much_later_goes_through_hold_nodes_too(town, monkeypatch):
    """Each refusal is a hold node's: the home's clock is ahead, and the ledger's is not."""
    tenth = OpenSeries(amount_nano=UNIT // 10, blind_key=samples.witness_key().blind_key)
    with town.client("north.agent", "settlement-agent") as agent:
        agent.submit("escrow:open_series", tenth)  # the hold node has no key for it, so nobody signs
    async with town.home("ann") as ann:
        await fill(ann, 1)
        purse = ann.wallet.purses()[-1].name
        await renew_purse(ann, purse, UNIT // 10, 2)
        assert len(await fill_purses(ann)) == 1
        clock = SimpleNamespace(time=lambda: town.term.starts_at_s + SIGN_S + 3_600)
        monkeypatch.setattr(ann, "now_s", lambda: clock.time())
        with pytest.raises(NodeRefused) as early:
            await fill_purses(ann)
        assert early.value.code == "ORDER_CLOSED"
        clock.time = lambda: town.term.ends_at_s + 60
        with pytest.raises(NodeRefused) as early:
            await renew_purse(ann, purse, UNIT, 1)
        assert early.value.code == "TERM_OVER"
