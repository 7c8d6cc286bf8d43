"""Sessions in circles with faulty agents: how many end with a price, and how many honest agents they count.

The real contract and participants run on an in-memory ledger, a new one for each session. One agent sends
noise, and each other one drops out with a chance of 5 %. Each fault begins in a round from 1 to 10, by lot.
"""

import asyncio
import json
import random
import time
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import Annotated, Any, cast

import typer
from msgspec.structs import replace

from benchmarks.large_session import generated
from chaincode.api import Int64Array, Record
from chaincode.api.context import Event
from chaincode.api.records import INT64_MAX, INT64_MIN
from chaincode.metering.records import Period, PeriodRef
from chaincode.testing import caller
from chaincode.transactive.circle_records import MAX_CIRCLE_AGENTS, Fate
from chaincode.transactive.masked_records import MIN_AGENTS, SubmitMasked
from market.homes.community_solver import compile_solvers
from market.homes.home import Home
from market.homes.many_homes import ManyHomes
from market.transactive.participant import DayPlan, Participant
from market.transactive.sessions import circle_seats
from market.transactive.waiting import ENDED, read_masked
from network.client import AsyncClient
from tests.chaincode.street_ledger import HOST, Kept, MemoryClient, Street, example_tariff
from wattloom import DAY_S

SLOTS = range(1_700_006_400, 1_700_006_400 + DAY_S, 3_600)
DROP_OUT_CHANCE, LAST_FAULTY_ROUND = 0.05, 10


class DroppedOut(Exception):
    """An agent ends in mid-session."""


@dataclass(frozen=True, slots=True)
class FaultyClient(MemoryClient):
    """A client that from some round on sends random numbers, or ends its agent; 0 is never."""

    grown: asyncio.Event
    noisy_from: int = 0
    silent_from: int = 0

    async def submit(self, function: str, argument: Record) -> None:
        """Run a transaction, unless a fault comes between."""
        if isinstance(argument, SubmitMasked) and 0 < self.silent_from <= argument.round:
            raise DroppedOut
        if isinstance(argument, SubmitMasked) and 0 < self.noisy_from <= argument.round:
            chance = random.Random(argument.round)  # noqa: S311 - no secret
            *noise, _ = (chance.randint(INT64_MIN, INT64_MAX) for _ in argument.numbers)
            argument = replace(
                argument, numbers=Int64Array([*noise, argument.numbers[-1]])
            )  # its count is right
        before = len(self.ledger.events)
        await MemoryClient.submit(self, function, argument)
        if len(self.ledger.events) > before:
            self.grown.set()
            self.grown.clear()

    async def events(self, height: int, **_: str) -> AsyncIterator[Event]:
        """Yield events from a height on; waiting costs no CPU."""
        while True:
            for event in self.ledger.events[height - 1 :]:
                height += 1
                yield event
            if height > len(self.ledger.events):
                await self.grown.wait()


async def hold(
    street: Street,
    session_id: str,
    groups: Mapping[str, ManyHomes],
    *,
    noisy_from: Mapping[str, int],
    silent_from: Mapping[str, int],
) -> dict[str, DayPlan]:
    """Let participants take part; a deadline passes once all have answered that still run."""
    grown = asyncio.Event()
    runs = {}
    for party_id, group in groups.items():
        who = HOST if party_id == HOST.party_id else caller(party_id, "home")
        client = FaultyClient(
            street, who, grown, noisy_from.get(who.party_id, 0), silent_from.get(who.party_id, 0)
        )
        participant = Participant(cast("AsyncClient", client), who.party_id, Kept())
        runs[who.party_id] = asyncio.ensure_future(participant.run(session_id, group))
    reader = cast("AsyncClient", MemoryClient(street, HOST))
    while (progress := (await read_masked(reader, session_id)).progress).phase not in ENDED:
        fates = {Fate.COUNTED} if progress.iteration else {Fate.COUNTED, Fate.ABSENT}
        awaited = [each.party_id for each in await circle_seats(reader, session_id) if each.fate in fates]
        if progress.present >= sum(each in runs and not runs[each].done() for each in awaited):
            street.advance_to(progress.deadline_s + 1)
            grown.set()
            grown.clear()
        for _ in range(3):
            await asyncio.sleep(0)
    await asyncio.wait(runs.values())
    return {each: run.result() for each, run in runs.items() if not isinstance(run.exception(), DroppedOut)}


