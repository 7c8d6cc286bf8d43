"""Filter a meter's register values, discarding the errors of the reader device that publishes them.

Readers send zeros after a restart, misread single values, leave out a register, and repeat their last values
when they have lost the meter. A signed day cannot be taken back, so a message counts only once the messages
around it agree with it.
"""

import math
from collections.abc import Iterator
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from market.smart_meter.registers import BRIDGED_S, LONGEST_GAP_S, Register, Registers, UnixSeconds

LONGEST_STANDSTILL_S: Final = 6 * 3_600
"""If the registers do not change for this long, the reader is assumed to be faulty, s."""

MAX_POWER_KW: Final = 50.0
"""Default limit of the power between two messages; a three-phase connection of 63 A carries 44 kW."""

SHORTEST_STEP_S: Final = 120
"""The power limit takes messages to be at least this far apart, because registers advance in steps, s."""

CATCH_UP_WH, CATCH_UP_FACTOR = 50, 1.1
"""A step counts as catching up on missed energy if it exceeds the next step by this amount and by this
factor.
"""

SERIES_LENGTH: Final = 3
"""Number of messages that must agree before counting begins from them, as after a reset of the counter."""

_POWER_REMEDY: Final = "check the reader and its unit, or raise max_power_kw in meter.toml for a large site"
_STANDSTILL_REMEDY: Final = "check the reader, or set allow_standstill = true in meter.toml if it is right"


