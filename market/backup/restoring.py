"""Restore a town into a new folder, completely or not at all."""

import asyncio
import os
import shutil
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass, field, replace
from datetime import date
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import asdict

from identity import files
from identity.backups.recovery_code import RecoveryCode
from identity.certificates import Authority
from market.backup import databases, hold_node, lost_invoices, settings_edits, tar_file
from market.backup.access import end_access
from market.backup.catching_up import Missed, catch_up
from market.backup.encryption import keys_near
from market.backup.lost_invoices import Resumed
from market.backup.old_folders import find_old_folders, find_renamed, note_restore
from market.backup.printed_numbers import count_lost
from market.backup.revoked_keys import revoke_again
from market.backup.tar_file import BackupError, MarketDescription
from market.backup.verifying import problems_of
from market.billing.invoicing.numbering import Gap
from market.local_time import local_time
from market.office.changes.change_log import log_restore
from market.service.duties.erasure import ask_for_erasure, erase_due
from market.storage.folder import SETTINGS, Town
from market.storage.last_backup import note_backup
from market.storage.ledger import endpoint_of
from market.users.user_accounts import Accounts
from network.client import Client, Clock
from wattloom.errors import WattloomError

SCRATCH: Final = ".restoring"
"""The scratch folder, inside the new folder: if that is a mount point, its parent may not be writable."""

MOVING: Final = ".moving"
"""Inside `SCRATCH`: the names of the entries that are being moved into the new folder, one a line."""

CLAIM: Final = ".restore-id"
"""In the new folder: names the unfinished restore that has filled databases on a server."""

