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
from contextlib import contextmanager
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

from identity import files
from identity.backups.encryption import public_key_of
from identity.backups.recovery_code import TEMPORARY_KEYS, RecoveryCode, stored_keys, with_sealed_keys
from market.backup import databases, earlier, encryption, file_list, tar_file
from market.backup.file_list import OF_RESIDENTS, Listing
from market.backup.migration_copies import delete_old_copies
from market.backup.part_store import PartStore, Tell
from market.backup.parts import MonthlyParts, outgrows_one_file
from market.backup.tar_file import ENCRYPTED_SUFFIX, SUFFIX, BackupError, Manifest, MarketDescription, Part
from market.backup.verifying import height_of, problems_of
from market.billing.invoicing.numbering import last_number
from market.service import contents
from market.storage.folder import Town
from market.storage.last_backup import note_backup
from network.private.files import PayloadFiles
from network.solo.folder import LedgerFolder, LedgerFolderError
from network.solo.moved import has_moved
from network.state.errors import StorageDamaged, StorageFull
from wattloom.file_locks import lock_file
from wattloom.messages import Message, join_messages, message_of
from wattloom.scratch import scratch_in

PLAIN_COPY: Final = "backup.new"
"""The subfolder of the market in which a backup is assembled.

This keeps unencrypted data away from the backup's destination, which may also be unable to hold links.
"""

TIMEOUT_S, LOOK_AGAIN_S = 900, 0.25
"""Timeout and polling interval of the wait for files to stop changing, s.

The time for the first two copies does not count, because it grows with the market.
"""


class BackupResult(NamedTuple):
    """A new backup; `faults` lists damage that the market already had.

    `left_out` names each entry of the inbox that is not copied, with the reason. `warnings` names each
    lost file that can be generated again, with the command, and each earlier backup that is broken. `parts`
    are the monthly parts that the backup uses, and `new_parts` those that it has written. `temporary_key`
    lies beside the backup and opens it. `deleted` are the older backups that have made room.
    """

    file: Path
    facts: MarketDescription
    faults: list[Message]
    left_out: Sequence[str] = ()
    warnings: Sequence[str] = ()
    parts: Sequence[Part] = ()
    new_parts: Sequence[Part] = ()
    temporary_key: Path | None = None
    deleted: Sequence[Path] = ()

    @property
    def problems(self) -> list[str]:
        """The `faults` in English."""
        return list(map(str, self.faults))

    @property
    def damage(self) -> Message | None:
        """The message that the market was damaged already; None if it is whole."""
        if not self.faults:
            return None
        return Message(
            "the market is damaged, and so is its backup: %(problems)s", problems=join_messages(self.faults)
        )


def back_up(
    town: Town,
    to: Path,
    *,
    encrypt_to: Sequence[str] = (),
    monthly_parts: bool = False,
    keep: int | None = None,
    tell: Tell = lambda _: None,
) -> BackupResult:
    """Write a backup atomically, to the new file `to` or under a generated name in the folder `to`.

    The market's recovery code opens it, and so do the private keys of the public keys in `encrypt_to`. With
    `monthly_parts`, or if the market is large, invoices and meter files are stored in a folder beside it,
    where later backups reuse them. With `keep`, older backups are deleted, unless the market is damaged.

    Raises
    ------
    BackupError, BackupKeyError, DatabaseUnusable : there is no new file
    """
    encryption.require_public_keys(encrypt_to)
    folder = _folder_of(town, to)
    store = PartStore(folder, _market_id(town))
    monthly_parts = monthly_parts or outgrows_one_file(town.path)
    with _alone(town, tell), store.locked(create=monthly_parts):
        recovery = RecoveryCode(town.keys)
        recipients = [recovery.ensure().public_key, *encrypt_to]
        if temporary_key := recovery.update_temporary_key(folder, is_wanted=not encrypt_to):
            recipients += map(public_key_of, stored_keys(temporary_key))
        codes = with_sealed_keys(folder, stored_keys(recovery.key_file, *folder.glob(TEMPORARY_KEYS)))
        fitting = [code for code in codes if public_key_of(code) in recipients]
        taken = _write(town, to, store, recipients, fitting, monthly_parts=monthly_parts, tell=tell)
        warnings = [*taken.warnings, *_lost_parts(taken, store, codes)]
        deleted = []
        if not taken.problems:
            facts = taken.facts
            note_backup(
                town, made_at_s=facts.made_at_s, last_invoice=facts.last_invoice, has_own_key=bool(encrypt_to)
            )
            if fitting:  # only then has the backup been read back
                delete_old_copies(town, backup_at_s=facts.made_at_s, warn=warnings.append)
            if keep is not None:
                tell("earlier backups are checked")
                deleted = prune(taken, keep, store, codes, warn=warnings.append)
    return taken._replace(warnings=warnings, temporary_key=temporary_key, deleted=deleted)


