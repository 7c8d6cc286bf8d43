"""Who earns what by services to the grid: `python -m benchmarks.grid_services HOMES.csv --days 30`.

The market's own service replays measured homes twice: without services, and with an event each evening, by
turns demand response and reserve. All homes opt in. The papers' reward terms are valued on the same days.
"""

import asyncio
import json
import tempfile
from collections.abc import Sequence
from concurrent.futures import ProcessPoolExecutor
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from typing import Annotated, Final

import numpy as np
import typer

from benchmarks.outcome import require_no_failed_timers
from chaincode.services.delivery import asked_wh, calls_of
from chaincode.services.messages import Announce, CallReserve, OpenProgramme
from chaincode.services.records import EventRef, GridEvent, Promise, Service, Terms
from market.agents.agent import Agent
from market.grid.operator import list_events, list_promises
from market.homes.checks import FloatArray
from market.households.household import Household
from market.households.readings import Source
from market.service.market import Market
from market.simulation.replay.grid import GridScript, HomeOptIn, ScriptStep
from market.simulation.replay.result import TownResult
from market.simulation.replay.run import replay
from market.simulation.replay.town import BATTERY, EXAMPLE_TARIFF, Replayed, open_town
from market.storage.clock import ReplayClock
from market.storage.folder import SETTINGS, Town
from market.storage.ledger import running_ledger
from market.units import NANO, WH_PER_KWH
from wattloom import DAY_S

HOUR_S: Final = 3_600
PRICE_PER_KWH, READY_PER_KW_H = 0.5, 0.05
OPT_IN_W: Final = 2_500
FIRST_EVENT: Final = 4
"""Baselines need three billed days."""

Served = list[tuple[GridEvent, list[Promise]]]


class WithoutNotice(GridScript):
    """Does each step after agents have planned, so that they learn of a call only as it begins."""

    def attach(self, market: Market, *, done_s: int) -> None:
        """Let a market do the steps at their times."""
        super().attach(market, done_s=done_s)
        act, end_slot, market.before_planning = market.before_planning, market.hosting.end_slot, None

        async def then_act(homes: Sequence[Household], start_s: int) -> list[Agent]:
            agents = await end_slot(homes, start_s)
            if act is not None:
                await act(start_s + market.settings.slot_s)
            return agents

        market.hosting.end_slot = then_act  # type: ignore[method-assign]


def script_of(replayed: Replayed, homes: Sequence[str]) -> GridScript:
    """Return demand response from 18 to 20 h, and reserve from 17 to 21 h that is called for an hour."""
    settings = replayed.town.settings
    price = round(PRICE_PER_KWH * NANO / WH_PER_KWH)
    response = Terms(service=Service.DEMAND_RESPONSE, price_nano_per_wh=price, penalty_nano_per_wh=price)
    ready = round(READY_PER_KW_H * NANO / WH_PER_KWH)
    reserve = Terms(
        service=Service.RESERVE, price_nano_per_wh=price, ready_nano_per_wh=ready, penalty_nano_per_wh=price
    )
    steps, opens_s = [], replayed.start_s + HOUR_S
    for terms in (response, reserve):
        steps.append(ScriptStep(opens_s, OpenProgramme(programme_id=terms.service.value, terms=terms)))
        steps += [ScriptStep(opens_s, HomeOptIn(home, terms.service.value, OPT_IN_W)) for home in homes]
    for number in range(FIRST_EVENT, replayed.days):
        midnight = settings.slots_of(replayed.first + timedelta(days=number)).start
        name, hour, hours = ("reserve", 17, 4) if number % 2 else ("demand-response", 18, 2)
        start_s = midnight + hour * HOUR_S
        steps.append(
            ScriptStep(midnight, Announce(programme_id=name, start_s=start_s, duration_s=hours * HOUR_S))
        )
        if number % 2:
            ref = EventRef(organisation=settings.organisation, programme_id=name, start_s=start_s)
            called_s = start_s + number // 2 % hours * HOUR_S
            steps.append(ScriptStep(called_s - settings.slot_s, CallReserve(event=ref, start_s=called_s)))
    return WithoutNotice(10_000 * NANO, steps)


