"""Combine an NMI's data streams into use and generation, handling revised days and meter changes.

A suffix's letter says what a stream measures, as the market sees it: E is exported to the home, B imported
from it. Its second character tells the meter's elements apart, which are added.
Source: AEMO, "National Metering Identifier Procedure".
"""

import math
import re
from collections.abc import Iterable, Mapping, Sequence
from datetime import date, timedelta
from functools import reduce
from typing import NamedTuple

import numpy as np

from market.meter_files.columns import Channel
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.standards.directed_energy import MEANINGS, Flow, record_flows
from market.meter_files.tables.zones import Bools
from wattloom import DAY_S
from wattloom.messages import Message, prefixed

LETTERS = {Channel.LOAD: "EDF", Channel.PV: "BAC", None: "N"}
"""Suffix letters by direction, in order of preference: master meter, average of both, check meter."""
CHANNELS = {letter: channel for channel, letters in LETTERS.items() for letter in letters}
OTHERS = {
    **dict.fromkeys("JKLPQRX", Message("reactive energy")),
    **dict.fromkeys("STU", Message("apparent energy")),
    **dict.fromkeys("HMWY", Message("Q or par metering")),
    **dict.fromkeys("VZ", Message("voltage or current")),
    "G": Message("power factor"),
}
KILOS = {"wh": 1e-3, "kwh": 1.0, "mwh": 1e3, "w": 1e-3, "kw": 1.0, "mw": 1e3}
OTHER_UNITS = re.compile(r"[km]?(va|var)h?|k?[va]|pf")


class Stream(NamedTuple):
    """A parsed record 200; `channel` is None for net energy, `listed` has all suffixes of the NMI."""

    line: int
    suffix: str
    channel: Channel | None
    unit: str
    serial: str
    listed: frozenset[str]
    step_s: int = 0

    @property
    def kwh_per_value(self) -> float:
        """The factor that converts a value to kWh."""
        return KILOS[self.unit] * (1.0 if self.unit.endswith("h") else self.step_s / 3600)


class Day(NamedTuple):
    """A parsed record 300; `number` is days since 1970, and `updated` a sortable timestamp or empty."""

    stream: Stream
    number: int
    updated: str
    flow: Flow


def stream_of(recording: Recording, line: int, cells: Sequence[str]) -> Stream | Message:
    """Return a record 200's stream of active energy, or else the reason for ignoring it.

    Raises
    ------
    DataError : suffix and unit contradict each other, or the suffix names no direction
    """
    suffix = (cells[4] or cells[3]).upper()
    unit = cells[7].lower()
    letter = suffix[:1] if re.fullmatch("[A-Z][0-9A-Z]", suffix) else ""
    if letter in CHANNELS and unit in KILOS:
        listed = frozenset(re.findall("[A-Z][0-9A-Z]", cells[2].upper()))
        return Stream(line, suffix, CHANNELS[letter], unit, cells[6], listed)
    if letter in OTHERS and unit not in KILOS:
        return OTHERS[letter]
    if letter not in CHANNELS and OTHER_UNITS.fullmatch(unit):
        return Message("values in %(unit)s", unit=cells[7])
    if letter in CHANNELS:
        problem = Message(
            "register %(register)s is active energy, but its unit is %(unit)s",
            register=suffix,
            unit=repr(cells[7][:20]),
        )
        raise recording.fail(line, "UOM", problem, Message("ask the sender whether it is Wh, kWh or MWh"))
    problem = Message(
        "suffix %(suffix)s does not say whether the home used or generated these %(unit)s",
        suffix=repr(suffix[:20]),
        unit=cells[7][:20],
    )
    raise recording.fail(line, "NMISuffix", problem, Message("ask the sender: E1 is use, B1 is generation"))


def record_meter(
    recording: Recording, nmi: str, days: Sequence[Day], spans: Mapping[str, range], *, offset_s: int
) -> None:
    """Record the use and generation of one meter (NMI) in its longest interval. May raise `DataError`.

    `spans` has the days from each register's first to its last in the whole file, of which `days` is a part.
    """
    meter = _Meter(recording, nmi, _counting(recording, nmi, days, spans), spans)
    starts_s = np.add.outer(np.array(meter.numbers) * DAY_S - offset_s, np.arange(0, DAY_S, meter.step_s))
    flows = meter.flows()
    record_flows(
        recording, nmi, flows, starts_s=starts_s.ravel(), step_s=meter.step_s, column="IntervalValue"
    )


