"""Infer the medium (such as gas), direction and home from a sheet's name or a zip member's path."""

import re
from collections.abc import Sequence
from itertools import chain
from typing import NamedTuple
from urllib.parse import unquote

from market.meter_files.columns import Channel
from market.meter_files.meter_table.layouts import Meaning
from market.meter_files.meter_table.vocabulary import OBIS, Name, fold, read_name

OTHER_MEDIA = re.compile(
    r"\b((erd|aard)?gas|gaz|(warm|kalt|trink|ab)?wasser|(hot |cold )?water|eau|agua|acqua|chaleur"
    r"|(district )?heat(?! ?pump)|district heating|(fern|nah)?wae?rme|(stads)?warmte)"
    r"(verbr[a-z]*|zae?hler[a-z]*|meter|bezug|menge|lastgang|daten)?(?![a-z])"
)
ELECTRICITY = re.compile(r"ele[ck]tri|\belec\b|strom|stroom")
ALSO_OF_FILES = re.compile(r"\b(export|import)(ed|iert)?\b")
"""In a title or file name, these words usually mean a data export, not energy."""
OF_FILES = re.compile(
    r"\w*(ex|im)port\w*|(?<!energy )(?<!electricity )\b(generated|produced|erzeugt)\b(?! e)"
    r"|\bgeneration (date|time)"
)
"""Matches words about the file itself rather than about energy, such as `Datenexport` and `Generated on`."""
ALSO_OF_PLACES = re.compile(r"solar|yield|return\w*|sold|gg|gc")
"""Words that also occur in addresses, such as `Solar Street 5`."""
WORD = re.compile(rf"{OBIS.pattern}|(?i:feed[-_ ]in|heat[-_ ]pump)|[^\W_]+")
ENDINGS = re.compile(r"(\.[A-Za-z]{2,4})+$")
PERIOD = re.compile(r"((19|20)\d\d([-_ ]?\d\d){0,2}[-_ ]*)*")
MONTH = re.compile(r"(?<![^-_ ])20[1-4]\d[-_](0[1-9]|1[0-2])([-_][0-3]\d)?(?![^-_ ])")
"""Matches a month or a day within a name, such as `2025-04`."""
DATES_AFTER_NUMBER = re.compile(r"(?<=\d)([-_ ]20[1-4]\d(0[1-9]|1[0-2])([0-3]\d)?)+$")
"""Matches months or days without hyphens after a meter's number. Elsewhere, `202504` may be that number."""
NUMBERED_PART = re.compile(r"(part|data)[-_.]\d.*|[0-9a-f-]{32,}.*|\d+_\d+")
"""Matches the names that Spark, pyarrow, DuckDB and Hive give to the files of a table."""
NULLS = ("__HIVE_DEFAULT_PARTITION__", "NULL")
"""The names that Spark and DuckDB give to the partition of rows without a value."""
FULL_METER_ID = 16
"""Minimum length at which an unlabelled ID is taken for a meter ID rather than a customer number."""


class PartName(NamedTuple):
    """What the name of a sheet or zip member says about its content.

    Attributes
    ----------
    home : the name without its words about energy; empty if nothing is left
    directions : those that it states
    hint : those that it may mean
    device : whether it names an appliance
    described : the user's description of the part
    """

    home: str = ""
    directions: frozenset[Channel] = frozenset()
    hint: frozenset[Channel] = frozenset()
    device: bool = False
    described: Meaning | None = None


def other_medium(path: str) -> tuple[str, bool]:
    """Return a path's word for gas, water or heat, if any, and whether the words beside it are known."""
    for words in map(fold, _pieces(path)):
        if ELECTRICITY.search(words):
            break
        if found := OTHER_MEDIA.search(words):
            return found[0], not any(map(str.isalpha, read_name(OTHER_MEDIA.sub(" ", words)).unknown))
    return "", False


def paired(paths: Sequence[str]) -> set[str]:
    """Return the paths whose home has a consumption file, as `ann_export` has with `ann_import`."""
    names = {path: read_part_name(path, "", beside_use=True) for path in paths}
    with_use = {
        name.home
        for path, name in names.items()
        if Channel.LOAD in name.directions or (not name.directions and ELECTRICITY.search(fold(path)))
        if Channel.PV not in name.directions and not other_medium(path)[0]
    }
    return {path for path, name in names.items() if name.home in with_use and len(paths) > 1}