class RegisterMessage(msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """A reader's message, with the fields of `Registers`; a missing `export_wh` means that it is unknown."""

    import_wh: Register
    export_wh: Register | None = None
    at_s: UnixSeconds = 0.0

    @property
    def values_wh(self) -> tuple[float, float]:
        """The import and export registers. Export is 0 for a meter that has never reported it."""
        return self.import_wh, self.export_wh or 0.0


class ReaderLimits(NamedTuple):
    """The settings that decide which register values are plausible."""

    max_power_kw: float = MAX_POWER_KW
    allow_standstill: bool = False
    allow_coarse_registers: bool = False


class ReaderFault(NamedTuple):
    """A reader's fault, for the log. If `breaks_series`, energy since the last good reading is unknown."""

    reason: str
    breaks_series: bool = False


Findings = Iterator[Registers | ReaderFault]


class RegisterFilter(msgspec.Struct, kw_only=True):
    """Filters a reader's messages, and keeps the earlier messages that are needed to check the next one.

    Attributes
    ----------
    earlier, trusted : the last two messages that were passed on
    repeated_until_s : the time of the last message that has repeated `trusted`; 0 if none has
    pending : a plausible message that the next one may still contradict
    outliers : messages that agree with each other, but not with `trusted`
    newest_s : the time of the newest message; older ones are ignored
    """

    earlier: RegisterMessage | None = None
    trusted: RegisterMessage | None = None
    repeated_until_s: float = 0.0
    pending: RegisterMessage | None = None
    outliers: list[RegisterMessage] = []
    newest_s: float = 0.0

    def take(self, new: RegisterMessage, limits: ReaderLimits) -> Findings:
        """Take the next message; yield the registers that can now be trusted, and any faults, in order."""
        if new.at_s <= self.newest_s:
            return
        last = self.pending or self.trusted
        if new.export_wh is None and last is not None and last.export_wh:
            yield ReaderFault("it has no export_wh, as earlier ones had; publish both registers in each one")
            return
        if self.trusted is not None and (name := _blank_register(self.trusted, new)):
            yield ReaderFault(f"its {name} is 0, although the meter was not reset; check the reader")
            return
        self.newest_s = new.at_s
        if self.trusted is None or last is None or self._confirms_outliers(last, new, limits):
            yield from self._add_outlier(new, limits)
        elif _can_follow(last, new, limits):
            self.outliers = []
            yield from self._advance(new, limits)
        elif not _has_grown(last, new) and _can_follow(self.trusted, new, limits):
            self.pending, self.outliers = None, []
            yield ReaderFault("a register has gone back a little, so this message or the last one is wrong")
        else:
            yield ReaderFault("its registers do not fit the earlier ones; they count if later ones agree")
            if _has_grown(last, new):
                yield from self._release(new)
            yield from self._add_outlier(new, limits)

    def _confirms_outliers(self, last: RegisterMessage, new: RegisterMessage, limits: ReaderLimits) -> bool:
        """Tell whether a message continues the series of outliers.

        This is checked first, because after enough time a jump would look like a plausible step.
        """
        if not self.outliers or not _can_follow(self.outliers[-1], new, limits):
            return False
        return len(self.outliers) > 1 or _has_grown(last, self.outliers[-1])

    def _add_outlier(self, new: RegisterMessage, limits: ReaderLimits) -> Findings:
        """Collect messages that agree with each other, and count from them once there are enough."""
        if not any(new.values_wh):  # zeros may begin a series, but never confirm one
            is_starting = self.trusted is None and self.outliers and any(self.outliers[-1].values_wh)
            if not is_starting:
                self.outliers = [new]
            return
        if self.outliers and not _can_follow(self.outliers[-1], new, limits):
            if _has_grown(self.outliers[-1], new):
                yield ReaderFault(f"the registers grow too fast; {_POWER_REMEDY}")
            self.outliers = []
        self.outliers.append(new)
        if len(self.outliers) < SERIES_LENGTH:
            return
        first, *later = self.outliers
        # The zeros are from a restart, and the counter's real value is still small.
        if not any(first.values_wh) and _catches_up(first, *later):
            self.outliers = later
            return
        yield from self._release(None)
        if self.trusted is not None:
            yield ReaderFault(_break_reason(self.trusted, first), breaks_series=True)
        self.trusted, self.outliers = None, []
        yield self._trust(first)
        for reading in later:
            yield from self._advance(reading, limits)

    def _advance(self, new: RegisterMessage, limits: ReaderLimits) -> Findings:
        """Take a plausible message, which confirms the pending one."""
        yield from self._release(new)
        if self.trusted is None or new.values_wh != self.trusted.values_wh:
            if self._is_steady(new):
                yield self._trust(new)
            else:
                self.pending = new
        elif limits.allow_standstill:
            yield self._trust(new)
        else:
            if self.repeated_until_s < self.trusted.at_s + LONGEST_STANDSTILL_S <= new.at_s:
                stood = f"both registers are unchanged for {LONGEST_STANDSTILL_S // 3_600} hours"
                yield ReaderFault(f"{stood}; {_STANDSTILL_REMEDY}", breaks_series=True)
            self.repeated_until_s = new.at_s

    def _is_steady(self, new: RegisterMessage) -> bool:
        """Tell whether a message continues the trend of the last two, so it needs no confirmation."""
        if self.earlier is None or self.trusted is None or self.repeated_until_s:
            return False
        share = (new.at_s - self.trusted.at_s) / (self.trusted.at_s - self.earlier.at_s)
        registers = zip(self.earlier.values_wh, self.trusted.values_wh, new.values_wh, strict=True)
        return all(abs(third - second - (second - first) * share) <= 1 for first, second, third in registers)

    def _release(self, following: RegisterMessage | None) -> Findings:
        """Yield the pending message, preceded by readings for any genuine standstill that it ends."""
        pending, self.pending = self.pending, None
        if pending is None or self.trusted is None:
            return
        since_s, until_s = self.trusted.at_s, self.repeated_until_s
        if 0 < until_s < since_s + LONGEST_STANDSTILL_S:
            repeat = replace(self.trusted, at_s=until_s)
            if (
                following
                and pending.at_s - until_s <= BRIDGED_S
                and not _catches_up(repeat, pending, following)
            ):
                for step in range(1, math.ceil((until_s - since_s) / LONGEST_GAP_S)):
                    yield self._trust(replace(repeat, at_s=since_s + step * LONGEST_GAP_S))
                yield self._trust(repeat)
            elif pending.at_s - since_s > BRIDGED_S:
                stood = f"the registers stood still for {(until_s - since_s) / 60:.0f} minutes"
                yield ReaderFault(f"{stood} and then jumped; {_STANDSTILL_REMEDY}", breaks_series=True)
        yield self._trust(pending)

    def _trust(self, message: RegisterMessage) -> Registers:
        self.earlier, self.trusted, self.repeated_until_s = self.trusted, message, 0.0
        return Registers(import_wh=message.import_wh, export_wh=message.export_wh or 0.0, at_s=message.at_s)


def _blank_register(old: RegisterMessage, new: RegisterMessage) -> str:
    """Return the name of a register that has fallen to zero while the other one counts on; else nothing.

    Readers publish zero for a register that they have not read, whereas a reset lowers both.
    """
    (old_import_wh, old_export_wh), (import_wh, export_wh) = old.values_wh, new.values_wh
    if import_wh == 0 < old_import_wh and export_wh >= old_export_wh > 0:
        return "import_wh"
    if export_wh == 0 < old_export_wh and import_wh >= old_import_wh > 0:
        return "export_wh"
    return ""


def _has_grown(old: RegisterMessage, new: RegisterMessage) -> bool:
    """Tell whether neither register has gone back."""
    return all(after >= before for before, after in zip(old.values_wh, new.values_wh, strict=True))


def _can_follow(old: RegisterMessage, new: RegisterMessage, limits: ReaderLimits) -> bool:
    """Tell whether the new register values can plausibly follow the old ones on the same meter."""
    if old.export_wh is None and new.export_wh:
        return False
    most_wh = 1_000 * limits.max_power_kw * max(new.at_s - old.at_s, SHORTEST_STEP_S) / 3_600
    return _has_grown(old, new) and _step_wh(old, new) <= most_wh


def _step_wh(old: RegisterMessage, new: RegisterMessage) -> float:
    return sum(new.values_wh) - sum(old.values_wh)


def _catches_up(first: RegisterMessage, second: RegisterMessage, third: RegisterMessage) -> bool:
    """Tell whether the first of two steps is so much steeper that it may include earlier, missed energy."""
    expected_wh = _step_wh(second, third) * (second.at_s - first.at_s) / (third.at_s - second.at_s)
    values = [value for each in (first, second, third) for value in each.values_wh]
    resolution_wh = next(
        (unit for unit in (1_000, 500, 250, 100) if all(each % unit == 0 for each in values)), 0
    )
    margin_wh = max(CATCH_UP_WH, resolution_wh)
    return _step_wh(first, second) > max(expected_wh + margin_wh, expected_wh * CATCH_UP_FACTOR)


def _break_reason(old: RegisterMessage, new: RegisterMessage) -> str:
    if not _has_grown(old, new):
        return "a register has gone back, as after a reset; counting goes on from the new values"
    if old.export_wh is None and new.export_wh:
        return "earlier messages had no export_wh; counting goes on with both registers"
    return f"the registers have jumped by {_step_wh(old, new):.0f} Wh; {_POWER_REMEDY}"
