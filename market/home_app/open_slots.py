"""Carry the energy of the running slot over a restart of the agent."""

from collections.abc import Mapping
from typing import Final

import msgspec

from market.agents.control.slot_energy import SlotEnergy
from market.agents.ports import Telemetry
from market.home_app.store import HomeStore
from market.households.kinds import LOADS
from market.households.readings import Source
from market.local_time import SlotCalendar

OPEN_SLOTS: Final = "open_slots"
_SUMS: Final = ("heard_s", "blind_s", "net_wh", "load_wh", "sun_wh", "plugged_wh", "was_unplugged")


class _StoredSlot(msgspec.Struct, frozen=True, kw_only=True):
    """A `SlotEnergy`, with the loads by their names."""

    start_s: int
    slot_s: int
    last: Telemetry
    sums: dict[str, bool | int | float]
    drawn_wh: dict[str, float]


def save_open_slots(store: HomeStore, calendar: SlotCalendar, slots: Mapping[int, SlotEnergy]) -> None:
    """Store the slots that are not closed yet."""
    stored = [
        _StoredSlot(
            start_s=start_s,
            slot_s=calendar.slot_s,
            last=energy.last,
            sums={name: getattr(energy, name) for name in _SUMS},
            drawn_wh={kind.name: wh for kind, wh in energy.drawn_wh.items()},
        )
        for start_s, energy in slots.items()
    ]
    store.put_note(OPEN_SLOTS, stored)


def load_open_slots(store: HomeStore, calendar: SlotCalendar) -> dict[int, SlotEnergy]:
    """Return the stored slots by their start, unless the readings have gone on or the slot length differs."""
    found = {}
    for stored in store.note(OPEN_SLOTS, list[_StoredSlot]) or ():
        midnight, place = calendar.place(stored.start_s)
        day = store.readings(midnight, midnight + 1, source=Source.LIVE).get(midnight, {})
        if stored.slot_s != calendar.slot_s or any(len(reading.net_wh) > place for reading in day.values()):
            continue
        energy = SlotEnergy(stored.last)
        energy.drawn_wh = {kind: stored.drawn_wh.get(kind.name, 0.0) for kind in LOADS}
        for name, value in stored.sums.items():
            setattr(energy, name, value)
        found[stored.start_s] = energy
    return found
