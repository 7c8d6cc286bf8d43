"""Read a grid operator's file: all its series for a community, or the measured ones for a market."""

from collections.abc import Collection, Iterator
from itertools import chain, islice
from pathlib import Path
from typing import Final, NoReturn

import numpy as np

from market.meter_files.columns import Channel
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import FileFindings
from market.meter_files.splits import eda_report
from market.meter_files.splits.eda_report import is_eda_report, read_eda_report
from market.meter_files.splits.messages import SDAT, is_message, read_message
from market.meter_files.splits.points import MILLI_WH_PER_KWH, STEP_S, PointDirection, SeriesKind, SplitFile
from market.meter_files.splits.series_choice import Deliveries
from market.meter_files.standards.directed_energy import MEANINGS, Flow, record_flows
from market.meter_files.standards.other_formats import name_by_header, name_by_start, read_start
from market.meter_files.tables.sources import FilePart, Intake, parts_of
from market.meter_files.tables.table import Block, DataError, NoReadings, reading
from market.meter_files.tables.wide_sheets import Streaming
from wattloom.messages import Message, Text

CHANNELS: Final = {PointDirection.CONSUMPTION: Channel.LOAD, PointDirection.GENERATION: Channel.PV}
REPORTS: Final = Streaming(is_eda_report, eda_report.SHEET)
FORMATS: Final = Message(
    "give the EDA portal's report with the sheet Energiedaten, a ConsumptionRecord, or SDAT E66"
)


def read_split_file(file: Path, *, unwanted: Collection[SeriesKind] = ()) -> SplitFile:
    """Read an EDA report, a ConsumptionRecord or SDAT E66, or a zip file of these.

    A report's `unwanted` series are left out, which saves time and memory.

    Raises
    ------
    NoReadings : it is none of these
    DataError : it cannot be read, or one of its metering points has a fault
    """
    found = Deliveries(file, FileFindings(), _refuse)
    reasons = list[NoReadings]()
    found.unwanted = unwanted
    with reading(file):
        for part in parts_of(file, Intake(streaming=REPORTS)):
            try:
                if read_part(found, part) is not None:
                    problem = _other_format(part) or Message("holds no shares of an energy community")
                    raise NoReadings(file=file, part=part.name, problem=problem, remedy=FORMATS)
            except NoReadings as reason:
                reasons.append(reason)
                if not part.sheet or eda_report.SHEET in part.sheet:
                    warning = Message(
                        "%(name)s does not count: %(problem)s", name=part.name, problem=reason.problem
                    )
                    found.findings.warn(warning)
        points = tuple(found.points())
    if not points:
        empty = NoReadings(file=file, problem=Message("has no values of a metering point"), remedy=FORMATS)
        raise reasons[0] if reasons and not found.findings.layout else empty
    has_shares = any(SeriesKind.SHARED in each.series for each in points)
    # In SDAT, the shares may be in other files.
    for point in points if has_shares or found.findings.layout != SDAT else ():
        if lacking := np.count_nonzero(point.measured().quality[point.shared().quality == Quality.MISSING]):
            found.findings.warn(
                Message(
                    "%(point)s has no share that can be true in %(count)s measured quarter hours",
                    point=point.point,
                    count=lacking,
                )
            )
    created_s = max(each.created_s for each in found.all) or None
    return SplitFile(
        found.findings.layout, created_s, points, tuple(each.message for each in found.findings.warnings)
    )


def names_community(file: Path, community: str) -> bool:
    """Tell whether an XML message in a file has a community's ID. May raise `DataError`."""
    with reading(file):
        parts = parts_of(file, Intake(streaming=REPORTS))
        return any(isinstance(each.content, str) and community in each.content for each in parts)


def _other_format(part: FilePart) -> Text:
    """Return an error text that names a part's format, if the format is known but not supported."""
    if part.source is None:
        return ""
    with part.source() as stream:
        start = read_start(stream)
    name = name_by_start(start) or name_by_header(start)
    return name and Message("is %(name)s, which is not read", name=name)


def _refuse(_point: str, fault: DataError) -> NoReturn:
    raise fault


def read_part(found: Deliveries, part: FilePart, *, zone: str | None = None) -> Iterator[Block] | str | None:
    """Add a part's series to `found` and return None. For another format, return the part's content."""
    found.part = part.name
    if isinstance(part.content, NoReadings):
        raise part.content
    if isinstance(part.content, str):
        if not is_message(part.content):
            return part.content
        read_message(found, part.content)
        return None
    first = list(islice(part.content, 1))
    blocks = chain(iter(first), part.content)
    if not is_eda_report(first):
        return blocks
    zone = zone or eda_report.ZONE
    read_eda_report(found, blocks, zone=zone, is_sheet=bool(part.sheet), created_s=part.created_s)
    return None


def record_points(recording: Recording, found: Deliveries) -> None:
    """Add each metering point's measured energy to the recording, and ignore its community shares."""
    for kind in sorted({each.kind for each in found.all} - {SeriesKind.MEASURED}):
        recording.findings.ignored(f"series {kind}", "a share of the energy, which the total includes")
    points = dict.fromkeys(each.point for each in found.all)
    found.all = [each._replace(community="") for each in found.all if each.kind is SeriesKind.MEASURED]
    for point in points.keys() - {each.point for each in found.all}:
        problem = Message("has shares of %(point)s, but not its measured energy", point=point)
        recording.leave_out(point, found.fail(problem, Message("ask for all its series")))
    undated = {each.point for each in found.all if not (each.is_message and each.created_s)}
    for delivery in found.all:
        dated = recording.messages.setdefault(delivery.point, [])
        if delivery.is_message:
            newest_s = max(delivery.created_s, recording.created_s.get(delivery.point, 0))
            recording.created_s[delivery.point] = newest_s
        if delivery.point not in undated:
            dated.append(delivery)
    for values in found.points():
        milli_wh, quality = values.measured()
        channel = CHANNELS[values.direction]
        starts_s = np.arange(values.start_s, values.end_s, STEP_S)
        wanted = np.broadcast_to(recording.wanted(starts_s), starts_s.shape)
        kwh = np.where(quality == Quality.MISSING, np.nan, milli_wh / MILLI_WH_PER_KWH)
        flow = Flow(kwh, quality.astype(np.int64), np.ones(values.slots, np.int64)).at(wanted)
        column = f"{values.point} {values.direction}"
        recording.findings.understood(f"series {column}", f"{MEANINGS[channel]}, kWh per interval")
        record_flows(
            recording, values.point, {channel: flow}, starts_s=starts_s[wanted], step_s=STEP_S, column=column
        )
