"""Payers and hold nodes are killed; no purse is lost, and no number is held twice."""

import random
import signal
import subprocess
import sys

import pytest

from chaincode.api.records import encode
from market.commands.purse import SETTINGS_FILE
from market.holds import holds_pb2 as wire
from market.holds.connection_settings import LedgerAccess, write_access
from tests.market.holds.support import twin
from tests.market.holds.town import (
    CHAIN,
    ORGANISATIONS,
    NodeProcess,
    deal,
    fill,
    member,
    running_nodes,
    running_town,
    soon,
    wait_for_series,
)
from tests.market.holds.victim import PAYEE


@pytest.fixture
def town(tmp_path):
    with running_town(tmp_path) as town:
        yield town


async def new_purse(town):
    async with town.home("ann") as ann:
        await fill(ann)
        return ann.wallet.purses()[-1].name


def pay_until_killed(wallet, purse, payments):
    """Let a process pay, kill it once it has told of so many payments, and return the numbers."""
    command = [sys.executable, "-m", "tests.market.holds.victim", str(wallet), purse]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        told = [process.stdout.readline() for _ in range(payments)]
        process.kill()
        told += process.stdout.readlines()
        assert process.wait() == -signal.SIGKILL
    return [int(line) for line in told if line.endswith("\n")]


async def kill_payers(town, rounds):
    purse, wallet = await new_purse(town), town.path / "ann-wallet"
    member("north.ann", "home").save(town.path / "ann")
    access = LedgerAccess(chain_id=CHAIN, gateways=[town.address], gateway_ca="../ca.pem", member="../ann")
    write_access(wallet / SETTINGS_FILE, access)
    told = [number for payments in rounds for number in pay_until_killed(wallet, purse, payments)]
    async with town.home("ann") as ann:
        last = (await ann.pay(deal(PAYEE), expires_at_s=soon(), purse=purse)).held.commitment.number
        held = [promise.held for promise in ann.wallet.promises(purse)]
        assert not (await ann.look(purse)).view.purse.frozen
    assert [each.commitment.number for each in held] == list(range(1, last + 1))
    assert all(len(each.votes) >= 3 for each in held)
    assert told == sorted(set(told))
    assert len(told) < last <= len(told) + len(rounds) + 1


@pytest.mark.long
async def test_a_payer_that_is_killed_goes_on_with_its_purse(town):
    with running_nodes(town):
        await kill_payers(town, rounds=[1, 4])


async def test_a_payer_that_is_killed_often_goes_on_with_its_purse(town):
    draw = random.Random(1)
    with running_nodes(town):
        await kill_payers(town, rounds=[draw.randint(1, 4) for _ in range(25)])


async def kill_nodes(town, payments, draw):
    """Kill a node after each payment, and let it refuse another commitment of the same number."""
    nodes = {name: NodeProcess(town.nodes[name]) for name in ORGANISATIONS}
    try:
        for node in nodes.values():
            node.wait()
        wait_for_series(town)
        async with town.home("ann") as ann:
            await fill(ann, payments)
            for _ in range(payments):
                payment = await ann.pay(deal(PAYEE, energy_wh=1), expires_at_s=soon())
                place = draw.choice([vote.node for vote in payment.held.votes])
                killed = nodes[ORGANISATIONS[place]]
                killed.kill()
                killed.start()
                killed.wait()
                other = wire.HoldRequest(held=encode(twin(ann, payment.held)))
                connection = (await ann.nodes())._nodes[place]
                await connection.close()
                assert (await connection.call("Hold", other)).WhichOneof("outcome") == "conflict"
    finally:
        for node in nodes.values():
            node.kill()


@pytest.mark.long
async def test_a_node_that_is_killed_remembers_what_it_has_signed(town):
    await kill_nodes(town, 1, random.Random(1))


async def test_nodes_that_are_killed_often_hold_on(town):
    await kill_nodes(town, 20, random.Random(2))
