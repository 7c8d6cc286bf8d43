"""Monthly parts: a month's invoices or meter files, which are stored once and shared by many backups.

A part's name has a fingerprint of its files and of the encryption keys, so a backup can tell without a
private key whether the part is still current. Only one month is listed and copied at a time, so the memory
and the scratch space of a backup hardly grow with the market's age.
"""

import hashlib
import os
import re
import shutil
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from market.backup import file_list, tar_file
from market.backup.file_list import FileStatus, Listing
from market.backup.part_store import PartStore, Tell
from market.backup.tar_file import ENCRYPTED_SUFFIX, Contents, Part

MONTH_FOLDER: Final = re.compile(r"invoices/(\d{4}-\d\d)")
DOCUMENT: Final = re.compile(r".*-(\d+)\.(?:pdf|csv|csv\.gz)", re.DOTALL)
RECORD: Final = re.compile(r"invoices/(?:issued/|mail/invoice-)([1-9]\d*)\.json")
"""The files of an invoice that lie outside its month's folder."""


class _Month(NamedTuple):
    """The files of one part, such as `invoices-2026-05`, and the numbers of the invoices among them."""

    label: str
    files: Listing
    numbers: frozenset[int] = frozenset()


class _Stored(NamedTuple):
    """A part, with the numbers of its invoices, and a hash of what must not change during the backup."""

    part: Part
    numbers: frozenset[int]
    state: str


