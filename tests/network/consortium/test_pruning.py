"""A real node that prunes: what its engine keeps, and what compaction frees."""

import pytest

from benchmarks import pruning
from benchmarks.members import ORGANISATION, issue_members, to_next
from identity.certificates import Authority
from identity.tls import TlsAuthority
from network.client import Client
from network.cometbft.rpc import RpcClient
from network.consortium import processes
from tests.releases.shell import ask, attempt


def test_a_node_without_blocks_has_nothing_to_compact(made):
    refused = attempt(f"network compact {made.path} a-1")
    assert refused.exit_code == 2
    assert "holds no blocks" in refused.output


@pytest.mark.long
@pytest.mark.usefixtures("engine_program")
def test_a_node_prunes_and_goes_on_after_its_stores_are_compacted(tmp_path):
    network = pruning.create(tmp_path / "network", kept_blocks=10, evidence_s=1)
    [node] = network.nodes()
    [member] = issue_members(Authority.load(network.organisation_path(ORGANISATION)), 1)
    ca_pem, command = (
        TlsAuthority.load(network.tls_path).ca_pem,
        f"network compact {network.path} {node.name}",
    )

    def pay_until(holds):
        processes.start([node])
        with Client([node.settings().gateway_address], ca_certificate=ca_pem, identity=member) as client:
            while not holds(height := client.submit("accounts:transfer", to_next(0)).height):
                assert height < 2_000

    def has_pruned(_):
        with RpcClient(node.settings().rpc_url) as rpc:
            return int(rpc.call("status")["sync_info"]["earliest_block_height"]) >= 100

    try:
        pay_until(has_pruned)
        assert "stop it first" in attempt(command).output
        processes.stop([node])
        sizes = ask(command)
        assert sizes["bytes_after"] < sizes["bytes_before"]
        pay_until(has_pruned)
    finally:
        processes.stop([node])
