"""What a meter file may replace: later files' readings and invoiced months need a clerk's word."""

import hashlib
import time
from collections.abc import Iterable, Mapping
from contextlib import suppress
from datetime import date
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from market.corrections.amounts.differences import standing_of
from market.meter_files.repeats import FileImport, content_digest
from market.readings.held import NOTE
from market.storage.folder import Town
from market.storage.records import Records
from wattloom.messages import Message, Remedy, prefixed

DONE: Final = "done"
"""The inbox's subfolder with the files that were imported."""

ALL_TIME: Final = range(2**40)


class ClerksWord(NamedTuple):
    """What the person who hands in a file has said.

    Attributes
    ----------
    replaces_later : whether a file that was imported before replaces the readings of later files
    asks_before : if set, the import stops if it would change an invoiced month before this day
    confirmed : the `digest_of` such changes, if the person has seen and accepted them
    """

    replaces_later: bool = False
    asks_before: date | None = None
    confirmed: str = ""


NO_WORD: Final = ClerksWord()


class InvoicedChange(msgspec.Struct, frozen=True, kw_only=True):
    """How a file changes a home's invoiced month. The pairs have the Wh drawn and fed in on the changed days.

    Under the official split, they have the Wh that its changed metering points have received and given.
    """

    home: str
    month: date
    before_wh: tuple[int, int]
    after_wh: tuple[int, int]


def digest_of(changes: list[InvoicedChange]) -> str:
    """Return the hash with which a person confirms some changes."""
    return hashlib.sha256(msgspec.json.encode(changes)).hexdigest()


def changes_to_confirm(
    town: Town, energy_wh: Mapping[tuple[str, date], Iterable[int]], word: ClerksWord
) -> list[InvoicedChange]:
    """Return the changes of months that have an invoice, unless the clerk has confirmed just these.

    `energy_wh` has for each home and month the Wh drawn and fed in before, and then those afterwards.
    """
    from market.billing.invoicing.documents import invoices_of  # loads slowly

    changes = [
        InvoicedChange(home=home, month=month, before_wh=(drawn, fed), after_wh=(new_drawn, new_fed))
        for (home, month), (drawn, fed, new_drawn, new_fed) in sorted(energy_wh.items())
        if standing_of(invoices_of(town.invoices, home), month)
    ]
    return [] if digest_of(changes) == word.confirmed else changes


class Arrival:
    """A file that is being imported. Without `values_sha256`, only the same bytes count as the same file.

    Attributes
    ----------
    outdated_since_s : when the same file was imported, if a later one has covered some of its time and the
        clerk has not said that it replaces them; otherwise None
    """

    def __init__(
        self, town: Town, records: Records, file: Path, values_sha256: str, span_s: range, word: ClerksWord
    ) -> None:
        if not records.has_file_imports():
            records.add_file_imports(_of_earlier_releases(town))
        content_sha256 = content_digest(file)
        hashes = content_sha256, values_sha256 or content_sha256
        self._records = records
        self._import = FileImport(0, int(time.time()), *hashes, span_s.start, span_s.stop)
        earlier = records.earlier_import(self._import)
        self.outdated_since_s: int | None = None
        if (
            earlier
            and not word.replaces_later
            and records.has_import_after(earlier.number, span_s.start, span_s.stop)
        ):
            self.outdated_since_s = earlier.imported_s

    def record(self) -> None:
        """Make it the latest file of its time, unless it is outdated. Call this before storing readings."""
        if self.outdated_since_s is None:
            self._records.add_file_imports([self._import])


def _of_earlier_releases(town: Town) -> list[FileImport]:
    """Return the imports of the files that the inbox has kept from before imports were recorded."""
    found = []
    for file in (town.inbox / DONE).glob("[!.]*"):
        with suppress(OSError):  # such as a link that leads nowhere
            if not file.name.endswith(NOTE) or not file.with_suffix("").exists():
                digest = content_digest(file)
                arrived_ns = file.stat().st_mtime_ns
                found.append(
                    (arrived_ns, FileImport(0, arrived_ns // 10**9, digest, digest, 0, ALL_TIME.stop))
                )
    return [each for _, each in sorted(found)]


def outdated_warning(town: Town, file: Path, meters: str) -> Message:
    """Return the warning that a file which was imported before has not replaced a later one's readings."""
    command = ["wattloom", "market", "readings", town.path, "FILE", "--replace"]
    problem = Message(
        "was imported before, so it only fills missing readings; those of a later file stay, such as of "
        "%(meters)s",
        meters=meters,
        remedy=Remedy(
            "if this file is right, let it replace them", command=command, page="office.readings.show"
        ),
    )
    return prefixed(file, problem)
