"""The recovery code of a market or a network: the private key to which all its backups are encrypted.

The owner prints the code, and confirms this by typing it back. No backup contains the code.
"""

import io
import os
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, Literal

import msgspec
from msgspec.structs import replace

from identity import files
from identity.backups.encryption import (
    BackupKeyError,
    NoKeyFits,
    NotDecrypted,
    decrypt,
    encrypt,
    key_file_text,
    keys_in,
    new_key,
    public_key_of,
)
from identity.errors import KeyFileError
from wattloom.file_locks import locked

KEY_FILE: Final = "backup.key"
"""The codes, newest first, in a form that `age -d -i` reads."""

TEMPORARY_KEYS: Final = "temporary-key-*.txt"
"""The name of a key that lies beside backups. The asterisk is the end of the code's public key."""

SEALED_KEYS: Final = "earlier-key-*.sealed"
"""The name of an earlier code's temporary key, once it is encrypted to a confirmed code."""


class CodeState(msgspec.Struct, frozen=True, kw_only=True):
    """What is known about the newest code. This is no secret, so backups contain it.

    Attributes
    ----------
    is_unannounced : whether the code was added to an existing folder, whose owner may not know of it
    backup_folders : the folders that have a temporary key until a code is confirmed
    earlier_keys : the public keys of the codes that this one has replaced, which may be lost
    """

    format: Literal[1] = 1
    public_key: str
    is_confirmed: bool = False
    is_unannounced: bool = False
    backup_folders: tuple[str, ...] = ()
    earlier_keys: tuple[str, ...] = ()


