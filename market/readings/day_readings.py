"""Choose the readings for a day's bills: each home's meters, or else its devices, or else estimates."""

from collections.abc import Sequence
from datetime import date
from typing import NamedTuple

from market.households.household import Household
from market.households.readings import Reading, Source, metered, whole_day
from market.meter_files.curves.quality import Quality
from market.storage.folder import Town
from market.storage.meter_periods import METERS, within_connection
from market.storage.records import Records


class DayReadings(NamedTuple):
    """The readings of one day, and the homes that lack them.

    Attributes
    ----------
    known : readings by home, with the quality of each slot; telemetry from devices counts as an estimate
    missing : homes that take part, but have no value for some slot
    """

    known: dict[str, Reading]
    missing: list[Household]


def readings_of(
    town: Town, records: Records, day: date, *, homes: Sequence[Household] | None = None
) -> DayReadings:
    """Return the best readings of a day for all homes, or for some: meters, else devices, else estimates."""
    slots = town.settings.slots_of(day)
    names = None if homes is None else [each.home for each in homes]
    by_source: dict[Source, dict[str, Reading]] = {
        source: records.readings(slots.start, slots.start + 1, source=source, homes=names).get(
            slots.start, {}
        )
        for source in (Source.LIVE, *METERS, Source.ESTIMATE, Source.FEED_IN_ESTIMATE)
    }
    found = DayReadings({}, [])
    for household in records.households() if homes is None else homes:
        if household.takes_part(day):
            home = household.home
            best = metered(household, by_source[Source.METER], by_source[Source.FEED_IN_METER], slots)
            if home in by_source[Source.LIVE]:  # a family can make its devices report anything
                telemetry = whole_day(by_source[Source.LIVE][home], len(slots))
                best = within_connection(household, slots, telemetry).improved_by(best)
            if Quality.MISSING in best.quality and home in by_source[Source.ESTIMATE]:
                drawn, fed_in = (
                    {home: _filled(by_source[real].get(home), by_source[estimated].get(home), len(slots))}
                    for real, estimated in zip(
                        METERS, (Source.ESTIMATE, Source.FEED_IN_ESTIMATE), strict=True
                    )
                )
                best = metered(household, drawn, fed_in, slots).improved_by(best)
            if Quality.MISSING in best.quality:
                found.missing.append(household)
            else:
                found.known[home] = best
    return found


def _filled(counted: Reading | None, estimate: Reading | None, slots: int) -> Reading:
    return whole_day(estimate, slots).improved_by(whole_day(counted, slots))
