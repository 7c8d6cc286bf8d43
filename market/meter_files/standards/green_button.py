"""Read each home's use and generation from Green Button XML, the format of North American utilities.

Each usage point of electricity is a home. Each of its series has the reading type to which it links.
Source: NAESB ESPI, espi.xsd, whose codes stand in the tables below.
"""

from collections.abc import Mapping, Sequence
from functools import reduce
from typing import NamedTuple

import numpy as np

from market.meter_files.columns import Channel, Unit
from market.meter_files.curves.quality import Quality
from market.meter_files.curves.recording import Recording
from market.meter_files.findings import all_of
from market.meter_files.standards.directed_energy import MEANINGS, Flow, record_flows
from market.meter_files.standards.green_button_feed import (
    AGAIN,
    BLOCK,
    CLOCK,
    METER,
    POINT,
    SUMMARIES,
    TYPE,
    Links,
    Resource,
    read_feed,
)
from market.meter_files.standards.green_button_series import WH, Readings, TimeGrid, W, grown, readings_of
from market.meter_files.standards.other_formats import READABLE, known_xml
from market.meter_files.tables.moments import Moment
from market.meter_files.tables.table import DataError
from wattloom import DAY_S
from wattloom.messages import Message, figure

NAME = "Green Button"
FLOWS = {"1": Channel.LOAD, "8": Channel.LOAD, "19": Channel.PV, "10": Channel.PV, "4": None}
"""The channel of each `flowDirection`: forward or quadrants 1 and 4, reverse or 2 and 3, and net."""
BOTH_ADDED = ("20", "21")
ELECTRICITY = ("0", "1", "2", "26")
OTHER_UNITS = {
    **dict.fromkeys(("63", "73"), Message("reactive power or energy")),
    **dict.fromkeys(("61", "71"), Message("apparent power or energy")),
    **dict.fromkeys(("5", "29", "33", "65"), Message("current, voltage, frequency or power factor")),
    **dict.fromkeys(("42", "119", "128", "132", "134", "169"), Message("gas, water or heat")),
    "80": Message("money"),
}
RUNNING_TOTALS = ("1", "2", "3", "9", "13", "14")
PLAIN_QUALIFIERS = ("0", "2", "12", "26")
"""The `dataQualifier` codes of none, average, normal and sum; others are extremes or thresholds."""
SINGLE_PHASES = ("32", "33", "64", "65", "128", "129", "256", "272", "512", "528")
INTERVALS, TOTALS, POWER = range(3)
"""The forms in which a feed can state the same energy, in order of preference."""
ROUNDING_KWH = 0.0015
ZONES = {
    "-12600": "America/St_Johns",
    "-14400": "America/Halifax",
    "-18000": "America/New_York",
    "-21600": "America/Chicago",
    "-25200": "America/Denver",
    "-28800": "America/Los_Angeles",
    "-32400": "America/Anchorage",
}
"""The time zone of each `tzOffset`, for feeds that have daylight saving."""

Blocks = dict[tuple[Resource | None, Resource], list[Resource]]
"""A usage point's blocks, by their meter reading and reading type."""


class _Series(NamedTuple):
    """Readings of one type; the lowest `rank` wins, and series of different `share` (phase, tier) add up."""

    subject: Message
    channel: Channel | None
    rank: int
    share: tuple[str, ...]
    readings: Readings


def record_green_button(recording: Recording, text: str) -> None:
    """Record use and generation of each usage point; one whose readings are faulty is left out.

    Raises
    ------
    DataError : broken XML, readings without a type, or no intervals of electric energy
    """
    resources = read_feed(recording, text)
    findings = recording.findings
    if not any(each.kind == BLOCK and each.cells for each in resources):
        if name := known_xml(text):
            problem = Message("is %(format)s, which is not read", format=name)
            raise recording.fail(None, None, problem, READABLE)
        problem = (
            Message("has no interval readings") if resources else Message("is XML, but not Green Button")
        )
        remedy = Message("download the interval data as Green Button XML or as CSV")
        raise recording.fail(None, None, problem, remedy)
    findings.layout = findings.layout or NAME
    recording.zone = recording.zone or _zone(resources)
    for kind in {each.kind for each in resources}.intersection(SUMMARIES):
        findings.ignored(kind, Message("totals of a billing period"))
    points = _by_point(recording, resources)
    for point in [each for each in points if each is not None and each.fields.get("kind", "0") != "0"]:
        findings.ignored(Message("usage point in line %(line)s", line=point.line), Message("not electricity"))
        del points[point]
    if not points:
        problem = Message("has gas, water or heat only")
        remedy = Message("download the data of electricity")
        raise recording.fail(None, None, problem, remedy)
    for home, blocks in _homes(recording, points).items():
        try:
            _record_home(recording, home, blocks)
        except DataError as fault:
            recording.leave_out(home, fault)


