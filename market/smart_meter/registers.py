"""Turn the readings of a meter's import and export registers into the net energy of slots."""

from collections.abc import Iterator
from typing import Annotated, Final

import msgspec
from msgspec import Meta

from market.local_time import SlotCalendar
from market.smart_meter.errors import MeterError

LONGEST_GAP_S: Final = 900
"""Longest interval at which a reader may publish its registers, s."""

BRIDGED_S: Final = LONGEST_GAP_S + 60
"""Longest gap between two register readings that is interpolated linearly, s. It includes a margin, because
readers' timers run late.
"""

Register = Annotated[float, Meta(ge=0, le=10**12)]
UnixSeconds = Annotated[float, Meta(ge=0, le=10**11)]


class Registers(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A meter's cumulative import and export, Wh, at the Unix time `at_s` (0 means now)."""

    import_wh: Register
    export_wh: Register = 0.0
    at_s: UnixSeconds = 0.0


class SlotCounter(msgspec.Struct, kw_only=True):
    """Converts register readings to slots; it keeps the last reading, and the net value at its slot's start.

    Registers are rounded at the slots' boundaries, so the slots add up to the registers' difference.
    """

    last: Registers | None = None
    at_start_wh: int | None = None

    def count(self, new: Registers, calendar: SlotCalendar) -> Iterator[tuple[int, int]]:
        """Process a register reading; yield the start and net energy of each slot that it completes.

        Raises
        ------
        MeterError : a register has gone back, or a slot's boundary lies in a gap; counting begins anew
        """
        last = self.last
        if last is not None and new.at_s <= last.at_s:
            return
        self.last, slot_s = new, calendar.slot_s
        start_s = calendar.start_of(int(new.at_s))
        if last is not None and (new.import_wh < last.import_wh or new.export_wh < last.export_wh):
            self.at_start_wh = None
            raise MeterError(
                "a register has gone back, so this day is not signed; publish totals that only grow"
            )
        if last is not None and last.at_s >= start_s:
            return
        if last is None or new.at_s - last.at_s > BRIDGED_S:
            before_wh, self.at_start_wh = self.at_start_wh, None
            if new.at_s == start_s:
                self.at_start_wh = round(_net_wh(new))
            if last is None:
                return
            if before_wh is None or self.at_start_wh is None or last.at_s < start_s - slot_s:
                gap = f"no usable registers have come for {(new.at_s - last.at_s) / 60:.0f} minutes"
                raise MeterError(f"{gap}, so this day is not signed; publish them every few minutes")
            yield start_s - slot_s, self.at_start_wh - before_wh
            return
        wh_per_s = (_net_wh(new) - _net_wh(last)) / (new.at_s - last.at_s)
        for end_s in range(calendar.start_of(int(last.at_s)) + slot_s, start_s + 1, slot_s):
            before_wh = self.at_start_wh
            self.at_start_wh = round(_net_wh(new) - wh_per_s * (new.at_s - end_s))
            if before_wh is not None:
                yield end_s - slot_s, self.at_start_wh - before_wh


def _net_wh(registers: Registers) -> float:
    return registers.import_wh - registers.export_wh
