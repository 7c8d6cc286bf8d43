"""What forecasts are made of: the days that a home's devices have told, or else those of its meter."""

from collections import Counter
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from typing import NamedTuple

import numpy as np
from msgspec.structs import replace

from market.agents.consent import Purpose
from market.agents.forecasts import LOAD_DAYS, Profile, profile_of
from market.agents.household import Household
from market.agents.store import Reading, Source, metered
from market.data.quality import Quality
from market.homes.checks import FloatArray
from market.local_time import local_time
from market.service.records import Records
from market.service.town import Town
from market.units import WH_PER_KWH
from wattloom import DAY_S


class Expected(NamedTuple):
    """What is expected of homes on a day and the next.

    Attributes
    ----------
    profile : None if no day before is known of any home
    silent : homes whose devices have told less than a day, or may tell nothing. Their meters count all
        that these devices do, so nobody may plan them on top of it
    """

    profile: Profile | None
    silent: frozenset[str]


def expected_of(town: Town, records: Records, homes: Sequence[Household], day: date) -> Expected:
    """Return what the week before a day tells of homes, in their order."""
    live = records.readings(*_week_before(town, day), source=Source.LIVE)
    heard_s = Counter[str]()
    for told in live.values():
        for home, reading in told.items():
            heard_s[home] += (len(reading.load_wh) - len(reading.missing)) * town.settings.slot_s
    silent = [each for each in homes if heard_s[each.home] < DAY_S or not each.allows(Purpose.DEVICES)]
    names, days = frozenset(each.home for each in silent), counted_days(town, records, silent, day)
    for start_s, told in live.items():
        heard = {home: each for home, each in told.items() if home not in names}
        days[start_s] = heard | days.get(start_s, {})
    return Expected(profile_from(town, homes, days), names)


def profile_from(
    town: Town, homes: Sequence[Household], days: Mapping[int, Mapping[str, Reading]]
) -> Profile | None:
    """Return the profile that readings make, which stand by midnight and home; None if there are none."""
    spans = (_slots(town, start_s) for start_s in sorted(days))
    energy = {slots: _energy(homes, days[slots.start], len(slots)) for slots in spans}
    return profile_of(energy, town.settings.zone) if energy else None


def counted_days(
    town: Town, records: Records, homes: Sequence[Household], day: date
) -> dict[int, dict[str, Reading]]:
    """Return the week before a day as the homes' meters have counted it, by midnight and home."""
    if not homes:
        return {}
    alone = homes[0].home if len(homes) == 1 else None
    drawn, fed_in = (
        records.readings(*_week_before(town, day), source=source, home=alone)
        for source in (Source.METER, Source.FEED_IN_METER)
    )
    found: dict[int, dict[str, Reading]] = {}
    for start_s in sorted(drawn):
        slots = len(_slots(town, start_s))
        for each in homes:
            reading = metered(each, drawn[start_s], fed_in.get(start_s, {}), slots)
            limit_wh = int(each.connection_kw * WH_PER_KWH) * town.settings.slot_s // 3_600
            found.setdefault(start_s, {})[each.home] = _as_use_and_sun(reading, limit_wh=limit_wh)
    return found


def unanswered(home: Household, silent: frozenset[str]) -> Household:
    """Return a home as it is planned while its devices do not answer.

    A car that never tells what it has taken would be bought for again in each slot.
    """
    return replace(home, car=None, heat_pump=None, battery=None if home.home in silent else home.battery)


def _week_before(town: Town, day: date) -> tuple[int, int]:
    return town.settings.slots_of(day - timedelta(days=LOAD_DAYS)).start, town.settings.slots_of(day).start


def _slots(town: Town, midnight_s: int) -> range:
    return town.settings.slots_of(local_time(midnight_s, town.settings.zone).date())


def _as_use_and_sun(counted: Reading, *, limit_wh: int) -> Reading:
    """Take what a meter has drawn for use, and what it has fed in for sun.

    A load above the grid connection limit has no plan, so one wrong file would end the session of all homes.
    Estimates are left out: a home could hand in sun that it never had, and take its neighbours' sales.
    """
    return Reading(
        net_wh=counted.net_wh,
        load_wh=[min(max(wh, 0), limit_wh) for wh in counted.net_wh],
        sun_wh=[min(max(-wh, 0), limit_wh) for wh in counted.net_wh],
        quality=[mark if mark > Quality.ESTIMATED else Quality.MISSING for mark in counted.quality],
    )


def _energy(
    homes: Sequence[Household], readings: Mapping[str, Reading], slots: int
) -> tuple[FloatArray, FloatArray]:
    """Return the use that nobody steered, and sun, (N, T) kWh; not-a-number where nothing is known."""
    load, sun = np.full((2, len(homes), slots), np.nan)
    for row, home in enumerate(homes):
        if (reading := readings.get(home.home)) is not None:
            load[row, : len(reading.load_wh)] = reading.unsteered_wh
            sun[row, : len(reading.sun_wh)] = reading.sun_wh
            load[row, reading.missing] = sun[row, reading.missing] = np.nan
    return load / WH_PER_KWH, sun / WH_PER_KWH
