"""Moves a solo ledger as `network from-solo` does, but to another solo ledger, which is cheaper to run."""

import shutil
from contextlib import contextmanager

from chaincode.genesis import GenesisState
from identity.credentials import load_roots
from identity.tls import TlsIdentity
from market.endpoint import Endpoint
from market.storage.folder import SETTINGS, Town
from network.consortium.from_solo import read_solo
from network.gateway.server import GatewayThread
from network.solo.moved import write_note
from network.solo.sequencer import SoloEngine
from network.solo.start import write_ledger


@contextmanager
def successor_of(folder, path, clock):
    """Run a new ledger that continues from a stopped one's state, and yield its endpoint."""
    solo = read_solo(folder)
    successor = write_ledger(
        path,
        GenesisState(organisations=[], carried=solo.entries),
        chain_id=solo.genesis.chain_id,
        now_ns=clock.ns(),
        write_tls=lambda tls_path: shutil.copytree(folder.tls_path, tls_path),
    )
    write_note(folder, successor.genesis().hash, height=solo.height)
    with (
        SoloEngine(successor, clock=clock.ns) as engine,
        GatewayThread(engine, tls=TlsIdentity.load(successor.tls_path)) as gateway,
    ):
        yield Endpoint([gateway.address], load_roots(successor.tls_path / "tls-ca.pem"), clock=clock.seconds)


def with_gateways(town, endpoint):
    """Name a ledger's gateway in a market's settings, and open the market again."""
    file = town.path / SETTINGS
    gateways = f'[ledger]\ngateways = ["{endpoint.addresses[0]}"]\n'
    file.write_text(file.read_text().replace("[ledger]\n", gateways))
    (town.path / "tls-ca.pem").write_bytes(endpoint.ca_certificate)
    return Town(town.path)
