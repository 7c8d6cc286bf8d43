"""Keep a heat pump's compressor running, and resting, for its minimum times.

The agent only moves a thermostat's target. An on/off unit answers by starting or stopping at once, so a
change towards more work counts as a start, and a change towards less work as a stop.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Final

from msgspec import UNSET

from market.devices.plausibility import NOISE_W

if TYPE_CHECKING:
    from market.agents.ports import Telemetry
    from market.households.devices import HeatPump

COOLING_MINUTES: Final = (10, 5)
"""The minimum run time and pause in cooling mode, if the settings name none. Heating has none by default."""


def shortest_s(pump: HeatPump, *, is_cooling: bool) -> tuple[int, int]:
    """Return the minimum run time and the minimum pause."""
    run, pause = COOLING_MINUTES if is_cooling else (0, 0)
    return (
        60 * (run if pump.min_run_minutes is UNSET else pump.min_run_minutes),
        60 * (pause if pump.min_pause_minutes is UNSET else pump.min_pause_minutes),
    )


class Compressor:
    """Remembers when a heat pump last started and stopped, by its measured power and by its targets.

    Nothing is known of the time before the first reading, so that counts as both a start and a stop.
    """

    def __init__(self) -> None:
        self._started_s = self._stopped_s = 0
        self._last: Telemetry | None = None
        self._target_c: float | None = None

    def observe(self, pump: HeatPump, now: Telemetry, in_force_c: float | None) -> None:
        """Note a start or a stop since the last reading."""
        last, before_c = self._last, self._target_c
        self._last, self._target_c = now, in_force_c
        if last is None or last.is_cooling != now.is_cooling:
            self._started_s = self._stopped_s = now.at_s
            return
        more_k = _more_work_k(pump, now, before_c, in_force_c)
        was_running = (last.heat_pump_w or 0.0) > NOISE_W
        is_running = (now.heat_pump_w or 0.0) > NOISE_W
        if more_k > 0 or is_running > was_running:
            self._started_s = now.at_s
        if more_k < 0 or is_running < was_running:
            self._stopped_s = now.at_s

    def must_wait(self, pump: HeatPump, now: Telemetry, wanted_c: float, in_force_c: float | None) -> bool:
        """Tell whether a new target could end a run or a pause too early."""
        if wanted_c == in_force_c:
            return False
        run_s, pause_s = shortest_s(pump, is_cooling=now.is_cooling)
        more_k = _more_work_k(pump, now, in_force_c, wanted_c)
        if more_k > 0:
            return 0 <= now.at_s - self._stopped_s < pause_s
        return more_k < 0 and 0 <= now.at_s - self._started_s < run_s


def _more_work_k(pump: HeatPump, now: Telemetry, old_c: float | None, new_c: float | None) -> float:
    """Return by how much a change of the target asks for more heating or cooling; None is normal mode."""
    if old_c == new_c:
        return 0.0
    usual_c = pump.usual_c(is_cooling=now.is_cooling)
    warmer_k = (usual_c if new_c is None else new_c) - (usual_c if old_c is None else old_c)
    return -warmer_k if now.is_cooling else warmer_k
