"""List the meter files of folders, so that they are read as the members of one zip file would be."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing, suppress
from pathlib import Path
from statistics import median_low

from market.meter_files.curves.recording import Answers
from market.meter_files.file_formats import glance_at
from market.meter_files.meter_table.part_names import paired
from market.meter_files.meter_table.split_tables import TablePart
from market.meter_files.tables.large_tables import LargeFile
from market.meter_files.tables.moments import NotAMoment, is_moment, read_moment
from market.meter_files.tables.sources import Member, is_left_by_program
from market.meter_files.tables.table import DataError, reading
from wattloom.messages import Message

Files = Mapping[Path, Member | None]
"""Files in the order of their paths. A file that was named alone is no member of anything."""


def list_files(paths: Sequence[Path], *, but: Collection[Path] = ()) -> Files:
    """Return each named file once, and the files below each folder that are not hidden and not in `but`.

    Several paths are read as if one folder held them all. May raise `DataError`.
    """
    unwanted = {file.resolve() for file in but}
    found: dict[Path, tuple[Path, str]] = {}
    for path, name in zip(paths, _names(paths), strict=True):
        with reading(path):
            path.stat()
            if not path.is_dir():
                found.setdefault(path.resolve(), (path, name.as_posix()))
                continue
            files = [file for file in _files_below(path) if file.resolve() not in unwanted]
        if not files:
            raise DataError(
                file=path, problem=Message("holds no meter file"), remedy=Message("check the path")
            )
        own_name = name if len(paths) > 1 or "=" in name.name else Path()
        for file in files:
            found.setdefault(file.resolve(), (file, (own_name / file.relative_to(path)).as_posix()))
    if len(found) == 1 and not paths[0].is_dir() and "=" not in paths[0].resolve().parent.name:
        return {paths[0]: None}
    pairs = paired([name for _, name in found.values()])
    named = (paths[0] if len(paths) == 1 and paths[0].is_dir() else min(paths).parent).resolve()
    folder = _above_partitions(named).name
    return {file: Member(name, name in pairs, folder) for file, name in sorted(found.values())}


def group_into_tables(files: Files, answers: Answers) -> list[Files]:
    """Group the files that hold rows of the same table. Every other file is a group of its own."""
    if len(files) == 1:
        return [files]
    tables: dict[object, dict[Path, Member | None]] = {}
    for file, member in files.items():
        found = _glance(file, member, answers)
        if found is None or not found.is_needless:
            tables.setdefault((found and found.key) or file, {})[file] = member
    return list(tables.values()) or [files]


def first_clock_s(file: Path, member: Member | None, answers: Answers) -> int | None:
    """Return the median time of the first rows of a folder's file; None if a glance does not show it."""
    found = _glance(file, member, answers)
    clocks_s = []
    for _, cells in found.first_rows if found else ():
        with suppress(NotAMoment):
            clocks_s.append(read_moment(next(filter(is_moment, cells), ""), answers.dates).clock_s)
    return median_low(clocks_s) if len(clocks_s) > 2 else None


def _glance(file: Path, member: Member | None, answers: Answers) -> TablePart | None:
    if member is None or not file.is_file():
        return None
    with closing(LargeFile(file)) as content:
        return glance_at(file, member, content.open_start, answers)


def _names(paths: Sequence[Path]) -> list[Path]:
    """Return each path's last part. Keep the folders too if they tell the paths apart, as in `*/*.csv`."""
    whole = [path.resolve() if path.is_dir() else path.parent.resolve() / path.name for path in paths]
    is_repeated = len({path.name for path in whole}) < len(set(whole))
    is_needed = is_repeated or any("=" in path.parent.name for path in whole)
    if not is_needed or len({path.anchor for path in whole}) > 1:
        return [Path(path.name) for path in whole]
    common = _above_partitions(Path(os.path.commonpath([path.parent for path in whole])))
    return [path.relative_to(common) for path in whole]


def _above_partitions(folder: Path) -> Path:
    """Return the innermost folder of a path whose name is no column such as `meter=ann`."""
    return next(each for each in (folder, *folder.parents) if "=" not in each.name)


def _files_below(folder: Path) -> Iterator[Path]:
    for path in folder.iterdir():
        if is_left_by_program(path.name):
            continue
        if not path.is_dir():
            yield path
        elif not folder.resolve().is_relative_to(path.resolve()):  # a link to a parent would never end
            yield from _files_below(path)
