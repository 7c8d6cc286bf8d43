"""A change of members opens terms early, so several run at once, and their nodes may be gone for good."""

import time

import pytest
from msgspec.structs import replace

from chaincode.escrow import hold_nodes
from chaincode.escrow.records import Series, Term
from market.holds.errors import NodeRefused, NotHeld
from market.holds.payee import prove_payment
from tests.market.holds.town import UNIT, deal, fill, running_nodes, running_town, soon

PAYEE = "south." + "ab" * 32


def open_early(town):
    """Open a further term now, and wait until north signs its purses."""
    with town.client("north.clerk", "participant") as clerk, pytest.MonkeyPatch.context() as patch:
        patch.setattr(hold_nodes, "TERM_S", 3 * (town.term.ends_at_s - town.term.starts_at_s))
        opened = clerk.submit("escrow:open_term", None, Term)
        town.term = opened.result
        series = clerk.events(opened.height, contract="escrow", name="series_opened")
        next(each for each in series if each.read(Series).term == town.term.number)


async def test_a_purse_and_its_holds_outlast_two_early_terms(tmp_path):
    with running_town(tmp_path) as town, running_nodes(town):
        async with town.home("ann") as ann:
            await fill(ann)
            payment = await ann.pay(agreed := deal(PAYEE), expires_at_s=soon())
            with town.client("north.clerk", "participant") as clerk:
                roots = clerk.events(1, contract="escrow", name="holds_recorded")
                while "north" not in await prove_payment(ann, payment):
                    next(roots)
        open_early(town)
        open_early(town)
        async with town.home("ann") as ann:
            assert [each.number for each in await ann.directory.holding_terms(soon())] == [1, 2, 3]
            assert "north" in await prove_payment(ann, payment)
            await ann.withdraw(payment.held.commitment.purse, UNIT - agreed.price_nano)
        assert town.free_nano("north.ann") == 100 * UNIT - agreed.price_nano


async def test_a_purse_is_emptied_after_its_term_without_the_nodes_of_former_members(tmp_path, monkeypatch):
    with running_town(tmp_path) as town:
        with running_nodes(town):
            async with town.home("ann") as ann:
                await fill(ann)
        first = town.term
        monkeypatch.setattr(hold_nodes, "list_members", lambda _: ["north", "south"])
        with town.run_node("north"), town.run_node("south"):
            open_early(town)
            async with town.home("ann") as ann:
                [purse] = ann.wallet.purses()
                assert [each.number for each in await ann.directory.holding_terms(int(time.time()))] == [2]
                with pytest.raises(NodeRefused):
                    await ann.reclaim(purse.name)
                monkeypatch.setattr(
                    "chaincode.escrow.payments.load_term", lambda *_: replace(first, ends_at_s=0)
                )
                await ann.reclaim(purse.name)
        assert town.free_nano("north.ann") == 100 * UNIT


async def test_no_node_holds_money_for_a_purse_of_a_former_member(tmp_path, monkeypatch):
    with running_town(tmp_path) as town:
        with running_nodes(town):
            async with town.home("ann") as ann:
                await fill(ann)
        monkeypatch.setattr(hold_nodes, "list_members", lambda _: ["east", "south", "west"])
        with town.client("east.clerk", "participant") as clerk:
            clerk.submit("escrow:open_term", None)
        with town.run_node("east"), town.run_node("south"), town.run_node("west"):
            async with town.home("ann") as ann:
                [purse] = ann.wallet.purses()
                with pytest.raises(NotHeld, match="north"):
                    await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse.name)
