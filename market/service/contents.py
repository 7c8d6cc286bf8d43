"""The kinds of file in a market's folder, and how health checks and backups verify each kind.

A backup reads every file, except the invoices of the monthly parts that it reuses. The health checks run
often, so they read only the newest files of each kind and the files in which the last backup found a fault.
Files that the market generates again, such as those in `run/`, are not listed.
"""

import heapq
import os
import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import date
from functools import lru_cache, partial
from pathlib import Path
from typing import Final, Literal, NamedTuple

import msgspec

from chaincode.api.records import MalformedRecord, decode
from identity.certificates import Authority
from identity.credentials import is_in_token, load_pem
from identity.tls import TlsIdentity
from market import inventory
from market.agents.private.desk import PRIVATE
from market.billing.bank import account_terms, journal, payment_orders, waiting_payments
from market.billing.bank.collection import Collection
from market.billing.index import stamp_of
from market.billing.invoicing import invoice_terms, numbering
from market.billing.invoicing.issued import IssuedInvoice
from market.billing.invoicing.table_files import PLAIN, read_table, table_file
from market.billing.letters.reminders import read_reminder
from market.corrections.decisions.late_decision_backup import read_decisions
from market.corrections.decisions.late_invoicing import read_late_corrections
from market.corrections.marks.price_corrections import read_corrections
from market.office.invoice_runs.report import last_run
from market.pricing.example_decisions import read_example_decisions
from market.readings.meter_enrolment import require_register
from market.storage.folder import Town
from market.storage.heartbeat import file_of, read_note, write_note
from market.storage.on_demand import read_rounds
from market.storage.size_cache import SizeCache
from market.tariffs.stored_prices import Stage, StoredPrices
from wattloom.errors import WattloomError
from wattloom.messages import Message, TranslatedError, message_of, messages_in

NEWEST: Final = 12
"""Number of files of each kind that a round of health checks reads."""

NOTE: Final = "damaged-files"

RESTORE: Final = Message("restore it from a backup")

DAY: Final = r"\d{4}-\d\d-\d\d"


class FileDamaged(TranslatedError):
    """A file of a market is missing or damaged."""


class Kind(NamedTuple):
    """A kind of file.

    Attributes
    ----------
    folder, name : a glob pattern within the market's folder, and a regular expression
    read : raises an error if the file is damaged
    is_polled : whether the health checks look for such files; false for kinds that have a folder for each
        home
    is_large : whether such a file grows with the number of homes
    """

    folder: str
    name: str
    read: Callable[[Town, Path], object]
    is_polled: bool = True
    is_large: bool = False


class _Noted(msgspec.Struct, frozen=True):
    names: list[str] = []
    format: Literal[1] = 1


def _require_end(file: Path, end: bytes, remedy: Message = RESTORE) -> None:
    try:
        with file.open("rb") as opened:
            opened.seek(max(file.stat().st_size - 64, 0))
            last = opened.read()
    except FileNotFoundError:
        raise FileDamaged("%(file)s: is lost; %(advice)s", file=file, advice=remedy) from None
    if not re.search(end + rb"\s*\Z", last):
        raise FileDamaged("%(file)s: is cut off; %(advice)s", file=file, advice=remedy)


def _pem(_town: Town, file: Path) -> None:
    """Require that the last PEM block is complete. Comments may follow it; a key in a token has no blocks."""
    marks = re.findall(rb"-----(?:BEGIN|END [A-Z0-9 ]+-----)", file.read_bytes())
    if not (marks and b"END" in marks[-1]) and not is_in_token(file):
        raise FileDamaged("%(file)s: is cut off; %(advice)s", file=file, advice=RESTORE)


def _json(_town: Town, file: Path) -> None:
    msgspec.json.decode(file.read_bytes())


def _secret(size: int, remedy: Message = RESTORE) -> Callable[[Town, Path], None]:
    def read(_town: Town, file: Path) -> None:
        if file.stat().st_size < size:
            raise FileDamaged("%(file)s: is cut off; %(advice)s", file=file, advice=remedy)

    return read


def _pdf_of(town: Town, file: Path) -> Path:
    issued = decode(file.read_bytes(), IssuedInvoice)
    return town.invoices / issued.month / f"{issued.home}-{issued.number}.pdf"


def _invoice(town: Town, file: Path) -> None:
    """Require an invoice and its table of slots, which cannot be generated from the invoice's daily sums."""
    pdf = _pdf_of(town, file)
    table = table_file(pdf)
    plain = pdf.with_suffix(PLAIN)
    remedy = Message(
        "%(advice)s, or write a line into %(name)s that it is lost", advice=RESTORE, name=plain.name
    )
    if table == plain:
        _require_end(table, b"\n", remedy)
    elif not _can_unpack_table(pdf, stamp_of(table)):
        raise FileDamaged("%(file)s: is damaged; %(advice)s", file=table, advice=remedy)