def _zone(resources: Sequence[Resource]) -> str:
    """Return the time zone that defines the feed's days; its timestamps are always UTC."""
    clocks = [each.fields for each in resources if each.kind == CLOCK]
    offsets = {each.get("tzOffset", "") for each in clocks}
    offset = offsets.pop() if len(offsets) == 1 else ""
    if offset not in ZONES:
        return {"-36000": "Pacific/Honolulu"}.get(offset, "UTC")
    if clocks[0].get("dstOffset", "0") != "0" and clocks[0].get("dstStartRule", "").upper() != "FFFFFFFF":
        return ZONES[offset]
    return f"-{-int(offset) // 3600:02d}:{-int(offset) // 60 % 60:02d}"


def _by_point(recording: Recording, resources: Sequence[Resource]) -> dict[Resource | None, Blocks]:
    """Group blocks by usage point, meter reading and reading type; raise `DataError` if that is ambiguous."""
    points, meters, types = (Links(resources, kind) for kind in (POINT, METER, TYPE))
    found: dict[Resource | None, Blocks] = {}
    last: dict[str, Resource] = {}
    for block in resources:
        last[block.kind] = block
        if block.kind != BLOCK or not block.cells:
            continue
        meter = _one(recording, block, meters, meters.above(block), last)
        named = (types.named_by(meter) if meter else []) or types.named_by(block)
        kind = _one(recording, block, types, named, last, linked=meter)
        if kind is None:
            problem = Message("has no ReadingType that says unit and direction")
            raise recording.fail(block.line, BLOCK, problem, AGAIN)
        point = _one(recording, block, points, points.above(meter or block) or points.above(block), last)
        found.setdefault(point, {}).setdefault((meter, kind), []).append(block)
    return found


def _one(
    recording: Recording,
    block: Resource,
    links: Links,
    named: Sequence[Resource],
    last: Mapping[str, Resource],
    *,
    linked: Resource | None = None,
) -> Resource | None:
    """Return the resource that a block belongs to: the linked one, the only one, or the one before it."""
    if len(named) == 1 or not links.all:
        return next(iter(named), None)
    kind = links.all[0].kind
    before = last.get(kind)
    has_links = any(each.address for each in links.all) and bool((linked or block).links)
    if len(links.all) == 1:
        if has_links:
            warning = Message(
                "some blocks link to no %(kind)s of the file; the only one is taken for them", kind=kind
            )
            recording.findings.warn(warning)
        return links.all[0]
    if kind == TYPE and named and all(each.fields == named[0].fields for each in named):
        return named[0]
    if before is not None and (before in named or not has_links) and links.take_turns:
        warning = Message(
            "links do not say to which %(kind)s some blocks belong; the one before is taken", kind=kind
        )
        recording.findings.warn(warning)
        return before
    if named:
        problem = Message(
            "its links lead to %(count)s of the file's %(total)s %(kind)s resources",
            count=len(named),
            total=len(links.all),
            kind=kind,
        )
    else:
        problem = Message(
            "its links lead to none of the file's %(total)s %(kind)s resources",
            total=len(links.all),
            kind=kind,
        )
    remedy = Message("download it again, or ask the utility for a file with links")
    raise recording.fail(block.line, BLOCK, problem, remedy)


def _homes(recording: Recording, points: Mapping[Resource | None, Blocks]) -> dict[str, Blocks]:
    """Group blocks by home. A single usage point is named after the file, several by their link IDs."""
    paths: dict[str, Blocks] = {}
    for number, (point, blocks) in enumerate(points.items(), start=1):
        for key, each in blocks.items():
            inside, found, rest = "".join((key[0] or each[0]).ways_up[:1]).partition(f"{POINT}/")
            path = inside + found + rest.partition("/")[0] if found else ""
            paths.setdefault(path if point is None else point.address or str(number), {})[key] = each
    if len(paths) == 1:
        return {recording.default_home: next(iter(paths.values()))}
    names = [path.replace(":", "/").rpartition("/")[2] for path in paths]
    if len(set(names)) < len(names):  # each customer's usage points are counted from 1
        names = ["-".join(path.split("/")[1::2]) for path in paths]
    if len(set(names)) < len(names) or not all(names):
        problem = Message("has usage points whose links do not tell them apart")
        raise recording.fail(None, POINT, problem, AGAIN)
    return dict(zip(names, paths.values(), strict=True))


