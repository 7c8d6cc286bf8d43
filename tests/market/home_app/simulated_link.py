"""A device plug-in for agents in processes of their own: the simulated devices of a replay.

Run as a module, it is the `wattloom` command with a replay whose meters count what these devices do.
"""

import asyncio
import json
import sys
import time
from datetime import UTC
from pathlib import Path
from unittest.mock import patch

from market.agents.simulated import SimulatedDevices, Surroundings

COUNTED = "counted"
"""A folder beside an agent's files: what its meter has counted, in a file for each slot."""

LATE_S = 60


class MeteredDevices(SimulatedDevices):
    def __init__(self, folder, *arguments, at_s):
        self._counted = folder / COUNTED
        super().__init__(*arguments, at_s=at_s)

    def _begin_slot(self):
        if self.counted_s and self._counted.is_dir():
            (self._counted / "new").write_text(str(self.counted_wh))
            (self._counted / "new").rename(self._counted / str(self.counted_s))
        super()._begin_slot()


class SimulatedLink:
    """Begins to live when it is first read; the file `forced` is there while a set point is in force."""

    def __init__(self, *, options, household, folder):
        first_s, slot_s, load_wh, sun_wh = json.loads((folder / "around.json").read_bytes())
        self._around = Surroundings(
            range(first_s, first_s + slot_s * len(load_wh), slot_s), UTC, load_wh, sun_wh
        )
        self._household, self._devices, self._forced = household, None, folder / "forced"
        self._folder = folder

    def read(self, at_s):
        self._devices = self._devices or MeteredDevices(
            self._folder, self._household, self._around, at_s=at_s
        )
        return self._devices.read(at_s)

    def apply(self, set_points):
        self._forced.touch()
        self._devices.apply(set_points)

    def release(self):
        self._forced.unlink(missing_ok=True)
        if self._devices is not None:
            self._devices.release()

    def close(self):
        pass


def main():
    from market.simulation.replay.houses import MeasuredHouses  # agents do not load these
    from wattloom import cli

    folder, unsteered = Path(sys.argv[sys.argv.index("--to") + 1]).parent, MeasuredHouses.counted_wh

    async def counted_wh(houses, homes, start_s):
        found, until_s = await unsteered(houses, homes, start_s), time.monotonic() + LATE_S
        for home in found:
            slot = folder / home / COUNTED / str(start_s)
            if slot.with_name(str(start_s - 3_600)).exists():
                while not slot.exists() and time.monotonic() < until_s:
                    await asyncio.sleep(0.05)
            if slot.exists():
                found[home] = int(slot.read_text())
        return found

    with patch.object(MeasuredHouses, "counted_wh", counted_wh):
        cli.main()


if __name__ == "__main__":
    main()
