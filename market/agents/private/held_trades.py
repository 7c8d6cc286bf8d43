"""The private trades that a home's devices keep: those for which the buyer's money is held.

On a day with sharing, this applies only to homes whose families have set limits for automatic sales. The
other homes are steered as in earlier releases, so that an upgrade changes no bill.
"""

import asyncio
import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from market.agents.agent import Agent
from market.agents.market_kind import MarketKind
from market.agents.position import position_in
from market.agents.private.desk import PrivateTradeStore
from market.agents.private.trade import StoredTrade
from market.households.household import Household
from market.local_time import Ints
from wattloom.errors import WattloomError
from wattloom.logs import log

SAME_MTIME_NS: Final = 2 * 10**9
"""Two changes of a folder within this time may have the same time of change."""


class _Known(NamedTuple):
    changed_ns: int
    trades: list[StoredTrade]


class HeldTrades:
    """Reads held trades for plans. `folders` returns the homes' folders of private trades by home.

    A home without a folder costs nothing, and a folder is read again only after it has changed.
    """

    def __init__(self, folders: Callable[[], Mapping[str, Path]]) -> None:
        self._folders = folders
        self._known: dict[Path, _Known] = {}

    async def over(self, homes: Sequence[Household], starts: range, kind: MarketKind, /) -> Ints | None:
        """Return the energy that the homes buy (positive) or sell, (N, H) Wh; None if none has a folder."""
        folders = self._folders()
        paths = {row: folders[each.home] for row, each in enumerate(homes) if each.home in folders}
        if not paths:
            return None

        def read() -> Ints:
            energy_wh = np.zeros((len(homes), len(starts)), dtype=np.int64)
            for row, path in paths.items():
                if trades := self._kept(path, kind):
                    energy_wh[row] = [_net_wh(trades, at_s, at_s + starts.step) for at_s in starts]
            return energy_wh

        return await asyncio.to_thread(read)

    def _kept(self, path: Path, kind: MarketKind) -> list[StoredTrade]:
        try:
            desk = PrivateTradeStore(path)
            if not desk.is_used or not (kind == "peer-to-peer" or desk.sale_limits()):
                return []
            changed_ns = (path / "trades").stat().st_mtime_ns
            if path not in self._known or self._known[path].changed_ns != changed_ns:
                is_settled = time.time_ns() - changed_ns > SAME_MTIME_NS
                held = [each for each in desk.trades() if each.is_held]
                self._known[path] = _Known(changed_ns if is_settled else 0, held)
        except (WattloomError, OSError) as error:  # the home's trader reports it
            log.info("a home plans without its private trades", reason=str(error))
            return []
        return self._known[path].trades


async def plan_again(agent: Agent, desk: PrivateTradeStore, now_s: int) -> None:
    """Have an agent plan again at its next tick, because a trade that its devices keep has changed."""
    calendar = agent.ledger.calendar
    start_s = calendar.start_of(now_s)
    present = range(start_s, start_s + calendar.slot_s, calendar.slot_s)
    if desk.sale_limits() or await agent.ledger.book_levels(present, ask=False) is not None:
        agent.private_changes += 1


def _net_wh(trades: Sequence[StoredTrade], start_s: int, end_s: int) -> int:
    position = position_in(range(start_s, end_s), trades=trades)
    return position.buying_wh - position.selling_wh