def _record_home(recording: Recording, home: str, blocks: Blocks) -> None:
    found = [_series(recording, home, kind, each) for (_, kind), each in blocks.items()]
    usable = [each for each in found if isinstance(each, _Series)]
    if not usable:
        reasons = {str(each): each for each in found if isinstance(each, Message)}
        line = next(iter(blocks))[1].line
        problem = Message(
            "%(home)s has no intervals of electric energy, but only %(contents)s",
            home=home,
            contents=all_of(reasons.values()),
        )
        remedy = Message("ask for electricity in Wh (72), by hours or quarter hours")
        raise recording.fail(line, TYPE, problem, remedy)
    series = _counting(recording, home, usable)
    if not series:
        return
    grid = TimeGrid(recording, home, Readings.together([each.readings for each in series]))
    flows: dict[Channel | None, Flow] = {}
    for channel in dict.fromkeys(each.channel for each in usable):
        shares: dict[tuple[str, ...], list[Readings]] = {}
        for curve in series:
            if curve.channel is channel:
                shares.setdefault(curve.share, []).append(curve.readings)
        parts = {share: grid.flow(Readings.together(each)) for share, each in shares.items()}
        flows[channel] = _added(parts) if parts else Flow.blank(grid.size)
    count = grid.step_s // grid.fine_s
    directed = _directed(recording, home, {channel: flow.joined(count) for channel, flow in flows.items()})
    starts_s = grid.start_s + np.arange(grid.size // count) * grid.step_s
    since_s = min((each.readings.start_s.min() for each in usable if each.channel is Channel.PV), default=0)
    if Channel.LOAD in directed and Channel.PV in directed:
        before = (starts_s < since_s) & directed[Channel.LOAD].known & ~directed[Channel.PV].known
        if before.any():
            text = Message(
                "%(home)s: generation begins later than use, and is estimated as 0 until then", home=home
            )
            recording.findings.warn(text, home=home)
            directed[Channel.PV] = directed[Channel.PV].zeroed(before, Quality.ESTIMATED)
    known = np.flatnonzero(np.any([each.known for each in directed.values()], axis=0))
    if not known.size:
        problem = Message("%(home)s has no values", home=home)
        raise recording.fail(int(series[0].readings.lines[0]), "value", problem, AGAIN)
    cut = slice(known[0], known[-1] + 1)
    directed = {channel: Flow._make(each[cut] for each in flow) for channel, flow in directed.items()}
    if lacking := max(int((~each.known).sum()) for each in directed.values()):
        warning = Message(
            "%(home)s: lacks the readings of %(count)s of its intervals", home=home, count=lacking
        )
        recording.findings.warn(warning, home=home)
    record_flows(
        recording, home, directed, starts_s=starts_s[cut], step_s=grid.step_s, column="value", unit=Unit.WH
    )


def _series(recording: Recording, home: str, kind: Resource, blocks: Sequence[Resource]) -> _Series | Message:
    """Return blocks as an energy series, or else the reason for ignoring them. May raise `DataError`."""
    said = kind.fields
    subject = Message("readings of %(home)s from line %(line)s on", home=home, line=blocks[0].line)
    unit = said.get("uom", "")
    flow = said.get("flowDirection", "0")
    if reason := _other_than_energy(said):
        recording.findings.ignored(subject, reason)
        return reason
    if unit not in (WH, W):
        problem = (
            Message("readings have the unit %(unit)s", unit=unit[:20])
            if unit
            else Message("readings have no unit")
        )
        raise recording.fail(kind.line, "uom", problem, Message("ask for electricity in Wh (72)"))
    if flow not in (*FLOWS, "0"):
        problem = Message("%(code)s is not forward (1), reverse (19) or net (4)", code=flow[:20])
        remedy = Message("ask the utility what these readings are")
        raise recording.fail(kind.line, "flowDirection", problem, remedy)
    readings = readings_of(recording, home, kind, blocks)
    channel = FLOWS.get(flow, Channel.LOAD)
    is_total = unit == WH and said.get("accumulationBehaviour") in RUNNING_TOTALS
    if not readings.is_regular.any() and not (is_total and (readings.length_s == 0).all()):
        reason = _too_long(int(np.median(readings.length_s)))
        recording.findings.ignored(subject, reason)
        return reason
    if flow == "0":
        warning = Message("%(home)s: readings have no flowDirection, and are read as use", home=home)
        recording.findings.warn(warning, home=home)
    if channel is Channel.PV and (readings.kwh < 0).any() and not (readings.kwh > 0).any():
        warning = Message("%(home)s: reverse energy is negative, and read as generation", home=home)
        recording.findings.warn(warning, home=home)
        readings = readings._replace(kwh=-readings.kwh)
    phase = said.get("phase", "") if said.get("phase") in SINGLE_PHASES else "0"
    share = (phase, *(said.get(name, "0") for name in ("tou", "cpp", "consumptionTier")))
    if is_total:
        form = TOTALS
    elif unit == W:
        form = POWER
    else:
        form = INTERVALS
    rank = 2 * form + (set(share) != {"0"})
    return _Series(subject, channel, rank, share, readings)


def _other_than_energy(said: Mapping[str, str]) -> Message | None:
    if said.get("commodity", "0") not in ELECTRICITY:
        return Message("gas, water or heat")
    if said.get("uom") in OTHER_UNITS:
        return OTHER_UNITS[said["uom"]]
    if said.get("dataQualifier", "0") not in PLAIN_QUALIFIERS:
        return Message("maxima or minima")
    return Message("use and generation added up") if said.get("flowDirection") in BOTH_ADDED else None


def _too_long(length_s: int) -> Message:
    days = round(length_s / DAY_S)
    if not days:
        return Message("a value every %(minutes)s minutes", minutes=figure(length_s / 60, "g"))
    return Message("a value every day") if days == 1 else Message("a value every %(days)s days", days=days)


def _counting(recording: Recording, home: str, series: Sequence[_Series]) -> list[_Series]:
    """Select the requested days from the best series, converting running totals to interval values.

    Raises `DataError` if a running total falls, or is read less often than hourly.
    """
    kept = []
    for curve in series:
        first_s = curve.readings.start_s.min()
        last_s = curve.readings.start_s.max()
        better = [
            other.readings for other in series if other.channel is curve.channel and other.rank < curve.rank
        ]
        if any(other.start_s.min() <= last_s and first_s <= other.start_s.max() for other in better):
            recording.findings.ignored(curve.subject, Message("other readings count the same energy"))
            continue
        form = ("", ", from a running total", ", from mean power")[curve.rank // 2]
        if curve.channel is None and any(other.channel for other in series):
            form += "; it counts only where a forward or reverse reading is lacking"
        recording.findings.understood(curve.subject, MEANINGS[curve.channel] + form)
        readings = grown(recording, home, curve.readings) if curve.rank // 2 == TOTALS else curve.readings
        if not readings.is_regular.any():
            problem = Message("the running total of %(home)s is not read every hour or more often", home=home)
            remedy = Message("ask for interval data")
            raise recording.fail(int(curve.readings.lines[0]), "value", problem, remedy)
        days, places = np.unique(readings.start_s // DAY_S, return_inverse=True)
        wanted = np.array([recording.wants(Moment(day * DAY_S, 0)) for day in days.tolist()])[places]
        if (wanted & readings.is_regular).any():
            kept.append(curve._replace(readings=readings.chosen(wanted)))
    return kept


def _added(shares: Mapping[tuple[str, ...], Flow]) -> Flow:
    """Add up the flows of phases, which are simultaneous, or of tariff periods and tiers, which alternate."""
    if any(share[0] != "0" for share in shares):
        return reduce(Flow.plus, shares.values())
    known = np.any([each.known for each in shares.values()], axis=0)
    return reduce(Flow.plus, (each.zeroed(known & ~each.known) for each in shares.values()))


def _directed(recording: Recording, home: str, flows: Mapping[Channel | None, Flow]) -> dict[Channel, Flow]:
    """Return use and generation from forward and reverse flows, filling their gaps from net energy."""
    net = flows.get(None)
    if net is None:
        return {channel: flow for channel, flow in flows.items() if channel is not None}
    load, pv = (flows.get(channel, Flow.blank(net.kwh.size)) for channel in (Channel.LOAD, Channel.PV))
    if (np.abs(load.kwh - pv.kwh - net.kwh) > ROUNDING_KWH).any():
        text = Message("%(home)s: net readings differ from forward less reverse ones, which count", home=home)
        recording.findings.warn(text, home=home)
    parts = net.split()
    found = {
        Channel.LOAD: load.replaced(~load.known, parts[Channel.LOAD].replaced(pv.known, pv.plus(net))),
        Channel.PV: pv.replaced(~pv.known, parts[Channel.PV].replaced(load.known, load.plus(net, sign=-1))),
    }
    for flow in found.values():
        if (wrong := flow.kwh < -ROUNDING_KWH).any():
            problem = Message(
                "the net energy of %(home)s does not fit its forward or reverse energy", home=home
            )
            remedy = Message("ask for forward (1) and reverse (19) readings")
            raise recording.fail(int(flow.lines[wrong.argmax()]), "value", problem, remedy)
    if Channel.PV not in flows and not (found[Channel.PV].kwh > ROUNDING_KWH).any():
        del found[Channel.PV]
    return {channel: flow._replace(kwh=np.maximum(flow.kwh, 0.0)) for channel, flow in found.items()}
