"""The XML messages of grid operators: Austria's ConsumptionRecord, and Switzerland's SDAT E66.

Sources: ebUtilities, ConsumptionRecord_01p41.xsd; VSE, ValidatedMeteredData_1p6.xsd and its code lists.
"""

import re
from collections.abc import Iterable
from datetime import datetime
from typing import Final
from xml.etree.ElementTree import Element

import numpy as np

from market.meter_files.curves.quality import Quality
from market.meter_files.meter_ids import ungrouped
from market.meter_files.splits.points import MILLI_WH_PER_KWH, STEP_S, EnergyCurve, PointDirection, SeriesKind
from market.meter_files.splits.series_choice import MAX_KWH, Deliveries, MessageRole, SeriesDelivery
from market.meter_files.standards.other_formats import root_of
from market.meter_files.tables.moments import YEARS
from market.meter_files.tables.table import DataError, NoReadings
from market.meter_files.xml_documents import XmlRefused, parse_xml
from wattloom.messages import Message

SDAT_NAME: Final = Message("Switzerland's SDAT (E66)")
SDAT: Final = str(SDAT_NAME)

CONSUMPTION, GENERATION = PointDirection
KWH_PER_UNIT: Final = {"KWH": 1, "MWH": 1_000}
DECIMAL: Final = re.compile(r"\+?([0-9]{1,12}\.?[0-9]{0,20}|\.[0-9]{1,20})|-0\.?0*")

METER_CODE: Final = re.compile(r"1-[0-9]+:([12])\.9\.0(?: *([GP]\.0[1-3][TR]?))?")
OF_CONSUMERS: Final = (SeriesKind.OFFERED, SeriesKind.SHARED, SeriesKind.RENEWABLE)
"""Series that belong to a consumer's metering point, although their codes (2.9.0) indicate generation."""
METHODS: Final = {"L1": Quality.MEASURED, "L3": Quality.ESTIMATED}

ROLES: Final = {"9": MessageRole.ORIGINAL, "5": MessageRole.REPLACEMENT, "1": MessageRole.CANCELLATION}
PRODUCTS: Final = {
    "8716867000030": SeriesKind.MEASURED,
    "2404050010123": SeriesKind.SHARED,
    "2404050010124": SeriesKind.REST,
}
CONDITIONS: Final = {"": Quality.MEASURED, "21": Quality.ESTIMATED, "46": Quality.MISSING}
"""SDAT conditions: 21 is temporary, 46 missing. Others, such as 56 (final substitute), are provisional."""
POINTS: Final = {"ConsumptionMeteringPoint": CONSUMPTION, "ProductionMeteringPoint": GENERATION}


def is_message(text: str) -> bool:
    """Tell whether an XML document is a ConsumptionRecord, or SDAT with metered data."""
    return bool(re.match(r"ConsumptionRecord |(Validated|Aggregated)MeteredData", root_of(text)))


def read_message(found: Deliveries, text: str) -> None:
    """Add the series of a message.

    Raises
    ------
    NoReadings : it has no quarter hours of a metering point's active energy
    DataError : it is broken, or marked as a test
    """
    try:
        root = parse_xml(text)
    except XmlRefused as error:
        raise found.fail(error.problem, line=error.line) from error
    before = len(found.all)
    if root.tag == "ConsumptionRecord":
        name = Message("Austria's ConsumptionRecord (CR_MSG)")
        has_faults = _read_consumption_record(found, root)
    elif root.tag.startswith("Validated"):
        name = SDAT_NAME
        has_faults = _read_sdat(found, root)
    else:
        name, has_faults = Message("Switzerland's SDAT with sums (E31)"), False
    if len(found.all) == before and not has_faults:
        problem = Message(
            "is %(name)s, and has no quarter hours of a metering point's active energy", name=name
        )
        raise NoReadings(
            file=found.file, part=found.part, problem=problem, remedy=Message("ask for load curves")
        )
    found.findings.layout = str(name)