def _write(
    town: Town,
    to: Path,
    store: PartStore,
    recipients: Sequence[str],
    codes: Sequence[str],
    *,
    monthly_parts: bool,
    tell: Tell,
) -> BackupResult:
    """Copy, check and pack the market, and read the new file back with `codes` before it gets its name."""
    folder = store.path.parent
    with (
        scratch_in(town.path.resolve() / PLAIN_COPY) as plain,
        _scratch(folder.resolve() / _unfinished(town)) as scratch,
    ):
        copy, packed = plain / "town", scratch / f"packed{ENCRYPTED_SUFFIX}"
        copy.mkdir(mode=0o700)
        months = MonthlyParts(town.path, store, plain, scratch, recipients, tell) if monthly_parts else None
        made_at_s = _copy_at_one_moment(town, copy, left_out := set[str](), months, tell)
        tell("the ledger is copied")
        problems: list[Message] = []
        try:
            _copy_ledger(town, copy)
        except (LedgerFolderError, StorageDamaged) as damage:  # the rest of the market is still worth saving
            problems.append(message_of(damage))
        tell("the copy is checked")
        facts = _facts_of(town, copy, made_at_s, months.last_invoice if months else 0)
        warnings = list(months.warnings) if months else []
        problems += _problems_of(town, copy, months, warnings.append)
        tell("the copy is packed")
        parts = months.parts if months else []
        tar_file.pack(copy, Manifest.of(copy, facts, parts), packed, encrypt_to=recipients)
        if codes and not (earlier.can_check(packed, codes) and earlier.is_intact(packed, codes)):
            raise BackupError(
                "%(folder)s: does not return what was written to it; check its disk", folder=folder
            )
        file = _free_name(folder, facts) if to.is_dir() else to
        _require_new(file)
        new_parts = months.move_to_store() if months else []
        store.note_use(packed, parts, checked=months.checked if months else ())
        packed.rename(file)
        files.sync_folder(folder)
    return BackupResult(file, facts, problems, sorted(left_out), warnings, parts, new_parts)


def prune(
    newest: BackupResult, keep: int, store: PartStore, codes: Sequence[str], *, warn: Tell
) -> list[Path]:
    """Keep a market's `keep` newest whole backups; delete and return those that are older than all of them.

    Only files with automatic names count. A file that none of `codes` opens is neither counted nor deleted.
    Monthly parts are deleted once no backup in the folder uses them.
    The caller must hold the locks of the market's backups and of its parts.
    """
    if not newest.file.exists():  # another program has moved or deleted it
        return []
    others = [file for file in earlier.own_backups(newest.file.parent, newest.facts) if file != newest.file]
    whole: list[Path] = []
    broken, unchecked, old = [], [], []
    for file in (newest.file, *others):
        if not earlier.can_check(file, codes):
            unchecked.append(file)
        elif len(whole) == keep:
            old.append(file)
        elif file == newest.file or earlier.is_whole(file, store, codes):
            whole.append(file)
        else:
            broken.append(file)
    if broken:
        warn(f"--keep does not count these backups, because they are not whole: {_some_names(broken)}")
    if unchecked:
        warn(
            "--keep neither counts nor deletes these backups, because no key here opens them: "
            f"{_some_names(unchecked)}; check them with verify-backup"
        )
    for file in old:
        file.unlink()
    store.delete_unused([*whole, *broken, *unchecked], warn)
    return old


def _lost_parts(newest: BackupResult, store: PartStore, codes: Sequence[str]) -> Iterator[str]:
    """Yield a warning for each part that an earlier backup has lost."""
    backups = earlier.own_backups(newest.file.parent, newest.facts)
    for part, users in earlier.lost_parts(backups, store, codes).items():
        if part == store.path:
            yield f"{part}: has lost files, so check these with verify-backup: {_some_names(users)}"
        else:
            yield f"{part}: is missing; put it back, or these cannot be restored: {_some_names(users)}"