TIMEOUT_S: Final = 2.0
"""Timeout of the check whether the old ledger still answers, s."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RestoreOptions:
    """The options of a restore.

    Attributes
    ----------
    databases : URLs by name, in the place of those in the backup's settings
    sqlite : whether all other databases become files in the town's folder
    last_invoice, last_printed : the highest running number that was written, and the last printed number of
        each range; without either, invoices are held
    erased : homes that have asked for erasure since
    keys : the recovery code or other private keys, as the operator has given them
    root : the organisation's new CA, if a vote has replaced the one in the backup
    hold_node : the surviving folder of the market's hold node, unless it is still in the old market
    """

    databases: Mapping[str, str] = field(default_factory=dict)
    sqlite: bool = False
    gateways: Sequence[str] = ()
    last_invoice: int | None = None
    last_printed: Sequence[str] = ()
    erased: Sequence[str] = ()
    keys: Sequence[str] = ()
    root: Authority | None = None
    hold_node: Path | None = None


class Restored(NamedTuple):
    """The result of a restore; `missed` is None on a solo ledger, and `invoices` is a `Gap` while held."""

    facts: MarketDescription
    missed: Missed | None
    invoices: Gap | Resumed
    notes: list[str]


def restore(
    file: Path,
    folder: Path,
    wishes: RestoreOptions,
    *,
    clock: Clock = time.time,
    tell: Callable[[str], None] = lambda _: None,
) -> Restored:
    """Restore a town from a backup into a new folder, replacing a market that has stopped for good.

    Raises
    ------
    WattloomError : the folder and all databases are as they were
    """
    with _filling(folder) as scratch, ExitStack() as until_moved:
        tell("the backup is unpacked and checked")
        keys = wishes.keys or keys_near(file)
        facts = tar_file.unpack(file, scratch, keys=keys).facts
        warnings: list[str] = []
        problems = problems_of(scratch, warn=warnings.append)
        notes = [f"damaged before the backup: {each}" for each in (*problems, *warnings)]
        urls = _urls(Town(scratch), wishes)
        # This refuses an invalid URL before anything else is done.
        settings_edits.set_databases(scratch / SETTINGS, urls)
        databases.require_empty(urls, claim=folder / CLAIM)
        # Until the end, all work is done on the backup's files.
        settings_edits.set_databases(scratch / SETTINGS, {})
        if wishes.gateways:
            if facts.is_solo:
                raise BackupError("--gateway: this market has its own ledger; leave the option out")
            settings_edits.set_gateways(scratch / SETTINGS, wishes.gateways)
        if wishes.root is not None and facts.is_solo:
            raise BackupError("--authority: this market has its own ledger; leave the option out")
        town = Town(scratch)
        missed = None
        _require_possible(town, facts, wishes)
        last_invoice = wishes.last_invoice
        if wishes.last_printed:  # checked here, before the old machine is locked out
            most_lost = count_lost(town, wishes.last_printed)
            last_invoice = last_invoice or facts.last_invoice + most_lost
        old = find_old_folders(town, facts, folder)
        _require_gone(town, facts, old.town)
        if renamed := find_renamed(old, facts):
            notes.append(
                f"removals and revocations are taken from {renamed.path}; if that is only a copy of the old "
                "folder, keys that were revoked after it was made are valid again"
            )
        survivor = hold_node.surviving_node(town, old, wishes.hold_node)
        until_moved.enter_context(hold_node.holding_key(survivor))
        notes += hold_node.restore_node(town, survivor)
        _resume_records(town, facts)
        if facts.is_solo:
            notes += revoke_again(town, old.town or renamed)
        else:
            tell("the old machine is locked out, and the ledger is compared with the backup")
            endpoint = replace(endpoint_of(town), clock=clock)
            missed = asyncio.run(catch_up(town, endpoint, facts, last_invoice=last_invoice, root=wishes.root))
        market_s, seen = (int(clock()), 0) if missed is None else (missed.now_s, missed.seen_number)
        invoices: Gap | Resumed = lost_invoices.hold(
            town, made_at_s=facts.made_at_s, now_s=market_s, seen_number=seen
        )
        if wishes.last_invoice is not None or wishes.last_printed:
            invoices = lost_invoices.resume(town, wishes.last_invoice, last_printed=wishes.last_printed)
        notes += _erase(town, wishes.erased, local_time(market_s, town.settings.zone).date())
        notes += end_access(town, old.town, renamed)
        RecoveryCode(town.keys).accept(keys, is_from_owner=bool(wishes.keys))
        note_backup(town, made_at_s=facts.made_at_s, last_invoice=facts.last_invoice)
        settings_edits.set_databases(scratch / SETTINGS, urls)
        tell("the databases are filled")
        databases.load(scratch, urls, claim=folder / CLAIM)
        for copy in scratch.glob("*.db.format-*"):  # a migration's copy still has the homes that were erased
            copy.unlink()
        _move_all_but_settings(scratch, folder)
        note_restore(old, folder)
        hold_node.give_up_key(survivor)
        (scratch / SETTINGS).rename(folder / SETTINGS)  # from now on, the market can be served
        (folder / CLAIM).unlink(missing_ok=True)
    return Restored(facts, missed, invoices, notes)


def _resume_records(town: Town, facts: MarketDescription) -> None:
    """Log the restore before any other entry, because that tells where the log resumes."""
    with town.records() as records:
        log_restore(town, records, facts.made_at_s)
        for home, runs in records.appliance_runs([each.home for each in records.households()]).items():
            for run in runs:
                records.swap_appliance_run(home, run, run.after_restore())


@contextmanager
def _filling(folder: Path) -> Iterator[Path]:
    """Yield a private folder; at the end, remove all that is in `folder` unless it has its settings."""
    is_new = not folder.exists()
    if (folder / SETTINGS).exists():
        raise BackupError(
            f"{folder}: is not empty, and nothing is overwritten; name a new folder. If a restore into this "
            "one was interrupted, it had finished: start the market"
        )
    if not is_new and (
        not folder.is_dir()
        or {each.name for each in folder.iterdir()} - {SCRATCH, CLAIM, "lost+found", *_half_moved(folder)}
    ):
        raise BackupError(f"{folder}: is not empty, and nothing is overwritten; name a new folder")
    scratch = folder.absolute() / SCRATCH
    files.make_folder(folder)
    _clear_up(folder)  # remove what an interrupted restore has left behind
    try:
        # Do this first: it fails in another user's folder, and filling the databases cannot be undone.
        folder.chmod(0o700)
        scratch.mkdir(mode=0o700)
        yield scratch
    finally:
        _clear_up(folder)
        if is_new:
            with suppress(OSError):  # the folder is empty only if the restore has failed
                folder.rmdir()
    files.sync_folder(folder)


def _move_all_but_settings(scratch: Path, folder: Path) -> None:
    entries = [each for each in scratch.iterdir() if each.name != SETTINGS]
    (scratch / MOVING).write_bytes(b"\n".join(os.fsencode(each.name) for each in entries))
    _make_durable(scratch)
    for entry in entries:
        entry.rename(folder / entry.name)
    files.sync_folder(folder)


def _half_moved(folder: Path) -> set[str]:
    """Return the names of the entries that an unfinished restore has moved into a folder."""
    scratch = folder / SCRATCH
    if not ((scratch / MOVING).exists() and (scratch / SETTINGS).exists()):  # the settings are moved last
        return set()
    listed = os.fsdecode((scratch / MOVING).read_bytes()).split("\n")
    return {
        each.name for each in folder.iterdir() if each.name in listed and not (scratch / each.name).exists()
    }


def _clear_up(folder: Path) -> None:
    """Delete the scratch folder of a restore, and the entries that an unfinished restore moved out of it."""
    with suppress(OSError):
        for name in _half_moved(folder):
            (folder / name).rename(folder / SCRATCH / name)
        shutil.rmtree(folder / SCRATCH, ignore_errors=True)


def _make_durable(folder: Path) -> None:
    # `rglob` would remember each path, and a large market has millions.
    walked = os.walk(folder, topdown=False)
    for path in (Path(place, name) for place, _, names in walked for name in (*names, ".")):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)


def _urls(town: Town, wishes: RestoreOptions) -> dict[str, str]:
    """Return the URLs of the databases to restore into, except SQLite files in the town's folder."""
    stated = {} if wishes.sqlite else asdict(town.settings.databases)
    urls = {name: url for name, url in stated.items() if url and not url.startswith("sqlite")}
    urls |= wishes.databases
    if len(set(urls.values())) < len(urls):
        raise BackupError("--records, --views and --accounts each need a database of their own; name three")
    return urls


