"""Green Button XML, as utilities of North America give it: an Atom feed with blocks of interval readings.

Times are Unix seconds and name beginnings. A `ReadingType` goes before the blocks that it describes.
Source: NAESB ESPI 4.0, espi.xsd: uom 72 is Wh, 38 is W; flowDirection 19 is what the home sent to the grid.
"""

from xml.parsers import expat

from market.data.columns import Channel, Label, Unit, Value
from market.data.moments import Moment
from market.data.numbers import Notation
from market.data.quality import GREEN_BUTTON, Quality
from market.data.recording import Recording

UNITS = {"72": Unit.WH, "38": Unit.W}
REVERSE = "19"


def record_green_button(recording: Recording, text: str) -> None:
    """Record every reading of a feed.

    Raises
    ------
    DataError : broken XML, or readings of something other than energy
    """
    recording.zone, recording.label = recording.zone or "UTC", Label.START
    recording.notation = Notation(".")
    _Feed(recording).read(text)


class _Feed:
    """Follows the elements of a feed, whatever their namespace's prefix."""

    def __init__(self, recording: Recording) -> None:
        self._recording, self._text, self._said = recording, "", dict[str, str]()
        self._parser = expat.ParserCreate(namespace_separator=" ")
        self._parser.StartElementHandler = self._begin
        self._parser.EndElementHandler = self._end
        self._parser.CharacterDataHandler = self._add
        self._parser.StartDoctypeDeclHandler = self._refuse  # entities could unpack to any size

    def read(self, text: str) -> None:
        try:
            self._parser.Parse(text, True)
        except expat.ExpatError as failure:
            problem = f"is broken XML: {expat.errors.messages[failure.code]}"
            raise self._recording.fail(failure.lineno, None, problem, "download it again") from failure

    def _refuse(self, *_declaration: object) -> None:
        raise self._recording.fail(
            self._parser.CurrentLineNumber, None, "declares a document type", "remove it"
        )

    def _begin(self, name: str, _attributes: object) -> None:
        self._text = ""
        if name.endswith(" ReadingType"):
            self._said = {}

    def _add(self, text: str) -> None:
        self._text += text

    def _end(self, name: str) -> None:
        element = name.rpartition(" ")[2]
        if element == "IntervalReading":
            self._record()
        else:
            self._said[element] = self._text.strip()

    def _record(self) -> None:
        recording, line, said = self._recording, self._parser.CurrentLineNumber, self._said
        unit = UNITS.get(said.get("uom", ""))
        if unit is None:
            problem = f"readings have the unit {said.get('uom', 'of none')}"
            raise recording.fail(line, "uom", problem, "ask for electricity in Wh (72)")
        flow = said.get("flowDirection", "")
        quality = GREEN_BUTTON.get(said.pop("quality", said.get("defaultQuality", "")), Quality.PROVISIONAL)
        value = Value(0, "value", Channel.PV if flow == REVERSE else Channel.LOAD, unit=unit)
        begins = Moment(int(recording.number(line, "start", said.get("start", ""))), 0)
        if recording.wants(begins):
            energy = recording.number(line, "value", said.get("value", ""))
            scale = 10.0 ** recording.number(
                line, "powerOfTenMultiplier", said.get("powerOfTenMultiplier") or "0"
            )
            recording.add(line, value, begins, f"{energy * scale:.9f}", register=flow, quality=quality)
