"""An archive node keeps its histories through a rollback, and rebuilds them from CometBFT's blocks."""

import os
import subprocess
import sys
import time
from pathlib import Path

from identity.certificates import Authority
from network.client import Client
from network.consortium import processes
from network.consortium.addresses import address_of
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.gateways import gateway_roots
from network.consortium.spec import parse_spec
from network.state.key_history import complete_prefixes
from network.state.store import HISTORY, Store
from tests.chaincode.plugins import ledger_queries
from tests.chaincode.plugins.ledger_queries import Asset, Handover
from tests.network.packages import install
from tests.network.waiting import TIMEOUT_S


def wattloom(*arguments):
    """Run a command in a process of its own, which finds the installed plug-in."""
    command = [sys.executable, "-m", "wattloom", *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_a_history_survives_a_rollback_and_the_loss_of_its_index(engine_program, tmp_path, monkeypatch):
    install(tmp_path / "site", "assets", board=Path(ledger_queries.__file__).read_text() + "board = assets\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"), prepend=os.pathsep)
    spec = with_free_ports(parse_spec("organisations: [north]"))
    network = create_network(spec, tmp_path / "valley", plugins={"assets": 1})
    [node] = network.nodes()
    authority = Authority.load(network.organisation_path("north"))
    auditor = authority.issue_client("audrey", role="auditor", not_before_s=int(time.time()) - 60)

    def run_and_read(*calls):
        try:
            processes.start([node], ready_s=TIMEOUT_S)
            addresses = [address_of(node).gateway]
            trust = gateway_roots(network)
            with Client(addresses, ca_certificate=trust, identity=auditor, patience_s=TIMEOUT_S) as client:
                for function, argument in calls:
                    client.submit(function, argument)
                return client.history("assets", "asset/pv", Asset).items
        finally:
            processes.stop([node])

    panel = Asset(asset_id="pv", color="blue", size=5, owner="Tom", appraised_value=100)
    first = run_and_read(("assets:create", panel), ("assets:transfer", Handover(what="pv", new_owner="Max")))
    assert [each.value.owner for each in first] == ["Max", "Tom"]

    wattloom("network", "rollback", network.path, node.name)
    with Store(node.state_path) as store, store.batch() as batch:
        assert complete_prefixes(batch) == {("assets", "asset")}
        batch.clear(HISTORY)
    newest, *rebuilt = run_and_read(("assets:transfer", Handover(what="pv", new_owner="Ida")))
    assert newest.value.owner == "Ida"
    assert rebuilt == first
    wattloom("ledger", "verify", network.path)
