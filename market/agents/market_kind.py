"""The two kinds of market. The kind belongs to a day, because a changed setting applies only to new days."""

from typing import Literal

from chaincode.metering.records import Period, is_peer_to_peer

MarketKind = Literal["sharing", "peer-to-peer"]


def kind_of(period: Period) -> MarketKind:
    """Return the kind of market on the day of a period."""
    return "peer-to-peer" if is_peer_to_peer(period) else "sharing"
