"""What the columns of a meter's file mean: by their names, in several languages, and by what they hold."""

import re
import unicodedata
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from itertools import pairwise

from market.data.moments import has_time, is_clock, is_moment, is_unix_time
from market.data.numbers import GAPS


class Channel(StrEnum):
    """What a column measures."""

    LOAD = "load"
    PV = "pv"
    RATING = "rating"
    TEMPERATURE = "temperature"
    WIND = "wind"


class Label(StrEnum):
    """The end of an interval that its time names."""

    START = "start"
    END = "end"


class Unit(StrEnum):
    """The unit of a column: energy in the interval, or the mean power over it."""

    WH = "Wh"
    KWH = "kWh"
    MWH = "MWh"
    W = "W"
    KW = "kW"

    @property
    def is_power(self) -> bool:
        """Whether it must be multiplied by the interval's length."""
        return self in (Unit.W, Unit.KW)

    @property
    def per_kilo(self) -> float:
        """How many kWh or kW it is."""
        return {Unit.WH: 1e-3, Unit.W: 1e-3, Unit.MWH: 1e3}.get(self, 1.0)


@dataclass(frozen=True, slots=True)
class Value:
    """A column of values; `home` is empty where another column or the file names it.

    `unit` and `channel` are None where each row says them, `counter` marks a meter's running total.
    """

    column: int
    name: str
    channel: Channel | None = Channel.LOAD
    home: str = ""
    unit: Unit | None = None
    counter: bool = False


@dataclass(frozen=True, slots=True)
class Columns:
    """The columns of a table: times, values, and those that tell more of each row.

    Attributes
    ----------
    time : one column of moments, or one of dates and one of times
    label : the end of the interval that they name; None where the names do not say
    home, unit, kind, quality : columns with the home, the unit, what is measured, and how well; None where
        there is none
    substitute : the column with a value for each that was not measured
    """

    time: tuple[int, ...]
    label: Label | None
    values: tuple[Value, ...] = field(default=())
    home: int | None = None
    unit: int | None = None
    kind: int | None = None
    quality: int | None = None
    substitute: int | None = None


def plain(name: str) -> str:
    """Return a name in small letters without accents, its words apart: `energyConsumption` has two."""
    apart = re.sub(r"(?<=[a-z]{2})(?=[A-Z])", " ", name)  # a single letter before belongs to kWh
    ascii_only = unicodedata.normalize("NFKD", apart).encode("ascii", "ignore").decode()
    return " ".join(re.findall(r"[a-z0-9.]+", ascii_only.lower()))


TIME = re.compile(r"time|stamp|unix|epoch|zeit|^ts")
START = re.compile(r"\b(start|begin|from|von|van|debut|inicio|inizio|ab\b)")
END = re.compile(r"\b(end|until|to\b|tot\b|bis\b|fin\b|fine\b)")
HOMES = (
    r"^(home|house|household|haushalt|customer|kunde|participant|teilnehmer)( id)?$",
    r"^(mprn|mpan|nmi|prm|cups|pod|ean( code)?|esiid|(identifiant )?prm)$",
    r"^(metering ?point|zahlpunkt|service point|usage point|anlage)",
    r"^(meter|zahler)( (id|serial number|number|nummer|nr))?$",
)
"""Names of the column that tells homes apart, the surest first."""
UNITS = re.compile(r"^(unit|units|einheit|eenheid|unite|unidad|unita)$")
KINDS = re.compile(r"^(type|read type|register|obis( ?code)?|direction|richtung|channel|energy direction)$")
QUALITY = re.compile(r"quality|qualitat|status")
SUBSTITUTE = re.compile(r"^ersatzwert")
NO_ENERGY = re.compile(
    r"cost|price|charge|kosten|preis|tarif\b|betrag|quality|status|tax|\bper\b|\bok\b|\bkind\b|postcode"
)
RATING = re.compile(r"capacity|rated|rating|nominal|kwp|leistung der anlage")
SUN = re.compile(
    r"\b(pv|solar|generat|produ|erzeug|einspeis|export|inject|feed ?in|return|surplus|uberschuss|gg\b)"
)
LOAD = re.compile(
    r"load|consum|\buse\b|usage|verbrauch|bezug|import|afname|soutirage|demand|entnahme|gc\b|\bbezogen"
)
PART = re.compile(r"\brest|eigendeckung|anteil|gemeinschaft|covered|offered")
"""Parts of a home's energy, which its whole holds as well."""
COUNTER = re.compile(r"stand\b|\bstand|reading|counter|\bindex|cumulat|running|register$|total increasing")
VALUE = re.compile(
    r"^(value|read value|reading value|volume|valeur|wert|messwert|menge|energy|amount|energie)$"
)
UNIT = re.compile(r"(?<![a-z])(k|m)?w(h)?(?![a-z])")
TEMPERATURE = re.compile(r"\btemp(erature?)?( c)?$")
WIND = re.compile(r"^wind pu")
NO_HOME = re.compile(
    "|".join(known.pattern for known in (UNIT, SUN, LOAD, VALUE, COUNTER))
    + r"|^(in|at|of|the|total|gesamt|electric(ity)?|net|gross|gemessene[rs]?)$"
)


def unit_in(text: str) -> Unit | None:
    """Return the unit that a name such as `load_kwh` or `Active Import Interval (kW)` states."""
    found = UNIT.search(plain(text))
    return next((unit for unit in Unit if found and unit.lower() == found[0]), None)


def channel_in(text: str) -> Channel | None:
    """Return what a name says that it measures."""
    words = plain(text)
    return Channel.PV if SUN.search(words) else Channel.LOAD if LOAD.search(words) else None


