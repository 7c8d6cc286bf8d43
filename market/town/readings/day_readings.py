"""What a day is billed by: each home's meters, else its devices, else estimates."""

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from market.agents.household import Household
from market.agents.store import Reading, Source, metered, whole_day
from market.data.curves.quality import Quality
from market.town.folder import Town
from market.town.periods import METERS
from market.town.records import Records


class DayReadings(NamedTuple):
    """By what a day is billed.

    Attributes
    ----------
    known : readings by home, with the quality of each slot; what homes' devices told counts as an estimate
    missing : homes that take part, and of which too little is known
    """

    known: dict[str, Reading]
    missing: list[Household]


def readings_of(
    town: Town, records: Records, day: date, *, homes: Sequence[Household] | None = None
) -> DayReadings:
    """Return what is known of a day's homes, or some: by their meters, else their devices, else estimates."""
    slots = town.settings.slots_of(day)
    names = None if homes is None else [each.home for each in homes]
    told: dict[Source, dict[str, Reading]] = {
        source: records.readings(slots.start, slots.start + 1, source=source, homes=names).get(
            slots.start, {}
        )
        for source in Source
        if source is not Source.ALONE
    }
    found = DayReadings({}, [])
    for household in records.households() if homes is None else homes:
        if household.takes_part(day):
            home = household.home
            counted = metered(household, told[Source.METER], told[Source.FEED_IN_METER], slots)
            best = whole_day(told[Source.LIVE].get(home), len(slots)).improved_by(counted)
            if Quality.MISSING in best.quality and home in told[Source.ESTIMATE]:
                drawn, fed_in = (
                    {home: _filled(told[real].get(home), told[guessed].get(home), len(slots))}
                    for real, guessed in zip(METERS, (Source.ESTIMATE, Source.FEED_IN_ESTIMATE), strict=True)
                )
                best = metered(household, drawn, fed_in, slots).improved_by(best)
            if Quality.MISSING in best.quality:
                found.missing.append(household)
            else:
                found.known[home] = best
    return found


def _filled(counted: Reading | None, estimate: Reading | None, slots: int) -> Reading:
    return whole_day(estimate, slots).improved_by(whole_day(counted, slots))
