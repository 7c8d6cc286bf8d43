"""Select and merge a meter's MSCONS load curves by OBIS code; later messages replace earlier ones.

Sources: IEC 62056-6-1 for OBIS codes; their suffixes such as G.01 are Austria's.
"""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from typing import NamedTuple

import numpy as np

from market.local_time import Ints
from market.meter_files.columns import Channel
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.curves.series import MAX_SPARSE
from market.meter_files.meter_table.vocabulary import NO_ENERGY, NOT_ELECTRICITY, REACTIVE, SHARE
from market.meter_files.standards.directed_energy import Flow
from market.meter_files.standards.edifact import AGAIN
from market.meter_files.standards.mscons_values import Values
from market.meter_files.tables.zones import Bools
from wattloom.messages import Message, Text

OBIS = re.compile(
    r"(?:(?P<medium>\d)-\d{1,3}:)?(?P<quantity>\d{1,3})\.(?P<kind>\d{1,3})\.(?P<tariff>\d{1,3})(?:\*\d+)?"
    r"(?: ?(?P<letter>[A-Z])\.?(?P<suffix>\d\d\w?))?",
    re.ASCII,
)
DIRECTIONS = {1: Channel.LOAD, 2: Channel.PV}
ENERGY_KINDS, MEAN_POWER, COUNTER = (9, 10, 29), 5, 8
MAX_REGISTERS = 20


class Register(NamedTuple):
    """The meaning of an OBIS code. The lowest `rank` is used, and tariffs of the same rank are summed."""

    code: str
    channel: Channel
    is_power: bool
    rank: tuple[bool, ...]
    tariff: int


@lru_cache(maxsize=1_000)
def register_of(product: str) -> Register | Text:
    """Return the register for a line item's product code, or the reason why the item is ignored."""
    code = OBIS.match(product)
    if code is None:
        return Message("no OBIS code, so its direction is unknown")
    quantity = int(code["quantity"])
    kind = int(code["kind"])
    tariff = int(code["tariff"])
    if code["medium"] not in (None, "1"):
        return NOT_ELECTRICITY
    if quantity not in DIRECTIONS:
        return REACTIVE.other if 3 <= quantity <= 10 else NO_ENERGY
    if kind not in (*ENERGY_KINDS, MEAN_POWER):
        return Message("readings of a counter (Zählerstand), no load curve") if kind == COUNTER else NO_ENERGY
    if code["letter"] and code["letter"] + code["suffix"] not in ("G01", "P01"):
        return SHARE.other
    rank = code["letter"] == "P", tariff != 0, kind == MEAN_POWER  # beside G.01, P.01 is only the rest
    return Register(code[0], DIRECTIONS[quantity], kind == MEAN_POWER, rank, tariff)


@dataclass(slots=True, eq=False)
class EdifactMessage:
    """The header data of one EDIFACT message.

    Attributes
    ----------
    line, part : where it begins
    reference, document, function : of UNH and BGM; `cancels` has the references of RFF+ACW
    made_s : its date, DTM+137, else that of the interchange
    """

    line: int
    part: str
    reference: str
    kind: str
    sender: str
    made_s: int
    document: str = ""
    function: str = ""
    cancels: list[str] = field(default_factory=list)
    meters: list[str] = field(default_factory=list)


class RegisterCurve(NamedTuple):
    """The values of one line item; `version_s` is their version time (DTM+293), or else the message's."""

    message: EdifactMessage
    version_s: int
    register: Register
    values: Values


class Joined(NamedTuple):
    """A meter's energy in one direction, and the starts of the intervals that correct earlier ones."""

    starts_s: Ints
    step_s: int
    flow: Flow
    corrected_s: Ints


