"""Take a backup while the market runs, without holding it up.

Files and databases are those of one moment: the files are copied, the databases' snapshots are opened, and if
a file has changed by then, both are done again. The ledger is copied last. So it is never behind, and may be
ahead as it is after a crash, from which every duty goes on.
"""

import hashlib
import math
import os
import shutil
import socket
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from market.backup import archive, databases, encryption, listing
from market.backup.archive import ENCRYPTED_SUFFIX, SUFFIX, BackupError, Manifest, MarketDescription, Part
from market.backup.listing import OF_RESIDENTS, Listing
from market.backup.part_store import PartStore, Tell
from market.backup.parts import MonthlyParts
from market.backup.verifying import height_of, problems_of
from market.billing.invoicing.numbering import last_number
from market.service import contents
from market.town.folder import Town
from market.town.last_backup import note_backup
from network.private.files import PayloadFiles
from network.solo.folder import LedgerFolder, LedgerFolderError
from network.solo.moved import has_moved
from network.state.errors import StorageDamaged, StorageFull
from wattloom.errors import WattloomError

PLAIN_COPY: Final = "backup.new"
"""The subfolder of the market in which a backup is assembled if it is encrypted or has monthly parts.

This keeps unencrypted data away from the backup's destination, which may also be unable to hold links.
"""

TIMEOUT_S, LOOK_AGAIN_S = 900, 0.25
"""Timeout and polling interval of the wait for files to stop changing, s.

The time for the first two copies does not count, because it grows with the market.
"""


class BackupResult(NamedTuple):
    """A new backup; `problems` lists damage that the market already had.

    `left_out` names each entry of the inbox that is not copied, with the reason. `warnings` names each
    lost file that can be generated again, with the command. `parts` are the monthly parts that the backup
    uses, and `new_parts` those that it has written.
    """

    file: Path
    facts: MarketDescription
    problems: list[str]
    left_out: Sequence[str] = ()
    warnings: Sequence[str] = ()
    parts: Sequence[Part] = ()
    new_parts: Sequence[Part] = ()


def back_up(
    town: Town,
    to: Path,
    *,
    encrypt_to: Sequence[str] = (),
    monthly_parts: bool = False,
    tell: Tell = lambda _: None,
) -> BackupResult:
    """Write a backup atomically, to the new file `to` or under a generated name in the folder `to`.

    With `encrypt_to`, only the private keys of these public keys open it. With `monthly_parts`, invoices and
    meter files are stored in a folder beside it, where later backups reuse them.

    Raises
    ------
    BackupError, BackupKeyError, DatabaseUnusable : there is no new file
    """
    encryption.require_public_keys(encrypt_to)
    folder = _folder_of(town, to, ENCRYPTED_SUFFIX if encrypt_to else SUFFIX)
    store = PartStore(folder, _market_id(town))
    is_assembled_here = bool(encrypt_to) or monthly_parts
    with (
        _alone(town, tell),
        store.locked(create=monthly_parts),
        _scratch(folder.resolve() / _unfinished(town)) as scratch,
        _scratch(town.path.resolve() / PLAIN_COPY) if is_assembled_here else nullcontext(scratch) as plain,
    ):
        copy, packed = plain / "town", scratch / "packed"
        copy.mkdir(mode=0o700)
        months = MonthlyParts(town.path, store, plain, scratch, encrypt_to, tell) if monthly_parts else None
        made_at_s = _copy_at_one_moment(town, copy, left_out := set[str](), months, tell)
        tell("the ledger is copied")
        problems: list[str] = []
        try:
            _copy_ledger(town, copy)
        except (LedgerFolderError, StorageDamaged) as damage:  # the rest of the market is still worth saving
            problems.append(str(damage))
        tell("the copy is checked")
        facts = _facts_of(town, copy, made_at_s, months.last_invoice if months else 0)
        warnings = list(months.warnings) if months else []
        problems += _problems_of(town, copy, months, warnings.append)
        tell("the copy is packed")
        parts = months.parts if months else []
        manifest = Manifest.of(copy, facts, parts)
        archive.pack(copy, manifest, packed, encrypt_to=encrypt_to, warn=warnings.append)
        file = (
            _free_name(folder, facts, _encrypted_end(facts) if encrypt_to else SUFFIX) if to.is_dir() else to
        )
        _require_new(file)
        new_parts = months.move_to_store() if months else []
        store.note_use(packed, parts, checked=months.checked if months else ())
        packed.rename(file)
        files.sync_folder(folder)
        if not problems:
            note_backup(town, made_at_s=made_at_s, last_invoice=facts.last_invoice)
    return BackupResult(file, facts, problems, sorted(left_out), warnings, parts, new_parts)


