"""The ledger inside `market serve` outlasts a full disk."""

import asyncio
import resource
import subprocess
import sys

import pytest

from chaincode.accounts.records import Amount
from market.endpoint import Endpoint
from market.storage.heartbeat import read_heartbeat
from market.storage.ledger import endpoint_of
from network.client import ClientError
from tests.market.service.town import make_town
from tests.network.waiting import wait_for

pytestmark = [pytest.mark.long, pytest.mark.skipif(sys.platform != "linux", reason="needs prlimit")]


def mint(town, reference):
    """Tell whether the ledger takes a payment."""

    async def submit():
        ledger = Endpoint(read_heartbeat(town, "service").gateways, endpoint_of(town).ca_certificate)
        async with ledger.client(town.member("bank")) as bank, asyncio.timeout(5):
            await bank.submit(
                "accounts:mint", Amount(party_id="town.ann", amount_nano=1, reference=reference)
            )

    try:
        asyncio.run(submit())
    except (ClientError, TimeoutError):
        return False
    return True


def test_the_ledger_starts_again_by_itself_once_the_disk_has_room(tmp_path):
    town = make_town(tmp_path / "town")
    command = [sys.executable, "-m", "wattloom", "market", "serve", town.path]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as service:

        def logged(words):
            return next(line for line in service.stderr if words in line)

        try:
            logged("duties begin")
            wait_for(lambda: read_heartbeat(town, "service").gateways, "the heartbeat names the gateway")
            usual = resource.prlimit(service.pid, resource.RLIMIT_FSIZE, (1, resource.RLIM_INFINITY))
            assert not mint(town, "full")
            logged("the ledger stops")
            resource.prlimit(service.pid, resource.RLIMIT_FSIZE, usual)
            references = iter(range(1_000))
            wait_for(lambda: mint(town, f"free-{next(references)}"), "the ledger takes a payment")
        finally:
            service.terminate()
            service.communicate()
    assert service.returncode == 0
