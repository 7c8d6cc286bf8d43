"""Our prices as the forecast of a custom tariff in evcc."""

import math
from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Final

QUARTER_S: Final = 900


def tariff_forecast(starts_s: range, price_per_kwh: Iterable[float]) -> list[dict[str, str | float]]:
    """Return evcc's rates: one for each quarter hour of the slots, in UTC and in currency per kWh.

    A slot whose price is no number is left out, so evcc plans nothing for it.
    """
    return [
        {"start": _utc(at_s), "end": _utc(at_s + QUARTER_S), "value": round(float(price), 6)}
        for start_s, price in zip(starts_s, price_per_kwh, strict=True)
        if math.isfinite(price)
        for at_s in range(start_s, start_s + starts_s.step, QUARTER_S)
    ]


def _utc(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
