"""A local network of four validators whose contract time follows the replayed days."""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from datetime import datetime
from pathlib import Path
from typing import Final

from chaincode.api.context import MarketClock
from chaincode.governance.clock import MoveClock
from market.storage.clock import NOTICE_SKIP_S, LedgerClock
from market.storage.folder import SIMULATED
from network.client import AsyncClient, ClientError
from network.consortium import processes
from network.consortium.checks import with_free_ports
from network.consortium.create import create_network
from network.consortium.layout import NetworkFolder
from network.consortium.spec import ClockSpec, NetworkSpec, Parameters
from wattloom.logs import log

MEMBERS: Final = ["town", "east", "south", "west"]
"""The town that is replayed, and others that only run a validator."""

SLOT_TAKES_S: Final = 12
"""Time to plan and order in a slot: block after block, while four validators share a machine."""

HOMES_IN_A_SECOND: Final = 25
"""A slot takes one second longer for every this many homes."""


LONG_JUMP_S: Final = 4 * 3_600
"""How far a hurrying clock jumps beyond the time that a market waits for, s."""


def fitting_speed(slot_s: int, homes: int) -> int:
    """Return the highest multiple of real time at which a network keeps up."""
    return max(1, slot_s // (SLOT_TAKES_S + homes // HOMES_IN_A_SECOND))


def network_of(town: Path) -> Path:
    """Return the folder of a replayed town's network: beside the town's."""
    return town.with_name(f"{town.name}-network")


def make_network(
    path: Path,
    *,
    start: datetime,
    speed: int,
    members: Sequence[str] = MEMBERS,
    heartbeat_s: int = 1,
) -> NetworkFolder:
    """Make a network whose contracts' time begins now at `start`."""
    spec = NetworkSpec(
        chain_id=SIMULATED,
        organisations=list(members),
        parameters=Parameters(heartbeat_s=heartbeat_s),
        market_clock=ClockSpec(start=start, speed=speed),
    )
    return create_network(with_free_ports(spec), path)


@contextmanager
def running_network(
    path: Path, tell: Callable[[str], None], *, ready_s: float = processes.READY_S
) -> Iterator[None]:
    """Run the nodes of a town's network, if it has one, and stop them at the end."""
    if not path.exists():
        yield
        return
    nodes = NetworkFolder.open(path).nodes()
    try:
        processes.start(nodes, ready_s=ready_s, tell=tell)
        yield
    finally:
        processes.stop(nodes)


class JumpingClock(LedgerClock):
    """A test network's clock, shared by its markets: it jumps whenever all of them wait, until `run_at`.

    Between jumps it runs in real time, so a slow machine misses no deadline. Before `hurries_until_s`,
    it jumps over several slots at once, and the markets catch up as they would after a pause.

    Parameters
    ----------
    clock : the ledger's, which has begun at the start of a slot
    admin : the client of a member's administrator, who moves the ledger's clock
    slot_s : jumps go to the end of a slot, because each costs a block; the ledger stops for its timers itself
    """

    def __init__(self, clock: MarketClock, admin: AsyncClient, *, slot_s: int) -> None:
        super().__init__(clock)
        self._admin = admin
        self._slot_s = slot_s
        self._slot_start_s = clock.start_s
        self._jumps = True
        self._markets = 0
        self._wanted_s = list[int]()
        self._moved = asyncio.Condition()
        self.hurries_until_s = self._skips_to_s = 0

    @asynccontextmanager
    async def working(self) -> AsyncIterator[None]:
        """Keep the clock from jumping while the context lasts, except during its `wait_until`."""
        self._markets += 1
        try:
            await asyncio.sleep(0)  # markets that begin together are all counted before one waits
            yield
        finally:
            self._markets -= 1
            async with self._moved:
                self._moved.notify_all()

    async def wait_until(self, time_s: int) -> None:
        """Return once it is `time_s`; jump to the earliest time that a market waits for."""
        if time_s <= self.seconds():
            return
        self._wanted_s.append(time_s)
        try:
            await (self._jump_until if self._jumps else self._run_until)(time_s)
        finally:
            self._wanted_s.remove(time_s)

    def skip_to(self, time_s: int) -> None:
        """After `run_at`, jump again up to `time_s`; between the jumps, the clock keeps its speed."""
        self._skips_to_s = time_s

    async def _jump_until(self, time_s: int) -> None:
        async with self._moved:
            self._moved.notify_all()  # if this is the last to wait, another may now go on
            while self.seconds() < time_s:
                if self._is_next(time_s):
                    await self._jump(max(time_s, min(time_s + LONG_JUMP_S, self.hurries_until_s)))
                else:
                    await self._moved.wait()
            self._moved.notify_all()

    async def _run_until(self, time_s: int) -> None:
        while self.seconds() < time_s:
            async with self._moved:
                if self.seconds() < time_s <= self._skips_to_s and self._is_next(time_s):
                    try:
                        await self._jump(time_s)
                    except ClientError as error:  # the visitor may have stopped validators
                        log.warning("the clock's jump is tried again", reason=str(error))
            await asyncio.sleep(NOTICE_SKIP_S)

    def _is_next(self, time_s: int) -> bool:
        """Tell whether all markets wait, and none of them for an earlier time."""
        return len(self._wanted_s) >= self._markets and time_s <= min(self._wanted_s)

    async def _jump(self, to_s: int) -> None:
        await self._move(to_s + (self._slot_start_s - to_s) % self._slot_s, speed=self.pace)

    async def run_at(self, speed: int) -> None:
        """Stop jumping, and run at a multiple of real time. Call this only while no market is waiting."""
        await self._move(0, speed=speed)
        self._jumps, self.pace = False, speed

    def seconds(self) -> float:
        """Return Unix seconds, never earlier than the last jump, because a block's time may be ahead."""
        return max(super().seconds(), self.rule.start_s)

    async def _move(self, to_s: int, *, speed: int) -> None:
        request = MoveClock(to_s=to_s, speed=speed)
        while True:
            moved = (await self._admin.submit("governance:move_clock", request, MarketClock)).result
            if moved.start_s >= to_s:
                self.rule = moved
                return
