"""What homes earn by promising and doing nothing: `python -m benchmarks.idle_promises HOMES.csv --days 360`.

Each measured home is alone in a programme with an event on one evening of each week, at 0.50 per kWh, the
same penalty, and 0.02 per kW and hour of reserve. The other homes are netted. Beside it stands the same
home when it shifts its load to the next one, and when a source lowers its draw by 3 kW in each call.
Baselines, deliveries, relief and amounts are the product's own.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from itertools import pairwise
from pathlib import Path
from statistics import mean
from typing import NamedTuple
from zoneinfo import ZoneInfo

import typer

from chaincode.api.versions import NEWEST_RULES
from chaincode.services import delivery
from chaincode.services.records import HOUR_S, Baselines, GridEvent, Promise, Service, Terms
from market.grid.baselines import OLDEST_DAYS, Baseline, make_baseline
from market.grid.delivery_proofs import make_proof
from market.local_time import day_start_s
from market.simulation.sample_homes.measurements import read_homes
from market.units import NANO, to_wh
from wattloom import DAY_S

ZONE = ZoneInfo("UTC")
"""Days of 24 hours, by the clock of the file."""


class Case(NamedTuple):
    """What a home promises, and does in each call: run a source, or shift its import to a partner."""

    name: str
    power_w: int
    source_w: int = 0
    has_partner: bool = False


CASES = (
    Case("idle", 500),
    Case("idle", 2_000),
    Case("partner", 500, has_partner=True),
    Case("3 kW source", 2_000, 3_000),
)


class Evening(NamedTuple):
    """An event, with each home's baseline and its meter on that day."""

    event: GridEvent
    baselines: Mapping[str, Baseline]
    metered_wh: Mapping[str, list[int]]


def events_of(days: Sequence[date], service: Service, slot_s: int, hour: int) -> Iterator[GridEvent]:
    """Yield an event of two hours on every seventh day, once there are five weeks of history."""
    ready = 20_000 if service is Service.RESERVE else 0
    terms = Terms(
        service=service, price_nano_per_wh=500_000, penalty_nano_per_wh=500_000, ready_nano_per_wh=ready
    )
    for day in days[OLDEST_DAYS::7]:
        midnight_s = day_start_s(day, ZONE)
        yield GridEvent(
            organisation="town",
            programme_id="evening",
            buyer="town.grid",
            terms=terms,
            start_s=midnight_s + hour * HOUR_S,
            end_s=midnight_s + (hour + 2) * HOUR_S,
            period_start_s=midnight_s,
            slot_s=slot_s,
            announced_s=0,
            baselines=Baselines(digest="0" * 64, fixed_s=0),
        )


def evenings_of(
    homes: Mapping[str, Mapping[date, list[int]]], events: Sequence[GridEvent]
) -> Iterator[Evening]:
    """Yield each event with the homes' baselines, and their meters on its day."""
    baselines: dict[str, Baseline] = {}
    for event in events:
        day = date(1970, 1, 1) + timedelta(days=event.start_s // DAY_S)
        past = [day - timedelta(days=n + 1) for n in range(OLDEST_DAYS)]
        before = baselines
        baselines = {}
        for home, days in homes.items():
            known = {each: days[each] for each in past}
            made = make_baseline(
                known, called=(), zone=ZONE, slot_s=event.slot_s, salt="00" * 16, before=before.get(home)
            )
            assert made is not None
            baselines[home] = made
        yield Evening(event, baselines, {home: days[day] for home, days in homes.items()})


def earnings(evenings: Sequence[Evening], home: str, partner: str, case: Case, rules: int) -> list[float]:
    """Return what a home has earned in all after each event; no penalty exceeds its earnings."""
    earned_nano, found = 0, []
    for event, baselines, metered_wh in evenings:
        own_wh = list(metered_wh[home])
        other_wh = list(metered_wh[partner])
        [slots] = delivery.slots_of(event)
        for place in range(slots.start, slots.stop):
            moved_wh = max(own_wh[place], 0) * case.has_partner
            own_wh[place] -= moved_wh + delivery.energy_wh(case.source_w, event.slot_s)
            other_wh[place] += moved_wh
        promise = Promise(party_id=f"town.{home}", event=event.ref, power_w=case.power_w, most_w=case.power_w)
        proof = make_proof(
            event,
            [promise],
            baselines,
            {**metered_wh, home: own_wh, partner: other_wh},
            ZONE,
            rules_version=rules,
        )
        delivered_wh = proof.deliveries[0].delivered_wh
        due = delivery.due(event, case.power_w, delivered_wh)
        netted_nano = due.earned_nano * proof.relief_wh // max(sum(delivered_wh), 1)
        earned_nano = max(earned_nano + netted_nano - due.penalty_nano, 0)
        found.append(earned_nano / NANO)
    return found


def main(file: Path, days: int = 360, hour: int = 18, rules: int = NEWEST_RULES) -> None:
    """Print the homes' mean earnings in each case, and the most that one could have left with."""
    measured = read_homes(file, days=days)
    dates = [measured.day + timedelta(days=number) for number in range(days)]
    slots = DAY_S // measured.slot_s
    homes = {
        f"home{number}": dict(
            zip(dates, to_wh(each.load_kwh - each.pv_kwh).reshape(days, slots).tolist(), strict=True)
        )
        for number, each in enumerate(measured.homes)
    }
    pairs = list(pairwise([*homes, "home0"]))
    for service in Service:
        evenings = list(evenings_of(homes, list(events_of(dates, service, measured.slot_s, hour))))
        for case in CASES:
            earned = [earnings(evenings, home, partner, case, rules) for home, partner in pairs]
            typer.echo(
                f"{service}, {len(evenings)} events, {len(homes)} homes, {case.name}, "
                f"{case.power_w} W promised: mean {mean(each[-1] for each in earned):.2f} at the end, "
                f"highest {max(map(max, earned)):.2f} at any time"
            )


if __name__ == "__main__":
    typer.run(main)
