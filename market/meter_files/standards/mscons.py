"""MSCONS, the EDIFACT message of German and Austrian load curves: its envelopes, meters and line items.

UNB ── UNH, BGM ── LOC (a meter) ── LIN, PIA (an OBIS code) ── QTY, DTM, STS (a value) ── UNT ── UNZ
Sources: BDEW, EDI@Energy MSCONS 2.x (D.04B); UN/EDIFACT D.99A. A "line" is the number of a segment.
"""

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import IO

import numpy as np

from market.meter_files.columns import Channel
from market.meter_files.curves.recording import Recording
from market.meter_files.standards.directed_energy import MEANINGS, record_flows
from market.meter_files.standards.edifact import (
    AGAIN,
    MAX_SEGMENT,
    Segment,
    parse_segment,
    segment_texts,
    signs_of,
)
from market.meter_files.standards.mscons_meters import (
    OBIS,
    EdifactMessage,
    Register,
    RegisterCurve,
    join_curves,
    register_of,
)
from market.meter_files.standards.mscons_values import (
    END,
    LENGTH,
    OTHER,
    QUANTITY,
    START,
    TIMES,
    UNITS,
    Rows,
    SegmentRows,
    moment_s,
    read_values,
)
from market.meter_files.standards.other_formats import edifact_name
from market.meter_files.tables.table import DataError, NoReadings, UnreadEdifact
from wattloom.messages import Message, Text, figure, join_messages, prefixed

NAME = "MSCONS"
METERING_POINT = "172"
CANCELLATION, REPLACEMENTS = "1", ("4", "5")
"""Message function codes in the BGM segment: 1 is a cancellation, 4 a change and 5 a replacement."""
BETWEEN_MESSAGES = ("UNA", "UNB", "UNG", "UNE", "UNH", "UNZ")
ENDS_ITEM = ("NAD", "LOC", "LIN", "PIA", "UNT")
TAG = re.compile("[A-Z]{3}")
A_VALUE = Message("a value")
LOAD_CURVES = Message("ask for load curves of electricity (Lastgang) as MSCONS")


