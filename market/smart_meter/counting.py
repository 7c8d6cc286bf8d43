"""Count slots from a reader's messages: filter the registers, then divide their energy among the slots."""

from collections.abc import Iterator

import msgspec

from market.local_time import SlotCalendar
from market.smart_meter.errors import MeterError
from market.smart_meter.register_filter import ReaderFault, ReaderLimits, RegisterFilter, RegisterMessage
from market.smart_meter.register_scale import DayEnergy, RegisterStep
from market.smart_meter.registers import Registers, SlotCounter


class FilteredCounter(SlotCounter, kw_only=True):
    """A `SlotCounter` that filters its input. It can also be loaded from a plain `SlotCounter`'s JSON."""

    filter: RegisterFilter = msgspec.field(default_factory=RegisterFilter)
    import_step: RegisterStep = msgspec.field(default_factory=RegisterStep)
    export_step: RegisterStep = msgspec.field(default_factory=RegisterStep)
    day: DayEnergy | None = None

    def __post_init__(self) -> None:
        if self.last is None or self.filter.newest_s:
            return
        if self.last.import_wh or self.at_start_wh is not None:
            trusted = RegisterMessage(**msgspec.structs.asdict(self.last))
            self.filter = RegisterFilter(trusted=trusted, newest_s=trusted.at_s)
        else:  # the stored counter had no filter, and holds the zeros of a reader's restart
            self.last = None

    def take(
        self, message: RegisterMessage, calendar: SlotCalendar, limits: ReaderLimits
    ) -> Iterator[tuple[int, int] | ReaderFault]:
        """Process a message; yield faults, and the start and net energy of each newly confirmed slot."""
        for found in list(self.filter.take(message, limits)):
            if isinstance(found, ReaderFault):
                if found.breaks_series:
                    self.last = self.at_start_wh = None
                yield found
                continue
            for reason in self._doubts(found, calendar, limits):
                self.last = self.at_start_wh = None
                yield ReaderFault(reason, breaks_series=True)
            try:
                yield from self.count(found, calendar)
            except MeterError as error:
                yield ReaderFault(str(error), breaks_series=True)

    def _doubts(self, new: Registers, calendar: SlotCalendar, limits: ReaderLimits) -> Iterator[str]:
        """Yield the reasons why the step or the unit of the registers rules out the slot of this reading."""
        if limits.allow_standstill:  # an empty flat uses almost nothing, and its registers rarely move
            return
        steps = {"import": (self.import_step, new.import_wh), "export": (self.export_step, new.export_wh)}
        for name, (step, value_wh) in steps.items():
            if (
                step_wh := step.coarse_step_wh(value_wh, calendar.slot_s)
            ) and not limits.allow_coarse_registers:
                yield (
                    f"the {name} register counts in steps of {step_wh} Wh, which is too coarse for slots of "
                    f"{calendar.slot_s // 60} minutes; enter the meter's PIN and let the reader publish all "
                    "decimals, or set allow_coarse_registers = true in meter.toml"
                )
        day = self.day or DayEnergy(first=new)
        day.take(new)
        if calendar.day(int(day.first.at_s)) != calendar.day(int(new.at_s)):
            if moved_wh := day.implausible_wh(new, limits.max_power_kw):
                yield (
                    f"the registers have grown by only {moved_wh:.3g} Wh in a day, so their unit seems to be "
                    'kWh; set unit = "kWh" under [reader] in meter.toml, or allow_standstill = true if the '
                    "home is empty"
                )
            day = DayEnergy(first=new)
        self.day = day
