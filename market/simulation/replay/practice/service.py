"""The service of a practice town: idle until asked for a day, then it runs up to that day's morning."""

import asyncio
from collections.abc import Callable
from datetime import date
from typing import NoReturn

from identity import files
from market.service.hosting import SilentHouses
from market.service.mailing import keep_mailing_in_simulation
from market.simulation.replay.practice import meter_files
from market.simulation.replay.practice.customers import FIRST_DAY
from market.simulation.replay.practice.town import DAY, LOOK_S, OPENS, Practice, Wish
from market.simulation.replay.run import Simulation, simulating
from market.storage.agenda import Duty, Event
from wattloom.supervision import running


async def serve(practice: Practice, opened: Callable[[], None]) -> NoReturn:
    """Run the ledger and the service until cancelled; call `opened` when they first become idle."""
    town, is_open = practice.town, False
    start_s = practice.morning_s(OPENS) - town.settings.slot_s
    while True:
        async with (
            simulating(town, SilentHouses(), start_s=start_s) as simulation,
            running(keep_mailing_in_simulation(simulation.market)),
        ):
            wish = practice.wish() or Wish(practice.today(), is_stopped=False)
            while True:
                await _go_on(practice, simulation, wish)
                if practice.wish() == wish:
                    practice.wish_file.unlink()
                if not is_open:
                    is_open = True
                    opened()
                if (wish := await _next_wish(practice)).is_stopped:
                    break  # ledger and service end, and start again on that day


async def _go_on(practice: Practice, simulation: Simulation, wish: Wish) -> None:
    """Run up to the morning of a day; each midnight the grid operator sends the past day's readings."""
    market = simulation.market
    until_s = practice.morning_s(wish.day)
    last = market.records.last_entry()
    unsent = practice.today()
    if last is not None and last.at_s < practice.morning_s(unsent):  # a kill may have come before the file
        unsent -= DAY

    def send(today: date) -> None:
        nonlocal unsent
        while unsent < today:
            if unsent >= FIRST_DAY:
                readings = meter_files.daily_file(
                    market.settings.calendar, unsent, practice.customers
                ).encode()
                files.replace(market.town.inbox / f"grid-{unsent}.csv", readings, mode=files.PUBLIC)
            unsent += DAY

    def on_duty(event: Event, _: str) -> None:
        send(market.day(event.at_s))

    def matters(event: Event) -> bool:
        """Tell whether to run a duty; most slots are skipped, since these homes have no devices."""
        day = market.day(event.at_s)
        return event.duty is not Duty.SLOT or event.at_s in (
            market.slots_of(day).start,
            practice.morning_s(day),
        )

    if wish.is_stopped:
        await market.clock.wait_until(until_s)
    send(market.day(int(market.clock.seconds())))
    await simulation.run_until(until_s, on_duty, only=matters)


async def _next_wish(practice: Practice) -> Wish:
    while (wish := practice.wish()) is None:
        await asyncio.sleep(LOOK_S)
    return wish
