"""What homes earn by promising and doing nothing: `python -m benchmarks.idle_promises HOMES.csv --days 360`.

Each measured home is alone in a programme with an event on one evening of each week, at 0.50 per kWh, the
same penalty, and 0.02 per kW and hour of reserve. Beside it stands the same home with a source that lowers
its draw by 3 kW in each call, and a promise of 2 kW. Baselines, deliveries and amounts are the product's own.
"""

from collections.abc import Iterator, Mapping, Sequence
from datetime import date, timedelta
from pathlib import Path
from statistics import mean
from zoneinfo import ZoneInfo

import typer

from chaincode.services import delivery
from chaincode.services.records import HOUR_S, Baselines, GridEvent, Promise, Service, Terms
from market.data.measurements import read_homes
from market.grid.baselines import OLDEST_DAYS, make_baseline
from market.grid.proofs import make_proof
from market.local_time import day_start_s
from market.units import NANO, to_wh
from wattloom import DAY_S

ZONE = ZoneInfo("UTC")
"""Days of 24 hours, by the clock of the file."""

CASES = (("idle", 500, 0), ("idle", 2_000, 0), ("3 kW source", 2_000, 3_000))


def events_of(days: Sequence[date], service: Service, slot_s: int) -> Iterator[GridEvent]:
    """Yield an event from 18 to 20 h on every seventh day, once there are five weeks of history."""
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
            start_s=midnight_s + 18 * HOUR_S,
            end_s=midnight_s + 20 * HOUR_S,
            period_start_s=midnight_s,
            slot_s=slot_s,
            announced_s=0,
            baselines=Baselines(digest="0" * 64, fixed_s=0),
        )


def earnings(
    days: Mapping[date, list[int]], events: Sequence[GridEvent], power_w: int, source_w: int
) -> list[float]:
    """Return what a home has earned in all after each event; no penalty exceeds its earnings."""
    earned_nano, found = 0, []
    for event in events:
        day = date(1970, 1, 1) + timedelta(days=event.start_s // DAY_S)
        before = {past: days[past] for past in (day - timedelta(days=n + 1) for n in range(OLDEST_DAYS))}
        baseline = make_baseline(before, called=(), zone=ZONE, slot_s=event.slot_s, salt="00" * 16)
        assert baseline is not None
        metered_wh, [slots] = list(days[day]), delivery.slots_of(event)
        metered_wh[slots] = [wh - delivery.energy_wh(source_w, event.slot_s) for wh in metered_wh[slots]]
        promise = Promise(party_id="town.home", event=event.ref, power_w=power_w, most_w=power_w)
        proof = make_proof(event, [promise], {"home": baseline}, {"home": metered_wh}, ZONE)
        due = delivery.due(event, power_w, proof.deliveries[0].delivered_wh)
        earned_nano = max(earned_nano + due.earned_nano - due.penalty_nano, 0)
        found.append(earned_nano / NANO)
    return found


def main(file: Path, days: int = 360) -> None:
    """Print the homes' mean earnings in each case, and the most that one could have left with."""
    measured = read_homes(file, days=days)
    dates, slots = [measured.day + timedelta(days=number) for number in range(days)], DAY_S // measured.slot_s
    homes = [
        dict(zip(dates, to_wh(each.load_kwh - each.pv_kwh).reshape(days, slots).tolist(), strict=True))
        for each in measured.homes
    ]
    for service in Service:
        events = list(events_of(dates, service, measured.slot_s))
        for name, power_w, source_w in CASES:
            earned = [earnings(home, events, power_w, source_w) for home in homes]
            typer.echo(
                f"{service}, {len(events)} events, {len(homes)} homes, {name}, {power_w} W promised: "
                f"mean {mean(each[-1] for each in earned):.2f} at the end, "
                f"highest {max(map(max, earned)):.2f} at any time"
            )


if __name__ == "__main__":
    typer.run(main)
