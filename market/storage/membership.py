"""An organisation's membership of a network: its gateways, and the CA that certifies its members."""

import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from chaincode.api.versions import MARKET_CAS_LIMITED
from chaincode.governance.messages import Validators
from chaincode.registry.errors import PartyBound
from identity.certificates import BACKDATE_S, Authority
from identity.credentials import load_roots
from market.storage.settings import SettingsError
from market.storage.settings_template import GATE_CLOSURE_MINUTES, NetworkParameters, ServerParameters
from network.client import Client, ClientError, Refused
from network.consortium.gateways import ASK_S, gateway_addresses, gateway_roots
from network.consortium.layout import NetworkFolder, Ports

CLEARING_TAKES_S = 4
"""Time allowed to clear an order book between its gate closure and its slot, s; a later clearing is void."""


@dataclass(frozen=True, slots=True)
class Membership:
    """The data that an organisation's market needs to join a network.

    Attributes
    ----------
    gateways : host:port of each, the organisation's own first
    gateway_ca : PEM of the root of their TLS certificates
    pace : speed of a test ledger's clock, as a multiple of real time; else 1
    rules_version : the ledger's rules, as far as they are known
    servers : the host of the organisation's first node, and its spare ports, if its folder is at hand
    """

    authority: Authority
    chain_id: str
    gateways: Sequence[str]
    gateway_ca: bytes
    pace: int = 1
    rules_version: int = 1
    servers: ServerParameters | None = None

    def market_authority(self) -> Authority:
        """Return the CA that a new market stores: an issuing CA, if the rules and `authority` allow one."""
        if self.rules_version >= MARKET_CAS_LIMITED and self.authority.allows_intermediate:
            return self.authority.issue_market_authority()
        return self.authority

    def has_market(self) -> bool:
        """Tell whether a market of this organisation has already acted on the ledger.

        The ledger then refuses any other certificate of its utility. False if no gateway answers.
        """
        since_s = int(time.time()) - BACKDATE_S
        utility = self.authority.issue_client("utility", role="utility", not_before_s=since_s, days=1)
        try:
            with Client(
                self.gateways, ca_certificate=self.gateway_ca, identity=utility, patience_s=ASK_S
            ) as client:
                client.evaluate("governance:read_validators", None, Validators)
        except ClientError as error:
            return isinstance(error, Refused) and error.code == PartyBound.code
        return False

    def parameters(self) -> NetworkParameters:
        """Return the parameters that put a new `market.toml` on this network."""
        clearing_minutes = CLEARING_TAKES_S * self.pace // 60
        return NetworkParameters(self.gateways, min(60, max(GATE_CLOSURE_MINUTES, clearing_minutes)))


def membership(network: Path, organisation: str) -> Membership:
    """Return an organisation's membership of a network whose folder is on this machine.

    Raises
    ------
    FolderError : there is no network
    SettingsError : the folder has no authority of this organisation
    """
    folder = NetworkFolder.open(network)
    if not folder.organisation_path(organisation).is_dir():
        known = ", ".join(sorted(path.name for path in folder.organisations_path.iterdir()))
        raise SettingsError(f"--organisation {organisation}: {network} has the authorities of {known}")
    clock = folder.market_clock()
    rules_version = folder.genesis().params.app_version
    gateways = gateway_addresses(folder, organisation)
    roots = gateway_roots(folder)
    if rules_version < MARKET_CAS_LIMITED:  # the members may have voted for later rules since
        with suppress(ClientError), Client(gateways, ca_certificate=roots, patience_s=ASK_S) as client:
            rules_version = client.describe().rules_version
    return Membership(
        authority=Authority.load(folder.organisation_path(organisation)),
        chain_id=folder.genesis().chain_id,
        gateways=gateways,
        gateway_ca=roots,
        pace=1 if clock is None else clock.speed,
        rules_version=rules_version,
        servers=_beside_first_node(folder, organisation),
    )


def _beside_first_node(folder: NetworkFolder, organisation: str) -> ServerParameters | None:
    """Return the last three of a node's ten ports, so that several markets can share one machine."""
    for node in (each.settings() for each in folder.nodes()):
        if node.organisation == organisation and node.ports == Ports.from_base(first := node.ports.gateway):
            return ServerParameters(node.host, first + 7, first + 8, first + 9)
    return None


def remote_membership(authority: Path, gateways: Sequence[str], gateway_ca: Path) -> Membership:
    """Return an organisation's membership of a network that runs on other machines.

    Parameters
    ----------
    authority : folder with the organisation's `ca.key` and `ca.pem`
    gateway_ca : PEM of the root of the gateways' TLS certificates

    Raises
    ------
    KeyFileError : a file cannot be used
    NotAnswered : no gateway answers
    """
    own = Authority.load(authority)
    roots = load_roots(gateway_ca)
    with Client(gateways, ca_certificate=roots) as client:
        found = client.describe()
    pace = 1 if found.market_clock is None else found.market_clock.speed
    return Membership(own, found.chain_id, gateways, roots, pace, found.rules_version)
