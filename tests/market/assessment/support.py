"""Made-up homes in hourly readings, their files, and an independent calculation of what sharing saves."""

import json
import random
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

from market.commands.market.assess import assess

VIENNA = ZoneInfo("Europe/Vienna")
HEADER = "meter,start,import_kwh,export_kwh"
TARIFF = """
name: Smalltown
source: Made up.
currency: EUR
time_zone: Europe/Vienna
valid_from: 2020-01-01
vat_percent: 20
feed_in: [{cents_per_kwh: 6}]
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 18}
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 10, hours: "12:00-16:00"}
  - {name: Grid, part: grid, energy_from: utility, cents_per_kwh: 7}
  - {name: Local grid, part: grid, energy_from: neighbours, cents_per_kwh: 3}
"""


def starts(first, days, minutes=60):
    """Return the starts of the intervals of some days in Vienna, as times in UTC."""
    midnight = datetime.fromisoformat(first).replace(tzinfo=VIENNA)
    start, end = (each.astimezone(UTC) for each in (midnight, midnight + timedelta(days=days)))
    step = timedelta(minutes=minutes)
    return [start + number * step for number in range((end - start) // step)]


def home(times, seed, roof_kw=0):
    """Return a home's import less export in kWh, by the start of each interval."""
    chance = random.Random(seed)
    hours = (times[1] - times[0]) / timedelta(hours=1)
    net_kw = [
        chance.uniform(0.2, 1.2) - roof_kw * (7 <= at.hour < 15) * chance.uniform(0.3, 1) for at in times
    ]
    return {at: round(hours * kw, 3) for at, kw in zip(times, net_kw, strict=True)}


def street(times, homes=4, prefix="M", roofs=1):
    return {f"{prefix}{n}": home(times, f"{prefix}{n}", 5 * (n < roofs)) for n in range(homes)}


def local(at):
    return at.astimezone(VIENNA).isoformat()


def rows_of(meters, written=local):
    return [
        f"{meter},{written(at)},{max(kwh, 0):.3f},{max(-kwh, 0):.3f}"
        for meter, own in meters.items()
        for at, kwh in own.items()
    ]


def write(file, *lines):
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text("".join(f"{line}\n" for line in lines), "utf-8")
    return file


def assessed(folder, *paths, tariff=TARIFF, **options):
    """Assess some files or folders, and return the report's JSON."""
    file = write(folder / "tariff.yaml", tariff)
    assess(list(paths), str(file), to=folder / "report", **{"jobs": 1, **options})
    return json.loads((folder / "report" / "assessment.json").read_bytes())


def saving(report):
    return report["cases"]["sharing"]["total"]["saving"]


def saving_by_hand(meters):
    """Return what sharing saves after the eight days of history, in EUR before VAT."""
    times = list(next(iter(meters.values())))
    cents = 0
    for at in times:
        clock = at.astimezone(VIENNA)
        if (clock.date() - times[0].astimezone(VIENNA).date()).days >= 8:
            values = [own[at] for own in meters.values()]
            shared_kwh = min(sum(max(kwh, 0) for kwh in values), sum(max(-kwh, 0) for kwh in values))
            cents += shared_kwh * ((10 if 12 <= clock.hour < 16 else 18) + 7 - 3 - 6)
    return cents / 100
