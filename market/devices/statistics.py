"""Write billed energy and money to Home Assistant's long-term statistics, for its energy dashboard.

Home Assistant keeps a running sum for each hour, so a corrected hour changes the sums of all later ones.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterable
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from market.agents.ports import DeviceError
from market.devices.home_assistant.api import HomeAssistant
from market.devices.links import TIMEOUT_S

HOUR_S: Final = 3_600
DIGITS: Final = 9
HOURS_A_MESSAGE: Final = 5_000


class SettledSlot(NamedTuple):
    """One slot of a bill, as in `ItemisedBills`. Positive values are energy imported and money paid."""

    start_s: int
    metered_wh: int
    total_nano: int
    rebate_nano: int


class _Statistic(NamedTuple):
    name: str
    is_energy: bool
    of: Callable[[SettledSlot], int]


STATISTICS: Final = {
    "wattloom:bought": _Statistic("Energy bought", True, lambda slot: max(slot.metered_wh, 0)),
    "wattloom:sold": _Statistic("Energy sold", True, lambda slot: max(-slot.metered_wh, 0)),
    "wattloom:cost": _Statistic("Cost", False, lambda slot: slot.total_nano * (slot.metered_wh >= 0)),
    "wattloom:income": _Statistic("Income", False, lambda slot: -slot.total_nano * (slot.metered_wh < 0)),
    "wattloom:rebate": _Statistic("Community rebate", False, lambda slot: slot.rebate_nano),
}


def whole_hours(slots: Iterable[SettledSlot], slot_s: int) -> dict[int, list[SettledSlot]]:
    """Group slots by their hour in UTC, and leave out incomplete hours."""
    hours: dict[int, dict[int, SettledSlot]] = defaultdict(dict)
    for slot in slots:
        hours[int(slot.start_s) // HOUR_S * HOUR_S][slot.start_s] = slot
    return {hour: list(found.values()) for hour, found in hours.items() if len(found) * slot_s == HOUR_S}


def record_statistics(api: HomeAssistant, slots: Iterable[SettledSlot], *, slot_s: int, currency: str) -> int:
    """Write settled slots to Home Assistant's hourly statistics; return how many hours have changed."""
    hours = whole_hours(slots, slot_s)
    changed = set[int]()
    if not hours:
        return 0
    with api.commands() as ask:
        for statistic_id, statistic in STATISTICS.items():
            per_unit = 1e3 if statistic.is_energy else 1e9
            values = {hour: int(sum(map(statistic.of, found))) / per_unit for hour, found in hours.items()}
            metadata = {
                "source": "wattloom",
                "statistic_id": statistic_id,
                "name": f"Wattloom: {statistic.name}",
                "has_sum": True,
                "mean_type": 0,
                "unit_class": "energy" if statistic.is_energy else None,
                "unit_of_measurement": "kWh" if statistic.is_energy else currency,
            }
            changed |= _store(ask, metadata, values)
    return len(changed)


def _store(ask: Callable[..., Any], metadata: dict[str, Any], values: dict[int, float]) -> set[int]:
    statistic_id = metadata["statistic_id"]
    first_s = min(values)
    stored = _rows(ask, statistic_id, first_s, "hour")
    if stored:
        value, total = stored[min(stored)]
        total -= value
    else:  # all stored rows are earlier, so the last monthly row has the latest sum
        months = _rows(ask, statistic_id, 0, "month")
        total = months[max(months)][1] if months else 0.0
    wanted = {}
    for hour, value in sorted(({hour: row[0] for hour, row in stored.items()} | values).items()):
        total = round(total + value, DIGITS)
        wanted[hour] = value, total
    news = [
        {"start": _utc(hour), "state": row[0], "sum": row[1]}
        for hour, row in wanted.items()
        if stored.get(hour) != row
    ]
    for at in range(0, len(news), HOURS_A_MESSAGE):
        ask("recorder/import_statistics", metadata=metadata, stats=news[at : at + HOURS_A_MESSAGE])
    until = time.monotonic() + 6 * TIMEOUT_S
    while news and _rows(ask, statistic_id, first_s, "hour") != wanted:  # the import only enters a queue
        if time.monotonic() > until:
            raise DeviceError(
                "Home Assistant has not stored %(statistic)s; see its recorder's log", statistic=statistic_id
            )
        time.sleep(0.1)
    return {hour for hour, value in values.items() if hour not in stored or stored[hour][0] != value}


def _rows(
    ask: Callable[..., Any], statistic_id: str, first_s: int, period: str
) -> dict[int, tuple[float, float]]:
    """Return each period's value and running sum, by its start."""
    found = ask(
        "recorder/statistics_during_period",
        statistic_ids=[statistic_id],
        start_time=_utc(first_s),
        period=period,
        types=["state", "sum"],
        units={"energy": "kWh"},
    )
    return {
        int(row["start"]) // 1_000: (row.get("state") or 0.0, row.get("sum") or 0.0)
        for row in found.get(statistic_id, ())
    }


def _utc(at_s: int) -> str:
    return datetime.fromtimestamp(at_s, UTC).isoformat()
