"""A device plug-in for agents in processes of their own: the simulated devices of a replay."""

import json
from datetime import UTC

from market.agents.simulated import SimulatedDevices, Surroundings


class SimulatedLink:
    """Begins to live when it is first read; the file `forced` is there while a set point is in force."""

    def __init__(self, *, options, household, folder):
        first_s, slot_s, load_wh, sun_wh = json.loads((folder / "around.json").read_bytes())
        self._around = Surroundings(
            range(first_s, first_s + slot_s * len(load_wh), slot_s), UTC, load_wh, sun_wh
        )
        self._household, self._devices, self._forced = household, None, folder / "forced"

    def read(self, at_s):
        self._devices = self._devices or SimulatedDevices(self._household, self._around, at_s=at_s)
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