def read_part_name(member: str, sheet: str, *, beside_use: bool) -> PartName:
    """Interpret a member's path and a sheet's name; the innermost name takes precedence."""
    found = PartName()
    if sheet:  # its other words may be a month or a home, so they leave the direction open
        said = _read(sheet, beside_use=beside_use)
        is_plain = not read_name(sheet).unknown
        found = said._replace(home="", directions=said.directions if is_plain else frozenset())
    for said in (_read(piece, beside_use=beside_use) for piece in _pieces(member)):
        found = PartName(
            "",
            found.directions or said.directions,
            found.hint or said.hint,
            found.device or said.device,
        )
    return found._replace(home=_home_in(member))


def partitions_of(path: str) -> dict[str, str]:
    """Return the column and the cell that each folder such as `meter=ann` in a path stands for."""
    folders = (folder.partition("=") for folder in path.split("/")[:-1])
    return {unquote(key): "" if cell in NULLS else unquote(cell) for key, sign, cell in folders if sign}


def is_numbered_part(path: str) -> bool:
    """Tell whether a file's name only numbers it among the files of a table."""
    folders, _, file = path.rpartition("/")
    is_of_table = "=" in folders or file.endswith(".parquet") or file.startswith("part-")
    return is_of_table and NUMBERED_PART.fullmatch(file) is not None


def _home_in(path: str) -> str:
    """Return the home that a path names by its innermost name."""
    names = _pieces(path)[1:] if is_numbered_part(path) else _pieces(path)
    homes = [home for name in names if (home := _read(name, beside_use=False).home)]
    # A year alone may be a meter's number, unless a folder has the whole meter ID.
    if any(len(read_name(home).meter_id) >= FULL_METER_ID for home in homes):
        homes = [home for home in homes if not PERIOD.fullmatch(home)] or homes
    without_months = (MONTH.sub("", DATES_AFTER_NUMBER.sub("", home)).strip("-_ ") for home in homes)
    return next(filter(None, chain(without_months, homes)), "")


def suggested(text: str) -> frozenset[Channel]:
    """Return the directions that a free text mentions, ignoring its other words."""
    words = [word for word in OF_FILES.sub(" ", fold(text)).split() if not ALSO_OF_PLACES.fullmatch(word)]
    found = read_name(" ".join([*words, *(code[0] for code in OBIS.finditer(text))])).directions
    has_use = any(
        name.channel is Channel.LOAD and not name.unknown for name in map(read_name, _words(text))
    )  # `Bezugszeitraum` is a period
    return found if has_use else found - {Channel.LOAD}


def _words(text: str) -> list[str]:
    return [word[0] for word in WORD.finditer(text)]


def _pieces(path: str) -> list[str]:
    """Return a path's names from the innermost on. A folder such as `meter=ann` is a column instead."""
    *folders, file = path.rstrip("/").split("/")
    names = [file, *(folder for folder in reversed(folders) if "=" not in folder)]
    return [ENDINGS.sub("", name) for name in names if name]


def _read(text: str, *, beside_use: bool) -> PartName:
    said = Name()
    rest = text
    words = list(WORD.finditer(text))
    for word in reversed(words):
        name = read_name(word[0])
        folded = fold(word[0])
        is_place = ALSO_OF_PLACES.fullmatch(folded) and word is not words[-1]
        if not (name.unknown or is_place) and (name.directions or name.energy or name.device):
            rest = rest[: word.start()] + rest[word.end() + 1 :]
            is_direction = not re.search("(ex|im)port", folded) or (
                beside_use and ALSO_OF_FILES.fullmatch(folded)
            )
            said |= name if is_direction else Name()
    meter_id = read_name(" ".join(_words(text))).meter_id
    home = meter_id if len(meter_id) >= FULL_METER_ID else rest.split(".")[0].strip("-_ ")
    is_period = rest != text and PERIOD.fullmatch(home)
    return PartName(
        "" if is_period else home, said.directions, said.directions | suggested(text), said.device
    )
