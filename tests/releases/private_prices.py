"""Make or read a ledger with private prices, in a process that has the plug-in `deliveries` installed.

The ledger's clock stays in 2024, because the plug-in erases its prices after 400 days.
"""

import json
import sys
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path

import msgspec
import pytest

from chaincode.api import Private
from identity.certificates import Authority
from identity.credentials import ClientIdentity
from identity.tls import TlsIdentity
from network.client import Client, Refused
from network.gateway import GatewayThread
from network.solo.folder import LedgerFolder
from network.solo.sequencer import SoloEngine
from network.solo.start import create_ledger
from tests.network.waiting import wait_for
from tests.releases.shell import ask, run
from wattloom import DAY_S
from wattloom.logs import configure

START_S = 1_720_000_000
READERS = ["north", "south"]
ROLES = {"north": "utility", "south": "utility", "west": "auditor"}
JUNE, MAY = ({"seller": "north", "name": name} for name in ("june", "may"))


@contextmanager
def members(start_s):
    """Serve the ledger from a time on, and give a client of each organisation."""
    configure()
    folder = LedgerFolder(Path("ledger"))
    tls = TlsIdentity.load(folder.tls_path)
    offset_s = start_s - time.time()

    def now_s():
        return time.time() + offset_s

    with ExitStack() as stack:
        engine = stack.enter_context(SoloEngine(folder, clock=lambda: int(now_s() * 1e9)))
        gateway = stack.enter_context(GatewayThread(engine, tls=tls))
        clients = []
        for name in ROLES:
            identity = ClientIdentity.load(Path(name))
            client = Client([gateway.address], ca_certificate=tls.ca_pem, identity=identity, clock=now_s)
            clients.append(stack.enter_context(client))
        yield clients


def make():
    from private_price import Offer, Price

    authorities = [Authority.create(name, organisation=name, not_before_s=START_S) for name in ROLES]
    for name, authority in zip(ROLES, authorities, strict=True):
        authority.issue_client("desk", role=ROLES[name], not_before_s=START_S).save(Path(name))
    create_ledger(
        Path("ledger"),
        chain_id="prices",
        organisations=authorities,
        plugins={"deliveries": 1},
        now_ns=START_S * 10**9,
    )
    with members(START_S + 60) as (north, south, _):
        for delivery, nano_per_wh in ((JUNE, 95_000), (JUNE, 91_000), (MAY, 80_000)):
            price = Private.of(Price(price_nano_per_wh=nano_per_wh), readers=READERS)
            north.submit("deliveries:offer", Offer(**delivery, buyer="south", energy_wh=5_000, price=price))
        newest = south.evaluate("deliveries:read", JUNE, dict)["offer"]["price"]
        south.submit("deliveries:accept", JUNE | {"price_hash": newest["hash"]})
        for client in (north, south):
            client.submit("deliveries:close", MAY)
        closed = south.evaluate("deliveries:read", MAY, dict)["offer"]["price"]
        wait_for(lambda: north.payload_state(closed["payload_id"]) == "erased", "the erasure")


def look():
    found = {"verify": ask("ledger verify ledger")}
    run("identity renew-tls ledger/tls --authority ledger/tls")
    with members(START_S + DAY_S) as (north, south, auditor):
        found["story"] = south.evaluate("deliveries:read_story", JUNE, dict)
        found["history"] = msgspec.to_builtins(auditor.history("deliveries", "delivery/north/june"))
        with pytest.raises(Refused) as refusal:
            north.evaluate("deliveries:read_price", MAY, dict)
        found["closed"] = refusal.value.code
    json.dump(found, sys.stdout)


if __name__ == "__main__":
    {"make": make, "look": look}[sys.argv[1]]()