def _counting(recording: Recording, nmi: str, days: Sequence[Day], spans: Mapping[str, range]) -> list[Day]:
    """Drop days that duplicate the energy of a better register, and record a finding for each register."""
    present = {(day.stream.suffix, day.number) for day in days}
    directed = {day.number for day in days if day.stream.channel is not None}

    def counts(day: Day) -> bool:
        suffix, letters = day.stream.suffix, LETTERS[day.stream.channel]
        if day.stream.channel is None:
            return day.number not in directed
        return not any(
            (each + suffix[1], day.number) in present for each in letters[: letters.index(suffix[0])]
        )

    kept = list(filter(counts, days))
    used = {day.stream.suffix for day in kept}
    for suffix in dict.fromkeys(day.stream.suffix for day in days):
        subject = Message("register %(register)s of %(meter)s", register=suffix, meter=nmi)
        if suffix not in used:
            reason = Message("check meter, average or net of energy that is counted already")
            recording.findings.ignored(subject, reason)
            continue
        recording.findings.understood(subject, MEANINGS[CHANNELS[suffix[0]]])
        if suffix[0] in "CF":
            warning = Message(
                "%(meter)s: the check meter %(register)s stands in for its master meter",
                meter=nmi,
                register=suffix,
            )
            recording.findings.warn(warning, home=nmi)
    listed = frozenset().union(*(day.stream.listed for day in days))
    if absent := sorted(each for each in listed - set(spans) if each[0] in "EB"):
        text = Message(
            "%(meter)s: its configuration lists %(registers)s, of which the file has no values",
            meter=nmi,
            registers=", ".join(absent),
        )
        recording.findings.warn(text, home=nmi)
    return kept