def prune(newest: BackupResult, keep: int, *, warn: Tell = lambda _: None) -> list[Path]:
    """Keep a market's `keep` newest backups in the folder of `newest`; delete and return the others.

    Only files with automatic names count. Monthly parts are deleted once no backup in the folder uses them.
    """
    folder, timed = newest.file.parent, f"{newest.facts.organisation}-????????T??????Z"
    own = [file for file in folder.glob(timed + _encrypted_end(newest.facts)) if file != newest.file]
    for file in folder.glob(timed + SUFFIX):
        with suppress(WattloomError, OSError):  # an unreadable file may not be our backup
            if file != newest.file and archive.read_manifest(file).facts.market == newest.facts.market:
                own.append(file)
    own.sort(reverse=True)
    old = own[keep - 1 :]
    for file in old:
        file.unlink()
    PartStore(folder, newest.facts.market).delete_unused([newest.file, *own[: keep - 1]], warn)
    return old


def named_elsewhere(town: Town) -> list[str]:
    """Return the settings that point outside the town's folder, to files that no backup holds."""
    settings = town.settings
    named = {
        "tariff": settings.tariff,
        "sharing": settings.sharing,
        "gateway_ca": settings.ledger.gateway_ca,
        "hold_node": settings.trading.hold_node,
        "backbone": settings.trading.backbone,
        "password_file": settings.mail.password_file if settings.mail else "",
        "api_key_file": settings.solar_forecast.api_key_file if settings.solar_forecast else "",
    }
    home = town.path.absolute()
    return [
        f"{setting} = {path}"
        for setting, path in named.items()
        if not Path(os.path.normpath(home / path)).is_relative_to(os.path.normpath(home))
    ]


def _folder_of(town: Town, to: Path, suffix: str) -> Path:
    if os.geteuid() == 0 and town.path.stat().st_uid != 0:
        raise BackupError(
            f"{town.path}: root would leave files that the market cannot use; run it as the owner"
        )
    folder = to if to.is_dir() else to.parent
    if not to.is_dir():
        _require_new(to)
        if not to.name.endswith(suffix):
            raise BackupError(f"--to {to}: is no folder; make it first, or name a file that ends in {suffix}")
    if not folder.is_dir() or not os.access(folder, os.W_OK):
        raise BackupError(f"--to {to}: {folder} is no folder that can be written; make it first")
    if folder.resolve().is_relative_to(town.path.resolve()):
        raise BackupError(f"--to {to}: is inside the market, and would be lost with it; name another place")
    return folder


def _require_new(file: Path) -> None:
    if os.path.lexists(file):
        raise BackupError(f"--to {file}: exists, and nothing is overwritten; name a new file, or a folder")


def _encrypted_end(facts: MarketDescription) -> str:
    """Return the end of an encrypted backup's name.

    It identifies the market, because `prune` cannot look inside the file.
    """
    return f"-{facts.market[:8]}{ENCRYPTED_SUFFIX}"


def _free_name(folder: Path, facts: MarketDescription, end: str) -> Path:
    at_s = facts.made_at_s
    while (
        file := folder / f"{facts.organisation}-{datetime.fromtimestamp(at_s, UTC):%Y%m%dT%H%M%SZ}{end}"
    ).exists():
        at_s += 1
    return file


@contextmanager
def _alone(town: Town, tell: Tell) -> Iterator[None]:
    path = town.path / "backup.lock"
    try:
        lock = files.lock(path)
    except BlockingIOError:
        tell("another backup of this market runs; this one begins when that ends")
        lock = files.lock(path, wait=True)
    with lock:
        yield


def _unfinished(town: Town) -> str:
    where = os.fsencode(f"{socket.gethostname()}:{town.path.resolve()}")
    return f".unfinished-{hashlib.sha256(where).hexdigest()[:12]}"


@contextmanager
def _scratch(path: Path) -> Iterator[Path]:
    """Yield a private scratch folder. Its name is fixed, so the next backup cleans up after a crash."""
    shutil.rmtree(path, ignore_errors=True)
    path.mkdir(mode=0o700)
    try:
        yield path
    finally:
        shutil.rmtree(path, ignore_errors=True)


