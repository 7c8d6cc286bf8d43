"""Compare the community's ID in a grid operator's file with the IDs of earlier files.

A metering point can belong to several communities, and each gets its own shares of it. So another
community's file looks like a correction of ours, except for this ID.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache, partial
from pathlib import Path
from typing import Final, NamedTuple

from market.data.reader_process import read_apart
from market.data.splits.reading import names_community
from market.data.tables.table import DataError
from market.data.tables.zones import Bools
from market.town.folder import Town
from market.town.records import Records
from market.town.records.points import MonthKey, PointValues

IF_YOURS: Final = "if it is yours, list your IDs as communities under [readings] in market.toml, and restart"
IF_NOT_YOURS: Final = (
    "if it is not yours, list your ID as communities under [readings] in market.toml, restart, "
    "and import your own files again"
)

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
        text. Its first line is the accepted ID, if any, and each further line is an ID that was doubted.
    foreign : the months whose stored values belong to a community that the settings do not list
    """

    communities: dict[MonthKey, str] = field(default_factory=dict)
    foreign: set[MonthKey] = field(default_factory=set)
    warnings: list[str] = field(default_factory=list)


def check_communities(
    town: Town, records: Records, file: Path, months: Iterable[DeliveredMonth]
) -> CommunityCheck:
    """Raise `DataError` if a file belongs to another community.

    A market without the setting `communities` may have several communities, and stored values whose community
    is unknown. It refuses a file only if it has never accepted the file's ID, and a file with another ID has
    already delivered the same month of the same metering point.
    """
    stored = {key: text.split("\n") for key, text in records.communities().items()}
    listed = town.settings.readings.communities
    check = CommunityCheck()
    doubted = set[str]()
    ours = set(listed or (accepted for accepted, *_ in stored.values() if accepted))
    was_taken = cache(partial(_was_taken, town))
    for month in months:
        before, *others = stored.get(month.key, [""])
        if listed and {before, *others} - ours - {""}:
            check.foreign.add(month.key)
            check.communities[month.key] = ""
        if not month.community:
            continue
        if listed is not None and ours and month.community not in ours:
            raise _refusal(file, month.community, ours)
        if listed is None and before not in ("", month.community):
            if month.community not in ours and not was_taken(month.community):
                raise _refusal(file, month.community, [before])
            doubted.add(month.community)
        elif month.community not in ours and _contradicts(records, month):
            doubted.add(month.community)
        check.communities[month.key] = month.community
    named = set(check.communities.values()) - {""}
    if listed is not None and not ours and len(named) > 1:
        problem = f"has values of several communities ({_named(named)})"
        raise DataError(file=file, problem=problem, remedy="give the files of one community")
    for key, name in check.communities.items():
        earlier = [""] if key in check.foreign else stored.get(key, [""])
        check.communities[key] = _stored_text(earlier, name, is_doubted=name in doubted)
    if new := doubted | (named - ours if ours else set()):
        problem = f"is of the community {_named(new)}, and earlier files may be of another"
        check.warnings.append(f"{file}: {problem}; {IF_NOT_YOURS}")
    if check.foreign:
        problem = "replaces whole months that another community's files have brought"
        check.warnings.append(f"{file}: {problem}; import your other files of these months again")
    return check


def _stored_text(earlier: Sequence[str], community: str, *, is_doubted: bool) -> str:
    """Return the text that stores a month's community IDs, with a new file's ID added.

    A doubted ID is not accepted, because the market could then refuse its own next file. It is kept so that
    the month can be replaced once the settings say which ID is ours.
    """
    accepted, *doubted = earlier
    if is_doubted:
        return "\n".join([accepted, *sorted({*doubted, community})])
    return "\n".join([community, *doubted])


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
    (start_s, key), new = month.key, month.values
    old = dict(records.point_values(start_s, [key[0]])).get(key)
    if old is None:
        return False
    return bool(((old.quality > 0) & (new.quality > 0) & (old.shared_milli_wh != new.shared_milli_wh)).any())


def _refusal(file: Path, community: str, ours: Collection[str]) -> DataError:
    problem = f"is of the community {community}, but this market has the files of {_named(ours)}"
    return DataError(file=file, problem=problem, remedy=IF_YOURS)


def _named(communities: Collection[str]) -> str:
    return ", ".join(sorted(communities)[:5])