class Mscons:
    """Reads one file or several, whose later messages may replace or cancel earlier ones."""

    def __init__(self, recording: Recording) -> None:
        self._recording = recording
        self._findings = recording.findings
        self._curves: dict[str, list[RegisterCurve]] = {}
        self._messages: list[EdifactMessage] = []
        self._ignored: dict[str, Message] = {}
        self._rows: dict[str, SegmentRows] = {}
        self._has_values = False

    def read(self, stream: IO[bytes], signs: str) -> None:
        """Parse one file's messages; raise `NoReadings` if none is MSCONS, or `DataError` if faulty."""
        recording = self._recording
        kinds = dict[str, None]()
        rows = self._rows.setdefault(signs, SegmentRows(recording, signs))  # a zip file's members share times
        for message, item in _Interchanges(recording, signs).items(stream, rows):
            if item is not None:
                self._take(message, item)
            elif message.kind == NAME:
                self._messages.append(message)
            else:
                subject = Message("messages %(kind)s", kind=message.kind)
                reason = Message("no load curves")
                self._findings.ignored(subject, reason)
            kinds[message.kind] = None
        if NAME not in kinds:
            problem = (
                Message("is %(format)s, which is not read", format=edifact_name(next(iter(kinds))))
                if kinds
                else Message("has no message")
            )
            error = UnreadEdifact if kinds else NoReadings
            raise error(file=recording.file, part=recording.part, problem=problem, remedy=LOAD_CURVES)

    def _take(self, message: EdifactMessage, item: "_Item") -> None:
        if message.kind != NAME or message.function == CANCELLATION:
            return
        recording = self._recording
        register = register_of(item.product)
        if item.location != METERING_POINT:
            self._ignore(f"LOC+{item.location[:3]}", Message("a profile or a sum, no metering point"))
            return
        if not isinstance(register, Register):
            code = item.product[:35]
            subject = (
                Message("register %(register)s", register=code)
                if code
                else Message("register without a name")
            )
            self._ignore(subject, register)
            if not OBIS.match(item.product):
                text = Message(
                    "%(subject)s of %(meter)s does not count: %(reason)s",
                    subject=subject,
                    meter=item.meter,
                    reason=register,
                )
                self._findings.warn(text, home=item.meter)
            return
        try:
            if item.flaw is not None:
                raise item.flaw
            values = read_values(
                recording, item.meter, *item.values(), item.period, is_power=register.is_power
            )
        except DataError as fault:
            recording.leave_out(item.meter, fault)
            return
        if values is None:
            self._ignore(
                Message("totals of %(code)s", code=register.code),
                Message("energy of days or months, no load curve"),
            )
            return
        self._has_values = True
        form = "mean power" if register.is_power else "energy per interval"
        self._findings.understood(f"register {register.code}", f"{MEANINGS[register.channel]}, {form}")
        values.corrected[:] |= message.function in REPLACEMENTS
        if (wanted := recording.wanted(values.starts_s)) is not True:
            values = values.where(np.asarray(wanted))
        recording.count(values.starts_s.size)
        if values.starts_s.size:
            curve = RegisterCurve(message, item.version_s or message.made_s, register, values)
            self._curves.setdefault(item.meter, []).append(curve)

    def _ignore(self, subject: Text, reason: Text) -> None:
        self._ignored[str(subject)] = prefixed(subject, reason)
        self._findings.ignored(subject, reason)

    def finish(self) -> None:
        """Add all parsed meters to the recording. May raise `DataError`."""
        recording = self._recording
        cancelled = self._cancelled()
        if not self._messages:
            return
        self._findings.layout = self._findings.layout or NAME
        is_austrian = any(meter.startswith("AT") for meter in self._curves)
        recording.zone = recording.zone or ("Europe/Vienna" if is_austrian else "Europe/Berlin")
        for meter in list(self._curves):
            curves = self._curves.pop(meter)
            recording.count(-sum(each.values.starts_s.size for each in curves))  # counted again as series
            if meter not in (recording.faults or {}):
                self._record(meter, [each for each in curves if each.message not in cancelled])
        recording.part = ""
        if not (recording.series or recording.faults) and (cancelled or not self._has_values):
            reasons = join_messages(list(self._ignored.values())[:3]) or Message("no values")
            problem = Message("is MSCONS without load curves (%(reasons)s)", reasons=reasons)
            raise recording.fail(None, None, problem, LOAD_CURVES)

    def _cancelled(self) -> set[EdifactMessage]:
        """Return the messages that others cancel, by their sender and document number."""
        documents = dict[tuple[str, str], list[EdifactMessage]]()
        cancelled = set[EdifactMessage]()
        for message in self._messages:
            if message.function != CANCELLATION:
                documents.setdefault((message.sender, message.document), []).append(message)
        for message in (each for each in self._messages if each.function == CANCELLATION):
            for name in message.cancels or [message.document]:
                named = documents.get((message.sender, name), [])
                found = [each for each in named if each.made_s <= message.made_s]
                cancelled.update(found)
                stays = Message(
                    "cancelled, but not in this file; if it was imported, its values stay until replaced"
                )
                state = Message("cancelled") if found else stays
                self._ignore(Message("message %(name)s", name=name), state)
                self._findings.warn(Message("message %(name)s is %(state)s", name=name, state=state))
        return cancelled

    def _record(self, meter: str, curves: list[RegisterCurve]) -> None:
        recording = self._recording
        by_channel = dict[Channel, list[RegisterCurve]]()
        for curve in curves:
            by_channel.setdefault(curve.register.channel, []).append(curve)
        try:
            joined = {way: join_curves(recording, meter, each) for way, each in by_channel.items()}
        except DataError as fault:
            recording.leave_out(meter, fault)
            return
        for channel, (starts_s, step_s, flow, corrected_s) in joined.items():
            record_flows(recording, meter, {channel: flow}, starts_s=starts_s, step_s=step_s, column="QTY")
            recording.corrected_s.setdefault(meter, set()).update(corrected_s.tolist())


