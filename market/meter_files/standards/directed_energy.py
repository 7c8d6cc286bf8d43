"""Shared parts of the readers of standard formats: energy in one direction, and how to record it."""

from collections.abc import Mapping
from typing import NamedTuple

import numpy as np

from market.homes.checks import FloatArray
from market.local_time import Ints
from market.meter_files.columns import Channel, Label, Unit, Value
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.tables.zones import Bools

MEANINGS = {
    Channel.LOAD: "use",
    Channel.PV: "generation",
    None: "net energy: use where positive, generation where negative",
}
"""The description of each direction for the findings; the key None stands for net energy."""


class Flow(NamedTuple):
    """Energy in intervals of one length, (T,) each; `kwh` is NaN where it is unknown."""

    kwh: FloatArray
    qualities: Ints
    lines: Ints

    @classmethod
    def blank(cls, intervals: int) -> "Flow":
        """Return a flow in which all intervals are missing."""
        return cls(np.full(intervals, np.nan), np.zeros(intervals, np.int8), np.zeros(intervals, np.int32))

    @property
    def known(self) -> Bools:
        """Whether each interval has a value."""
        return ~np.isnan(self.kwh)

    def at(self, chosen: Ints | Bools) -> "Flow":
        """Return the intervals selected by an array of indices or a boolean mask."""
        return Flow(self.kwh[chosen], self.qualities[chosen], self.lines[chosen])

    def joined(self, count: int) -> "Flow":
        """Sum every `count` intervals into one, which gets the worst of their qualities."""
        if count == 1:
            return self
        kwh, qualities, lines = (each.reshape(-1, count) for each in self)
        return Flow(kwh.sum(axis=1), qualities.min(axis=1), lines.max(axis=1))

    def plus(self, other: "Flow", *, sign: int = 1) -> "Flow":
        """Return the sum or difference of two flows, missing where either is."""
        qualities = np.minimum(self.qualities, other.qualities)
        return Flow(self.kwh + sign * other.kwh, qualities, np.maximum(self.lines, other.lines))

    def replaced(self, where: Bools, other: "Flow") -> "Flow":
        """Return a copy that has the intervals of `other` where the mask `where` is true."""
        return Flow(*(np.where(where, theirs, ours) for ours, theirs in zip(self, other, strict=True)))

    def zeroed(self, where: Bools, quality: Quality = Quality.MEASURED) -> "Flow":
        """Return a copy with zero energy of the given quality where the mask `where` is true."""
        return Flow(np.where(where, 0.0, self.kwh), np.where(where, quality, self.qualities), self.lines)

    def split(self) -> dict[Channel, "Flow"]:
        """Split net energy into use (its positive part) and generation (its negative part)."""
        return {
            Channel.LOAD: self._replace(kwh=np.maximum(self.kwh, 0.0)),
            Channel.PV: self._replace(kwh=np.maximum(-self.kwh, 0.0)),
        }


def record_flows(
    recording: Recording,
    home: str,
    flows: Mapping[Channel, Flow],
    *,
    starts_s: Ints,
    step_s: int,
    column: str,
    unit: Unit = Unit.KWH,
) -> None:
    """Record a home's use and generation in intervals that begin at `starts_s`, Unix seconds.

    `unit` is the file's own unit of energy, which `readings check` names.
    """
    recording.label = Label.START
    recording.specified.add(home)
    for channel, flow in flows.items():
        recording.extend(
            Value(0, column, channel, unit=unit),
            home=home,
            clock_s=starts_s,
            offset_s=0,
            values=flow.kwh / unit.per_kilo,
            lines=flow.lines,
            qualities=flow.qualities,
            length_s=step_s,
        )