@lru_cache(maxsize=4 * NEWEST)  # health checks ask about the same tables every few seconds
def _can_unpack_table(pdf: Path, _stamp: str) -> bool:
    return read_table(pdf) is not None


def _invoice_pdf(town: Town, file: Path) -> None:
    try:
        pdf = _pdf_of(town, file)
    except (OSError, MalformedRecord):  # `_invoice` reports this
        return
    command = f"wattloom bill draw {file.relative_to(town.path)} --to {pdf.relative_to(town.path)}"
    _require_end(
        pdf,
        b"%%EOF",
        Message("to generate it again, run `%(command)s` in the market's folder", command=command),
    )


def _reminder(town: Town, file: Path) -> None:
    read_reminder(town.invoices, int(file.stem))
    _require_end(file.with_suffix(".pdf"), b"%%EOF")


def _spot_prices(town: Town, file: Path) -> None:
    uncached = StoredPrices(file.parent, town.settings.zone)
    uncached.read(date.fromisoformat(file.name[:10]), Stage(file.name[10:]))


def _own_keys(town: Town, _file: Path) -> None:
    town.secret_of("backup")
    if is_in_token(town.keys / "ca" / "ca.key"):  # a backup may be verified far from the token
        load_pem(town.keys / "ca" / "ca.pem")
    else:
        Authority.load(town.keys / "ca")
    if not town.settings.ledger.gateways:
        town.ledger().genesis()
        town.ledger().validator_key()
        TlsIdentity.load(town.ledger().tls_path)
        load_pem(town.ledger().tls_path / "tls-ca.pem")


KINDS: Final = (
    Kind(".", r"market\.toml", _own_keys),
    Kind(".", r".+\.pem", _pem),
    Kind("keys", r"portal\.key", _secret(32, Message("delete it, which signs everybody out"))),
    Kind("keys/*", r".+\.(key|pem)", _pem, is_polled=False),
    Kind("ledger", "FORMAT", _json),
    Kind("ledger/tls", r".+\.(key|pem)", _pem),
    Kind("tariffs", rf"{DAY}\.yaml", lambda town, file: town.tariffs.of_day(date.fromisoformat(file.stem))),
    Kind("tariffs", r"admissions\.json", lambda town, _: town.tariffs.admissions()),
    Kind("tariffs", r"corrections\.json", lambda town, _: read_corrections(town.path)),
    Kind("tariffs", r"example\.json", lambda town, _: read_example_decisions(town.path)),
    Kind("tariffs", r"rounds\.json", lambda town, _: read_rounds(town.path)),
    Kind("tariffs/spot", rf"{DAY}(\.provisional|\.pending|\.late)?\.csv", _spot_prices),
    Kind("invoices", "FORMAT", lambda town, _: numbering.INVOICES_FOLDER.require(town.invoices)),
    Kind("invoices", r"accounts\.json", lambda town, _: account_terms.read_terms(town.invoices)),
    Kind("invoices", r"terms\.json", lambda town, _: invoice_terms.read_terms(town.invoices, "month")),
    Kind("invoices", r"restored\.json", lambda town, _: numbering.read_gap(town.invoices)),
    Kind("invoices", r"last-run\.json", lambda town, _: last_run(town), is_large=True),
    Kind("invoices", r"late-corrections\.json", lambda town, _: read_late_corrections(town)),
    Kind("invoices", r"decisions\.json", lambda town, _: read_decisions(town.invoices)),
    Kind("invoices", r"raised-credit\.json", _json),
    Kind("invoices/issued", r"\d+\.json", _invoice),
    Kind("invoices/reminders", r"\d+\.json", _reminder),
    Kind(
        "invoices/bank",
        r"waiting\.json",
        lambda town, _: waiting_payments.read_waiting(town.invoices),
        is_large=True,
    ),
    Kind("invoices/bank", r"booked-\d+\.json", lambda _, file: journal.read_step(file), is_large=True),
    Kind(
        "invoices/bank",
        r"owed-\d+-\d+\.json",
        lambda _, file: decode(file.read_bytes(), Collection),
        is_large=True,
    ),
    Kind(
        "invoices/bank",
        rf"({payment_orders.FILE.pattern})\.xml",
        lambda _, file: payment_orders.read_file(file),
    ),
    Kind("identity", "FORMAT", _json),
    Kind("identity", r"identity\.db", lambda _, file: require_register(file)),
    Kind("identity/**", r".+\.(key|pem)", _pem),
    Kind("meters/*", r".+\.(key|pem)", _pem, is_polled=False),
    Kind("private/**", r"FORMAT|.+\.json", _json, is_polled=False),
    Kind("private/*/keys/*", r".+\.(key|pem)", _pem, is_polled=False),
    Kind("private/*/wallet", r"wallet\.key", _secret(64), is_polled=False),
    Kind("private/*/wallet-*", r"wallet\.key", _secret(64), is_polled=False),
)

