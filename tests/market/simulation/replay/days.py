"""Measured days of a small street: one roof with sun, homes without."""

from datetime import datetime, timedelta, timezone
from math import cos, pi
from pathlib import Path

TARIFF = """
name: Test
source: none
currency: EUR
time_zone: "+01:00"
valid_from: 2024-01-01
vat_percent: 20
charges:
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 20}
  - {name: Energy, part: energy, energy_from: utility, cents_per_kwh: 35, hours: "16:00-21:00"}
feed_in:
  - {cents_per_kwh: 6}
"""

JUNE = datetime(2024, 6, 1, tzinfo=timezone(timedelta(hours=1)))


def write_days(folder: Path, *, days: int, homes: int = 3, start: datetime = JUNE, per_hour: int = 1) -> Path:
    """Write homes.csv, weather.csv and tariff.yaml; the first home has sun, which changes from day to day."""
    hours = [
        datetime.fromtimestamp(start.timestamp() + 3600 * hour, start.tzinfo) for hour in range(24 * days)
    ]
    rows = ["slot_start,home_id,load_kwh,pv_kwh"]
    for number in range(homes):
        for hour, at in enumerate(hours):
            use = 0.3 + 0.1 * number + (0.8 if at.hour in (7, 18, 19) else 0.0) + 0.01 * (hour % 7)
            height = max(0.0, -cos(2 * pi * (at.hour + 0.5) / 24))
            sun = 3.5 * height * (0.5 + 0.25 * (at.day % 3)) if number == 0 else 0.0
            rows += [
                f"{at.replace(minute=minute).isoformat()},h{number},{use / per_hour:.3f},{sun / per_hour:.3f}"
                for minute in range(0, 60, 60 // per_hour)
            ]
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "homes.csv").write_text("\n".join(rows) + "\n")
    weather = [f"{at.isoformat()},{5 + hour // 24 % 3}" for hour, at in enumerate(hours)]
    (folder / "weather.csv").write_text("\n".join(["slot_start,temp_c", *weather]) + "\n")
    (folder / "tariff.yaml").write_text(TARIFF)
    return folder
