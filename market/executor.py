"""The interface through which agents and sessions hand over their heavy work.

A task is a pure function: it reads no store and changes none of its arguments. It can therefore run in
another process, and run again after a failure. `market.service.computing` decides where tasks run.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Final, Literal, TypeVar, TypeVarTuple

Arguments = TypeVarTuple("Arguments")
Item = TypeVar("Item")
Result = TypeVar("Result")

TaskKind = Literal["plans", "promises", "session", "joint_plan", "estimate"]


class Executor:
    """Runs all work in the caller's thread. Subclasses run it elsewhere."""

    @property
    def width(self) -> int:
        """The number of tasks that keeps all workers busy."""
        return 1

    async def run(
        self, _kind: TaskKind, task: Callable[[*Arguments], Result], /, *arguments: *Arguments
    ) -> Result:
        """Return the result of a task. The task, its arguments and its result must be picklable."""
        await asyncio.sleep(0)
        return task(*arguments)

    async def between_ticks(self, work: Callable[[*Arguments], Result], /, *arguments: *Arguments) -> Result:
        """Run a short step that reads or changes agents, while no tick uses them."""
        return work(*arguments)

    async def for_each(self, items: Iterable[Item], work: Callable[[Item], Awaitable[None]]) -> None:
        """Await `work` for all items, `width` at a time. The first error cancels the rest, and is raised."""
        waiting = iter(items)

        async def work_through() -> None:
            for item in waiting:
                await work(item)

        if self.width == 1:
            await work_through()
            return
        lanes = [asyncio.create_task(work_through()) for _ in range(self.width)]
        try:
            await asyncio.gather(*lanes)
        finally:
            for lane in lanes:
                lane.cancel()


INLINE: Final = Executor()