class RecoveryCode:
    """The recovery code that is kept in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.key_file: Final = folder / KEY_FILE
        self._state_file = folder / "backup.json"

    def codes(self) -> list[str]:
        """Return the code and those that it has replaced, newest first; none if their file is lost."""
        try:
            return keys_in(files.read_private(self.key_file).decode(errors="replace"))
        except KeyFileError:
            if self.key_file.exists():  # it must not be replaced just because of its permissions
                raise
            return []

    def state(self) -> CodeState | None:
        """Return the state of the newest code; None if no code has been made yet."""
        with suppress(FileNotFoundError, msgspec.DecodeError):
            return msgspec.json.decode(self._state_file.read_bytes(), type=CodeState)
        codes = self.codes()
        return CodeState(public_key=public_key_of(codes[0])) if codes else None

    def awaits_confirmation(self) -> bool:
        """Tell whether there is a code that nobody has typed back yet."""
        state = self.state()
        return state is not None and not state.is_confirmed

    def create(self) -> str:
        """Make a new code for all further backups, and return it. The caller must show it."""
        with locked(self.key_file.parent):
            self._add_code(self.state() or CodeState(public_key=""))
        return self.show()

    def ensure(self) -> CodeState:
        """Return the state, after making a code if there is none that anybody can know."""
        with locked(self.key_file.parent):
            state = self.state() or CodeState(public_key="", is_unannounced=True)
            if state.is_confirmed or self._code_of(state):
                return state
            return self._add_code(state)

    def show(self) -> str:
        """Return the code. Raise `BackupKeyError` if only its owner's printout still has it."""
        if code := self._code_of(self.ensure()):
            return code
        raise BackupKeyError("the recovery code is no longer stored here; confirm it from your printout")

    def confirm(self, typed: str) -> None:
        """Record that the owner has the code, and end the temporary keys. May raise `BackupKeyError`."""
        if not self.accept([typed_code(typed)], is_from_owner=True):
            raise BackupKeyError("this is another recovery code; show the code, and print it again")

    def accept(self, keys: Iterable[str], *, is_from_owner: bool) -> bool:
        """Tell whether one of `keys` is the code. If so, store it; if the owner gave it, confirm it."""
        with locked(self.key_file.parent):
            state = self.state()
            code = next((key for key in keys if state and public_key_of(key) == state.public_key), None)
            if state is None or code is None:
                return False
            if code not in self.codes():
                self._store(code)
            if is_from_owner:
                self._write(replace(state, is_confirmed=True, is_unannounced=False))
                self._end_temporary_keys(state, map(Path, state.backup_folders))
        return True

    def update_temporary_key(self, backups: Path, *, is_wanted: bool) -> Path | None:
        """Return the file of a second key in the folder `backups`, if one is wanted and still needed.

        It protects an owner who has never heard of the code from being locked out. It is not the code
        itself, so a copy of it opens no backup that is made after the confirmation.
        """
        with locked(self.key_file.parent):
            if (state := self.state()) is None:
                return None
            file = backups / _named(TEMPORARY_KEYS, state.public_key)
            if state.is_confirmed:
                self._end_temporary_keys(state, [backups, *map(Path, state.backup_folders)])
            if not (is_wanted and state.is_unannounced):
                return None
            folder = os.fsencode(backups.resolve()).decode(errors="replace")
            if folder not in state.backup_folders:
                self._write(replace(state, backup_folders=(*state.backup_folders, folder)))
            if not stored_keys(file):
                files.replace(file, key_file_text(new_key()), mode=files.PRIVATE)
        return file

    def _end_temporary_keys(self, state: CodeState, folders: Iterable[Path]) -> None:
        """Delete the temporary keys in some folders, now that the owner has the newest code.

        That code does not open the backups of earlier codes, which the owner may never have printed. So their
        temporary keys are first encrypted to it.
        """
        earlier = {*state.earlier_keys, *map(public_key_of, self.codes())} - {state.public_key}
        for folder in folders:
            with suppress(OSError, KeyFileError):  # a disk may be unplugged, and the next backup tries again
                for public_key in earlier:
                    if (file := folder / _named(TEMPORARY_KEYS, public_key)).exists():
                        encrypt(io.BytesIO(file.read_bytes()), sealed := io.BytesIO(), [state.public_key])
                        files.replace(
                            folder / _named(SEALED_KEYS, public_key), sealed.getvalue(), mode=files.PRIVATE
                        )
                        files.sync_folder(folder)
                        file.unlink()
                (folder / _named(TEMPORARY_KEYS, state.public_key)).unlink(missing_ok=True)

    def _code_of(self, state: CodeState) -> str | None:
        return next((code for code in self.codes() if public_key_of(code) == state.public_key), None)

    def _add_code(self, before: CodeState) -> CodeState:
        code = new_key()
        self._store(code)
        earlier_keys = tuple(filter(None, (*before.earlier_keys, before.public_key)))
        state = replace(before, public_key=public_key_of(code), is_confirmed=False, earlier_keys=earlier_keys)
        self._write(state)
        return state

    def _store(self, code: str) -> None:
        text = b"".join(map(key_file_text, (code, *self.codes())))
        files.replace(self.key_file, text, mode=files.PRIVATE)

    def _write(self, state: CodeState) -> None:
        files.replace(self._state_file, msgspec.json.encode(state), mode=files.PRIVATE)
        files.sync_folder(self._state_file.parent)


def _named(pattern: str, public_key: str) -> str:
    return pattern.replace("*", public_key[-8:])


def with_sealed_keys(backups: Path, keys: Sequence[str]) -> list[str]:
    """Return some keys, and the keys of earlier backups that they unseal in a folder."""
    found = list(keys)
    for file in sorted(backups.glob(SEALED_KEYS)):
        with suppress(NoKeyFits, NotDecrypted, OSError):
            decrypt(io.BytesIO(file.read_bytes()), plain := io.BytesIO(), keys)
            found += keys_in(plain.getvalue().decode(errors="replace"))
    return found


def typed_code(typed: str) -> str:
    """Return a recovery code in its exact form. Raise `BackupKeyError` if it has a typing mistake."""
    if keys := keys_in(typed):
        return keys[0]
    raise BackupKeyError("the recovery code has a typing mistake; compare it with your printout")


def stored_keys(*places: Path) -> list[str]:
    """Return the private keys in those of some files that can be read."""
    found = []
    for file in places:
        with suppress(KeyFileError, OSError):
            if file.is_file():  # any mode will do, because the file system of a USB stick has none
                found += keys_in(files.read_public(file).decode(errors="replace"))
    return found