def _text(element: Element, path: str) -> str:
    """Return the text of a child, with that of its own children; empty if there is no such child."""
    child = element.find(path)
    return "" if child is None else "".join(each.text or "" for each in child.iter()).strip()[:100]


def _instant_s(found: Deliveries, text: str, name: str, *, needs_offset: bool = True) -> int:
    try:
        moment = datetime.fromisoformat(text if needs_offset or re.search("Z|:.*[+-]", text) else f"{text}Z")
    except ValueError:
        moment = None
    if moment is None or moment.tzinfo is None or moment.year not in YEARS:
        raise found.fail(Message("%(text)s is no time with an offset from UTC", text=repr(text)), column=name)
    return int(moment.timestamp())


def _created_s(found: Deliveries, root: Element, name: str) -> int:
    text = _text(root, f".//{name}")
    return _instant_s(found, text, name, needs_offset=False) if text else 0


def _curve(
    found: Deliveries, subject: str, slots: int, values: Iterable[tuple[int, str, Quality]], unit: str
) -> EnergyCurve:
    """Build an energy curve from tuples of zero-based position, value text and quality."""
    if unit not in KWH_PER_UNIT:
        raise found.fail(Message("is in %(unit)s, not in KWH", unit=repr(unit[:40])), column=subject)
    found.require_room(slots)
    curve = EnergyCurve.blank(slots)
    seen = np.zeros(slots, bool)
    for at, text, quality in values:
        if not 0 <= at < slots or seen[at]:
            problem = Message("has value %(number)s twice, or outside of its period", number=at + 1)
            raise found.fail(problem, column=subject)
        seen[at] = True
        if quality is not Quality.MISSING:
            if not DECIMAL.fullmatch(text) or (kwh := float(text) * KWH_PER_UNIT[unit]) > MAX_KWH:
                problem = Message(
                    "value %(number)s, %(text)s, is no energy from 0 to 1 GW", number=at + 1, text=repr(text)
                )
                raise found.fail(problem, column=subject)
            curve.milli_wh[at] = round(kwh * MILLI_WH_PER_KWH)
            curve.quality[at] = quality
    return curve


def _read_consumption_record(found: Deliveries, root: Element) -> bool:
    """Add a ConsumptionRecord's series; return whether a fault excluded its metering point."""
    if root.find("MarketParticipantDirectory[@DocumentMode='SIMU']") is not None:
        raise found.fail(
            Message("is marked as a test (DocumentMode SIMU)"), Message("ask for the real message")
        )
    found.zone, created_s = "Europe/Vienna", _created_s(found, root, "DocumentCreationDateTime")
    point = ungrouped(_text(root, ".//MeteringPoint"))
    community = _text(root, ".//ECID")
    series = [(energy, data) for energy in root.iter("Energy") for data in energy.iterfind("EnergyData[EP]")]
    if series and not point:
        raise found.fail(Message("names no MeteringPoint"))
    for energy, data in series:
        code = data.get("MeterCode", "").strip()[:40]
        known = METER_CODE.fullmatch(code)
        if not known or known[2] not in (None, *SeriesKind) or _text(energy, "MeteringIntervall") != "QH":
            found.findings.ignored(f"series {code}", "no quarter hours of a known series")
            continue
        kind = SeriesKind(known[2] or SeriesKind.MEASURED)
        if kind is SeriesKind.SURPLUS and len({each.get("MeterCode", "")[-4:] for _, each in series}) == 1:
            kind = kind if community else SeriesKind.MEASURED  # without a community, it is the total
        direction = CONSUMPTION if known[1] == "1" or kind in OF_CONSUMERS else GENERATION
        try:
            start_s, curve = _positions(found, f"{point} {code}", data)
        except DataError as fault:
            found.leave_out(point, fault)
            return True
        found.add(
            SeriesDelivery(
                point, direction, kind, start_s, curve, created_s, community=community, is_message=True
            )
        )
    return False


