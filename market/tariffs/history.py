"""A market's tariff history. Each day keeps the tariff under which it was opened."""

import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from datetime import date, timedelta, tzinfo
from functools import lru_cache
from itertools import chain
from pathlib import Path
from typing import Final

import msgspec
import yaml
from msgspec import UNSET
from msgspec.structs import replace

from identity import files
from market import inventory
from market.local_time import local_time
from market.tariffs.admission import Admission, with_day
from market.tariffs.charges import NamedTariff
from market.tariffs.files import read_tariff
from market.tariffs.tariff import ALL_LINES, LINES, Tariff, TariffError
from market.tariffs.times import Validity
from wattloom import DAY_S
from wattloom.form import MAX_FILE_BYTES
from wattloom.messages import Message, Remedy, prefixed

DAY: Final = timedelta(days=1)

ADMISSIONS: Final = "admissions.json"

FIRST_LINE, LAST_LINE = b"# A market's copy of a tariff. Keep its last line.\n", b"# end of the copy"
"""Markers that reveal a truncated copy, which could otherwise be valid YAML with fewer charges. Copies from
earlier releases have neither line.
"""


@dataclass(frozen=True, slots=True)
class TariffHistory:
    """A folder with a copy of each tariff, named by its first day; readers raise `TariffError`."""

    path: Path

    def first_days(self) -> list[date]:
        """Return the first day of each tariff in order, including tariffs whose file is lost."""
        copies = {*self.path.glob("????-??-??.yaml"), *inventory.entered(self.path, "????-??-??.yaml")}
        try:
            return sorted(date.fromisoformat(file.stem) for file in copies)
        except ValueError as error:
            raise TariffError(
                "%(folder)s: a file's name is no day; take it away", folder=self.path
            ) from error

    def newest(self) -> Tariff | None:
        """Return the tariff that was added last, as it was stated."""
        days = self.first_days()
        return self._read(days[-1]) if days else None

    def of_day(self, day: date) -> Tariff | None:
        """Return the tariff under which a day was opened, as it was stated."""
        days = self.first_days()
        return self._read(max((first for first in days if first <= day), default=days[0])) if days else None

    def require_fit(self, tariff: Tariff) -> None:
        """Raise `TariffError` for a new currency, a missing named tariff, or new VAT within a month."""
        kept = self.newest() or tariff
        for named in kept.tariffs or ():
            if tariff.find(named.name) is None:
                advice = Remedy("keep its name, and give it shares: false if no home has it any more")
                raise TariffError(
                    "the tariff %(name)s is missing under tariffs", name=named.name, remedy=advice
                )
        if tariff.currency != kept.currency:
            raise TariffError(other_currency(tariff, kept.currency))
        names_month = tariff.valid_from > kept.valid_from and tariff.valid_from.day == 1
        if tariff.vat_percent != kept.vat_percent and not names_month:
            problem = Message(
                "%(tariff)s, vat_percent: is %(percent)s so far; set valid_from to the first day of the "
                "month from which the new rate holds",
                tariff=tariff.name,
                percent=kept.vat_percent,
            )
            raise TariffError(problem)

    def add(self, tariff: Tariff, first: date) -> None:
        """Store a tariff as valid from the day `first`."""
        files.make_folder(self.path)
        inventory.write(self._file(first), _copy_of(tariff), mode=files.PUBLIC)

    def take_back(self, first: date) -> None:
        """Forget the tariff that was to begin on a day, if there is one."""
        inventory.remove(self._file(first))

    def joined(
        self, *, before: date = date.max, replaced: Mapping[date, Tariff] | None = None
    ) -> Tariff | None:
        """Return all tariffs that began before a day as one, with the name and the VAT of the last.

        `replaced` has the tariffs that take the place of stored ones, by their first day.
        """
        if not (days := self.first_days()):
            return None
        starts = [days[0], *(first for first in days[1:] if first < before)]
        oldest, *later = [((replaced or {}).get(first) or self._read(first), first) for first in starts]
        return joined_tariffs(oldest[0], later).with_admissions(self.admissions())

    def admissions(self) -> list[Admission]:
        """Return whose prices counted on the days that were opened, in order."""
        file = self.path / ADMISSIONS
        try:
            return msgspec.json.decode(file.read_bytes(), type=list[Admission])
        except FileNotFoundError:
            inventory.require(file, TariffError)
            return []
        except msgspec.DecodeError as error:
            raise TariffError("%(file)s: is damaged; restore it from a backup", file=file) from error

    def admit(self, admission: Admission, day: date) -> None:
        """Store the admission of a day, before the day is opened with it."""
        files.make_folder(self.path)
        content = msgspec.json.encode(with_day(self.admissions(), admission, day), order="deterministic")
        inventory.write(self.path / ADMISSIONS, content, mode=files.PUBLIC)

    def _read(self, first: date) -> Tariff:
        inventory.require(file := self._file(first), TariffError)
        with suppress(OSError):  # `read_tariff` reports this error
            if (text := file.read_bytes()).startswith(FIRST_LINE) and LAST_LINE not in text:
                raise TariffError(
                    "%(file)s: is cut off before its last line; restore it from a backup", file=file
                )
        return read_tariff(file, stored=True)

    def _file(self, first: date) -> Path:
        return self.path / f"{first}.yaml"


def _copy_of(tariff: Tariff) -> bytes:
    fields = msgspec.to_builtins(tariff)
    text = yaml.safe_dump(fields, sort_keys=False, allow_unicode=True)
    if "\N{NEXT LINE}" in text:  # unless it is escaped, PyYAML reads it back as a space
        text = yaml.safe_dump(fields, sort_keys=False)
    return FIRST_LINE + text.encode() + LAST_LINE + b"\n"


