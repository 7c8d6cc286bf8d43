"""Compare the community's ID in a grid operator's file with the IDs of earlier files.

A metering point can belong to several communities, and each gets its own shares of it. So another
community's file looks like a correction of ours, except for this ID.
"""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from typing import Final, NamedTuple

import numpy as np

from market.meter_files.reader_process import read_apart
from market.meter_files.splits.reading import names_community
from market.meter_files.tables.table import DataError
from market.meter_files.tables.zones import Bools
from market.readings.split_months import some_points
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.points import MonthKey, PointValues
from wattloom.messages import Message, joined, prefixed, year_and_month

ONE_COMMUNITY: Final = Message("give the files of one community")

XML_SUFFIXES: Final = (".xml", ".gz", ".zip")
MAX_SEARCHED: Final = 200


class DeliveredMonth(NamedTuple):
    """One metering point's values for one month, from a file; `community` is empty if the file names none."""

    key: MonthKey
    community: str
    values: PointValues
    cancelled: Bools
    is_total_only: bool


@dataclass(slots=True)
class CommunityCheck:
    """The result of the comparison.

    Attributes
    ----------
    communities : the text to store with each month of a metering point; an empty one removes the stored
        text. See `_StoredIds`.
    foreign : the months whose stored values belong to a community that the settings do not list
    freed : by month, the quarter hours without a share that were another listed community's, as a mask. That
        community's cancellation does not make the file's values outdated.
    """

    communities: dict[MonthKey, str] = field(default_factory=dict)
    foreign: set[MonthKey] = field(default_factory=set)
    freed: dict[MonthKey, Bools] = field(default_factory=dict)
    warnings: list[Message] = field(default_factory=list)


@dataclass(slots=True)
class _StoredIds:
    """The communities whose files have brought one month of a metering point.

    Attributes
    ----------
    accepted : the community of the month's values; empty if it is unknown
    doubted : IDs that are not accepted, because the market could then refuse its own next file. They are kept
        so that the month can be replaced once the settings say which ID is ours.
    further : if the point has changed between listed communities, the quarter hours of the others, as bits
    """

    accepted: str = ""
    doubted: set[str] = field(default_factory=set)
    further: dict[str, int] = field(default_factory=dict)

    @classmethod
    def parse(cls, text: str) -> "_StoredIds":
        """Read the stored text. It has a line for each ID, the accepted one first."""
        accepted, *lines = text.split("\n")
        pairs = [line.partition("\t") for line in lines]
        further = {name: int(bits, 16) for name, _, bits in pairs if bits}
        return cls(accepted, {name for name, _, bits in pairs if not bits}, further)

    def text(self) -> str:
        """Return the text to store."""
        further = (f"{name}\t{bits:x}" for name, bits in sorted(self.further.items()))
        return "\n".join([self.accepted, *sorted(self.doubted), *further])

    def names(self) -> set[str]:
        """Return all IDs."""
        return {self.accepted, *self.doubted, *self.further} - {""}

    def owners(self, slots: int) -> Iterator[tuple[str, int]]:
        """Yield each community that has brought some of these quarter hours, and which ones, as bits."""
        for name, bits in self.further.items():
            if slots & bits:
                yield name, slots & bits
            slots &= ~bits
        if slots:
            yield self.accepted, slots


def check_communities(
    town: Town, records: Records, file: Path, months: Iterable[DeliveredMonth]
) -> CommunityCheck:
    """Raise `DataError` if a file belongs to another community, or would replace a listed community's shares.

    A market without the setting `communities` may have several communities, and stored values whose community
    is unknown. It refuses a file only if it has never accepted the file's ID, and a file with another ID has
    already delivered the same month of the same metering point.
    """
    stored = records.communities()
    listed = town.settings.readings.communities
    check = CommunityCheck()
    doubted = set[str]()
    delivered: dict[MonthKey, tuple[str, int]] = {}
    overlaps: dict[MonthKey, str] = {}
    ours = set(listed or (text.partition("\n")[0] for text in stored.values())) - {""}
    was_taken = cache(partial(_was_taken, town))
    for month in months:
        before = _StoredIds.parse(stored.get(month.key, ""))
        if listed and before.names() - ours:
            check.foreign.add(month.key)
            check.communities[month.key] = ""
        if not month.community:
            continue
        if listed is not None and ours and month.community not in ours:
            raise _refusal(file, month.community, ours)
        if listed is None and before.accepted not in ("", month.community):
            if month.community not in ours and not was_taken(month.community):
                raise _refusal(file, month.community, [before.accepted])
            doubted.add(month.community)
        elif month.community not in ours and _contradicts(records, month):
            doubted.add(month.community)
        slots = _as_bits((month.values.quality > 0) | month.cancelled)
        delivered[month.key] = month.community, slots
        if (
            listed
            and month.key not in check.foreign
            and (other := _claim(records, month, before, slots, check))
        ):
            overlaps[month.key] = other
    if overlaps:
        raise _overlap_refusal(town, file, overlaps)
    named = {name for name, _ in delivered.values()}
    if listed is not None and not ours and len(named) > 1:
        problem = Message("has values of several communities (%(communities)s)", communities=_named(named))
        raise DataError(file=file, problem=problem, remedy=ONE_COMMUNITY)
    for key, (name, slots) in delivered.items():
        ids = _StoredIds() if key in check.foreign else _StoredIds.parse(stored.get(key, ""))
        check.communities[key] = _with_id(ids, name, slots if listed else None, is_doubted=name in doubted)
    if new := doubted | (named - ours if ours else set()):
        problem = Message(
            "is of the community %(community)s, and earlier files may be of another; if it is not yours, "
            "list your ID as communities under [readings] in market.toml, restart, and import your own "
            "files again",
            community=_named(new),
        )
        check.warnings.append(prefixed(file, problem))
    if check.foreign:
        problem = Message(
            "replaces whole months that another community's files have brought; import your other files of "
            "these months again"
        )
        check.warnings.append(prefixed(file, problem))
    return check


