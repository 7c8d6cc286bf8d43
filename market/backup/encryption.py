"""The further keys of a market's backups, and the places where this machine may have a backup's key."""

from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from identity import files
from identity.backups import encryption
from identity.backups.encryption import PLUGIN_PREFIX, PRIVATE_PREFIX, BackupKeyError
from identity.backups.recovery_code import KEY_FILE, TEMPORARY_KEYS, stored_keys


def make_key(file: Path) -> str:
    """Write a new private key as `age-keygen` does, and return its public key. May raise `KeyFileError`."""
    key = encryption.new_key()
    files.write_new(file, encryption.key_file_text(key), mode=files.PRIVATE)
    return encryption.public_key_of(key)


def require_public_keys(texts: Sequence[str]) -> None:
    """Raise `BackupKeyError` unless each text is a public key."""
    for text in texts:
        # An error message must never repeat a private key.
        if PRIVATE_PREFIX in text.upper() or PLUGIN_PREFIX in text.upper():
            raise BackupKeyError("--encrypt-to: is a private key; keep it secret, and give its public key")
        if kind := encryption.unsupported_kind(text):
            raise BackupKeyError(
                f"--encrypt-to {text.strip()[:20]}…: is {kind}, which Wattloom does not support; make an "
                "X25519 key with `wattloom market backup-key`, or with `age-keygen -pq=false`"
            )
        if not encryption.is_public_key(text.strip()):
            raise BackupKeyError(
                f"--encrypt-to {text[:80]!r}: is no public key of age, which begins with age1; copy it "
                "whole, or make one with `wattloom market backup-key`"
            )


def keys_near(backup: Path) -> list[str]:
    """Return the temporary keys beside a backup, and the recovery codes of the markets near it.

    These are the markets in the working directory, beside the backup, and beside its folder. So the
    market's own machine can verify a backup without anybody typing the code.
    """
    folder = backup.resolve().parent
    markets = [Path()]
    for place in (Path(), folder, folder.parent):
        with suppress(OSError):  # under sudo, the working directory may be another user's
            markets += place.iterdir()
    return stored_keys(*folder.glob(TEMPORARY_KEYS), *(each / "keys" / KEY_FILE for each in markets))