def join_curves(recording: Recording, meter: str, curves: Sequence[RegisterCurve]) -> Joined:
    """Merge a meter's curves of one direction, using their longest interval. May raise `DataError`."""
    lengths_s = np.concatenate([each.values.lengths_s for each in curves])
    starts_s = np.concatenate([each.values.starts_s for each in curves])
    steps_s = np.flatnonzero(np.bincount(lengths_s)).tolist()
    fine_s = math.gcd(*steps_s)
    step_s = math.lcm(*steps_s)
    first_s = int(starts_s.min()) // step_s * step_s
    end_s = (int(starts_s.max()) // step_s + 1) * step_s
    if (end_s - first_s) // fine_s > max(MAX_SPARSE * starts_s.size, 100_000):
        line = int(np.concatenate([each.values.flow.lines for each in curves])[starts_s.argmax()])
        problem = Message("is far away from other values of %(meter)s", meter=meter)
        raise recording.fail(line, "QTY", problem, AGAIN)
    grid = range(first_s, end_s, fine_s)
    by_register = dict[Register, list[RegisterCurve]]()
    for curve in sorted(curves, key=lambda each: each.version_s):
        by_register.setdefault(curve.register, []).append(curve)
    if len(by_register) > MAX_REGISTERS:
        problem = Message(
            "%(meter)s has more than %(limit)s OBIS codes of one direction", meter=meter, limit=MAX_REGISTERS
        )
        remedy = Message("ask for one load curve of each direction")
        raise recording.fail(curves[0].message.line, "PIA", problem, remedy)
    whole = Flow.blank(len(grid))
    corrected = np.zeros(len(grid), dtype=bool)
    for rank in sorted({each.rank for each in by_register}):
        tariffs = dict[int, Flow]()
        for register in (each for each in by_register if each.rank == rank):
            flow, marks = _latest(recording, meter, by_register[register], grid)
            if (other := tariffs.get(register.tariff)) is not None:
                if (rival := flow.known & other.known & (flow.kwh != other.kwh)).any():
                    problem = Message(
                        "%(meter)s has two curves for this time: %(code)s and one of another code",
                        meter=meter,
                        code=register.code,
                    )
                    line = int(flow.lines[rival.argmax()])
                    remedy = Message("ask for one load curve of each direction")
                    raise recording.fail(line, "QTY", problem, remedy)
                flow = flow.replaced(other.known, other)
            tariffs[register.tariff], corrected = flow, corrected | marks
        whole = _sum(list(tariffs.values())).replaced(whole.known, whole)
    count = step_s // fine_s
    starts_s = np.arange(first_s, end_s, step_s)
    return Joined(starts_s, step_s, whole.joined(count), starts_s[corrected.reshape(-1, count).any(axis=1)])


def _sum(tariffs: list[Flow]) -> Flow:
    """Sum the flows of tariffs, which may alternate; a value marked as missing makes the sum missing."""
    total = tariffs[0]
    for flow in tariffs[1:]:
        total = total.plus(flow).replaced(flow.lines == 0, total).replaced(total.lines == 0, flow)
    return total


def _latest(
    recording: Recording, meter: str, curves: Sequence[RegisterCurve], grid: range
) -> tuple[Flow, Bools]:
    """Merge a register's curves so that newer values win; also return a mask of the corrected intervals."""
    flow = Flow.blank(len(grid))
    corrected = np.zeros(len(grid), dtype=bool)
    writers = np.full(len(grid), -1)
    numbers = dict[EdifactMessage, int]()
    for curve in _merged(curves):
        places, new, marks = _on_grid(curve.values, grid)
        number = numbers.setdefault(curve.message, len(numbers))
        recording.part = curve.message.part
        old = flow.at(places)
        differs = old.known & new.known & (old.kwh != new.kwh)
        twice = differs & (writers[places] == number)
        twice[1:] |= (np.diff(places) == 0) & ~np.isclose(new.kwh[1:], new.kwh[:-1], 0, 0, equal_nan=True)
        if twice.any():
            problem = Message(
                "repeats an interval of %(meter)s in one message, with another value", meter=meter
            )
            raise recording.fail(int(new.lines[twice.argmax()]), "QTY", problem, AGAIN)
        counts = new.qualities >= np.minimum(old.qualities, Quality.PROVISIONAL.value)
        name = curve.message.document or curve.message.reference
        if count := (differs & counts).sum():
            text = Message(
                "message %(name)s replaces %(count)s earlier values of %(meter)s",
                name=name,
                count=count,
                meter=meter,
            )
            recording.findings.warn(text, home=meter)
        if count := (differs & ~counts).sum():
            text = Message(
                "message %(name)s has only estimates, and does not replace %(count)s earlier values of "
                "%(meter)s",
                name=name,
                count=count,
                meter=meter,
            )
            recording.findings.warn(text, home=meter)
        for column, theirs in zip(flow, new, strict=True):
            column[places[counts]] = theirs[counts]
        corrected[places[counts]] = (marks | (new.qualities < old.qualities))[counts]
        writers[places] = number
    return flow, corrected


def _merged(curves: Sequence[RegisterCurve]) -> Sequence[RegisterCurve]:
    """Concatenate curves that do not overlap, such as daily messages, because one curve is much faster."""
    starts_s, lengths_s, flows, corrected = zip(*(each.values for each in curves), strict=True)
    flow = Flow(*map(np.concatenate, zip(*flows, strict=True)))
    whole = Values(np.concatenate(starts_s), np.concatenate(lengths_s), flow, np.concatenate(corrected))
    overlaps = (np.diff(whole.starts_s) < whole.lengths_s[:-1]).any()
    return curves if overlaps else [curves[0]._replace(values=whole)]


def _on_grid(values: Values, grid: range) -> tuple[Ints, Flow, Bools]:
    """Return the values' sorted grid indices, energy and correction flags; long intervals are divided."""
    places, shares = (values.starts_s - grid.start) // grid.step, values.lengths_s // grid.step
    if shares.max() == 1 and (places[1:] > places[:-1]).all():
        return places, values.flow, values.corrected
    sources = np.repeat(np.arange(shares.size), shares)
    places = places[sources] + np.arange(sources.size) - (np.cumsum(shares) - shares)[sources]
    order = np.argsort(places, kind="stable")
    flow = values.flow._replace(kwh=values.flow.kwh / shares)
    sources = sources[order]
    return places[order], flow.at(sources), values.corrected[sources]
