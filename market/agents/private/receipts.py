"""The receipts of an agent at home, from a reference meter whose folder is on the same machine."""

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import TypeVar

from chaincode.api import NotFound
from chaincode.existence.records import Epoch, EpochRef, Spend
from market.smart_meter.errors import NoKeyLeft
from market.smart_meter.meter import Meter
from market.smart_meter.running import open_meter
from network.client import AsyncClient, Refused

T = TypeVar("T")


class MeterReceipts:
    """Gets receipts from a home's meter in the current epoch; `folder` is None if it is out of reach."""

    def __init__(self, folder: Path | None, client: AsyncClient, now_s: float) -> None:
        self._folder = folder
        self._client = client
        self._now_s = now_s

    async def can_sign(self) -> bool:
        """Tell whether the meter has a one-time key left."""
        return bool(await self._ask(lambda meter, epoch: meter.left(epoch)))

    async def sign(self, subject: str, most_wh: int, delivery: range) -> Spend | None:
        """Return the meter's receipt for the energy drawn during delivery; None without readings or keys."""
        name = bytes.fromhex(subject)
        try:
            return await self._ask(
                lambda meter, epoch: meter.receipt_up_to(
                    epoch=epoch, subject=name, most_wh=most_wh, received=delivery, contract="escrow"
                )
            )
        except NoKeyLeft:
            return None

    async def _ask(self, question: Callable[[Meter, int], T]) -> T | None:
        def ask(folder: Path, epoch: int) -> T:
            with open_meter(folder) as meter:
                return question(meter, epoch)

        if self._folder is None or (epoch := await self._epoch()) is None:
            return None
        return await asyncio.to_thread(ask, self._folder, epoch.number)

    async def _epoch(self) -> Epoch | None:
        try:
            epoch = await self._client.evaluate("existence:newest_epoch", None, Epoch)
            if epoch.number > 1 and self._now_s < epoch.starts_at_s:
                before = EpochRef(number=epoch.number - 1)
                epoch = await self._client.evaluate("existence:read_epoch", before, Epoch)
        except Refused as refusal:
            if refusal.code != NotFound.code:
                raise
            return None
        return epoch if epoch.starts_at_s <= self._now_s <= epoch.ends_at_s else None
