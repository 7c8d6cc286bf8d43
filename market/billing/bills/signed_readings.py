"""Readings signed by meters. Their hashes go on the ledger, and each bill carries the same hash."""

from collections.abc import Sequence

from chaincode.api import Record
from chaincode.api.records import HexDigest
from chaincode.metering.records import CommitReadings, Vouched, WithdrawReadings
from market.endpoint import LedgerClient

BATCH = 200
"""Hashes in one transaction."""


class SignedReading(Record, frozen=True, kw_only=True):
    """The output of `wattloom meter reading`; `signature` is hexadecimal."""

    lfdi: str
    slot_start_s: int
    slot_s: int
    net_wh: list[int]
    salt: str
    digest: HexDigest
    signature: str


async def commit(client: LedgerClient, slot_start_s: int, vouched: Sequence[Vouched]) -> None:
    """Put hashes of one period's readings on the ledger; as a metering agent.

    Raises
    ------
    Refused : see `metering:commit_readings`
    """
    for first in range(0, len(vouched), BATCH):
        request = CommitReadings(slot_start_s=slot_start_s, readings=list(vouched[first : first + BATCH]))
        await client.submit("metering:commit_readings", request, Record)


async def withdraw(client: LedgerClient, slot_start_s: int, homes: Sequence[str]) -> None:
    """Withdraw homes' reading hashes for one period; needs a metering agent and rules version 2.

    Raises
    ------
    Refused : see `metering:withdraw_readings`
    """
    for first in range(0, len(homes), BATCH):
        request = WithdrawReadings(slot_start_s=slot_start_s, homes=list(homes[first : first + BATCH]))
        await client.submit("metering:withdraw_readings", request, Record)
