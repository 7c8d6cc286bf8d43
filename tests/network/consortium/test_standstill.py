"""A network whose last block is hours old."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from chaincode.accounts.records import Transfer
from network.client import CommitUnknown, NotSubmitted, Refused
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.governance import administrator, gateway_client
from network.consortium.spec import parse_spec
from network.transactions import sign
from tests.network.waiting import TIMEOUT_S, wait_for

TWO = """
organisations: [a, b]
parameters: {heartbeat_s: 1}
accounts: [{party_id: a.admin, free_nano: 5}, {party_id: a.ben}]
"""
PAYMENT = "accounts:transfer", Transfer(payee="a.ben", amount_nano=1)


@pytest.mark.long
def test_the_first_transaction_after_a_long_stop_waits_for_the_next_blocks(engine_program, tmp_path):
    stopped_ns = time.time_ns() - 5 * 3_600 * 10**9
    network = create_network(with_free_ports(parse_spec(TWO)), tmp_path / "network", now_ns=stopped_ns)
    (first, second), admin = network.nodes(), administrator(network, "a")
    try:
        processes.start([first])
        with (
            ThreadPoolExecutor(max_workers=1) as pool,
            gateway_client(network, [first], identity=admin, patience_s=1) as hasty,
            gateway_client(network, [first], identity=admin, patience_s=TIMEOUT_S) as patient,
        ):
            wait_for(lambda: patient.describe().block_time_s, "the node has read its genesis")
            far_s = int(time.time()) + 5_000
            far = sign(
                admin,
                chain_id="wattloom",
                function=PAYMENT[0],
                arguments=b"",
                valid_until_s=far_s,
                introduce=True,
            )
            with pytest.raises(Refused, match="VALIDITY_TOO_FAR"):
                patient.send(far.raw)

            def is_told_why():
                try:
                    hasty.submit(*PAYMENT)
                except NotSubmitted as error:
                    return "LEDGER_BEHIND: this node's last block is 18" in str(error)
                except CommitUnknown:  # a loaded machine has not answered within the second
                    return False

            wait_for(is_told_why, "a client without patience is told that nothing was taken")
            paid = pool.submit(patient.submit, *PAYMENT, valid_for_s=300)
            processes.start([second])
            assert paid.result(TIMEOUT_S).block_time_s > stopped_ns // 10**9 + 3_600
    finally:
        processes.stop(network.nodes())
