"""What a utility tells its homes for private trades, and what an agent at home asks its portal to sign.

As in `market.agents.pairing`, the two sides may run different releases.
"""

from typing import Final

import msgspec

from chaincode.escrow.records import Commitment, Deal
from market.holds.declarations import TradeSide
from market.negotiation.routing import Backbone

FACTS, PURSE_ORDER, COUNTERSIGN = "/agent/private", "/agent/purse-order", "/agent/countersign"

CENT_NANO_PER_WH: Final = 10_000
"""One cent per kWh."""


class TradingFacts(msgspec.Struct, frozen=True, kw_only=True):
    """The servers and purses of a utility; without `servers` its homes make no private trades on their pages.

    Fields
    ------
    servers, servers_ca : the backbone: host:port by name, and the PEM of its TLS root
    amounts_nano : of the purses that the utility signs
    market_id : the auction in which its homes trade
    """

    servers: dict[str, str] = {}
    servers_ca: str = ""
    amounts_nano: tuple[int, ...] = ()
    market_id: str = ""

    @property
    def backbone(self) -> Backbone:
        """The backbone: the servers that relay messages between trading homes."""
        return Backbone(self.servers, ca_certificate=self.servers_ca.encode())


class AskCountersignature(msgspec.Struct, frozen=True, kw_only=True):
    """An agent's request that its utility sign a trade's declaration for the home. It reveals the trade."""

    side: TradeSide
    commitment: Commitment
    deal: Deal