@dataclass
class MonthlyParts:
    """The parts of one running backup.

    Attributes
    ----------
    root : the market's folder
    plain, scratch : where a month is copied, and where new parts wait until the backup is complete
    checked : the parts whose invoices are known to be sound
    """

    root: Path
    store: PartStore
    plain: Path
    scratch: Path
    encrypt_to: Sequence[str]
    tell: Tell
    warnings: list[str] = field(default_factory=list)
    checked: set[str] = field(default_factory=set)
    _stored: dict[str, _Stored] = field(default_factory=dict)
    _checked_numbers: set[int] = field(default_factory=set)

    @property
    def parts(self) -> list[Part]:
        """The parts that the backup uses."""
        return [each.part for each in self._stored.values()]

    @property
    def last_invoice(self) -> int:
        """The highest number of an invoice in the parts; 0 if they have none."""
        return max((max(each.numbers, default=0) for each in self._stored.values()), default=0)

    def holds(self, name: str) -> bool:
        """Tell whether an entry of the market's folder is a folder whose files belong into parts."""
        is_of_parts = name == "readings/done" or name.rpartition("/")[0] == "invoices"
        return is_of_parts and not file_list.LEFT_OUT.fullmatch(name) and (self.root / name).is_dir()

    def store_changed(self, left_out: set[str]) -> None:
        """Find or pack a part for each month, as its files are now."""
        earlier = {_stem_of(part): part for part in self.parts}
        self._stored = {}
        for month in self._months(left_out):
            stem = self._stem_for(month)
            self.tell(f"the part {month.label} is compared with its files")
            if part := earlier.get(stem) or self.store.find(stem, self.warnings.append):
                self._stored[month.label] = _Stored(part, month.numbers, self._state_of(month))
            else:
                self._stored[month.label] = self._pack(month)
        for outdated in set(earlier.values()).difference(self.parts):
            (self.scratch / outdated.name).unlink(missing_ok=True)

    def are_unchanged(self, left_out: set[str]) -> bool:
        """Tell whether the parts still have the market's files, and none of these is half written."""
        states = {}
        for month in self._months(left_out):
            if file_list.is_being_written(month.files):
                return False
            states[month.label] = self._state_of(month)
        return states == {label: each.state for label, each in self._stored.items()}

    @contextmanager
    def linked_into(self, copy: Path) -> Iterator[None]:
        """Link the folders of the parts into the rest of the market's copy, so that it can be checked.

        Afterwards they are empty folders.
        """
        self.checked = self.store.checked_parts() & {part.name for part in self.parts}
        for each in self._stored.values():
            if each.part.name in self.checked:
                self._checked_numbers |= each.numbers
        names = self._folders()
        for name in names:
            files.make_folder((copy / name).parent)
            (copy / name).symlink_to(self.root.resolve() / name)
        yield
        for name in names:
            (copy / name).unlink()
            (copy / name).mkdir(mode=0o700)

    def is_checked(self, file: Path) -> bool:
        """Tell whether a file is the record of an invoice that is unchanged since it was found sound."""
        return (
            file.parent.name == "issued" and file.stem.isdecimal() and int(file.stem) in self._checked_numbers
        )

    def note_check(self, faulty: Iterable[str]) -> None:
        """Mark all parts as checked, except those with one of these files: each backup must report them."""
        numbers = {int(found[1]) for found in map(RECORD.fullmatch, faulty) if found}
        self.checked = {each.part.name for each in self._stored.values() if numbers.isdisjoint(each.numbers)}

    def move_to_store(self) -> list[Part]:
        """Move the new parts into the folder of parts, and return them."""
        new = [part for part in self.parts if (self.scratch / part.name).exists()]
        for part in new:
            shutil.move(self.scratch / part.name, self.store.path / part.name)
        files.sync_folder(self.store.path)
        return new

    def _folders(self) -> list[str]:
        names = [f"invoices/{each.name}" for each in (self.root / "invoices").glob("*")]
        return sorted(filter(self.holds, [*names, "readings/done"]))

    def _months(self, left_out: set[str]) -> Iterator[_Month]:
        """Divide the files into parts.

        An invoice belongs to the month of its folder, and any other file to the month of its last change.
        The states of e-mails have a part of their own, because they change for days after an invoice run.
        """
        taken = set[int]()
        other_folders = []
        for folder in self._folders():
            if not (month := MONTH_FOLDER.fullmatch(folder)):
                other_folders.append(folder)
                continue
            documents = file_list.list_files(self.root, left_out, below=f"{folder}/")
            numbers = {int(found[1]) for found in map(DOCUMENT.fullmatch, documents) if found} - taken
            taken |= numbers
            records = self._existing(f"invoices/issued/{number}.json" for number in sorted(numbers))
            issued = frozenset(number for number in numbers if f"invoices/issued/{number}.json" in records)
            yield _Month(f"invoices-{month[1]}", documents | records, issued)
            if mails := self._existing(f"invoices/mail/invoice-{number}.json" for number in sorted(numbers)):
                yield _Month(f"mail-{month[1]}", mails)
        yield from self._months_by_time(other_folders, taken, left_out)

    def _months_by_time(self, folders: list[str], taken: set[int], left_out: set[str]) -> Iterator[_Month]:
        def is_taken(name: str) -> bool:
            record = RECORD.fullmatch(name)
            return record is not None and int(record[1]) in taken

        months = defaultdict[str, Listing](dict)
        for folder in folders:
            kind = "readings" if folder.startswith("readings/") else "accounts"
            found = file_list.list_files(self.root, left_out, below=f"{folder}/", skips=is_taken)
            for name, status in found.items():
                if status is not None:
                    months[f"{kind}-{_month_of(status)}"][name] = status
        for label, found in sorted(months.items()):
            # These invoices have lost both their PDF and their table.
            records = (RECORD.fullmatch(name) for name in found if name.startswith("invoices/issued/"))
            yield _Month(label, found, frozenset(int(record[1]) for record in records if record))

    def _existing(self, names: Iterable[str]) -> Listing:
        found: Listing = {}
        for name in names:
            with suppress(FileNotFoundError):
                found[name] = FileStatus.of((self.root / name).stat())
        return found

    def _fingerprint(self, found: Listing) -> str:
        """Return a hash of the keys, and of each file's name, size and times.

        Inodes do not count, because some file systems number them anew at each mount.
        """
        digest = hashlib.sha256(repr(sorted({key.strip().lower() for key in self.encrypt_to})).encode())
        for name, status in found.items():
            times = status and (status.size_bytes, status.modified_ns, status.changed_ns)
            digest.update(ascii((name, times)).encode())
        return digest.hexdigest()[:16]

    def _stem_for(self, month: _Month) -> str:
        return f"{month.label}-{self._fingerprint(month.files)}"

    def _state_of(self, month: _Month) -> str:
        return self._fingerprint(file_list.coupled(month.files))

    def _pack(self, month: _Month) -> _Stored:
        """Pack a copy of a month's files, because a file that changes while it is packed spoils the part."""
        self.tell(f"the part {month.label} is packed")
        size_bytes = file_list.size_of(month.files)
        tar_file.require_room(self.plain, 2 * size_bytes)
        copy, packed = self.plain / "month", self.scratch / "part"
        copy.mkdir(mode=0o700)
        only_files: Listing = {name: status for name, status in month.files.items() if status}
        for folder in {name.rpartition("/")[0] for name in only_files}:
            files.make_folder(copy / folder)
        copied: Listing = {}
        file_list.bring_up_to_date(self.root, copy, only_files, copied)
        # A file that was away for a moment must not count as stored, or every later backup would lack it.
        held = {name: status for name, status in month.files.items() if status is None or name in copied}
        month = month._replace(files=held)
        tar_file.pack(copy, Contents.of_folder(copy), packed, encrypt_to=self.encrypt_to)
        shutil.rmtree(copy)
        found = tar_file.describe_file(packed)
        name = f"{self._stem_for(month)}-{found.sha256[:16]}{ENCRYPTED_SUFFIX}"
        packed.rename(self.scratch / name)
        return _Stored(Part(name, found.size, found.sha256), month.numbers, self._state_of(month))


def outgrows_one_file(root: Path) -> bool:
    """Tell whether a market's invoices and meter files would fill half of the largest manifest.

    The other half is left for its other files. Counting stops there, so its cost is bounded.
    """
    free_bytes = tar_file.MAX_MANIFEST_BYTES // 2
    for top in (*root.glob("invoices/*"), root / "readings/done"):
        for place, _, names in os.walk(top):
            folder = os.path.relpath(place, root)
            free_bytes -= sum(tar_file.listed_bytes(f"{folder}/{name}") for name in names)
            if free_bytes < 0:
                return True
    return False


def _stem_of(part: Part) -> str:
    return part.name.rpartition("-")[0]


def _month_of(status: FileStatus) -> str:
    """Return the month of a file's last change. Other parties may have set any time on a meter file."""
    at_s = min(max(status.modified_ns // 10**9, 0), 2**33)
    return f"{datetime.fromtimestamp(at_s, UTC):%Y-%m}"
