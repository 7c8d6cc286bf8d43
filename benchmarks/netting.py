"""Measure how often netting reduces the pay of a home that has really delivered.

Run `python -m benchmarks.netting HOMES.csv --days 360`. One home delivers 0.5 kW for two hours. That is the
smallest allowed promise, so its pay is the first to be reduced. The other homes deliver nothing. They are
first generated homes under uneven clouds and in cold weather, and then measured homes on each day.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from pathlib import Path
from random import Random

import typer

from benchmarks.idle_promises import ZONE, Evening, evenings_of, events_of
from chaincode.services import delivery
from chaincode.services.records import Promise, Service
from market.grid.baselines import OLDEST_DAYS
from market.grid.delivery_proofs import make_proof
from market.simulation.sample_homes.measurements import read_homes
from market.units import to_wh
from wattloom import DAY_S

POWER_W = 500
SUNS_WH = ([2_000, 4_000, 6_000], [2_000, 3_000, 4_000, 4_000, 5_000, 6_000])
MORNINGS = 200
COLD_HOMES = (5, 10, 30)


def events(homes: Mapping[str, Mapping[date, list[int]]], hour: int) -> Iterator[Evening]:
    """Yield an event for each day with enough history, adding a home `giver` that always draws 1 kW."""
    days, slots = next((list(each), len(each[min(each)])) for each in homes.values())
    slot_s = DAY_S // slots
    weekly = (events_of(days[first:], Service.DEMAND_RESPONSE, slot_s, hour) for first in range(7))
    giver = dict.fromkeys(days, [delivery.energy_wh(1_000, slot_s)] * slots)
    daily = sorted((each for week in weekly for each in week), key=lambda each: each.start_s)
    return evenings_of({**homes, "giver": giver}, daily)


def cloudy(suns_wh: Sequence[int]) -> Iterator[Evening]:
    """Yield cloudy mornings on which each home uses 1 kW and gets 15 to 35 % of its usual solar power."""

    def day_wh(sun_wh: float) -> list[int]:
        return [1_000 - int(sun_wh) * (8 <= hour < 16) for hour in range(24)]

    days = [date(2024, 6, 1) + timedelta(each) for each in range(OLDEST_DAYS + 1)]
    draw = Random(1)  # noqa: S311
    suns = {f"home{number}": each for number, each in enumerate(suns_wh)}
    [sunny] = events({home: dict.fromkeys(days, day_wh(wh)) for home, wh in suns.items()}, 10)
    for _ in range(MORNINGS):
        clouded = {home: day_wh(wh * draw.uniform(0.15, 0.35)) for home, wh in suns.items()}
        yield sunny._replace(metered_wh={**sunny.metered_wh, **clouded})


def cold(count: int, *, uneven: bool = False) -> Iterator[Evening]:
    """Yield cold mornings in random towns: all homes use 1.2 to 2.5 times their usual 0.2 to 1.5 kW.

    With `uneven`, each home's consumption varies by up to a further 15 %, and the home gets only 15 to 35 %
    of its usual solar power.
    """

    def day_wh(load_wh: float, sun_wh: float) -> list[int]:
        return [int(load_wh) - int(sun_wh) * (8 <= hour < 16) for hour in range(24)]

    def cold_day_wh(load_wh: float, sun_wh: float) -> list[int]:
        if uneven:
            return day_wh(load_wh * draw.uniform(0.85, 1.15), sun_wh * draw.uniform(0.15, 0.35))
        return day_wh(load_wh, sun_wh)

    days = [date(2024, 6, 1) + timedelta(each) for each in range(OLDEST_DAYS + 1)]
    draw = Random(1)  # noqa: S311
    for _ in range(MORNINGS):
        homes = {
            f"home{number}": (draw.randint(200, 1_500), draw.choice([0, draw.randint(2_000, 8_000)]))
            for number in range(count)
        }
        [mild] = events({home: dict.fromkeys(days, day_wh(*each)) for home, each in homes.items()}, 10)
        factor = draw.uniform(1.2, 2.5)
        heated = {home: cold_day_wh(load_wh * factor, sun_wh) for home, (load_wh, sun_wh) in homes.items()}
        yield mild._replace(metered_wh={**mild.metered_wh, **heated})


def cold_evenings(count: int) -> Iterator[Evening]:
    """Yield cold evenings on which the consumption of all homes rises by the same factor.

    Each home has a base load of 0.2 to 0.8 kW, and usually draws 0.5 to 5 times as much in the evening.
    """

    def day_wh(load_wh: int, peak: float, sun_wh: int, factor: float = 1) -> list[int]:
        loads_wh = (factor * load_wh * (peak if 17 <= hour < 21 else 1) for hour in range(24))
        return [int(wh) - sun_wh * (8 <= hour < 16) for hour, wh in enumerate(loads_wh)]

    days = [date(2024, 6, 1) + timedelta(each) for each in range(OLDEST_DAYS + 1)]
    draw = Random(1)  # noqa: S311
    for _ in range(MORNINGS):
        homes = {
            f"home{number}": (draw.randint(200, 800), draw.uniform(0.5, 5), draw.choice([0, 4_000]))
            for number in range(count)
        }
        [mild] = events({home: dict.fromkeys(days, day_wh(*each)) for home, each in homes.items()}, 18)
        factor = draw.uniform(1.2, 2.5)
        heated = {home: day_wh(*each, factor) for home, each in homes.items()}
        yield mild._replace(metered_wh={**mild.metered_wh, **heated})


def heat_pumps(count: int) -> Iterator[Evening]:
    """Yield cold evenings on which a third of the homes run heat pumps at 2 kW instead of 0.6 kW."""

    def day_wh(load_wh: int, pump_wh: int) -> list[int]:
        return [int(load_wh * draw.uniform(0.8, 1.2) + pump_wh * draw.uniform(0.9, 1.1)) for _ in range(24)]

    days = [date(2024, 6, 1) + timedelta(each) for each in range(OLDEST_DAYS + 1)]
    draw = Random(1)  # noqa: S311
    for _ in range(MORNINGS):
        homes = {f"home{number}": (draw.randint(300, 800), number % 3 == 0) for number in range(count)}
        past = {home: {day: day_wh(wh, 600 * heats) for day in days} for home, (wh, heats) in homes.items()}
        [mild] = events(past, 18)
        heated = {home: day_wh(wh, 2_000 * heats) for home, (wh, heats) in homes.items()}
        yield mild._replace(metered_wh={**mild.metered_wh, **heated})


def paid_share(evening: Evening, rules: int, power_w: int = POWER_W, *, partner: str = "") -> float:
    """Return the share of the delivery of the home `giver` that is paid.

    If a `partner` is named, that home draws exactly the energy that `giver` saves.
    """
    event, baselines, metered_wh = evening
    moved_wh = delivery.energy_wh(power_w, event.slot_s)
    [slots] = delivery.slots_of(event)
    rows = {home: list(each) for home, each in metered_wh.items()}
    for place in range(slots.start, slots.stop):
        rows["giver"][place] -= moved_wh
        if partner:
            rows[partner][place] += moved_wh
    promise = Promise(party_id="town.giver", event=event.ref, power_w=power_w, most_w=power_w)
    proof = make_proof(event, [promise], baselines, rows, ZONE, rules_version=rules)
    return proof.relief_wh / sum(proof.deliveries[0].delivered_wh)


def show(name: str, evenings: Sequence[Evening]) -> None:
    """Print how many events get reduced pay, and what two homes earn by moving 2 kW between them."""
    for rules in (2, 3):
        honest = [paid_share(each, rules) for each in evenings]
        pair = sum(paid_share(each, rules, 2_000, partner="home1") for each in evenings) / len(evenings)
        typer.echo(
            f"{name}, rules {rules}: of {len(honest)} events {sum(each < 1 for each in honest)} are cut, "
            f"{honest.count(0)} to nothing; a pair is paid {pair:.0%}"
        )


def main(file: Path, days: int = 360) -> None:
    """Print a line for each case and version of the rules."""
    for suns_wh in (*SUNS_WH, SUNS_WH[1] * 4):
        show(f"{len(suns_wh)} solar homes under clouds", list(cloudy(suns_wh)))
    for count in COLD_HOMES:
        show(f"{count} homes in the cold", list(cold(count)))
    for count in COLD_HOMES:
        show(f"{count} homes in uneven cold and clouds", list(cold(count, uneven=True)))
    for count in COLD_HOMES:
        show(f"{count} homes on a cold evening", list(cold_evenings(count)))
    for count in COLD_HOMES:
        show(f"{count} homes, a third with heat pumps", list(heat_pumps(count)))
    measured = read_homes(file, days=days)
    dates = [measured.day + timedelta(days=number) for number in range(days)]
    homes = {
        f"home{number}": dict(
            zip(dates, to_wh(each.load_kwh - each.pv_kwh).reshape(days, -1).tolist(), strict=True)
        )
        for number, each in enumerate(measured.homes)
    }
    for hour in (10, 18):
        show(f"measured homes from {hour} h", list(events(homes, hour)))


if __name__ == "__main__":
    typer.run(main)
