"""Record outages: times when the service was stopped, could not reach its ledger, or that a restore lost.

The settlement of a grid event is final, so it must not penalise homes for such a time. The file
`outages.json` keeps the outages across restarts and restores.
"""

from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

import msgspec

from identity import files
from identity.errors import KeyFileError
from market.storage.folder import Town
from market.storage.heartbeat import read_note
from wattloom import DAY_S
from wattloom.logs import log

FILE: Final = "outages.json"

KEPT_S: Final = 15 * DAY_S
"""How long an outage is kept, s. By then, all grid events that it affected are settled or void."""


class Outage(NamedTuple):
    """The time between the service's last work before an outage and its first work after it."""

    from_s: int
    until_s: int


class _Outages(msgspec.Struct, frozen=True):
    outages: list[Outage] = []
    format: Literal[1] = 1


def read_outages(town: Town) -> list[Outage]:
    """Return the recent outages, the oldest first; they do not overlap."""
    return (read_note(town.path / FILE, _Outages) or _Outages()).outages


def note_outage(town: Town, last_s: int, now_s: int) -> None:
    """Record an outage if the service has last worked more than two slots ago."""
    if now_s - last_s <= 2 * town.settings.slot_s:
        return
    kept = [each for each in read_outages(town) if each.until_s > now_s - KEPT_S]
    # Merge with overlapping outages, which occur while the service catches up.
    from_s = min([last_s, *(each.from_s for each in kept if each.until_s > last_s)])
    earlier = [each for each in kept if each.until_s <= last_s]
    noted = msgspec.json.encode(_Outages([*earlier, Outage(from_s, now_s)]))
    try:
        files.replace(town.path / FILE, noted, mode=files.PRIVATE)
    except (KeyFileError, OSError) as error:
        log.warning("an outage is not noted", reason=str(error))


def after_running(outages: Sequence[Outage], from_s: int, duration_s: int) -> int:
    """Return the time at which the service has run for `duration_s` since `from_s`, not counting outages."""
    until_s = from_s + duration_s
    for outage in outages:
        if outage.from_s < until_s:
            until_s += max(outage.until_s - max(outage.from_s, from_s), 0)
    return until_s
