"""The times for which the service was away, by a stop or because a restore has lost them.

Grid events are settled for good, so they must not count such a time against homes. `run/outages.json` keeps
the outages across restarts.
"""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

import msgspec

from market.town.folder import Town
from market.town.heartbeat import file_of, read_note, write_note
from wattloom import DAY_S

NOTE: Final = "outages"

KEPT_S: Final = 15 * DAY_S
"""An outage is kept until all events that it has touched are settled or void, s."""


class Outage(NamedTuple):
    """A time without the service, from its last duty to its next start."""

    from_s: int
    until_s: int


class _Outages(msgspec.Struct, frozen=True):
    outages: list[Outage] = []
    format: Literal[1] = 1


def read_outages(town: Town) -> list[Outage]:
    """Return the recent outages, the oldest first; they do not overlap."""
    return (read_note(file_of(town, NOTE), _Outages) or _Outages()).outages


def note_start(town: Town, *, last_duty_s: int, now_s: int) -> None:
    """Record an outage if a starting service has missed more than one slot."""
    if now_s - last_duty_s <= 2 * town.settings.slot_s:
        return
    kept = [each for each in read_outages(town) if each.until_s > now_s - KEPT_S]
    from_s = min([last_duty_s, *(each.from_s for each in kept if each.until_s > last_duty_s)])  # catching up
    earlier = [each for each in kept if each.until_s <= last_duty_s]
    write_note(file_of(town, NOTE), _Outages([*earlier, Outage(from_s, now_s)]))


def after_running(outages: Sequence[Outage], from_s: int, duration_s: int) -> int:
    """Return the time at which the service will have run for `duration_s` since `from_s`."""
    until_s = from_s + duration_s
    for each in outages:
        if each.from_s < until_s:
            until_s += max(each.until_s - max(each.from_s, from_s), 0)
    return until_s
