"""How an organisation's clients reach a network: the gateways' addresses, and the roots of their TLS."""

from identity.credentials import load_roots
from network.consortium.errors import FolderError
from network.consortium.layout import NetworkFolder
from network.consortium.spec import load_spec
from wattloom.yaml_form import FieldError


def gateway_addresses(network: NetworkFolder, organisation: str) -> list[str]:
    """Return host:port of each gateway, the organisation's own first; raise `FolderError`.

    A founder's folder has its own nodes alone, and knows the others from `network.yaml`.
    """
    here = sorted((node.settings() for node in network.nodes()), key=lambda n: n.organisation != organisation)
    found = {node.name: f"{node.host}:{node.ports.gateway}" for node in here}
    if network.founding_path.exists():
        try:
            planned = load_spec(network.spec_path).nodes()
        except FieldError as error:
            raise FolderError(error.in_file(network.spec_path)) from error
        for node in sorted(planned, key=lambda node: node.organisation != organisation):
            found.setdefault(node.name, f"{node.host}:{node.ports.gateway}")
    return list(found.values())


def gateway_roots(network: NetworkFolder) -> bytes:
    """Return the PEM that vouches for all gateways: each founder's root, or the one that `init` made."""
    is_founded = network.founding_path.exists()
    return load_roots(network.gateway_roots_path if is_founded else network.tls_path / "tls-ca.pem")
