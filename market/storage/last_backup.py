"""The record of the last backup, and the health checks of backups and of an unfinished restore."""

from collections.abc import Iterator
from typing import Final, Literal

import msgspec

from identity import files
from identity.backups.recovery_code import RecoveryCode
from market.billing.index import folder_stamps
from market.billing.invoicing.numbering import last_number, read_gap
from market.storage.folder import SALT_KEY, Town
from market.storage.size_cache import SizeCache
from wattloom import DAY_S
from wattloom.health import Check, CheckDefinition, Part
from wattloom.messages import Message, Remedy

LAST_BACKUP: Final = "last-backup.json"

LATE_S, TOO_LATE_S = 36 * 3_600, 7 * DAY_S
"""Age of the last backup at which the check warns, and at which it fails, s.

After a week, the days that were opened in advance on the backup's ledger have run out.
"""

BACKUP: Final = CheckDefinition(
    Part.MARKET,
    "backup",
    "All homes: what came after the last backup is lost with this machine.",
    "Run `wattloom market backup` daily and after invoices, and keep the files on another machine.",
)
RECOVERY_CODE: Final = CheckDefinition(
    Part.MARKET,
    "backup",
    "All homes: what came after the last backup is lost with this machine.",
    "Print the code with `wattloom market recovery-code`, and type it back with `--confirm`.",
    task=Remedy("confirm your recovery code", page="office.backup.show"),
)
RESTORE: Final = CheckDefinition(
    Part.MARKET,
    "restore",
    "All homes: no invoice is written, so that no number or bank file is issued twice.",
    "Find out which invoice was the last, and name it to `wattloom market resume-invoices`.",
)


class LastBackup(msgspec.Struct, frozen=True, kw_only=True):
    """When the newest backup was taken, Unix seconds, and the highest invoice number in it.

    `has_own_key` says that the operator has named a key that opens it, and so does not need the code.
    """

    format: Literal[1] = 1
    made_at_s: int
    last_invoice: int
    has_own_key: bool = False


def note_backup(town: Town, *, made_at_s: int, last_invoice: int, has_own_key: bool = False) -> None:
    """Record that a complete backup exists."""
    note = LastBackup(made_at_s=made_at_s, last_invoice=last_invoice, has_own_key=has_own_key)
    files.replace(town.path / LAST_BACKUP, msgspec.json.encode(note), mode=files.PRIVATE)


def check_backup(town: Town, *, now_s: int, cache: SizeCache | None = None) -> Iterator[Check]:
    """Yield the check of the recovery code and the last backup's age, and any warning of held invoices."""
    yield BACKUP.run(lambda: _unconfirmed_code(town) or _age(town, now_s, cache or SizeCache()))
    if (since_s := read_gap(town.invoices).held_since_s) is not None:
        yield RESTORE.warning(Message("invoices are held since the restore"), since_s=min(since_s, now_s))


def last_invoice(town: Town, cache: SizeCache) -> int:
    """Return the highest invoice number in use, without listing the invoices each time."""
    return cache.get("last invoice", folder_stamps(town.invoices), lambda: last_number(town.invoices))


def last_backup(town: Town) -> LastBackup | None:
    """Return the record of the newest backup, or None if no backup is known."""
    try:
        return msgspec.json.decode((town.path / LAST_BACKUP).read_bytes(), type=LastBackup)
    except (FileNotFoundError, msgspec.DecodeError):
        return None


def _unconfirmed_code(town: Town) -> Check | None:
    last = last_backup(town)
    if not RecoveryCode(town.keys).awaits_confirmation() or (last is not None and last.has_own_key):
        return None
    sentence = Message("nobody has confirmed the recovery code, without which no backup can be restored")
    return RECOVERY_CODE.failing(sentence)


def _age(town: Town, now_s: int, cache: SizeCache) -> Check:
    if (last := last_backup(town)) is None:
        founded_s = int((town.keys / SALT_KEY).stat().st_mtime)
        if now_s - founded_s < LATE_S or not (town.mode.runs_continuously or last_number(town.invoices)):
            return BACKUP.ok(Message("none yet; the market is new"))
        return BACKUP.warning(Message("no backup is known"), since_s=founded_s + LATE_S)
    age_s = now_s - last.made_at_s
    newest = last_invoice(town, cache)
    sentence = Message("the last one is %(hours)s hours old", hours=max(age_s, 0) // 3_600)
    # In other modes, nothing changes between invoice runs.
    if age_s >= TOO_LATE_S and town.mode.runs_continuously:
        return BACKUP.failing(sentence, since_s=last.made_at_s + TOO_LATE_S)
    if newest > last.last_invoice:
        return BACKUP.warning(
            Message(
                "%(age)s, and lacks the invoices %(first)s to %(last)s",
                age=sentence,
                first=last.last_invoice + 1,
                last=newest,
            )
        )
    if age_s >= LATE_S and town.mode.runs_continuously:
        return BACKUP.warning(sentence, since_s=last.made_at_s + LATE_S)
    return BACKUP.ok(sentence)
