"""What a meter and its market tell each other about receipts. The two may run different releases."""

from enum import StrEnum
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from chaincode.api.records import EnergyWh, HexDigest, TimeS
from chaincode.existence.records import EpochNumber, Spend

REPORTS_EVERY_S: Final = 15
"""Interval at which a meter calls its market, s."""

REQUESTS_AT_ONCE: Final = 16
REPORTED_EPOCHS: Final = 2
"""A meter has keys for the running epoch and the next one."""


class ReceiptRequest(msgspec.Struct, frozen=True, kw_only=True):
    """A market's request to sign for the energy that a home has drawn under a private purchase.

    Fields
    ------
    subject : the ID of the buyer's commitment to pay
    most_wh : the agreed energy; the meter signs for less if it has measured less
    """

    epoch: EpochNumber
    subject: HexDigest
    most_wh: EnergyWh
    starts_at_s: TimeS
    ends_at_s: TimeS

    def __post_init__(self) -> None:
        if self.ends_at_s <= self.starts_at_s:
            raise ValueError("ends_at_s must be after starts_at_s")


class MeterReport(msgspec.Struct, frozen=True, kw_only=True):
    """A meter's keys, and its answers to the last requests.

    Fields
    ------
    keys_left : the unused keys of each epoch for which the meter has a tree; 0 until that is published
    declines : whether the meter's settings forbid receipts for the market
    """

    keys_left: Annotated[dict[int, int], Meta(max_length=16)] = {}
    receipts: list[Spend] = []
    declines: bool = False


class ReceiptState(StrEnum):
    """Whether a meter can sign the receipts of private purchases for the market, or why not."""

    READY = "ready"
    UNHEARD = "unheard"
    """It has never asked for requests: it has not started, or its program is too old."""
    STOPPED = "stopped"
    DECLINES = "declines"
    AWAITS_KEYS = "awaits-keys"
    AWAITS_WITNESSES = "awaits-witnesses"


class Readiness(msgspec.Struct, frozen=True):
    """Whether a meter can sign receipts; `keys_from_s` is when it will probably have the keys it awaits."""

    state: ReceiptState = ReceiptState.UNHEARD
    keys_from_s: int | None = None
