"""The parameters of the templates from which a new market's `market.toml` is written."""

import json
from collections.abc import Sequence
from dataclasses import dataclass
from string import Template
from typing import Final, NamedTuple

from market.agents.market_kind import MarketKind

GATEWAY_CA: Final = "tls-ca.pem"
GATE_CLOSURE_MINUTES: Final = 5
COMMENT_COLUMN: Final = 30

KIND_COMMENTS: Final = {
    "sharing": 'or "peer-to-peer": no rebate, and what homes do not trade costs the tariff',
    "peer-to-peer": 'what homes do not trade costs the tariff; or "sharing"',
}

OWN_LEDGER: Final = """\
[ledger]
address = "$address"    # where pages and commands reach the ledger, which runs inside the service"""

NETWORK_LEDGER: Final = f"""\
[ledger]                      # of a network: the next gateway serves when one fails
gateways = $gateways
gateway_ca = "{GATEWAY_CA}\""""


SERVERS: Final = """\
[servers]                     # where homes, meters and other utilities reach the servers inside the service
$host # this machine's name; without it they listen only on loopback
identity_port = $identity_port
backbone_port = $backbone_port
hold_node_port = $hold_node_port"""


class ServerParameters(NamedTuple):
    """The host and the ports of the servers inside a market's service."""

    host: str | None = None
    identity_port: int = 7470
    backbone_port: int = 7480
    hold_node_port: int = 7490


class NetworkParameters(NamedTuple):
    """The settings of a market that uses a network instead of its own ledger."""

    gateways: Sequence[str]
    gate_closure_minutes: int


@dataclass(slots=True)
class SettingsTemplate:
    """The text of a `market.toml` with placeholders.

    A placeholder at the start of a line stands for the setting's name and its value. `$ledger` stands for the
    whole table, which is `own_ledger` unless the market is on a network.
    """

    template: str
    own_ledger: str = OWN_LEDGER

    def substitute(
        self,
        *,
        organisation: str,
        chain_id: str,
        time_zone: str,
        tariff: str,
        address: str,
        slot_minutes: int = 15,
        network: NetworkParameters | None = None,
        language: str | None = None,
        kind: MarketKind = "sharing",
        coordination: str = "second-order",
        bills: str = "08:00",
        invoices_on: int = 5,
        market: str | None = None,
        co2_g_per_kwh: int | None = None,
        private_trades: bool = False,
        servers: ServerParameters | None = None,
    ) -> str:
        """Return the file's text. A parameter has no effect if the template lacks its setting."""
        if network is None:
            ledger = Template(self.own_ledger).substitute(address=address)
            gate_closure_minutes = GATE_CLOSURE_MINUTES
        else:
            ledger = Template(NETWORK_LEDGER).substitute(gateways=_toml(list(network.gateways)))
            gate_closure_minutes = network.gate_closure_minutes
        servers = servers or ServerParameters()
        host = _optional("public_host", servers.host, example="market.example.org")
        language_line = f"{_setting('language', language)} # of invoices, unless a member has another\n"
        return Template(self.template).substitute(
            organisation=organisation,
            chain_id=chain_id,
            time_zone=time_zone,
            tariff=tariff,
            slot_minutes=slot_minutes,
            language=language_line if language else "",
            ledger=ledger,
            bills=_setting("bills", bills),
            invoices_on=_setting("invoices_on", invoices_on),
            kind=_setting("kind", kind),
            kind_comment=KIND_COMMENTS[kind],
            coordination=_setting("coordination", coordination),
            gate_closure_minutes=gate_closure_minutes,
            private_trades=_setting("private_trades", private_trades),
            servers=Template(SERVERS).substitute(servers._asdict(), host=host),
            market=_optional("market", market, example="north"),
            co2_g_per_kwh=_optional("co2_g_per_kwh", co2_g_per_kwh, example=200),
        )


def _setting(name: str, value: object) -> str:
    """Return `name = value`, padded so that the comments after the settings line up."""
    return f"{name} = {_toml(value)}".ljust(COMMENT_COLUMN - 1)


def _optional(name: str, value: object, *, example: object) -> str:
    """Return a setting, or an example that is commented out if the value is None."""
    return _setting(f"# {name}", example) if value is None else _setting(name, value)


def _toml(value: object) -> str:
    return json.dumps(value, ensure_ascii=False)  # TOML writes strings, numbers and lists as JSON does
