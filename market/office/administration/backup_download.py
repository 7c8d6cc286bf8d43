"""Take a backup for a treasurer who downloads it in the browser.

The backup is taken in a child process, because copying and checking a market would stall the pages.
"""

import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

import msgspec

from identity.backups.recovery_code import KEY_FILE, RecoveryCode
from market.billing.bills.key import BillingError
from market.office.changes.change_log import log_action
from market.office.customers import second_person
from market.storage.folder import Town
from market.storage.records import Records
from market.storage.records.change_log import ChangeAuthor, ChangeSubject
from wattloom.messages import Message

LONGEST_S: Final = 1_800

_ONLY_BY_COMMAND: Final = Message("this market's backups are made with `wattloom market backup`")
_FAILED: Final = Message("the backup has failed; see the log")


class TakenBackup(NamedTuple):
    """A backup's file, and a message if a part of the market was damaged already."""

    file: Path
    damage: Message | None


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
        raise BillingError(_ONLY_BY_COMMAND)
    state = RecoveryCode(town.keys).ensure()
    if state.is_unannounced:  # a download has no folder in which a temporary key could lie
        raise BillingError("print and confirm the recovery code first")
    records.require_writable()  # no download without its entry in the log
    with TemporaryDirectory(prefix="wattloom-backup-") as folder:
        problem = _take(town, Path(folder))
        if any(Path(folder).glob("parts-*")):
            raise BillingError(_ONLY_BY_COMMAND)
        if (file := next(Path(folder).glob("*.tar.gz.age"), None)) is None:
            raise BillingError(problem or _FAILED)
        log_action(records, by, ChangeSubject.BACKUP, "", {}, {"file": file.name})
        yield TakenBackup(file, problem)


def _take(town: Town, folder: Path) -> Message | None:
    """Write a backup into a folder; return why that has failed, or what was damaged already."""
    problem_file = folder / "problem.json"
    places = map(str, (town.path.resolve(), folder, problem_file))
    command = [sys.executable, "-P", "-m", "market.backup.for_download", *places]
    try:
        done = subprocess.run(command, timeout=LONGEST_S, check=False)  # noqa: S603 - our own program
    except subprocess.TimeoutExpired:
        raise BillingError(_ONLY_BY_COMMAND) from None
    if done.returncode:  # its traceback is in the log
        raise BillingError(_FAILED)
    problem: Message | None = msgspec.json.decode(problem_file.read_bytes(), type=Message | None)
    return problem