class _Item:
    """The MSCONS line item that is being read, with the data from its meter's segments."""

    def __init__(self) -> None:
        self.location = self.meter = self.product = ""
        self.period: dict[int, int] = {}
        self.version_s = 0
        self.flaw: DataError | None = None
        self.blocks: list[tuple[int, Rows]] = []

    def add(self, line: int, rows: Rows) -> None:
        """Append parsed segments; times that precede the first value describe the whole period."""
        head = 0
        while not self.blocks and head < rows.size and (kind := int(rows["kind"][head])) != QUANTITY:
            if kind in (START, END, LENGTH):
                self.period[kind] = int(rows["number"][head])
            head += 1
        if head < rows.size:
            self.blocks.append((line + head, rows[head:]))

    def values(self) -> tuple[Rows, Rows]:
        """Return the parsed segments from the first value on, and their segment numbers."""
        lines = [np.arange(line, line + rows.size) for line, rows in self.blocks]
        if len(lines) == 1:
            return self.blocks[0][1], lines[0]
        return np.concatenate([rows for _, rows in self.blocks]), np.concatenate(lines)


class _Interchanges:
    """Splits one file's segments into messages and line items, and checks the EDIFACT envelopes."""

    def __init__(self, recording: Recording, signs: str) -> None:
        self._recording = recording
        self._signs = signs
        self._header: Segment | None = None
        self._counts = {"UNH": 0, "UNG": 0}
        self._message: EdifactMessage | None = None
        self._item = _Item()

    def items(self, stream: IO[bytes], known: SegmentRows) -> Iterator[tuple[EdifactMessage, _Item | None]]:
        """Yield (message, item) per line item with values, then (message, None). May raise `DataError`."""
        line = 0
        for first, texts in segment_texts(self._recording, stream, self._signs):
            rows = known.of(texts)
            done = 0
            for place in [*np.flatnonzero(rows["kind"] == OTHER).tolist(), rows.size]:
                if done < place:
                    self._inside(first + done, A_VALUE)
                    self._item.add(first + done, rows[done:place])
                line, done = first + place, place + 1
                if place < rows.size:
                    yield from self._segment(line, texts[place])
        if self._message is not None or self._header is not None:
            lacks = "UNZ" if self._message is None else "UNT"
            problem = Message("is cut off: the closing %(tag)s is missing", tag=lacks)
            raise self._recording.fail(line - 1, None, problem, AGAIN)

    def _inside(self, line: int, what: Text) -> EdifactMessage:
        if self._message is None:
            problem = Message("%(segment)s stands outside of any message", segment=what)
            raise self._recording.fail(line, None, problem, AGAIN)
        return self._message

    def _segment(self, line: int, text: str) -> Iterator[tuple[EdifactMessage, _Item | None]]:
        if len(text) > MAX_SEGMENT:
            problem = Message("has a segment of over %(limit)s characters", limit=figure(MAX_SEGMENT, ","))
            raise self._recording.fail(line, None, problem, AGAIN)
        segment = parse_segment(text, self._signs)
        if not TAG.fullmatch(tag := segment.at(0)):
            problem = Message("%(text)s is no segment of EDIFACT", text=repr(text[:20]))
            raise self._recording.fail(line, None, problem, AGAIN)
        if tag in BETWEEN_MESSAGES:
            self._envelope(line, tag, segment)
            return
        message = self._inside(line, tag)
        item = self._item
        if tag in ENDS_ITEM and (item.blocks or item.flaw):
            if message.kind == NAME and not item.location:
                problem = Message("no LOC names the meter of this value")
                raise self._recording.fail(line - 1, None, problem, AGAIN)
            yield message, item
            item.blocks, item.flaw, item.product = [], None, ""
        if tag == "UNT":
            self._check_count(line, segment, message)
            self._message = None
            yield message, None
        elif message.kind == NAME:
            self._detail(line, tag, segment, message)

    def _envelope(self, line: int, tag: str, segment: Segment) -> None:
        fail, header = self._recording.fail, self._header
        if self._message is not None or (header is not None and tag == "UNB"):
            lacks = "UNZ" if self._message is None else "UNT"
            problem = Message("what stands before is cut off: the closing %(tag)s is missing", tag=lacks)
            raise fail(line, tag, problem, AGAIN)
        if tag == "UNA" and any(segment.at(1)[at : at + 1] != self._signs[at] for at in (0, 1, 3)):
            problem = Message("changes the separators")
            remedy = Message("give each interchange as a file of its own")
            raise fail(line, tag, problem, remedy)
        if tag == "UNB":
            if segment.at(11) == "1":
                problem = Message("is marked as a test")
                remedy = Message("ask for real readings, without that mark")
                raise fail(line, tag, problem, remedy)
            self._header, self._counts = segment, {"UNH": 0, "UNG": 0}
        elif tag == "UNZ":
            self._header, count = None, self._counts["UNG"] or self._counts["UNH"]
            if segment.at(1).lstrip("0") != str(count).lstrip("0"):
                problem = Message(
                    "counts %(stated)s messages, but there are %(count)s",
                    stated=segment.at(1)[:9],
                    count=count,
                )
                raise fail(line, tag, problem, AGAIN)
        elif tag in self._counts:
            self._counts[tag] += 1
        if tag == "UNH":
            sender, made_s = ("", 0) if header is None else (header.at(2), _prepared_s(header))
            part = self._recording.part
            kind = segment.at(2)[:6]
            self._message, self._item = (
                EdifactMessage(line, part, segment.at(1), kind, sender, made_s),
                _Item(),
            )

    def _check_count(self, line: int, trailer: Segment, message: EdifactMessage) -> None:
        """Check the segment count in a message's trailer, and skip the message's meters if it is wrong."""
        count = line - message.line + 1
        if message.kind == NAME and trailer.at(1).lstrip("0") != str(count):
            problem = Message(
                "counts %(stated)s segments, but message %(name)s has %(count)s",
                stated=trailer.at(1)[:9],
                name=message.reference,
                count=count,
            )
            fault = self._recording.fail(line, "UNT", problem, AGAIN)
            if not message.meters:
                raise fault
            for meter in message.meters:
                self._recording.leave_out(meter, fault)

    def _detail(self, line: int, tag: str, segment: Segment, message: EdifactMessage) -> None:
        item = self._item
        qualifier = segment.at(1)
        value = segment.at(1, 1)
        fail = self._recording.fail
        if tag == "BGM":
            message.document, message.function = segment.at(2), segment.at(3)
        elif tag == "RFF" and qualifier == "ACW":
            message.cancels.append(value)
        elif tag == "LOC":
            self._item = item = _Item()
            item.location, item.meter = qualifier, (segment.at(2) or segment.at(2, 3)).strip()
            if qualifier == METERING_POINT and item.meter:
                message.meters.append(item.meter)
            elif qualifier == METERING_POINT:  # as in a cancellation
                item.location = ""
        elif tag == "LIN":
            item.product = segment.at(3)
        elif tag == "PIA" and qualifier == "5":
            is_split = re.fullmatch(r"\d-\d+", segment.at(2))  # the sender did not release the code's colon
            item.product = f"{segment.at(2)}:{segment.at(2, 1)}" if is_split else segment.at(2)
        elif tag == "DTM" and qualifier == "137":
            message.made_s = moment_s(segment, needs_offset=False) or message.made_s
        elif tag == "DTM" and qualifier == "293":
            item.version_s = moment_s(segment, needs_offset=False) or 0
        elif tag == "DTM" and qualifier in TIMES and item.blocks and item.flaw is None:
            problem = Message(
                "%(text)s is no time with an offset from UTC, such as 202605112200+00", text=repr(value[:20])
            )
            item.flaw = fail(line, tag, problem, Message("ask for times in format 303"))
        elif tag == "QTY" and item.flaw is None:
            unit = segment.at(1, 2)
            problem = (
                Message("%(text)s is no number", text=repr(value[:20]))
                if unit.upper() in UNITS
                else Message("is in %(unit)s, not kWh", unit=repr(unit[:9]))
            )
            item.flaw = fail(line, tag, problem, Message("ask for plain decimals in KWH"))


def first_date_s(start: str) -> int:
    """Return the date of the first message in the start of a file, DTM+137; 0 if there is none."""
    if (signs := signs_of(start)) is None:
        return 0
    inner, outer = map(re.escape, signs[:2])
    found = re.search(rf"DTM{outer}137{inner}([0-9]{{12}})", start.replace("\r", "").replace("\n", ""))
    return (found and moment_s(Segment((("DTM",), ("137", found[1]))), needs_offset=False)) or 0


@lru_cache(maxsize=1)
def _prepared_s(header: Segment) -> int:
    """Return an interchange's preparation time from its UNB segment, by the sender's clock; 0 if absent."""
    day = header.at(4)
    time = Segment((("DTM",), ("137", f"{'20' * (len(day) == 6)}{day}{header.at(4, 1)}")))
    return moment_s(time, needs_offset=False) or 0
