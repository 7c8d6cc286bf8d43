"""Detect registers that count in steps too coarse for a slot, or in another unit than the meter assumes.

Both kinds agree with each other from message to message, so the filter of single messages accepts them.
"""

import math
from typing import Final

import msgspec

from market.smart_meter.registers import Registers
from wattloom import DAY_S

COARSEST_W: Final = 100
"""One step of a register may change a slot's mean power by this much: 25 Wh in a quarter hour."""

FINE_STEP_WH, ODDS = 10, 10**6
"""A register counts as coarse once the odds are `ODDS` to 1 against one with fine steps giving its values."""

LEAST_DAY_WH: Final = 200
"""A home that is lived in moves more energy in a day, whereas its kWh, read as Wh, are fewer."""


class RegisterStep(msgspec.Struct, kw_only=True):
    """Finds the step in which one register counts, as the common divisor of its latest values.

    Attributes
    ----------
    value_wh, growth_wh : the last value, and its difference from the one before
    divisor_wh : divides each value since the last one that proved a fine step
    changes : how many of these values are evidence; those of a perfectly steady load are not
    """

    value_wh: float = 0.0
    growth_wh: float = 0.0
    divisor_wh: int = 0
    changes: int = 0

    def coarse_step_wh(self, value_wh: float, slot_s: int) -> int:
        """Take the next value. If the register has moved and is too coarse, return its step; else 0."""
        growth_wh = value_wh - self.value_wh
        is_steady, self.value_wh, self.growth_wh = growth_wh == self.growth_wh, value_wh, growth_wh
        if not growth_wh:
            return 0
        whole_wh = round(value_wh) if math.isclose(value_wh, round(value_wh), rel_tol=0, abs_tol=1e-3) else 1
        divisor_wh = math.gcd(self.divisor_wh, whole_wh)
        if not self.divisor_wh or divisor_wh * 3_600 <= COARSEST_W * slot_s:
            self.divisor_wh, self.changes = whole_wh, 0
            return 0
        self.divisor_wh, self.changes = divisor_wh, self.changes + (not is_steady)
        return divisor_wh if self.changes * math.log(divisor_wh / FINE_STEP_WH) > math.log(ODDS - 1) else 0


class DayEnergy(msgspec.Struct, kw_only=True):
    """The first reading of a day, and whether any reading since had decimals below a tenth of a Wh."""

    first: Registers
    has_fine_decimals: bool = False

    def take(self, new: Registers) -> None:
        """Take the next reading of the day."""
        tenths = (10 * new.import_wh, 10 * new.export_wh)
        self.has_fine_decimals |= any(abs(each - round(each)) > 1e-3 for each in tenths)

    def implausible_wh(self, last: Registers, max_power_kw: float) -> float:
        """Return the energy until `last` if it is so little that the registers seem to be in kWh; else 0.

        Meters show no hundredths of a Wh. With such decimals, any day is doubtful that would also fit the
        connection in kWh.
        """
        moved_wh = last.import_wh + last.export_wh - self.first.import_wh - self.first.export_wh
        least_wh = max(LEAST_DAY_WH, 24 * max_power_kw * self.has_fine_decimals)
        days = (last.at_s - self.first.at_s) / DAY_S
        return moved_wh if days >= 0.5 and 0 < moved_wh < least_wh * days else 0.0