def _copy_at_one_moment(
    town: Town, copy: Path, left_out: set[str], months: MonthlyParts | None, tell: Tell
) -> int:
    """Copy files and databases consistently; return the time of the snapshot, Unix seconds."""
    own = [databases.file_of(url) for url in databases.urls_of(town).values()]
    apart = {file for file in own if file is not None}
    apart |= {town.path.resolve() / f"{name}.db" for name in databases.MIGRATIONS}
    list_files = partial(listing.list_files, town.path, left_out, apart=apart)
    if months:
        list_files = partial(list_files, skips=months.holds)
    listed = list_files()
    stores = (*apart, town.ledger().data_path / "data.mdb")
    size = listing.size_of(listed) + sum(map(_used_bytes, stores))
    archive.require_room(copy, 2 * size)  # the copy, and the archive
    copied: Listing = {}
    attempts, until_s = 0, math.inf
    while time.monotonic() < until_s:
        if months:
            months.store_changed(left_out)
        tell("files and databases are copied")
        listing.bring_up_to_date(town.path, copy, listed, copied)
        with databases.snapshots(town) as snapshots:
            at_s = int(time.time())
            listed = list_files()
            is_still = listing.coupled(listed) == listing.coupled(copied)
            is_still = is_still and not listing.is_being_written(listed)
            if is_still and (months is None or months.are_unchanged(left_out)):
                others = {name: it for name, it in copied.items() if not OF_RESIDENTS.fullmatch(name)}
                newest = {name: it for name, it in listed.items() if OF_RESIDENTS.fullmatch(name)}
                listing.bring_up_to_date(town.path, copy, others | newest, copied)
                for snapshot in snapshots:
                    snapshot.copy_to(copy)
                return at_s
        attempts += 1
        if attempts == 2:
            until_s = time.monotonic() + TIMEOUT_S
        time.sleep(LOOK_AGAIN_S)
    raise BackupError(
        f"{town.path}: its files did not stop changing for {TIMEOUT_S // 60} minutes; try again"
    )


def _problems_of(town: Town, copy: Path, months: MonthlyParts | None, warn: Tell) -> list[str]:
    """Check the copy, and tell the health checks which files have faults."""
    if months is None:
        return problems_of(copy, note=partial(contents.note_faults, town), warn=warn)

    def note(names: Iterable[str]) -> None:
        faulty = list(names)
        contents.note_faults(town, faulty)
        months.note_check(faulty)

    with months.linked_into(copy):
        return problems_of(copy, note=note, warn=warn, skips=months.is_checked)


def _market_id(town: Town) -> str:
    return town.secret_of("backup")[:16]


def _used_bytes(file: Path) -> int:
    """Return a file's disk usage; a ledger's file is sparse."""
    return file.stat().st_blocks * 512 if file.exists() else 0


def _copy_ledger(town: Town, copy: Path) -> None:
    if not town.ledger().has_store():
        return
    target = LedgerFolder(copy / "ledger").data_path
    with town.ledger().read_store() as store:
        target.mkdir(mode=0o700)
        try:
            store.copy_to(target)
        except StorageFull:
            raise BackupError(f"{copy.parents[1]}: has no room for the ledger; make room") from None
    payloads = PayloadFiles(town.ledger().payloads_path)
    for payload_id in payloads.ids():  # some may have arrived since the market's files were copied
        payloads.copy_to(PayloadFiles(LedgerFolder(copy / "ledger").payloads_path), payload_id)


def _facts_of(town: Town, copy: Path, made_at_s: int, last_in_parts: int) -> MarketDescription:
    is_solo = not town.settings.ledger.gateways
    if is_solo:
        ledger = LedgerFolder(copy / "ledger")
        genesis_hash = ledger.genesis().hash.hex()
        height = height_of(ledger) if ledger.data_path.exists() else 0
    else:
        served = "SELECT ledger, height FROM generations WHERE is_served"
        genesis_hash, height = next(iter(databases.ask(copy / "views.db", served)), ("", 0))
        own = LedgerFolder(copy / "ledger")
        if has_moved(own) and genesis_hash == own.genesis().hash.hex():
            genesis_hash, height = "", 0  # the service has not yet run on the network
    return MarketDescription(
        organisation=town.settings.organisation,
        market=_market_id(town),
        made_at_s=made_at_s,
        host=socket.gethostname(),
        folder=os.fsencode(town.path.resolve()).decode(errors="replace"),
        is_solo=is_solo,
        genesis_hash=genesis_hash,
        height=height,
        homes=len(databases.ask(copy / "records.db", "SELECT home FROM households")),
        last_invoice=max(last_number(copy / "invoices"), last_in_parts),
    )
