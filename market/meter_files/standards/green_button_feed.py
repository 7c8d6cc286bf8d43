"""The resources of a Green Button feed, and the Atom links that say which belong together.

UsagePoint ── MeterReading ─┬─ IntervalBlock ── IntervalReading
                            └─ ReadingType
Source: NAESB ESPI, espi.xsd.
"""

import math
import re
from array import array
from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import pairwise
from xml.parsers import expat

from market.meter_files.curves.quality import GREEN_BUTTON, Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.xml_documents import MAX_DEPTH, XmlRefused, run_parser
from wattloom.messages import Message

POINT, METER, TYPE, BLOCK, CLOCK = (
    "UsagePoint", "MeterReading", "ReadingType", "IntervalBlock", "LocalTimeParameters",
)  # fmt: skip
SUMMARIES = ("UsageSummary", "ElectricPowerUsageSummary", "ElectricPowerQualitySummary")
KINDS = frozenset((POINT, METER, TYPE, BLOCK, CLOCK, *SUMMARIES))
NUMBER = re.compile(r"[+-]?[0-9]{1,18}(\.[0-9]*)?([eE][+-]?[0-9]{1,2})?")
AGAIN = Message("download it again")


@dataclass(slots=True, eq=False)
class Resource:
    """One resource of a feed.

    Attributes
    ----------
    links : of its entry, by relation, without the server's address
    fields : the text of its elements, by their names
    within : the resources that it stands in, where a file nests them
    cells : of a block, five for each reading: start, duration, value, quality, line; not a number if absent
    flaw : line, element and text of a block's first reading that has no number where one belongs
    """

    kind: str
    line: int
    links: dict[str, list[str]]
    within: tuple["Resource", ...] = ()
    fields: dict[str, str] = field(default_factory=dict)
    cells: "array[float]" = field(default_factory=lambda: array("d"))
    flaw: tuple[int, str, str] | None = None

    @property
    def address(self) -> str:
        """The resource's `self` link; empty if it has none."""
        return "".join(self.links.get("self", ())[:1])

    @property
    def ways_up(self) -> list[str]:
        """The resource's `self` and `up` links, followed by their parent paths, longest first."""
        own = [*self.links.get("self", ()), *self.links.get("up", ())]
        shorter = {link.rsplit("/", cut)[0] for link in own for cut in range(1, min(link.count("/"), 8) + 1)}
        return [*own, *sorted(shorter, key=len, reverse=True)]


def read_feed(recording: Recording, text: str) -> list[Resource]:
    """Return the resources of a feed in their order; raise `DataError` for broken XML."""
    parser = _Parser(recording)
    parser.read(text)
    return parser.resources


class Links:
    """Finds among the resources of one kind the one that another resource belongs to.

    Attributes
    ----------
    take_turns : whether blocks follow each of them, so that the order of the file means something
    """

    def __init__(self, resources: Sequence[Resource], kind: str) -> None:
        self.all = [each for each in resources if each.kind == kind]
        self._own: dict[str, list[Resource]] = {}
        self._related: dict[str, list[Resource]] = {}
        for entry in self.all:
            for index, relation in ((self._own, "self"), (self._related, "related")):
                for link in dict.fromkeys(entry.links.get(relation, ())):
                    index.setdefault(link, []).append(entry)
        self._kind = kind
        order = [each.kind for each in resources if each.kind in (kind, BLOCK)]
        self.take_turns = order[-1:] == [BLOCK] and (kind, kind) not in pairwise(order)

    def above(self, child: Resource) -> list[Resource]:
        """Return a resource's parents, found by nesting, by links, or by a prefix of its path."""
        if around := [each for each in child.within if each.kind == self._kind]:
            return around[-1:]
        found = (self._related.get(link) or self._own.get(link) for link in child.ways_up)
        return next(filter(None, found), None) or self.named_by(child)

    def named_by(self, other: Resource) -> list[Resource]:
        """Return the resources of this kind to which `other` links, or else those that link to `other`."""
        named = [each for link in other.links.get("related", ()) for each in self._own.get(link, ())]
        return list(dict.fromkeys(named)) or self._related.get(other.address, [])


class _Parser:
    """Parses a feed's XML into resources, ignoring namespace prefixes."""

    def __init__(self, recording: Recording) -> None:
        self.resources: list[Resource] = []
        self._recording = recording
        self._text = list[str]()
        self._depth = 0
        self._links: dict[str, list[str]] = {}
        self._open: list[Resource] = []
        self._reading: dict[str, str] | None = None
        self._qualities = list[str]()
        self._line = 0
        self._parser = expat.ParserCreate()
        self._parser.StartElementHandler = self._begin
        self._parser.EndElementHandler = self._end
        self._parser.CharacterDataHandler = self._text.append

    def read(self, text: str) -> None:
        try:
            run_parser(self._parser, text)
        except XmlRefused as error:
            raise self._recording.fail(error.line, None, error.problem, AGAIN) from error

    def _begin(self, name: str, attributes: dict[str, str]) -> None:
        self._text.clear()
        element = name.rpartition(":")[2]
        line = self._parser.CurrentLineNumber
        self._depth += 1
        if self._depth > MAX_DEPTH:
            problem = Message("nests more than %(count)s elements", count=MAX_DEPTH)
            raise self._recording.fail(line, None, problem, AGAIN)
        if element == "IntervalReading":
            if not self._open or self._open[-1].kind != BLOCK:
                raise self._recording.fail(line, element, Message("stands in no IntervalBlock"), AGAIN)
            self._reading, self._qualities, self._line = {}, [], line
        elif element == "entry":
            self._links = {}
        elif element == "link" and (link := attributes.get("href", "").strip().rstrip("/")):
            path = link.rpartition("/resource/")[2].lstrip("/")
            self._links.setdefault(attributes.get("rel", ""), []).append(path)
        elif element in KINDS:
            self._open.append(Resource(element, line, self._links, tuple(self._open)))
            self.resources.append(self._open[-1])

    def _end(self, name: str) -> None:
        element = name.rpartition(":")[2]
        text = "".join(self._text).strip()
        self._text.clear()
        self._depth -= 1
        if element in KINDS:
            self._open.pop()
        elif element == "entry":
            self._links = {}
        elif self._reading is None:
            if self._open and text:
                self._open[-1].fields.setdefault(element, text)
        elif element == "IntervalReading":
            self._keep(self._open[-1], self._reading)
            self._reading = None
        elif element == "quality":
            self._qualities.append(text)
        else:
            self._reading[element] = text

    def _keep(self, block: Resource, reading: dict[str, str]) -> None:
        for name in ("start", "duration", "value"):
            text = reading.get(name, "")
            is_number = NUMBER.fullmatch(text)
            if text and not is_number:
                block.flaw = block.flaw or (self._line, name, text)
            block.cells.append(float(text) if is_number else math.nan)
        qualities = (GREEN_BUTTON.get(each, Quality.PROVISIONAL) for each in self._qualities)
        block.cells.extend((min(qualities, default=math.nan), self._line))