INVOICE_PDFS: Final = Kind("invoices/issued", r"\d+\.json", _invoice_pdf)
"""Separate from `KINDS`, because a missing PDF can be generated again and so is not a loss of data."""


def all_faults(town: Town, skips: Callable[[Path], bool] = lambda _: False) -> dict[str, Message]:
    """Read the files of `KINDS`; return each fault with its remedy, by the name of the file that shows it."""
    chosen = ((kind, file) for kind in KINDS for file in _files(town, kind) if not skips(file))
    return _faults(town, inventory.FOLDERS, chosen)


def pdf_faults(town: Town, skips: Callable[[Path], bool] = lambda _: False) -> dict[str, Message]:
    """Return the invoices' PDFs that are lost or cut off, in the form of `all_faults`."""
    return _faults(town, (), ((INVOICE_PDFS, file) for file in _files(town, INVOICE_PDFS) if not skips(file)))


def polled_faults(town: Town, cache: SizeCache | None = None) -> dict[str, Message]:
    """Return the faults of the newest files, and of those that `note_faults` has named."""
    noted = (read_note(file_of(town, NOTE), _Noted) or _Noted()).names
    kinds = (INVOICE_PDFS, *KINDS)  # if an invoice has faults of both kinds, the later kind is shown
    cache = cache or SizeCache()
    chosen = [(kind, file) for kind in kinds if kind.is_polled for file in _newest_files(town, kind, cache)]
    chosen += [
        (kind, town.path / name)
        for name in noted
        for kind in kinds
        if name.startswith(kind.folder.partition("*")[0]) and re.fullmatch(kind.name, Path(name).name)
    ]
    folders = (inventory.FOLDERS - {PRIVATE}) | {str(Path(name).parent) for name in noted}
    return _faults(town, folders, chosen, cache)


def note_faults(town: Town, names: Iterable[str]) -> None:
    """Make the health checks read these files too. The list replaces the previous one."""
    write_note(file_of(town, NOTE), _Noted(sorted(names)[:1_000]))


def _newest_files(town: Town, kind: Kind, cache: SizeCache) -> list[Path]:
    """Return the newest files of a kind. The folders of invoices are listed only when they have changed."""
    if not kind.folder.startswith("invoices/"):
        return list(_files(town, kind, NEWEST))
    stamp = stamp_of(town.path / kind.folder)
    return cache.get((kind.folder, kind.name), stamp, lambda: list(_files(town, kind, NEWEST)))


def _read(town: Town, kind: Kind, file: Path, cache: SizeCache | None) -> None:
    """Raise an error if a file is damaged. With a cache, a large file is read only when it has changed."""
    if cache is not None and kind.is_large:
        cache.get(file, stamp_of(file), partial(_read, town, kind, file, None))
    else:
        kind.read(town, file)


def _files(town: Town, kind: Kind, newest: int | None = None) -> Iterator[Path]:
    for folder in town.path.glob(kind.folder) if "*" in kind.folder else [town.path / kind.folder]:
        with suppress(FileNotFoundError, NotADirectoryError):
            names = list(filter(re.compile(kind.name).fullmatch, os.listdir(folder)))  # noqa: PTH208 - faster
            if newest is not None:  # names are numbered, so a longer one is newer
                names = [name for _, name in heapq.nlargest(newest, zip(map(len, names), names, strict=True))]
            yield from (folder / name for name in sorted(names))


def _faults(
    town: Town, folders: Iterable[str], chosen: Iterable[tuple[Kind, Path]], cache: SizeCache | None = None
) -> dict[str, Message]:
    found = {file: loss for name in sorted(folders) for file, loss in inventory.lost(town.path / name)}
    for kind, file in chosen:
        try:
            _read(town, kind, file, cache)
        except (WattloomError, OSError, ValueError, msgspec.DecodeError) as error:
            if file.exists():  # otherwise the file has just been removed, or is already reported as missing
                found[file] = _fault_of(town, file, error)
    return {str(file.relative_to(town.path)): fault for file, fault in found.items()}


def _fault_of(town: Town, file: Path, error: Exception) -> Message:
    """Return the error's own message if one of its values is a file, which may be another than `file`."""
    if isinstance(error, WattloomError):
        values = (value for part in messages_in(message_of(error)) for value in part.values.values())
        if any(str(town.path) in value for value in values):
            return message_of(error)
    return Message("%(file)s: is damaged; %(advice)s", file=file, advice=RESTORE)