async def _session(homes: Sequence[Home], groups: Sequence[ManyHomes], seed: int) -> dict[str, Any]:
    chance = random.Random(seed)  # noqa: S311 - no secret
    tariff = homes[0].tariff
    street = Street(
        [home.home_id for home in homes], agents=len(homes), time_s=SLOTS.start - DAY_S // 2 + seed
    )
    highest = tariff.energy_prices(len(SLOTS)) - tariff.neighbour_charges(len(SLOTS))
    middle = (highest + tariff.feed_in_prices(len(SLOTS))) / 2
    session_id = street.open_day(SLOTS, tariff, middle, keeps_peak=True, in_circles=True)
    noisy = chance.choice(street.parties)
    honest = [each for each in street.parties if each != noisy]
    silent = {
        each: chance.randint(1, LAST_FAULTY_ROUND) for each in honest if chance.random() < DROP_OUT_CHANCE
    }
    agents = dict(zip(street.parties, groups, strict=True))
    await hold(
        street,
        session_id,
        agents,
        noisy_from={noisy: chance.randint(1, LAST_FAULTY_ROUND)},
        silent_from=silent,
    )
    reader = cast("AsyncClient", MemoryClient(street, HOST))
    fates = {each.party_id: each.fate for each in await circle_seats(reader, session_id)}
    period = await reader.evaluate(
        "metering:read_period", PeriodRef(organisation="town", slot_start_s=SLOTS.start), Period
    )
    progress = (await read_masked(reader, session_id)).progress
    steady = [each for each in honest if each not in silent]
    return {
        "has_price": bool(period.plan_nano_per_wh),
        "converged": progress.converged,
        "iterations": progress.iteration,
        "of_steady": _counted(steady, fates),
        "of_honest": _counted(honest, fates),
        "blamed": sum(fates[each] is Fate.SILENT for each in steady),
    }


def _counted(parties: Collection[str], fates: Mapping[str, Fate]) -> float:
    return sum(fates[each] is Fate.COUNTED for each in parties) / len(parties)


def run(sessions: int = 100, agents: int = 100) -> list[dict[str, Any]]:
    """Hold the sessions. A good one ends with a price, and counts two thirds of the honest agents."""
    compile_solvers()
    with TemporaryDirectory(prefix="wattloom-") as scratch:
        homes = generated(agents, example_tariff(SLOTS.step), SLOTS, Path(scratch))
    groups = [ManyHomes([home]) for home in homes]
    began_s = time.process_time()
    found = [asyncio.run(_session(homes, groups, seed)) for seed in range(sessions)]
    priced = [each for each in found if each["has_price"]]
    return [
        {
            "sessions": sessions,
            "agents": agents,
            "with_a_price": len(priced),
            "good": sum(3 * each["of_steady"] >= 2 for each in priced),
            "good_if_drop_outs_count_as_honest": sum(3 * each["of_honest"] >= 2 for each in priced),
            "median_counted_percent": round(100 * median(each["of_steady"] for each in found)),
            "least_counted_percent": round(100 * min(each["of_steady"] for each in found)),
            "converged": sum(each["converged"] for each in found),
            "median_iterations": median(each["iterations"] for each in found),
            "honest_named_silent": sum(each["blamed"] for each in found),
            "cpu_s": round(time.process_time() - began_s),
        }
    ]


def main(
    sessions: Annotated[int, typer.Option(min=1, max=10_000, help="Number of sessions.")] = 100,
    agents: Annotated[int, typer.Option(min=MIN_AGENTS, max=MAX_CIRCLE_AGENTS, help="Agents in each.")] = 100,
) -> None:
    """Print the measurements as JSON."""
    typer.echo(json.dumps(run(sessions, agents), indent=1))


if __name__ == "__main__":
    typer.run(main)
