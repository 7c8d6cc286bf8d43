"""Join a meter's import and export if they arrive in separate tables.

A stored reading has both directions, so a table with only one of them would otherwise erase the other.
"""

from collections.abc import Iterable
from datetime import date
from typing import NamedTuple

import numpy as np

from market.households.household import Household
from market.households.readings import Reading
from market.local_time import Ints
from market.meter_files.curves.meter_sides import is_register
from market.meter_files.curves.quality import Quality
from market.meter_files.meter_file import BEHIND_METER, MeteredHome
from market.storage.meter_periods import stored_reading
from market.storage.records.transaction import DayRows


class Direction(NamedTuple):
    """The only direction that a table has of a meter.

    Attributes
    ----------
    sign : 1 for import, and -1 for export
    can_join : False for generation that may be measured behind the meter, and so may not be the export
    """

    sign: int
    can_join: bool


def only_direction(meter: MeteredHome) -> Direction | None:
    """Return a meter's only direction; None if its values stand for both."""
    if len(meter.series) != 1:
        return None
    raw = meter.series[0].raw
    is_net = raw.name is not None and raw.name.net
    has_no_panels = raw.column == BEHIND_METER[0]  # which is what homes.csv means without `pv_kwh`
    if is_net or has_no_panels:
        return None
    return Direction(1, can_join=True) if meter.pv is None else Direction(-1, can_join=is_register(raw))


def stored_other_direction(
    rows: DayRows, meter: str, homes: Iterable[Household], day: date, slots: range, new: Reading, sign: int
) -> Reading | None:
    """Return a meter's stored day if it has energy of the direction that `new` lacks, and else None."""
    stored = stored_reading(rows, meter, homes, day, slots)
    return stored if has_other_direction(stored, new, sign) else None


def has_other_direction(stored: Reading, new: Reading, sign: int) -> bool:
    """Tell whether a stored day has energy of the direction that `new` lacks."""
    other_wh = _energy_wh(stored.only([mark != Quality.MISSING for mark in new.quality]), -sign)
    # Equal values come from the same table, which was first read with the wrong direction.
    is_read_again = np.array_equal(other_wh, _energy_wh(new, sign))
    return bool(other_wh.any()) and not is_read_again


def has_direction(reading: Reading, sign: int) -> bool:
    """Tell whether a reading has any import (1) or export (-1)."""
    return bool(_energy_wh(reading, sign).any())


def with_other_direction(stored: Reading, new: Reading, sign: int) -> Reading:
    """Return the direction of `new` together with the other direction of `stored`."""
    own_wh = sign * np.array(new.net_wh)
    other_wh = _energy_wh(stored, -sign)
    net_wh = sign * (own_wh - other_wh)
    both = Reading.of_meter(net_wh.tolist(), new.quality, np.minimum(own_wh, other_wh).tolist())
    return both.only([mark != Quality.MISSING for mark in new.quality])


def _energy_wh(reading: Reading, sign: int) -> Ints:
    """Return the import (1) or export (-1) of each slot, unless it is only an estimate."""
    energy_wh = np.maximum(sign * np.array(reading.net_wh), 0) + reading.two_way_or_zero_wh
    return np.where(np.array(reading.quality) > Quality.ESTIMATED, energy_wh, 0)