def understand(header: Sequence[str], rows: Sequence[Sequence[str]]) -> Columns | None:
    """Return the meaning of a table's columns, given its first rows; None if this is no header."""
    rows = [row for row in rows if len(row) >= len(header)]
    samples = [_sample([row[at] for row in rows if row[at]]) for at in range(len(header))]
    if any(is_moment(name) for name in header) or not samples:
        return None
    names = [plain(name) for name in header]
    time, label = _time(names, samples)
    if not time:
        return None
    rest = [at for at in range(len(header)) if at not in time and not is_moment(samples[at])]
    home = next((at for words in HOMES for at in rest if re.search(words, names[at])), None)
    unit = next((at for at in rest if UNITS.search(names[at])), None)
    kind = next((at for at in rest if KINDS.search(names[at])), None)
    quality = next((at for at in rest if QUALITY.search(names[at])), None)
    substitute = next((at for at in rest if SUBSTITUTE.search(names[at])), None)
    numeric = [
        at
        for at in rest
        if at not in (home, unit, kind, substitute) and any(_is_value(row[at]) for row in rows)
    ]
    values = _named_values(header, names, numeric, kind)
    if not values and has_time(samples[time[-1]]):
        values = tuple(
            Value(at, header[at], home=header[at]) for at in numeric if not NO_ENERGY.search(names[at])
        )
    return Columns(time, label, values, home, unit, kind, quality, substitute) if values else None


def _sample(cells: Sequence[str]) -> str:
    """Return a column's first cell with a time, which spreadsheets leave out at midnight; else its first."""
    return next((cell for cell in cells if has_time(cell)), next(iter(cells), ""))


def _is_value(cell: str) -> bool:
    return cell.lower() in GAPS or (any(sign.isdigit() for sign in cell) and not is_clock(cell))


def _time(names: Sequence[str], samples: Sequence[str]) -> tuple[tuple[int, ...], Label | None]:
    """Return the columns of the time, beginnings before ends, and moments with an offset before others."""
    clocks = [at for at, cell in enumerate(samples) if is_clock(cell)]
    moments = [
        at
        for at, cell in enumerate(samples)
        if (is_moment(cell) and has_time(cell)) or (is_unix_time(cell) and TIME.search(names[at]))
    ]
    dates = [
        at
        for at, cell in enumerate(samples)
        if at not in moments and (is_moment(cell) or _is_day(names[at], cell))
    ]
    moments.sort(key=lambda at: not re.search(r"(Z|[+-]\d\d:?\d\d)$", samples[at]))

    def labelled(columns: Sequence[int], label: Label | None) -> int | None:
        return next((at for at in columns if _label(names[at]) is label), None)

    for label in (Label.START, None, Label.END):
        if (moment := labelled(moments, label)) is not None:
            return (moment,), label
        clock = labelled(clocks, label)
        day = labelled(dates, label)
        if clock is not None and (day := labelled(dates, None) if day is None else day) is not None:
            return (day, clock), label
    return tuple(dates[:1]), Label.START


def _is_day(name: str, cell: str) -> bool:
    return bool(re.search("date|datum|day|fecha", name) and re.fullmatch(r"(19|20)[0-9]{6}", cell))


def _label(name: str) -> Label | None:
    return Label.START if START.search(name) else Label.END if END.search(name) else None


def _named_values(
    header: Sequence[str], names: Sequence[str], numeric: Sequence[int], kind: int | None
) -> tuple[Value, ...]:
    found = [_value(at, header[at], names[at], kind) for at in numeric]
    return _one_of_each([value for value in found if value is not None])


def _value(at: int, name: str, words: str, kind: int | None) -> Value | None:
    for channel, pattern in (
        (Channel.RATING, RATING),
        (Channel.TEMPERATURE, TEMPERATURE),
        (Channel.WIND, WIND),
    ):
        if pattern.search(words):
            return Value(at, name, channel)
    unit, measured = unit_in(name), channel_in(name)
    if NO_ENERGY.search(words) or (unit is None and measured is None and not VALUE.search(words)):
        return None
    if measured is None and kind is None:
        measured = Channel.LOAD
    return Value(at, name, measured, _home_in(name), unit, counter=bool(COUNTER.search(words)))


def _home_in(name: str) -> str:
    """Return what a column's name holds besides unit and quantity, such as the B5 of `B5_load_kwh`."""
    words = re.split(r"[\s_,;()\[\]]+", name)
    return " ".join(word for word in words if plain(word) and not NO_HOME.search(plain(word)))


def _one_of_each(found: Sequence[Value]) -> tuple[Value, ...]:
    """Keep one column for each home and channel: intervals before counters, energy before power, wholes."""
    several = len({value.home for value in found if value.channel is not Channel.RATING}) > 1
    chosen: dict[tuple[object, ...], Value] = {}
    for value in sorted(found, key=_preference):
        home = value.home if several or re.search(r"\d{4}", value.home) else ""
        chosen.setdefault((home, value.channel), replace(value, home=home))
    return tuple(chosen.values())


def _preference(value: Value) -> tuple[bool, ...]:
    is_part = bool(PART.search(plain(value.name)))
    return is_part, value.counter, value.unit is not None and value.unit.is_power


def facts_of(titles: Sequence[Sequence[str]]) -> Mapping[str, str]:
    """Return what the lines before a header state: a name and a value, or names above their values."""
    facts = {plain(cells[0]): cells[1] for cells in titles if len(cells) == 2}
    for names, values in pairwise(titles):
        if len(names) == len(values) > 2:
            facts |= {plain(name): value for name, value in zip(names, values, strict=True)}
    return facts
