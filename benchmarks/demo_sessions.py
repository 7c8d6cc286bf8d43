"""How many of the daily ADMM sessions of the demo's homes converge.

    python -m benchmarks.demo_sessions

The homes of `make serve` live through the days in memory. Each noon they plan the next day through the real
contract, on an in-memory ledger, and start from the prices of the day before.
"""

import asyncio
import tempfile
from datetime import date
from pathlib import Path
from statistics import median
from typing import Final

from chaincode.api.versions import NEWEST_RULES, STALLED_PRICES_STEP_FURTHER
from chaincode.transactive.masked_records import MaskedView
from chaincode.transactive.messages import SessionId
from market.agents.simulated import SimulatedDevices
from market.commands.market import example
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.households.devices import DeviceState
from market.households.household import Household
from market.simulation.replay.in_memory import SharingInMemory
from market.simulation.replay.town import Replayed
from market.units import Array, from_pico
from tests.chaincode.street_ledger import HOST, Street
from wattloom import DAY_S
from wattloom.terminal import show_table

DAYS: Final = 30


class DemoStreet(SharingInMemory):
    """The demo's homes with their weather, which keep the problems of each day's session."""

    def __init__(self, replayed: Replayed) -> None:
        super().__init__(replayed)
        self.sessions: dict[date, list[Home]] = {}

    def _devices_of(self, home: Household) -> SimulatedDevices:
        return self.replayed.houses.devices(home, DeviceState(), self.replayed.start_s)

    def problems(self, day: date, at_s: int) -> list[Home]:
        """Return what homes tell the session of a day, and keep it."""
        self.sessions[day] = super().problems(day, at_s)
        return self.sessions[day]


def demo_problems(path: Path) -> list[tuple[range, list[Home]]]:
    """Return the slots and the homes' problems of each session, from the one that the tour shows on."""
    past = example.Past(DAYS - example.WATCHED_DAYS, is_short=True)
    made = example.open_example(path, homes=10, past_days=past.days, is_short=True, settings=past.settings())
    example.prepare_for_visit([made], past, ["http://localhost"])
    street = DemoStreet(made)
    for _ in street.billed_days():
        pass
    return [
        (street.settings.slots_of(day), homes) for day, homes in street.sessions.items() if day > made.first
    ]


async def hold_session(
    slots: range, homes: list[Home], start_per_kwh: Array, rules_version: int
) -> MaskedView:
    """Hold a session under the peak rule. One participant answers for all homes, with the same sums."""
    names = [home.home_id for home in homes]
    ledger = Street(names, agents=0, time_s=slots.start - DAY_S // 2, rules_version=rules_version)
    session_id = ledger.open_day(slots, homes[0].tariff, start_per_kwh, keeps_peak=True)
    await ledger.participant(HOST).run(session_id, ManyHomes(homes))
    return ledger.evaluate(HOST, "transactive:read_masked", SessionId(session_id=session_id), MaskedView)


def count_iterations(days: list[tuple[range, list[Home]]], rules_version: int) -> list[int]:
    """Return the iterations of each session that has converged."""
    iterations = []
    prices_per_kwh = None
    for slots, homes in days:
        tariff = homes[0].tariff
        lowest = tariff.feed_in_prices(len(slots))
        highest = tariff.energy_prices(len(slots)) - tariff.neighbour_charges(len(slots))
        start = (lowest + highest) / 2 if prices_per_kwh is None else prices_per_kwh.clip(lowest, highest)
        view = asyncio.run(hold_session(slots, homes, start, rules_version))
        prices_per_kwh = from_pico(view.mu_pico_per_kwh)
        if view.progress.converged:
            iterations.append(view.progress.iteration)
    return iterations


def main() -> None:
    """Print how many sessions converge, with the longer steps of stalled prices and without them."""
    with tempfile.TemporaryDirectory(prefix="wattloom-bench-") as scratch:
        days = demo_problems(Path(scratch, "town"))
    rows = []
    for rules_version in (STALLED_PRICES_STEP_FURTHER - 1, NEWEST_RULES):
        iterations = count_iterations(days, rules_version)
        figures = (rules_version, len(days), len(iterations), median(iterations), max(iterations))
        rows.append([f"{figure:g}" for figure in figures])
    show_table(["rules", "sessions", "converged", "their median iterations", "their most"], rows)


if __name__ == "__main__":
    main()