class _Meter:
    """The registers of one NMI, aligned on all days for which any of them has data."""

    def __init__(
        self, recording: Recording, nmi: str, days: Sequence[Day], spans: Mapping[str, range]
    ) -> None:
        self._recording = recording
        self._nmi = nmi
        self._spans = spans
        self.numbers = sorted({day.number for day in days})
        lengths_s = {day.stream.step_s for day in days}
        self.step_s = math.lcm(*lengths_s)
        if len(lengths_s) > 1:
            minutes = " and ".join(str(each // 60) for each in sorted(lengths_s))
            meaning = f"intervals of {minutes} minutes, added up to {self.step_s // 60}"
            recording.findings.understood(f"interval length of {nmi}", meaning)
        self._per_day = DAY_S // self.step_s
        versions: dict[str, dict[int, list[Day]]] = {each: {} for each in spans if each[0] in "EB"}
        for day in days:
            joined = day._replace(flow=day.flow.joined(self.step_s // day.stream.step_s))
            versions.setdefault(day.stream.suffix, {}).setdefault(day.number, []).append(joined)
        room = len(versions) * len(self.numbers) * self._per_day
        recording.count(room)  # refuses before the memory is taken
        recording.count(-room)
        self._versions = versions
        self._registers = {suffix: self._register(suffix, each) for suffix, each in versions.items()}

    def flows(self) -> dict[Channel, Flow]:
        """Return use and generation; an interval is missing if an active register has no value for it."""
        if not any(each.known.any() for each in self._registers.values()):
            line = max(int(each.lines.max()) for each in self._registers.values())
            problem = Message("all intervals of %(meter)s are null or blank", meter=self._nmi)
            raise self._recording.fail(line, None, problem, Message("ask the sender for its readings"))
        if absent := self.numbers[-1] + 1 - self.numbers[0] - len(self.numbers):
            after = self.numbers[int((np.diff(self.numbers) > 1).argmax())]
            warning = Message(
                "lacks %(count)s of its days, the first after %(day)s", count=absent, day=_named([after])
            )
            self._warn(warning)
        parts: dict[Channel, list[Flow]] = {}
        for suffix in self._registers:
            flow = self._whole(suffix)
            channel = CHANNELS[suffix[0]]
            for direction, part in (flow.split() if channel is None else {channel: flow}).items():
                parts.setdefault(direction, []).append(part)
        return {channel: reduce(Flow.plus, each) for channel, each in parts.items()}

    def _register(self, suffix: str, versions: Mapping[int, Sequence[Day]]) -> Flow:
        blank = Flow.blank(self._per_day)
        revised = list[int]()
        flows = []
        for number in self.numbers:
            same_day = versions.get(number, ())
            flows.append(reduce(self._newer, same_day).flow if same_day else blank)
            if len(same_day) > 1 and len({each.flow.kwh.tobytes() for each in same_day}) > 1:
                revised.append(number)
        if revised:
            warning = Message(
                "register %(register)s has several versions of %(days)s; the newest values count",
                register=suffix,
                days=_named(revised),
            )
            self._warn(warning)
        return Flow(*map(np.concatenate, zip(*flows, strict=True)))

    def _newer(self, one: Day, other: Day) -> Day:
        """Merge two versions of a day; an estimate or null never replaces a better value."""
        is_dated = bool(one.updated and other.updated) and one.updated != other.updated
        old, new = (other, one) if is_dated and other.updated < one.updated else (one, other)
        ours, theirs = old.flow, new.flow
        differ = ours.known & theirs.known & ~np.isclose(ours.kwh, theirs.kwh, rtol=0.0, atol=1e-9)
        serials = {old.stream.serial, new.stream.serial} - {""}
        if len(serials) == 2 and not ((ours.kwh > 0) & (theirs.kwh > 0)).any():  # the meter was changed
            both = ours.plus(theirs)
            return new._replace(flow=both.replaced(~ours.known, theirs).replaced(~theirs.known, ours))
        if not is_dated and (differ & (ours.qualities == theirs.qualities)).any():
            problem = Message(
                "repeats %(day)s of register %(register)s with other values than line %(line)s, and "
                "neither is newer or better",
                day=_named([new.number]),
                register=new.stream.suffix,
                line=ours.lines.max(),
            )
            remedy = Message("remove the wrong line")
            raise self._recording.fail(int(theirs.lines.max()), None, problem, remedy)
        wins = (theirs.qualities >= ours.qualities) | (is_dated & (theirs.qualities > Quality.ESTIMATED))
        return new._replace(flow=ours.replaced(wins, theirs))

    def _whole(self, suffix: str) -> Flow:
        """Return a register's flow, filled with zeros for the time when the register was not in use."""
        flow, channel = self._registers[suffix], CHANNELS[suffix[0]]
        if flow.known.all():
            return flow
        others = {name: each for name, each in self._registers.items() if name != suffix}
        lacks = ~flow.known & _any((each.known for each in others.values()), flow.kwh.size)
        has_record = self._daily(number in self._versions[suffix] for number in self.numbers)
        span = self._spans[suffix]
        before = ~np.logical_or.accumulate(flow.known) & (span.start >= self.numbers[0])
        after = ~_until_last(flow.known) & (span.stop <= self.numbers[-1] + 1)
        gone = self._unlisted(suffix, others) | self._stood_in(suffix, others)
        for other in others.values():
            if self._hands_over(flow, other):
                gone |= after
            if self._hands_over(other, flow):
                gone |= before
        alike = _any(
            (each.known for name, each in others.items() if CHANNELS[name[0]] is channel), lacks.size
        )
        doubted = ~gone & ~has_record & ((before | after) & alike | before & (channel is Channel.PV))
        if days := self._days_with(lacks & gone & flow.known.any()):
            warning = Message(
                "register %(register)s begins, ends or pauses, and counts as 0 where it is out of use on "
                "%(days)s",
                register=suffix,
                days=days,
            )
            self._warn(warning)
        if days := self._days_with(lacks & doubted):
            warning = Message(
                "register %(register)s has no record of %(days)s, and is estimated as 0 there",
                register=suffix,
                days=days,
            )
            self._warn(warning)
        if days := self._days_with(~flow.known & ~(lacks & (gone | doubted))):
            warning = Message(
                "register %(register)s lacks values on %(days)s: null, blank or not there",
                register=suffix,
                days=days,
            )
            self._warn(warning)
        return flow.zeroed(lacks & gone).zeroed(lacks & doubted, Quality.ESTIMATED)

    def _days_with(self, marks: Bools) -> date | Message | None:
        """Name the days that have a marked interval, if there are any."""
        numbers = np.array(self.numbers)[marks.reshape(-1, self._per_day).any(axis=1)]
        return _named(numbers.tolist()) if numbers.size else None

    def _unlisted(self, suffix: str, others: Mapping[str, Flow]) -> Bools:
        """Return the intervals in which another register is active and its configuration omits this one."""
        found = np.zeros(len(self.numbers) * self._per_day, dtype=bool)
        for name, other in others.items():
            streams = (self._versions[name].get(number, ()) for number in self.numbers)
            listed = (frozenset().union(*(day.stream.listed for day in each)) for each in streams)
            found |= other.known & self._daily(name in each and suffix not in each for each in listed)
        return found

    def _stood_in(self, suffix: str, others: Mapping[str, Flow]) -> Bools:
        """Return a mask of the intervals covered instead by a check meter, its master meter or net energy."""
        channel = CHANNELS[suffix[0]]
        return _any(
            (
                other.known
                for name, other in others.items()
                if (name[1] == suffix[1] and CHANNELS[name[0]] is channel)
                or (CHANNELS[name[0]] is None) != (channel is None)
            ),
            len(self.numbers) * self._per_day,
        )

    def _hands_over(self, old: Flow, new: Flow) -> bool:
        """Tell whether one register ends within a day of when another begins, as at a change of meter."""
        ended = np.flatnonzero(old.known)
        begun = np.flatnonzero(new.known)
        if not ended.size or not begun.size or begun[0] <= ended[0] or begun[-1] <= ended[-1]:
            return False
        return bool(0 <= ended[-1] + 1 - begun[0] <= self._per_day)

    def _daily(self, marks: Iterable[bool]) -> Bools:
        return np.repeat(np.fromiter(marks, dtype=bool), self._per_day)

    def _warn(self, text: Message) -> None:
        self._recording.findings.warn(prefixed(self._nmi, text), home=self._nmi)


def _any(marks: Iterable[Bools], size: int) -> Bools:
    return reduce(np.logical_or, marks, np.zeros(size, dtype=bool))


def _until_last(known: Bools) -> Bools:
    return np.logical_or.accumulate(known[::-1])[::-1]


def _named(numbers: Sequence[int]) -> date | Message:
    """Return day numbers since 1970 as one date, or as a count with its first and last date."""
    first, last = (date(1970, 1, 1) + timedelta(days=number) for number in (numbers[0], numbers[-1]))
    if len(numbers) == 1:
        return first
    return Message("%(count)s days from %(first)s to %(last)s", count=len(numbers), first=first, last=last)