@dataclass
class Lived:
    """A replay; `net_kwh` and `stored_kwh` are (N, slots) from `first_s` on."""

    result: TownResult
    served: Served
    first_s: int
    net_kwh: FloatArray
    stored_kwh: FloatArray

    def slots(self, event: GridEvent, *, called: bool) -> list[int]:
        """Return the places of an event's slots, or of those of its calls."""
        spans = [(each.start_s, each.end_s) for each in (calls_of(event) if called else [event])]
        return [
            (at_s - self.first_s) // event.slot_s for span in spans for at_s in range(*span, event.slot_s)
        ]


async def live(replayed: Replayed, *, with_services: bool) -> Lived:
    """Replay a town, and read what its events have paid."""
    town = replayed.town
    records = replayed.town.records()
    homes = [each.home for each in records.households()]
    script = script_of(replayed, homes) if with_services else None
    result = await replay(replayed, speed=0, on_duty=lambda *_: None, grid=script)
    require_no_failed_timers(town.ledger())
    if script is not None and script.refused:
        raise SystemExit(f"the ledger has refused {script.refused}")
    async with (
        running_ledger(town, ReplayClock(replayed.end_s)) as endpoint,
        endpoint.client(town.member("auditor")) as client,
    ):
        listed = list_events(client, town.settings.organisation)
        served = [(each, await list_promises(client, each.ref)) async for each in listed]
    first_s, end_s = (
        town.settings.slots_of(replayed.first + timedelta(each)).start for each in (0, replayed.days)
    )
    days = [each for _, each in sorted(records.readings(first_s, end_s, source=Source.LIVE).items())]
    records.close()
    net_kwh, stored_kwh = (
        np.array([[wh for day in days for wh in getattr(day[home], row)] for home in homes]) / WH_PER_KWH
        for row in ("net_wh", "stored_wh")
    )
    return Lived(result, served, first_s, net_kwh, stored_kwh)


def of_service(service: Service, lived: Lived, without: Lived) -> dict[str, object]:
    """Return what was promised, delivered and paid, and what the paper's term pays for the same days."""
    served = [(event, promises) for event, promises in lived.served if event.terms.service is service]
    parts = [(event, each) for event, promises in served for each in promises if each.power_w]
    shares = [sum(each.delivered_wh) / sum(asked_wh(event, each.power_w)) for event, each in parts]
    asked, delivered = (
        sum(getattr(event, name) for event, _ in served) for name in ("asked_wh", "delivered_wh")
    )
    called = [place for event, _ in served for place in lived.slots(event, called=True)]
    found: dict[str, object] = {
        "events": len(served),
        "promises": len(parts),
        "promises_kept": sum(
            100 * each >= event.terms.kept_percent for (event, _), each in zip(parts, shares, strict=True)
        ),
        "promised_kwh": round(asked / WH_PER_KWH, 1),
        "delivered_percent": round(100 * delivered / max(asked, 1), 1),
        "all_meters_less_than_without_kwh": round((without.net_kwh - lived.net_kwh)[:, called].sum(), 1),
        "netted_percent": round(100 * sum(event.relief_wh for event, _ in served) / max(delivered, 1), 1),
        "paid": round(sum(event.paid_nano for event, _ in served) / NANO, 2),
    }
    if service is Service.DEMAND_RESPONSE:  # Yang and Wang (2021): r <= g, so all import can be claimed
        imports = [np.maximum(each.net_kwh[:, called], 0.0) for each in (lived, without)]
        return found | {
            "paper_as_printed_for_doing_nothing": round(PRICE_PER_KWH * imports[1].sum(), 2),
            "paper_with_a_baseline": round(PRICE_PER_KWH * np.maximum(imports[1] - imports[0], 0.0).sum(), 2),
        }
    # Yang et al. (2021) pay for a stated reserve, here cut to what the battery has left; nobody calls it.
    slot_h = served[0][0].slot_s / HOUR_S
    ready = np.array([place for event, _ in served for place in lived.slots(event, called=False)])
    stored_kwh, before_kwh = without.stored_kwh[:, ready], without.stored_kwh[:, ready - 1]
    free_kwh = BATTERY.power_kw * slot_h - BATTERY.efficiency * np.maximum(before_kwh - stored_kwh, 0.0)
    held_kwh = np.clip(BATTERY.efficiency * stored_kwh, 0.0, free_kwh)
    return found | {"paper_bounded_for_doing_nothing": round(READY_PER_KW_H * held_kwh.sum(), 2)}


