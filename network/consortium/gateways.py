"""Finds a network's gateway addresses and TLS roots, and asks the gateways about a validator's votes."""

from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from identity.credentials import load_pem, to_pem
from network.chain.validators import Commit
from network.client import Client, ClientError
from network.consortium.addresses import other_nodes
from network.consortium.governance import administrator
from network.consortium.layout import NetworkFolder

ASK_S = 5.0
"""The timeout for getting an answer from one gateway, s."""


class Witness(NamedTuple):
    """A gateway's newest height, and the newest height at which it has the validator's vote, if any."""

    height: int
    voted_at: int | None


def gateway_addresses(network: NetworkFolder, organisation: str) -> list[str]:
    """Return host:port of each gateway: those in this folder first, then the organisation's other ones."""
    here = sorted((node.settings() for node in network.nodes()), key=lambda n: n.organisation != organisation)
    others = sorted(other_nodes(network), key=lambda node: node.organisation != organisation)
    return [*(f"{node.host}:{node.ports.gateway}" for node in here), *(node.gateway for node in others)]


def root_certificates(network: NetworkFolder) -> tuple[bytes, ...]:
    """Return the gateways' TLS roots as DER: each member's, or the one that `init` created."""
    has_many = network.has_other_members
    return load_pem(network.gateway_roots_path if has_many else network.tls_path / "tls-ca.pem")


def gateway_roots(network: NetworkFolder) -> bytes:
    """Return the gateways' TLS roots as PEM."""
    return to_pem(root_certificates(network))


def ask_for_votes(
    network: NetworkFolder, organisation: str, validator: bytes, *, after_height: int, commits: int
) -> dict[str, Witness | ClientError]:
    """Ask each gateway, as the organisation's administrator, for a validator's votes in its last commits."""
    identity = administrator(network, organisation)
    roots = gateway_roots(network)
    chain_id = network.genesis().chain_id

    def ask(address: str) -> Witness | ClientError:
        with Client(
            [address], ca_certificate=roots, identity=identity, chain_id=chain_id, patience_s=ASK_S
        ) as client:
            try:
                newest = client.describe().height
                first = max(after_height, newest - commits) + 1
                blocks = client.blocks(first, to_height=newest) if first <= newest else ()
                voted = [block.height for block in blocks if validator in _voters(block.commit)]
            except ClientError as error:
                return error
        return Witness(newest, max(voted, default=None))

    addresses = gateway_addresses(network, organisation)
    with ThreadPoolExecutor(max_workers=16) as pool:
        return dict(zip(addresses, pool.map(ask, addresses), strict=True))


def _voters(commit: bytes) -> set[bytes]:
    return {each.validator_address for each in Commit.decode(commit).signatures}