def _positions(found: Deliveries, subject: str, data: Element) -> tuple[int, EnergyCurve]:
    values = []
    for element in data.iterfind("EP"):
        start_s, end_s = (_instant_s(found, _text(element, name), name) for name in ("DTF", "DTT"))
        if start_s % STEP_S or end_s - start_s != STEP_S:
            problem = Message("the value from %(time)s is of no quarter hour", time=_text(element, "DTF"))
            raise found.fail(problem, column=subject)
        values.append(
            (start_s // STEP_S, _text(element, "BQ"), METHODS.get(_text(element, "MM"), Quality.PROVISIONAL))
        )
    first = min(values)[0]
    last = max(values)[0]
    placed = ((at - first, text, quality) for at, text, quality in values)
    return first * STEP_S, _curve(found, subject, last + 1 - first, placed, data.get("UOM", ""))


def _read_sdat(found: Deliveries, root: Element) -> bool:
    """Add an SDAT message's series; return whether a fault excluded any metering point."""
    status = _text(root, ".//InstanceDocument/Status") or "9"
    has_faults = False
    if status not in ROLES:
        raise found.fail(
            Message(
                "has the Status %(status)s, not 9 (original), 5 (replacement) or 1 (cancellation)",
                status=repr(status),
            )
        )
    found.zone, created_s, role = "Europe/Zurich", _created_s(found, root, "Creation"), ROLES[status]
    if role is not MessageRole.ORIGINAL and not created_s:
        raise found.fail(Message("replaces or cancels values, but has no time of Creation"))
    for data in root.iterfind("MeteringData"):
        name = next((each for each in POINTS if _text(data, each)), None)
        product = _text(data, "Product/ID")
        if name is None or product not in PRODUCTS:
            found.findings.ignored(f"product {product}", "no active energy that a member draws or feeds in")
            continue
        point = ungrouped(_text(data, name))
        community = _text(data, "Community/CommunityID")
        try:
            start_s, curve = _observations(found, f"{point} {product}", data, role)
        except DataError as fault:
            found.leave_out(point, fault)
            has_faults = True
            continue
        kind = PRODUCTS[product]
        found.add(
            SeriesDelivery(
                point,
                POINTS[name],
                kind,
                start_s,
                curve,
                created_s,
                role,
                community=community,
                is_message=True,
            ),
            listed=len(data.findall("Observation")),
        )
        if role is MessageRole.CANCELLATION:
            since, until = (_text(data, f"Interval/{each}DateTime") for each in ("Start", "End"))
            found.findings.warn(
                Message(
                    "the values of %(point)s from %(since)s to %(until)s are cancelled",
                    point=point,
                    since=since,
                    until=until,
                ),
                home=point,
            )
    return has_faults


def _observations(
    found: Deliveries, subject: str, data: Element, role: MessageRole
) -> tuple[int, EnergyCurve]:
    start_s, end_s = (
        _instant_s(found, _text(data, f"Interval/{name}"), name) for name in ("StartDateTime", "EndDateTime")
    )
    step = _text(data, "Resolution/Resolution"), _text(data, "Resolution/Unit")
    is_cancelled = role is MessageRole.CANCELLATION
    if start_s % STEP_S or end_s % STEP_S or end_s <= start_s or not (is_cancelled or step == ("15", "MIN")):
        raise found.fail(
            Message("has no period of whole quarter hours, at a Resolution of 15 MIN"), column=subject
        )
    values = []
    for observation in () if is_cancelled else data.iterfind("Observation"):
        if not re.fullmatch(r"[0-9]{1,9}", number := _text(observation, "Position")):
            raise found.fail(Message("has the Sequence %(number)s", number=repr(number)), column=subject)
        quality = CONDITIONS.get(_text(observation, "Condition"), Quality.PROVISIONAL)
        values.append((int(number) - 1, _text(observation, "Volume"), quality))
    unit = "KWH" if is_cancelled else _text(data, "Product/MeasureUnit")
    return start_s, _curve(found, subject, (end_s - start_s) // STEP_S, values, unit)