def _some_names(backups: Sequence[Path]) -> str:
    more = f" and {len(backups) - 1} older ones" if backups[1:] else ""
    return backups[0].name + more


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


def _folder_of(town: Town, to: Path) -> Path:
    if os.geteuid() == 0 and town.path.stat().st_uid != 0:
        raise BackupError(
            "%(folder)s: root would leave files that the market cannot use; run it as the owner",
            folder=town.path,
        )
    folder = to if to.is_dir() else to.parent
    if not to.is_dir():
        _require_new(to)
        if not to.name.endswith((SUFFIX, ENCRYPTED_SUFFIX)):
            raise BackupError(
                f"--to {to}: is no folder; make it first, or name a file that ends in {ENCRYPTED_SUFFIX}"
            )
    if not folder.is_dir() or not os.access(folder, os.W_OK):
        raise BackupError(f"--to {to}: {folder} is no folder that can be written; make it first")
    if folder.resolve().is_relative_to(town.path.resolve()):
        raise BackupError(f"--to {to}: is inside the market, and would be lost with it; name another place")
    return folder


def _require_new(file: Path) -> None:
    if os.path.lexists(file):
        raise BackupError(f"--to {file}: exists, and nothing is overwritten; name a new file, or a folder")


def _free_name(folder: Path, facts: MarketDescription) -> Path:
    at_s = facts.made_at_s
    end = earlier.name_end(facts)
    while (
        file := folder / f"{facts.organisation}-{datetime.fromtimestamp(at_s, UTC):%Y%m%dT%H%M%SZ}{end}"
    ).exists():
        at_s += 1
    return file


@contextmanager
def _alone(town: Town, tell: Tell) -> Iterator[None]:
    path = town.path / "backup.lock"
    try:
        lock = lock_file(path)
    except BlockingIOError:
        tell("another backup of this market runs; this one begins when that ends")
        lock = lock_file(path, wait=True)
    with lock:
        yield


def _unfinished(town: Town) -> str:
    where = os.fsencode(f"{socket.gethostname()}:{town.path.resolve()}")
    return f".unfinished-{hashlib.sha256(where).hexdigest()[:12]}"


@contextmanager
def _scratch(path: Path) -> Iterator[Path]:
    """Yield a folder for encrypted files. Its name is fixed, so the next backup cleans up after a crash."""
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
    list_files = partial(file_list.list_files, town.path, left_out, apart=apart)
    if months:
        list_files = partial(list_files, skips=months.holds)
    listed = list_files()
    stores = (*apart, town.ledger().data_path / "data.mdb")
    size = file_list.size_of(listed) + sum(map(_used_bytes, stores))
    tar_file.require_room(copy, 2 * size)  # the copy, and the archive
    copied: Listing = {}
    attempts, until_s = 0, math.inf
    while time.monotonic() < until_s:
        if months:
            months.store_changed(left_out)
        tell("files and databases are copied")
        file_list.bring_up_to_date(town.path, copy, listed, copied)
        with databases.snapshots(town) as snapshots:
            at_s = int(time.time())
            listed = list_files()
            is_still = file_list.coupled(listed) == file_list.coupled(copied)
            is_still = is_still and not file_list.is_being_written(listed)
            if is_still and (months is None or months.are_unchanged(left_out)):
                others = {name: it for name, it in copied.items() if not OF_RESIDENTS.fullmatch(name)}
                newest = {name: it for name, it in listed.items() if OF_RESIDENTS.fullmatch(name)}
                file_list.bring_up_to_date(town.path, copy, others | newest, copied)
                for snapshot in snapshots:
                    snapshot.copy_to(copy)
                return at_s
        attempts += 1
        if attempts == 2:
            until_s = time.monotonic() + TIMEOUT_S
        time.sleep(LOOK_AGAIN_S)
    raise BackupError(
        "%(folder)s: its files did not stop changing for %(minutes)s minutes; try again",
        folder=town.path,
        minutes=TIMEOUT_S // 60,
    )


def _problems_of(town: Town, copy: Path, months: MonthlyParts | None, warn: Tell) -> list[Message]:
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
            raise BackupError("%(folder)s: has no room for the ledger; make room", folder=town.path) from None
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
