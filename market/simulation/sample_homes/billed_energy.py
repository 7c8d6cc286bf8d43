"""A measured home's energy in the form that an invoice needs."""

from dataclasses import replace

import numpy as np

from market.local_time import Ints
from market.simulation.sample_homes.measurements import MeasuredDays, MeasuredHome
from market.tariffs.invoice_lines import Delivered
from market.units import WH_PER_KWH


def alone(measured: MeasuredDays, home: MeasuredHome) -> Delivered:
    """Return a home's energy as if nothing were shared, rounded to Wh so that the total is preserved."""
    counted_wh = np.rint(1000 * np.cumsum(home.load_kwh - home.pv_kwh)).astype(np.int64)
    delivered = Delivered.alone(measured.slot_start_s, measured.slot_s, np.diff(counted_wh, prepend=0))
    return replace(delivered, reading_s=home.reading_s)


def two_way_wh(home: MeasuredHome) -> Ints:
    """Return the smaller of a meter's import and export in each slot, (T,); zeros without both registers."""
    smaller_kwh = np.minimum(home.load_kwh, home.pv_kwh).clip(min=0) * home.has_registers
    counted_wh = np.rint(WH_PER_KWH * np.cumsum(smaller_kwh)).astype(np.int64)
    return np.asarray(np.diff(counted_wh, prepend=0))