@lru_cache(maxsize=4)
def require_small_copy(tariff: Tariff) -> None:
    """Raise `TariffError` if a tariff's stored copy would be too large to read back.

    The copy can be larger than the original file.
    """
    if len(_copy_of(tariff)) > MAX_FILE_BYTES:
        raise TariffError(prefixed(tariff.name, Message("is too large to be kept; shorten its texts")))


def other_currency(tariff: Tariff, currency: str) -> Message:
    """Return the refusal of a tariff whose currency is not that of the accounts."""
    return Message(
        "%(tariff)s, currency: the accounts are in %(currency)s; write that",
        tariff=tariff.name,
        currency=currency,
    )


def followed_by(earlier: Tariff, later: Tariff, first: date) -> Tariff:
    """Join two tariffs at the day `first`; if the earlier one ends too soon, its last lines are extended."""
    return joined_tariffs(earlier, [(later, first)])


def joined_tariffs(oldest: Tariff, later: Sequence[tuple[Tariff, date]]) -> Tariff:
    """Join a tariff with all later ones as `followed_by` does, but build and check the result only once."""
    if not later:
        return oldest
    lines = {part: getattr(oldest, part) or () for part in ALL_LINES}
    newest, spot = oldest, oldest.spot
    for tariff, first in later:
        last = min(first.toordinal(), newest.end) - 1
        lines = {part: _join(own, getattr(tariff, part) or (), last, first) for part, own in lines.items()}
        newest = tariff
        spot = tariff.spot or spot
    stated = {part: own for part, own in lines.items() if own or part in LINES}
    versions = [(oldest, date.min), *later]
    names = {each.name.casefold() for tariff, _ in versions for each in tariff.tariffs or ()}
    named = tuple(_joined_named(name, versions) for name in sorted(names))
    return replace(newest, valid_from=oldest.valid_from, spot=spot, tariffs=named or UNSET, **stated)


def _joined_named(name: str, versions: Sequence[tuple[Tariff, date]]) -> NamedTariff:
    """Join the versions of one named tariff. Its first prices also hold on the days before it was added."""
    found = [(tariff, own, first) for tariff, first in versions if (own := tariff.find(name))]
    newest, oldest, added_on = found[0]
    parts = {part for _, own, _ in found for part in own.lists()}
    lines = {part: oldest.lists().get(part, getattr(newest, part) or ()) for part in parts}
    if added_on > date.min:
        oldest = replace(oldest, added_on=added_on)
        lines = {part: _begun_earlier(own, newest) for part, own in lines.items()}
    outside = _days_outside(oldest)
    for tariff, own, first in found[1:]:
        last = min(first.toordinal(), newest.end) - 1
        for part, earlier in lines.items():
            lines[part] = _join(earlier, own.lists().get(part, getattr(tariff, part) or ()), last, first)
        outside = _join(outside, _days_outside(own), last, first)
        newest = tariff
    return replace(oldest, name=found[-1][1].name, shares=UNSET, outside=outside or UNSET, **lines)


def with_added_tariffs(tariff: Tariff, later: Tariff, first: date) -> Tariff:
    """Add the named tariffs that are new from the day `first` on, so that they can price earlier days."""
    added = []
    for named in later.tariffs or ():
        if tariff.find(named.name) is None:
            lines = {part: _begun_earlier(own, later) for part, own in named.lists().items()}
            added.append(replace(named, added_on=first, **lines))
    if not added:
        return tariff
    return replace(tariff, tariffs=(*(tariff.tariffs or ()), *added)).with_sources_of(tariff)


def _begun_earlier(lines: Sequence[Validity], tariff: Tariff) -> tuple[Validity, ...]:
    """Return the lines of a tariff, where those of its first day also hold on all earlier days."""
    on = tariff.first
    return tuple(
        replace(line, valid_from=None) if line.covers(on) else line for line in lines if line.end > on
    )


def _days_outside(named: NamedTariff) -> tuple[Validity, ...]:
    return (Validity(),) if named.shares is False else named.outside or ()


def _join(
    earlier: Sequence[Validity], later: Sequence[Validity], last: int, first: date
) -> tuple[Validity, ...]:
    """Return earlier lines up to the day `last`, and later ones from `first` on.

    A line that stays the same stays one line, or invoices would show it twice.
    """
    ending = [replace(line, valid_until=first - DAY) for line in earlier if line.covers(last)]
    alike = defaultdict[Validity, list[int]](list)
    coming = []
    for at, line in enumerate(ending):
        alike[line.undated()].append(at)
    for line in later:
        if line.covers(first.toordinal()):
            same = alike[line.undated()]
            coming.append(replace(line, valid_from=ending[same.pop(0)].valid_from if same else first))
        elif line.first > first.toordinal():
            coming.append(line)
    ended = (ending[at] for at in sorted(chain.from_iterable(alike.values())))
    return (*(line for line in earlier if line.end <= last), *ended, *coming)


def require_clock(tariff: Tariff, zone: tzinfo) -> None:
    """Raise `TariffError` unless the tariff's UTC offset equals the market's throughout the coming year."""
    now_s = int(time.time())
    for at_s in range(now_s, now_s + 366 * DAY_S, DAY_S):
        if local_time(at_s, zone).utcoffset() != local_time(at_s, tariff.zone).utcoffset():
            problem = Message(
                "%(tariff)s goes by the clock of %(its_zone)s, and the market by that of %(zone)s; give both "
                "the same time_zone",
                tariff=tariff.name,
                its_zone=tariff.time_zone,
                zone=zone,
            )
            raise TariffError(problem)
