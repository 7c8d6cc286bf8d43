"""A member's statement by the official split: each metering point's shared energy and price in each slot.

The ledger has its hash. Utility, member and auditor compute the bill from it alike.
"""

from collections.abc import Iterator
from hashlib import sha256
from typing import Annotated, Final, NamedTuple

import numpy as np
from msgspec import Meta

from chaincode.api import Int64Array, Record
from chaincode.api.records import PartyId, TimeS, encode
from chaincode.metering.official_split import MILLI
from chaincode.metering.split_records import SplitAmount
from market.local_time import Ints
from market.meter_files.splits.points import STEP_S, PointDirection

MILLI_WH_PER_KWH: Final = 10**6


class PricedEnergy(NamedTuple):
    """A metering point's shared energy at one price, and its amount; negative if the member is paid."""

    nano_per_wh: int
    milli_wh: int
    amount_nano: int


class PointStatement(Record, frozen=True, kw_only=True):
    """A metering point's shared energy per quarter hour, with a single price or one for each slot."""

    point: Annotated[str, Meta(max_length=64)]
    direction: PointDirection
    slot_start_s: TimeS
    shared_milli_wh: Int64Array
    nano_per_wh: Int64Array

    def __post_init__(self) -> None:
        if len(self.nano_per_wh) not in (1, len(self.shared_milli_wh)):
            raise ValueError("nano_per_wh has one price, or one for each slot")

    @property
    def slots(self) -> range:
        """When each slot begins."""
        return range(self.slot_start_s, self.slot_start_s + STEP_S * len(self.shared_milli_wh), STEP_S)

    @property
    def sign(self) -> int:
        """1 if the member pays for its energy, -1 if it is paid."""
        return 1 if self.direction is PointDirection.CONSUMPTION else -1

    def arrays(self) -> tuple[Ints, Ints]:
        """Return the energy and the price of each slot, (T,) each."""
        energy = np.array(self.shared_milli_wh.values, dtype=np.int64)
        return energy, np.broadcast_to(np.array(self.nano_per_wh.values, dtype=np.int64), energy.shape)

    def by_price(self) -> Iterator[PricedEnergy]:
        """Yield the energy at each price, in the order of first use; parts of a nano are cut off."""
        energy, prices = self.arrays()
        for price in dict.fromkeys(self.nano_per_wh):
            milli_wh = sum(energy[prices == price].tolist())
            yield PricedEnergy(price, milli_wh, self.sign * (milli_wh * price // MILLI))


class SplitStatement(Record, frozen=True, kw_only=True):
    """The data behind a member's monthly bill; `salt` keeps it from being guessed from its hash."""

    party_id: PartyId
    slot_start_s: TimeS
    salt: str
    points: tuple[PointStatement, ...]

    def bill(self) -> SplitAmount:
        """Compute the statement's bill, with separate totals for received and given energy."""
        priced = [(point.sign, each) for point in self.points for each in point.by_price()]
        return SplitAmount(
            party_id=self.party_id,
            digest=sha256(encode(self)).hexdigest(),
            received_milli_wh=sum(each.milli_wh for sign, each in priced if sign > 0),
            given_milli_wh=sum(each.milli_wh for sign, each in priced if sign < 0),
            amount_nano=sum(each.amount_nano for _, each in priced),
        )