def _with_id(ids: _StoredIds, community: str, slots: int | None, *, is_doubted: bool) -> str:
    """Return a month's text with a new file's ID added; `slots` are its values' if the ID is listed."""
    if is_doubted:
        ids.doubted.add(community)
        return ids.text()
    others = {name: bits & ~(slots or 0) for name, bits in ids.further.items()}
    ids.further = {name: bits for name, bits in others.items() if bits}
    if slots is not None and ids.accepted not in ("", community):
        ids.further[community] = ids.further.get(community, 0) | slots
    else:
        ids.accepted = community
    return ids.text()


def _claim(
    records: Records, month: DeliveredMonth, before: _StoredIds, slots: int, check: CommunityCheck
) -> str:
    """Note which of a file's quarter hours were other communities'; return one whose shares still stand."""
    if not before.accepted or not before.names() - {month.community}:
        return ""
    old = _stored_values(records, month)
    if old is None:
        return ""
    others = {name: bits for name, bits in before.owners(slots) if name != month.community}
    theirs = sum(others.values())
    check.freed[month.key] = np.array([bool(theirs >> slot & 1) for slot in range(len(old.quality))])
    shared = _as_bits(old.quality > 0)
    return next((name for name, bits in others.items() if bits & shared), "")


def _as_bits(marked: Bools) -> int:
    return int.from_bytes(np.packbits(marked, bitorder="little").tobytes(), "little")


def _stored_values(records: Records, month: DeliveredMonth) -> PointValues | None:
    start_s, key = month.key
    return dict(records.point_values(start_s, [key[0]])).get(key)


def _overlap_refusal(town: Town, file: Path, overlaps: dict[MonthKey, str]) -> DataError:
    points = some_points({key for _, key in overlaps})
    months = sorted({town.settings.calendar.day(start_s) for start_s, _ in overlaps})
    problem = Message(
        "would replace the shares that the community %(community)s has given to %(points)s in %(months)s",
        community=_named(set(overlaps.values())),
        points=points,
        months=joined(map(year_and_month, months)),
    )
    remedy = Message(
        "a market holds one share for each metering point, so bill each community in a market of its own"
    )
    return DataError(file=file, problem=problem, remedy=remedy)


def _was_taken(town: Town, community: str) -> bool:
    """Tell whether a recent file in the inbox's `done/` names a community; earlier releases stored no IDs."""
    kept = [each for each in (town.inbox / "done").glob("*") if each.suffix.lower() in XML_SUFFIXES]
    newest = sorted(kept, key=lambda each: each.lstat().st_mtime_ns, reverse=True)[:MAX_SEARCHED]
    for path in newest:
        with suppress(DataError):
            if read_apart(path, partial(names_community, path, community)):
                return True
    return False


def _contradicts(records: Records, month: DeliveredMonth) -> bool:
    """Tell whether a file's shares differ from the stored shares."""
    new, old = month.values, _stored_values(records, month)
    if old is None:
        return False
    return bool(((old.quality > 0) & (new.quality > 0) & (old.shared_milli_wh != new.shared_milli_wh)).any())


def _refusal(file: Path, community: str, ours: Collection[str]) -> DataError:
    problem = Message(
        "is of the community %(community)s, but this market has the files of %(ours)s",
        community=community,
        ours=_named(ours),
    )
    remedy = Message(
        "if it is yours, list your IDs as communities under [readings] in market.toml, and restart"
    )
    return DataError(file=file, problem=problem, remedy=remedy)


def _named(communities: Collection[str]) -> str:
    return ", ".join(sorted(communities)[:5])
