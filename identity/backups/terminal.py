"""Show and ask for a recovery code on the command line, in the same way for markets and networks."""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Final

import typer

from identity import files
from identity.backups import encryption
from identity.backups.encryption import BackupKeyError
from identity.backups.recovery_code import RecoveryCode, typed_code, with_sealed_keys
from wattloom.terminal import fail, tell, warn

MAX_TYPED: Final = 2_000
"""Number of characters that are read for a code; enough for its whole printed page."""

Key = Annotated[
    Path | None,
    typer.Option(
        help="File with the recovery code or another private key of the backup, such as backup.key. "
        "Default: ask for the code, unless this machine has it."
    ),
]
Confirm = Annotated[
    bool, typer.Option("--confirm", help="Ask for the code, to confirm that you have printed it.")
]
New = Annotated[
    bool,
    typer.Option("--new", help="Replace a code that others know. Earlier backups still need the old one."),
]


def show_or_confirm(recovery: RecoveryCode, command: str, *, confirm: bool, new: bool) -> None:
    """Run the command `recovery-code`; `command` is the line that the user has typed, without options."""
    if confirm and new:
        fail("--new: print the new code first, and then run the command again with --confirm")
    if confirm:
        recovery.confirm(_ask(f"{command} shows it"))
        typer.echo("the recovery code is confirmed; keep the printout apart from the backups")
        return
    typer.echo(recovery.create() if new else recovery.show())
    tell("print this recovery code, because no backup can be restored without it")
    if recovery.awaits_confirmation():
        tell(f"then type it back: {command} --confirm")


def warn_of_unconfirmed_code(command: str) -> None:
    """Say that a new backup needs a code which its owner may not have."""
    warn(
        "this backup cannot be restored without the recovery code, which nobody has confirmed; "
        f"print it with `{command}`, and type it back with --confirm"
    )


def entered_keys(backup: Path, key_file: Path | None, stored: Sequence[str]) -> list[str]:
    """Return the keys in `key_file`, or else ask for the code. Return none if the `stored` keys are enough.

    Raises
    ------
    BackupKeyError, KeyFileError : no key fits
    """
    if not backup.is_file() or not encryption.is_encrypted(backup):
        return []
    if key_file is not None:
        return _keys_in_file(key_file, backup)
    if encryption.decrypted_start(backup, with_sealed_keys(backup.resolve().parent, stored)) is not None:
        return []
    code = _ask(f"{backup} is encrypted; type its recovery code, or name a file that has it with --key")
    if encryption.decrypted_start(backup, with_sealed_keys(backup.resolve().parent, [code])) is None:
        raise BackupKeyError(f"this recovery code does not open {backup}; it belongs to other backups")
    return [code]


def _ask(remedy: str) -> str:
    """Read a recovery code from standard input, in as many lines as it takes.

    A person at a terminal is asked for the rest of a short code, and may correct a typing mistake.
    """
    if not sys.stdin.isatty():
        typed = ""
        while (
            not encryption.keys_in(typed)
            and len(typed) < MAX_TYPED
            and (line := sys.stdin.readline(MAX_TYPED))
        ):
            typed += line
        return _code_in(typed, remedy)
    while True:
        typed = line = _prompt("Recovery code: ")
        while line.strip() and encryption.is_too_short(typed):
            typed += (line := _prompt("The rest of the code: "))
        try:
            return _code_in(typed, remedy)
        except BackupKeyError as mistake:
            if not typed.strip():
                raise
            warn(str(mistake))


def _prompt(words: str) -> str:
    typer.echo(words, nl=False, err=True)
    return sys.stdin.readline(MAX_TYPED)


def _code_in(typed: str, remedy: str) -> str:
    if not typed.strip():
        raise BackupKeyError(f"no recovery code was entered: {remedy}")
    return typed_code(typed)


def _keys_in_file(file: Path, backup: Path) -> list[str]:
    text = files.read_private(file).decode(errors="replace")
    keys = encryption.keys_in(text)
    if encryption.decrypted_start(backup, with_sealed_keys(backup.resolve().parent, keys)) is not None:
        return keys
    if keys:
        fault = f"does not open {backup}; name the private key to which it was encrypted"
    else:
        fault = "has no private key of age's X25519 kind, or a typing mistake in the recovery code"
    if kind := next(filter(None, map(encryption.unsupported_kind, text.splitlines())), None):
        fault += (
            f". The file has {kind}, which Wattloom does not support; "
            "if the backup is encrypted to that key, decrypt it with `age -d` first"
        )
    raise BackupKeyError(f"--key {file}: {fault}")