def _require_possible(town: Town, facts: MarketDescription, wishes: RestoreOptions) -> None:
    if wishes.last_invoice is not None:
        lost_invoices.require_at_least(wishes.last_invoice, facts.last_invoice, "the backup has")
    with town.records() as records:
        for home in wishes.erased:
            if records.household(home) is None:
                raise BackupError(f"--erased {home}: the backup has no such home; leave it out")


def _require_gone(town: Town, facts: MarketDescription, old: Town | None) -> None:
    """Refuse if the old market is still running: on this machine, or at its own ledger's address."""
    where = ""
    with suppress(WattloomError, OSError):
        if old is not None and old.is_served():
            where = f"in {old.path}"
    if facts.is_solo and not where and not town.settings.ledger.address.endswith(":0"):
        with suppress(WattloomError):
            own = endpoint_of(town)  # no other ledger has a certificate under its root
            with Client(own.addresses, ca_certificate=own.ca_certificate, patience_s=TIMEOUT_S) as client:
                client.describe()
            where = f"at {own.addresses[0]}"
    if where:
        raise BackupError(f"the old market still runs {where}; stop it for good, then restore")
    if facts.is_solo and old is not None and old.settings.ledger.gateways:
        raise BackupError(
            f"{old.path}: has moved to a network since this backup, whose ledger would hold all money "
            "twice; restore a later backup, or remove `gateways` from that folder's market.toml to go back"
        )


def _erase(town: Town, asked: Sequence[str], today: date) -> list[str]:
    """Repeat the erasures that are known to have been made since the backup; return their messages."""
    with town.records() as records:
        for home in filter(None, map(records.household, asked)):
            ask_for_erasure(records, home, today)
        if (town.path / "accounts.db").exists():
            with closing(Accounts(town.accounts_url)) as accounts:
                for home in records.households():
                    if home.wants_erasure:
                        accounts.erase(home.home)
        return list(map(str, erase_due(town, records, today)))
