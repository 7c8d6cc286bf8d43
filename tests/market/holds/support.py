"""Helpers that several test files share."""

from msgspec.structs import replace
from typer.testing import CliRunner

from chaincode.escrow.statements import commitment_statement
from chaincode.existence.records import Epoch
from market.commands import hold as node_commands
from market.commands import purse as commands
from tests.market.holds.town import CHAIN
from tests.market.smart_meter.town import wait_for, wait_until
from tests.network.community import CHAIN_ID
from wattloom.ports import free_address

UNIT, SMALL = 10**9, 10**8


def run(app, *words, code=0):
    result = CliRunner().invoke(app, [str(word) for word in words])
    assert result.exit_code == code, result.output
    return result.stdout


def ledger(town):
    return ["--chain-id", CHAIN_ID, "--gateway", town.address, "--gateway-ca", town.path / "ledger-ca.pem"]


def make_node(town):
    """Return a new node's folder and address."""
    address = free_address()
    town.community.member("bank", "settlement-agent").save(town.path / "bank")
    town.community.member("admin", "consortium-admin").save(town.path / "admin")
    node = town.path / "node"
    run(
        node_commands.app,
        *("init", node, *ledger(town), "--as", town.path / "bank"),
        *("--address", address, "--amount-nano", UNIT, "--amount-nano", SMALL),
    )
    return node, address


def make_wallet(town, name):
    town.community.member(name, "home").save(town.path / name)
    wallet = town.path / f"{name}-wallet"
    run(commands.app, "init", wallet, *ledger(town), "--as", town.path / name)
    return wallet


def vouched_meter(town, office):
    """Return a meter with keys that other meters have vouched for, and its epoch."""
    witnesses = [town.meter("w-1"), town.meter("w-2")]
    meter = town.meter("m-1")
    town.service_thread.drain()
    for folder in witnesses:
        town.witness(folder)
    opened = office.submit("existence:open_epoch", None, Epoch)
    town.ask(meter)
    wait_for(office, "signers_chosen", opened.height)
    town.collect(meter)
    for folder in witnesses:
        town.witness(folder)
    town.collect(meter)
    town.relay()
    town.collect(meter)
    wait_until(office, opened.result.starts_at_s, opened.height)
    return meter


def twin(ann, held):
    """Return another commitment of the same number, signed by the purse's key."""
    other = replace(held.commitment, amount_nano=held.commitment.amount_nano + 1)
    key = ann.wallet.signer(ann.wallet.purse(other.purse))
    return replace(held, commitment=other, signature=key.sign(commitment_statement(CHAIN, other)), votes=[])
