"""Take a backup for a treasurer who downloads it in the browser.

It runs the command in a child process, because copying and checking a market would stall the pages.
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from identity.backups.recovery_code import KEY_FILE, RecoveryCode
from market.billing.bills.key import BillingError
from market.office.changes.change_log import log_action
from market.office.customers import second_person
from market.town.folder import Town
from market.town.records import Records
from market.town.records.change_log import ChangeAuthor, ChangeSubject
from wattloom.messages import Message

LONGEST_S: Final = 1_800


class TakenBackup(NamedTuple):
    """A backup's file, and the command's message if a part of the market was damaged already."""

    file: Path
    damage: str


def offers_download(town: Town) -> bool:
    """Tell whether a browser may get a backup, which holds all keys and so would get round any approval."""
    needs_approvals = second_person.has_four_eyes(town)
    return town.mode.has_treasurer and not town.settings.ledger.gateways and not needs_approvals


def code_to_print(town: Town, records: Records, by: ChangeAuthor) -> str:
    """Return the recovery code, and log who has seen it. May raise `BackupKeyError`."""
    code = RecoveryCode(town.keys).show()
    log_action(records, by, ChangeSubject.BACKUP, "", {}, {"file": KEY_FILE})
    return code


@contextmanager
def backup_to_download(town: Town, records: Records, by: ChangeAuthor) -> Iterator[TakenBackup]:
    """Take and log a backup, and delete its file afterwards. May raise `BillingError`."""
    if not offers_download(town):
        raise BillingError("this market's backups are made with `wattloom market backup`")
    state = RecoveryCode(town.keys).ensure()
    if state.is_unannounced:  # a download has no folder in which a temporary key could lie
        raise BillingError(Message("print and confirm the recovery code first"))
    records.require_writable()  # no download without its entry in the log
    with TemporaryDirectory(prefix="wattloom-backup-") as folder:
        command = [
            sys.executable,
            "-P",
            "-m",
            "wattloom",
            "market",
            "backup",
            "--to",
            folder,
            "--",
            str(town.path.resolve()),
        ]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=LONGEST_S, check=False)  # noqa: S603 - our own command
        except subprocess.TimeoutExpired:
            raise BillingError("this market's backups are made with `wattloom market backup`") from None
        message = done.stderr.strip().rpartition("\n")[2]
        if any(Path(folder).glob("parts-*")):
            raise BillingError("this market's backups are made with `wattloom market backup`")
        if (file := next(Path(folder).glob("*.tar.gz.age"), None)) is None:
            raise BillingError(message or "the backup has failed; see the log")
        log_action(records, by, ChangeSubject.BACKUP, "", {}, {"file": file.name})
        yield TakenBackup(file, message if done.returncode else "")