def of_homes(lived: Lived, without: Lived) -> list[dict[str, object]]:
    """Return what each home was paid, and its gain after what it pays more for energy and wear."""
    found: list[dict[str, object]] = []
    for row, home in enumerate(lived.result.homes):
        own = [
            each for _, promises in lived.served for each in promises if each.party_id.endswith(f".{home}")
        ]
        paid = sum(each.paid_nano for each in own) / NANO
        with_it, without_it = (float((each.result.paid + each.result.wear)[row]) for each in (lived, without))
        found.append(
            {
                "home": home,
                "has_battery": bool(lived.stored_kwh[row].any()),
                "promises": sum(each.power_w > 0 for each in own),
                "paid": round(paid, 2),
                "penalties": round(sum(each.penalty_nano for each in own) / NANO, 2),
                "gain": round(paid - with_it + without_it, 2),
            }
        )
    return found


def of_peaks(lived: Lived, without: Lived) -> dict[str, object]:
    """Return the community's highest draw with services and without, over the days that have an event."""
    slot_s = lived.served[0][0].slot_s
    days = [
        np.arange(DAY_S // slot_s) + (each.period_start_s - lived.first_s) // slot_s
        for each, _ in lived.served
    ]
    peaks_kw = (
        np.array([each.net_kwh.sum(axis=0)[days].max(axis=1) for each in (lived, without)]) * HOUR_S / slot_s
    )
    rises_kw = peaks_kw[0] - peaks_kw[1]
    return {
        "peak_kw_with_and_without": peaks_kw.max(axis=1).round(1).tolist(),
        "mean_daily_peak_kw_with_and_without": peaks_kw.mean(axis=1).round(2).tolist(),
        "days_5_percent_higher_and_lower": [
            int((each > 0.05 * peaks_kw[1]).sum()) for each in (rises_kw, -rises_kw)
        ],
        "largest_rise_of_a_day_kw": round(rises_kw.max(), 1),
    }


def replay_of(data: Path, days: int, homes: int, tariff: str, resale: bool, with_services: bool) -> Lived:
    """Create a town in a temporary folder, and replay it with or without grid services."""
    with tempfile.TemporaryDirectory(prefix="wattloom-") as scratch:
        path = Path(scratch) / "town"
        replayed = open_town(path, data, days=days, tariff=tariff, most_homes=homes, live_balance=True)
        if resale:
            text = (path / SETTINGS).read_text(encoding="utf-8")
            (path / SETTINGS).write_text(
                text.replace("battery_resale = false", "battery_resale = true"), "utf-8"
            )
        return asyncio.run(live(replace(replayed, town=Town(path)), with_services=with_services))


def main(
    data: Annotated[Path, typer.Argument(help="Meter file; its first 8 days are the agents' history.")],
    days: Annotated[int, typer.Option(min=FIRST_EVENT + 2, help="Number of days to trade.")] = 30,
    homes: Annotated[int, typer.Option(min=3, help="Maximum number of homes.")] = 10,
    tariff: Annotated[str, typer.Option(help="Tariff file or published tariff.")] = str(EXAMPLE_TARIFF),
    resale: Annotated[bool, typer.Option(help="Let batteries export energy that they have bought.")] = False,
) -> None:
    """Print a line of JSON for each service and each home."""
    run = partial(replay_of, data, days, homes, tariff, resale)
    with ProcessPoolExecutor(2, mp_context=get_context("spawn")) as pool:
        lived = list(pool.map(run, (True, False)))
    for service in Service:
        print(json.dumps({"of": service.value} | of_service(service, *lived)))
    for figures in of_homes(*lived):
        print(json.dumps(figures))
    print(json.dumps(of_peaks(*lived)))


if __name__ == "__main__":
    typer.run(main)
